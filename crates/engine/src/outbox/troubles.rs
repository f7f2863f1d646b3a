//! Finds the [`Trouble`] in the state of a Destination.

use std::time::Duration;

use super::DestinationState;
use crate::{
    lease::COUNT_EVERY,
    trouble::{Trouble, TroubleKind},
};

/// Time after which a destination without a success or a response has trouble, even before its time-out.
const SILENT: Duration = Duration::from_secs(3);
/// An older failure says nothing about a destination without waiting messages.
const RECENT: Duration = Duration::from_secs(10);

impl Trouble {
    /// Judges what one worker has `seen`. A pause is no trouble. `pending` are the rows of the outbox, if they were counted.
    pub fn of(seen: &DestinationState, pending: Option<u64>, is_alone: bool) -> Option<Self> {
        let is_held = seen.held_because.is_some();
        let kind = match seen.failing {
            _ if seen.is_paused => return None,
            _ if seen.throttled_until.is_some() => TroubleKind::Throttled,
            _ if is_held && seen.breaker > 0 => TroubleKind::BreakerOpen,
            _ if is_held || seen.flow.unavailable.is_some() => TroubleKind::Unavailable,
            Some(_) if seen.flow.has_common_failure || seen.flow.always_fails => TroubleKind::AlwaysFailing,
            _ if keeps_failing(seen, pending, is_alone) => TroubleKind::Failing,
            _ if seen.silent_since.is_some_and(|since| since.elapsed() >= SILENT) => TroubleKind::Silent,
            _ => return None,
        };
        Some(Self { kind, error: seen.flow.public_failure.clone() })
    }
}

fn keeps_failing(seen: &DestinationState, pending: Option<u64>, is_alone: bool) -> bool {
    // A bad message between good ones fails for a moment each time. The good ones may be those of other workers, whose
    // counts arrive later.
    let moment = if is_alone { SILENT } else { SILENT + COUNT_EVERY };
    let has_lasted = seen.failing.is_some_and(|(count, since)| count > 1 && since.elapsed() >= moment);
    // The backlog may be that of other destinations.
    let has_own = seen.queued > 0 || seen.in_flight > 0 || seen.retries_until.is_some_and(|at| at.elapsed() < RECENT);
    let is_wanted = pending.is_none_or(|rows| rows > 0 && has_own);
    let is_recent = seen.last_failure.as_ref().is_none_or(|(_, at)| at.elapsed() < RECENT);
    has_lasted && (is_wanted || is_recent)
}
