//! Finds the headers that a destination would send, without reading any secret.

use queuebox_api::checked::{Destination, DestinationConnector, OutboundAuth};
use queuebox_core::{signature::Signatures, standard_headers::Protocol};
use queuebox_engine::outbox::preview::Forecast;

/// A request has these headers whether or not the manifest names them.
const ALWAYS_SENT: [&str; 3] = ["content-type", "host", "user-agent"];

/// The signatures of each request, with the names of their headers in lower case.
pub(super) fn signatures(destination: &Destination) -> Signatures {
    let signing =
        if let DestinationConnector::Http(http) = &destination.connector { http.signing.as_ref() } else { None };
    let mut signatures = signing.map_or(Signatures { standard: None, hmac: Vec::new() }, |it| it.signatures.clone());
    for scheme in &mut signatures.hmac {
        scheme.header.make_ascii_lowercase();
        if let Some(timestamp) = &mut scheme.timestamp {
            timestamp.header.make_ascii_lowercase();
        }
    }
    signatures
}

/// The names of the headers and properties of a message, without the signatures. Only HTTP ignores their case.
pub(super) fn names(destination: &Destination, forecast: &Forecast) -> Vec<String> {
    let mut names: Vec<String> = destination.headers.iter().map(|(name, _)| name.clone()).collect();
    let omitted = &destination.omitted_headers;
    let mut added = Vec::new();
    // A request with a batch has no header of any one message.
    if destination.shared_body().is_none() {
        names.extend(forecast.header_names.iter().filter(|name| omitted.lets_pass(name)).cloned());
        let protocol = destination.connector.protocol();
        added.extend(forecast.standard_headers.iter().copied().filter(|name| protocol.sets(name)));
        // RabbitMQ has a property for it.
        if forecast.has_content_type && protocol != Protocol::RabbitMq {
            added.push("content-type");
        }
    }
    match &destination.connector {
        DestinationConnector::Http(_) => added.push("user-agent"),
        DestinationConnector::RabbitMq(rabbitmq) => {
            names.extend(rabbitmq.settings.properties.iter().map(|(it, _)| format!("(property {})", it.as_str())));
        }
        _ => {}
    }
    names.extend(added.into_iter().filter(|name| omitted.contains(name)).map(|name| format!("(no standard {name})")));
    if let DestinationConnector::PubSub(pubsub) = &destination.connector {
        names.retain(|name| pubsub.sends(name));
    }
    let DestinationConnector::Http(http) = &destination.connector else { return names };
    names.extend(http.auth.as_ref().map(|auth| match auth {
        OutboundAuth::Header { name, .. } => name.clone(),
        _ => "authorization".to_owned(),
    }));
    names.iter_mut().for_each(|name| name.make_ascii_lowercase());
    names.retain(|name| !ALWAYS_SENT.contains(&name.as_str()));
    let column = destination.endpoints().and_then(|from| from.headers_column.as_ref());
    names.extend(column.map(|column| format!("(those in the column {column})")));
    names
}
