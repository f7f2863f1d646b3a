//! What the routes without a login say of a failed delivery: its code or its HTTP status. The text of an error may quote
//! the receiver, and with it a key or a payload.

use std::sync::Arc;

use queuebox_api::status::PullBacklog;
use queuebox_core::message::DeadCode;
use queuebox_engine::tail::{Outcome, Status};

use crate::ManagementParts;

/// The same parts, whose snapshots of the worker have no such text.
pub(crate) fn public_parts(parts: &ManagementParts) -> ManagementParts {
    let whole = parts.state.clone();
    let state = move || {
        let mut state = whole();
        for destination in &mut state.dispatcher.destinations {
            if let Some((text, _)) = &mut destination.last_failure {
                text.clone_from(&destination.flow.public_failure);
            }
            if let Some(fault) = &mut destination.flow.unavailable {
                fault.detail = fault.public_detail();
            }
            destination.flow.groups.clear();
        }
        for error in state.backlog.pull.values_mut().filter_map(|backlog| backlog.last_error.as_mut()) {
            PullBacklog::HIDDEN.clone_into(error);
        }
        for activity in state.sources.values_mut() {
            activity
                .events
                .hide_bodies("the reason may quote the body, so it takes the console or the admin API to see it");
        }
        state
    };
    ManagementParts { state: Arc::new(state), late: parts.late.without_user_data(), ..parts.clone() }
}

/// The error of an outcome, such as `attempts: HTTP 500`.
pub(crate) fn public_error(outcome: &Outcome) -> Option<String> {
    let first_word = outcome.error.as_ref()?.split(':').next().filter(|_| outcome.status == Status::Dead);
    let code = DeadCode::ALL.map(DeadCode::as_str).into_iter().find(|code| Some(*code) == first_word);
    Some(Vec::from_iter(code.into_iter().chain(outcome.failure_summary.as_deref())).join(": "))
}
