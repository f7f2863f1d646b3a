//! Writes only what differs.
//!
//! Invariants:
//! - An object that already has its desired state is not written, so a second reconcile writes nothing.
//! - An object of the same name that belongs to others is never touched.
//! - Fields that others add stay. Changes of our fields are reverted.
//! - An object that the garbage collector has released from a deleted Relay never gets that owner again, which would
//!   delete it.

use std::collections::HashMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{
    Api, Client,
    api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, Preconditions},
};
use parking_lot::Mutex;
use queuebox_api::Kind;
use serde_json::{Value, json};

use super::{cache::Watched, events::Recorder};
use crate::plan::{
    Garbage, NewStatus,
    events::Event,
    names,
    object_view::{ObjectView, sorted, to_json},
    workload::{Desired, Owned},
};

/// Digests of the desired object, and of what the API server made of it.
type Settled = (String, String);

/// What an apply did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Applied {
    /// Nothing: the object has its desired state.
    Unchanged,
    /// It wrote the object.
    Written,
    /// Nothing: the object or its Relay changed after the plan was made. The watches bring that change.
    Outdated,
}

/// Writes with the rights of a leader.
pub struct Writer {
    client: Client,
    recorder: Recorder,
    /// Without this, a value that the API server stores in another form would be written forever.
    settled: Mutex<HashMap<(Owned, String, String), Settled>>,
}

/// The API server refuses the object itself, and would do so again.
pub fn refusal(error: &kube::Error) -> Option<&str> {
    let kube::Error::Api(status) = error else { return None };
    // An apply with an unreadable value, an unknown field or a duplicate name gets the status of a server error.
    let unreadable = ["failed to convert new object", "failed to create typed patch object"];
    let is_unreadable = status.code == 500 && unreadable.iter().any(|text| status.message.starts_with(text));
    (matches!(status.code, 400 | 403 | 422) || is_unreadable).then_some(status.message.as_str())
}

impl Writer {
    /// Writes through a client behind the guard.
    pub fn new(client: Client, identity: &str) -> Self {
        Self { recorder: Recorder::new(client.clone(), identity), client, settled: Mutex::default() }
    }

    fn api(&self, kind: Watched, namespace: &str) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), namespace, &kind.resource())
    }

    /// The owner of an object that the cache does not contain, because it may lack our label.
    ///
    /// # Errors
    /// The API server refused.
    pub async fn foreign_owner(&self, namespace: &str, desired: &Desired) -> Result<Option<String>, kube::Error> {
        let object = self.api(Watched::Owned(desired.kind), namespace).get_metadata_opt(&desired.name).await?;
        let Some(object) = object else { return Ok(None) };
        let owners = object.metadata.owner_references.unwrap_or_default();
        let owner = owners.into_iter().find(|owner| owner.controller == Some(true));
        match owner {
            Some(owner) if owner.uid == desired.owner => Ok(None),
            Some(owner) => Ok(Some(format!("{} {}", owner.kind, owner.name))),
            None => Ok(Some("nobody".to_owned())),
        }
    }

    /// Applies an object if it differs.
    ///
    /// # Errors
    /// The API server refused.
    pub async fn apply(
        &self,
        namespace: &str,
        desired: &Desired,
        live: Option<&ObjectView>,
    ) -> Result<Applied, kube::Error> {
        let key = (desired.kind, namespace.to_owned(), desired.name.clone());
        let wanted = names::digest(&desired.value.to_string(), 16);
        if live.is_some_and(|live| is_within(&desired.value, &live.to_json()) || self.is_settled(&key, &wanted, live)) {
            return Ok(Applied::Unchanged);
        }
        // The cache may show an object as released before it shows the deletion of its Relay, so the API server is
        // asked. An object that is released after that answer has another version.
        let mut object = ObjectView::from(desired.value.clone());
        if !self.has_owner(namespace, &object).await? {
            return Ok(Applied::Outdated);
        }
        object.metadata.resource_version = live.and_then(|live| live.metadata.resource_version.clone());
        let params = PatchParams::apply(names::MANAGER).force();
        let api = self.api(Watched::Owned(desired.kind), namespace);
        let made = match api.patch(&desired.name, &params, &Patch::Apply(object.to_json())).await {
            Err(kube::Error::Api(status)) if status.code == 409 => return Ok(Applied::Outdated),
            made => made?,
        };
        let made = ObjectView::from(to_json(made));
        self.settled.lock().insert(key, (wanted, content(&made)));
        Ok(Applied::Written)
    }

    /// Whether the Relay of an object exists and is not being deleted. The operator may list Relays, but not get one.
    async fn has_owner(&self, namespace: &str, object: &ObjectView) -> Result<bool, kube::Error> {
        let Some(owner) = object.metadata.owner_references.iter().flatten().next() else { return Ok(false) };
        let params = ListParams::default().fields(&format!("metadata.name={}", owner.name));
        let relays = self.api(Watched::User(Kind::Relay), namespace).list_metadata(&params).await?;
        Ok(relays
            .iter()
            .any(|it| it.metadata.uid.as_ref() == Some(&owner.uid) && it.metadata.deletion_timestamp.is_none()))
    }

    fn is_settled(&self, key: &(Owned, String, String), wanted: &str, live: &ObjectView) -> bool {
        let settled = self.settled.lock();
        settled.get(key).is_some_and(|(known, made)| known == wanted && *made == content(live))
    }

    /// Deletes an object, unless it was replaced by another one.
    ///
    /// # Errors The API server refused, for another reason than that the object is gone or was replaced.
    pub async fn delete(&self, namespace: &str, garbage: &Garbage) -> Result<(), kube::Error> {
        let preconditions = Preconditions { uid: Some(garbage.uid.clone()), resource_version: None };
        let params = DeleteParams { preconditions: Some(preconditions), ..DeleteParams::background() };
        let key = (garbage.kind, namespace.to_owned(), garbage.name.clone());
        self.settled.lock().remove(&key);
        match self.api(Watched::Owned(garbage.kind), namespace).delete(&garbage.name, &params).await {
            Ok(_) => Ok(()),
            Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Writes a status.
    ///
    /// # Errors The API server refused, for another reason than that the object is gone.
    pub async fn status(&self, namespace: &str, new: &NewStatus) -> Result<(), kube::Error> {
        let resource = Watched::User(new.kind).resource();
        let params = PatchParams::apply(names::MANAGER).force();
        let api = self.api(Watched::User(new.kind), namespace);
        let body = DynamicObject::new(&new.name, &resource).within(namespace).data(json!({"status": new.status}));
        match api.patch_status(&new.name, &params, &Patch::Apply(&body)).await {
            Ok(_) => Ok(()),
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Writes an event for users. It doesn't matter if that fails.
    pub async fn tell(&self, namespace: &str, event: &Event) {
        if let Err(error) = self.recorder.record(namespace, event).await {
            tracing::debug!(%error, reason = event.reason, "cannot write an event");
        }
    }
}

/// Digest of an object without the parts that change by themselves.
fn content(object: &ObjectView) -> String {
    let ObjectView { mut metadata, mut body } = object.clone();
    if let Some(members) = body.as_object_mut() {
        members.shift_remove("status");
    }
    // Counted by the Deployment controller.
    if let Some(annotations) = &mut metadata.annotations {
        annotations.remove(names::REVISION_ANNOTATION);
    }
    let metadata = ObjectMeta {
        resource_version: None,
        managed_fields: None,
        generation: None,
        creation_timestamp: None,
        ..metadata
    };
    names::digest(&sorted(&ObjectView { metadata, body }.to_json()).to_string(), 16)
}

/// Whether every desired field has its value. Lists with named items may contain additional items. A selector may
/// not, because an added key selects other pods.
fn is_within(wanted: &Value, live: &Value) -> bool {
    match (wanted, live) {
        (Value::Object(wanted), Value::Object(live)) => wanted.iter().all(|(name, value)| {
            let is_selector = name == "selector" || name.ends_with("Selector");
            live.get(name).is_some_and(|live| if is_selector { value == live } else { is_within(value, live) })
        }),
        (Value::Array(wanted), Value::Array(live)) => {
            let name = |item: &Value| ["name", "mountPath", "uid"].into_iter().find_map(|key| item.get(key).cloned());
            if wanted.iter().all(|item| name(item).is_some()) {
                wanted.iter().all(|item| {
                    live.iter().find(|other| name(other) == name(item)).is_some_and(|other| is_within(item, other))
                })
            } else {
                wanted.len() == live.len() && wanted.iter().zip(live).all(|(wanted, live)| is_within(wanted, live))
            }
        }
        _ => wanted == live,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_others_add_is_no_difference_and_what_they_change_is() {
        let wanted = json!({"spec": {"replicas": 2, "containers": [{"name": "worker", "args": ["run"], "env": [{"name": "A", "value": "1"}]}]}});
        let mut live = json!({
            "metadata": {"uid": "u"},
            "spec": {"replicas": 2, "paused": false, "containers": [
                {"name": "sidecar"},
                {"name": "worker", "args": ["run"], "env": [{"name": "A", "value": "1"}, {"name": "B"}], "tty": false},
            ]},
        });
        assert!(is_within(&wanted, &live));
        live["spec"]["replicas"] = json!(5);
        assert!(!is_within(&wanted, &live));
        live["spec"]["replicas"] = json!(2);
        live["spec"]["containers"][1]["args"] = json!(["run", "--more"]);
        assert!(!is_within(&wanted, &live));
    }

    #[test]
    fn what_cannot_be_applied_is_a_refusal_and_a_fault_of_the_server_is_none() {
        let answer = |code: u16, message: &str| {
            kube::Error::Api(Box::new(kube::core::Status { code, message: message.to_owned(), ..Default::default() }))
        };
        let typo = "failed to create typed patch object (team/shop-relay; apps/v1, Kind=Deployment): .spec.template.spec.\
                    tolerations[0].kye: field not declared in schema";
        for (code, message, is_refused) in [
            (403, "exceeded quota", true),
            (500, typo, true),
            (500, "failed to convert new object (…): quantities must match", true),
            (500, "etcdserver: request timed out", false),
            (409, "the object has been modified", false),
        ] {
            assert_eq!(refusal(&answer(code, message)).is_some(), is_refused, "{code} {message}");
        }
    }

    #[test]
    fn what_changes_by_itself_is_no_content() {
        let content = |object: &Value| content(&object.clone().into());
        let one =
            json!({"metadata": {"resourceVersion": "1", "generation": 1, "labels": {"a": "b"}}, "status": {"x": 1}});
        let two =
            json!({"status": {"x": 2}, "metadata": {"labels": {"a": "b"}, "resourceVersion": "2", "generation": 2}});
        assert_eq!(content(&one), content(&two));
        let three = json!({"metadata": {"labels": {"a": "c"}}});
        assert_ne!(content(&one), content(&three));
    }
}
