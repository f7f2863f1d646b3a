//! The newest rows of a table, for the console. In the outbox only dead letters have an index by time, so the others are
//! read by their `sequence`.

use queuebox_core::{
    Fault,
    message::State,
    ports::{
        MessageHistory as _, Scope,
        history::{Direction, HistoryCursor, HistoryFilter, HistoryRow},
    },
};

use crate::SqlServerStore;

impl SqlServerStore {
    pub(super) async fn newest_rows(
        &self,
        table: Scope,
        states: &[State],
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<(HistoryCursor, HistoryRow)>, Fault> {
        let of_states = HistoryFilter { states: states.to_vec(), ..HistoryFilter::default() };
        if table == Scope::Inbox || states == [State::Dead] {
            let rows = self.page(table, &of_states, Direction::NewestFirst, after, limit).await?;
            return Ok(rows.into_iter().map(|row| (row.cursor, row)).collect());
        }
        let rows = self.page(table, &of_states, Direction::HighestSequenceFirst, after, limit).await?;
        Ok(rows.into_iter().map(|row| (row.place_by_sequence(), row)).collect())
    }
}
