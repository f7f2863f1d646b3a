//! Makes causes of what all workers say about their late messages. Their own words have no key, because the log has them
//! too.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use queuebox_api::{
    checked::{Destination, Relay},
    status::CauseKind,
};
use queuebox_engine::{
    late::{FAILING_NAMED, LATE, LateMessages, Overdue},
    worker::WorkerState,
};
use tokio::time::Instant;

use super::Cause;
use crate::{
    explain::{DESTINATION_HOLDS, Diagnosis, Obstacles, Reason, describe, public_error, stops_outbox, waited},
    late::{Diagnoses, has_old_message},
};

/// The causes that already say that the messages of a Destination fail.
const FAILURES: [CauseKind; 3] =
    [CauseKind::DestinationFailing, CauseKind::DestinationBreakerOpen, CauseKind::DestinationUnavailable];

/// The late messages of all workers together, by the name of their Destination.
pub(crate) fn of_relay(state: &WorkerState) -> BTreeMap<Option<&str>, LateMessages> {
    let mut all = BTreeMap::<_, LateMessages>::new();
    for late in &state.late {
        let sum = all.entry(late.destination.as_deref()).or_default();
        sum.obstacle = sum.obstacle.take().or_else(|| late.obstacle.clone());
        sum.failing += late.failing;
        sum.failing_examples.extend(&late.failing_examples);
        sum.is_cut |= late.is_cut;
        let both = || sum.overdue.into_iter().chain(late.overdue);
        let queues = both().map(|it| it.queues).sum();
        sum.overdue = both().min_by_key(|it| (!it.is_blocked, it.message)).map(|it| Overdue { queues, ..it });
    }
    for sum in all.values_mut() {
        // Most ids begin with the time, so every worker names the same old messages.
        sum.failing_examples.sort_unstable();
        sum.failing_examples.dedup();
        sum.failing_examples.truncate(FAILING_NAMED);
    }
    all
}

/// Adds what the causes in `found` do not explain yet.
pub(super) fn add(found: &mut Vec<Cause>, relay: &Relay, state: &WorkerState, diagnoses: &Diagnoses) {
    if !has_old_message(state) {
        return;
    }
    let all = of_relay(state);
    for (name, late) in &all {
        add_failing(found, relay, *name, late, diagnoses);
    }
    let age = Duration::from_micros(state.backlog.outbox.oldest_due_age_us.unsigned_abs());
    if age < LATE {
        return;
    }
    let first =
        |name: Option<&str>| diagnoses.overdue.get(&name.map(str::to_owned)).filter(|it| it.reason == Reason::Due);
    for destination in &relay.destinations {
        let name = destination.name.as_str();
        let Some((late, overdue)) = all.get(&Some(name)).and_then(|it| Some((it, it.overdue?))) else { continue };
        // A slow receiver counts as silent between two responses, which says nothing about the limit that it fills.
        if found.iter().any(|it| it.is(&DESTINATION_HOLDS, name) && it.kind != CauseKind::DestinationSilent) {
            continue;
        }
        let obstacle = late.obstacle.as_ref().and_then(|it| describe(it, relay, destination));
        let why = obstacle.or_else(|| without_obstacle(found, destination, overdue, first(Some(name))));
        let cause = why.map(|why| Cause::new(CauseKind::OutboxLate, format!("Messages to {name} late"), why));
        found.extend(cause.map(|cause| with_messages(cause.about(name), first(Some(name)).as_slice())));
    }
    if !found.iter().any(|cause| cause.is_timed) {
        let unrouted = all.get(&None).and_then(|it| it.overdue);
        let why = match unrouted {
            Some(_) => "the workers have not routed it yet",
            None => "the workers have not found the reason yet; `queuebox explain KEY` tells of one key",
        };
        let since = state.backlog.counted_at.and_then(|at| at.checked_sub(age));
        let cause = Cause::new(CauseKind::OutboxLate, "Oldest due message waiting", why).since(since);
        found.push(with_messages(cause, unrouted.and(first(None)).as_slice()));
    }
}

fn with_messages(cause: Cause, messages: &[&Diagnosis]) -> Cause {
    let longest = messages.iter().map(|it| waited(&it.message)).max();
    let since = cause.since.or_else(|| Instant::now().checked_sub(longest?));
    Cause { messages: messages.iter().map(|it| it.named()).collect(), since, ..cause }
}

fn add_failing(found: &mut Vec<Cause>, relay: &Relay, name: Option<&str>, late: &LateMessages, diagnoses: &Diagnoses) {
    let mut examples = Vec::from_iter(late.failing_examples.iter().filter_map(|id| diagnoses.failing.get(id)));
    examples.retain(|it| it.reason == Reason::Retrying && waited(&it.message) >= LATE);
    examples.sort_by_key(|it| Reverse((it.behind, it.message.row.attempt)));
    let Some(row) = examples.first().map(|it| &it.message.row) else { return };
    let has_endpoints = relay.destinations.iter().any(|it| Some(&*it.name) == name && it.endpoints().is_some());
    let says_so = |it: &&mut Cause| {
        name.is_some_and(|name| it.is(&FAILURES, name)) || (has_endpoints && it.kind == CauseKind::EndpointsFailing)
    };
    if let Some(cause) = found.iter_mut().find(says_so) {
        return cause.messages.extend(examples.iter().map(|it| it.named()));
    }
    let error = public_error(row).map(|error| format!(" after {error}")).unwrap_or_default();
    let why = match (late.failing, late.is_cut) {
        (1, _) => format!("message {} is being retried{error}", row.id),
        (count, false) => format!("{count} are being retried, such as {}{error}", row.id),
        (count, true) => format!("at least {count} are being retried, such as {}{error}", row.id),
    };
    let cause = match name {
        None => Cause::new(CauseKind::MessagesFailing, "Messages failing", why),
        Some(name) => Cause::new(CauseKind::MessagesFailing, format!("Messages to {name} failing"), why).about(name),
    };
    // Customers' failures are normal.
    found.push(with_messages(if has_endpoints { cause.counted() } else { cause }, &examples));
}

/// Says why messages are late although no worker knows an obstacle, unless one of the causes in `found` does.
fn without_obstacle(found: &[Cause], to: &Destination, overdue: Overdue, first: Option<&Diagnosis>) -> Option<String> {
    if found.iter().any(|it| stops_outbox(it.kind)) {
        return None;
    }
    let all_could_be_in_flight = overdue.queues <= to.settings.max_in_flight as usize;
    match first.map(|it| it.message.row.id).filter(|_| all_could_be_in_flight) {
        Some(id) if overdue.is_blocked => {
            Some(format!("a key has one request at a time, and its messages wait for the response to message {id}"))
        }
        _ if found.iter().any(|it| it.is(&[CauseKind::DestinationSilent], &to.name)) => None,
        Some(id) if overdue.is_in_flight => Some(format!("the receiver has not responded to message {id} yet")),
        // One message is no backlog, and may just have been delivered.
        _ => (overdue.queues > 1 || overdue.is_blocked).then(|| "the workers are delivering a backlog".to_owned()),
    }
}

/// Returns all that this worker knows to be in the way of due messages.
pub(crate) fn obstacles(relay: &Relay, state: &WorkerState, causes: &[Cause]) -> Obstacles {
    let pauses: Vec<_> = state.dispatcher.destinations.iter().filter_map(|it| it.pause.clone()).collect();
    let mut obstacles = Obstacles::new(relay, &pauses);
    obstacles.add(relay, &Vec::from_iter(causes.iter().map(crate::status::cause)), &state.late);
    obstacles
}
