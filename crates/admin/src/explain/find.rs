//! Finds the rows that an id or a key stands for, in both tables.

use std::{cmp::Reverse, collections::HashSet};

use queuebox_core::{
    Uuid,
    message::State,
    ports::{
        Scope,
        history::{HistoryRow, Search},
        waiting::{ROWS_MAX, WaitingQuery},
    },
};
use tokio::time::timeout;

use super::{
    Diagnosis, Explainer, Reason, forwarded, own_reason,
    search::{KEY_PATIENCE, of_key, received_as},
    table_of,
};
use crate::replay::{self, RequestError};

/// The most messages of a key that are explained.
const EXPLAINED_MAX: usize = 10;

/// What has become of the messages of a key.
#[derive(Debug, Default)]
pub struct KeyReport {
    /// The number of those that wait or are in progress.
    pub waiting: usize,
    /// The number of its dead letters.
    pub dead_letters: usize,
    /// There may be more than were counted.
    pub is_cut: bool,
    /// The search for a finished message has run out of time.
    pub is_unknown: bool,
    /// The first of them for each destination and reason. If there are none, the newest finished one.
    pub messages: Vec<Diagnosis>,
}

impl Explainer<'_> {
    /// Explains the message with this id, then the rows that were made of it: its outbox row, and its copies.
    ///
    /// # Errors
    /// The database failed.
    pub async fn id(&self, id: Uuid) -> Result<Vec<Diagnosis>, RequestError> {
        let received = self.row(Scope::Inbox, id).await?;
        let originals = match &received {
            Some(it) => forwarded(self.history, &it.message.row).await?.iter().map(|it| it.entry.row.id).collect(),
            None => vec![id],
        };
        let mut found = Vec::from_iter(received);
        for original in originals {
            let copies = replay::children(self.history, original).await?;
            for id in std::iter::once(original).chain(copies.iter().map(|copy| copy.id)) {
                found.extend(self.row(Scope::Outbox, id).await?);
            }
        }
        Ok(found)
    }

    /// Explains the messages with this key, aggregate id or idempotency key.
    ///
    /// # Errors
    /// The database failed.
    pub async fn key(&self, key: &str) -> Result<KeyReport, RequestError> {
        let mut rows = self.history.waiting_rows(WaitingQuery::Key(key)).await?;
        for source in &self.relay.sources {
            rows.extend(self.history.waiting_rows(WaitingQuery::Aggregate { source: &source.name, id: key }).await?);
        }
        let dead_letters = rows.iter().filter(|it| it.row.state == State::Dead).count();
        let waiting = rows.len() - dead_letters;
        let mut report = KeyReport { waiting, dead_letters, is_cut: rows.len() >= ROWS_MAX, ..KeyReport::default() };
        if rows.is_empty() {
            return self.without_waiting_key(key).await;
        }
        let mut kinds = HashSet::new();
        rows.retain(|it| kinds.insert((it.row.source.clone(), it.row.destination.clone(), own_reason(it))));
        rows.sort_by_key(|it| it.row.state == State::Dead);
        for row in rows.into_iter().take(EXPLAINED_MAX) {
            let first = self.diagnose(row).await?.first().clone();
            if report.messages.iter().all(|it| it.message.row.id != first.message.row.id) {
                report.messages.push(first);
            }
        }
        Ok(report)
    }

    /// The text may be a sender's id of an event, or a key whose messages are all finished.
    async fn without_waiting_key(&self, key: &str) -> Result<KeyReport, RequestError> {
        let mut report = KeyReport::default();
        for received in received_as(self.history, self.relay, key).await? {
            report.messages.extend(self.id(received.id).await?);
        }
        if report.messages.is_empty() {
            let newest = timeout(KEY_PATIENCE, self.newest_of(key)).await;
            report.is_unknown = newest.is_err();
            if let Some(row) = newest.unwrap_or(Ok(None))? {
                report.messages.extend(self.row(table_of(&row), row.id).await?);
            }
        }
        let count = |reason| report.messages.iter().filter(|it| it.reason == reason).count();
        let dead_letters = count(Reason::DeadLetter);
        let waiting = report.messages.len() - dead_letters - count(Reason::Finished);
        Ok(KeyReport { waiting, dead_letters, ..report })
    }

    async fn newest_of(&self, key: &str) -> Result<Option<HistoryRow>, RequestError> {
        let search = Search { text: key.to_owned(), limit: EXPLAINED_MAX as u32, ..Search::default() };
        let in_table = |table| of_key(self.history, self.relay, table, &search);
        let (outbox, inbox) = tokio::try_join!(in_table(Scope::Outbox), in_table(Scope::Inbox))?;
        // Some databases ignore the case of a key.
        let rows = outbox.rows.into_iter().chain(inbox.rows).filter(|row| row.key.as_deref() == Some(key));
        Ok(rows.filter(|row| !row.is_copied()).min_by_key(|row| Reverse(row.created_at_us)))
    }
}
