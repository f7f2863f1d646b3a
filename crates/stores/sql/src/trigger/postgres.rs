//! The script for PostgreSQL. It picks the columns from the JSON of a whole row, so that it survives changes to the table.

use queuebox_core::{Fault, ports::schema::Trigger};

use super::{BATCH, Dialect, Plan, TRIAL, Tables, list, literal};
use crate::{Names, portable::Portable};

/// It needs no right on the table or its schema.
const COLUMNS: &str = "
SELECT {readable n.nspname}, {readable c.relname}, {readable a.attname}, {readable y.typname},
       {readable array_position(k.conkey, a.attnum)},
       {readable (CASE y.typcategory WHEN 'S' THEN nullif(greatest(a.atttypmod, own.typtypmod), -1) - 4 ELSE 0 END)},
       {readable (a.atthasdef OR a.attidentity <> '')::integer}, {readable (NOT a.attnotnull)::integer}
  FROM (SELECT {?}::text, {?}::text) AS wanted(schema, name)
  JOIN pg_class c ON c.relname = wanted.name
  JOIN pg_namespace n ON n.oid = c.relnamespace
  JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
  JOIN pg_type own ON own.oid = a.atttypid
  JOIN pg_type y ON y.oid = coalesce(nullif(own.typbasetype, 0), own.oid)
  LEFT JOIN pg_constraint k ON k.conrelid = c.oid AND k.contype = 'p'
 WHERE n.nspname = wanted.schema OR wanted.schema = '' AND pg_table_is_visible(c.oid)
 ORDER BY a.attnum";

const DIALECT: Dialect = Dialect {
    quote: '"',
    columns: COLUMNS,
    is_same_name: str::eq,
    hint: "write NAME or SCHEMA.NAME, in the case that the database has",
    new_id: "gen_random_uuid()",
};

/// The settings on which the JSON of a value depends.
const SETTINGS: [&str; 5] = [
    "SET timezone = 'UTC'",
    "SET datestyle = 'ISO'",
    "SET intervalstyle = 'iso_8601'",
    "SET bytea_output = 'hex'",
    "SET extra_float_digits = 1",
];

const VARIABLES: &str = "old_row jsonb; new_row jsonb; old_key text; new_key text;";

/// Implements [`Schema::trigger`](queuebox_core::ports::schema::Schema::trigger).
pub async fn script(store: &impl Portable, names: &Names, trigger: &Trigger) -> Result<String, Fault> {
    let tables = Tables::read(store, &DIALECT, names, &trigger.table).await?;
    let function = tables.object("publish");
    if trigger.remove {
        return Ok(stepping_back(&format!("DROP FUNCTION IF EXISTS {function}() CASCADE")));
    }
    let plan = Plan::new(&tables, names, trigger)?;
    // Triggers fire in the order of their names, and this one must come before those that change the row again.
    let creation = stepping_back(&format!(
        "CREATE OR REPLACE TRIGGER _{} AFTER INSERT OR UPDATE OR DELETE ON {}\n        FOR EACH ROW EXECUTE FUNCTION {function}()",
        tables.name("publish"),
        plan.table
    ));
    Ok(format!(
        "{heading}
-- Run this with psql -v ON_ERROR_STOP=1, as the owner of the table. The trigger inserts with that role's rights.
BEGIN;
SET LOCAL search_path = pg_catalog, pg_temp;

{TRIAL}
SAVEPOINT trial;
{trial};
ROLLBACK TO trial;

CREATE OR REPLACE FUNCTION {function}() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
{settings}
AS $queuebox$
DECLARE {VARIABLES}
BEGIN
    IF TG_OP <> 'INSERT' THEN
        {read_old}
    END IF;
    IF TG_OP <> 'DELETE' THEN
        {read_new}
    END IF;
    IF NOT coalesce(new_row, old_row, jsonb_build_object()) ?& {columns} THEN
        RAISE WARNING 'a published column of % is gone; run queuebox trigger again', TG_TABLE_NAME;
    END IF;
    IF old_key = new_key AND old_row <> new_row THEN
        {updated};
    END IF;
    IF old_key <> coalesce(new_key, '') THEN
        {deleted};
    END IF;
    IF new_key <> coalesce(old_key, '') THEN
        {created};
    END IF;
    RETURN NULL;
END $queuebox$;
REVOKE ALL ON FUNCTION {function}() FROM PUBLIC;

{creation}
COMMIT;{load}",
        heading = plan.heading(),
        trial = publish(&plan, "created", "'trial'", "NULL", "NULL"),
        settings = SETTINGS.join(" "),
        read_old = read(&plan, "old"),
        read_new = read(&plan, "new"),
        columns = column_names(&plan),
        updated = publish(&plan, "updated", "new_key", "old_row", "new_row"),
        deleted = publish(&plan, "deleted", "old_key", "old_row", "NULL"),
        created = publish(&plan, "created", "new_key", "NULL", "new_row"),
        load = if trigger.existing_rows { load(&plan) } else { String::new() },
    ))
}

/// While a statement waits for the table, the application waits behind it.
fn stepping_back(sql: &str) -> String {
    format!(
        "DO $queuebox$ BEGIN LOOP BEGIN
    SET LOCAL lock_timeout = '1500ms';
    {sql};
    EXIT;
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    RAISE NOTICE 'the table is in use, retrying'; PERFORM pg_sleep(5);
END; END LOOP; END $queuebox$;"
    )
}

fn column_names(plan: &Plan) -> String {
    format!("ARRAY[{}]", list(&plan.columns, ", ", |column| literal(&column.name)))
}

/// Fills the variables of the record `old` or `new`.
fn read(plan: &Plan, record: &str) -> String {
    let named = list(&plan.columns, ", ", |column| {
        let cast = if matches!(column.type_name.as_str(), "json" | "_json") { "::text" } else { "" };
        format!("{record}.{0}{cast} AS {0}", DIALECT.quoted(&column.name))
    });
    let key = plan.key_parts(|column| format!("{record}_row ->> {}", literal(&column.name))).join(", ");
    format!(
        "BEGIN
            SELECT jsonb_object_agg(key, value) INTO {record}_row FROM jsonb_each(to_jsonb({record})) WHERE key = ANY ({columns});
        EXCEPTION WHEN data_exception OR program_limit_exceeded THEN
            -- A column has a value that jsonb cannot hold, such as U+0000 in json.
            SELECT to_jsonb(named.*) INTO {record}_row FROM (SELECT {named}) named;
        END;
        {record}_key := concat({key});
        IF length({record}_key) > {max} THEN
            {record}_key := left({record}_key, {max} - 32) || left(encode(sha256(convert_to({record}_key, 'UTF8')), 'hex'), 32);
        END IF;",
        columns = column_names(plan),
        max = plan.key_max,
    )
}

fn publish(plan: &Plan, event: &str, key: &str, old: &str, new: &str) -> String {
    let json = format!("jsonb_build_object('old', {old}, 'new', {new})");
    let payload = if plan.payload_type == "bytea" { format!("convert_to({json}::text, 'UTF8')") } else { json };
    format!("{} VALUES ({})", plan.insert, plan.values(event, key, &payload))
}

/// At the first commit, the server stores the remaining keys of the loop and gives up its snapshot.
fn load(plan: &Plan) -> String {
    let keys = list(&plan.primary_key, ", ", |column| format!("t.{}", DIALECT.quoted(&column.name)));
    let is_wanted =
        list(&plan.primary_key, " AND ", |column| format!("t.{0} = wanted.{0}", DIALECT.quoted(&column.name)));
    format!(
        "

-- Publishes the rows that are there, and commits as it goes. Don't run it inside a transaction.
{settings};
SET statement_timeout = 0; SET lock_timeout = 0; SET row_security = off; SET default_transaction_isolation = 'read committed';
DO $queuebox$
DECLARE {VARIABLES} wanted record; new record; done bigint := 0;
BEGIN
    FOR wanted IN SELECT {keys} FROM {table} t LOOP
        IF done % {BATCH} = 0 THEN
            COMMIT;
        END IF;
        SELECT t.* INTO new FROM {table} t WHERE {is_wanted} FOR SHARE SKIP LOCKED;
        IF NOT FOUND THEN
            COMMIT;
            SELECT t.* INTO new FROM {table} t WHERE {is_wanted} FOR SHARE;
            CONTINUE WHEN NOT FOUND;
        END IF;
        {read}
        {created};
        done := done + 1;
    END LOOP;
    RAISE NOTICE 'published % rows', done;
END $queuebox$;
RESET ALL;",
        settings = SETTINGS.join("; "),
        table = plan.table,
        read = read(plan, "new"),
        created = publish(plan, "created", "new_key", "NULL", "new_row"),
    )
}
