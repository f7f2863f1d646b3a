//! Rules across objects, and the joining of a Relay with its Sources and Destinations.

use std::collections::BTreeMap;

use super::{Checker, Report, Target, destination, relay, source};
use crate::{checked, problem::Reason};

/// Every object with what its own rules made of it.
#[derive(Default)]
pub(super) struct All<'c> {
    pub relays: Vec<(&'c Checker<'c>, relay::Draft)>,
    pub destinations: Vec<(&'c Checker<'c>, destination::Draft)>,
    pub sources: Vec<(&'c Checker<'c>, source::Draft)>,
}

impl All<'_> {
    pub(super) fn join(self, report: &mut Report) {
        self.check_relay_refs();
        self.check_paths();
        super::subscriptions::refuse_shared(&self.sources);
        self.check_routes();
        for (checker, draft) in &self.destinations {
            let is_used = self.relays.iter().any(|(relay, relay_draft)| {
                relay.object.namespace == checker.object.namespace && relay_draft.uses(&checker.object.name)
            });
            if !is_used {
                report.unreferenced.push((checker.object.namespace.clone(), checker.object.name.clone()));
                draft.check_schedule(checker, None);
            }
        }
        for (checker, draft) in &self.relays {
            self.finish(checker, draft, report);
        }
    }

    /// Builds one Relay from its valid parts.
    fn finish(&self, checker: &Checker<'_>, draft: &relay::Draft, report: &mut Report) {
        let here = |other: &Checker<'_>| other.object.namespace == checker.object.namespace;
        let (mut destinations, mut former_names) = (Vec::new(), BTreeMap::new());
        for (other, destination) in self.destinations.iter().filter(|(other, _)| here(other)) {
            if !draft.uses(&other.object.name) {
                continue;
            }
            self.check_references(checker, draft, other);
            destination.check_schedule(other, Some(draft));
            destination.add_former_names(other, draft, &mut former_names);
            destinations.extend(destination.finish(other, draft).filter(|_| other.is_valid()));
        }
        let mut sources = Vec::new();
        let mut largest_body_bytes = None;
        for (other, source) in self.sources.iter().filter(|(other, _)| here(other)) {
            if source.relay != checker.object.name {
                continue;
            }
            self.check_references(checker, draft, other);
            sources.extend(source.checked.clone().filter(|_| other.is_valid()));
            largest_body_bytes = largest_body_bytes.max(source.largest_body_bytes);
        }
        self.check_references(checker, draft, checker);
        draft.warn(checker, &sources, &destinations);
        if let Some(mut relay) = draft.finish(checker).filter(|_| checker.is_valid()) {
            for route in &mut relay.routes {
                route.former_names.clone_from(&former_names);
                route.former_names.retain(|_, current| route.destinations.contains(current));
                for destination in destinations.iter().filter(|it| route.destinations.contains(&it.name)) {
                    route.holdings.insert(destination.name.clone(), destination.settings.holding.clone());
                    if destination.endpoints().is_some() {
                        route.with_endpoints.push(destination.name.clone());
                    }
                }
            }
            if let Some(bytes) = largest_body_bytes.filter(|_| !relay.inbox.has_max_body_bytes) {
                relay.inbox.max_body_bytes = bytes.min(relay.inbox.max_bytes_in_flight);
            }
            report.relays.push(checked::Relay { sources, destinations, ..relay });
        }
    }

    fn check_relay_refs(&self) {
        for (checker, draft) in self.sources.iter().filter(|(_, draft)| !draft.relay.is_empty()) {
            let names = || {
                let here = self.relays.iter().filter(|(relay, _)| relay.object.namespace == checker.object.namespace);
                here.map(|(relay, _)| relay.object.name.as_str())
            };
            if !names().any(|name| name == draft.relay) {
                checker.missing("spec.relayRef.name", Reason::RelayNotFound, "Relay", &draft.relay, names());
            }
        }
    }

    fn check_paths(&self) {
        for (index, (checker, draft)) in self.sources.iter().enumerate() {
            let Some(path) = &draft.http_path else { continue };
            let twin = self.sources[..index].iter().find(|(other, other_draft)| {
                other.object.namespace == checker.object.namespace
                    && other_draft.relay == draft.relay
                    && other_draft.http_path.as_ref() == Some(path)
            });
            if let Some((twin, _)) = twin {
                checker.found(
                    &checker.problems,
                    "spec.http.path",
                    format!("duplicate value {path:?}: Source {} of the same Relay has this path", twin.object.name),
                    None,
                    Reason::PathConflict,
                );
            }
        }
    }

    fn check_routes(&self) {
        for (checker, draft) in &self.relays {
            for (route, index, name) in draft.targets() {
                let names = || {
                    let here = self
                        .destinations
                        .iter()
                        .filter(|(other, _)| other.object.namespace == checker.object.namespace);
                    here.map(|(other, _)| other.object.name.as_str())
                };
                if !name.is_empty() && !names().any(|known| known == name) {
                    let path = format!("spec.routes[{route}].destinations[{index}]");
                    checker.missing(&path, Reason::DestinationNotFound, "Destination", name, names());
                }
            }
        }
    }

    /// In a cluster a worker sees only the variables and files that `spec.pod` supplies.
    fn check_references(&self, relay: &Checker<'_>, draft: &relay::Draft, checker: &Checker<'_>) {
        if relay.target == Target::Local {
            return;
        }
        for (path, reference) in checker.references.borrow().iter() {
            if let Some(what) = draft.lacks(reference) {
                let message = format!("Relay {} does not supply the {what}", relay.object.name);
                let hint = "use secretKeyRef, or add it to spec.pod of the Relay";
                checker.found(&checker.problems, path, message, Some(hint.to_owned()), Reason::UnsupportedReference);
            }
        }
    }
}
