//! What a worker has seen of an outage of the inbox.
//!
//! During an outage, each worker keeps the webhooks that reach it. Afterwards each stores its own, with the time of their
//! arrival. Forwarding waits for a moment then, so that the order of the table can merge them.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

/// How long the other workers have to store their webhooks.
const MERGE: Duration = Duration::from_secs(5);
/// An inbox that cannot be read for this long may have left webhooks waiting in other workers.
const OUTAGE_MIN: Duration = Duration::from_secs(2);

/// Shared by the intake and the forwarding of one worker.
#[derive(Clone, Default)]
pub struct Outages(Arc<Mutex<Signs>>);

#[derive(Default)]
struct Signs {
    /// Without an HTTP Source, nothing waits in memory.
    receives_webhooks: bool,
    waiting_webhooks: usize,
    /// The start of the first read of the inbox since the last one that succeeded.
    unread_since: Option<Instant>,
    last_ended_at: Option<Instant>,
}

impl Signs {
    fn is_unreadable(&self) -> bool {
        self.unread_since.is_some_and(|since| since.elapsed() >= OUTAGE_MIN)
    }
}

impl Outages {
    pub(crate) fn add_http_source(&self) {
        self.0.lock().receives_webhooks = true;
    }

    /// Counts a webhook as waiting, until the result is dropped.
    pub(crate) fn add_webhook(&self) -> WaitingWebhook {
        self.0.lock().waiting_webhooks += 1;
        WaitingWebhook(self.clone())
    }

    pub(super) fn begin_read(&self) {
        self.0.lock().unread_since.get_or_insert_with(Instant::now);
    }

    pub(super) fn end_read(&self) {
        let mut signs = self.0.lock();
        if signs.is_unreadable() {
            signs.last_ended_at = Some(Instant::now());
        }
        signs.unread_since = None;
    }

    /// Until when earlier webhooks of an aggregate may still reach the inbox.
    pub(crate) fn merging_until(&self) -> Option<Instant> {
        let (signs, now) = (self.0.lock(), Instant::now());
        let ended_at = if signs.waiting_webhooks > 0 || signs.is_unreadable() { now } else { signs.last_ended_at? };
        Some(ended_at + MERGE).filter(|until| signs.receives_webhooks && now < *until)
    }
}

/// See [`Outages::add_webhook`].
pub(crate) struct WaitingWebhook(Outages);

impl Drop for WaitingWebhook {
    fn drop(&mut self) {
        let mut signs = self.0.0.lock();
        signs.waiting_webhooks -= 1;
        signs.last_ended_at = Some(Instant::now());
    }
}
