//! Gathers the claims, routings and [`outcomes`] of started messages into statements, and [`repeats`] those that fail.
//!
//! One statement runs at a time while publishes go on. So outcomes batch by themselves under load, and a lone
//! one is written at once. Only routings and deliveries may be written by a second statement in parallel.

mod outcomes;
mod repeats;
mod room;

use queuebox_core::{
    Lane, Uuid,
    message::{DROPPED, Position, RowVersion},
    ports::outbox::{Destinations, Move, Outcome, Read, Routing, Settle},
};

pub use self::{
    repeats::{Repeat, WriteFailure},
    room::{Copies, Room},
};
use super::message::{Message, Messages, QueueId, Stage};
use crate::{config::RelayConfig, outbox::questions::Questions};

/// A call of the store.
#[expect(clippy::large_enum_variant, reason = "only two exist at a time, and most are polls")]
pub enum Request {
    Claim(Vec<(Position, RowVersion)>),
    Route(Vec<Routing>, Vec<Move>),
    Poll(Vec<Settle>, Option<Read>),
}

/// To be handed back to the scheduler with its response or its error.
pub struct Statement {
    pub request: Request,
    /// The messages that it writes.
    pub ids: Vec<Uuid>,
    /// To be answered before the request.
    pub questions: Questions,
    /// An earlier try may have written them, so a row that has changed is no news.
    pub(super) is_repeat: bool,
}

impl Statement {
    /// The messages must all be in the same stage.
    pub(super) fn new(started: &Messages, ids: Vec<Uuid>, read: Option<Read>, questions: Questions) -> Self {
        let (mut claims, mut routings, mut moves, mut settles) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for message in ids.iter().filter_map(|id| started.get(id)) {
            let (position, version) = (message.row.position, message.row.version);
            match &message.stage {
                Stage::Claim => claims.push((position, version)),
                Stage::Route(to) => routings.push(Routing { position, version, to: to.clone() }),
                Stage::Move(change) => moves.push(Move::clone(change)),
                Stage::Drop(_) => {
                    routings.push(Routing { position, version, to: Destinations::One(DROPPED.to_owned()) })
                }
                Stage::Settle(outcome) => settles.push(Settle {
                    position,
                    version,
                    outcome: outcome.clone(),
                    failed_attempt: message.failed_attempt.clone(),
                }),
                Stage::Publish { .. } => {}
            }
        }
        let request = match (claims.is_empty(), routings.is_empty() && moves.is_empty()) {
            (false, _) => Request::Claim(claims),
            (_, false) => Request::Route(routings, moves),
            _ => Request::Poll(settles, read),
        };
        Self { request, ids, questions, is_repeat: false }
    }

    fn without_read(started: &Messages, ids: Vec<Uuid>) -> Option<Self> {
        (!ids.is_empty()).then(|| Self::new(started, ids, None, Questions::default()))
    }
}

pub struct Writes {
    batch_size: usize,
    /// With this many refused statements the fault is not in single rows.
    refusals_max: usize,
    /// The messages whose stage waits for its first statement.
    claims: Vec<Uuid>,
    routings: Vec<Uuid>,
    /// For the copies of further routings in their statement.
    room: Room,
    outcomes: outcomes::Outcomes,
    failed: Vec<repeats::FailedWrite>,
}

impl Writes {
    pub fn new(config: &RelayConfig) -> Self {
        Self {
            batch_size: config.outbox.batch_size as usize,
            refusals_max: config.bounds.refusals,
            claims: Vec::new(),
            routings: Vec::new(),
            room: Room::default(),
            outcomes: Default::default(),
            failed: Vec::new(),
        }
    }

    pub fn add_claim(&mut self, id: Uuid) {
        self.claims.push(id);
    }

    pub fn add_routing(&mut self, id: Uuid) {
        self.routings.push(id);
    }

    pub fn room_for_copies(&mut self, started: &Messages) -> &mut Room {
        self.room.long.take_if(|id| !started.contains_key(id));
        if self.routings.is_empty() {
            self.room.renew();
        }
        &mut self.room
    }

    pub fn add_outcome(&mut self, id: Uuid) {
        self.outcomes.push(id);
    }

    /// Notes that a message of this queue is written, so that later outcomes may follow.
    pub fn written(&mut self, queue: &QueueId) {
        self.outcomes.ended(queue);
    }

    pub fn outcome_count(&self) -> usize {
        self.outcomes.len()
    }

    pub fn claims_or_routings(&mut self, started: &Messages, may_claim: bool, may_route: bool) -> Option<Statement> {
        if may_claim && !self.claims.is_empty() {
            return Statement::without_read(started, std::mem::take(&mut self.claims));
        }
        let count = if may_route { self.routings.len().min(self.batch_size) } else { 0 };
        if count > 0 {
            self.room.long.take_if(|id| self.routings[..count].contains(id));
            self.room.renew();
        }
        Statement::without_read(started, self.routings.drain(..count).collect())
    }

    /// A statement for the [long](room) message alone, if that waits and other routings may pass it.
    pub fn long_routing(&mut self, started: &Messages) -> Option<Statement> {
        let long = self.room.long?;
        let index = self.routings.iter().position(|id| *id == long).filter(|_| self.may_reorder_routings(started))?;
        Statement::without_read(started, vec![self.routings.remove(index)])
    }

    /// Whether the statement of a long message runs, and the routings that wait may pass it.
    pub fn may_pass_long_routing(&self, started: &Messages) -> bool {
        self.room.long.is_some_and(|id| started.contains_key(&id) && !self.routings.contains(&id))
            && self.may_reorder_routings(started)
    }

    /// A row without a destination holds its key everywhere until it is routed.
    fn may_reorder_routings(&self, started: &Messages) -> bool {
        self.routings.iter().filter_map(|id| started.get(id)).all(|message| message.row.destination.is_none())
    }

    /// Takes the outcomes for the next poll.
    pub fn take_outcomes(&mut self, started: &Messages) -> Vec<Uuid> {
        self.outcomes.take(started, 1, self.batch_size * 2, |_| true)
    }

    /// A statement of deliveries, if there are at least `least`.
    pub fn deliveries(&mut self, started: &Messages, least: usize, with_children: bool) -> Option<Statement> {
        let fits = |at: &Message| {
            matches!(at.stage, Stage::Settle(Outcome::Sent)) && (with_children || at.row.parent_id.is_none())
        };
        Statement::without_read(started, self.outcomes.take(started, least, self.batch_size * 2, fits))
    }
}

/// The deliveries that are not written yet, for a later registration to write. It could not write a claimed row, so
/// the whole queue of one is left out.
pub fn unwritten_deliveries(started: &Messages) -> Vec<(Lane, Settle)> {
    let sent = || started.values().filter(|at| matches!(at.stage, Stage::Settle(Outcome::Sent)));
    let claimed: foldhash::HashSet<_> = sent().filter(|at| at.row.version.claimed).map(|at| &at.queue).collect();
    let settle = |Message { row, failed_attempt, .. }: &Message| {
        (
            row.lane,
            Settle {
                position: row.position,
                version: row.version,
                outcome: Outcome::Sent,
                failed_attempt: failed_attempt.clone(),
            },
        )
    };
    sent().filter(|at| !claimed.contains(&at.queue)).map(settle).collect()
}
