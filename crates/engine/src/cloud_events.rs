//! Makes a CloudEvent of a delivery: the last step before the connector.
//!
//! An attribute comes from the first of: a header of the message, a header of the Destination, the settings and
//! the row. So an event that was received keeps its identity, whatever binding it came with.

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use queuebox_core::{
    Fault,
    cloud_events::{Binding, attribute, problem},
    message::Format,
    ports::Delivery,
    settings::{CloudEventsMode, HeaderPrecedence},
    template::{Template, TemplateContext},
};
use serde_json::value::RawValue;

use crate::transform::iso_8601;

/// `Destination.spec.cloudEvents`.
#[derive(Debug, Clone)]
pub struct CloudEvents {
    /// Where the attributes go.
    pub mode: CloudEventsMode,
    /// The protocol of the destination.
    pub binding: Binding,
    /// The attribute `source`.
    pub source: String,
    /// The attribute `type`.
    pub event_type: Template,
    /// The attribute `datacontenttype` of JSON. The connector sends the content type of the body itself.
    pub data_content_type: String,
    /// The attributes in the Destination's `headers`.
    pub attributes: Vec<(String, String)>,
    /// Whether these or the headers of a message win.
    pub precedence: Option<HeaderPrecedence>,
}

impl CloudEvents {
    /// Replaces the attributes among the headers of `delivery` by those of this mode and binding.
    pub(super) fn apply(&self, delivery: &mut Delivery) -> Result<(), Fault> {
        delivery.demand_json_if(|| self.event_type.needs_payload())?;
        // The content type of the Destination is that of JSON, so bytes must not fall back to it.
        if delivery.format == Format::Bytes(None) {
            delivery.format = Format::Bytes(delivery.format.sent_as(None).map(str::to_owned));
        }
        let attributes = self.take_attributes(delivery)?;
        match self.mode {
            CloudEventsMode::Binary => {
                let is_header = |name: &str| name != "datacontenttype" || self.binding == Binding::Nats;
                let headers = attributes.iter().filter(|(name, _)| is_header(name));
                delivery.headers.extend(headers.map(|(name, value)| self.binding.header(name, value)));
            }
            CloudEventsMode::Structured => {
                let envelope = envelope(&attributes, &delivery.payload, &delivery.format)?;
                let data = std::mem::replace(&mut delivery.payload, envelope);
                delivery.data = Some(if delivery.format.is_json() { data } else { Bytes::new() });
                delivery.format = Format::Json;
            }
        }
        Ok(())
    }

    fn take_attributes(&self, delivery: &mut Delivery) -> Result<BTreeMap<String, String>, Fault> {
        let mut attributes = BTreeMap::from([
            ("id".to_owned(), delivery.id.to_string()),
            ("source".to_owned(), self.source.clone()),
            // An empty type is refused below, unless the message has one of its own.
            ("type".to_owned(), self.event_type.render(&TemplateContext::from(&*delivery)).unwrap_or_default()),
            ("time".to_owned(), iso_8601(delivery.created_at_us)),
        ]);
        attributes.extend(self.attributes.iter().cloned());
        delivery.headers.retain(|(header, value)| {
            // Receivers tell the mode by the content type, so that of the message must not replace ours.
            let Some((name, value)) = attribute(header, value) else {
                return !header.eq_ignore_ascii_case("content-type");
            };
            if !value.is_empty() {
                attributes.insert(name, value.into_owned());
            }
            false
        });
        if HeaderPrecedence::of(self.precedence, &delivery.headers) == HeaderPrecedence::Destination {
            attributes.extend(self.attributes.iter().cloned());
        }
        attributes.insert("specversion".to_owned(), "1.0".to_owned());
        match delivery.format.sent_as(Some(&self.data_content_type)) {
            Some(content_type) => attributes.insert("datacontenttype".to_owned(), content_type.to_owned()),
            None => attributes.remove("datacontenttype"),
        };
        for (name, value) in &mut attributes {
            if let Some(problem) = problem(name, value) {
                return Err(invalid(name, problem));
            }
            if name == "time" {
                // Written again, because the parser accepts more than RFC 3339.
                let time = value.parse::<jiff::Timestamp>();
                *value = time.map_err(|_| invalid(name, "it must be a time such as 2030-01-31T12:00:00Z"))?.to_string();
            }
        }
        Ok(attributes)
    }
}

fn invalid(name: &str, problem: &str) -> Fault {
    Fault::refused("cloud_event", format!("invalid CloudEvents attribute {name:?}: {problem}"))
}

/// The JSON event format. JSON goes in as it is, so that numbers keep their digits.
fn envelope(attributes: &BTreeMap<String, String>, payload: &[u8], format: &Format) -> Result<Bytes, Fault> {
    let members: Vec<String> =
        attributes.iter().map(|(name, value)| format!("\"{name}\":{}", serde_json::Value::from(&**value))).collect();
    let mut event = format!("{{{}", members.join(","));
    if format.is_json() {
        // Not every table makes sure of JSON, and other text could add members to the envelope.
        let data: &RawValue = serde_json::from_slice(payload).map_err(|error| {
            Fault::refused("cloud_event", format!("the payload of a structured CloudEvent must be JSON: {error}"))
        })?;
        event.extend([",\"data\":", data.get()]);
    } else if *format != Format::Absent {
        event.extend([",\"data_base64\":\"", &BASE64.encode(payload), "\""]);
    }
    event.push('}');
    Ok(event.into())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use queuebox_core::{Class, Uuid, template::Vocabulary};

    use super::*;

    fn event(
        mode: CloudEventsMode,
        binding: Binding,
        headers: &[(&str, &str)],
        payload: &str,
    ) -> Result<Delivery, Fault> {
        event_of(Format::Json, mode, binding, headers, payload)
    }

    fn event_of(
        format: Format,
        mode: CloudEventsMode,
        binding: Binding,
        headers: &[(&str, &str)],
        payload: &str,
    ) -> Result<Delivery, Fault> {
        let mut delivery = Delivery {
            id: Uuid::nil(),
            topic: "order.created".to_owned(),
            key: None,
            attributes: Default::default(),
            payload: payload.to_owned().into(),
            data: None,
            format,
            headers: headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
            attempt: 0,
            created_at_us: 1_790_000_000_123_456,
            scheduled_at: 0,
            routing_key: None,
            lane: 0,
            time_left: Duration::from_secs(30),
            freshness: None,
        };
        let settings = CloudEvents {
            mode,
            binding,
            source: "/shop".to_owned(),
            event_type: Template::parse("com.shop.{{ topic }}", Vocabulary::Address).unwrap(),
            data_content_type: "application/json".to_owned(),
            attributes: vec![("tenant".to_owned(), "a".to_owned())],
            precedence: None,
        };
        settings.apply(&mut delivery).map(|()| delivery)
    }

    #[test]
    fn each_binding_names_and_encodes_the_attributes_of_a_received_event() {
        let received = [
            ("CE-ID", "e-1"),
            ("ce_source", "/a%20b"),
            ("cloudEvents:time", "2030-01-31T13:00:00+01:00"),
            ("ce-subject", "Euro%20%E2%82%AC"),
            ("ce-tenant", " "),
            ("ce-specversion", "0.3"),
            ("Content-Type", "application/cloudevents+json"),
            ("x-kept", "1"),
        ];
        let headers = |binding| {
            let sent = event(CloudEventsMode::Binary, binding, &received, "{}").unwrap();
            assert_eq!(sent.payload, "{}");
            sent.headers.iter().map(|(name, value)| format!("{name}={value};")).collect::<String>()
        };
        let encoded = "x-kept=1;ce-id=e-1;ce-source=/a%2520b;ce-specversion=1.0;ce-subject=Euro%20%E2%82%AC;\
            ce-tenant=a;ce-time=2030-01-31T12:00:00Z;ce-type=com.shop.order.created;";
        let plain = encoded.replace("Euro%20%E2%82%AC", "Euro €").replace("%25", "%");
        assert_eq!(headers(Binding::Http), encoded);
        assert_eq!(headers(Binding::Nats), encoded.replace("ce-id", "ce-datacontenttype=application/json;ce-id"));
        assert_eq!(headers(Binding::RabbitMq), plain);
        assert_eq!(headers(Binding::Kafka), plain.replace("ce-", "ce_"));
    }

    #[test]
    fn a_structured_event_contains_the_payload_as_it_is_and_templates_still_read_it() {
        let payload = r#"{"total": 1.10}"#;
        let sent = event(CloudEventsMode::Structured, Binding::Http, &[("ce-tenant", "%22b")], payload).unwrap();
        let expected = concat!(
            r#"{"datacontenttype":"application/json","id":"00000000-0000-0000-0000-000000000000","source":"/shop","#,
            r#""specversion":"1.0","tenant":"\"b","time":"2026-09-21T14:13:20.123456Z","#,
            r#""type":"com.shop.order.created","data":{"total": 1.10}}"#,
        );
        assert_eq!(sent.payload, expected);
        assert!(sent.headers.is_empty());
        let template = Template::parse("{{ payload.total }}", Vocabulary::Address).unwrap();
        assert_eq!(template.render(&TemplateContext::from(&sent)).unwrap(), "1.10");
    }

    #[test]
    fn bytes_keep_their_content_type_and_no_payload_is_no_data() {
        let structured = |format, payload| {
            let sent = event_of(format, CloudEventsMode::Structured, Binding::Http, &[], payload).unwrap();
            assert_eq!(sent.format, Format::Json);
            assert!(sent.demand_json_if(|| true).is_err());
            let event: serde_json::Value = serde_json::from_slice(&sent.payload).unwrap();
            ["datacontenttype", "data_base64", "data"].map(|name| event.get(name).map(ToString::to_string))
        };
        let text = |text: &str| Some(format!("{text:?}"));
        let avro = Format::Bytes(Some("avro/binary".to_owned()));
        assert_eq!(structured(avro, "\0\u{1}"), [text("avro/binary"), text("AAE="), None]);
        assert_eq!(structured(Format::Absent, ""), [None, None, None]);

        let sent = event_of(Format::Bytes(None), CloudEventsMode::Binary, Binding::Nats, &[], "\0").unwrap();
        assert_eq!((&sent.payload[..], sent.format.content_type()), (&b"\0"[..], Some("application/octet-stream")));
        assert!(sent.headers.contains(&("ce-datacontenttype".to_owned(), "application/octet-stream".to_owned())));
    }

    #[test]
    fn what_would_be_no_valid_event_is_refused_with_the_reason() {
        for (header, payload, reason) in [
            (("ce-order.id", "7"), "{}", "\"order.id\": its name must consist of letters and digits"),
            (("ce-data", "7"), "{}", "reserved"),
            (("ce-subject", "a%0Ab"), "{}", "control characters"),
            (("ce-time", "yesterday"), "{}", "must be a time"),
            (("x", "y"), r#"1,"id":"other""#, "must be JSON"),
        ] {
            let fault = event(CloudEventsMode::Structured, Binding::Kafka, &[header], payload).unwrap_err();
            assert!(fault.class == Class::Refused && fault.whole().contains(reason), "{fault}");
        }
    }
}
