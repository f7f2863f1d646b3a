//! The status of a Relay.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use queuebox_api::{
    Kind, condition::ConditionType as Type, problem::Reason, spec::status::RelayStatus, status::CauseKind,
};

use super::{Progress, hands_off, numbers::numbers, pause, refs, set_health};
use crate::plan::{
    cause::{self, Cause},
    conditions::{Conditions, State},
    deployment::DeploymentView,
    group::{Key, Outcome, named},
    health::Health,
    names, reason,
    replicas::{Decision, Limit, Setter},
    rollout::Step,
    sample::freshest,
    stalls, sync_waves,
    timers::ProblemTimers,
    workers::RelayView,
};

/// Normal age of the oldest due row, if no target is set.
const OLDEST_AGE: Duration = Duration::from_secs(300);
/// Age of the oldest due row from which a limit of a Destination is reported.
const LIMITED_AFTER: Duration = Duration::from_secs(5);
/// Number of rows without a route within a minute that is no longer a slip.
const NO_ROUTE_MAX: i64 = 100;
/// The members of `spec.database` that name a kind of database.
const DATABASES: [&str; 4] = ["postgres", "sqlserver", "mysql", "sqlite"];

/// Status of a Relay.
pub fn relay(view: &RelayView<'_>, outcome: &Outcome, timers: &mut ProblemTimers, now: Timestamp) -> RelayStatus {
    if view.hands_off {
        return hands_off(view, now);
    }
    let seen = view.seen;
    let mut conditions = Conditions::new(view.conditions().to_vec(), seen.generation(), now);
    let key = (Kind::Relay, seen.name().to_owned());
    let missing = view.missing(Kind::Relay, seen.name(), now);
    let fault = refs(&mut conditions, outcome, &key, &missing, warning(view, now))
        .map(|fault| with_deleted(fault, view, outcome));
    let rollout = view.rollout(now);
    progress(view, fault, rollout.has_run, rollout.step)
        .say(&mut conditions, if view.is_paused() { reason::PAUSED } else { reason::READY });
    set_health(&mut conditions, Type::Delivering, &delivering(view, timers, now));
    scaling(&mut conditions, &view.decision, shared_limit(view, now));
    match &view.faults.crash {
        Some(crash) => conditions.set_cause(Type::Crashing, State::True, &crash.cause),
        None => conditions.set(Type::Crashing, State::False, reason::NO_CRASHES, ""),
    }
    match &view.upgrade_waits {
        Some(why) => conditions.set_cause(Type::UpgradePending, State::True, why),
        None => conditions.set(Type::UpgradePending, State::False, reason::NOT_WAITING, ""),
    }
    let numbers = numbers(view, now);
    match numbers.backlog.as_ref().and_then(|it| it.dead) {
        Some(dead) if dead > 0 => {
            let text =
                format!("`kubectl queuebox explain {}` says how to list them, and to send them again", seen.name());
            conditions.set(Type::DeadLettering, State::True, reason::DEAD_ROWS, &text);
        }
        Some(_) => conditions.set(Type::DeadLettering, State::False, reason::NO_DEAD_ROWS, ""),
        None => conditions.set(Type::DeadLettering, State::Unknown, reason::PENDING, "not counted yet"),
    }
    pause(&mut conditions, view.is_paused());
    sync_waves::refer_to_last(&mut conditions, view);
    let ready = view.deployment.as_ref().map_or(0, DeploymentView::ready_pods);
    let database = DATABASES.into_iter().find(|kind| seen.spec()["database"].get(kind).is_some());
    let rolled_out = view.configuration.filter(|_| rollout.has_run && !view.is_unproven()).map(|it| it.hash.clone());
    RelayStatus {
        observed_generation: Some(seen.generation()),
        summary: Some(conditions.summary()),
        conditions: Some(conditions.list()),
        replicas: Some(view.deployment.as_ref().map_or(0, DeploymentView::pods)),
        ready_replicas: Some(ready),
        workers: Some(format!("{ready}/{}", view.decision.replicas)),
        selector: Some(format!("{}={}", names::RELAY_LABEL, names::short(seen.name()))),
        database: database.map(str::to_owned),
        paused: Some(State::from(view.is_paused()).as_str().to_owned()),
        version: super::version::version(view, now),
        admin_enabled: view.controls.is_admin_enabled().then_some(true),
        config_hash: rolled_out.or_else(|| view.status.config_hash.clone()),
        ..numbers
    }
}

/// What may fail with the next worker or the next message.
fn warning(view: &RelayView<'_>, now: Timestamp) -> Option<Cause> {
    if view.is_unproven() && view.rollout_blocked(now).is_none() {
        return Some(Cause::new(reason::UNPROVEN, "no worker has run these manifests yet: scale up to try them"));
    }
    let unproven = view.unproven_deliveries(now);
    if unproven.as_ref().is_some_and(|it| it.reason == reason::FAILING_SINCE_ROLLOUT) {
        return unproven;
    }
    let causes = |kind| view.fresh(now).flat_map(|sample| &sample.status.causes).filter(move |it| it.kind == kind);
    if let Some(deleted) = causes(CauseKind::SecretDeleted).map(|it| &it.reason).min() {
        return Some(Cause::new(reason::SECRET_DELETED, cause::readable(deleted)));
    }
    // The cause has an age only while the worker still has its lanes.
    let aside = causes(CauseKind::WorkerImpaired).filter(|it| it.for_seconds.is_none()).map(|it| &it.message).min();
    let limits = [
        (CauseKind::DatabaseFull, reason::DATABASE_FULL),
        (CauseKind::MaxInFlightExceeded, reason::MAX_IN_FLIGHT_EXCEEDED),
        (CauseKind::BurstExceeded, reason::BURST_EXCEEDED),
    ];
    let exceeded = limits.into_iter().find_map(|(kind, reason)| {
        causes(kind).map(|it| &it.message).min().map(|it| Cause::new(reason, cause::readable(it)))
    });
    aside.map(|it| Cause::new(reason::WORKER_IMPAIRED, cause::readable(it))).or(unproven).or(exceeded)
}

/// Says what becomes of the messages of a deleted Destination.
fn with_deleted(fault: Cause, view: &RelayView<'_>, outcome: &Outcome) -> Cause {
    let is_deleted = |key: &&Key| {
        let is_missed =
            fault.reason == Reason::DestinationNotFound.as_str() && named(view.seen.spec()).contains(&key.1);
        key.0 == Kind::Destination && is_missed && !outcome.problems.contains_key(key)
    };
    let Some((_, name)) = view.configuration.and_then(|it| it.last_good.iter().find(is_deleted)) else { return fault };
    let text =
        format!("messages wait for the deleted Destination {name}; create it again, or remove it from the routes");
    Cause::new(fault.reason, format!("{text}: {}", fault.message))
}

/// The limit of a Destination that messages have waited for, for more than a moment.
fn shared_limit(view: &RelayView<'_>, now: Timestamp) -> Option<String> {
    freshest(view.samples, now).filter(|(_, outbox)| outbox.oldest_due_age_seconds >= LIMITED_AFTER.as_secs_f64())?;
    let destinations = view.fresh(now).flat_map(|sample| &sample.status.destinations);
    let (name, limit) = destinations.filter_map(|it| Some((&it.name, it.limited_by.as_ref()?))).min()?;
    Some(format!("more workers would not help: messages wait for {limit} of Destination {name}"))
}

/// A configuration that has run leaves the Relay ready while one of its workers is ready, whatever happens to later
/// changes.
fn progress(view: &RelayView<'_>, fault: Option<Cause>, has_run: bool, step: Step) -> Progress {
    let (stuck, going) = match step {
        Step::Done => (None, None),
        Step::Going(cause) => (None, Some(cause)),
        Step::Stuck(cause) => (Some(cause), None),
    };
    let going = view.unready.clone().or(going);
    let down = view.unready.clone().filter(|_| view.is_down_for_good);
    let blocked = stuck.as_ref().filter(|it| it.reason == reason::ROLLOUT_BLOCKED);
    let down = down.map(|down| match blocked {
        Some(blocked) => {
            Cause::new(down.reason, format!("{}; the rollout is blocked: {}", down.message, blocked.message))
        }
        None => down,
    });
    // A manifest may be invalid only because of its hidden fields.
    let hidden = view.refused.clone().filter(|it| it.reason == reason::FIELDS_HIDDEN);
    let stalled = hidden.or_else(|| fault.clone()).or_else(|| view.refused.clone()).or(down).or(stuck);
    let unready =
        if has_run { fault.or_else(|| view.unready.clone()) } else { stalled.clone().or_else(|| going.clone()) };
    Progress { unready, stalled, going }
}

fn delivering(view: &RelayView<'_>, timers: &mut ProblemTimers, now: Timestamp) -> Health {
    if let Some(health) = view.common_delivery() {
        return health;
    }
    if let Some(cause) = stalls::reported(view.fresh(now)) {
        return Health::Failing(cause);
    }
    let Some((_, outbox)) = freshest(view.samples, now) else { return Health::Unchanged };
    let destinations: Vec<String> = match view.configuration {
        Some(configuration) => configuration.relay.destinations.iter().map(|it| it.name.clone()).collect(),
        None => named(view.seen.spec()).into_iter().collect(),
    };
    let healths: Vec<(&str, Health)> =
        destinations.iter().map(|name| (name.as_str(), view.delivering_to(name, timers, now))).collect();
    let failing: Vec<String> = healths
        .iter()
        .filter_map(|(name, health)| match health {
            Health::Failing(cause) => Some(format!("Destination {name}: {}", cause.message)),
            _ => None,
        })
        .collect();
    let limit =
        view.autoscaling.filter(|it| it.has_target_oldest_age).map_or(OLDEST_AGE, |it| it.target_oldest_age * 10);
    if !failing.is_empty() {
        let rollout = view.unproven_deliveries(now).filter(|it| it.reason == reason::FAILING_SINCE_ROLLOUT);
        let texts = Vec::from_iter(failing.into_iter().chain(rollout.map(|it| it.message)));
        Health::Failing(Cause::new(reason::DESTINATION_FAILING, texts.join("; ")))
    } else if view.fresh(now).map(|sample| sample.status.no_route_per_minute).sum::<i64>() > NO_ROUTE_MAX {
        let text = format!(
            "more than {NO_ROUTE_MAX} messages within a minute had no route: `kubectl queuebox dead-letters {} \
             list --code no_route` says what each needs",
            view.seen.name()
        );
        Health::Failing(Cause::new(reason::NO_ROUTE, text))
    } else if outbox.oldest_due_age_seconds > limit.as_secs_f64() {
        let text = format!("a message has been due for more than {}", queuebox_api::format_duration(limit));
        Health::Failing(Cause::new(reason::OLDEST_AGE_EXCEEDED, text))
    } else if healths.iter().any(|(_, it)| *it == Health::Unchanged) {
        // A failure that has not lasted long enough changes nothing yet.
        Health::Unchanged
    } else {
        Health::Healthy
    }
}

fn scaling(conditions: &mut Conditions, decision: &Decision, shared_limit: Option<String>) {
    match (decision.setter, decision.metrics_lost) {
        (Setter::Paused, _) => conditions.set(Type::ScalingActive, State::False, reason::PAUSED, ""),
        (Setter::Fixed, _) => {
            conditions.set(
                Type::ScalingActive,
                State::True,
                reason::FIXED,
                "the number is spec.replicas, which /scale sets",
            );
        }
        (Setter::BuiltIn, false) => {
            let text = "the number follows the backlog; spec.replicas is ignored";
            conditions.set(Type::ScalingActive, State::True, reason::BUILT_IN, text);
        }
        (Setter::BuiltIn, true) => {
            let text = "no worker has reported a count recently, so the number of workers stays";
            conditions.set(Type::ScalingActive, State::False, reason::METRICS_UNAVAILABLE, text);
        }
    }
    // Messages for other Destinations may need more workers all the same.
    if let Some(text) = shared_limit.filter(|_| !matches!(decision.limit, Some(Limit::Maximum | Limit::Pace))) {
        return conditions.set(Type::ScalingLimited, State::True, reason::DESTINATION_LIMIT, &text);
    }
    let (limited, reason, text) = match &decision.limit {
        None => (false, reason::WITHIN_LIMITS, ""),
        Some(Limit::Maximum) => {
            (true, reason::TOO_MANY_REPLICAS, "the backlog needs more workers than maxReplicas allows")
        }
        Some(Limit::Lanes(_)) => (true, reason::NO_MORE_LANES, "more workers would have nothing to do"),
        Some(Limit::Pace) => {
            (true, reason::SCALE_UP_LIMIT, "growing by at most 4 workers, or to twice as many, within a minute")
        }
        Some(Limit::Stabilizing) => {
            (true, reason::SCALE_DOWN_STABILIZED, "fewer workers are enough, but not for five minutes yet")
        }
    };
    conditions.set(Type::ScalingLimited, limited.into(), reason, text);
}
