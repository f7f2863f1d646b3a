//! What keeps a message waiting although it is due, and the first of its key.

use std::collections::BTreeMap;

use queuebox_api::{
    checked::{Destination, Relay},
    status::{Cause, CauseKind},
};
use queuebox_core::{
    Fault,
    ports::{Scope, Store, history::HistoryRow, pauses::Pause},
    routing::Router,
};
use queuebox_engine::{
    late::{LateMessages, Obstacle},
    worker::peers::recorded_late_messages,
};

use super::{is_pull, table_of};

/// The causes that hold back due messages of the Destination that they name.
pub(crate) const DESTINATION_HOLDS: [CauseKind; 8] = [
    CauseKind::DestinationPaused,
    CauseKind::DestinationUnavailable,
    CauseKind::DestinationBreakerOpen,
    CauseKind::DestinationThrottled,
    CauseKind::DestinationSlowed,
    CauseKind::DestinationSilent,
    CauseKind::GroupsHeld,
    CauseKind::EndpointsUnreadable,
];

/// Whether a cause can hold back due messages of any Destination.
pub(crate) fn stops_outbox(kind: CauseKind) -> bool {
    stops_worker(kind)
        || matches!(
            kind,
            CauseKind::ClaimedElsewhere
                | CauseKind::OutboxRowsRefused
                | CauseKind::OutboxStalled
                | CauseKind::RoutesOutdated
        )
}

/// Whether a cause can keep received messages from reaching the outbox.
pub(crate) fn stops_forwarding(kind: CauseKind) -> bool {
    stops_worker(kind)
        || matches!(kind, CauseKind::ForwardingFailing | CauseKind::ForwardingStalled | CauseKind::InboxRowsRefused)
}

fn stops_worker(kind: CauseKind) -> bool {
    matches!(
        kind,
        CauseKind::WorkerStarting
            | CauseKind::WorkerNotRegistered
            | CauseKind::DatabaseUnavailable
            | CauseKind::DatabaseFailing
            | CauseKind::DatabaseBlocked
            | CauseKind::RowsHidden
            | CauseKind::WaitingForLanes
    )
}

/// Sentences about what is in the way. The first one that is added for a place stays.
#[derive(Debug, Clone, Default)]
pub struct Obstacles {
    outbox: Option<String>,
    forwarding: Option<String>,
    by_destination: BTreeMap<String, String>,
    by_source: BTreeMap<String, String>,
}

impl Obstacles {
    /// Finds those that the manifests and the pauses of users show.
    pub fn new(relay: &Relay, pauses: &[Pause]) -> Self {
        let mut found = Self::default();
        for pause in pauses.iter().filter(|pause| pause.is_paused) {
            let (name, by) = (relay.routes.current_name(&pause.destination), &pause.changed_by);
            let why = format!("destination {name} is paused by {by}; `queuebox resume {name}` ends that");
            found.by_destination.insert(name.to_owned(), why);
        }
        for name in relay.destinations.iter().filter(|it| it.settings.paused).map(|it| &it.name) {
            found.by_destination.insert(name.clone(), format!("destination {name} is paused by spec.paused"));
        }
        if relay.inbox.forwarding.is_none() {
            found.forwarding = Some("inbox.forwarding.enabled is false".to_owned());
        }
        found
    }

    /// Also finds those that workers have recorded in the database. `causes` are those of a worker that has responded.
    ///
    /// # Errors
    /// The database failed.
    pub async fn read(store: &dyn Store, relay: &Relay, causes: &[Cause]) -> Result<Self, Fault> {
        let ownership = store.ownership(Scope::Outbox).await?;
        let mut found = Self::new(relay, &store.pauses().await?);
        found.add(relay, causes, &recorded_late_messages(&ownership));
        if !ownership.workers.iter().any(|worker| worker.live) {
            for place in [&mut found.outbox, &mut found.forwarding] {
                place.get_or_insert_with(|| "no worker is running".to_owned());
            }
        }
        Ok(found)
    }

    /// Adds the causes of one worker, and what any worker has found for a Destination.
    pub(crate) fn add(&mut self, relay: &Relay, causes: &[Cause], late: &[LateMessages]) {
        for cause in causes {
            let sentence = || cause.message.clone();
            if stops_outbox(cause.kind) {
                self.outbox.get_or_insert_with(sentence);
            }
            if stops_forwarding(cause.kind) {
                self.forwarding.get_or_insert_with(sentence);
            }
            let Some(name) = cause.name.clone() else { continue };
            if DESTINATION_HOLDS.contains(&cause.kind) {
                self.by_destination.entry(name).or_insert_with(sentence);
            } else if cause.kind == CauseKind::InboxSourceUnknown {
                self.by_source.entry(name).or_insert_with(sentence);
            }
        }
        for destination in &relay.destinations {
            let mut own = late.iter().filter(|it| it.destination.as_ref() == Some(&destination.name));
            if let Some(sentence) = own.find_map(|it| describe(it.obstacle.as_ref()?, relay, destination)) {
                self.by_destination.entry(destination.name.clone()).or_insert(sentence);
            }
        }
    }

    pub(super) fn of(&self, row: &HistoryRow, destinations: &[&str]) -> Option<&String> {
        match table_of(row) {
            Scope::Inbox if is_pull(row) => None,
            Scope::Inbox => self.by_source.get(row.source.as_ref()?).or(self.forwarding.as_ref()),
            Scope::Outbox => self.at(destinations),
        }
    }

    /// Returns what holds back the messages of one of these Destinations.
    pub fn at(&self, destinations: &[&str]) -> Option<&String> {
        destinations.iter().find_map(|name| self.by_destination.get(*name)).or(self.outbox.as_ref())
    }
}

/// Puts what holds back a worker's messages into words.
pub(crate) fn describe(obstacle: &Obstacle, relay: &Relay, destination: &Destination) -> Option<String> {
    const RAISE: &str = "raise it if the receiver can take more";
    let settings = &destination.settings;
    Some(match obstacle {
        Obstacle::Unavailable { error } => format!("the Destination is unavailable: {error}"),
        Obstacle::BreakerOpen { error } => format!("the Destination is blocked by its breaker: {error}"),
        Obstacle::Throttled => "the receiver has asked for a back-off with Retry-After".to_owned(),
        Obstacle::Slowed { error } => format!("the Destination is slowed down after {error}"),
        Obstacle::GroupsHeld => "groups of the Destination fail, or wait for Retry-After".to_owned(),
        Obstacle::EndpointsUnreadable => "an endpoint cannot be read; the workers' log has the error".to_owned(),
        Obstacle::Rate => format!("the Destination's {}; {RAISE}", rate(settings.rate?.per_second)),
        Obstacle::MaxInFlight => format!("the Destination's limits.maxInFlight is {}; {RAISE}", settings.max_in_flight),
        Obstacle::GroupShare => {
            format!("a group has its whole share of limits.maxInFlight, which is {}; {RAISE}", settings.max_in_flight)
        }
        Obstacle::WorkerMaxInFlight => {
            format!("the Relay's outbox.maxInFlight is {}; raise it, or add workers", relay.outbox.max_in_flight)
        }
        Obstacle::Memory => {
            "large payloads fill the Relay's outbox.maxInFlightBytes; raise it and the memory of the workers".to_owned()
        }
        Obstacle::PausedBatch => {
            "a batch has failed, and is sent again after the receiver's Retry-After, or else after a second".to_owned()
        }
        Obstacle::Processor => "a worker uses all its processor time; raise its CPU limit, or add workers".to_owned(),
        Obstacle::Unknown => return None,
    })
}

/// Only `requestsPerMinute` can make a fraction. A whole number may come from either field.
fn rate(per_second: f64) -> String {
    let per_minute = format!("requestsPerMinute is {:.0}", per_second * 60.0);
    if per_second.fract() > 0.0 {
        return format!("limits.{per_minute}");
    }
    format!("limits.requestsPerSecond is {per_second}, or {per_minute}")
}
