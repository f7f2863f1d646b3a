//! Finds the messages of a key or of a sender's event id, however old they are. `queuebox explain` and the console share
//! this search.

use std::{cmp::Reverse, time::Duration};

use queuebox_api::checked::Relay;
use queuebox_core::{
    Fault, Uuid,
    ports::{
        MessageHistory, Scope,
        history::{Direction, HistoryFilter, HistoryRow, Search, SearchResult},
    },
};

use super::forwarded;
use crate::replay::RequestError;

/// How long a user waits for the messages of a key. No index has the keys of delivered messages.
pub const KEY_PATIENCE: Duration = Duration::from_secs(10);

/// The messages with exactly the text as their key, aggregate id or idempotency key. In the outbox, the last one finds
/// the rows that were made of the received message.
///
/// They come in the order of their delivery. Their times don't show that order, because the rows of a transaction share the
/// time at which it began.
pub(crate) async fn of_key(
    history: &dyn MessageHistory,
    relay: &Relay,
    table: Scope,
    search: &Search,
) -> Result<SearchResult, RequestError> {
    let all = HistoryFilter { states: search.states.clone(), ..HistoryFilter::default() };
    let mut filters = vec![HistoryFilter { key: Some(search.text.clone()), ..all.clone() }];
    if table == Scope::Inbox {
        filters.push(HistoryFilter { states: all.states, ..with_event_id(relay, &search.text) });
    } else {
        // Copies can outlive the row whose id the application knows.
        let parent = Uuid::parse_str(&search.text).ok();
        filters.extend(parent.map(|parent| HistoryFilter { parent_id: Some(parent), ..all.clone() }));
        let mut ids = Vec::new();
        for received in received_as(history, relay, &search.text).await? {
            for entry in forwarded(history, &received).await? {
                ids.extend(entry.children.iter().map(|child| child.0.id));
                ids.extend(entry.children.is_empty().then_some(entry.entry.row.id));
            }
        }
        filters.extend((!ids.is_empty()).then_some(HistoryFilter { ids, ..all }));
    }
    let mut rows = Vec::<HistoryRow>::new();
    for filter in &filters {
        let mut page = last_in_order(history, table, filter, search).await?;
        page.retain(|row| rows.iter().all(|known| known.id != row.id));
        rows.extend(page);
    }
    // The copies of a message keep the order that the database gives to their ids.
    rows.sort_by_key(|row| Reverse(row.place_by_sequence().created_at));
    Ok(by_sequence(search, rows))
}

/// The messages that the Sources have received with this idempotency key, of which each has at most one.
pub(super) async fn received_as(
    history: &dyn MessageHistory,
    relay: &Relay,
    id: &str,
) -> Result<Vec<HistoryRow>, Fault> {
    if relay.sources.is_empty() {
        return Ok(Vec::new());
    }
    let search = Search { limit: u32::try_from(relay.sources.len()).unwrap_or(u32::MAX - 1), ..Search::default() };
    last_in_order(history, Scope::Inbox, &with_event_id(relay, id), &search).await
}

/// The index of idempotency keys begins with the source.
fn with_event_id(relay: &Relay, id: &str) -> HistoryFilter {
    let sources = relay.sources.iter().map(|source| source.name.clone()).collect();
    HistoryFilter { idempotency_key: Some(id.to_owned()), sources, ..HistoryFilter::default() }
}

/// Reads one row more than the limit, which shows whether there are more.
pub(crate) async fn last_in_order(
    history: &dyn MessageHistory,
    table: Scope,
    filter: &HistoryFilter,
    search: &Search,
) -> Result<Vec<HistoryRow>, Fault> {
    history.page(table, filter, Direction::HighestSequenceFirst, search.after, search.limit + 1).await
}

pub(crate) fn by_sequence(search: &Search, rows: Vec<HistoryRow>) -> SearchResult {
    SearchResult::of(search, rows.into_iter().map(|row| (row.place_by_sequence(), row)).collect(), None)
}
