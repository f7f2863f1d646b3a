//! The causes for the late messages of a [`Sample`]. Their own words have no key, because the log has them too.

use std::{collections::BTreeMap, time::Duration};

use queuebox_api::{
    checked::{Destination, Relay},
    status::CauseKind,
};
use queuebox_engine::{outbox::SharedLimit, worker::WorkerState};

use super::Cause;
use crate::{
    explain::{DESTINATION_HOLDS, Diagnosis, Obstacles, public_error, stops_outbox},
    late::{LateGroup, Sample, has_old_message, has_overdue_message},
};

/// The causes that already say that the messages of a Destination fail.
const FAILURES: [CauseKind; 3] =
    [CauseKind::DestinationFailing, CauseKind::DestinationBreakerOpen, CauseKind::DestinationUnavailable];

/// Adds what the causes in `found` do not explain yet.
pub(super) fn add(found: &mut Vec<Cause>, relay: &Relay, state: &WorkerState, sample: &Sample) {
    if !has_old_message(state) {
        return;
    }
    for (name, group) in &sample.failing {
        let has_endpoints = relay.destinations.iter().any(|it| it.name == *name && it.endpoints().is_some());
        let says_so = |it: &Cause| it.is(&FAILURES, name) || (has_endpoints && it.kind == CauseKind::EndpointsFailing);
        match found.iter_mut().find(|it| says_so(it)) {
            Some(cause) => cause.messages.extend(group.examples.iter().map(Diagnosis::named)),
            // Customers' failures are normal.
            None if has_endpoints => found.extend(failing(name, group, sample.is_cut).map(Cause::counted)),
            None => found.extend(failing(name, group, sample.is_cut)),
        }
    }
    if !has_overdue_message(state) {
        return;
    }
    let is_stopped = found.iter().any(|it| stops_outbox(it.kind));
    let mut obstacles = state.lease.health.obstacles_of_others.clone();
    obstacles.extend(own_obstacles(relay, state, found));
    for destination in &relay.destinations {
        let (name, group) = (&destination.name, sample.due.get(&destination.name));
        // A slow receiver counts as silent between two responses, which says nothing about the limit that it fills.
        let holds = |it: &Cause| it.is(&DESTINATION_HOLDS, name) && it.kind != CauseKind::DestinationSilent;
        if found.iter().any(holds) {
            continue;
        }
        let is_silent = found.iter().any(|it| it.is(&[CauseKind::DestinationSilent], name));
        let why = match (obstacles.remove(name), group) {
            (Some(obstacle), _) if group.is_some() || sample.is_cut => Some(obstacle),
            (None, Some(group)) if !is_stopped => without_obstacle(destination, group, is_silent),
            _ => None,
        };
        let cause = why.map(|why| Cause::new(CauseKind::OutboxLate, format!("Messages to {name} late"), why));
        found.extend(cause.map(|cause| with_messages(cause.about(name), group)));
    }
    if !found.iter().any(|cause| cause.is_timed) {
        found.extend(unexplained(state, sample.due.values().next()));
    }
}

fn with_messages(cause: Cause, group: Option<&LateGroup>) -> Cause {
    let Some(group) = group else { return cause };
    Cause { messages: group.examples.iter().map(Diagnosis::named).collect(), ..cause.since(group.since) }
}

fn failing(name: &str, group: &LateGroup, is_cut: bool) -> Option<Cause> {
    let row = &group.examples.first()?.message.row;
    let error = public_error(row).map(|error| format!(" after {error}")).unwrap_or_default();
    let why = match (group.count, is_cut) {
        (1, _) => format!("message {} is being retried{error}", row.id),
        (count, false) => format!("{count} are being retried, such as {}{error}", row.id),
        (count, true) => format!("at least {count} are being retried, such as {}{error}", row.id),
    };
    let cause = match name {
        "" => Cause::new(CauseKind::MessagesFailing, "Messages failing", why),
        name => Cause::new(CauseKind::MessagesFailing, format!("Messages to {name} failing"), why).about(name),
    };
    Some(with_messages(cause, Some(group)))
}

/// Says why messages are late although their Destination would take more.
fn without_obstacle(destination: &Destination, group: &LateGroup, is_silent: bool) -> Option<String> {
    let first = group.examples.first()?;
    let id = first.message.row.id;
    if group.count > destination.settings.max_in_flight as usize {
        let why = "the workers are delivering a backlog, and no limit holds them back; if it does not shrink, add \
                   workers, or give them and the database more processor time";
        Some(why.to_owned())
    } else if first.behind > 0 {
        Some(format!(
            "a key has one request at a time, and its messages wait for the response to message {id}; make the \
             receiver faster, or use more keys"
        ))
    } else {
        (!is_silent).then(|| format!("the receiver has not responded to message {id} yet"))
    }
}

/// A message is late, and the sample has none for any Destination.
fn unexplained(state: &WorkerState, unrouted: Option<&LateGroup>) -> Option<Cause> {
    let age = Duration::from_micros(state.backlog.outbox.oldest_due_age_us.unsigned_abs());
    let why = match unrouted {
        Some(_) => "the workers have not routed it yet",
        None => "the worker has not found the reason yet; `queuebox explain --key KEY` tells of one key",
    };
    let cause = Cause::new(CauseKind::OutboxLate, "Oldest due message waiting", why);
    Some(with_messages(cause.since(state.backlog.counted_at?.checked_sub(age)), unrouted))
}

/// Returns all that this worker knows to be in the way of due messages.
pub(crate) fn obstacles(relay: &Relay, state: &WorkerState, causes: &[Cause]) -> Obstacles {
    let pauses: Vec<_> = state.dispatcher.destinations.iter().filter_map(|it| it.pause.clone()).collect();
    let mut obstacles = Obstacles::new(relay, &pauses);
    obstacles.add(&Vec::from_iter(causes.iter().map(crate::status::cause)), own_obstacles(relay, state, causes));
    obstacles.add(&[], state.lease.health.obstacles_of_others.clone());
    obstacles
}

/// Says what holds back this worker's messages at each Destination. Every worker knows the pauses by itself.
pub(crate) fn own_obstacles(relay: &Relay, state: &WorkerState, causes: &[Cause]) -> BTreeMap<String, String> {
    let is_own = |it: &&Cause| !matches!(it.kind, CauseKind::DestinationPaused | CauseKind::DestinationSilent);
    let of_destination = |destination: &Destination| {
        let cause = causes.iter().filter(is_own).find(|it| it.is(&DESTINATION_HOLDS, &destination.name));
        let sentence = cause.map(|it| format!("{}: {}", it.what, it.why));
        Some((destination.name.clone(), sentence.or_else(|| limit(relay, destination, state))?))
    };
    relay.destinations.iter().filter_map(of_destination).collect()
}

/// Names the setting that this worker's messages for a Destination wait for.
fn limit(relay: &Relay, destination: &Destination, state: &WorkerState) -> Option<String> {
    const RAISE: &str = "raise it if the receiver can take more";
    let all = &state.dispatcher.destinations;
    let seen = all.iter().find(|it| it.name == destination.name)?;
    let in_flight: u32 = all.iter().map(|it| it.in_flight).sum();
    let settings = &destination.settings;
    Some(match seen.limited_by {
        Some(SharedLimit::Rate) => {
            format!("the Destination's {}; {RAISE}", rate(settings.rate?.per_second))
        }
        Some(SharedLimit::MaxInFlight) => {
            format!("the Destination's limits.maxInFlight is {}; {RAISE}", settings.max_in_flight)
        }
        _ if seen.queued > 0 && destination.batch.is_none() && in_flight >= relay.outbox.max_in_flight => {
            format!("the Relay's outbox.maxInFlight is {}; raise it, or add workers", relay.outbox.max_in_flight)
        }
        _ if seen.flow.lacks_memory => {
            "large payloads fill the Relay's outbox.maxInFlightBytes; raise it and the memory of the workers".to_owned()
        }
        Some(SharedLimit::Receiver) if settings.group_by.is_some() => {
            format!("a group has its whole share of limits.maxInFlight, which is {}; {RAISE}", settings.max_in_flight)
        }
        _ if seen.flow.has_paused_batch => {
            "a batch has failed, and is sent again after the receiver's Retry-After, or else after a second".to_owned()
        }
        Some(SharedLimit::Receiver) | None => return None,
    })
}

/// Only `requestsPerMinute` can make a fraction. A whole number may come from either field.
fn rate(per_second: f64) -> String {
    let per_minute = format!("requestsPerMinute is {:.0}", per_second * 60.0);
    if per_second.fract() > 0.0 {
        return format!("limits.{per_minute}");
    }
    format!("limits.requestsPerSecond is {per_second}, or {per_minute}")
}
