//! The statements that create the triggers, and how they turn a row into a message.

use super::{DIALECT, object};
use crate::trigger::{
    catalog::{Column, Id},
    events::{Events, Spelling, TRACE_PARENT},
    list, literal,
    plan::Plan,
};

const TEXT: &str = "LONGTEXT CHARACTER SET utf8mb4";

/// Lets the application write when a column is gone (1054), the table has another name (1146), or a new type
/// doesn't fit the conversion (the others).
const HANDLER: &str = "DECLARE CONTINUE HANDLER FOR 1054, 1146, 1210, 1292, 1300, 1366, 1977, 3156, 3854, 4035, 4036, 4037, 4038, 4078 BEGIN END;";

/// MySQL rounds a long decimal when it parses JSON, so the row for a column of that type never becomes a text.
fn has_json_payload(plan: &Plan) -> bool {
    plan.payload_type == "json"
}

pub(super) fn variables(plan: &Plan) -> String {
    let row = if has_json_payload(plan) { "JSON" } else { TEXT };
    format!("DECLARE old_row, new_row {row}; DECLARE old_key, new_key {TEXT};")
}

pub(super) fn triggers(id: &Id, plan: &Plan, is_mariadb: bool) -> Vec<String> {
    let trigger = |event: &str, variables: &str, read: &str, write: &str| {
        let record = if event == "delete" { "OLD" } else { "NEW" };
        format!(
            "CREATE TRIGGER {} AFTER {} ON {} FOR EACH ROW BEGIN
    {variables}
    DO {needed};
    BEGIN
        {HANDLER}
        {read};
    END;
    {write};
END",
            object(id, event),
            event.to_uppercase(),
            plan.table,
            // This fails the write if one of them is gone.
            needed = list(&plan.identity, ", ", |it| format!("{record}.{} IS NULL", DIALECT.quoted(&it.name))),
        )
    };
    if let Some(events) = &plan.events {
        let spelling = InVariables(plan);
        return vec![trigger(
            "insert",
            &spelling.declarations(),
            &spelling.read(events),
            &plan.copy(events, &spelling),
        )];
    }
    let variables = format!("{} DECLARE is_unchanged, is_same_row BOOLEAN;", variables(plan));
    let (read_old, read_new) = (read(plan, "OLD"), read(plan, "NEW"));
    let created = publish(plan, "created", "new_key", None, Some("new_row"));
    let updated = publish(plan, "updated", "new_key", Some("old_row"), Some("new_row"));
    let deleted = publish(plan, "deleted", "old_key", Some("old_row"), None);
    let read_both = format!(
        "SET is_unchanged = {};{}
        IF is_unchanged IS NOT TRUE THEN
        SET is_same_row = {};
        {read_old};
        {read_new};
        END IF",
        are_equal(&plan.columns, "NEW"),
        if is_mariadb { skip_unwritten(plan) } else { String::new() },
        are_equal(&plan.identity, "NEW"),
    );
    let write_change = format!(
        "IF is_same_row IS FALSE THEN
        {deleted};
        {created};
    ELSEIF CAST(old_row AS BINARY) <> CAST(new_row AS BINARY) THEN
        {updated};
    END IF"
    );
    vec![
        trigger("insert", &variables, &read_new, &created),
        trigger("update", &variables, &read_both, &write_change),
        trigger("delete", &variables, &read_old, &deleted),
    ]
}

/// MariaDB also fires the trigger for a row that `IGNORE` has skipped, and with an `ON UPDATE` time that it has not stored.
fn skip_unwritten(plan: &Plan) -> String {
    let is_old_row = list(&plan.primary_key, " AND ", |it| format!("t.{0} = OLD.{0}", DIALECT.quoted(&it.name)));
    format!(
        "
        IF is_unchanged IS NOT TRUE THEN
            SET is_unchanged = (SELECT {} FROM {} t WHERE {is_old_row} LOCK IN SHARE MODE);
        END IF;",
        are_equal(&plan.columns, "t"),
        plan.table
    )
}

/// Each column of an event is read into a variable, which stays NULL if the column is gone.
struct InVariables<'a>(&'a Plan);

impl InVariables<'_> {
    fn declarations(&self) -> String {
        format!("DECLARE {} {TEXT};", list(&self.0.columns, ", ", |column| self.text(column)))
    }

    /// The payload goes into the outbox without a variable, unless it is a header too.
    fn read(&self, events: &Events) -> String {
        let as_texts = self.0.columns.iter().filter(|column| events.needs_text_of(column));
        list(as_texts, ";\n        ", |column| format!("SET {} = {}", self.text(column), value("NEW", column)))
    }
}

impl Spelling for InVariables<'_> {
    const OBJECT: &str = "JSON_OBJECT";

    fn text(&self, column: &Column) -> String {
        format!("text_{}", self.0.place_of(&column.name))
    }

    fn bytes(&self, column: &Column, is_binary: bool) -> String {
        let name = format!("NEW.{}", DIALECT.quoted(&column.name));
        if is_binary { name } else { format!("CAST(CONVERT({name} USING utf8mb4) AS BINARY)") }
    }

    fn trace_parent(&self, text: &str) -> String {
        format!("NULLIF(REGEXP_SUBSTR({text}, {TRACE_PARENT}), '')")
    }
}

/// Fills the variables of the record `OLD` or `NEW`. If the whole row fails or gives no JSON, the columns
/// are read one by one, with the variable of the key as their buffer.
fn read(plan: &Plan, record: &str) -> String {
    let side = record.to_lowercase();
    let each = list(&plan.columns, "", |column| {
        format!(
            "\n            SET {side}_key = JSON_MERGE_PRESERVE({side}_row, JSON_OBJECT({})); SET {side}_row = IF(JSON_VALID({side}_key), {side}_key, {side}_row);",
            member(record, column)
        )
    });
    format!(
        "SET {side}_row = {row};
        IF JSON_VALID({side}_row) IS NOT TRUE THEN
            SET {side}_row = JSON_OBJECT();{each}
            SET {side}_key = NULL;
        END IF;
        SET {side}_key = {key};
        SET {side}_key = COALESCE({side}_key, {common_key})",
        row = row(plan, record),
        key = key(plan, record),
        common_key = literal(&format!("{}:", plan.key_prefix)),
    )
}

/// How a column becomes a value in JSON.
#[derive(PartialEq, Eq)]
pub(in crate::trigger) enum Conversion {
    /// Most numbers and JSON need none, so they are still right after a change to text.
    None,
    /// MariaDB would write bits as bytes, a float with fewer digits, and the zeros of `ZEROFILL`, which are not JSON.
    Number,
    Timestamp,
    Text,
    /// Dates and addresses.
    Printed,
    Bytes,
}

impl Conversion {
    pub fn of(type_name: &str) -> Self {
        match base_type(type_name) {
            _ if type_name.ends_with(" zerofill") => Self::Number,
            "float" | "bit" | "year" => Self::Number,
            "json" | "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal" | "double" => Self::None,
            "timestamp" => Self::Timestamp,
            _ if type_name.contains(" CHARACTER SET ") => Self::Text,
            "date" | "datetime" | "time" | "uuid" | "inet4" | "inet6" => Self::Printed,
            _ => Self::Bytes,
        }
    }
}

pub(super) fn base_type(type_name: &str) -> &str {
    type_name.split(['(', ' ']).next().unwrap_or_default()
}

/// A column as a number, as JSON, or as a text in UTF-8.
fn value(record: &str, column: &Column) -> String {
    let name = format!("{record}.{}", DIALECT.quoted(&column.name));
    let text = match Conversion::of(&column.type_name) {
        Conversion::None => return name,
        Conversion::Number => return format!("{name} + 0"),
        Conversion::Timestamp => {
            format!("TIMESTAMP'1970-01-01 00:00:00' + INTERVAL IF({name} = 0, 0, UNIX_TIMESTAMP({name})) SECOND")
        }
        // MariaDB would embed its JSON texts in the first load, but not in a trigger.
        Conversion::Text => format!("CONCAT({name}, '')"),
        Conversion::Printed => name,
        Conversion::Bytes => format!("HEX({name})"),
    };
    format!("CONVERT({text} USING utf8mb4)")
}

/// Whether `record` has the values of `OLD`. It compares bytes, because a collation ignores case. Large values are not
/// converted for that.
fn are_equal(columns: &[Column], record: &str) -> String {
    list(columns, " AND ", |column| {
        list(["OLD", record], " <=> ", |record| match Conversion::of(&column.type_name) {
            Conversion::Text | Conversion::Bytes => {
                format!("CAST({record}.{} AS BINARY)", DIALECT.quoted(&column.name))
            }
            _ => format!("CAST({} AS BINARY)", value(record, column)),
        })
    })
}

fn member(record: &str, column: &Column) -> String {
    format!("{}, {}", literal(&column.name), value(record, column))
}

pub(super) fn row(plan: &Plan, record: &str) -> String {
    format!("JSON_OBJECT({})", list(&plan.columns, ", ", |column| member(record, column)))
}

/// `CONCAT_WS` skips NULL.
pub(super) fn key(plan: &Plan, record: &str) -> String {
    format!("CONCAT_WS('', {})", plan.key_parts(|column| value(record, column)).join(", "))
}

pub(super) fn publish(plan: &Plan, event: &str, key: &str, old: Option<&str>, new: Option<&str>) -> String {
    let max = plan.key_max;
    let key =
        format!("IF(CHAR_LENGTH({key}) > {max}, CONCAT(LEFT({key}, {max} - 32), LEFT(SHA2({key}, 256), 32)), {key})");
    let payload = if has_json_payload(plan) {
        format!("JSON_OBJECT('old', {}, 'new', {})", old.unwrap_or("NULL"), new.unwrap_or("NULL"))
    } else {
        format!(r#"CONCAT('{{"old":', {}, ',"new":', {}, '}}')"#, old.unwrap_or("'null'"), new.unwrap_or("'null'"))
    };
    format!("{} VALUES ({})", plan.insert, plan.values(event, &key, &payload))
}
