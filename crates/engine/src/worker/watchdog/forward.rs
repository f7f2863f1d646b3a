//! Watches the inbox lanes of this worker. Rows are forwarded oldest first, so the oldest one must not stay the same.

use std::sync::Arc;

use queuebox_core::{Uuid, message::Consumption};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

use super::{LOOK_EVERY, Streak, is_current, ticks};
use crate::{
    inbox::forward::{ForwardHealth, InboxAssignment},
    worker::{context::Context, maintenance::Backlog, surveyed::OVERDUE_US},
};

pub(in crate::worker) struct ForwardWatchdog {
    /// Makes forwarding poll.
    pub wake: Arc<Notify>,
    pub context: Context,
    pub holding: watch::Receiver<Option<InboxAssignment>>,
    pub health: watch::Receiver<ForwardHealth>,
    pub stalled_since: watch::Sender<Option<Instant>>,
}

impl ForwardWatchdog {
    /// Runs until it is dropped.
    pub async fn run(self) {
        let (mut streak, mut last, mut ticks) = (None, None, ticks(LOOK_EVERY));
        loop {
            ticks.tick().await;
            let oldest = self.oldest_due().await;
            let is_same = std::mem::replace(&mut last, oldest) == oldest;
            streak = oldest.map(|_| Streak::after(streak.filter(|_| is_same)));
            if streak.is_some_and(Streak::needs_poll) {
                self.wake.notify_one();
            }
            let stall = streak.filter(|streak| streak.is_stall());
            self.stalled_since.send_replace(stall.map(|streak| streak.since));
        }
    }

    /// `None` also if forwarding gives a reason for leaving rows.
    async fn oldest_due(&self) -> Option<Uuid> {
        let is_calm = |backlog: &Backlog| {
            let mut pushed = backlog.inbox.iter().filter(|source| source.consumption == Consumption::Push);
            is_current(backlog) && pushed.all(|source| source.oldest_pending_age_us < OVERDUE_US)
        };
        if is_calm(&self.context.backlog.borrow()) || *self.health.borrow() != ForwardHealth::default() {
            return None;
        }
        let holding = self.holding.borrow().clone().filter(|holding| !holding.lanes.is_empty())?;
        Some(self.context.store.waiting(&holding.fence, holding.lanes, 1, &[]).await.ok()?.first()?.id)
    }
}
