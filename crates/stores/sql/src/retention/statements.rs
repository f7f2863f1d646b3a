//! The statements of a cleanup. All times are microseconds since 1970.

use std::marker::PhantomData;

use queuebox_core::{
    Uuid,
    message::{DeadCode, State},
    ports::Scope,
};

use crate::{
    Dialect,
    finished::{for_table, has_other_code},
    portable::{Execution, Portable, Statement, Value},
    template::fill,
};

/// Nobody needs `attempt`. If the index had all selected columns, stale statistics would make MySQL and MariaDB read all of it.
const PAGE: &str = "
SELECT {address {t}}, {t}.{{t}.id}, {as_time {sorted_at}}, {as_time {aged_at}}{routed}, {t}.{{t}.attempt}
  FROM {table} {t} {through {index}}
 WHERE {in_state}";

const ROUTED: &str = ", CASE WHEN {key o.{o.key}} LIKE '_%' AND {can_block} THEN 1 ELSE 0 END,
       {readable {cut o.{o.topic}}}, {readable {cut o.{o.destination}}}, CASE WHEN o.{o.parent_id} IS NULL THEN 0 ELSE 1 END";

/// The `CASE` leaves the planner no other index than that of the addresses.
const DUE_ROWS: &str = "{rows} AND CASE WHEN {in_state} AND {aged_at} < {?} THEN 1 END = 1";

/// The replay of a dead copy reads its parent only if that was addressed to one endpoint, or has columns that are sent as
/// headers. Other parents of dead copies go, because each pass would read them again.
const NO_COPY_NEEDS_IT: &str = "(SELECT COUNT(*) FROM {outbox} c {by_parent} WHERE c.{o.parent_id} = o.{o.id}
    AND CASE WHEN c.{o.state} IN ({word pending}, {word processing}) THEN 1
             WHEN c.{o.state} = {word dead} AND o.{o.destination} LIKE '%/%' THEN 1
             WHEN c.{o.state} = {word dead} THEN 1 --if header_columns
        END = 1) = 0";

const HOLDS_NO_AGGREGATE: &str = "(i.{i.lease_expires_at} IS NULL OR i.{i.lease_expires_at} < '9998-01-01')";

const DATE: &str = "
UPDATE {inbox} SET {i.processed_at} = {now}
 WHERE CASE WHEN {i.state} = {word dead} AND {i.processed_at} IS NULL THEN 1 END = 1 AND {i.id}";

const OLDER_ROWS: &str = "{outbox} o {through {index}} WHERE {in_state} AND {aged_at} < {?}";

/// A segment is 128 pages, which are 1 MiB. In a partitioned table, it is these pages of each partition.
const POSTGRES_SEGMENTS: &str =
    "SELECT (o.ctid::text::point)[0]::bigint / 128, {oldest} IS NOT NULL, {oldest} FROM {outbox} o GROUP BY 1";
const POSTGRES_IN_SEGMENT: &str =
    "o.ctid >= format('(%s,0)', {?} * 128)::tid AND o.ctid < format('(%s,0)', ({?} + 1) * 128)::tid";

/// A segment is 4,096 row numbers. `GROUP BY` would sort the table in memory.
const SQLITE_SEGMENTS: &str = "
WITH RECURSIVE s (number) AS (
    SELECT (SELECT MIN(rowid) FROM {outbox}) >> 12
    UNION ALL
    SELECT (SELECT MIN(rowid) FROM {outbox} WHERE rowid > (s.number << 12) + 4095) >> 12 FROM s WHERE s.number IS NOT NULL
), w (number, oldest) AS MATERIALIZED (
    SELECT s.number, (SELECT {oldest} FROM {outbox} o WHERE o.rowid BETWEEN s.number << 12 AND (s.number << 12) + 4095) FROM s
)
SELECT w.number, w.oldest IS NOT NULL, w.oldest FROM w WHERE w.number IS NOT NULL";
const SQLITE_IN_SEGMENT: &str = "o.rowid BETWEEN {?} << 12 AND ({?} << 12) + 4095";

/// Where the next page begins.
#[derive(Debug, Clone, Copy, Default)]
pub struct Cursor {
    /// The segment of the table that is read. Without one, rows come from the index, oldest first.
    pub segment: Option<i64>,
    /// The time that was reached in the index.
    pub from_us: Option<i64>,
    /// The number of rows at this place that were read and are still there. An id would not do instead: not every index
    /// has it, so each page would sort all rows that a bulk load gave the same time.
    pub skip: u64,
}

/// Writes the statements for the rows of one table in one state.
pub struct Statements<P> {
    table: Scope,
    state: State,
    store: PhantomData<fn(P)>,
}

impl<P: Portable> Statements<P> {
    pub fn new(table: Scope, state: State) -> Self {
        Self { table, state, store: PhantomData }
    }

    /// Whether an index has these rows by age. Where it is missing, it would cost each message another write.
    pub fn has_index(&self) -> bool {
        self.state != State::Sent || matches!(P::DIALECT, Dialect::Mysql | Dialect::SqlServer)
    }

    /// Whether the rows may lack the time from which they age. Pull consumers do not write when a message failed.
    pub fn needs_dates(&self) -> bool {
        self.table == Scope::Inbox && self.state == State::Dead
    }

    /// Selects rows that may be due. `with_route` adds what tells whether a dead letter holds its key.
    pub fn page(&self, cursor: Cursor, before_us: Option<i64>, limit: u64, with_route: bool) -> Statement {
        let mut text = fill(PAGE, &[("routed", if with_route { ROUTED } else { "" })]);
        let mut values = Vec::new();
        for (condition, time) in [(" AND {sorted_at} >= {?}", cursor.from_us), (" AND {sorted_at} < {?}", before_us)] {
            if let Some(time) = time {
                text.push_str(condition);
                values.push(Value::Time(time));
            }
        }
        match cursor.segment {
            Some(segment) => {
                text.push_str(" AND {in_segment}");
                values.extend([segment, segment].map(Value::Number));
            }
            None => text.push_str(" ORDER BY {sorted_at}"),
        }
        text.push_str(" {page {?} | {?}}");
        values.extend([cursor.skip, limit].map(number));
        self.render(&text, values)
    }

    /// Selects the addresses of the rows that are still due, and that nothing needs or has locked.
    pub fn choose(&self, addresses: Vec<String>, before_us: i64) -> Statement {
        self.for_rows("SELECT {address {t}} FROM {due_rows} AND {is_free} {skip_locked {t}}", addresses, before_us)
    }

    /// Deletes the rows that are still due.
    pub fn delete(&self, addresses: Vec<String>, before_us: i64) -> Statement {
        self.for_rows("{delete {t}} FROM {due_rows}", addresses, before_us)
    }

    /// Selects the addresses of the rows that are still due.
    pub fn remaining(&self, addresses: Vec<String>, before_us: i64) -> Statement {
        self.for_rows("SELECT {address {t}} FROM {due_rows}", addresses, before_us)
    }

    /// Lets dead letters of the inbox age from now on.
    pub fn date(ids: &[Uuid]) -> Statement {
        Statement::by_ids::<P>(DATE, [], ids)
    }

    /// Selects the time of the newest outbox row before `before_us`, after `skip` others.
    pub fn newest(&self, before_us: i64, skip: u64) -> Statement {
        let text = "SELECT {as_time {aged_at}} FROM {older_rows} ORDER BY {aged_at} DESC {page {?} | 1}";
        self.render(text, [Value::Time(before_us), number(skip)]).run_as(self.execution_by_age())
    }

    /// Counts the outbox rows of a period.
    pub fn count(&self, from_us: i64, before_us: i64) -> Statement {
        let text = "SELECT COUNT(*) FROM {older_rows} AND {aged_at} >= {?}";
        self.render(text, [before_us, from_us].map(Value::Time)).run_as(self.execution_by_age())
    }

    /// Selects the number of each segment, and the time of its oldest row.
    pub fn segments(&self) -> Statement {
        let text = if P::DIALECT == Dialect::Postgres { POSTGRES_SEGMENTS } else { SQLITE_SEGMENTS };
        self.render(text, []).run_as(Execution::FullScan)
    }

    /// Selects the same for one segment.
    pub fn segment(&self, number: i64) -> Statement {
        let text = "SELECT {?}, {oldest} IS NOT NULL, {oldest} FROM {outbox} o WHERE {in_segment}";
        self.render(text, [number; 3].map(Value::Number))
    }

    fn execution_by_age(&self) -> Execution {
        if self.has_index() { Execution::Prepared } else { Execution::FullScan }
    }

    fn for_rows(&self, text: &str, addresses: Vec<String>, before_us: i64) -> Statement {
        self.render(text, [Value::Texts(addresses), Value::Time(before_us)])
    }

    fn render(&self, text: &str, values: impl IntoIterator<Item = Value>) -> Statement {
        let (rows, index, is_free) = match self.table {
            Scope::Outbox => ("{outbox_rows}", "idx_outbox_state_updated", NO_COPY_NEEDS_IT),
            Scope::Inbox => ("{inbox_rows}", "idx_inbox_state_created", HOLDS_NO_AGGREGATE),
        };
        let can_block = has_other_code("o.{o.last_error}", DeadCode::BLOCKING_NOTHING);
        let parts = [
            ("rows", rows),
            ("index", index),
            ("is_free", is_free),
            ("can_block", &can_block),
            ("due_rows", DUE_ROWS),
            ("older_rows", OLDER_ROWS),
            ("oldest", "MIN(CASE WHEN {in_state} THEN {aged_at} END)"),
            ("state", self.state.as_str()),
            ("in_state", "{t}.{{t}.state} = {word {state}}"),
            ("in_segment", if P::DIALECT == Dialect::Postgres { POSTGRES_IN_SEGMENT } else { SQLITE_IN_SEGMENT }),
            ("sorted_at", "{t}.{indexed_time}"),
            ("aged_at", if self.needs_dates() { "{t}.{finished_at}" } else { "{sorted_at}" }),
        ];
        Statement::new::<P>(&for_table(&fill(text, &parts), self.table), values).run_as(Execution::Prepared)
    }
}

fn number(count: u64) -> Value {
    Value::Number(i64::try_from(count).unwrap_or(i64::MAX))
}
