//! The state of a Relay's workers, from their Deployment, their pods and their reports.
//!
//! Most problems count only if they last, see the constants. With a poll and a reconcile every ten seconds, each is in
//! the status within 45 seconds. What the kubelet reports counts at once.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::jiff::Timestamp;
use k8s_openapi::{api::core::v1::Pod, apimachinery::pkg::apis::meta::v1::Condition};
use queuebox_api::{
    Kind, checked,
    condition::ConditionType,
    spec::status::RelayStatus,
    status::{CauseKind, Readiness},
};

use super::{
    cause::{self, Cause},
    conditions,
    controls::Controls,
    deployment::DeploymentView,
    group::{Configuration, Key},
    object_view::ObjectView,
    pods::Faults,
    reason,
    replicas::{Decision, Setter},
    sample::{DATABASE_DOWN_AFTER, Sample},
    timers::{Problem, ProblemTimers},
};

/// Time after which workers that don't respond count as not reporting.
const SILENT_AFTER: Duration = Duration::from_secs(30);
/// Time after which a Relay without a ready worker is not ready, even if its pods may just be slow to start.
const UNREADY_AFTER: Duration = Duration::from_secs(120);
/// … if it has run before, and Kubernetes says what its pods wait for.
const EXPLAINED_AFTER: Duration = Duration::from_secs(20);

/// Everything about one Relay that its statuses need.
pub struct RelayView<'a> {
    /// The Relay.
    pub seen: &'a ObjectView,
    /// The fields of its spec that the operator acts on.
    pub controls: Controls,
    /// Its current status.
    pub status: RelayStatus,
    /// The configuration of its workers.
    pub configuration: Option<&'a Configuration>,
    /// The number of its workers.
    pub decision: Decision,
    /// The current Deployment.
    pub deployment: Option<DeploymentView<'a>>,
    /// Its pods.
    pub pods: Vec<&'a Pod>,
    /// Those of them that have the current template.
    pub new_pods: Vec<&'a Pod>,
    /// Reports of all pods.
    pub samples: &'a [Sample],
    /// `spec.autoscaling`.
    pub autoscaling: Option<checked::Autoscaling>,
    /// The checks or the API server refuse the objects that its workers need, or their names are used by others.
    pub refused: Option<Cause>,
    /// Why an upgrade of its workers has not started.
    pub upgrade_waits: Option<Cause>,
    /// The Source or Destination that Argo CD applies last, if that is in a later wave than the Relay.
    pub last_in_sync: Option<Key>,
    /// Whether the annotation `queuebox.io/reconcile` is "false".
    pub hands_off: bool,
    /// Why nothing can be delivered, whatever the state of Sources and Destinations.
    pub blocked: Option<Cause>,
    /// Why another Relay delivers the messages of this database. Sources still receive.
    pub standing_by: Option<Cause>,
    /// Why no worker responds.
    pub silent: Option<Cause>,
    /// Why no worker is ready.
    pub unready: Option<Cause>,
    /// Whether a user has to act on that. A new Relay gets time, since its database may be just as new.
    pub is_down_for_good: bool,
    /// What is wrong with its pods.
    pub faults: Faults,
}

impl RelayView<'_> {
    /// `spec.paused`.
    pub fn is_paused(&self) -> bool {
        self.decision.setter == Setter::Paused
    }

    /// Whether the operator may change its objects. While a Relay is being deleted they are the garbage collector's,
    /// which keeps them if the user asked for that.
    pub fn is_managed(&self) -> bool {
        !self.hands_off && !self.seen.is_deleting()
    }

    /// Current reports of workers. One whose rollout is blocked does no work, and says nothing about it.
    pub fn fresh(&self, now: Timestamp) -> impl Iterator<Item = &Sample> {
        self.samples
            .iter()
            .filter(move |sample| sample.is_fresh(now) && sample.status.cause(CauseKind::RolloutBlocked).is_none())
    }

    pub(super) fn checked(&self) -> Option<&checked::Relay> {
        self.configuration.map(|it| &it.relay)
    }

    /// Finds what keeps all workers from working. `unreachable` contains the reason for each pod that did not respond.
    /// `relays` names Relays of other namespaces by their UID.
    pub fn find_problems(
        &mut self,
        unreachable: &BTreeMap<String, String>,
        timers: &mut ProblemTimers,
        now: Timestamp,
    ) {
        let wanted = if self.is_paused() { 0 } else { self.deployment.as_ref().map_or(0, DeploymentView::replicas) };
        self.faults = Faults::of(&self.pods, self.checked(), now);
        let fresh: Vec<&Sample> = self.fresh(now).collect();
        let why = || self.why_not_running();

        let is_silent = wanted > 0 && fresh.is_empty();
        let silence = timers.lasting(Problem::Silence, is_silent, now);
        // Their last reports were current for a while after they stopped responding.
        let have_stopped = !self.samples.is_empty() && !unreachable.is_empty();
        let silent = (is_silent && (have_stopped || silence >= SILENT_AFTER)).then(|| {
            let unreachable = || unreachable.values().next().cloned();
            let before = || self.said(reason::NOT_REPORTING).map(str::to_owned);
            let message = why().or_else(unreachable).or_else(before);
            Cause::new(reason::NOT_REPORTING, message.unwrap_or_else(|| "no worker responds".to_owned()))
        });

        let has_none = wanted > 0 && self.deployment.as_ref().is_some_and(|it| it.ready_pods() == 0);
        let without = timers.lasting(Problem::NoReadyWorkers, has_none, now);
        let has_run = self.status.config_hash.as_ref().is_some_and(|hash| !hash.is_empty());
        let is_explained = has_run && without >= EXPLAINED_AFTER && why().is_some();
        let is_lasting = self.faults.are_lasting() || self.is_login_refused_at_start(now);
        let unready = (has_none && (is_lasting || is_explained || without >= UNREADY_AFTER)).then(|| {
            let reported = self.database_failing(now);
            let message = why().or(reported).unwrap_or_else(|| format!("none of {wanted} workers is ready"));
            Cause::new(reason::NO_READY_WORKERS, message)
        });

        let reported = fresh.iter().map(|sample| sample.status.without_database()).min().flatten();
        let observed = timers.lasting(Problem::Database, reported.is_some(), now);
        let is_down = reported.is_some_and(|reported| reported.max(observed) >= DATABASE_DOWN_AFTER);
        let blocked = is_down.then(|| {
            let message = self.database_failing(now);
            let message = message.unwrap_or_else(|| "workers cannot register in the database".to_owned());
            Cause::new(reason::DATABASE_UNAVAILABLE, message)
        });
        self.is_down_for_good = unready.is_some() && (has_run || without >= UNREADY_AFTER);
        (self.silent, self.unready, self.blocked) = (silent, unready, blocked);
    }

    /// Whether a worker waits for a login that the database accepts.
    pub fn is_login_refused_at_start(&self, now: Timestamp) -> bool {
        self.fresh(now).any(|it| it.status.readiness == Readiness::Starting && it.status.database.login_refused)
    }

    /// The conditions of its current status.
    pub fn conditions(&self) -> &[Condition] {
        self.status.conditions.as_deref().unwrap_or_default()
    }

    /// The message of `Delivering` in the current status, if it has this reason.
    fn said(&self, reason: &str) -> Option<&str> {
        let delivering = conditions::find(self.conditions(), ConditionType::Delivering)?;
        (delivering.reason == reason).then_some(&delivering.message)
    }

    /// Whether no worker reaches the database. The status knows it before a new operator process has a report.
    pub fn has_lost_database(&self) -> bool {
        let is_blocked = self.blocked.as_ref().is_some_and(|it| it.reason == reason::DATABASE_UNAVAILABLE);
        is_blocked || (self.samples.is_empty() && self.said(reason::DATABASE_UNAVAILABLE).is_some())
    }

    /// Who owns the tables instead of these workers. `relays` are the Relays of this cluster that own them, by UID.
    pub fn why_standing_by(&self, relays: &BTreeMap<String, String>, cluster: &str, now: Timestamp) -> Option<Cause> {
        let mut statuses = self.fresh(now).map(|sample| &sample.status);
        let status = statuses.next().filter(|_| statuses.all(|it| it.stand_by.is_some()))?;
        let said = status.stand_by.as_deref()?;
        let Some(owner) = status.tables_owner.clone() else { return Some(Cause::new(reason::TABLES_IN_USE, said)) };
        if let Some(relay) = relays.get(&owner.uid) {
            let message = format!("Relay {relay} already uses the tables of this database: give each Relay its own");
            return Some(Cause::new(reason::TABLES_IN_USE, message));
        }
        let of_cluster = owner.cluster.as_ref().map(|name| format!(" of cluster {name}")).unwrap_or_default();
        let said = format!("Relay {}{of_cluster} works these tables", owner.name);
        Some(match owner.cluster {
            Some(other) if other != cluster => Cause::new(reason::STANDING_BY, format!("standing by: {said}")),
            Some(_) => Cause::new(reason::TABLES_IN_USE, said),
            None => {
                let advice = "give each Relay its own database, or set clusterName in both clusters";
                Cause::new(reason::TABLES_IN_USE, format!("{said}: {advice}"))
            }
        })
    }

    /// Why workers do not run, from their pods, or from the Deployment if it cannot create any.
    pub fn why_not_running(&self) -> Option<String> {
        self.faults.why().or_else(|| self.deployment.as_ref()?.replica_failure())
    }

    /// Why workers do not reach the database, or which Secret they wait for.
    pub fn database_failing(&self, now: Timestamp) -> Option<String> {
        let missing = self.missing(Kind::Relay, "", now);
        if !missing.is_empty() {
            return Some(format!("workers wait for {}", missing.join(", ")));
        }
        self.fresh(now).find_map(|sample| cause::of_status(&sample.status, self.checked()))
    }
}
