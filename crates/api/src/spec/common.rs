//! Blocks that more than one kind uses: references to secrets, TLS, transforms, back-off.

use queuebox_core::settings::OnError;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{
    crd::{exactly_one, together},
    value::{DurationText, POSITIVE_DURATION_PATTERN},
};

/// Name of an object in the same namespace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NameRef {
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// A key of a Secret or ConfigMap in the same namespace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyRef {
    /// Name of the Secret or ConfigMap.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Key in it.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

/// Where a secret value comes from: exactly one of the fields.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = exactly_one(&["secretKeyRef", "env", "file"])))]
pub struct SecretRef {
    /// Key of a Secret.
    pub secret_key_ref: Option<KeyRef>,
    /// Name of an environment variable.
    #[schemars(length(min = 1, max = 253))]
    pub env: Option<String>,
    /// Path of a file.
    #[schemars(length(min = 1))]
    pub file: Option<String>,
}

/// Where certificates come from: exactly one of the fields.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = exactly_one(&["secretKeyRef", "configMapKeyRef", "env", "file"])))]
pub struct CaRef {
    /// Key of a Secret.
    pub secret_key_ref: Option<KeyRef>,
    /// Key of a ConfigMap.
    pub config_map_key_ref: Option<KeyRef>,
    /// Name of an environment variable.
    #[schemars(length(min = 1, max = 253))]
    pub env: Option<String>,
    /// Path of a file.
    #[schemars(length(min = 1))]
    pub file: Option<String>,
}

/// CA certificates and client certificate, in PEM format.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = together("certFrom", "keyFrom")))]
pub struct TlsSpec {
    /// CA certificates that are trusted, instead of those of the system.
    pub ca_from: Option<CaRef>,
    /// Client certificate.
    pub cert_from: Option<SecretRef>,
    /// Private key of the client certificate.
    pub key_from: Option<SecretRef>,
}

/// A JSONata expression that changes the payload.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TransformSpec {
    /// JSONata expression.
    #[schemars(length(min = 1, max = 16384))]
    pub expression: String,
    /// How the expression gets a payload. Json: parsed. Text: as a string with its JSON, exactly as it is stored.
    /// $rawJson() puts such a string into the result as JSON. Default Json.
    pub payload_as: Option<PayloadAs>,
    /// Processor time that one evaluation may use. Default 100ms.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub timeout: Option<DurationText>,
    /// Deepest nesting of one evaluation. Default 100.
    #[schemars(range(min = 1, max = 10000))]
    pub max_depth: Option<u32>,
    /// What happens when the transform fails: Fail (retry), Skip (use the payload unchanged) or Dead (dead letter).
    /// Default Fail.
    pub on_error: Option<OnError>,
}

/// How a transform gets a payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum PayloadAs {
    /// It is parsed.
    #[default]
    Json,
    /// It is a string.
    Text,
}

/// Delays between attempts. They double from initial to max.
#[skip_serializing_none]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct BackoffSpec {
    /// Delay before the second attempt.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub initial: Option<DurationText>,
    /// Longest delay.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub max: Option<DurationText>,
}
