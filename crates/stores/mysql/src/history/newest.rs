//! The newest rows of a table, for the console. Each state is read along its own part of an index, so nothing is sorted.

use std::cmp::Reverse;

use queuebox_core::{
    Fault,
    message::State,
    ports::{
        MessageHistory as _, Scope,
        history::{Direction, HistoryCursor, HistoryFilter, HistoryRow},
    },
};
use queuebox_sql::{history::row_columns, rows::history_row};

use crate::{MysqlStore, db::Args, error::Error, row_reader::RowReader};

impl MysqlStore {
    pub(super) async fn newest_rows(
        &self,
        table: Scope,
        states: &[State],
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<(HistoryCursor, HistoryRow)>, Fault> {
        let finished = if table == Scope::Outbox { State::Sent } else { State::Processed };
        let (all, mut rows) = ([State::Pending, State::Processing, State::Dead, finished], Vec::new());
        for &state in if states.is_empty() { &all } else { states } {
            let page = if table == Scope::Outbox {
                self.by_sequence(state, after, limit).await?
            } else {
                let filter = HistoryFilter { states: vec![state], ..HistoryFilter::default() };
                self.page(table, &filter, Direction::NewestFirst, after, limit).await?
            };
            rows.extend(page.into_iter().map(|row| (row.place_by_sequence(), row)));
        }
        rows.sort_by_key(|(place, _)| Reverse((place.created_at, place.id)));
        // A row may have changed its state between two statements.
        rows.dedup_by_key(|(place, _)| *place);
        rows.truncate(limit as usize);
        Ok(rows)
    }

    async fn by_sequence(
        &self,
        state: State,
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<HistoryRow>, Error> {
        let index = if self.tables.get().layout.has_indexes { "FORCE INDEX (idx_outbox_pending)" } else { "" };
        let row = row_columns::<Self>(Scope::Outbox, limit);
        let mut sql = format!("SELECT {row} FROM {{outbox}} o {index} WHERE o.{{o.state}} = ?");
        let mut args = Args::new().bind(state.as_str());
        if let Some(HistoryCursor { created_at: sequence, id }) = after {
            sql.push_str(" AND o.{o.sequence} <= ? AND (o.{o.sequence} < ? OR o.{o.id} < ?)");
            args = args.bind(sequence).bind(sequence).uuid(id);
        }
        sql.push_str(" ORDER BY o.{o.sequence} DESC, o.{o.id} DESC LIMIT ?");
        let rows = self.db.rows_once(&self.tables.get().render(&sql, &[]), args.bind(limit)).await?;
        rows.iter().map(|row| history_row(&mut RowReader::of(row))).collect()
    }
}
