//! `spec.http` of Sources. Authentication is in `auth`, since the admin API uses it too.

mod destination;

use queuebox_core::{
    headers::SECRET_HEADERS,
    senders::{DefaultKey, Success},
    settings::http::SourceSettings,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

pub use self::destination::{EndpointsFromSpec, HttpDestination, HttpDestinationSpec, HttpUrl, ProxySpec};
use super::definition::SourceDefinition;
use crate::{
    check::{Checker, body, handshake, http, inbound_auth::source_auth, source::Attributes},
    checked::{Handshake, InboundAuth, Origins},
    spec::{handshake::HandshakeSpec, senders::SourceAuthSpec},
};

/// Receives webhooks.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpSourceSpec {
    /// Path after inbox.basePath of the Relay, such as /github. Must be unique in the Relay.
    #[schemars(length(min = 1, max = 1024), regex(pattern = "^/"))]
    pub path: String,
    /// Header with the idempotency key.
    #[schemars(length(min = 1, max = 255))]
    pub idempotency_key_header: Option<String>,
    /// Header with the event type.
    #[schemars(length(min = 1, max = 255))]
    pub event_type_header: Option<String>,
    /// Header with the aggregate ID.
    #[schemars(length(min = 1, max = 255))]
    pub aggregate_id_header: Option<String>,
    /// Stores each element of a JSON array, or each line of NDJSON, as a message of its own: all of a request, or none.
    /// Default false.
    pub split: Option<bool>,
    /// JSONPath of the array to split, such as $.events. It implies split. The fields around the array are not stored.
    #[schemars(length(min = 1))]
    pub split_path: Option<String>,
    /// Stores the query of the URL, without tokens, as the header x-received-query. Default false.
    pub store_query: Option<bool>,
    /// Receives CloudEvents in binary or structured mode, and batches of them. Their source and id are the idempotency
    /// key, and their type is the default event type. Default false.
    pub cloud_events: Option<bool>,
    /// What an invalid element of a batch causes: Reject refuses the whole request, and DeadLetter stores the element as
    /// a dead letter next to the others. Needs split or cloudEvents. Default Reject, or DeadLetter with auth.sendgrid.
    pub invalid_elements: Option<InvalidElements>,
    /// Authentication of requests. Required. To accept every request, write auth: {none: {}}.
    pub auth: Option<SourceAuthSpec>,
    /// Requests with which the sender tests the URL. The first rule that matches gives the response.
    #[schemars(length(max = 8))]
    pub handshakes: Option<Vec<HandshakeSpec>>,
    /// Keeps a verified webhook that the Source refuses as a dead letter, with its body before the transform. Needs
    /// auth. Required if the Source also has a transform, which may be there to remove personal data. Otherwise
    /// default true with auth.
    pub keep_refused: Option<bool>,
    /// Status of the response to a new or filtered webhook: 200 or 202. Default 202, or 200 if the sender in auth
    /// requires it.
    #[schemars(range(min = 200, max = 202))]
    pub success_status: Option<u16>,
    /// Body of the response to an accepted webhook. Knative and Dapr need None. With Never, errors have no body either.
    /// Default Json, or what the sender in auth requires.
    pub response_body: Option<ResponseBody>,
    /// Limits requests. Each worker gets an equal share of the limit.
    pub rate_limit: Option<RateLimitSpec>,
}

impl HttpSourceSpec {
    fn verifies(&self) -> bool {
        self.auth.as_ref().is_some_and(|auth| auth.none.is_none())
    }

    pub(crate) fn splits(&self) -> bool {
        self.split == Some(true) || self.split_path.is_some()
    }
}

/// What an invalid element of a batch causes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub enum InvalidElements {
    /// The whole request is refused.
    Reject,
    /// The element is stored as a dead letter.
    DeadLetter,
}

/// Body of the response to an accepted webhook.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub enum ResponseBody {
    /// What became of the message, as JSON.
    Json,
    /// No body.
    None,
    /// No body, not even for an error.
    Never,
}

/// A rate limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RateLimitSpec {
    /// Requests per minute for the whole Relay.
    #[schemars(range(min = 1, max = 100_000_000))]
    pub requests_per_minute: u32,
}

/// Webhooks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpSource {
    pub settings: SourceSettings,
    /// Who may post; `None` = anyone.
    pub auth: Option<InboundAuth>,
    /// How the sender tests the URL.
    pub handshakes: Vec<Handshake>,
}

fn with_body(checker: &Checker<'_>, success: Success, body: Option<ResponseBody>) -> Success {
    match (body, success) {
        (Some(ResponseBody::None | ResponseBody::Never), Success::Accepted) => Success::AcceptedEmpty,
        (Some(ResponseBody::None | ResponseBody::Never), Success::Ok) => Success::Empty,
        (Some(ResponseBody::Json), Success::Empty) | (Some(_), Success::Twiml) => {
            let message = "the sender of spec.http.auth requires another response";
            checker.error_with_hint("spec.http.responseBody", message, "remove it");
            success
        }
        _ => success,
    }
}

fn keeps_invalid_elements(checker: &Checker<'_>, spec: &HttpSourceSpec) -> bool {
    let has_batches = spec.splits() || spec.cloud_events == Some(true);
    if !has_batches && spec.invalid_elements.is_some() {
        checker.error_with_hint(
            "spec.http.invalidElements",
            "needs split or cloudEvents",
            "set one of them, or remove it",
        );
    }
    // SendGrid cannot correct a batch, and drops all of it after a day.
    let is_sendgrid = spec.auth.as_ref().is_some_and(|auth| auth.sendgrid.is_some());
    has_batches && spec.invalid_elements.map_or(is_sendgrid, |it| it == InvalidElements::DeadLetter)
}

fn keeps_refused(checker: &Checker<'_>, spec: &HttpSourceSpec, has_transform: bool) -> bool {
    if spec.keep_refused == Some(true) && !spec.verifies() {
        checker.error_with_hint(
            "spec.http.keepRefused",
            "needs auth: only verified webhooks are kept",
            "set auth, or remove it",
        );
    }
    if spec.keep_refused.is_none() && spec.verifies() && has_transform {
        checker.error_with_hint(
            "spec.http.keepRefused",
            "required, because the Source has a transform",
            "add \"keepRefused: true\" to keep the whole bodies of refused webhooks for a replay, or \
             \"keepRefused: false\" if the transform removes data that must not reach the database",
        );
    }
    spec.verifies() && spec.keep_refused.unwrap_or(true)
}

/// Whether `origins` reads the key only where its sender guarantees one.
fn is_guaranteed(origins: &Origins, key: DefaultKey) -> bool {
    origins.expression.is_none()
        && origins.header.as_ref().is_none_or(|name| key.header.is_some_and(|own| own.eq_ignore_ascii_case(name)))
        && origins.paths.iter().all(|path| key.paths.contains(&path.as_str()))
}

impl SourceDefinition for HttpSource {
    type Spec = HttpSourceSpec;

    fn check(checker: &Checker<'_>, spec: &Self::Spec, source: &mut Attributes<'_>) -> Option<Self> {
        source.has_event_type |= spec.event_type_header.is_some();
        http::check_route_path(checker, "spec.http.path", &spec.path);
        // Even a port on a loopback address can have a proxy in front of it.
        if spec.auth.is_none() {
            checker.error_with_hint(
                "spec.http.auth",
                "required",
                "set the sender's signature or token, or add \"auth: {none: {}}\" if everyone who reaches the port may \
                 send messages",
            );
        }
        let sender = source_auth(checker, "spec.http.auth", spec.auth.as_ref());
        source.largest_body_bytes = sender.largest_body_bytes;
        let success = sender.success(checker, "spec.http.successStatus", spec.success_status);
        let auth = sender.auth;
        let mut handshakes = handshake::all(checker, spec.handshakes.as_deref().unwrap_or_default(), auth.as_ref());
        handshakes.extend(sender.handshakes);
        let secret: Vec<&str> =
            SECRET_HEADERS.into_iter().chain(auth.as_ref().map(InboundAuth::headers).unwrap_or_default()).collect();
        let named = |field: &str, name: Option<&String>| {
            let name = name?;
            let at = format!("spec.http.{field}");
            checker.header_name(&at, name);
            if secret.iter().any(|header| header.eq_ignore_ascii_case(name)) {
                checker.error(&at, format!("{name} is a secret header: it is not stored and cannot be used here"));
            }
            Some(name.clone())
        };
        source.idempotency_key.header = named("idempotencyKeyHeader", spec.idempotency_key_header.as_ref());
        source.event_type.header = named("eventTypeHeader", spec.event_type_header.as_ref());
        source.aggregate_id.header = named("aggregateIdHeader", spec.aggregate_id_header.as_ref());
        let has_key = spec.idempotency_key_header.is_some()
            || source.spec.idempotency_key_path.is_some()
            || source.spec.idempotency_key_expression.is_some()
            || source.spec.idempotency_key_from.is_some()
            || spec.cloud_events == Some(true);
        let default_key = sender.key.filter(|_| !has_key);
        if let Some(key) = default_key {
            source.idempotency_key.header = key.header.map(str::to_owned);
            source.idempotency_key.paths = key.paths.iter().map(|path| (*path).to_owned()).collect();
        } else if !has_key {
            checker.error_with_hint(
                "spec",
                "no idempotency key",
                "set idempotencyKeyPath, idempotencyKeyExpression or http.idempotencyKeyHeader to the id of the event, \
                 or idempotencyKeyFrom: None if it has none",
            );
        }
        source.has_guaranteed_key = spec.cloud_events != Some(true)
            && sender.key.is_some_and(|key| is_guaranteed(&source.idempotency_key, key));
        body::mode(checker, spec, source);
        let stored_headers = source.spec.stored_headers.as_deref().unwrap_or_default();
        body::no_secret_is_stored(checker, stored_headers, &secret[SECRET_HEADERS.len()..]);
        if let Some(name) = source
            .spec
            .scheduled_at_header
            .as_ref()
            .filter(|name| secret.iter().any(|it| it.eq_ignore_ascii_case(name)))
        {
            checker.error("spec.scheduledAtHeader", format!("{name} is a secret header: it cannot be used here"));
        }
        let success = with_body(checker, success, spec.response_body);
        source.split_path.clone_from(&spec.split_path);
        source.settings.keeps_invalid_elements = keeps_invalid_elements(checker, spec);
        source.settings.keeps_refused = keeps_refused(checker, spec, source.spec.transform.is_some());
        source.settings.key_from_digest = default_key.is_some_and(|key| key.or_digest);
        Some(Self {
            settings: SourceSettings {
                path: spec.path.clone(),
                stores_query: spec.store_query == Some(true),
                explains_errors: spec.response_body != Some(ResponseBody::Never),
                success,
                requests_per_minute: spec.rate_limit.map(|limit| limit.requests_per_minute),
            },
            auth,
            handshakes,
        })
    }
}
