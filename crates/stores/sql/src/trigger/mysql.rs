//! The script for MySQL and MariaDB. It has no `INSERT … SELECT`, for which MariaDB locks the counter of the outbox.

use queuebox_core::{Fault, ports::schema::Trigger};

use super::{BATCH, Column, Dialect, Plan, TRIAL, Tables, list, literal};
use crate::{Names, portable::Portable};

/// The type has the form that declares a variable.
const COLUMNS: &str = "
SELECT {readable c.table_schema}, {readable c.table_name}, {readable c.column_name},
       CONCAT({readable c.column_type},
              {readable COALESCE(CONCAT(' CHARACTER SET ', c.character_set_name, ' COLLATE ', c.collation_name), '')}),
       {readable k.seq_in_index},
       {readable IF(c.data_type IN ('enum', 'set'), 0, COALESCE(c.character_maximum_length, 0))},
       {readable (NULLIF(c.column_default, 'NULL') IS NOT NULL OR c.extra LIKE '%auto_increment%' OR c.extra LIKE '%GENERATED%')},
       {readable (c.is_nullable = 'YES')}
  FROM information_schema.columns c
  LEFT JOIN information_schema.statistics k ON k.table_schema = COALESCE(NULLIF({?}, ''), DATABASE()) AND k.table_name = {?}
   AND k.index_name = 'PRIMARY' AND k.column_name = c.column_name
 WHERE c.table_schema = COALESCE(NULLIF({?}, ''), DATABASE()) AND c.table_name = {?}
 ORDER BY c.ordinal_position";

const DIALECT: Dialect = Dialect {
    quote: '`',
    columns: COLUMNS,
    is_same_name: str::eq_ignore_ascii_case,
    hint: "write NAME or DATABASE.NAME, and grant SELECT on it to the user in the manifest",
    new_id: "UUID()",
};

/// A trigger keeps the `sql_mode` under which it was created.
const SETTINGS: &str = "SET NAMES utf8mb4;
-- After error 1205, the table was in use: run the script again.
SET SESSION sql_mode = 'STRICT_ALL_TABLES', lock_wait_timeout = 10;";

const VARIABLES: &str = "DECLARE old_row, new_row, old_key, new_key LONGTEXT CHARACTER SET utf8mb4;";

/// Implements [`Schema::trigger`](queuebox_core::ports::schema::Schema::trigger).
pub async fn script(store: &impl Portable, names: &Names, trigger: &Trigger) -> Result<String, Fault> {
    let tables = Tables::read(store, &DIALECT, names, &trigger.table).await?;
    let [on_insert, on_update, on_delete, procedure] =
        ["insert", "update", "delete", "load"].map(|it| tables.object(it));
    let removal = list([&on_insert, &on_update, &on_delete], "\n", |name| format!("DROP TRIGGER IF EXISTS {name};"));
    let database = DIALECT.quoted(&tables.source.schema);
    if trigger.remove {
        return Ok(format!("{SETTINGS}\n{removal}\nDROP PROCEDURE IF EXISTS {procedure};"));
    }
    let plan = Plan::new(&tables, names, trigger)?;
    Ok(format!(
        "{heading}
-- Run this with the client mysql or mariadb. The triggers insert with the rights of that user, who must not be dropped.
-- Before you drop or rename one of these columns, replace or remove the triggers. Otherwise all writes fail.
{SETTINGS}
USE {database};

{TRIAL}
START TRANSACTION;
{trial};
ROLLBACK;

LOCK TABLES {table} WRITE;
{removal}
DELIMITER ;;
CREATE TRIGGER {on_insert} AFTER INSERT ON {table} FOR EACH ROW BEGIN
    {VARIABLES}
    {read_new};
    {created};
END;;
CREATE TRIGGER {on_update} AFTER UPDATE ON {table} FOR EACH ROW BEGIN
    {VARIABLES}
    {read_old};
    {read_new};
    IF CAST(old_key AS BINARY) <> CAST(new_key AS BINARY) THEN
        {deleted};
        {created};
    ELSEIF NOT (CAST(old_row AS BINARY) <=> CAST(new_row AS BINARY)) THEN
        {updated};
    END IF;
END;;
CREATE TRIGGER {on_delete} AFTER DELETE ON {table} FOR EACH ROW BEGIN
    {VARIABLES}
    {read_old};
    {deleted};
END;;
DELIMITER ;
UNLOCK TABLES;{load}",
        heading = plan.heading(),
        table = plan.table,
        trial = format_args!("{} VALUES ({})", plan.insert, plan.values("created", "'trial'", "'{}'")),
        read_old = format_args!("SET old_key = {},\n        old_row = {}", key(&plan, "OLD"), row(&plan, "OLD")),
        read_new = format_args!("SET new_key = {},\n        new_row = {}", key(&plan, "NEW"), row(&plan, "NEW")),
        created = publish(&plan, "created", "new_key", "'null'", "new_row"),
        updated = publish(&plan, "updated", "new_key", "old_row", "new_row"),
        deleted = publish(&plan, "deleted", "old_key", "old_row", "'null'"),
        load = if trigger.existing_rows { load(&plan, &procedure) } else { String::new() },
    ))
}

/// A column as a number, as JSON, or as a text in UTF-8.
fn value(record: &str, column: &Column) -> String {
    let name = format!("{record}.{}", DIALECT.quoted(&column.name));
    let text = match column.type_name.split(['(', ' ']).next().unwrap_or_default() {
        "json" => return name,
        // MariaDB would write the zeros of ZEROFILL, which are not JSON.
        "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal" | "float" | "double" | "bit" | "year" => {
            return format!("{name} + 0");
        }
        "timestamp" => {
            format!("TIMESTAMP'1970-01-01 00:00:00' + INTERVAL IF({name} = 0, 0, UNIX_TIMESTAMP({name})) SECOND")
        }
        // MariaDB would embed its JSON texts in the first load, but not in a trigger.
        _ if column.type_name.contains(" CHARACTER SET ") => format!("CONCAT({name}, '')"),
        "date" | "datetime" | "time" | "uuid" | "inet4" | "inet6" => name,
        _ => format!("HEX({name})"),
    };
    format!("CONVERT({text} USING utf8mb4)")
}

fn row(plan: &Plan, record: &str) -> String {
    let members = list(&plan.columns, ", ", |column| format!("{}, {}", literal(&column.name), value(record, column)));
    format!("JSON_OBJECT({members})")
}

fn key(plan: &Plan, record: &str) -> String {
    format!("CONCAT({})", plan.key_parts(|column| value(record, column)).join(", "))
}

fn publish(plan: &Plan, event: &str, key: &str, old: &str, new: &str) -> String {
    let max = plan.key_max;
    let key =
        format!("IF(CHAR_LENGTH({key}) > {max}, CONCAT(LEFT({key}, {max} - 32), LEFT(SHA2({key}, 256), 32)), {key})");
    let payload = format!(r#"CONCAT('{{"old":', {old}, ',"new":', {new}, '}}')"#);
    format!("{} VALUES ({})", plan.insert, plan.values(event, &key, &payload))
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
    {VARIABLES}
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
        declarations = list(parts(), " ", |(place, column)| format!("DECLARE wanted_{place} {};", column.type_name)),
        keys = list(parts(), ", ", |(_, column)| format!("t.{}", DIALECT.quoted(&column.name))),
        variables = list(parts(), ", ", |(place, _)| format!("wanted_{place}")),
        created = publish(plan, "created", "new_key", "'null'", "new_row"),
    )
}
