//! What the rollout check has blamed for a stall. Only a change of that corrects the manifests.
//!
//! Workers list the parts at fault. One that has crashed leaves only its last words.

use std::collections::BTreeMap;

use queuebox_api::{Kind, Manifests, Target, check, checked::Route, status::Part};
use serde_json::{Value, json};

use super::{Stall, StallKind};
use crate::plan::{names, object_view::sorted};

/// Last words with one of these are about the database. The stores name their server in every error of a connection.
const OF_DATABASE: [&str; 5] = ["spec.database", "database refuses", "PostgreSQL", "MySQL", "SQL Server"];

/// Parts with their digests.
pub type Digests = Vec<(Part, String)>;

/// The parts of these manifests that a stall blames. There are none if the pods did not get as far as a verdict.
pub fn blamed(stall: &Stall, manifests: &str) -> Digests {
    let specs = Specs::read(manifests);
    let parts = if stall.is_crash { mentioned(&stall.why, &specs) } else { stall.parts.clone() };
    parts.iter().filter(|_| stall.kind == StallKind::Blocked).map(|part| (part.clone(), specs.digest(part))).collect()
}

/// The parts that the last words of a worker name.
fn mentioned(why: &str, specs: &Specs) -> Vec<Part> {
    let mut parts = Vec::new();
    for (kind, name) in specs.connectors.keys().filter(|(kind, name)| why.contains(&format!("{kind} {name}: "))) {
        parts.push(if *kind == Kind::Source { Part::Source(name.clone()) } else { Part::Destination(name.clone()) });
    }
    if parts.is_empty() && OF_DATABASE.iter().any(|words| why.contains(words)) {
        parts.push(Part::Database);
    }
    parts
}

/// Whether these manifests have changed or removed every blamed part.
pub fn is_corrected(blamed: &Digests, manifests: &str) -> bool {
    let specs = Specs::read(manifests);
    blamed.iter().all(|(part, digest)| specs.digest(part) != *digest)
}

#[derive(Default)]
struct Specs {
    relay: Value,
    routes: Vec<Route>,
    connectors: BTreeMap<(Kind, String), Value>,
}

impl Specs {
    fn read(text: &str) -> Self {
        let mut manifests = Manifests::default();
        manifests.add_text("", text);
        let routes = check(&manifests, Target::Cluster).relays.pop().map(|it| it.routes).unwrap_or_default();
        let mut specs = Self { routes, ..Self::default() };
        for object in manifests.objects {
            match object.kind {
                Kind::Relay => specs.relay = object.spec,
                kind => drop(specs.connectors.insert((kind, object.name), object.spec)),
            }
        }
        specs
    }

    fn digest(&self, part: &Part) -> String {
        let connector = |kind: Kind, name: &String| self.connectors.get(&(kind, name.clone()));
        let mut values = match part {
            Part::Database => vec![self.relay.get("database")],
            Part::Source(name) => vec![connector(Kind::Source, name)],
            Part::Destination(name) => vec![connector(Kind::Destination, name)],
            Part::Routes(_) | Part::Delivery(_) => Vec::new(),
        };
        for (index, route) in self.routes.iter().enumerate().filter(|(_, route)| has_route(part, route)) {
            values.push(self.relay["routes"].get(index));
            if matches!(part, Part::Delivery(_)) {
                values.extend(route.destinations.iter().map(|name| connector(Kind::Destination, name)));
            }
        }
        names::digest(&sorted(&json!(values)).to_string(), 10)
    }
}

fn has_route(part: &Part, route: &Route) -> bool {
    match part {
        Part::Database | Part::Source(_) => false,
        Part::Destination(name) => route.destinations.contains(name),
        Part::Routes(topic) | Part::Delivery(topic) => route.topics.iter().any(|it| it.matches(topic)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifests(host: &str, drain_timeout: &str) -> String {
        let spec = json!({"database": {"postgres": {"host": host}}, "drainTimeout": drain_timeout});
        json!({"apiVersion": "queuebox.io/v1alpha1", "kind": "Relay", "metadata": {"name": "shop"}, "spec": spec})
            .to_string()
    }

    #[test]
    fn listed_parts_are_blamed_in_any_words() {
        let stall = Stall { parts: vec![Part::Database], ..Stall::new(StallKind::Blocked, "in other words", "1") };
        let blamed = blamed(&stall, &manifests("bd", "30s"));
        assert!(!is_corrected(&blamed, &manifests("bd", "40s")) && is_corrected(&blamed, &manifests("db", "30s")));
    }

    #[test]
    fn only_a_change_of_the_database_corrects_a_wrong_host() {
        for server in ["PostgreSQL", "MySQL", "SQL Server"] {
            let last_words = format!("{server} at bd:1/shop: no such host");
            let stall = Stall { is_crash: true, ..Stall::new(StallKind::Blocked, &last_words, "1") };
            let blamed = blamed(&stall, &manifests("bd", "30s"));
            assert!(!is_corrected(&blamed, &manifests("bd", "40s")), "{server}");
            assert!(is_corrected(&blamed, &manifests("db", "30s")), "{server}");
        }
    }
}
