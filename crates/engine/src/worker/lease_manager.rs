//! Keeps a worker's registration alive and its lanes fair: registers, renews, surveys, takes, gives, leaves.
//!
//! Invariants
//! - The lease is renewed every third of its length, counted from before the renewal was sent, whatever else the database is asked;
//!   when the local clock says that it has ended, everything stops, whatever the database may still think (contract 5.1.1).
//! - A lane is given away only after the dispatcher (outbox) or the forward (inbox) reported that nothing of it is in flight.
//! - An ended registration never comes back: the worker registers again, under a new name and token.
//!
//! ```text
//!   unregistered ──register──► live ──renew, survey, take, give──► live
//!        ▲                      │  fenced, or the local end of the lease
//!        └──────────────────────┘                              live ──stop──► retired
//! ```
//!
//! This file has the life of a registration. Its parts are `renewal`, `lanes`, `former`, `settings` and `status`.

mod former;
mod lanes;
mod renewal;
mod settings;
mod status;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use queuebox_core::{
    Fault, FaultCode, Lane, LaneSet, Uuid,
    ports::{Fence, Scope, Store, lanes::Registration, pauses::Pause},
    retry::Backoff,
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::Instant,
};

use super::health::HealthMonitor;
use crate::{
    config::RelayConfig,
    inbox::forward::InboxAssignment,
    lease::{LeaseState, LocalLease, SURVEY_AT_REST},
    metrics::Metrics,
    outbox::{
        Share,
        dispatcher::{Command, Report},
    },
};

/// Longest pause between two looks at who is there.
const SURVEY_MAX: Duration = Duration::from_millis(500);
/// From the end of a rest to the next look. The message that ended it has the connection first.
const SURVEY_AFTER_REST: Duration = Duration::from_millis(50);
/// The longest pause after the database failed. All workers register again within this time once it is back.
const PAUSE_MAX: Duration = Duration::from_secs(1);
const PAUSES: Backoff = Backoff::new(Duration::from_millis(100), PAUSE_MAX);

/// What a lease manager is built from.
pub(super) struct Parts {
    /// The Relay.
    pub config: Arc<RelayConfig>,
    /// The database.
    pub store: Arc<dyn Store>,
    /// Counts.
    pub metrics: Arc<Metrics>,
    /// To the dispatcher.
    pub commands: mpsc::UnboundedSender<Command>,
    /// From the dispatcher.
    pub reports: mpsc::UnboundedReceiver<Report>,
    /// To the dispatcher.
    pub lease: watch::Sender<Option<LocalLease>>,
    /// From the dispatcher.
    pub rests_alone: watch::Receiver<bool>,
    /// To the forward.
    pub holding: watch::Sender<Option<InboxAssignment>>,
    /// From the forward: lanes of the batch under way. Lanes of the inbox move only when they are not among them.
    pub inbox_in_use: watch::Receiver<LaneSet>,
    /// For status and readiness.
    pub state: watch::Sender<LeaseState>,
    /// Resolves to the deadline when the worker is to stop.
    pub stop: watch::Receiver<Option<Instant>>,
    /// Compares this worker with the others.
    pub health: HealthMonitor,
    /// Seed of names and jitter.
    pub seed: u64,
}

struct Live {
    fence: Fence,
    survey_at: Instant,
    outbox: LaneSet,
    inbox: LaneSet,
    /// Lanes on their way to another worker.
    leaving: BTreeMap<Lane, String>,
    /// Lanes that were to leave and could not, since they are in recovery: the next plan gives others, if there are any.
    in_recovery: LaneSet,
    /// Lanes that were taken, not given: what their last owner left `processing` is recovered before anything of them is read.
    unrecovered: LaneSet,
    /// Of these, lanes whose owner's lease had ended. Remembered from before the take, whose reply may be lost.
    inherited: LaneSet,
    /// Of the unrecovered, lanes with a row whose foreign lease has not ended.
    waiting: LaneSet,
}

/// See the module.
pub(super) struct LeaseManager {
    parts: Parts,
    rng: StdRng,
    /// What other workers see of the configuration.
    version: String,
    /// Name and token of a registration whose reply was lost: the next try uses them again, or others would give lanes to a worker
    /// that does not exist.
    unconfirmed: Option<Fence>,
    live: Option<Live>,
    former: Option<former::Former>,
    stood_by: Option<String>,
    pauses: Vec<Pause>,
    /// The shares of the limits that the dispatcher has.
    shares: Vec<Share>,
}

impl LeaseManager {
    /// Nothing happens before [`run`](Self::run).
    pub fn new(parts: Parts) -> Self {
        let rng = StdRng::seed_from_u64(parts.seed);
        let version = settings::version(&parts.config);
        let shares = parts.health.shares();
        Self {
            parts,
            rng,
            version,
            unconfirmed: None,
            live: None,
            former: None,
            stood_by: None,
            pauses: Vec::new(),
            shares,
        }
    }

    /// Runs until it was told to stop and has left.
    pub async fn run(mut self) {
        loop {
            self.register().await;
            let lease = self.keep_lease();
            tokio::select! {
                // Whatever the database is asked: when the lease ends before it answers, what runs under it ends.
                biased;
                why = lease => self.lost(&why),
                left = self.manage_lanes() => match left {
                    Ok(in_recovery) => return self.retire(in_recovery).await,
                    Err(fault) => self.lost(&fault.detail),
                },
            }
        }
    }

    /// Registers, however often it takes, unless the worker is to stop.
    async fn register(&mut self) {
        let mut pauses = PAUSES;
        while self.live.is_none() && self.stop_deadline().is_none() {
            if let Err(fault) = self.try_register().await {
                self.pause_after(fault, &mut pauses).await;
            }
        }
    }

    /// Looks after the lanes until the worker is to stop, then lets the dispatcher finish. Returns the lanes that their next owner must work
    /// in recovery, or why the registration is lost.
    async fn manage_lanes(&mut self) -> Result<LaneSet, Fault> {
        let mut pauses = PAUSES;
        loop {
            if let Some(deadline) = self.stop_deadline() {
                return Ok(self.finish(deadline).await);
            }
            match self.step().await {
                Ok(()) => pauses.reset(),
                Err(fault) if fault.is_fenced() => return Err(fault),
                Err(fault) => self.pause_after(fault, &mut pauses).await,
            }
        }
    }

    fn stop_deadline(&self) -> Option<Instant> {
        *self.parts.stop.borrow()
    }

    /// Waits a little longer after each failure, but not beyond the order to stop.
    async fn pause_after(&mut self, fault: Fault, pauses: &mut Backoff) {
        self.parts.state.send_modify(|state| state.failing = Some(fault));
        let _ = tokio::time::timeout(pauses.pause_without_jitter(), self.parts.stop.changed()).await;
    }

    fn lost(&mut self, why: &str) {
        if let Some(live) = self.live.take() {
            tracing::warn!(worker = live.fence.worker, "lease lost, registering again: {why}");
            let (answer, deliveries) = oneshot::channel();
            let _ = self.parts.commands.send(Command::LeaseLost(answer));
            self.former = Some(former::Former::new(live.fence, deliveries));
            self.parts.lease.send_replace(None);
            self.parts.holding.send_replace(None);
            self.parts.state.send_modify(|state| {
                state.fence = None;
                state.outbox_lanes = 0;
                state.owns_first_lane = false;
                state.lanes = (0, 0);
                state.lane_owners.clear();
                state.health.impaired.clear();
                state.claimed_elsewhere = 0;
            });
        }
    }

    async fn step(&mut self) -> Result<(), Fault> {
        let Some(live) = &self.live else { return Ok(()) };
        let survey_at = live.survey_at;
        // With a slow database a survey is always due, and must not keep drained lanes from moving.
        if Instant::now() >= survey_at && self.parts.reports.is_empty() {
            return self.refresh_ownership().await;
        }
        tokio::select! {
            // A random choice would give a simulated world different results for the same seed.
            biased;
            () = tokio::time::sleep_until(survey_at), if self.parts.reports.is_empty() => {}
            _ = self.parts.stop.changed() => {}
            Ok(()) = self.parts.rests_alone.changed() => {
                if let Some(live) = &mut self.live {
                    live.survey_at = survey_at.min(Instant::now() + SURVEY_AFTER_REST);
                }
            }
            Some(report) = self.parts.reports.recv() => match report {
                Report::Drained(lanes) => return self.hand_over(lanes).await,
                Report::InRecovery(lanes) => {
                    if let Some(live) = &mut self.live {
                        live.leaving.retain(|lane, _| !lanes.contains(*lane));
                        live.in_recovery = lanes;
                    }
                }
                Report::Fenced => return Err(Fault::fenced("the database rejected it")),
            },
        }
        Ok(())
    }

    async fn try_register(&mut self) -> Result<(), Fault> {
        // Reports about an older registration mean nothing for this one.
        while self.parts.reports.try_recv().is_ok() {}
        let fence = self.unconfirmed.take().unwrap_or_else(|| self.new_fence());
        let length = self.parts.config.outbox.lease;
        let sent_at = Instant::now();
        let registration = Registration {
            fence: fence.clone(),
            relay_uid: self.parts.config.relay_uid.clone(),
            config: self.version.clone(),
            lease_ms: millis(length),
            health: self.parts.health.text().to_owned(),
        };
        if let Err(fault) = self.parts.store.register(&registration).await {
            self.unconfirmed = Some(fence).filter(|_| !fault.is_fenced());
            return Err(fault);
        }
        let lease = LocalLease::new(sent_at, length);
        if Instant::now() >= lease.start_until {
            // The lease may just have begun in the database. Repeating the registration renews it for both sides.
            self.unconfirmed = Some(fence);
            return Err(Fault::transient(FaultCode::Timeout, "the database confirmed the registration too late"));
        }
        self.parts.lease.send_replace(Some(lease));
        let live = Live {
            fence: fence.clone(),
            survey_at: sent_at,
            outbox: LaneSet::EMPTY,
            inbox: LaneSet::EMPTY,
            leaving: BTreeMap::new(),
            in_recovery: LaneSet::EMPTY,
            unrecovered: LaneSet::EMPTY,
            inherited: LaneSet::EMPTY,
            waiting: LaneSet::EMPTY,
        };
        tracing::info!(worker = fence.worker, "worker registered");
        self.parts.state.send_modify(|state| state.fence = Some(fence.clone()));
        self.live = Some(live);
        self.show();
        self.answered();
        Ok(())
    }

    fn new_fence(&mut self) -> Fence {
        let suffix: u32 = self.rng.random();
        Fence {
            worker: format!("{}-{suffix:08x}", self.parts.config.worker_name),
            token: uuid::Builder::from_random_bytes(self.rng.random::<u128>().to_ne_bytes()).into_uuid(),
        }
    }

    async fn refresh_ownership(&mut self) -> Result<(), Fault> {
        let pause = SURVEY_MAX.min(self.parts.config.outbox.lease / 6).mul_f64(self.rng.random_range(0.75..1.0));
        let is_resting = *self.parts.rests_alone.borrow_and_update();
        let pause = if is_resting { SURVEY_AT_REST } else { pause };
        self.parts.state.send_if_modified(|state| std::mem::replace(&mut state.is_resting, is_resting) != is_resting);
        let Some(live) = &mut self.live else { return Ok(()) };
        live.survey_at = Instant::now() + pause;
        let fence = live.fence.clone();
        let store = self.parts.store.clone();
        let (mut outbox, inbox) = (store.survey(Scope::Outbox).await?, store.survey(Scope::Inbox).await?);
        if !outbox.workers.iter().any(|worker| worker.worker == fence.worker && worker.live) {
            return Err(Fault::fenced("the worker's row was deleted or its lease has expired"));
        }
        if let Some(former) = &self.former {
            former.retire_if_live(&*store, &mut outbox).await;
        }
        self.record_health(&fence, &outbox).await?;
        self.compare_configs(&outbox, &fence.worker);
        let _ = self.parts.commands.send(Command::Alone(outbox.workers.iter().filter(|it| it.live).count() == 1));
        self.read_pauses().await?;
        self.outbox_lanes(&outbox).await?;
        self.inbox_lanes(&inbox).await?;
        self.show();
        self.show_owners(&outbox);
        self.show_exceeded_limits(&outbox);
        self.answered();
        Ok(())
    }

    /// Lets the dispatcher end what is in flight. Returns the lanes that are in recovery for their next owner.
    async fn finish(&mut self, deadline: Instant) -> LaneSet {
        self.parts.holding.send_replace(None);
        let (done, finished) = oneshot::channel();
        let _ = self.parts.commands.send(Command::Stop { deadline, done });
        // A dispatcher that is gone cannot say what was in flight.
        let in_recovery = finished.await.unwrap_or(LaneSet::first(self.parts.store.lane_count()));
        let at_rest = self.parts.inbox_in_use.wait_for(|in_use| in_use.is_empty());
        let _ = tokio::time::timeout_at(deadline, at_rest).await;
        in_recovery
    }

    /// Gives everything back.
    async fn retire(self, in_recovery: LaneSet) {
        if let Some(live) = &self.live {
            let retiring = self.parts.store.retire(&live.fence, in_recovery);
            match tokio::time::timeout(Duration::from_secs(5), retiring).await {
                Ok(Ok(())) => tracing::info!(worker = live.fence.worker, "worker unregistered"),
                Ok(Err(fault)) => {
                    tracing::warn!(
                        "cannot unregister; other workers take over when the lease expires: {}",
                        fault.detail
                    )
                }
                Err(_) => tracing::warn!(
                    "cannot unregister, no response from the database; other workers take over when the lease expires"
                ),
            }
        }
        self.parts.lease.send_replace(None);
    }
}

/// What the forward may work on: no pass begins in the last third of an unrenewed lease.
fn holding(live: &Live, lease: Option<LocalLease>) -> Option<InboxAssignment> {
    lease.map(|lease| InboxAssignment { fence: live.fence.clone(), lanes: live.inbox, lease_until: lease.start_until })
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A random seed for production; tests give their own.
pub fn fresh_seed() -> u64 {
    u64::from_ne_bytes(Uuid::new_v4().as_bytes()[..8].try_into().unwrap_or([0; 8]))
}
