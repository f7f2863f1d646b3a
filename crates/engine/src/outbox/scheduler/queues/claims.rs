//! Protection against poison messages, which crash their worker (contract 5.4).
//!
//! In lanes whose last owner died, a row is written `processing` before it is published. If this worker dies as
//! well, its claimed rows count the crash. Such rows are claimed in any lane, and in ever smaller groups, so
//! that only the poison message reaches the limit.

use queuebox_core::{LaneSet, Uuid, ports::outbox::FoundRow};

use crate::config::OutboxConfig;

/// After another crash, claimed messages are sent alone. So no further request starts once this many share theirs.
const JOINED_MAX: usize = 256;

struct Claim {
    id: Uuid,
    destination: usize,
    has_crashed: bool,
    /// It shares the request of another message.
    has_joined: bool,
}

#[derive(Default)]
pub struct Claims {
    /// Each until its outcome is written.
    claimed: Vec<Claim>,
    /// The message that is claimed alone, or waits for that. No other is admitted meanwhile.
    alone: Option<Uuid>,
}

impl Claims {
    /// Counts the row as claimed, if it may join those that are. Groups are counted per destination, or a slow
    /// one would fill them.
    pub fn admit(&mut self, row: &FoundRow, destination: usize, config: &OutboxConfig) -> bool {
        let (id, has_crashed, bounds) = (row.position.id, row.crashes > 0, config.bounds);
        if row.crashes > 1 || row.crashes + 1 >= config.max_crashes {
            self.alone.get_or_insert(id);
        }
        let group = self.claimed.iter().filter(|claim| claim.destination == destination);
        let crashed = group.clone().filter(|claim| claim.has_crashed);
        let joined = group.clone().filter(|claim| claim.has_joined).count();
        let has_capacity = group.count() - joined < bounds.claims && joined < JOINED_MAX;
        let is_admitted = match self.alone {
            Some(alone) => alone == id && self.claimed.is_empty(),
            None => has_capacity && (!has_crashed || crashed.count() < bounds.crashed_claims),
        };
        self.claimed.extend(is_admitted.then_some(Claim { id, destination, has_crashed, has_joined: false }));
        is_admitted
    }

    /// Counts a row as claimed that shares the request of an admitted one.
    pub fn join(&mut self, id: Uuid, destination: usize) {
        self.claimed.push(Claim { id, destination, has_crashed: false, has_joined: true });
    }

    /// Whether a message is claimed alone, or waits for that.
    pub fn isolates_one(&self) -> bool {
        self.alone.is_some()
    }

    /// The message left memory, so others need not wait for its turn.
    pub fn stop_waiting(&mut self, id: Uuid) {
        self.alone.take_if(|alone| *alone == id && self.claimed.iter().all(|claim| claim.id != id));
    }

    pub fn release(&mut self, id: Uuid) {
        self.claimed.retain(|claim| claim.id != id);
        self.stop_waiting(id);
    }
}

pub fn needs_claim(row: &FoundRow, in_recovery: LaneSet) -> bool {
    row.crashes > 0 || in_recovery.contains(row.lane)
}
