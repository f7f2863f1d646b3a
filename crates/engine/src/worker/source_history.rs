//! Exchanges the [`History`] of each Source with the database.
//!
//! Otherwise a restart would hide a silent Source or a loss, and a Source would look silent to every worker but the one
//! that gets its messages. A worker that is alone and receives nothing reads only once.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use queuebox_core::{
    Fault,
    ports::{Inbox, Record},
};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::view::WorkerView;
use crate::inbox::source_activity::History;

const EXCHANGE_EVERY: Duration = Duration::from_secs(10);
/// How long a stop waits for the last exchange.
const STOP_MAX: Duration = Duration::from_secs(1);

pub(super) struct HistoryExchange {
    pub inbox: Arc<dyn Inbox>,
    pub view: WorkerView,
    /// What the database had after the last exchange, by name of the Source. `None` before the first one.
    pub saved: BTreeMap<String, Option<History>>,
}

impl HistoryExchange {
    pub async fn run(mut self, stop: CancellationToken) {
        stop.run_until_cancelled(self.repeat()).await;
        let _ = timeout(STOP_MAX, self.exchange(false)).await;
    }

    async fn repeat(&mut self) {
        let mut had_others = false;
        loop {
            // A worker that has just left has written once more.
            let has_others = self.view.workers() > 1;
            if let Err(fault) = self.exchange(has_others || had_others).await {
                // The lease manager uses the same table, and reports why that fails.
                tracing::debug!("cannot exchange the history of the sources: {fault}");
            }
            had_others = has_others;
            sleep(EXCHANGE_EVERY).await;
        }
    }

    async fn exchange(&mut self, others_write: bool) -> Result<(), Fault> {
        let activities = &self.view.findings.sources;
        for (source, saved) in &mut self.saved {
            let own = activities.with(source, |activity| activity.history);
            if !others_write && *saved == Some(own) {
                continue;
            }
            let record = Record::Arrivals { source };
            let stored = History::parse(&self.inbox.record(record).await?.unwrap_or_default());
            let merged = activities.with(source, |activity| {
                activity.history.merge(stored);
                activity.history
            });
            if merged != stored {
                self.inbox.save_record(record, &merged.text()).await?;
            }
            *saved = Some(merged);
        }
        Ok(())
    }
}
