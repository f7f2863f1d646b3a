//! How the tables differ from each other, as far as statements depend on it.

use queuebox_core::Fault;
use queuebox_sql::{
    Condition,
    header_columns::{HeaderColumn, copied_headers, members},
    refresh::Refresh,
    snapshot::{CurrentTables, TableLayout},
    template::{expand, fragment},
};

use crate::{SqliteStore, classify, template::FRAGMENTS};

/// The usual name of [`Layout::push_index`].
pub const PUSH_INDEX: &str = "idx_inbox_push_pending";

/// What the check of the tables found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Layout {
    /// The columns that are sent as headers.
    pub header_columns: Vec<HeaderColumn>,
    /// The index that the reads of push rows name, if the inbox has it.
    pub push_index: Option<String>,
    /// The index of keys has a range for each endpoint.
    pub has_key_ranges: bool,
    /// `max_attempts` of forwarded rows; `None` = the column is left out.
    pub forwarded_attempts: Option<i32>,
}

impl TableLayout for Layout {
    const DIALECT: queuebox_sql::Dialect = queuebox_sql::Dialect::Sqlite;

    fn expand(&self, template: &str) -> String {
        expand(template, &|name, argument| match name {
            "header_columns" => Some(members(&self.header_columns, |it| format!("CAST({} AS TEXT)", it.value()))),
            "copied_headers" if self.header_columns.is_empty() => Some(format!("{argument}.{{o.headers}}")),
            "copied_headers" => {
                let json = |it: &HeaderColumn| format!("nullif(json_quote({argument}.{} || ''), 'null')", it.column);
                Some(copied_headers(&self.header_columns, &format!("{argument}.{{o.headers}}"), "octet_length", json))
            }
            "push_index" => Some(self.push_index.as_deref().unwrap_or(PUSH_INDEX).to_owned()),
            _ => fragment(FRAGMENTS, name, argument),
        })
    }

    fn conditions(&self) -> Vec<(bool, Condition)> {
        vec![
            (!self.header_columns.is_empty(), Condition::HeaderColumns),
            (self.push_index.is_some(), Condition::PushIndex),
            (self.has_key_ranges, Condition::KeyRanges),
            (self.forwarded_attempts.is_some(), Condition::Attempts),
        ]
    }
}

impl Refresh for SqliteStore {
    type Layout = Layout;

    fn tables(&self) -> &CurrentTables<Layout> {
        &self.inner.tables
    }

    async fn fingerprint(&self) -> Result<i64, Fault> {
        let mut session = self.read(None).await?;
        let version = sqlx::query_scalar("PRAGMA schema_version").fetch_one(session.connection()).await;
        let version = version.map_err(|error| classify(&error))?;
        session.commit().await.map(|()| version)
    }
}
