//! The forwarder: moves push rows from the inbox into the outbox (contract 4.5, 5.2, 8).
//!
//! ```text
//!             due push rows of my lanes
//!   waiting ──────────────────────────────► topic and headers ──► forward ──► outbox row + `processed`
//!                                              │                    │
//!                             empty_topic,     │                    ├─ lost: another process changed it, nothing written
//!                             bad_topic: dead ◄┘                    └─ refused by the database: tried again alone, in the end dead
//! ```
//!
//! Invariants:
//! - One batch at a time and in order, so at most one message of an aggregate is on its way, across all sources.
//! - The outbox row and the mark of the inbox row are one transaction. Nothing is kept in memory between two batches but what
//!   to leave alone for a while.
//! - A lane that is about to be given away has nothing in flight: see [`Forwarder::lanes_in_use`].
//! - Pull rows are never touched.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use queuebox_core::{
    Fault, LaneSet, Uuid,
    message::{DeadCode, Forward, PushRow},
    ports::{Fence, Inbox, inbox::Forwarded},
    retry::{Backoff, RetrySchedule},
    template::Template,
};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

pub(crate) use self::outages::WaitingWebhook;
pub use self::{direct::DirectForward, outages::Outages};
use self::{
    outbox_row::{Topic, forwarded_headers, topic},
    parked::{PARKED_MAX, Parked},
    refused::RefusedRows,
    returns::Returns,
};
use crate::{
    ids::Ids,
    inbox::{
        attributes::Warnings,
        observer::{InboxEvent, InboxObserver},
    },
    lease::{LeaseState, RolloutState},
    spans::{self, Begin, Span, Step, Tracer},
};

mod direct;
mod outages;
mod outbox_row;
mod parked;
mod refused;
mod returns;

/// What this worker owns of the inbox.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InboxAssignment {
    /// Proof of the worker's registration.
    pub fence: Fence,
    /// Its lanes.
    pub lanes: LaneSet,
    /// The local idea of the end of its lease; nothing begins behind it.
    pub lease_until: Instant,
}

/// How the forwarder works.
#[derive(Debug, Clone)]
pub struct ForwardConfig {
    /// Longest idle wait.
    pub poll_interval: Duration,
    /// It may wait longer while the worker rests.
    pub may_rest: bool,
    /// Rows of one transaction.
    pub batch_size: u32,
    /// So often the database may refuse a row, alone, before it is dead.
    pub max_crashes: i32,
    /// Topic templates of the configured sources, for rows without a stored topic.
    pub topics: HashMap<String, Template>,
}

/// What the forwarder works with.
#[derive(Clone)]
pub struct ForwardParts {
    /// The table.
    pub inbox: Arc<dyn Inbox>,
    /// What we own; `None` = nothing at the moment.
    pub holding: watch::Receiver<Option<InboxAssignment>>,
    /// Push rows were stored by this worker.
    pub stored: Arc<Notify>,
    /// To be told that the outbox has new rows.
    pub forwarded: Arc<Notify>,
    /// Tells when to wait for the late webhooks of other workers.
    pub outages: Outages,
    /// Makes ids.
    pub ids: Arc<Ids>,
    /// Counts.
    pub observer: Arc<dyn InboxObserver>,
    /// Where spans go.
    pub tracer: Tracer,
    /// Ends the forwarder behind the batch under way.
    pub stop: CancellationToken,
}

impl ForwardParts {
    fn span(&self, row: &PushRow, forward: &Forward, began_at_us: Option<i64>) -> Option<Box<dyn Span>> {
        Some(self.tracer.as_ref()?.begin(Begin {
            step: Step::Forward,
            peer: &row.source,
            kind: "",
            parent: row.trace_parent.as_deref(),
            message_id: row.id,
            topic: Some(&forward.topic),
            attempt: 0,
            began_at_us,
        }))
    }
}

/// How the forwarder is, for health and status.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ForwardHealth {
    /// Why the last pass failed; `None` = it did not.
    pub failure: Option<queuebox_core::ErrorText>,
    /// A row that the database refuses to forward, why, and how many more there are.
    pub refused: Option<queuebox_core::ErrorText>,
    /// Sources that are not configured any more, of which rows without a stored topic stay `pending`.
    pub unknown_sources: BTreeSet<String>,
}

/// How long messages gather to share a statement, which costs the database as much as twenty rows.
const GATHER: Duration = Duration::from_millis(8);

/// First wait after activity; doubles up to the poll interval.
const QUICK: Duration = Duration::from_millis(5);

/// Longest wait while the worker rests. Each renewal of its lease ends it too.
const REST: Duration = Duration::from_secs(10);

/// Longest wait while the database fails.
const FAILING_WAIT_MAX: Duration = Duration::from_secs(30);

/// Parked rows are looked at again after this time, unless their retry comes earlier.
const PARKED_FOR: Duration = Duration::from_secs(30);
/// The same for a row that a worker on trial must leave as it is.
const PARKED_ON_TRIAL: Duration = Duration::from_secs(2);

/// Forwards the received messages of one worker. Run it with [`Forwarder::run`].
pub struct Forwarder {
    config: ForwardConfig,
    parts: ForwardParts,
    in_use: watch::Sender<LaneSet>,
    health: watch::Sender<ForwardHealth>,
    warnings: Warnings,
    parked: Parked,
    refused: RefusedRows,
    returns: Returns,
    /// Sources that are not configured, and until when that is known.
    unknown_sources: HashMap<String, Instant>,
    /// The first and the last row that the last pass read.
    last_read: Option<(Uuid, Uuid)>,
    /// It has waited for late webhooks, and does so again only when it has caught up. So a slow database cannot stop it.
    has_waited: bool,
    /// Tells whether the worker has passed its rollout check, and whether it rests.
    lease: watch::Receiver<LeaseState>,
}

/// How a pass went.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// There may be more.
    Moved,
    /// Everything that was due has moved.
    CaughtUp,
    /// Until then, other workers may store webhooks that go before the due rows.
    Merging(Instant),
    /// Nothing was due.
    Idle,
    /// We own nothing, or not any more.
    Nothing,
}

impl Forwarder {
    /// A forwarder that has not begun.
    pub fn new(config: ForwardConfig, parts: ForwardParts) -> Self {
        let (in_use, health) = (watch::Sender::new(LaneSet::EMPTY), watch::Sender::new(ForwardHealth::default()));
        Self {
            config,
            parts,
            in_use,
            health,
            warnings: Warnings::default(),
            parked: Parked::default(),
            refused: RefusedRows::default(),
            returns: Returns::default(),
            unknown_sources: HashMap::new(),
            last_read: None,
            has_waited: false,
            lease: watch::channel(LeaseState::default()).1,
        }
    }

    /// Keeps it from making dead letters until the worker has passed its rollout check, and lets it rest with the worker.
    pub(crate) fn with_lease(self, lease: watch::Receiver<LeaseState>) -> Self {
        Self { lease, ..self }
    }

    /// The lanes of the batch under way, empty between batches. Who wants to give a lane away first takes it out of the
    /// holding, then waits until it is in here no longer: a batch begins only with lanes that are in both.
    pub fn lanes_in_use(&self) -> watch::Receiver<LaneSet> {
        self.in_use.subscribe()
    }

    /// How the forwarder is.
    pub fn health(&self) -> watch::Receiver<ForwardHealth> {
        self.health.subscribe()
    }

    /// Forwards until `stop` is cancelled.
    pub async fn run(mut self) {
        let stop = self.parts.stop.clone();
        let mut idle = Backoff::new(QUICK, self.config.poll_interval);
        let mut failing = Backoff::new(self.config.poll_interval.max(QUICK), FAILING_WAIT_MAX);
        while !stop.is_cancelled() {
            let began = Instant::now();
            let pass = self.pass().await;
            self.in_use.send_replace(LaneSet::EMPTY);
            let refused = self.refused.summary();
            self.health.send_if_modified(|health| {
                let is_new = health.refused != refused;
                health.refused = refused;
                is_new
            });
            self.has_waited &= matches!(pass, Ok(Pass::Moved));
            let wait = match pass {
                Ok(Pass::Merging(until)) => {
                    stop.run_until_cancelled(tokio::time::sleep_until(until)).await;
                    self.has_waited = true;
                    continue;
                }
                Ok(Pass::Moved) => {
                    idle.reset();
                    continue;
                }
                // What is stored meanwhile shares the next transaction.
                Ok(Pass::CaughtUp) => {
                    idle.reset();
                    tokio::time::sleep_until(began + GATHER.min(self.config.poll_interval)).await;
                    continue;
                }
                Ok(Pass::Idle) if self.rests() => REST,
                Ok(Pass::Idle) => self.until_due(idle.pause_without_jitter()).await,
                // Until something changes; the timer is for leases that end unseen.
                Ok(Pass::Nothing) => self.config.poll_interval.max(Duration::from_secs(1)),
                Err(fault) => {
                    self.failed(&fault);
                    self.wait(failing.pause_without_jitter(), &stop, false).await;
                    continue;
                }
            };
            failing.reset();
            self.wait(wait, &stop, true).await;
        }
    }

    /// Other workers end the rest when they store push rows.
    fn rests(&self) -> bool {
        self.config.may_rest && self.lease.borrow().is_resting && self.parked.rows.is_empty()
    }

    fn failed(&self, fault: &Fault) {
        self.parts.observer.observe(&InboxEvent::ForwardFailed { fault });
        if self.warnings.may("pass") {
            tracing::warn!(%fault, "cannot forward inbox messages, retrying");
        }
        self.health.send_if_modified(|health| {
            let failure = Some(fault.text());
            let changed = health.failure != failure;
            health.failure = failure;
            changed
        });
    }

    /// Waits with jitter, shorter when there is work or what we own changes.
    async fn wait(&mut self, wait: Duration, stop: &CancellationToken, wakes: bool) {
        let wait = wait.mul_f64(0.75 + self.parts.ids.jitter() / 4.0);
        let rests = self.rests();
        let holding = &mut self.parts.holding;
        let rest_ends = async {
            self.lease.wait_for(|state| !state.is_resting).await.ok()?;
            // The message that ended the rest has the connection first.
            tokio::time::sleep(self.config.poll_interval / 2).await;
            Some(())
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = tokio::time::sleep(wait) => {}
            () = self.parts.stored.notified(), if wakes => {}
            Some(()) = rest_ends, if wakes && rests => {}
            // Without a sender nothing changes any more.
            Ok(()) = holding.changed() => {}
        }
    }

    /// The wait until the nearest row comes due, but no longer than `wait`. Worth a query only behind a long interval.
    async fn until_due(&self, wait: Duration) -> Duration {
        if wait < Duration::from_millis(500) {
            return wait;
        }
        let lanes = self.parts.holding.borrow().as_ref().map_or(LaneSet::EMPTY, |holding| holding.lanes);
        let due = match self.parts.inbox.next_push_due_in_us(lanes).await {
            // A parked row is due all the time.
            Ok(Some(us)) if us > 0 || self.parked.rows.is_empty() => {
                Duration::from_micros(u64::try_from(us).unwrap_or(0))
            }
            _ => wait,
        };
        let unparked = self.parked.rows.values().min().map_or(wait, |until| until.duration_since(Instant::now()));
        wait.min(due).min(unparked).max(QUICK)
    }

    /// One batch.
    async fn pass(&mut self) -> Result<Pass, Fault> {
        let holding = self.begin();
        // A worker without lanes learns of an outage from its lease.
        if holding.is_some() || self.lease.borrow().failing.is_some() {
            self.parts.outages.begin_read();
        }
        let Some(holding) = holding else { return Ok(Pass::Nothing) };
        self.unpark();
        let inbox = Arc::clone(&self.parts.inbox);
        let parked: Vec<Uuid> = self.parked.rows.keys().copied().collect();
        let rows = match inbox.waiting(&holding.fence, holding.lanes, self.config.batch_size, &parked).await {
            Err(fault) if fault.is_fenced() => return Ok(Pass::Nothing),
            other => other?,
        };
        self.parts.outages.end_read();
        if !self.has_waited
            && rows.iter().any(|row| row.aggregate_id.is_some())
            && let Some(until) = self.parts.outages.merging_until()
        {
            self.healthy();
            return Ok(Pass::Merging(until));
        }
        // A trigger may keep rows pending without an error. Reading them again at once would not help.
        let read = rows.first().zip(rows.last()).map(|(first, last)| (first.id, last.id));
        let is_repeat = std::mem::replace(&mut self.last_read, read) == read;
        self.returns.keep(&rows, &self.parked);
        if rows.is_empty() {
            self.healthy();
            return Ok(Pass::Idle);
        }
        let mut batch = Vec::with_capacity(rows.len());
        let mut moved = false;
        for row in &rows {
            if let Some(until) = self.parked.holds(row) {
                moved |= self.park(row, until);
                continue;
            }
            if let Some(fault) = self.returns.fault(row.id) {
                moved |= self.refused(&holding, row, &fault).await?;
                continue;
            }
            match topic(row, &self.config.topics) {
                Topic::Is(topic) => {
                    let outbox_id = self.parts.ids.next();
                    batch.push((row, Forward { inbox_id: row.id, outbox_id, topic, headers: forwarded_headers(row) }));
                }
                Topic::Unusable(code, reason) => moved |= self.dead_letter(&holding, row, code, &reason).await?,
                Topic::Unknown => {
                    self.tell_unknown(row);
                    moved |= self.park(row, Instant::now() + PARKED_FOR);
                }
            }
        }
        moved |= self.forward(&holding, batch).await?;
        self.healthy();
        Ok(match moved && !is_repeat {
            true if rows.len() < self.config.batch_size as usize => Pass::CaughtUp,
            true => Pass::Moved,
            false => Pass::Idle,
        })
    }

    /// Announces the lanes of the batch, then looks whether they are still ours.
    fn begin(&mut self) -> Option<InboxAssignment> {
        let announced = self.parts.holding.borrow_and_update().as_ref().map_or(LaneSet::EMPTY, |holding| holding.lanes);
        self.in_use.send_replace(announced);
        let mut holding = self.parts.holding.borrow().clone()?;
        holding.lanes = holding.lanes.intersect(announced);
        (!holding.lanes.is_empty() && Instant::now() < holding.lease_until).then_some(holding)
    }

    /// Forwards a batch; true when a row moved. One that the database refuses is halved until the row that it refuses is alone.
    async fn forward(&mut self, holding: &InboxAssignment, batch: Vec<(&PushRow, Forward)>) -> Result<bool, Fault> {
        let inbox = Arc::clone(&self.parts.inbox);
        let mut spans = self.spans(&batch);
        let mut moved = false;
        // Aggregates of which an earlier row of this batch was refused.
        let mut held: HashMap<&str, Instant> = HashMap::new();
        let mut parts = vec![batch];
        while let Some(mut part) = parts.pop() {
            part.retain(|(row, _)| match row.aggregate_id.as_deref().and_then(|aggregate| held.get(aggregate)) {
                Some(until) => {
                    moved |= self.park(row, *until);
                    false
                }
                None => true,
            });
            let (rows, forwards): (Vec<&PushRow>, Vec<Forward>) = part.into_iter().unzip();
            if rows.is_empty() {
                continue;
            }
            match inbox.forward(&holding.fence, &forwards).await {
                Ok(done) => {
                    rows.iter().for_each(|row| self.refused.remove(row.id));
                    rows.iter()
                        .filter(|row| !done.lost.contains(&row.id))
                        .for_each(|row| self.returns.forwarded(row.id));
                    moved |= self.forwarded(&forwards, &done, &mut spans);
                }
                // Nothing was written. What we own is about to change.
                Err(fault) if fault.is_fenced() => {
                    self.parts.observer.observe(&InboxEvent::ClaimsLost { rows: rows.len() });
                    return Ok(moved);
                }
                Err(fault) if !fault.is_of_one_row() => return Err(fault),
                Err(fault) => match rows.as_slice() {
                    [row] => {
                        spans::end(spans.remove(&row.id), Some(&fault.code.name()));
                        moved |= self.refused(holding, row, &fault).await?;
                        let until = self.parked.rows.get(&row.id);
                        held.extend(
                            row.aggregate_id.as_deref().filter(|aggregate| !aggregate.is_empty()).zip(until.copied()),
                        );
                    }
                    _ => {
                        let mut first: Vec<_> = rows.into_iter().zip(forwards).collect();
                        let second = first.split_off(first.len() / 2);
                        parts.extend([second, first]);
                    }
                },
            }
        }
        Ok(moved)
    }

    /// Counts what became of forwards; true when a row moved.
    fn forwarded(&self, batch: &[Forward], done: &Forwarded, spans: &mut HashMap<Uuid, Box<dyn Span>>) -> bool {
        for id in batch.iter().map(|row| row.inbox_id) {
            let lost = done.lost.contains(&id).then_some("another process changed the message");
            spans::end(spans.remove(&id), lost);
        }
        let forwarded = batch.len().saturating_sub(done.lost.len());
        if forwarded > 0 {
            self.parts.observer.observe(&InboxEvent::Forwarded { rows: forwarded });
            self.parts.forwarded.notify_one();
        }
        if !done.lost.is_empty() {
            self.parts.observer.observe(&InboxEvent::ClaimsLost { rows: done.lost.len() });
        }
        forwarded > 0
    }

    /// Begins the spans of a batch; those of one that fails as a whole end with it.
    fn spans(&self, batch: &[(&PushRow, Forward)]) -> HashMap<Uuid, Box<dyn Span>> {
        batch.iter().filter_map(|(row, forward)| Some((row.id, self.parts.span(row, forward, None)?))).collect()
    }

    /// A row that the database refuses, alone: later again, and dead in the end. Until then it keeps its place in its aggregate.
    async fn refused(&mut self, holding: &InboxAssignment, row: &PushRow, fault: &Fault) -> Result<bool, Fault> {
        self.parts.observer.observe(&InboxEvent::ForwardFailed { fault });
        if row.crashes + 1 >= self.config.max_crashes {
            return self.dead_letter(holding, row, DeadCode::Forward, fault.whole()).await;
        }
        self.refused.add(row, fault, Instant::now() + 2 * PARKED_FOR);
        if !self.set_aside(holding, row, None).await? {
            return Ok(true);
        }
        let delay = self.parts.ids.with_rng(|rng| RetrySchedule::default().delay(row.crashes, None, rng));
        if self.warnings.may("refused") {
            tracing::warn!(inbox_id = %row.id, source = row.source, %fault, "the database rejected an outbox row, retrying");
        }
        Ok(self.park(row, Instant::now() + delay.min(PARKED_FOR)))
    }

    async fn dead_letter(
        &mut self,
        holding: &InboxAssignment,
        row: &PushRow,
        code: DeadCode,
        reason: &str,
    ) -> Result<bool, Fault> {
        let is_dead = self.set_aside(holding, row, Some(&code.because(reason))).await?;
        if is_dead {
            self.refused.remove(row.id);
            tracing::warn!(inbox_id = %row.id, source = row.source, code = code.as_str(), "inbox message is a dead letter");
        }
        Ok(is_dead || self.parked.rows.contains_key(&row.id))
    }

    /// Counts a refusal, or marks the row dead; false when it did not. A row of which the database refuses even that is left alone for a
    /// while: it must not stop the others.
    async fn set_aside(
        &mut self,
        holding: &InboxAssignment,
        row: &PushRow,
        error: Option<&str>,
    ) -> Result<bool, Fault> {
        if self.lease.borrow().health.rollout != RolloutState::Admitted {
            self.park(row, Instant::now() + PARKED_ON_TRIAL);
            return Ok(false);
        }
        match self.parts.inbox.set_aside(&holding.fence, row.id, error).await {
            Err(fault) if fault.is_fenced() => Ok(false),
            Err(fault) if fault.is_of_one_row() => {
                if self.warnings.may("skipped") {
                    tracing::warn!(
                        inbox_id = %row.id,
                        source = row.source,
                        %fault,
                        "the database rejects an update of an inbox message; it stays pending and blocks later messages of its aggregate"
                    );
                }
                self.refused.add(row, &fault, Instant::now() + 2 * PARKED_FOR);
                self.park(row, Instant::now() + PARKED_FOR);
                Ok(false)
            }
            other => other,
        }
    }

    /// Leaves a row alone for a while; true when others may be read in its place.
    fn park(&mut self, row: &PushRow, until: Instant) -> bool {
        let parked = self.parked.add(row, until);
        if !parked && self.warnings.may("parked") {
            tracing::error!(rows = PARKED_MAX, "too many inbox messages cannot be forwarded; they may block others");
        }
        parked
    }

    fn tell_unknown(&mut self, row: &PushRow) {
        // Longer than its rows are left alone, so that it is known until they are looked at again.
        self.unknown_sources.insert(row.source.clone(), Instant::now() + 2 * PARKED_FOR);
        self.health.send_if_modified(|health| health.unknown_sources.insert(row.source.clone()));
        if self.warnings.may("unknown source") {
            tracing::warn!(
                source = row.source,
                "inbox messages of an unknown source stay pending and block later messages of their aggregates; \
                 add the source again, or discard its messages"
            );
        }
    }

    fn unpark(&mut self) {
        let now = Instant::now();
        self.parked.expire(now);
        self.unknown_sources.retain(|_, until| *until > now);
        let known = &self.unknown_sources;
        self.health.send_if_modified(|health| {
            let before = health.unknown_sources.len();
            health.unknown_sources.retain(|source| known.contains_key(source));
            health.unknown_sources.len() < before
        });
    }

    fn healthy(&self) {
        self.health.send_if_modified(|health| health.failure.take().is_some());
    }
}
