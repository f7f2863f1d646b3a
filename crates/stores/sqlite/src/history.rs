//! The SQL of the [history](queuebox_sql::history) that only this database has.

mod expand;
mod search;

use std::future::poll_fn;

use queuebox_core::{
    Fault, Uuid,
    ports::{
        Scope,
        history::{Expansion, Search, SearchResult, Select, Selected},
    },
};
use queuebox_sql::history::{HistoryStore, name_and_alias, place, selection};
use sqlx::{Row as _, Sqlite, query::Query, sqlite::SqliteArguments};

use crate::{SqliteStore, classify, outbox::ids, row_reader::RowReader, session::Session};

const DISCARD_OUTBOX: &str = "
DELETE FROM {outbox} WHERE {o.id} IN (SELECT value FROM json_each(?1)) AND {o.state} = 'dead' RETURNING {o.id}";

/// The `+` keeps SQLite from going through the index of states, and so through all dead letters, for each batch.
const DISCARD_INBOX: &str = "
DELETE FROM {inbox} WHERE {i.id} IN (SELECT value FROM json_each(?1)) AND +{i.state} = 'dead' RETURNING {i.id}";

impl SqliteStore {
    async fn returned_ids(
        &self,
        query: Query<'_, Sqlite, SqliteArguments>,
        mut session: Session,
    ) -> Result<Vec<Uuid>, Fault> {
        let rows = query.fetch_all(session.connection()).await.map_err(|error| classify(&error))?;
        session.commit().await?;
        let ids: Vec<String> =
            rows.iter().map(|row| row.try_get(0)).collect::<Result<_, _>>().map_err(|error| classify(&error))?;
        Ok(ids.iter().filter_map(|id| id.parse().ok()).collect())
    }
}

impl HistoryStore for SqliteStore {
    async fn update_rows(
        &self,
        table: Scope,
        rows: &[Uuid],
        condition: &str,
        assignments: &str,
    ) -> Result<Vec<Uuid>, Fault> {
        let (name, alias) = name_and_alias(table);
        let template = format!(
            "UPDATE {name} AS {alias} SET {assignments}
 WHERE {{{alias}.id}} IN (SELECT value FROM json_each(?1)) AND {condition} RETURNING {{{alias}.id}}"
        );
        let session = self.write(None).await?;
        self.returned_ids(sqlx::query(self.sql_text(&template)).bind(ids(rows)), session).await
    }

    /// Reads row by row, so that only the ids stay in memory.
    async fn select_ids(&self, table: Scope, asked: &Select) -> Result<Selected, Fault> {
        let mut session = self.read(None).await?;
        let mut selected = Selected::default();
        let mut rows = self.query(selection(self, table, asked, asked.limit)).fetch(session.connection());
        while let Some(row) = poll_fn(|context| rows.as_mut().poll_next(context)).await {
            let row = row.map_err(|error| classify(&error))?;
            selected.push(place(table, &mut RowReader::at(&row, 0))?, asked.limit);
        }
        drop(rows);
        session.commit().await.map(|()| selected)
    }

    async fn notify_workers(&self) {
        self.inner.wake.notify();
    }
}

queuebox_sql::impl_message_history!(SqliteStore {
    async fn search(&self, table: Scope, search: &Search) -> Result<SearchResult, Fault> {
        self.look_for(table, search).await
    }

    async fn expand(&self, rows: &[Expansion]) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        self.expand_rows(rows).await
    }

    async fn discard(&self, table: Scope, rows: &[Uuid]) -> Result<Vec<Uuid>, Fault> {
        let mut session = self.write(None).await?;
        if table == Scope::Outbox {
            self.end_parents(&mut session, rows).await?;
        }
        let sql = if table == Scope::Outbox { DISCARD_OUTBOX } else { DISCARD_INBOX };
        let query = sqlx::query(self.sql(sql)).bind(ids(rows));
        self.returned_ids(query, session).await
    }
});
