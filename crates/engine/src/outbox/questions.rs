//! What the scheduler asks the store now and then, next to a poll. The poll sees everything that was answered before it.

use std::sync::Arc;

use queuebox_core::{
    Fault, LaneSet, Uuid,
    ports::{
        Fence, Store,
        outbox::{DeadOfKey, Polled, Read, Writers},
        waiting::WaitingQuery,
    },
};

use super::holds;

/// Four questions, each followed by its answer. An empty question costs no statement.
#[derive(Default)]
pub struct Questions {
    /// The highest known `sequence`, if the open transactions are wanted.
    pub writers_after: Option<i64>,
    pub writers: Option<Writers>,
    pub held_keys: Vec<Arc<str>>,
    pub dead_letters: Vec<DeadOfKey>,
    pub retries: Vec<Uuid>,
    pub pending_retries: Vec<Uuid>,
    /// A number of the newest pending rows, and the lowest `sequence` among them. It is asked after a scan that has not ended.
    pub newest_rows: Option<usize>,
    pub newest_from: Option<i64>,
}

impl Questions {
    pub async fn answer(&mut self, store: &dyn Store, fence: &Fence) -> Result<(), Fault> {
        if let Some(after) = self.writers_after {
            self.writers = store.writers(after).await?;
        }
        self.dead_letters = holds::dead_letters(store, self.held_keys.iter().map(|key| &**key).collect()).await?;
        if !self.retries.is_empty() {
            let (lanes, rows) = (LaneSet::first(store.lane_count()), self.retries.clone());
            let read = Read { lanes, rows, payload_max: 0, bytes_max: 1 << 30, ..Read::default() };
            self.pending_retries = store.poll(fence, &[], Some(&read)).await?.rows.iter().map(|row| row.id).collect();
        }
        Ok(())
    }

    pub async fn answer_after(&mut self, store: &dyn Store, polled: &Polled) {
        let Some(count) = self.newest_rows.filter(|_| !polled.scan_ended) else { return };
        // Without this answer the worker is only slower to find new rows, so an error must not stop it.
        let rows = store.waiting_rows(WaitingQuery::Newest).await.unwrap_or_default();
        self.newest_from = Some(rows.iter().take(count).filter_map(|it| it.row.sequence).min().unwrap_or(i64::MIN));
    }
}
