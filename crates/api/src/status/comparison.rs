//! The rollout check next to workers that keep no record in the database: the connections that work for them must work
//! for a new worker, before that one is ready.
//!
//! A new worker applies it to itself. It does no I/O, so that the operator's seeded worlds run it too.

use std::{collections::BTreeMap, fmt, time::Duration};

use serde::{Deserialize, Serialize};

use super::{DestinationState, DestinationStatus, SourceState, WorkerStatus};

/// A difference that lasts this long is confirmed. A later outage of the running workers no longer excuses it.
pub const CONFIRMED_AFTER: Duration = Duration::from_secs(15);
/// How long running workers are looked for. The DNS of a cluster usually caches their addresses for 30 seconds.
const SEARCH_MAX: Duration = Duration::from_secs(35);

/// A Source or Destination.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", content = "name")]
pub enum Connector {
    /// The Source of this name.
    Source(String),
    /// The Destination of this name.
    Destination(String),
}

/// A Source or Destination that does not work for one worker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// Which one.
    pub connector: Connector,
    /// Why.
    pub reason: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.connector {
            Connector::Source(name) => write!(f, "Source {name}: {}", self.reason),
            Connector::Destination(name) => write!(f, "Destination {name}: {}", self.reason),
        }
    }
}

/// Another worker of the Relay, which is ready.
#[derive(Debug, Clone, Default)]
pub struct RunningWorker {
    /// Its report.
    pub status: WorkerStatus,
    /// What fails when it connects again now. Workers of earlier releases cannot be asked for that.
    pub failures: Option<Vec<Failure>>,
}

impl RunningWorker {
    fn accepting(&self, name: &str) -> Option<&DestinationStatus> {
        let found = self.status.destinations.iter().find(|it| it.name == name);
        found.filter(|it| {
            matches!(it.state, DestinationState::Up | DestinationState::Throttled | DestinationState::Failing)
        })
    }

    fn can_use(&self, connector: &Connector) -> bool {
        let connects = self.failures.as_ref().map(|failures| failures.iter().all(|it| it.connector != *connector));
        match connector {
            Connector::Source(name) => (self.status.sources.iter().find(|it| it.name == *name))
                .is_some_and(|it| it.state == SourceState::Up && connects.unwrap_or(it.missing.is_empty())),
            // A Destination without attempts is `Up`, which alone shows nothing.
            Connector::Destination(name) => (self.accepting(name))
                .is_some_and(|it| connects.unwrap_or(it.recent.is_some_and(|recent| recent.delivered > 0))),
        }
    }
}

/// What is known of one failure of the new worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Finding {
    /// No running worker could use the connector in the last round. One round may be an accident.
    Doubtful,
    /// Nor in the round before: it is new, or broken for all.
    Excused,
    /// A running worker has been able to use it since then.
    Different(Duration),
    /// For [`CONFIRMED_AFTER`].
    Confirmed,
}

/// What a new worker has found so far.
#[derive(Debug, Clone, Default)]
pub struct Comparison {
    findings: BTreeMap<Connector, Finding>,
    running_seen_at: Duration,
}

impl Comparison {
    /// One round. Returns those of its `failures` that keep the new worker waiting. `now` counts from the first round.
    pub fn obstacles(&mut self, failures: &[Failure], running: &[RunningWorker], now: Duration) -> Vec<Failure> {
        if !running.is_empty() {
            self.running_seen_at = now;
        } else if !self.is_confirmed() && now.saturating_sub(self.running_seen_at) >= SEARCH_MAX {
            // A worker that does a part of the work is better than none.
            return Vec::new();
        }
        let next = |connector: &Connector| {
            let works = running.iter().any(|worker| worker.can_use(connector));
            match (self.findings.get(connector).copied(), works) {
                (before, _) if running.is_empty() => before.unwrap_or(Finding::Doubtful),
                (Some(Finding::Confirmed), _) => Finding::Confirmed,
                (Some(Finding::Different(since)), true) if now >= since + CONFIRMED_AFTER => Finding::Confirmed,
                (Some(Finding::Different(since)), true) => Finding::Different(since),
                (_, true) => Finding::Different(now),
                (Some(Finding::Doubtful | Finding::Excused), false) => Finding::Excused,
                (_, false) => Finding::Doubtful,
            }
        };
        self.findings = failures.iter().map(|it| (it.connector.clone(), next(&it.connector))).collect();
        failures.iter().filter(|it| self.findings.get(&it.connector) != Some(&Finding::Excused)).cloned().collect()
    }

    /// Whether an obstacle has lasted so long that a user has to act.
    pub fn is_confirmed(&self) -> bool {
        self.findings.values().any(|it| *it == Finding::Confirmed)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn failure() -> Vec<Failure> {
        vec![Failure { connector: Connector::Destination("out".into()), reason: "refused".into() }]
    }

    fn running(destination: Value, failures: Option<Vec<Failure>>) -> Vec<RunningWorker> {
        vec![RunningWorker {
            status: serde_json::from_value(json!({"destinations": [destination]})).unwrap(),
            failures,
        }]
    }

    fn waits(comparison: &mut Comparison, running: &[RunningWorker], second: u64) -> bool {
        !comparison.obstacles(&failure(), running, Duration::from_secs(second)).is_empty()
    }

    #[test]
    fn only_what_works_for_a_running_worker_is_an_obstacle() {
        let (up, connects) = (json!({"name": "out", "state": "Up"}), Some(Vec::new()));
        let failing = |seconds: u32| json!({"name": "out", "state": "Failing", "failingForSeconds": seconds});
        for (case, destination, failures, expected) in [
            ("idle", up.clone(), connects.clone(), true),
            ("one failed attempt", failing(1), connects.clone(), true),
            ("one bad message", failing(60), connects.clone(), true),
            ("fails for both", up.clone(), Some(failure()), false),
            ("added", json!({"name": "other", "state": "Up"}), connects.clone(), false),
            ("paused", json!({"name": "out", "state": "Paused"}), connects, false),
            ("earlier release, never used", up, None, false),
            ("earlier release", json!({"name": "out", "state": "Up", "recent": {"delivered": 1}}), None, true),
        ] {
            let (mut comparison, running) = (Comparison::default(), running(destination, failures));
            assert!(waits(&mut comparison, &running, 0), "{case}");
            assert_eq!(waits(&mut comparison, &running, 2), expected, "{case}");
        }
    }

    #[test]
    fn a_confirmed_obstacle_outlasts_an_outage_and_the_loss_of_all_workers() {
        let with = |state: &str| running(json!({"name": "out", "state": state}), Some(Vec::new()));
        let mut comparison = Comparison::default();
        assert!(waits(&mut comparison, &with("Up"), 0) && !comparison.is_confirmed());
        assert!(waits(&mut comparison, &with("Up"), 15) && comparison.is_confirmed());
        assert!(waits(&mut comparison, &with("Down"), 20) && waits(&mut comparison, &with("Down"), 100));
        assert!(waits(&mut comparison, &[], 200_000));
    }
}
