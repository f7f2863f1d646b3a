//! What the workers of a Relay agree on through their [records](super::peers).
//!
//! > A worker reads all records, and decides only about itself. The decision is part of its record, so all workers assign
//! > lanes alike.
//!
//! ```text
//!   attempts, connections ──► findings ──┬──► rollout: may this worker become ready?
//!                                        └──► serving: should it give up its lanes?
//!   limits, receivers, throttles, checked lanes, figures and delays each exchange one section, and know nothing of the others
//! ```

mod checked;
mod connections;
mod crashes;
mod delays;
mod figures;
mod findings;
mod limits;
mod receivers;
mod rollout;
mod serving;
mod throttles;

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuebox_core::{
    Fault, LaneSet,
    ports::{Scope, Store, lanes::LaneOwnership},
    routing::Router,
};
use tokio::{sync::watch, time::Instant};

pub(super) use self::{connections::WithNetwork, figures::FigureCounter};
pub use self::{
    connections::{CHECK_MAX, ConnectionCheck},
    rollout::Verdicts,
};
use self::{
    findings::{Circumstances, Gatherer},
    limits::Limits,
    rollout::{Handover, Moment, Rollout},
    serving::{Decision, Serving},
};
use super::{
    coordination::ForTrial,
    peers::{Connector, Peers, RELEASE, RolloutSection, Standing, WorkerRecord},
    shares::Workers,
    surveyed::Surveyed,
};
use crate::{
    config::RelayConfig,
    lease::{HealthState, ImpairedWorker, LANE_READ_AT_REST, RolloutState},
    outbox::{
        CountsElsewhere, Share,
        dispatcher::{DispatcherState, ProcessorClock},
        evidence::{
            Evidence,
            attempts::{Attempts, DestinationAttempts},
            consensus::Consensus,
        },
        trial::Terms,
    },
};

/// A difference counts after a lease, but not before all workers can have noticed a common outage.
const PATIENCE_MIN: Duration = Duration::from_secs(15);
/// A failure is current for this long.
const JUST_NOW: Duration = Duration::from_secs(5);
/// The most time that passes for the rollout check with one read of the lanes.
const CHECK_STEP_MAX: Duration = Duration::from_secs(1);

/// How a worker observes itself, and compares itself with others.
#[derive(Clone, Default)]
pub struct HealthOptions {
    /// Without it, the worker probes the connectors that it delivers with.
    pub check: Option<Arc<dyn ConnectionCheck>>,
    /// The same for all pods with the same manifests, image and settings. `None` outside of Kubernetes.
    pub template: Option<String>,
    /// The worker has to pass the rollout check.
    pub is_candidate: bool,
    /// The [`HealthState::summary`] of each running worker on the tables that the Relay leaves.
    pub remote_workers: Vec<String>,
    /// Without it, the worker is never short of processor time.
    pub processor_clock: Option<ProcessorClock>,
}

/// Returns the pending rows of the outbox, if they were counted.
pub(super) type PendingRows = Box<dyn Fn() -> Option<u64> + Send + Sync>;

/// Keeps the record of one worker. The lease manager calls it with each read of the lanes.
pub(super) struct Protocols {
    config: Arc<RelayConfig>,
    attempts: Arc<Mutex<Attempts>>,
    dispatcher: watch::Receiver<DispatcherState>,
    surveyed: watch::Receiver<Surveyed>,
    pending: PendingRows,
    peers: Peers,
    own: WorkerRecord,
    text: String,
    summary: Arc<str>,
    findings: Gatherer,
    rollout: Rollout,
    handover: Handover,
    serving: Serving,
    limits: Limits,
    figures: FigureCounter,
    /// The lanes of the outbox that need no [check](checked) if this worker starts on them before its next read of the lanes.
    pub checked_lanes: LaneSet,
    /// The lanes of the outbox that a [crashed worker](crashes) with the same routes had at the last read.
    pub abandoned_by_same_routes: LaneSet,
    /// The time by which decisions are made. It stands still without reads of the lanes, so an outage of the database ends nothing.
    clock: Duration,
    /// The same for the rollout check. A slow database slows it down, because lanes and messages come later too.
    check_clock: Duration,
    assessed_at: Instant,
}

impl HealthState {
    /// The crashes after which a message is a dead letter. A worker on trial makes none.
    pub(super) fn max_crashes(&self, config: &RelayConfig) -> i32 {
        if self.rollout == RolloutState::Admitted { config.outbox.max_crashes } else { i32::MAX }
    }
}

impl Protocols {
    pub fn new(
        config: Arc<RelayConfig>,
        options: HealthOptions,
        dispatcher: watch::Receiver<DispatcherState>,
        surveyed: watch::Receiver<Surveyed>,
        pending: PendingRows,
        figures: FigureCounter,
    ) -> Self {
        let rollout = Rollout::new(config.clone(), &options);
        let HealthOptions { check, template, is_candidate, .. } = options;
        let own = WorkerRecord {
            rollout: RolloutSection { template, is_candidate, ..RolloutSection::default() },
            standing: Standing { is_aside: is_candidate, ..Standing::default() },
            release: Some(RELEASE.to_owned()),
            ..WorkerRecord::default()
        };
        let destinations = vec![DestinationAttempts::default(); config.destinations.len()];
        Self {
            attempts: Arc::new(Mutex::new(Attempts { destinations, ..Attempts::default() })),
            dispatcher,
            surveyed,
            pending,
            peers: Peers::default(),
            text: own.to_text(),
            own,
            summary: Arc::default(),
            findings: Gatherer::new(check.unwrap_or_else(|| config.clone())),
            rollout,
            handover: Handover::default(),
            serving: Serving::default(),
            limits: Limits::new(&config),
            figures,
            checked_lanes: LaneSet::EMPTY,
            abandoned_by_same_routes: LaneSet::EMPTY,
            clock: Duration::ZERO,
            check_clock: Duration::ZERO,
            assessed_at: Instant::now(),
            config,
        }
    }

    /// Where the dispatcher records its results.
    pub fn attempts(&self) -> Arc<Mutex<Attempts>> {
        self.attempts.clone()
    }

    /// The record, as the database should have it.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the record of a worker that stops. Its findings stay as they are, because new workers compare themselves with it.
    pub fn stop(&mut self) -> &str {
        self.own.standing.is_stopping = true;
        self.own.standing.is_aside = true;
        self.text = self.own.to_text();
        &self.text
    }

    /// What limits this worker until it has passed its rollout check.
    pub fn terms(&self) -> Option<Terms> {
        self.own.rollout.is_candidate.then(|| self.rollout.terms.clone())
    }

    /// Renews the record and the decision of the worker that is registered as `name`, and the verdict on its template.
    pub async fn renew(&mut self, store: &dyn Store, ownership: &LaneOwnership, name: &str) -> Result<(), Fault> {
        if self.own.rollout.is_candidate {
            self.rollout.load_verdict(store).await?;
        }
        self.assess(ownership, name, store.lane_count());
        self.rollout.save_verdict(store, self.own.rollout.is_candidate).await
    }

    fn assess(&mut self, ownership: &LaneOwnership, name: &str, lane_count: u8) {
        let now = Instant::now();
        let elapsed = now - std::mem::replace(&mut self.assessed_at, now);
        self.clock += elapsed.min(LANE_READ_AT_REST);
        self.check_clock += elapsed.min(CHECK_STEP_MAX);
        self.peers.read(ownership, name, &self.config);
        // A copy, so that the dispatcher can publish its next state while this worker holds the lock of its attempts.
        let dispatcher = self.dispatcher.borrow().clone();
        let mut own = self.own.clone();
        if !own.standing.is_stopping {
            self.decide(&mut own, &dispatcher, ownership.lanes_of(name), now);
        }
        let is_stored = ownership.workers.iter().any(|it| it.worker == name && it.health.as_ref() == Some(&self.text));
        let workers = Workers { ownership, own_name: name, lane_count, is_stored };
        own.shares = self.limits.reserve(&self.config, &dispatcher, &workers, &self.peers, now);
        own.receivers = receivers::compare(&self.config, &dispatcher, &mut self.attempts.lock(), &self.peers, now);
        own.throttles = throttles::own_counts(&dispatcher);
        own.delays = delays::find(&self.config, &self.surveyed.borrow(), &dispatcher);
        if !self.peers.is_empty() {
            own.delays.troubles = delays::troubles(&dispatcher, (self.pending)());
        }
        own.figures = self.figures.count(&self.own.figures, &self.config, self.peers.is_empty(), now);
        if self.config.routes_in_database() {
            let abandoned = crashes::abandoned(ownership, name);
            self.abandoned_by_same_routes = abandoned.by_same_routes;
            own.has_met_other_crash |= !abandoned.by_others.is_empty();
            let of_others = self.peers.checked_by_same_routes(ownership, name);
            let known = of_others.iter().chain([&self.own.checked_terms]);
            (own.checked_terms, self.checked_lanes) =
                checked::update(ownership, name, dispatcher.checked_lanes, &Vec::from_iter(known));
        }
        if own != self.own {
            self.log_change(&own.standing);
            self.summary = self.rollout.summarize(&own).to_text().into();
            self.text = own.to_text();
            self.own = own;
        }
    }

    /// Writes the present findings into the record, and the decision that follows from them.
    fn decide(&mut self, own: &mut WorkerRecord, dispatcher: &DispatcherState, lanes: LaneSet, now: Instant) {
        let attempts = self.attempts.clone();
        let attempts = &mut *attempts.lock();
        let circumstances = Circumstances {
            config: &self.config,
            dispatcher,
            peers: &self.peers,
            own: &self.own,
            lanes,
            is_under_check: self.own.rollout.is_candidate && self.rollout.has_begun(),
            waits_for: self.serving.waits_for(),
            now,
        };
        own.findings = self.findings.gather(&circumstances, attempts);
        self.rollout.report(own, &self.own, &self.peers, attempts, now);
        let decision = if self.rollout.has_passed() {
            attempts.endings.trial = None;
            self.handover.update(&self.peers, &self.config, attempts, lanes, now);
            own.rollout.owes_lane = self.handover.owed(&self.peers).is_some();
            self.decide_as_ready_worker(own, attempts, now)
        } else {
            let have_secrets_changed = self.findings.have_secrets_changed();
            let moment = Moment { has_lanes: !lanes.is_empty(), have_secrets_changed, clock: self.check_clock };
            self.rollout.check(own, &self.peers, attempts, &moment)
        };
        if decision.tries_again {
            attempts.destinations.iter_mut().for_each(DestinationAttempts::forget_failures);
        }
        own.standing = Standing { is_aside: decision.is_aside, is_stopping: false, trouble: decision.trouble };
        own.rollout.is_candidate = !self.rollout.has_passed();
    }

    fn decide_as_ready_worker(&mut self, own: &WorkerRecord, attempts: &Attempts, now: Instant) -> Decision {
        let has_just_failed = |destination: &Connector| {
            let mut all = self.config.destinations.keys().zip(&attempts.destinations);
            all.any(|(name, it)| name == destination.name() && it.failed_at.is_some_and(|at| now - at < JUST_NOW))
        };
        let patience = self.config.outbox.lease.max(PATIENCE_MIN);
        self.serving.decide(own, &Vec::from_iter(self.peers.all()), has_just_failed, patience, self.clock)
    }

    /// Whether this worker may wait to be woken by the other live ones, if there are any.
    pub fn is_settled(&self, ownership: &LaneOwnership) -> bool {
        let others = ownership.workers.iter().filter(|it| it.live).count().saturating_sub(1);
        let settled = self.peers.all().filter(|it| it.is_settled() && self.own.is_settled());
        !self.own.rollout.is_candidate && settled.count() == others
    }

    /// This worker's share of the limits of each Destination.
    pub fn shares(&self) -> Vec<Share> {
        self.limits.shares()
    }

    /// What all workers together know about each receiver.
    pub fn consensus(&self) -> Vec<Consensus> {
        self.attempts.lock().destinations.iter().map(|it| it.receiver.consensus()).collect()
    }

    /// What the throttles of the other workers have counted for each Destination. The `ownership` has just been read.
    pub fn counts_elsewhere(&self, ownership: &LaneOwnership) -> Vec<CountsElsewhere> {
        throttles::counts_elsewhere(&self.config, &self.peers, ownership)
    }

    /// The records of all workers. This one is registered as `name`.
    fn records<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a str, &'a WorkerRecord)> {
        self.peers.named().chain([(name, &self.own)])
    }

    /// The workers that get no lanes of a table. A ready worker keeps those of the inbox, which need only the database.
    pub fn without_lanes<'a>(&'a self, table: Scope, name: &'a str) -> Vec<&'a str> {
        let is_serving = |it: &WorkerRecord| !it.standing.is_aside && !it.rollout.is_candidate;
        let can_step_aside = table == Scope::Outbox && self.records(name).any(|(_, it)| is_serving(it));
        let gets_none = |it: &WorkerRecord| it.standing.is_aside && (it.rollout.is_candidate || can_step_aside);
        self.records(name).filter(|(_, it)| gets_none(it)).map(|(name, _)| name).collect()
    }

    /// The same, and the workers that stop.
    pub fn aside(&self, table: Scope, name: &str) -> Vec<String> {
        let stopping = self.records(name).filter(|(_, it)| it.standing.is_stopping);
        stopping.map(|(name, _)| name).chain(self.without_lanes(table, name)).map(str::to_owned).collect()
    }

    /// How lanes of the outbox get to a new worker. Few keys could all miss its share, and then no message would test it.
    pub fn lanes_for_a_trial(&self) -> ForTrial {
        let has_candidate = self.peers.all().any(|it| it.rollout.is_candidate);
        let may_pass = self.own.rollout.is_candidate && self.own.standing.trouble.is_none();
        ForTrial {
            give_first: if has_candidate { self.attempts.lock().latest_lanes() } else { Vec::new() },
            owed: self.handover.owed(&self.peers),
            keeps_all: may_pass && self.peers.running().next().is_some(),
        }
    }

    pub fn state(&self, name: &str) -> HealthState {
        let aside = self.without_lanes(Scope::Outbox, name);
        let ready = self.records(name).filter(|(_, it)| !it.rollout.is_candidate);
        let impaired = ready.filter_map(|(worker, record)| {
            let trouble = record.standing.trouble.clone()?;
            Some(ImpairedWorker { worker: worker.to_owned(), trouble, is_aside: aside.contains(&worker) })
        });
        let names = |test: fn(&Evidence) -> bool| {
            self.own.destinations().filter(|(_, it)| test(it)).map(|(it, _)| it.name().to_owned()).collect()
        };
        let outdated = self.peers.named().find(|(_, it)| it.delays.has_outdated_routes);
        let attempts = self.peers.named().map(|(name, it)| (name.to_owned(), it.figures.attempts.clone()));
        HealthState {
            rollout: self.rollout.state.clone(),
            blamed: self.rollout.blamed(),
            impaired: impaired.collect(),
            unproven: names(|it| it.is_unproven),
            delivered_before: names(|it| it.delivered_before),
            outdated_elsewhere: outdated.map(|(name, _)| name.to_owned()),
            late_elsewhere: self.peers.running().flat_map(|it| it.delays.late.clone()).collect(),
            troubles_elsewhere: delays::worst_elsewhere(&self.own, &self.peers),
            attempts_elsewhere: attempts.collect(),
            sources_elsewhere: self.peers.all().flat_map(|it| it.figures.sources.clone()).collect(),
            rejections_elsewhere: self.peers.all().flat_map(|it| it.figures.rejections.clone()).collect(),
            summary: self.summary.clone(),
        }
    }

    fn log_change(&self, new: &Standing) {
        let old = &self.own.standing;
        let why = new.trouble.as_deref().unwrap_or_default();
        if self.own.rollout.is_candidate {
            if new.trouble.is_some() && new.trouble != old.trouble {
                tracing::warn!("not ready, leaving the work to the running workers: {why}");
            }
        } else if new.is_aside && !old.is_aside {
            tracing::warn!("leaving the lanes to workers that can deliver: {why}");
        } else if old.is_aside && !new.is_aside {
            tracing::info!("taking lanes again");
        }
    }
}
