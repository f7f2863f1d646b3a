//! What users are told about the lookups of a Destination.

use std::time::Duration;

use queuebox_core::{Fault, Uuid};
use tokio::time::Instant;

/// A failed lookup is reported for this long. While a message waits for one, it is repeated sooner.
const REPORTED_FOR: Duration = Duration::from_secs(120);
/// Messages without a subscriber are normal while another one has found a subscriber within this time.
const MATCHED_WITHIN: Duration = Duration::from_secs(3_600);

/// What is wrong with the lookups of a Destination with endpoints.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LookupState {
    /// The name of the Destination.
    pub destination: String,
    /// A message that waits because its lookup fails, although the table can be read.
    pub unreadable: Option<Uuid>,
    /// The latest message, if all recent ones have found no subscriber.
    pub without_subscriber: Option<Uuid>,
}

#[derive(Default)]
pub struct Reports {
    table: Option<String>,
    unreadable: Option<(Uuid, Instant)>,
    unmatched: Option<(Uuid, Instant)>,
    matched_at: Option<Instant>,
}

fn within<T: Clone>(report: Option<&(T, Instant)>, time: Duration) -> Option<T> {
    report.filter(|(_, at)| at.elapsed() < time).map(|(it, _)| it.clone())
}

impl Reports {
    pub fn table_was_read(&mut self, fault: Option<&Fault>) {
        self.table = fault.map(|fault| fault.detail.clone());
    }

    /// Returns whether no such failure is being reported yet.
    pub fn lookup_failed(&mut self, message: Uuid) -> bool {
        let earlier = self.unreadable.replace((message, Instant::now()));
        within(earlier.as_ref(), REPORTED_FOR).is_none()
    }

    pub fn lookup_succeeded(&mut self, message: Uuid) {
        self.unreadable.take_if(|(id, _)| *id == message);
    }

    pub fn matched(&mut self, message: Uuid, has_subscriber: bool) {
        if has_subscriber {
            self.matched_at = Some(Instant::now());
        } else {
            self.unmatched = Some((message, Instant::now()));
        }
    }

    /// Why the whole table cannot be read.
    pub fn table_problem(&self) -> Option<String> {
        self.table.clone()
    }

    pub fn state(&self, destination: &str) -> LookupState {
        let has_matched = self.matched_at.is_some_and(|at| at.elapsed() < MATCHED_WITHIN);
        LookupState {
            destination: destination.to_owned(),
            unreadable: within(self.unreadable.as_ref(), REPORTED_FOR),
            without_subscriber: within(self.unmatched.as_ref(), MATCHED_WITHIN).filter(|_| !has_matched),
        }
    }
}
