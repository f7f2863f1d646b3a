//! What is wrong with a Destination as a whole, as one worker sees it.
//!
//! > The state of a Destination is the worst that any worker sees.
//!
//! A single key has a single worker, so the others learn of its outage only from that worker's record. Workers of other
//! releases read these types, so add fields and kinds, but never change one.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{lease::COUNT_EVERY, outbox::DestinationState, worker::Backlog};

/// Time after which a destination without a success or a response has trouble, even before its time-out.
const SILENT: Duration = Duration::from_secs(3);
/// An older failure says nothing about a destination without waiting messages.
const RECENT: Duration = Duration::from_secs(10);

/// The trouble of one worker with one Destination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trouble {
    /// What is wrong.
    pub kind: TroubleKind,
    /// The summary of the last failure. It is fit for routes without a login.
    pub error: String,
}

/// The kinds of trouble, the worst one last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TroubleKind {
    /// Requests are under way, and none gets a response.
    Silent,
    /// Every attempt since the last success has failed.
    Failing,
    /// The same for so long, or for so many endpoints, that single messages can't explain it.
    AlwaysFailing,
    /// Its receiver has sent `Retry-After`.
    Throttled,
    /// Its circuit breaker is open.
    BreakerOpen,
    /// It cannot be reached, or its broker stores nothing.
    Unavailable,
    /// A kind of a later release.
    #[serde(other)]
    Unknown,
}

impl Trouble {
    /// Judges what one worker has `seen`. A pause is no trouble.
    pub fn of(seen: &DestinationState, backlog: &Backlog, is_alone: bool) -> Option<Self> {
        let is_held = seen.held_because.is_some();
        let kind = match seen.failing {
            _ if seen.is_paused => return None,
            _ if seen.throttled_until.is_some() => TroubleKind::Throttled,
            _ if is_held && seen.breaker > 0 => TroubleKind::BreakerOpen,
            _ if is_held || seen.flow.unavailable.is_some() => TroubleKind::Unavailable,
            Some(_) if seen.flow.has_common_failure || seen.flow.always_fails => TroubleKind::AlwaysFailing,
            _ if keeps_failing(seen, backlog, is_alone) => TroubleKind::Failing,
            _ if seen.silent_since.is_some_and(|since| since.elapsed() >= SILENT) => TroubleKind::Silent,
            _ => return None,
        };
        Some(Self { kind, error: seen.flow.public_failure.clone() })
    }
}

fn keeps_failing(seen: &DestinationState, backlog: &Backlog, is_alone: bool) -> bool {
    // A bad message between good ones fails for a moment each time. The good ones may be those of other workers, whose
    // counts arrive later.
    let moment = if is_alone { SILENT } else { SILENT + COUNT_EVERY };
    let has_lasted = seen.failing.is_some_and(|(count, since)| count > 1 && since.elapsed() >= moment);
    // The backlog may be that of other destinations.
    let has_own = seen.queued > 0 || seen.in_flight > 0 || seen.retries_until.is_some_and(|at| at.elapsed() < RECENT);
    let is_wanted = backlog.counted_at.is_none() || (backlog.outbox.pending > 0 && has_own);
    let is_recent = seen.last_failure.as_ref().is_none_or(|(_, at)| at.elapsed() < RECENT);
    has_lasted && (is_wanted || is_recent)
}
