//! Received messages that would end the worker.

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use queuebox_core::{
    Fault, FaultCode,
    message::State,
    ports::{Admission, Intake, Received},
};
use queuebox_engine::{
    expression::{Bounds, Expression},
    inbox::intake::{SourceConfig, SourceKind},
    memory::MemoryLimit,
    transform::{OnError, Transform},
};

use crate::intake::{World, message, source, with_headers, world};

/// The bytes of the dead letters that hold parts of the `body` or the `headers`.
fn joined(world: &World, name: &str) -> Vec<u8> {
    let parts = world.inbox.rows().into_iter().filter(|stored| stored.row.idempotency_key.contains(name));
    let bytes = parts.flat_map(|part| {
        assert!(part.state == State::Dead && part.row.payload.len() < 2 << 20);
        let payload: serde_json::Value = serde_json::from_slice(&part.row.payload).unwrap();
        BASE64.decode(payload["rawBase64"].as_str().unwrap()).unwrap()
    });
    bytes.collect()
}

#[tokio::test(start_paused = true)]
async fn a_message_beyond_the_memory_is_acknowledged_when_all_its_parts_are_stored() {
    let expression_bounds = Bounds { memory: MemoryLimit(0), ..Bounds::default() };
    let world = world(SourceConfig { expression_bounds, store_within: Duration::ZERO, ..source(SourceKind::RabbitMq) });
    let body = format!(r#"{{"id":"{}"}}"#, "x".repeat(1 << 20));
    let large = with_headers(&body, &[("a", "1")]);
    *world.inbox.on_admit.lock().unwrap() = Some(Box::new(|rows| match rows[0].idempotency_key.ends_with("0002") {
        true => Err(Fault::transient(FaultCode::Lock, "locked")),
        false => Ok(()),
    }));
    assert!(matches!(world.admit(large.clone()).await, Admission::Failed(_)));
    *world.inbox.on_admit.lock().unwrap() = None;
    let answers = world.intake.admit(vec![large, message(r#"{"id":"small"}"#)]).await;
    assert!(matches!(answers[..], [Admission::Stored(_), Admission::Stored(_)]), "{answers:?}");
    assert!(joined(&world, ":body:") == body.as_bytes());
    assert_eq!(joined(&world, ":headers:"), br#"{"a":"1"}"#);
    let rows = world.inbox.rows();
    assert!(rows[2].last_error.as_ref().unwrap().contains("memory limit"), "{:?}", rows[2].last_error);
    assert_eq!((rows.len(), rows[3].state), (4, State::Pending));
}

#[tokio::test]
async fn a_message_that_crashes_each_worker_becomes_a_dead_letter() {
    let transform = Some(Transform {
        expression: Expression::compile("{'seen': id}").unwrap(),
        bounds: Bounds { timeout: Duration::from_secs(60), ..Bounds::default() },
        on_error: OnError::Fail,
    });
    // A new worker that finds `mark`, and the marks that it saves.
    let run = async |mark: Option<&String>, is_redelivered| {
        let world = world(SourceConfig { transform: transform.clone(), ..source(SourceKind::Nats) });
        world.inbox.positions.lock().unwrap().extend(mark.cloned());
        let batch = (1..=3).map(|id| Received { is_redelivered, ..message(format!(r#"{{"id":{id}}}"#)) });
        let answers = world.intake.admit(batch.collect()).await;
        let marks = world.inbox.positions.lock().unwrap().split_off(usize::from(mark.is_some()));
        (world.inbox.rows(), answers, marks)
    };
    assert_eq!(run(None, false).await.2, [""; 0], "a first delivery costs no write");
    // Each crash leaves the mark that was saved last before the second message.
    let (_, _, of_batch) = run(None, true).await;
    let (_, _, of_each) = run(Some(&of_batch[0]), true).await;
    let (rows, _, of_second) = run(Some(&of_each[1]), true).await;
    assert!(rows.len() == 3 && rows.iter().all(|stored| stored.state == State::Pending));
    assert_eq!(run(of_second.last(), true).await.2.len(), of_batch.len(), "without a crash nothing stays");

    let (rows, answers, _) = run(Some(&of_second[0]), true).await;
    assert!(matches!(answers[..], [Admission::Stored(_), Admission::Stored(_), Admission::Failed(_)]), "{answers:?}");
    assert_eq!((&rows[0].row.payload[..], &rows[1].row.payload[..]), (&br#"{"seen":1}"#[..], &br#"{"id":2}"#[..]));
    assert!(rows[1].last_error.as_ref().unwrap().starts_with("rejected: workers crashed 3 times"));
}

#[cfg(target_os = "linux")]
#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "the memory in use is known only on Linux")]
async fn a_webhook_that_crashes_each_worker_is_refused() {
    let transform = Some(Transform {
        expression: Expression::compile("$sum([1..100000].$sum([1..100000]))").unwrap(),
        // Each long evaluation finds the memory full.
        bounds: Bounds { timeout: Duration::from_secs(60), memory: MemoryLimit(0), ..Bounds::default() },
        on_error: OnError::Fail,
    });
    // A new worker that finds `marks`, its answer, and the marks that it saves.
    let run = async |marks: Option<&String>, body: &'static str| {
        let world = world(SourceConfig { transform: transform.clone(), ..source(SourceKind::Http) });
        world.inbox.positions.lock().unwrap().extend(marks.cloned());
        let Admission::Refused { reason, .. } = world.admit(message(body)).await else { panic!("it was taken") };
        (reason, world.inbox.positions.lock().unwrap().split_off(usize::from(marks.is_some())))
    };
    let mut left = None;
    for _ in 0..3 {
        let (reason, saved) = run(left.as_ref(), r#"{"id":1}"#).await;
        assert!(reason.contains("ran out of memory"), "{reason}");
        assert_eq!(saved[1..], [""], "without a crash nothing stays");
        // A crash leaves what was saved first.
        left = Some(saved[0].clone());
    }
    let (reason, _) = run(left.as_ref(), r#"{"id":1}"#).await;
    assert!(reason.starts_with("workers crashed 3 times"), "{reason}");
    let (reason, saved) = run(left.as_ref(), r#"{"id":2}"#).await;
    assert!(reason.contains("ran out of memory"), "another body is tried: {reason}");
    assert_eq!(saved.last(), left.as_ref(), "and leaves the mark of the first");
}
