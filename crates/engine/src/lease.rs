//! What the lease manager of a worker publishes about its registration. Inbox and outbox only read it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use queuebox_core::{Fault, blame::Part, ports::Fence};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::{
    late::LateMessages,
    source_events::{Rejections, SourceEvents},
};

/// The pause between two reads of the lanes while a worker rests. Pauses and the changes of other workers end it with a notification.
pub const LANE_READ_AT_REST: Duration = Duration::from_secs(10);

/// How often a worker renews the counts that others read. Each change costs a write of its record.
pub const COUNT_EVERY: Duration = Duration::from_secs(5);

/// How long the present lease holds by the local clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LocalLease {
    /// Its end, counted from before the renewal was sent.
    pub until: Instant,
    /// Nothing starts from here on: the last third of an unrenewed lease (contract 5.1.6).
    pub start_until: Instant,
}

impl LocalLease {
    /// A lease of that length, whose renewal was sent at `sent_at`.
    pub fn new(sent_at: Instant, length: Duration) -> Self {
        Self { until: sent_at + length, start_until: sent_at + length - length / 3 }
    }
}

/// What users see of the registration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeaseState {
    /// The registration; `None` = not registered.
    pub fence: Option<Fence>,
    /// Outbox lanes that are ours, as a bit mask.
    pub outbox_lanes: u64,
    /// The first lane of the outbox is ours, even if it waits for a foreign claim. That singles out one worker of the Relay.
    pub owns_first_lane: bool,
    /// Why this worker stands by, if it does.
    pub stand_by: Option<String>,
    /// The identity of the Relay that it stands by for, if that is another one.
    pub other_relay: Option<String>,
    /// Lanes of the outbox, lanes of the inbox.
    pub lanes: (u32, u32),
    /// Live workers of the Relay.
    pub workers: usize,
    /// The limits of Destinations that are below the number of workers that deliver.
    pub exceeded_limits: Vec<ExceededLimit>,
    /// Workers whose lanes this one waits for.
    pub lane_owners: Vec<LaneOwner>,
    /// Messages of our lanes that another process has claimed; their lanes wait until its lease has ended.
    pub claimed_elsewhere: u64,
    /// Why the database refuses the registration, while it does.
    pub failing: Option<Fault>,
    /// When the database answered last.
    pub answered_at: Option<Instant>,
    /// It is asked only every [`LANE_READ_AT_REST`].
    pub is_resting: bool,
    /// How the workers compare.
    pub health: HealthState,
}

/// A limit that counts whole requests. Each worker gets at least one of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CountedLimit {
    MaxInFlight,
    Burst,
}

/// A limit that does not hold, because there are more workers than it allows requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExceededLimit {
    /// The name of the Destination.
    pub destination: String,
    pub limit: CountedLimit,
    /// What holds instead, and what to do.
    pub detail: String,
}

/// Another worker whose lanes this one waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LaneOwner {
    /// Its name.
    pub worker: String,
    /// How many lanes of the outbox it owns.
    pub lanes: usize,
    /// It did not renew its lease when it should have: it has probably ended.
    pub is_silent: bool,
    /// When its lease ends, unless it is renewed.
    pub lease_ends: Instant,
}

/// The state of a worker's rollout check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum RolloutState {
    /// It has no result yet.
    Checking,
    /// This fails for the worker and works for the running ones, so a user has to act.
    Blocked(String),
    /// The worker has passed it, or needs none.
    #[default]
    Admitted,
}

/// What users see of the comparison.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HealthState {
    /// The rollout check of this worker.
    pub rollout: RolloutState,
    /// What that check blames, if it knows all of it.
    pub blamed: Vec<Part>,
    /// The ready workers that do worse than another one. This one may be among them.
    pub impaired: Vec<ImpairedWorker>,
    /// The Destinations that no message has reached since the rollout of this worker's template.
    pub unproven: BTreeSet<String>,
    /// Those of them to which the workers before that rollout were delivering.
    pub delivered_before: BTreeSet<String>,
    /// Another worker whose rows wait because its routes are not the newest.
    pub outdated_elsewhere: Option<String>,
    /// The late messages of the other workers.
    pub late_elsewhere: Vec<LateMessages>,
    /// The worst trouble of the other workers, by Destination.
    pub troubles_elsewhere: BTreeMap<String, crate::trouble::Trouble>,
    /// The attempts of the other workers since their start, by worker and Destination.
    pub attempts_elsewhere: BTreeMap<String, BTreeMap<String, AttemptCounts>>,
    /// What has happened at the other workers' Sources, each with the name of its Source.
    pub sources_elsewhere: Vec<(String, SourceEvents)>,
    /// The requests that the other workers have rejected.
    pub rejections_elsewhere: Vec<Rejections>,
    /// Its record for new workers on other tables. It needs no login, so it has the patterns of routes instead of topics.
    pub summary: Arc<str>,
}

/// Numbers of attempts at one Destination.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AttemptCounts {
    /// Those that succeeded.
    pub delivered: u64,
    /// The others.
    pub failed: u64,
}

impl AttemptCounts {
    /// Those that were added since `earlier`.
    pub fn since(self, earlier: Self) -> Self {
        Self {
            delivered: self.delivered.saturating_sub(earlier.delivered),
            failed: self.failed.saturating_sub(earlier.failed),
        }
    }
}

impl std::iter::Sum for AttemptCounts {
    fn sum<I: Iterator<Item = Self>>(counts: I) -> Self {
        counts.fold(Self::default(), |sum, it| Self {
            delivered: sum.delivered + it.delivered,
            failed: sum.failed + it.failed,
        })
    }
}

/// A worker for which a destination fails that works for another one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImpairedWorker {
    /// Its registration.
    pub worker: String,
    /// The destination and the reason.
    pub trouble: String,
    /// It has given up its lanes.
    pub is_aside: bool,
}
