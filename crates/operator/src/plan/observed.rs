//! The input of a plan.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::api::core::v1::{Pod, ServiceSpec};
use queuebox_api::Kind;

use super::{
    fleet::Turn,
    group::Key,
    names,
    object_view::{ObjectView, from_json},
    release::Release,
    sample::Sample,
    workload::{Desired, Owned},
};

/// Input of a plan: an object with everything that it depends on, or a whole namespace.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    /// The object to plan. `None` = all of them.
    pub subject: Option<Key>,
    /// What the upgrades of other Relays allow.
    pub turn: Turn,
    /// The release that a new Relay starts with while the operator's is not proven.
    pub fallback: Option<Release>,
    /// How long the first upgraded Relay must be healthy before others follow.
    pub trial: Duration,
    /// How often the status of a Relay is written although nothing has changed. `None` = never.
    pub report_interval: Option<Duration>,
    /// The namespace.
    pub namespace: String,
    /// Relays.
    pub relays: Vec<ObjectView>,
    /// Sources.
    pub sources: Vec<ObjectView>,
    /// Destinations.
    pub destinations: Vec<ObjectView>,
    /// Objects that the operator created, found by its label.
    pub owned: BTreeMap<Owned, Vec<ObjectView>>,
    /// ReplicaSets of the workers.
    pub replica_sets: Vec<ObjectView>,
    /// Pods of the workers.
    pub pods: Vec<Pod>,
    /// The reports of workers, by the UID of the Relay.
    pub samples: BTreeMap<String, Vec<Sample>>,
    /// Why a worker did not respond, by the UID of the Relay and by pod.
    pub unreachable: BTreeMap<String, BTreeMap<String, String>>,
    /// Relays that workers name as owners of their tables: `namespace/name` by UID.
    pub others: BTreeMap<String, String>,
    /// Relays whose names are used by objects of others, with the reason, by UID.
    pub taken: BTreeMap<String, String>,
    /// Why the API server refused an object when it was last applied, by the UID of the Relay.
    pub refused: BTreeMap<String, String>,
}

impl Observed {
    pub(super) fn owned(&self, kind: Owned) -> &[ObjectView] {
        self.owned.get(&kind).map(Vec::as_slice).unwrap_or_default()
    }

    /// The port of a Relay's Service for webhooks, unless that is missing or being deleted.
    pub(super) fn webhook_port(&self, relay: &ObjectView) -> Option<u16> {
        let name = names::workload(relay.name());
        let mut services = self.owned(Owned::Service).iter();
        let service = services.find(|it| it.name() == name && it.is_of(relay) && !it.is_deleting())?;
        let ports = from_json::<ServiceSpec>(service.spec()).ports?;
        ports.iter().find(|it| it.name.as_deref() == Some(names::DATA_PORT))?.port.try_into().ok()
    }

    /// The Deployment of a Relay.
    pub fn deployment(&self, relay: &ObjectView) -> Option<&ObjectView> {
        let name = names::workload(relay.name());
        self.owned(Owned::Deployment).iter().find(|it| it.name() == name && it.is_of(relay))
    }

    /// Whether the object to plan exists.
    pub fn has_subject(&self) -> bool {
        let Some((kind, name)) = &self.subject else { return true };
        let objects = match kind {
            Kind::Relay => &self.relays,
            Kind::Source => &self.sources,
            Kind::Destination => &self.destinations,
        };
        objects.iter().any(|it| it.name() == name)
    }

    pub(super) fn is_planned(&self, kind: Kind, seen: &ObjectView) -> bool {
        self.subject.as_ref().is_none_or(|(planned, name)| *planned == kind && name == seen.name())
    }

    pub(super) fn is_of_another(&self, desired: &Desired, relay: &ObjectView) -> bool {
        self.owned(desired.kind).iter().any(|it| it.name() == desired.name && !it.is_of(relay))
    }
}
