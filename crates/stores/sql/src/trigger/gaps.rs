//! Gaps: ways to change a table for which the database fires no trigger, or fires it with wrong values.

use std::collections::BTreeMap;

use queuebox_core::Fault;

use super::{Dialect, catalog::Table, record::Record};
use crate::portable::{self, Portable};

pub(super) struct Gap {
    /// A sentence for users.
    pub text: String,
    /// The column whose values would always be wrong. Users can accept only the other gaps.
    pub wrong_column: Option<String>,
}

/// The gaps that affect what `record` publishes, by the id that records keep.
pub(super) async fn read(
    store: &impl Portable,
    dialect: &Dialect,
    table: &Table,
    record: &Record,
) -> Result<BTreeMap<String, Gap>, Fault> {
    let mut gaps = BTreeMap::new();
    for [kind, name, column] in portable::texts(store, dialect.gaps, &[&table.schema, &table.name]).await? {
        let mut published = record.columns.iter().filter_map(|it| table.column(dialect, &it.name).ok());
        let is_affected = column.is_empty()
            || published.any(|it| {
                (dialect.is_same_name)(&it.name, &column)
                    || (kind == "cascade" && it.generation.contains(&dialect.quoted(&column)))
            });
        let text = match kind.as_str() {
            _ if !is_affected => continue,
            "cascade" | "replace" | "deferrable" | "policy" if record.events.is_some() => continue,
            "cascade" => format!("the foreign key on {name} cascades, and those changes publish nothing"),
            "engine" => format!("the engine {name} has no transactions, so rows and messages can differ"),
            "child" => format!("the table {name} inherits from it, and changes of those rows publish nothing"),
            "subscription" => "changes that arrive by logical replication publish nothing".to_owned(),
            "replica" => format!("{name} has session_replication_role = replica, so its changes publish nothing"),
            "replace" => {
                "rows that ON CONFLICT REPLACE deletes publish nothing without PRAGMA recursive_triggers".to_owned()
            }
            "deferrable" => {
                "the primary key is DEFERRABLE, so the messages of two transactions that have the same key \
                             at once can arrive in the wrong order"
                    .to_owned()
            }
            "policy" => format!(
                "row-level security is forced, so if the trigger {name} changes rows of this table, an older state can be \
                 published last"
            ),
            "virtual" => format!("triggers see the virtual column {name} as NULL (leave it out, or make it STORED)"),
            "period" => format!("triggers see wrong values in {name}, a column of system versioning (leave it out)"),
            _ => continue,
        };
        let wrong_column = matches!(kind.as_str(), "virtual" | "period").then_some(column);
        gaps.insert(format!("{kind}:{name}"), Gap { text, wrong_column });
    }
    Ok(gaps)
}
