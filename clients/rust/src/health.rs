use std::sync::{Arc, Mutex, Weak};

use tokio::time::sleep;

use crate::{
    InboxDatabase, InboxWorker,
    activity::{Activity, lock},
    redact::redact_error,
};

/// The health of a worker and of its clones. Get it from [`InboxWorker::health`] before you run the worker.
#[derive(Debug, Clone)]
pub struct Health(Arc<Mutex<Vec<Weak<Activity>>>>);

impl Health {
    pub(crate) fn new() -> Self {
        Self(Arc::default())
    }

    pub(crate) fn follow(&self, activity: &Arc<Activity>) {
        let mut runs = lock(&self.0);
        runs.retain(|run| run.strong_count() > 0);
        runs.push(Arc::downgrade(activity));
    }

    /// Says why the worker takes no messages. It is `None` while all is well, and contains no secrets.
    pub fn problem(&self) -> Option<String> {
        let runs: Vec<_> = lock(&self.0).iter().filter_map(Weak::upgrade).collect();
        if runs.is_empty() {
            return Some("the worker is not running".to_owned());
        }
        runs.iter().find_map(|run| run.problem())
    }
}

impl<D: InboxDatabase> InboxWorker<D> {
    /// Logs when the worker stops taking messages, and ends the sessions of lost workers. It goes on while all places are taken.
    pub(crate) async fn watch(self: Arc<Self>, activity: Arc<Activity>) {
        let mut was_stalled = false;
        loop {
            sleep(self.lease / 3).await;
            let stall = activity.stall();
            if let Some(stall) = &stall
                && !was_stalled
            {
                tracing::error!(source = self.source, "{stall}");
            }
            was_stalled = stall.is_some();
            if !activity.is_overdue()
                && let Err(error) = self.in_time(self.evict()).await
            {
                let error = redact_error(&*error);
                tracing::warn!(source = self.source, error, "cannot end the sessions of lost workers");
            }
        }
    }
}
