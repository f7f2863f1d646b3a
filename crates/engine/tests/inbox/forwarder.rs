//! The relay.

use std::{
    collections::HashMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use queuebox_core::{
    Fault, LaneSet, Uuid,
    message::{Consumption, NewInboxRow, State},
    ports::Fence,
    template::{Template, Vocabulary},
};
use queuebox_engine::{
    ids::Ids,
    inbox::forward::{ForwardConfig, ForwardParts, Forwarder, InboxAssignment, Outages},
};
use tokio::{
    sync::{Notify, watch},
    task::JoinHandle,
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use crate::fake::{Counted, FakeInbox, push_row};

pub struct World {
    inbox: Arc<FakeInbox>,
    counted: Arc<Counted>,
    holding: watch::Sender<Option<InboxAssignment>>,
    stored: Arc<Notify>,
    forwarded: Arc<Notify>,
    lanes_in_use: watch::Receiver<LaneSet>,
    health: watch::Receiver<queuebox_engine::inbox::forward::ForwardHealth>,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

fn holding(lanes: LaneSet) -> Option<InboxAssignment> {
    let fence = Fence { worker: "me".into(), token: Uuid::nil() };
    Some(InboxAssignment { fence, lanes, lease_until: Instant::now() + Duration::from_secs(3600) })
}

fn start(poll_interval: Duration) -> World {
    start_on(poll_interval, FakeInbox::new(), Outages::default())
}

pub fn start_on(poll_interval: Duration, inbox: Arc<FakeInbox>, outages: Outages) -> World {
    let counted = Arc::new(Counted::default());
    let (holding, held) = watch::channel(holding(LaneSet::first(64)));
    let (stored, forwarded, stop) = (Arc::new(Notify::new()), Arc::new(Notify::new()), CancellationToken::new());
    let template = |text| Template::parse(text, Vocabulary::SourceTopic).unwrap();
    let config = ForwardConfig {
        may_rest: false,
        poll_interval,
        batch_size: 10,
        max_crashes: 3,
        topics: HashMap::from([
            ("orders".to_owned(), template("{{ eventType }}")),
            ("fixed".to_owned(), template("topic")),
        ]),
    };
    let parts = ForwardParts {
        inbox: inbox.clone(),
        holding: held,
        stored: stored.clone(),
        forwarded: forwarded.clone(),
        ids: Arc::new(Ids::new(1, 0)),
        observer: counted.clone(),
        tracer: None,
        outages,
        stop: stop.clone(),
    };
    let forwarder = Forwarder::new(config, parts);
    let (lanes_in_use, health) = (forwarder.lanes_in_use(), forwarder.health());
    World {
        inbox,
        counted,
        holding,
        stored,
        forwarded,
        lanes_in_use,
        health,
        stop,
        task: tokio::spawn(forwarder.run()),
    }
}

impl World {
    /// Lets the relay work until it has nothing to do for a while.
    async fn settle(&self) {
        tokio::time::sleep(Duration::from_secs(2)).await;
    }

    fn states(&self) -> Vec<State> {
        self.inbox.rows().into_iter().map(|stored| stored.state).collect()
    }

    fn topics(&self) -> Vec<String> {
        self.inbox.outbox().into_iter().map(|forward| forward.topic).collect()
    }
}

const POLL: Duration = Duration::from_millis(100);

#[tokio::test(start_paused = true)]
async fn push_rows_are_forwarded_in_order() {
    let world = start(POLL);
    for n in 0..25 {
        world.inbox.insert(NewInboxRow {
            aggregate_id: Some("k".into()),
            topic: Some(format!("t{n}")),
            ..push_row(&n.to_string())
        });
        tokio::time::advance(Duration::from_micros(10)).await;
    }
    world.forwarded.notified().await;
    world.settle().await;
    assert_eq!(world.topics(), (0..25).map(|n| format!("t{n}")).collect::<Vec<_>>());
    assert!(world.states().iter().all(|state| *state == State::Processed));
    let outbox = world.inbox.outbox();
    let ids: std::collections::HashSet<_> = outbox.iter().map(|forward| forward.outbox_id).collect();
    assert_eq!(ids.len(), 25);
    assert!(outbox[0].headers.contains(r#""x-source":"orders","x-idempotency-key":"0""#));
    assert!(world.counted.count("Forwarded") >= 3, "batches of ten");
}

#[tokio::test(start_paused = true)]
async fn relay_ignores_pull_rows() {
    let world = start(POLL);
    world.inbox.insert(NewInboxRow {
        consumption: Consumption::Pull,
        aggregate_id: Some("k".into()),
        ..push_row("pull")
    });
    world.inbox.insert(NewInboxRow { aggregate_id: Some("k".into()), ..push_row("push") });
    world.settle().await;
    assert_eq!(world.states(), [State::Pending, State::Processed]);
}

#[tokio::test(start_paused = true)]
async fn empty_topic_is_dead() {
    let world = start(POLL);
    let without_topic = |key: &str| NewInboxRow { topic: None, ..push_row(key) };
    world.inbox.insert(without_topic("empty"));
    world.inbox.insert(NewInboxRow { event_type: Some("é".repeat(256)), ..without_topic("long") });
    world.inbox.insert(NewInboxRow { event_type: Some("  created ".into()), ..without_topic("rendered") });
    world.inbox.insert(NewInboxRow { source: "gone".into(), topic: Some("stored".into()), ..push_row("stored") });
    world.settle().await;
    let rows = world.inbox.rows();
    assert_eq!(world.states(), [State::Dead, State::Dead, State::Processed, State::Processed]);
    assert!(rows[0].last_error.as_ref().unwrap().starts_with("empty_topic: "));
    assert!(rows[1].last_error.as_ref().unwrap().starts_with("bad_topic: "));
    assert_eq!(world.topics(), ["created", "stored"], "a stored topic outlives its source");
}

#[tokio::test(start_paused = true)]
async fn rows_of_unknown_sources_stay_and_hide_nobody() {
    let world = start(POLL);
    for n in 0..30 {
        world.inbox.insert(NewInboxRow { source: "gone".into(), topic: None, ..push_row(&n.to_string()) });
    }
    world.inbox.insert(push_row("good"));
    world.settle().await;
    assert_eq!(world.topics(), ["t"]);
    assert_eq!(world.states().iter().filter(|state| **state == State::Pending).count(), 30);
    assert!(world.health.borrow().unknown_sources.contains("gone"));
    assert_eq!(world.health.borrow().failure, None);
    let before = world.inbox.waiting_calls.load(Ordering::SeqCst);
    tokio::time::sleep(Duration::from_secs(10)).await;
    let calls = world.inbox.waiting_calls.load(Ordering::SeqCst) - before;
    assert!(calls < 200, "no hot loop: {calls}");
}

/// contract 4, 4.5: a row that stays pending holds the later ones of its aggregate, over all sources, and nothing else.
#[tokio::test(start_paused = true)]
async fn a_row_of_an_unknown_source_holds_its_aggregate() {
    let world = start(POLL);
    let row = |key: &str, aggregate: Option<&str>| NewInboxRow {
        aggregate_id: aggregate.map(str::to_owned),
        topic: Some(key.to_owned()),
        ..push_row(key)
    };
    world.inbox.insert(row("before", Some("k")));
    world.inbox.insert(NewInboxRow { source: "gone".into(), topic: None, ..row("held", Some("k")) });
    world.inbox.insert(NewInboxRow { source: "gone".into(), topic: None, ..row("bare", None) });
    // More than one batch behind it.
    for n in 0..25 {
        world.inbox.insert(row(&format!("behind {n}"), Some("k")));
    }
    world.inbox.insert(row("other", Some("l")));
    world.inbox.insert(row("bare too", Some("")));
    // Longer than rows are left alone.
    tokio::time::sleep(Duration::from_secs(200)).await;
    assert_eq!(world.topics(), ["before", "other", "bare too"]);
    assert_eq!(world.counted.count("ClaimsLost"), 0);
    world.inbox.dead_letter("held");
    tokio::time::sleep(Duration::from_secs(100)).await;
    let behind: Vec<String> = (0..25).map(|n| format!("behind {n}")).collect();
    assert_eq!(world.topics()[3..], behind, "in order");
}

#[tokio::test(start_paused = true)]
async fn lost_mark_makes_no_second_row() {
    let world = start(POLL);
    let row = push_row("stolen");
    world.inbox.stolen.lock().unwrap().insert(row.id);
    world.inbox.insert(row);
    world.inbox.insert(push_row("ours"));
    world.settle().await;
    assert_eq!(world.inbox.outbox().len(), 1);
    assert_eq!(world.counted.count("ClaimsLost { rows: 1 }"), 1);
    assert_eq!(world.counted.count("Forwarded { rows: 1 }"), 1);
}

#[tokio::test(start_paused = true)]
async fn failed_forward_changes_nothing() {
    let world = start(POLL);
    *world.inbox.relay_fault.lock().unwrap() = Some(Fault::transient("io", "gone"));
    world.inbox.insert(push_row("a"));
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(world.states(), [State::Pending]);
    assert!(world.health.borrow().failure.is_some());
    let calls = world.inbox.waiting_calls.load(Ordering::SeqCst);
    assert!(calls < 15, "back-off: {calls}");
    *world.inbox.relay_fault.lock().unwrap() = None;
    tokio::time::sleep(Duration::from_secs(31)).await;
    assert_eq!(world.topics(), ["t"], "once");
    assert_eq!(world.health.borrow().failure, None);
}

#[tokio::test(start_paused = true)]
async fn a_row_that_the_database_refuses_is_dead_in_the_end() {
    let world = start(POLL);
    *world.inbox.refused_topic.lock().unwrap() = Some("bad".into());
    world.inbox.insert(NewInboxRow { topic: Some("bad".into()), ..push_row("bad") });
    world.inbox.insert(push_row("good"));
    world.settle().await;
    assert_eq!(world.topics(), ["t"], "alone");
    assert_eq!((world.inbox.rows()[0].state, world.inbox.rows()[0].crashes), (State::Pending, 2));
    tokio::time::sleep(Duration::from_secs(10)).await;
    let dead = world.inbox.rows().remove(0);
    assert_eq!(dead.state, State::Dead);
    assert_eq!(dead.last_error.unwrap(), "forward: the outbox says no");
    assert_eq!(world.counted.count("forward failed: check_violation"), 3);
}

/// contract 5.1.9
#[tokio::test(start_paused = true)]
async fn refused_row_holds_only_its_aggregate() {
    let world = start(POLL);
    let insert = |topic: &str, aggregate: &str| {
        world.inbox.insert(NewInboxRow {
            topic: Some(topic.to_owned()),
            aggregate_id: Some(aggregate.to_owned()),
            ..push_row(topic)
        });
    };
    *world.inbox.refused_topic.lock().unwrap() = Some("refused".into());
    insert("before", "k");
    insert("refused", "k");
    insert("behind", "k");
    insert("other", "l");
    world.settle().await;
    assert_eq!(world.topics(), ["before", "other"]);
    *world.inbox.refused_topic.lock().unwrap() = None;
    world.settle().await;
    assert_eq!(world.topics(), ["before", "other", "refused", "behind"]);
}

/// contract 5.1.9
#[tokio::test(start_paused = true)]
async fn row_that_cannot_be_marked_dead_stops_no_other() {
    let world = start(POLL);
    world.inbox.refuses_updates.store(true, Ordering::SeqCst);
    *world.inbox.refused_topic.lock().unwrap() = Some("refused".into());
    world.inbox.insert(NewInboxRow { topic: None, ..push_row("without topic") });
    world.inbox.insert(NewInboxRow { topic: Some("refused".into()), ..push_row("refused") });
    world.inbox.insert(push_row("good"));
    world.settle().await;
    assert_eq!(world.topics(), ["t"]);
    assert_eq!(world.health.borrow().failure, None);
    assert!(world.health.borrow().refused.as_ref().is_some_and(|refused| refused.summary().ends_with("; 1 more")));
    world.inbox.refuses_updates.store(false, Ordering::SeqCst);
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(world.states(), [State::Dead, State::Dead, State::Processed]);
    assert_eq!(world.health.borrow().refused, None);
}

#[tokio::test(start_paused = true)]
async fn own_messages_wake_the_relay() {
    let world = start(Duration::from_secs(60));
    world.settle().await;
    world.inbox.insert(push_row("a"));
    world.stored.notify_one();
    let before = Instant::now();
    world.forwarded.notified().await;
    assert!(before.elapsed() < Duration::from_millis(1));
}

#[tokio::test(start_paused = true)]
async fn the_relay_wakes_when_a_row_comes_due() {
    let world = start(Duration::from_secs(60));
    world.inbox.insert(NewInboxRow { delay_us: 9_000_000, ..push_row("later") });
    let before = Instant::now();
    world.forwarded.notified().await;
    assert!((9..11).contains(&before.elapsed().as_secs()), "{:?}", before.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_lane_is_given_away_with_nothing_in_flight() {
    let mut world = start(POLL);
    let gate = Arc::new(Notify::new());
    *world.inbox.forward_gate.lock().unwrap() = Some(gate.clone());
    world.inbox.insert(push_row("a"));
    world.lanes_in_use.wait_for(|lanes| !lanes.is_empty()).await.unwrap();
    tokio::time::sleep(Duration::from_millis(10)).await;
    world.holding.send_replace(holding(LaneSet::first(2)));
    let is_free = |lanes: &LaneSet| lanes.minus(LaneSet::first(2)).is_empty();
    assert!(!is_free(&world.lanes_in_use.borrow()), "the batch is under way");
    gate.notify_one();
    world.lanes_in_use.wait_for(is_free).await.unwrap();
    assert_eq!(world.topics(), ["t"]);
    world.holding.send_replace(None);
    *world.inbox.forward_gate.lock().unwrap() = None;
    world.inbox.insert(push_row("b"));
    world.settle().await;
    assert_eq!(world.topics(), ["t"], "without lanes nothing is done");
    world.holding.send_replace(holding(LaneSet::first(2)));
    world.settle().await;
    assert_eq!(world.topics(), ["t", "t"]);
}

#[tokio::test(start_paused = true)]
async fn nothing_begins_behind_the_end_of_the_lease() {
    let world = start(POLL);
    world.settle().await;
    let ended = holding(LaneSet::first(64)).map(|holding| InboxAssignment { lease_until: Instant::now(), ..holding });
    world.holding.send_replace(ended);
    world.inbox.insert(push_row("a"));
    world.settle().await;
    assert_eq!(world.states(), [State::Pending]);
}

#[tokio::test(start_paused = true)]
async fn a_stop_ends_the_relay() {
    let world = start(Duration::from_secs(60));
    world.settle().await;
    world.stop.cancel();
    world.task.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn row_that_a_trigger_resets_is_named_and_ends_as_a_dead_letter() {
    let mut world = start(POLL);
    *world.inbox.reset_topic.lock().unwrap() = Some("reset".into());
    for topic in ["reset", "other"] {
        world.inbox.insert(NewInboxRow { topic: Some(topic.into()), ..push_row(topic) });
    }
    let named =
        world.health.wait_for(|health| health.refused.as_ref().is_some_and(|why| why.whole().contains("a trigger")));
    tokio::time::timeout(Duration::from_secs(5), named).await.unwrap().unwrap();
    tokio::time::sleep(Duration::from_secs(120)).await;
    assert_eq!(world.states(), [State::Dead, State::Processed]);
    assert_eq!(world.topics().iter().filter(|topic| *topic == "reset").count(), 2);
}
