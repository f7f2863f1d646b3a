//! `spec.pod`: the worker pods.

use std::{borrow::Cow, collections::BTreeMap, marker::PhantomData};

use k8s_openapi::api::core::v1::{
    Affinity, EnvVar, HostAlias, PodSecurityContext, ResourceRequirements, Toleration, TopologySpreadConstraint,
    VolumeMount,
};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::{crd::copied, spec::common::NameRef};

/// Settings of the worker pods. Fields that Kubernetes has too are written as in a pod.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct PodSpec {
    /// Image of the workers.
    #[schemars(length(min = 1))]
    pub image: Option<String>,
    /// Secrets for pulling the image.
    pub image_pull_secrets: Option<Vec<NameRef>>,
    /// ServiceAccount of the workers, instead of the one that the operator creates.
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: Option<String>,
    /// Annotations of the ServiceAccount that the operator creates, such as the role of a cloud provider.
    pub service_account_annotations: Option<BTreeMap<String, String>>,
    /// Containers next to each worker, such as the auth proxy of a database, as in a pod. They start before the worker
    /// and stop after it, and cannot be privileged.
    pub sidecars: Option<Containers>,
    /// Resources of the container, as in a pod.
    pub resources: Option<PodPart<ResourceRequirements>>,
    /// Environment variables of the container, as in a pod.
    pub env: Option<PodPart<Vec<EnvVar>>>,
    /// Additional volumes of type secret, configMap, csi, projected or emptyDir, as in a pod.
    pub extra_volumes: Option<Volumes>,
    /// Additional volume mounts of the container, as in a pod.
    pub extra_volume_mounts: Option<PodPart<Vec<VolumeMount>>>,
    /// Node selector, as in a pod.
    pub node_selector: Option<BTreeMap<String, String>>,
    /// Tolerations, as in a pod.
    pub tolerations: Option<PodPart<Vec<Toleration>>>,
    /// Affinity, as in a pod.
    pub affinity: Option<PodPart<Affinity>>,
    /// Topology spread constraints, as in a pod.
    pub topology_spread_constraints: Option<PodPart<Vec<TopologySpreadConstraint>>>,
    /// Additional entries of /etc/hosts, as in a pod.
    pub host_aliases: Option<PodPart<Vec<HostAlias>>>,
    /// Priority class, as in a pod.
    #[schemars(length(min = 1, max = 253))]
    pub priority_class_name: Option<String>,
    /// Security context of the pod.
    pub security_context: Option<PodPart<PodSecurityContext>>,
    /// Additional labels of the pods.
    pub labels: Option<BTreeMap<String, String>>,
    /// Additional annotations of the pods.
    pub annotations: Option<BTreeMap<String, String>>,
    /// Log filter, such as info or debug. Default info.
    #[schemars(length(min = 1))]
    pub log_level: Option<String>,
}

/// A part of a pod with the schema that Kubernetes gives it, kept as it was written.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PodPart<T>(pub Value, #[serde(skip)] PhantomData<T>);

impl<T: JsonSchema> JsonSchema for PodPart<T> {
    fn schema_name() -> Cow<'static, str> {
        T::schema_name()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = T::json_schema(generator).to_value();
        copied(&mut schema);
        Schema::try_from(schema).unwrap_or_default()
    }
}

/// Volumes as in a pod. Their schema is left open: it would be larger than all others together.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Volumes(pub Value);

impl JsonSchema for Volumes {
    fn schema_name() -> Cow<'static, str> {
        "Volumes".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "array", "items": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}})
    }
}

/// Containers as in a pod. Their schema is left open like that of [`Volumes`], and the checks read them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Containers(pub Value);

impl JsonSchema for Containers {
    fn schema_name() -> Cow<'static, str> {
        "Containers".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Volumes::json_schema(generator)
    }
}
