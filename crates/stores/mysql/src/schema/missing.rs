//! Prints the statements that add what the tables lack (contract 2.6).

use queuebox_sql::{
    Dialect, Names,
    schema::{OR_HIDDEN, Tables},
    tables::{
        Column as ListedColumn, INBOX, Index, OUTBOX, Table, Unique,
        changes::{Change, Inspection, compare},
        for_server,
    },
};

use super::{
    CATALOG,
    actual::{ActualSchema, Column},
};
use crate::{MysqlStore, error::Error, numbers::PAYLOAD_AS_TEXT};

impl Inspection for ActualSchema {
    type Column = Column;

    const DIALECT: Dialect = Dialect::Mysql;

    fn tables(&self) -> &Tables<Column> {
        self
    }

    /// Statements name their indexes, so no index of another name can serve.
    fn has_index(&self, _: &Names, table: &Table, index: &Index) -> bool {
        self.has_index_named(table.key, index.name)
    }
}

impl MysqlStore {
    /// Names everything that is missing in one error, with the statements that add it.
    pub(super) fn demand(&self, actual: &ActualSchema) -> Result<(), Error> {
        actual.demand_types(&self.names)?;
        let place = format!("this database{OR_HIDDEN}");
        actual.demand_tables(&self.names, &place)?;
        let statements = self.rendered(&self.script(actual, &self.required_changes(actual)));
        Ok(actual.demand_complete(&self.names, &place, &statements)?)
    }

    /// Lists the changes without which workers cannot run.
    pub(super) fn required_changes(&self, actual: &ActualSchema) -> Vec<Change> {
        let mut changes = compare(actual, &self.names);
        changes.retain(|change| change.is_required());
        changes
    }

    /// Returns the templates that make `changes`.
    pub(super) fn script(&self, actual: &ActualSchema, changes: &[Change]) -> Vec<String> {
        let is_created = |table: &Table| changes.iter().any(|change| change.creates(table));
        let is_new_message_table =
            |change: &&Change| matches!(change, Change::CreateTable(table) if table.holds_messages());
        let mut statements = Vec::new();
        statements.extend(changes.iter().filter(is_new_message_table).filter_map(|change| statement(actual, *change)));
        if is_created(&OUTBOX) && !self.tables.get().layout.is_mariadb {
            statements.push(PAYLOAD_AS_TEXT.to_owned());
        }
        for table in [&INBOX, &OUTBOX].into_iter().filter(|table| is_created(table)) {
            statements.extend(self.later_indexes(&ActualSchema::default(), table));
        }
        let others = changes.iter().filter(|change| !is_new_message_table(change));
        statements.extend(others.filter_map(|change| statement(actual, *change)));
        for change in changes {
            if let Change::CreateTable(table) = change
                && !table.holds_messages()
            {
                statements
                    .extend(table.columns_after(Dialect::Mysql, CATALOG.base()).map(|column| addition(table, column)));
            }
        }
        statements
    }

    /// Renders templates with definitions of the list for this server.
    pub(super) fn rendered(&self, templates: &[String]) -> Vec<String> {
        let is_mariadb = self.tables.get().layout.is_mariadb;
        templates.iter().map(|sql| self.names.render(&for_server(sql, is_mariadb), &[]).trim().to_owned()).collect()
    }
}

/// Returns the template that makes a required change, unless the database can do without the change.
fn statement(actual: &ActualSchema, change: Change) -> Option<String> {
    match change {
        Change::CreateTable(table) => Some(creation(table, CATALOG.base())),
        Change::AddColumn(table, column) => Some(addition(table, column)),
        Change::AddUnique(table, unique) => unique_index(actual, table, unique),
        // The indexes of a table are added in one statement, which `indexes.rs` prints.
        Change::AddIndex(..) | Change::AllowNull(..) => None,
    }
}

/// Returns the template that creates a table as it is at `version`.
pub(super) fn creation(table: &Table, version: u32) -> String {
    // MySQL allows the name of a CHECK once in a database, and makes one from the name of the table if there is none.
    let may_be_taken = |name: &str| table.holds_messages() && name.starts_with("ck_");
    table.creation(Dialect::Mysql, version, |name| (!may_be_taken(name)).then(|| name.to_owned()))
}

/// Returns the template that adds a column.
pub(super) fn addition(table: &Table, column: &ListedColumn) -> String {
    let addition = table.addition(Dialect::Mysql, column);
    // A counter must be the first column of some index from its first moment on.
    if column.name == "sequence" { format!("{addition}, ADD INDEX ({})", table.reference(column)) } else { addition }
}

fn unique_index(actual: &ActualSchema, table: &Table, unique: &Unique) -> Option<String> {
    let columns = table.references(unique);
    if *table != OUTBOX || !actual.is_partitioned {
        return Some(format!("ALTER TABLE {{{}}} ADD CONSTRAINT {} UNIQUE ({columns})", table.key, unique.name));
    }
    // A unique index of partitions must have the columns that divide them. Ids differ without one.
    let statement = format!("ALTER TABLE {{outbox}} ADD INDEX {} ({columns})", unique.name);
    (!actual.has_index_named(table.key, unique.name)).then_some(statement)
}

#[cfg(test)]
mod tests {
    use queuebox_sql::tables::Role;

    use super::*;

    #[test]
    fn every_column_has_a_definition() {
        for table in [&OUTBOX, &INBOX] {
            for column in table.columns.iter().filter(|column| column.role == Role::Required) {
                let sql = addition(table, column);
                assert!(!sql.trim_end().ends_with('}') && !sql.contains("CONSTRAINT"), "{sql}");
            }
        }
        let of_outbox = |name| addition(&OUTBOX, OUTBOX.column(name).unwrap());
        assert_eq!(
            of_outbox("headers"),
            "ALTER TABLE {outbox} ADD COLUMN {o.headers} JSON NOT NULL DEFAULT (JSON_OBJECT())"
        );
        assert!(of_outbox("later_at").contains("{o.state} = 'pending'"));
    }
}
