//! Rows that are routed in the database first, and rows that no route takes.
//!
//! If some route has several destinations, each destination has its own order per key. So that the database
//! knows the queue of a row, its destination is written into it; a row with several gets one child for each.
//! Until then the row is in the queue of its key at every destination, and ends what can be taken from there.
//!
//! A row that is dropped gets the destination [`DROPPED`], so that the table tells it from a delivered one. Then it
//! ends like one.

mod conditions;
mod postponed;

use std::sync::Arc;

use queuebox_core::{
    LaneSet,
    message::{DROPPED, DeadCode, Position},
    ports::{
        endpoints::{Recipient, endpoint_of},
        outbox::{Destinations, FoundRow, Outcome},
    },
};

pub use self::{
    conditions::{Decision, Evaluation},
    postponed::Postponed,
};
use super::{message::Stage, position::earliest};
use crate::{
    config::RelayConfig,
    outbox::{
        copies::{self, SentBefore},
        moves::without_successor,
        routing::{DROPPED_LATER, Routes, Way},
    },
};

pub struct Router {
    config: Arc<RelayConfig>,
    routes: Routes,
    /// A worker with a newer configuration is alive. Rows without a destination wait, because it may have one for them.
    has_outdated_routes: bool,
    /// The first of these rows, and their lanes.
    first_waiting: Option<Position>,
    waiting_lanes: LaneSet,
    conditions: conditions::Conditions,
}

impl Router {
    pub fn new(config: Arc<RelayConfig>) -> Self {
        Self {
            routes: Routes::new(config.clone()),
            has_outdated_routes: false,
            first_waiting: None,
            waiting_lanes: LaneSet::EMPTY,
            conditions: Default::default(),
            config,
        }
    }

    /// Forgets the rows that it is deciding.
    pub fn clear(&mut self) {
        self.conditions = Default::default();
    }

    /// Whether each destination has its own queue of a key.
    pub fn fans_out(&self) -> bool {
        self.routes.fans_out
    }

    pub fn has_outdated_routes(&self) -> bool {
        self.has_outdated_routes
    }

    /// Whether rows of these lanes wait because another worker has newer routes.
    pub fn holds_rows_of(&self, lanes: LaneSet) -> bool {
        !self.waiting_lanes.intersect(lanes).is_empty()
    }

    /// Returns the first row that has waited for this worker to have the newest routes, if it has them now.
    pub fn set_newest_config(&mut self, is_newest: bool) -> Option<Position> {
        self.has_outdated_routes = !is_newest;
        let first = self.first_waiting.take_if(|_| is_newest)?;
        self.waiting_lanes = LaneSet::EMPTY;
        Some(first)
    }

    pub fn way_of(&mut self, row: &FoundRow) -> Way {
        self.routes.way(&row.topic, row.destination.as_deref(), row.parent_id.is_some())
    }

    /// Whether the row may belong into the queue of another destination than the one that it names.
    pub fn is_outdated(&mut self, row: &FoundRow) -> bool {
        let Some(to) = row.destination.as_deref().filter(|_| row.key.is_some() && !row.joins_later()) else {
            return false;
        };
        match self.way_of(row) {
            Way::One { destination, .. } => &*self.routes.names[destination] != Recipient::parse(to).name,
            Way::Several { .. } | Way::Undecided | Way::Stranded => true,
            // A worker with newer routes may have a route for this copy.
            Way::Nowhere => row.parent_id.is_some() && self.has_outdated_routes,
            Way::Dropped => false,
        }
    }

    /// [`stage_for`](Self::stage_for) a row that was evaluated.
    pub fn stage_after(&mut self, row: &FoundRow, decision: Decision, after_crash: LaneSet) -> Option<Stage> {
        let way = match decision {
            Decision::Route(route) => Ok(route.map_or(Way::Undecided, |route| self.routes.of_route(route))),
            Decision::Dead(error) => Err(error),
            Decision::Postponed | Decision::Outdated => return None,
            // A worker with newer routes can deliver the copy as it is.
            Decision::Move { may_repeat: true, .. } if self.has_outdated_routes => Ok(Way::Stranded),
            Decision::Move { change, .. } => return Some(Stage::Move(change)),
            Decision::Copies(recipients) => match recipients.columns().as_slice() {
                [] if row.parent_id.is_some() => return Some(Stage::Settle(Outcome::NoSubscriber)),
                [] if self.has_outdated_routes => Ok(Way::Dropped),
                [] => return Some(Stage::Drop(Outcome::NoSubscriber)),
                columns => {
                    let id = row.position.id;
                    let mut children = copies::children(id, columns, sent_before(row, after_crash));
                    children.extend(recipients.without_subscriber().map(|name| copies::without_subscriber(id, name)));
                    return Some(Stage::Route(Destinations::Each(children)));
                }
            },
        };
        self.stage_for(row, way, after_crash)
    }

    /// What is to be written into a row, or `None` if the row waits for newer routes. `way` is [`Way::Undecided`] if no
    /// condition was true, or the error of a dead letter.
    pub fn stage_for(&mut self, row: &FoundRow, way: Result<Way, String>, after_crash: LaneSet) -> Option<Stage> {
        let dead = |error| Stage::Settle(Outcome::Dead { error, counted: false });
        let stage = match way {
            Ok(Way::One { destination, .. }) => {
                let endpoint = endpoint_of(row.parent_id.and(row.destination.as_deref()));
                Stage::Route(Destinations::One(Recipient::new(&self.routes.names[destination], endpoint).column()))
            }
            Ok(Way::Several { route }) => {
                let (destinations, sent) = (&self.config.routes[route].destinations, sent_before(row, after_crash));
                Stage::Route(Destinations::Each(copies::children(row.position.id, destinations, sent)))
            }
            _ if self.has_outdated_routes => {
                self.first_waiting = earliest(self.first_waiting, Some(row.position));
                self.waiting_lanes.insert(row.lane);
                return None;
            }
            Ok(Way::Dropped) if row.parent_id.is_some() => dead(DeadCode::Cancelled.because(DROPPED_LATER)),
            Ok(Way::Dropped) => Stage::Drop(Outcome::Sent),
            Ok(Way::Nowhere | Way::Stranded) => {
                dead(no_route(&row.topic, row.parent_id.and(row.destination.as_deref())))
            }
            Ok(Way::Undecided) => dead(DeadCode::NoRoute.because(&format!(
                "no condition of the routes for topic {:?} is true: add a route without `when`, which may have \
                 `drop: true`, and replay the message",
                row.topic
            ))),
            Err(error) => dead(error),
        };
        Some(stage)
    }
}

/// Only a route with one destination leaves an attempt, a crash or a destination in a row.
fn sent_before(row: &FoundRow, after_crash: LaneSet) -> SentBefore {
    let was_tried =
        row.version.attempt > 0 || row.crashes > 0 || row.destination.as_deref().is_some_and(|to| to != DROPPED);
    SentBefore::of(was_tried, row.is_scheduled || after_crash.contains(row.lane))
}

fn no_route(topic: &str, child_of: Option<&str>) -> String {
    match child_of {
        Some(destination) => without_successor(topic, destination),
        None if topic.is_empty() => {
            DeadCode::NoRoute.because("the topic is empty: set one when you insert the message")
        }
        None => {
            DeadCode::NoRoute.because(&format!("no route matches topic {topic:?}: add a route and replay the message"))
        }
    }
}
