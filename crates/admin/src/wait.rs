//! Waits until everything that was committed before is delivered. The admin API and the command line call the same function.
//!
//! It remembers no messages, only the last place of each table at the start, and then counts what is left up to there:
//! - Copies for several destinations have the `sequence` of their message, so they are within that bound.
//! - Forwarded messages get a new one. So the bound of the outbox is taken again when the inbox is done.
//! - A late commit may fall within the bound. That makes the wait longer, never shorter.

mod reasons;

use std::time::Duration;

use queuebox_api::{checked::Relay, value::parse_duration};
use queuebox_core::{
    Class, Fault, FaultCode,
    message::{Consumption, DeadCode, State},
    ports::{
        MessageHistory, Pauses, Scope,
        history::{Direction, HistoryFilter},
        undelivered::{Undelivered, UndeliveredFilter},
    },
    routing::Router,
};
use serde::Serialize;
use serde_json::{Map, Value};
use tokio::time::Instant;

use crate::replay::{self, Filter, RequestError, Verb, unknown_field};

/// The time-out of a request without one.
pub const TIMEOUT: &str = "30s";

/// The pauses between two counts double, from the first of these to the second.
const PAUSES: (Duration, Duration) = (Duration::from_millis(25), Duration::from_millis(500));
/// A count reads the whole backlog. The pause is at least this many times as long, so that deliveries keep the database.
const PAUSE_FACTOR: u32 = 4;
/// How long a count may outlast the time-out.
const GRACE: Duration = Duration::from_secs(30);
/// No index finds dropped messages, so their count may take too long for a large table.
const COUNT_DROPPED_MAX: Duration = Duration::from_secs(2);

const FIELDS: [&str; 6] = ["topics", "destination", "key", "createdAfter", "skipScheduled", "timeout"];

/// What to wait for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    filter: Filter,
    skips_scheduled: bool,
    timeout: Duration,
}

impl Request {
    /// Reads a request. Null is the same as an absent field.
    ///
    /// # Errors
    /// [`RequestError::Invalid`] with the name of the field.
    pub fn parse(relay: &Relay, mut fields: Map<String, Value>) -> Result<Self, RequestError> {
        let invalid = |problem: String| Err(RequestError::Invalid(problem));
        if let Some(name) = fields.keys().find(|name| !FIELDS.contains(&name.as_str())) {
            return invalid(unknown_field(name, &FIELDS));
        }
        fields.retain(|_, value| !value.is_null());
        let Value::Bool(skips_scheduled) = fields.remove("skipScheduled").unwrap_or(false.into()) else {
            return invalid("skipScheduled: must be true or false".to_owned());
        };
        let Value::String(timeout) = fields.remove("timeout").unwrap_or(TIMEOUT.into()) else {
            return invalid(format!("timeout: must be a duration, such as {TIMEOUT:?}"));
        };
        let timeout = parse_duration(&timeout).map_err(|error| RequestError::Invalid(format!("timeout: {error}")))?;
        let filter = replay::Request::parse(Scope::Outbox, Verb::List, &fields)?.filter;
        if filter.key.as_ref().is_some_and(|key| key.contains('\0')) {
            return invalid("key: must not contain the character U+0000".to_owned());
        }
        // Nothing waits for a misspelt destination, which would look like success.
        let names: Vec<&str> = relay.destinations.iter().map(|known| known.name.as_str()).collect();
        if let Some(name) = filter.destination.as_deref().filter(|name| !names.contains(name)) {
            return invalid(format!("unknown destination {name:?}; Relay {} has {}", relay.name, names.join(", ")));
        }
        Ok(Self { filter, skips_scheduled, timeout })
    }

    /// Whether the filter selects these rows. Where a waiting row will go may be unknown, and then it counts.
    fn selects(&self, relay: &Relay, table: Scope, group: &Undelivered) -> bool {
        let Filter { topics, destination, .. } = &self.filter;
        if topics.is_empty() && destination.is_none() {
            return true;
        }
        if is_pull(table, group) {
            return false;
        }
        let Some(topic) = &group.topic else { return group.state != State::Dead };
        let routed = group.target.as_ref().filter(|_| table == Scope::Outbox).map(|it| relay.routes.current_name(it));
        let may_reach = |name: &str| relay.routes.reachable(topic, None, false).contains(&name);
        let goes_to = |name: &String| match routed {
            Some(routed) if routed == name => true,
            // A waiting row whose column names no destination of its route is routed again.
            Some(routed) if group.state == State::Dead || may_reach(routed) => false,
            _ => may_reach(name),
        };
        (topics.is_empty() || topics.iter().any(|pattern| pattern.matches(topic)))
            && destination.as_ref().is_none_or(goes_to)
    }
}

fn is_pull(table: Scope, group: &Undelivered) -> bool {
    table == Scope::Inbox && group.target.as_deref() == Some(Consumption::Pull.as_str())
}

/// How a wait ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Status {
    /// Nothing is left.
    Delivered,
    /// One of the messages is a dead letter.
    DeadLetter,
    /// Messages still wait.
    Timeout,
}

/// The result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    /// How it ended.
    pub status: Status,
    /// Messages that wait or are in progress.
    pub waiting: u64,
    /// Dead letters.
    pub dead_letters: u64,
    /// Scheduled messages that were left out on request.
    pub skipped: u64,
    /// Messages that a route has dropped or that had no subscriber. They are counted once nothing is left, if the Relay
    /// can have any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dropped: Option<u64>,
    /// For people.
    pub message: String,
}

/// Rows that are alike, with their table.
type Group = (Scope, Undelivered);

/// The last place to wait for in each table. `None`: the table has nothing.
#[derive(Clone, Copy)]
struct Bounds {
    inbox: Option<i64>,
    outbox: Option<i64>,
}

struct Waiter<'a> {
    history: &'a dyn MessageHistory,
    relay: &'a Relay,
    request: &'a Request,
    bounds: Option<Bounds>,
    skipped: u64,
}

/// Returns when the selected messages are delivered, one of them is a dead letter, or the time is up.
///
/// # Errors
/// The database is not as the Relay needs it, or still fails when the time is up.
pub async fn wait(
    history: &dyn MessageHistory,
    pauses: &dyn Pauses,
    relay: &Relay,
    request: &Request,
) -> Result<Outcome, RequestError> {
    let deadline = Instant::now() + request.timeout;
    let mut waiter = Waiter { history, relay, request, bounds: None, skipped: 0 };
    let mut pause = PAUSES.0;
    let left = loop {
        let started = Instant::now();
        let counted = tokio::time::timeout_at(deadline + GRACE, waiter.left()).await;
        let is_late = Instant::now() >= deadline;
        match counted.unwrap_or_else(|_| Err(Fault::transient(FaultCode::Timeout, "no response in time"))) {
            Ok(left) if is_late || left.is_empty() || left.iter().any(is_dead) => break left,
            Err(fault) if is_late || matches!(fault.class, Class::Misconfigured | Class::Refused) => {
                return Err(fault.into());
            }
            _ => {}
        }
        tokio::time::sleep_until(deadline.min(Instant::now() + pause.max(started.elapsed() * PAUSE_FACTOR))).await;
        pause = PAUSES.1.min(pause * 2);
    };
    let (dead, open): (Vec<Group>, Vec<Group>) = left.into_iter().partition(is_dead);
    let can_drop = relay.routes.iter().any(|route| route.destinations.is_empty())
        || relay.destinations.iter().any(|destination| destination.endpoints().is_some());
    let dropped = if can_drop && dead.is_empty() && open.is_empty() { waiter.dropped().await } else { None };
    let (status, message) = match (dead.is_empty(), open.is_empty()) {
        (true, true) => {
            let dropped = if can_drop { dropped } else { Some(0) };
            (Status::Delivered, reasons::delivered(waiter.skipped, dropped, &waiter.kept_codes().await))
        }
        (true, false) => (Status::Timeout, reasons::timed_out(history, pauses, relay, request.timeout, &open).await),
        (false, _) => (Status::DeadLetter, reasons::dead_letters(history, &dead).await),
    };
    Ok(Outcome { status, waiting: rows(&open), dead_letters: rows(&dead), skipped: waiter.skipped, dropped, message })
}

fn is_dead((_, group): &Group) -> bool {
    group.state == State::Dead
}

fn rows(groups: &[Group]) -> u64 {
    groups.iter().map(|(_, group)| group.rows).sum()
}

impl Waiter<'_> {
    /// What is not delivered yet. The inbox comes first, because messages move from there to the outbox.
    async fn left(&mut self) -> Result<Vec<Group>, Fault> {
        let mut bounds = match self.bounds {
            Some(bounds) => bounds,
            None => {
                let (inbox, outbox) = (self.bound(Scope::Inbox).await?, self.bound(Scope::Outbox).await?);
                self.skipped = inbox.1 + outbox.1;
                *self.bounds.insert(Bounds { inbox: inbox.0, outbox: outbox.0 })
            }
        };
        let mut left = self.up_to(Scope::Inbox, bounds.inbox).await?;
        if left.is_empty() && bounds.inbox.is_some() {
            bounds = Bounds { inbox: None, outbox: self.bound(Scope::Outbox).await?.0 };
        }
        left.extend(self.up_to(Scope::Outbox, bounds.outbox).await?);
        self.bounds = Some(bounds);
        Ok(left)
    }

    /// The last place of a table, and the number of skipped rows.
    ///
    /// SQL Server reads without a snapshot by default, and may miss a row that changes its state meanwhile. So this counts
    /// twice, and so does [`Self::up_to`] before it says that nothing is left.
    async fn bound(&self, table: Scope) -> Result<(Option<i64>, u64), Fault> {
        let ((first, _), (second, skipped)) = (self.count(table, None).await?, self.count(table, None).await?);
        Ok((first.iter().chain(&second).map(|(_, group)| group.last).max(), skipped))
    }

    async fn up_to(&self, table: Scope, bound: Option<i64>) -> Result<Vec<Group>, Fault> {
        if bound.is_none() {
            return Ok(Vec::new());
        }
        let (left, _) = self.count(table, bound).await?;
        Ok(if left.is_empty() { self.count(table, bound).await?.0 } else { left })
    }

    fn filter(&self) -> UndeliveredFilter {
        let Filter { key, created_after_us, .. } = &self.request.filter;
        UndeliveredFilter { key: key.clone(), created_after_us: *created_after_us, ..UndeliveredFilter::default() }
    }

    /// The number of selected messages that went nowhere, if the database tells it in time.
    async fn dropped(&self) -> Option<u64> {
        let filter = UndeliveredFilter { only_dropped: true, ..self.filter() };
        let groups = tokio::time::timeout(COUNT_DROPPED_MAX, self.history.undelivered(Scope::Outbox, &filter))
            .await
            .ok()?
            .ok()?;
        Some(groups.iter().filter(|it| self.request.selects(self.relay, Scope::Outbox, it)).map(|it| it.rows).sum())
    }

    /// The codes of selected dead letters that count as finished.
    async fn kept_codes(&self) -> Vec<DeadCode> {
        let mut codes = Vec::new();
        for &code in DeadCode::BLOCKING_NOTHING {
            if self.may_have(code).await {
                codes.push(code);
            }
        }
        codes
    }

    /// Whether a selected message may be a dead letter with `code`. The database checks only its key and age.
    async fn may_have(&self, code: DeadCode) -> bool {
        let UndeliveredFilter { key, created_after_us, .. } = self.filter();
        let (states, code) = (vec![State::Dead], Some(code.as_str().to_owned()));
        let filter = HistoryFilter { states, code, key, created_after_us, ..HistoryFilter::default() };
        for table in [Scope::Outbox, Scope::Inbox] {
            let first = self.history.page(table, &filter, Direction::NewestFirst, None, 1);
            if !matches!(tokio::time::timeout(COUNT_DROPPED_MAX, first).await, Ok(Ok(rows)) if rows.is_empty()) {
                return true;
            }
        }
        false
    }

    /// The selected rows, and the number of skipped ones.
    async fn count(&self, table: Scope, up_to: Option<i64>) -> Result<(Vec<Group>, u64), Fault> {
        let groups = self.history.undelivered(table, &UndeliveredFilter { up_to, ..self.filter() }).await?.into_iter();
        let selected =
            groups.filter(|group| self.request.selects(self.relay, table, group)).map(|group| (table, group));
        let (skipped, left): (Vec<Group>, _) =
            selected.partition(|(_, group)| self.request.skips_scheduled && group.is_scheduled);
        Ok((left, rows(&skipped)))
    }
}
