//! Whether the database server has connections for all workers that the Relay may get.

use queuebox_api::checked::Relay;
use queuebox_core::ports::{
    Scope, Store,
    schema::{Connections, Finding, Level},
};

use super::finding;

/// A rollout starts one spare pod for this many workers.
const WORKERS_PER_SPARE_POD: u32 = 4;

pub async fn examine(relay: &Relay, store: &dyn Store) -> Option<Finding> {
    let Connections { max, open, ours } = store.connections().await.ok()??;
    // The manifests in a pod don't have the number of workers, and the tables may not exist yet.
    let running = store.ownership(Scope::Outbox).await.map_or(0, |it| it.workers.iter().filter(|it| it.live).count());
    let planned = relay.autoscaling.as_ref().map_or(relay.replicas, |it| it.max_replicas).unsigned_abs();
    let workers = planned.max(u32::try_from(running).unwrap_or(u32::MAX)).max(1);
    let spare = workers.div_ceil(WORKERS_PER_SPARE_POD);
    let (each, others) = (i64::from(relay.database.pool_size) + 1, open - ours);
    let needed = (i64::from(workers) + i64::from(spare)) * each;
    let detail = format!(
        "{workers} worker(s) and {spare} more in a rollout take up to {needed} of {max}, and other programs use {others} now"
    );
    Some(if needed + others > max {
        let fix = "raise max_connections, or lower database.poolSize or the number of workers";
        finding("connections", Level::Warning, &detail, Some(fix))
    } else {
        finding("connections", Level::Ok, &detail, None)
    })
}
