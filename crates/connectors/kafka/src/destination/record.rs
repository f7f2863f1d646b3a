//! The Kafka form of a message: address, key and headers (contract 7.3, 7.4).

use std::borrow::Cow;

use queuebox_core::{
    Lane, headers, message::Format, ports::Delivery, standard_headers::Protocol, template::TemplateContext,
};
use rdkafka::message::{Header, OwnedHeaders};

use crate::{config::DestinationConfig, fault::KafkaFault};

/// Maximum number of bytes that a record and its batch need in addition to key, body and headers (record batch header
/// and varints).
const OVERHEAD_BYTES: u64 = 61 + 21;

/// A rendered message. Borrows as much as possible, since this runs for every message.
pub(super) struct Record<'a> {
    pub topic: Cow<'a, str>,
    pub key: Option<Vec<u8>>,
    pub lane: Lane,
    /// `None` is a tombstone.
    pub payload: Option<&'a [u8]>,
    headers: Vec<(&'a str, Cow<'a, str>)>,
}

/// What decides the partition of a record.
pub(super) struct RecordAddress<'a> {
    pub topic: Cow<'a, str>,
    pub key: Option<Vec<u8>>,
}

impl<'a> RecordAddress<'a> {
    /// `declared` is the topic if it is always the same.
    pub(super) fn of(
        config: &DestinationConfig,
        declared: Option<&'a str>,
        delivery: &Delivery,
    ) -> Result<Self, KafkaFault> {
        let context = TemplateContext::from(delivery);
        let topic = match declared {
            Some(declared) => Cow::Borrowed(declared),
            None => Cow::Owned(config.settings.topic.render(&context).map_err(KafkaFault::MissingValue)?),
        };
        if !is_topic(&topic) {
            return Err(KafkaFault::InvalidTopic { topic: topic.into_owned() });
        }
        let key = delivery.routing_key.as_deref().unwrap_or(&config.settings.key);
        let key = key.render_key(&context).map_err(KafkaFault::MissingValue)?;
        Ok(Self { topic, key: config.settings.key_format.encode(key).map_err(KafkaFault::InvalidKey)? })
    }
}

impl<'a> Record<'a> {
    /// Renders `delivery` for this destination. `declared` is the topic if it is always the same.
    pub(super) fn of(
        config: &'a DestinationConfig,
        declared: Option<&'a str>,
        delivery: &'a Delivery,
    ) -> Result<Self, KafkaFault> {
        let RecordAddress { topic, key } = RecordAddress::of(config, declared, delivery)?;
        Ok(Self {
            topic,
            key,
            lane: delivery.lane,
            payload: (delivery.format != Format::Absent).then_some(&delivery.payload),
            headers: headers_of(config, delivery),
        })
    }

    /// Size of key, body, headers and the overhead of a batch with one record, in bytes.
    pub(super) fn size(&self) -> u64 {
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + value.len() + 10).sum();
        let bytes = self.payload.map_or(0, <[u8]>::len) + self.key.as_ref().map_or(0, Vec::len) + headers;
        u64::try_from(bytes).unwrap_or(u64::MAX).saturating_add(OVERHEAD_BYTES)
    }

    /// The headers in the library's form. Created for each attempt, because the library takes ownership.
    pub(super) fn wire_headers(&self) -> OwnedHeaders {
        let empty = OwnedHeaders::new_with_capacity(self.headers.len());
        self.headers
            .iter()
            .fold(empty, |headers, (name, value)| headers.insert(Header { key: name, value: Some(value.as_bytes()) }))
    }
}

/// In the order of contract 7.4: the destination's headers, the row's, the standard ones. A later one replaces an
/// earlier one of the same name in any case.
fn headers_of<'a>(config: &'a DestinationConfig, delivery: &'a Delivery) -> Vec<(&'a str, Cow<'a, str>)> {
    let given = config.omitted_headers.filter(&delivery.headers).filter(|(name, _)| !headers::is_hop_by_hop(name));
    let given = config.headers.iter().chain(given).map(|(name, value)| (name.as_str(), value.as_str().into()));
    let given =
        given.filter(|(name, _)| delivery.format != Format::Absent || !name.eq_ignore_ascii_case("content-type"));
    let content_type = delivery.format.content_type().map(|value| ("content-type", value.into()));
    let content_type = content_type.filter(|(name, _)| !config.omitted_headers.contains(name));
    headers::merge(given.chain(content_type).chain(Protocol::Kafka.values(delivery, &config.omitted_headers)))
}

/// Kafka's own rule for topic names.
fn is_topic(name: &str) -> bool {
    (1..=249).contains(&name.len())
        && name != "."
        && name != ".."
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-'))
}

#[cfg(test)]
mod tests {
    use queuebox_core::settings::kafka::DestinationSettings;
    use std::{sync::Arc, time::Duration};

    use bytes::Bytes;
    use queuebox_core::{
        Uuid,
        template::{Address, Template, Vocabulary},
    };

    use super::*;
    use crate::config::{Cluster, Compression};

    fn config(topic: &str) -> DestinationConfig {
        DestinationConfig {
            settings: DestinationSettings {
                allow_auto_create_topics: true,
                compression: Compression::None,
                topic: Address::Template(Template::parse(topic, Vocabulary::Address).unwrap()),
                key: Template::parse("{{ key }}", Vocabulary::Address).unwrap(),
                key_format: Default::default(),
                partitioner: Default::default(),
                timeout: Duration::from_secs(30),
            },
            cluster: Cluster::default(),
            headers: vec![("X-Team".into(), "a".into()), ("x-kept".into(), "d".into())],
            omitted_headers: Default::default(),
        }
    }

    fn delivery() -> Delivery {
        Delivery {
            id: Uuid::nil(),
            topic: "order.created".into(),
            key: Some("k1".into()),
            attributes: Default::default(),
            payload: Bytes::from_static(br#"{"region":"eu"}"#),
            data: None,
            format: Default::default(),
            headers: vec![
                ("x-team".into(), "row".into()),
                ("X-Topic".into(), "forged".into()),
                ("Host".into(), "h".into()),
                ("Proxy-Thing".into(), "p".into()),
                ("traceparent".into(), "00-1-2-01".into()),
            ],
            attempt: 2,
            created_at_us: 0,
            scheduled_at: 0,
            routing_key: None,
            lane: 0,
            time_left: Duration::from_secs(30),
            freshness: None,
        }
    }

    #[test]
    fn header_precedence() {
        let (config, message) = (config("orders"), delivery());
        let record = Record::of(&config, None, &message).unwrap();
        let headers: Vec<(&str, &str)> = record.headers.iter().map(|(name, value)| (*name, &**value)).collect();
        assert_eq!(
            headers,
            [
                ("x-team", "row"),
                ("x-kept", "d"),
                ("x-topic", "order.created"),
                ("traceparent", "00-1-2-01"),
                ("x-message-id", "00000000-0000-0000-0000-000000000000"),
                ("x-attempt", "2"),
            ]
        );
    }

    fn topic_of(template: &str, message: &Delivery) -> Result<String, KafkaFault> {
        Record::of(&config(template), None, message).map(|record| record.topic.into_owned())
    }

    fn key_of(message: &Delivery) -> Option<String> {
        Record::of(&config("orders"), None, message).unwrap().key.map(|key| String::from_utf8(key).unwrap())
    }

    #[test]
    fn addresses_and_keys_from_templates() {
        let mut message = delivery();
        assert_eq!(topic_of("t-{{ payload.region }}", &message).as_deref(), Ok("t-eu"));
        assert_eq!(key_of(&message).as_deref(), Some("k1"));
        message.routing_key = Some(Arc::new(Template::parse("{{ payload.region }}", Vocabulary::Address).unwrap()));
        assert_eq!(key_of(&message).as_deref(), Some("eu"));
        message.routing_key = Some(Arc::new(Template::parse("{{ payload.none }}", Vocabulary::Address).unwrap()));
        assert!(matches!(topic_of("orders", &message), Err(KafkaFault::MissingValue(_))));
        assert_eq!(key_of(&Delivery { key: None, ..delivery() }), None);
    }

    #[test]
    fn an_address_must_be_a_whole_topic() {
        let message = delivery();
        assert!(matches!(topic_of("orders.{{ payload.none }}", &message), Err(KafkaFault::MissingValue(_))));
        for bad in ["a b", "a/b", "..", &"x".repeat(250)] {
            assert!(matches!(topic_of(bad, &message), Err(KafkaFault::InvalidTopic { .. })), "{bad}");
        }
    }
}
