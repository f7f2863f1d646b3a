//! The script for PostgreSQL. It is one statement, so it applies as a whole or not at all.
//!
//! The trigger has no `WHEN` and no `UPDATE OF`, because the server would then refuse to drop or retype those columns.

mod function;
mod queries;

use queuebox_core::{Fault, ports::triggers::Trigger};

use self::{
    function::{SETTINGS, VARIABLES, fields, publish, read_key, read_row},
    queries::{COLUMNS, FOREIGN_SEQUENCES, GAPS, KEY_OPERATORS, TRIGGERS},
};
use super::{
    BATCH, Database, Dialect, TRIAL,
    catalog::Id,
    demand_printable, list, literal,
    plan::{Plan, Target},
};
use crate::{
    Names,
    portable::{self, Portable},
};

/// PostgreSQL.
pub const DIALECT: Dialect = Dialect {
    database: Database::Postgres,
    quote: '"',
    default_schema: "SELECT {readable current_schema()}",
    columns: COLUMNS,
    triggers: TRIGGERS,
    gaps: GAPS,
    purposes: &["publish"],
    revision: 1,
    earlier_flaw: "can miss changes",
    is_same_name: str::eq,
    hint: "write NAME or SCHEMA.NAME, in the case that the database has",
    new_id: "gen_random_uuid()",
};

/// Managed services give their administrator no rights on the tables of other roles.
const ADVICE: &str = "-- Run this as the owner of the table. TRUNCATE publishes nothing.
-- An administrator can run it too. One who is no superuser first needs `GRANT the_owner TO CURRENT_USER`.
";

/// Implements [`Schema::trigger`](queuebox_core::ports::schema::Schema::trigger).
pub async fn script(store: &impl Portable, names: &Names, trigger: &Trigger) -> Result<String, Fault> {
    let target = Target::read(store, &DIALECT, names, trigger).await?;
    if trigger.remove {
        return Ok(format!("{}{}", target.warnings, statement(trigger, &list(target.ids(), "", removal))));
    }
    let mut plan = Plan::read(store, &target, names, trigger).await?;
    let foreign =
        portable::texts::<_, 1>(store, FOREIGN_SEQUENCES, &[&target.source.schema, &target.source.name]).await?;
    if !foreign.is_empty() {
        let sequences = list(foreign, ", ", |[name]| name);
        plan.warn(&format!("a write can turn lastval() of these sequences into 0, until the table's owner has SELECT on them: {sequences}"));
    }
    let operators = portable::texts(store, KEY_OPERATORS, &[&target.source.schema, &target.source.name]).await?;
    operators.iter().try_for_each(|[_, schema]| demand_printable(schema))?;
    let body = function::body(&target.id, &plan, &operators);
    Ok(format!(
        "{}{ADVICE}{}{}",
        plan.heading,
        statement(trigger, &creation(&target, &plan, &body)),
        if trigger.existing_rows { load(&plan) } else { String::new() },
    ))
}

/// While a statement waits for the table, the application waits behind it, so the script steps back and tries again. A
/// migration must not, because it would keep its other locks meanwhile.
fn statement(trigger: &Trigger, steps: &str) -> String {
    if trigger.plain {
        return format!("DO $queuebox$ BEGIN\n{steps}END $queuebox$;");
    }
    format!(
        "DO $queuebox$ BEGIN LOOP BEGIN
SET LOCAL lock_timeout = '1500ms';
{steps}EXIT;
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    RAISE NOTICE 'the table is in use, retrying'; PERFORM pg_sleep(5);
END; END LOOP; END $queuebox$;"
    )
}

fn function(id: &Id) -> String {
    format!("{}()", DIALECT.qualified(&id.schema, &id.name("publish")))
}

fn sequence(id: &Id) -> String {
    DIALECT.qualified(&id.schema, &id.name("lastval"))
}

fn removal(id: &Id) -> String {
    format!("DROP FUNCTION IF EXISTS {} CASCADE;\nDROP SEQUENCE IF EXISTS {};\n", function(id), sequence(id))
}

fn creation(target: &Target, plan: &Plan, body: &str) -> String {
    let (function, sequence, table) = (function(&target.id), sequence(&target.id), &plan.table);
    format!(
        "-- This fails if a column is missing.
PERFORM {columns} FROM (SELECT (NULL::{table}).*) t;
{removals}-- A deferred trigger can't be replaced, and a function that is older than its table ignores the numbers of the columns.
IF {replaces_kind} OR to_regprocedure({function_text})::oid < {table_text}::regclass::oid THEN
    DROP FUNCTION IF EXISTS {function} CASCADE;
END IF;
CREATE SEQUENCE IF NOT EXISTS {sequence} MINVALUE -9223372036854775808 START 1 CYCLE;
CREATE OR REPLACE FUNCTION {function} RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $queuebox_body$
{body} $queuebox_body$;
{trigger};
REVOKE ALL ON FUNCTION {function} FROM PUBLIC;
GRANT SELECT ON SEQUENCE {sequence} TO PUBLIC;
-- Workers compare this record with the table. Either copy is enough.
COMMENT ON FUNCTION {function} IS {record};
COMMENT ON SEQUENCE {sequence} IS {record};
-- The trigger runs as the owner of the table if that role may insert into the outbox, and otherwise as you.
DECLARE
    table_owner name := (SELECT pg_get_userbyid(relowner) FROM pg_class WHERE oid = {table_text}::regclass);
    writer name;
BEGIN
    FOREACH writer IN ARRAY ARRAY[table_owner, current_user] LOOP BEGIN
        EXECUTE 'ALTER FUNCTION ' || {function_text} || ' OWNER TO ' || quote_ident(writer::text);
        EXECUTE 'ALTER SEQUENCE ' || {sequence_text} || ' OWNER TO ' || quote_ident(writer::text);
        BEGIN
            {TRIAL}
            SET LOCAL search_path = pg_catalog, pg_temp;
            PERFORM set_config('role', writer, true);
            PERFORM nextval(to_regclass({sequence_text}));
            {trial};
            RAISE SQLSTATE 'QB000';
        EXCEPTION WHEN SQLSTATE 'QB000' THEN EXIT;
        END;
    EXCEPTION WHEN insufficient_privilege THEN
        IF writer = current_user THEN RAISE; END IF;
        RAISE NOTICE 'the trigger runs as %, who alone can replace or remove it, because % got: %', current_user, writer, SQLERRM;
    END; END LOOP;
    -- New partitions need this.
    EXECUTE 'GRANT EXECUTE ON FUNCTION ' || {function_text} || ' TO ' || quote_ident(table_owner::text);
END;
",
        columns = fields(plan, "t"),
        removals = list(target.ids().filter(|id| **id != target.id || !target.renamed.is_empty()), "", removal),
        replaces_kind = match plan.events {
            Some(_) => "true".to_owned(),
            None => format!(
                "EXISTS (SELECT FROM pg_trigger WHERE tgfoid = to_regprocedure({}) AND tgdeferrable)",
                literal(&function)
            ),
        },
        trigger = trigger(&target.id, plan),
        record = plan.record.literal(Database::Postgres),
        table_text = literal(table),
        function_text = literal(&function),
        sequence_text = literal(&sequence),
        trial = format_args!("{} VALUES ({})", plan.insert, plan.trial_values(&function::payload(plan, "NULL", "NULL"))),
    )
}

/// Creates the trigger. Its arguments are the numbers of the columns, by which it finds a renamed one.
fn trigger(id: &Id, plan: &Plan) -> String {
    // Triggers fire in the order of their names, and this one should come before those that change the row again.
    let (name, table) = (format!("_{}", id.name("publish")), &plan.table);
    let head = match plan.events {
        Some(_) => format!("CREATE CONSTRAINT TRIGGER {name} AFTER INSERT ON {table} DEFERRABLE INITIALLY DEFERRED"),
        None => format!("CREATE OR REPLACE TRIGGER {name} AFTER INSERT OR UPDATE OR DELETE ON {table}"),
    };
    let call =
        format!("{head}\n    FOR EACH ROW EXECUTE FUNCTION {}(", DIALECT.qualified(&id.schema, &id.name("publish")));
    format!(
        "EXECUTE {} || (
    SELECT string_agg(a.attnum::text, ', ' ORDER BY c.place) FROM unnest({}) WITH ORDINALITY AS c(name, place)
      JOIN pg_attribute a ON a.attrelid = {}::regclass AND a.attname::text = c.name) || ')'",
        literal(&call),
        function::names(plan),
        literal(table),
    )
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
DECLARE {VARIABLES} sources text[] := {names}; wanted record; new {table}; done bigint := 0;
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
        {key}
        {created};
        done := done + 1;
    END LOOP;
    RAISE NOTICE 'published % rows', done;
END $queuebox$;
RESET ALL;",
        settings = list(SETTINGS, "; ", |(name, value)| format!("SET {name} = '{value}'")),
        table = plan.table,
        names = function::names(plan),
        read = read_row(plan, "new", ""),
        key = read_key(plan, "new"),
        created = publish(plan, "created", "new_key", "NULL", "new_row"),
    )
}
