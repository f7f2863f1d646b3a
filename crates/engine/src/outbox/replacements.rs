//! Destinations of which one has taken the place of the other in a route, in either direction.
//!
//! > A waiting copy whose destination has left the routes of its topic goes to the one that has taken its place.
//!
//! So the running workers can deliver the copies that a new worker has made in its trial, and a revert strands none. Workers
//! find these pairs in a [rollout](crate::worker::protocols).

use queuebox_core::routing::Router;

use super::evidence::{Digest, digest};
use crate::config::{RelayConfig, Replacements};

/// The digests of two names, the smaller one first.
pub(crate) type Pair = [Digest; 2];

pub(crate) fn pair(one: &str, other: &str) -> Pair {
    let mut pair = [digest(one), digest(other)];
    pair.sort_unstable();
    pair
}

impl Replacements {
    pub(crate) fn set(&self, pairs: Vec<Pair>) {
        *self.0.write() = pairs;
    }
}

impl RelayConfig {
    /// The destination that has taken the place of `missing` for a topic, if there is exactly one.
    pub(crate) fn successor(&self, topic: &str, missing: &str) -> Option<&str> {
        let pairs = self.replacements.0.read();
        let mut successors = self.plain_destinations(topic).filter(|name| pairs.contains(&pair(missing, name)));
        let first = successors.next()?;
        successors.all(|name| name == first).then_some(first)
    }

    /// The destinations that a topic could reach, without those that have endpoints. A name may come several times.
    pub(crate) fn plain_destinations(&self, topic: &str) -> impl Iterator<Item = &str> {
        let all = self.candidates(topic, None).flat_map(|rule| rule.destinations);
        all.map(String::as_str).filter(|name| !self.has_endpoints_at(name))
    }
}
