//! Reads the content of many small messages in one statement, for commands that would run one for each.

use std::collections::HashMap;

use queuebox_core::{
    Uuid,
    ports::{
        MessageHistory, Scope,
        history::{ENTRIES_MAX, HistoryEntry, SMALL_ENTRY},
    },
};

/// The rows that were asked for. One without an entry must be read alone.
#[derive(Default)]
pub(crate) struct ReadAhead(HashMap<Uuid, Option<HistoryEntry>>);

impl ReadAhead {
    /// Reads the first [`ENTRIES_MAX`] of `ids`. It keeps those whose entry is the same as one read with `payload_max`.
    pub async fn read(
        history: &dyn MessageHistory,
        table: Scope,
        ids: impl IntoIterator<Item = Uuid>,
        payload_max: u64,
    ) -> Self {
        let ids = Vec::from_iter(ids.into_iter().take(ENTRIES_MAX));
        // One row may fail the statement. Its own read then reports that, after the rows before it.
        let entries = history.small_entries(table, &ids, payload_max.min(SMALL_ENTRY)).await.unwrap_or_default();
        let whole = entries.into_iter().filter(|entry| payload_max <= SMALL_ENTRY || entry.omitted.is_nothing());
        Self(ids.into_iter().map(|id| (id, None)).chain(whole.map(|entry| (entry.row.id, Some(entry)))).collect())
    }

    pub fn was_asked_for(&self, id: Uuid) -> bool {
        self.0.contains_key(&id)
    }

    pub fn take(&mut self, id: Uuid) -> Option<HistoryEntry> {
        self.0.remove(&id)?
    }
}
