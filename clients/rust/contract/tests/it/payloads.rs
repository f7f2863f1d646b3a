//! A number keeps its value, or is refused.

use std::{collections::BTreeMap, error::Error};

use queuebox_inbox::{Message, OutboxMessage, publish};
use serde::Serialize;

use crate::database::sqlite;

#[derive(Serialize)]
enum Event {
    Measured { values: Vec<Option<f32>> },
}

#[derive(Serialize)]
struct Reading(BTreeMap<&'static str, (u128, Event)>);

fn reading(value: f32) -> Reading {
    Reading([("a", (7, Event::Measured { values: vec![None, Some(value)] }))].into())
}

#[tokio::test]
async fn nan_is_refused_instead_of_published_as_null() {
    let database = sqlite().await;
    let mut tx = database.pool.begin().await.unwrap();

    for value in [f32::NAN, f32::NEG_INFINITY] {
        let error = publish(&mut *tx, OutboxMessage::new("t", reading(value))).await.unwrap_err();
        let reason = error.source().unwrap().to_string();
        assert!(reason.starts_with(&format!("JSON cannot hold {value}")), "{reason}");
    }
    publish(&mut *tx, OutboxMessage::new("t", reading(1.5))).await.unwrap();
    tx.commit().await.unwrap();

    assert_eq!(database.text("SELECT payload FROM outbox").await, r#"{"a":[7,{"Measured":{"values":[null,1.5]}}]}"#);
}

#[test]
fn a_double_that_is_printed_with_17_digits_is_read_as_that_double() {
    for cents in 1..=10_000 {
        let price = f64::from(cents) / 100.0;
        let mut message = Message::default();
        message.payload = format!("{price:.16e}");
        assert_eq!(message.json::<f64>().unwrap().to_bits(), price.to_bits(), "{}", message.payload);
    }
}
