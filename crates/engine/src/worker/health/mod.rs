//! Finds out whether this worker does worse than the others of its Relay.
//!
//! Each worker keeps a record of what works for it in its row of `queuebox_worker`. It compares that with the other
//! records, and decides only about itself. The decision is part of the record, so all workers assign lanes alike.
//!
//! ```text
//!   attempts, connections ──► own record ──┬──► candidate: may this worker become ready?
//!                  survey ──► peers ───────┴──► serving:   should it give up its lanes?
//! ```

mod candidate;
mod checked;
mod connections;
mod figures;
mod obstacles;
mod peers;
mod record;
mod serving;
mod verdicts;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use queuebox_core::{
    Fault, LaneSet,
    ports::{Scope, Store, lanes::LaneOwnership},
    routing::Router,
};
use tokio::{sync::watch, time::Instant};

use self::{
    candidate::{Candidate, Situation},
    connections::Connections,
    peers::Peers,
    record::Health,
    serving::Serving,
    verdicts::Verdict,
};
pub(super) use self::{connections::WithNetwork, figures::Figures};
pub use self::{
    connections::{CHECK_MAX, ConnectionCheck},
    record::{Connector, recorded_late_messages},
    verdicts::Verdicts,
};
use super::{
    shares::{DestinationShare, Reservations, Workers},
    surveyed::Surveyed,
};
use crate::{
    config::RelayConfig,
    late::LateMessages,
    lease::{Admission, HealthState, ImpairedWorker, SURVEY_AT_REST},
    outbox::{
        Share,
        dispatcher::{DispatcherState, TimeAtCpuLimit},
        evidence::{
            Connection, Evidence,
            attempts::{self, Attempts, DestinationAttempts},
            consensus::{Consensus, Observations},
            endings::TrialResults,
            routes::RouteChange,
        },
        trial::Terms,
    },
};

/// A difference counts after a lease, but not before all workers can have noticed a common outage.
const PATIENCE_MIN: Duration = Duration::from_secs(15);
/// Deliveries without any response for this long put the connection in question.
const SILENT_AFTER: Duration = Duration::from_secs(5);
/// A failure is current for this long.
const JUST_NOW: Duration = Duration::from_secs(5);
/// A record has the late messages of this many Destinations.
const LATE_MAX: usize = 50;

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
    /// Tells whether a CPU limit holds the worker back.
    pub time_at_cpu_limit: Option<TimeAtCpuLimit>,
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
    surveyed: watch::Receiver<Surveyed>,
    figures: Figures,
    connections: Connections,
    peers: Peers,
    own: Health,
    text: String,
    summary: Arc<str>,
    candidate: Candidate,
    remote_workers: Vec<Health>,
    terms: Terms,
    /// `None` outside of Kubernetes, and once the database knows that this worker's template has passed.
    verdicts: Option<Verdicts>,
    admission: Admission,
    serving: Serving,
    shares: Vec<DestinationShare>,
    /// The lanes of the outbox that need no [check](checked) if this worker starts on them before its next survey.
    pub checked_lanes: LaneSet,
    /// `None` until the first survey.
    unproven: Option<BTreeSet<Connector>>,
    /// The time by which decisions are made. It stands still without surveys, so an outage of the database ends nothing.
    clock: Duration,
    assessed_at: Instant,
}

impl HealthState {
    /// The crashes after which a message is a dead letter. A worker on trial makes none.
    pub(super) fn max_crashes(&self, config: &RelayConfig) -> i32 {
        if self.admission == Admission::Admitted { config.outbox.max_crashes } else { i32::MAX }
    }
}

impl HealthMonitor {
    pub fn new(
        config: Arc<RelayConfig>,
        options: HealthOptions,
        dispatcher: watch::Receiver<DispatcherState>,
        surveyed: watch::Receiver<Surveyed>,
        figures: Figures,
    ) -> Self {
        let HealthOptions { check, template, is_candidate, remote_workers, .. } = options;
        let verdicts = template.as_ref().map(|template| Verdicts::new(&config, template));
        let own = Health { template, is_candidate, is_aside: is_candidate, wakes_others: true, ..Health::default() };
        let destinations = vec![DestinationAttempts::default(); config.destinations.len()];
        Self {
            attempts: Arc::new(Mutex::new(Attempts { destinations, ..Attempts::default() })),
            dispatcher,
            connections: Connections::new(check.unwrap_or_else(|| config.clone())),
            surveyed,
            figures,
            peers: Peers::default(),
            text: own.to_text(),
            own,
            summary: Arc::default(),
            candidate: Candidate::default(),
            remote_workers: remote_workers.iter().filter_map(|text| peers::parse_remote(text, &config)).collect(),
            terms: Terms { routes: RouteChange::new(config.clone()), new_destinations: BTreeSet::new() },
            verdicts,
            admission: if is_candidate { Admission::Checking } else { Admission::Admitted },
            serving: Serving::default(),
            shares: config.destinations.keys().map(|_| DestinationShare::default()).collect(),
            checked_lanes: LaneSet::EMPTY,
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

    /// Returns the record of a worker that stops. Its evidence stays as it is, because new workers compare themselves with it.
    pub fn stop(&mut self) -> &str {
        self.own.is_stopping = true;
        self.own.is_aside = true;
        self.text = self.own.to_text();
        &self.text
    }

    /// What limits this worker until it has passed its rollout check.
    pub fn terms(&self) -> Option<Terms> {
        self.own.is_candidate.then(|| self.terms.clone())
    }

    /// Renews the record and the decision of the worker that is registered as `name`, and the verdict on its template.
    pub async fn renew(&mut self, store: &dyn Store, survey: &LaneOwnership, name: &str) -> Result<(), Fault> {
        let mut stored = None;
        if let Some(verdicts) = self.verdicts.filter(|_| self.own.is_candidate) {
            stored = verdicts.load(store).await?;
            if verdicts.has_passed(store).await? {
                self.admission = Admission::Admitted;
            }
        }
        self.assess(survey, name, store.lane_count(), stored.as_ref());
        let Some(verdicts) = self.verdicts else { return Ok(()) };
        if !self.own.is_candidate {
            verdicts.record_pass(store).await?;
            self.verdicts = None;
        } else if let Some(verdict) = self.candidate.verdict() {
            verdicts.save(store, verdict, stored).await?;
        }
        Ok(())
    }

    fn assess(&mut self, survey: &LaneOwnership, name: &str, lane_count: u8, stored: Option<&Verdict>) {
        let now = Instant::now();
        self.clock += (now - std::mem::replace(&mut self.assessed_at, now)).min(SURVEY_AT_REST);
        self.peers.read(survey, name, &self.config);
        let is_stored = survey.workers.iter().any(|it| it.worker == name && it.health.as_ref() == Some(&self.text));
        let mut own =
            if self.own.is_stopping { self.own.clone() } else { self.decide(survey.lanes_of(name), stored, now) };
        own.shares = self.reserve_shares(&Workers { survey, own_name: name, lane_count, is_stored }, now);
        own.receivers = self.compare_receivers(now);
        own.late = self.late_messages();
        own.has_outdated_routes = self.dispatcher.borrow().has_outdated_routes;
        self.figures.write(&mut own, &self.own, &self.config, self.peers.all().next().is_none(), now);
        if self.config.routes_in_database() {
            let known = self.peers.with_routes_of(survey, name).chain([&self.own]).map(|it| &it.checked_terms);
            let by_dispatcher = self.dispatcher.borrow().checked_lanes;
            (own.checked_terms, self.checked_lanes) =
                checked::update(survey, name, by_dispatcher, &Vec::from_iter(known));
        }
        if own != self.own {
            self.log_change(&own);
            self.summary = self.summarize(&own).to_text().into();
            (self.text, self.own) = (own.to_text(), own);
        }
    }

    /// The record with the present evidence, and the decision that follows from it.
    fn decide(&mut self, lanes: LaneSet, stored: Option<&Verdict>, now: Instant) -> Health {
        let attempts = self.attempts.clone();
        let attempts = &mut *attempts.lock();
        let mut own = self.gather(attempts, lanes, now);
        self.mark_unproven(&mut own);
        let mut results = attempts.endings.trial.take().unwrap_or_default();
        let decision = if self.admission == Admission::Admitted {
            self.decide_as_ready_worker(&own, attempts, now)
        } else {
            results
                .used_routes
                .extend(self.peers.all().filter(|it| it.has_template_of(&own)).flat_map(|it| &it.used_routes));
            self.decide_as_candidate(&own, &results, stored, !lanes.is_empty())
        };
        if decision.tries_again {
            attempts.destinations.iter_mut().for_each(DestinationAttempts::forget_failures);
        }
        (own.is_aside, own.trouble) = (decision.is_aside, decision.trouble);
        own.is_candidate = self.admission != Admission::Admitted;
        if own.is_candidate {
            results.withheld.clear();
            own.used_routes.clone_from(&results.used_routes);
            (attempts.endings.trial, own.withheld) = (Some(results), self.candidate.withheld());
        }
        own
    }

    /// Whether this worker may wait to be woken by the other live ones, if there are any.
    pub fn is_settled(&self, survey: &LaneOwnership) -> bool {
        let others = survey.workers.iter().filter(|it| it.live).count().saturating_sub(1);
        self.peers.all().filter(|it| it.is_settled() && self.own.is_settled()).count() == others
    }

    /// This worker's share of the limits of each Destination.
    pub fn shares(&self) -> Vec<Share> {
        self.shares.iter().map(DestinationShare::share).collect()
    }

    fn reserve_shares(&mut self, workers: &Workers<'_>, now: Instant) -> BTreeMap<String, Reservations> {
        let mut reserved = BTreeMap::new();
        for (index, (name, config)) in self.config.destinations.iter().enumerate() {
            let usage = self.dispatcher.borrow().destinations.get(index).map(|it| it.flow.usage).unwrap_or_default();
            let others =
                self.peers.named().map(|(worker, it)| (worker, it.shares.get(name).copied().unwrap_or_default()));
            self.shares[index].update(config, usage, workers, &Vec::from_iter(others), now);
            reserved.extend(self.shares[index].reservations().map(|own| (name.clone(), own)));
        }
        reserved
    }

    /// What all workers together know about each receiver.
    pub fn consensus(&self) -> Vec<Consensus> {
        self.attempts.lock().destinations.iter().map(|it| it.receiver.consensus()).collect()
    }

    /// The failures of a new worker may be those of its manifests, and each endpoint is a receiver of its own.
    fn compare_receivers(&mut self, now: Instant) -> BTreeMap<String, Observations> {
        let mut receivers = BTreeMap::new();
        let destinations = self.config.destinations.iter().enumerate();
        for (index, (name, config)) in destinations.filter(|(_, (_, it))| it.endpoints.is_none()) {
            let breaker = config.settings.breaker.unwrap_or_default();
            let seen = self.dispatcher.borrow().destinations.get(index).map(|it| (it.flow.findings, it.failing));
            let (findings, failing) = seen.unwrap_or_default();
            let others = Vec::from_iter(self.peers.running().filter_map(|it| it.receivers.get(name)));
            let delivered = self.peers.running().filter_map(|it| it.attempts.get(name)).map(|it| it.delivered).sum();
            let tracker = &mut self.attempts.lock().destinations[index].receiver;
            let own = tracker.update(&others, findings, breaker, now);
            tracker.note_deliveries(delivered, failing.is_some());
            receivers.extend((own != Observations::default()).then(|| (name.clone(), own)));
        }
        receivers
    }

    fn late_messages(&self) -> Vec<LateMessages> {
        let late = self.surveyed.borrow().late.clone();
        late.iter().take(LATE_MAX).map(|it| it.with_obstacle(&self.config, &self.dispatcher.borrow())).collect()
    }

    /// The workers that get no lanes of a table. A ready worker keeps those of the inbox, which need only the database.
    pub fn without_lanes<'a>(&'a self, table: Scope, name: &'a str) -> Vec<&'a str> {
        let all = || self.peers.named().chain([(name, &self.own)]);
        let can_step_aside = table == Scope::Outbox && all().any(|(_, it)| !it.is_aside && !it.is_candidate);
        all().filter(|(_, it)| it.is_aside && (it.is_candidate || can_step_aside)).map(|(name, _)| name).collect()
    }

    /// The same, and the workers that stop.
    pub fn aside(&self, table: Scope, name: &str) -> Vec<String> {
        let stopping = self.peers.named().chain([(name, &self.own)]).filter(|(_, it)| it.is_stopping);
        stopping.map(|(name, _)| name).chain(self.without_lanes(table, name)).map(str::to_owned).collect()
    }

    pub fn state(&self, name: &str) -> HealthState {
        let aside = self.without_lanes(Scope::Outbox, name);
        let ready = self.peers.named().chain([(name, &self.own)]).filter(|(_, it)| !it.is_candidate);
        let impaired = ready.filter_map(|(worker, health)| {
            let trouble = health.trouble.clone()?;
            Some(ImpairedWorker { worker: worker.to_owned(), trouble, is_aside: aside.contains(&worker) })
        });
        let names = |test: fn(&Evidence) -> bool| {
            self.own.destinations().filter(|(_, it)| test(it)).map(|(it, _)| it.name().to_owned()).collect()
        };
        HealthState {
            admission: self.admission.clone(),
            blamed: self.candidate.blamed(),
            impaired: impaired.collect(),
            unproven: names(|it| it.is_unproven),
            delivered_before: names(|it| it.delivered_before),
            outdated_elsewhere: self.peers.named().find(|(_, it)| it.has_outdated_routes).map(|it| it.0.to_owned()),
            late_elsewhere: self.peers.running().flat_map(|it| it.late.clone()).collect(),
            attempts_elsewhere: self.peers.named().map(|(name, it)| (name.to_owned(), it.attempts.clone())).collect(),
            sources_elsewhere: self.peers.all().flat_map(|it| it.sources.clone()).collect(),
            rejections_elsewhere: self.peers.all().flat_map(|it| it.rejections.clone()).collect(),
            summary: self.summary.clone(),
        }
    }

    fn summarize(&self, own: &Health) -> Health {
        let topics: BTreeSet<String> =
            own.delivered_topics().flat_map(|it| self.terms.routes.patterns_of(it)).collect();
        let connectors = own.connectors.iter().map(|(connector, it)| {
            (connector.clone(), Evidence { deliveries: it.deliveries, is_in_use: it.is_in_use, ..Evidence::default() })
        });
        let routes = self.terms.routes.digests(topics.iter());
        Health { connectors: connectors.collect(), routes, topics, ..Health::default() }
    }

    /// The record with the present evidence, and without a decision.
    fn gather(&mut self, attempts: &mut Attempts, lanes: LaneSet, now: Instant) -> Health {
        let (template, is_candidate) = (self.own.template.clone(), self.own.is_candidate);
        let mut own = Health { template, is_candidate, wakes_others: true, ..Health::default() };
        for source in self.connections.check.sources().into_iter().map(Connector::Source) {
            let connection = self.connection(&source, false, None, now);
            own.connectors.insert(source, Evidence { connection, ..Evidence::default() });
        }
        for (index, (name, config)) in self.config.clone().destinations.iter().enumerate() {
            let seen = self.dispatcher.borrow().destinations.get(index).map(|it| (it.is_paused, it.silent_since));
            let (is_paused, silent_since) = seen.unwrap_or((config.settings.paused, None));
            let (destination, attempts) = (Connector::Destination(name.clone()), &mut attempts.destinations[index]);
            let elsewhere = || self.peers.all().filter_map(|it| it.connectors.get(&destination));
            let delivered_groups = elsewhere().flat_map(|it| it.delivered_groups.iter().copied()).collect();
            for groups in [&mut attempts.watched_groups, &mut attempts.failing_groups] {
                attempts::watch(groups, elsewhere().flat_map(|it| &it.refusal).flat_map(|it| &it.groups));
            }
            attempts.is_rejected_elsewhere =
                self.peers.all().any(|it| it.is_candidate && it.shows(&destination, |it| it.is_rejected));
            if is_paused {
                own.paused.extend(
                    (!config.settings.paused).then(|| (destination, attempts.evidence(lanes, &delivered_groups, now))),
                );
                continue;
            }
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
            own.connectors
                .insert(destination, Evidence { connection, ..attempts.evidence(lanes, &delivered_groups, now) });
        }
        let handing_back = self.peers.all().filter(|it| it.is_candidate || it.is_aside);
        let refusals =
            handing_back.flat_map(|it| it.connectors.values().chain(it.paused.values())).flat_map(|it| &it.refusal);
        let endings = &mut attempts.endings;
        attempts::watch(&mut attempts.watched, refusals.flat_map(|it| &it.messages));
        attempts::watch(&mut endings.watched, self.peers.all().flat_map(|it| &it.withheld));
        (own.also_failed, own.also_ended) =
            (attempts::confirmed(&attempts.watched), attempts::confirmed(&endings.watched));
        if own.template.is_some() {
            let (delivered, unrouted) = (attempts.delivered_topics.current(now), endings.unrouted_topics.current(now));
            own.routes = self.terms.routes.digests(delivered.union(&endings.topics.current(now)));
            (own.topics, own.partly_routed_topics) = (&delivered - &unrouted, &delivered & &unrouted);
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
        let is_checked = self.own.is_candidate && self.candidate.verdict().is_some();
        if self.peers.all().next().is_none() && !is_checked {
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
        for (connector, evidence) in
            own.connectors.iter_mut().chain(&mut own.paused).filter(|it| unproven.contains(it.0))
        {
            let known = self.own.evidence(connector).is_some_and(|it| it.delivered_before);
            evidence.is_unproven = true;
            evidence.delivered_before = self.peers.delivered_before(&self.own, connector).unwrap_or(known);
        }
    }

    fn decide_as_candidate(
        &mut self,
        own: &Health,
        results: &TrialResults,
        stored: Option<&Verdict>,
        has_lanes: bool,
    ) -> Decision {
        let running = || self.peers.running().chain(&self.remote_workers);
        if running().next().is_some() {
            let is_new = |name: &&String| {
                let destination = Connector::Destination((*name).clone());
                running().any(|other| other.evidence(&destination).is_none_or(|it| it.is_renamed))
            };
            self.terms = Terms {
                routes: self.terms.routes.also_since(running().flat_map(|it| &it.routes)),
                new_destinations: self.config.destinations.keys().filter(is_new).cloned().collect(),
            };
        }
        let fan_outs = self.config.routes.iter().map(|route| &route.destinations).filter(|names| names.len() > 1);
        let (decision, admission) = self.candidate.decide(&Situation {
            own,
            others: &Vec::from_iter(self.peers.all().chain(&self.remote_workers)),
            routes: &self.terms.routes,
            results,
            stored,
            is_interrupted: self.peers.has_lost_one || !self.remote_workers.is_empty(),
            may_deliver: fan_outs.flatten().all(|name| !self.terms.new_destinations.contains(name)),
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
