//! Counts the messages that [wait for a dead letter](crate::outbox::holds) or for a failing endpoint, in all lanes.
//!
//! Only the routes say which dead letters hold their keys, so no statement can count them. The pending rows are scanned instead,
//! without payloads, and only while there are dead letters, failing endpoints or late messages.
//! A long scan is followed by a long rest.

use std::{collections::HashSet, sync::Arc, time::Duration};

use queuebox_core::{
    Fault, LaneSet, Uuid,
    message::Position,
    ports::{
        Fence, Store,
        endpoints::endpoint_of,
        outbox::{FoundRow, OutboxBacklog, Read, Scan},
    },
    routing::Router,
};
use tokio::time::Instant;

use super::count_pace::COUNT_BOUND;
use crate::{
    budget,
    config::RelayConfig,
    outbox::{holds::Holds, routing::Routes},
};

const PAGE: u32 = 1_000;
/// A count of few rows is used for this many times what it took. One of many rows rests as the [`budget`] says.
const REST: u32 = 20;
const REST_MAX: Duration = Duration::from_secs(60);
/// An endpoint that refuses only some messages has no record. Its retries are looked for once a message is this late.
const LATE_US: i64 = 30_000_000;
/// Keys that users are told.
const NAMED: usize = 3;

/// A key whose messages wait for a dead letter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldKey {
    /// The key.
    pub key: String,
    /// With fan-out, the destination at which it waits.
    pub destination: Option<String>,
    /// What it waits for.
    pub dead_letter: Uuid,
}

/// Expired messages that hold their keys. Later messages expire behind them, so often none is left that waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExpiredHolders {
    /// Their number.
    pub messages: u64,
    /// The id of one of them.
    pub example: Uuid,
}

/// Held messages among the first [`COUNT_BOUND`] pending ones.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HeldKeys {
    /// Messages that wait for a dead letter.
    pub messages: u64,
    /// Their keys. With fan-out a key counts once for each destination.
    pub keys: u64,
    /// The keys of the oldest of them.
    pub first: Vec<HeldKey>,
    /// The expired messages that hold a key, whether or not a message waits for them.
    pub expired: Option<ExpiredHolders>,
    /// Further messages, whose endpoint fails.
    pub for_failing_endpoints: u64,
    /// For how long the oldest of the other messages has been due, in microseconds.
    pub(super) others_due_age_us: i64,
}

pub(super) struct HeldCounter {
    relay: Arc<RelayConfig>,
    routes: Routes,
    store: Arc<dyn Store>,
    last: HeldKeys,
    expired: Option<ExpiredHolders>,
    next: Instant,
}

impl HeldCounter {
    /// `None` if no message can wait for either.
    pub fn new(relay: &Arc<RelayConfig>, store: &Arc<dyn Store>) -> Option<Self> {
        (relay.holds_keys() || relay.has_endpoints()).then(|| Self {
            relay: relay.clone(),
            routes: Routes::new(relay.clone()),
            store: store.clone(),
            last: HeldKeys::default(),
            expired: None,
            next: Instant::now(),
        })
    }

    /// The last count stays while the database fails, or the worker is not registered.
    pub async fn count(&mut self, fence: Option<Fence>, backlog: OutboxBacklog) -> HeldKeys {
        let began = Instant::now();
        let may_hold = backlog.dead > 0 && self.relay.holds_keys();
        let is_late = backlog.oldest_due_age_us > LATE_US && self.relay.has_endpoints();
        if backlog.pending == 0 || !(may_hold || is_late || self.has_failing_endpoints().await) {
            self.last = HeldKeys::default();
        } else if let Some(fence) = fence.filter(|_| began >= self.next)
            && let Ok(held) = self.scan(&fence).await
        {
            let (took, is_large) = (began.elapsed(), backlog.pending > budget::FREE_ROWS);
            (self.last, self.next) =
                (held, began + if is_large { budget::rest_after(took, REST_MAX) } else { took * REST });
        }
        HeldKeys { messages: self.last.messages.min(backlog.pending), expired: self.expired, ..self.last.clone() }
    }

    /// Counts the expired messages that hold a key. The last count stays while the database fails.
    pub async fn count_expired(&mut self, backlog: OutboxBacklog) -> u64 {
        if backlog.dead == 0 || !self.relay.holds_keys() {
            self.expired = None;
        } else if let Ok(mut groups) = self.store.count_expired(COUNT_BOUND).await {
            groups.retain(|it| !self.relay.holding(&it.topic, it.destination.as_deref(), it.is_child).is_empty());
            let messages = groups.iter().map(|it| it.rows).sum();
            self.expired = groups.iter().map(|it| it.example).min().map(|example| ExpiredHolders { messages, example });
        }
        self.expired.map_or(0, |it| it.messages)
    }

    async fn has_failing_endpoints(&self) -> bool {
        let Some(tables) = self.store.endpoints().ok().filter(|_| self.relay.has_endpoints()) else { return false };
        !tables.failing_after("", 1).await.is_ok_and(|records| records.is_empty())
    }

    /// The destinations among these rows that are failing endpoints.
    async fn failing_endpoints(&self, rows: &[FoundRow]) -> Result<HashSet<String>, Fault> {
        let columns = rows.iter().filter_map(|row| row.destination.as_deref());
        let names: HashSet<&str> = columns.filter(|name| endpoint_of(Some(name)).is_some()).collect();
        if names.is_empty() {
            return Ok(HashSet::new());
        }
        let records = self.store.endpoints()?.failing_among(&Vec::from_iter(names)).await?;
        Ok(records.into_iter().map(|record| record.destination).collect())
    }

    async fn scan(&mut self, fence: &Fence) -> Result<HeldKeys, Fault> {
        let lanes = LaneSet::first(self.store.lane_count());
        let mut after = Position { sequence: i64::MIN, id: Uuid::nil() };
        let (mut held, mut dead_letters) = (HeldKeys::default(), HashSet::new());
        let mut retrying_queues = HashSet::new();
        for _ in 0..COUNT_BOUND / u64::from(PAGE) {
            let read = Read { lanes, scan: Some(Scan { lanes, after, limit: PAGE }), ..Read::default() };
            let page = self.store.poll(fence, &[], Some(&read)).await?;
            let keyed = page.scanned.iter().filter(|_| self.relay.holds_keys()).collect();
            let holds = Holds::of(&*self.store, &self.routes, keyed).await?;
            let failing = self.failing_endpoints(&page.scanned).await?;
            for row in &page.scanned {
                let queue = || row.destination.clone().zip(row.key.clone());
                if row.version.attempt > 0
                    && endpoint_of(row.destination.as_deref()).is_some()
                    && self.relay.keeps_order(row.destination.as_deref())
                {
                    retrying_queues.extend(queue());
                }
                // A dead letter counts first, because its key waits for a user even after the endpoint has recovered.
                let Some((dead, key)) = holds.holder_of(row).zip(row.key.as_ref()) else {
                    if row.destination.as_ref().is_some_and(|name| failing.contains(name))
                        || (!retrying_queues.is_empty() && queue().is_some_and(|it| retrying_queues.contains(&it)))
                    {
                        held.for_failing_endpoints += 1;
                    } else {
                        held.others_due_age_us = held.others_due_age_us.max(row.due_in_us.saturating_neg());
                    }
                    continue;
                };
                held.messages += 1;
                if dead_letters.insert(dead.id) && held.first.len() < NAMED {
                    let destination = row.destination.clone().filter(|_| self.routes.fans_out);
                    held.first.push(HeldKey { key: key.clone(), destination, dead_letter: dead.id });
                }
            }
            match page.scanned.last() {
                Some(last) if !page.scan_ended => after = last.position,
                _ => break,
            }
        }
        Ok(HeldKeys { keys: dead_letters.len() as u64, ..held })
    }
}
