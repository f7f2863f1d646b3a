//! Operations of users on finished rows: find, export, correct, replay, discard (contract 11). The admin API and the command line
//! call the same functions, so that both accept the same fields, refuse the same mistakes and move the same rows.
//!
//! Invariants:
//! - Nothing is moved or deleted without a filter. Unknown fields are refused, never ignored.
//! - `pending` and `processing` rows and expanded parents are never touched, except to cancel them or to change one of them.
//!   The database repeats that condition in each statement, whatever was read before.
//! - Rows are moved in the order of their first delivery, so each batch that is committed continues the one before it.
//! - A dry run uses the same scan as a run that moves rows.
//! - A request that confirms a dry run takes only rows of its [`Preview`].

mod binding;
mod cancelling;
mod cursor;
mod edit;
mod effects;
mod entry;
mod export;
mod groups;
mod keys;
mod matching;
mod preview;
mod reason;
mod request;
mod requeue;
mod retrying;
mod routing;
mod walk;
mod webhooks;

use queuebox_core::{Fault, Uuid, redact::redact};
use queuebox_engine::pages::{self, BATCH};

pub use self::{
    binding::Differences,
    cancelling::NotStopped,
    cursor::Cursor,
    edit::{Cancelled, Corrected, Correction, cancel, correct},
    effects::Effects,
    entry::{Entry, Item, Lack, Page, list, outline, show},
    export::{Export, Line},
    groups::{GROUPS_MAX, Group, Groups, groups},
    keys::StillHeld,
    preview::{Listed, Preview, Summary},
    request::{Filter, Request, Verb},
    retrying::{Decided, Decision, decide, scheduled_time, try_destination_now, try_endpoint_now},
    walk::{Caller, DryRun, Outcome, Progress, cancel_matching, discard, replay},
    webhooks::WebhookCounts,
};
pub(crate) use self::{
    cancelling::outlast_reads,
    edit::{Paused, copies, correctable},
    entry::{SMALL_PAYLOAD_MAX, children, show_up_to, shown_headers},
    matching::{Matcher, NO_DESTINATION},
    preview::Identity,
    request::unknown_field,
    retrying::{give_up_shown, is_retrying, is_scheduled, is_unfinished, waiting_copies},
    routing::{destinations, holding, is_conditional, is_stopped},
    walk::ENDED_TRANSACTION,
    webhooks::is_refused_webhook,
};

/// Why a request failed, possibly after a part of it was done.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// There is no filter, so the request would affect the whole table.
    #[error("A {} needs at least one filter.", .0.noun())]
    NoFilter(Verb),
    /// A field is invalid. The message names it.
    #[error("Invalid request: {0}")]
    Invalid(String),
    /// There is no message with this id.
    #[error("{0}")]
    NotFound(String),
    /// The state of the message does not allow the change.
    #[error("{0}")]
    WrongState(String),
    /// The messages of a [`Summary`] were not found again. The text says what to do.
    #[error("Nothing was changed: the messages are no longer those of the preview, or the request differs. {0}")]
    Outdated(&'static str),
    /// An export has met a message that it can't write whole.
    #[error("The export would lack the content of message {id}, because {}", .lack.explanation())]
    Incomplete {
        /// The message.
        id: Uuid,
        /// Why its content is missing.
        lack: Lack,
    },
    /// The database failed. Earlier batches are committed.
    #[error("The database failed: {}{}", redact(&fault.detail), so_far(*.done))]
    Database {
        /// Number of rows that were moved or deleted before.
        done: u64,
        /// Why it failed.
        #[source]
        fault: Box<Fault>,
    },
}

fn so_far(done: u64) -> String {
    if done == 0 {
        String::new()
    } else {
        format!(" ({done} rows were done before that; repeat the request to continue)")
    }
}

impl From<Fault> for RequestError {
    fn from(fault: Fault) -> Self {
        Self::Database { done: 0, fault: Box::new(fault) }
    }
}

#[cfg(test)]
mod tests;
