//! The columns of the two tables, and the lists of them that statements share.

use crate::{
    Condition,
    optional::{OUTBOX_BYTES, OUTBOX_CONTENT_TYPE, columns_of},
    tables::{INBOX, OUTBOX},
};

/// The columns of the outbox that workers need on every database.
pub const OUTBOX_COLUMNS: [&str; OUTBOX.count_required()] = OUTBOX.required_names();

/// The columns of the inbox that workers need on every database.
pub const INBOX_COLUMNS: [&str; INBOX.count_required()] = INBOX.required_names();

/// The texts that an application may give a message. Polls read them in this order, see [`crate::rows::Content`].
/// The list of tables says whether workers need the column of each.
pub const ATTRIBUTES: [&str; 1] = ["aggregate_type"];

/// What a row for one destination takes over from its parent, besides its headers and its place in the order.
const CONTENT: [&[&str]; 3] = [&["topic", "key", "payload"], &ATTRIBUTES, &["max_attempts", "trace_parent"]];

/// What every version of the two tables has, and hardly another table of that name.
pub const OWN_COLUMNS: [(&str, &str); 7] = [
    ("outbox", "topic"),
    ("outbox", "payload"),
    ("outbox", "state"),
    ("inbox", "source"),
    ("inbox", "idempotency_key"),
    ("inbox", "payload"),
    ("inbox", "state"),
];

/// The columns by which tables without a history show their version, and which `--baseline` looks for.
pub const INTRODUCED: [(u32, &str, &str); 26] = [
    (1, "outbox", "topic"),
    (1, "outbox", "max_attempts"),
    (2, "inbox", "source"),
    (2, "inbox", "idempotency_key"),
    (3, "outbox", "claimed_at"),
    (3, "inbox", "claimed_at"),
    (4, "outbox", "last_error"),
    (5, "inbox", "correlation_id"),
    (6, "outbox", "claim_token"),
    (6, "outbox", "lease_expires_at"),
    (6, "inbox", "claim_token"),
    (6, "inbox", "consumption"),
    (6, "inbox", "scheduled_at"),
    (9, "outbox", "aggregate_type"),
    (10, "inbox", "headers"),
    (11, "outbox", "sequence"),
    (11, "outbox", "id"),
    (12, "outbox", "destination"),
    (12, "outbox", "parent_id"),
    (12, "outbox", "trace_parent"),
    (12, "outbox", "crashes"),
    (12, "inbox", "trace_parent"),
    (12, "inbox", "crashes"),
    (12, "inbox", "topic"),
    (14, "worker", "token"),
    (14, "lane", "term"),
];

/// Fills the placeholders `{attributes PATTERN}` and `{content PATTERN}`: the pattern once for each column, with its name for `*`.
/// `conditions` name the [optional columns](crate::optional) that are there.
pub fn list(conditions: &[Condition], name: &str, pattern: &str) -> Option<String> {
    let items: Vec<String> = match name {
        "attributes" => ATTRIBUTES.into_iter().map(|column| attribute(conditions, column, pattern)).collect(),
        "content" => {
            let columns = CONTENT.concat().into_iter().filter(|column| !is_missing(conditions, column));
            let bytes = conditions.contains(&OUTBOX_BYTES).then_some("payload_bytes");
            let has_type = conditions.contains(&OUTBOX_CONTENT_TYPE) || conditions.contains(&Condition::TypedText);
            let columns = columns.chain(bytes).chain(has_type.then_some("content_type"));
            columns.map(|column| pattern.replace('*', column)).collect()
        }
        _ => return None,
    };
    Some(items.join(", "))
}

/// Fills the pattern for one attribute. An optional column that is missing keeps its place in the row, and is read as NULL.
fn attribute(conditions: &[Condition], column: &'static str, pattern: &str) -> String {
    // Every database takes this NULL for a text.
    let value = if is_missing(conditions, column) { "NULLIF('', '')" } else { "o.{o.*}" };
    pattern.replace("o.{o.*}", value).replace('*', column)
}

/// Whether `name` is an optional column of the outbox that statements cannot use.
fn is_missing(conditions: &[Condition], name: &'static str) -> bool {
    columns_of("outbox").any(|optional| optional == name)
        && !conditions.contains(&Condition::Column { table: "outbox", name })
}

/// The placeholder for the name of a column of `outbox` or `inbox`.
pub fn placeholder(table: &str, column: &str) -> String {
    format!("{{{}.{column}}}", if table == "outbox" { "o" } else { "i" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attribute_whose_optional_column_is_missing_is_read_as_null() {
        let pattern = "o.{o.*}::text AS *";
        assert_eq!(attribute(&[], "content_type", pattern), "NULLIF('', '')::text AS content_type");
        assert_eq!(
            attribute(&[OUTBOX_CONTENT_TYPE], "content_type", pattern),
            "o.{o.content_type}::text AS content_type"
        );
        assert_eq!(attribute(&[], "aggregate_type", pattern), "o.{o.aggregate_type}::text AS aggregate_type");
    }
}
