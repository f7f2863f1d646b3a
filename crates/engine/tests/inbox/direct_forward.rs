//! When messages are forwarded while they are stored.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures::FutureExt;
use queuebox_core::{
    LaneSet, Uuid,
    message::{NewInboxRow, State},
    ports::{Admitted, Fence},
};
use queuebox_engine::{
    ids::Ids,
    inbox::{
        forward::{DirectForward, ForwardParts, InboxAssignment},
        intake::{AdmissionLimits, Admissions},
    },
};
use tokio::{sync::watch, time::Instant};

use crate::fake::{Counted, FakeInbox, push_row};

struct World {
    inbox: Arc<FakeInbox>,
    counted: Arc<Counted>,
    parts: ForwardParts,
    admissions: Admissions,
}

fn start(lanes: LaneSet) -> World {
    let (inbox, counted) = (FakeInbox::new(), Arc::new(Counted::default()));
    let fence = Fence { worker: "me".into(), token: Uuid::nil() };
    let holding = InboxAssignment { fence, lanes, lease_until: Instant::now() + Duration::from_secs(3600) };
    let parts = ForwardParts {
        inbox: inbox.clone(),
        holding: watch::channel(Some(holding)).1,
        stored: Arc::default(),
        forwarded: Arc::default(),
        ids: Arc::new(Ids::new(1, 0)),
        observer: counted.clone(),
        tracer: None,
        outages: Default::default(),
        stop: Default::default(),
    };
    let direct = Some(DirectForward::new(parts.clone()));
    let admissions = Admissions::start(inbox.clone(), AdmissionLimits::default(), parts.stored.clone(), direct);
    World { inbox, counted, parts, admissions }
}

impl World {
    /// The state in which the last of these new messages is stored.
    async fn receive(&self, rows: Vec<NewInboxRow>) -> State {
        let answers = self.admissions.admit(rows).await;
        assert!(answers.iter().all(|it| it.answer == Ok(Admitted::New(it.row.id))), "{answers:?}");
        self.inbox.rows().last().unwrap().state
    }

    /// Whether the outbox and the relay were woken since the last call.
    fn woken(&self) -> [bool; 2] {
        [&self.parts.forwarded, &self.parts.stored].map(|notify| notify.notified().now_or_never().is_some())
    }
}

#[tokio::test(start_paused = true)]
async fn a_forwarded_message_wakes_the_outbox_and_a_pending_one_the_relay() {
    let world = start(LaneSet::first(1));
    let row = NewInboxRow { headers: r#"{"a":"1","x-source":"forged"}"#.into(), ..push_row("k") };
    assert_eq!(world.receive(vec![row.clone()]).await, State::Processed);
    assert_eq!((world.woken(), world.counted.all()), ([true, false], vec!["Forwarded { rows: 1 }".to_owned()]));
    let headers = format!(r#"{{"a":"1","x-inbox-id":"{}","x-source":"orders","x-idempotency-key":"k"}}"#, row.id);
    assert_eq!(world.inbox.outbox()[0].headers, headers);

    let behind = NewInboxRow { aggregate_id: Some("a".into()), ..push_row("behind") };
    assert_eq!(world.receive(vec![behind]).await, State::Pending);
    assert_eq!(world.woken(), [false, true]);
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_stands_by_forwards_nothing() {
    assert_eq!(start(LaneSet::EMPTY).receive(vec![push_row("k")]).await, State::Pending);
}

#[tokio::test(start_paused = true)]
async fn no_message_overtakes_one_of_its_batch_that_cannot_go() {
    let world = start(LaneSet::first(64));
    let delayed = NewInboxRow { delay_us: 1, ..push_row("delayed") };
    assert_eq!(world.receive(vec![delayed, push_row("1")]).await, State::Pending);
    let without_topic = NewInboxRow { topic: None, ..push_row("without topic") };
    assert_eq!(world.receive(vec![without_topic, push_row("2")]).await, State::Pending);
    assert!(world.inbox.outbox().is_empty());
}

#[tokio::test(start_paused = true)]
async fn messages_are_only_stored_for_a_while_after_a_refusal_or_a_slow_try() {
    let world = start(LaneSet::first(64));
    *world.inbox.refused_topic.lock().unwrap() = Some("t".into());
    assert_eq!(world.receive(vec![push_row("refused")]).await, State::Pending);
    assert_eq!(world.woken(), [false, true]);
    *world.inbox.refused_topic.lock().unwrap() = None;
    assert_eq!(world.receive(vec![push_row("paused")]).await, State::Pending);

    tokio::time::sleep(Duration::from_secs(5)).await;
    *world.inbox.admit_takes.lock().unwrap() = Duration::from_millis(200);
    assert_eq!(world.receive(vec![push_row("slow")]).await, State::Processed);
    assert_eq!(world.receive(vec![push_row("paused again")]).await, State::Pending);
    assert_eq!(world.inbox.direct_calls.load(Ordering::SeqCst), 2);
}
