//! Writes Events. One that comes again with the same text is counted in the first.
//!
//! The recorder of `kube` compares only reasons, so it would show the text of an earlier fault for a new one.

use std::{collections::HashMap, time::Duration};

use k8s_openapi::jiff::Timestamp;
use k8s_openapi::{
    api::{
        core::v1::ObjectReference,
        events::v1::{Event as StoredEvent, EventSeries},
    },
    apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta},
};
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use parking_lot::Mutex;
use queuebox_api::spec::API_VERSION;
use serde_json::json;

use crate::plan::{events::Event, names, sample::age};

/// An Event is a repeat if it comes within this time of the last one, as in Kubernetes' own controllers.
const REPEAT_WITHIN: Duration = Duration::from_secs(6 * 60);

/// A stored Event, which counts its repeats.
struct Series {
    name: String,
    count: i32,
    last_at: Timestamp,
}

pub struct Recorder {
    client: Client,
    identity: String,
    recent: Mutex<HashMap<Event, Series>>,
}

impl Recorder {
    pub fn new(client: Client, identity: &str) -> Self {
        Self { client, identity: identity.to_owned(), recent: Mutex::default() }
    }

    /// After an error, the next repeat begins a new series. The old one may have been deleted.
    pub async fn record(&self, namespace: &str, event: &Event) -> Result<(), kube::Error> {
        let api: Api<StoredEvent> = Api::namespaced(self.client.clone(), namespace);
        let now = Timestamp::now();
        let series = if let Some(earlier) = self.take_series(event, now) {
            let count = earlier.count + 1;
            let patch = json!({"series": EventSeries { count, last_observed_time: MicroTime(now) }});
            api.patch(&earlier.name, &PatchParams::default(), &Patch::Merge(patch)).await?;
            Series { name: earlier.name, count, last_at: now }
        } else {
            let created = api.create(&PostParams::default(), &self.first_of(namespace, event, now)).await?;
            Series { name: created.name_any(), count: 1, last_at: now }
        };
        self.recent.lock().insert(event.clone(), series);
        Ok(())
    }

    fn take_series(&self, event: &Event, now: Timestamp) -> Option<Series> {
        let mut recent = self.recent.lock();
        recent.retain(|_, series| age(series.last_at, now) < REPEAT_WITHIN);
        recent.remove(event)
    }

    fn first_of(&self, namespace: &str, event: &Event, now: Timestamp) -> StoredEvent {
        StoredEvent {
            metadata: ObjectMeta { generate_name: Some(names::short(&event.name) + "-"), ..ObjectMeta::default() },
            event_time: Some(MicroTime(now)),
            type_: Some(if event.is_warning { "Warning" } else { "Normal" }.to_owned()),
            reason: Some(event.reason.clone()),
            note: Some(event.note.clone()),
            action: Some("Reconcile".to_owned()),
            regarding: Some(ObjectReference {
                api_version: Some(API_VERSION.to_owned()),
                kind: Some(event.kind.as_str().to_owned()),
                name: Some(event.name.clone()),
                namespace: Some(namespace.to_owned()),
                uid: Some(event.uid.clone()),
                ..ObjectReference::default()
            }),
            reporting_controller: Some("queuebox.io/operator".to_owned()),
            reporting_instance: Some(self.identity.clone()),
            ..StoredEvent::default()
        }
    }
}
