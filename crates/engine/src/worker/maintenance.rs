//! Background work: recovers rows whose lease has ended, and counts the backlog for the gauges.
//! None of it is needed for another worker's progress.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use queuebox_core::{
    Fault, LaneSet, Uuid,
    message::Consumption,
    ports::{Scope, Store, inbox::SourceBacklog, outbox::OutboxBacklog, pull::PullBacklog},
    routing::Router,
};
use tokio::{
    sync::{Notify, mpsc, watch},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use super::{
    count_schedule::{COUNT_BOUND, CountSchedule},
    surveyed::{Surveyed, held::HeldKeys},
};
use crate::{config::RelayConfig, lease::LeaseState, metrics::Metrics, outbox::dispatcher::Command};

/// Shortest pause between two searches for rows to recover while the only worker rests.
const RECOVER_AT_REST: Duration = Duration::from_secs(15);

/// The backlog as last counted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Backlog {
    /// Of the outbox. Held messages are pending, but not due.
    pub outbox: OutboxBacklog,
    /// Its messages that wait for a dead letter.
    pub held: HeldKeys,
    /// Its expired messages that hold a key, whether or not a message waits for them.
    pub expired: Option<ExpiredHolders>,
    /// Of the inbox, by source and consumption.
    pub inbox: Vec<SourceBacklog>,
    /// Of the handlers, by pull Source.
    pub pull: BTreeMap<String, PullBacklog>,
    /// When the outbox was counted, once both were; `None` = not yet.
    pub counted_at: Option<Instant>,
    /// How much later than usual the outbox is counted next, because counting is expensive.
    pub postponed: Duration,
    /// The dead letters of the outbox and of the inbox that alerts count, if that is known.
    pub failed: (Option<i64>, Option<i64>),
}

/// Expired messages that hold their keys. Later messages expire behind them, so often none is left that waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExpiredHolders {
    /// Their number.
    pub messages: u64,
    /// The id of one of them.
    pub example: Uuid,
}

impl Backlog {
    /// The pending rows of the outbox, if they were counted.
    pub fn pending_rows(&self) -> Option<u64> {
        self.counted_at.map(|_| self.outbox.pending)
    }

    /// Completes a count with what the survey has found.
    pub(super) fn with_held(mut self, held: &HeldKeys) -> Self {
        let pending = self.outbox.pending;
        self.held = if pending > 0 { held.clone() } else { HeldKeys::default() };
        self.held.messages = held.messages.min(pending);
        if held.messages + held.for_failing_endpoints > 0 {
            self.outbox.oldest_due_age_us = self.outbox.oldest_due_age_us.min(held.others_due_age_us);
        }
        self
    }

    /// Whether there may be a dead letter that alerts count.
    pub fn has_failures(&self) -> bool {
        (self.outbox.dead > 0 && self.failed.0 != Some(0))
            || (self.inbox.iter().any(|it| it.dead > 0) && self.failed.1 != Some(0))
    }
}

pub(super) struct Maintenance {
    pub relay: Arc<RelayConfig>,
    pub inbox_gauge_interval: Duration,
    /// The Sources of the Relay, by name.
    pub sources: Vec<(String, Consumption)>,
    pub store: Arc<dyn Store>,
    pub metrics: Arc<Metrics>,
    pub lease: watch::Receiver<LeaseState>,
    pub commands: mpsc::UnboundedSender<Command>,
    pub backlog: watch::Sender<Backlog>,
    pub surveyed: watch::Receiver<Surveyed>,
    /// Somebody wants to know the backlog as it is now.
    pub count_now: Arc<Notify>,
    pub stop: CancellationToken,
}

impl Maintenance {
    /// Runs until stopped.
    pub async fn run(self) {
        let recover_every = (self.relay.outbox.lease / 3).max(Duration::from_millis(200));
        let started = Instant::now();
        let mut counted = (false, false);
        let [mut outbox, mut inbox] =
            [self.relay.outbox.gauge_interval, self.inbox_gauge_interval].map(CountSchedule::new);
        let (mut recover_at, mut recovered_at) = (started, started);
        while !self.stop.is_cancelled() {
            let now = Instant::now();
            self.metrics.uptime.set(now.duration_since(started).as_secs_f64());
            if now >= recover_at {
                recover_at = now + recover_every;
                if !self.lease.borrow().is_resting || now >= recovered_at + RECOVER_AT_REST {
                    recovered_at = now;
                    self.recover().await;
                }
            }
            if now >= outbox.next.min(inbox.next) {
                self.count(&mut outbox, &mut inbox, &mut counted).await;
            }
            self.show_outbox();
            let next = recover_at.min(outbox.next).min(inbox.next);
            tokio::select! {
                biased;
                () = tokio::time::sleep_until(next.min(now + Duration::from_secs(1))) => {}
                () = self.count_now.notified() => (outbox.next, inbox.next) = (now, now),
                () = self.stop.cancelled() => {}
            }
        }
    }

    /// Rows found `processing` with an ended lease: the only evidence of a crash (contract 3.3).
    async fn recover(&self) {
        let (fence, lanes) = {
            let state = self.lease.borrow();
            let Some(fence) = state.fence.clone() else { return };
            (fence, LaneSet::from_bits(state.outbox_lanes))
        };
        if lanes.is_empty() {
            return;
        }
        let max_crashes = self.lease.borrow().health.max_crashes(&self.relay);
        match self.store.recover(&fence, lanes, max_crashes).await {
            Ok(recovered) => {
                self.metrics.recovered(&recovered);
                if !recovered.dead.is_empty() {
                    let _ = self.commands.send(Command::DeadLetters(recovered.dead));
                }
                if recovered.pending > 0 {
                    let _ = self.commands.send(Command::Recovered);
                }
            }
            Err(fault) if fault.is_fenced() => {}
            Err(fault) => tracing::debug!("cannot search for messages to recover: {}", fault.detail),
        }
    }

    /// Counts the tables whose turn it is. What could not be counted stays as it was.
    async fn count(
        &self,
        outbox_schedule: &mut CountSchedule,
        inbox_schedule: &mut CountSchedule,
        counted: &mut (bool, bool),
    ) {
        let (began, mut outbox, mut inbox, mut postponed) = (Instant::now(), None, None, Duration::ZERO);
        let mut failed_rows = (None, None);
        // One after the other, so that an idle worker needs one connection.
        if began >= outbox_schedule.next {
            outbox = self.store.outbox_backlog(COUNT_BOUND).await.ok();
            if let Some(backlog) = outbox
                && let Ok(failed) = self.count_failed(Scope::Outbox, backlog.dead).await
            {
                let failed = failed.values().sum::<i64>() + self.count_expired(backlog.dead).await.cast_signed();
                self.metrics.outbox_dead.with_label_values::<&str>(&[]).set(failed);
                failed_rows.0 = Some(failed);
            }
            postponed = outbox_schedule.counted(began, outbox.map(|it| it.pending + it.dead));
        }
        let now = Instant::now();
        if now >= inbox_schedule.next {
            inbox = self.count_inbox().await.ok();
            if let Some((all, _)) = &inbox
                && let Ok(failed) = self.count_failed(Scope::Inbox, all.iter().map(|it| it.dead).sum()).await
            {
                self.show_inbox(all, &failed);
                failed_rows.1 = Some(failed.values().sum());
            }
            inbox_schedule.counted(now, inbox.as_ref().map(|(all, _)| all.iter().map(|it| it.pending + it.dead).sum()));
        }
        let (size, idle, waiting) = self.store.pool();
        self.metrics.pool_size.set(size.into());
        self.metrics.pool_idle.set(idle.into());
        self.metrics.pool_waiting.set(waiting.into());
        let is_anew = outbox.is_some();
        if let Some(outbox) = outbox {
            counted.0 = true;
            self.backlog.send_modify(|backlog| (backlog.outbox, backlog.failed.0) = (outbox, failed_rows.0));
            self.show_outbox();
        }
        if let Some((inbox, pull)) = inbox {
            self.show_pull(&pull);
            counted.1 = true;
            self.backlog
                .send_modify(|backlog| (backlog.inbox, backlog.pull, backlog.failed.1) = (inbox, pull, failed_rows.1));
        }
        self.backlog.send_modify(|backlog| {
            if counted.0 && counted.1 && (is_anew || backlog.counted_at.is_none()) {
                (backlog.counted_at, backlog.postponed) = (Some(began), postponed);
            }
        });
    }

    /// Name and consumption of the configured Sources, and of those that no manifest has any more but that have rows.
    fn sources_with<'a>(&'a self, backlog: &'a [SourceBacklog]) -> BTreeSet<(&'a str, &'static str)> {
        let configured = self.sources.iter().map(|(name, consumption)| (name.as_str(), consumption.as_str()));
        configured.chain(backlog.iter().map(|it| (it.source.as_str(), it.consumption.as_str()))).collect()
    }

    /// How many of the `dead` rows have failed, by source. Alerts read this number, so it leaves out what users asked for.
    async fn count_failed(&self, table: Scope, dead: u64) -> Result<BTreeMap<String, i64>, Fault> {
        let failed = if dead > 0 { self.store.count_failed(table, dead.max(COUNT_BOUND)).await? } else { Vec::new() };
        Ok(failed.into_iter().map(|(source, rows)| (source, rows.cast_signed())).collect())
    }

    /// Counts the expired messages that hold a key. The last count stays while the database fails.
    async fn count_expired(&self, dead: u64) -> u64 {
        let may_hold = dead > 0 && self.relay.holds_keys();
        if let Ok(mut groups) = if may_hold { self.store.count_expired(COUNT_BOUND).await } else { Ok(Vec::new()) } {
            groups.retain(|it| !self.relay.holding(&it.topic, it.destination.as_deref(), it.is_child).is_empty());
            let messages = groups.iter().map(|it| it.rows).sum();
            let expired = groups.iter().map(|it| it.example).min().map(|example| ExpiredHolders { messages, example });
            self.backlog.send_modify(|backlog| backlog.expired = expired);
        }
        self.backlog.borrow().expired.map_or(0, |it| it.messages)
    }

    async fn count_inbox(&self) -> Result<(Vec<SourceBacklog>, BTreeMap<String, PullBacklog>), Fault> {
        let inbox = self.store.inbox_backlog(COUNT_BOUND).await?;
        let pulled = self.sources_with(&inbox).into_iter().filter(|(_, it)| *it == Consumption::Pull.as_str());
        let sources: Vec<String> = pulled.map(|(name, _)| name.to_owned()).collect();
        let mut pull = BTreeMap::new();
        for source in sources {
            let backlog = self.store.pull_backlog(&source, COUNT_BOUND).await?;
            pull.insert(source, backlog);
        }
        Ok((inbox, pull))
    }

    fn show_pull(&self, pull: &BTreeMap<String, PullBacklog>) {
        // Autoscalers read these series, so they must not be missing for a moment at each count.
        if pull.is_empty() || !self.backlog.borrow().pull.keys().eq(pull.keys()) {
            self.metrics.pull_messages.reset();
            self.metrics.pull_oldest.reset();
        }
        for (source, backlog) in pull {
            for (state, messages) in backlog.states() {
                let labels = [source.as_str(), state];
                self.metrics
                    .pull_messages
                    .with_label_values(&labels)
                    .set(i64::try_from(messages.count).unwrap_or(i64::MAX));
                self.metrics.pull_oldest.with_label_values(&labels).set(seconds(messages.oldest_age_us));
            }
        }
    }

    fn show_outbox(&self) {
        let held = self.surveyed.borrow().held.clone();
        let Backlog { outbox: backlog, held, .. } = self.backlog.borrow().clone().with_held(&held);
        self.metrics.outbox_held.set(held.messages.cast_signed());
        self.metrics.for_failing_endpoints.set(held.for_failing_endpoints.cast_signed());
        self.metrics.outbox_pending.set(i64::try_from(backlog.pending).unwrap_or(i64::MAX));
        self.metrics.oldest_pending.set(seconds(backlog.oldest_pending_age_us));
        self.metrics.oldest_due.set(seconds(backlog.oldest_due_age_us));
    }

    fn show_inbox(&self, backlog: &[SourceBacklog], failed: &BTreeMap<String, i64>) {
        let (metrics, sources) = (&self.metrics, self.sources_with(backlog));
        // The series of a removed Source go away with its last row.
        if !self.sources_with(&self.backlog.borrow().inbox).is_subset(&sources) {
            metrics.source_pending.reset();
            metrics.source_oldest.reset();
            metrics.source_dead.reset();
        }
        let signed = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
        for (name, consumption) in sources {
            let own = || backlog.iter().filter(|it| it.source == name);
            let pending = own().filter(|it| it.consumption.as_str() == consumption).map(|it| it.pending).sum();
            let oldest_us = own().map(|it| it.oldest_pending_age_us).max().unwrap_or(0);
            metrics.source_pending.with_label_values(&[name, consumption]).set(signed(pending));
            metrics.source_oldest.with_label_values(&[name]).set(seconds(oldest_us));
            metrics.source_dead.with_label_values(&[name]).set(failed.get(name).copied().unwrap_or_default());
        }
        metrics.inbox_oldest.set(seconds(backlog.iter().map(|it| it.oldest_pending_age_us).max().unwrap_or(0)));
    }
}

#[allow(clippy::cast_precision_loss)]
fn seconds(us: i64) -> f64 {
    us as f64 / 1e6
}
