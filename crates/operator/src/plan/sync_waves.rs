//! Argo CD applies a wave only when all earlier ones are healthy, and any manifest of a Relay may hold the correction of
//! a failed rollout. So only the last of them may show that failure.
//!
//! That is usually the Relay. Otherwise the condition `RolledOut` tells `deploy/argocd/health.lua`, which sees one object
//! at a time.

use k8s_openapi::jiff::Timestamp;
use queuebox_api::{Kind, condition::ConditionType};

use super::{
    Observed,
    cause::Cause,
    conditions::{Conditions, State},
    group::{Key, named},
    object_view::ObjectView,
    reason,
    rollout::{Rollout, Step},
    workers::RelayView,
};

const WAVE_ANNOTATION: &str = "argocd.argoproj.io/sync-wave";

fn wave(object: &ObjectView) -> i64 {
    object.annotation(WAVE_ANNOTATION).and_then(|it| it.parse().ok()).unwrap_or(0)
}

/// The last of the Relay's Sources and Destinations that are in a later wave than the Relay.
pub fn last_after(relay: &ObjectView, observed: &Observed) -> Option<Key> {
    let is_later = |object: &&ObjectView| wave(object) > wave(relay);
    let routed = named(relay.spec());
    let destinations = observed.destinations.iter().filter(is_later).filter(|it| routed.contains(it.name()));
    let sources = observed.sources.iter().filter(is_later).filter(|it| it.controls().relay() == relay.name());
    let all = destinations.map(|it| (Kind::Destination, it)).chain(sources.map(|it| (Kind::Source, it)));
    let (_, kind, name) = all.map(|(kind, it)| (wave(it), kind, it.name())).max()?;
    Some((kind, name.to_owned()))
}

/// Names the object that shows the rollouts of this Relay, if that is another one.
pub fn refer_to_last(conditions: &mut Conditions, view: &RelayView<'_>) {
    if let Some((kind, name)) = &view.last_in_sync {
        let message = format!("{kind} {name} is in a later sync wave, and shows the result");
        conditions.set(ConditionType::RolledOut, State::Unknown, reason::LATER_SYNC_WAVE, &message);
    }
}

/// Shows the worst rollout of those Relays whose last object this is.
pub fn report_if_last(conditions: &mut Conditions, key: &Key, views: &[&RelayView<'_>], now: Timestamp) {
    let relays = views.iter().filter(|view| view.last_in_sync.as_ref() == Some(key) && view.is_managed());
    let results = relays.map(|view| (view.seen.name(), result(view, now)));
    let worst = results.min_by_key(|(_, (state, _))| (*state != State::False, *state != State::Unknown));
    if let Some((relay, (state, cause))) = worst {
        conditions.set(ConditionType::RolledOut, state, cause.reason, &format!("Relay {relay}: {}", cause.message));
    }
}

/// `Unknown` makes Argo CD wait without a limit, so everything that time does not end is `False`.
fn result(view: &RelayView<'_>, now: Timestamp) -> (State, Cause) {
    let fault = view.refused.clone().or_else(|| view.unready.clone());
    let failing = view.unproven_deliveries(now).filter(|it| it.reason == reason::FAILING_SINCE_ROLLOUT);
    let is_hopeless = view.configuration.is_none() || (view.awaits_report(now) && view.silent.is_some());
    match (fault, view.rollout(now)) {
        (Some(cause), _) | (None, Rollout { step: Step::Stuck(cause), .. }) => (State::False, cause),
        (None, Rollout { has_run: false, step: Step::Going(cause) }) => {
            (if is_hopeless { State::False } else { State::Unknown }, cause)
        }
        _ => match failing {
            Some(cause) => (State::False, cause),
            None => (State::True, Cause::new(reason::DONE, "its manifests are rolled out")),
        },
    }
}
