//! Repeats statements that failed.
//!
//! If the database refuses a row (a trigger raises an error, or a value does not fit), the statement is halved
//! until that row is alone. It is retried with growing pauses, and holds only its own key (contract 5.1.9).

use std::time::Duration;

use queuebox_core::{Fault, FaultCode, LaneSet, Uuid, retry::Backoff};
use tokio::time::Instant;

use super::{Request, Statement, Writes};
use crate::outbox::scheduler::message::{Messages, Refusal, Stage};

const PAUSES: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(30));

/// Messages to be written again in one statement.
pub struct FailedWrite {
    due_at: Instant,
    ids: Vec<Uuid>,
    is_refused: bool,
}

/// What the error of a statement means.
pub enum WriteFailure {
    /// The database as a whole is failing. The statement is repeated.
    OfDatabase,
    /// One of several rows is to blame. Each half of the statement is repeated.
    Divided,
    /// These rows are to blame, and are to be [postponed](Writes::postpone).
    Refused { ids: Vec<Uuid>, action: &'static str },
}

pub enum Repeat {
    Statement(Box<Statement>),
    /// The claims of these messages were refused. They gave up their turn then, and start again from their buffers.
    Start(Vec<Uuid>),
}

impl Writes {
    pub fn failed(&mut self, started: &Messages, statement: Statement, fault: &Fault, now: Instant) -> WriteFailure {
        let Statement { request, mut ids, .. } = statement;
        self.room.long.take_if(|id| ids.contains(id));
        let at_once = |ids| FailedWrite { due_at: now, ids, is_refused: false };
        // Routing may fail for a reason that concerns only inserts. Outcomes must be written meanwhile.
        if ids.is_empty() || !(fault.is_of_one_row() || matches!(request, Request::Route(..))) {
            self.failed.extend((!ids.is_empty()).then(|| at_once(ids)));
            return WriteFailure::OfDatabase;
        }
        if ids.len() > 1 && fault.is_of_one_row() && !self.refuses_many() {
            let mut second = ids.split_off(ids.len() / 2);
            self.outcomes.divide(started, &ids, &mut second);
            self.failed.extend([second, ids].into_iter().filter(|ids| !ids.is_empty()).map(at_once));
            return WriteFailure::Divided;
        }
        let action = match request {
            Request::Claim(_) => "claim it",
            Request::Route(..) => "write its destinations",
            Request::Poll(..) => "write its outcome",
        };
        WriteFailure::Refused { ids, action }
    }

    /// Repeats a refused write after a longer pause than the `last` one.
    pub fn postpone(
        &mut self,
        ids: &[Uuid],
        action: &'static str,
        fault: &Fault,
        last: Option<&Refusal>,
        now: Instant,
    ) -> Refusal {
        let mut backoff = last.map_or(PAUSES, |last| last.backoff.clone());
        let pause = backoff.pause_without_jitter();
        // Only a routing is postponed for a time-out. Its copies may be too large for one statement.
        let part =
            if fault.code == FaultCode::Timeout && !self.refuses_many() { ids.len().div_ceil(2) } else { ids.len() };
        let refused = |ids: &[Uuid]| FailedWrite { due_at: now + pause, ids: ids.to_vec(), is_refused: true };
        self.failed.extend(ids.chunks(part).rev().map(refused));
        Refusal { id: ids[0], action, fault: fault.clone(), pause, backoff }
    }

    /// Takes the newest write that is due, so that a halved statement is followed down to its row.
    pub fn next_repeat(&mut self, started: &Messages, may_claim: bool, now: Instant) -> Option<Repeat> {
        let is_claim =
            |write: &FailedWrite| started.get(&write.ids[0]).is_some_and(|it| matches!(it.stage, Stage::Claim));
        let index = self.failed.iter().rposition(|write| write.due_at <= now && (may_claim || !is_claim(write)))?;
        let write = self.failed.remove(index);
        if write.is_refused && is_claim(&write) {
            return Some(Repeat::Start(write.ids));
        }
        Some(Repeat::Statement(Box::new(Statement { is_repeat: true, ..Statement::without_read(started, write.ids)? })))
    }

    /// Leaves refused rows of draining lanes to their next owner, with the outcomes that wait for them, and returns all
    /// of these. A claimed row keeps its lane here.
    pub fn abandon_refused(&mut self, started: &Messages, draining: LaneSet) -> Vec<Uuid> {
        let mut abandoned = Vec::new();
        for id in self.refused_ids().collect::<Vec<_>>() {
            let message = started.get(&id).filter(|it| draining.contains(it.row.lane) && !abandoned.contains(&id));
            let Some(message) = message else { continue };
            let of_queue = || started.values().filter(|it| it.queue == message.queue);
            if !matches!(message.stage, Stage::Settle(_)) {
                abandoned.push(id);
            } else if of_queue().all(|it| matches!(it.stage, Stage::Settle(_)) && !it.row.version.claimed) {
                let ids: Vec<Uuid> = of_queue().map(|it| it.row.position.id).collect();
                self.outcomes.abandon(&message.queue, &ids);
                abandoned.extend(ids);
            }
        }
        self.failed.retain_mut(|write| {
            write.ids.retain(|id| !write.is_refused || (started.contains_key(id) && !abandoned.contains(id)));
            !write.ids.is_empty()
        });
        abandoned
    }

    pub fn has_repeats(&self) -> bool {
        !self.failed.is_empty()
    }

    pub fn timers(&self) -> impl Iterator<Item = Instant> {
        self.failed.iter().map(|write| write.due_at)
    }

    pub fn refused_ids(&self) -> impl Iterator<Item = Uuid> {
        self.failed.iter().filter(|write| write.is_refused).flat_map(|write| write.ids.iter().copied())
    }

    pub fn refuses_many(&self) -> bool {
        self.failed.iter().filter(|write| write.is_refused).count() >= self.refusals_max
    }
}
