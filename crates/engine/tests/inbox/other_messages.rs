//! Messages that share a key but are surely different, and repeats whose key differs from that of an earlier release.

use queuebox_core::{
    Fault,
    message::NewInboxRow,
    ports::{Admission, Intake, Received},
    settings::RepeatRule,
};
use queuebox_engine::{
    expression::{Bounds, Expression},
    inbox::intake::{KeyFallback, SourceConfig, SourceKind},
    transform::{OnError, Transform},
};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::{
    fake::push_row,
    intake::{World, with, with_headers, world},
    key_conflict::{codes, comparing},
};

const OPEN: &str = r#"{"status":"open"}"#;
const HELD: &str = r#"{"status":"held"}"#;

fn digest(text: &str) -> String {
    Sha256::digest(text).iter().fold("sha256:".to_owned(), |all, byte| all + &format!("{byte:02x}"))
}

fn record(offset: usize, body: &str, headers: &[(&str, &str)]) -> Received {
    Received { position: Some(format!("t/0/{offset}")), ..with_headers(body, headers) }
}

/// The evidence that 0.3 stored for a record without a key.
fn fingerprint(offset: usize, body: &str) -> String {
    digest(&format!("{} 0 t/0/{offset}", digest(body)))
}

fn stored_by_0_3(world: &World, key: &str, body: &'static str, evidence: &str, mut headers: Value) {
    headers["x-queuebox-body-digest"] = json!(evidence);
    world.inbox.insert(NewInboxRow { payload: body.into(), headers: headers.to_string(), ..push_row(key) });
}

/// The header `n` of the rows, in the order in which they were stored.
fn order(world: &World) -> Vec<String> {
    let n = |headers: &str| serde_json::from_str::<Value>(headers).unwrap()["n"].as_str().unwrap().to_owned();
    world.inbox.rows().iter().map(|stored| n(&stored.row.headers)).collect()
}

fn forwarded(sender: &str, key: &str, body: &str, n: &str) -> Received {
    with_headers(body, &[("x-source", sender), ("x-idempotency-key", key), ("n", n)])
}

#[tokio::test(start_paused = true)]
async fn equal_bodies_at_other_positions_are_passed_on_once_and_in_order() {
    for aggregate in [&[("x-aggregate-id", "7")][..], &[]] {
        for batch_size in [1, 2, 5] {
            let world = world(comparing(SourceKind::Kafka));
            let records: Vec<_> = [OPEN, HELD, OPEN, OPEN, r#"{"status":"closed"}"#]
                .iter()
                .enumerate()
                .map(|(n, body)| record(n, body, &[aggregate, &[("n", &n.to_string())]].concat()))
                .collect();
            for batch in records.chunks(batch_size).chain(records.chunks(batch_size)) {
                world.intake.admit(batch.to_vec()).await;
            }
            assert_eq!(order(&world), ["0", "1", "2", "3", "4"]);
            assert_eq!(codes(&world), ["pending"; 5]);
            assert_eq!(world.counted.count("Duplicate"), 5);
        }
    }
}

/// Two workers could otherwise both find the digest free, and one of them would store its batch out of order.
#[tokio::test(start_paused = true)]
async fn records_of_aggregates_never_compete_for_the_digest() {
    let world = world(comparing(SourceKind::Kafka));
    world.admit(record(0, OPEN, &[("x-aggregate-id", "7")])).await;
    world.admit(record(1, HELD, &[])).await;
    assert_eq!(world.inbox.keys(), [format!("{}:{}", digest(OPEN), fingerprint(0, OPEN)), digest(HELD)]);
}

#[tokio::test(start_paused = true)]
async fn alike_messages_of_a_queue_are_passed_on_in_order() {
    let world = world(comparing(SourceKind::RabbitMq));
    let bodies = [OPEN, HELD, OPEN, OPEN, HELD, "{}"];
    world.intake.admit(bodies.map(|body| with_headers(body, &[("x-aggregate-id", "7")])).to_vec()).await;
    let stored: Vec<_> = world.inbox.rows().into_iter().map(|stored| stored.row.payload).collect();
    assert_eq!(stored, bodies);
    assert_eq!(codes(&world), ["pending"; 6]);
}

#[tokio::test(start_paused = true)]
async fn a_digest_that_the_manifest_names_withholds_equal_bodies() {
    let world = world(with(comparing(SourceKind::Kafka), |it| it.settings.withholds_equal_bodies = true));
    for offset in [0, 1, 0, 1] {
        world.admit(record(offset, OPEN, &[("x-aggregate-id", "7")])).await;
    }
    assert_eq!(codes(&world), ["pending", "doubtful_repeat"]);
    assert_eq!(world.inbox.keys()[0], digest(OPEN));
}

#[tokio::test(start_paused = true)]
async fn equal_keys_of_other_senders_are_passed_on_once_and_in_order() {
    for kind in [SourceKind::Nats, SourceKind::RabbitMq, SourceKind::Sqs, SourceKind::Http] {
        for repeat_rule in [RepeatRule::KeyAndBody, RepeatRule::Key] {
            let world = world(with(comparing(kind), |it| {
                it.settings.repeat_rule = repeat_rule;
                it.settings.stored_headers = Some(vec!["n".to_owned()]);
            }));
            let messages = vec![
                forwarded("north", "42", OPEN, "0"),
                forwarded("south", "42", OPEN, "1"),
                forwarded("west", "42", HELD, "2"),
                forwarded("south", "43", HELD, "3"),
            ];
            world.intake.admit(messages.clone()).await;
            assert_eq!(world.intake.admit(messages).await, vec![Admission::Duplicate; 4]);
            assert_eq!(order(&world), ["0", "1", "2", "3"], "{kind:?} {repeat_rule:?}");
            assert_eq!(codes(&world), ["pending"; 4]);
            assert_eq!(world.inbox.keys()[0], "42");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn another_body_of_the_same_sender_stays_doubtful() {
    let world = world(comparing(SourceKind::Nats));
    for (sender, body) in [("north", OPEN), ("south", OPEN), ("south", HELD), ("north", HELD)] {
        world.admit(forwarded(sender, "42", body, "")).await;
    }
    assert_eq!(codes(&world), ["pending", "pending", "doubtful_repeat", "doubtful_repeat"]);
}

#[tokio::test(start_paused = true)]
async fn a_sender_does_not_make_a_key_from_the_body_new() {
    let in_body = |kind| world(with(comparing(kind), |it| it.idempotency_key.header = None));
    // An attacker who has captured a signed webhook can add any header to it.
    for (world, key) in [(in_body(SourceKind::Http), "7"), (in_body(SourceKind::Kafka), "other")] {
        for sender in ["north", "south"] {
            world.admit(forwarded(sender, key, r#"{"id":7}"#, "")).await;
        }
        assert_eq!(codes(&world), ["pending"]);
    }
}

#[tokio::test(start_paused = true)]
async fn senders_of_rows_that_0_3_stored_are_told_apart() {
    let world = world(comparing(SourceKind::Nats));
    stored_by_0_3(&world, "42", OPEN, &digest(OPEN), json!({ "x-source": "north" }));
    stored_by_0_3(&world, &format!("42:{}", digest(HELD)), HELD, &digest(HELD), json!({ "x-source": "south" }));
    assert_eq!(world.admit(forwarded("north", "42", OPEN, "")).await, Admission::Duplicate);
    assert_eq!(world.admit(forwarded("south", "42", HELD, "")).await, Admission::Duplicate);
    assert!(matches!(world.admit(forwarded("west", "42", OPEN, "")).await, Admission::Stored(_)));
    assert_eq!(codes(&world), ["pending"; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_message_that_queuebox_sends_twice_is_stored_once() {
    for kind in [SourceKind::Kafka, SourceKind::Nats, SourceKind::Sqs, SourceKind::PubSub] {
        for key_fallback in [KeyFallback::Digest, KeyFallback::Position] {
            let world = world(with(comparing(kind), |it| it.settings.key_fallback = key_fallback));
            for (offset, id) in ["m-1", "m-1", "m-2"].into_iter().enumerate() {
                let message_id = (kind != SourceKind::Kafka).then(|| format!("of-the-broker-{offset}"));
                world.admit(Received { message_id, ..record(offset, OPEN, &[("x-message-id", id)]) }).await;
            }
            assert_eq!(world.inbox.keys(), ["m-1", "m-2"], "{kind:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_message_that_0_3_stored_under_the_key_of_its_broker_is_a_repeat() {
    let sent = |offset, id| record(offset, OPEN, &[("x-message-id", id)]);
    let by_position = with(comparing(SourceKind::Kafka), |it| it.settings.key_fallback = KeyFallback::Position);
    let of_sqs = Received { message_id: Some("of-sqs".into()), position: None, ..sent(0, "m-1") };
    let dead_letter = format!("{}:{}", digest(OPEN), fingerprint(0, OPEN));
    for (config, key, evidence, again) in [
        (by_position, "t/0/0".to_owned(), fingerprint(0, OPEN), sent(0, "m-1")),
        (comparing(SourceKind::Sqs), "of-sqs".to_owned(), digest(OPEN), of_sqs),
        (comparing(SourceKind::Kafka), digest(OPEN), fingerprint(0, OPEN), sent(0, "m-1")),
        (comparing(SourceKind::Kafka), digest(OPEN), fingerprint(0, OPEN), sent(5, "m-1")),
        (comparing(SourceKind::Kafka), dead_letter, fingerprint(0, OPEN), sent(0, "m-1")),
    ] {
        let world = world(config);
        stored_by_0_3(&world, &key, OPEN, &evidence, json!({ "x-message-id": "m-1" }));
        assert_eq!(world.admit(again).await, Admission::Duplicate, "{key}");
        world.admit(sent(9, "m-2")).await;
        assert_eq!(world.inbox.keys(), [key.as_str(), "m-2"]);
    }
}

/// The rows of the default path had no event type in their digests.
#[tokio::test]
async fn a_message_that_0_3_stored_under_the_default_path_is_a_repeat() {
    const ORDER: &str = r#"{"id":7}"#;
    let event = |offset, event_type| record(offset, ORDER, &[("x-event-type", event_type)]);
    let bounds = Bounds { timeout: std::time::Duration::from_secs(60), ..Bounds::default() };
    let with_path = |it: &mut SourceConfig| {
        let expression = Expression::compile(r#"{"row": $messageId}"#).unwrap();
        it.transform = Some(Transform { expression, bounds, on_error: OnError::Fail });
    };
    let without_path = |it: &mut SourceConfig| {
        it.idempotency_key.paths.clear();
        it.settings.had_default_key_path = true;
    };
    for (config, other_event) in [
        (with(comparing(SourceKind::Kafka), with_path), "doubtful_repeat"),
        (comparing(SourceKind::Kafka), "doubtful_repeat"),
        (with(comparing(SourceKind::Kafka), without_path), "pending"),
    ] {
        let world = world(config);
        stored_by_0_3(&world, "7", ORDER, &digest(ORDER), json!({ "x-event-type": "created" }));
        assert_eq!(world.admit(event(0, "created")).await, Admission::Duplicate);
        assert_eq!(codes(&world), ["pending"]);
        world.admit(event(1, "cancelled")).await;
        assert_eq!(codes(&world), ["pending", other_event]);
    }
}

#[tokio::test(start_paused = true)]
async fn body_whose_long_number_failed_the_key_expression_of_0_3_is_recognized() {
    let body = r#"{"id":7,"event":"e1","order":820982911946154508}"#;
    let world = world(with(comparing(SourceKind::Kafka), |it| {
        it.idempotency_key.paths.clear();
        it.idempotency_key.expression = Some(Expression::compile("event & '/' & order").unwrap());
        it.settings.had_default_key_path = true;
    }));
    stored_by_0_3(&world, "7", body, &digest(body), json!({}));
    assert_eq!(world.admit(record(0, body, &[])).await, Admission::Duplicate);
    world.admit(record(1, &body.replace("e1", "e2"), &[])).await;
    assert_eq!(codes(&world), ["pending"; 2]);
    assert_eq!(world.inbox.rows()[1].row.idempotency_key, "e2/820982911946154508");
}

#[tokio::test(start_paused = true)]
async fn a_failed_lookup_is_tried_again_before_anything_is_stored() {
    let world = world(comparing(SourceKind::Kafka));
    world.admit(record(0, OPEN, &[("n", "0")])).await;
    *world.inbox.lookup_fault.lock().unwrap() = Some(Fault::transient("lost", "the connection was lost"));
    world.intake.admit(vec![record(1, OPEN, &[("n", "1")]), record(2, HELD, &[("n", "2")])]).await;
    assert_eq!(order(&world), ["0", "1", "2"]);
}
