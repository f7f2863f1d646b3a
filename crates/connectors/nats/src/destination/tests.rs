//! The NATS form of a row, tested without a server.

use bytes::Bytes;
use queuebox_core::{
    Class, Uuid,
    settings::nats::{ConnectionSettings, DestinationSettings},
    template::{Address, Template, Vocabulary},
};

use super::*;
use crate::config::{ConnectionConfig, Login};

fn config(subject: &str) -> DestinationConfig {
    DestinationConfig {
        connection: ConnectionConfig {
            settings: ConnectionSettings {
                domain: None,
                servers: "127.0.0.1:1".to_owned(),
                login: Login::None,
                tls: None,
                tls_first: false,
            },
            name: "test".to_owned(),
        },
        settings: DestinationSettings {
            subject: Address::Template(Template::parse(subject, Vocabulary::Address).expect("template")),
            jetstream: true,
            timeout: Duration::from_secs(5),
        },
        headers: vec![("X-Env".to_owned(), "prod".to_owned()), ("X-Topic".to_owned(), "spoofed".to_owned())],
        omitted_headers: Default::default(),
    }
}

fn delivery() -> Delivery {
    Delivery {
        id: Uuid::from_u128(7),
        topic: "order.created".to_owned(),
        key: Some("k".to_owned()),
        attributes: Default::default(),
        payload: Bytes::from_static(br#"{"a":1}"#),
        data: None,
        format: Default::default(),
        headers: vec![
            ("x-env".to_owned(), "row".to_owned()),
            ("nats-expected-stream".to_owned(), "other".to_owned()),
            ("Content-Length".to_owned(), "3".to_owned()),
        ],
        attempt: 0,
        created_at_us: 0,
        scheduled_at: 0,
        routing_key: None,
        lane: 0,
        time_left: Duration::from_secs(30),
        freshness: None,
    }
}

#[test]
fn headers_are_those_of_the_contract_and_counted_as_written() {
    let message = prepare(&config("orders.{{ key }}"), &delivery(), Some("m")).expect("prepared");
    assert_eq!(message.subject, "orders.k");
    let mut given: Vec<_> =
        message.headers.iter().map(|(name, values)| (name.to_string(), values[0].to_string())).collect();
    given.sort();
    let expected = [
        ("Nats-Msg-Id", "m"),
        ("x-attempt", "0"),
        ("x-env", "row"),
        ("x-message-id", "00000000-0000-0000-0000-000000000007"),
        ("x-message-key", "k"),
        ("x-topic", "order.created"),
    ];
    let expected: Vec<_> = expected.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    assert_eq!(given, expected);
    let written: usize = "NATS/1.0\r\n\r\n".len() + given.iter().map(|(n, v)| n.len() + v.len() + 4).sum::<usize>();
    assert_eq!(message.header_bytes, written);
    assert!(message.check_size(written + 7).is_ok(), "headers and payload just fit");
    let error = message.check_size(written + 6).expect_err("one byte too many");
    assert!(error.to_string().contains(&format!("{} bytes", written + 7)), "{error}");
    assert_eq!(classify(&error).class, Class::Refused);
}

#[test]
fn what_nats_cannot_carry_and_a_missing_value_are_refused() {
    for topic in ["a b", "a..b", ".a", "a.", "a.*", ">", "a\nb"] {
        let row = Delivery { topic: topic.to_owned(), ..delivery() };
        let error = prepare(&config("{{ topic }}"), &row, None).err().expect(topic);
        assert_eq!(classify(&error).class, Class::Refused, "{topic}: {error}");
    }
    for topic in ["$JS.API.STREAM.DELETE.ORDERS", "$SYS.REQ.SERVER.PING", "_INBOX.abc.1"] {
        let row = Delivery { topic: topic.to_owned(), ..delivery() };
        let error = prepare(&config("{{ topic }}"), &row, None).err().expect(topic);
        assert!(
            classify(&error).class == Class::Refused && error.to_string().contains("reserved for the server"),
            "{error}"
        );
    }
    assert!(prepare(&config("$KV.orders.{{ key }}"), &delivery(), None).is_ok(), "the manifest says so");
    for header in [("n", "a\r\nX: y"), ("näme", "v"), ("a:b", "v")] {
        let row = Delivery { headers: vec![(header.0.to_owned(), header.1.to_owned())], ..delivery() };
        let error = prepare(&config("s"), &row, None).err().expect(header.0);
        assert_eq!(classify(&error).class, Class::Refused, "{error}");
    }
    let empty = prepare(&config("{{ aggregateType }}"), &delivery(), None).err().expect("empty");
    assert_eq!(classify(&empty).class, Class::Refused);
}

#[tokio::test]
async fn nobody_there_is_not_connected_and_knocks_only_as_often_as_the_back_off_says() {
    let destination = NatsDestination::new(config("s"));
    let fault = destination.publish(delivery()).await.expect_err("nobody there");
    assert_eq!(fault.class, Class::NotConnected, "{fault}");
    assert!(fault.detail.contains("127.0.0.1:1"), "{fault}");
    let again = destination.publish(delivery()).await.expect_err("still in the pause");
    assert_eq!(again, fault);
}
