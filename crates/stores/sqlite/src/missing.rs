//! Prints the statements that add what the tables lack (contract 2.6).

use std::ops::RangeInclusive;

use queuebox_core::{Fault, FaultCode};
use queuebox_sql::{
    Dialect, Migration, Quote, key_ranges,
    schema::Note,
    tables::{
        self, Index, OUTBOX, Role, Table,
        changes::{Change, compare},
        outbox::KEY,
    },
};

use crate::{CATALOG, SqliteStore, actual::ActualSchema};

/// The statements of the migrations that create each table with its indexes: the table, the version of the file, and the places
/// in the file. They have checks and computed defaults, which the list lacks because SQLite cannot add those to a table.
const CREATIONS: [(&str, u32, RangeInclusive<usize>); 8] = [
    ("outbox", 14, 0..=7),
    ("outbox", 21, 0..=1),
    ("inbox", 14, 8..=14),
    ("inbox", 15, 4..=4),
    ("inbox", 17, 0..=1),
    ("worker", 14, 15..=15),
    ("lane", 14, 16..=16),
    ("pause", 14, 17..=17),
];

/// Whether a change is a column that one of the shared tables must have. Such a table is created again.
fn is_outdated_table(change: Change) -> bool {
    matches!(change, Change::AddColumn(table, column) if !table.holds_messages() && column.role == Role::Required)
}

/// Returns the place of a change in a script: the changes of each table stand together.
fn place(change: &Change) -> (Option<usize>, u8) {
    let step = match change {
        // This column is computed from another one.
        Change::AddColumn(_, column) if column.name == "sequence" => 1,
        Change::AddUnique(..) => 2,
        _ => 0,
    };
    (tables::ALL.iter().position(|table| *table == change.table()), step)
}

impl SqliteStore {
    /// Lists the changes without which workers cannot run.
    pub(crate) fn required_changes(&self, actual: &ActualSchema) -> Vec<Change> {
        let mut changes = compare(actual, self.names());
        changes.retain(|change| change.is_required() || is_outdated_table(*change));
        changes.dedup_by(|later, first| is_outdated_table(*later) && later.table() == first.table());
        changes.sort_by_key(place);
        changes
    }

    /// Names everything that is missing in one error, with the statements that add it.
    pub(crate) fn demand_complete(&self, actual: &ActualSchema) -> Result<(), Fault> {
        let changes = self.required_changes(actual);
        if changes.is_empty() {
            return Ok(());
        }
        let parts: Vec<String> = changes.iter().map(|change| self.describe(*change)).collect();
        let statements: Vec<String> = changes.iter().flat_map(|change| self.statements(*change)).collect();
        let is_upgrade = |change: &Change| matches!(change, Change::AddColumn(table, column) if column.since > table.since && !table.holds_messages());
        let place = if changes.iter().all(is_upgrade) { "" } else { " on an empty database" };
        let detail = format!(
            "the database lacks: {}. Run \"queuebox migrate\"{place}, or these statements:\n{};",
            parts.join(", "),
            statements.join(";\n")
        );
        Err(Fault::misconfigured(FaultCode::IncompleteSchema, detail))
    }

    /// Names what a change adds.
    fn describe(&self, change: Change) -> String {
        let names = self.names();
        let title = names.of_table(change.table());
        match change {
            Change::CreateTable(_) => format!("table {title}"),
            Change::AddColumn(_, column) if is_outdated_table(change) => format!(
                "column {title}.{}; drop the table and create it again, it contains no lasting data, table {title}",
                column.name
            ),
            Change::AddColumn(table, column) | Change::AllowNull(table, column) => {
                format!("column {title}.{}", names.column(table.key, column.name))
            }
            Change::AddUnique(table, unique) => {
                let columns: Vec<&str> = unique.columns.iter().map(|column| names.column(table.key, column)).collect();
                format!("{} UNIQUE ({}) on {title}", names.with_own_indexes(unique.name), columns.join(", "))
            }
            Change::AddIndex(table, index) => format!("index {}", names.after_table(table, index.name)),
        }
    }

    /// Returns the statements that make one change.
    pub(crate) fn statements(&self, change: Change) -> Vec<String> {
        let names = self.names();
        let templates = match change {
            Change::CreateTable(table) => self.creation(table),
            Change::AddColumn(table, _) if is_outdated_table(change) => {
                [vec![format!("DROP TABLE {}", table.name)], self.creation(table)].concat()
            }
            Change::AddColumn(table, column) => {
                let name = Quote::Double.apply(names.column(table.key, column.name));
                vec![format!("ALTER TABLE {{{}}} ADD COLUMN {name} {}", table.key, column.addition(Dialect::Sqlite))]
            }
            // SQLite cannot change a column.
            Change::AllowNull(..) => Vec::new(),
            Change::AddUnique(table, unique) => {
                let name = names.with_own_indexes(unique.name);
                vec![format!("CREATE UNIQUE INDEX {name} ON {{{}}} ({})", table.key, table.references(unique))]
            }
            Change::AddIndex(table, index) => Vec::from_iter(self.index_creation(table, index)),
        };
        templates.iter().map(|template| names.render(template, &[]).trim().to_owned()).collect()
    }

    /// Returns the templates that create a table and its indexes.
    fn creation(&self, table: &Table) -> Vec<String> {
        let mut templates = Vec::new();
        for (_, version, places) in CREATIONS.into_iter().filter(|(key, ..)| *key == table.key) {
            let files = CATALOG.files().filter(|file| file.version == version);
            let statements = files.flat_map(|file| Migration::statements(file.sql)).enumerate();
            let wanted = statements.filter(|(place, _)| places.contains(place));
            templates.extend(wanted.map(|(_, (_, sql))| self.names().with_own_indexes(sql)));
        }
        if !table.holds_messages() {
            let later = table.columns_after(Dialect::Sqlite, CATALOG.base());
            templates.extend(later.map(|column| table.addition(Dialect::Sqlite, column)));
        }
        templates
    }

    fn index_creation(&self, table: &Table, index: &Index) -> Option<String> {
        let definition = index.definition(Dialect::Sqlite, CATALOG.newest())?;
        let name = self.names().after_table(table, index.name);
        Some(format!("CREATE INDEX IF NOT EXISTS {name} ON {{{}}} {definition}", table.key))
    }

    /// Returns the note on an index of keys that has no range for each endpoint.
    pub(crate) fn note_on_earlier_key_index(&self, actual: &ActualSchema) -> Option<Note> {
        let name = actual.name_of(self.names(), &OUTBOX, &KEY).filter(|_| !actual.has_key_ranges(self.names()))?;
        let creation = self.statements(Change::AddIndex(&OUTBOX, &KEY)).concat();
        Some((key_ranges::LACK.to_owned(), Some(format!("replace it with:\nDROP INDEX {name};\n{creation};"))))
    }

    /// Returns the statements for the indexes among `changes`. Those of each table are in the order of their names.
    pub(crate) fn index_statements(&self, changes: impl IntoIterator<Item = Change>) -> Vec<String> {
        let named = |change| match change {
            Change::AddIndex(_, index) => Some((index.name, change)),
            _ => None,
        };
        let mut indexes: Vec<(&str, Change)> = changes.into_iter().filter_map(named).collect();
        indexes.sort_by_key(|(name, change)| (place(change), *name));
        indexes.into_iter().flat_map(|(_, change)| self.statements(change)).collect()
    }
}
