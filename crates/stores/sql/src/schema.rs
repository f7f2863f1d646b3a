//! The check at start: what tables there are, and whether workers can run on them. Pure: a store reads its catalog into
//! [`Tables`], [compares](crate::tables::changes) them with the list, and prints the statements that add what is missing.
//!
//! Tables go by the names of their placeholders: `outbox`, `inbox`, `worker`, `lane`, `pause`, `history`, and `classic` for the
//! history of the original QueueBox.

use std::collections::{BTreeMap, BTreeSet};

use queuebox_core::{FaultCode, ports::schema::SchemaReport};

use crate::{
    Applied, Catalog, Found, Names, Plan, PlanError,
    adaptations::{Adaptations, Capacity},
    columns::{INBOX_COLUMNS, OUTBOX_COLUMNS, OWN_COLUMNS, introduced},
    errors::Misconfigured,
    header_columns::{self, HeaderColumn},
    migrations::{check_baseline, plan, verify},
    required_columns::RequiredColumns,
    takeover,
    template::one_line,
};

const MESSAGE_TABLES: [(&str, &[&str]); 2] = [("outbox", &OUTBOX_COLUMNS), ("inbox", &INBOX_COLUMNS)];

/// Behind the place of a table that was not found, where the server hides tables from a user without rights.
pub const OR_HIDDEN: &str = " (or this user has no rights on it: see \"queuebox migrate --print-grants\")";

/// What workers run with, but users should know of, and what fixes it.
pub type Note = (String, Option<String>);

/// The result of a check that has passed.
pub fn report(version: u32, notes: Vec<Note>) -> SchemaReport {
    let line = |(note, fix): Note| match fix {
        Some(fix) => format!("{note}: {fix}"),
        None => note,
    };
    SchemaReport { version, notes: notes.into_iter().map(line).collect() }
}

/// What a store knows about the type of a column.
pub trait ColumnType {
    /// As the server writes it.
    fn type_name(&self) -> &str;

    /// What it can hold.
    fn capacity(&self) -> Capacity;

    /// Whether an insert must have a value for it.
    fn is_required(&self) -> bool;

    /// The type that `column` needs, if this one would make statements fail or change a message.
    fn needed(&self, table: &str, column: &str) -> Option<&'static str>;
}

/// The columns and unique indexes in a database. `C` is what the store knows about a column.
#[derive(Debug)]
pub struct Tables<C> {
    is_case_sensitive: bool,
    /// By table, and by their names in the database.
    columns: BTreeMap<String, BTreeMap<String, C>>,
    /// The columns of each index, by table and name; `None` if it is not unique.
    indexes: BTreeMap<(String, String), Option<BTreeSet<String>>>,
}

/// For a database that ignores the case of names. They are kept in lower case.
impl<C> Default for Tables<C> {
    fn default() -> Self {
        Self { is_case_sensitive: false, columns: BTreeMap::new(), indexes: BTreeMap::new() }
    }
}

impl<C> Tables<C> {
    /// For a database in which names that differ in case are different.
    pub fn case_sensitive() -> Self {
        Self { is_case_sensitive: true, ..Self::default() }
    }

    fn fold(&self, name: &str) -> String {
        if self.is_case_sensitive { name.to_owned() } else { name.to_ascii_lowercase() }
    }

    /// Notes a column by its name in the database.
    pub fn add_column(&mut self, table: &str, name: &str, column: C) {
        let name = self.fold(name);
        self.columns.entry(table.to_owned()).or_default().insert(name, column);
    }

    /// Notes a part of an index. `None`: it is no whole column, or the index is not unique over all rows.
    pub fn add_index_part(&mut self, table: &str, index: &str, unique_column: Option<&str>) {
        let column = unique_column.map(|name| self.fold(name));
        let columns = self.indexes.entry((table.to_owned(), index.to_owned())).or_insert_with(|| Some(BTreeSet::new()));
        match (columns.as_mut(), column) {
            (Some(columns), Some(column)) => drop(columns.insert(column)),
            _ => *columns = None,
        }
    }

    /// Forgets a column that a script drops, and returns whether the table has it.
    pub fn remove_column(&mut self, table: &str, name: &str) -> bool {
        let name = self.fold(name);
        self.columns.get_mut(table).and_then(|columns| columns.remove(&name)).is_some()
    }

    /// Forgets an index that a script drops, and returns whether the table has it.
    pub fn remove_index(&mut self, table: &str, index: &str) -> bool {
        self.indexes.remove(&(table.to_owned(), index.to_owned())).is_some()
    }

    /// Whether a table is there.
    pub fn has(&self, table: &str) -> bool {
        self.columns.contains_key(table)
    }

    /// Whether a column is there, by QueueBox's name for it.
    pub fn has_column(&self, names: &Names, table: &str, column: &str) -> bool {
        self.column(names, table, column).is_some()
    }

    /// A column by QueueBox's name for it.
    pub fn column(&self, names: &Names, table: &str, column: &str) -> Option<&C> {
        self.columns.get(table)?.get(&self.fold(names.column(table, column)))
    }

    /// The columns of the outbox, by their names in the database.
    pub fn outbox_columns(&self) -> impl Iterator<Item = (&str, &C)> {
        self.columns.get("outbox").into_iter().flatten().map(|(name, column)| (name.as_str(), column))
    }

    /// The application's own id, where that is not QueueBox's.
    pub fn row_id(&self, names: &Names) -> Option<&C> {
        self.columns.get("outbox")?.get(takeover::ROW_ID).filter(|_| takeover::has_own_id(names))
    }

    /// Whether an index makes the values of exactly these columns unique. The columns have QueueBox's names.
    pub fn has_unique(&self, names: &Names, table: &str, columns: &[&str]) -> bool {
        let wanted = Some(columns.iter().map(|column| self.fold(names.column(table, column))).collect());
        self.indexes.iter().any(|((of, _), found)| of == table && *found == wanted)
    }

    /// Whether a table has an index of this name.
    pub fn has_index_named(&self, table: &str, index: &str) -> bool {
        self.indexes.contains_key(&(table.to_owned(), index.to_owned()))
    }

    /// Whether a template of a migration adds a column or an index that the table has already.
    ///
    /// MySQL and SQLite have no `IF NOT EXISTS` for such a statement. Only its text says what a statement of a migration adds.
    pub fn has_addition(&self, names: &Names, template: &str) -> bool {
        let line = one_line(template);
        let ["ALTER", "TABLE", table, "ADD", kind, name, ..] = line.split(' ').collect::<Vec<_>>()[..] else {
            return false;
        };
        let table = table.trim_matches(['{', '}']);
        match kind {
            "COLUMN" => self.has_column(names, table, name),
            "INDEX" => self.has_index_named(table, name),
            _ => false,
        }
    }

    /// Refuses a table of another program: neither statements nor a baseline would make it QueueBox's. `prefix` stands before its
    /// name. `container` is what holds tables in this database, and `field` selects one.
    pub fn refuse_foreign(
        &self,
        names: &Names,
        prefix: &str,
        container: &str,
        field: &str,
    ) -> Result<(), Misconfigured> {
        let lacking =
            OWN_COLUMNS.iter().find(|(table, column)| self.has(table) && !self.has_column(names, table, column));
        let (Some((table, _)), true) = (lacking, names.renamed().is_empty()) else {
            return self.refuse_foreign_inbox(names);
        };
        let columns: Vec<&str> = self.columns[*table].keys().map(String::as_str).collect();
        let detail = format!(
            "table or view {prefix}{table} is not QueueBox's (it has {}). Give QueueBox a {container} of its own with \
             Relay.spec.database.{field}, or another name with Relay.spec.database.{table}TableName",
            columns.join(", ")
        );
        Err(Misconfigured { code: FaultCode::ForeignTable, detail })
    }

    /// Refuses an application's own table `inbox`, unless the manifest says that it is meant.
    pub fn refuse_foreign_inbox(&self, names: &Names) -> Result<(), Misconfigured> {
        let is_meant = names.renamed().iter().any(|field| field.contains("inbox"));
        let mut own = OWN_COLUMNS.iter().filter(|(table, _)| *table == "inbox");
        if is_meant || !self.has("inbox") || own.all(|(table, column)| self.has_column(names, table, column)) {
            return Ok(());
        }
        let detail = "table \"inbox\" is not QueueBox's. Set database.inboxTableName to a new name, such as queuebox_inbox. If QueueBox \
                      should take that table over too, name its columns in database.columnMapping.inbox";
        Err(Misconfigured { code: FaultCode::ForeignTable, detail: detail.to_owned() })
    }

    /// Version of the tables: that of their history, else the newest of which they have a column.
    pub fn version(&self, names: &Names, catalog: &Catalog, history: Option<&[Applied]>) -> Result<u32, PlanError> {
        if let Some(history) = history.filter(|history| !history.is_empty()) {
            return verify(catalog, history);
        }
        let there = introduced().into_iter().filter(|(_, table, column)| self.has_column(names, table, column));
        Ok(there.map(|(version, ..)| version).max().unwrap_or(0))
    }

    /// Refuses tables that migrations have yet to bring to the base version.
    pub fn demand_version(&self, names: &Names, version: u32, base: u32) -> Result<(), Misconfigured> {
        if version >= base || !self.has("outbox") || !names.renamed().is_empty() {
            return Ok(());
        }
        let detail = format!(
            "the tables have schema version {version}, and this release needs version {base}; run \"queuebox migrate\" \
             (\"queuebox migrate --print\" gives the statements to a DBA), or set database.migrate: Auto"
        );
        Err(Misconfigured { code: FaultCode::Other("schema_version"), detail })
    }

    /// Names the tables of messages that are not there. `place` is where they were looked for.
    fn absent(&self, names: &Names, place: &str) -> Option<String> {
        let absent =
            [("outbox", names.outbox()), ("inbox", names.inbox())].into_iter().filter(|(table, _)| !self.has(table));
        let absent: Vec<String> = absent.map(|(_, name)| format!("table {name:?} not found in {place}")).collect();
        (!absent.is_empty()).then(|| absent.join(", and "))
    }

    /// Refuses a database without the tables, if migrations would make them. They don't make renamed ones.
    pub fn demand_tables(&self, names: &Names, place: &str) -> Result<(), Misconfigured> {
        // Migrations that are recorded do not run again, so a table that was dropped needs its statements.
        let can_migrate = names.renamed().is_empty() && !self.has("history");
        let (Some(absent), true) = (self.absent(names, place), can_migrate) else { return Ok(()) };
        let detail = format!("{absent}; run \"queuebox migrate\" or set database.migrate: Auto");
        Err(Misconfigured { code: FaultCode::Schema, detail })
    }

    /// Refuses the tables if there are `statements` that add what they lack.
    pub fn demand_complete(&self, names: &Names, place: &str, statements: &[String]) -> Result<(), Misconfigured> {
        if statements.is_empty() {
            return Ok(());
        }
        let statements = statements.join(";\n");
        if self.has("outbox") && !self.has_column(names, "outbox", "state") {
            let detail = format!(
                "table {:?} is not taken over yet; run \"queuebox takeover\", which keeps delivered rows from being sent \
                 again. Use the following statements only for an empty table, because workers would send all its rows \
                 again:\n{statements};",
                names.outbox()
            );
            return Err(Misconfigured { code: FaultCode::IncompleteSchema, detail });
        }
        let what = self.absent(names, place).unwrap_or_else(|| "the tables are incomplete".to_owned());
        let is_in_use = takeover::is_in_use(|column| self.has_column(names, "outbox", column));
        let hint = if self.has("outbox") && !is_in_use { takeover::HINT } else { "" };
        let detail = format!("{what}{hint}; these statements add it:\n{statements};");
        Err(Misconfigured { code: FaultCode::IncompleteSchema, detail })
    }

    /// The columns that are sent as headers.
    pub fn header_columns(&self, names: &Names) -> Vec<HeaderColumn>
    where
        C: ColumnType,
    {
        header_columns::find(names, |name| self.columns.get("outbox")?.get(&self.fold(name)).map(C::type_name))
    }

    /// How workers adapt to the columns.
    pub fn adaptations(&self, names: &Names) -> Adaptations
    where
        C: ColumnType,
    {
        let required = self.outbox_columns().filter(|(_, column)| column.is_required()).map(|(name, _)| name);
        Adaptations::of(names, RequiredColumns::of(names, required), |table, column| {
            self.column(names, table, column).map(C::capacity)
        })
    }

    /// Refuses all columns of a type that workers cannot use.
    pub fn demand_types(&self, names: &Names) -> Result<(), Misconfigured>
    where
        C: ColumnType,
    {
        header_columns::demand(names, |name| {
            self.columns.get("outbox").is_none_or(|all| all.contains_key(&self.fold(name)))
        })?;
        let wrong = |table, name: &str| {
            let column = self.column(names, table, name)?;
            let is = format!("has type {}", column.type_name());
            Some(takeover::unusable(names, table, name, &is, column.needed(table, name)?))
        };
        let columns =
            MESSAGE_TABLES.into_iter().flat_map(|(table, columns)| columns.iter().map(move |name| (table, name)));
        let wrong: Vec<String> = columns.filter_map(|(table, name)| wrong(table, name)).collect();
        if wrong.is_empty() {
            Ok(())
        } else {
            Err(Misconfigured { code: FaultCode::Other("column_type"), detail: wrong.join("\n") })
        }
    }

    /// Decides what to migrate, for a database that the original QueueBox ran on. `classic` is the version that its history names.
    /// `is_complete`: the check at start passes.
    pub fn plan(
        &self,
        names: &Names,
        catalog: &Catalog,
        history: Option<Vec<Applied>>,
        classic: Option<u32>,
        is_complete: bool,
        baseline: Option<u32>,
    ) -> Result<Plan, PlanError> {
        let has = |table: &str, column: &str| self.has_column(names, table, column);
        let classic = classic.and_then(|named| crate::migrations::classic_version(named, has));
        let found = Found { history, tables: self.has("outbox") || self.has("inbox"), classic, is_complete };
        let plan = plan(catalog, &found, baseline)?;
        baseline.map_or(Ok(()), |given| check_baseline(given, &introduced(), has))?;
        Ok(plan)
    }
}
