//! `http.auth` of a Source: the methods that the admin API has too, those of well-known senders, and secrets in the URL.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::{
    auth::{InboundAuthSpec, WebhookSecretSpec},
    common::SecretRef,
};
use crate::{
    crd::exactly_one,
    value::{DurationText, POSITIVE_DURATION_PATTERN},
};

/// Authentication of webhooks: exactly one method.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = exactly_one(&[
    "bearer", "apiKey", "hmac", "standardWebhooks", "stripe", "github",
    "shopify", "slack", "svix", "paddle", "twilio", "meta", "sendgrid", "basic", "queryToken", "none",
])))]
pub struct SourceAuthSpec {
    /// The methods that the admin API has too.
    #[serde(flatten)]
    pub common: InboundAuthSpec,
    /// Signatures of Shopify, in the header `X-Shopify-Hmac-Sha256`.
    pub shopify: Option<ShopifySpec>,
    /// Signatures of Slack, in the header `X-Slack-Signature`. QueueBox responds to its URL verification.
    pub slack: Option<WebhookSecretSpec>,
    /// Signatures of Svix, in the header `svix-signature`.
    pub svix: Option<WebhookSecretSpec>,
    /// Signatures of Paddle Billing, in the header `Paddle-Signature`.
    pub paddle: Option<WebhookSecretSpec>,
    /// Signatures of Twilio, in the header `X-Twilio-Signature`.
    pub twilio: Option<TwilioSpec>,
    /// Signatures of Facebook, Instagram and WhatsApp. QueueBox responds to their verification requests.
    pub meta: Option<MetaSpec>,
    /// Signatures of SendGrid's Event Webhook.
    pub sendgrid: Option<SendgridSpec>,
    /// `Authorization: Basic …`.
    pub basic: Option<InboundBasicSpec>,
    /// A token in the query of the URL, for senders that let you set nothing else. It is never stored.
    pub query_token: Option<QueryTokenSpec>,
    /// No authentication: everyone who reaches the port can send messages. Write none: {}.
    pub none: Option<NoAuthSpec>,
}

/// No authentication.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("maxProperties" = 0))]
pub struct NoAuthSpec {}

/// The user name and password that a sender must present.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InboundBasicSpec {
    /// User name.
    pub username: String,
    /// Password.
    pub password_from: SecretRef,
    /// Previous password. It is accepted too while this field is set.
    pub previous_password_from: Option<SecretRef>,
}

/// A token in the query of the URL.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct QueryTokenSpec {
    /// The token.
    pub token_from: SecretRef,
    /// Previous token. It is accepted too while this field is set.
    pub previous_token_from: Option<SecretRef>,
    /// Name of the parameter. Default token.
    #[schemars(length(min = 1, max = 255))]
    pub parameter: Option<String>,
}

/// A Shopify webhook secret.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShopifySpec {
    /// The client secret of the app, or the webhook secret of the store.
    pub secret_from: SecretRef,
    /// Previous secret. It is accepted too while this field is set.
    pub previous_secret_from: Option<SecretRef>,
}

/// A Twilio secret, and the URL that Twilio signs.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TwilioSpec {
    /// The auth token of the account, or the secret of a shared key.
    pub secret_from: SecretRef,
    /// Previous secret. It is accepted too while this field is set.
    pub previous_secret_from: Option<SecretRef>,
    /// Public URL of this Source as Twilio calls it, without the query. It is part of the signature.
    #[schemars(length(min = 1))]
    pub url: String,
}

/// The secrets of a Meta app.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetaSpec {
    /// The app secret.
    pub secret_from: SecretRef,
    /// Previous secret. It is accepted too while this field is set.
    pub previous_secret_from: Option<SecretRef>,
    /// The verify token that you enter together with the URL.
    pub verify_token_from: SecretRef,
}

/// A SendGrid verification key.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SendgridSpec {
    /// The verification key, in Base64 or PEM.
    pub public_key_from: SecretRef,
    /// Previous key. It is accepted too while this field is set.
    pub previous_public_key_from: Option<SecretRef>,
    /// Rejects requests whose time differs by more than this. Without it, every time is accepted.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub tolerance: Option<DurationText>,
}
