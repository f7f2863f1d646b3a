//! Compares connections with running workers that keep no record in the database, by asking them. Those are workers of
//! earlier releases, workers on the tables that the Relay leaves, and all workers on tables without the column `health`.

use std::time::Duration;

use queuebox_admin::StartupRouter;
use queuebox_api::{
    checked::Route,
    status::{Comparison, Connector, RunningWorker},
};
use queuebox_core::{ports::Scope, routing::Router};
use tokio::time::{Instant, sleep};

use super::{COMPARING, others::OtherWorkers, template, verdicts};
use crate::serve::Prepared;

/// Pause between two comparisons.
const PAUSE: Duration = Duration::from_secs(2);
/// The same once a user has to act.
const LONG_PAUSE: Duration = Duration::from_secs(10);

/// Returns when no connection fails that works for such a worker.
pub(super) async fn compare(prepared: &Prepared, others: &OtherWorkers, is_moving: bool, startup: &StartupRouter) {
    if verdicts(&prepared.parts.worker.relay).has_passed(&*prepared.database.database.store).await.unwrap_or(false) {
        return;
    }
    let (mut comparison, begun, mut logged) = (Comparison::default(), Instant::now(), String::new());
    while is_moving || comparison.is_confirmed() || is_needed(prepared).await {
        let failures = prepared.parts.checks.failures().await;
        if failures.is_empty() {
            return;
        }
        let mut running = others.running().await;
        others.add_failures(&mut running).await;
        let routes = &prepared.loaded.relay.routes;
        let running: Vec<_> = running.into_values().map(|it| with_current_names(it, routes)).collect();
        let obstacles = comparison.obstacles(&failures, &running, begun.elapsed());
        if obstacles.is_empty() {
            if running.is_empty() {
                tracing::warn!(address = others.address(), "starting without a comparison: no other worker responds");
            }
            return;
        }
        let why = obstacles.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
        if why != logged {
            tracing::warn!("not ready, leaving the work to the running workers: {why}");
            logged.clone_from(&why);
        }
        if comparison.is_confirmed() {
            startup.block_rollout(&why, &[]);
            sleep(LONG_PAUSE).await;
        } else {
            startup.report_step(&format!("{COMPARING}: {why}"));
            sleep(PAUSE).await;
        }
    }
}

/// Whether workers without a record run, and none of them has this worker's template.
async fn is_needed(prepared: &Prepared) -> bool {
    let Ok(survey) = prepared.database.database.store.survey(Scope::Outbox).await else { return true };
    let own = &prepared.parts.worker.relay;
    let unrecorded = survey.workers.iter().filter(|it| it.live && it.relay_uid == own.relay_uid && it.health.is_none());
    // A worker registers as `POD-SUFFIX`.
    let templates: Vec<String> =
        unrecorded.map(|it| template(it.worker.rsplit_once('-').unwrap_or_default().0, &it.config)).collect();
    !templates.is_empty() && !templates.contains(&template(&own.worker_name, &own.config_version))
}

/// A renamed Destination is not a new one, so it must still work.
fn with_current_names(mut worker: RunningWorker, routes: &[Route]) -> RunningWorker {
    let rename = |name: &mut String| *name = routes.current_name(name).to_string();
    worker.status.destinations.iter_mut().for_each(|it| rename(&mut it.name));
    for failure in worker.failures.iter_mut().flatten() {
        if let Connector::Destination(name) = &mut failure.connector {
            rename(name);
        }
    }
    worker
}
