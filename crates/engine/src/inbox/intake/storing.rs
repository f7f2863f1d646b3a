//! Whether the inbox takes what is received, for those who look at the worker.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use queuebox_core::{ErrorText, Fault, ports::Admitted};
use tokio::time::Instant;

use super::admissions::Answered;

/// Tries of a broker's message lie at most a minute apart (contract 6.7). An older failure is one that nobody repeats.
const FAILURE_LASTS: Duration = Duration::from_secs(90);
/// An insert that takes longer waits for something.
const SLOW: Duration = Duration::from_secs(3);

/// The inbox takes no messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreProblem {
    /// Since when.
    pub since: Instant,
    /// Why.
    pub reason: ErrorText,
}

/// The inserts of a worker. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Storing(Arc<Mutex<Inserts>>);

#[derive(Debug, Default)]
struct Inserts {
    under_way: BTreeMap<u64, Instant>,
    begun: u64,
    /// Since the last message that was stored.
    failure: Option<Failure>,
}

#[derive(Debug)]
struct Failure {
    first: Instant,
    last: Instant,
    reason: ErrorText,
}

impl Storing {
    pub(super) fn begin(&self) -> Insert {
        let mut inserts = self.lock();
        inserts.begun += 1;
        let number = inserts.begun;
        inserts.under_way.insert(number, Instant::now());
        Insert { storing: self.clone(), number, is_answered: false }
    }

    /// Why received messages are not stored at the moment, if they are not.
    pub fn problem(&self) -> Option<StoreProblem> {
        let inserts = self.lock();
        let failure = inserts.failure.as_ref().filter(|failure| failure.last.elapsed() < FAILURE_LASTS);
        if let Some(failure) = failure {
            return Some(StoreProblem { since: failure.first, reason: failure.reason.clone() });
        }
        let oldest = inserts.under_way.values().next().filter(|began| began.elapsed() >= SLOW)?;
        let reason = "the database has not answered an insert; another transaction may hold a lock on the table".into();
        Some(StoreProblem { since: *oldest, reason })
    }

    fn lock(&self) -> MutexGuard<'_, Inserts> {
        self.0.lock()
    }
}

/// An insert under way.
pub(super) struct Insert {
    storing: Storing,
    number: u64,
    is_answered: bool,
}

impl Insert {
    pub(super) fn answered(mut self, answers: &[Answered]) {
        self.is_answered = true;
        let is_stored =
            answers.iter().any(|answered| matches!(answered.answer, Ok(Admitted::New(_) | Admitted::Duplicate)));
        let missed = answers.iter().find_map(|answered| answered.answer.as_ref().err());
        match missed {
            _ if is_stored => self.storing.lock().failure = None,
            Some(missed) => self.failed(missed.fault.text()),
            None => {}
        }
    }

    /// Takes the result of a statement that writes no rows. Its success does not show that rows are stored.
    pub(super) fn proven<T>(mut self, result: &Result<T, Fault>) {
        self.is_answered = true;
        if let Err(fault) = result {
            self.failed(fault.text());
        }
    }

    fn failed(&self, reason: ErrorText) {
        let now = Instant::now();
        let mut inserts = self.storing.lock();
        let began = inserts.under_way.get(&self.number).copied().unwrap_or(now);
        let before = inserts.failure.take().filter(|failure| failure.last.elapsed() < FAILURE_LASTS);
        let first = before.map_or(began, |failure| failure.first);
        inserts.failure = Some(Failure { first, last: now, reason });
    }
}

impl Drop for Insert {
    fn drop(&mut self) {
        if !self.is_answered {
            self.failed(
                "the database did not answer an insert in time; another transaction may hold a lock on the table"
                    .into(),
            );
        }
        self.storing.lock().under_way.remove(&self.number);
    }
}
