//! Columns of an application that hold less than QueueBox's own.
//!
//! Errors are cut to fit, and a due time may be NULL. `queuebox takeover` refuses a column that lacks room in another way.
//! Workers that already run on one get a note.

use std::borrow::Cow;

use queuebox_core::{
    Class, Fault, headers,
    ports::{
        Fence, Scope,
        outbox::{Outcome, Polled, Read, Settle},
        schema::Takeover,
    },
};

use crate::{
    Names, constraints,
    refresh::{self, Refresh},
    required_columns::RequiredColumns,
    schema::Note,
    takeover::{shortcoming, unusable},
};

/// The texts that QueueBox writes whole, with their lengths. In `last_error`, these are the marks of routed and erased rows.
const LENGTHS: [(&str, usize); 3] = [("state", 10), ("trace_parent", 55), ("last_error", 200)];
/// What the inbox holds of a received message.
const RECEIVED: [(&str, usize); 6] = [
    ("source", 255),
    ("idempotency_key", 255),
    ("aggregate_id", 255),
    ("event_type", 255),
    ("topic", 255),
    ("correlation_id", 128),
];
/// What the outbox holds of a forwarded message.
const FORWARDED: [(&str, usize); 2] = [("topic", 255), ("key", 255)];
/// The columns that QueueBox sets to NULL.
const CLEARED: [&str; 5] = ["claimed_at", "lease_expires_at", "claim_token", "last_error", "trace_parent"];
/// What is left of an error that the table has refused. It has room for the code of a dead letter.
const SHORT_ERROR: usize = 32;

/// What a column can hold.
#[derive(Debug, Clone, Copy, Default)]
pub struct Capacity {
    /// The longest text; `None` = there is no limit, or it holds no text.
    pub length: Option<usize>,
    /// It allows NULL.
    pub is_nullable: bool,
    /// It is a number of one byte.
    pub is_tiny: bool,
    /// It takes no free text, as an enum or a column of JSON does not.
    pub refuses_text: bool,
}

/// How workers adapt to the columns.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Adaptations {
    outbox_error_max: Option<usize>,
    inbox_error_max: Option<usize>,
    headers_max: Option<usize>,
    is_due_nullable: bool,
    /// What they cannot adapt to.
    shortcomings: Vec<String>,
    /// The same, each with the way out for a takeover.
    problems: Vec<String>,
    /// The same for what matters only if received messages are forwarded.
    pub forwarding_problems: Vec<String>,
    /// What matters only if QueueBox inserts rows.
    pub required: RequiredColumns,
}

impl Adaptations {
    /// `capacity` looks for a column of `outbox` or `inbox` by QueueBox's name for it.
    pub fn of(names: &Names, mut required: RequiredColumns, capacity: impl Fn(&str, &str) -> Option<Capacity>) -> Self {
        let (mut shortcomings, mut problems) = (Vec::new(), Vec::new());
        for table in ["outbox", "inbox"] {
            let mut refuse = |column, is: &str, needed: &str| {
                shortcomings.push(shortcoming(names, table, column, is, needed));
                problems.push(unusable(names, table, column, is, needed));
            };
            for (column, needed) in LENGTHS.into_iter().chain(RECEIVED.into_iter().filter(|_| table == "inbox")) {
                match capacity(table, column).unwrap_or_default() {
                    Capacity { refuses_text: true, .. } if column != "state" => {
                        refuse(column, "takes no free text", "a text")
                    }
                    Capacity { length: Some(length), .. } if length < needed => {
                        refuse(column, &format!("holds {length} characters"), &needed.to_string());
                    }
                    _ => {}
                }
            }
            for column in CLEARED.into_iter().filter(|column| capacity(table, column).is_some_and(|it| !it.is_nullable))
            {
                refuse(column, "is NOT NULL", "to clear it");
            }
            for column in ["attempt", "sequence"]
                .into_iter()
                .filter(|column| capacity(table, column).is_some_and(|it| it.is_tiny))
            {
                refuse(column, "has one byte", "a larger integer");
            }
        }
        let too_short = |(column, needed): (&str, usize)| {
            let length =
                capacity("outbox", column).filter(|it| !it.refuses_text)?.length.filter(|length| *length < needed)?;
            let (is, needed) = (format!("holds {length} characters"), format!("{needed} to forward received messages"));
            Some(unusable(names, "outbox", column, &is, &needed))
        };
        let forwarding_problems = FORWARDED.into_iter().filter_map(too_short).collect();
        if capacity("outbox", "key").is_some_and(|key| !key.is_nullable) {
            required.add_key(names);
        }
        let error_max = |table| capacity(table, "last_error")?.length;
        let is_due_nullable = capacity("outbox", "scheduled_at").is_some_and(|due| due.is_nullable);
        let headers_max = capacity("outbox", "headers").and_then(|headers| headers.length);
        Self {
            headers_max,
            outbox_error_max: error_max("outbox"),
            inbox_error_max: error_max("inbox"),
            is_due_nullable,
            shortcomings,
            problems,
            forwarding_problems,
            required,
        }
    }

    /// For the log of a start, and for `queuebox doctor`.
    pub fn notes(self) -> impl Iterator<Item = Note> {
        // On tables in use, a new column would lose the values of the old one.
        self.shortcomings.into_iter().map(|what| (what, Some("change that column".to_owned())))
    }

    /// Refuses the takeover of columns that lack room. `definitions` has SQL with the `CHECK` constraints of each table that
    /// [is adopted](crate::constraints::adopted).
    pub fn demand_room(
        mut self,
        takeover: &Takeover,
        names: &Names,
        definitions: &[(&str, String)],
    ) -> Result<(), String> {
        if takeover.inserts.forwards {
            self.problems.append(&mut self.forwarding_problems);
        }
        self.problems.extend(self.required.refusal_of(takeover.inserts));
        for (table, definition) in definitions {
            self.problems.extend(constraints::problems(names, table, definition, takeover.inserts.forwards));
        }
        if self.problems.is_empty() { Ok(()) } else { Err(self.problems.join("\n")) }
    }

    /// The text of a placeholder:
    /// - `{due_at ALIAS}`: when a row of the outbox is due. Without a time, that is from its creation on.
    /// - `{first_due}`: see [`crate::expiry`].
    /// - `{headers_max}`: the longest headers that the outbox holds and that a poll reads.
    pub(crate) fn fragment(&self, name: &str, alias: &str) -> Option<String> {
        Some(match name {
            "due_at" if self.is_due_nullable => {
                format!("COALESCE({alias}.{{o.scheduled_at}}, {alias}.{{o.created_at}})")
            }
            "due_at" => format!("{alias}.{{o.scheduled_at}}"),
            "first_due" => crate::expiry::FIRST_DUE.to_owned(),
            "headers_max" => self.headers_max.unwrap_or(usize::MAX).min(headers::BYTES_MAX).to_string(),
            _ => return None,
        })
    }

    /// As much of an error as the table holds. Bytes are counted, which is safe in every encoding.
    pub fn cut_error<'e>(&self, table: Scope, error: &'e str) -> &'e str {
        let max = if table == Scope::Outbox { self.outbox_error_max } else { self.inbox_error_max };
        &error[..error.floor_char_boundary(max.unwrap_or(usize::MAX))]
    }
}

/// A store whose polls go through [`poll`].
pub trait PollOnce: Refresh {
    /// Writes the outcomes as they are, and reads with the current snapshot.
    fn poll_as_given(
        &self,
        fence: &Fence,
        settles: &[Settle],
        read: Option<&Read>,
    ) -> impl Future<Output = Result<Polled, Fault>> + Send;
}

/// Implements [`Outbox::poll`](queuebox_core::ports::Outbox::poll), so that the text of an error never keeps an outcome from
/// being written.
pub async fn poll(
    store: &impl PollOnce,
    fence: &Fence,
    settles: &[Settle],
    read: Option<&Read>,
) -> Result<Polled, Fault> {
    let tables = store.tables().get();
    let mut settles = with_errors(settles, |error| tables.adaptations.cut_error(Scope::Outbox, error).into());
    loop {
        let fault = match refresh::poll(store, &settles, |settles| store.poll_as_given(fence, settles, read)).await {
            // The engine divides a refused batch until the row is alone.
            Err(fault) if fault.class == Class::Refused && settles.len() == 1 => fault,
            polled => return polled,
        };
        // A character set or a constraint may have refused the text.
        let plain = with_errors(&settles, |error| match error.is_ascii() {
            true => error[..error.len().min(SHORT_ERROR)].into(),
            false => error.replace(|character: char| !character.is_ascii(), "?").into(),
        });
        let Cow::Owned(mut plain) = plain else { return Err(fault) };
        tracing::debug!(%fault, "cannot write an outcome, retrying with a plainer error");
        plain.iter_mut().for_each(|settle| settle.failed_attempt = None);
        settles = Cow::Owned(plain);
    }
}

/// The outcomes with changed errors. They are borrowed if nothing has changed.
fn with_errors<'s>(settles: &'s [Settle], change: impl Fn(&'s str) -> Cow<'s, str>) -> Cow<'s, [Settle]> {
    let mut changed = Cow::Borrowed(settles);
    for (place, settle) in settles.iter().enumerate() {
        let (Outcome::Retry { error, .. } | Outcome::Postpone { error, .. } | Outcome::Dead { error, .. }) =
            &settle.outcome
        else {
            continue;
        };
        let new = change(error);
        if new != *error
            && let Outcome::Retry { error, .. } | Outcome::Postpone { error, .. } | Outcome::Dead { error, .. } =
                &mut changed.to_mut()[place].outcome
        {
            *error = new.into_owned();
        }
    }
    changed
}
