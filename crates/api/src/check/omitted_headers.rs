//! Rules of `Destination.spec.omitHeaders`.

use std::collections::BTreeMap;

use queuebox_core::{
    OmittedHeaders, cloud_events,
    headers::{has_prefix, is_hop_by_hop},
    settings::BatchElement,
    signature::Part,
    standard_headers::MESSAGE_ID,
};

use super::{Checker, http::is_token, ignored};
use crate::{
    connectors::{
        DestinationConnector,
        http::{HttpDestination, HttpUrl},
    },
    spec::DestinationSpec,
};

pub(super) fn of(spec: &DestinationSpec) -> OmittedHeaders {
    let names = spec.omit_headers.as_deref().unwrap_or_default();
    OmittedHeaders::new(names, |name| has(spec.header_templates.as_ref(), name))
}

pub(super) fn check(checker: &Checker<'_>, spec: &DestinationSpec, connector: &DestinationConnector) {
    for (index, name) in spec.omit_headers.iter().flatten().enumerate() {
        let at = format!("spec.omitHeaders[{index}]");
        let name = name.to_ascii_lowercase();
        if !is_token(&name) || name.contains('*') {
            checker.error(&at, "must be the whole name of a header");
        } else if let Some(reason) = why_needed(&name, spec, connector) {
            checker.error(&at, format!("{name} cannot be left out: {reason}"));
        } else if let Some(warning) = warning(&name, spec, connector) {
            checker.warning(&at, warning);
        }
    }
}

fn has(headers: Option<&BTreeMap<String, String>>, name: &str) -> bool {
    headers.is_some_and(|headers| headers.keys().any(|it| it.eq_ignore_ascii_case(name)))
}

fn is_replaced(name: &str, spec: &DestinationSpec) -> bool {
    has(spec.headers.as_ref(), name) || has(spec.header_templates.as_ref(), name)
}

fn why_needed(name: &str, spec: &DestinationSpec, connector: &DestinationConnector) -> Option<&'static str> {
    let is_of_event = name == "content-type" || cloud_events::attribute(name, "").is_some();
    match connector {
        _ if spec.cloud_events.is_some() && is_of_event => Some("it is a part of the CloudEvent"),
        DestinationConnector::Nats(_) if has_prefix(name, "nats-") => Some("NATS reserves this header"),
        DestinationConnector::Http(http) => why_needed_by_http(name, spec, http),
        DestinationConnector::PubSub(_) if name == MESSAGE_ID && !is_replaced(name, spec) => {
            Some("Pub/Sub drops no repeats, so subscribers need it")
        }
        DestinationConnector::PubSub(it)
            if it.message_attributes.is_some() && it.sends(name) && !is_replaced(name, spec) =>
        {
            Some("messageAttributes lists it")
        }
        _ if !is_replaced(name, spec)
            && connector.aws().is_some_and(|it| it.settings.message_attributes.is_some() && it.sends(name)) =>
        {
            Some("messageAttributes lists it")
        }
        _ => None,
    }
}

fn why_needed_by_http(name: &str, spec: &DestinationSpec, http: &HttpDestination) -> Option<&'static str> {
    let is_among = |names: Vec<&str>| names.iter().any(|it| it.eq_ignore_ascii_case(name));
    let mut schemes = http.signing.iter().flat_map(|signing| &signing.signatures.hmac);
    let reads_header = |part: &Part| matches!(part, Part::Header(it) if it.eq_ignore_ascii_case(name));
    let is_signed = schemes.any(|scheme| scheme.text.iter().any(reads_header));
    match name {
        "host" | "content-type" => Some("HTTP needs it, but spec.headers can replace it"),
        "content-length" => Some("HTTP needs it"),
        "authorization" if matches!(http.url, HttpUrl::Endpoints(_)) => Some("it has the login of an endpoint"),
        _ if is_among(ignored::credential_headers(http)) => Some("http.auth sets it"),
        _ if is_among(ignored::signature_headers(http)) => Some("it is a part of the signature"),
        _ if is_signed && !is_replaced(name, spec) => Some("the signed text contains it"),
        _ => None,
    }
}

fn warning(name: &str, spec: &DestinationSpec, connector: &DestinationConnector) -> Option<&'static str> {
    let batch_has_no_headers = spec
        .batch
        .as_ref()
        .is_some_and(|batch| batch.element == Some(BatchElement::Payload) || spec.cloud_events.is_some());
    match connector {
        DestinationConnector::Http(_) if batch_has_no_headers && name != "user-agent" => {
            Some("has no effect: this batch has no headers of its messages")
        }
        // The elements of a batch have all headers of their messages.
        DestinationConnector::Http(_) if spec.batch.is_some() => None,
        DestinationConnector::RabbitMq(_) if name == MESSAGE_ID => Some("does not leave out the property message_id"),
        _ if is_hop_by_hop(name) => Some("has no effect: headers about the connection are not sent"),
        _ => None,
    }
}
