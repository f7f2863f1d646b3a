//! Two events with the same key.

use queuebox_core::{
    Fault,
    message::{NewInboxRow, State},
    ports::{Admission, Intake, Received},
    settings::{BodyMode, RepeatRule},
};
use queuebox_engine::{
    expression::{Bounds, Expression},
    inbox::intake::{KeyFallback, SourceConfig, SourceKind},
    transform::{OnError, Transform},
};

use crate::{
    fake::push_row,
    intake::{World, message, source, with, with_headers, world},
};

const CREATED: &str = r#"{"id":7,"status":"created","total":1.50}"#;
const PAID: &str = r#"{"id":7,"status":"paid","total":1.50}"#;

fn by_id(transform: Option<&str>) -> World {
    let transform = transform.map(|source| Transform {
        expression: Expression::compile(source).unwrap(),
        bounds: Bounds { timeout: std::time::Duration::from_secs(60), ..Bounds::default() },
        on_error: OnError::Fail,
    });
    world(with(comparing(SourceKind::Kafka), |it| it.transform = transform))
}

pub fn comparing(kind: SourceKind) -> SourceConfig {
    with(source(kind), |it| it.settings.repeat_rule = RepeatRule::KeyAndBody)
}

/// `pending`, or the code of each dead letter.
pub fn codes(world: &World) -> Vec<String> {
    let code = |error: String| error.split(':').next().unwrap().to_owned();
    world.inbox.rows().into_iter().map(|stored| stored.row.dead.map_or("pending".to_owned(), code)).collect()
}

#[tokio::test(start_paused = true)]
async fn another_body_is_one_dead_letter_however_often_it_comes() {
    let world = by_id(None);
    let answers = world.intake.admit([CREATED, PAID, PAID, CREATED].map(message).to_vec()).await;
    let rows = world.inbox.rows();
    let stored = |index: usize| Admission::Stored(rows[index].row.id);
    assert_eq!(answers, [stored(0), Admission::Duplicate, Admission::Duplicate, Admission::Duplicate]);
    for again in [PAID, CREATED, r#"{"total": 1.5, "status": "created", "id": 7}"#] {
        assert_eq!(world.admit(message(again)).await, Admission::Duplicate, "{again}");
    }
    assert_eq!(codes(&world), ["pending", "doubtful_repeat"]);
    assert_eq!((rows[1].state, &rows[1].row.payload[..]), (State::Dead, PAID.as_bytes()));
    assert!(rows[1].row.idempotency_key.starts_with("7:sha256:"));
    assert!(rows[1].row.dead.as_ref().unwrap().contains(&rows[0].row.id.to_string()));
}

#[tokio::test(start_paused = true)]
async fn another_body_with_a_chosen_key_is_a_duplicate_to_its_sender_and_kept() {
    let chosen = world(comparing(SourceKind::Kafka));
    chosen.admit(message(CREATED)).await;
    assert_eq!(chosen.admit(message(PAID)).await, Admission::Duplicate);
    let world = by_id(None);
    let headers = [("x-idempotency-key", "k"), ("X-QueueBox-Body-Digest", "sha256:forwarded")];
    world.admit(with_headers(CREATED, &headers)).await;
    assert_eq!(world.admit(with_headers(PAID, &headers)).await, Admission::Duplicate);
    for world in [chosen, world] {
        assert_eq!(codes(&world), ["pending", "doubtful_repeat"]);
        assert!(world.inbox.rows()[1].row.dead.as_ref().unwrap().ends_with("differ in $.status"));
        assert_eq!(world.counted.count("extraction_failed"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn another_event_type_in_a_header_is_no_repeat() {
    let world = world(comparing(SourceKind::Http));
    for event_type in ["created", "deleted", "created", "deleted"] {
        world.admit(with_headers(CREATED, &[("x-event-type", event_type)])).await;
    }
    assert_eq!(codes(&world), ["pending", "doubtful_repeat"]);
}

#[tokio::test(start_paused = true)]
async fn a_redelivered_message_without_key_or_position_is_stored() {
    for repeat_rule in [RepeatRule::KeyAndBody, RepeatRule::Key] {
        let world = world(with(source(SourceKind::RabbitMq), |it| it.settings.repeat_rule = repeat_rule));
        let again = Received { is_redelivered: true, ..message("{}") };
        world.admit(message("{}")).await;
        world.admit(again.clone()).await;
        world.intake.admit(vec![again.clone(), again]).await;
        assert_eq!(codes(&world), ["pending"; 4], "{repeat_rule:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_redelivered_message_is_withheld_or_dropped_if_the_manifest_chooses_the_digest() {
    for (repeat_rule, expected) in
        [(RepeatRule::KeyAndBody, &["pending", "doubtful_repeat"][..]), (RepeatRule::Body, &["pending"])]
    {
        let world = world(with(source(SourceKind::RabbitMq), |it| {
            it.settings.repeat_rule = repeat_rule;
            it.settings.withholds_equal_bodies = true;
        }));
        world.admit(message("{}")).await;
        world.admit(Received { is_redelivered: true, ..message("{}") }).await;
        assert_eq!(codes(&world), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_position_of_a_topic_that_was_created_again_is_no_redelivery() {
    for key_fallback in [KeyFallback::Position, KeyFallback::Digest] {
        let world = world(with(comparing(SourceKind::Kafka), |it| it.settings.key_fallback = key_fallback));
        for time in [1_000, 1_000, 9_000, 9_000] {
            world
                .admit(Received { position: Some("t/0/0".into()), published_at_us: Some(time), ..message("{}") })
                .await;
        }
        assert_eq!(codes(&world), ["pending", "pending"]);
    }
}

#[tokio::test]
async fn bodies_are_compared_as_they_were_before_a_transform() {
    for (transform, second) in [
        (r#"{"row": $messageId}"#, "doubtful_repeat"),
        (r#"{"id": id}"#, "doubtful_repeat"),
        (r#"status = "paid" ? $error("no") : $"#, "rejected"),
    ] {
        let world = by_id(Some(transform));
        for body in [CREATED, PAID, CREATED, PAID] {
            world.admit(message(body)).await;
        }
        assert_eq!(codes(&world), ["pending", second], "{transform}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_payload_that_was_emptied_or_has_no_digest_loses_nothing() {
    let first = by_id(None);
    first.admit(message(CREATED)).await;
    let with_digest = first.inbox.only_row().row.headers;
    for (payload, headers, expected) in [
        ("{}", with_digest.as_str(), 2),
        (r#"{"id": 7, "total": 1.5, "status": "created"}"#, "{}", 2),
        // Nothing says any more which of the two it was.
        ("{}", "{}", 3),
    ] {
        let world = by_id(None);
        world.inbox.insert(NewInboxRow { payload: payload.into(), headers: headers.into(), ..push_row("7") });
        world.intake.admit([CREATED, PAID].map(message).to_vec()).await;
        assert_eq!(world.inbox.rows().len(), expected, "{payload} {headers}");
    }
}

#[tokio::test(start_paused = true)]
async fn bytes_are_said_to_differ_only_if_the_stored_row_has_a_digest() {
    for (headers, said) in [("{}", "cannot be compared"), (r#"{"x-queuebox-body-digest":"other"}"#, "bytes differ")] {
        let world = world(with(comparing(SourceKind::Kafka), |it| {
            it.settings.body_mode = BodyMode::Bytes;
            it.idempotency_key.header = Some("id".into());
        }));
        world.inbox.insert(NewInboxRow { headers: headers.into(), ..push_row("7") });
        world.admit(with_headers("bytes", &[("id", "7")])).await;
        let error = world.inbox.rows().pop().unwrap().row.dead.unwrap();
        assert!(error.ends_with(said), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn long_keys_and_long_numbers_conflict_too() {
    let world = by_id(None);
    for number in ["12345678901234567890", "12345678901234567891"] {
        world.admit(message(format!(r#"{{"id":"{}","n":{number}}}"#, "k".repeat(255)))).await;
    }
    assert_eq!(codes(&world), ["pending", "doubtful_repeat"]);
    assert!(world.inbox.keys()[1].len() <= 255);
}

#[tokio::test(start_paused = true)]
async fn a_long_key_conflicts_with_an_event_type_and_a_query() {
    let world = world(comparing(SourceKind::Http));
    let key = "k".repeat(100);
    for body in [CREATED, PAID, PAID] {
        let headers = [("x-idempotency-key", key.as_str()), ("x-event-type", "t"), ("x-received-query", "a=1")];
        world.admit(with_headers(body, &headers)).await;
    }
    assert_eq!(codes(&world), ["pending", "doubtful_repeat"]);
    assert!(world.inbox.keys()[1].len() <= 255);
}

#[tokio::test(start_paused = true)]
async fn a_failed_comparison_is_tried_again() {
    let world = by_id(None);
    world.admit(message(CREATED)).await;
    *world.inbox.lookup_fault.lock().unwrap() = Some(Fault::transient("lost", "the connection was lost"));
    assert_eq!(world.admit(message(PAID)).await, Admission::Duplicate);
    assert_eq!(codes(&world), ["pending", "doubtful_repeat"]);
}
