//! The progress of a rollout of workers.

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use queuebox_api::status::DestinationState;

use super::{cause::Cause, deployment::DeploymentView, names, reason, workers::RelayView};

/// A rollout.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rollout {
    /// Whether the wanted configuration has run on all workers. This stays true, whatever happens to the workers
    /// afterwards.
    pub has_run: bool,
    /// The next step.
    pub step: Step,
}

/// What a rollout still needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Nothing.
    Done,
    /// Time.
    Going(Cause),
    /// Action by a user.
    Stuck(Cause),
}

impl RelayView<'_> {
    /// The state of the rollout.
    pub fn rollout(&self, now: Timestamp) -> Rollout {
        let going =
            |reason, message: String| Rollout { has_run: false, step: Step::Going(Cause::new(reason, message)) };
        let Some(configuration) = self.configuration else {
            let deployed = self.deployment.as_ref().and_then(DeploymentView::config_hash);
            // Workers go on with a configuration that the checks no longer accept.
            if deployed.is_some_and(|hash| Some(hash) == self.status.config_hash.as_deref()) {
                return Rollout { has_run: true, step: Step::Done };
            }
            return going(reason::ROLLING_OUT, "nothing can run yet".to_owned());
        };
        let Some(deployment) = &self.deployment else {
            return going(reason::ROLLING_OUT, "creating the Deployment".to_owned());
        };
        let is_applied = deployment.config_hash() == Some(configuration.hash.as_str());
        let has_run = is_applied && self.is_proven();
        if let Some(cause) = self.rollout_blocked(now).filter(|_| is_applied) {
            return Rollout { has_run, step: Step::Stuck(cause) };
        }
        if has_run {
            return Rollout { has_run: true, step: self.replacement(deployment) };
        }
        if !is_applied || !deployment.is_observed() {
            return going(reason::ROLLING_OUT, "starting the rollout".to_owned());
        }
        if self.awaits_report(now) {
            let why = self.silent.as_ref().map(|it| format!(": {}", it.message)).unwrap_or_default();
            return going(reason::ROLLING_OUT, format!("waiting for the report of a new worker{why}"));
        }
        if deployment.is_rolled_out() {
            return Rollout { has_run: true, step: Step::Done };
        }
        let why = self.why_not_running();
        if deployment.is_overdue() {
            let why = why.or_else(|| self.database_failing(now));
            let message = why.unwrap_or_else(|| "new workers don't become ready; the old ones keep running".to_owned());
            return Rollout {
                has_run: false,
                step: Step::Stuck(Cause::new(reason::PROGRESS_DEADLINE_EXCEEDED, message)),
            };
        }
        match (why, self.database_failing(now)) {
            (Some(why), _) => going(reason::ROLLING_OUT, why),
            (None, Some(why)) => going(reason::DATABASE_UNAVAILABLE, why),
            (None, None) => going(reason::ROLLING_OUT, "waiting for workers of the new configuration".to_owned()),
        }
    }

    /// Whether the status already says that workers have run the wanted configuration.
    fn is_proven(&self) -> bool {
        self.configuration.is_some_and(|it| self.status.config_hash.as_ref() == Some(&it.hash))
    }

    /// Whether the wanted configuration has never run, and cannot because the Relay has no workers.
    pub fn is_unproven(&self) -> bool {
        self.configuration.is_some()
            && !self.is_proven()
            && self.deployment.as_ref().is_some_and(|it| it.replicas() == 0)
    }

    /// Names the Destinations that no message has reached since the last rollout, or those of them that fail only since then.
    pub fn unproven_deliveries(&self, now: Timestamp) -> Option<Cause> {
        let id = self.deployment.as_ref()?.annotation(names::TEMPLATE_ANNOTATION)?;
        let is_new = |name: &String| self.new_pods.iter().any(|pod| pod.metadata.name.as_ref() == Some(name));
        let reports = self.fresh(now).filter(|it| is_new(&it.pod)).flat_map(|it| &it.status.destinations);
        let (failing, untried): (Vec<_>, Vec<_>) = reports
            .filter(|it| it.unproven)
            .partition(|it| it.delivered_before && (it.failures > 0 || it.state == DestinationState::Down));
        let (reason, what, found) = if failing.is_empty() {
            (reason::UNPROVEN, "no message has reached", untried)
        } else {
            (reason::FAILING_SINCE_ROLLOUT, "every attempt has failed at", failing)
        };
        let names = Vec::from_iter(found.iter().map(|it| it.name.as_str()).collect::<BTreeSet<_>>()).join(", ");
        (!found.is_empty()).then(|| Cause::new(reason, format!("{what} Destination {names} since rollout {id}")))
    }

    /// Whether all pods of a new configuration are ready, but none of them has reported yet.
    pub fn awaits_report(&self, now: Timestamp) -> bool {
        let is_new = |name: &String| self.new_pods.iter().any(|pod| pod.metadata.name.as_ref() == Some(name));
        let are_ready = |it: &DeploymentView<'_>| it.replicas() > 0 && it.is_rolled_out() && !it.is_forced();
        !self.is_proven()
            && self.deployment.as_ref().is_some_and(are_ready)
            && !self.fresh(now).any(|it| is_new(&it.pod))
    }

    /// Workers that are replaced with the same configuration: by an upgrade of the operator, or a requested restart.
    fn replacement(&self, deployment: &DeploymentView<'_>) -> Step {
        // Scaling creates new workers as well, but then there are no old ones.
        if !deployment.has_old_pods() {
            return Step::Done;
        }
        let why = self.why_not_running();
        if deployment.is_overdue() {
            let why = why.unwrap_or_else(|| "new workers don't become ready".to_owned());
            return Step::Stuck(Cause::new(
                reason::PROGRESS_DEADLINE_EXCEEDED,
                format!("{why}; the old workers keep running"),
            ));
        }
        Step::Going(Cause::new(reason::UPGRADING, why.unwrap_or_else(|| "workers are being replaced".to_owned())))
    }
}
