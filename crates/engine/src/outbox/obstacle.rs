//! Finds the [`Obstacle`] of a Destination in the state of the dispatcher.

use super::{SharedLimit, dispatcher::DispatcherState};
use crate::{
    config::RelayConfig,
    late::{LateMessages, Obstacle},
};

impl Obstacle {
    /// Finds what holds back this worker's messages for the Destination `name` at present.
    fn at(name: &str, relay: &RelayConfig, state: &DispatcherState) -> Option<Self> {
        let (seen, config) = state.destinations.iter().find(|it| it.name == name).zip(relay.destinations.get(name))?;
        let (flow, error) = (&seen.flow, seen.flow.public_failure.clone());
        let in_flight: u32 = state.destinations.iter().map(|it| it.in_flight).sum();
        let is_full = seen.queued > 0 && config.batch.is_none() && in_flight >= relay.outbox.max_in_flight;
        let has_groups = config.endpoints.is_none();
        Some(match seen.limited_by {
            _ if seen.is_paused => return None,
            _ if seen.throttled_until.is_some() => Self::Throttled,
            _ if seen.held_because.is_some() && seen.breaker > 0 => Self::BreakerOpen { error },
            _ if seen.held_because.is_some() || flow.unavailable.is_some() => Self::Unavailable { error },
            Some(SharedLimit::Receiver) if has_groups && flow.slowdown.is_some() => Self::Slowed { error },
            _ if has_groups && flow.held_groups > 0 => Self::GroupsHeld,
            _ if state.lookups.iter().any(|it| it.destination == name && it.unreadable.is_some()) => {
                Self::EndpointsUnreadable
            }
            Some(SharedLimit::Rate) => Self::Rate,
            Some(SharedLimit::MaxInFlight) => Self::MaxInFlight,
            _ if is_full => Self::WorkerMaxInFlight,
            _ if flow.lacks_memory => Self::Memory,
            Some(SharedLimit::Receiver) if config.settings.group_by.is_some() => Self::GroupShare,
            _ if flow.has_paused_batch => Self::PausedBatch,
            _ if state.is_busy => Self::Processor,
            Some(SharedLimit::Receiver) | None => return None,
        })
    }
}

impl LateMessages {
    /// Adds the present obstacle, which changes more quickly than the rows are read.
    pub(crate) fn with_obstacle(&self, relay: &RelayConfig, state: &DispatcherState) -> Self {
        Self { obstacle: self.destination.as_deref().and_then(|name| Obstacle::at(name, relay, state)), ..self.clone() }
    }
}
