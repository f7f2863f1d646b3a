//! Notices that the database keeps the worker waiting, and asks it for the reason.

use std::{sync::Arc, time::Duration};

use queuebox_core::ports::{Store, blocker::Waiter};
use tokio::time::{Instant, sleep};

use super::view::{DatabaseWaits, WorkerView};

/// The pause between two looks. A statement or a count that is this late is worth a question.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Older counts are reported, unless the Relay counts that rarely.
const OUTDATED: Duration = Duration::from_secs(30);

/// Runs until it is dropped. It costs no statement while the worker has no trouble.
pub(super) async fn watch_waits(store: Arc<dyn Store>, view: WorkerView, count_every: Duration) {
    let started = Instant::now();
    let mut pause = LOOK_EVERY;
    loop {
        sleep(pause).await;
        let state = view.state();
        let counted_at = state.backlog.counted_at.unwrap_or(started);
        let is_outdated = counted_at.elapsed() >= OUTDATED.max(count_every * 2);
        let has_trouble = counted_at.elapsed() >= count_every + state.backlog.postponed + LOOK_EVERY
            || state.dispatcher.unanswered >= LOOK_EVERY
            || state.dispatcher.failing.is_some()
            || state.lease.failing.is_some()
            || state.storing.is_some()
            || state.forward_stall.is_some()
            || state.waits.blocker.is_some();
        let blocker = if has_trouble { store.blocker(Waiter::Worker).await } else { None };
        // The worker is unhealthy until the next look.
        pause = if blocker.is_some() { LOOK_EVERY / 5 } else { LOOK_EVERY };
        view.findings.waits.send_replace(DatabaseWaits { blocker, uncounted_since: is_outdated.then_some(counted_at) });
    }
}
