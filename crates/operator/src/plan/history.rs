//! The configurations that a Relay has had, read from its ConfigMaps and its Deployment.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;
use queuebox_api::{Kind, Manifests, load::Object};

use super::{
    deployment::DeploymentView,
    group::{FILE, Given, Key},
    names,
    object_view::{ObjectView, from_json},
};

/// Renderings of one Relay so far.
pub struct History {
    /// Number and hash of the newest.
    newest: Option<(u64, String)>,
    /// Its text.
    pub text: String,
    /// Its objects.
    pub objects: BTreeMap<Key, Object>,
    /// Number and hash of the one in the Deployment.
    deployed: Option<(u64, String)>,
    /// Highest number that anything bears.
    number_max: u64,
}

impl History {
    pub fn of(given: &Given<'_>, relay: &ObjectView) -> Self {
        let is_own = |object: &&ObjectView| object.is_of(relay);
        let newest = given.config_maps.iter().filter(is_own).max_by_key(|map| (rendering(map), map.name().to_owned()));
        let deployment = given.deployments.iter().filter(is_own).max_by_key(|it| rendering(it));
        let deployed = |it| Some((rendering(it), DeploymentView::new(it).config_hash()?.to_owned()));
        let text = newest.and_then(|map| from_json::<ConfigMap>(&map.body).data?.remove(FILE)).unwrap_or_default();
        let mut manifests = Manifests::default();
        manifests.add_text("last good", &text);
        let objects = manifests.objects.into_iter().map(|mut object| {
            object.file = String::new();
            // An earlier Relay may have left it behind.
            if object.kind == Kind::Relay {
                object.uid = Some(relay.uid().to_owned());
            }
            ((object.kind, object.name.clone()), object)
        });
        Self {
            newest: newest.map(|map| (rendering(map), map.label(names::CONFIG_LABEL).unwrap_or_default().to_owned())),
            text,
            deployed: deployment.and_then(deployed),
            objects: objects.collect(),
            number_max: newest.map_or(0, rendering).max(deployment.map_or(0, rendering)),
        }
    }

    /// The number of a rendering with this hash. It increases with new content, and with old content that returns.
    pub fn number(&self, hash: &str) -> u64 {
        match (&self.deployed, &self.newest) {
            // No worker has seen a later one, whose ConfigMap was written but not its Deployment.
            (Some((number, deployed)), _) if deployed == hash && *number > 0 => *number,
            (_, Some((number, newest))) if newest == hash && *number >= self.number_max => *number,
            _ => self.number_max + 1,
        }
    }
}

pub fn rendering(object: &ObjectView) -> u64 {
    object.annotation(names::RENDERING_ANNOTATION).and_then(|number| number.parse().ok()).unwrap_or(0)
}
