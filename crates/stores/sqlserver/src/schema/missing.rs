//! Prints the statements that add what the tables lack (contract 2.6).

use queuebox_sql::{
    Dialect, Names,
    schema::{OR_HIDDEN, Tables},
    tables::{
        Index, OUTBOX, Table,
        changes::{Change, Inspection, compare},
    },
};

use super::{
    CATALOG,
    actual::{ActualSchema, Column},
};
use crate::{SqlServerStore, error::Error};

const DIALECT: Dialect = Dialect::SqlServer;

/// The outboxes of a schema share this sequence. An identity column would not do, because the copies of a message get the
/// number of their parent.
const SEQUENCE: &str =
    "IF OBJECT_ID(N'{sequence}') IS NULL CREATE SEQUENCE {sequence} AS BIGINT START WITH 1 INCREMENT BY 1";

impl Inspection for ActualSchema {
    type Column = Column;

    const DIALECT: Dialect = DIALECT;

    fn tables(&self) -> &Tables<Column> {
        self
    }

    /// Statements name their indexes, so no index of another name can serve.
    fn has_index(&self, _: &Names, _: &Table, index: &Index) -> bool {
        self.knows_index(index.name)
    }

    fn demands_value(column: &Column) -> bool {
        !column.is_nullable && !column.has_default
    }
}

impl SqlServerStore {
    /// Returns the version of the tables, or an error if this release cannot work on them.
    pub(crate) async fn verify(&self, actual: &ActualSchema) -> Result<u32, Error> {
        self.refuse_foreign(actual)?;
        let version = actual.version(&self.names, &CATALOG, self.read_history(actual).await?.as_deref())?;
        actual.demand_version(&self.names, version, CATALOG.base())?;
        let place = format!("schema {:?}{OR_HIDDEN}", self.names.schema().unwrap_or("dbo"));
        actual.demand_tables(&self.names, &place)?;
        let templates = self.required_changes(actual)?.into_iter().flat_map(|change| self.statements(change));
        let statements: Vec<String> = templates.map(|sql| self.templates.render(&sql)).collect();
        actual.demand_complete(&self.names, &place, &statements)?;
        Ok(version)
    }

    /// Lists the changes without which workers cannot run.
    ///
    /// Fails if a column has a type that workers cannot use.
    pub(super) fn required_changes(&self, actual: &ActualSchema) -> Result<Vec<Change>, Error> {
        actual.demand_types(&self.names)?;
        let mut changes = compare(actual, &self.names);
        changes.retain(|change| change.is_required());
        Ok(changes)
    }

    /// Lists the indexes that the tables lack. Those of each table are in the order of their migrations.
    pub(super) fn missing_indexes(&self, actual: &ActualSchema) -> Vec<(&'static Table, &'static Index)> {
        let as_index = |change| match change {
            Change::AddIndex(table, index) => Some((table, index)),
            _ => None,
        };
        let mut indexes: Vec<_> = compare(actual, &self.names).into_iter().filter_map(as_index).collect();
        indexes.sort_by_key(|(table, index)| (table.since, index.since(DIALECT)));
        indexes
    }

    /// Renders the statements for `changes` as a script for users to run.
    pub(super) fn script(&self, changes: impl IntoIterator<Item = Change>) -> String {
        let templates = changes.into_iter().flat_map(|change| self.statements(change));
        templates.map(|sql| format!("{};", self.templates.render(&sql))).collect::<Vec<_>>().join("\n")
    }

    /// Returns the templates that make one change.
    pub(super) fn statements(&self, change: Change) -> Vec<String> {
        match change {
            Change::CreateTable(table) => self.creation(table),
            Change::AddColumn(table, column) if column.name == "sequence" => {
                vec![SEQUENCE.to_owned(), table.addition(DIALECT, column)]
            }
            Change::AddColumn(table, column) => vec![table.addition(DIALECT, column)],
            Change::AllowNull(table, column) => {
                let name = table.reference(column);
                vec![format!("ALTER TABLE {{{}}} ALTER COLUMN {name} {} NULL", table.key, column.addition(DIALECT))]
            }
            Change::AddUnique(table, unique) => {
                let name = self.names.after_table(table, unique.name);
                vec![format!(
                    "ALTER TABLE {{{}}} ADD CONSTRAINT {name} UNIQUE ({})",
                    table.key,
                    table.references(unique)
                )]
            }
            Change::AddIndex(table, index) => Vec::from_iter(index_creation(table, index, CATALOG.newest())),
        }
    }

    /// Returns the templates that create a table of the newest version.
    fn creation(&self, table: &Table) -> Vec<String> {
        let sequence = (*table == OUTBOX).then(|| SEQUENCE.to_owned());
        let steps = (CATALOG.base()..=CATALOG.newest()).flat_map(|version| step(&self.names, table, version));
        sequence.into_iter().chain(steps).collect()
    }
}

/// Returns the templates that bring a table to `version` from the version before, as the migration of that version does.
fn step(names: &Names, table: &Table, version: u32) -> Vec<String> {
    let is_new = version == table.since.max(CATALOG.base());
    let mut statements = Vec::new();
    if is_new {
        // The names of constraints are unique in a schema.
        statements.push(table.creation(DIALECT, version, |name| Some(names.after_table(table, name))));
        statements.extend(table.sqlserver_storage.iter().map(|sql| (*sql).to_owned()));
    }
    let indexes = table.indexes.iter().filter(|index| index.since(DIALECT) == Some(version));
    statements.extend(indexes.filter_map(|index| index_creation(table, index, version)));
    let columns = table.columns_at(DIALECT, version).filter(|column| column.since == version && !is_new);
    statements.extend(columns.map(|column| table.addition(DIALECT, column) + " NULL"));
    statements
}

fn index_creation(table: &Table, index: &Index, version: u32) -> Option<String> {
    Some(format!("CREATE INDEX {} ON {{{}}} {}", index.name, table.key, index.definition(DIALECT, version)?))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use queuebox_sql::{
        Migration, Quote,
        tables::{self, INBOX, Role},
        template::one_line,
    };

    use super::*;

    fn store() -> SqlServerStore {
        SqlServerStore::open(crate::SqlServerConfig::from_url("sqlserver://u@h/d").unwrap()).unwrap()
    }

    #[tokio::test]
    async fn every_column_has_a_definition() {
        for table in [&OUTBOX, &INBOX] {
            for column in table.columns.iter().filter(|column| column.role == Role::Required) {
                let sql = table.addition(DIALECT, column);
                assert!(!sql.trim_end().ends_with('}') && !sql.contains("CONSTRAINT"), "{sql}");
            }
        }
        assert_eq!(
            store().statements(Change::AddColumn(&OUTBOX, OUTBOX.column("headers").unwrap())),
            ["ALTER TABLE {outbox} ADD {o.headers} NVARCHAR(MAX) NOT NULL DEFAULT N'{}'"]
        );
        assert_eq!(store().creation(&OUTBOX).len(), 16);
    }

    #[tokio::test]
    async fn a_missing_worker_table_gets_each_column_once() {
        let store = store();
        let script = store.script(store.required_changes(&ActualSchema::default()).unwrap());
        assert_eq!(script.matches(" health ").count(), 1, "{script}");
    }

    /// Writes a statement on one line, without the quotes of names and without the `IF` that lets it run twice.
    fn normalized(names: &Names, template: &str) -> String {
        let sql = one_line(&names.render(template, &[])).replace(['[', ']'], "");
        let start = ["CREATE ", "ALTER "].iter().filter_map(|verb| sql.find(verb)).min().unwrap();
        sql[start..].to_owned()
    }

    /// This test compares statements instead of catalogs, so that it needs no server.
    #[test]
    fn each_migration_makes_what_the_list_has_for_its_version() {
        let names = Names::new(Quote::Bracket);
        let later = CATALOG.steps.iter().filter(|file| file.version > CATALOG.base());
        for file in std::iter::once(&CATALOG.fresh).chain(later) {
            let text = super::super::migrate::amended(file.sql);
            let statements = Migration::statements(&text).into_iter().flat_map(|(_, sql)| sql.split(";\n"));
            let mut migrated: BTreeSet<String> = statements.map(|sql| normalized(&names, sql)).collect();
            migrated.remove(&normalized(&names, SEQUENCE));
            let mut listed = BTreeSet::new();
            for table in tables::ALL.into_iter().filter(|table| table.since <= file.version) {
                listed.extend(step(&names, table, file.version).iter().map(|sql| normalized(&names, sql)));
                // A migration may also create an older table, which a baseline has skipped.
                let creation = normalized(&names, &table.creation(DIALECT, file.version, |name| Some(name.to_owned())));
                listed.extend(migrated.get(&creation).cloned());
            }
            assert_eq!(migrated, listed, "migration {}", file.version);
        }
    }
}
