//! Divides `cloudEvents` between the engine, which makes the event, and the connector, which names its content type.

use queuebox_api::checked::{self, DestinationConnector};
use queuebox_core::{
    cloud_events::{Binding, STRUCTURED, attribute},
    headers,
    settings::CloudEventsMode,
};
use queuebox_engine::cloud_events::CloudEvents;

pub(crate) fn for_engine(destination: &checked::Destination, relay: &checked::Relay) -> Option<CloudEvents> {
    let events = destination.cloud_events.clone()?;
    Some(CloudEvents {
        mode: events.mode,
        binding: binding(destination),
        source: events.source.unwrap_or_else(|| format!("/queuebox/{}", relay.name)),
        event_type: events.event_type,
        data_content_type: events.data_content_type,
        attributes: events.attributes,
        precedence: destination.header_precedence,
    })
}

/// The Destination with the content type of its bodies, and without the attributes, in its `headers`.
pub(crate) fn for_connector(destination: &checked::Destination) -> checked::Destination {
    let mut changed = destination.clone();
    if let Some(content_type) = content_type(destination) {
        let is_ours = |name: &str| name.eq_ignore_ascii_case("content-type") || attribute(name, "").is_some();
        changed.headers.retain(|(name, _)| !is_ours(name));
        match binding(destination) {
            Binding::Http | Binding::Nats => headers::set(&mut changed.headers, "Content-Type", content_type),
            Binding::Kafka | Binding::PubSub => headers::set(&mut changed.headers, "content-type", content_type),
            // There it is a property.
            Binding::RabbitMq => {}
        }
    }
    changed
}

/// The content type of the bodies, if they are CloudEvents.
pub(crate) fn content_type(destination: &checked::Destination) -> Option<&str> {
    destination.cloud_events.as_ref().map(|events| match events.mode {
        CloudEventsMode::Binary => events.data_content_type.as_str(),
        CloudEventsMode::Structured if destination.shared_body().is_some() => "application/cloudevents-batch+json",
        CloudEventsMode::Structured => STRUCTURED,
    })
}

fn binding(destination: &checked::Destination) -> Binding {
    match destination.connector {
        DestinationConnector::Http(_) => Binding::Http,
        DestinationConnector::RabbitMq(_) => Binding::RabbitMq,
        // AWS has no binding. Its events are structured, so only the name of their content type comes from here.
        DestinationConnector::Kafka(_) | DestinationConnector::Sqs(_) | DestinationConnector::Sns(_) => Binding::Kafka,
        DestinationConnector::Nats(_) => Binding::Nats,
        DestinationConnector::PubSub(_) => Binding::PubSub,
    }
}
