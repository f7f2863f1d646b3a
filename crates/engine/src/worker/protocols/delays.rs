//! Tells the other workers why messages in this worker's lanes wait.

use crate::{
    config::RelayConfig,
    outbox::dispatcher::DispatcherState,
    worker::{peers::Delays, surveyed::Surveyed},
};

/// A record has the late messages of this many Destinations.
const LATE_MAX: usize = 50;

pub fn find(config: &RelayConfig, surveyed: &Surveyed, dispatcher: &DispatcherState) -> Delays {
    Delays {
        late: surveyed.late.iter().take(LATE_MAX).map(|it| it.with_obstacle(config, dispatcher)).collect(),
        has_outdated_routes: dispatcher.has_outdated_routes,
    }
}
