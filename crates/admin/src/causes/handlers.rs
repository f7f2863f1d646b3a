//! The causes for the handlers of a pull Source. They name messages by their ids, because aggregates are users' data.

use std::time::Duration;

use queuebox_api::status::CauseKind;
use queuebox_core::{
    ports::{
        Scope,
        pull::{Messages, PullBacklog},
    },
    redact::redact,
};
use tokio::time::Instant;

use super::{Cause, LATE};
use crate::audience::Audience;

/// A handler that runs for this long probably hangs, with its transaction open.
const SLOW: Duration = Duration::from_mins(5);
/// Characters of an error that are shown.
const ERROR_MAX: usize = 300;

/// The first line of the error, which may go on with a stack trace.
pub(crate) fn last_error(backlog: &PullBacklog, audience: Audience) -> Option<String> {
    let error = match (backlog.last_error.as_deref()?, audience) {
        (_, Audience::Anyone) => queuebox_api::status::PullBacklog::HIDDEN.to_owned(),
        (_, Audience::Staff) => crate::hidden_errors::HIDDEN.to_owned(),
        (error, Audience::Trusted) => redact(error),
    };
    Some(error.lines().next()?.chars().filter(|letter| !letter.is_control()).take(ERROR_MAX).collect())
}

pub(super) fn causes(source: &str, backlog: &PullBacklog, counted_at: Instant, audience: Audience) -> Vec<Cause> {
    let PullBacklog { due, running, retrying, abandoned, held, blocking, .. } = *backlog;
    let age = |messages: Messages| Duration::from_micros(messages.oldest_age_us.unsigned_abs());
    let since = |messages: Messages| counted_at.checked_sub(age(messages));
    let oldest =
        |messages: Messages| messages.example.map_or_else(|| "a message".to_owned(), |id| format!("message {id}"));
    let mut found = Vec::new();
    if let Some(id) = retrying.example {
        let error = last_error(backlog, audience).unwrap_or_else(|| "none is stored".to_owned());
        let why = format!("{} retrying; the last error of message {id}: {error}", retrying.count);
        found.push(
            Cause::new(CauseKind::HandlerFailing, format!("Handler of source {source} failing"), why)
                .naming(Scope::Inbox, [id]),
        );
    }
    if age(running) >= SLOW {
        let why = format!(
            "it has {}, its consumer is alive and its aggregate waits; if it hangs, restart the consumer and limit the time of handlers",
            oldest(running)
        );
        found.push(
            Cause::new(CauseKind::HandlerSlow, format!("Handler of source {source} running"), why)
                .since(since(running))
                .naming(Scope::Inbox, running.example),
        );
    }
    if age(abandoned) >= LATE {
        let what = format!("Inbox messages of source {source} abandoned");
        let why = format!(
            "{} claimed by a consumer that has ended, and no other one has taken over; the oldest is {}",
            abandoned.count,
            oldest(abandoned)
        );
        found.push(
            Cause::new(CauseKind::InboxAbandoned, what, why)
                .since(since(abandoned))
                .naming(Scope::Inbox, abandoned.example),
        );
    }
    if let Some(id) = blocking.example {
        let what = format!("Aggregates of source {source} blocked by dead letters");
        let why =
            format!("{} blocked; replay, correct or discard dead letter {id} (1 of {})", held.count, blocking.count);
        found.push(Cause::new(CauseKind::AggregatesHeld, what, why).naming(Scope::Inbox, [id]));
    }
    if age(due) >= LATE {
        let why = match running.count {
            0 => format!("{} due, and no consumer has pulled them yet", due.count),
            count => format!(
                "{} due and {count} running; the consumers are busy, or their aggregates are; {} has been running the longest",
                due.count,
                oldest(running)
            ),
        };
        let what = format!("Inbox messages of source {source} not collected");
        found.push(
            Cause::new(CauseKind::InboxNotCollected, what, why).since(since(due)).naming(Scope::Inbox, due.example),
        );
    }
    found.into_iter().map(|cause| cause.about(source)).collect()
}
