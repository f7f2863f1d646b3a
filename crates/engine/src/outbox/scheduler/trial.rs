//! Withholds the endings of a worker [on trial](crate::outbox::trial).

use std::time::Duration;

use queuebox_core::{
    LaneSet, Uuid,
    ports::outbox::{FoundRow, Outcome},
};
use tokio::time::Instant;

use super::{Action, Scheduler, Stage};
use crate::outbox::trial::Terms;

/// A withheld dead letter is tried again after this time, if the worker still has its lane.
const WITHHELD_FOR: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct Trial {
    /// `None` for a worker that is ready.
    terms: Option<Terms>,
    /// The started messages whose dead letter is withheld, and until when.
    withheld: Vec<(Uuid, Instant)>,
}

impl Trial {
    pub fn is_on(&self) -> bool {
        self.terms.is_some()
    }

    pub fn into_terms(self) -> Option<Terms> {
        self.terms
    }
}

impl Scheduler {
    /// Begins or continues a trial. `None` ends it.
    pub fn set_trial(&mut self, terms: Option<Terms>) {
        self.queues.set_on_trial(terms.is_some());
        self.trial.terms = terms;
    }

    /// Returns a stage of the router if it may be written. Otherwise the row stays in the table.
    pub(super) fn unless_withheld(&mut self, row: &FoundRow, stage: Stage, now: Instant) -> Option<Stage> {
        if self.trial.terms.as_ref().is_none_or(|terms| terms.allow(&self.config, row, &stage)) {
            return Some(stage);
        }
        self.postponed.add(row.position, now);
        self.actions.push_back(Action::Withheld { row: row.clone(), stage, is_in_router: true });
        None
    }

    /// Takes the outcome of a started message. Only its first failure counts as an attempt, because a row without any
    /// would look like a scheduled one, which later messages of its key overtake.
    pub(super) fn settle_on_trial(&mut self, id: Uuid, now: Instant) {
        let Some(message) = self.queues.message_mut(id) else { return };
        match &message.stage {
            Stage::Settle(dead @ Outcome::Dead { .. }) => {
                let (row, stage) = (message.row.clone(), Stage::Settle(dead.clone()));
                message.failed_attempt = None;
                self.actions.push_back(Action::Withheld { row, stage, is_in_router: false });
                return self.trial.withheld.push((id, now + WITHHELD_FOR));
            }
            Stage::Settle(Outcome::Retry { delay_us, error }) if message.row.version.attempt > 0 => {
                message.stage = Stage::Settle(Outcome::Postpone { delay_us: *delay_us, error: error.clone() });
                message.failed_attempt = None;
            }
            _ => {}
        }
        self.writes.add_outcome(id);
    }

    /// Puts withheld messages back into their queues when their time is over, their lane leaves, or the trial has ended.
    pub(super) fn release_withheld(&mut self, now: Instant) {
        let kept = if self.trial.is_on() { self.lanes.active() } else { LaneSet::EMPTY };
        for (id, until) in std::mem::take(&mut self.trial.withheld) {
            if now < until && self.queues.messages().get(&id).is_some_and(|message| kept.contains(message.row.lane)) {
                self.trial.withheld.push((id, until));
            } else {
                self.queues.release(id);
                self.apply_effects(now);
            }
        }
    }
}
