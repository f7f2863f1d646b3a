//! Follows a test webhook through inbox and outbox. Its response is not enough: a dead letter is confirmed too.

use std::time::Duration;

use anyhow::Context as _;
use queuebox_admin::explain::follow::{Found, is_forwarded, mentions};
use queuebox_catalog::open_store_to_read;
use queuebox_core::{
    Uuid,
    ending::Ending,
    message::{Consumption, State},
    ports::{
        MessageHistory, Scope,
        history::{HistoryRow, Search},
    },
    redact::redact,
};
use tokio::time::{Instant, sleep, timeout};

use crate::manifests::Loaded;

/// The time to wait for the first attempt at each destination.
const PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(100);
/// The database may be out of reach from where the command runs.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(20);
/// A row may seem this much older than its webhook, because databases round their times.
const CLOCK_MARGIN: Duration = Duration::from_secs(2);
/// A batch or a fan-out may have more messages than anybody wants to read.
const ROWS_MAX: u32 = 100;

/// How the inbox rows of a webhook are found.
#[derive(Debug, Clone, Copy)]
pub enum Mark {
    Id(Uuid),
    /// The response has no id, but the stored headers have this value.
    CorrelationId(Uuid),
}

/// The inbox rows of the webhook, each followed by its deliveries. Waits a moment for those that were not tried yet.
///
/// # Errors
/// The database failed.
pub async fn rows(loaded: &Loaded, mark: Mark, sent_at: Instant) -> anyhow::Result<Found> {
    let follow = async {
        loaded.needs_database()?;
        let store = open_store_to_read(&loaded.relay, &loaded.secrets).await?;
        store.check().await?;
        let since_us = store.now_us().await? - i64::try_from((sent_at.elapsed() + CLOCK_MARGIN).as_micros())?;
        let deadline = Instant::now() + PATIENCE;
        loop {
            let found = read(store.as_ref(), mark, since_us).await?;
            if !found.rows.iter().any(is_untried) || Instant::now() >= deadline {
                store.close().await;
                return Ok(found);
            }
            sleep(PAUSE).await;
        }
    };
    timeout(DATABASE_TIMEOUT, follow).await.context("no response in time")?
}

async fn read(history: &dyn MessageHistory, mark: Mark, since_us: i64) -> anyhow::Result<Found> {
    let search = |table: Scope, id: Uuid| {
        mentions(history, table, id, Search { limit: ROWS_MAX, ..Search::default() }, since_us)
    };
    let received = match mark {
        Mark::Id(id) => {
            let entry = history.entry(Scope::Inbox, id, 0).await?;
            Found { rows: Vec::from_iter(entry.map(|entry| entry.row)), is_cut: false }
        }
        Mark::CorrelationId(id) => search(Scope::Inbox, id).await?,
    };
    let mut found = Found { rows: Vec::new(), is_cut: received.is_cut };
    // A search lists the newest row first.
    for row in received.rows.into_iter().rev() {
        // The outbox row and its copies have the id in a header.
        let forwarded = if is_forwarded(&row) { search(Scope::Outbox, row.id).await? } else { Found::default() };
        found.rows.push(row);
        found.rows.extend(forwarded.rows.into_iter().filter(|row| !row.is_copied()));
        found.is_cut |= forwarded.is_cut;
    }
    Ok(found)
}

/// Whether a worker has yet to act on the row.
fn is_untried(row: &HistoryRow) -> bool {
    row.ending().is_none() && row.last_error.is_none() && row.consumption != Some(Consumption::Pull)
}

/// What has become of a row of either table.
pub fn sentence(row: &HistoryRow) -> String {
    let error = redact(row.last_error.as_deref().unwrap_or_default());
    if row.source.is_some() {
        let rest = match (row.state, row.consumption) {
            (State::Dead, _) => format!(", as a dead letter: {error}"),
            (State::Processed, _) => ".".to_owned(),
            (_, Some(Consumption::Pull)) => ". It waits for your handler.".to_owned(),
            _ => ". It waits to be forwarded.".to_owned(),
        };
        return format!("Stored as message {}{rest}", row.id);
    }
    let topic = row.topic.as_deref().unwrap_or_default();
    let to = row.destination.as_ref().map(|destination| format!(" to {destination}")).unwrap_or_default();
    match row.ending() {
        Some(Ending::Delivered) => format!("Delivered {topic}{to}."),
        Some(Ending::Dropped) => format!("A route has dropped {topic}."),
        Some(Ending::NoSubscriber) => format!("No endpoint subscribes to {topic}."),
        Some(Ending::Dead(_)) => format!("{topic}{to} is a dead letter: {error}"),
        Some(other) => format!("{topic}{to} was {}.", other.as_str()),
        None if row.last_error.is_some() => format!("{topic}{to} has failed, and will be retried: {error}"),
        None => format!("{topic}{to} still waits. {} says why.", crate::advice::in_text("`queuebox explain`")),
    }
}
