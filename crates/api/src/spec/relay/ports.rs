//! `spec.http` and `spec.admin`: what workers serve.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{
    crd::{exactly_one, rule},
    spec::auth::{BearerSpec, InboundAuthSpec},
    value::{DurationText, POSITIVE_DURATION_PATTERN, POSITIVE_SIZE_PATTERN, SizeText},
};

/// Addresses and ports of the workers, and settings for all HTTP destinations.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rule(
    "(has(self.port) ? self.port : 8080) != (has(self.managementPort) ? self.managementPort : 9090)",
    "port and managementPort must differ")))]
pub struct HttpSpec {
    /// IP address on which webhooks are received. Default 127.0.0.1, or all addresses in a cluster and in the container
    /// image.
    #[schemars(length(min = 2, max = 45))]
    pub address: Option<String>,
    /// IP address of health, metrics, status and admin API. Default 127.0.0.1, or address in a cluster and in the
    /// container image.
    #[schemars(length(min = 2, max = 45))]
    pub management_address: Option<String>,
    /// Port on which webhooks are received. Default 8080.
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<u16>,
    /// Port of health, metrics, status and admin API. Default 9090.
    #[schemars(range(min = 1, max = 65535))]
    pub management_port: Option<u16>,
    /// How much of an error response is kept with the message. Default 2KiB.
    pub max_error_body_size: Option<SizeText>,
    /// Refuses connections of http destinations to private IP addresses. Default false.
    pub block_private_addresses: Option<bool>,
    /// How long a stopping worker still accepts requests. Must be less than drainTimeout. Default 5s, 0s in local runs.
    pub shutdown_delay: Option<DurationText>,
    /// How long a connection to port stays open without a request, from 1s to 24h. Set it above the idle time of your
    /// load balancer. Default 75s.
    pub idle_timeout: Option<DurationText>,
}

/// The admin API, which lists, replays and discards messages.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rule(
    "!(has(self.enabled) && self.enabled) || has(self.auth) || (has(self.insecure) && self.insecure)",
    "the admin API requires auth, or insecure: true for local tests")))]
pub struct AdminSpec {
    /// Enables the admin API. Default false.
    pub enabled: Option<bool>,
    /// Allows the admin API without authentication. Default false.
    pub insecure: Option<bool>,
    /// Authentication of requests.
    #[schemars(extend("x-kubernetes-validations" =
        exactly_one(&["bearer", "apiKey", "hmac", "standardWebhooks", "stripe", "github"])))]
    pub auth: Option<InboundAuthSpec>,
    /// A bearer token that may use the console and the admin API, but change nothing. Requires auth.
    pub read_only: Option<BearerSpec>,
    /// Longest time that testing a transform may take. Default 1s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub max_transform_timeout: Option<DurationText>,
    /// Largest request body. Default 64KiB.
    #[schemars(extend("pattern" = POSITIVE_SIZE_PATTERN))]
    pub max_payload_size: Option<SizeText>,
    /// Shows payloads of messages, and the text of errors, which may quote them. Default true.
    pub show_payloads: Option<bool>,
}
