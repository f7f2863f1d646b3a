//! Webhooks that the inbox does not take while their senders wait.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use queuebox_core::{
    Fault, FaultCode,
    ports::{Admission, Intake, Received},
    settings::{BodyMode, RepeatRule},
};
use queuebox_engine::inbox::intake::{SourceConfig, SourceKind};
use tokio::time::sleep;

use crate::intake::{World, message, source, with, with_headers, world};

fn in_an_outage(config: SourceConfig) -> World {
    let world = world(config);
    *world.inbox.on_admit.lock().unwrap() = Some(Box::new(|_| Err(Fault::transient("io", "gone"))));
    world
}

fn event(id: u32) -> Received {
    message(format!(r#"{{"id":{id},"key":"k"}}"#))
}

#[tokio::test(start_paused = true)]
async fn they_are_stored_after_a_long_outage_and_before_later_ones_of_their_aggregate() {
    let world = in_an_outage(source(SourceKind::Http));
    for id in 0..600 {
        assert!(matches!(world.admit(event(id)).await, Admission::Failed(_)));
    }
    *world.inbox.on_admit.lock().unwrap() = None;
    assert!(matches!(world.admit(event(600)).await, Admission::Stored(_)));
    assert_eq!(world.inbox.keys(), Vec::from_iter((0..=600).map(|id| id.to_string())));
    assert_eq!(world.counted.count("source: Stored"), 601);
}

#[tokio::test(start_paused = true)]
async fn batches_that_wait_for_their_turn_are_stored_too() {
    let world = in_an_outage(with(source(SourceKind::Http), |it| it.settings.body_mode = BodyMode::Split));
    let send = |n| world.admit(message(format!(r#"[{{"id":"a{n}"}},{{"id":"b{n}"}}]"#)));
    futures::future::join_all((0..10).map(send)).await;
    *world.inbox.on_admit.lock().unwrap() = None;
    world.intake.drained().await;
    assert_eq!(world.inbox.rows().len(), 20);
}

#[tokio::test(start_paused = true)]
async fn one_that_the_database_never_takes_holds_up_no_other_and_is_given_up() {
    let world = world(source(SourceKind::Http));
    *world.inbox.on_admit.lock().unwrap() = Some(Box::new(|batch| {
        let is_bad = batch.iter().any(|row| row.idempotency_key == "0");
        if is_bad { Err(Fault::transient(FaultCode::Raised, "a trigger says no")) } else { Ok(()) }
    }));
    assert!(matches!(world.admit(event(0)).await, Admission::Failed(_)));
    assert!(matches!(world.admit(event(1)).await, Admission::Stored(_)));
    assert_eq!(world.counted.count("source: GivenUp"), 0);
    sleep(Duration::from_secs(660)).await;
    assert_eq!(world.counted.count("source: GivenUp"), 1);
}

#[tokio::test(start_paused = true)]
async fn those_beyond_the_memory_and_those_left_at_a_stop_are_counted_once() {
    let world = in_an_outage(source(SourceKind::Http));
    for id in (0..5).chain([0, 4]) {
        world.admit(message(format!(r#"{{"id":{id},"text":"{}"}}"#, "x".repeat(10 << 20)))).await;
    }
    assert_eq!(world.counted.count("source: GivenUp"), 2);
    drop(world.intake);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(world.counted.count("source: GivenUp"), 5);
}

#[tokio::test(start_paused = true)]
async fn those_of_a_batch_whose_response_was_lost_are_no_repeats() {
    let world = world(source(SourceKind::Http));
    *world.inbox.lost_response.lock().unwrap() = Some(Fault::transient("io", "gone"));
    futures::future::join_all([1, 2, 2].map(|id| world.admit(event(id)))).await;
    assert_eq!(*world.inbox.batches.lock().unwrap(), [3, 1, 1, 1]);
    assert_eq!(world.counted.count("source: Stored"), 2);
    assert_eq!(world.counted.count("source: Repeat"), 1);
}

#[tokio::test(start_paused = true)]
async fn one_whose_repeat_was_stored_without_a_response_is_stored_once() {
    let world = in_an_outage(source(SourceKind::Http));
    // With an aggregate, the repeat would wait for its turn.
    let send = || world.admit(message(r#"{"id":1}"#));
    assert!(matches!(send().await, Admission::Failed(_)));
    // Only the first try of the repeat gets through.
    let has_passed = AtomicBool::new(false);
    *world.inbox.on_admit.lock().unwrap() = Some(Box::new(move |batch| {
        let passes = !batch.is_empty() && !has_passed.swap(true, Ordering::SeqCst);
        if passes { Ok(()) } else { Err(Fault::transient("io", "gone")) }
    }));
    *world.inbox.lost_response.lock().unwrap() = Some(Fault::transient("io", "gone"));
    assert!(matches!(send().await, Admission::Failed(_)));
    assert_eq!(world.inbox.keys(), ["1"]);
    *world.inbox.on_admit.lock().unwrap() = None;
    world.intake.drained().await;
    assert_eq!(world.inbox.keys(), ["1"]);
    assert_eq!(world.counted.count("source: Stored") + world.counted.count("source: Repeat"), 2);
}

#[tokio::test(start_paused = true)]
async fn without_a_key_the_body_and_the_type_decide_while_it_waits_or_is_refused() {
    let world = in_an_outage(with(source(SourceKind::Http), |it| {
        it.settings.repeat_rule = RepeatRule::Redelivery;
        it.settings.keeps_refused = true;
    }));
    let send_twice = async || {
        for (body, kind) in [("1", "created"), ("1", "updated"), ("2", "created"), ("no JSON", "created")].repeat(2) {
            world.admit(with_headers(body, &[("x-event-type", kind)])).await;
        }
    };
    send_twice().await;
    *world.inbox.on_admit.lock().unwrap() = None;
    world.intake.drained().await;
    assert_eq!((world.inbox.rows().len(), world.counted.count("source: Repeat")), (4, 4));
    send_twice().await;
    assert_eq!(world.inbox.rows().len(), 4 + 6, "each confirmed request is a message");
}
