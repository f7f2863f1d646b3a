//! Rows whose route depends on a condition. The router loads each with its payload, and the dispatcher evaluates it.
//!
//! A row that is not routed holds its key at every destination, so evaluations may end in any order. A replayed row
//! holds it only at its earlier destination. Decisions are therefore written in the order of their rows.

use std::{collections::BTreeMap, time::Duration};

use queuebox_core::{
    LaneSet,
    message::{DeadCode, OutboxRow, Position},
    ports::outbox::FoundRow,
};
use tokio::time::Instant;

use super::{QueueId, Scheduler, batch::BatchStage};
use crate::outbox::{condition::Subject, routing::Way};

/// While other evaluations run, decisions wait this long to share a statement and the scan that follows it.
const GATHER: Duration = Duration::from_millis(40);

/// The index of the route that takes a row, or why a condition failed.
pub type Decision = Result<Option<usize>, String>;

/// A row from when it is found until its decision is to be written. It has a batch in the router meanwhile.
struct Undecided {
    row: FoundRow,
    /// Tells the result of its evaluation from that of an earlier one.
    evaluation: Option<u64>,
    decision: Option<Decision>,
}

/// To be handed back to [`Scheduler::evaluated`].
pub struct Evaluation {
    position: Position,
    number: u64,
    bytes: u64,
}

#[derive(Default)]
pub struct Conditions {
    rows: BTreeMap<Position, Undecided>,
    evaluations: u64,
    pub(super) gathered_at: Option<Instant>,
    /// Batches that are read once an evaluation has freed memory.
    pub(super) without_room: Vec<QueueId>,
    /// Rows to evaluate now.
    pub to_evaluate: Vec<(Evaluation, Subject)>,
}

impl Conditions {
    pub(super) fn has(&self, row: Position) -> bool {
        self.rows.contains_key(&row)
    }
}

impl Scheduler {
    /// New rows are decided in their order. Otherwise queues would be read in vain, up to rows that still need a decision.
    pub(super) fn waits_for_earlier_decisions(&mut self, row: &FoundRow) -> bool {
        row.destination.is_none() && row.due_in_us <= 0 && self.routes.way(&row.topic, None, false) == Way::Undecided
    }

    pub(super) fn load_undecided(&mut self, row: FoundRow, now: Instant) {
        let queue = QueueId::Single(row.position.id);
        self.add_batch(queue.clone(), self.router(), &row, now);
        self.conditions.rows.insert(row.position, Undecided { row, evaluation: None, decision: None });
        self.read_again(&queue);
    }

    /// The read for a batch of the router has ended, with its row if that is still pending.
    pub(super) fn loaded_undecided(&mut self, queue: &QueueId, row: Option<&OutboxRow>, now: Instant) {
        let Some(batch) = self.batches.get_mut(queue) else { return };
        let position = batch.position;
        let is_undecided = |row: &&OutboxRow| {
            self.routes.way(&row.topic, row.destination.as_deref(), row.parent_id.is_some()) == Way::Undecided
        };
        let row = row.filter(|row| row.position() == position).filter(is_undecided);
        let (Some(row), Some(undecided)) = (row, self.conditions.rows.get_mut(&position)) else {
            self.abandon_undecided(position);
            return self.write_decisions(now);
        };
        batch.stage = BatchStage::Evaluating;
        self.conditions.evaluations += 1;
        let (number, bytes) = (self.conditions.evaluations, super::reading::size(row));
        // Only a scan tells whether it was replayed.
        undecided.row = FoundRow { is_scheduled: undecided.row.is_scheduled, ..row.into() };
        undecided.evaluation = Some(number);
        self.loads[batch.destination].bytes += bytes;
        self.conditions.to_evaluate.push((Evaluation { position, number, bytes }, row.into()));
    }

    /// The result of an evaluation.
    pub fn evaluated(&mut self, Evaluation { position, number, bytes }: Evaluation, decision: Decision, now: Instant) {
        let router = self.router();
        self.loads[router].bytes -= bytes;
        self.wanted.extend(self.conditions.without_room.drain(..));
        if let Some(undecided) = self.conditions.rows.get_mut(&position).filter(|it| it.evaluation == Some(number)) {
            undecided.decision = Some(decision);
        }
        let is_last = self.loads[router].bytes == 0;
        let gathered_at = self.conditions.gathered_at.unwrap_or(now + GATHER);
        self.conditions.gathered_at = Some(if is_last { now } else { gathered_at });
    }

    /// Hands decisions to the router once they have gathered.
    pub fn write_gathered_decisions(&mut self, now: Instant) {
        if self.conditions.gathered_at.take_if(|at| *at <= now).is_some() {
            self.write_decisions(now);
        }
    }

    fn write_decisions(&mut self, now: Instant) {
        while let Some(first) = self.conditions.rows.first_entry().filter(|first| first.get().decision.is_some()) {
            let Undecided { row, decision, .. } = first.remove();
            self.remove_batch(&QueueId::Single(row.position.id));
            let way = match decision {
                Some(Ok(Some(route))) => Ok(self.routes.of_route(route)),
                Some(Err(why)) => Err(DeadCode::Condition.because(&why)),
                _ => Ok(Way::Undecided),
            };
            self.write_way(row, way, now);
        }
    }

    /// A slow condition must not keep a lane from moving. Its next owner decides.
    pub(super) fn abandon_undecided_of(&mut self, lanes: LaneSet, now: Instant) {
        let rows = self.conditions.rows.iter().filter(|(_, undecided)| lanes.contains(undecided.row.lane));
        for position in rows.map(|(position, _)| *position).collect::<Vec<_>>() {
            self.abandon_undecided(position);
        }
        self.write_decisions(now);
    }

    fn abandon_undecided(&mut self, position: Position) {
        self.conditions.rows.remove(&position);
        self.remove_batch(&QueueId::Single(position.id));
        (0..=self.router()).for_each(|destination| self.scans.revisit(destination, position));
    }
}
