//! The statuses of Relays, Sources and Destinations.
//!
//! Invariants:
//! - Every condition is set at first sight, and refers to one generation.
//! - `Ready` does not flap: once a configuration is rolled out it stays true as long as a worker is ready, whatever
//!   scaling and delivery do.
//! - A summary is one line with the most important message.

mod connectors;
mod numbers;
mod relay;
mod version;

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use queuebox_api::{Problem, condition::ConditionType as Type, problem::Reason, spec::status::RelayStatus};

pub use self::{
    connectors::{destination, source},
    relay::relay,
};
use super::{
    cause::{Cause, describe},
    conditions::{Conditions, State, is_same},
    group::{Key, Outcome},
    health::Health,
    object_view::to_json,
    reason,
    sample::age,
    workers::RelayView,
};

/// `Accepted`, `ResolvedRefs` and `Warning`, from the results of the checks and from missing keys. Returns the problem
/// if a user has to act. `warning` is one that the checks don't know.
fn refs(
    conditions: &mut Conditions,
    outcome: &Outcome,
    key: &Key,
    missing: &[String],
    warning: Option<Cause>,
) -> Option<Cause> {
    let problems = outcome.problems.get(key).map(Vec::as_slice).unwrap_or_default();
    let checked = outcome.warnings.get(key).map(|it| Cause::new(reason::CHECK_WARNINGS, texts(&Vec::from_iter(it))));
    let both = |first: Cause, second: Cause| Cause::new(first.reason, format!("{}; {}", first.message, second.message));
    match warning.into_iter().chain(checked).reduce(both) {
        Some(cause) => conditions.set_cause(Type::Warning, State::True, &cause),
        None => conditions.set(Type::Warning, State::False, reason::NO_WARNINGS, ""),
    }
    let is_ref = |problem: &&Problem| matches!(problem.reason, Reason::DestinationNotFound | Reason::RelayNotFound);
    let own: Vec<&Problem> = problems.iter().filter(|problem| !is_ref(problem)).collect();
    let refs: Vec<&Problem> = problems.iter().filter(is_ref).collect();
    let cause = |problems: &[&Problem]| Some(Cause::new(problems.first()?.reason.as_str(), texts(problems)));
    let (own, refs) = (cause(&own), cause(&refs));
    match &own {
        None => conditions.set(Type::Accepted, State::True, reason::ACCEPTED, ""),
        Some(cause) => conditions.set_cause(Type::Accepted, State::False, cause),
    }
    match &refs {
        Some(cause) => conditions.set_cause(Type::ResolvedRefs, State::False, cause),
        None if missing.is_empty() => conditions.set(Type::ResolvedRefs, State::True, reason::RESOLVED_REFS, ""),
        None => conditions.set_cause(Type::ResolvedRefs, State::False, &secret_missing(missing)),
    }
    own.or(refs)
}

fn secret_missing(missing: &[String]) -> Cause {
    Cause::new(reason::SECRET_KEY_MISSING, format!("workers wait for {}", missing.join(", ")))
}

fn texts(problems: &[&Problem]) -> String {
    let shown: Vec<String> = problems.iter().copied().map(describe).collect();
    shown.join("; ")
}

/// Input for `Ready`, `Reconciling` and `Stalled`.
#[derive(Default)]
struct Progress {
    /// Why it is not ready, if it is not.
    unready: Option<Cause>,
    /// A user has to act.
    stalled: Option<Cause>,
    /// It needs time.
    going: Option<Cause>,
}

impl Progress {
    /// For objects that are ready as soon as nothing is wrong and nothing is missing.
    fn of(stalled: Option<Cause>, going: Option<Cause>) -> Self {
        Self { unready: stalled.clone().or_else(|| going.clone()), stalled, going }
    }

    fn say(&self, conditions: &mut Conditions, ready: &str) {
        match &self.unready {
            Some(cause) => conditions.set_cause(Type::Ready, State::False, cause),
            None => conditions.set(Type::Ready, State::True, ready, ""),
        }
        match (&self.stalled, &self.going) {
            (Some(_), _) => conditions.set(Type::Reconciling, State::False, reason::STALLED, ""),
            (None, Some(cause)) => conditions.set_cause(Type::Reconciling, State::True, cause),
            (None, None) => conditions.set(Type::Reconciling, State::False, reason::DONE, ""),
        }
        match &self.stalled {
            Some(cause) => conditions.set_cause(Type::Stalled, State::True, cause),
            None => conditions.set(Type::Stalled, State::False, reason::NOT_STALLED, ""),
        }
    }
}

/// `Delivering` or `Receiving`.
fn set_health(conditions: &mut Conditions, kind: Type, health: &Health) {
    match health {
        Health::Healthy => conditions.set(kind, State::True, kind.as_str(), ""),
        Health::Failing(cause) => conditions.set_cause(kind, State::False, cause),
        Health::Unknown(cause) => conditions.set_cause(kind, State::Unknown, cause),
        Health::Paused => conditions.set(kind, State::Unknown, reason::PAUSED, ""),
        Health::Unchanged => {
            // Reports from a time when no worker responded don't describe the current workers.
            let before = conditions.before(kind).map(|it| it.reason.as_str());
            let is_of_nobody = matches!(
                before,
                Some(reason::NO_WORKERS | reason::NO_READY_WORKERS | reason::NOT_REPORTING | reason::PAUSED)
            );
            if is_of_nobody || !conditions.keep(kind) {
                conditions.set(kind, State::Unknown, reason::PENDING, "waiting for the first report of a worker");
            }
        }
    }
}

fn pause(conditions: &mut Conditions, paused: bool) {
    if paused {
        conditions.set(Type::Paused, State::True, reason::PAUSED_BY_SPEC, "paused by spec.paused");
    } else {
        conditions.set(Type::Paused, State::False, reason::NOT_PAUSED, "");
    }
}

/// Objects that must not be reconciled only get `Paused`. Everything else stays.
fn hands_off(view: &RelayView<'_>, now: Timestamp) -> RelayStatus {
    let mut conditions = Conditions::new(view.conditions().to_vec(), view.seen.generation(), now);
    let message = "not reconciled: the annotation queuebox.io/reconcile is \"false\"";
    for kind in Type::ALL {
        if kind == Type::Paused {
            conditions.set(kind, State::True, reason::PAUSED_BY_ANNOTATION, message);
        } else {
            conditions.keep(kind);
        }
    }
    RelayStatus { conditions: Some(conditions.list()), summary: Some(message.to_owned()), ..view.status.clone() }
}

/// Adds `reportedAt`. It moves when the status is written anyway, and after `interval`.
pub fn date(status: &mut RelayStatus, view: &RelayView<'_>, interval: Duration, now: Timestamp) {
    status.reported_at.clone_from(&view.status.reported_at);
    let is_recent = status.reported_at.as_ref().is_some_and(|at| age(at.0, now) < interval);
    if !is_recent || !is_same(&to_json(&*status), view.seen.status()) {
        status.reported_at = Some(Time(now));
    }
}
