//! Counts the messages that [wait for a dead letter](crate::outbox::holds) or for a failing endpoint, in all lanes.
//! Only the routes say which dead letters hold their keys, so no statement can count them.

use std::collections::HashSet;

use queuebox_core::Uuid;

use crate::outbox::{Reason, SurveyedRow, routing::Routes};

/// Keys that users are told.
const NAMED: usize = 3;

/// A key whose messages wait for a dead letter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldKey {
    /// The key.
    pub key: String,
    /// With fan-out, the destination at which it waits.
    pub destination: Option<String>,
    /// What it waits for.
    pub dead_letter: Uuid,
}

/// Pending messages that no worker can help.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HeldKeys {
    /// Messages that wait for a dead letter.
    pub messages: u64,
    /// Their keys. With fan-out a key counts once for each destination.
    pub keys: u64,
    /// The keys of the oldest of them.
    pub first: Vec<HeldKey>,
    /// Further messages, whose endpoint fails.
    pub for_failing_endpoints: u64,
    /// For how long the oldest of the other messages has been due, in microseconds.
    pub(in crate::worker) others_due_age_us: i64,
}

impl HeldKeys {
    /// Completes what a look has found with the counts of a sweep. Those are older, so they apply only while the look
    /// still finds such a message.
    pub(in crate::worker) fn with_counts_of(self, swept: &Self) -> Self {
        let whole = |seen: u64, counted: u64| if seen == 0 { 0 } else { seen.max(counted) };
        Self {
            messages: whole(self.messages, swept.messages),
            keys: whole(self.keys, swept.keys),
            for_failing_endpoints: whole(self.for_failing_endpoints, swept.for_failing_endpoints),
            ..self
        }
    }
}

#[derive(Default)]
pub struct Tally {
    held: HeldKeys,
    dead_letters: HashSet<Uuid>,
}

impl Tally {
    pub fn add(&mut self, rows: &[SurveyedRow], routes: &Routes) {
        let held = &mut self.held;
        for SurveyedRow { row, reason, has_failing_endpoint, .. } in rows {
            // A dead letter counts first, because its key waits for a user even after the endpoint has recovered.
            if let (Reason::DeadLetter(dead_letter), Some(key)) = (*reason, &row.key) {
                held.messages += 1;
                if self.dead_letters.insert(dead_letter) && held.first.len() < NAMED {
                    let destination = row.destination.clone().filter(|_| routes.fans_out);
                    held.first.push(HeldKey { key: key.clone(), destination, dead_letter });
                }
            } else if *has_failing_endpoint {
                held.for_failing_endpoints += 1;
            } else {
                held.others_due_age_us = held.others_due_age_us.max(row.due_in_us.saturating_neg());
            }
        }
    }

    pub fn finish(self) -> HeldKeys {
        HeldKeys { keys: self.dead_letters.len() as u64, ..self.held }
    }
}
