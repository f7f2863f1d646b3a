//! Who may come in, and what goes out with a request (contract 10).

use queuebox_core::settings::{
    ClientAuthentication, Encoding, HeaderPrefix, HmacAlgorithm, SignaturePayloadFormat, TimestampUnit,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::common::SecretRef;
use crate::{
    crd::{at_most_one, exactly_one, rule},
    value::{DurationText, POSITIVE_DURATION_PATTERN},
};

/// Authentication of incoming requests: exactly one method.
// The rule for that is where this is used, since a Source has more methods.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct InboundAuthSpec {
    /// `Authorization: Bearer <token>`.
    pub bearer: Option<BearerSpec>,
    /// A secret key in a header.
    pub api_key: Option<ApiKeySpec>,
    /// An HMAC of the body in a header.
    pub hmac: Option<HmacSpec>,
    /// Signatures as defined by Standard Webhooks.
    pub standard_webhooks: Option<WebhookSecretSpec>,
    /// Signatures of Stripe, in the header `Stripe-Signature`.
    pub stripe: Option<WebhookSecretSpec>,
    /// Signatures of GitHub, in the header `X-Hub-Signature-256`.
    pub github: Option<GithubSpec>,
}

/// A bearer token.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BearerSpec {
    /// The token.
    pub token_from: SecretRef,
    /// Previous token. It is accepted too while this field is set.
    pub previous_token_from: Option<SecretRef>,
}

/// A secret key in a header.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApiKeySpec {
    /// The key.
    pub key_from: SecretRef,
    /// Previous key. It is accepted too while this field is set.
    pub previous_key_from: Option<SecretRef>,
    /// Name of the header. Default X-API-Key.
    #[schemars(length(min = 1, max = 255))]
    pub header_name: Option<String>,
}

/// An HMAC of the body in a header.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = at_most_one(&["signedText", "signaturePayloadFormat"])))]
pub struct HmacSpec {
    /// The secret.
    pub secret_from: SecretRef,
    /// Previous secret. It is accepted too while this field is set.
    pub previous_secret_from: Option<SecretRef>,
    /// Name of the header. Default X-Signature.
    #[schemars(length(min = 1, max = 255))]
    pub header_name: Option<String>,
    /// Hash function. Default HmacSHA256.
    pub algorithm: Option<HmacAlgorithm>,
    /// Text before the signature. It may be empty. Default sha256=.
    #[schemars(length(max = 64))]
    pub signature_prefix: Option<String>,
    /// Header with the time of the request, as a whole number since 1970.
    #[schemars(length(min = 1, max = 255))]
    pub timestamp_header: Option<String>,
    /// Rejects requests whose time differs by more than this. Default 5m.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub timestamp_tolerance: Option<DurationText>,
    /// What is signed: Body, or TimestampDotBody. Default TimestampDotBody if timestampHeader is set, otherwise Body.
    pub signature_payload_format: Option<SignaturePayloadFormat>,
    /// Template of what is signed, with {{ body }}, {{ timestamp }} and {{ header.NAME }}. Use it instead of
    /// signaturePayloadFormat.
    #[schemars(length(min = 1))]
    pub signed_text: Option<String>,
    /// How the signature is written: Hex, in lower case, or Base64. Default Hex.
    pub signature_encoding: Option<Encoding>,
    /// Decodes the secret to get the key. Without it, the text of the secret is the key.
    pub secret_encoding: Option<Encoding>,
    /// Character between the entries of a header that has several. One entry with signaturePrefix must match.
    #[schemars(length(min = 1, max = 1))]
    pub separator: Option<String>,
    /// Text before the time in timestampHeader, such as t=.
    #[schemars(length(min = 1, max = 64))]
    pub timestamp_prefix: Option<String>,
    /// Unit of the time. Default Milliseconds.
    pub timestamp_unit: Option<TimestampUnit>,
}

/// Signs outgoing requests.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = at_most_one(&["signedText", "signaturePayloadFormat"])))]
pub struct HmacSigningSpec {
    /// The secret. Required, except with endpointsFrom, where each endpoint has its own.
    pub secret_from: Option<SecretRef>,
    /// Name of the header. Default X-Signature.
    #[schemars(length(min = 1, max = 255))]
    pub header_name: Option<String>,
    /// Hash function. Default HmacSHA256.
    pub algorithm: Option<HmacAlgorithm>,
    /// Text before the signature. It may be empty. Default sha256=.
    #[schemars(length(max = 64))]
    pub signature_prefix: Option<String>,
    /// Header for the time of the request, as a whole number since 1970. With separator, it may be that of the signature.
    #[schemars(length(min = 1, max = 255))]
    pub timestamp_header: Option<String>,
    /// What is signed: Body, or TimestampDotBody. Default TimestampDotBody if timestampHeader is set, otherwise Body.
    pub signature_payload_format: Option<SignaturePayloadFormat>,
    /// Template of what is signed, with {{ body }}, {{ timestamp }} and {{ header.NAME }}. Use it instead of
    /// signaturePayloadFormat.
    #[schemars(length(min = 1))]
    pub signed_text: Option<String>,
    /// How the signature is written: Hex, in lower case, or Base64. Default Hex.
    pub signature_encoding: Option<Encoding>,
    /// Decodes the secret to get the key. Without it, the text of the secret is the key.
    pub secret_encoding: Option<Encoding>,
    /// Character between the entries of the header. With it, an endpoint's previous_secret adds a second signature.
    #[schemars(length(min = 1, max = 1))]
    pub separator: Option<String>,
    /// Text before the time in timestampHeader, such as t=.
    #[schemars(length(min = 1, max = 64))]
    pub timestamp_prefix: Option<String>,
    /// Unit of the time. Default Milliseconds.
    pub timestamp_unit: Option<TimestampUnit>,
}

/// A webhook secret.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WebhookSecretSpec {
    /// The secret.
    pub secret_from: SecretRef,
    /// Previous secret. It is accepted too while this field is set.
    pub previous_secret_from: Option<SecretRef>,
    /// Rejects requests whose time differs by more than this. Default 5m.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub tolerance: Option<DurationText>,
}

/// A GitHub webhook secret.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GithubSpec {
    /// The secret.
    pub secret_from: SecretRef,
    /// Previous secret. It is accepted too while this field is set.
    pub previous_secret_from: Option<SecretRef>,
}

/// Credentials of outgoing requests: at most one method.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = at_most_one(&["bearer", "basic", "header", "oauth2", "google"])))]
pub struct OutboundAuthSpec {
    /// `Authorization: Bearer <token>`.
    pub bearer: Option<OutboundBearerSpec>,
    /// `Authorization: Basic …`.
    pub basic: Option<BasicSpec>,
    /// A secret value in any header.
    pub header: Option<HeaderAuthSpec>,
    /// OAuth 2 client credentials.
    pub oauth2: Option<OAuth2Spec>,
    /// An ID token of the worker's Google identity, as Cloud Run takes it. {} uses the defaults.
    pub google: Option<GoogleAuthSpec>,
}

/// An ID token of the worker's Google identity.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
pub struct GoogleAuthSpec {
    /// Audience of the token. Default: scheme, host and port of url. Required with urlFrom.
    #[schemars(length(min = 1, max = 2048))]
    pub audience: Option<String>,
}

/// A bearer token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OutboundBearerSpec {
    /// The token.
    pub token_from: SecretRef,
}

/// User name and password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BasicSpec {
    /// User name.
    pub username: String,
    /// Password.
    pub password_from: SecretRef,
}

/// A header with a secret value.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HeaderAuthSpec {
    /// Name of the header. Default Authorization.
    #[schemars(length(min = 1, max = 255))]
    pub name: Option<String>,
    /// Value of the header.
    pub value_from: SecretRef,
}

/// OAuth 2 client credentials.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = exactly_one(&["clientSecretFrom", "clientAssertionFrom"])
    .and(rule("!has(self.clientSecretFrom) || has(self.clientId)", "clientSecretFrom requires clientId"))))]
pub struct OAuth2Spec {
    /// Client ID. Required with clientSecretFrom.
    #[schemars(length(min = 1))]
    pub client_id: Option<String>,
    /// Client secret.
    pub client_secret_from: Option<SecretRef>,
    /// A signed JWT instead of a client secret, such as the token file of a Kubernetes service account.
    pub client_assertion_from: Option<SecretRef>,
    /// How client ID and secret are sent: Form (client_secret_post) or Basic (client_secret_basic). Default Form.
    pub client_authentication: Option<ClientAuthentication>,
    /// URL of the token endpoint.
    #[schemars(length(min = 1))]
    pub token_url: String,
    /// Requested scope.
    pub scope: Option<String>,
    /// Additional form fields of the token request.
    pub extra_params: Option<std::collections::BTreeMap<String, String>>,
}

/// Signature of outgoing requests. Only endpointsFrom can have standardWebhooks and another method.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = at_most_one(&["hmac", "like"])
    .and(rule("!has(self.secretFrom) || has(self.like)", "secretFrom requires like"))
    .and(rule("!has(self.previousSecretFrom) || has(self.secretFrom)", "previousSecretFrom requires secretFrom"))))]
pub struct SigningSpec {
    /// Signatures as defined by Standard Webhooks.
    pub standard_webhooks: Option<WebhookSigningSpec>,
    /// An HMAC of the body in a header.
    pub hmac: Option<HmacSigningSpec>,
    /// Signs as this sender does, so that a handler that was written for it accepts the requests.
    pub like: Option<KnownSender>,
    /// The secret for like. Required, except with endpointsFrom, where each endpoint has its own.
    pub secret_from: Option<SecretRef>,
    /// Previous secret for like, which adds a second signature. Only stripe, svix and paddle have room for one.
    pub previous_secret_from: Option<SecretRef>,
}

/// A well-known sender that signs with a shared secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
#[serde(rename_all = "lowercase")]
pub enum KnownSender {
    /// GitHub.
    Github,
    /// Facebook, Instagram and WhatsApp.
    Meta,
    /// Paddle Billing.
    Paddle,
    /// Shopify.
    Shopify,
    /// Slack.
    Slack,
    /// Stripe.
    Stripe,
    /// Svix.
    Svix,
    /// Twilio.
    Twilio,
}

/// Signatures as defined by Standard Webhooks.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" =
    rule("!has(self.previousSecretFrom) || has(self.secretFrom)", "previousSecretFrom requires secretFrom")))]
pub struct WebhookSigningSpec {
    /// The secret. Required, except with endpointsFrom, where each endpoint has its own.
    pub secret_from: Option<SecretRef>,
    /// Previous secret. Requests get a second signature with it while this field is set.
    pub previous_secret_from: Option<SecretRef>,
    /// How the names of the three headers begin: webhook- or svix-. Default webhook-.
    pub header_prefix: Option<HeaderPrefix>,
}
