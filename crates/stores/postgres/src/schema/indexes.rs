//! Recognizes the indexes of the list under other names, and prints those that are missing.

use queuebox_sql::{
    Dialect, Names,
    names::INBOX_COLUMNS,
    tables::{
        Index, IndexForm, Purpose, Table,
        changes::{Change, Inspection as _, compare},
    },
    template::{expand, fill},
};

use super::{CATALOG, actual::ActualSchema};
use crate::PostgresStore;

/// The primary key serves as this index, except in an outbox with partitions.
pub(crate) const ID: Index = Index {
    name: "uq_outbox_id",
    purpose: Purpose::Workers { column: "id", state: None },
    forms: &[IndexForm { dialect: Dialect::Postgres, since: 1, sql: "({o.id})" }],
};

/// An index that a table has.
#[derive(Debug)]
pub(super) struct Found {
    table: String,
    /// The first two columns of the index.
    columns: [String; 2],
    compares_bytes: bool,
    predicate: Option<String>,
}

impl Found {
    /// Takes `columns` as the server prints them. A column that is cast to text counts as that column.
    pub fn new(table: String, columns: [String; 2], compares_bytes: bool, predicate: Option<String>) -> Self {
        let columns = columns.map(|column| column.replace("::text", "").replace(['(', ')', '"'], ""));
        Self { table, columns, compares_bytes, predicate }
    }

    /// Whether this index serves a search in `table`.
    pub fn serves(&self, names: &Names, table: &Table, purpose: Purpose) -> bool {
        let [first, second] = &self.columns;
        let fits = match purpose {
            Purpose::Workers { column, state } => self.serves_workers(names, table, column, state),
            Purpose::PullClients { after_source, state } => {
                let has_the_rows = self.predicate.is_none() || self.is_limited_to(state);
                has_the_rows && first == "source" && second.starts_with(after_source)
            }
        };
        self.table == table.key && fits
    }

    fn serves_workers(&self, names: &Names, table: &Table, column: &str, state: Option<&str>) -> bool {
        let [first, second] = &self.columns;
        let name = names.column(table.key, column);
        let has_the_rows = match (&self.predicate, state) {
            (Some(_), Some(state)) => self.is_limited_to(state),
            (None, Some(_)) => column == "key",
            (predicate, None) => predicate.is_none() || column == "parent_id",
        };
        if column == "key" {
            return first == name && self.compares_bytes && has_the_rows;
        }
        let begins_with_state = state.is_some() && first == names.column(table.key, "state") && second == name;
        (first == name && has_the_rows) || begins_with_state
    }

    fn is_limited_to(&self, state: &str) -> bool {
        self.predicate.as_ref().is_some_and(|predicate| predicate.contains(&format!("'{state}'")))
    }
}

impl PostgresStore {
    /// Returns the name in the database of the column that an index begins with.
    pub(crate) fn indexed_column(&self, table: &Table, index: &Index) -> &str {
        match index.purpose {
            Purpose::Workers { column, .. } => self.names.column(table.key, column),
            Purpose::PullClients { .. } => self.names.column(table.key, "source"),
        }
    }

    /// Returns the statements that create all missing indexes. There are none while migrations are pending, which add some.
    pub(crate) fn all_missing_indexes(&self, actual: &ActualSchema, version: u32) -> Vec<String> {
        if CATALOG.pending_note(version, &self.names).is_some() {
            return Vec::new();
        }
        let changes = compare(actual, &self.names).into_iter().filter(|change| matches!(change, Change::AddIndex(..)));
        let statements: Vec<String> = changes.flat_map(|change| self.statements(actual, change)).collect();
        self.rendered(actual, &statements)
    }

    /// Returns the [template that creates an index](Self::index_statement), unless the table has an index that serves as well.
    pub(crate) fn missing_index(
        &self,
        actual: &ActualSchema,
        table: &Table,
        index: &Index,
        is_in_use: bool,
    ) -> Option<String> {
        self.index_statement(actual, table, index, is_in_use).filter(|_| !actual.has_index(&self.names, table, index))
    }

    /// Returns the template that creates an index in a table that exists, or `None` if the table has no use for the index.
    /// With `is_in_use`, writers don't wait for the statement.
    pub(super) fn index_statement(
        &self,
        actual: &ActualSchema,
        table: &Table,
        index: &Index,
        is_in_use: bool,
    ) -> Option<String> {
        let definition = index.definition(Dialect::Postgres, CATALOG.newest())?;
        // The server builds no index of partitions concurrently.
        let how = if is_in_use && !actual.is_partitioned(table.key) { " CONCURRENTLY" } else { "" };
        match index.purpose {
            Purpose::Workers { column, .. } => {
                let key = actual.column(&self.names, "outbox", "key");
                let is_possible = column != "key" || key.is_none_or(|key| key.has_stable_text);
                // The index gets no name, because another table may have an index with QueueBox's name.
                is_possible.then(|| {
                    format!("CREATE INDEX{how} ON {{{}}} {}", table.key, self.adapted_index(actual, definition))
                })
            }
            // Pull clients know only the usual names.
            Purpose::PullClients { .. } => self.has_usual_inbox().then(|| {
                let definition = expand(definition, &|name, _| name.strip_prefix("i.").map(str::to_owned));
                format!("CREATE INDEX{how} {} ON {{{}}} {definition}", index.name, table.key)
            }),
        }
    }

    fn has_usual_inbox(&self) -> bool {
        self.names.inbox() == "inbox" && INBOX_COLUMNS.iter().all(|column| self.names.inbox_column(column) == *column)
    }

    /// Fills the placeholders with which the definition of an index adapts to the types of an application's columns.
    pub(super) fn adapted_index(&self, actual: &ActualSchema, definition: &str) -> String {
        let key = actual.column(&self.names, "outbox", "key");
        let is_plain = key.is_none_or(|key| matches!(key.type_name.as_str(), "text" | "character varying"));
        let definition = fill(definition, &[("key", if is_plain { "{o.key}" } else { "({o.key}::text)" })]);
        let layout = self.layout_of(actual);
        expand(&definition, &|name, argument| layout.fragment(name, argument))
    }
}
