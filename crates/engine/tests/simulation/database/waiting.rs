//! The reads that show why messages of the outbox wait.

use std::collections::BTreeSet;

use queuebox_core::{
    message::State,
    ports::{
        history::{Direction, HistoryCursor, HistoryFilter, HistoryRow},
        outbox::KeyQueue,
        waiting::{ROWS_MAX, WaitingQuery, WaitingRow},
    },
};

use super::{Database, Row, is_in_queue};

impl Database {
    pub fn waiting_rows(&self, query: WaitingQuery<'_>) -> Vec<WaitingRow> {
        let (tables, now) = (self.lock(), self.now());
        let pending = tables.rows.values().filter(|row| row.state == State::Pending);
        let rows: Vec<&Row> = match query {
            WaitingQuery::Ids(_, ids) => ids.iter().filter_map(|id| tables.get(*id)).collect(),
            WaitingQuery::Newest => pending.rev().collect(),
            WaitingQuery::Queue { key, destination } => {
                let queue = KeyQueue { key: key.into(), destination: destination.map(Into::into) };
                let claimed = tables.rows.values().filter(|row| row.state == State::Processing);
                claimed.chain(pending).filter(|row| is_in_queue(row, &queue, now)).collect()
            }
            WaitingQuery::Key(_) | WaitingQuery::Aggregate { .. } => unreachable!("tested on real databases"),
        };
        let with_times = |row: &Row| WaitingRow {
            row: history_row(row),
            now_us: now,
            first_due_us: tables.first_due(row.id).unwrap(),
            claimed_at_us: row.token.map(|_| now),
            lease_ends_us: row.lease,
        };
        rows.into_iter().take(ROWS_MAX).map(with_times).collect()
    }

    /// A page of the outbox in the order of `sequence`. Only ids, states and the parent filter it.
    pub fn page(
        &self,
        filter: &HistoryFilter,
        direction: Direction,
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Vec<HistoryRow> {
        let tables = self.lock();
        let mut rows: Vec<&Row> = match (&filter.ids[..], filter.parent_id) {
            ([], None) => tables.rows.values().collect(),
            ([], parent) => tables.rows.values().filter(|row| row.parent_id == parent).collect(),
            (ids, _) => BTreeSet::from_iter(ids).into_iter().filter_map(|id| tables.get(*id)).collect(),
        };
        rows.retain(|row| filter.states.is_empty() || filter.states.contains(&row.state));
        if direction == Direction::HighestSequenceFirst {
            rows.reverse();
            rows.retain(|row| after.is_none_or(|after| (row.sequence, row.id) < (after.created_at, after.id)));
        }
        rows.into_iter().take(limit as usize).map(history_row).collect()
    }
}

fn history_row(row: &Row) -> HistoryRow {
    HistoryRow {
        id: row.id,
        state: row.state,
        topic: Some(row.topic.clone()),
        key: row.key.clone(),
        destination: row.destination.clone(),
        parent_id: row.parent_id,
        sequence: Some(row.sequence),
        max_attempts: row.max_attempts,
        source: None,
        idempotency_key: None,
        event_type: None,
        consumption: None,
        attempt: row.attempt,
        crashes: row.crashes,
        last_error: row.error.clone(),
        created_at_us: row.created_at,
        scheduled_at_us: row.scheduled_at,
        finished_at_us: None,
        cursor: HistoryCursor { created_at: row.created_at, id: row.id },
    }
}
