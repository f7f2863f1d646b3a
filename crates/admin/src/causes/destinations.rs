//! The state of a Destination, and its cause. Both follow from the worst [`Trouble`] of any worker, so all workers agree.

use std::time::Duration;

use queuebox_api::{
    checked,
    status::{self, CauseKind},
};
use queuebox_engine::{
    outbox::DestinationState,
    trouble::{Trouble, TroubleKind},
    worker::WorkerState,
};
use tokio::time::Instant;

use super::{Cause, words};
use crate::audience::Audience;

/// The worst trouble of a Destination.
pub(crate) struct Worst {
    pub kind: TroubleKind,
    /// What another worker says of it. `None` if this worker has it too, and so knows the details.
    pub elsewhere: Option<String>,
}

/// `None` for a Destination that works, or is paused.
pub(crate) fn worst_trouble(seen: &DestinationState, state: &WorkerState) -> Option<Worst> {
    let own = Trouble::of(seen, state.backlog.pending_rows(), state.lease.workers <= 1).map(|it| it.kind);
    match state.lease.health.troubles_elsewhere.get(&seen.name) {
        Some(other) if !seen.is_paused && Some(other.kind) > own => {
            Some(Worst { kind: other.kind, elsewhere: Some(at_another_worker(other)) })
        }
        _ => own.map(|kind| Worst { kind, elsewhere: None }),
    }
}

fn at_another_worker(Trouble { kind, error }: &Trouble) -> String {
    match kind {
        TroubleKind::Silent => "the deliveries of another worker get no response".to_owned(),
        TroubleKind::Throttled => "its receiver has asked another worker for a back-off with Retry-After".to_owned(),
        _ => format!("the attempts of another worker fail: {error}"),
    }
}

/// What is wrong with a destination, as `/status` names its state.
pub(crate) fn destination_state(
    destination: &checked::Destination,
    seen: Option<&DestinationState>,
    state: &WorkerState,
) -> status::DestinationState {
    if destination.settings.paused || seen.is_some_and(|seen| seen.is_paused) {
        return status::DestinationState::Paused;
    }
    match seen.and_then(|seen| worst_trouble(seen, state)).map(|it| it.kind) {
        Some(TroubleKind::Unavailable) => status::DestinationState::Down,
        Some(TroubleKind::BreakerOpen) => status::DestinationState::BreakerOpen,
        Some(TroubleKind::Throttled) => status::DestinationState::Throttled,
        Some(TroubleKind::AlwaysFailing | TroubleKind::Failing) => status::DestinationState::Failing,
        Some(TroubleKind::Silent | TroubleKind::Unknown) | None => status::DestinationState::Up,
    }
}

pub(super) fn cause(seen: &DestinationState, state: &WorkerState, audience: Audience) -> Option<Cause> {
    let Worst { kind, elsewhere } = worst_trouble(seen, state)?;
    let (cause_kind, what, is_down) = match kind {
        TroubleKind::Unavailable => (CauseKind::DestinationUnavailable, "unavailable", true),
        TroubleKind::BreakerOpen => (CauseKind::DestinationBreakerOpen, "blocked by its breaker", true),
        TroubleKind::Throttled => (CauseKind::DestinationThrottled, "throttled", false),
        TroubleKind::AlwaysFailing => (CauseKind::DestinationFailing, "failing", true),
        TroubleKind::Failing => (CauseKind::DestinationFailing, "failing", false),
        TroubleKind::Silent => (CauseKind::DestinationSilent, "silent", false),
        TroubleKind::Unknown => return None,
    };
    let (why, since) = elsewhere.map(|why| (why, None)).or_else(|| details(kind, seen, audience))?;
    let name = &seen.name;
    let cause = Cause::new(cause_kind, format!("Destination {name} {what}"), why).since(since).about(name);
    Some(if is_down { cause.down(&[&format!("destination.{name}")]) } else { cause })
}

/// The reason of this worker's own trouble, and since when it lasts.
fn details(kind: TroubleKind, seen: &DestinationState, audience: Audience) -> Option<(String, Option<Instant>)> {
    let failing_since = seen.failing.map(|(_, since)| since);
    Some(match kind {
        TroubleKind::Unavailable => {
            (format!("{}; its messages wait, and do not use up their attempts", held_because(seen, audience)?), None)
        }
        TroubleKind::BreakerOpen => (failures(seen, audience).or_else(|| seen.held_because.clone())?, None),
        TroubleKind::Throttled => {
            let left = words(seen.throttled_until?.saturating_duration_since(Instant::now()));
            (format!("its receiver has asked for a back-off with Retry-After; its messages wait {left} more"), None)
        }
        TroubleKind::AlwaysFailing if seen.flow.has_common_failure => {
            let why = format!(
                "{}. Check what all its requests share, such as signing, headers, transforms and the proxy. \
                 Workers disable no endpoint meanwhile, so disable those yourself that are really gone",
                seen.flow.public_failure
            );
            (why, failing_since)
        }
        TroubleKind::AlwaysFailing | TroubleKind::Failing => (failures(seen, audience)?, failing_since),
        TroubleKind::Silent => {
            (format!("deliveries in progress: {}, and none got a response", seen.in_flight), seen.silent_since)
        }
        TroubleKind::Unknown => return None,
    })
}

pub(super) fn paused(
    destination: &checked::Destination,
    seen: Option<&DestinationState>,
    audience: Audience,
) -> Option<Cause> {
    let name = &destination.name;
    let paused =
        |why: &str| Cause::new(CauseKind::DestinationPaused, format!("Destination {name} paused"), why).about(name);
    if destination.settings.paused {
        return Some(paused("its manifest says so"));
    }
    let pause = seen?.pause.as_ref()?;
    let age_us = jiff::Timestamp::now().as_microsecond() - pause.changed_at_us;
    let since = Instant::now().checked_sub(Duration::from_micros(u64::try_from(age_us).unwrap_or_default()));
    let user = if audience.has_login() { &pause.changed_by } else { "a user" };
    let why = format!("by {user}; `queuebox resume {}` ends it", destination.name);
    Some(paused(&why).since(since))
}

/// Why all messages of a destination wait, or those of one queue or partition.
pub(crate) fn held_because(seen: &DestinationState, audience: Audience) -> Option<String> {
    let pause = seen.pause.as_ref().filter(|_| audience.has_login()).map(|it| format!("paused by {}", it.changed_by));
    pause.or_else(|| seen.held_because.clone()).or_else(|| {
        let fault = seen.flow.unavailable.as_ref()?;
        let what = if fault.is_outage { "cannot store" } else { "not connected" };
        Some(format!("{what}: {}", audience.read(&fault.text())))
    })
}

/// How often it failed, and why.
pub(crate) fn failures(seen: &DestinationState, audience: Audience) -> Option<String> {
    let (count, _) = seen.failing?;
    let (failed, which) = match count {
        1 => ("the last attempt failed".to_owned(), ""),
        _ => (format!("{count} attempts in a row failed"), ", the last one"),
    };
    Some(match &seen.last_failure {
        Some((why, at)) => format!("{failed}{which} {} ago: {}", words(at.elapsed()), audience.read(why)),
        None => failed,
    })
}
