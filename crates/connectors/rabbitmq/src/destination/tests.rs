//! The AMQP form of a row, tested without a broker.

use bytes::Bytes;
use queuebox_core::{
    Uuid,
    settings::rabbitmq::{ConnectionSettings, DestinationSettings},
    template::{Template, Vocabulary},
};

use super::*;
use crate::config::{BrokerUrl, ConnectionConfig};

fn destination(exchange: &str) -> RabbitDestination {
    RabbitDestination::new(DestinationConfig {
        connection: ConnectionConfig {
            settings: ConnectionSettings {
                url: BrokerUrl::Plain("amqp://127.0.0.1:1".to_owned()),
                username: None,
                password: None,
                tls: None,
            },
            name: "test".to_owned(),
        },
        settings: DestinationSettings {
            exchange: queuebox_core::template::Address::Template(
                Template::parse(exchange, Vocabulary::Address).expect("template"),
            ),
            exchange_type: ExchangeType::Topic,
            declare_exchange: true,
            routing_key: Template::parse("{{ topic }}", Vocabulary::Address).expect("template"),
            delivery_mode: DeliveryMode::Persistent,
            timeout: Duration::from_secs(5),
            properties: Vec::new(),
            mandatory: true,
        },
        content_type: "application/json".to_owned(),
        headers: vec![("X-Env".to_owned(), "prod".to_owned()), ("X-Topic".to_owned(), "spoofed".to_owned())],
        omitted_headers: Default::default(),
    })
}

fn delivery() -> Delivery {
    Delivery {
        id: Uuid::from_u128(7),
        topic: "order.created".to_owned(),
        key: Some("k".to_owned()),
        attributes: Default::default(),
        payload: Bytes::from_static(br#"{"a":{"b":12345678901234567890}}"#),
        data: None,
        format: Default::default(),
        headers: vec![
            ("x-env".to_owned(), "row".to_owned()),
            ("Content-Length".to_owned(), "3".to_owned()),
            ("Proxy-Authorization".to_owned(), "x".to_owned()),
            ("X-ATTEMPT".to_owned(), "99".to_owned()),
            ("CC".to_owned(), "other".to_owned()),
            ("bcc".to_owned(), "other".to_owned()),
            ("x-death".to_owned(), "[]".to_owned()),
            ("x-delivery-count".to_owned(), "2".to_owned()),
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
fn properties_and_headers_are_those_of_the_contract() {
    let message = destination("ex").prepare(&delivery()).expect("prepared");
    assert_eq!((message.exchange.as_str(), message.routing_key.as_str()), ("ex", "order.created"));
    let properties = &message.properties;
    assert_eq!(properties.message_id().as_ref().map(ShortString::as_str), Some("00000000-0000-0000-0000-000000000007"));
    assert_eq!(properties.content_type().as_ref().map(ShortString::as_str), Some("application/json"));
    assert_eq!(*properties.delivery_mode(), Some(2));
    let headers = properties.headers().as_ref().expect("headers");
    let given: Vec<_> = headers.inner().iter().map(|(name, value)| (name.as_str(), value.clone())).collect();
    let text = |text: &str| AMQPValue::LongString(text.into());
    let expected =
        vec![("x-attempt", AMQPValue::LongInt(2)), ("x-env", text("row")), ("x-topic", text("order.created"))];
    assert_eq!(
        given, expected,
        "row before destination, standard before both, in any case; framing headers stay behind"
    );
}

#[test]
fn addresses_come_from_templates_and_missing_values_are_refused() {
    let rendered = destination("{{ payload.a.b }}").prepare(&delivery()).expect("prepared");
    assert_eq!(rendered.exchange.as_str(), "12345678901234567890");
    let route = Template::parse("route.{{ key }}", Vocabulary::Address).expect("template");
    let routed = Delivery { routing_key: Some(Arc::new(route)), ..delivery() };
    assert_eq!(destination("ex").prepare(&routed).expect("prepared").routing_key.as_str(), "route.k");
    for (exchange, row) in [("ex.{{ aggregateType }}", delivery()), ("ex", Delivery { key: None, ..routed })] {
        assert_eq!(classify(&destination(exchange).prepare(&row).err().expect("missing")).class, Class::Refused);
    }
}

#[test]
fn what_amqp_cannot_carry_is_refused() {
    for row in [
        Delivery { topic: "t".repeat(256), ..delivery() },
        Delivery { headers: vec![("n".repeat(256), String::new())], ..delivery() },
    ] {
        let error = destination("ex").prepare(&row).err().expect("too long");
        assert_eq!(classify(&error).class, Class::Refused, "{error}");
        assert!(error.to_string().contains("256 bytes"), "{error}");
    }
    let large = Delivery { headers: vec![("h".to_owned(), "x".repeat(131_072))], ..delivery() };
    let message = destination("ex").prepare(&large).expect("prepared");
    assert_eq!(classify(&message.check_headers(131_072).expect_err("no frame holds it")).class, Class::Refused);
}

#[tokio::test]
async fn nobody_there_is_not_connected_and_knocks_only_as_often_as_the_back_off_says() {
    let destination = destination("ex");
    let fault = destination.publish(delivery()).await.expect_err("nobody there");
    assert_eq!(fault.class, Class::NotConnected, "{fault}");
    assert!(fault.detail.contains("127.0.0.1:1"), "{fault}");
    let again = destination.publish(delivery()).await.expect_err("still in the pause");
    assert_eq!(again, fault);
}
