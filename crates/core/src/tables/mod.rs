//! QueueBox's tables as data: each column and index with its version, and with its definition for each database.
//!
//! Migration files create and upgrade the tables. This list says what they must lead to, and a test of each store compares the
//! two. The check at start, `doctor` and `takeover` compare the list with a database. Statements, exports, erasure and
//! `columnMapping` take their columns from it.
//!
//! Definitions are templates of the stores. Besides the names of tables and columns, they have these placeholders:
//! - `{mysql A | mariadb B}` is the text for one of these two servers.
//! - In an index of PostgreSQL, `{key}` is the key as text, and `{in_zone}` gives `created_at` the type of `scheduled_at`.

mod attributes;
mod column;
mod definitions;
mod dialect;
pub mod inbox;
mod index;
pub mod outbox;
mod shared;
mod table;

pub use self::{
    attributes::{ATTRIBUTES, Attributes},
    column::{Column, ERROR_MAX, Kind, Role, TEXT_MAX, camel_case, placeholder},
    definitions::Definitions,
    dialect::{Dialect, Quote},
    inbox::INBOX,
    index::{Index, IndexForm, Purpose},
    outbox::OUTBOX,
    shared::{ENDPOINT, LANE, PAUSE, WORKER},
    table::{Constraint, Selection, Table, Unique},
};

/// All tables, except the history of migrations.
pub const ALL: [&Table; 6] = [&OUTBOX, &INBOX, &WORKER, &LANE, &PAUSE, &ENDPOINT];

/// The two tables of one Relay, whose names and columns users can change.
pub const OF_MESSAGES: [&Table; 2] = [&OUTBOX, &INBOX];

/// Finds a table by the name of its placeholder.
pub fn find(key: &str) -> Option<&'static Table> {
    ALL.into_iter().find(|table| table.key == key)
}

/// The version of the last migration that changes a column or an index.
pub fn newest_version() -> u32 {
    let of_columns = ALL.iter().flat_map(|table| table.columns).map(|column| column.since);
    let of_indexes = ALL.iter().flat_map(|table| table.indexes).flat_map(|index| index.forms).map(|form| form.since);
    of_columns.chain(of_indexes).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_column_that_statements_name_has_a_definition_for_each_database() {
        for table in ALL {
            for column in table.columns.iter().filter(|it| matches!(it.role, Role::Required | Role::Optional(_))) {
                for dialect in [Dialect::Postgres, Dialect::Mysql, Dialect::Sqlite, Dialect::SqlServer] {
                    assert!(column.definitions.of(dialect).is_some(), "{}.{} on {dialect:?}", table.key, column.name);
                }
            }
        }
    }
}
