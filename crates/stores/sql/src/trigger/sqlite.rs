//! The script for SQLite. It has one writer at a time, so no row needs a lock.

use queuebox_core::{Fault, ports::schema::Trigger};

use super::{Column, Dialect, Plan, TRIAL, Tables, list, literal};
use crate::{Names, portable::Portable};

const COLUMNS: &str = r#"
SELECT '', t.name, c.name, c.type, CAST(nullif(c.pk, 0) AS TEXT), '',
       CAST(c.dflt_value IS NOT NULL OR c.hidden > 0 OR c.pk > 0 AND upper(c.type) = 'INTEGER' AS TEXT), CAST(NOT c."notnull" AS TEXT)
  FROM sqlite_master t, pragma_table_xinfo(t.name) c
 WHERE {?} IN ('', 'main') AND t.type = 'table' AND t.name = {?} COLLATE NOCASE
 ORDER BY c.cid"#;

const DIALECT: Dialect = Dialect {
    quote: '"',
    columns: COLUMNS,
    is_same_name: str::eq_ignore_ascii_case,
    hint: "it must be in the same file as the outbox",
    new_id: "lower(printf('%s-%s-4%.3s-a%.3s-%s', hex(randomblob(4)), hex(randomblob(2)), hex(randomblob(2)), \
             hex(randomblob(2)), hex(randomblob(6))))",
};

const BEGIN: &str = "PRAGMA busy_timeout = 60000;\nBEGIN IMMEDIATE;";

/// SQLite has no loops, so the first load has a line for each batch of this size.
const BATCH: u64 = 500;

/// Waiting writers poll for the lock, and would never find it free. SQLite cannot sleep, so this counts instead.
const PAUSE: &str =
    "WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 200000) SELECT n FROM s WHERE n = 0";

/// Implements [`Schema::trigger`](queuebox_core::ports::schema::Schema::trigger). `count` runs a query for a number.
pub async fn script<Count: Future<Output = Result<u64, Fault>>>(
    store: &impl Portable,
    names: &Names,
    trigger: &Trigger,
    count: impl FnOnce(String) -> Count,
) -> Result<String, Fault> {
    let tables = Tables::read(store, &DIALECT, names, &trigger.table).await?;
    let [on_insert, on_update, on_delete] = ["insert", "update", "delete"].map(|it| tables.object(it));
    let removal = list([&on_insert, &on_update, &on_delete], "\n", |name| format!("DROP TRIGGER IF EXISTS {name};"));
    if trigger.remove {
        return Ok(format!("{BEGIN}\n{removal}\nCOMMIT;"));
    }
    let plan = Plan::new(&tables, names, trigger)?;
    let load = if trigger.existing_rows {
        load(&plan, count(format!("SELECT count(*) FROM {}", plan.table)).await?)
    } else {
        String::new()
    };
    let (old, new) = (row(&plan, "OLD"), row(&plan, "NEW"));
    let is_same_row = format!("{} = {}", key(&plan, "OLD"), key(&plan, "NEW"));
    Ok(format!(
        "{heading}
-- Run this with sqlite3 -bail.
{BEGIN}

{TRIAL}
SAVEPOINT trial;
{trial};
ROLLBACK TO trial;

{removal}
CREATE TRIGGER {on_insert} AFTER INSERT ON {table} BEGIN
    {created};
END;
CREATE TRIGGER {on_update} AFTER UPDATE ON {table}
WHEN {old} <> {new} BEGIN
    {updated}
     WHERE {is_same_row};
    {deleted}
     WHERE NOT {is_same_row};
    {created}
     WHERE NOT {is_same_row};
END;
CREATE TRIGGER {on_delete} AFTER DELETE ON {table} BEGIN
    {deleted};
END;
COMMIT;{load}",
        heading = plan.heading(),
        table = plan.table,
        trial = format_args!("{} VALUES ({})", plan.insert, plan.values("created", "'trial'", "'{}'")),
        created = publish(&plan, "created", "NEW", "NULL", &new),
        updated = publish(&plan, "updated", "NEW", &old, &new),
        deleted = publish(&plan, "deleted", "OLD", &old, "NULL"),
    ))
}

/// Any column may hold bytes or infinity, which JSON cannot. A text is copied, or one that comes from `json()` would be embedded.
fn value(record: &str, column: &Column) -> String {
    let name = format!("{record}.{}", DIALECT.quoted(&column.name));
    format!(
        "CASE WHEN typeof({name}) = 'blob' THEN hex({name}) WHEN typeof({name}) = 'text' OR {name} IN (9e999, -9e999) \
         THEN {name} || '' ELSE {name} END"
    )
}

fn row(plan: &Plan, record: &str) -> String {
    let members = list(&plan.columns, ", ", |column| format!("{}, {}", literal(&column.name), value(record, column)));
    format!("json_object({members})")
}

fn key(plan: &Plan, record: &str) -> String {
    plan.key_parts(|column| format!("coalesce({}, '')", value(record, column))).join(" || ")
}

/// SQLite has no digest, so a long key loses its middle. Rows that then share a key only share their order.
fn publish(plan: &Plan, event: &str, record: &str, old: &str, new: &str) -> String {
    let (key, max, half) = (key(plan, record), plan.key_max, plan.key_max / 2);
    let key = format!(
        "(SELECT CASE WHEN length(k) > {max} THEN substr(k, 1, {half}) || substr(k, -{half}) ELSE k END FROM (SELECT {key} AS k))"
    );
    format!("{} SELECT {}", plan.insert, plan.values(event, &key, &format!("json_object('old', {old}, 'new', {new})")))
}

/// The last batch has no limit, because the table may grow until the script runs.
fn load(plan: &Plan, rows: u64) -> String {
    let parts = || plan.primary_key.iter().map(|column| DIALECT.quoted(&column.name)).enumerate();
    let batch =
        |number| format!("DELETE FROM queuebox_load WHERE rowid <= {}; SELECT * FROM queuebox_rest;\n", number * BATCH);
    format!(
        "

-- Publishes the rows that are there: each key that is deleted from a temporary list becomes a message.
-- Your application writes during the rests between the batches.
CREATE TEMP TABLE queuebox_load AS SELECT DISTINCT {keys} FROM {table};
CREATE TEMP VIEW queuebox_rest AS {PAUSE};
CREATE TEMP TRIGGER queuebox_load AFTER DELETE ON queuebox_load BEGIN
    {created}
      FROM {table} t WHERE {is_wanted};
END;
{batches}DELETE FROM queuebox_load;
DROP TABLE queuebox_load;
DROP VIEW queuebox_rest;",
        table = plan.table,
        keys = list(parts(), ", ", |(place, name)| format!("{name} AS wanted_{place}")),
        is_wanted = list(parts(), " AND ", |(place, name)| format!("t.{name} IS OLD.wanted_{place}")),
        created = publish(plan, "created", "t", "NULL", &row(plan, "t")),
        batches = list(1..=rows / BATCH, "", batch),
    )
}
