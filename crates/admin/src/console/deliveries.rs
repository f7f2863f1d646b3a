//! Finds the received messages whose delivery is not finished, so that lists show their outbox rows instead.
//!
//! The row in the inbox only says that the message was forwarded, and only a header leads back to it.

use std::collections::HashSet;

use queuebox_core::{
    Fault, Uuid,
    headers::RELAY_HEADERS,
    message::State,
    ports::{MessageHistory, Scope, history::Search},
};
use serde_json::json;

use super::filters::WINDOW;
use crate::explain::inbox_id;

/// This many of the newest dead letters are followed back, and as many waiting messages. Each takes a statement.
pub(super) const FOLLOWED_MAX: u32 = 250;

#[derive(Default)]
pub(super) struct Deliveries {
    /// The ids of their rows in each table.
    pub inbox: HashSet<Uuid>,
    pub outbox: HashSet<Uuid>,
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
            for row in result.rows {
                if let Some(received) = history.entry(Scope::Outbox, row.id, 0).await?.as_ref().and_then(inbox_id) {
                    found.inbox.insert(received);
                    found.outbox.insert(row.id);
                }
            }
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
