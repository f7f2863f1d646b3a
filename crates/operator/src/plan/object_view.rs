//! An object of the API server. Its metadata is typed. The rest is kept as it was written, because a user's spec may be
//! invalid, and any object may have fields that this version doesn't know.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use k8s_openapi::{
    api::core::v1::Pod,
    apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};

use super::{conditions, controls::Controls, names};

/// An object of any kind.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(from = "Value")]
pub struct ObjectView {
    /// Its metadata.
    pub metadata: ObjectMeta,
    /// All other members.
    pub body: Value,
}

impl From<Value> for ObjectView {
    fn from(mut body: Value) -> Self {
        let metadata = body.as_object_mut().and_then(|members| members.shift_remove("metadata"));
        Self { metadata: from_json(&metadata.unwrap_or_default()), body }
    }
}

impl ObjectView {
    /// The whole object.
    pub fn to_json(&self) -> Value {
        let mut members = self.body.as_object().cloned().unwrap_or_default();
        members.insert("metadata".to_owned(), to_json(&self.metadata));
        Value::Object(members)
    }

    /// The object as a pod.
    pub fn to_pod(&self) -> Pod {
        Pod { metadata: self.metadata.clone(), spec: from_json(self.spec()), status: from_json(self.status()) }
    }

    /// `metadata.name`.
    pub fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    /// `metadata.namespace`.
    pub fn namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// `metadata.uid`.
    pub fn uid(&self) -> &str {
        self.metadata.uid.as_deref().unwrap_or_default()
    }

    /// `metadata.generation`.
    pub fn generation(&self) -> i64 {
        self.metadata.generation.unwrap_or_default()
    }

    /// `metadata.creationTimestamp`.
    pub fn created(&self) -> Option<Timestamp> {
        self.metadata.creation_timestamp.as_ref().map(|time| time.0)
    }

    /// Whether it is being deleted.
    pub fn is_deleting(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    /// An annotation.
    pub fn annotation(&self, name: &str) -> Option<&str> {
        entry(&self.metadata.annotations, name)
    }

    /// A label.
    pub fn label(&self, name: &str) -> Option<&str> {
        entry(&self.metadata.labels, name)
    }

    /// `spec`, as it was written.
    pub fn spec(&self) -> &Value {
        &self.body["spec"]
    }

    /// The fields of a Relay, Source or Destination that the operator acts on.
    pub fn controls(&self) -> Controls {
        from_json(self.spec())
    }

    /// `status`, as it was written.
    pub fn status(&self) -> &Value {
        &self.body["status"]
    }

    /// The conditions of a Relay, Source or Destination.
    pub fn conditions(&self) -> Vec<Condition> {
        conditions::of_status(self.status())
    }

    /// Whether the operator created it for this Relay. An object without an owner is adopted: a restore from a backup,
    /// or `kubectl delete --cascade=orphan`, leaves such objects behind.
    pub fn is_of(&self, relay: &Self) -> bool {
        match self.metadata.owner_references.iter().flatten().find(|owner| owner.controller == Some(true)) {
            Some(owner) => owner.uid == relay.uid(),
            None => self.label(names::RELAY_LABEL) == Some(names::short(relay.name()).as_str()),
        }
    }
}

/// A label or an annotation.
pub fn entry<'m>(map: &'m Option<BTreeMap<String, String>>, name: &str) -> Option<&'m str> {
    map.as_ref()?.get(name).map(String::as_str)
}

/// Reads a part of an object. A missing part is empty. The API server has checked its types.
pub fn from_json<T: DeserializeOwned + Default>(value: &Value) -> T {
    if value.is_null() {
        return T::default();
    }
    T::deserialize(value).unwrap_or_else(|error| {
        tracing::warn!(%error, part = std::any::type_name::<T>(), "cannot read a part of an object");
        T::default()
    })
}

/// Writes a type of Kubernetes. This cannot fail, because all keys of their maps are strings.
pub fn to_json(typed: impl Serialize) -> Value {
    serde_json::to_value(typed).unwrap_or_default()
}

/// The value with the members of every map in the order of their names.
pub fn sorted(value: &Value) -> Value {
    match value {
        Value::Object(members) => {
            let members: BTreeMap<&String, &Value> = members.iter().collect();
            Value::Object(members.into_iter().map(|(name, it)| (name.clone(), sorted(it))).collect::<Map<_, _>>())
        }
        Value::Array(items) => Value::Array(items.iter().map(sorted).collect()),
        other => other.clone(),
    }
}
