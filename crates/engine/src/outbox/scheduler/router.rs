//! Rows that are routed in the database first, and rows that no route takes.
//!
//! If some route has several destinations, each destination has its own order per key. So that the database
//! knows the queue of a row, its destination is written into it; a row with several gets one child for each.
//! Until then the row is in the queue of its key at every destination, and ends what can be taken from there.
//!
//! A row that is dropped gets the destination [`DROPPED`], so that the table tells it from a delivered one. Then it
//! ends like one.

use queuebox_core::{
    LaneSet,
    message::{DROPPED, DeadCode, Position},
    ports::outbox::{Destinations, FoundRow, Outcome},
};
use rand::RngExt;
use tokio::time::Instant;

use super::{Message, QueueId, Scheduler, Stage, scans::Scans};
use crate::outbox::{
    copies::{self, SentBefore},
    routing::Way,
};

/// Rows without a destination wait while a newer configuration is alive, which may have one (contract 7.1).
#[derive(Default)]
pub struct NoRoute {
    must_wait: bool,
    first_waiting: Option<Position>,
    /// The lanes that have such rows.
    lanes: LaneSet,
}

impl Scheduler {
    /// The router has a load and a scan position like a destination, under this index.
    pub fn router(&self) -> usize {
        self.destinations.len()
    }

    pub(super) fn router_has_room(&self) -> bool {
        self.loads[self.router()].batches < self.config.outbox.bounds.routings
    }

    /// Only with half of its room free, or most rows would be found in vain. Refused rows may keep their room for long.
    pub(super) fn router_wants_scan(&self) -> bool {
        self.loads[self.router()].batches * 2 <= self.config.outbox.bounds.routings
            || (self.router_has_room() && !self.retries.is_empty())
    }

    /// The routing or the outcome of a row is written. Routed rows behind it may have waited for that, at any destination.
    pub(super) fn left_router(&mut self, Message { row, stage, .. }: &Message, is_lost: bool) {
        let is_newest = row.destination.is_none() && row.position.sequence > self.scans.routed_until;
        if let (Stage::Route(Destinations::One(to)), true) = (stage, is_newest && !is_lost) {
            self.scans.routed_until = row.position.sequence;
            return self.just_routed.push(FoundRow { destination: Some(to.clone()), ..row.clone() });
        }
        // A row that was routed before has also ended the check of its lane, which must go on to the end.
        let revisit = if row.destination.is_some() { Scans::revisit } else { Scans::revisit_routed };
        (0..=self.router()).for_each(|destination| revisit(&mut self.scans, destination, row.position));
    }

    pub(super) fn waits_for_newest_config(&self) -> bool {
        self.no_route.must_wait
    }

    /// Whether rows wait because another worker has newer routes.
    pub fn is_held_by_outdated_routes(&self) -> bool {
        !self.no_route.lanes.intersect(self.lanes.active).is_empty()
    }

    pub fn set_newest_config(&mut self, is_newest: bool) {
        self.no_route.must_wait = !is_newest;
        if let Some(position) = self.no_route.first_waiting.take_if(|_| is_newest) {
            self.no_route.lanes = LaneSet::EMPTY;
            self.scans.revisit(self.router(), position);
        }
    }

    /// Only a route with one destination leaves an attempt, a crash or a destination in a row.
    fn sent_before(&self, row: &FoundRow) -> SentBefore {
        if row.version.attempt > 0 || row.crashes > 0 || row.destination.as_deref().is_some_and(|to| to != DROPPED) {
            SentBefore::Yes
        } else if row.is_scheduled || self.lanes.in_recovery.union(self.lanes.inherited).contains(row.lane) {
            SentBefore::Perhaps
        } else {
            SentBefore::No
        }
    }

    pub(super) fn route(&mut self, row: FoundRow, now: Instant) {
        if self.conditions.has(row.position) {
            return;
        }
        if !self.router_has_room() || self.batches.contains_key(&QueueId::Single(row.position.id)) {
            return self.scans.revisit(self.router(), row.position);
        }
        match self.routes.way(&row.topic, row.destination.as_deref(), row.parent_id.is_some()) {
            Way::Undecided => self.load_undecided(row, now),
            way => self.write_way(row, Ok(way), now),
        }
    }

    /// `way`: [`Way::Undecided`] if no condition was true, or the error of a dead letter.
    pub(super) fn write_way(&mut self, row: FoundRow, way: Result<Way, String>, now: Instant) {
        let (id, queue) = (row.position.id, QueueId::Single(row.position.id));
        let dead = |error| Stage::Settle(Outcome::Dead { error, counted: false });
        let stage = match way {
            Ok(Way::One { destination, .. }) => {
                Stage::Route(Destinations::One(self.destinations[destination].name.to_string()))
            }
            Ok(Way::Several { route }) => {
                let (destinations, sent) = (&self.config.routes[route].destinations, self.sent_before(&row));
                Stage::Route(Destinations::Each(copies::children(destinations, sent, || self.rng.random())))
            }
            _ if self.no_route.must_wait => {
                let first = self.no_route.first_waiting.get_or_insert(row.position);
                self.no_route.lanes.insert(row.lane);
                *first = row.position.min(*first);
                return;
            }
            Ok(Way::Dropped) => Stage::Route(Destinations::One(DROPPED.to_owned())),
            Ok(Way::Nowhere) => dead(no_route(&row.topic, row.parent_id.and(row.destination.as_deref()))),
            Ok(Way::Undecided) => dead(DeadCode::NoRoute.because(&format!(
                "no condition of the routes for topic {:?} is true: add a route without `when`, which may have \
                 `drop: true`, and replay the message",
                row.topic
            ))),
            Err(error) => dead(error),
        };
        match stage {
            Stage::Route(_) => self.unwritten.routings.push(id),
            _ => self.unwritten.outcomes.push(id),
        }
        self.add_batch(queue.clone(), self.router(), &row, now);
        self.add_message(queue, row, stage);
    }
}

fn no_route(topic: &str, child_of: Option<&str>) -> String {
    DeadCode::NoRoute.because(&match child_of {
        Some(name) => format!(
            "destination {name:?} is no longer in a route for topic {topic:?}: add it again, replay the message with \
             --to, or discard it"
        ),
        None if topic.is_empty() => "the topic is empty: set one when you insert the message".to_owned(),
        None => format!("no route matches topic {topic:?}: add a route and replay the message"),
    })
}
