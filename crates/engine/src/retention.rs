//! Deletes finished rows that are old enough, or too many (contract 11).
//!
//! Invariants:
//! - Only finished rows go: `sent` and `dead`, `processed` and `dead`.
//! - A dead letter that holds its key stays.
//! - A row that cannot be deleted is skipped and named.
//! - Short steps, each of them the store's; between two of them the database gets as much rest as the last one took.
//! - Several workers may do this at once; none has to.

mod rows;

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;
use queuebox_core::{
    Class, Fault,
    message::State,
    ports::{MessageHistory, Scope, Store, outbox::PruneRule},
    retry::Backoff,
};
use tokio::{sync::watch, time::Instant};
use tokio_util::sync::CancellationToken;

use self::rows::{RowPass, Skipped};
use crate::{
    config::RelayConfig,
    ids::Ids,
    inbox_observer::{InboxEvent, InboxObserver},
};

/// What is kept of one table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TableRetention {
    /// What goes of the finished rows that are not dead; `None` = nothing.
    pub rule: Option<PruneRule>,
    /// What goes of the dead ones: `deadMaxAge`, else the same; `None` = nothing.
    pub dead_rule: Option<PruneRule>,
    /// Time between two clean-ups; the first is at start.
    pub cleanup_interval: Duration,
    /// The most rows of one transaction.
    pub batch_size: u32,
}

/// What went wrong in the last cleanup of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CleanupProblem {
    /// For users.
    pub detail: String,
    /// Whether the cleanup was given up. Otherwise it has only skipped some rows.
    pub has_stopped: bool,
}

/// Asks for the time, in microseconds since 1970.
pub type Clock = Box<dyn Fn() -> BoxFuture<'static, Result<i64, Fault>> + Send + Sync>;

pub(crate) fn clock_of(store: Arc<dyn Store>) -> Clock {
    Box::new(move || {
        let store = store.clone();
        Box::pin(async move { store.now_us().await })
    })
}

/// Pauses while the database fails.
const FAILING_WAITS: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(30));

/// How often in a row a step may fail before the cleanup is left for the next time.
const FAILURES_MAX: u32 = 8;

/// Longest rest between two steps.
const REST_MAX: Duration = Duration::from_secs(1);

/// The cleanup of one table. Run it with [`Retention::run`].
pub struct Retention {
    /// Which table.
    pub table: Scope,
    /// What is kept.
    pub keep: TableRetention,
    /// The finished rows.
    pub history: Arc<dyn MessageHistory>,
    /// The clock of the database.
    pub clock: Clock,
    /// The Relay, if dead letters of this table can hold their keys.
    pub holding: Option<Arc<RelayConfig>>,
    /// Jitter, and the time that is shown.
    pub ids: Arc<Ids>,
    /// Counts.
    pub observer: Arc<dyn InboxObserver>,
    /// `None` if the last cleanup deleted all that it should.
    pub failure: watch::Sender<Option<CleanupProblem>>,
    /// Ends it between two steps.
    pub stop: CancellationToken,
}

impl Retention {
    /// Cleans up now and every `cleanup_interval`, until `stop` is cancelled.
    pub async fn run(self) {
        while !self.stop.is_cancelled() {
            let began = Instant::now();
            match self.clean().await {
                Ok(skipped) => {
                    let skipped = skipped.describe(self.table).inspect(|skipped| tracing::warn!("cleanup {skipped}"));
                    self.failure.send_replace(skipped.map(|detail| CleanupProblem { detail, has_stopped: false }));
                    self.observer.observe(&InboxEvent::Cleaned {
                        table: self.table,
                        took: began.elapsed(),
                        ended_at_us: self.ids.now_us(),
                    });
                }
                Err(fault) => {
                    self.failure.send_replace(Some(CleanupProblem { detail: fault.to_string(), has_stopped: true }));
                    tracing::warn!(%fault, table = ?self.table, "cleanup failed, retrying after cleanupInterval");
                }
            }
            self.rest(self.keep.cleanup_interval).await;
        }
    }

    async fn clean(&self) -> Result<Skipped, Fault> {
        let mut skipped = Skipped::default();
        let finished = match self.table {
            Scope::Outbox => State::Sent,
            Scope::Inbox => State::Processed,
        };
        for (state, rule) in [(finished, self.keep.rule), (State::Dead, self.keep.dead_rule)] {
            if let Some(rule) = rule {
                self.prune(state, rule, &mut skipped).await?;
            }
        }
        Ok(skipped)
    }

    /// Step after step until the store says that the pass is over.
    async fn prune(&self, state: State, rule: PruneRule, skipped: &mut Skipped) -> Result<(), Fault> {
        let (mut failures, mut backoff) = (0, FAILING_WAITS);
        let needs_rows = state == State::Dead && (self.holding.is_some() || self.table == Scope::Inbox);
        let mut pass = needs_rows.then(|| RowPass::new(self, state, rule));
        while !self.stop.is_cancelled() {
            let began = Instant::now();
            let step = match &mut pass {
                Some(pass) => pass.step(skipped).await,
                None => self.history.prune(self.table, state, rule, self.keep.batch_size).await,
            };
            match step {
                Ok(step) => {
                    (failures, backoff) = (0, FAILING_WAITS);
                    self.observer.observe(&InboxEvent::Deleted { table: self.table, rows: step.rows });
                    if !step.more {
                        return Ok(());
                    }
                    self.rest(began.elapsed().min(REST_MAX)).await;
                }
                Err(fault) => {
                    failures += 1;
                    if failures >= FAILURES_MAX {
                        return Err(fault);
                    }
                    // A step of the store that keeps failing may fail because of one row.
                    if pass.is_none() && (fault.class != Class::Transient || failures > FAILURES_MAX / 2) {
                        pass = Some(RowPass::new(self, state, rule));
                    }
                    // Often a deadlock victim, which is no news.
                    tracing::debug!(%fault, table = ?self.table, "cleanup step failed, retrying");
                    self.rest(self.ids.with_rng(|rng| backoff.pause_with(rng))).await;
                }
            }
        }
        Ok(())
    }

    async fn rest(&self, time: Duration) {
        tokio::select! {
            () = tokio::time::sleep(time) => {}
            () = self.stop.cancelled() => {}
        }
    }
}
