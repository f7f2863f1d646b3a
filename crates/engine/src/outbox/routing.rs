//! Finds the route of a row: the first that matches its topic. The child of a fan-out takes the first that
//! also names its destination, unless its topic is dropped (contract 7.1, 7.2).
//!
//! If that route has a condition, the router evaluates it once and writes the result into the row. The row keeps this
//! destination for as long as a route that it could take leads there.
//!
//! A row for a destination with endpoints is undecided too, until it is a copy that names its endpoint.
//!
//! A former name in a row stands for the current one. The router replaces it where the queue of the row depends on it.

use std::sync::Arc;

use foldhash::HashMap;
use queuebox_core::{
    Uuid,
    message::DROPPED,
    ports::{
        endpoints::{Recipient, endpoint_of},
        outbox::{FoundRow, KeyQueue},
    },
    settings::OnDeadLetter,
};

use crate::{
    condition::Condition,
    config::{RelayConfig, Route},
};

/// Where a row goes. Destinations and routes are known by their index in the configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    One {
        destination: usize,
        route: usize,
    },
    Several {
        route: usize,
    },
    /// It depends on a condition, or on the endpoints of its tenant.
    Undecided,
    Dropped,
    Nowhere,
}

/// Why a row that had a destination is cancelled. It keeps that destination, so that it can be replayed.
pub const DROPPED_LATER: &str = "by a route with `drop: true`";

/// Topics whose routes are cached. Further ones are matched each time.
const CACHED_MAX: usize = 4096;

/// Routes with their indexes, for [`first_match`](crate::condition::first_match).
pub type Candidates = Arc<[(usize, Option<Condition>)]>;

/// A destination, and the routes that lead only to it.
struct Target {
    index: usize,
    has_endpoints: bool,
    own_routes: Vec<usize>,
}

pub struct Routes {
    config: Arc<RelayConfig>,
    /// Each destination has its own queue of a key.
    pub fans_out: bool,
    /// The name of each destination.
    pub names: Vec<Arc<str>>,
    targets: HashMap<String, Target>,
    cache: HashMap<String, (Way, Candidates)>,
}

impl Routes {
    pub fn new(config: Arc<RelayConfig>) -> Self {
        let targets = config.destinations.iter().enumerate().map(|(index, (name, destination))| {
            let own = (0..config.routes.len()).filter(|route| config.routes[*route].destinations == [name.as_str()]);
            (name.clone(), Target { index, has_endpoints: destination.endpoints.is_some(), own_routes: own.collect() })
        });
        Self {
            fans_out: config.routes_in_database(),
            names: config.destinations.keys().map(|name| name.as_str().into()).collect(),
            targets: targets.collect(),
            config,
            cache: HashMap::default(),
        }
    }

    /// `to`: the destination that is written in the row.
    pub fn way(&mut self, topic: &str, to: Option<&str>, is_child: bool) -> Way {
        let (way, candidates) = self.by_topic(topic);
        if let Some(name) = to.filter(|_| is_child && way != Way::Dropped).map(|name| self.config.current_name(name)) {
            let mut routes = self.config.routes.iter();
            let route = routes.position(|route| names(route, name) && matches(route, topic));
            return match (route, self.has_endpoints(name), endpoint_of(to)) {
                (None, ..) | (_, false, Some(_)) => Way::Nowhere,
                (_, true, None) => Way::Undecided,
                (Some(route), ..) => self.one(name, route),
            };
        }
        // The application has addressed this row to one endpoint, so no route may take it elsewhere.
        if !is_child && endpoint_of(to).is_some() && self.config.has_endpoints() {
            return Way::Undecided;
        }
        let target = |name| self.targets.get(name).or_else(|| self.targets.get(self.config.current_name(name)));
        let Some(target) = to.filter(|_| way == Way::Undecided).and_then(target).filter(|it| !it.has_endpoints) else {
            return way;
        };
        let is_candidate = |route: &usize| candidates.binary_search_by_key(route, |(index, _)| *index).is_ok();
        let route = target.own_routes.iter().copied().find(is_candidate);
        route.map_or(way, |route| Way::One { destination: target.index, route })
    }

    /// Destination and route of a row, or `None` if it needs the router first.
    pub fn target(
        &mut self,
        topic: &str,
        has_key: bool,
        to: Option<&str>,
        parent: Option<Uuid>,
    ) -> Option<(usize, usize)> {
        let Way::One { destination, route } = self.way(topic, to, parent.is_some()) else { return None };
        let needs_column = (self.fans_out && has_key) || to == Some(DROPPED);
        let name = to.map(|to| if parent.is_some() { Recipient::parse(to).name } else { to });
        (!needs_column || name == Some(&self.names[destination])).then_some((destination, route))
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
        self.by_topic(topic).1
    }

    /// The way of the messages that a route takes.
    pub fn of_route(&self, route: usize) -> Way {
        match self.config.routes[route].destinations.as_slice() {
            [] => Way::Dropped,
            names if names.iter().any(|name| self.has_endpoints(name)) => Way::Undecided,
            [name] => self.one(name, route),
            _ => Way::Several { route },
        }
    }

    /// The destinations with `HoldKey` to which a replay would send a dead letter. If a condition is still to decide that,
    /// those to which it could.
    pub fn holding<'a>(
        &'a mut self,
        topic: &'a str,
        to: Option<&'a str>,
        is_child: bool,
    ) -> impl Iterator<Item = &'a str> {
        let way = self.way(topic, to, is_child);
        let config = &*self.config;
        let (RelayConfig { destinations, routes, .. }, to) = (config, to.map(|name| config.current_name(name)));
        destinations.iter().enumerate().filter_map(move |(index, (name, config))| {
            let goes_there = match way {
                Way::One { destination, .. } => destination == index,
                Way::Several { route } => names(&routes[route], name),
                Way::Undecided => {
                    let may_reach = |name: &str| candidates(routes, topic, None).any(|(_, route)| names(route, name));
                    may_reach(name) && to.is_none_or(|to| to == name || !may_reach(to))
                }
                Way::Dropped | Way::Nowhere => false,
            };
            (goes_there && config.settings.on_dead_letter == OnDeadLetter::HoldKey).then_some(name.as_str())
        })
    }

    fn by_topic(&mut self, topic: &str) -> (Way, Candidates) {
        if let Some(known) = self.cache.get(topic) {
            return known.clone();
        }
        let candidates: Candidates = conditions(&self.config.routes, topic, None).into();
        let way = match candidates.first() {
            Some((_, Some(_))) => Way::Undecided,
            Some((route, None)) => self.of_route(*route),
            None => Way::Nowhere,
        };
        if self.cache.len() < CACHED_MAX {
            self.cache.insert(topic.to_owned(), (way, candidates.clone()));
        }
        (way, candidates)
    }

    fn has_endpoints(&self, name: &str) -> bool {
        self.targets.get(name).is_some_and(|target| target.has_endpoints)
    }

    fn one(&self, name: &str, route: usize) -> Way {
        self.targets.get(name).map_or(Way::Nowhere, |target| Way::One { destination: target.index, route })
    }
}

/// The routes that a topic could take, for [`first_match`](crate::condition::first_match). `to`: only those that lead
/// to this destination.
pub fn conditions(routes: &[Route], topic: &str, to: Option<&str>) -> Vec<(usize, Option<Condition>)> {
    candidates(routes, topic, to).map(|(index, route)| (index, route.when.clone())).collect()
}

/// The routes that match, up to the first without a condition.
fn candidates<'a>(routes: &'a [Route], topic: &str, to: Option<&str>) -> impl Iterator<Item = (usize, &'a Route)> {
    let mut is_open = true;
    let fits = move |(_, route): &(usize, &Route)| to.is_none_or(|name| names(route, name)) && matches(route, topic);
    routes
        .iter()
        .enumerate()
        .filter(fits)
        .take_while(move |(_, route)| std::mem::replace(&mut is_open, route.when.is_some()))
}

fn matches(route: &Route, topic: &str) -> bool {
    route.topics.iter().any(|pattern| pattern.matches(topic))
}

fn names(route: &Route, destination: &str) -> bool {
    route.destinations.iter().any(|known| known == destination)
}
