//! A worker's part in the rollout check. As a new worker it is a [candidate], and as a running one it says what it delivers.

mod candidate;
mod handover;
mod objections;
mod remote;
mod takeovers;
mod unproven;
mod verdicts;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use queuebox_core::{Fault, blame::Part, ports::Store};
use tokio::time::Instant;

pub(super) use self::handover::Handover;
pub use self::verdicts::Verdicts;
use self::{
    candidate::{Candidate, Situation},
    takeovers::Takeover,
    unproven::Unproven,
    verdicts::Verdict,
};
use super::{HealthOptions, serving::Decision};
use crate::{
    config::RelayConfig,
    lease::RolloutState,
    outbox::{
        evidence::{
            attempts::{self, Attempts},
            endings::TrialResults,
            routes::RouteChange,
        },
        trial::Terms,
    },
    worker::peers::{Connector, Peers, RolloutSection, WorkerRecord},
};

pub(super) struct Rollout {
    config: Arc<RelayConfig>,
    candidate: Candidate,
    unproven: Unproven,
    remote_workers: Vec<WorkerRecord>,
    /// `None` outside of Kubernetes, and once the database knows that this worker's template has passed.
    verdicts: Option<Verdicts>,
    /// The verdict on its template that the database had at the last read of the lanes.
    stored: Option<Verdict>,
    /// What it has found next to workers of other templates.
    takeovers: BTreeSet<Takeover>,
    /// What limits this worker until it has passed.
    pub terms: Terms,
    pub state: RolloutState,
}

/// What a candidate knows of itself besides the records.
pub(super) struct Moment {
    pub has_lanes: bool,
    pub have_secrets_changed: bool,
    pub clock: Duration,
}

impl Rollout {
    pub fn new(config: Arc<RelayConfig>, options: &HealthOptions) -> Self {
        Self {
            candidate: Candidate::default(),
            unproven: Unproven::default(),
            remote_workers: options.remote_workers.iter().filter_map(|text| remote::parse(text, &config)).collect(),
            verdicts: options.template.as_ref().map(|template| Verdicts::new(&config, template)),
            stored: None,
            takeovers: BTreeSet::new(),
            terms: Terms {
                routes: RouteChange::new(config.clone()),
                new_destinations: BTreeSet::new(),
                takeovers: BTreeSet::new(),
            },
            state: if options.is_candidate { RolloutState::Checking } else { RolloutState::Admitted },
            config,
        }
    }

    pub fn has_passed(&self) -> bool {
        self.state == RolloutState::Admitted
    }

    /// Whether the check has begun next to running workers.
    pub fn has_begun(&self) -> bool {
        self.candidate.verdict().is_some()
    }

    pub fn blamed(&self) -> Vec<Part> {
        self.candidate.blamed()
    }

    /// The record for new workers on other tables.
    pub fn summarize(&self, own: &WorkerRecord) -> WorkerRecord {
        remote::summarize(own, &self.terms.routes)
    }

    /// Reads what other pods of this template have found.
    pub async fn load_verdict(&mut self, store: &dyn Store) -> Result<(), Fault> {
        let Some(verdicts) = self.verdicts else { return Ok(()) };
        self.stored = verdicts.load(store).await?;
        if verdicts.has_passed(store).await? {
            self.state = RolloutState::Admitted;
        }
        Ok(())
    }

    /// Stores what this pod has found, so that it outlives the pod.
    pub async fn save_verdict(&mut self, store: &dyn Store, is_candidate: bool) -> Result<(), Fault> {
        let Some(verdicts) = self.verdicts else { return Ok(()) };
        if !is_candidate {
            verdicts.record_pass(store).await?;
            self.verdicts = None;
        } else if let Some(verdict) = self.candidate.verdict() {
            verdicts.save(store, verdict, self.stored.take()).await?;
        }
        Ok(())
    }

    /// Writes into the `new` record what this worker delivers and ends, and what it has yet to prove.
    pub fn report(
        &mut self,
        new: &mut WorkerRecord,
        old: &WorkerRecord,
        peers: &Peers,
        attempts: &mut Attempts,
        now: Instant,
    ) {
        let endings = &mut attempts.endings;
        attempts::watch(&mut endings.watched, peers.all().flat_map(|it| &it.rollout.withheld));
        new.rollout = RolloutSection {
            template: old.rollout.template.clone(),
            is_candidate: old.rollout.is_candidate,
            also_ended: attempts::confirmed(&endings.watched),
            ..RolloutSection::default()
        };
        if new.rollout.template.is_some() {
            let delivered = attempts.delivered_topics.current(now);
            let unrouted = endings.unrouted_topics.current(now);
            new.rollout.routes = self.terms.routes.digests(delivered.union(&endings.topics.current(now)));
            new.rollout.topics = &delivered - &unrouted;
            new.rollout.partly_routed_topics = &delivered & &unrouted;
        }
        self.unproven.mark(new, old, peers);
    }

    /// Takes one step of the check. While it goes on, the record and `attempts` get the state of its trial.
    pub fn check(&mut self, own: &mut WorkerRecord, peers: &Peers, attempts: &mut Attempts, at: &Moment) -> Decision {
        let mut results = attempts.endings.trial.take().unwrap_or_default();
        let twins = peers.all().filter(|it| it.has_template_of(own));
        results.used_routes.extend(twins.flat_map(|it| &it.rollout.used_routes));
        let earlier = peers.running().filter(|it| !it.has_template_of(own));
        self.takeovers.extend(earlier.flat_map(|it| takeovers::find(&self.config, it)));
        self.update_terms(peers);
        let of_new = self.takeovers.iter().filter(|it| self.terms.new_destinations.contains(&it.own));
        own.rollout.predecessors = of_new.map(|it| (it.own.clone(), it.theirs.clone())).collect();
        let decision = self.decide(own, peers, &results, at);
        if !self.has_passed() {
            results.withheld.clear();
            own.rollout.used_routes.clone_from(&results.used_routes);
            own.rollout.withheld = self.candidate.withheld();
            own.rollout.wanted_lanes.clone_from(&self.candidate.wanted_lanes);
            attempts.endings.trial = Some(results);
        }
        decision
    }

    fn update_terms(&mut self, peers: &Peers) {
        let running = || peers.running().chain(&self.remote_workers);
        if running().next().is_some() {
            let is_new = |name: &&String| {
                let destination = Connector::Destination((*name).clone());
                running().any(|other| other.evidence(&destination).is_none_or(|it| it.is_renamed))
            };
            self.terms = Terms {
                routes: self.terms.routes.also_since(running().flat_map(|it| &it.rollout.routes)),
                new_destinations: self.config.destinations.keys().filter(is_new).cloned().collect(),
                takeovers: self.takeovers.iter().map(|it| (it.topic.clone(), it.own.clone())).collect(),
            };
        }
    }

    fn decide(&mut self, own: &WorkerRecord, peers: &Peers, results: &TrialResults, at: &Moment) -> Decision {
        let can_go_back =
            |name: &String| !self.terms.new_destinations.contains(name) || own.rollout.predecessors.contains_key(name);
        let fan_outs = self.config.routes.iter().map(|route| &route.destinations).filter(|names| names.len() > 1);
        let (decision, state) = self.candidate.decide(&Situation {
            own,
            others: &Vec::from_iter(peers.all().chain(&self.remote_workers)),
            routes: &self.terms.routes,
            results,
            stored: self.stored.as_ref(),
            is_interrupted: peers.has_lost_one || !self.remote_workers.is_empty(),
            may_deliver: fan_outs.flatten().all(can_go_back),
            has_lanes: at.has_lanes,
            have_secrets_changed: at.have_secrets_changed,
            now: at.clock,
        });
        self.state = state;
        decision
    }
}
