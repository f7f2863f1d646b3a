//! Retention.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use queuebox_core::{
    message::State,
    ports::{Inbox as _, Record, Scope, outbox::PruneRule},
};
use queuebox_engine::{
    ids::Ids,
    lease::LeaseState,
    retention::{CleanupProblem, Retention, TableRetention},
};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep},
};

use crate::fake::{Counted, FakeInbox, FakeLedger};

const WEEK: PruneRule = PruneRule::OlderThan(604_800_000);
const MINUTE: Duration = Duration::from_secs(60);

struct Relay {
    table: Scope,
    keep: TableRetention,
    history: Arc<FakeLedger>,
    records: Arc<FakeInbox>,
    epoch: Instant,
}

struct Worker {
    counted: Arc<Counted>,
    failure: watch::Receiver<Option<CleanupProblem>>,
    lease: watch::Sender<LeaseState>,
    task: JoinHandle<()>,
}

impl Relay {
    fn new(table: Scope, rule: Option<PruneRule>, dead_rule: Option<PruneRule>) -> Self {
        let keep =
            TableRetention { table_name: "t".into(), rule, dead_rule, cleanup_interval: 60 * MINUTE, batch_size: 1000 };
        Self { table, keep, history: Arc::default(), records: FakeInbox::new(), epoch: Instant::now() }
    }

    /// Starts a worker, and lets it run for a minute.
    async fn start(&self, owns_first_lane: bool) -> Worker {
        let (failure, seen) = watch::channel(None);
        let lease = watch::Sender::new(LeaseState { owns_first_lane, ..LeaseState::default() });
        let counted = Arc::new(Counted::default());
        let epoch = self.epoch;
        let retention = Retention {
            table: self.table,
            keep: self.keep.clone(),
            history: self.history.clone(),
            records: self.records.clone(),
            lease: lease.subscribe(),
            clock: Box::new(move || Box::pin(async move { Ok(epoch.elapsed().as_micros() as i64) })),
            holding: None,
            ids: Arc::new(Ids::new(1, 0)),
            observer: counted.clone(),
            failure,
        };
        let task = tokio::spawn(retention.run());
        sleep(MINUTE).await;
        Worker { counted, failure: seen, lease, task }
    }

    fn calls(&self) -> Vec<(Scope, State, PruneRule)> {
        self.history.calls.lock().unwrap().clone()
    }
}

/// conformance 121, as far as the task goes
#[tokio::test(start_paused = true)]
async fn retention_deletes_finished_only() {
    let relay = Relay::new(Scope::Outbox, Some(PruneRule::Beyond(10)), Some(WEEK));
    *relay.history.left.lock().unwrap() =
        vec![(State::Sent, 2500), (State::Dead, 1), (State::Pending, 9), (State::Processing, 9)];
    let worker = relay.start(true).await;
    let sent = (Scope::Outbox, State::Sent, PruneRule::Beyond(10));
    assert_eq!(relay.calls(), [sent, sent, sent, (Scope::Outbox, State::Dead, WEEK)]);
    assert_eq!(worker.counted.count("Deleted"), 4);
    assert_eq!(worker.counted.count("cleaned Outbox"), 1);
    sleep(60 * MINUTE).await;
    assert_eq!(worker.counted.count("cleaned Outbox"), 2, "every interval");
}

#[tokio::test(start_paused = true)]
async fn one_worker_cleans_up_and_another_takes_over() {
    let relay = Relay::new(Scope::Outbox, Some(WEEK), None);
    let workers = [relay.start(false).await, relay.start(true).await];
    let passes = || workers.each_ref().map(|worker| worker.counted.count("cleaned"));
    sleep(60 * MINUTE).await;
    assert_eq!(passes(), [0, 2]);
    for worker in &workers {
        worker.lease.send_modify(|lease| lease.owns_first_lane ^= true);
    }
    sleep(60 * MINUTE).await;
    assert_eq!(passes(), [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_restart_begins_a_pass_only_if_it_is_due() {
    let mut relay = Relay::new(Scope::Inbox, Some(WEEK), None);
    relay.start(true).await.task.abort();
    let restarted = relay.start(true).await;
    sleep(57 * MINUTE).await;
    assert_eq!(relay.calls().len(), 1);
    sleep(2 * MINUTE).await;
    assert_eq!(relay.calls().len(), 2, "an hour after the first pass");
    restarted.task.abort();
    relay.keep.rule = Some(PruneRule::OlderThan(1));
    relay.start(true).await;
    assert_eq!(relay.calls().len(), 3, "another age");
}

/// contract 11: `deadMaxAge` alone
#[tokio::test(start_paused = true)]
async fn an_age_of_dead_rows_alone_touches_no_others() {
    for (table, rule, dead_rule, touched) in
        [(Scope::Outbox, None, Some(WEEK), State::Dead), (Scope::Inbox, Some(WEEK), None, State::Processed)]
    {
        let relay = Relay::new(table, rule, dead_rule);
        assert_eq!(relay.start(true).await.counted.count("cleaned"), 1);
        assert_eq!(relay.calls(), [(table, touched, WEEK)]);
    }
}

#[tokio::test(start_paused = true)]
async fn each_age_begins_no_earlier_than_the_takeover() {
    let minutes = |minutes: u64| PruneRule::OlderThan(minutes * 60_000);
    let relay = Relay::new(Scope::Outbox, Some(minutes(30)), Some(minutes(90)));
    relay.records.save_record(Record::Takeover { table: "t" }, "0").await.unwrap();
    let _worker = relay.start(true).await;
    assert_eq!(relay.calls(), []);
    sleep(60 * MINUTE).await;
    let sent = (Scope::Outbox, State::Sent, minutes(30));
    assert_eq!(relay.calls(), [sent]);
    sleep(60 * MINUTE).await;
    assert_eq!(relay.calls(), [sent, sent, (Scope::Outbox, State::Dead, minutes(90))]);
}

/// case D31, as far as the task goes
#[tokio::test(start_paused = true)]
async fn deadlock_victims_try_again() {
    let relay = Relay::new(Scope::Inbox, Some(WEEK), Some(WEEK));
    relay.history.failures.store(5, Ordering::SeqCst);
    assert_eq!(relay.start(true).await.counted.count("cleaned Inbox"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_database_that_is_away_is_left_alone_until_the_next_time() {
    let relay = Relay::new(Scope::Inbox, Some(WEEK), Some(WEEK));
    relay.history.failures.store(1000, Ordering::SeqCst);
    let workers = [relay.start(true).await, relay.start(false).await];
    sleep(10 * MINUTE).await;
    assert_eq!(workers[0].counted.count("cleaned"), 0);
    assert_eq!(1000 - relay.history.failures.load(Ordering::SeqCst), 8);
    assert!(workers.iter().all(|worker| worker.failure.borrow().is_some()), "health says so");
    relay.history.failures.store(0, Ordering::SeqCst);
    sleep(60 * MINUTE).await;
    assert!(workers.iter().all(|worker| worker.failure.borrow().is_none()), "until it works again");
}
