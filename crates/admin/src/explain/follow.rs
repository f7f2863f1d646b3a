//! Follows a received message to the outbox, for `queuebox send`, `queuebox explain` and the console.

use std::collections::{HashMap, HashSet};

use queuebox_core::{
    Fault, Uuid,
    headers::RELAY_HEADERS,
    message::{Consumption, State},
    ports::{
        MessageHistory, Scope,
        history::{Direction, ENTRIES_MAX, HistoryEntry, HistoryFilter, HistoryRow, Search},
    },
};
use queuebox_engine::pages::BATCH;
use serde_json::Value;

use crate::{
    read_ahead::ReadAhead,
    replay::{self, Entry, RequestError},
};

/// Rows that one search looks at. A store may stop earlier.
const WINDOW: u32 = 10_000;
/// A busy table takes at most this many searches to get back to the time of the webhook.
const SEARCHES_MAX: usize = 20;
/// One transaction marks a received message and inserts its outbox row. Their times usually differ by less than the first
/// of these, in microseconds. The second allows for a wait for a lock.
const FORWARD_TIMES_US: [i64; 2] = [1_000_000, 120_000_000];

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

/// Searches for the rows that mention an id, from the newest back to the time `since_us`.
///
/// # Errors
/// The database failed.
pub async fn mentions(
    history: &dyn MessageHistory,
    table: Scope,
    id: Uuid,
    search: Search,
    since_us: i64,
) -> Result<Found, Fault> {
    let mut search = Search { text: id.to_string(), window: WINDOW, ..search };
    let mut rows = Vec::new();
    for _ in 0..SEARCHES_MAX {
        let result = history.search(table, &search).await?;
        rows.extend(result.rows);
        let Some((place, _)) = result.next.filter(|(_, created_at_us)| *created_at_us >= since_us) else {
            return Ok(Found { rows, is_cut: result.is_unordered && result.next.is_some() });
        };
        if rows.len() >= search.limit as usize {
            break;
        }
        search.after = Some(place);
    }
    Ok(Found { rows, is_cut: true })
}

/// Finds the outbox rows of a received message, however old it is. An old one may make the database read the whole table.
pub(crate) async fn forwarded(history: &dyn MessageHistory, received: &HistoryRow) -> Result<Vec<Entry>, RequestError> {
    if !is_forwarded(received) {
        return Ok(Vec::new());
    }
    let search = Search { text: received.id.to_string(), window: WINDOW, limit: 10, ..Search::default() };
    let newest = history.search(Scope::Outbox, &search).await?;
    let mut rows = only_those_of(history, received, newest.rows).await?;
    if rows.is_empty() && newest.next.is_some() {
        rows = created_with(history, received).await?;
    }
    // The copies have that header too, and may be so many that their original is not among the results.
    let (mut entries, mut seen) = (Vec::new(), HashSet::new());
    for row in rows {
        let original = row.parent_id.unwrap_or(row.id);
        if seen.contains(&original) {
            continue;
        }
        if let Some(entry) = replay::outline(history, Scope::Outbox, original).await? {
            seen.insert(original);
            entries.push(entry);
        } else {
            entries.extend(replay::outline(history, Scope::Outbox, row.id).await?);
        }
    }
    Ok(entries)
}

/// Looks for the rows of a received message among those that were created when it was forwarded.
async fn created_with(history: &dyn MessageHistory, received: &HistoryRow) -> Result<Vec<HistoryRow>, Fault> {
    let forwarded_us = received.finished_at_us.unwrap_or(received.created_at_us);
    let around = |us: i64| HistoryFilter {
        created_after_us: Some(forwarded_us - us),
        created_before_us: Some(forwarded_us + us),
        ..HistoryFilter::default()
    };
    let [usual, longest] = FORWARD_TIMES_US.map(around);
    let topics = Vec::from_iter(received.topic.clone());
    for filter in [usual, HistoryFilter { key: received.key.clone(), topics, ..longest }] {
        let mut after = None;
        loop {
            let page = history.page(Scope::Outbox, &filter, Direction::OldestFirst, after, BATCH).await?;
            after = page.last().filter(|_| page.len() == BATCH as usize).map(|row| row.cursor);
            let rows = only_those_of(history, received, page).await?;
            if !rows.is_empty() {
                return Ok(rows);
            }
            if after.is_none() {
                break;
            }
        }
    }
    Ok(Vec::new())
}

async fn only_those_of(
    history: &dyn MessageHistory,
    received: &HistoryRow,
    mut rows: Vec<HistoryRow>,
) -> Result<Vec<HistoryRow>, Fault> {
    let origins = origins(history, &Vec::from_iter(rows.iter().map(|row| row.id))).await?;
    rows.retain(|row| origins.get(&row.id).is_some_and(|origin| origin.id == received.id));
    Ok(rows)
}

/// The received message that an outbox row was made of.
pub(crate) struct Origin {
    pub id: Uuid,
    pub source: String,
}

impl Origin {
    pub fn of(entry: &HistoryEntry) -> Option<Self> {
        let ([id, source, ..], headers) = (RELAY_HEADERS, serde_json::from_str::<Value>(&entry.headers).ok()?);
        let id = Uuid::parse_str(headers[id].as_str()?).ok()?;
        Some(Self { id, source: headers[source].as_str().unwrap_or_default().to_owned() })
    }
}

/// Reads the origins of those of these outbox rows that have one.
pub(crate) async fn origins(history: &dyn MessageHistory, ids: &[Uuid]) -> Result<HashMap<Uuid, Origin>, Fault> {
    let mut origins = HashMap::new();
    for some in ids.chunks(ENTRIES_MAX) {
        let mut ahead = ReadAhead::read(history, Scope::Outbox, some.iter().copied(), 0).await;
        for &id in some {
            let entry = match ahead.take(id) {
                None => history.entry(Scope::Outbox, id, 0).await?,
                small => small,
            };
            origins.extend(entry.as_ref().and_then(Origin::of).map(|origin| (id, origin)));
        }
    }
    Ok(origins)
}
