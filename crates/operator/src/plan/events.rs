//! Events: one line for users at each transition, none while nothing changes.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use queuebox_api::{Kind, condition::ConditionType as Type};

use super::{
    conditions::{State, find, find_in_state},
    object_view::ObjectView,
    reason,
    replicas::{Limit, Setter},
    workers::RelayView,
};

/// One event.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Event {
    /// Kind of the object that it is about.
    pub kind: Kind,
    /// Its name.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// Something is wrong.
    pub is_warning: bool,
    /// One word.
    pub reason: String,
    /// One sentence.
    pub note: String,
}

/// Conditions whose transitions cause an event.
const SPOKEN_OF: [Type; 8] = [
    Type::Ready,
    Type::Stalled,
    Type::Delivering,
    Type::Receiving,
    Type::DeadLettering,
    Type::ScalingActive,
    Type::Paused,
    Type::Crashing,
];
/// Conditions that cause an event only with this reason.
const NOTABLE: [(Type, &str); 3] = [
    (Type::UpgradePending, reason::SET_ASIDE),
    (Type::Warning, reason::WEBHOOKS_REJECTED),
    (Type::Warning, reason::DATABASE_FULL),
];
/// Conditions that are bad if true.
const BAD_WHEN_TRUE: [Type; 3] = [Type::Stalled, Type::DeadLettering, Type::Crashing];
/// Reasons for a temporary `Ready=False` in normal operation.
const ORDINARY: [&str; 2] = [reason::ROLLING_OUT, reason::RELAY_NOT_READY];

/// Events of the step from the current conditions to those in `after`.
pub fn transitions(kind: Kind, seen: &ObjectView, after: &[Condition]) -> Vec<Event> {
    let before = seen.conditions();
    let is_stalled = find_in_state(after, Type::Stalled, State::True).is_some();
    let mut events = Vec::new();
    for Condition { type_, status, reason, message, .. } in after {
        let notable = NOTABLE.into_iter().find(|(_, its_reason)| its_reason == reason).map(|(kind, _)| kind);
        let Some(name) = SPOKEN_OF.into_iter().find(|it| it.as_str() == type_).or(notable) else { continue };
        let (is_true, is_false) = (status == State::True.as_str(), status == State::False.as_str());
        let is_bad_when_true = BAD_WHEN_TRUE.contains(&name) || notable.is_some();
        let has_no_workers = reason == reason::NO_READY_WORKERS;
        let is_news = match find(&before, name) {
            Some(old) => {
                let is_fault = (is_true && is_bad_when_true) || has_no_workers;
                old.status != *status || (is_fault && old.reason != *reason)
            }
            // At first sight only problems are reported.
            None => is_true && is_bad_when_true,
        };
        // A stall includes everything that its Ready says.
        let is_said = name == Type::Ready && is_false && is_stalled;
        // A Relay says this once, by Ready or Stalled.
        let is_said = is_said || (has_no_workers && matches!(name, Type::Delivering | Type::Receiving));
        if !is_news || is_said || status == State::Unknown.as_str() || (is_bad_when_true && is_false) {
            continue;
        }
        let is_warning = match name {
            Type::Delivering | Type::Receiving | Type::ScalingActive => is_false && reason != reason::STANDING_BY,
            Type::Ready => is_false && !ORDINARY.contains(&reason.as_str()),
            _ => is_bad_when_true,
        };
        let note = if message.is_empty() { format!("{type_} is {status} ({reason})") } else { message.clone() };
        let (name, uid) = (seen.name().to_owned(), seen.uid().to_owned());
        events.push(Event { kind, name, uid, is_warning, reason: reason.clone(), note });
    }
    events
}

/// The number of workers changes.
pub fn scaled(view: &RelayView<'_>) -> Option<Event> {
    let (before, after) = (view.deployment.as_ref()?.asked_for(), view.decision.replicas);
    let why = match (view.decision.setter, &view.decision.limit) {
        (Setter::Fixed, _) => "spec.replicas",
        (Setter::Paused, _) => "paused",
        (Setter::BuiltIn, None | Some(Limit::Stabilizing)) => "the backlog",
        (Setter::BuiltIn, Some(Limit::Maximum)) => "the backlog, up to maxReplicas",
        (Setter::BuiltIn, Some(Limit::Lanes(_))) => "the backlog, up to the lanes that have something to do",
        (Setter::BuiltIn, Some(Limit::Pace)) => "the backlog, as fast as is allowed",
    };
    (before != after && view.is_managed()).then(|| Event {
        kind: Kind::Relay,
        name: view.seen.name().to_owned(),
        uid: view.seen.uid().to_owned(),
        is_warning: false,
        reason: reason::SCALED.to_owned(),
        note: format!("from {before} to {after} workers by {why}"),
    })
}

/// `spec.replicas` has changed from `before` without an effect. The API server tells `kubectl scale` that it worked.
pub fn ignored_replicas(view: &RelayView<'_>, before: Option<i32>) -> Option<Event> {
    let replicas = view.controls.replicas.unwrap_or(0);
    (view.autoscaling.is_some() && before? != replicas).then(|| Event {
        kind: Kind::Relay,
        name: view.seen.name().to_owned(),
        uid: view.seen.uid().to_owned(),
        is_warning: true,
        reason: reason::REPLICAS_IGNORED.to_owned(),
        note: format!(
            "spec.replicas: {replicas} has no effect with spec.autoscaling: set its minReplicas or maxReplicas"
        ),
    })
}
