//! Gaps: ways to change a table for which the database fires no trigger, or fires it wrongly.

use std::collections::BTreeMap;

use queuebox_core::Fault;

use super::{Dialect, catalog::Table, record::Record};
use crate::portable::{self, Portable};

/// The gaps that affect what `record` publishes: an id that records keep, and a sentence for users.
pub(super) async fn read(
    store: &impl Portable,
    dialect: &Dialect,
    table: &Table,
    record: &Record,
) -> Result<BTreeMap<String, String>, Fault> {
    let mut gaps = BTreeMap::new();
    for [kind, name, column] in portable::texts(store, dialect.gaps, &[&table.schema, &table.name]).await? {
        if !column.is_empty() && !record.columns.iter().any(|it| (dialect.is_same_name)(&it.name, &column)) {
            continue;
        }
        let text = match kind.as_str() {
            "cascade" => format!("the foreign key on {name} cascades, and those changes publish nothing"),
            "engine" => format!("the engine {name} has no transactions, so rows and messages can differ"),
            "child" => format!("the table {name} inherits from it, and changes of those rows publish nothing"),
            "subscription" => "changes that arrive by logical replication publish nothing".to_owned(),
            "replica" => format!("{name} has session_replication_role = replica, so its changes publish nothing"),
            "deferrable" => {
                "the primary key is DEFERRABLE, so .deleted can follow .created when rows swap keys".to_owned()
            }
            "replace" => {
                "rows that ON CONFLICT REPLACE deletes publish nothing without PRAGMA recursive_triggers".to_owned()
            }
            _ => continue,
        };
        gaps.insert(format!("{kind}:{name}"), text);
    }
    Ok(gaps)
}
