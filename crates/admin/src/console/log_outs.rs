//! Remembers in the database which sessions have ended, so that no worker accepts a copy of their cookies.
//!
//! Each session draws one of [`SLOTS`] slots, and a record for each slot says until when its sessions have ended. So the records
//! have a bound and need no clean-up. Rarely, Log out also ends an older session of another user that has the same slot.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuebox_core::{
    Fault, FaultCode,
    ports::{Inbox, Record},
};

use super::access::Session;

pub(super) const SLOTS: u16 = 4_096;
/// The console must still say that the database is down.
const DATABASE_WAIT: Duration = Duration::from_secs(2);

/// The ended sessions. Clones share them. The default has no database, and knows only those of its own worker.
#[derive(Clone, Default)]
pub struct LogOuts {
    records: Option<Arc<dyn Inbox>>,
    /// What this worker has read or written, for the time while the database is down.
    known: Arc<Mutex<HashMap<u16, i64>>>,
}

impl LogOuts {
    /// Those of all workers on this database.
    pub fn in_database(records: Arc<dyn Inbox>) -> Self {
        Self { records: Some(records), known: Arc::default() }
    }

    pub(super) async fn has_ended(&self, session: Session) -> bool {
        if let Some(records) = &self.records
            && let Ok(Some(content)) = in_time(records.record(Record::LoggedOut { slot: session.slot })).await
        {
            self.note(session.slot, content.parse().unwrap_or_default());
        }
        self.known.lock().get(&session.slot).is_some_and(|until| session.ends_at <= *until)
    }

    /// Call it after [`Self::has_ended`], so that an earlier time does not replace a later one.
    pub(super) async fn end(&self, session: Session) -> Result<(), Fault> {
        let until = self.note(session.slot, session.ends_at).to_string();
        let Some(records) = &self.records else { return Ok(()) };
        in_time(records.save_record(Record::LoggedOut { slot: session.slot }, &until)).await
    }

    /// Returns the latest time that is known for the slot.
    fn note(&self, slot: u16, until: i64) -> i64 {
        *self.known.lock().entry(slot).and_modify(|known| *known = until.max(*known)).or_insert(until)
    }
}

async fn in_time<T>(statement: impl Future<Output = Result<T, Fault>>) -> Result<T, Fault> {
    let silent = |_| Err(Fault::transient(FaultCode::Timeout, "the database does not respond"));
    tokio::time::timeout(DATABASE_WAIT, statement).await.unwrap_or_else(silent)
}
