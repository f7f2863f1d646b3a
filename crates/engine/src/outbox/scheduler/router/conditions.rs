//! Rows whose route depends on a condition or has endpoints, stranded copies, and large rows for several destinations. The
//! router loads each with its payload, and the dispatcher evaluates it.
//!
//! A row that is not routed holds its key at every destination, so evaluations may end in any order. A replayed row
//! holds it only at its earlier destination. Decisions are therefore written in the order of their rows, except
//! that one which holds its key everywhere lets others pass while its copies wait for [room](Room).

use std::{collections::BTreeMap, time::Duration};

use queuebox_core::{
    LaneSet, Uuid,
    message::{OutboxRow, Position},
    ports::outbox::{FoundRow, Move},
};
use tokio::time::Instant;

use super::Router;
use crate::outbox::{
    copies,
    endpoints::Recipients,
    routing::Way,
    scheduler::{
        message::{Action, size},
        writes::{Copies, Room},
    },
};

/// While other evaluations run, decisions wait this long to share a statement and the scan that follows it.
const GATHER: Duration = Duration::from_millis(40);

/// The result of an evaluation.
pub enum Decision {
    /// The index of the route that takes the row.
    Route(Option<usize>),
    /// Its route has endpoints.
    Copies(Recipients),
    /// It is a dead letter with this error.
    Dead(String),
    /// It is a stranded copy that has successors. `may_repeat` says that another destination which has left the route has had
    /// the message, so a successor may be the same receiver.
    Move { change: Box<Move>, may_repeat: bool },
    /// Its endpoints or the other copies of its message cannot be looked up now.
    Postponed,
    /// The row has changed since it was read.
    Outdated,
}

/// A row from when it is found until its decision is to be written. It has a buffer in the router meanwhile.
struct Undecided {
    row: FoundRow,
    /// Tells the result of its evaluation from that of an earlier one.
    evaluation: Option<u64>,
    /// What each of its copies takes in the table.
    bytes: u64,
    decision: Option<Decision>,
}

/// To be handed back to the scheduler with its decision.
pub struct Evaluation {
    position: Position,
    number: u64,
    bytes: u64,
}

impl Evaluation {
    /// The memory that its row takes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
}

#[derive(Default)]
pub struct Conditions {
    rows: BTreeMap<Position, Undecided>,
    evaluations: u64,
    gathered_at: Option<Instant>,
    waits_for_room: bool,
}

impl Router {
    pub fn is_deciding(&self, row: Position) -> bool {
        self.conditions.rows.contains_key(&row)
    }

    /// Whether a row is due, and its conditions were never tested.
    pub fn needs_first_decision(&mut self, row: &FoundRow) -> bool {
        row.destination.is_none() && row.due_in_us <= 0 && self.routes.way(&row.topic, None, false) == Way::Undecided
    }

    /// Whether a row is large, and goes to several destinations.
    pub fn has_large_copies(&mut self, row: &FoundRow) -> bool {
        row.is_large && self.is_copied_first(row)
    }

    fn is_copied_first(&mut self, row: &FoundRow) -> bool {
        row.destination.is_none() && matches!(self.way_of(row), Way::Several { .. })
    }

    pub fn add_undecided(&mut self, row: FoundRow) {
        self.conditions.rows.insert(row.position, Undecided { row, evaluation: None, bytes: 0, decision: None });
    }

    pub fn remove_undecided(&mut self, row: Position) {
        self.conditions.rows.remove(&row);
    }

    pub fn undecided_of(&self, lanes: LaneSet) -> Vec<Position> {
        let rows = self.conditions.rows.values().map(|undecided| &undecided.row);
        rows.filter(|row| lanes.contains(row.lane)).map(|row| row.position).collect()
    }

    /// The undecided copies of one message.
    pub fn undecided_copies(&self, parent_id: Uuid) -> Vec<Position> {
        let rows = self.conditions.rows.values().map(|undecided| &undecided.row);
        rows.filter(|row| row.parent_id == Some(parent_id)).map(|row| row.position).collect()
    }

    /// Takes the row that was found at `position`, with its payload. Returns `None` if it needs no decision any more.
    pub fn begin_evaluation(&mut self, position: Position, row: Box<OutboxRow>) -> Option<Action> {
        let found = FoundRow::from(&*row);
        let is_undecided =
            matches!(self.way_of(&found), Way::Undecided | Way::Stranded) || self.is_copied_first(&found);
        if found.position != position || !is_undecided {
            return None;
        }
        let undecided = self.conditions.rows.get_mut(&position)?;
        self.conditions.evaluations += 1;
        let evaluation = Evaluation { position, number: self.conditions.evaluations, bytes: size(&row) };
        // Only a scan tells whether it was replayed.
        undecided.row = FoundRow { is_scheduled: undecided.row.is_scheduled, ..found };
        undecided.evaluation = Some(evaluation.number);
        undecided.bytes = copies::size(&row);
        Some(Action::Evaluate(evaluation, self.routes.candidates(&row.topic), row))
    }

    /// Takes the result of an evaluation. `is_last` says that no other one is running.
    pub fn evaluated(
        &mut self,
        Evaluation { position, number, .. }: Evaluation,
        decision: Decision,
        is_last: bool,
        now: Instant,
    ) {
        if let Some(undecided) = self.conditions.rows.get_mut(&position).filter(|it| it.evaluation == Some(number)) {
            undecided.decision = Some(decision);
        }
        let gathered_at = self.conditions.gathered_at.unwrap_or(now + GATHER);
        self.conditions.gathered_at = Some(if is_last { now } else { gathered_at });
    }

    pub fn next_timer(&self) -> Option<Instant> {
        self.conditions.gathered_at
    }

    /// Returns true once when decisions have gathered for long enough.
    pub fn decisions_are_due(&mut self, now: Instant) -> bool {
        self.conditions.gathered_at.take_if(|at| *at <= now).is_some()
    }

    /// Whether the copies of some decision did not fit into the last statement.
    pub fn waits_for_room(&self) -> bool {
        self.conditions.waits_for_room
    }

    /// Takes the rows before the first undecided one, as far as there is room for their copies.
    pub fn take_decisions(&mut self, room: &mut Room) -> Vec<(FoundRow, Decision)> {
        let (mut taken, mut waits_for_room) = (Vec::new(), false);
        for (position, Undecided { row, bytes, decision, .. }) in &self.conditions.rows {
            let Some(decision) = decision else { break };
            let rows = self.copies_of(decision);
            if rows == 0 || room.take(Copies { of: position.id, rows, bytes: bytes.saturating_mul(rows as u64) }) {
                taken.push(*position);
                continue;
            }
            waits_for_room = true;
            if row.destination.is_some() {
                break;
            }
        }
        self.conditions.waits_for_room = waits_for_room;
        let taken = taken.iter().filter_map(|position| self.conditions.rows.remove(position));
        taken.filter_map(|Undecided { row, decision, .. }| Some((row, decision?))).collect()
    }

    fn copies_of(&self, decision: &Decision) -> usize {
        match decision {
            Decision::Copies(recipients) => recipients.copies(),
            Decision::Route(Some(route)) => match self.config.routes[*route].destinations.len() {
                1 => 0,
                several => several,
            },
            // An update may write a whole row again.
            Decision::Move { change, .. } => change.moved.len() + change.added.len(),
            Decision::Route(None) | Decision::Dead(_) | Decision::Postponed | Decision::Outdated => 0,
        }
    }
}
