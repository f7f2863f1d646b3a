//! The script for SQLite. It has one writer at a time, so no row needs a lock.

use queuebox_core::{Fault, ports::triggers::Trigger};

use super::{
    Database, Dialect, EMPTY_LINE, TRIAL,
    catalog::{Column, Id},
    list, literal,
    plan::{Plan, Target},
};
use crate::{Names, portable::Portable};

const COLUMNS: &str = r#"
SELECT '', t.name, c.name, c.type, CAST(nullif(c.pk, 0) AS TEXT), '',
       CAST(c.dflt_value IS NOT NULL OR c.hidden > 0 OR c.pk > 0 AND upper(c.type) = 'INTEGER' AS TEXT), CAST(NOT c."notnull" AS TEXT),
       ''
  FROM sqlite_master t, pragma_table_xinfo(t.name) c
 WHERE {?} IN ('', 'main') AND t.type = 'table' AND t.name = {?} COLLATE NOCASE
 ORDER BY c.cid"#;

/// SQLite fires the newest trigger first. If that one sets a published column, the two states are published in reverse.
const TRIGGERS: &str = r#"
SELECT '', g.name, '', t.name, g.sql, '', coalesce((
           SELECT 'the newer trigger ' || m.name || ' sets ' || c.name || ', so an older state is published last'
             FROM sqlite_master m, pragma_table_info(t.name) c
            WHERE m.type = 'trigger' AND m.tbl_name = t.name COLLATE NOCASE AND m.rowid > g.rowid AND m.name NOT LIKE 'queuebox%'
              AND c.pk = 0 AND instr(g.sql, '."' || c.name || '"')
              AND lower(m.sql) GLOB lower('*after*begin*update*' || t.name || '*set*[^a-z0-9_.]' || c.name || '[]"` =]*')
       ), ''), '', ''
  FROM sqlite_master g JOIN sqlite_master t ON t.type = 'table' AND t.name = g.tbl_name COLLATE NOCASE
 WHERE g.type = 'trigger' AND g.name LIKE 'queuebox%'"#;

const GAPS: &str = "
SELECT 'replace', '', '' FROM sqlite_master WHERE {?} = '' AND type = 'table' AND name = {?} AND sql LIKE '%ON CONFLICT REPLACE%'";

/// SQLite.
pub const DIALECT: Dialect = Dialect {
    database: Database::Sqlite,
    quote: '"',
    default_schema: "SELECT ''",
    columns: COLUMNS,
    triggers: TRIGGERS,
    gaps: GAPS,
    purposes: &["insert", "update", "delete"],
    revision: 1,
    earlier_flaw: "can round numbers to 15 digits",
    is_same_name: str::eq_ignore_ascii_case,
    hint: "it must be in the same file as the outbox",
    new_id: "lower(printf('%s-%s-4%.3s-a%.3s-%s', hex(randomblob(4)), hex(randomblob(2)), hex(randomblob(2)), \
             hex(randomblob(2)), hex(randomblob(6))))",
};

const CREATE_RECORDS: &str = "CREATE TABLE IF NOT EXISTS queuebox_trigger (
    table_schema TEXT NOT NULL, name TEXT NOT NULL, record TEXT NOT NULL, PRIMARY KEY (table_schema, name)
)";

/// Before SQLite 3.48 a function takes at most 127 arguments. With more in a trigger, it cannot read the file at all.
const MEMBERS_MAX: usize = 50;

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
    let target = Target::read(store, &DIALECT, names, trigger).await?;
    if trigger.remove {
        return Ok(format!("{}{}", target.warnings, frame(trigger, removal(&target))));
    }
    let mut plan = Plan::read(store, &target, names, trigger).await?;
    plan.warn("SQLite refuses to drop a published column, and a migration that rebuilds the table drops the triggers");
    let load = if trigger.existing_rows {
        load(&plan, count(format!("SELECT count(*) FROM {}", plan.table)).await?)
    } else {
        String::new()
    };
    let mut statements = vec![
        format!("{TRIAL}\nSAVEPOINT queuebox_trial"),
        format!("{} VALUES ({})", plan.insert, plan.trial_values("'{}'")),
        "ROLLBACK TO queuebox_trial".to_owned(),
        "RELEASE queuebox_trial".to_owned(),
        format!(
            "-- This fails if a column is missing.\nSELECT {} FROM {} t LIMIT 0",
            fields(&plan.columns, "t"),
            plan.table
        ),
    ];
    statements.extend(removal(&target));
    statements.extend(triggers(&target.id, &plan));
    statements.push(format!(
        "INSERT INTO queuebox_trigger (table_schema, name, record) VALUES ('', {}, {})",
        literal(&target.id.stem),
        plan.record.literal(Database::Sqlite)
    ));
    Ok(format!("{}{}{load}", plan.heading, frame(trigger, statements)))
}

/// Joins the statements. A migration has its own transaction.
fn frame(trigger: &Trigger, statements: Vec<String>) -> String {
    let statements = list(statements, EMPTY_LINE, |statement| statement + ";");
    if trigger.plain {
        return statements;
    }
    format!(
        "-- Run this with sqlite3 -bail.\nPRAGMA busy_timeout = 60000;\nBEGIN IMMEDIATE;\n\n{statements}\n\nCOMMIT;"
    )
}

fn removal(target: &Target) -> Vec<String> {
    let names = target.ids().flat_map(|id| DIALECT.purposes.iter().map(move |it| DIALECT.quoted(&id.name(it))));
    let mut statements: Vec<String> = names.map(|name| format!("DROP TRIGGER IF EXISTS {name}")).collect();
    if target.may_have_record() {
        let stems = list(target.ids(), ", ", |id| literal(&id.stem));
        statements.extend([CREATE_RECORDS.to_owned(), format!("DELETE FROM queuebox_trigger WHERE name IN ({stems})")]);
    }
    statements
}

fn triggers(id: &Id, plan: &Plan) -> [String; 3] {
    let head = |event: &str| {
        format!("CREATE TRIGGER {} AFTER {} ON {}", DIALECT.quoted(&id.name(event)), event.to_uppercase(), plan.table)
    };
    let is_same = |columns: &[Column]| format!("({}) IS ({})", fields(columns, "OLD"), fields(columns, "NEW"));
    let (is_unchanged, is_same_row) = (is_same(&plan.columns), is_same(&plan.identity));
    let (old, new) = (row(plan, "OLD"), row(plan, "NEW"));
    let created = publish(plan, "created", "NEW", "NULL", &new);
    let updated = publish(plan, "updated", "NEW", &old, &new);
    let deleted = publish(plan, "deleted", "OLD", &old, "NULL");
    [
        format!("{} BEGIN\n    {created};\nEND", head("insert")),
        format!(
            "{}
WHEN NOT {is_unchanged} BEGIN
    {updated}
     WHERE {is_same_row};
    {deleted}
     WHERE NOT {is_same_row};
    {created}
     WHERE NOT {is_same_row};
END",
            head("update")
        ),
        format!("{} BEGIN\n    {deleted};\nEND", head("delete")),
    ]
}

/// The columns for a comparison that doesn't ignore case.
fn fields(columns: &[Column], record: &str) -> String {
    list(columns, ", ", |column| format!("{record}.{} COLLATE BINARY", DIALECT.quoted(&column.name)))
}

/// Any column may hold bytes or infinity, which JSON cannot. A text is copied, or one that comes from `json()` would be embedded.
fn value(record: &str, column: &Column) -> String {
    let name = format!("{record}.{}", DIALECT.quoted(&column.name));
    format!("CASE {} ELSE {name} END", cases_of_texts(&name))
}

fn cases_of_texts(name: &str) -> String {
    format!(
        "WHEN typeof({name}) = 'blob' THEN hex({name}) WHEN typeof({name}) = 'text' OR {name} IN (9e999, -9e999) \
         THEN {name} || ''"
    )
}

/// The [`value`] in a payload. SQLite may write a real with only 15 digits. If those are another number, it gets all 17.
fn member(record: &str, column: &Column) -> String {
    let name = format!("{record}.{}", DIALECT.quoted(&column.name));
    format!(
        "CASE {} WHEN typeof({name}) <> 'real' THEN {name} \
         ELSE json(printf(iif(CAST(printf('%!.15g', {name}) AS REAL) = {name}, '%!.15g', '%!.17g'), {name})) END",
        cases_of_texts(&name)
    )
}

/// A wide row is joined from several objects. No value is an object, so trimming removes only their own braces.
fn row(plan: &Plan, record: &str) -> String {
    let object = |columns: &[Column]| {
        format!("json_object({})", list(columns, ", ", |it| format!("{}, {}", literal(&it.name), member(record, it))))
    };
    if plan.columns.len() <= MEMBERS_MAX {
        return object(&plan.columns);
    }
    let members = list(plan.columns.chunks(MEMBERS_MAX), " || ',' || ", |it| format!("trim({}, '{{}}')", object(it)));
    format!("json('{{' || {members} || '}}')")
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
