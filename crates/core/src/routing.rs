//! Where a row of the outbox goes. Workers, commands and the console all ask these rules, so they agree.
//!
//! A row takes the first route that matches its topic. The copy of a fan-out takes the first that also names its
//! destination, unless its topic is dropped (contract 7.1, 7.2).
//!
//! If that route has a condition, a worker evaluates it once and writes the result into the row. The row keeps this
//! destination for as long as a route that it could take leads there. A row for a destination with endpoints is
//! undecided too, until it is a copy that names its endpoint. A former name in a row stands for the current one.
//!
//! > A waiting copy whose destination has left the routes of its topic follows today's route, to those destinations that
//! > have no copy of its message yet.

use std::collections::BTreeMap;

use crate::{
    pattern::Pattern,
    ports::endpoints::{Recipient, endpoint_of},
    settings::Holding,
};

/// The parts of a route that decide where a row goes.
#[derive(Debug, Clone, Copy)]
pub struct Rule<'a> {
    /// Its place among the routes.
    pub index: usize,
    /// Any of these.
    pub topics: &'a [Pattern],
    /// It has a `when`.
    pub has_condition: bool,
    /// One, several for a fan-out, or none to drop the messages.
    pub destinations: &'a [String],
    /// Names that they had before, each with the current one.
    pub former_names: &'a BTreeMap<String, String>,
}

impl Rule<'_> {
    fn matches(&self, topic: &str) -> bool {
        self.topics.iter().any(|pattern| pattern.matches(topic))
    }

    fn names(&self, destination: &str) -> bool {
        self.destinations.iter().any(|name| name == destination)
    }
}

/// Where a row goes. `D` stands for a destination, and routes are known by their index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way<D> {
    /// To one destination.
    One { destination: D, route: usize },
    /// It gets a copy for each destination of the route.
    Several { route: usize },
    /// It depends on a condition, or on the endpoints of its tenant.
    Undecided,
    /// It is a copy whose destination has left the routes of its topic. If it waits, it goes to its
    /// [successors](Router::successors).
    Stranded,
    /// Its route drops it.
    Dropped,
    /// No route takes it.
    Nowhere,
}

/// The routes of a Relay. In its methods, `to` is the column `destination` of a row.
pub trait Router {
    /// The routes in their order.
    fn rules(&self) -> impl Iterator<Item = Rule<'_>>;

    /// Whether this destination has `endpointsFrom`.
    fn has_endpoints_at(&self, destination: &str) -> bool;

    /// Whether a dead letter with this topic [holds its key](Holding) at this destination.
    fn holds_key_at(&self, destination: &str, topic: &str) -> bool;

    /// The name of the destination that is, or was, called `name`. The id of an endpoint after the name is left out.
    fn current_name<'a>(&'a self, name: &'a str) -> &'a str {
        let name = Recipient::parse(name).name;
        self.rules().find_map(|rule| rule.former_names.get(name)).map_or(name, String::as_str)
    }

    /// Whether each destination has its own queue of a key, so that rows are routed in the database first.
    fn routes_in_database(&self) -> bool {
        self.rules().any(|rule| rule.destinations.len() > 1 || rule.has_condition || self.leads_to_endpoints(rule))
    }

    /// Whether one of the destinations of a route has `endpointsFrom`.
    fn leads_to_endpoints(&self, rule: Rule<'_>) -> bool {
        rule.destinations.iter().any(|name| self.has_endpoints_at(name))
    }

    /// The routes that match a topic, up to the first without a condition. With a `destination`, only those that name it.
    fn candidates(&self, topic: &str, destination: Option<&str>) -> impl Iterator<Item = Rule<'_>> {
        let mut is_open = true;
        let mut matching =
            self.rules().filter(move |rule| destination.is_none_or(|name| rule.names(name)) && rule.matches(topic));
        std::iter::from_fn(move || {
            let rule = if is_open { matching.next()? } else { return None };
            is_open = rule.has_condition;
            Some(rule)
        })
    }

    /// The route of a row that is not a copy, if a worker needs to evaluate no condition to find it.
    fn decided_route(&self, topic: &str, to: Option<&str>) -> Option<Rule<'_>> {
        let mut candidates = self.candidates(topic, None).peekable();
        if !candidates.peek()?.has_condition {
            return candidates.next();
        }
        let name = self.current_name(to?);
        candidates.find(|rule| rule.destinations == [name])
    }

    /// The way of the messages that a route takes.
    fn way_of_route<'a>(&self, rule: Rule<'a>) -> Way<&'a str> {
        match rule.destinations {
            [] => Way::Dropped,
            _ if self.leads_to_endpoints(rule) => Way::Undecided,
            [destination] => Way::One { destination, route: rule.index },
            _ => Way::Several { route: rule.index },
        }
    }

    /// The way of a row that waits, or that is replayed.
    fn way<'a>(&'a self, topic: &str, to: Option<&'a str>, is_copy: bool) -> Way<&'a str> {
        let is_dropped = || self.decided_route(topic, None).is_some_and(|rule| rule.destinations.is_empty());
        if let Some(destination) = to.filter(|_| is_copy && !is_dropped()).map(|name| self.current_name(name)) {
            let first = self.candidates(topic, Some(destination)).next();
            return match (first, self.has_endpoints_at(destination), endpoint_of(to)) {
                _ if self.candidates(topic, None).next().is_none() => Way::Nowhere,
                (None, ..) | (_, false, Some(_)) => Way::Stranded,
                (_, true, None) => Way::Undecided,
                (Some(rule), ..) => Way::One { destination, route: rule.index },
            };
        }
        // The application has addressed this row to one endpoint, so no route may take it elsewhere.
        if !is_copy && endpoint_of(to).is_some() && self.rules().any(|rule| self.leads_to_endpoints(rule)) {
            return Way::Undecided;
        }
        match self.decided_route(topic, to) {
            Some(rule) => self.way_of_route(rule),
            None if self.candidates(topic, None).next().is_some() => Way::Undecided,
            None => Way::Nowhere,
        }
    }

    /// Who gets a [stranded](Way::Stranded) copy whose message takes `route` today. If nobody does, its topic has only lost
    /// a destination.
    ///
    /// The copy for an endpoint stays with that endpoint if a new destination has endpoints, and any other copy prefers the
    /// destinations that have none.
    fn successors<'a>(
        &self,
        route: Rule<'a>,
        to: &'a str,
        has_copy: impl Fn(Recipient<'_>) -> bool,
    ) -> Vec<Recipient<'a>> {
        let endpoint = endpoint_of(Some(to));
        let recipient = |name: &'a String| Recipient::new(name, endpoint.filter(|_| self.has_endpoints_at(name)));
        let new = route.destinations.iter().map(recipient).filter(|it| !has_copy(*it));
        let (alike, others): (Vec<_>, Vec<_>) =
            new.partition(|it| self.has_endpoints_at(it.name) == endpoint.is_some());
        if alike.is_empty() { others } else { alike }
    }

    /// The destinations of a row that waits, or that is replayed. If it is undecided, those that it could get.
    fn reachable<'a>(&'a self, topic: &str, to: Option<&'a str>, is_copy: bool) -> Vec<&'a str> {
        let names = |rule: Rule<'a>| rule.destinations.iter().map(String::as_str);
        match self.way(topic, to, is_copy) {
            Way::One { destination, .. } => vec![destination],
            Way::Several { route } => self.rules().nth(route).into_iter().flat_map(names).collect(),
            Way::Undecided => {
                let all = Vec::from_iter(self.candidates(topic, None).flat_map(names));
                to.map(|to| self.current_name(to)).filter(|to| all.contains(to)).map_or(all, |to| vec![to])
            }
            Way::Stranded | Way::Dropped | Way::Nowhere => Vec::new(),
        }
    }

    /// The destinations at which a dead letter holds its key, of those to which a replay could send it.
    fn holding<'a>(&'a self, topic: &str, to: Option<&'a str>, is_copy: bool) -> Vec<&'a str> {
        let mut names = self.reachable(topic, to, is_copy);
        names.retain(|name| self.holds_key_at(name, topic));
        names
    }
}

/// A route that knows the settings of its destinations. A list of them is a [`Router`].
pub trait CheckedRoute {
    /// The route at this place of the list.
    fn rule(&self, index: usize) -> Rule<'_>;

    /// Those of its destinations that have `endpointsFrom`.
    fn with_endpoints(&self) -> &[String];

    /// Which dead letters hold their keys, for each of its destinations.
    fn holdings(&self) -> &BTreeMap<String, Holding>;
}

impl<R: CheckedRoute> Router for [R] {
    fn rules(&self) -> impl Iterator<Item = Rule<'_>> {
        self.iter().enumerate().map(|(index, route)| route.rule(index))
    }

    fn has_endpoints_at(&self, destination: &str) -> bool {
        self.iter().flat_map(R::with_endpoints).any(|name| name == destination)
    }

    fn holds_key_at(&self, destination: &str, topic: &str) -> bool {
        self.iter().find_map(|route| route.holdings().get(destination)).is_some_and(|it| it.holds(topic))
    }
}
