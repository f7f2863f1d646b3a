//! Compares a database with the list. A store prints the result in its own SQL.

use super::{
    Column, ENDPOINT, Index, LANE, OF_MESSAGES, OUTBOX, PAUSE, Role, Table, Unique, WORKER, outbox::MAX_ATTEMPTS,
};
use crate::{Dialect, Names, schema::Tables};

/// One thing that a database lacks.
#[derive(Debug, Clone, Copy)]
pub enum Change {
    /// The table is missing. No other changes are reported for its columns and indexes.
    CreateTable(&'static Table),
    /// The table lacks the column.
    AddColumn(&'static Table, &'static Column),
    /// The column refuses the rows that workers insert without a value for it.
    AllowNull(&'static Table, &'static Column),
    /// Nothing makes the values of these columns unique.
    AddUnique(&'static Table, &'static Unique),
    /// The table has no index that serves the purpose of this one.
    AddIndex(&'static Table, &'static Index),
}

impl Change {
    /// Returns the table that is created or changed.
    pub fn table(self) -> &'static Table {
        match self {
            Self::CreateTable(table)
            | Self::AddColumn(table, _)
            | Self::AllowNull(table, _)
            | Self::AddUnique(table, _)
            | Self::AddIndex(table, _) => table,
        }
    }

    /// Whether the change creates `table`.
    pub fn creates(self, table: &Table) -> bool {
        matches!(self, Self::CreateTable(created) if created == table)
    }

    /// Whether workers refuse to start until the change is made.
    pub fn is_required(self) -> bool {
        match self {
            Self::AddColumn(table, column) if table.holds_messages() => {
                matches!(column.role, Role::Required | Role::IfMapped | Role::Helper { is_required: true })
            }
            Self::AddColumn(table, column) => column.since > table.since,
            Self::CreateTable(_) | Self::AllowNull(..) | Self::AddUnique(..) => true,
            Self::AddIndex(..) => false,
        }
    }
}

/// What a store has read from the catalog of its database.
pub trait Inspection {
    /// What the store knows about a column.
    type Column;

    /// The database that was read.
    const DIALECT: Dialect;

    /// Returns the tables, columns and unique indexes that were found.
    fn tables(&self) -> &Tables<Self::Column>;

    /// Whether `table` has this index, or another that the store's statements can use instead.
    fn has_index(&self, names: &Names, table: &Table, index: &Index) -> bool;

    /// Whether a column refuses NULL and has no default. A store that prints no [`Change::AllowNull`] keeps this default.
    fn demands_value(_column: &Self::Column) -> bool {
        false
    }
}

/// Lists all that a database lacks of the newest version, in an order in which the changes can be made.
///
/// A missing table of endpoints is left out, because `queuebox generate endpoints` prints it for the Relays that need it.
pub fn compare<I: Inspection>(found: &I, names: &Names) -> Vec<Change> {
    let tables = found.tables();
    let existing = OF_MESSAGES.into_iter().filter(|table| tables.has(table.key));
    let absent = OF_MESSAGES.into_iter().filter(|table| !tables.has(table.key));
    let mut changes: Vec<Change> = absent.map(Change::CreateTable).collect();
    for table in OF_MESSAGES {
        changes.extend(missing_columns(found, names, table));
    }
    if tables.column(names, OUTBOX.key, MAX_ATTEMPTS.name).is_some_and(I::demands_value) {
        changes.push(Change::AllowNull(&OUTBOX, &MAX_ATTEMPTS));
    }
    for table in existing.clone() {
        let missing = table.uniques.iter().filter(|unique| !tables.has_unique(names, table.key, unique.columns));
        changes.extend(missing.map(|unique| Change::AddUnique(table, unique)));
    }
    for table in [&WORKER, &LANE, &PAUSE] {
        if !tables.has(table.key) {
            changes.push(Change::CreateTable(table));
        }
        changes.extend(missing_columns(found, names, table));
    }
    changes.extend(missing_columns(found, names, &ENDPOINT));
    for table in existing {
        let wanted = table.indexes.iter().filter(|index| index.since(I::DIALECT).is_some());
        let missing = wanted.filter(|index| !found.has_index(names, table, index));
        changes.extend(missing.map(|index| Change::AddIndex(table, index)));
    }
    changes
}

fn missing_columns<I: Inspection>(found: &I, names: &Names, table: &'static Table) -> Vec<Change> {
    let tables = found.tables();
    let is_wanted = |column: &Column| match column.role {
        // A new table lacks this column too.
        Role::IfMapped => names.column(table.key, column.name) != column.name,
        _ => tables.has(table.key),
    };
    let wanted = table.columns.iter().filter(|column| column.definitions.of(I::DIALECT).is_some() && is_wanted(column));
    let missing = wanted.filter(|column| !tables.has_column(names, table.key, column.name));
    missing.map(|column| Change::AddColumn(table, column)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Quote, tables::ALL};

    /// The tables of MySQL at one version. A column is `true` if it demands a value.
    struct Database {
        tables: Tables<bool>,
        version: u32,
    }

    impl Inspection for Database {
        type Column = bool;

        const DIALECT: Dialect = Dialect::Mysql;

        fn tables(&self) -> &Tables<bool> {
            &self.tables
        }

        fn has_index(&self, _: &Names, _: &Table, index: &Index) -> bool {
            index.definition(Self::DIALECT, self.version).is_some()
        }

        fn demands_value(column: &bool) -> bool {
            *column
        }
    }

    /// Describes the tables of `version`, without the tables, columns and unique constraints that `lacking` names.
    fn database(version: u32, lacking: &[&str]) -> Database {
        let mut tables = Tables::default();
        for table in ALL.into_iter().filter(|table| !lacking.contains(&table.name)) {
            for column in table.columns_at(Dialect::Mysql, version).filter(|column| !lacking.contains(&column.name)) {
                tables.add_column(table.key, column.name, false);
            }
            for unique in table.uniques.iter().filter(|unique| !lacking.contains(&unique.name)) {
                for column in unique.columns {
                    tables.add_index_part(table.key, unique.name, Some(column));
                }
            }
        }
        Database { tables, version }
    }

    /// Names each change, with `!` behind a required one.
    fn changes(database: &Database) -> Vec<String> {
        let describe = |change: Change| {
            let part = match change {
                Change::CreateTable(_) => "table",
                Change::AddColumn(_, column) => column.name,
                Change::AllowNull(..) => "null",
                Change::AddUnique(_, unique) => unique.name,
                Change::AddIndex(_, index) => index.name,
            };
            format!("{} {part}{}", change.table().key, if change.is_required() { "!" } else { "" })
        };
        compare(database, &Names::new(Quote::Backtick)).into_iter().map(describe).collect()
    }

    #[test]
    fn the_newest_tables_need_no_change() {
        assert_eq!(changes(&database(u32::MAX, &[])), [""; 0]);
    }

    #[test]
    fn of_what_came_after_the_base_version_workers_need_only_the_shared_tables() {
        let changes = changes(&database(14, &[]));
        assert_eq!(Vec::from_iter(changes.iter().filter(|change| change.ends_with('!'))), ["worker health!"]);
        for expected in ["outbox first_due_at", "outbox idx_outbox_dead_created"] {
            assert!(changes.iter().any(|change| change == expected), "{changes:?}");
        }
    }

    #[test]
    fn a_table_of_endpoints_needs_all_its_columns() {
        assert_eq!(
            changes(&database(19, &[])),
            ["outbox endpoint_hash", "endpoint notice_stage!", "endpoint last_failure!"]
        );
        assert_eq!(changes(&database(u32::MAX, &["queuebox_endpoint"])), [""; 0]);
    }

    #[test]
    fn tables_come_before_columns_and_columns_before_constraints() {
        let mut database = database(u32::MAX, &["inbox", "crashes", "later_at", "uq_outbox_id", "queuebox_pause"]);
        database.tables.add_column("outbox", "max_attempts", true);
        assert_eq!(
            changes(&database),
            [
                "inbox table!",
                "outbox crashes!",
                "outbox later_at!",
                "outbox null!",
                "outbox uq_outbox_id!",
                "pause table!"
            ]
        );
    }
}
