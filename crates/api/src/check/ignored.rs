//! Warnings about settings of a Destination that would have no effect.

use queuebox_core::{
    headers::{has_prefix, is_hop_by_hop},
    settings::{HttpMethod, RetryAfterScope},
};

use super::{Checker, omitted_headers};
use crate::{
    checked::{self, DestinationConnector, OutboundAuth},
    connectors::http::HttpDestination,
    spec::{DestinationSpec, destination::BreakerMode},
};

const OWN: &str = "QueueBox sets this header, unless omitHeaders lists it";

pub(super) fn destination(checker: &Checker<'_>, spec: &DestinationSpec, connector: &DestinationConnector) {
    headers(checker, spec, connector);
    retry_after(checker, spec, connector);
    if let Some(breaker) = spec.breaker.filter(|breaker| breaker.mode == Some(BreakerMode::Disabled)) {
        for (field, is_set) in [("failures", breaker.failures.is_some()), ("openFor", breaker.open_for.is_some())] {
            if is_set {
                checker.warning(&format!("spec.breaker.{field}"), "has no effect with mode Disabled");
            }
        }
    }
    let Some(http) = &spec.connector.http else { return };
    if http.auth.as_ref().is_some_and(|auth| *auth == Default::default()) {
        checker.warning("spec.http.auth", "is empty, so requests have no credentials");
    }
    if http.endpoints_from.is_none() && http.signing.as_ref().is_some_and(|signing| *signing == Default::default()) {
        checker.warning("spec.http.signing", "is empty, so requests are not signed");
    }
}

fn headers(checker: &Checker<'_>, spec: &DestinationSpec, connector: &DestinationConnector) {
    let headers: Vec<(&String, &String)> = spec.headers.iter().flatten().collect();
    if headers.is_empty() && spec.header_precedence.is_some() {
        checker.warning("spec.headerPrecedence", "has no effect without headers");
    }
    for (index, (name, value)) in headers.iter().enumerate() {
        let at = format!("spec.headers.{name}");
        if let Some(reason) = why_not_sent(name, spec, connector) {
            checker.warning(&at, format!("has no effect: {reason}"));
        } else if let Some((later, _)) = headers[index + 1..].iter().find(|(it, _)| it.eq_ignore_ascii_case(name)) {
            checker.warning(&at, format!("has no effect: {later} is the same header"));
        } else if misses_content_type_property(name, value, spec) {
            checker
                .warning(&at, "does not change the property content_type of JSON: set rabbitmq.properties.contentType");
        } else if value.contains("{{") {
            checker.warning(&at, "is sent as written: only headerTemplates have placeholders");
        }
    }
    for name in spec.header_templates.iter().flat_map(|templates| templates.keys()) {
        if let Some(reason) = why_not_sent(name, spec, connector) {
            checker.warning(&format!("spec.headerTemplates.{name}"), format!("has no effect: {reason}"));
        }
    }
}

/// Whether a header names a kind of JSON, while RabbitMQ's property would still say `application/json`.
fn misses_content_type_property(name: &str, value: &str, spec: &DestinationSpec) -> bool {
    let Some(rabbitmq) = &spec.connector.rabbitmq else { return false };
    let is_set =
        spec.cloud_events.is_some() || rabbitmq.properties.as_ref().is_some_and(|it| it.content_type.is_some());
    !is_set && name.eq_ignore_ascii_case("content-type") && value.contains("json") && value != "application/json"
}

fn why_not_sent(name: &str, spec: &DestinationSpec, connector: &DestinationConnector) -> Option<&'static str> {
    let is = |names: &[&str]| names.iter().any(|it| it.eq_ignore_ascii_case(name));
    let of_connection = is_hop_by_hop(name).then_some("headers about the connection are not sent");
    match connector {
        _ if connector.protocol().sets(name) && !omitted_headers::of(spec).contains(name) => Some(OWN),
        DestinationConnector::RabbitMq(_) if is(&["cc", "bcc", "x-death", "x-delivery-count"]) => {
            Some("RabbitMQ reserves this header")
        }
        DestinationConnector::RabbitMq(_) => of_connection,
        DestinationConnector::Kafka(_) => None,
        DestinationConnector::Nats(_) if has_prefix(name, "nats-") => Some("NATS reserves this header"),
        _ if connector.aws().is_some_and(|aws| !aws.sends(name)) => Some("messageAttributes does not list it"),
        DestinationConnector::PubSub(pubsub) if !pubsub.sends(name) => Some("messageAttributes does not list it"),
        DestinationConnector::PubSub(_)
        | DestinationConnector::Nats(_)
        | DestinationConnector::Sqs(_)
        | DestinationConnector::Sns(_) => of_connection,
        DestinationConnector::Http(http) if is(&credential_headers(http)) => Some("http.auth sets this header"),
        DestinationConnector::Http(http) if is(&signature_headers(http)) => Some("http.signing sets this header"),
        DestinationConnector::Http(http) if http.settings.method == HttpMethod::Get && is(&["content-type"]) => {
            Some("GET sends no body")
        }
        DestinationConnector::Http(_) => of_connection.filter(|_| !is(&["host"])),
    }
}

pub(super) fn credential_headers(http: &HttpDestination) -> Vec<&str> {
    match &http.auth {
        None => Vec::new(),
        Some(OutboundAuth::Header { name, .. }) => vec![name],
        Some(_) => vec!["authorization"],
    }
}

pub(super) fn signature_headers(http: &HttpDestination) -> Vec<&str> {
    http.signing.as_ref().map(|signing| signing.signatures.headers()).unwrap_or_default()
}

fn retry_after(checker: &Checker<'_>, spec: &DestinationSpec, connector: &DestinationConnector) {
    let reason = match connector {
        DestinationConnector::Http(http) => {
            let is_permanent = |status: u16| http.settings.permanent_statuses.iter().any(|rule| rule.covers(status));
            (is_permanent(429) && is_permanent(503)).then_some("permanentStatuses contains 429 and 503")
        }
        _ => Some("only HTTP receivers send Retry-After"),
    };
    let is_off = spec.retry_after_max.is_some_and(|max| max.0.is_zero());
    if let Some(reason) = reason.filter(|_| spec.retry_after_max.is_some() && !is_off) {
        checker.warning("spec.retryAfterMax", format!("has no effect: {reason}"));
    }
    let reason = reason.or(is_off.then_some("retryAfterMax is 0s"));
    if let Some(reason) = reason.filter(|_| spec.retry_after_scope == Some(RetryAfterScope::Destination)) {
        checker.warning("spec.retryAfterScope", format!("has no effect: {reason}"));
    }
}

/// The `routingKey` of a route whose destinations have none. `checker` is the Relay.
pub(super) fn routing_keys(checker: &Checker<'_>, routes: &[checked::Route], destinations: &[checked::Destination]) {
    let has_none = |name: &String| {
        let connector = destinations.iter().find(|it| it.name == *name).map(|it| &it.connector);
        connector.is_some_and(|it| !it.uses_routing_key())
    };
    for (index, route) in routes.iter().enumerate() {
        if route.routing_key.is_some() && route.destinations.iter().all(has_none) {
            checker
                .warning(&format!("spec.routes[{index}].routingKey"), "has no effect: only RabbitMQ and Kafka use it");
        }
    }
}

/// `http.forwardQuery` of a Destination whose Relay stores no query. `checker` is the Relay.
pub(super) fn forwarded_queries(
    checker: &Checker<'_>,
    sources: &[checked::Source],
    destinations: &[checked::Destination],
) {
    if sources
        .iter()
        .any(|it| matches!(&it.connector, checked::SourceConnector::Http(http) if http.settings.stores_query))
    {
        return;
    }
    for checked::Destination { name, connector, .. } in destinations {
        if matches!(connector, DestinationConnector::Http(http) if http.settings.forwards_query) {
            let message =
                format!("http.forwardQuery of Destination {name} has no effect: no Source has http.storeQuery");
            checker.warning("spec.routes", message);
        }
    }
}

/// A proxy in `pod.env` of a Relay that a Destination would bypass. `checker` is the Relay.
pub(super) fn proxy_variables(checker: &Checker<'_>, variables: &[String], destinations: &[checked::Destination]) {
    let is_direct =
        |it: &&checked::Destination| matches!(&it.connector, DestinationConnector::Http(http) if http.proxy.is_none());
    let Some(direct) = destinations.iter().find(is_direct) else { return };
    for (index, name) in variables.iter().enumerate() {
        if ["http_proxy", "https_proxy", "all_proxy"].iter().any(|it| it.eq_ignore_ascii_case(name)) {
            let message = format!("{name} has no effect on Destination {}: set its http.proxy", direct.name);
            checker.warning(&format!("spec.pod.env[{index}]"), message);
        }
    }
}
