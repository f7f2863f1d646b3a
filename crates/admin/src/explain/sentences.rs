//! Puts a diagnosis into words. Users' texts are always quoted, and never part of a command.

use queuebox_api::status::NamedMessage;
use queuebox_core::{
    ending::Ending,
    message::State,
    ports::{Scope, history::HistoryRow},
    redact::redact,
};
use queuebox_engine::transform::iso_8601;
use serde_json::{Value, json};

use super::{Diagnosis, Reason, between, is_pull, waited};
use crate::causes::words;

/// Characters of a key or an error that a sentence has.
const QUOTED_MAX: usize = 300;

const CHECK_CONSUMER: &str = "Check that a consumer of its Source runs, and keeps up.";
const NAME_THE_LIMIT: &str = "If the receiver limits its rate, set `limits.requestsPerSecond` in its Destination.";

/// Returns the HTTP status in the last error. The rest may quote a receiver, and with it a key or a payload.
pub(crate) fn public_error(row: &HistoryRow) -> Option<&str> {
    crate::hidden_errors::http_status(row.last_error.as_deref()?)
}

fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTED_MAX) {
        Some((end, _)) => format!("{:?}…", &text[..end]),
        None => format!("{text:?}"),
    }
}

impl Diagnosis {
    /// Says which message it is, and where.
    pub fn title(&self) -> String {
        let row = &self.message.row;
        let mut parts = vec![format!("Message {} in the {}", row.id, self.table().as_str())];
        parts.extend(row.source.as_ref().map(|source| format!("from {source}")));
        if !self.destinations.is_empty() {
            parts.push(format!("to {}", self.destinations.join(" and ")));
        }
        if self.audience.has_login() {
            parts.extend(row.endpoint().map(|id| format!("endpoint {}", quoted(id))));
            parts.extend(row.key.as_deref().map(|key| format!("{} {}", self.key_noun(), quoted(key))));
        }
        parts.join(", ")
    }

    /// Says what it waits for, and since when.
    pub fn explanation(&self) -> String {
        let Some(first) = &self.blocker else { return self.about("It") };
        format!(
            "It has been waiting for {} behind message {} of its {}. {}",
            words(waited(&self.message)),
            first.message.row.id,
            self.key_noun(),
            first.about("That message")
        )
    }

    /// Says which commands end the wait, if a command can.
    pub fn advice(&self) -> Option<String> {
        let first = self.first();
        let (row, id) = (&first.message.row, first.message.row.id);
        let table = if first.table() == Scope::Inbox { " --table inbox" } else { "" };
        let is_overdue = between(first.next_attempt_us(), first.message.now_us).as_secs() > 5;
        match first.reason {
            Reason::Retrying if is_overdue && is_pull(row) => Some(CHECK_CONSUMER.to_owned()),
            Reason::Retrying if public_error(row) == Some("HTTP 429") => Some(format!(
                "{NAME_THE_LIMIT} To make this message a dead letter, run `queuebox dead-letters give-up {id}{table}`."
            )),
            Reason::Retrying => Some(format!(
                "Fix the cause, then run `queuebox dead-letters try-now {id}{table}`. To make it a dead letter instead, \
                 run `queuebox dead-letters give-up {id}{table}`."
            )),
            Reason::DeadLetter if !row.is_erased() => Some(format!(
                "Fix the cause, then run `queuebox dead-letters replay --id {id}{table}`. To delete it instead, \
                 run `queuebox dead-letters discard --id {id}{table}`."
            )),
            Reason::Due | Reason::Abandoned if is_pull(row) => Some(CHECK_CONSUMER.to_owned()),
            _ => None,
        }
    }

    /// Returns the message as a cause names it.
    pub fn named(&self) -> NamedMessage {
        NamedMessage {
            table: self.table().as_str().to_owned(),
            id: self.message.row.id.to_string(),
            title: Some(self.title()),
            explanation: Some(self.explanation()),
            advice: self.advice(),
        }
    }

    /// Returns what `queuebox explain --output json` prints of it.
    pub fn to_json(&self) -> Value {
        let row = &self.message.row;
        let has_next_attempt = matches!(self.reason, Reason::Retrying | Reason::Scheduled);
        json!({
            "table": self.table().as_str(),
            "id": row.id,
            "key": row.key,
            "source": row.source,
            "destinations": self.destinations,
            "state": row.state,
            "reason": self.reason,
            "dueAt": iso_8601(self.message.first_due_us),
            "attempt": row.attempt,
            "lastError": row.last_error.as_deref().map(redact),
            "nextAttemptAt": has_next_attempt.then(|| iso_8601(self.next_attempt_us())),
            "blockedBy": self.blocker.as_ref().map(|it| it.message.row.id),
            "waitingBehind": self.behind,
            "explanation": self.explanation(),
            "advice": self.advice(),
        })
    }

    fn about(&self, subject: &str) -> String {
        let mut sentences = vec![format!("{subject} {}.", self.state())];
        if self.reason != Reason::Finished {
            sentences.extend(self.last_error().map(|error| format!("The last error is {error}.")));
        }
        if self.reason == Reason::Retrying {
            sentences.push(match between(self.message.now_us, self.next_attempt_us()) {
                left if left.as_secs() == 0 => "The next attempt is due.".to_owned(),
                left => format!("The next attempt is in {}.", words(left)),
            });
        }
        sentences.extend(self.obstacle.as_ref().map(|obstacle| format!("In its way: {obstacle}.")));
        match (self.behind, self.is_cut) {
            (0, _) => {}
            (1, _) => sentences.push("1 message waits behind it.".to_owned()),
            (count, false) => sentences.push(format!("{count} messages wait behind it.")),
            (count, true) => sentences.push(format!("At least {count} messages wait behind it.")),
        }
        sentences.join(" ")
    }

    fn state(&self) -> String {
        let (message, row) = (&self.message, &self.message.row);
        let since = |time_us: Option<i64>| words(between(time_us.unwrap_or(message.now_us), message.now_us));
        let ago = row.finished_at_us.map(|at| format!(" {} ago", since(Some(at)))).unwrap_or_default();
        let waited = words(waited(message));
        let taker = if is_pull(row) { "consumer" } else { "worker" };
        match self.reason {
            Reason::Finished => format!("{}{ago}", ending(row)),
            Reason::DeadLetter => format!("became a dead letter{ago}"),
            Reason::Scheduled => {
                let left = words(between(message.now_us, row.scheduled_at_us));
                format!("is scheduled for {}, which is in {left}", iso_8601(row.scheduled_at_us))
            }
            Reason::Retrying => match (row.attempt, self.max_attempts) {
                (failed, Some(limit)) => format!("has failed {failed} of {limit} attempts in {waited}"),
                (1, None) => format!("has failed once in {waited}"),
                (failed, None) => format!("has failed {failed} times in {waited}"),
            },
            Reason::InProgress => format!("has been in progress in a {taker} for {}", since(message.claimed_at_us)),
            Reason::Abandoned => format!(
                "was claimed by a {taker} whose lease ended {} ago, and no other one has taken over",
                since(message.lease_ends_us)
            ),
            Reason::Due | Reason::Blocked => format!("has been due for {waited}{}", self.next_step()),
        }
    }

    fn next_step(&self) -> &'static str {
        match self.table() {
            _ if self.obstacle.is_some() => "",
            Scope::Inbox if is_pull(&self.message.row) => ", and no consumer has pulled it",
            Scope::Inbox => ", and waits to be forwarded to the outbox",
            Scope::Outbox => ", and nothing blocks it, but its destination has not confirmed it yet",
        }
    }

    /// A pulled message that keeps its place waits until the end of its lease.
    fn next_attempt_us(&self) -> i64 {
        let row = &self.message.row;
        self.message.lease_ends_us.filter(|_| row.state == State::Processing).unwrap_or(row.scheduled_at_us)
    }

    fn last_error(&self) -> Option<String> {
        let row = &self.message.row;
        let error = redact(row.last_error.as_deref()?);
        if self.audience.has_login() {
            // Further lines are usually a stack trace.
            return error.lines().next().map(quoted);
        }
        Some(public_error(row).unwrap_or("not shown without a login").to_owned())
    }

    fn key_noun(&self) -> &'static str {
        if self.table() == Scope::Outbox { "key" } else { "aggregate" }
    }
}

fn ending(row: &HistoryRow) -> &'static str {
    match row.ending() {
        Some(Ending::Processed) if is_pull(row) => "was handled",
        Some(Ending::Processed) => "was forwarded to the outbox",
        Some(Ending::Copied) => "was copied for its destinations",
        Some(Ending::Dropped) => "was dropped by a route",
        Some(Ending::NoSubscriber) => "matched no endpoint",
        Some(Ending::Erased) => "is erased, and was finished",
        _ => "was delivered",
    }
}
