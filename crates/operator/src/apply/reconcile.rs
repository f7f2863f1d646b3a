//! Reconciles one object: read, plan, write.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    time::Duration,
};

use k8s_openapi::jiff::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use queuebox_api::Kind;
use tokio::time::Instant;

use super::{
    cache::{Cache, Subject, Watched},
    controller::Reconcile,
    leader_guard::{LeaderGuard, NotLeader},
    metrics::Metrics,
    poll::Samples,
    write::{Applied, Writer, refusal},
};
use crate::plan::{
    self, Memory, Observed, Plan, Settings,
    fleet::{Fleet, Role},
    object_view::ObjectView,
    release::Release,
    workload::Owned,
};

/// Number of Relays from which unchanged statuses are written less often, so that the rate of these writes stays.
const REPORTS_PER_INTERVAL: usize = 200;
/// When a Relay is checked again whose rollout lacks only the report of a worker.
const REPORT_EXPECTED_IN: Duration = Duration::from_secs(1);
/// After this number of failures in a row, as by a broken webhook of its namespace, no other Relay waits for a Relay.
const FAILURES_MAX: u32 = 3;

/// How often things are done although nothing has changed.
#[derive(Debug, Clone, Copy)]
pub struct Intervals {
    /// Each object is checked.
    pub reconcile: Duration,
    /// The status of each Relay is written.
    pub report: Duration,
}

/// Why an object has to be reconciled again.
#[derive(Debug, thiserror::Error)]
pub enum Failed {
    /// Another process leads.
    #[error(transparent)]
    NotLeader(#[from] NotLeader),
    /// Some writes failed. The others succeeded.
    #[error("{0}")]
    Writes(String),
}

/// What is remembered of an object between two reconciles.
#[derive(Default)]
struct Known {
    memory: Memory,
    /// The last refusal of the API server.
    refused: Option<String>,
    /// Whether its Deployment has yet to get the operator's release.
    awaits_upgrade: bool,
    /// Failures in a row.
    failures: u32,
}

/// Reconciles objects of all three kinds.
pub struct Reconciler {
    cache: Cache,
    samples: Samples,
    writer: Writer,
    settings: Settings,
    metrics: Metrics,
    gate: LeaderGuard,
    intervals: Intervals,
    known: Mutex<HashMap<Subject, Known>>,
    fleet: Mutex<Fleet>,
}

impl Reconcile for Reconciler {
    type Error = Failed;

    async fn reconcile(&self, subject: Subject) -> Result<Duration, Failed> {
        let begun = Instant::now();
        let outcome = self.look_and_write(&subject).await;
        let took = begun.elapsed();
        self.metrics.reconcile_seconds.observe(took.as_secs_f64());
        self.metrics.relays.set(i64::try_from(self.cache.count(Kind::Relay)).unwrap_or(i64::MAX));
        self.metrics.reconciles.with_label_values(&[if outcome.is_ok() { "ok" } else { "error" }]).inc();
        if let Some(known) = self.known().get_mut(&subject) {
            known.failures = if outcome.is_ok() { 0 } else { known.failures.saturating_add(1) };
            if known.awaits_upgrade && known.failures >= FAILURES_MAX {
                self.fleet().record(&title(&subject), Some(Role::Aside));
            }
        }
        // The scheduler prefers its own work when it is always busy, so half of the time is left for changes.
        let objects = u32::try_from(self.cache.count(subject.kind)).unwrap_or(u32::MAX);
        let round = took.saturating_mul(2).saturating_mul(objects);
        outcome.map(|sooner| sooner.unwrap_or(self.intervals.reconcile.max(round)))
    }

    fn failures(&self, subject: &Subject) -> u32 {
        let failures = self.known().get(subject).map_or(0, |known| known.failures);
        // The pauses stay short while other Relays wait for news of this one.
        if self.fleet().is_upgrading(&title(subject)) { failures.min(FAILURES_MAX) } else { failures }
    }
}

impl Reconciler {
    /// See the fields.
    pub fn new(
        cache: Cache,
        samples: Samples,
        writer: Writer,
        settings: Settings,
        metrics: Metrics,
        gate: LeaderGuard,
        intervals: Intervals,
    ) -> Self {
        let (known, fleet) = (Mutex::default(), Mutex::default());
        Self { cache, samples, writer, settings, metrics, gate, intervals, known, fleet }
    }

    /// Forgets the upgrades that it knew, since another operator process may have changed them.
    pub fn take_over(&self) {
        *self.fleet() = Fleet::default();
    }

    fn fleet(&self) -> MutexGuard<'_, Fleet> {
        self.fleet.lock()
    }

    fn known(&self) -> MutexGuard<'_, HashMap<Subject, Known>> {
        self.known.lock()
    }

    /// Returns when to check the object again, if that cannot wait for the next round.
    async fn look_and_write(&self, subject: &Subject) -> Result<Option<Duration>, Failed> {
        let mut observed = self.observe(subject);
        let mut plan = self.plan(subject, &mut observed);
        if subject.kind == Kind::Relay {
            let taken = self.taken(&observed, &plan).await?;
            if !taken.is_empty() {
                observed.taken = taken;
                plan = self.plan(subject, &mut observed);
                plan.desired.clear();
            }
        }
        if !observed.has_subject() {
            self.known().remove(subject);
        }
        let refused = self.write(&observed, &plan).await?;
        if plan.is_upgrade && (refused.is_some() || !observed.taken.is_empty()) {
            self.fleet().record(&title(subject), Some(Role::Aside));
        }
        if plan.awaits_report {
            self.samples.ask_soon(&observed);
        }
        let sooner = plan.awaits_report.then_some(REPORT_EXPECTED_IN);
        // A refusal is reported, and retried like any failure of this object.
        let outcome = refused.clone().map_or(Ok(sooner), |why| Err(Failed::Writes(why)));
        if let Some(known) = self.known().get_mut(subject) {
            known.refused = refused;
        }
        outcome
    }

    /// The object with everything that it depends on, in its current state.
    fn observe(&self, subject: &Subject) -> Observed {
        let mut observed = self.cache.observe(subject);
        let reports = self.samples.of(&subject.namespace);
        (observed.samples, observed.unreachable) = (reports.samples, reports.unreachable);
        observed.others = self.others(&observed);
        let is_new = |relay| observed.deployment(relay).is_none();
        if subject.kind == Kind::Relay && observed.relays.iter().any(is_new) && !self.fleet().is_proven() {
            observed.fallback = Release::fallback(&self.cache.all(Watched::Owned(Owned::Deployment)), &self.settings);
        }
        // Two more reports of its workers.
        observed.trial = self.intervals.reconcile * 2;
        let rounds = self.cache.count(Kind::Relay).div_ceil(REPORTS_PER_INTERVAL).max(1);
        observed.report_interval = Some(self.intervals.report.saturating_mul(rounds.try_into().unwrap_or(u32::MAX)));
        if let (Some(why), Some(relay)) =
            (self.known().get(subject).and_then(|known| known.refused.clone()), observed.relays.first())
        {
            observed.refused.insert(relay.uid().to_owned(), why);
        }
        observed
    }

    /// Relays in any namespace that own the tables of these workers.
    fn others(&self, observed: &Observed) -> BTreeMap<String, String> {
        let samples = observed.relays.iter().filter_map(|relay| observed.samples.get(relay.uid())).flatten();
        let owners: Vec<String> =
            samples.filter_map(|sample| Some(sample.status.tables_owner.as_ref()?.uid.clone())).collect();
        if owners.is_empty() {
            return BTreeMap::new();
        }
        let relays = self.cache.all(Watched::User(Kind::Relay)).into_iter();
        relays
            .filter(|relay| owners.iter().any(|uid| uid == relay.uid()))
            .map(|relay| (relay.uid().to_owned(), format!("{}/{}", relay.namespace(), relay.name())))
            .collect()
    }

    /// Holds the fleet's lock, so that two Relays cannot take the same turn.
    fn plan(&self, subject: &Subject, observed: &mut Observed) -> Plan {
        let (mut known, mut fleet) = (self.known(), self.fleet());
        let Known { memory, awaits_upgrade, .. } = known.entry(subject.clone()).or_default();
        if subject.kind != Kind::Relay {
            return plan::plan(observed, &self.settings, memory, Timestamp::now());
        }
        observed.turn = fleet.turn(&title(subject), self.cache.count(Kind::Relay));
        let plan = plan::plan(observed, &self.settings, memory, Timestamp::now());
        *awaits_upgrade = plan.is_upgrade || matches!(plan.role, Role::Candidate(_));
        fleet.record(&title(subject), observed.has_subject().then_some(plan.role));
        plan
    }

    /// Relays whose names are used by objects of others. Asks only about objects that are not known to be ours.
    async fn taken(&self, observed: &Observed, plan: &Plan) -> Result<BTreeMap<String, String>, Failed> {
        let mut taken = BTreeMap::new();
        for desired in &plan.desired {
            if live(observed, desired.kind, &desired.name).is_some() {
                continue;
            }
            self.may_write()?;
            let owner = self.writer.foreign_owner(&observed.namespace, desired).await;
            if let Some(owner) = owner.map_err(|error| Failed::Writes(error.to_string()))? {
                let (_, _, kind, _) = desired.kind.names();
                let text = format!("{kind} {} exists and belongs to {owner}: delete or rename one", desired.name);
                taken.insert(desired.owner.clone(), text);
            }
        }
        Ok(taken)
    }

    fn may_write(&self) -> Result<(), NotLeader> {
        if self.gate.is_open() { Ok(()) } else { Err(NotLeader) }
    }

    /// Carries out the plan. Returns why the API server refuses the object itself, if it does.
    async fn write(&self, observed: &Observed, plan: &Plan) -> Result<Option<String>, Failed> {
        let namespace = observed.namespace.as_str();
        let mut faults: BTreeSet<String> = BTreeSet::new();
        let mut refused = None;
        let count = |what: &str| self.metrics.writes.with_label_values(&[what]).inc();
        for desired in &plan.desired {
            self.may_write()?;
            match self.writer.apply(namespace, desired, live(observed, desired.kind, &desired.name)).await {
                Ok(Applied::Written) => count("object"),
                Ok(Applied::Unchanged) => {}
                Ok(Applied::Outdated) => return Ok(None),
                Err(error) => {
                    refused = refusal(&error).map(str::to_owned);
                    if refused.is_none() {
                        faults.insert(error.to_string());
                    }
                    // A Deployment without its ConfigMap would only start pods that fail.
                    break;
                }
            }
        }
        for garbage in &plan.garbage {
            self.may_write()?;
            match self.writer.delete(namespace, garbage).await {
                Ok(()) => count("delete"),
                Err(error) => drop(faults.insert(error.to_string())),
            }
        }
        for status in &plan.statuses {
            self.may_write()?;
            match self.writer.status(namespace, status).await {
                Ok(()) => count("status"),
                Err(error) => drop(faults.insert(error.to_string())),
            }
        }
        for event in &plan.events {
            self.may_write()?;
            self.writer.tell(namespace, event).await;
        }
        let faults: Vec<String> = faults.into_iter().collect();
        if faults.is_empty() { Ok(refused) } else { Err(Failed::Writes(faults.join("; "))) }
    }
}

fn live<'o>(observed: &'o Observed, kind: Owned, name: &str) -> Option<&'o ObjectView> {
    observed.owned.get(&kind)?.iter().find(|it| it.name() == name)
}

fn title(relay: &Subject) -> String {
    format!("{}/{}", relay.namespace, relay.name)
}
