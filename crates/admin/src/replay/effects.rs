//! What a replay or a discard does besides moving or deleting its messages, for its preview.

use std::collections::BTreeSet;

use queuebox_api::checked::Route;
use queuebox_core::{
    message::{DeadCode, State},
    ports::{endpoints::LIST_MAX, history::HistoryRow},
};

use super::routing::holding;

/// What is special about some of the messages.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Effects {
    /// The dead letters of the outbox for which later messages of their keys wait.
    pub holding: u64,
    /// The first values `NAME/ID` of the customers' endpoints that the messages are for.
    pub endpoints: BTreeSet<String>,
    /// The messages that went to another destination than that of the filter, to which their route leads now.
    pub rerouted: u64,
}

impl Effects {
    pub(crate) fn add(&mut self, row: &HistoryRow, routes: &[Route]) {
        let can_hold = row.state == State::Dead
            && row.source.is_none()
            && row.key.as_ref().is_some_and(|key| !key.is_empty())
            && !row.code().is_some_and(|code| DeadCode::BLOCKING_NOTHING.contains(&code));
        self.holding += u64::from(can_hold && !holding(row, routes).is_empty());
        if row.endpoint().is_some() && self.endpoints.len() < LIST_MAX {
            self.endpoints.extend(row.destination.clone());
        }
    }
}
