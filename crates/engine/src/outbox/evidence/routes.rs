//! Compares the routes of a new worker with those of the running ones, which record digests of theirs.

use std::{collections::BTreeSet, sync::Arc};

use queuebox_core::{pattern::Pattern, routing::Router};

use super::{Digest, digest};
use crate::{
    condition::Condition,
    config::{RelayConfig, Route},
    outbox::trial::NonDelivery,
};

/// A record has the digests of up to this many patterns of `drop` routes.
const DROPS_MAX: usize = 1_000;

/// The routes of this worker, and what it knows of those before the rollout.
#[derive(Clone)]
pub struct RouteChange {
    config: Arc<RelayConfig>,
    /// For each route, a digest of what decides whether a message that it matches is delivered.
    steps: Arc<[Digest]>,
    /// The same together with its topics.
    routes: Arc<[Digest]>,
    /// `None` until a running worker was seen.
    before: Option<BTreeSet<Digest>>,
}

impl RouteChange {
    pub fn new(config: Arc<RelayConfig>) -> Self {
        let step = |route: &Route| {
            let tables = route.destinations.iter().filter_map(|name| config.destinations.get(name)?.endpoints.as_ref());
            let tenants: Vec<_> = tables.map(|it| (&it.table, it.tenant.as_str())).collect();
            digest((route.when.as_ref().map(Condition::source), drops(route), tenants))
        };
        let whole = |route: &Route| digest((Vec::from_iter(route.topics.iter().map(Pattern::as_str)), step(route)));
        let (steps, routes) = (config.routes.iter().map(step).collect(), config.routes.iter().map(whole).collect());
        Self { config, steps, routes, before: None }
    }

    /// The same routes, compared with these digests.
    pub fn since(&self, before: BTreeSet<Digest>) -> Self {
        Self { before: Some(before), ..self.clone() }
    }

    /// Adds digests to those that it knows. A restarted worker lacks those of the topics that it has not seen yet.
    pub fn also_since<'a>(&'a self, digests: impl Iterator<Item = &'a Digest>) -> Self {
        self.since(digests.chain(self.before.iter().flatten()).copied().collect())
    }

    /// The digest of all routes together.
    pub fn digest(&self) -> Digest {
        digest(&*self.routes)
    }

    /// The digests for the record of a worker that has seen these topics.
    pub fn digests<'a>(&self, topics: impl Iterator<Item = &'a String>) -> BTreeSet<Digest> {
        let dropping = self.config.routes.iter().filter(|route| drops(route) && route.when.is_none());
        let patterns = dropping.flat_map(|route| &route.topics).take(DROPS_MAX).map(|it| digest(it.as_str()));
        let topics = topics.flat_map(|topic| {
            let names = self.of(topic).flat_map(|(_, route)| &route.destinations);
            let deliveries = names.map(|name| digest_of_delivery(topic, name));
            deliveries.chain([self.digest_of(topic, |_| true)])
        });
        self.routes.iter().copied().chain([self.digest()]).chain(patterns).chain(topics).collect()
    }

    fn digest_of(&self, topic: &str, counts: impl Fn(usize) -> bool) -> Digest {
        let steps = self.of(topic).filter(|(index, _)| counts(*index)).map(|(index, _)| self.steps[index]);
        digest((topic, Vec::from_iter(steps)))
    }

    /// The routes that a topic could take, with their indexes.
    fn of(&self, topic: &str) -> impl Iterator<Item = (usize, &Route)> {
        self.config.candidates(topic, None).map(|rule| (rule.index, &self.config.routes[rule.index]))
    }

    fn existed(&self, digest: Digest) -> bool {
        self.before.as_ref().is_some_and(|before| before.contains(&digest))
    }

    fn is_new_condition(&self, route: usize) -> bool {
        self.before.is_some() && self.config.routes[route].when.is_some() && !self.existed(self.routes[route])
    }

    /// Whether the routes of the running workers end each message of a topic that these routes end in this way.
    pub fn ends_as_before(&self, topic: &str, ending: NonDelivery) -> bool {
        let is_unchanged = self.existed(self.digest()) || self.existed(self.digest_of(topic, |_| true));
        let delivers_more = |route| self.is_new_condition(route) && !drops(&self.config.routes[route]);
        match ending {
            NonDelivery::Dropped => is_unchanged || self.existed(self.digest_of(topic, |route| !delivers_more(route))),
            NonDelivery::Unroutable => is_unchanged,
            NonDelivery::Undeliverable => false,
        }
    }

    /// Whether the user means the routes to drop messages of a topic: the `drop` route is new or names the topic, or the
    /// change has conditions and each of them has let a message through. `used` has the routes that have taken one.
    pub fn means_to_drop(&self, topic: &str, used: &BTreeSet<usize>) -> bool {
        let has_digests = self.before.as_ref().is_some_and(|before| !before.is_empty());
        let is_added = |it: &Pattern| has_digests && it.matches(topic) && !self.existed(digest(it.as_str()));
        let last = self.of(topic).map(|(_, route)| route).filter(|route| drops(route) && route.when.is_none());
        let mut conditions = self.of(topic).filter(|(index, _)| self.is_new_condition(*index)).peekable();
        last.flat_map(|route| &route.topics).any(|it| it.as_str() == topic || is_added(it))
            || (self.may_deliver(topic)
                && conditions.peek().is_some()
                && conditions.all(|(index, route)| drops(route) || used.contains(&index)))
    }

    pub fn may_send(&self, topic: &str, destination: &str) -> bool {
        self.of(topic).any(|(_, route)| route.destinations.iter().any(|it| it == destination))
    }

    fn may_deliver(&self, topic: &str) -> bool {
        self.of(topic).any(|(_, route)| !drops(route))
    }

    /// Whether no message of a topic can be delivered, and nothing shows that the user means that.
    pub fn loses(&self, topic: &str) -> bool {
        !self.may_deliver(topic) && !self.means_to_drop(topic, &BTreeSet::new())
    }

    /// Whether messages have yet to show that the changed conditions or tenants of a topic work.
    pub fn needs_messages(&self, topic: &str, used: &BTreeSet<usize>) -> bool {
        let has_endpoints = |name| self.config.destinations.get(name).is_some_and(|it| it.endpoints.is_some());
        let reads_messages =
            self.of(topic).any(|(_, it)| it.when.is_some() || it.destinations.iter().any(has_endpoints));
        if !reads_messages || !self.may_deliver(topic) || self.ends_as_before(topic, NonDelivery::Unroutable) {
            return false;
        }
        let are_drops_right = self.of(topic).any(|(_, route)| route.when.is_none() && !drops(route))
            || self.ends_as_before(topic, NonDelivery::Dropped)
            || self.means_to_drop(topic, used);
        !(are_drops_right && self.of(topic).any(|(index, _)| used.contains(&index)))
    }

    /// The patterns by which a topic is delivered.
    pub fn patterns_of(&self, topic: &str) -> Vec<String> {
        let patterns = self.of(topic).filter(|(_, route)| !drops(route)).flat_map(|(_, route)| &route.topics);
        patterns.filter(|it| it.matches(topic)).map(Pattern::to_string).collect()
    }
}

/// Stands in a record for a topic that its worker sends to this destination, and whose stranded copies it would move.
pub fn digest_of_delivery(topic: &str, destination: &str) -> Digest {
    digest(("moves to", topic, destination))
}

fn drops(route: &Route) -> bool {
    route.destinations.is_empty()
}
