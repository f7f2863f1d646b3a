//! Finds out whether this worker does worse than the others of its Relay.
//!
//! Each worker keeps a record of what works for it in its row of `queuebox_worker`. It compares that with the other
//! records, and decides only about itself. The decision is part of the record, so all workers assign lanes alike.
//!
//! ```text
//!   attempts, connections ──► own record ──┬──► candidate: may this worker become ready?
//!                  survey ──► peers ───────┴──► serving:   should it give up its lanes?
//! ```

mod attempts;
mod candidate;
mod connections;
mod peers;
mod record;
mod serving;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuebox_core::ports::{Scope, lanes::LaneOwnership};
use tokio::{sync::watch, time::Instant};

pub(crate) use self::attempts::Attempts;
use self::{
    attempts::DestinationAttempts,
    candidate::{Candidate, Situation},
    connections::Connections,
    peers::Peers,
    record::{Connection, Evidence, Health},
    serving::Serving,
};
pub use self::{
    connections::{CHECK_MAX, ConnectionCheck},
    record::Connector,
};
use super::lease_manager::SURVEY_AT_REST;
use crate::{config::RelayConfig, outbox::dispatcher::DispatcherState};

/// A difference counts after a lease, but not before all workers can have noticed a common outage.
const PATIENCE_MIN: Duration = Duration::from_secs(15);
/// Deliveries without any response for this long put the connection in question.
const SILENT_AFTER: Duration = Duration::from_secs(5);
/// A failure is current for this long.
const JUST_NOW: Duration = Duration::from_secs(5);

/// How a worker compares itself with others.
#[derive(Clone, Default)]
pub struct HealthOptions {
    /// Without it, the worker probes the connectors that it delivers with.
    pub check: Option<Arc<dyn ConnectionCheck>>,
    /// The same for all pods with the same manifests, image and settings. `None` outside of Kubernetes.
    pub template: Option<String>,
    /// The worker has to pass the rollout check.
    pub is_candidate: bool,
}

/// The state of a worker's rollout check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Admission {
    /// It has no result yet.
    Checking,
    /// This fails for the worker and works for the running ones, so a user has to act.
    Blocked(String),
    /// The worker has passed it, or needs none.
    #[default]
    Admitted,
}

/// What users see of the comparison.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HealthState {
    /// The rollout check of this worker.
    pub admission: Admission,
    /// The ready workers that do worse than another one. This one may be among them.
    pub impaired: Vec<ImpairedWorker>,
    /// The Destinations that no message has reached since the rollout of this worker's template.
    pub unproven: BTreeSet<String>,
}

/// A worker for which a destination fails that works for another one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImpairedWorker {
    /// Its registration.
    pub worker: String,
    /// The destination and the reason.
    pub trouble: String,
    /// It has given up its lanes.
    pub is_aside: bool,
}

#[derive(Default)]
struct Decision {
    is_aside: bool,
    trouble: Option<String>,
    /// The worker gets lanes again, and its earlier failures no longer count.
    tries_again: bool,
}

/// Keeps the record of one worker. The lease manager calls it with each survey.
pub(super) struct HealthMonitor {
    config: Arc<RelayConfig>,
    attempts: Arc<Mutex<Attempts>>,
    dispatcher: watch::Receiver<DispatcherState>,
    connections: Connections,
    peers: Peers,
    own: Health,
    text: String,
    candidate: Candidate,
    admission: Admission,
    serving: Serving,
    /// `None` until the first survey.
    unproven: Option<BTreeSet<Connector>>,
    /// The time by which decisions are made. It stands still without surveys, so an outage of the database ends nothing.
    clock: Duration,
    assessed_at: Instant,
}

impl HealthMonitor {
    pub fn new(config: Arc<RelayConfig>, options: HealthOptions, dispatcher: watch::Receiver<DispatcherState>) -> Self {
        let HealthOptions { check, template, is_candidate } = options;
        let own = Health { template, is_candidate, is_aside: is_candidate, ..Health::default() };
        let destinations = vec![DestinationAttempts::default(); config.destinations.len()];
        Self {
            attempts: Arc::new(Mutex::new(Attempts { destinations, ..Attempts::default() })),
            dispatcher,
            connections: Connections::new(check.unwrap_or_else(|| config.clone())),
            peers: Peers::default(),
            text: own.to_text(),
            own,
            candidate: Candidate::default(),
            admission: if is_candidate { Admission::Checking } else { Admission::Admitted },
            serving: Serving::default(),
            unproven: None,
            clock: Duration::ZERO,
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

    /// Renews the record and the decision of the worker that is registered as `name`.
    pub fn assess(&mut self, survey: &LaneOwnership, name: &str) {
        let now = Instant::now();
        self.clock += (now - std::mem::replace(&mut self.assessed_at, now)).min(SURVEY_AT_REST);
        let lacked_column = self.peers.lacks_column;
        self.peers.read(survey, name, &self.config);
        if self.peers.lacks_column && !lacked_column {
            tracing::info!("a worker that cannot deliver keeps its lanes until queuebox_worker has the column health");
        }
        let attempts = self.attempts.clone();
        let attempts = &mut *attempts.lock();
        let mut own = self.gather(attempts, now);
        self.mark_unproven(&mut own);
        let has_lanes = survey.lanes.iter().any(|lane| lane.worker.as_deref() == Some(name));
        let decision = if own.is_candidate {
            self.decide_as_candidate(&own, &attempts.unrouted_topics.current(now), has_lanes)
        } else {
            self.decide_as_ready_worker(&own, attempts, now)
        };
        if decision.tries_again {
            attempts.destinations.iter_mut().for_each(DestinationAttempts::forget_failures);
        }
        (own.is_aside, own.trouble) = (decision.is_aside, decision.trouble);
        own.is_candidate = self.admission != Admission::Admitted;
        if own != self.own {
            self.log_change(&own);
            (self.text, self.own) = (own.to_text(), own);
        }
    }

    /// The workers that get no lanes of a table. A ready worker keeps those of the inbox, which need only the database.
    pub fn without_lanes<'a>(&'a self, table: Scope, name: &'a str) -> Vec<&'a str> {
        let all = || self.peers.named().chain([(name, &self.own)]).filter(|_| !self.peers.lacks_records);
        let can_step_aside = table == Scope::Outbox && all().any(|(_, it)| !it.is_aside && !it.is_candidate);
        all().filter(|(_, it)| it.is_aside && (it.is_candidate || can_step_aside)).map(|(name, _)| name).collect()
    }

    pub fn state(&self, name: &str) -> HealthState {
        let aside = self.without_lanes(Scope::Outbox, name);
        let ready = self.peers.named().chain([(name, &self.own)]).filter(|(_, it)| !it.is_candidate);
        let impaired = ready.filter_map(|(worker, health)| {
            let trouble = health.trouble.clone()?;
            Some(ImpairedWorker { worker: worker.to_owned(), trouble, is_aside: aside.contains(&worker) })
        });
        let unproven = self.own.destinations().filter(|(_, it)| it.is_unproven).map(|(it, _)| it.name().to_owned());
        HealthState { admission: self.admission.clone(), impaired: impaired.collect(), unproven: unproven.collect() }
    }

    /// The record with the present evidence, and without a decision.
    fn gather(&mut self, attempts: &mut Attempts, now: Instant) -> Health {
        let (template, is_candidate) = (self.own.template.clone(), self.own.is_candidate);
        let mut own = Health { template, is_candidate, ..Health::default() };
        for source in self.connections.check.sources().into_iter().map(Connector::Source) {
            let connection = self.connection(&source, false, None, now);
            own.connectors.insert(source, Evidence { connection, ..Evidence::default() });
        }
        for (index, (name, config)) in self.config.clone().destinations.iter().enumerate() {
            let seen = self.dispatcher.borrow().destinations.get(index).map(|it| (it.is_paused, it.silent_since));
            let (is_paused, silent_since) = seen.unwrap_or((config.paused, None));
            if is_paused {
                continue;
            }
            let (destination, attempts) = (Connector::Destination(name.clone()), &mut attempts.destinations[index]);
            let was_cut_off = self.own.shows(&destination, Evidence::cannot_connect);
            let has_doubt = attempts.needs_check
                || was_cut_off
                || silent_since.is_some_and(|since| now - since >= SILENT_AFTER)
                || self.serving.waits_for() == Some(&destination);
            let connection = self.connection(&destination, has_doubt, attempts.delivered_at, now);
            attempts.needs_check &= !self.connections.is_checking(&destination);
            if was_cut_off && connection == Connection::Works {
                attempts.forget_failures();
            }
            own.connectors.insert(destination, Evidence { connection, ..attempts.evidence(now) });
        }
        let of_candidates = self.peers.all().filter(|it| it.is_candidate).flat_map(|it| it.connectors.values());
        let failed = of_candidates.filter_map(|it| it.refusal.as_ref()).flat_map(|it| &it.messages);
        attempts.watched = failed.map(|id| (id.clone(), attempts.watched.get(id) == Some(&true))).collect();
        own.also_failed = attempts.watched.iter().filter(|(_, failed)| **failed).map(|(id, _)| id.clone()).collect();
        if own.template.is_some() {
            own.topics = &attempts.delivered_topics.current(now) - &attempts.unrouted_topics.current(now);
        }
        own
    }

    /// A worker that has no others to compare with makes no checks.
    fn connection(
        &mut self,
        to: &Connector,
        has_doubt: bool,
        delivered_at: Option<Instant>,
        now: Instant,
    ) -> Connection {
        if self.peers.all().next().is_none() && !matches!(self.admission, Admission::Blocked(_)) {
            return Connection::Unknown;
        }
        let is_in_question = has_doubt || self.own.is_candidate || self.peers.ask_about(to);
        self.connections.current(to, is_in_question, delivered_at, now)
    }

    fn mark_unproven(&mut self, own: &mut Health) {
        if own.template.is_none() {
            return;
        }
        let unproven = self.unproven.get_or_insert_with(|| self.peers.unproven_for(own));
        for worker in self.peers.all().filter(|it| it.has_template_of(own)).chain([&*own]) {
            unproven.retain(|destination| !worker.shows(destination, |it| it.has_delivered));
        }
        own.connectors.iter_mut().for_each(|(connector, it)| it.is_unproven = unproven.contains(connector));
    }

    /// `unrouted` has the topics of this worker's dead letters without a route. Only they show a wrong condition.
    fn decide_as_candidate(&mut self, own: &Health, unrouted: &BTreeSet<String>, has_lanes: bool) -> Decision {
        let routes = &self.config.routes;
        let has_no_route = |topic: &&String| {
            unrouted.contains(*topic) || !routes.iter().flat_map(|route| &route.topics).any(|it| it.matches(topic))
        };
        let is_known = |name: &String| {
            let destination = Connector::Destination(name.clone());
            self.peers.running().all(|other| other.shows(&destination, |it| !it.is_renamed))
        };
        let (decision, admission) = self.candidate.decide(&Situation {
            own,
            others: &Vec::from_iter(self.peers.all()),
            unrouted: self.peers.running().flat_map(|it| &it.topics).find(has_no_route).map(String::as_str),
            // Running workers could only make dead letters of the copies for a destination that they do not have.
            may_try: routes.iter().all(|route| route.destinations.len() < 2 || route.destinations.iter().all(is_known)),
            has_lanes,
            have_secrets_changed: self.connections.check.have_secrets_changed(),
            now: self.clock,
        });
        self.admission = admission;
        decision
    }

    fn decide_as_ready_worker(&mut self, own: &Health, attempts: &Attempts, now: Instant) -> Decision {
        let has_just_failed = |destination: &Connector| {
            let mut all = self.config.destinations.keys().zip(&attempts.destinations);
            all.any(|(name, it)| name == destination.name() && it.failed_at.is_some_and(|at| now - at < JUST_NOW))
        };
        let patience = self.config.outbox.lease.max(PATIENCE_MIN);
        self.serving.decide(own, &Vec::from_iter(self.peers.all()), has_just_failed, patience, self.clock)
    }

    fn log_change(&self, new: &Health) {
        let (old, why) = (&self.own, new.trouble.as_deref().unwrap_or_default());
        if old.is_candidate {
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
