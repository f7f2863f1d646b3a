//! Protection against poison messages, which crash their worker (contract 5.4).
//!
//! In lanes whose last owner died, a row is written `processing` before it is published. If this worker dies as
//! well, its claimed rows count the crash. Such rows are claimed in any lane, and in ever smaller groups, so
//! that only the poison message reaches the limit.

use queuebox_core::{Uuid, ports::outbox::FoundRow};

use super::Scheduler;
use crate::config::OutboxConfig;

#[derive(Default)]
pub struct Claims {
    /// Each with its crashes, until its outcome is written.
    claimed: Vec<(Uuid, i32)>,
    /// The message that is claimed alone, or waits for that. No other is admitted meanwhile.
    alone: Option<Uuid>,
}

impl Claims {
    /// Counts the row as claimed, if it may join those that are.
    pub fn admit(&mut self, row: &FoundRow, config: &OutboxConfig) -> bool {
        let (id, bounds) = (row.position.id, config.bounds);
        if row.crashes > 1 || row.crashes + 1 >= config.max_crashes {
            self.alone.get_or_insert(id);
        }
        let crashed = self.claimed.iter().filter(|(_, crashes)| *crashes > 0);
        let is_admitted = match self.alone {
            Some(alone) => alone == id && self.claimed.is_empty(),
            None => self.claimed.len() < bounds.claims && (row.crashes == 0 || crashed.count() < bounds.crashed_claims),
        };
        self.claimed.extend(is_admitted.then_some((id, row.crashes)));
        is_admitted
    }

    /// The message left memory, so others need not wait for its turn.
    pub fn stop_waiting(&mut self, id: Uuid) {
        self.alone.take_if(|alone| *alone == id && self.claimed.iter().all(|(claimed, _)| *claimed != id));
    }

    pub fn release(&mut self, id: Uuid) {
        self.claimed.retain(|(claimed, _)| *claimed != id);
        self.stop_waiting(id);
    }
}

impl Scheduler {
    pub(super) fn needs_claim(&self, row: &FoundRow) -> bool {
        row.crashes > 0 || self.lanes.in_recovery.contains(row.lane)
    }
}
