//! A new worker becomes ready only when it can do what the running workers do. Kubernetes keeps those until then.
//!
//! ```text
//!   checks ──nothing fails that works for the others──► trial ──it delivers──► ready
//!     ▲  └──► waits, without lanes and webhooks           │
//!     └───────────────gives its lanes back ◄──────────────┘
//! ```
//!
//! Workers ask each other, so this needs no operator. [`Comparison`] has the rule.

pub(super) mod checks;
mod others;
mod trial;

use std::{collections::BTreeSet, time::Duration};

use anyhow::bail;
use queuebox_admin::StartupRouter;
use queuebox_api::{
    Secret,
    checked::{Route, current_name},
    status::{Comparison, Connector, Failure, RunningWorker},
};
use queuebox_core::ports::Scope;
use queuebox_engine::worker::{Worker, lease_manager::fresh_seed};
use tokio::time::Instant;

use self::{checks::Checks, others::OtherWorkers, trial::Trial};
use super::{Prepared, STOPPED_EARLY, host_name};
use crate::signals::Signals;

/// Pause between two comparisons.
const PAUSE: Duration = Duration::from_secs(2);
/// The same once a user has to act.
const LONG_PAUSE: Duration = Duration::from_secs(10);
/// Pause after the first failed trial. It doubles, because each trial costs messages an attempt.
const TRIAL_PAUSE: Duration = Duration::from_secs(60);
const TRIAL_PAUSE_MAX: Duration = Duration::from_secs(900);

/// Returns when this worker may be ready, with the engine if a trial has started it. `others` is `HOST:PORT`.
pub(super) async fn prove(
    prepared: &Prepared,
    others: &str,
    startup: &StartupRouter,
    signals: &mut Signals,
) -> anyhow::Result<Option<Worker>> {
    let Prepared { loaded, parts, database } = prepared;
    let mut candidate = Candidate {
        prepared,
        startup,
        checks: Checks::new(loaded),
        others: OtherWorkers::new(others, &loaded.relay)?,
        comparison: Comparison::default(),
        begun: Instant::now(),
        failed_trial: None,
    };
    let mut pause = TRIAL_PAUSE;
    loop {
        let trial = tokio::select! {
            trial = candidate.wait() => trial,
            () = signals.next() => bail!(STOPPED_EARLY),
        };
        let Some(trial) = trial else { return Ok(None) };
        let secrets = candidate.secrets();
        let store = database.database.store.clone();
        let worker = Worker::start(parts.worker.clone(), store, parts.metrics.clone(), fresh_seed());
        let failures = tokio::select! {
            failures = trial.failures(worker.watch()) => Some(failures),
            () = signals.next() => None,
        };
        if failures.as_ref().is_some_and(Vec::is_empty) {
            return Ok(Some(worker));
        }
        worker.stop(loaded.relay.drain_timeout).await;
        let Some(failures) = failures else { bail!(STOPPED_EARLY) };
        candidate.failed_trial = Some(FailedTrial { failures, secrets, repeat_at: Instant::now() + pause });
        pause = (pause * 2).min(TRIAL_PAUSE_MAX);
    }
}

/// This worker before it is ready.
struct Candidate<'a> {
    prepared: &'a Prepared,
    startup: &'a StartupRouter,
    checks: Checks,
    others: OtherWorkers,
    comparison: Comparison,
    begun: Instant,
    failed_trial: Option<FailedTrial>,
}

struct FailedTrial {
    failures: Vec<Failure>,
    /// It says nothing about other values.
    secrets: Vec<Option<Secret>>,
    repeat_at: Instant,
}

impl Candidate<'_> {
    /// Waits until nothing is in the way. Returns the trial that is still needed.
    async fn wait(&mut self) -> Option<Trial> {
        let mut logged = String::new();
        loop {
            let mut running = self.others.running().await;
            if running.is_empty() && !self.comparison.is_confirmed() && !self.are_others_registered().await {
                return None;
            }
            let failures = self.failures().await;
            if !failures.is_empty() {
                self.others.add_failures(&mut running).await;
            }
            let running: Vec<RunningWorker> = running.into_values().collect();
            let routes = &self.prepared.loaded.relay.routes;
            let renamed: Vec<_> = running.iter().map(|it| with_current_names(it.clone(), routes)).collect();
            let obstacles = self.comparison.obstacles(&failures, &renamed, self.begun.elapsed());
            let due = self.failed_trial.as_ref().filter(|it| it.repeat_at <= Instant::now());
            if obstacles.iter().all(|obstacle| due.is_some_and(|it| it.failures.contains(obstacle))) {
                return self.trial(&running, &failures, obstacles);
            }
            let why = obstacles.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
            if why != logged {
                tracing::warn!("not ready, leaving the work to the running workers: {why}");
                logged.clone_from(&why);
            }
            if self.comparison.is_confirmed() {
                self.startup.block_rollout(&why);
                tokio::time::sleep(LONG_PAUSE).await;
            } else {
                self.startup.report_step(&format!("it compares itself with the running workers: {why}"));
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// What fails in the checks, and what has failed in the last trial.
    async fn failures(&mut self) -> Vec<Failure> {
        let secrets = self.secrets();
        self.failed_trial.take_if(|trial| trial.secrets != secrets);
        let mut failures = self.checks.failures().await;
        failures.extend(self.failed_trial.iter().flat_map(|trial| trial.failures.clone()));
        failures
    }

    /// `failures` are excused, except for those of an earlier trial that is `repeated`.
    fn trial(&self, running: &[RunningWorker], failures: &[Failure], repeated: Vec<Failure>) -> Option<Trial> {
        if running.is_empty() {
            tracing::warn!(address = self.others.address(), "starting without a comparison: no other worker responds");
            return None;
        }
        let relay = &self.prepared.loaded.relay;
        let is_known = |name: &String| running.iter().flat_map(|it| &it.status.destinations).any(|it| it.name == *name);
        // A failed trial would leave copies behind of which the running workers could only make dead letters.
        if relay.routes.iter().any(|route| route.destinations.len() > 1 && !route.destinations.iter().all(is_known)) {
            return None;
        }
        // Only the first pod of a rollout is tried, so that neither the others nor scaling take longer.
        let is_tried = running.iter().filter_map(|it| it.status.worker.as_deref()).any(is_of_same_replica_set);
        let is_needed = |name: &String| {
            let is_in = |list: &[Failure]| list.iter().any(|it| it.connector == Connector::Destination(name.clone()));
            is_in(&repeated) || (!is_tried && !is_in(failures) && running.iter().any(|it| it.delivers_to(name)))
        };
        let destinations = relay.destinations.iter().filter(|it| !it.paused);
        let names: BTreeSet<String> = destinations.map(|it| it.name.clone()).filter(is_needed).collect();
        if repeated.is_empty() {
            self.startup.report_step("it delivers its first messages");
        }
        (!names.is_empty()).then(|| Trial::new(names, repeated, self.prepared.parts.metrics.clone()))
    }

    /// The database knows of workers that the DNS doesn't name yet, or that cannot be reached.
    async fn are_others_registered(&self) -> bool {
        let Ok(survey) = self.prepared.database.database.store.survey(Scope::Outbox).await else { return false };
        let own = &self.prepared.parts.worker.relay;
        let mut live = survey.workers.iter().filter(|it| it.live && it.relay_uid == own.relay_uid);
        live.any(|it| pod_of(&it.worker) != own.worker_name)
    }

    fn secrets(&self) -> Vec<Option<Secret>> {
        let loaded = &self.prepared.loaded;
        loaded.references.iter().map(|used| loaded.secrets.resolve(&used.reference).ok()).collect()
    }
}

/// A renamed Destination is not a new one, so it must still work.
fn with_current_names(mut worker: RunningWorker, routes: &[Route]) -> RunningWorker {
    let rename = |name: &mut String| *name = current_name(routes, name).to_string();
    worker.status.destinations.iter_mut().for_each(|it| rename(&mut it.name));
    for failure in worker.failures.iter_mut().flatten() {
        if let Connector::Destination(name) = &mut failure.connector {
            rename(name);
        }
    }
    worker
}

/// A worker registers as `POD-SUFFIX`.
fn pod_of(worker: &str) -> &str {
    worker.rsplit_once('-').map_or(worker, |(pod, _)| pod)
}

/// The names of a ReplicaSet's pods differ only in their last five characters.
fn is_of_same_replica_set(worker: &str) -> bool {
    let (pod, own) = (pod_of(worker), host_name());
    let common = own.len().checked_sub(5).and_then(|end| own.get(..end));
    pod != own && pod.len() == own.len() && common.is_some_and(|common| pod.starts_with(common))
}
