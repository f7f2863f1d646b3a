//! The SQL of the [history](queuebox_sql::history) that only this database has.

mod expand;
mod newest;

use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{
        Scope,
        history::{Expansion, HistoryCursor, HistoryFilter, HistoryRow, Select, Selected},
    },
};
use queuebox_sql::history::{HistoryStore, IndexByTime, column, name_and_alias, select};
use sqlx::mysql::MySqlRow;

use crate::{
    MysqlStore,
    db::{Args, Conn, transaction},
    error::Error,
    row_reader::RowReader,
    values::id_list,
};

const OUTBOX_DEAD: &str =
    "SELECT o.{o.id}, o.{o.parent_id} FROM {outbox_by_id} WHERE o.{o.state} = 'dead'{for_update o}";

const INBOX_DEAD: &str = "SELECT i.{i.id}, NULL FROM {inbox_by_id} WHERE i.{i.state} = 'dead'{for_update i}";

const OUTBOX_DELETE: &str = "DELETE o FROM {outbox_by_id}";

const INBOX_DELETE: &str = "DELETE i FROM {inbox_by_id}";

/// With `onSent: Delete` a parent goes with the last of its children.
const CHILDLESS: &str =
    "SELECT o.{o.id} FROM {outbox_by_id} WHERE o.{o.state} = 'sent' AND {no_open_child}{for_update o}";

impl MysqlStore {
    async fn discard_within(&self, tx: &mut Conn, table: Scope, ids: &[Uuid]) -> Result<Vec<Uuid>, Error> {
        let (find, delete) = match table {
            Scope::Outbox => (OUTBOX_DEAD, OUTBOX_DELETE),
            Scope::Inbox => (INBOX_DEAD, INBOX_DELETE),
        };
        let rows = tx.rows(&self.sql(find), Args::new().bind(id_list(ids.iter().copied())?)).await?;
        let found = first_ids(&rows)?;
        if found.is_empty() {
            return Ok(found);
        }
        tx.write(&self.sql(delete), Args::new().bind(id_list(found.iter().copied())?)).await?;
        if self.config.on_sent_delete {
            let mut parents = Vec::new();
            for row in &rows {
                let mut cells = RowReader::of(row);
                cells.uuid()?;
                parents.extend(cells.optional_uuid()?);
            }
            let parents = first_ids(&tx.rows(&self.sql(CHILDLESS), Args::new().bind(id_list(parents)?)).await?)?;
            tx.write(&self.sql(delete), Args::new().bind(id_list(parents)?)).await?;
        }
        Ok(found)
    }
}

fn first_ids(rows: &[MySqlRow]) -> Result<Vec<Uuid>, Error> {
    rows.iter().map(|row| RowReader::of(row).uuid()).collect()
}

impl HistoryStore for MysqlStore {
    async fn update_rows(
        &self,
        table: Scope,
        ids: &[Uuid],
        condition: &str,
        assignments: &str,
    ) -> Result<Vec<Uuid>, Fault> {
        let (_, alias) = name_and_alias(table);
        let rows = if table == Scope::Outbox { "{outbox_by_id}" } else { "{inbox_by_id}" };
        let find = format!("SELECT {} FROM {rows}\n WHERE {condition}{{for_update {alias}}}", column(table, "id"));
        let change = format!("UPDATE {rows} SET {assignments}");
        let [find, change] = [find, change].map(|template| self.tables.get().render(&template, &[]).into());
        Ok(transaction!(self.db, |tx| async {
            let found = first_ids(&tx.rows(&find, Args::new().bind(id_list(ids.iter().copied())?)).await?)?;
            if !found.is_empty() {
                tx.write(&change, Args::new().bind(id_list(found.iter().copied())?)).await?;
            }
            Ok(found)
        })?)
    }

    async fn select_ids(&self, table: Scope, asked: &Select) -> Result<Selected, Fault> {
        // A caller that waits for locked rows must miss none.
        if table == Scope::Outbox && asked.filter.includes_locked && asked.after.is_none() {
            self.add_hyphens_to_backlog().await?;
        }
        select(self, table, asked).await
    }

    fn index_by_time(&self, table: Scope, filter: &HistoryFilter) -> Option<IndexByTime> {
        let is_range = filter.ids.is_empty() && filter.parent_id.is_none();
        let layout = &self.tables.get().layout;
        match (table, filter.states.as_slice()) {
            (Scope::Outbox, [State::Dead]) if is_range && layout.has_dead_index => {
                Some(IndexByTime { hint: "FORCE INDEX (idx_outbox_dead_created)", column: "o.dead_created_at" })
            }
            (Scope::Inbox, [_]) if is_range && layout.has_indexes => {
                Some(IndexByTime { hint: "FORCE INDEX (idx_inbox_state_created)", column: "i.{i.created_at}" })
            }
            _ => None,
        }
    }
}

queuebox_sql::impl_message_history!(MysqlStore {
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
        Ok(transaction!(self.db, |tx| self.expand_within(tx, rows))?)
    }

    async fn discard(&self, table: Scope, ids: &[Uuid]) -> Result<Vec<Uuid>, Fault> {
        Ok(transaction!(self.db, |tx| self.discard_within(tx, table, ids))?)
    }
});
