//! Remembers the answers of the [`Router`] for each topic, and knows destinations by their index in the configuration.

use std::sync::Arc;

use foldhash::HashMap;
use queuebox_core::{
    Uuid,
    message::DROPPED,
    ports::{
        endpoints::{Recipient, endpoint_of},
        outbox::{FoundRow, KeyQueue},
    },
    routing::{self, Router},
};

use crate::{condition::Condition, config::RelayConfig};

pub type Way = routing::Way<usize>;

/// Why a row that had a destination is cancelled. It keeps that destination, so that it can be replayed.
pub const DROPPED_LATER: &str = "by a route with `drop: true`";

/// Topics whose routes are cached. Further ones are matched each time.
const CACHED_MAX: usize = 4096;

/// Routes with their indexes, for [`first_match`](crate::condition::first_match).
pub type Candidates = Arc<[(usize, Option<Condition>)]>;

/// What the way of a row depends on, next to its topic.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Routed {
    destination: usize,
    has_endpoint: bool,
    is_child: bool,
}

pub struct Routes {
    pub config: Arc<RelayConfig>,
    /// Each destination has its own queue of a key.
    pub fans_out: bool,
    /// The name of each destination.
    pub names: Vec<Arc<str>>,
    indexes: HashMap<String, usize>,
    ways: HashMap<String, HashMap<Option<Routed>, Way>>,
    candidates: HashMap<String, Candidates>,
}

impl Routes {
    pub fn new(config: Arc<RelayConfig>) -> Self {
        Self {
            fans_out: config.routes_in_database(),
            names: config.destinations.keys().map(|name| name.as_str().into()).collect(),
            indexes: config.destinations.keys().cloned().zip(0..).collect(),
            config,
            ways: HashMap::default(),
            candidates: HashMap::default(),
        }
    }

    /// `to`: the destination that is written in the row.
    pub fn way(&mut self, topic: &str, to: Option<&str>, is_child: bool) -> Way {
        let routed = to.and_then(|column| {
            let destination = *self.indexes.get(Recipient::parse(column).name)?;
            Some(Routed { destination, has_endpoint: endpoint_of(to).is_some(), is_child })
        });
        let is_cacheable = routed.is_some() || to.is_none();
        if let Some(known) = self.ways.get(topic).filter(|_| is_cacheable).and_then(|ways| ways.get(&routed)) {
            return *known;
        }
        let way = self.with_index(self.config.way(topic, to, is_child));
        if is_cacheable && (self.ways.len() < CACHED_MAX || self.ways.contains_key(topic)) {
            self.ways.entry(topic.to_owned()).or_default().insert(routed, way);
        }
        way
    }

    /// Destination and route of a row, or `None` if it needs the router first. The router also replaces a former name
    /// where the queue of the row depends on it.
    pub fn target(
        &mut self,
        topic: &str,
        has_key: bool,
        to: Option<&str>,
        parent: Option<Uuid>,
    ) -> Option<(usize, usize)> {
        let Way::One { destination, route } = self.way(topic, to, parent.is_some()) else { return None };
        let name = to.map(|to| if parent.is_some() { Recipient::parse(to).name } else { to });
        let needs_column = || (self.fans_out && has_key) || to == Some(DROPPED);
        (name == Some(&self.names[destination]) || !needs_column()).then_some((destination, route))
    }

    /// The queue of a row at its destination, if its key is kept in order there. Each endpoint has its own queues.
    pub fn key_queue(&self, row: &FoundRow, destination: usize) -> Option<KeyQueue> {
        let of_endpoint = row.destination.as_deref().filter(|to| row.parent_id.and(endpoint_of(Some(to))).is_some());
        let name = || of_endpoint.map_or_else(|| self.names[destination].clone(), Arc::from);
        let key = row.key.as_deref().filter(|_| self.config.keeps_order(row.destination.as_deref()))?;
        Some(KeyQueue { key: key.into(), destination: self.fans_out.then(name) })
    }

    /// The routes that a topic could take.
    pub fn candidates(&mut self, topic: &str) -> Candidates {
        if let Some(known) = self.candidates.get(topic) {
            return known.clone();
        }
        let candidates: Candidates = conditions(&self.config, topic, None).into();
        if self.candidates.len() < CACHED_MAX {
            self.candidates.insert(topic.to_owned(), candidates.clone());
        }
        candidates
    }

    /// The way of the messages that a route takes.
    pub fn of_route(&self, route: usize) -> Way {
        self.with_index(self.config.way_of_route(self.config.routes[route].rule(route)))
    }

    fn with_index(&self, way: routing::Way<&str>) -> Way {
        match way {
            routing::Way::One { destination, route } => {
                self.indexes.get(destination).map_or(Way::Nowhere, |&destination| Way::One { destination, route })
            }
            routing::Way::Several { route } => Way::Several { route },
            routing::Way::Undecided => Way::Undecided,
            routing::Way::Stranded => Way::Stranded,
            routing::Way::Dropped => Way::Dropped,
            routing::Way::Nowhere => Way::Nowhere,
        }
    }
}

/// The routes that a topic could take, for [`first_match`](crate::condition::first_match). `to`: only those that lead
/// to this destination.
pub fn conditions(relay: &RelayConfig, topic: &str, to: Option<&str>) -> Vec<(usize, Option<Condition>)> {
    relay.candidates(topic, to).map(|rule| (rule.index, relay.routes[rule.index].when.clone())).collect()
}
