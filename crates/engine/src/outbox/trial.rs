//! What a worker may do with messages before it has passed its [rollout check](crate::worker::protocols).
//!
//! > A worker on trial makes no dead letter, and drops only what the routes of the running workers drop too.
//!
//! It *withholds* any other ending. The row stays as it is and holds its key, until the running workers have its lane again.

use std::collections::BTreeSet;

use queuebox_core::{
    message::DeadCode,
    ports::{
        endpoints::{Recipient, endpoint_of},
        outbox::{Destinations, FoundRow, Outcome},
    },
};

use super::{routing, scheduler::Stage};
use crate::{config::RelayConfig, outbox::evidence::routes::RouteChange};

/// How a message ends without a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NonDelivery {
    /// No route with a destination takes it.
    Dropped,
    /// A condition fails, or it finds no endpoint.
    Unroutable,
    /// It has a destination, and becomes a dead letter there.
    Undeliverable,
}

/// What a worker on trial knows of the running workers.
#[derive(Clone)]
pub struct Terms {
    pub routes: RouteChange,
    /// The destinations that they lack. They could only make dead letters of copies for these.
    pub new_destinations: BTreeSet<String>,
    /// Topics, each with a destination whose copies they would [move](super::moves) to those that it replaces.
    pub takeovers: BTreeSet<(String, String)>,
}

impl Terms {
    /// Whether the router may write this stage into a row.
    pub(super) fn allow(&self, config: &RelayConfig, row: &FoundRow, stage: &Stage) -> bool {
        let is_known = |Recipient { name, .. }: &Recipient<'_>| {
            !self.new_destinations.contains(*name) || self.takeovers.contains(&(row.topic.clone(), (*name).to_owned()))
        };
        let can_go_back = match stage {
            Stage::Drop(_) => true,
            Stage::Route(Destinations::One(_)) if row.parent_id.is_none() => true,
            Stage::Route(to) => targets(to).iter().all(is_known),
            Stage::Move(change) => {
                change.moved.iter().chain(&change.added).all(|copy| is_known(&Recipient::parse(&copy.destination)))
            }
            _ => false,
        };
        can_go_back
            && ending_of(config, row, stage, true).is_none_or(|(it, _)| self.routes.ends_as_before(&row.topic, it))
    }
}

/// How a stage ends its message, with the code for users. Copies whose destination or endpoint a user has removed are
/// left out, because that is no mistake of the manifests.
pub(super) fn ending_of(
    config: &RelayConfig,
    row: &FoundRow,
    stage: &Stage,
    is_in_router: bool,
) -> Option<(NonDelivery, &'static str)> {
    let no_subscriber = (NonDelivery::Unroutable, "no_subscriber");
    match stage {
        // A message for one endpoint leaves out the other destinations of its route on purpose.
        Stage::Route(_) if endpoint_of(row.destination.as_deref()).is_some() => None,
        Stage::Route(to) => (row.parent_id.is_none() && routes_to(config, row, to).is_empty()).then_some(no_subscriber),
        Stage::Drop(outcome) | Stage::Settle(outcome) => match outcome {
            Outcome::Sent => is_in_router.then_some((NonDelivery::Dropped, "dropped")),
            Outcome::NoSubscriber => Some(no_subscriber),
            Outcome::Dead { error, .. } => match DeadCode::of(error)? {
                DeadCode::Cancelled | DeadCode::EndpointDisabled => None,
                // This ending counts against a rollout only if that changes the routes, the table or the tenant.
                code @ DeadCode::NoEndpoint => Some((NonDelivery::Unroutable, code.as_str())),
                code @ DeadCode::NoRoute => row.parent_id.is_none().then_some((NonDelivery::Dropped, code.as_str())),
                code => Some((
                    if is_in_router { NonDelivery::Unroutable } else { NonDelivery::Undeliverable },
                    code.as_str(),
                )),
            },
            Outcome::Retry { .. } | Outcome::Postpone { .. } | Outcome::Release => None,
        },
        Stage::Move(_) | Stage::Claim | Stage::Publish { .. } => None,
    }
}

/// The routes of a row that lead to exactly these destinations. There is none if a destination has found no endpoint.
pub(super) fn routes_to(config: &RelayConfig, row: &FoundRow, to: &Destinations) -> Vec<usize> {
    let is_complete = |Recipient { name, endpoint }: &Recipient<'_>| {
        endpoint.is_some() || config.destinations.get(*name).is_some_and(|it| it.endpoints.is_none())
    };
    let reached: BTreeSet<&str> = targets(to).into_iter().filter(is_complete).map(|it| it.name).collect();
    let routes = routing::conditions(config, &row.topic, None).into_iter().map(|(index, _)| index);
    let names = |route: usize| BTreeSet::from_iter(config.routes[route].destinations.iter().map(String::as_str));
    routes.filter(|route| !reached.is_empty() && names(*route) == reached).collect()
}

fn targets(to: &Destinations) -> Vec<Recipient<'_>> {
    match to {
        Destinations::One(name) => vec![Recipient::parse(name)],
        Destinations::Each(children) => children.iter().map(|child| Recipient::parse(&child.destination)).collect(),
    }
}
