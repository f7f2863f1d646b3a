//! Finds the route of a row: the first that matches its topic. The child of a fan-out takes the first that
//! also names its destination (contract 7.1, 7.2).

use std::sync::Arc;

use crate::config::RelayConfig;

/// Where a row goes. Destinations and routes are known by their index in the configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    One { destination: usize, route: usize },
    Several { route: usize },
    Nowhere,
}

/// Topics whose way is cached. Further ones are matched each time.
const CACHED_MAX: usize = 4096;

pub struct Routes {
    config: Arc<RelayConfig>,
    /// Some route has several destinations.
    pub fans_out: bool,
    cache: foldhash::HashMap<String, Way>,
}

impl Routes {
    pub fn new(config: Arc<RelayConfig>) -> Self {
        let fans_out = config.routes.iter().any(|route| route.destinations.len() > 1);
        Self { config, fans_out, cache: foldhash::HashMap::default() }
    }

    /// `child_of`: the destination that a child was made for.
    pub fn way(&mut self, topic: &str, child_of: Option<&str>) -> Way {
        if let (None, Some(way)) = (child_of, self.cache.get(topic)) {
            return *way;
        }
        let way = self.find(topic, child_of).unwrap_or(Way::Nowhere);
        if child_of.is_none() && self.cache.len() < CACHED_MAX {
            self.cache.insert(topic.to_owned(), way);
        }
        way
    }

    fn find(&self, topic: &str, child_of: Option<&str>) -> Option<Way> {
        let route = self.config.routes.iter().position(|route| {
            child_of.is_none_or(|name| route.destinations.iter().any(|known| known == name))
                && route.topics.iter().any(|pattern| pattern.matches(topic))
        })?;
        let name = match (child_of, self.config.routes[route].destinations.as_slice()) {
            (Some(name), _) => name,
            (None, [_, _, ..]) => return Some(Way::Several { route }),
            (None, names) => names.first()?,
        };
        Some(Way::One { destination: self.config.destinations.keys().position(|known| known == name)?, route })
    }
}
