//! Follows a received message to the outbox, for `queuebox send`, `queuebox explain` and the console.

use std::collections::HashSet;

use queuebox_core::{
    Fault, Uuid,
    message::{Consumption, State},
    ports::{
        MessageHistory, Scope,
        history::{HistoryEntry, HistoryRow, Search},
    },
};
use serde_json::Value;

use crate::replay::{self, Entry, RequestError};

/// Rows that one search looks at. A store may stop earlier.
const WINDOW: u32 = 10_000;
/// A busy table takes at most this many searches to get back to the time of the webhook.
const SEARCHES_MAX: usize = 20;

/// What the tables have of a webhook.
#[derive(Debug, Default)]
pub struct Found {
    pub rows: Vec<HistoryRow>,
    /// Not all rows were read that may belong to it.
    pub is_cut: bool,
}

/// Whether the row is one of the inbox that has moved on to the outbox.
pub fn is_forwarded(row: &HistoryRow) -> bool {
    row.state == State::Processed && row.consumption == Some(Consumption::Push)
}

/// Searches for the rows that mention an id, from the newest back to the time `since_us`, or else in one window.
///
/// # Errors
/// The database failed.
pub async fn mentions(
    history: &dyn MessageHistory,
    table: Scope,
    id: Uuid,
    search: Search,
    since_us: Option<i64>,
) -> Result<Found, Fault> {
    let mut search = Search { text: id.to_string(), window: WINDOW, ..search };
    let mut rows = Vec::new();
    for _ in 0..SEARCHES_MAX {
        let result = history.search(table, &search).await?;
        rows.extend(result.rows);
        let Some((place, _)) = result.next.filter(|(_, created_at_us)| Some(*created_at_us) >= since_us) else {
            return Ok(Found { rows, is_cut: result.is_unordered && result.next.is_some() });
        };
        if since_us.is_none() || rows.len() >= search.limit as usize {
            break;
        }
        search.after = Some(place);
    }
    Ok(Found { rows, is_cut: true })
}

/// Looks for the outbox rows of a received message, which have its id in a header. Also returns whether none was found
/// because only a part of the table was read.
pub(crate) async fn forwarded(
    history: &dyn MessageHistory,
    received: &HistoryRow,
) -> Result<(Vec<Entry>, bool), RequestError> {
    let mut entries = Vec::new();
    if !is_forwarded(received) {
        return Ok((entries, false));
    }
    // A message that is stuck soon falls behind the newest rows.
    for states in [Vec::new(), vec![State::Pending, State::Processing], vec![State::Dead]] {
        let search = Search { states: states.clone(), limit: 10, ..Search::default() };
        let found = mentions(history, Scope::Outbox, received.id, search, None).await?;
        // The copies have that header too, and may be so many that their original is not among the results.
        let mut originals: Vec<Uuid> = found.rows.iter().map(|it| it.parent_id.unwrap_or(it.id)).collect();
        let mut seen = HashSet::new();
        originals.retain(|id| seen.insert(*id));
        for id in originals {
            let original = replay::outline(history, Scope::Outbox, id).await?;
            entries.extend(
                original.filter(|it| it.entry.row.parent_id.is_none() && inbox_id(&it.entry) == Some(received.id)),
            );
        }
        if !entries.is_empty() || (states.is_empty() && !found.is_cut) {
            return Ok((entries, false));
        }
    }
    Ok((entries, true))
}

/// The inbox row that an outbox row was made of.
pub(crate) fn inbox_id(entry: &HistoryEntry) -> Option<Uuid> {
    let headers: Value = serde_json::from_str(&entry.headers).ok()?;
    Uuid::parse_str(headers.get(queuebox_core::headers::INBOX_ID)?.as_str()?).ok()
}
