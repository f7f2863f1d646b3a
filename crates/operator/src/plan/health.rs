//! The health of a Relay's Sources and Destinations, from the reports of its workers.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use queuebox_api::{
    Kind,
    status::{CauseKind, DestinationState, DestinationStatus, SourceState},
};

use super::{
    cause::{self, Cause},
    reason,
    sample::Sample,
    timers::{Problem, ProblemTimers},
    workers::RelayView,
};

/// Time without a success after which a Destination counts as failing.
const FAILING_AFTER: Duration = Duration::from_secs(20);
/// … with at least this number of attempts.
const FAILURES_MIN: i64 = 3;
/// Time after which a Source that no worker receives from counts as down.
const DOWN_AFTER: Duration = Duration::from_secs(20);

/// The state of something that workers report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Health {
    /// It works.
    Healthy,
    /// It has not worked for a while.
    Failing(Cause),
    /// Unknown.
    Unknown(Cause),
    /// Not known yet: the last report stays.
    Unchanged,
    /// On purpose.
    Paused,
}

impl RelayView<'_> {
    /// The state of every Source and Destination, if it has one common cause.
    pub fn common_health(&self) -> Option<Health> {
        if self.is_paused() {
            return Some(Health::Paused);
        }
        if let Some(cause) = self.blocked.as_ref().or(self.unready.as_ref()) {
            return Some(Health::Failing(cause.clone()));
        }
        if let Some(cause) = &self.silent {
            return Some(Health::Unknown(cause.clone()));
        }
        let has_pods = self.pods.iter().any(|pod| pod.metadata.deletion_timestamp.is_none());
        let unproven = if self.is_unproven() { ", and none has run these manifests yet" } else { "" };
        (!has_pods).then(|| Health::Unknown(Cause::new(reason::NO_WORKERS, format!("there is no worker{unproven}"))))
    }

    /// The state of all deliveries, if it has one common cause.
    pub fn common_delivery(&self) -> Option<Health> {
        self.common_health().or_else(|| self.standing_by.clone().map(Health::Failing))
    }

    /// The state of deliveries to one Destination.
    pub fn delivering_to(&self, name: &str, timers: &mut ProblemTimers, now: Timestamp) -> Health {
        if let Some(health) = self.common_delivery() {
            return health;
        }
        // No message waits for a worker that has left its lanes to others.
        let is_aside =
            |it: &Sample| it.status.lanes.outbox == 0 && it.status.cause(CauseKind::WorkerImpaired).is_some();
        let states = self
            .fresh(now)
            .filter(|it| !is_aside(it))
            .flat_map(|sample| &sample.status.destinations)
            .filter(|it| it.name == name);
        let states: Vec<_> = states.collect();
        if states.is_empty() {
            return Health::Unchanged;
        }
        if states.iter().all(|state| state.state == DestinationState::Paused) {
            return Health::Paused;
        }
        let missing = self.missing(Kind::Destination, name, now);
        if !missing.is_empty() {
            return Health::Failing(Cause::new(
                reason::DESTINATION_FAILING,
                format!("workers wait for {}", missing.join(", ")),
            ));
        }
        let worst = states.iter().max_by_key(|state| (is_held(state), state.failures));
        let worst = worst.filter(|it| is_held(it) || it.failures >= FAILURES_MIN);
        let observed = timers.lasting(Problem::Destination(name.to_owned()), worst.is_some(), now);
        let Some(worst) = worst else { return Health::Healthy };
        let is_failing = worst.failures >= FAILURES_MIN && worst.failing_for_seconds >= FAILING_AFTER.as_secs_f64();
        if !is_failing && observed < FAILING_AFTER {
            return Health::Unchanged;
        }
        let message = worst.detail.clone().unwrap_or_else(|| "no attempt has succeeded recently".to_owned());
        Health::Failing(Cause::new(reason::DESTINATION_FAILING, message))
    }

    /// What the workers say of a Destination that users have paused.
    pub fn paused_by_user(&self, name: &str, now: Timestamp) -> Option<String> {
        let mut states = self.fresh(now).flat_map(|sample| &sample.status.destinations).filter(|it| it.name == name);
        states.find(|it| it.state == DestinationState::Paused).and_then(|it| it.detail.clone())
    }

    /// The state of a Source.
    pub fn receiving(&self, name: &str, timers: &mut ProblemTimers, now: Timestamp) -> Health {
        if let Some(health) = self.common_health() {
            return health;
        }
        let states = self.fresh(now).flat_map(|sample| &sample.status.sources).filter(|it| it.name == name);
        let states: Vec<_> = states.collect();
        if states.is_empty() {
            return Health::Unchanged;
        }
        if states.iter().any(|it| it.state == SourceState::Paused) {
            return Health::Paused;
        }
        // The worker has waited already, and others may not get its part of the backlog.
        let mut causes = self.fresh(now).flat_map(|sample| &sample.status.causes);
        if let Some(stall) = causes.find(|it| it.kind == CauseKind::SourceStalled && it.name.as_deref() == Some(name)) {
            return Health::Failing(Cause::new(reason::SOURCE_STALLED, stall.reason.clone()));
        }
        // The cause leaves out the last value of a rotation, without which a Source works.
        let mut causes = self.fresh(now).flat_map(|sample| &sample.status.causes);
        let missing = self.missing(Kind::Source, name, now);
        if !missing.is_empty()
            && causes.any(|it| it.kind == CauseKind::SecretMissing && it.name.as_deref() == Some(name))
        {
            return Health::Failing(Cause::new(
                reason::NOT_RECEIVING,
                format!("workers wait for {}", missing.join(", ")),
            ));
        }
        let is_down = states.iter().all(|it| it.state != SourceState::Up);
        let lasting = timers.lasting(Problem::Source(name.to_owned()), is_down, now);
        if !is_down {
            return Health::Healthy;
        }
        if lasting < DOWN_AFTER {
            return Health::Unchanged;
        }
        let why = states.iter().find_map(|it| it.detail.clone());
        Health::Failing(Cause::new(reason::NOT_RECEIVING, why.unwrap_or_else(|| "no worker receives".to_owned())))
    }

    /// The warning of a Source that rejects every webhook. Anyone can send wrong requests, so it stays `Receiving`.
    pub fn rejected_webhooks(&self, name: &str, now: Timestamp) -> Option<Cause> {
        let mut states = self.fresh(now).flat_map(|sample| &sample.status.sources);
        let source = states.find(|it| it.name == name && it.rejects_all)?;
        let noun = if matches!(source.kind.as_str(), "http" | "") { "webhook" } else { "message" };
        let message = format!("rejects every {noun}: `kubectl queuebox explain {}` has the reason", self.seen.name());
        Some(Cause::new(reason::WEBHOOKS_REJECTED, message))
    }

    /// Missing keys of Secrets that workers need for the database, a Source or a Destination.
    pub fn missing(&self, kind: Kind, name: &str, now: Timestamp) -> Vec<String> {
        let of = |sample: &Sample| -> Vec<String> {
            let status = &sample.status;
            match kind {
                Kind::Relay => status.database.missing.clone(),
                Kind::Source => {
                    status.sources.iter().filter(|it| it.name == name).flat_map(|it| it.missing.clone()).collect()
                }
                Kind::Destination => {
                    status.destinations.iter().filter(|it| it.name == name).flat_map(|it| it.missing.clone()).collect()
                }
            }
        };
        let mut missing: Vec<String> = self.fresh(now).flat_map(of).map(|it| cause::readable(&it)).collect();
        missing.sort();
        missing.dedup();
        missing
    }
}

/// Its messages wait without attempts. `Failing` has attempts all the time, and the number of failures decides.
fn is_held(destination: &DestinationStatus) -> bool {
    !matches!(destination.state, DestinationState::Up | DestinationState::Failing)
}
