//! What health, status and the watchers see of a running worker.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use queuebox_core::{
    LaneSet,
    ports::{blocker::Blocker, destination::Unrouted, schema::Hazard},
};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout},
};

use super::{
    context::Context,
    maintenance::Backlog,
    source_watch::{SourceStall, SourceStalls},
    surveyed::{OutboxStall, Surveyed, startable::Startable},
};
use crate::{
    inbox::{
        forward,
        intake::{StoreProblem, Storing},
        rejected_webhooks::RejectedWebhooks,
        source_activity::{SourceActivities, SourceActivity},
    },
    late::LateMessages,
    lease::LeaseState,
    metrics::Metrics,
    outbox::dispatcher::DispatcherState,
    retention::CleanupProblem,
    source_events::Rejections,
};

/// What users see of a worker.
#[derive(Debug, Clone, Default)]
pub struct WorkerState {
    /// Registration and lanes.
    pub lease: LeaseState,
    /// Destinations.
    pub dispatcher: DispatcherState,
    /// Why received messages are not stored.
    pub storing: Option<StoreProblem>,
    /// The forward, when it is on.
    pub forward: Option<forward::ForwardHealth>,
    /// The last count of the backlog.
    pub backlog: Backlog,
    /// The messages of its lanes that more workers would deliver sooner.
    pub startable: Startable,
    /// Why the last cleanup of a table was given up, or has skipped rows.
    pub retention_failures: Vec<CleanupProblem>,
    /// What hides messages or breaks their order.
    pub hazards: Vec<Hazard>,
    /// How the database keeps the worker waiting.
    pub waits: DatabaseWaits,
    /// The state of a migration that runs next to the worker. The program that runs it fills this in.
    pub migration: Option<String>,
    /// The late messages of all workers. Those of this one come first.
    pub late: Vec<LateMessages>,
    /// Messages of the outbox that could start, and don't.
    pub outbox_stall: Option<OutboxStall>,
    /// Since when the oldest message of the inbox could be forwarded, and is not.
    pub forward_stall: Option<Instant>,
    /// Sources that store nothing of their backlog, by name.
    pub source_stalls: BTreeMap<String, SourceStall>,
    /// Webhooks that any worker has rejected recently.
    pub rejections: Vec<Rejections>,
    /// What each Source has received in this worker, by name.
    pub sources: BTreeMap<String, SourceActivity>,
    /// Messages that have reached no queue, by the name of their Destination.
    pub unrouted: BTreeMap<String, Unrouted>,
}

/// How the database keeps the worker waiting.
#[derive(Debug, Clone, Default)]
pub struct DatabaseWaits {
    /// What its statements wait for.
    pub blocker: Option<Blocker>,
    /// When the backlog was last counted, if that is too long ago.
    pub uncounted_since: Option<Instant>,
}

/// A look at a running worker that may be kept while the worker itself is stopped.
#[derive(Clone)]
pub struct WorkerView {
    pub(super) context: Context,
    pub(super) storing: Storing,
    pub(super) forward: Option<watch::Receiver<forward::ForwardHealth>>,
    pub(super) count_now: Arc<Notify>,
    pub(super) retention: Vec<watch::Receiver<Option<CleanupProblem>>>,
    pub(super) look_now: Arc<Notify>,
    pub(super) findings: Findings,
}

/// What the watchers of a worker have found.
#[derive(Clone)]
pub(super) struct Findings {
    pub surveyed: watch::Sender<Surveyed>,
    pub hazards: watch::Sender<Vec<Hazard>>,
    pub waits: watch::Sender<DatabaseWaits>,
    pub forward_stall: watch::Sender<Option<Instant>>,
    pub source_stalls: SourceStalls,
    pub rejected: RejectedWebhooks,
    pub sources: SourceActivities,
}

impl Findings {
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            surveyed: Default::default(),
            hazards: Default::default(),
            waits: Default::default(),
            forward_stall: Default::default(),
            source_stalls: Default::default(),
            sources: metrics.sources.clone(),
            rejected: RejectedWebhooks::new(metrics.webhooks_rejected.clone()),
        }
    }
}

impl WorkerView {
    /// Live workers of the Relay, this one included.
    pub fn workers(&self) -> usize {
        self.context.lease.borrow().workers.max(1)
    }

    /// Counts the backlog again, and looks at its rows. Returns when that is done, or after `within`.
    pub async fn count_backlog(&self, within: Duration) {
        let asked_at = Instant::now();
        self.count_now.notify_one();
        let mut backlog = self.context.backlog.clone();
        let _ = timeout(within, async {
            backlog.wait_for(|backlog| backlog.counted_at.is_some_and(|at| at >= asked_at)).await.ok()?;
            let mut surveyed = self.findings.surveyed.subscribe();
            self.look_now.notify_one();
            surveyed.changed().await.ok()
        })
        .await;
    }

    /// A snapshot for health and status.
    pub fn state(&self) -> WorkerState {
        let lease = self.context.lease.borrow().clone();
        let dispatcher = self.context.dispatcher.borrow().clone();
        let surveyed = self.findings.surveyed.borrow().clone();
        let late = surveyed.late.iter().map(|it| it.with_obstacle(&self.context.relay, &dispatcher));
        let destinations = self.context.relay.destinations.iter();
        let rejections = self.findings.rejected.recent().into_iter();
        WorkerState {
            unrouted: destinations.filter_map(|(name, it)| Some((name.to_string(), it.port.unrouted()?))).collect(),
            startable: surveyed.startable.of_lanes(LaneSet::from_bits(lease.outbox_lanes)),
            late: late.chain(lease.health.late_elsewhere.iter().cloned()).collect(),
            rejections: Rejections::sum(rejections.chain(lease.health.rejections_elsewhere.iter().cloned())),
            lease,
            dispatcher,
            storing: self.storing.problem(),
            forward: self.forward.as_ref().map(|forward| forward.borrow().clone()),
            backlog: self.context.backlog.borrow().clone().with_held(&surveyed.held),
            retention_failures: self.retention.iter().filter_map(|failure| failure.borrow().clone()).collect(),
            hazards: self.findings.hazards.borrow().clone(),
            waits: self.findings.waits.borrow().clone(),
            migration: None,
            outbox_stall: surveyed.stall,
            forward_stall: *self.findings.forward_stall.borrow(),
            source_stalls: self.findings.source_stalls.borrow().clone(),
            sources: self.findings.sources.snapshot(),
        }
    }
}
