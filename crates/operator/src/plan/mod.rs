//! Computes what to write from what exists. This is pure: no I/O, and no clock.
//!
//! ```text
//!   Observed (objects of one namespace) ─► group ─► configuration of each Relay
//!   samples of the workers ──► replicas ─┐            │
//!                                        ├─► workload ─► desired objects, garbage
//!                                        └─► status ───► statuses ─► events on transitions
//! ```

mod blocked;
pub mod cause;
pub mod conditions;
pub mod controls;
pub mod defaults;
pub mod deployment;
pub mod events;
mod fallback;
pub mod fleet;
mod garbage;
pub mod group;
pub mod health;
mod hidden_fields;
mod history;
pub mod names;
pub mod object_view;
mod observed;
mod own_fault;
pub mod pods;
pub(crate) mod reason;
pub mod release;
pub mod replicas;
pub mod rollout;
pub mod sample;
mod settings;
mod stalls;
pub mod status;
mod sync_waves;
pub mod timers;
pub mod upgrade;
pub mod upgrade_progress;
pub mod workers;
pub mod workload;

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use queuebox_api::{Kind, checked::Autoscaling, condition::RECONCILE_ANNOTATION, status::Readiness};
use serde_json::{Value, json};

use self::{
    cause::Cause,
    controls::Controls,
    deployment::DeploymentView,
    events::Event,
    fleet::Role,
    garbage::garbage,
    group::{Configuration, Given, Outcome},
    object_view::{ObjectView, from_json, to_json},
    release::Release,
    replicas::Decision,
    sample::{Sample, freshest},
    timers::{Problem, ProblemTimers},
    upgrade::Choice,
    workers::RelayView,
    workload::{Desired, Owned, Workload},
};
pub use self::{
    garbage::Garbage,
    observed::Observed,
    settings::{Settings, worker_pod},
};

/// Time within which the garbage collector removes the objects of a deleted Relay. What still exists after that stays.
const LEFTOVER_AFTER: Duration = Duration::from_secs(60);

/// What the operator remembers of a namespace between two plans. Losing it causes delays, but no harm.
#[derive(Debug, Clone, Default)]
pub struct Memory {
    /// Scaling, by the UID of the Relay.
    scaling: BTreeMap<String, replicas::Memory>,
    /// Since when each problem lasts, by the name of the Relay.
    timers: BTreeMap<String, ProblemTimers>,
    /// `spec.replicas` at the last plan, by the UID of the Relay.
    replicas: BTreeMap<String, i32>,
}

/// A status that differs from the current one.
#[derive(Debug, Clone, PartialEq)]
pub struct NewStatus {
    /// Kind of the object.
    pub kind: Kind,
    /// Name of the object.
    pub name: String,
    /// All of the status.
    pub status: Value,
}

/// The result of planning.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Plan {
    /// The desired objects, in this order, whether they already exist or not.
    pub desired: Vec<Desired>,
    /// Objects to delete.
    pub garbage: Vec<Garbage>,
    /// Statuses to write.
    pub statuses: Vec<NewStatus>,
    /// Events for users.
    pub events: Vec<Event>,
    /// Whether workers are replaced only because the operator changed, now or as soon as possible.
    pub is_upgrade: bool,
    /// What the planned Relay means for the upgrade of others.
    pub role: Role,
    /// Whether a rollout lacks only the report of a new worker, which is worth asking for at once.
    pub awaits_report: bool,
}

/// Computes what to write.
pub fn plan(written: &Observed, settings: &Settings, memory: &mut Memory, now: Timestamp) -> Plan {
    // With the defaults that its workers have, the configuration of a Relay changes only when users change it.
    let defaults_of = |relay: &ObjectView| Release::of_relay(relay, written, settings).within(settings).relay_defaults;
    let observed = defaults::apply(written, defaults_of);
    let mut outcome = configure(&observed);
    for relay in &written.relays {
        if let Some(cause) = hidden_fields::find(relay, written) {
            outcome.configurations.remove(relay.name());
            outcome.hidden.insert(relay.name().to_owned(), cause);
        }
    }
    plan_with(written, &observed, &outcome, settings, memory, now)
}

fn configure(observed: &Observed) -> Outcome {
    group::configure(&Given {
        namespace: &observed.namespace,
        relays: &observed.relays,
        sources: &observed.sources,
        destinations: &observed.destinations,
        config_maps: observed.owned(Owned::ConfigMap),
        deployments: observed.owned(Owned::Deployment),
    })
}

/// `observed` is `written` with defaults.
fn plan_with(
    written: &Observed,
    observed: &Observed,
    outcome: &Outcome,
    settings: &Settings,
    memory: &mut Memory,
    now: Timestamp,
) -> Plan {
    memory.forget_others(observed);
    let mut plan = Plan::default();
    let mut views: Vec<RelayView<'_>> =
        observed.relays.iter().map(|relay| view(observed, relay, outcome, settings, memory, now)).collect();
    // Relays whose objects cannot be applied while those of an earlier Relay exist.
    let mut held: BTreeSet<&str> = BTreeSet::new();
    for view in &mut views {
        if !observed.is_planned(Kind::Relay, view.seen) {
            continue;
        }
        if let Some(event) = events::scaled(view) {
            plan.events.push(event);
        }
        if !view.is_managed() {
            continue;
        }
        plan.awaits_report |= view.awaits_report(now) && view.silent.is_none();
        let before = memory.replicas.insert(view.seen.uid().to_owned(), view.controls.replicas.unwrap_or(0));
        plan.events.extend(events::ignored_replicas(view, before));
        let Some(configuration) = view.configuration else {
            let scaled = view.deployment.as_ref().map(|live| workload::scaled(view.seen, live, view.decision.replicas));
            plan.desired.extend(scaled.map(|it| fallback::apply(it, view, observed, now)));
            continue;
        };
        let timers = memory.timers.entry(view.seen.name().to_owned()).or_default();
        let (choice, objects) = objects(view, configuration, written, settings, timers, now);
        (plan.is_upgrade, plan.role) = (choice.is_upgrade, choice.role);
        view.upgrade_waits.clone_from(&choice.waits);
        let leftover = objects.iter().find(|it| observed.is_of_another(it, view.seen));
        let lasting = timers.lasting(Problem::Leftover, leftover.is_some(), now);
        if let Some(leftover) = leftover {
            held.insert(view.seen.uid());
            if lasting >= LEFTOVER_AFTER {
                let message = format!(
                    "{} {} belongs to an earlier Relay of this name: delete it",
                    leftover.kind.names().2,
                    leftover.name
                );
                view.refused.get_or_insert(Cause::new(reason::LEFTOVER, message));
            }
        }
        plan.desired.extend(objects.into_iter().map(|it| fallback::apply(it, view, observed, now)));
    }
    plan.garbage = garbage(observed, &views, &plan.desired);
    plan.desired.retain(|it| !it.is_kept && !held.contains(it.owner.as_str()));
    statuses(observed, &views, outcome, memory, now, &mut plan);
    plan
}

/// Chooses the release of a Relay's workers, and creates its objects with it. `current` has the defaults of the release
/// that they have now.
fn objects(
    view: &RelayView<'_>,
    current: &Configuration,
    written: &Observed,
    settings: &Settings,
    timers: &mut ProblemTimers,
    now: Timestamp,
) -> (Choice, Vec<Desired>) {
    let (seen, deployment, replicas) = (view.seen, view.deployment.as_ref(), view.decision.replicas);
    let current_defaults = Release::of_relay(seen, written, settings).within(settings).relay_defaults;
    let configured = |settings: &Settings| {
        if settings.relay_defaults == current_defaults {
            return Cow::Borrowed(current);
        }
        let mut outcome = configure(&defaults::apply(written, |_| settings.relay_defaults.clone()));
        outcome.configurations.remove(seen.name()).map_or(Cow::Borrowed(current), Cow::Owned)
    };
    let configuration = &*configured(settings);
    let pod = workload::pod(settings, &configuration.relay.pod);
    let has_other_tables = view.has_other_tables(now);
    let wanted = Workload {
        seen,
        configuration,
        pod,
        replicas,
        settings,
        deployment,
        webhook_port: written.webhook_port(seen),
        has_run: view.rollout(now).has_run,
        has_other_tables,
        choice: None,
    };
    let choice = upgrade::choose(view, &wanted, written, timers, now);

    let settings = &choice.release.within(settings);
    let configuration = &*configured(settings);
    let pod = workload::pod(settings, &configuration.relay.pod);
    let objects = Workload { configuration, pod, settings, choice: Some(&choice), ..wanted }.objects();
    (choice, objects.into_iter().map(|it| hidden_fields::record(it, seen, written)).collect())
}

impl Memory {
    fn forget_others(&mut self, observed: &Observed) {
        let uids: BTreeSet<&str> = observed.relays.iter().map(ObjectView::uid).collect();
        let names: BTreeSet<&str> = observed.relays.iter().map(ObjectView::name).collect();
        self.scaling.retain(|uid, _| uids.contains(uid.as_str()));
        self.replicas.retain(|uid, _| uids.contains(uid.as_str()));
        self.timers.retain(|name, _| names.contains(name.as_str()));
    }
}

fn view<'a>(
    observed: &'a Observed,
    relay: &'a ObjectView,
    outcome: &'a Outcome,
    settings: &Settings,
    memory: &mut Memory,
    now: Timestamp,
) -> RelayView<'a> {
    let deployment = observed.deployment(relay).map(DeploymentView::new);
    let label = names::short(relay.name());
    let pods: Vec<_> =
        observed.pods.iter().filter(|pod| pod.labels().get(names::RELAY_LABEL) == Some(&label)).collect();
    let is_current = |pod: &&_| deployment.as_ref().is_some_and(|it| it.is_current(pod, &observed.replica_sets));
    let new_pods = pods.iter().copied().filter(is_current).collect();
    let samples = observed.samples.get(relay.uid()).map(Vec::as_slice).unwrap_or_default();
    let controls = relay.controls();
    let decision = decide(relay, &controls, deployment.as_ref(), samples, memory, now);
    let taken = observed.taken.get(relay.uid()).map(|why| Cause::new(reason::NAME_TAKEN, why));
    let refused = || observed.refused.get(relay.uid()).map(|why| Cause::new(reason::REFUSED, why));
    let kept = || cause::of_kept_workers(outcome.kept.get(relay.name())?);
    let mut view = RelayView {
        seen: relay,
        configuration: outcome.configurations.get(relay.name()),
        decision,
        deployment,
        pods,
        new_pods,
        samples,
        autoscaling: controls.autoscaling.map(|spec| Autoscaling {
            min_replicas: spec.min_replicas.unwrap_or(1),
            max_replicas: spec.max_replicas,
            target_pending: spec.target_pending.unwrap_or(5_000),
            target_oldest_age: spec.target_oldest_age.map_or(std::time::Duration::from_secs(30), |it| it.0),
            has_target_oldest_age: spec.target_oldest_age.is_some(),
        }),
        controls,
        status: from_json(relay.status()),
        refused: outcome.hidden.get(relay.name()).cloned().or(taken).or_else(kept).or_else(refused),
        hands_off: relay.annotation(RECONCILE_ANNOTATION) == Some("false"),
        upgrade_waits: None,
        last_in_sync: sync_waves::last_after(relay, observed),
        faults: pods::Faults::default(),
        is_down_for_good: false,
        blocked: None,
        standing_by: None,
        silent: None,
        unready: None,
    };
    let unreachable = observed.unreachable.get(relay.uid()).unwrap_or(const { &BTreeMap::new() });
    let timers = memory.timers.entry(relay.name().to_owned()).or_insert_with(|| ProblemTimers::resume(relay));
    view.find_problems(unreachable, timers, now);
    view.standing_by = view.why_standing_by(&observed.others, &settings.cluster_name, now);
    view
}

fn decide(
    relay: &ObjectView,
    controls: &Controls,
    deployment: Option<&DeploymentView<'_>>,
    samples: &[Sample],
    memory: &mut Memory,
    now: Timestamp,
) -> Decision {
    if controls.paused {
        return replicas::paused();
    }
    let Some(spec) = &controls.autoscaling else {
        memory.scaling.remove(relay.uid());
        return replicas::fixed(controls.replicas);
    };
    // Our own last value, not the current number, because another program may have scaled the Deployment.
    let current = deployment.map_or(0, DeploymentView::asked_for);
    let work = sample::work(samples, now);
    replicas::built_in(spec, current, work, memory.scaling.entry(relay.uid().to_owned()).or_default(), now)
}

fn statuses(
    observed: &Observed,
    views: &[RelayView<'_>],
    outcome: &Outcome,
    memory: &mut Memory,
    now: Timestamp,
    plan: &mut Plan,
) {
    let mut add = |kind: Kind, seen: &ObjectView, status: Value| {
        if !seen.is_deleting() && !conditions::is_same(&status, seen.status()) {
            plan.events.extend(events::transitions(kind, seen, &conditions::of_status(&status)));
            plan.statuses.push(NewStatus { kind, name: seen.name().to_owned(), status });
        }
    };
    for view in views.iter().filter(|view| observed.is_planned(Kind::Relay, view.seen)) {
        let timers = memory.timers.entry(view.seen.name().to_owned()).or_default();
        let mut status = status::relay(view, outcome, timers, now);
        status::date(&mut status, view, observed.report_interval.unwrap_or(Duration::MAX), now);
        add(Kind::Relay, view.seen, to_json(status));
    }
    for seen in observed.destinations.iter().filter(|seen| observed.is_planned(Kind::Destination, seen)) {
        let users = outcome.used_by.get(seen.name());
        let users: Vec<&RelayView<'_>> =
            views.iter().filter(|view| users.is_some_and(|users| users.contains(view.seen.name()))).collect();
        add(Kind::Destination, seen, to_json(status::destination(seen, &users, outcome, &mut memory.timers, now)));
    }
    for seen in observed.sources.iter().filter(|seen| observed.is_planned(Kind::Source, seen)) {
        let controls = seen.controls();
        let view = views.iter().find(|view| view.seen.name() == controls.relay());
        add(Kind::Source, seen, to_json(status::source(seen, view, outcome, &mut memory.timers, now)));
    }
}

/// The value for KEDA's metrics-api scaler. `None` if no worker has counted recently. `replicas` is the number
/// that the scaler has last asked for.
pub fn backlog(samples: &[Sample], replicas: Option<i32>, now: Timestamp) -> Option<Value> {
    let (at, outbox) = freshest(samples, now)?;
    let work = sample::work(samples, now)?;
    let ready = samples.iter().filter(|it| it.is_fresh(now) && it.status.readiness == Readiness::Ready).count();
    // The last report of a worker that is leaving must not bring it back.
    let current = i32::try_from(ready).unwrap_or(i32::MAX).min(replicas.unwrap_or(i32::MAX));
    Some(json!({
        "neededWorkers": replicas::needed_by_default(current, work),
        "pending": outbox.pending,
        "startable": replicas::rows_to_share(work),
        "startableLanes": work.lanes,
        "oldestAgeSeconds": work.oldest_age_seconds,
        "dead": outbox.dead,
        "observedAt": at.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
    }))
}

#[cfg(test)]
mod tests;
