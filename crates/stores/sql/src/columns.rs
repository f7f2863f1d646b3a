//! The columns of the two tables, and the lists of them that statements share.

pub use queuebox_core::tables::{ATTRIBUTES, placeholder};

use crate::{
    Condition,
    optional::{OUTBOX_BYTES, OUTBOX_CONTENT_TYPE, columns_of},
    tables::{INBOX, OUTBOX, Selection, find},
};

/// The columns of the outbox that workers need on every database.
pub const OUTBOX_COLUMNS: [&str; OUTBOX.count(Selection::Required)] = OUTBOX.names(Selection::Required);

/// The columns of the inbox that workers need on every database.
pub const INBOX_COLUMNS: [&str; INBOX.count(Selection::Required)] = INBOX.names(Selection::Required);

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
/// Each comes with that version and its table, the oldest first.
pub fn introduced() -> Vec<(u32, &'static str, &'static str)> {
    const SIGNS: [(&str, &[&str]); 6] = [
        ("outbox", &["topic", "max_attempts", "claimed_at", "last_error", "claim_token", "lease_expires_at"]),
        ("outbox", &["aggregate_type", "sequence", "destination", "parent_id", "trace_parent", "crashes"]),
        ("inbox", &["source", "idempotency_key", "claimed_at", "correlation_id", "claim_token", "consumption"]),
        ("inbox", &["scheduled_at", "headers", "trace_parent", "crashes", "topic"]),
        ("worker", &["token"]),
        ("lane", &["term"]),
    ];
    let mut all = Vec::new();
    for (table, names) in SIGNS {
        all.extend(names.iter().filter_map(|name| Some((find(table)?.column(name)?.since, table, *name))));
    }
    // An outbox with an id counts as one of the original QueueBox, at least.
    all.push((11, "outbox", "id"));
    all.sort_by_key(|(version, ..)| *version);
    all
}

/// Fills the placeholders `{attributes PATTERN}` and `{content PATTERN}`: the pattern once for each column, with its name for `*`.
/// `{erased TABLE}` sets the columns to NULL that an erasure clears.
/// `conditions` name the [optional columns](crate::optional) that are there.
pub fn list(conditions: &[Condition], name: &str, pattern: &str) -> Option<String> {
    let items: Vec<String> = match name {
        "attributes" => ATTRIBUTES.into_iter().map(|column| attribute(conditions, column, pattern)).collect(),
        "content" => {
            let columns = CONTENT.concat().into_iter().filter(|column| !is_missing(conditions, "outbox", column));
            let bytes = conditions.contains(&OUTBOX_BYTES).then_some("payload_bytes");
            let has_type = conditions.contains(&OUTBOX_CONTENT_TYPE) || conditions.contains(&Condition::TypedText);
            let columns = columns.chain(bytes).chain(has_type.then_some("content_type"));
            columns.map(|column| pattern.replace('*', column)).collect()
        }
        "erased" => {
            let table = find(pattern)?;
            let erased = table.columns.iter().filter(|it| it.is_erased && !is_missing(conditions, table.key, it.name));
            erased.map(|column| format!("{} = NULL", table.reference(column))).collect()
        }
        _ => return None,
    };
    Some(items.join(", "))
}

/// Fills the pattern for one attribute. An optional column that is missing keeps its place in the row, and is read as NULL.
fn attribute(conditions: &[Condition], column: &'static str, pattern: &str) -> String {
    // Every database takes this NULL for a text.
    let value = if is_missing(conditions, "outbox", column) { "NULLIF('', '')" } else { "o.{o.*}" };
    pattern.replace("o.{o.*}", value).replace('*', column)
}

/// Whether `name` is an optional column that statements cannot use.
fn is_missing(conditions: &[Condition], table: &'static str, name: &'static str) -> bool {
    columns_of(table).any(|optional| optional == name) && !conditions.contains(&Condition::Column { table, name })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_column_that_shows_a_version_is_in_the_list_of_tables() {
        assert_eq!(introduced().len(), 26, "a name that the list lacks is left out");
    }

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
