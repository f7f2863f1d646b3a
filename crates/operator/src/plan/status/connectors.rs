//! The statuses of Destinations and Sources.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use queuebox_api::{
    Kind,
    checked::{DestinationConnector, SourceConnector},
    condition::ConditionType as Type,
    spec::status::{DestinationStatus, SourceStatus},
};
use serde_json::Value;

use super::{Progress, pause, refs, secret_missing, set_health};
use crate::plan::{
    cause::Cause,
    conditions::{Conditions, State, find},
    group::{Key, Outcome},
    health::Health,
    names,
    object_view::{ObjectView, from_json},
    reason,
    rollout::{Rollout, Step},
    sync_waves,
    timers::ProblemTimers,
    workers::RelayView,
};

/// What is missing until the Relays run the current state of an object.
fn pending_rollout(views: &[&RelayView<'_>], key: &Key, missing: &[String], now: Timestamp) -> Option<Cause> {
    let is_behind = |view: &&&RelayView<'_>| {
        // Helm would end its wait for a correction too early if it saw this ready, and the Relay still stalled.
        let was_blocked = find(view.conditions(), Type::Ready).is_some_and(|it| it.reason == reason::ROLLOUT_BLOCKED);
        was_blocked || !view.rollout(now).has_run || view.configuration.is_none_or(|it| it.last_good.contains(key))
    };
    let behind = views.iter().find(is_behind).map(|view| {
        Cause::new(reason::RELAY_NOT_READY, format!("Relay {} does not run its current state yet", view.seen.name()))
    });
    behind.or_else(|| (!missing.is_empty()).then(|| secret_missing(missing)))
}

/// A pipeline may wait for a Source or Destination alone, so it is stalled with the manifests of its Relay.
fn blocked_rollout(views: &[&RelayView<'_>], now: Timestamp) -> Option<Cause> {
    views.iter().find_map(|view| match view.rollout(now) {
        Rollout { has_run: false, step: Step::Stuck(cause) } if cause.reason == reason::ROLLOUT_BLOCKED => {
            Some(Cause::new(cause.reason, format!("Relay {}: {}", view.seen.name(), cause.message)))
        }
        _ => None,
    })
}

/// Status of a Destination. `views` are the Relays that use it.
pub fn destination(
    seen: &ObjectView,
    views: &[&RelayView<'_>],
    outcome: &Outcome,
    timers: &mut BTreeMap<String, ProblemTimers>,
    now: Timestamp,
) -> DestinationStatus {
    let key = (Kind::Destination, seen.name().to_owned());
    let mut conditions = Conditions::new(seen.conditions(), seen.generation(), now);
    let mut missing: Vec<String> = views.iter().flat_map(|view| view.missing(key.0, seen.name(), now)).collect();
    missing.sort();
    missing.dedup();
    let fault = refs(&mut conditions, outcome, &key, &missing, None).or_else(|| blocked_rollout(views, now));
    let ready = if views.is_empty() { reason::NOT_REFERENCED } else { reason::READY };
    Progress::of(fault, pending_rollout(views, &key, &missing, now)).say(&mut conditions, ready);
    sync_waves::report_if_last(&mut conditions, &key, views, now);
    let paused = seen.controls().paused;
    let worst = if paused { Health::Paused } else { worst(seen.name(), views, timers, now) };
    set_health(&mut conditions, Type::Delivering, &worst);
    match views.iter().find_map(|view| view.paused_by_user(seen.name(), now)).filter(|_| !paused) {
        Some(by_user) => conditions.set(Type::Paused, State::True, reason::PAUSED_BY_USER, &by_user),
        None => pause(&mut conditions, paused),
    }
    let relays: Vec<String> = views.iter().map(|view| view.seen.name().to_owned()).take(64).collect();
    DestinationStatus {
        observed_generation: Some(seen.generation()),
        summary: Some(conditions.summary()),
        conditions: Some(conditions.list()),
        kind: DestinationConnector::kind_in(seen.spec()).map(str::to_owned),
        endpoint: DestinationConnector::endpoint_in(seen.spec()).map(str::to_owned),
        relays: (!relays.is_empty()).then_some(relays),
    }
}

/// The state of the Relay with the worst deliveries.
fn worst(name: &str, views: &[&RelayView<'_>], timers: &mut BTreeMap<String, ProblemTimers>, now: Timestamp) -> Health {
    let rank = |health: &Health| match health {
        Health::Failing(_) => 4,
        Health::Unchanged => 3,
        Health::Unknown(_) => 2,
        Health::Paused => 1,
        Health::Healthy => 0,
    };
    let of_relay = |view: &&RelayView<'_>| {
        let relay = view.seen.name();
        match view.delivering_to(name, timers.entry(relay.to_owned()).or_default(), now) {
            Health::Failing(cause) => {
                Health::Failing(Cause::new(cause.reason, format!("Relay {relay}: {}", cause.message)))
            }
            other => other,
        }
    };
    // Among equals the first one counts, so that the status does not change with each reconcile.
    let healths: Vec<Health> = views.iter().map(of_relay).collect();
    let worst = healths.into_iter().rev().max_by_key(rank);
    worst.unwrap_or_else(|| Health::Unknown(Cause::new(reason::NOT_REFERENCED, "no route of a Relay names it")))
}

/// Status of a Source. `view` is its Relay, if there is one.
pub fn source(
    seen: &ObjectView,
    view: Option<&RelayView<'_>>,
    outcome: &Outcome,
    timers: &mut BTreeMap<String, ProblemTimers>,
    now: Timestamp,
) -> SourceStatus {
    let key = (Kind::Source, seen.name().to_owned());
    let mut conditions = Conditions::new(seen.conditions(), seen.generation(), now);
    let missing = view.map(|view| view.missing(key.0, seen.name(), now)).unwrap_or_default();
    let warning = view.and_then(|view| view.rejected_webhooks(seen.name(), now));
    let fault = refs(&mut conditions, outcome, &key, &missing, warning);
    let views: Vec<&RelayView<'_>> = view.into_iter().collect();
    let fault = fault.or_else(|| blocked_rollout(&views, now));
    Progress::of(fault, pending_rollout(&views, &key, &missing, now)).say(&mut conditions, reason::READY);
    sync_waves::report_if_last(&mut conditions, &key, &views, now);
    let paused = seen.controls().paused;
    let it = match view {
        _ if paused => Health::Paused,
        None => Health::Unknown(Cause::new(reason::NO_WORKERS, "its Relay does not exist")),
        Some(view) => view.receiving(seen.name(), timers.entry(view.seen.name().to_owned()).or_default(), now),
    };
    set_health(&mut conditions, Type::Receiving, &it);
    pause(&mut conditions, paused);
    let consumption = seen.spec().get("consumption").and_then(Value::as_str).unwrap_or("push");
    SourceStatus {
        observed_generation: Some(seen.generation()),
        summary: Some(conditions.summary()),
        conditions: Some(conditions.list()),
        kind: SourceConnector::kind_in(seen.spec()).map(str::to_owned),
        consumption: Some(consumption.to_owned()),
        url: view.and_then(|view| webhook_url(seen, view, now)),
    }
}

/// The address at which the workers serve an HTTP Source. A change shows only when its rollout has ended.
fn webhook_url(seen: &ObjectView, view: &RelayView<'_>, now: Timestamp) -> Option<String> {
    let shown = from_json::<SourceStatus>(seen.status()).url;
    if shown.is_some() && !view.rollout(now).has_run {
        return shown;
    }
    let relay = view.checked()?;
    let source = relay.sources.iter().find(|it| it.name == seen.name())?;
    let SourceConnector::Http(http) = &source.connector else { return None };
    let host = format!("{}.{}.svc", names::workload(view.seen.name()), seen.namespace());
    Some(format!("http://{host}:{}{}{}", relay.http.port, relay.inbox.base_path, http.settings.path))
}
