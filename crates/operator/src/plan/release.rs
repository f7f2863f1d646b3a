//! A release: the options of the operator that make its workers. Each Deployment records the one that it has, so a Relay
//! can keep it until the next one is proven.

use queuebox_api::checked::PodSpec;
use serde::{Deserialize, Serialize};

use super::{
    Observed, Settings,
    defaults::RelayDefaults,
    deployment::DeploymentView,
    names,
    object_view::{ObjectView, sorted, to_json},
};

/// The options of the operator that make its workers.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Release {
    /// The image, unless a Relay has its own.
    pub image: String,
    pull_policy: String,
    pull_secrets: Vec<String>,
    pod: PodSpec,
    defaults: RelayDefaults,
}

impl Release {
    /// The operator's own.
    pub fn of(settings: &Settings) -> Self {
        let mut pod = settings.worker_pod.clone();
        Self {
            image: pod.image.take().unwrap_or_else(|| settings.worker_image.clone()),
            pull_policy: settings.worker_image_pull_policy.clone(),
            pull_secrets: settings.image_pull_secrets.clone(),
            pod,
            defaults: settings.relay_defaults.of_workers(),
        }
    }

    /// The release that a Relay has, or starts with if it has no Deployment.
    pub fn of_relay(relay: &ObjectView, observed: &Observed, settings: &Settings) -> Self {
        let wanted = Self::of(settings);
        let current = match observed.deployment(relay) {
            Some(live) => Self::read(live, names::RELEASE_ANNOTATION, &wanted),
            None => observed.fallback.clone().filter(|_| !observed.turn.is_proven),
        };
        current.unwrap_or(wanted)
    }

    /// An earlier release that has ready workers in one of these Deployments.
    pub fn fallback(deployments: &[ObjectView], settings: &Settings) -> Option<Self> {
        let wanted = Self::of(settings);
        let working = |object: &ObjectView| {
            let current = Self::read(object, names::RELEASE_ANNOTATION, &wanted)?;
            let release = match Self::read(object, names::PREVIOUS_RELEASE_ANNOTATION, &wanted) {
                // Others wait only for a Relay that was healthy with its previous release.
                Some(previous) => object.annotation(names::UPGRADE_ANNOTATION).map(|_| previous)?,
                None => current.clone(),
            };
            if release == wanted {
                return None;
            }
            let live = DeploymentView::new(object);
            let has_image = names::worker(live.pod_spec()?)?.image.as_ref() == Some(&current.image);
            (has_image && live.ready_pods() > 0).then_some(release)
        };
        deployments.iter().filter_map(working).min_by_key(Self::text)
    }

    /// The operator's options with this release.
    pub fn within(&self, settings: &Settings) -> Settings {
        Settings {
            worker_image: self.image.clone(),
            worker_image_pull_policy: self.pull_policy.clone(),
            image_pull_secrets: self.pull_secrets.clone(),
            worker_pod: self.pod.clone(),
            relay_defaults: settings.relay_defaults.with_workers_of(&self.defaults),
            ..settings.clone()
        }
    }

    /// Reads the record in a Deployment. It gets the defaults of `wanted` if the checks now refuse its own.
    pub fn read(live: &ObjectView, annotation: &str, wanted: &Self) -> Option<Self> {
        let mut release: Self = serde_json::from_str(live.annotation(annotation)?).ok()?;
        if release.defaults != wanted.defaults && release.defaults.check().is_err() {
            release.defaults.clone_from(&wanted.defaults);
        }
        Some(release)
    }

    /// The record.
    pub fn text(&self) -> String {
        sorted(&to_json(self)).to_string()
    }
}
