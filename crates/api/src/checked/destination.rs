//! A Destination and where it sends.

use queuebox_core::{
    OmittedHeaders,
    settings::{BatchSettings, CloudEventsMode, DeliverySettings, EndpointsFrom, HeaderPrecedence},
    template::Template,
};

use super::Transform;
use crate::connectors::{DestinationConnector, http::HttpUrl};

/// A Destination, with what the Relay that uses it adds.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Destination {
    /// Name.
    pub name: String,
    /// What the engine acts on.
    pub settings: DeliverySettings,
    /// Sent with each message.
    pub headers: Vec<(String, String)>,
    /// Whether a message can replace them.
    pub header_precedence: Option<HeaderPrecedence>,
    /// `omitHeaders`.
    pub omitted_headers: OmittedHeaders,
    /// Sends several messages in a request.
    pub batch: Option<BatchSettings>,
    /// Makes the body of such a request.
    pub batch_transform: Option<Transform>,
    /// Reshapes the payload after the route's transform.
    pub transform: Option<Transform>,
    /// Sends each message as a CloudEvent.
    pub cloud_events: Option<CloudEvents>,
    /// Where it sends.
    pub connector: DestinationConnector,
}

impl Destination {
    /// The settings of `batch`, if its messages share one body. A broker keeps them apart.
    pub fn shared_body(&self) -> Option<BatchSettings> {
        self.batch.filter(|_| matches!(self.connector, DestinationConnector::Http(_)))
    }

    /// `http.endpointsFrom`.
    pub fn endpoints(&self) -> Option<&EndpointsFrom> {
        let DestinationConnector::Http(http) = &self.connector else { return None };
        if let HttpUrl::Endpoints(from) = &http.url { Some(from) } else { None }
    }
}

/// `cloudEvents`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CloudEvents {
    /// Where the attributes go.
    pub mode: CloudEventsMode,
    /// `None` = named after the Relay.
    pub source: Option<String>,
    /// The attribute `type`.
    pub event_type: Template,
    /// `Content-Type` of the Destination's `headers`, or that of JSON.
    pub data_content_type: String,
    /// The attributes in the Destination's `headers`.
    pub attributes: Vec<(String, String)>,
}
