//! Reads the rows of a request again if it has waited for a lookup, a token or a connection.
//!
//! > No request leaves if its rows were last seen more than [`FRESH_FOR`] ago.
//!
//! A request whose rows are unchanged goes on. If it started over instead, a wait that always takes this long would stop its
//! destination for good.

use std::{fmt, hash::BuildHasher, sync::Arc, time::Duration};

use async_trait::async_trait;
use foldhash::{HashSet, fast::FixedState};
use parking_lot::Mutex;
use queuebox_core::{
    Fault, Lane,
    message::{OutboxRow, Payload, Position, RowVersion},
    ports::{
        Fence, Store,
        destination::Freshness,
        outbox::{FRESH_FOR, Read},
    },
};
use tokio::{
    sync::{Semaphore, watch},
    time::{Instant, timeout},
};

use super::{dispatcher::DispatcherState, scheduler::Loaded};
use crate::config::RelayConfig;

/// Hundreds of requests may end their wait together, and must not take all connections to the database.
const READS_MAX: usize = 2;
/// A request still leaves this long after a message has expired. Under overload each one is about to expire when it starts.
const EXPIRY_GRACE: Duration = Duration::from_secs(1);

/// What the requests under one registration share.
pub(super) struct Rechecks {
    store: Arc<dyn Store>,
    fence: Fence,
    relay: Arc<RelayConfig>,
    state: watch::Receiver<DispatcherState>,
    turns: Semaphore,
}

impl Rechecks {
    pub fn new(
        store: Arc<dyn Store>,
        fence: Fence,
        relay: Arc<RelayConfig>,
        state: watch::Receiver<DispatcherState>,
    ) -> Self {
        Self { store, fence, relay, state, turns: Semaphore::new(READS_MAX) }
    }
}

/// The rows of one request, as they were read.
pub(super) struct Recheck {
    shared: Arc<Rechecks>,
    destination: usize,
    rows: Vec<KnownRow>,
    is_claimed: bool,
    expires_at: Option<Instant>,
    fresh_until: Mutex<Instant>,
}

struct KnownRow {
    position: Position,
    version: RowVersion,
    lane: Lane,
    digest: u64,
}

/// Changes with everything that decides whether, where and how a row is sent.
fn digest(row: &OutboxRow) -> u64 {
    let payload = if let Payload::Loaded(bytes) = &row.payload { Some(bytes) } else { None };
    let address = (&row.topic, &row.key, &row.destination, &row.attributes);
    FixedState::default().hash_one((row.id, row.attempt, row.scheduled_at, address, &row.headers, payload))
}

impl Recheck {
    pub fn new(shared: Arc<Rechecks>, messages: &[Loaded], is_claimed: bool, fresh_until: Instant) -> Self {
        let known = |Loaded { row, .. }: &Loaded| KnownRow {
            position: row.position(),
            version: row.version(),
            lane: row.lane,
            digest: digest(row),
        };
        Self {
            shared,
            destination: messages[0].destination,
            rows: messages.iter().map(known).collect(),
            is_claimed,
            expires_at: messages.iter().filter_map(|message| message.expires_at).min(),
            fresh_until: Mutex::new(fresh_until),
        }
    }

    async fn are_rows_unchanged(&self) -> Result<bool, Fault> {
        let Rechecks { store, fence, relay, .. } = &*self.shared;
        if self.is_claimed {
            // Reads do not show claimed rows. A claim that is repeated shows which of them are still ours.
            let rows: Vec<_> = self.rows.iter().map(|row| (row.position, row.version)).collect();
            return Ok(store.claim(fence, &rows).await?.len() == rows.len());
        }
        let read = Read {
            lanes: self.rows.iter().map(|row| row.lane).collect(),
            rows: self.rows.iter().map(|row| row.position.id).collect(),
            bytes_max: relay.outbox.max_in_flight_bytes,
            payload_max: relay.outbox.max_payload_bytes,
            ..Read::default()
        };
        let digests: HashSet<u64> = store.poll(fence, &[], Some(&read)).await?.rows.iter().map(digest).collect();
        Ok(self.rows.iter().all(|row| digests.contains(&row.digest)))
    }

    fn is_paused(&self) -> bool {
        self.shared.state.borrow().destinations.get(self.destination).is_some_and(|it| it.is_paused)
    }
}

#[async_trait]
impl Freshness for Recheck {
    fn is_fresh(&self) -> bool {
        Instant::now() <= *self.fresh_until.lock()
    }

    async fn refresh(&self) -> bool {
        let Ok(_turn) = timeout(FRESH_FOR, self.shared.turns.acquire()).await else { return false };
        // The dispatcher reports a failure of the database when it reads these rows again.
        let may_leave = self.are_rows_unchanged().await.unwrap_or(false)
            && !self.is_paused()
            && self.expires_at.is_none_or(|at| at.elapsed() <= EXPIRY_GRACE);
        if may_leave {
            *self.fresh_until.lock() = Instant::now() + FRESH_FOR;
        }
        may_leave
    }
}

impl fmt::Debug for Recheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recheck").field("fresh_until", &self.fresh_until).finish_non_exhaustive()
    }
}
