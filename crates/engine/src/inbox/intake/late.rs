//! Stores webhooks late: after their senders have got an error, because the inbox did not take them in time.
//!
//! Many senders never repeat. So the rows wait in memory, and one task for each source stores them when it can.
//!
//! ```text
//!   request ──not stored in time──► waiting ──fails in an inbox that works──► suspect ──ten minutes──► given up
//!      │                               └────────────────► stored ◄───────────────┘
//!      └──no memory left──► given up
//! ```
//!
//! Invariants:
//! - Waiting webhooks are stored in the order in which they began to wait. A new one does not pass those of its aggregate.
//! - A stored row is dated back to its arrival, which merges it with the late webhooks of other workers.
//! - A webhook waits once, and is given up once, however often its sender repeats it.
//! - A suspect holds up no other webhook.
//! - A webhook that is dropped without being stored is counted as given up, whatever has dropped it.

mod task;

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use queuebox_core::ports::Admission;
use tokio::{
    sync::{OwnedSemaphorePermit, mpsc, watch},
    time::{Instant, timeout_at},
};
use tokio_util::sync::CancellationToken;

use super::{
    Mode,
    admissions::weight,
    candidate::{Candidate, Identity},
    webhook::Receipt,
    writer::{Patience, Writer},
};
use crate::{
    inbox::{
        forward::WaitingWebhook,
        observer::{Arrival, InboxEvent},
    },
    transform::iso_8601,
};

/// The memory that a waiting row takes in addition to its [`weight`].
const ROW_OVERHEAD: usize = 1024;
/// A webhook that is stored within this time has not waited for the end of an outage.
const PROMPT_US: i64 = 100_000;
/// The number of webhooks of which a source remembers that it had no memory for them.
const GIVEN_UP_MAX: usize = 10_000;

/// The late webhooks of one source. Dropping it gives up those that are left.
pub(super) struct LateWebhooks {
    writer: Arc<Writer>,
    /// Leads to the task, which starts with the first late webhook.
    queue: OnceLock<mpsc::UnboundedSender<Job>>,
    index: watch::Sender<Index>,
    dropped: CancellationToken,
}

/// What requests and a stop need to know of the webhooks that the task has.
#[derive(Default)]
struct Index {
    /// The time at which each webhook was received, by its number.
    received_at_us: BTreeMap<u64, i64>,
    last_number: u64,
    /// Every webhook up to this number is stored, given up, or a suspect.
    settled_up_to: u64,
    /// The number of the last waiting webhook of each aggregate.
    aggregates: HashMap<String, u64>,
    /// The number of each webhook.
    numbers: HashMap<Identity, u64>,
    /// Those that have found no memory since the inbox last took a webhook in time.
    given_up: HashSet<Identity>,
}

impl Index {
    /// The times at which the first and the last webhook were received.
    fn period(&self) -> Option<(String, String)> {
        let times = || self.received_at_us.values().copied();
        Some((iso_8601(times().min()?), iso_8601(times().max()?)))
    }

    /// Drops a webhook, which counts it as given up, unless it has been counted so before.
    fn give_up(&mut self, webhook: Webhook) {
        if self.given_up.len() >= GIVEN_UP_MAX {
            self.given_up.clear();
        }
        if !self.given_up.insert(webhook.identity) {
            webhook.count_as_repeat();
        }
    }

    fn report(&self, writer: &Writer) {
        writer.count(&InboxEvent::WebhooksWaiting { source: &writer.config.name, count: self.received_at_us.len() });
    }
}

/// The rows of one webhook. Those that are still open when it is dropped are counted as given up.
struct Webhook {
    writer: Arc<Writer>,
    candidates: Vec<Candidate>,
    identity: Identity,
    received_at_us: i64,
}

/// The idempotency key of a stored row, and the time at which its arrival has made it due.
type DueAt = (String, i64);

enum Job {
    Store(Late),
    /// For rows that have waited, but were stored before their response was due.
    Backdate(Vec<DueAt>),
}

struct Late {
    webhook: Webhook,
    number: u64,
    failures: u32,
    /// When a suspect is tried next.
    due: Instant,
    /// `None` for a suspect, which is no sign of an outage.
    sign_of_outage: Option<WaitingWebhook>,
    _memory: OwnedSemaphorePermit,
}

impl LateWebhooks {
    pub(super) fn new(writer: Arc<Writer>) -> Self {
        if !writer.config.kind.is_broker() {
            writer.parts.outages.add_http_source();
        }
        Self { writer, queue: OnceLock::new(), index: watch::Sender::default(), dropped: CancellationToken::new() }
    }

    /// Tries to store the rows of a webhook until its response is due, and returns their outcomes. What has failed by
    /// then is stored late.
    pub(super) async fn store(&self, candidates: Vec<Candidate>, receipt: Receipt) -> Vec<Admission> {
        let identity = Identity::of(&candidates);
        let mut webhook = Webhook { writer: self.writer.clone(), candidates, identity, received_at_us: receipt.at_us };
        let predecessor = {
            let index = self.index.borrow();
            let of_aggregates = webhook.aggregates().filter_map(|aggregate| index.aggregates.get(aggregate));
            // Without a key, each try that the database completes after all would be a further message.
            let has_no_key = webhook.candidates.iter().any(|candidate| candidate.content.is_some());
            of_aggregates.chain(index.numbers.get(&identity).filter(|_| has_no_key)).copied().max()
        };
        let has_turn = match predecessor {
            Some(number) => timeout_at(receipt.deadline, self.settled(number)).await.is_ok(),
            None => true,
        };
        if has_turn {
            let patience = Patience { retry_until: receipt.deadline, wait_until: Some(receipt.deadline) };
            self.writer.store_together(&mut Vec::from_iter(&mut webhook.candidates), patience).await;
        }
        let admissions = webhook.candidates.iter().map(Candidate::admission).collect();
        let parts = &self.writer.parts;
        if parts.ids.now_us() - receipt.at_us > PROMPT_US && parts.outages.merging_until().is_some() {
            let _ = self.queue().send(Job::Backdate(webhook.stored().collect()));
        }
        // A replay that fails leaves its dead letter in the table.
        webhook.candidates.retain(|candidate| candidate.is_open() && self.writer.mode == Mode::Receiving);
        if !webhook.candidates.is_empty() {
            self.enqueue(webhook);
        } else if !self.index.borrow().given_up.is_empty() {
            self.index.send_modify(|index| index.given_up.clear());
        }
        admissions
    }

    /// Resolves when only suspects are left.
    pub(super) async fn drained(&self) {
        // A supervisor may kill the worker before it can report a loss.
        if let Some((from, to)) = self.index.borrow().period() {
            tracing::warn!(
                source = self.writer.config.name,
                from,
                to,
                "the stop waits for webhooks that are not stored yet"
            );
        }
        let last_number = self.index.borrow().last_number;
        self.settled(last_number).await;
    }

    async fn settled(&self, number: u64) {
        // This cannot fail, because `self` has a sender.
        let _ = self.index.subscribe().wait_for(|index| index.settled_up_to >= number).await;
    }

    fn queue(&self) -> &mpsc::UnboundedSender<Job> {
        self.queue.get_or_init(|| {
            let (queue, arrivals) = mpsc::unbounded_channel();
            let task = task::Task::new(self.writer.clone(), self.index.clone());
            let running = self.dropped.clone().run_until_cancelled_owned(task.run(arrivals));
            let dropped = self.dropped.clone();
            queuebox_supervisor::spawn("late webhooks", move || dropped.is_cancelled(), async {
                running.await.unwrap_or_default()
            });
            queue
        })
    }

    fn enqueue(&self, mut webhook: Webhook) {
        let bytes = webhook.candidates.iter().map(|candidate| weight(&candidate.row) + ROW_OVERHEAD).sum();
        for candidate in &mut webhook.candidates {
            // A small body shares the far larger buffer of its connection.
            candidate.row.payload = Bytes::copy_from_slice(&candidate.row.payload);
        }
        let queue = self.queue();
        self.index.send_if_modified(|index| {
            if index.numbers.contains_key(&webhook.identity) {
                webhook.count_as_repeat();
                return false;
            }
            let Some(memory) = self.writer.parts.admissions.reserve_for_late(bytes) else {
                index.give_up(webhook);
                return false;
            };
            if index.received_at_us.is_empty() {
                let since = iso_8601(webhook.received_at_us);
                tracing::warn!(
                    source = self.writer.config.name,
                    since,
                    "webhooks wait in memory until the inbox takes them"
                );
            }
            index.last_number += 1;
            let number = index.last_number;
            index.received_at_us.insert(number, webhook.received_at_us);
            index.numbers.insert(webhook.identity, number);
            index.aggregates.extend(webhook.aggregates().map(|aggregate| (aggregate.to_owned(), number)));
            index.report(&self.writer);
            let sign_of_outage = Some(self.writer.parts.outages.add_webhook());
            // Sent under the lock, so that the queue has the order of the numbers.
            let late = Late { webhook, number, failures: 0, due: Instant::now(), sign_of_outage, _memory: memory };
            let _ = queue.send(Job::Store(late));
            // A new webhook ends no wait.
            false
        });
    }
}

impl Drop for LateWebhooks {
    /// The counters end with the worker, so the log must name the period.
    fn drop(&mut self) {
        self.dropped.cancel();
        let index = self.index.borrow();
        if let Some((from, to)) = index.period() {
            tracing::error!(
                source = self.writer.config.name,
                count = index.received_at_us.len(),
                from,
                to,
                "stopping with webhooks that were not stored; let the sender redeliver this period"
            );
        }
    }
}

impl Webhook {
    fn count_as_repeat(mut self) {
        for candidate in std::mem::take(&mut self.candidates) {
            self.writer.repeat(&candidate);
        }
    }

    /// Several rows need a transaction of their own. A refused webhook needs a lookup first, and hundreds of those could
    /// use up the time of a try.
    fn can_share_a_try(&self) -> bool {
        matches!(&self.candidates[..], [only] if only.event_key().is_none())
    }

    fn stored(&self) -> impl Iterator<Item = DueAt> {
        let stored = self.candidates.iter().filter(|it| !it.is_open() && !it.is_refused() && it.row.dead.is_none());
        stored.map(|it| (it.row.idempotency_key.clone(), self.received_at_us.saturating_add(it.row.delay_us)))
    }

    fn aggregates(&self) -> impl Iterator<Item = &str> {
        let pending = self.candidates.iter().filter(|candidate| candidate.row.dead.is_none());
        pending.filter_map(|candidate| candidate.row.aggregate_id.as_deref())
    }
}

impl Drop for Webhook {
    fn drop(&mut self) {
        let source = self.writer.config.name.as_str();
        // A sender that still waited was told of a refusal, and such rows were removed then.
        for _ in self.candidates.iter().filter(|candidate| candidate.is_open() || candidate.is_refused()) {
            if self.writer.warnings.may("given up") {
                let received_at = iso_8601(self.received_at_us);
                tracing::error!(source, received_at, "gave up storing a webhook; let the sender redeliver it");
            }
            self.writer.count(&InboxEvent::GivenUp { source, received_at_us: self.received_at_us });
            self.writer.arrived(Arrival::GivenUp);
        }
    }
}
