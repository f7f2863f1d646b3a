//! Columns of an application that are sent as headers: those of `database.headerColumns`, and its own id.
//!
//! Polls read them as one JSON object. A copy for a destination has the values of its parent. It cannot have them in the same
//! columns, which may be unique or computed, so they are [written into its headers](copied_headers).

use queuebox_core::{FaultCode, headers};
use serde_json::{Map, Value};

use crate::{
    Condition, Names,
    columns::OUTBOX_COLUMNS,
    errors::Misconfigured,
    optional::{self, OptionalColumns},
    takeover::{ROW_ID, has_own_id},
};

/// One such column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeaderColumn {
    /// The name of the header, which needs no escaping.
    pub header: String,
    /// The name of the column, quoted.
    pub column: String,
    /// Its type, in lower case.
    pub type_name: String,
}

impl HeaderColumn {
    /// Its value for the row `o`, as a template. The column of a copy holds only a default. The parent is for copies that
    /// lack the header, because they are older than the setting or had no room.
    pub fn value(&self) -> String {
        format!(
            "CASE WHEN o.{{o.parent_id}} IS NULL THEN o.{0} \
             ELSE (SELECT p.{0} FROM {{outbox}} p WHERE p.{{o.id}} = o.{{o.parent_id}} LIMIT 1) END",
            self.column
        )
    }
}

/// Those that the outbox has. `type_of` looks for a column by its name in the database.
pub fn find<'t>(names: &Names, type_of: impl Fn(&str) -> Option<&'t str>) -> Vec<HeaderColumn> {
    let found = |(header, column): (&str, &str)| {
        Some(HeaderColumn {
            header: header.to_owned(),
            column: names.quoted(column),
            type_name: type_of(column)?.to_ascii_lowercase(),
        })
    };
    wanted(names).filter_map(found).collect()
}

/// Header and column.
fn wanted(names: &Names) -> impl Iterator<Item = (&str, &str)> {
    let is_named =
        names.header_columns.keys().any(|header| header.eq_ignore_ascii_case(queuebox_core::headers::ROW_ID));
    let own_id = (has_own_id(names) && !is_named).then_some((queuebox_core::headers::ROW_ID, ROW_ID));
    names.header_columns.iter().map(|(header, column)| (header.as_str(), column.as_str())).chain(own_id)
}

/// Refuses a manifest that names a column which the outbox lacks.
pub fn demand(names: &Names, exists: impl Fn(&str) -> bool) -> Result<(), Misconfigured> {
    let Some((header, column)) = names.header_columns.iter().find(|(_, column)| !exists(column)) else { return Ok(()) };
    let detail = format!("database.headerColumns.{header}: table {:?} has no column {column:?}", names.outbox());
    Err(Misconfigured { code: FaultCode::Other("column_type"), detail })
}

/// The arguments of a function that makes a JSON object. `text` gives the expression for a value.
pub fn members(columns: &[HeaderColumn], text: impl Fn(&HeaderColumn) -> String) -> String {
    columns.iter().map(|column| format!("'{}', {}", column.header, text(column))).collect::<Vec<_>>().join(", ")
}

/// The placeholder `{copied_headers ALIAS}` of a table with such columns: the text of a row's headers, with the columns added.
///
/// `headers` is the expression for that text, `length` names the function that measures a text, and `json` gives a column as
/// a JSON string or NULL. Texts are joined, because JSON functions would fail a whole batch for one row with invalid headers.
/// Headers that are no object, or have no room, stay as they are.
pub fn copied_headers(
    columns: &[HeaderColumn],
    headers: &str,
    length: &str,
    json: impl Fn(&HeaderColumn) -> String,
) -> String {
    let own = format!("LTRIM(COALESCE({headers}, ''))");
    let member = |column: &HeaderColumn| {
        let (name, value) = (&column.header, json(column));
        let pattern = name.to_ascii_lowercase().replace('_', "!_");
        let is_new = format!(r#"LOWER({own}) NOT LIKE '%"{pattern}":%' ESCAPE '!'"#);
        format!(r#"CASE WHEN {value} IS NOT NULL AND {is_new} THEN CONCAT(',"{name}":', {value}) ELSE '' END"#)
    };
    let members = columns.iter().map(member).collect::<Vec<_>>().join(", ");
    let has_members = format!(r#"{own} LIKE '{{%"%'"#);
    let is_empty = format!("REPLACE({own}, ' ', '') IN ('', '{{}}', '[]', 'null')");
    let without_first = |text: &str| format!("SUBSTRING({text}, 2, {})", headers::BYTES_MAX);
    let rest = format!("CASE WHEN {has_members} THEN CONCAT(',', {}) ELSE ' }}' END", without_first(&own));
    // The brace replaces the first comma, or the blank if there is no member.
    let joined = format!("CONCAT('{{', {})", without_first(&format!("CONCAT({members}, {rest})")));
    format!(
        "CASE WHEN ({has_members} OR {is_empty}) AND {length}({joined}) <= {{headers_max}} THEN {joined} ELSE {headers} END"
    )
}

/// The names of all outbox columns that QueueBox reads.
pub(crate) fn used<'n>(names: &'n Names, found: &OptionalColumns) -> impl Iterator<Item = &'n str> {
    let is_read = |&name: &&'static str| {
        found.has(Condition::Column { table: "outbox", name })
            || (name == "content_type" && found.has(Condition::TypedText))
    };
    let optional = optional::columns_of("outbox").filter(is_read);
    let own = OUTBOX_COLUMNS.into_iter().chain(optional).map(|column| names.outbox_column(column));
    own.chain(wanted(names).map(|(_, column)| column))
}

/// The column `headers` with the members of `object`. A header that the column has already wins.
pub(crate) fn join(column: String, object: Option<&[u8]>) -> String {
    let Some(object) = object else { return column };
    let added = serde_json::from_str::<Map<String, Value>>(&String::from_utf8_lossy(object));
    let (Ok(mut added), Ok(own)) = (added, headers::parse(&column)) else { return column };
    added.retain(|name, value| !value.is_null() && headers::last(&own, name).is_none());
    if added.is_empty() {
        return column;
    }
    let added = Value::Object(added).to_string();
    match (added.strip_suffix('}'), column.split_once('{')) {
        (Some(added), Some((_, rest))) if !own.is_empty() => format!("{added},{rest}"),
        _ => added,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_join_any_headers() {
        let with = |column: &str| join(column.to_owned(), Some(br#"{"x-row-id": "7", "unset": null}"#));
        for none in ["{}", " { } ", "null", "[]", "", r#"{"a":null}"#] {
            assert_eq!(with(none), r#"{"x-row-id":"7"}"#);
        }
        assert_eq!(with(r#" {"a":"{"}"#), r#"{"x-row-id":"7","a":"{"}"#);
        assert_eq!(with(r#"{"X-Row-Id":"8"}"#), r#"{"X-Row-Id":"8"}"#);
        assert_eq!(with("[{}]"), "[{}]", "it stays a dead letter");
        assert_eq!(join("{}".to_owned(), None), "{}");
    }
}
