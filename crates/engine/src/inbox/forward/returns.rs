//! Notices rows that are pending again right after they were forwarded.
//!
//! A trigger can do that without any error, and each further pass would put another copy into the outbox.

use foldhash::HashMap;
use queuebox_core::{Fault, Uuid, message::PushRow};

use super::parked::Parked;

/// A user may replay a row just between two passes, but not twice in a row.
const FORWARDS_MAX: u8 = 2;

/// How many passes in a row have forwarded each row.
#[derive(Debug, Default)]
pub(super) struct Returns(HashMap<Uuid, u8>);

impl Returns {
    pub(super) fn forwarded(&mut self, id: Uuid) {
        *self.0.entry(id).or_default() += 1;
    }

    /// Forgets the rows that have not come back with this `read`.
    pub(super) fn keep(&mut self, read: &[PushRow], parked: &Parked) {
        let again: Vec<_> = read.iter().filter_map(|row| self.0.remove_entry(&row.id)).collect();
        self.0.retain(|id, _| parked.rows.contains_key(id));
        self.0.extend(again);
    }

    /// Why the row is not forwarded again.
    pub(super) fn fault(&self, id: Uuid) -> Option<Fault> {
        let detail = "it is pending again each time it is forwarded, so the outbox may have it twice; look for a trigger \
                      on the inbox that resets its state";
        (*self.0.get(&id)? >= FORWARDS_MAX).then(|| Fault::transient("reset", detail))
    }
}
