//! The statements that the scheduler asks of the database, and what follows once their rows are written.
//!
//! One statement runs at a time while publishes go on. So outcomes batch by themselves under load, and a lone
//! one is written at once. Only routings and deliveries may be written by a second statement in parallel.

use queuebox_core::{
    Lane, Uuid,
    message::{DROPPED, Position, RowVersion},
    ports::outbox::{Destinations, Outcome, Polled, Read, Routing, Settle},
};
use tokio::time::Instant;

use super::{Look, Message, Note, Scheduler, Stage, outcomes::Outcomes};
use crate::outbox::survey::Survey;

/// Started messages whose [`Stage`] waits for its first statement.
#[derive(Default)]
pub struct Unwritten {
    pub claims: Vec<Uuid>,
    pub routings: Vec<Uuid>,
    pub outcomes: Outcomes,
}

/// A call of the store.
#[expect(clippy::large_enum_variant, reason = "only two exist at a time, and most are polls")]
pub enum Request {
    Claim(Vec<(Position, RowVersion)>),
    Route(Vec<Routing>),
    Poll(Vec<Settle>, Option<Read>),
}

/// To be handed back to [`Scheduler::succeeded`] or [`Scheduler::failed`].
pub struct Statement {
    pub request: Request,
    /// The messages that it writes.
    pub ids: Vec<Uuid>,
    /// To be answered before the request.
    pub survey: Survey,
    /// An earlier try may have written them, so a row that has changed is no news.
    is_retry: bool,
}

impl Scheduler {
    /// `may_claim`: the lease is long enough to start something. `routes_aside`: routings are left to the
    /// [parallel statement](Self::parallel_statement).
    pub fn next_statement(
        &mut self,
        may_claim: bool,
        look: Look,
        routes_aside: bool,
        now: Instant,
    ) -> Option<Statement> {
        if let Some(ids) = self.next_retry(may_claim, now) {
            return Some(Statement { is_retry: true, ..self.statement(ids, None) });
        }
        let take = |ids: &mut Vec<Uuid>, max: usize| ids.drain(..max.min(ids.len())).collect::<Vec<_>>();
        let batch_size = self.config.outbox.batch_size as usize;
        let (ids, read) = if may_claim && !self.unwritten.claims.is_empty() {
            (std::mem::take(&mut self.unwritten.claims), None)
        } else if !routes_aside && !self.unwritten.routings.is_empty() {
            (take(&mut self.unwritten.routings, batch_size), None)
        } else {
            (self.unwritten.outcomes.take(&self.started, 1, batch_size * 2, |_| true), self.next_read(look, now))
        };
        let mut survey = Survey::default();
        if read.is_some() {
            survey.writers_after = self.scans.commits.ask(now);
            self.obstacles.ask(&mut survey, now);
        }
        (!ids.is_empty() || read.is_some()).then(|| Statement { survey, ..self.statement(ids, read) })
    }

    /// What to write next to a running statement: routings, or deliveries if there are at least `least`. Those of
    /// children are left out unless `with_children`.
    pub fn parallel_statement(&mut self, least: usize, routes_aside: bool, with_children: bool) -> Option<Statement> {
        if routes_aside && !self.unwritten.routings.is_empty() {
            let count = self.unwritten.routings.len().min(self.config.outbox.batch_size as usize);
            let ids = self.unwritten.routings.drain(..count).collect();
            return Some(self.statement(ids, None));
        }
        let fits = |at: &Message| {
            matches!(at.stage, Stage::Settle(Outcome::Sent)) && (with_children || at.row.parent_id.is_none())
        };
        let ids = self.unwritten.outcomes.take(&self.started, least, self.config.outbox.batch_size as usize * 2, fits);
        (!ids.is_empty()).then(|| self.statement(ids, None))
    }

    /// The deliveries that are not written yet, for a later registration to write. It could not write a claimed row, so
    /// the whole queue of one is left out.
    pub fn unwritten_deliveries(&self) -> Vec<(Lane, Settle)> {
        let sent = || self.started.values().filter(|at| matches!(at.stage, Stage::Settle(Outcome::Sent)));
        let claimed: foldhash::HashSet<_> = sent().filter(|at| at.row.version.claimed).map(|at| &at.queue).collect();
        let settle = |Message { row, .. }: &Message| {
            (
                row.lane,
                Settle { position: row.position, version: row.version, outcome: Outcome::Sent, failed_attempt: None },
            )
        };
        sent().filter(|at| !claimed.contains(&at.queue)).map(settle).collect()
    }

    /// The messages are all in the same stage.
    fn statement(&self, ids: Vec<Uuid>, read: Option<Read>) -> Statement {
        let (mut claims, mut routings, mut settles) = (Vec::new(), Vec::new(), Vec::new());
        for message in ids.iter().filter_map(|id| self.started.get(id)) {
            let (position, version) = (message.row.position, message.row.version);
            match &message.stage {
                Stage::Claim => claims.push((position, version)),
                Stage::Route(to) => routings.push(Routing { position, version, to: to.clone() }),
                Stage::Settle(outcome) => settles.push(Settle {
                    position,
                    version,
                    outcome: outcome.clone(),
                    failed_attempt: message.failed_attempt.clone(),
                }),
                Stage::Publish { .. } => {}
            }
        }
        let request = match (claims.is_empty(), routings.is_empty()) {
            (false, _) => Request::Claim(claims),
            (_, false) => Request::Route(routings),
            _ => Request::Poll(settles, read),
        };
        Statement { request, ids, survey: Survey::default(), is_retry: false }
    }

    /// All rows are written except [`Polled::lost`], which another process had changed. Returns whether it is
    /// worth looking for rows at once.
    pub fn succeeded(&mut self, statement: Statement, response: Polled, now: Instant) -> bool {
        for id in statement.ids {
            let is_lost = response.lost.contains(&id);
            let Some(message) = self.started.get(&id) else { continue };
            if let Some(batch) = self.batches.get_mut(&message.queue) {
                batch.refusal.take_if(|refusal| refusal.id == id);
            }
            if is_lost && message.published_at.is_some() {
                // What changed this row may have changed those behind it, as an erasure of their key does.
                let queue = message.queue.clone();
                self.read_again(&queue);
            }
            let Some(message) = self.started.get_mut(&id) else { continue };
            match message.stage {
                Stage::Claim if is_lost => self.finish(id, Outcome::Release),
                Stage::Claim => {
                    message.row.version.claimed = true;
                    self.publish(id, now);
                }
                Stage::Route(Destinations::One(ref to)) if to == DROPPED && !is_lost => {
                    message.stage = Stage::Settle(Outcome::Sent);
                    self.unwritten.outcomes.push(id);
                }
                _ => self.written(id, is_lost, statement.is_retry, now),
            }
        }
        match statement.request {
            Request::Poll(_, Some(read)) => self.read_succeeded(read, response, statement.survey, now),
            request => matches!(request, Request::Route(_)),
        }
    }

    fn written(&mut self, id: Uuid, is_lost: bool, is_retry: bool, now: Instant) {
        let Some(message) = self.remove_message(id) else { return };
        self.unwritten.outcomes.ended(&message.queue);
        self.note_for_floors(&message, is_lost);
        self.obstacles.forget(&message);
        self.lanes.count_outcome(message.row.lane);
        if let Stage::Settle(Outcome::Retry { delay_us, .. } | Outcome::Postpone { delay_us, .. }) = message.stage {
            self.due.expect(delay_us, now);
        }
        if message.destination == self.router() {
            self.left_router(&message, is_lost);
        }
        if !is_lost {
            self.loads[message.destination].written += 1;
            self.notes.push(Note::Written(message));
        } else if !is_retry && message.published_at.is_some() {
            self.notes.push(Note::Lost(message));
        }
    }
}
