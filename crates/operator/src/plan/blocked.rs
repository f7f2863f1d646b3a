//! New workers that cannot do what the old ones do. They don't become ready, so Kubernetes keeps the old ones.

use k8s_openapi::jiff::Timestamp;
use queuebox_api::{
    condition::FORCE_ROLLOUT_ANNOTATION,
    status::{CONFIRMED_AFTER, CauseKind, Part, Readiness, WorkerStatus},
};

use super::{
    cause::{self, Cause},
    deployment::DeploymentView,
    fallback::{Stall, StallKind},
    pods::{self, Faults},
    reason,
    workers::RelayView,
};

/// What follows the cause in the message of a stalled Relay that has its good workers.
const OLD_WORKERS_RUN: &str = "; the old workers keep running";

impl RelayView<'_> {
    /// Whether the rollout is blocked because the old workers use other tables.
    pub fn has_other_tables(&self, now: Timestamp) -> bool {
        self.deployment.as_ref().is_some_and(DeploymentView::has_old_pods)
            && self.rollout_blocked(now).is_some()
            && self.waiting_reports(now).iter().any(|it| it.database.other_tables)
    }

    /// Why the pods of the Deployment's current template will not become ready without a user.
    pub fn rollout_blocked(&self, now: Timestamp) -> Option<Cause> {
        let live = self.deployment.as_ref()?;
        let advice = format!(" (to force it: {FORCE_ROLLOUT_ANNOTATION}={})", live.rollout_id());
        let cause = |reason, why: String, advice: &str| Cause::new(reason, format!("{why}{}{advice}", outlook(live)));
        if let Some(why) = self.reported_verdict(now) {
            return Some(cause(reason::ROLLOUT_BLOCKED, why, &advice));
        }
        if let Some(stall) = self.failed_start(now) {
            return Some(cause(reason::ROLLOUT_BLOCKED, stall.why, ""));
        }
        let Stall { kind, why, .. } = self.earlier_stall(live)?;
        match kind {
            StallKind::Blocked => Some(cause(reason::ROLLOUT_BLOCKED, why, &advice)),
            StallKind::Overdue => (!live.is_overdue()).then(|| cause(reason::PROGRESS_DEADLINE_EXCEEDED, why, &advice)),
        }
    }

    /// Whether a worker of the Deployment's current template has passed its check.
    pub fn has_ready_new_worker(&self) -> bool {
        let live = self.deployment.as_ref().filter(|it| it.is_observed() && it.updated_pods() > 0);
        live.is_some_and(|live| {
            live.ready_pods() > live.pods() - live.updated_pods() || self.new_pods.iter().any(|it| pods::is_ready(it))
        })
    }

    /// The stall that the pods show at present.
    pub(super) fn find_stall(&self, now: Timestamp) -> Option<Stall> {
        let live = self.deployment.as_ref().filter(|it| it.is_observed())?;
        if let Some(why) = self.reported_verdict(now) {
            let parts = self.blocking_cause(now).map(|it| it.blames.clone()).unwrap_or_default();
            return Some(Stall { parts, ..Stall::new(StallKind::Blocked, &why, live.rollout_id()) });
        }
        if let Some(stall) = self.failed_start(now) {
            return Some(stall);
        }
        let why = self.why_not_running().unwrap_or_else(|| "new workers don't become ready".to_owned());
        (live.is_overdue() && live.has_old_pods()).then(|| Stall::new(StallKind::Overdue, &why, live.rollout_id()))
    }

    /// A stall stays in the status without its pods, until one of them is ready or another template is tried.
    fn earlier_stall(&self, live: &DeploymentView<'_>) -> Option<Stall> {
        let stall = live.fallback()?.stall.clone().filter(|it| live.is_postponed() || it.is_of(live.rollout_id()));
        stall.filter(|_| !live.is_forced() && !self.has_ready_new_worker())
    }

    /// The reports of the new pods that are not ready.
    fn waiting_reports(&self, now: Timestamp) -> Vec<&WorkerStatus> {
        let waiting = self.new_pods.iter().filter(|pod| !pods::is_ready(pod));
        let samples =
            waiting.filter_map(|pod| self.samples.iter().find(|it| pod.metadata.name.as_ref() == Some(&it.pod)));
        samples.filter(|it| it.is_fresh(now)).map(|it| &it.status).collect()
    }

    /// The result of a new worker's rollout check.
    fn reported_verdict(&self, now: Timestamp) -> Option<String> {
        self.blocking_cause(now).map(|it| cause::readable(&it.reason))
    }

    fn blocking_cause(&self, now: Timestamp) -> Option<&queuebox_api::status::Cause> {
        self.deployment.as_ref().filter(|it| it.is_observed() && it.updated_pods() > 0)?;
        self.waiting_reports(now).into_iter().find_map(|it| it.cause(CauseKind::RolloutBlocked))
    }

    /// Why new workers don't get as far as their check, although the old ones have their database.
    fn failed_start(&self, now: Timestamp) -> Option<Stall> {
        let deployment = self.deployment.as_ref().filter(|it| it.is_observed())?;
        let reports = self.waiting_reports(now);
        let has_database = |it: &WorkerStatus| it.readiness == Readiness::Ready && it.without_database().is_none();
        if !deployment.has_old_pods() || !self.fresh(now).any(|it| has_database(&it.status)) {
            return None;
        }
        let has_waited = |it: &&WorkerStatus| it.causes.iter().any(|cause| cause.lasted() >= CONFIRMED_AFTER);
        let database = reports.into_iter().filter(has_waited).find_map(|it| cause::of_status(it, self.checked()));
        let stall = |why: &str| Stall::new(StallKind::Blocked, &cause::readable(why), deployment.rollout_id());
        if let Some(why) = database {
            return Some(Stall { parts: vec![Part::Database], ..stall(&why) });
        }
        let faults = Faults::of(&self.new_pods, self.checked(), now);
        Some(Stall { is_crash: true, ..stall(&faults.crash_loop()?.cause.message) })
    }
}

/// What a stall means for the workers.
fn outlook(live: &DeploymentView<'_>) -> &'static str {
    let stall = live.fallback().and_then(|it| it.stall.as_ref());
    let awaits_delivery = stall.is_some_and(|it| it.awaits_delivery && !it.is_of(live.rollout_id()));
    if !live.is_postponed() {
        if live.has_old_pods() || !live.is_observed() { OLD_WORKERS_RUN } else { "; the old workers are gone" }
    } else if live.replicas() == 0 || live.ready_pods() == 0 {
        "; the old workers start first"
    } else if live.stops_all_pods() {
        "; the old workers keep running, and spec.strategy allows no check next to them"
    } else if awaits_delivery {
        "; the old workers keep running, and the next check waits for a delivery"
    } else {
        OLD_WORKERS_RUN
    }
}
