//! A database whose encoding lacks a character of a message.

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use queuebox_core::{
    Fault,
    message::NewInboxRow,
    ports::{Admission, Admitted, Received},
};
use queuebox_engine::inbox::intake::{SourceConfig, SourceKind};
use serde_json::Value;

use crate::{
    intake::{World, message, with, with_headers, world},
    key_conflict::{codes, comparing},
};

fn has_euro_sign(row: &NewInboxRow) -> bool {
    let payload = serde_json::from_slice::<Value>(&row.payload).unwrap().to_string();
    let optional = [&row.aggregate_id, &row.event_type, &row.topic, &row.correlation_id, &row.dead];
    optional.into_iter().flatten().chain([&payload, &row.headers, &row.idempotency_key]).any(|text| text.contains('€'))
}

/// The error of this database quotes the character too.
fn without_euro_sign(config: SourceConfig) -> World {
    let world = world(config);
    let refusal = || Admitted::Refused(Fault::refused("value", "the encoding lacks €"));
    *world.inbox.on_row.lock().unwrap() = Some(Box::new(move |row| has_euro_sign(row).then(refusal)));
    world
}

fn kept_body(row: &NewInboxRow) -> Vec<u8> {
    let payload: Value = serde_json::from_slice(&row.payload).unwrap();
    match payload["raw"].as_str() {
        Some(text) => text.into(),
        None => BASE64.decode(payload["rawBase64"].as_str().unwrap()).unwrap(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_broker_message_has_one_dead_letter_wherever_the_character_is() {
    for (received, code, aggregate) in [
        (message(r#"{"id":1,"key":"café","price":"5 €"}"#), "not_json", Some("café")),
        (message(r#"{"id":1,"key":"a","price":"5 \u20ac"}"#), "not_json", Some("a")),
        (with_headers(r#"{"id":1,"key":"a"}"#, &[("currency", "€"), ("€", "yes")]), "not_json", Some("a")),
        (Received { message_id: Some("m".into()), ..message("5 €") }, "not_json", None),
        (message(r#"{"id":"€","key":"a"}"#), "bad_key", Some("a")),
        (message(r#"{"id":"\u20ac","key":"€","type":"€"}"#), "bad_key", None),
    ] {
        let world = without_euro_sign(comparing(SourceKind::RabbitMq));
        assert!(matches!(world.admit(received.clone()).await, Admission::Stored(_)), "{received:?}");
        assert_eq!(world.admit(received.clone()).await, Admission::Duplicate, "{received:?}");
        let row = world.inbox.only_row().row;
        assert_eq!((codes(&world), row.aggregate_id.as_deref()), (vec![code.to_owned()], aggregate), "{received:?}");
        assert_eq!(kept_body(&row), received.body);
    }
}

#[tokio::test(start_paused = true)]
async fn a_message_that_is_dead_for_another_reason_keeps_that_reason() {
    let world = without_euro_sign(comparing(SourceKind::Kafka));
    let body = format!(r#"{{"id":"{}","price":"5 €"}}"#, "k".repeat(256));
    world.admit(message(body.clone())).await;
    let row = world.inbox.only_row().row;
    assert_eq!(kept_body(&row), body.as_bytes());
    assert!(row.dead.as_ref().unwrap().contains("at most 255 characters"), "{:?}", row.dead);
}

#[tokio::test(start_paused = true)]
async fn a_refused_webhook_is_kept_wherever_the_character_is() {
    let world = without_euro_sign(with(comparing(SourceKind::Http), |it| it.settings.keeps_refused = true));
    let request = with_headers(r#"{"id":1,"key":"a","type":"€"}"#, &[("currency", "€")]);
    assert!(matches!(world.admit(request.clone()).await, Admission::Refused { .. }));
    let row = world.inbox.only_row().row;
    assert_eq!((codes(&world), row.aggregate_id.as_deref()), (vec!["refused_webhook".to_owned()], Some("a")));
    assert_eq!(kept_body(&row), request.body);
}
