//! Leads a row through the [router](super::router), from its discovery until its destination is written.

use queuebox_core::{
    message::{OutboxRow, Position},
    ports::outbox::{Destinations, FoundRow},
};
use tokio::time::Instant;

use super::{
    Decision, Holder, Message, Scheduler, Stage,
    message::{QueueId, size},
};
use crate::outbox::routing::Way;

impl Scheduler {
    pub(super) fn route(&mut self, row: FoundRow, now: Instant) {
        if self.router.is_deciding(row.position)
            || self.postponed.contains(row.position)
            || self.queues.messages().contains_key(&row.position.id)
        {
            return;
        }
        if !self.queues.router_may_take(&row) {
            return self.search.revisit(Holder::Router, row.position);
        }
        match self.router.way_of(&row) {
            Way::Stranded if self.is_moving(&row) => {}
            // Large copies must wait for room, as those for endpoints do.
            way if matches!(way, Way::Undecided | Way::Stranded) || self.router.has_large_copies(&row) => {
                self.queues.read_for_router(&row);
                self.router.add_undecided(row);
            }
            way => {
                let stage = self.router.stage_for(&row, Ok(way), self.lanes.after_crash());
                self.write_stage(row, stage, now);
            }
        }
    }

    /// Whether another copy of its message is about to move this row. The end of that write starts a scan from there.
    fn is_moving(&self, row: &FoundRow) -> bool {
        let moves_it = |stage: &Stage| matches!(stage, Stage::Move(change) if Some(change.parent_id) == row.parent_id);
        row.parent_id.is_some() && self.queues.messages().values().any(|message| moves_it(&message.stage))
    }

    fn write_stage(&mut self, row: FoundRow, stage: Option<Stage>, now: Instant) {
        let Some(stage) = stage.and_then(|stage| self.unless_withheld(&row, stage, now)) else { return };
        match &stage {
            Stage::Route(_) | Stage::Drop(_) => self.writes.add_routing(row.position.id),
            Stage::Move(change) => {
                // Their decisions would be outdated, and could arrive after they have started at their new destinations.
                for other in self.router.undecided_copies(change.parent_id) {
                    self.router.remove_undecided(other);
                    self.queues.remove_buffer(&QueueId::Single(other.id));
                }
                self.writes.add_routing(row.position.id);
            }
            _ => self.writes.add_outcome(row.position.id),
        }
        self.queues.start_in_router(row, stage, now);
    }

    pub(super) fn evaluate(&mut self, position: Position, row: Option<Box<OutboxRow>>, now: Instant) {
        let Some((bytes, action)) =
            row.and_then(|row| Some((size(&row), self.router.begin_evaluation(position, row)?)))
        else {
            return self.abandon_undecided(vec![position], now);
        };
        self.queues.begin_evaluation(position.id, bytes);
        self.actions.push_back(action);
    }

    pub(super) fn write_decisions(&mut self, now: Instant) {
        for (row, decision) in self.router.take_decisions(self.writes.room_for_copies(self.queues.messages())) {
            self.queues.remove_buffer(&QueueId::Single(row.position.id));
            match decision {
                Decision::Move { .. } if self.is_moving(&row) => continue,
                Decision::Postponed => self.postponed.add(row.position, now),
                Decision::Outdated => self.search.revisit_all(row.position),
                _ => {}
            }
            let stage = self.router.stage_after(&row, decision, self.lanes.after_crash());
            self.write_stage(row, stage, now);
        }
    }

    pub(super) fn abandon_undecided(&mut self, rows: Vec<Position>, now: Instant) {
        for position in rows {
            self.router.remove_undecided(position);
            self.queues.remove_buffer(&QueueId::Single(position.id));
            self.search.revisit_all(position);
        }
        self.write_decisions(now);
    }

    /// Looks for the rows that have waited for this one to leave the router, at any destination.
    pub(super) fn left_router(&mut self, Message { row, stage, .. }: &Message, is_lost: bool) {
        match stage {
            // A row that was routed before has also stopped the check of its lane, which must go on to the end.
            _ if row.destination.is_some() => self.search.revisit_all(row.position),
            Stage::Route(Destinations::One(to)) if !is_lost && row.position.sequence > self.search.routed_until() => {
                self.search.add_routed(FoundRow { destination: Some(to.clone()), ..row.clone() });
            }
            Stage::Route(Destinations::Each(children)) if !is_lost => self.search.add_copies(row, children),
            _ => self.search.revisit_routed(row.position),
        }
    }
}
