//! A new worker becomes ready only when it can do what the running workers do. Kubernetes keeps those until then.
//!
//! The [engine](queuebox_engine::worker::protocols) makes that comparison through the database. Workers call each other
//! only where the database cannot tell: if they use other [`tables`].

pub(super) mod checks;
pub(super) mod following;
pub(super) mod moving;
pub(super) mod others;
pub(super) mod tables;

use anyhow::anyhow;
use queuebox_admin::StartupRouter;
use queuebox_engine::{
    config::RelayConfig,
    lease::RolloutState,
    worker::{Worker, protocols::Verdicts},
};

use super::{Prepared, STOPPED_EARLY, address::AddressWatch};
use crate::signals::Signals;

const COMPARING: &str = "it compares itself with the running workers";

/// Starts the engine, and returns it when this worker may be ready. `left_workers` are the records of those whose
/// tables it leaves.
pub(super) async fn prove(
    prepared: &Prepared,
    left_workers: Option<Vec<String>>,
    startup: &StartupRouter,
    signals: &mut Signals,
) -> anyhow::Result<Worker> {
    let address = AddressWatch::new(prepared);
    let mut stop = std::pin::pin!(async {
        tokio::select! {
            () = signals.next() => anyhow!(STOPPED_EARLY),
            change = address.changed() => anyhow::Error::new(change),
        }
    });
    let worker = prepared.start_worker(true, left_workers.unwrap_or_default());
    let admitted = worker.admitted(|lease| match (&lease.health.rollout, &lease.failing) {
        (RolloutState::Blocked(why), _) => startup.block_rollout(why, &lease.health.blamed),
        (_, Some(fault)) => startup.wait_for_database(&fault.detail, &[]),
        _ => startup.report_step(COMPARING),
    });
    tokio::select! {
        () = admitted => {}
        why = &mut stop => {
            worker.stop(prepared.loaded.relay.drain_timeout).await;
            return Err(why);
        }
    }
    Ok(worker)
}

pub(super) fn verdicts(own: &RelayConfig) -> Verdicts {
    Verdicts::new(own, &template(&own.worker_name, &own.config_version))
}

/// Identifies the template of a pod. The names of a ReplicaSet's pods differ only in their last five characters.
/// Kubernetes shortens long names, so the hash of the manifests counts too.
pub(super) fn template(pod: &str, config_version: &str) -> String {
    let replica_set = pod.get(..pod.len().saturating_sub(5)).unwrap_or(pod);
    format!("{replica_set}/{}", config_version.split('/').nth(1).unwrap_or_default())
}
