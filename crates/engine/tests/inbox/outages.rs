//! The promise for an outage: webhooks leave in the order of their arrival, and repeats add a bounded number of copies.
//! Generated worlds have several workers that get their database back at different times, and senders that may retry.

use std::time::Duration;

use futures::future::{join, join_all};
use queuebox_core::{
    Fault,
    ports::Admission,
    settings::{BodyMode, RepeatRule},
};
use queuebox_engine::inbox::{forward::Outages, intake::SourceKind};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::sleep;

use crate::{
    fake::FakeInbox,
    forwarder::start_on,
    intake::{World, message, source, with, world_on},
};

const SENDERS: u64 = 3;
const EVENTS: u32 = 8;
const POLL: Duration = Duration::from_millis(100);

async fn outage(inbox: &FakeInbox, lasts: Duration) {
    sleep(Duration::from_secs(1)).await;
    *inbox.on_admit.lock().unwrap() = Some(Box::new(|_| Err(Fault::transient("io", "gone"))));
    *inbox.relay_fault.lock().unwrap() = Some(Fault::transient("io", "gone"));
    sleep(lasts).await;
    *inbox.on_admit.lock().unwrap() = None;
    *inbox.relay_fault.lock().unwrap() = None;
}

/// Sends each request to any worker: after the response to the one before, or every 600 ms without waiting.
async fn send_events(workers: &[World], sender: u64, mut rng: StdRng) {
    let send = async |event: u32, worker: usize, after_ms: u64| {
        sleep(Duration::from_millis(after_ms)).await;
        let body = format!(r#"{{"id":"{sender}-{event}","key":"{sender}","type":"{sender}.{event}"}}"#);
        let is_split = workers[worker].intake.config().settings.body_mode == BodyMode::Split;
        workers[worker].admit(message(if is_split { format!("[{body}]") } else { body })).await
    };
    if sender == 0 {
        let start_ms = rng.random_range(0..25_000);
        join_all((0..EVENTS).map(|n| send(n, rng.random_range(0..workers.len()), start_ms + u64::from(n) * 600))).await;
        return;
    }
    let tries = [1, 2, 100][rng.random_range(0..3)];
    for event in 0..EVENTS {
        for _ in 0..tries {
            let admission = send(event, rng.random_range(0..workers.len()), rng.random_range(1..1_500)).await;
            if !matches!(admission, Admission::Failed(_)) {
                break;
            }
        }
    }
}

async fn judge(seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let has_keys: bool = rng.random();
    let config = with(source(SourceKind::Http), |it| {
        it.settings.repeat_rule = if has_keys { RepeatRule::Key } else { RepeatRule::Redelivery };
        it.settings.body_mode = if rng.random() { BodyMode::Split } else { BodyMode::Whole };
        it.settings.initial_delay = Duration::from_secs([0, 0, 3][rng.random_range(0..3)]);
    });
    let (inbox, outages) = (FakeInbox::new(), Outages::default());
    let _relay = start_on(POLL, inbox.clone(), outages.clone());
    let mut workers = vec![world_on(config.clone(), inbox.clone(), outages, 0)];
    let mut other_relays = Vec::new();
    for number in 1..rng.random_range(2..5) {
        let (inbox, outages) = (inbox.for_another_worker(), Outages::default());
        inbox.has_other_lanes.store(true, std::sync::atomic::Ordering::SeqCst);
        other_relays.push(start_on(POLL, inbox.clone(), outages.clone()));
        workers.push(world_on(config.clone(), inbox, outages, number));
    }
    let lasts_ms = rng.random_range(3_000..30_000);
    let away = workers.iter().map(|it| outage(&it.inbox, Duration::from_millis(lasts_ms + rng.random_range(0..4_000))));
    let away = join_all(away);
    // In some worlds, no webhook reaches the worker that forwards.
    let receiving = &workers[rng.random_range(0..2)..];
    let sending = (0..SENDERS).map(|sender| send_events(receiving, sender, StdRng::seed_from_u64(rng.random())));
    join(away, join_all(sending)).await;
    sleep(Duration::from_secs(40)).await;

    let copies_max = if has_keys { 1 } else { receiving.len() + 1 };
    for sender in 0..SENDERS {
        let own =
            inbox.outbox().into_iter().filter_map(|it| it.topic.strip_prefix(&format!("{sender}."))?.parse().ok());
        let events: Vec<u32> = own.collect();
        let copies = Vec::from_iter(events.chunk_by(|a, b| a == b));
        assert!(copies.iter().map(|same| same[0]).eq(0..EVENTS), "seed {seed}: {events:?}");
        assert!(copies.iter().all(|same| same.len() <= copies_max), "seed {seed}: {events:?}");
    }
    assert!(workers.iter().all(|it| it.counted.count("source: GivenUp") == 0), "seed {seed}");
}

#[test]
fn webhooks_keep_their_order_and_their_number_across_workers() {
    for seed in 0..100 {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(judge(seed));
    }
}

#[tokio::test(start_paused = true)]
async fn stored_messages_are_forwarded_while_the_inbox_takes_no_more() {
    let (inbox, outages) = (FakeInbox::new(), Outages::default());
    let worker = world_on(source(SourceKind::Http), inbox.clone(), outages.clone(), 0);
    let event = |id| message(format!(r#"{{"id":{id},"key":"k","type":"t"}}"#));
    for id in 0..95 {
        worker.admit(event(id)).await;
    }
    *inbox.on_admit.lock().unwrap() = Some(Box::new(|_| Err(Fault::transient("io", "gone"))));
    worker.admit(event(95)).await;
    let _relay = start_on(POLL, inbox.clone(), outages);
    sleep(Duration::from_secs(6)).await;
    assert_eq!(inbox.outbox().len(), 95);
}
