//! Answers the store's questions about the server and its tables.

use queuebox_sql::names::{INBOX_COLUMNS, OUTBOX_COLUMNS};
use queuebox_sqlserver::{CATALOG, SqlServerConfig, SqlServerStore};

use super::server::{
    Answer, Mock, Request, Rows,
    Value::{Null, Number},
    text,
};

/// What the server's catalog says.
pub struct Database {
    pub level: i64,
    /// The database lacks the indexes whose names begin with this text, unless the text is empty.
    pub lacks_index: &'static str,
    /// Table, name and definition: the type, and maybe `default`, `identity`, `max` or `required`.
    pub columns: Vec<(&'static str, &'static str, &'static str)>,
}

impl Database {
    /// As migration 14 makes it.
    pub fn version_14() -> Self {
        let type_of = |column: &str| match column {
            "id" | "claim_token" | "parent_id" => "uniqueidentifier",
            time if time.ends_with("_at") => "datetime2",
            _ => "nvarchar",
        };
        let outbox = OUTBOX_COLUMNS.map(|column| ("outbox", column));
        let inbox = INBOX_COLUMNS.map(|column| ("inbox", column));
        let own =
            [("worker", "token"), ("worker", "health"), ("lane", "term"), ("pause", "paused"), ("history", "version")];
        let columns = outbox.into_iter().chain(inbox).chain(own);
        Self {
            level: 160,
            lacks_index: "",
            columns: columns.map(|(table, column)| (table, column, type_of(column))).collect(),
        }
    }

    pub fn with(self, table: &'static str, column: &'static str, definition: &'static str) -> Self {
        let mut columns = self.columns;
        columns.retain(|own| (own.0, own.1) != (table, column));
        columns.push((table, column, definition));
        Self { columns, ..self }
    }

    /// Without these tables and columns.
    pub fn without(mut self, names: &[&str]) -> Self {
        self.columns.retain(|(table, column, _)| !names.contains(table) && !names.contains(column));
        self
    }

    fn columns(&self) -> Rows {
        let row = |(table, column, definition): &(&str, &str, &str)| {
            let (type_name, more) = definition.split_once(' ').unwrap_or((definition, ""));
            let collation = if type_name == "nvarchar" { text("Latin1_General_100_BIN2") } else { Null };
            let is_nullable = Number((more != "required").into());
            let has_default = Number((!matches!(more, "" | "required")).into());
            let is_identity = Number((more == "identity").into());
            let max_bytes = Number(if more == "max" { -1 } else { 510 });
            vec![
                text(table),
                text(column),
                collation,
                text(type_name),
                is_nullable,
                has_default,
                is_identity,
                max_bytes,
            ]
        };
        self.columns.iter().map(row).collect()
    }

    /// Those of `0014_create.sql`; the unique ones with their columns.
    fn indexes(&self) -> Rows {
        let is_lacking = |name: &str| !self.lacks_index.is_empty() && name.starts_with(self.lacks_index);
        let names = CATALOG.fresh.sql.split_whitespace().filter(|word| word.starts_with("idx_") && !is_lacking(word));
        let unique = [
            ("outbox", "pk", "id"),
            ("outbox", "uq_own", "queuebox_id"),
            ("inbox", "pk", "id"),
            ("inbox", "uq", "source"),
            ("inbox", "uq", "idempotency_key"),
        ];
        let has_column = |table: &str, column: &str| self.columns.iter().any(|own| (own.0, own.1) == (table, column));
        let unique = unique.into_iter().filter(|(table, _, column)| has_column(table, column));
        let unique = unique.map(|(table, name, column)| vec![text(table), text(name), text(column), Number(1)]);
        names.map(|name| vec![text("outbox"), text(name), text("state"), Number(0)]).chain(unique).collect()
    }

    pub fn answer(&self, Request { sql, .. }: &Request) -> Answer {
        let has_pauses = self.columns.iter().any(|(table, ..)| *table == "pause");
        let server = [text("Microsoft SQL Server"), text("16.0.4135.4"), Number(2), Number(1), Number(self.level)];
        let history = [Number(14), text("create"), text(&CATALOG.fresh.checksum()), Number(11)];
        match sql {
            _ if sql.contains("@@VERSION") => Answer::rows(vec![server.into()]),
            _ if sql.contains("sys.index_columns") => Answer::rows(self.indexes()),
            _ if sql.contains("SELECT d.definition FROM") => Answer::rows(vec![vec![text("(N'all')")]]),
            _ if sql.contains("sys.columns") => Answer::rows(self.columns()),
            _ if sql.starts_with("SELECT version") => Answer::rows(vec![history.into()]),
            _ if sql.contains("FROM [dbo].flyway_schema_history") => Answer::rows(vec![vec![Number(14)]]),
            _ if sql.contains("sp_getapplock") || sql.contains("SELECT @changed") => {
                Answer::rows(vec![vec![Number(1)]])
            }
            _ if sql.contains("[queuebox_pause] p") && !has_pauses => Answer::Error(208),
            _ => Answer::OK,
        }
    }

    pub fn open(self, change: impl FnOnce(&mut SqlServerConfig)) -> (Mock, SqlServerStore) {
        let mock = Mock::start(move |request| self.answer(request));
        let mut config = mock.config();
        change(&mut config);
        (mock, SqlServerStore::open(config).unwrap())
    }
}

/// Gives both tables names of their own.
pub fn renamed(config: &mut SqlServerConfig) {
    config.names.outbox_table_name = "events".into();
    config.names.inbox_table_name = "received".into();
}
