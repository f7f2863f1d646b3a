//! `spec.database.columnMapping`: the names of the columns in a table of your own.

use std::collections::BTreeMap;

use queuebox_core::tables::{Column, INBOX, OUTBOX, Role, Table, camel_case};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_with::skip_serializing_none;

/// Names of columns that differ from the defaults.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct ColumnMappingSpec {
    /// Columns of the outbox.
    #[schemars(transform = columns_of(&OUTBOX))]
    pub outbox: Option<ColumnNames>,
    /// Columns of the inbox.
    #[schemars(transform = columns_of(&INBOX))]
    pub inbox: Option<ColumnNames>,
}

/// New names of columns, by their default names in camel case.
pub type ColumnNames = BTreeMap<String, Option<String>>;

/// What each column holds, in whichever table has it.
const CONTENTS: &[(&str, &str)] = &[
    ("aggregate_id", "the id of the aggregate, whose messages stay in order"),
    ("aggregate_type", "the kind of thing that the message is about"),
    ("attempt", "the number of failed attempts"),
    ("claim_token", "the token of the worker that owns the message"),
    ("claimed_at", "the time at which a worker took the message"),
    ("consumption", "push or pull"),
    ("content_type", "the type of a binary payload"),
    ("correlation_id", "the correlation id of the request"),
    ("crashes", "the number of crashes during a delivery"),
    ("created_at", "the time of the insert"),
    ("destination", "the destination of a copy"),
    ("event_type", "the type of the event"),
    ("failed_attempts", "the log of failed attempts"),
    ("first_due_at", "the time at which the message was first due"),
    ("headers", "the headers, as a JSON object"),
    ("id", "the UUID of the message"),
    ("idempotency_key", "the key by which a repeat is recognized"),
    ("key", "the key, whose messages stay in order"),
    ("last_error", "the reason of the last failure"),
    ("lease_expires_at", "the time at which a worker's claim ends"),
    ("max_attempts", "the message's own limit of attempts"),
    ("parent_id", "the id of a copy's original"),
    ("payload", "the JSON payload"),
    ("payload_bytes", "a binary payload"),
    ("processed_at", "the time at which the message was finished"),
    ("scheduled_at", "the time before which the message waits"),
    ("sequence", "the number that orders the messages"),
    ("source", "the name of the Source"),
    ("state", "the state, such as pending"),
    ("topic", "the topic, which routes match"),
    ("trace_parent", "the W3C trace context"),
    ("updated_at", "the time of the last change"),
];

/// Gives the schema of [`ColumnNames`] a field for each column of a table, and no others.
fn columns_of(table: &'static Table) -> impl FnMut(&mut schemars::Schema) {
    |schema| {
        let fields = table.mappable_columns().map(|column| {
            let field = json!({
                "description": describe(column),
                "type": ["string", "null"],
                "minLength": 1,
                "maxLength": 63,
                "pattern": "^[A-Za-z_][A-Za-z0-9_]*$",
            });
            (camel_case(column.name), field)
        });
        schema.insert("properties".to_owned(), fields.collect());
        schema.remove("additionalProperties");
    }
}

fn describe(column: &Column) -> Option<String> {
    let (name, content) = CONTENTS.iter().find(|(name, _)| *name == column.name)?;
    let default = if column.role == Role::IfMapped { "Default: no such column" } else { &format!("Default {name}") };
    Some(format!("Column with {content}. {default}."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_column_has_a_description() {
        for column in OUTBOX.mappable_columns().chain(INBOX.mappable_columns()) {
            assert!(describe(column).is_some(), "add {} to CONTENTS", column.name);
        }
    }
}
