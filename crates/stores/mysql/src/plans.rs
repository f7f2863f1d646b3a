//! The finding `plans` of `queuebox doctor`: the server explains the statements that workers run.

use std::sync::Arc;

use queuebox_core::{
    Uuid,
    ports::schema::{Finding, Schema as _},
};
use queuebox_sql::findings::{failure, ok, warning};
use sqlx::{Row, mysql::MySqlRow};

use crate::{
    MysqlStore,
    db::Args,
    error::Error,
    inbox::WAITING,
    outbox::read::{BY_ID, DUE, SCAN},
    row_reader::RowReader,
    values::id_list,
};

/// Below this a wrong plan costs nothing, and the server is right to read the whole table.
const ROWS_WORTH_A_PLAN: i64 = 10_000;

/// The rows of both tables, up to the parameter.
const SIZES: &str = "
SELECT (SELECT COUNT(*) FROM (SELECT 1 FROM {outbox} LIMIT ?) o), (SELECT COUNT(*) FROM (SELECT 1 FROM {inbox} LIMIT ?) i)";

const REPAIR: &str =
    "create these indexes as \"queuebox migrate --print --offline\" shows them, instead of any with the same name";

/// What a statement is for, the alias of its table, the index that it needs, its text and parameters.
type Statement = (&'static str, &'static str, &'static str, Arc<str>, Args);

impl MysqlStore {
    fn hot_statements(&self) -> Result<[Statement; 5], Error> {
        let from_the_start = || Args::new().bind(0_i64).bind(0_i64).uuid(Uuid::nil()).bind(u64::MAX).bind(500_u64);
        let key = Args::new().bind(r#"[["0", null, null, "", 0]]"#);
        let id = Args::new().bind(0_u64).bind(id_list([Uuid::nil()])?);
        let waiting = Args::new().bind(u64::MAX).bind("[]").bind(500_u64);
        Ok([
            ("new messages", "o", "idx_outbox_pending", self.sql(SCAN), from_the_start()),
            ("the messages of a key", "o", "idx_outbox_key", self.fronts_statement(1), key),
            ("a message by its id", "o", "uq_outbox_id", self.sql(BY_ID), id),
            ("retries", "o", "idx_outbox_later", self.sql(DUE), from_the_start()),
            ("received messages", "i", "idx_inbox_push_pending", self.sql(WAITING), waiting),
        ])
    }

    pub(crate) async fn examine_plans(&self) -> Result<Finding, Error> {
        // It fits the statements to the tables, as the start of a worker does.
        if let Err(fault) = self.check().await {
            return Ok(failure("plans", fault.detail, "run \"queuebox doctor\" again"));
        }
        let sizes = self.db.rows(&self.sql(SIZES), Args::new().bind(ROWS_WORTH_A_PLAN).bind(ROWS_WORTH_A_PLAN)).await?;
        let mut sizes = RowReader::of(sizes.first().ok_or(Error::Fenced)?);
        let (outbox, inbox): (i64, i64) = (sizes.next()?, sizes.next()?);
        let mut slow = Vec::new();
        for (purpose, alias, index, sql, args) in self.hot_statements()? {
            let plan = match self.db.rows_once(&format!("EXPLAIN FORMAT=TRADITIONAL {sql}"), args).await {
                // The index is invisible or ignored.
                Err(error) if error.code() == Some(1176) => {
                    return Ok(failure("plans", format!("workers cannot search for {purpose}: {error}"), REPAIR));
                }
                plan => plan?,
            };
            let is_large = (if alias == "o" { outbox } else { inbox }) >= ROWS_WORTH_A_PLAN;
            if is_large && plan.iter().any(|step| cell(step, "table") == alias && is_slow(step, index)) {
                slow.push(format!("{purpose} (needs {index})"));
            }
        }
        if slow.is_empty() {
            return Ok(ok("plans", "no poll reads a whole large table"));
        }
        // While one is missing, statements name no index, and the server may pass over those that are there.
        let fix = if self.tables.get().layout.has_indexes { REPAIR } else { "create the indexes that are missing" };
        Ok(warning("plans", &format!("these searches get slower as the table grows: {}", slow.join(", ")), fix))
    }
}

/// Whether a step of a plan does without `index`, reads all of it, or sorts what it finds.
fn is_slow(step: &MySqlRow, index: &str) -> bool {
    // In a table of an application, the id may be the primary key.
    let finds_one_row = matches!(cell(step, "type").as_str(), "eq_ref" | "const");
    !finds_one_row
        && (cell(step, "key") != index || cell(step, "type") == "index" || cell(step, "Extra").contains("filesort"))
}

/// By name, since the two servers have different columns.
fn cell(step: &MySqlRow, column: &str) -> String {
    String::from_utf8_lossy(step.try_get_unchecked(column).unwrap_or_default()).into_owned()
}
