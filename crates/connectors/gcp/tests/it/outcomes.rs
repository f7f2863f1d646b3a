//! Limits, and responses that the emulator never gives.

use std::sync::Arc;

use queuebox_conformance::{
    destination::{HANG, delivery},
    source::{self, FakeIntake, Running},
};
use queuebox_core::{
    Class, FaultCode,
    ports::{Delivery, Destination, source::SourceHealth},
};
use queuebox_gcp::PubSubDestination;
use queuebox_testkit::{Answer, Recorded, Recorder};
use serde_json::json;

use crate::{destination_at, error, source_at};

/// Starts a topic that refuses empty requests, and those that contain the text `off-schema`.
async fn topic() -> (Recorder, PubSubDestination) {
    let server = Recorder::start().await;
    server.answer_with(|request| match request.json()["messages"].as_array() {
        Some(messages) if !request.text().contains("off-schema") => {
            Answer::ok().body(json!({ "messageIds": vec!["1"; messages.len()] }).to_string())
        }
        _ => error(400, "INVALID_ARGUMENT"),
    });
    let destination = destination_at(server.url(), "projects/p/topics/orders");
    (server, destination)
}

fn with_header(name: &str, value: &str) -> Delivery {
    Delivery { headers: vec![(name.to_owned(), value.to_owned())], ..delivery(0) }
}

fn with_bytes(count: usize) -> Delivery {
    Delivery { payload: vec![0; count].into(), ..delivery(0) }
}

#[tokio::test]
async fn only_an_invalid_message_uses_an_attempt() {
    let (server, destination) = topic().await;
    let details = json!([{ "reason": "USER_PROJECT_DENIED", "domain": "googleapis.com" }]);
    let of_project = json!({ "error": { "status": "INVALID_ARGUMENT", "details": details } });
    for (response, class, text) in [
        (Answer::status(400).body(of_project.to_string()), Class::NotConnected, "cannot be used"),
        (error(400, "INVALID_ARGUMENT"), Class::Refused, "scripted"),
        (error(400, "FAILED_PRECONDITION"), Class::NotConnected, "cannot be used"),
        (Answer::status(400), Class::NotConnected, "not from Pub/Sub"),
        (error(401, "UNAUTHENTICATED"), Class::NotConnected, "https"),
        (error(403, "PERMISSION_DENIED"), Class::NotConnected, "denies access"),
        (error(404, "NOT_FOUND"), Class::NotConnected, "does not exist"),
        (error(429, "RESOURCE_EXHAUSTED"), Class::NotConnected, "quota"),
        (error(503, "UNAVAILABLE"), Class::Ambiguous, "did not confirm"),
        (error(500, "INTERNAL"), Class::Ambiguous, "did not confirm"),
        (Answer::ok().body("{}"), Class::Ambiguous, "not one of Pub/Sub"),
        (Answer::ok().body(r#"{"messageIds":[]}"#), Class::Ambiguous, "0 ids for 1"),
    ] {
        destination.publish(delivery(0)).await.unwrap();
        server.answer_next([response]);
        let fault = destination.publish(delivery(0)).await.unwrap_err();
        assert_eq!((fault.class, fault.is_outage), (class, class == Class::Ambiguous), "{fault}");
        assert!(fault.whole().contains(text), "{fault}");
    }
}

#[tokio::test]
async fn a_message_beyond_a_limit_is_refused_with_that_limit() {
    let (_server, destination) = topic().await;
    let with_key = |bytes| Delivery { key: Some("k".repeat(bytes)), ..delivery(0) };
    let with_headers =
        |count| Delivery { headers: (0..count).map(|n| (format!("h{n}"), "1".into())).collect(), ..delivery(0) };
    for (within, beyond, text) in [
        (with_key(1024), with_key(1025), "its key has 1025 bytes"),
        (with_headers(96), with_headers(97), "101 attributes"),
        (with_header("a", &"ü".repeat(512)), with_header("a", &"ü".repeat(513)), "1026 bytes"),
        (with_header(&"n".repeat(256), "1"), with_header(&"n".repeat(257), "1"), "257 bytes"),
        (with_header("googclient_a", "1"), with_header("Google-Id", "1"), "\"Google-Id\""),
        (with_bytes(7_499_000), with_bytes(7_500_000), "the limit is 10000000"),
    ] {
        destination.publish(within).await.unwrap();
        let fault = destination.publish(beyond).await.unwrap_err();
        assert!(fault.class == Class::Refused && fault.whole().contains(text), "{fault}");
    }
}

#[tokio::test]
async fn a_run_ends_before_a_limit_or_a_refused_message() {
    let (_server, destination) = topic().await;
    let (good, bad) = (delivery(0), with_header("a", "off-schema"));
    for (next, delivered) in [
        (vec![good.clone(); 1500], 1000),
        (vec![with_bytes(4_000_000); 2], 2),
        (vec![good.clone(), with_header("goog", "1"), good.clone()], 2),
        (vec![good.clone(), bad.clone(), good.clone()], 2),
    ] {
        let run = [vec![good.clone()], next].concat();
        assert_eq!(destination.publish_runs(&[&run]).await, Ok(vec![delivered]));
    }
    assert_eq!(destination.publish_runs(&[&[bad, good]]).await.unwrap_err().class, Class::Refused);
}

#[tokio::test]
async fn a_message_is_held_through_an_outage_and_its_late_acknowledgement_stops_nothing() {
    let (server, intake) = (Recorder::start().await, FakeIntake::new());
    let attributes = json!({ "x-message-id": "own", "googclient_traceparent": "context" });
    let message = json!({ "messageId": "1", "orderingKey": "k", "attributes": attributes });
    let pulled = json!({ "receivedMessages": [{ "ackId": "a", "message": message }] });
    server.answer_next([error(400, "INVALID_ARGUMENT"), Answer::ok().body(pulled.to_string())]);
    server.answer_with(|request| match request.path().rsplit(':').next() {
        Some("acknowledge") => error(400, "INVALID_ARGUMENT"),
        _ => Answer::ok().body("{}"),
    });
    intake.hold();
    let running = Running::start(Arc::new(source_at(server.url(), "projects/p/subscriptions/s")), intake.clone());
    intake.holds(1).await;
    intake.set_read_only(true);
    intake.decide(|_| source::Answer::Fail);
    intake.release();
    for request in &server.wait_for(4, HANG).await[2..] {
        assert_eq!(request.json(), json!({ "ackIds": ["a"], "ackDeadlineSeconds": 10 }));
    }
    assert_ne!(running.source.health(), SourceHealth::Up);

    intake.decide(|_| source::Answer::Take);
    intake.set_read_only(false);
    running.is_up().await;
    running.stop().await;
    let is_acknowledgement = |request: &&Recorded| request.path().ends_with(":acknowledge");
    let bodies = Vec::from_iter(server.requests().iter().filter(is_acknowledgement).map(Recorded::json));
    assert_eq!(bodies, [json!({}), json!({ "ackIds": ["a"] })], "a reconnect would add an empty one");
    let (_, stored, _) = intake.log().pop().unwrap();
    assert_eq!(queuebox_core::headers::last(&stored.headers, "x-message-id"), Some("own"));
    assert_eq!(stored.record_key.as_deref(), Some("k"));
    assert_eq!(queuebox_core::headers::last(&stored.headers, "traceparent"), Some("context"));
}

/// Each further delivery would count towards the `maxDeliveryAttempts` of a subscription with a dead-letter topic.
#[tokio::test]
async fn messages_are_held_while_the_inbox_is_full() {
    for code in [FaultCode::Resources, FaultCode::Timeout] {
        let (server, intake) = (Recorder::start().await, FakeIntake::new());
        let message = |id: &str| json!({ "ackId": id, "message": { "messageId": id, "data": id } });
        let pulled = json!({ "receivedMessages": [message("AAAA"), message("BBBB")] });
        server.answer_next([Answer::ok().body("{}"), Answer::ok().body(pulled.to_string())]);
        server.answer_always(Answer::ok().body("{}"));
        // The fault of the first message does not show that the inbox is full.
        let full = source::Answer::FailWith(code);
        intake.decide(move |message| if message.body[0] == 0 { source::Answer::Fail } else { full });
        let running = Running::start(Arc::new(source_at(server.url(), "projects/p/subscriptions/s")), intake.clone());
        intake.answers(full, 2).await;
        assert_eq!(server.requests().iter().filter(|request| request.path().ends_with(":pull")).count(), 1);
        intake.decide(|_| source::Answer::Take);
        intake.stores(2).await;
        running.stop().await;
    }
}

#[tokio::test]
async fn a_passing_error_keeps_the_client() {
    let (server, destination) = topic().await;
    destination.probe().await.unwrap();
    server.answer_next([error(503, "UNAVAILABLE")]);
    destination.publish(delivery(0)).await.unwrap_err();
    destination.publish(delivery(1)).await.unwrap();
    assert_eq!(server.count(), 3, "a new client would add an empty request");
}

#[tokio::test]
async fn the_trace_context_is_sent_under_both_names() {
    let (server, destination) = topic().await;
    destination.publish(with_header("traceparent", "context")).await.unwrap();
    let attributes = &server.requests()[1].json()["messages"][0]["attributes"];
    assert_eq!([&attributes["traceparent"], &attributes["googclient_traceparent"]], ["context"; 2]);
}
