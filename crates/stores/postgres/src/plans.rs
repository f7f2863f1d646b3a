//! The finding `plans` of `queuebox doctor`: the server explains the statements that workers run, with their settings.

use std::sync::Arc;

use queuebox_core::{
    LaneSet, Uuid,
    message::Position,
    ports::{
        Fence,
        outbox::{DueScan, KeyQueue, Read, Scan},
        schema::Finding,
    },
};
use queuebox_sql::{
    findings::{ok, warning},
    tables::{INBOX, Index, OUTBOX, Table, inbox, outbox},
};
use serde_json::Value;

use crate::{
    PostgresStore,
    db::Args,
    error::Error,
    row_reader::RowReader,
    schema::{ActualSchema, indexes},
};

/// Below this a wrong plan costs nothing, and the server is right to read the whole table.
const ROWS_WORTH_A_PLAN: i64 = 10_000;

/// The tables and partitions that have at least `$1` rows.
const LARGE: &str = "
SELECT c.relname::text FROM pg_class c
 WHERE c.reltuples >= $1 AND c.oid IN (SELECT to_regclass('{outbox}') UNION SELECT to_regclass('{inbox}')
                                       UNION SELECT relid FROM pg_partition_tree('{outbox}'))";

/// What a statement is for, the table and the index that it needs, its text and parameters.
type Statement = (&'static str, &'static Table, &'static Index, (Arc<str>, Args));

impl PostgresStore {
    fn hot_statements(&self) -> [Statement; 6] {
        let (fence, lanes) = (Fence { worker: String::new(), token: Uuid::nil() }, LaneSet::first(64));
        let nothing = || Read { lanes, queue_limit: 4, bytes_max: 1 << 20, payload_max: 1 << 20, ..Read::default() };
        let poll = |read: Read| self.poll_call(&fence, &[], &read);
        let scan = Some(Scan { lanes, after: Position { sequence: 0, id: Uuid::nil() }, limit: 500 });
        let queues = vec![KeyQueue { key: "key".into(), destination: None }];
        let due = Some(DueScan { after: None, limit: 500 });
        let waiting =
            Args::new().bind("").bind(fence.token).bind(lanes.as_i64()).bind(500_i64).bind(Vec::<Uuid>::new());
        [
            ("new messages", &OUTBOX, &outbox::PENDING, poll(Read { scan, ..nothing() })),
            ("the messages of a key", &OUTBOX, &outbox::KEY, poll(Read { queues, ..nothing() })),
            ("a message by its id", &OUTBOX, &indexes::ID, poll(Read { rows: vec![Uuid::nil()], ..nothing() })),
            ("retries", &OUTBOX, &outbox::LATER, poll(Read { due, ..nothing() })),
            ("abandoned messages", &OUTBOX, &outbox::PROCESSING, self.recover_call(&fence, lanes, 1, "")),
            ("received messages", &INBOX, &inbox::PUSH_PENDING, (self.sql(crate::inbox::WAITING), waiting)),
        ]
    }

    pub(crate) async fn examine_plans(&self, actual: &ActualSchema) -> Result<Finding, Error> {
        let large = self.db.rows(&self.sql(LARGE), Args::new().bind(ROWS_WORTH_A_PLAN)).await?;
        let large = large.iter().map(|row| RowReader::of(row).next()).collect::<Result<Vec<String>, _>>()?;
        let (mut slow, mut statements) = (Vec::new(), Vec::new());
        for (purpose, table, index, (sql, args)) in self.hot_statements() {
            let rows = match self.db.rows(&format!("EXPLAIN (FORMAT JSON) {sql}").into(), args).await {
                // Another finding says that rights are missing, or that the server is read-only.
                Err(error) if matches!(error.code().as_deref(), Some("42501" | "25006")) => {
                    return Ok(ok("plans", "not checked: this role cannot run the statements of a worker"));
                }
                rows => rows?,
            };
            let plan: Value = rows.first().map_or(Ok(Value::Null), |row| RowReader::of(row).next())?;
            let column = self.indexed_column(table, index);
            let searches = |node: &Value| node["Index Cond"].as_str().is_some_and(|condition| names(condition, column));
            let walks = |node: &Value| {
                node["Node Type"] == "Seq Scan" && large.iter().any(|table| node["Relation Name"] == table.as_str())
            };
            // An index that has the column further back is searched too, but from end to end, and its rows are then sorted.
            let sorts = |node: &Value| node["Node Type"] == "Sort";
            // With few rows the server may prefer another index, so the plan alone proves nothing.
            match self.missing_index(actual, table, index, true) {
                Some(statement) if !any_node(&plan, &searches) || any_node(&plan, &sorts) => {
                    slow.push(format!("{purpose} (no index on {}.{column})", table.key));
                    statements.push(self.qualified(actual).render(&statement, &[]).trim().to_owned());
                }
                _ if any_node(&plan, &walks) => slow.push(format!("{purpose} (reads a whole table)")),
                _ => {}
            }
        }
        if slow.is_empty() {
            return Ok(ok("plans", "all polls use an index"));
        }
        let fix = match statements.as_slice() {
            [] => "run ANALYZE on the tables".to_owned(),
            statements => format!("create the indexes:\n{};", statements.join(";\n")),
        };
        Ok(warning("plans", &format!("these searches get slower as the table grows: {}", slow.join(", ")), &fix))
    }
}

/// Whether a condition of a plan is about the column.
fn names(condition: &str, column: &str) -> bool {
    condition.split(|c: char| !(c.is_ascii_alphanumeric() || matches!(c, '_' | '.'))).any(|word| word == column)
}

fn any_node(plan: &Value, is: &impl Fn(&Value) -> bool) -> bool {
    match plan {
        Value::Object(node) => is(plan) || node.values().any(|part| any_node(part, is)),
        Value::Array(parts) => parts.iter().any(|part| any_node(part, is)),
        _ => false,
    }
}
