//! How the Deployment replaces its pods.

use k8s_openapi::{
    api::apps::v1::{DeploymentStrategy, RollingUpdateDeployment},
    apimachinery::pkg::util::intstr::IntOrString,
};
use queuebox_api::spec::relay::StrategyType;

use super::{Workload, named, text};
use crate::plan::names;

impl Workload<'_> {
    /// The strategy for the rollout with this id. It follows the current Relay, so that a change frees a rollout that
    /// waits for a spare pod.
    pub(super) fn strategy(&self, digest: &str) -> DeploymentStrategy {
        let given = self.seen.controls().strategy;
        if given.type_ == Some(StrategyType::Recreate) {
            return DeploymentStrategy { type_: text("Recreate"), rolling_update: None };
        }
        let given = given.rolling_update.unwrap_or_default();
        let rolling = RollingUpdateDeployment {
            max_unavailable: given.max_unavailable.or(Some(IntOrString::Int(0))),
            max_surge: given.max_surge.or_else(|| self.surge_while_blocked(digest)).or_else(|| Some(named("25%"))),
        };
        DeploymentStrategy { type_: text("RollingUpdate"), rolling_update: Some(rolling) }
    }

    /// Kubernetes scales old and new pods in proportion, up to the replicas and the surge together. Blocked pods do no
    /// work, so the surge has to cover their whole share.
    fn surge_while_blocked(&self, digest: &str) -> Option<IntOrString> {
        let live = self
            .deployment
            .filter(|it| self.block.is_some() && it.annotation(names::TEMPLATE_ANNOTATION) == Some(digest))?;
        let (new, old) = (live.updated_pods(), live.pods() - live.updated_pods());
        if live.replicas() == self.replicas || old <= 0 {
            return live.max_surge().filter(|it| ![IntOrString::Int(0), named("0%")].contains(it));
        }
        Some(IntOrString::Int(((self.replicas * new + old - 1) / old).max(1)))
    }
}
