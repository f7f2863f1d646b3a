//! Connects received messages with their rows in the outbox, so that lists show the state of their delivery.
//!
//! The row in the inbox only says that the message was forwarded, and only headers lead back to it.

use std::collections::HashSet;

use queuebox_core::{
    Fault, Uuid,
    headers::RELAY_HEADERS,
    message::State,
    ports::{
        MessageHistory, Scope,
        history::{HistoryCursor, HistoryRow, Search},
    },
};
use serde_json::json;

use super::filters::WINDOW;
use crate::explain::follow::origins;

/// This many of the newest dead letters are followed back, and as many waiting messages.
pub(super) const FOLLOWED_MAX: u32 = 1_000;

/// The received messages whose delivery is not finished.
#[derive(Default)]
pub(super) struct Deliveries {
    /// The ids of their rows in the inbox.
    pub inbox: HashSet<Uuid>,
    /// There may be more.
    pub is_cut: bool,
}

impl Deliveries {
    /// Reads those of one Source, or of all.
    pub async fn read(history: &dyn MessageHistory, source: Option<&str>) -> Result<Self, Fault> {
        let mut found = Self::default();
        for states in [vec![State::Dead], vec![State::Pending, State::Processing]] {
            let search = Search { states, window: WINDOW, limit: FOLLOWED_MAX, ..forwarded_from(source) };
            let result = history.search(Scope::Outbox, &search).await?;
            found.is_cut |= result.next.is_some();
            let ids = Vec::from_iter(result.rows.iter().map(|row| row.id));
            found.inbox.extend(origins(history, &ids).await?.into_values().map(|origin| origin.id));
        }
        Ok(found)
    }
}

/// Searches the outbox for the messages of one Source, or of all.
pub(super) fn forwarded_from(source: Option<&str>) -> Search {
    let [_, header, ..] = RELAY_HEADERS;
    let text = format!("{}:{}", json!(header), source.map(|name| json!(name).to_string()).unwrap_or_default());
    Search { text, ..Search::default() }
}

/// Keeps the rows of the outbox that were forwarded from this Source.
pub(super) async fn keep_those_from(
    history: &dyn MessageHistory,
    source: &str,
    rows: &mut Vec<(HistoryCursor, HistoryRow)>,
) -> Result<(), Fault> {
    let origins = origins(history, &Vec::from_iter(rows.iter().map(|(_, row)| row.id))).await?;
    rows.retain(|(_, row)| origins.get(&row.id).is_some_and(|origin| origin.source == source));
    Ok(())
}
