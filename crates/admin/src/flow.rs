//! The windows and groups of destinations, as `/status`, the admin API and the console show them.
//!
//! Names of groups come from messages, so only [`groups`] has them, and only callers with a login get that.

use queuebox_api::status::{CauseKind, GroupStatus, WindowStatus};
use queuebox_engine::{
    outbox::{DestinationState, FlowState, SharedLimit},
    worker::WorkerState,
};

use crate::causes::Cause;

pub(crate) fn window(flow: &FlowState) -> WindowStatus {
    WindowStatus {
        size: flow.window,
        max: flow.ceiling,
        requests_per_second: flow.pace.map(|pace| (pace * 10.0).round() / 10.0),
        slowed_by: flow.slowdown.map(|reason| reason.code().to_owned()),
    }
}

/// The window and the reason in words, if the destination gets less than its limits allow.
pub(crate) fn slowdown(flow: &FlowState) -> Option<String> {
    let (reason, pace) = (flow.slowdown?.describe(), flow.pace.map(|pace| format!(", and {pace:.1} a second")));
    let (window, ceiling, pace) = (flow.window, flow.ceiling, pace.unwrap_or_default());
    Some(format!("{reason}, so this worker sends up to {window} of {ceiling} messages at a time{pace}"))
}

/// What keeps a part of the messages of a destination waiting.
pub(crate) fn causes(seen: &DestinationState) -> impl Iterator<Item = Cause> {
    let (name, mut found) = (&seen.name, Vec::new());
    if seen.limited_by == Some(SharedLimit::Receiver)
        && let Some(why) = slowdown(&seen.flow)
    {
        found.push(Cause::new(CauseKind::DestinationSlowed, format!("Destination {name} slowed down"), why));
    }
    if seen.flow.held_groups > 0 && seen.held_because.is_none() {
        let why = format!(
            "groups that fail or wait for Retry-After: {}. The other groups go on. The console and the admin API name them",
            seen.flow.held_groups
        );
        found.push(Cause::new(CauseKind::GroupsHeld, format!("Groups of Destination {name} blocked"), why));
    }
    found.into_iter().map(move |cause| cause.about(name))
}

/// The groups that fail or wait most. One that has waited for less than a second is simply on its way.
pub(crate) fn groups(state: &WorkerState, audience: crate::audience::Audience) -> Vec<GroupStatus> {
    let all = state.dispatcher.destinations.iter().flat_map(|seen| {
        seen.flow.groups.iter().map(move |group| GroupStatus {
            destination: seen.name.clone(),
            group: group.name.clone(),
            held: group.is_held,
            slowed_by: group.slowdown.map(|reason| reason.code().to_owned()),
            in_flight: group.in_flight,
            failures: group.failures,
            last_error: group.last_error.as_ref().map(|error| audience.read(error).to_owned()),
            waiting_for_seconds: group.waiting_since.map_or(0, |since| since.elapsed().as_secs()),
        })
    });
    all.filter(|group| group.held || group.failures > 0 || group.waiting_for_seconds > 0).collect()
}
