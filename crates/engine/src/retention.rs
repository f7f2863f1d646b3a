//! Decides when a table is cleaned up, and by which worker (contract 11). The store does the deleting.
//!
//! Invariants:
//! - Only the owner of the first lane of the outbox cleans up. All workers show the outcome.
//! - A restart begins no pass that is not due.
//! - No row ages from a time before the takeover of its table.
//! - Between two steps, the database gets as much rest as the last one took.

mod last_pass;

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;
use queuebox_core::{
    Fault,
    message::State,
    ports::{
        Inbox, MessageHistory, Record, Scope, Store,
        cleanup::{Cleanup, CleanupTarget, HoldsKey, Routed, Step},
        outbox::PruneRule,
    },
    redact::redact,
    retry::Backoff,
    routing::Router,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use self::last_pass::{LastPass, rules_of};
use crate::{
    config::RelayConfig,
    ids::Ids,
    inbox::observer::{InboxEvent, InboxObserver},
    lease::LeaseState,
};

/// What is kept of one table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableRetention {
    /// The name of the table in the database.
    pub table_name: String,
    /// What goes of the finished rows that are not dead; `None` = nothing.
    pub rule: Option<PruneRule>,
    /// What goes of the dead ones; `None` = nothing.
    pub dead_rule: Option<PruneRule>,
    /// Time between two clean-ups.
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

/// How often a worker reads the record while another one should be cleaning up.
const WATCH_EVERY: Duration = Duration::from_secs(10);

/// Skipped rows whose ids users are told.
const NAMED: usize = 3;

/// The cleanup of one table. Run it with [`Retention::run`].
pub struct Retention {
    /// Which table.
    pub table: Scope,
    /// What is kept.
    pub keep: TableRetention,
    /// The finished rows.
    pub history: Arc<dyn MessageHistory>,
    /// Keeps the record of the last pass.
    pub records: Arc<dyn Inbox>,
    /// Says which lanes this worker owns.
    pub lease: watch::Receiver<LeaseState>,
    /// The clock of the database.
    pub clock: Clock,
    /// The Relay, if dead letters of this table can hold their keys.
    pub holding: Option<Arc<RelayConfig>>,
    /// Jitter.
    pub ids: Arc<Ids>,
    /// Counts.
    pub observer: Arc<dyn InboxObserver>,
    /// `None` if the last cleanup deleted all that it should.
    pub failure: watch::Sender<Option<CleanupProblem>>,
}

/// The rule and the cleanup of each state that has a rule.
type Cleanups<'a> = Vec<(PruneRule, Box<dyn Cleanup + 'a>)>;

/// Why a pass ended early.
enum Interrupted {
    /// Another worker is in charge now.
    Replaced,
    Failed(Fault),
}

fn holds_key(relay: Arc<RelayConfig>) -> HoldsKey {
    Box::new(move |row: &Routed| !relay.holding(&row.topic, row.destination.as_deref(), row.is_child).is_empty())
}

impl Retention {
    /// Runs until it is dropped, which is safe at any moment.
    pub async fn run(self) {
        let mut cleanups = self.cleanups();
        loop {
            let pause = self.clean_if_due(&mut cleanups).await.unwrap_or_else(|fault| {
                tracing::warn!(%fault, table = self.keep.table_name, "cannot read when the next cleanup is due");
                WATCH_EVERY.min(self.keep.cleanup_interval)
            });
            sleep(pause).await;
        }
    }

    fn cleanups(&self) -> Cleanups<'_> {
        let finished = if self.table == Scope::Outbox { State::Sent } else { State::Processed };
        let cleanup = |(state, rule): (State, Option<PruneRule>)| {
            let holds_key = self.holding.clone().filter(|_| state == State::Dead).map(holds_key);
            let rule = rule?;
            let target = CleanupTarget { table: self.table, state, rule, batch_size: self.keep.batch_size, holds_key };
            Some((rule, self.history.cleanup(target)))
        };
        [(finished, self.keep.rule), (State::Dead, self.keep.dead_rule)].into_iter().filter_map(cleanup).collect()
    }

    /// Returns the time after which to call it again.
    async fn clean_if_due(&self, cleanups: &mut Cleanups<'_>) -> Result<Duration, Fault> {
        let record = Record::Cleanup { table: &self.keep.table_name };
        let mut last = self.records.record(record).await?.as_deref().and_then(LastPass::parse).unwrap_or_default();
        self.show(&last, None);
        let due_in = last.due_in(&self.keep, (self.clock)().await?);
        if !due_in.is_zero() {
            return Ok(due_in);
        }
        if !self.lease.borrow().owns_first_lane {
            let mut lease = self.lease.clone();
            let has_ended = matches!(timeout(WATCH_EVERY, lease.wait_for(|it| it.owns_first_lane)).await, Ok(Err(_)));
            return Ok(if has_ended { WATCH_EVERY } else { Duration::ZERO });
        }
        let since_takeover = self.time_since_takeover().await?;
        let began = Instant::now();
        let took = match self.pass(cleanups, since_takeover).await {
            Ok(problem) => {
                last = LastPass { ended_at_us: (self.clock)().await?, rules: rules_of(&self.keep), problem };
                Some(began.elapsed())
            }
            Err(Interrupted::Replaced) => return Ok(Duration::ZERO),
            Err(Interrupted::Failed(fault)) => {
                tracing::warn!(%fault, table = self.keep.table_name, "cleanup failed, retrying after cleanupInterval");
                last.problem = Some(CleanupProblem { detail: redact(&fault.to_string()), has_stopped: true });
                None
            }
        };
        if let Err(fault) = self.records.save_record(record, &last.content()).await {
            tracing::warn!(%fault, table = self.keep.table_name, "cannot record the cleanup for other workers");
        }
        self.show(&last, took);
        Ok(self.keep.cleanup_interval)
    }

    /// `None` if no takeover of the table is recorded.
    async fn time_since_takeover(&self) -> Result<Option<Duration>, Fault> {
        let record = self.records.record(Record::Takeover { table: &self.keep.table_name }).await?;
        let Some(at_us) = record.and_then(|content| content.parse::<i64>().ok()) else { return Ok(None) };
        let elapsed_us = (self.clock)().await?.saturating_sub(at_us);
        Ok(Some(Duration::from_micros(elapsed_us.try_into().unwrap_or(0))))
    }

    fn show(&self, last: &LastPass, took: Option<Duration>) {
        self.failure.send_replace(last.problem.clone());
        self.observer.observe(&InboxEvent::Cleaned { table: self.table, took, ended_at_us: last.ended_at_us });
    }

    /// Returns what it had to skip.
    async fn pass(
        &self,
        cleanups: &mut Cleanups<'_>,
        since_takeover: Option<Duration>,
    ) -> Result<Option<CleanupProblem>, Interrupted> {
        let table = self.table.as_str();
        let mut skipped = 0;
        let mut named = Vec::new();
        for (rule, cleanup) in cleanups {
            if let PruneRule::OlderThan(age_ms) = *rule
                && since_takeover.is_some_and(|elapsed| elapsed < Duration::from_millis(age_ms))
            {
                continue;
            }
            cleanup.abandon_pass();
            loop {
                let step = self.step(cleanup.as_mut()).await?;
                self.observer.observe(&InboxEvent::Deleted { table: self.table, rows: step.deleted });
                skipped += step.skipped.len();
                let first = step.skipped.iter().take(NAMED - named.len());
                named.extend(first.map(|row| format!("{} ({})", row.id, redact(&row.reason))));
                if step.is_last {
                    break;
                }
            }
        }
        if skipped == 0 {
            return Ok(None);
        }
        let such_as = if skipped > NAMED { ", such as" } else { ":" };
        let detail = format!("cannot delete {skipped} message(s) of the {table}{such_as} {}", named.join(", "));
        tracing::warn!("cleanup {detail}");
        Ok(Some(CleanupProblem { detail, has_stopped: false }))
    }

    /// Takes one step, and repeats it while the database fails.
    async fn step(&self, cleanup: &mut dyn Cleanup) -> Result<Step, Interrupted> {
        let mut backoff = FAILING_WAITS;
        let mut failures = 0;
        while self.lease.borrow().owns_first_lane {
            let began = Instant::now();
            match cleanup.step().await {
                Ok(step) => {
                    sleep(began.elapsed().min(REST_MAX)).await;
                    return Ok(step);
                }
                Err(fault) if failures + 1 >= FAILURES_MAX => return Err(Interrupted::Failed(fault)),
                Err(fault) => tracing::debug!(%fault, table = self.keep.table_name, "cleanup step failed, retrying"),
            }
            failures += 1;
            sleep(self.ids.with_rng(|rng| backoff.pause_with(rng))).await;
        }
        Err(Interrupted::Replaced)
    }
}
