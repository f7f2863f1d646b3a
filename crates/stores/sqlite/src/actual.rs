//! Reads which tables, columns and indexes a file has.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
};

use queuebox_sql::{
    Dialect, Names,
    schema::Tables,
    tables::{
        self, INBOX, Index, OUTBOX, Table, Unique,
        changes::Inspection,
        inbox::IDENTITY,
        outbox::{KEY, UNIQUE_ID},
    },
};
use sqlx::SqliteConnection;

use crate::SqliteStore;

/// Returns each column, and whether it belongs to the primary key. `pragma_table_info` would hide generated columns.
const COLUMNS: &str = "SELECT name, pk > 0 FROM pragma_table_xinfo(?1)";

/// Returns each part of each index: the index, the column, its collation, and whether the index is unique over all rows.
const INDEXES: &str = "
SELECT l.name, x.name, x.coll, l.\"unique\" AND NOT l.partial
  FROM pragma_index_list(?1) AS l, pragma_index_xinfo(l.name) AS x WHERE x.key";

/// An `INTEGER PRIMARY KEY` is unique without an index, so a primary key counts as an index of this name.
const PRIMARY_KEY: &str = "(primary key)";

/// A column of a unique index. Its name is empty for an expression.
struct IndexedColumn {
    name: String,
    collation: String,
}

/// The tables as the file has them.
#[derive(Default)]
pub(crate) struct ActualSchema {
    tables: Tables<()>,
    /// The columns of each unique index, by table and by the name of the index.
    unique_indexes: BTreeMap<(&'static str, String), Vec<IndexedColumn>>,
    /// The names of the indexes that have an expression.
    with_expression: BTreeSet<String>,
}

impl Deref for ActualSchema {
    type Target = Tables<()>;

    fn deref(&self) -> &Self::Target {
        &self.tables
    }
}

impl Inspection for ActualSchema {
    type Column = ();

    const DIALECT: Dialect = Dialect::Sqlite;

    fn tables(&self) -> &Tables<()> {
        &self.tables
    }

    fn has_index(&self, names: &Names, table: &Table, index: &Index) -> bool {
        self.name_of(names, table, index).is_some()
    }
}

impl ActualSchema {
    /// A file has each name of an index once, so migrations and takeovers name an index after its table.
    pub fn name_of(&self, names: &Names, table: &Table, index: &Index) -> Option<String> {
        let known = [index.name.to_owned(), names.with_own_indexes(index.name), names.after_table(table, index.name)];
        known.into_iter().find(|name| self.has_index_named(table.key, name))
    }

    /// Whether the index of keys has a range for each endpoint.
    pub fn has_key_ranges(&self, names: &Names) -> bool {
        self.name_of(names, &OUTBOX, &KEY).is_some_and(|name| self.with_expression.contains(&name))
    }

    async fn read_table(
        &mut self,
        connection: &mut SqliteConnection,
        table: &'static str,
        name: &str,
    ) -> Result<(), sqlx::Error> {
        let columns: Vec<(String, bool)> = sqlx::query_as(COLUMNS).bind(name).fetch_all(&mut *connection).await?;
        for (column, is_of_key) in columns {
            self.tables.add_column(table, &column, ());
            if is_of_key {
                self.tables.add_index_part(table, PRIMARY_KEY, Some(&column));
            }
        }
        let parts: Vec<(String, Option<String>, String, bool)> =
            sqlx::query_as(INDEXES).bind(name).fetch_all(connection).await?;
        for (index, column, collation, is_unique) in parts {
            self.tables.add_index_part(table, &index, column.as_deref().filter(|_| is_unique));
            if column.is_none() {
                self.with_expression.insert(index.clone());
            }
            if is_unique {
                let column = IndexedColumn { name: column.unwrap_or_default(), collation };
                self.unique_indexes.entry((table, index)).or_default().push(column);
            }
        }
        Ok(())
    }

    /// Finds the first column of a unique constraint whose index compares it with another collation than `wanted`.
    fn other_collation(&self, names: &Names, table: &Table, unique: &Unique, wanted: &str) -> Option<&IndexedColumn> {
        let is_over_these_columns = |columns: &&Vec<IndexedColumn>| {
            let has =
                |name: &&str| columns.iter().any(|it| it.name.eq_ignore_ascii_case(names.column(table.key, name)));
            columns.len() == unique.columns.len() && unique.columns.iter().all(has)
        };
        let of_table = self.unique_indexes.iter().filter(|((of, _), _)| *of == table.key);
        let columns = of_table.map(|(_, columns)| columns).find(is_over_these_columns)?;
        columns.iter().find(|column| !column.collation.eq_ignore_ascii_case(wanted))
    }

    /// Returns the notes on collations that compare ids or keys differently than QueueBox's own tables do (contract 2.4).
    pub fn notes_on_collations(&self, names: &Names) -> Vec<String> {
        let mut notes = Vec::new();
        if self.other_collation(names, &OUTBOX, &UNIQUE_ID, "NOCASE").is_some() {
            notes.push(format!(
                "{}: ids must be written in lower case with hyphens, since the column is not declared COLLATE NOCASE",
                names.outbox()
            ));
        }
        if let Some(IndexedColumn { name, collation }) = self.other_collation(names, &INBOX, &IDENTITY, "BINARY") {
            notes.push(format!(
                "{}.{name} compares with {collation}: keys that differ only in what it ignores are refused as storage \
                 failures; declare the column COLLATE BINARY",
                names.inbox()
            ));
        }
        notes
    }
}

impl SqliteStore {
    pub(crate) async fn read_schema(&self, connection: &mut SqliteConnection) -> Result<ActualSchema, sqlx::Error> {
        let mut actual = ActualSchema::default();
        for table in tables::ALL {
            actual.read_table(connection, table.key, self.names().of_table(table)).await?;
        }
        actual.read_table(connection, "history", "queuebox_schema_history").await?;
        Ok(actual)
    }
}
