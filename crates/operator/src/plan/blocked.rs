//! New workers that cannot do what the old ones do. They don't become ready, so Kubernetes keeps the old ones.

use jiff::Timestamp;
use queuebox_api::{
    condition::{ConditionType, FORCE_ROLLOUT_ANNOTATION},
    status::{CONFIRMED_AFTER, CauseKind, Readiness, WorkerStatus},
};

use super::{
    cause::{self, Cause},
    conditions, names,
    pods::{self, Faults},
    reason,
    workers::RelayView,
};

/// What blocks a rollout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Block {
    /// The old workers use other tables.
    Tables,
    /// Anything else.
    Other,
}

impl RelayView<'_> {
    /// What keeps the old pods of the Deployment running, if anything.
    pub fn block(&self, now: Timestamp) -> Option<Block> {
        self.deployment.as_ref().filter(|it| it.has_old_pods()).and(self.rollout_blocked(now))?;
        let has_other_tables = self.waiting_reports(now).iter().any(|it| it.database.other_tables);
        Some(if has_other_tables { Block::Tables } else { Block::Other })
    }

    /// Why the pods of the Deployment's current template will not become ready without a user.
    pub fn rollout_blocked(&self, now: Timestamp) -> Option<Cause> {
        self.reported_block(now).or_else(|| self.earlier_block())
    }

    /// A verdict stays in the status while its pod is replaced, until a pod of that rollout is ready.
    fn earlier_block(&self) -> Option<Cause> {
        let deployment = self.deployment.as_ref().filter(|it| it.has_old_pods() && !it.is_forced())?;
        let stalled = conditions::find(self.conditions(), ConditionType::Stalled)?;
        let is_of_rollout = stalled.message.contains(deployment.annotation(names::TEMPLATE_ANNOTATION)?);
        (stalled.reason == reason::ROLLOUT_BLOCKED
            && is_of_rollout
            && !self.new_pods.iter().any(|it| pods::is_ready(it)))
        .then(|| Cause::new(reason::ROLLOUT_BLOCKED, stalled.message.clone()))
    }

    /// The reports of the new pods that are not ready.
    fn waiting_reports(&self, now: Timestamp) -> Vec<&WorkerStatus> {
        let waiting = self.new_pods.iter().filter(|pod| !pods::is_ready(pod));
        let samples =
            waiting.filter_map(|pod| self.samples.iter().find(|it| pod.metadata.name.as_ref() == Some(&it.pod)));
        samples.filter(|it| it.is_fresh(now)).map(|it| &it.status).collect()
    }

    fn reported_block(&self, now: Timestamp) -> Option<Cause> {
        let deployment = self.deployment.as_ref().filter(|it| it.is_observed())?;
        let reports = self.waiting_reports(now);
        if let Some(found) = reports.iter().find_map(|it| it.cause(CauseKind::RolloutBlocked)) {
            let id = deployment.annotation(names::TEMPLATE_ANNOTATION).unwrap_or_default();
            let why = cause::readable(&found.reason);
            let message = format!("{why}; the old workers keep running (to force it: {FORCE_ROLLOUT_ANNOTATION}={id})");
            return Some(Cause::new(reason::ROLLOUT_BLOCKED, message));
        }
        let has_database = |it: &WorkerStatus| it.readiness == Readiness::Ready && it.without_database().is_none();
        if !deployment.has_old_pods() || !self.fresh(now).any(|it| has_database(&it.status)) {
            return None;
        }
        let has_waited = |it: &&WorkerStatus| it.causes.iter().any(|cause| cause.lasted() >= CONFIRMED_AFTER);
        let database = reports.into_iter().filter(has_waited).find_map(|it| cause::of_status(it, self.checked()));
        let crash = || Some(Faults::of(&self.new_pods, self.checked(), now).crash_loop()?.cause.message.clone());
        let why = cause::readable(&database.or_else(crash)?);
        Some(Cause::new(reason::ROLLOUT_BLOCKED, format!("{why}; the old workers keep running")))
    }
}
