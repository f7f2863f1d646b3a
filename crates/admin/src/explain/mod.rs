//! Explains one message: where it is, what it waits for, and since when. The causes, `queuebox explain`, `queuebox wait`
//! and the console all use this, so they agree.
//!
//! > A message waits for the first message of its queue. That one waits for its time, its next attempt, or an obstacle.
//!
//! The tables show the queues. Only workers know most [`Obstacles`]. Only the search for a finished
//! message of a key grows with the size of a table.

mod find;
pub mod follow;
mod obstacles;
mod queue;
pub(crate) mod search;
mod sentences;

use std::time::Duration;

use queuebox_api::checked::Relay;
use queuebox_core::{
    Fault, Uuid,
    message::{Consumption, State},
    ports::{
        MessageHistory, Scope,
        endpoints::Recipient,
        history::HistoryRow,
        waiting::{WaitingQuery, WaitingRow},
    },
};
use queuebox_engine::outbox::moves;
use serde::Serialize;

pub use self::{find::KeyReport, obstacles::Obstacles};
pub(crate) use self::{
    follow::forwarded,
    obstacles::{DESTINATION_HOLDS, describe, stops_forwarding, stops_outbox},
    sentences::public_error,
};
use crate::{audience::Audience, hidden_errors, replay::destinations};

/// Why a message is where it is. These names are public.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
pub enum Reason {
    /// It was delivered, handled, forwarded, dropped or erased.
    Finished,
    /// It stays until a user acts.
    DeadLetter,
    /// Its time has not come.
    Scheduled,
    /// It waits for another message of its key.
    Blocked,
    /// An attempt has failed.
    Retrying,
    /// A worker or a handler has claimed it.
    InProgress,
    /// Its claim has ended without an outcome.
    Abandoned,
    /// It is the next one of its key.
    Due,
}

/// All that is known about the wait of one row.
#[derive(Debug, Clone)]
pub struct Diagnosis {
    /// The row, with its times.
    pub message: WaitingRow,
    /// Why it is there.
    pub reason: Reason,
    /// The first message of its queue, if that is another one.
    pub blocker: Option<Box<Diagnosis>>,
    /// The number of messages that wait for it.
    pub behind: usize,
    /// Its queue may have more messages than were read.
    pub is_cut: bool,
    /// Where it goes. Empty for the inbox, and until a condition has been evaluated.
    pub destinations: Vec<String>,
    /// Only consumers know the limit for a message of the inbox.
    max_attempts: Option<i32>,
    obstacle: Option<String>,
    /// Decides whether sentences have its key, its endpoint and its whole error.
    audience: Audience,
}

impl Diagnosis {
    /// The table of the row.
    pub fn table(&self) -> Scope {
        table_of(&self.message.row)
    }

    /// The message at the front of the queue, which may be this one.
    pub fn first(&self) -> &Self {
        self.blocker.as_deref().unwrap_or(self)
    }

    /// Whether more is known than that a worker should take the first message of its queue.
    pub fn shows_a_reason(&self) -> bool {
        let first = self.first();
        first.reason != Reason::Due || first.obstacle.is_some() || is_pull(&first.message.row)
    }

    /// Leaves only what `audience` may read.
    pub(crate) fn limit_to(&mut self, audience: Audience) {
        self.audience = audience;
        if !audience.sees_payloads() {
            hidden_errors::hide(&mut self.message.row);
        }
        if let Some(blocker) = &mut self.blocker {
            blocker.limit_to(audience);
        }
    }
}

/// Explains the messages of one Relay.
#[derive(Clone, Copy)]
pub struct Explainer<'a> {
    /// Its database.
    pub history: &'a dyn MessageHistory,
    /// The Relay.
    pub relay: &'a Relay,
    /// What keeps due messages waiting.
    pub obstacles: &'a Obstacles,
}

impl Explainer<'_> {
    /// Explains the row with this id, if there is one.
    ///
    /// # Errors
    /// The database failed.
    pub async fn row(&self, table: Scope, id: Uuid) -> Result<Option<Diagnosis>, Fault> {
        match self.history.waiting_rows(WaitingQuery::Ids(table, &[id])).await?.pop() {
            Some(message) => self.diagnose(message).await.map(Some),
            None => Ok(None),
        }
    }

    async fn diagnose(&self, message: WaitingRow) -> Result<Diagnosis, Fault> {
        let mut own = self.without_queue(message).await?;
        if matches!(own.reason, Reason::Finished | Reason::Scheduled) {
            return Ok(own);
        }
        let queue = self.queue(&own.message).await?;
        let Some(first) = queue.first else { return Ok(own) };
        if first.row.id == own.message.row.id {
            own.behind = queue.behind;
            own.is_cut = queue.is_cut;
        } else if matches!(own.reason, Reason::Due | Reason::Retrying) {
            let first = Diagnosis { behind: queue.behind, is_cut: queue.is_cut, ..self.without_queue(first).await? };
            own.reason = Reason::Blocked;
            own.blocker = Some(Box::new(first));
        }
        Ok(own)
    }

    async fn without_queue(&self, message: WaitingRow) -> Result<Diagnosis, Fault> {
        let (row, reason) = (&message.row, own_reason(&message));
        let is_outbox = table_of(row) == Scope::Outbox;
        let destinations = if is_outbox { destinations(row, &self.relay.routes) } else { Vec::new() };
        let could_move = matches!(reason, Reason::Due | Reason::Retrying | Reason::Abandoned);
        let mut obstacle = self.obstacles.of(row, &destinations).filter(|_| could_move).cloned();
        if is_outbox && could_move {
            obstacle = self.change_of_routes(row).await?.or(obstacle);
        }
        if obstacle.is_none() && reason == Reason::Due && self.has_failing_endpoint(row).await? {
            obstacle = Some("its endpoint fails, so it gets only a few requests until it works again".to_owned());
        }
        let max_attempts = row.max_attempts.unwrap_or_else(|| self.relay.max_attempts(row.destination.as_deref()));
        Ok(Diagnosis {
            reason,
            blocker: None,
            behind: 0,
            is_cut: false,
            destinations: destinations.into_iter().map(str::to_owned).collect(),
            max_attempts: is_outbox.then_some(max_attempts),
            obstacle,
            audience: Audience::Trusted,
            message,
        })
    }

    /// Says what a worker will do with a waiting copy whose destination has left its route.
    async fn change_of_routes(&self, row: &HistoryRow) -> Result<Option<String>, Fault> {
        let successors =
            moves::successors_of(self.history, &self.relay.routes[..], self.relay.outbox.on_sent, row).await?;
        let consequence = successors.map(|names| match names.as_slice() {
            [] => "makes it a dead letter, unless you add that name to formerNames of a Destination".to_owned(),
            names => format!("passes it to {}", names.join(" and ")),
        });
        let name = Recipient::parse(row.destination.as_deref().unwrap_or_default()).name;
        Ok(consequence.map(|it| format!("{name} has left its route, so a worker with these routes {it}")))
    }

    async fn has_failing_endpoint(&self, row: &HistoryRow) -> Result<bool, Fault> {
        let has_endpoints = self.relay.destinations.iter().any(|it| it.endpoints().is_some());
        match row.destination.as_deref().filter(|_| has_endpoints && row.endpoint().is_some()) {
            Some(column) => Ok(!self.history.endpoints()?.failing_among(&[column]).await?.is_empty()),
            None => Ok(false),
        }
    }
}

/// The reason of a message that no other one blocks.
fn own_reason(message: &WaitingRow) -> Reason {
    let row = &message.row;
    match row.state {
        State::Sent | State::Processed => Reason::Finished,
        State::Dead => Reason::DeadLetter,
        State::Processing if message.claimed_at_us.is_some() && has_lease(message) => Reason::InProgress,
        State::Processing if message.claimed_at_us.is_some() => Reason::Abandoned,
        _ if row.attempt > 0 => Reason::Retrying,
        _ if row.scheduled_at_us > message.now_us => Reason::Scheduled,
        _ => Reason::Due,
    }
}

/// For how long a message has been waiting since it was first due.
pub(crate) fn waited(message: &WaitingRow) -> Duration {
    between(message.first_due_us, message.now_us)
}

fn between(earlier_us: i64, later_us: i64) -> Duration {
    Duration::from_micros(u64::try_from(later_us.saturating_sub(earlier_us)).unwrap_or_default())
}

fn has_lease(message: &WaitingRow) -> bool {
    message.lease_ends_us > Some(message.now_us)
}

fn is_pull(row: &HistoryRow) -> bool {
    row.consumption == Some(Consumption::Pull)
}

fn table_of(row: &HistoryRow) -> Scope {
    if row.source.is_some() { Scope::Inbox } else { Scope::Outbox }
}
