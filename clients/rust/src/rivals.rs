//! Each message goes to one worker, so a second handler of a source would swallow messages of the first.

use std::{any::TypeId, sync::Mutex};

use crate::{InboxDatabase, InboxWorker, InvalidOption, activity::lock};

static RUNNING: Mutex<Vec<(Inbox, TypeId)>> = Mutex::new(Vec::new());

#[derive(Clone, PartialEq)]
struct Inbox {
    pool: usize,
    table: String,
    source: String,
}

/// Keeps other handlers away from a source until it is dropped.
pub(crate) struct Running {
    inbox: Inbox,
    /// All closures of one expression have the same type.
    handler: TypeId,
}

impl Running {
    /// Fails if a worker with another handler takes the same messages through the same pool.
    pub(crate) fn enter<D: InboxDatabase>(
        worker: &InboxWorker<D>,
        handler: TypeId,
    ) -> Result<Option<Self>, InvalidOption> {
        let Some(pool) = worker.database.pool_id() else { return Ok(None) };
        let inbox = Inbox { pool, table: worker.inbox.clone(), source: worker.source.clone() };
        let mut running = lock(&RUNNING);
        if running.iter().any(|(its_inbox, its_handler)| *its_inbox == inbox && *its_handler != handler) {
            return Err(InvalidOption(format!(
                "source {} has two handlers, and each message would reach only one: run one that looks at event_type",
                inbox.source
            )));
        }
        running.push((inbox.clone(), handler));
        Ok(Some(Self { inbox, handler }))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut running = lock(&RUNNING);
        if let Some(at) = running.iter().position(|(inbox, handler)| *inbox == self.inbox && *handler == self.handler) {
            running.swap_remove(at);
        }
    }
}
