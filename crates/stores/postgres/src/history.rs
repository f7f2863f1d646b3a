//! The SQL of the [history](queuebox_sql::history) that only this database has.

mod expand;
mod search;

use std::sync::Arc;

use queuebox_core::{
    Fault, Uuid,
    ports::{
        Scope,
        history::{Expansion, Place, Search, SearchResult, Select, Selected},
    },
};
use queuebox_sql::{
    history::{HistoryStore, column, name_and_alias, selection},
    rows::Cells as _,
};

use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader};

/// Each CASE leaves the planner no other index than that of the ids.
const OUTBOX_DISCARD: &str = "
WITH gone AS (
    DELETE FROM {outbox} o WHERE o.{o.id} = ANY ($1::uuid[]) AND CASE WHEN o.{o.state} = 'dead' THEN TRUE END
    RETURNING o.{o.id} AS id
    , o.{o.parent_id} AS parent_id --if delete
), parents AS ( --if delete
    DELETE FROM {outbox} p WHERE p.{o.id} IN (SELECT parent_id FROM gone) AND p.{o.state} = 'sent' --if delete
       AND NOT EXISTS (SELECT FROM {outbox} c WHERE c.{o.parent_id} = p.{o.id} AND c.{o.state} IN ('pending', 'processing')) --if delete
)
SELECT id FROM gone";

const INBOX_DISCARD: &str = "
DELETE FROM {inbox} i WHERE i.{i.id} = ANY ($1::uuid[]) AND CASE WHEN i.{i.state} = 'dead' THEN TRUE END RETURNING i.{i.id}";

impl PostgresStore {
    async fn ids(&self, sql: &Arc<str>, args: Args) -> Result<Vec<Uuid>, Error> {
        self.db.rows(sql, args).await?.iter().map(|row| RowReader::of(row).next()).collect()
    }
}

impl HistoryStore for PostgresStore {
    async fn update_rows(
        &self,
        table: Scope,
        ids: &[Uuid],
        condition: &str,
        assignments: &str,
    ) -> Result<Vec<Uuid>, Fault> {
        let (name, alias) = name_and_alias(table);
        let id = column(table, "id");
        // Every write locks the outbox in this order.
        let order = if table == Scope::Outbox { "o.{o.sequence}, o.{o.id}" } else { &id };
        let template = format!(
            "WITH locked AS MATERIALIZED (
    SELECT {id} AS id FROM {name} {alias} WHERE {id} = ANY ($1::uuid[]) AND {condition} ORDER BY {order} FOR UPDATE
)
UPDATE {name} {alias} SET {assignments} FROM locked l WHERE {id} = l.id RETURNING {id}"
        );
        let sql = self.tables.get().render(&template, &self.conditions());
        Ok(self.ids(&sql.into(), Args::new().bind(ids)).await?)
    }

    /// One array takes a tenth of the memory that as many rows would.
    async fn select_ids(&self, table: Scope, asked: &Select) -> Result<Selected, Fault> {
        let mut statement = selection(self, table, asked, asked.limit);
        statement.template = format!(
            "SELECT array_agg(id ORDER BY number, id), max(number) FROM ({}) s (number, id)",
            statement.template
        );
        let rows = self.run_portable(statement).await?;
        let Some(mut cells) = rows.first().map(RowReader::of) else { return Ok(Selected::default()) };
        let ids = cells.next::<Option<Vec<Uuid>>>()?.unwrap_or_default();
        let number = if table == Scope::Outbox { cells.bigint()? } else { cells.time()? };
        let last = number.zip(ids.last()).map(|(number, id)| Place { number, id: *id });
        Ok(Selected { next: last.filter(|_| ids.len() >= asked.limit as usize), ids })
    }

    async fn notify_workers(&self) {
        self.wake_workers().await;
    }
}

queuebox_sql::impl_message_history!(PostgresStore {
    async fn search(&self, table: Scope, search: &Search) -> Result<SearchResult, Fault> {
        Ok(self.look_for(table, search).await?)
    }

    async fn expand(&self, rows: &[Expansion]) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        Ok(self.expand_rows(rows).await?)
    }

    async fn discard(&self, table: Scope, ids: &[Uuid]) -> Result<Vec<Uuid>, Fault> {
        let sql = self.sql(if table == Scope::Outbox { OUTBOX_DISCARD } else { INBOX_DISCARD });
        Ok(self.wake_for(self.ids(&sql, Args::new().bind(ids)).await?).await)
    }
});
