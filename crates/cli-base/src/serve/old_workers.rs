//! Keeps a worker from starting next to one of a release that it can't run with.

use std::time::Duration;

use queuebox_admin::StartupRouter;
use queuebox_core::ports::{Scope, Store};
use queuebox_engine::worker::peers::too_old_worker;

const PAUSE: Duration = Duration::from_secs(1);

/// Returns when no such worker of this Relay is registered.
pub(super) async fn wait_for_their_end(store: &dyn Store, relay_uid: &str, startup: &StartupRouter) {
    let mut logged = String::new();
    loop {
        let why = match store.ownership(Scope::Outbox).await {
            Ok(ownership) => {
                let Some(worker) = too_old_worker(&ownership, relay_uid) else { return };
                format!(
                    "worker {worker} is too old to run next to this release; stop all old workers, or upgrade one release \
                     at a time"
                )
            }
            Err(fault) => format!("cannot read which workers run: {}", fault.detail),
        };
        startup.report_step(&why);
        if why != logged {
            tracing::warn!("not ready: {why}");
            logged = why;
        }
        tokio::time::sleep(PAUSE).await;
    }
}
