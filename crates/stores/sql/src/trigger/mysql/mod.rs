//! The script for MySQL and MariaDB. It has no `INSERT … SELECT`, for which MariaDB locks the counter of the outbox.

mod triggers;

use queuebox_core::{Fault, ports::triggers::Trigger};

pub(super) use self::triggers::Conversion;
use self::triggers::{base_type, key, publish, row, triggers, variables};
use super::{
    BATCH, Database, Dialect, EMPTY_LINE, TRIAL,
    catalog::Id,
    grants::Rights,
    list, literal,
    plan::{Plan, Target},
    record,
};
use crate::{
    Names,
    portable::{self, Portable},
};

/// The type has the form that declares a variable. Without `DISTINCT`, MariaDB would read the indexes of all databases.
/// System versioning adds the end of a row's period to the primary key, although it changes when the row is deleted.
const COLUMNS: &str = "
SELECT {readable c.table_schema}, {readable c.table_name}, {readable c.column_name},
       CONCAT({readable c.column_type},
              {readable COALESCE(CONCAT(' CHARACTER SET ', c.character_set_name, ' COLLATE ', c.collation_name), '')}),
       {readable IF(c.generation_expression = 'ROW END', NULL, k.seq_in_index)},
       {readable IF(c.data_type IN ('enum', 'set'), 0, COALESCE(c.character_maximum_length, 0))},
       {readable (NULLIF(c.column_default, 'NULL') IS NOT NULL OR c.extra LIKE '%auto_increment%' OR c.extra LIKE '%GENERATED%')},
       {readable (c.is_nullable = 'YES')}, {readable c.generation_expression}
  FROM information_schema.columns c
  LEFT JOIN (SELECT DISTINCT column_name, seq_in_index FROM information_schema.statistics
              WHERE table_schema = COALESCE(NULLIF({?}, ''), DATABASE()) AND table_name = {?} AND index_name = 'PRIMARY') k
    ON k.column_name = c.column_name
 WHERE c.table_schema = COALESCE(NULLIF({?}, ''), DATABASE()) AND c.table_name = {?}
 ORDER BY c.ordinal_position";

const TRIGGERS: &str = "
SELECT {readable event_object_schema}, {readable trigger_name}, {readable event_object_schema}, {readable event_object_table},
       {readable action_statement}, {readable definer}, {readable ''}, {readable ''}, {readable ''}
  FROM information_schema.triggers WHERE trigger_name LIKE 'queuebox%'";

/// A foreign key is named by its columns, because a rebuild of the table can change its own name.
const GAPS: &str = "
SELECT {readable 'cascade'}, {readable k.column_name}, {readable IF(r.delete_rule = 'CASCADE', '', k.column_name)}
  FROM information_schema.referential_constraints r
  JOIN information_schema.key_column_usage k ON k.constraint_name = r.constraint_name
 WHERE r.constraint_schema = {?} AND r.table_name = {?} AND k.table_schema = {?} AND k.table_name = {?}
   AND (r.delete_rule IN ('CASCADE', 'SET NULL') OR r.update_rule IN ('CASCADE', 'SET NULL'))
UNION ALL
SELECT {readable 'engine'}, {readable engine}, {readable ''} FROM information_schema.tables
 WHERE table_schema = {?} AND table_name = {?} AND engine NOT IN ('InnoDB', 'ROCKSDB')
UNION ALL
SELECT {readable 'period'}, {readable column_name}, {readable column_name} FROM information_schema.columns
 WHERE table_schema = {?} AND table_name = {?} AND generation_expression IN ('ROW START', 'ROW END')";

const IS_MARIADB: &str = "SELECT {readable VERSION()} FROM DUAL WHERE VERSION() LIKE '%MariaDB%'";

/// MySQL and MariaDB.
pub const DIALECT: Dialect = Dialect {
    database: Database::Mysql,
    quote: '`',
    default_schema: "SELECT {readable DATABASE()}",
    columns: COLUMNS,
    triggers: TRIGGERS,
    gaps: GAPS,
    purposes: &["insert", "update", "delete"],
    revision: 1,
    earlier_flaw: "can miss changes",
    is_same_name: str::eq_ignore_ascii_case,
    hint: "write NAME or DATABASE.NAME, and grant SELECT on it to the user in the manifest",
    new_id: "UUID()",
};

/// Types whose values can be too large for a message.
const LARGE: [&str; 5] = ["mediumblob", "longblob", "mediumtext", "longtext", "json"];

/// Implements [`Schema::trigger`](queuebox_core::ports::schema::Schema::trigger).
pub async fn script(store: &impl Portable, names: &Names, trigger: &Trigger) -> Result<String, Fault> {
    let target = Target::read(store, &DIALECT, names, trigger).await?;
    let procedure = object(&target.id, "load");
    let (source, outbox) = (&target.source, &target.catalog.outbox);
    let rights = Rights::read(store).await?;
    let missing_grants = rights.missing(&source.schema, &source.name, outbox);
    if trigger.remove {
        // The table's database may be gone too.
        let has_only_record = source.columns.is_empty() && target.renamed.is_empty() && missing_grants.is_none();
        let database = if has_only_record { &outbox.schema } else { &source.schema };
        let mut statements = drops(&target, &["insert", "update", "delete", "trial"]);
        if target.may_have_record() {
            statements.extend([create_records(&target), delete_records(&target)]);
        }
        statements.push(format!("DROP PROCEDURE IF EXISTS {procedure}"));
        return Ok(format!("{}{}", target.warnings, frame(database, trigger, statements)));
    }
    let mut plan = Plan::read(store, &target, names, trigger).await?;
    if let Some(grants) = missing_grants {
        plan.warn(&format!("workers cannot check the triggers until you run this after the script: {grants}"));
    }
    if !rights.sees_others() {
        plan.warn(
            "writes fail wherever the user who runs this script lacks its rights, also in a restored copy. \
             Without SELECT on mysql.*, workers check that only for their own user",
        );
    }
    if source.schema != outbox.schema {
        plan.warn(&format!("a restored copy of {} also publishes into the outbox in {}", source.schema, outbox.schema));
    }
    let large =
        list(plan.columns.iter().filter(|it| LARGE.contains(&base_type(&it.type_name))), ", ", |it| it.name.clone());
    if !large.is_empty() && plan.events.is_none() {
        plan.warn(&format!(
            "a write fails if its message exceeds max_allowed_packet, which these columns allow: {large}"
        ));
    }
    let is_mariadb = !portable::texts::<_, 1>(store, IS_MARIADB, &[]).await?.is_empty();
    let triggers = triggers(&target.id, &plan, is_mariadb);
    Ok(format!(
        "{}-- The triggers insert with the rights of the user who runs this, who must not be dropped. TRUNCATE publishes nothing.\n{}{}",
        plan.heading,
        frame(&source.schema, trigger, creation(&target, &plan, triggers)),
        if trigger.existing_rows { load(&plan, &procedure) } else { String::new() },
    ))
}

/// Joins the statements. A client sends them as one request, so that the server stops at an error even if the client would not.
fn frame(database: &str, trigger: &Trigger, mut statements: Vec<String>) -> String {
    // A trigger keeps the `sql_mode` under which it was created.
    let settings = "-- After error 1205, a table was in use: run the script again.
SET @queuebox_mode = @@sql_mode, @queuebox_wait = @@lock_wait_timeout, sql_mode = 'STRICT_ALL_TABLES', lock_wait_timeout = 10";
    statements.insert(0, settings.to_owned());
    if trigger.plain {
        statements.push("SET sql_mode = @queuebox_mode, lock_wait_timeout = @queuebox_wait".to_owned());
        return list(statements, EMPTY_LINE, |statement| statement + ";");
    }
    format!(
        "-- Run this with the client mysql or mariadb.\nSET NAMES utf8mb4;\nUSE {};\nDELIMITER ;;\n{};;\nDELIMITER ;\nUNLOCK TABLES;",
        DIALECT.quoted(database),
        statements.join(";\n")
    )
}

fn object(id: &Id, purpose: &str) -> String {
    DIALECT.quoted(&id.name(purpose))
}

fn drops(target: &Target, purposes: &[&str]) -> Vec<String> {
    let names = target.ids().flat_map(|id| purposes.iter().map(move |purpose| object(id, purpose)));
    names.map(|name| format!("DROP TRIGGER IF EXISTS {name}")).collect()
}

/// The table of records, and the value of its column `table_schema`.
fn records(target: &Target) -> (String, String) {
    let (own, outbox) = (&target.source.schema, &target.catalog.outbox.schema);
    (target.table_name(outbox, record::TABLE), literal(if own == outbox { "" } else { own }))
}

fn create_records(target: &Target) -> String {
    format!(
        "CREATE TABLE IF NOT EXISTS {} (
    table_schema VARCHAR(64) NOT NULL, name VARCHAR(64) NOT NULL, record LONGTEXT NOT NULL, PRIMARY KEY (table_schema, name)
) ENGINE = InnoDB CHARACTER SET utf8mb4 COLLATE utf8mb4_bin",
        records(target).0
    )
}

fn delete_records(target: &Target) -> String {
    let ((table, schema), stems) = (records(target), list(target.ids(), ", ", |id| literal(&id.stem)));
    format!("DELETE FROM {table} WHERE table_schema = {schema} AND name IN ({stems})")
}

/// These servers cannot roll back a dropped trigger, so everything that can fail is tried first.
fn creation(target: &Target, plan: &Plan, triggers: Vec<String>) -> Vec<String> {
    let (table, (records, schema)) = (&plan.table, records(target));
    let record = format!(
        "INSERT INTO {records} (table_schema, name, record) VALUES ({schema}, {}, {})",
        literal(&target.id.stem),
        plan.record.literal(Database::Mysql)
    );
    let trial = object(&target.id, "trial");
    let renamed = list(&target.renamed, "", |(schema, name)| format!(", {} WRITE", target.table_name(schema, name)));
    let mut statements = vec![
        create_records(target),
        "START TRANSACTION".to_owned(),
        format!("{TRIAL}\n{} VALUES ({})", plan.insert, plan.trial_values("'{}'")),
        delete_records(target),
        record.clone(),
        "ROLLBACK".to_owned(),
        format!("DROP TRIGGER IF EXISTS {trial}"),
        format!(
            "-- This fails if a column is missing, or if you may not create triggers.
CREATE TRIGGER {trial} AFTER INSERT ON {table} FOR EACH ROW BEGIN
    IF FALSE THEN DO {}; END IF;
END",
            row(plan, "NEW")
        ),
        format!("DROP TRIGGER {trial}"),
        format!(
            "-- The lock on a table with triggers includes the outbox, whose writers wait meanwhile.
SET lock_wait_timeout = COALESCE((SELECT 2 FROM information_schema.triggers
    WHERE event_object_schema = DATABASE() AND event_object_table = {} AND trigger_name LIKE 'queuebox%' LIMIT 1), 10)",
            literal(&target.source.name)
        ),
        format!("LOCK TABLES {table} WRITE{renamed}"),
        "SET lock_wait_timeout = 60".to_owned(),
    ];
    statements.extend(drops(target, DIALECT.purposes));
    statements.extend(triggers);
    statements.extend(["UNLOCK TABLES".to_owned(), "START TRANSACTION".to_owned()]);
    statements.extend([delete_records(target), record, "COMMIT".to_owned()]);
    statements
}

/// The server copies the keys when it opens the cursor. The errors 1205 and 1213 end a wait for a lock.
fn load(plan: &Plan, procedure: &str) -> String {
    let (table, parts) = (&plan.table, || plan.primary_key.iter().enumerate());
    let is_wanted =
        list(parts(), " AND ", |(place, column)| format!("t.{} = wanted_{place}", DIALECT.quoted(&column.name)));
    let (key, row) = (key(plan, "t"), row(plan, "t"));
    let read =
        format!("SELECT {key}, {row}\n          INTO new_key, new_row FROM {table} t WHERE {is_wanted} FOR UPDATE");
    format!(
        "

-- Publishes the rows that are there, and commits as it goes.
SET SESSION time_zone = '+00:00';
SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
DROP PROCEDURE IF EXISTS {procedure};
DELIMITER ;;
CREATE PROCEDURE {procedure}() SQL SECURITY INVOKER BEGIN
    {variables_of_rows}
    {declarations}
    DECLARE done, is_missing, is_locked BIGINT DEFAULT 0;
    DECLARE all_keys CURSOR FOR SELECT {keys} FROM {table} t;
    DECLARE CONTINUE HANDLER FOR NOT FOUND SET is_missing = 1;
    OPEN all_keys;
    START TRANSACTION;
    each_row: LOOP
        SET is_missing = 0;
        FETCH all_keys INTO {variables};
        IF is_missing THEN LEAVE each_row; END IF;
        {read} SKIP LOCKED;
        SET is_locked = is_missing;
        WHILE is_locked DO
            COMMIT AND CHAIN;
            SET is_locked = 0, is_missing = 0;
            BEGIN
                DECLARE CONTINUE HANDLER FOR 1205, 1213 SET is_locked = 1;
                {read};
            END;
        END WHILE;
        IF is_missing THEN ITERATE each_row; END IF;
        {created};
        SET done = done + 1;
        IF done % {BATCH} = 0 THEN COMMIT AND CHAIN; END IF;
    END LOOP;
    COMMIT;
    SELECT done AS published_rows;
END;;
DELIMITER ;
CALL {procedure}();
DROP PROCEDURE {procedure};",
        variables_of_rows = variables(plan),
        declarations = list(parts(), " ", |(place, column)| format!("DECLARE wanted_{place} {};", column.type_name)),
        keys = list(parts(), ", ", |(_, column)| format!("t.{}", DIALECT.quoted(&column.name))),
        variables = list(parts(), ", ", |(place, _)| format!("wanted_{place}")),
        created = publish(plan, "created", "new_key", None, Some("new_row")),
    )
}
