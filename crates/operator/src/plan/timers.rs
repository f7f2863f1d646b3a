//! Since when the problems of a Relay last.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::jiff::Timestamp;
use queuebox_api::condition::ConditionType;

use super::{conditions, group::named, object_view::ObjectView, reason, sample::age};

/// A problem that counts only if it lasts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Problem {
    /// This Source does not receive.
    Source(String),
    /// This Destination accepts nothing.
    Destination(String),
    /// No worker reaches the database.
    Database,
    /// No worker responds.
    Silence,
    /// No worker is ready.
    NoReadyWorkers,
    /// Objects of an earlier Relay are in the way.
    Leftover,
    /// Not a problem: healthy workers run the operator's release.
    Trial,
    /// Workers that wait for an upgrade have a fault.
    Broken,
    /// Workers that wait for an upgrade are being started or stopped.
    Unsettled,
}

/// Since when the problems of one Relay last.
#[derive(Debug, Clone, Default)]
pub struct ProblemTimers(BTreeMap<Problem, Timestamp>);

impl ProblemTimers {
    /// What the status of a Relay reports has lasted long enough, so another operator process does not take it back.
    pub fn resume(relay: &ObjectView) -> Self {
        let conditions = relay.conditions();
        let reason_of = |kind| conditions::find(&conditions, kind).map_or("", |it| &*it.reason);
        let mut problems = match reason_of(ConditionType::Delivering) {
            reason::NOT_REPORTING => vec![Problem::Silence],
            reason::DATABASE_UNAVAILABLE => vec![Problem::Database],
            // The first reports of the workers end the timers of those that work.
            reason::DESTINATION_FAILING => named(relay.spec()).into_iter().map(Problem::Destination).collect(),
            _ => Vec::new(),
        };
        problems
            .extend((reason_of(ConditionType::Stalled) == reason::NO_READY_WORKERS).then_some(Problem::NoReadyWorkers));
        Self(problems.into_iter().map(|problem| (problem, Timestamp::UNIX_EPOCH)).collect())
    }

    /// How long it has lasted. Zero if it has ended, or begins now.
    pub fn lasting(&mut self, problem: Problem, is_there: bool, now: Timestamp) -> Duration {
        if !is_there {
            self.0.remove(&problem);
            return Duration::ZERO;
        }
        age(*self.0.entry(problem).or_insert(now), now)
    }
}
