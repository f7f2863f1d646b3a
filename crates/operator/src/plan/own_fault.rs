//! Tells the faults of one team from those of a release. Only the latter stop the upgrade of other Relays.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use queuebox_api::status::CauseKind;

use super::{cause, deployment::DeploymentView, pods, workers::RelayView};

/// How long other Relays wait for a pod to get its node, its volumes and its sidecars.
const START_MAX: Duration = Duration::from_secs(60);

impl RelayView<'_> {
    /// Why the new workers of an upgrade cannot take over, unless the release may be the cause. `is_image_trusted`: it is
    /// the Relay's own, or has run elsewhere.
    pub(super) fn own_fault(
        &self,
        live: &DeploymentView<'_>,
        is_image_trusted: bool,
        now: Timestamp,
    ) -> Option<String> {
        if live.has_old_pods()
            && let Some(why) = self.lost_access(now)
        {
            return Some(why);
        }
        if self.new_pods.iter().any(|pod| pods::lacks_image(pod)) {
            return self.why_not_running().filter(|_| is_image_trusted);
        }
        // A worker that has started and is not ready is evidence about the release.
        let mut unready = self.new_pods.iter().filter(|pod| !pods::is_ready(pod) && !pods::has_ended(pod));
        if unready.any(|pod| pods::unstarted_for(pod, now).is_none()) {
            return None;
        }
        let is_late = self.pods.iter().any(|pod| pods::unstarted_for(pod, now) >= Some(START_MAX));
        let why =
            || self.faults.why().unwrap_or_else(|| "a worker does not start: see kubectl describe pod".to_owned());
        live.replica_failure().or_else(|| is_late.then(why))
    }

    /// Old workers look healthy while their connections outlive a password, and their memory a Secret.
    fn lost_access(&self, now: Timestamp) -> Option<String> {
        if let Some(crash) = self.faults.crash.as_ref().filter(|it| it.is_login_refused) {
            return Some(crash.cause.message.clone());
        }
        if self.is_login_refused_at_start(now) || self.has_lost_database() {
            return self.database_failing(now).or_else(|| Some("no worker reaches the database".to_owned()));
        }
        self.rollout_blocked(now)?;
        let deleted = self.fresh(now).find_map(|it| it.status.cause(CauseKind::SecretDeleted))?;
        Some(cause::readable(&deleted.reason))
    }
}
