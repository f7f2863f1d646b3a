//! The watchdog: a message that could start and doesn't is reported, and one with a reason to wait is not. The random
//! worlds check the second half as well.

use std::time::Duration;

use queuebox_core::{Uuid, message::State};
use queuebox_engine::{
    config::{Rate, RelayConfig},
    worker::Worker,
};
use tokio::time::sleep;

use crate::{
    database::{Database, Row},
    faults::Weather,
    limits::row,
    store::UNREADABLE,
    worker::{database, line, receiver, start, start_with},
};

const HOUR_US: i64 = 3_600_000_000;

fn keyed(database: &Database, topic: &str, key: impl ToString) -> Row {
    row(database, topic.to_owned(), Some(key.to_string()))
}

/// The first stalled message within this time. `each_second` is what the application does meanwhile.
async fn stalled_within(seconds: u32, worker: &Worker, each_second: impl Fn()) -> Option<Uuid> {
    for _ in 0..seconds {
        each_second();
        sleep(Duration::from_secs(1)).await;
        if let Some(stall) = worker.state().outbox_stall {
            return Some(stall.message);
        }
    }
    None
}

/// The operator needs up to ten seconds more to ask for the status.
#[tokio::test(start_paused = true)]
async fn message_that_is_never_read_is_reported_within_twenty_seconds() {
    for (key, others) in [(None, 0), (Some("k"), 0), (Some("k"), 3)] {
        let database = database();
        let worker = start(line(&database, Weather::CALM), receiver());
        sleep(Duration::from_secs(4)).await;
        // More than one page of messages that may wait stands before it.
        let later = |_| Row { scheduled_at: database.now() + HOUR_US, ..row(&database, "a.x".to_owned(), None) };
        database.commit((0..1_200).map(later).collect());
        let stuck = row(&database, UNREADABLE.to_owned(), key.map(str::to_owned));
        let id = stuck.id;
        database.commit(vec![stuck]);
        let traffic = || database.commit((0..others).map(|_| row(&database, "a.x".to_owned(), None)).collect());
        assert_eq!(stalled_within(20, &worker, traffic).await, Some(id), "{key:?} with {others} others a second");
        assert_eq!(worker.state().outbox_stall.unwrap().destination.as_deref(), Some("east"));
        database.lock().find(id).unwrap().topic = "a.x".to_owned();
        sleep(Duration::from_secs(4)).await;
        assert_eq!(database.lock().find(id).unwrap().state, State::Sent);
        assert_eq!(worker.state().outbox_stall, None);
        worker.abort();
    }
}

#[tokio::test(start_paused = true)]
async fn message_behind_many_that_may_wait_is_reported() {
    let database = database();
    let in_an_hour = |row| Row { scheduled_at: database.now() + HOUR_US, ..row };
    let retried = Row { attempt: 1, ..in_an_hour(keyed(&database, "a.x", "held")) };
    database.commit(vec![retried]);
    database.commit((0..35_200).map(|_| in_an_hour(row(&database, "a.x".to_owned(), None))).collect());
    // The first one has a reason to wait, which stands at the front of the table.
    let (held, stuck) = (keyed(&database, "a.x", "held"), keyed(&database, UNREADABLE, "k"));
    let id = stuck.id;
    database.commit(vec![held, stuck]);
    let worker = start(line(&database, Weather::CALM), receiver());
    assert_eq!(stalled_within(20, &worker, || {}).await, Some(id));
    worker.abort();
}

#[tokio::test(start_paused = true)]
async fn backlog_that_is_delivered_is_not_searched_for_stalls() {
    // Three looks at most, and a fast backlog needs only its first page.
    for per_second in [4_000.0, 1_000.0] {
        let database = database();
        database.commit((0..40_000).map(|_| row(&database, "a.x".to_owned(), None)).collect());
        let line = line(&database, Weather::CALM);
        let watched = line.watched.clone();
        let rate = Some(Rate { per_second, burst: 100 });
        let worker =
            start_with(line, receiver(), |relay| relay.destinations.get_mut("east").unwrap().settings.rate = rate);
        assert_eq!(stalled_within(7, &worker, || {}).await, None);
        let watched = *watched.lock().unwrap();
        assert!((1_000..=3_000).contains(&watched), "{watched} rows at {per_second} per second");
        worker.abort();
    }
}

#[tokio::test(start_paused = true)]
async fn slow_looks_at_a_backlog_that_moves_are_rare() {
    let database = database();
    database.commit((0..900).map(|_| row(&database, "a.x".to_owned(), None)).collect());
    let mut line = line(&database, Weather::CALM);
    line.watching_takes = Duration::from_millis(500);
    let watched = line.watched.clone();
    let rate = Some(Rate { per_second: 2.0, burst: 1 });
    let worker = start_with(line, receiver(), |relay| relay.destinations.get_mut("east").unwrap().settings.rate = rate);
    assert_eq!(stalled_within(60, &worker, || {}).await, None);
    let looks = *watched.lock().unwrap() / 800;
    assert!((4..=9).contains(&looks), "{looks} looks in a minute");
    worker.abort();
}

#[tokio::test(start_paused = true)]
async fn statement_without_a_response_is_reported() {
    let line = line(&database(), Weather::CALM);
    let stuck = line.stuck.clone();
    let worker = start(line, receiver());
    sleep(Duration::from_secs(60)).await;
    assert!(worker.state().dispatcher.unanswered < Duration::from_secs(1));
    stuck.lock().unwrap().insert("poll");
    sleep(Duration::from_secs(18)).await;
    assert!(worker.state().dispatcher.unanswered > Duration::from_secs(15));
    worker.abort();
}

/// Polls go on meanwhile, and are answered.
#[tokio::test(start_paused = true)]
async fn routing_without_a_response_is_reported() {
    let database = database();
    let line = line(&database, Weather::CALM);
    let stuck = line.stuck.clone();
    stuck.lock().unwrap().insert("route");
    let worker = start_with(line, receiver(), |relay| {
        relay.destinations.insert("west".to_owned(), relay.destinations["east"].clone());
        relay.routes[0].destinations.push("west".to_owned());
    });
    database.commit(vec![keyed(&database, "a.x", "k")]);
    sleep(Duration::from_secs(18)).await;
    assert!(worker.state().dispatcher.unanswered > Duration::from_secs(15));
    stuck.lock().unwrap().clear();
    sleep(Duration::from_secs(3)).await;
    assert!(worker.state().dispatcher.unanswered < Duration::from_secs(1));
    worker.abort();
}

#[tokio::test(start_paused = true)]
async fn message_with_a_reason_to_wait_is_not_reported() {
    type Case = (&'static str, fn(&mut RelayConfig), fn(&Database, u32) -> Row);
    let own_key: fn(&Database, u32) -> Row = |database, n| keyed(database, "a.x", n);
    let cases: [Case; 8] = [
        ("paused", |relay| relay.destinations.get_mut("east").unwrap().settings.paused = true, own_key),
        (
            "rate",
            |relay| {
                relay.destinations.get_mut("east").unwrap().settings.rate = Some(Rate { per_second: 1.0, burst: 1 })
            },
            own_key,
        ),
        ("one at a time", |relay| relay.outbox.max_in_flight = 1, own_key),
        ("little memory", |relay| relay.outbox.max_in_flight_bytes = 1, own_key),
        ("one key", |_| {}, |database, _| keyed(database, "a.x", "k")),
        ("crashed", |_| {}, |database, n| Row { crashes: 2, ..keyed(database, "a.x", n) }),
        (
            "scheduled",
            |_| {},
            |database, n| Row { scheduled_at: database.now() + HOUR_US, ..keyed(database, "a.x", n) },
        ),
        (
            "behind a retry",
            |_| {},
            |database, n| match (n, keyed(database, "a.x", "k")) {
                (0, row) => Row { attempt: 1, scheduled_at: database.now() + HOUR_US, ..row },
                (_, row) => row,
            },
        ),
    ];
    for (name, change, row) in cases {
        let database = database();
        database.commit((0..60).map(|n| row(&database, n)).collect());
        let worker = start_with(line(&database, Weather::CALM), receiver(), change);
        assert_eq!(stalled_within(40, &worker, || {}).await, None, "{name}");
        assert!(database.lock().rows.values().any(|row| row.state == State::Pending), "{name}: nothing waited");
        worker.abort();
    }
}

#[tokio::test(start_paused = true)]
async fn rare_polls_neither_look_like_a_stall_nor_hide_one() {
    let database = database();
    let rarely = |relay: &mut RelayConfig| relay.outbox.poll_interval = Duration::from_secs(600);
    let worker = start_with(line(&database, Weather::CALM), receiver(), rarely);
    sleep(Duration::from_secs(1_300)).await;
    database.commit(vec![keyed(&database, "a.x", "k")]);
    assert_eq!(stalled_within(20, &worker, || {}).await, None);
    assert!(database.lock().rows.values().all(|row| row.state == State::Sent), "it waits for the next poll");
    let stuck = keyed(&database, UNREADABLE, "k");
    let id = stuck.id;
    database.commit(vec![stuck]);
    assert_eq!(stalled_within(20, &worker, || {}).await, Some(id));
    worker.abort();
}
