//! Compares what two versions of a Relay would do with the same messages.
//!
//! Of a message, a report has only its topic and its id, unless payloads are asked for. Addresses, tenants and errors count as
//! payload, because they may quote it.

mod changes;
mod headers;
mod lines;

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use futures::{StreamExt as _, stream};
use queuebox_api::checked::Relay;
use queuebox_core::{
    Fault, Uuid,
    message::OutboxRow,
    ports::{
        MessageHistory, Scope,
        history::{Direction, ENTRIES_MAX, HistoryEntry, HistoryFilter, HistoryRow},
    },
};
use queuebox_engine::outbox::preview::Preview;
use serde::Serialize;

pub use self::{
    changes::{Change, Kind, Values},
    lines::Lines,
};
use crate::read_ahead::ReadAhead;

/// This many messages are read and compared at the same time.
const CONCURRENCY: usize = 8;

/// One version of a Relay.
pub struct Version {
    /// Its manifests.
    pub relay: Arc<Relay>,
    /// What its workers would do.
    pub preview: Preview,
}

/// The result for all messages.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// How many were compared.
    pub messages: u64,
    /// How many of them would be treated differently.
    pub changed: u64,
    /// How many of them neither version would send.
    pub never_sent: u64,
    /// The same for each topic.
    pub topics: BTreeMap<String, Topic>,
}

/// The result for the messages of one topic.
#[derive(Debug, Default, Serialize)]
pub struct Topic {
    /// How many were compared.
    pub messages: u64,
    /// What would change. A message may count for several changes.
    pub changes: Vec<Counted>,
}

/// The messages of a topic that would change in the same way.
#[derive(Debug, Serialize)]
pub struct Counted {
    /// The change, with the values of the example.
    #[serde(flatten)]
    pub change: Change,
    /// Their number.
    pub messages: u64,
    /// The id of one of them.
    pub example: Uuid,
}

/// The result for one message.
pub struct Verdict {
    id: Uuid,
    topic: String,
    changes: Vec<Change>,
    is_never_sent: bool,
}

impl Report {
    /// Counts a message.
    pub fn add(&mut self, verdict: Verdict) {
        self.messages += 1;
        self.changed += u64::from(!verdict.changes.is_empty());
        self.never_sent += u64::from(verdict.is_never_sent);
        let topic = self.topics.entry(verdict.topic).or_default();
        topic.messages += 1;
        for change in verdict.changes {
            match topic.changes.binary_search_by(|it| it.change.identity().cmp(&change.identity())) {
                Ok(index) => topic.changes[index].messages += 1,
                Err(index) => topic.changes.insert(index, Counted { change, messages: 1, example: verdict.id }),
            }
        }
    }
}

/// Two versions of a Relay.
pub struct Comparison {
    /// The one that runs.
    pub old: Version,
    /// The one that is proposed.
    pub new: Version,
    /// Whether changes have their [`Values`].
    pub shows_payloads: bool,
}

impl Comparison {
    /// Compares one message, which is given as each version reads it.
    ///
    /// # Errors
    /// A table of endpoints cannot be read.
    pub async fn compare(&self, old: OutboxRow, new: OutboxRow) -> Result<Verdict, Fault> {
        let (id, topic) = (old.id, old.topic.clone());
        let (before, after) = (self.old.preview.forecast(old).await?, self.new.preview.forecast(new).await?);
        let is_never_sent = before.iter().chain(&after).all(|forecast| forecast.sent.is_empty());
        Ok(Verdict { id, topic, changes: self.changes(&before, &after), is_never_sent })
    }

    /// Compares the messages among the newest `limit` rows of the outbox. `new` is the same outbox as the new version reads
    /// it, if that differs.
    ///
    /// # Errors
    /// The database failed.
    pub async fn compare_newest(
        &self,
        old: &dyn MessageHistory,
        new: Option<&dyn MessageHistory>,
        limit: u32,
    ) -> Result<Report, Fault> {
        // Neither version would read a larger one.
        let payload_max = self.old.relay.outbox.max_payload_bytes.max(self.new.relay.outbox.max_payload_bytes);
        let compare = |(id, of_old, of_new)| async move {
            // A row may have been deleted since it was listed.
            let Some(message) = entry(old, id, of_old, payload_max).await? else { return Ok(None) };
            let other =
                if let Some(new) = new { entry(new, id, of_new, payload_max).await? } else { Some(message.clone()) };
            let Some(other) = other else { return Ok(None) };
            self.compare(message.into_message(), other.into_message()).await.map(Some)
        };
        let mut report = Report::default();
        for ids in newest_messages(old, limit).await?.chunks(ENTRIES_MAX) {
            let read = |history| ReadAhead::read(history, Scope::Outbox, ids.to_vec(), payload_max);
            let mut of_old = read(old).await;
            let mut of_new = if let Some(new) = new { read(new).await } else { ReadAhead::default() };
            let messages = Vec::from_iter(ids.iter().map(|id| (*id, of_old.take(*id), of_new.take(*id))));
            let mut verdicts = stream::iter(messages).map(compare).buffered(CONCURRENCY);
            while let Some(verdict) = verdicts.next().await {
                verdict?.into_iter().for_each(|verdict| report.add(verdict));
            }
        }
        Ok(report)
    }
}

/// Reads a row, unless it was `read` ahead.
async fn entry(
    history: &dyn MessageHistory,
    id: Uuid,
    read: Option<HistoryEntry>,
    payload_max: u64,
) -> Result<Option<HistoryEntry>, Fault> {
    if read.is_some() { Ok(read) } else { history.entry(Scope::Outbox, id, payload_max).await }
}

/// The id of one row for each message. A copy stands for its original if that is not among the rows.
async fn newest_messages(history: &dyn MessageHistory, limit: u32) -> Result<Vec<Uuid>, Fault> {
    // No index has delivered rows in this order, so each further page would read the whole table again.
    let mut rows = history.page(Scope::Outbox, &HistoryFilter::default(), Direction::NewestFirst, None, limit).await?;
    let mut represented: HashSet<Uuid> = rows.iter().map(|row| row.id).collect();
    rows.retain(|row: &HistoryRow| !row.is_erased() && row.parent_id.is_none_or(|parent| represented.insert(parent)));
    Ok(rows.iter().map(|row| row.id).collect())
}
