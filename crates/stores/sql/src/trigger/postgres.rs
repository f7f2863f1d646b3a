//! The script for PostgreSQL. It is one statement, so it applies as a whole or not at all.
//!
//! The trigger has no `WHEN` and no `UPDATE OF`, because the server would then refuse to drop or retype those columns.

use queuebox_core::{Fault, ports::triggers::Trigger};

use super::{
    BATCH, Database, Dialect, TRIAL,
    catalog::Id,
    list, literal,
    plan::{Plan, Target},
};
use crate::{
    Names,
    portable::{self, Portable},
};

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

/// Each partition has a copy of the trigger, which can be disabled by itself. The name is that of the function,
/// because the trigger's own is in lower case.
const TRIGGERS: &str = "
WITH target AS MATERIALIZED (
    SELECT c.oid, c.relnamespace, c.relowner, c.relrowsecurity, c.relforcerowsecurity, ARRAY(
               SELECT s.seqrelid FROM pg_attrdef a
                 JOIN pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = a.oid AND d.refclassid = 'pg_class'::regclass
                 JOIN pg_sequence s ON s.seqrelid = d.refobjid
                WHERE a.adrelid = c.oid) AS sequences
      FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname = {?}::text AND c.relname = {?}::text
), disabled AS MATERIALIZED (
    SELECT tgfoid, min(tgrelid::regclass::text) AS name FROM pg_trigger WHERE tgenabled IN ('D', 'R') GROUP BY tgfoid
)
SELECT {readable home.nspname}, {readable p.proname}, {readable n.nspname}, {readable c.relname}, {readable p.prosrc}, {readable ''},
       {readable (CASE
           WHEN disabled.name IS NOT NULL THEN 'its trigger is disabled on ' || disabled.name
           WHEN NOT (has_schema_privilege(p.proowner, o.relnamespace, 'USAGE') AND has_any_column_privilege(p.proowner, o.oid, 'INSERT'))
             OR EXISTS (SELECT FROM unnest(o.sequences) AS q(id) WHERE NOT has_sequence_privilege(p.proowner, q.id, 'USAGE, UPDATE'))
             OR o.relrowsecurity AND (o.relforcerowsecurity OR NOT pg_has_role(p.proowner, o.relowner, 'USAGE'))
                AND NOT (SELECT rolsuper OR rolbypassrls FROM pg_roles WHERE oid = p.proowner)
                AND NOT EXISTS (SELECT FROM pg_policy y, unnest(y.polroles) AS m(id)
                                 WHERE y.polrelid = o.oid AND y.polpermissive AND y.polcmd IN ('a', '*')
                                   AND CASE WHEN m.id = 0 THEN TRUE ELSE pg_has_role(p.proowner, m.id, 'USAGE') END)
           THEN format('writes fail, because the trigger runs as %s, who may not insert into the outbox', p.proowner::regrole)
                || ' (allow that, or run the script as an administrator)'
           WHEN NOT has_table_privilege(p.proowner, s.oid, 'UPDATE')
           THEN format('writes fail, because the trigger may not use %I (run the script as an administrator)', s.relname)
           WHEN NOT has_table_privilege('public', s.oid, 'SELECT') THEN format('lastval() fails for roles that may not read %I', s.relname)
           WHEN s.oid IS NULL AND strpos(p.prosrc, 'lastval()') > 0 THEN 'the sequence of its trigger is gone, so lastval() and currval() fail'
       END)},
       {readable (CASE
           WHEN c.relkind = 'p' AND NOT has_function_privilege(c.relowner, p.oid, 'EXECUTE')
           THEN 'its owner cannot add partitions (run the script as an administrator)'
       END)}
  FROM pg_trigger g
  JOIN pg_proc p ON p.oid = g.tgfoid
  JOIN pg_namespace home ON home.oid = p.pronamespace
  JOIN pg_class c ON c.oid = g.tgrelid
  JOIN pg_namespace n ON n.oid = c.relnamespace
  LEFT JOIN pg_class s ON s.relname = (left(p.proname, -7) || 'lastval')::name AND s.relnamespace = p.pronamespace
  LEFT JOIN disabled ON disabled.tgfoid = g.tgfoid
  LEFT JOIN target o ON true
 WHERE g.tgparentid = 0 AND starts_with(g.tgname, '_queuebox_')";

const GAPS: &str = "
SELECT {readable gap.kind}, {readable gap.name}, {readable ''}
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, LATERAL (
       SELECT 'child', (SELECT relname::text FROM pg_class WHERE oid = inhrelid) FROM pg_inherits WHERE inhparent = c.oid AND c.relkind = 'r'
       UNION ALL SELECT 'subscription', '' FROM pg_subscription_rel WHERE srrelid = c.oid
       UNION ALL SELECT 'deferrable', '' FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p' AND condeferrable
       UNION ALL SELECT 'replica', CASE setrole WHEN 0 THEN 'the database' ELSE setrole::regrole::text END FROM pg_db_role_setting
        WHERE 'session_replication_role=replica' = ANY (setconfig)
          AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
          AND (setrole = 0 OR has_table_privilege(setrole, c.oid, 'INSERT, UPDATE, DELETE'))
       ) AS gap(kind, name)
 WHERE n.nspname = {?}::text AND c.relname = {?}::text";

/// The application's sequences in the schema of a table that its owner may not read.
const FOREIGN_SEQUENCES: &str = "
SELECT {readable s.relname}
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_class s ON s.relnamespace = n.oid
 WHERE n.nspname = {?}::text AND c.relname = {?}::text AND s.relname <> 'outbox_sequence_seq'
   AND CASE WHEN s.relkind = 'S' THEN NOT has_sequence_privilege(c.relowner, s.oid, 'SELECT, USAGE') END
 ORDER BY s.relname";

/// PostgreSQL.
pub const DIALECT: Dialect = Dialect {
    database: Database::Postgres,
    quote: '"',
    default_schema: "SELECT {readable current_schema()}",
    columns: COLUMNS,
    triggers: TRIGGERS,
    gaps: GAPS,
    purposes: &["publish"],
    is_same_name: str::eq,
    hint: "write NAME or SCHEMA.NAME, in the case that the database has",
    new_id: "gen_random_uuid()",
};

/// The settings on which the JSON of a value depends.
const SETTINGS: [(&str, &str); 5] = [
    ("timezone", "UTC"),
    ("datestyle", "ISO"),
    ("intervalstyle", "iso_8601"),
    ("bytea_output", "hex"),
    ("extra_float_digits", "1"),
];

const VARIABLES: &str = "old_row jsonb; new_row jsonb; old_key text; new_key text; column_name text;";

/// Managed services give their administrator no rights on the tables of other roles.
const ADVICE: &str = "-- Run this as the owner of the table. TRUNCATE publishes nothing.
-- An administrator can run it too. One who is no superuser first needs `GRANT the_owner TO CURRENT_USER`.
";

/// A function takes at most 100 arguments.
const MEMBERS_MAX: usize = 50;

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
    Ok(format!(
        "{}{ADVICE}{}{}",
        plan.heading,
        statement(trigger, &creation(&target, &plan)),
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

fn creation(target: &Target, plan: &Plan) -> String {
    let (function, sequence, table) = (function(&target.id), sequence(&target.id), &plan.table);
    // Triggers fire in the order of their names, and this one must come before those that change the row again.
    let name = format!("_{}", target.id.name("publish"));
    format!(
        "-- This fails if a column is missing.
PERFORM {columns} FROM (SELECT (NULL::{table}).*) t;
{removals}CREATE SEQUENCE IF NOT EXISTS {sequence} MINVALUE -9223372036854775808 START 1 CYCLE;
CREATE OR REPLACE FUNCTION {function} RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $queuebox_body$
{body} $queuebox_body$;
CREATE OR REPLACE TRIGGER {name} AFTER INSERT OR UPDATE OR DELETE ON {table}
    FOR EACH ROW EXECUTE FUNCTION {function};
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
        body = body(&target.id, plan),
        record = plan.record.literal(Database::Postgres),
        table_text = literal(table),
        function_text = literal(&function),
        sequence_text = literal(&sequence),
        trial = publish(plan, "created", "'trial'", "NULL", "NULL"),
    )
}

/// The function changes the settings itself, because `SET` clauses would also slow the updates that publish nothing.
fn body(id: &Id, plan: &Plan) -> String {
    let identity = |row: &str| list(&plan.identity, ", ", |column| format!("{row} ->> {}", literal(&column.name)));
    format!(
        "DECLARE {VARIABLES} settings text[]; is_same_row boolean; last_id bigint; spare regclass;
BEGIN
    IF TG_OP = 'UPDATE' THEN BEGIN
        IF record_image_eq(ROW({old_fields}), ROW({new_fields})) THEN RETURN NULL; END IF;
    EXCEPTION WHEN undefined_column OR datatype_mismatch THEN NULL;
    END; END IF;
    BEGIN
        last_id := lastval();
    EXCEPTION WHEN object_not_in_prerequisite_state THEN NULL; WHEN insufficient_privilege THEN last_id := 0;
    END;
    settings := ARRAY[{save}];
    PERFORM {change};
    IF TG_OP <> 'INSERT' THEN
        {read_old}
    END IF;
    IF TG_OP <> 'DELETE' THEN
        {read_new}
    END IF;
    is_same_row := TG_OP = 'UPDATE' AND ARRAY[{old_identity}] = ARRAY[{new_identity}];
    IF is_same_row AND old_row <> new_row THEN
        {updated};
    END IF;
    IF NOT is_same_row AND TG_OP <> 'INSERT' THEN
        {deleted};
    END IF;
    IF NOT is_same_row AND TG_OP <> 'DELETE' THEN
        {created};
    END IF;
    PERFORM {restore};
    -- The insert has changed the last value of this session. A spare sequence brings it back.
    spare := to_regclass({sequence});
    IF spare IS NULL THEN
        -- The schema may have been renamed.
        SELECT oid INTO spare FROM pg_class WHERE relname = {sequence_name} AND pg_get_userbyid(relowner) = current_user;
    END IF;
    IF last_id IS NULL OR spare IS NULL THEN
        DISCARD SEQUENCES;
    ELSE
        PERFORM nextval(spare);
        PERFORM setval(spare, last_id);
    END IF;
    RETURN NULL;
END",
        old_fields = fields(plan, "old"),
        new_fields = fields(plan, "new"),
        save = list(SETTINGS, ", ", |(name, _)| format!("current_setting('{name}')")),
        change = list(SETTINGS, ", ", |(name, value)| format!("set_config('{name}', '{value}', true)")),
        restore = list(SETTINGS.iter().zip(1..), ", ", |((name, _), place)| format!("set_config('{name}', settings[{place}], true)")),
        read_old = read(plan, "old", "TG_RELID"),
        read_new = read(plan, "new", "TG_RELID"),
        old_identity = identity("old_row"),
        new_identity = identity("new_row"),
        updated = publish(plan, "updated", "new_key", "old_row", "new_row"),
        deleted = publish(plan, "deleted", "old_key", "old_row", "NULL"),
        created = publish(plan, "created", "new_key", "NULL", "new_row"),
        sequence = literal(&sequence(id)),
        sequence_name = literal(&id.name("lastval")),
    )
}

fn fields(plan: &Plan, record: &str) -> String {
    list(&plan.columns, ", ", |column| format!("{record}.{}", DIALECT.quoted(&column.name)))
}

/// Fills the variables of the record `old` or `new`, which is a row of the table with the id `table`.
fn read(plan: &Plan, record: &str, table: &str) -> String {
    let object = list(plan.columns.chunks(MEMBERS_MAX), " || ", |columns| {
        let members = list(columns, ", ", |it| format!("{}, {record}.{}", literal(&it.name), DIALECT.quoted(&it.name)));
        format!("jsonb_build_object({members})")
    });
    let key = plan.key_parts(|column| format!("{record}_row ->> {}", literal(&column.name))).join(", ");
    format!(
        "BEGIN
            {record}_row := {object};
        EXCEPTION WHEN OTHERS THEN
            -- A column is gone, has another type now, or has a value that jsonb cannot hold, such as U+0000 in json.
            {record}_row := jsonb_build_object();
            FOR column_name IN SELECT attname FROM pg_attribute WHERE attrelid = {table} AND attname IN ({columns}) LOOP BEGIN
                EXECUTE format('SELECT $2 || jsonb_build_object($3, ($1).%I)', column_name) INTO {record}_row USING {record}, {record}_row, column_name;
            EXCEPTION WHEN OTHERS THEN
                EXECUTE format('SELECT $2 || jsonb_build_object($3, ($1).%I::text)', column_name) INTO {record}_row USING {record}, {record}_row, column_name;
            END; END LOOP;
        END;
        {record}_key := concat({key});
        IF length({record}_key) > {max} THEN
            {record}_key := left({record}_key, {max} - 32) || left(encode(sha256(convert_to({record}_key, 'UTF8')), 'hex'), 32);
        END IF;",
        columns = list(&plan.columns, ", ", |column| literal(&column.name)),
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
DECLARE {VARIABLES} wanted record; new {table}; done bigint := 0;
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
        settings = list(SETTINGS, "; ", |(name, value)| format!("SET {name} = '{value}'")),
        table = plan.table,
        read = read(plan, "new", &format!("{}::regclass", literal(&plan.table))),
        created = publish(plan, "created", "new_key", "NULL", "new_row"),
    )
}
