//! Lets one worker at a time read a broker source.
//!
//! The lease of a source is a lane in a scope of its own, so it ends with the registration of its worker. It is not one of the
//! inbox's lanes: those move whenever a worker joins, also to one whose manifests lack the source.
//!
//! ```text
//!   wait ── the lane is free, or its owner's lease has ended ──► read
//!     ▲                                                           │ the lease is lost, or this worker
//!     └───────────────────────────────────────────────────────────┘ cannot reach the broker
//! ```

use std::{convert::Infallible, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use queuebox_core::{
    Fault, LaneSet,
    ports::{
        Fence, Intake, Source, Store,
        lanes::Take,
        source::{BrokerBacklog, SourceHealth},
    },
    redact::redact,
};
use sha2::{Digest as _, Sha256};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use crate::lease::{LANE_READ_AT_REST, LeaseState};

/// How often a waiting worker asks for the lease.
const ASK_EVERY: Duration = Duration::from_millis(400);
/// How often a worker checks a broker that it could not reach.
const EXAMINE_EVERY: Duration = Duration::from_secs(5);
/// How long a worker that has given up the lease leaves it to the others.
const STAND_BACK: Duration = Duration::from_secs(2);

pub(super) struct LeasedSource {
    name: String,
    scope: String,
    source: Arc<dyn Source>,
    store: Arc<dyn Store>,
    lease: watch::Receiver<LeaseState>,
    /// The health while this worker does not read: whether it could.
    waiting: Mutex<Option<SourceHealth>>,
}

impl LeasedSource {
    pub fn new(
        relay_uid: &str,
        name: &str,
        source: Arc<dyn Source>,
        store: Arc<dyn Store>,
        lease: watch::Receiver<LeaseState>,
    ) -> Self {
        // Two Relays on the same tables may have sources of one name on different brokers. The column takes 255 characters.
        let hash = Sha256::digest(format!("{relay_uid}/{name}"));
        let hash = hex::encode(&hash[..8]);
        let (scope, waiting) = (format!("reader {name:.200} {hash}"), Mutex::new(Some(source.health())));
        Self { name: name.to_owned(), scope, source, store, lease, waiting }
    }

    async fn take_lease(&self, after: Duration) -> Fence {
        sleep(after).await;
        let mut lease = self.lease.clone();
        loop {
            let fence = lease.wait_for(|state| state.fence.is_some()).await.ok().and_then(|state| state.fence.clone());
            if let Some(fence) = fence {
                match self.try_take(&fence).await {
                    Ok(true) => return fence,
                    Ok(false) => {}
                    // The lease manager runs the same statements, and reports why they fail.
                    Err(fault) => tracing::debug!(source = self.name, "cannot take the lease of the source: {fault}"),
                }
            }
            sleep(ASK_EVERY).await;
            // The reader wakes resting workers when it gives the lease back.
            let _ = timeout(LANE_READ_AT_REST, lease.wait_for(|state| !state.is_resting)).await;
        }
    }

    async fn try_take(&self, fence: &Fence) -> Result<bool, Fault> {
        let ownership = self.store.ownership_named(&self.scope).await?;
        let (owner, term) = ownership.lanes.first().map_or((None, 0), |row| (row.worker.clone(), row.term));
        if let Some(live) = ownership.workers.iter().find(|row| row.live && Some(&row.worker) == owner.as_ref()) {
            // The response to an earlier try may have been lost.
            return Ok(live.worker == fence.worker);
        }
        Ok(!self.store.take_named(fence, &self.scope, &[Take { lane: 0, owner, term }]).await?.is_empty())
    }

    /// Tries until the registration ends, which frees the lease too. That of a stopping worker lasts as long as its deliveries.
    async fn release(&self) {
        let mut lease = self.lease.clone();
        let Some(fence) = lease.borrow().fence.clone() else { return };
        let giving = async {
            while self.store.give_named(&fence, &self.scope, LaneSet::first(1), None).await.is_err() {
                sleep(ASK_EVERY).await;
            }
        };
        tokio::select! {
            biased;
            () = giving => {}
            () = lease.wait_for(|state| state.fence.as_ref() != Some(&fence)).map(drop) => {}
        }
    }

    /// A wrong address or password must show before this worker is the only one.
    async fn examine_while_waiting(&self) -> Infallible {
        // A worker that gets the lease at once needs no second connection.
        sleep(ASK_EVERY).await;
        while let Err(fault) = self.source.examine().await {
            *self.waiting.lock() = Some(SourceHealth::Down(redact(&fault.detail)));
            sleep(EXAMINE_EVERY).await;
        }
        *self.waiting.lock() = Some(SourceHealth::Up);
        tracing::info!(source = self.name, "waiting for the lease of the source");
        std::future::pending().await
    }

    /// Resolves when this worker is to stop reading.
    fn end_of_turn(&self, fence: Fence) -> impl Future<Output = ()> + Send + use<> {
        let (source, mut lease, state) = (self.source.clone(), self.lease.clone(), self.lease.clone());
        let cut_off = async move {
            loop {
                sleep(EXAMINE_EVERY).await;
                let has_others = state.borrow().workers > 1;
                if has_others && source.health() != SourceHealth::Up && source.examine().await.is_err() {
                    return;
                }
            }
        };
        async move {
            tokio::select! {
                biased;
                () = lease.wait_for(|state| state.fence.as_ref() != Some(&fence)).map(drop) => {}
                () = cut_off => {}
            }
        }
    }
}

#[async_trait]
impl Source for LeasedSource {
    fn kind(&self) -> &'static str {
        self.source.kind()
    }

    async fn run(&self, intake: Arc<dyn Intake>, stop: BoxFuture<'static, ()>) {
        let (stop, mut pause) = (stop.shared(), Duration::ZERO);
        loop {
            let fence = tokio::select! {
                biased;
                // A take that this interrupts may have had its effect.
                () = stop.clone() => return self.release().await,
                fence = self.take_lease(pause) => fence,
                never = self.examine_while_waiting() => match never {},
            };
            tracing::info!(source = self.name, "took the lease of the source");
            *self.waiting.lock() = None;
            let end = futures::future::select(stop.clone(), self.end_of_turn(fence).boxed());
            self.source.run(intake.clone(), end.map(drop).boxed()).await;
            *self.waiting.lock() = Some(self.source.health());
            self.release().await;
            pause = STAND_BACK;
        }
    }

    fn health(&self) -> SourceHealth {
        self.waiting.lock().clone().unwrap_or_else(|| self.source.health())
    }

    async fn examine(&self) -> Result<Option<String>, Fault> {
        self.source.examine().await
    }

    async fn backlog(&self) -> Option<BrokerBacklog> {
        let is_reading = self.waiting.lock().is_none();
        if is_reading { self.source.backlog().await } else { None }
    }

    async fn lag(&self) -> Option<u64> {
        let is_reading = self.waiting.lock().is_none();
        if is_reading { self.source.lag().await } else { None }
    }

    fn warning(&self) -> Option<String> {
        self.source.warning()
    }
}
