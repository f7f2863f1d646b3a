//! A table of the list, and the statements that all databases write alike.

use super::{Column, Definitions, Dialect, Index, Role, placeholder};

/// One of QueueBox's tables.
#[derive(Debug)]
pub struct Table {
    /// The name of the table's placeholder, such as `worker`.
    pub key: &'static str,
    /// The default name in a database.
    pub name: &'static str,
    /// The version of the migration that creates the table.
    pub since: u32,
    /// The columns, in the order of `CREATE TABLE`.
    pub columns: &'static [Column],
    /// What follows the columns in `CREATE TABLE`.
    pub constraints: &'static [Constraint],
    /// What follows the closing bracket of `CREATE TABLE`.
    pub options: Definitions,
    /// The statements with which SQL Server decides how a new table is stored and locked.
    pub sqlserver_storage: &'static [&'static str],
    /// The columns whose values must be unique, by whichever key, constraint or index.
    pub uniques: &'static [Unique],
    /// The indexes, except those that make values unique.
    pub indexes: &'static [Index],
}

/// A key or a check in `CREATE TABLE`.
#[derive(Debug)]
pub struct Constraint {
    /// The name in the migrations, unless the database chooses one.
    pub name: Option<&'static str>,
    /// What follows the name.
    pub definitions: Definitions,
}

/// Columns whose values workers rely on to be unique together.
#[derive(Debug)]
pub struct Unique {
    /// The name of the constraint that is added if the table has none.
    pub name: &'static str,
    /// QueueBox's names for the columns.
    pub columns: &'static [&'static str],
}

impl PartialEq for Table {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
    }
}

impl Table {
    /// Whether the table is `outbox` or `inbox`. All Relays of a schema share the other tables.
    pub fn holds_messages(&self) -> bool {
        matches!(self.key, "outbox" | "inbox")
    }

    /// Finds a column by QueueBox's name for it.
    pub fn column(&self, name: &str) -> Option<&'static Column> {
        self.columns.iter().find(|column| column.name == name)
    }

    /// Lists the columns that the migrations up to `version` give the table.
    pub fn columns_at(&self, dialect: Dialect, version: u32) -> impl Iterator<Item = &'static Column> + use<> {
        let is_migrated = move |column: &&Column| column.role != Role::IfMapped && column.since <= version;
        self.columns.iter().filter(is_migrated).filter(move |column| column.definitions.of(dialect).is_some())
    }

    /// Lists the columns that the migrations after `version` add.
    pub fn columns_after(&self, dialect: Dialect, version: u32) -> impl Iterator<Item = &'static Column> + use<> {
        self.columns_at(dialect, u32::MAX).filter(move |column| column.since > version)
    }

    /// Lists the indexes that the table has at `version`, in the order of their migrations, each with its definition then.
    pub fn indexes_at(&self, dialect: Dialect, version: u32) -> Vec<(&'static Index, &'static str)> {
        let defined = self.indexes.iter().filter_map(|index| Some((index, index.definition(dialect, version)?)));
        let mut indexes: Vec<_> = defined.collect();
        indexes.sort_by_key(|(index, _)| index.since(dialect));
        indexes
    }

    /// Returns how a template names one of the columns.
    pub fn reference(&self, column: &Column) -> String {
        let has_fixed_name = !self.holds_messages() || matches!(column.role, Role::Helper { .. });
        if has_fixed_name { column.name.to_owned() } else { placeholder(self.key, column.name) }
    }

    /// Returns how a template lists the columns of a unique constraint.
    pub fn references(&self, unique: &Unique) -> String {
        let columns: Vec<String> = unique.columns.iter().map(|column| placeholder(self.key, column)).collect();
        columns.join(", ")
    }

    /// Returns the template that creates the table as it is at `version`, on one line. On MySQL it has the indexes too.
    ///
    /// `name_of` turns the name of a constraint into the one that is printed. With `None`, the database chooses one.
    pub fn creation(&self, dialect: Dialect, version: u32, name_of: impl Fn(&str) -> Option<String>) -> String {
        let mut elements = Vec::new();
        for column in self.columns_at(dialect, version) {
            elements.extend(column.definitions.of(dialect).map(|sql| format!("{} {sql}", self.reference(column))));
        }
        for constraint in self.constraints {
            let name = constraint.name.and_then(&name_of).map(|name| format!("CONSTRAINT {name} ")).unwrap_or_default();
            elements.extend(constraint.definitions.of(dialect).map(|sql| format!("{name}{sql}")));
        }
        let mut verb = "CREATE TABLE";
        if dialect == Dialect::Mysql {
            // MySQL cannot undo a part of a script, so a script must be able to run again.
            verb = "CREATE TABLE IF NOT EXISTS";
            let indexes = self.indexes_at(dialect, version);
            elements.extend(indexes.iter().map(|(index, sql)| format!("INDEX {} {sql}", index.name)));
        }
        let options = self.options.of(dialect).map(|sql| format!(" {sql}")).unwrap_or_default();
        format!("{verb} {{{}}} ( {} ){options}", self.key, elements.join(", "))
    }

    /// Returns the template that adds a column to the table.
    pub fn addition(&self, dialect: Dialect, column: &Column) -> String {
        self.addition_as(dialect, column, column.addition(dialect))
    }

    /// Returns the template that adds a column to the table with another definition than its own.
    pub fn addition_as(&self, dialect: Dialect, column: &Column, definition: &str) -> String {
        let verb = if dialect == Dialect::SqlServer { "ADD" } else { "ADD COLUMN" };
        format!("ALTER TABLE {{{}}} {verb} {} {definition}", self.key, self.reference(column))
    }

    /// Lists the columns that `columnMapping` can rename.
    pub fn mappable_columns(&self) -> impl Iterator<Item = &'static Column> + use<> {
        self.columns.iter().filter(|column| !matches!(column.role, Role::Helper { .. }))
    }

    /// Counts the columns of a selection.
    pub const fn count(&self, selection: Selection) -> usize {
        self.select::<0>(selection).1
    }

    /// Lists the names of the columns of a selection. `N` is their [number](Self::count).
    pub const fn names<const N: usize>(&self, selection: Selection) -> [&'static str; N] {
        self.select(selection).0
    }

    /// Returns the first `N` names of a selection, and the number of all.
    const fn select<const N: usize>(&self, selection: Selection) -> ([&'static str; N], usize) {
        let mut names = [""; N];
        let mut count = 0;
        let mut rest = self.columns;
        while let [column, later @ ..] = rest {
            let is_selected = match selection {
                Selection::Required => matches!(column.role, Role::Required),
                Selection::Attributes => column.is_attribute,
            };
            if is_selected {
                if count < N {
                    names[count] = column.name;
                }
                count += 1;
            }
            rest = later;
        }
        (names, count)
    }
}

/// Columns whose names are needed as a constant.
#[derive(Debug, Clone, Copy)]
pub enum Selection {
    /// Those that workers need on every database.
    Required,
    Attributes,
}
