//! Gets the lane of a busy key from a running worker to a new one that has had no message. It does no I/O.
//!
//! > A running worker that is asked owes the trial one lane, whatever its share is. The trial waits for that lane.
//!
//! Shares alone don't move it. In a large fleet, many workers have no lane to spare. In any fleet, the worker whose
//! lane drains last may be the one that keeps a lane more than the others.

use std::collections::BTreeSet;

use queuebox_core::{Lane, LaneSet};
use tokio::time::Instant;

use crate::{
    config::RelayConfig,
    outbox::evidence::attempts::Attempts,
    worker::peers::{Connector, Peers},
};

#[derive(Default)]
pub struct Handover {
    /// The destinations for which new workers ask.
    wanted: BTreeSet<Connector>,
    step: Step,
}

#[derive(Default, Clone, Copy)]
enum Step {
    #[default]
    Choosing,
    Owes(Lane),
    /// No second lane follows, because the new routes may send nothing to these destinations.
    Given,
}

impl Handover {
    pub fn update(&mut self, peers: &Peers, config: &RelayConfig, attempts: &Attempts, owned: LaneSet, now: Instant) {
        let wanted = BTreeSet::from_iter(peers.all().flat_map(|it| it.wanted_lanes()).cloned());
        if wanted != self.wanted {
            *self = Self { wanted, step: Step::Choosing };
        }
        self.step = match self.step {
            Step::Choosing => {
                let all = config.destinations.keys().zip(&attempts.destinations);
                let wanted = all.filter(|(name, _)| self.wanted.iter().any(|it| it.name() == *name));
                let latest = wanted.filter_map(|(_, it)| it.latest(now)).filter(|(_, lane)| owned.contains(*lane));
                latest.max().map_or(Step::Choosing, |(_, lane)| Step::Owes(lane))
            }
            Step::Owes(lane) if owned.contains(lane) => Step::Owes(lane),
            Step::Owes(_) | Step::Given => Step::Given,
        };
    }

    /// The lane that this worker has yet to give, and the worker that gets it.
    pub fn owed(&self, peers: &Peers) -> Option<(Lane, String)> {
        let Step::Owes(lane) = self.step else { return None };
        let (name, _) = peers.named().find(|(_, it)| it.wanted_lanes().next().is_some())?;
        Some((lane, name.to_owned()))
    }
}
