//! What is left of a registration whose lease has ended while the worker lived, as in a fail-over of the database.
//!
//! The worker writes what it had delivered before it reads its lanes again. It must not write that for a lane that has had
//! another owner, which may have sent the first of these messages again and has yet to send the others.

use std::time::Duration;

use queuebox_core::{
    Lane, LaneSet,
    ports::{
        Fence, Store,
        lanes::{LaneOwnership, Take},
        outbox::Settle,
    },
};
use tokio::sync::oneshot;

/// Rows of one statement.
const SETTLES_MAX: usize = 1_000;
const RETIRE_MAX: Duration = Duration::from_secs(1);

pub struct Former {
    fence: Fence,
    deliveries: Option<oneshot::Receiver<Vec<(Lane, Settle)>>>,
}

impl Former {
    pub fn new(fence: Fence, deliveries: oneshot::Receiver<Vec<(Lane, Settle)>>) -> Self {
        Self { fence, deliveries: Some(deliveries) }
    }

    /// Ends the registration if a late renewal has kept it alive in the database. Its lanes would wait for a whole lease.
    /// They keep its name, so their next owner recovers them.
    pub async fn retire_if_live(&self, store: &dyn Store, ownership: &mut LaneOwnership) {
        let Some(row) = ownership.workers.iter_mut().find(|row| row.live && row.worker == self.fence.worker) else {
            return;
        };
        let retired =
            tokio::time::timeout(RETIRE_MAX, store.retire(&self.fence, LaneSet::first(store.lane_count()))).await;
        row.live = !matches!(retired, Ok(Ok(())));
    }

    /// Writes the deliveries of the lanes that were `taken` from this registration. If that fails, they are sent again.
    pub async fn write_deliveries(&mut self, store: &dyn Store, fence: &Fence, wanted: &[Take], taken: LaneSet) {
        let own = wanted.iter().filter(|take| take.owner.as_ref() == Some(&self.fence.worker));
        let lanes = taken.intersect(own.map(|take| take.lane).collect());
        let Some(deliveries) = self.deliveries.take_if(|_| !lanes.is_empty()) else { return };
        let deliveries = deliveries.await.unwrap_or_default().into_iter().filter(|(lane, _)| lanes.contains(*lane));
        let mut settles: Vec<Settle> = deliveries.map(|(_, settle)| settle).collect();
        settles.sort_by_key(|settle| settle.position);
        for some in settles.chunks(SETTLES_MAX) {
            if let Err(fault) = store.poll(fence, some, None).await {
                tracing::warn!("cannot record the deliveries of the lost lease, sending them again: {fault}");
                return;
            }
            tracing::info!(messages = some.len(), "recorded deliveries of the lost lease");
        }
    }
}
