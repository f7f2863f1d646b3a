//! `spec.nats` of Destinations and Sources.

use std::time::Duration;

use queuebox_core::{
    settings::{
        KeyFallback, Readers,
        nats::{ConnectionSettings, DestinationSettings, Login, SourceSettings},
    },
    template::Column,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use super::{
    broker::{address, servers},
    definition::{DestinationDefinition, PUBLISH_TIMEOUT, SourceDefinition},
};
use crate::{
    check::{Checker, source::Attributes},
    crd::at_least_one,
    secret::Reference,
    spec::{
        common::{SecretRef, TlsSpec},
        source::AttributeHeadersSpec,
    },
    value::{DurationText, POSITIVE_DURATION_PATTERN},
};

/// Publishes messages to a NATS subject.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = at_least_one(&["subject", "subjectFrom"])))]
pub struct NatsDestinationSpec {
    /// Comma-separated list of servers, without credentials.
    #[schemars(length(min = 1))]
    pub servers: String,
    /// JetStream domain of the stream, if it is not that of the servers, as behind a leaf node.
    #[schemars(length(min = 1, max = 255))]
    pub domain: Option<String>,
    /// Subject, or a template for it.
    #[schemars(length(min = 1, max = 16384))]
    pub subject: Option<String>,
    /// Column of the outbox that contains the subject. It replaces subject.
    pub subject_from: Option<Column>,
    /// Waits until JetStream has stored the message. Without it, messages can be lost. Default true.
    pub jet_stream: Option<bool>,
    /// Longest time until JetStream acknowledges a message. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub timeout: Option<DurationText>,
    /// User name.
    #[schemars(length(min = 1))]
    pub username: Option<String>,
    /// Password.
    pub password_from: Option<SecretRef>,
    /// Token, instead of username and password.
    pub token_from: Option<SecretRef>,
    /// Credentials file (.creds) with the JWT and the seed of a user, instead of another login.
    pub credentials_from: Option<SecretRef>,
    /// Seed of a user's NKey, instead of another login.
    pub nkey_from: Option<SecretRef>,
    /// Private CA and client certificate.
    pub tls: Option<TlsSpec>,
    /// Begins the connection with the TLS handshake, for servers with handshake_first. Default false.
    pub tls_first: Option<bool>,
}

/// A NATS subject.
#[derive(Debug, Clone, PartialEq)]
pub struct NatsDestination {
    pub connection: ConnectionSettings<Reference>,
    pub settings: DestinationSettings,
}

impl DestinationDefinition for NatsDestination {
    type Spec = NatsDestinationSpec;

    fn check(checker: &Checker<'_>, spec: &Self::Spec) -> Option<Self> {
        let at = "spec.nats";
        let connection = check_servers(
            checker,
            at,
            &NatsFields {
                servers: &spec.servers,
                domain: spec.domain.as_ref(),
                username: spec.username.as_ref(),
                password_from: spec.password_from.as_ref(),
                token_from: spec.token_from.as_ref(),
                credentials_from: spec.credentials_from.as_ref(),
                nkey_from: spec.nkey_from.as_ref(),
                tls: spec.tls.as_ref(),
                tls_first: spec.tls_first,
            },
        );
        let subject = address(checker, at, "subject", spec.subject.as_ref(), spec.subject_from);
        if spec.jet_stream == Some(false) && spec.domain.is_some() {
            checker.error(&format!("{at}.domain"), "has no effect with jetStream: false");
        }
        if spec.jet_stream == Some(false) {
            checker.warning(
                &format!("{at}.jetStream"),
                "without JetStream the server acknowledges nothing, so messages can be lost",
            );
        }
        Some(Self {
            connection,
            settings: DestinationSettings {
                subject: subject?,
                jetstream: spec.jet_stream.unwrap_or(true),
                timeout: spec.timeout.map_or(PUBLISH_TIMEOUT, |timeout| timeout.0),
            },
        })
    }

    fn endpoint(&self) -> String {
        self.connection.servers.clone()
    }

    fn endpoint_in(spec: &Value) -> Option<&str> {
        spec["servers"].as_str()
    }
}

/// Reads a NATS JetStream stream.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct NatsSourceSpec {
    /// Comma-separated list of servers, without credentials.
    #[schemars(length(min = 1))]
    pub servers: String,
    /// JetStream domain of the stream, if it is not that of the servers, as behind a leaf node.
    #[schemars(length(min = 1, max = 255))]
    pub domain: Option<String>,
    /// Stream to read.
    #[schemars(length(min = 1, max = 255))]
    pub stream: String,
    /// Name of the durable consumer. QueueBox creates it if it does not exist.
    #[schemars(length(min = 1, max = 255))]
    pub durable: String,
    /// Reads only messages with this subject. Wildcards are allowed.
    #[schemars(length(min = 1, max = 255))]
    pub filter_subject: Option<String>,
    /// Time after which the server sends an unacknowledged message again. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub ack_wait: Option<DurationText>,
    /// Largest number of unacknowledged messages. Default 100.
    #[schemars(range(min = 1, max = 100_000))]
    pub batch_size: Option<u32>,
    /// One lets one worker at a time read, which keeps the order of the broker. All lets all workers read, in any
    /// order. Default One.
    pub readers: Option<Readers>,
    /// User name.
    #[schemars(length(min = 1))]
    pub username: Option<String>,
    /// Password.
    pub password_from: Option<SecretRef>,
    /// Token, instead of username and password.
    pub token_from: Option<SecretRef>,
    /// Credentials file (.creds) with the JWT and the seed of a user, instead of another login.
    pub credentials_from: Option<SecretRef>,
    /// Seed of a user's NKey, instead of another login.
    pub nkey_from: Option<SecretRef>,
    /// Private CA and client certificate.
    pub tls: Option<TlsSpec>,
    /// Begins the connection with the TLS handshake, for servers with handshake_first. Default false.
    pub tls_first: Option<bool>,
    /// States that messages contain an event type, so that topic can use {{ eventType }}. Default false.
    pub event_type_from_header: Option<bool>,
    /// Names of the headers that contain idempotency key, aggregate ID and event type.
    pub attribute_headers: Option<AttributeHeadersSpec>,
    /// Idempotency key of messages that have none: Digest (SHA-256 of the body) or Position (stream and sequence).
    /// If you set Digest, a second message with the same body is a doubtful repeat. By default it is passed on, and the
    /// key is the digest, or the position if idempotencyKeyPath is an empty list.
    pub idempotency_key_fallback: Option<KeyFallback>,
}

/// A NATS stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NatsSource {
    pub connection: ConnectionSettings<Reference>,
    pub settings: SourceSettings,
}

impl SourceDefinition for NatsSource {
    type Spec = NatsSourceSpec;

    fn check(checker: &Checker<'_>, spec: &Self::Spec, source: &mut Attributes<'_>) -> Option<Self> {
        let at = "spec.nats";
        source.use_broker_headers(checker, at, spec.attribute_headers.as_ref(), spec.event_type_from_header);
        for (field, name) in [("stream", &spec.stream), ("durable", &spec.durable)] {
            if name
                .chars()
                .any(|character| character.is_whitespace() || matches!(character, '.' | '*' | '>' | '/' | '\\'))
            {
                checker.error(
                    &format!("{at}.{field}"),
                    format!("{name:?} must not contain spaces, \".\", \"*\", \">\" or slashes"),
                );
            }
        }
        source.use_key_fallback(spec.idempotency_key_fallback);
        Some(Self {
            connection: check_servers(
                checker,
                at,
                &NatsFields {
                    servers: &spec.servers,
                    domain: spec.domain.as_ref(),
                    username: spec.username.as_ref(),
                    password_from: spec.password_from.as_ref(),
                    token_from: spec.token_from.as_ref(),
                    credentials_from: spec.credentials_from.as_ref(),
                    nkey_from: spec.nkey_from.as_ref(),
                    tls: spec.tls.as_ref(),
                    tls_first: spec.tls_first,
                },
            ),
            settings: SourceSettings {
                stream: spec.stream.clone(),
                durable: spec.durable.clone(),
                filter_subject: spec.filter_subject.clone(),
                ack_wait: spec.ack_wait.map_or(Duration::from_secs(30), |wait| wait.0),
                readers: spec.readers.unwrap_or(Readers::One),
                batch_size: spec.batch_size.unwrap_or(100) as usize,
            },
        })
    }
}

/// The fields of NATS servers.
struct NatsFields<'s> {
    servers: &'s str,
    domain: Option<&'s String>,
    username: Option<&'s String>,
    password_from: Option<&'s SecretRef>,
    token_from: Option<&'s SecretRef>,
    credentials_from: Option<&'s SecretRef>,
    nkey_from: Option<&'s SecretRef>,
    tls: Option<&'s TlsSpec>,
    tls_first: Option<bool>,
}

fn check_servers(checker: &Checker<'_>, at: &str, fields: &NatsFields<'_>) -> ConnectionSettings<Reference> {
    servers(checker, &format!("{at}.servers"), fields.servers, |server| {
        let (scheme, rest) = server.split_once("://").unwrap_or(("nats", server));
        if !matches!(scheme, "nats" | "tls") {
            return Some("must be host:port, or a URL that begins with nats:// or tls://");
        }
        if rest.contains('@') {
            return Some("must not contain credentials; use username and passwordFrom, or tokenFrom");
        }
        (rest.is_empty() || rest.contains(char::is_whitespace)).then_some("must contain a host")
    });
    let login = check_login(checker, at, fields);
    let has_tls = fields.tls.is_some() || fields.tls_first == Some(true);
    let names_no_protocol = fields.servers.split(',').any(|server| !server.contains("://"));
    // The other logins send only a signature.
    if matches!(login, Login::Password { .. } | Login::Token(_)) && names_no_protocol && !has_tls {
        let hint = "begin each server with tls://, or with nats:// if it has no TLS";
        checker.error_with_hint(&format!("{at}.servers"), "the password or token may be sent unencrypted", hint);
    }
    let is_invalid = |c: char| c.is_whitespace() || c.is_control() || ".*>".contains(c);
    if fields.domain.is_some_and(|domain| domain.contains(is_invalid)) {
        checker.error(&format!("{at}.domain"), "must not contain whitespace, dots, * or >");
    }
    ConnectionSettings {
        servers: fields.servers.to_owned(),
        domain: fields.domain.cloned(),
        login,
        tls: checker.tls(&format!("{at}.tls"), fields.tls),
        tls_first: fields.tls_first.unwrap_or(false),
    }
}

fn check_login(checker: &Checker<'_>, at: &str, fields: &NatsFields<'_>) -> Login<Reference> {
    let password = checker.optional_reference(&format!("{at}.passwordFrom"), fields.password_from);
    let token = checker.optional_reference(&format!("{at}.tokenFrom"), fields.token_from);
    if fields.username.is_some() != fields.password_from.is_some() {
        checker.error(at, "username and passwordFrom must be set together");
    }
    if fields.token_from.is_some() && (fields.username.is_some() || fields.password_from.is_some()) {
        checker.error(at, "set username and passwordFrom, or tokenFrom, not both");
    }
    let credentials = checker.optional_reference(&format!("{at}.credentialsFrom"), fields.credentials_from);
    let nkey = checker.optional_reference(&format!("{at}.nkeyFrom"), fields.nkey_from);
    let other = if token.is_some() { ("tokenFrom", true) } else { ("passwordFrom", password.is_some()) };
    checker.at_most_one(at, &[other, ("credentialsFrom", credentials.is_some()), ("nkeyFrom", nkey.is_some())]);
    let user =
        fields.username.cloned().zip(password).map(|(username, password)| Login::Password { username, password });
    let logins = [token.map(Login::Token), user, credentials.map(Login::Credentials), nkey.map(Login::NKey)];
    logins.into_iter().flatten().next().unwrap_or_default()
}
