//! The SQL of the [history](queuebox_sql::history) that only this database has.

mod expand;
mod newest;

use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{
        Scope,
        history::{Expansion, HistoryCursor, HistoryRow},
    },
};
use queuebox_sql::history::{HistoryStore, name_and_alias};
use tiberius::Row;

use crate::{
    SqlServerStore,
    error::Error,
    values::{Args, RowReader, id_list},
};

/// With `onSent: Delete` a parent goes with the last of its children.
const OUTBOX_DISCARD: &str = "
DECLARE @gone TABLE (id UNIQUEIDENTIFIER, parent_id UNIQUEIDENTIFIER);
BEGIN TRANSACTION;
DELETE o
OUTPUT deleted.{o.id}, deleted.{o.parent_id} INTO @gone (id, parent_id)
  FROM OPENJSON(?1) WITH (id UNIQUEIDENTIFIER '$') s JOIN {outbox} o WITH (ROWLOCK) ON o.{o.id} = s.id
 WHERE o.{o.state} = N'dead';
DELETE p --if delete
  FROM {outbox} p WITH (ROWLOCK) --if delete
 WHERE p.{o.id} IN (SELECT g.parent_id FROM @gone g) AND p.{o.state} = N'sent' --if delete
   AND NOT EXISTS (SELECT 1 FROM {outbox} c WHERE c.{o.parent_id} = p.{o.id} AND c.{o.state} IN (N'pending', N'processing')); --if delete
COMMIT TRANSACTION;
SELECT g.id FROM @gone g";

const INBOX_DISCARD: &str = "
DECLARE @gone TABLE (id UNIQUEIDENTIFIER);
DELETE i
OUTPUT deleted.{i.id} INTO @gone (id)
  FROM OPENJSON(?1) WITH (id UNIQUEIDENTIFIER '$') s JOIN {inbox} i WITH (ROWLOCK) ON i.{i.id} = s.id
 WHERE i.{i.state} = N'dead';
SELECT g.id FROM @gone g";

/// The ids that a statement names, in the order of `ids`.
fn in_order(ids: &[Uuid], rows: Vec<Row>) -> Result<Vec<Uuid>, Error> {
    let found = rows
        .into_iter()
        .map(|row| RowReader::of(row).next())
        .collect::<Result<std::collections::HashSet<Uuid>, _>>()?;
    Ok(ids.iter().copied().filter(|id| found.contains(id)).collect())
}

impl HistoryStore for SqlServerStore {
    async fn update_rows(
        &self,
        table: Scope,
        ids: &[Uuid],
        condition: &str,
        assignments: &str,
    ) -> Result<Vec<Uuid>, Fault> {
        let (name, alias) = name_and_alias(table);
        let template = format!(
            "DECLARE @changed TABLE (id UNIQUEIDENTIFIER);
UPDATE {alias} SET {assignments}
OUTPUT inserted.{{{alias}.id}} INTO @changed (id)
  FROM OPENJSON(?1) WITH (id UNIQUEIDENTIFIER '$') s JOIN {name} {alias} WITH (ROWLOCK) ON {alias}.{{{alias}.id}} = s.id
 WHERE {condition};
SELECT c.id FROM @changed c"
        );
        let args = Args::new().text(id_list(ids.iter().copied())?);
        Ok(in_order(ids, self.db.rows(&self.templates.render(&template), args).await?)?)
    }
}

queuebox_sql::impl_message_history!(SqlServerStore {
    async fn newest(
        &self,
        table: Scope,
        states: &[State],
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<(HistoryCursor, HistoryRow)>, Fault> {
        self.newest_rows(table, states, after, limit).await
    }

    async fn expand(&self, rows: &[Expansion]) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        Ok(self.expand_rows(rows).await?)
    }

    async fn discard(&self, table: Scope, ids: &[Uuid]) -> Result<Vec<Uuid>, Fault> {
        let sql = if table == Scope::Outbox { OUTBOX_DISCARD } else { INBOX_DISCARD };
        let args = Args::new().text(id_list(ids.iter().copied())?);
        Ok(in_order(ids, self.db.rows(&self.sql(sql), args).await?)?)
    }
});
