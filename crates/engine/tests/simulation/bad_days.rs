//! Tables with many rows that wait, or that an old snapshot keeps. Nothing ordinary waits for the sweep there.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use queuebox_core::{Uuid, message::State};
use tokio::time::{Instant, sleep};

use crate::{
    database::{Database, Row},
    faults::Weather,
    limits::{plan, row},
    world::{Plan, World, start},
};

/// The destination of `b.x` is away.
const WITHOUT_LISTS: Weather = Weather { held: true, ..Weather::CALM };
const WITH_LISTS: Weather = Weather { lists_writers: true, ..WITHOUT_LISTS };
const WAITING: u64 = 60_000;

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn message(database: &Database) -> Row {
    row(database, "a.x".to_owned(), Some("K".to_owned()))
}

/// Two workers that have seen many rows which wait. The workers end with the test.
async fn crowded(weather: Weather) -> Arc<Database> {
    let (world, _victims) = World::new(plan(weather, false));
    let database = world.database.clone();
    database.commit((0..WAITING).map(|_| row(&database, "b.x".to_owned(), None)).collect());
    std::mem::forget([0, 1].map(|number| start(&world, number, 0)));
    sleep(seconds(15)).await;
    database
}

fn commit(database: &Database, row: Row) -> Uuid {
    let id = row.id;
    database.commit(vec![row]);
    id
}

async fn assert_sent_within(limit: Duration, database: &Database, id: Uuid) {
    let began = Instant::now();
    while database.lock().find(id).unwrap().state != State::Sent {
        assert!(began.elapsed() < limit * 5, "not sent at all");
        sleep(Duration::from_millis(10)).await;
    }
    assert!(began.elapsed() <= limit, "sent after {:?} instead of {limit:?}", began.elapsed());
}

async fn commit_after(length: u64, database: &Database) -> Uuid {
    let late = message(database);
    assert_sent_within(seconds(1), database, commit(database, message(database))).await;
    sleep(seconds(length)).await;
    commit(database, late)
}

#[tokio::test(start_paused = true)]
async fn old_snapshot_makes_a_read_no_longer_and_hides_no_row() {
    let (world, _victims) = World::new(plan(Weather { old_snapshot: true, ..WITH_LISTS }, false));
    let (database, _worker) = (&world.database, start(&world, 0, 0));
    let stream = async |count| {
        for _ in 0..count {
            commit(database, message(database));
            sleep(Duration::from_millis(100)).await;
        }
    };
    let oldest = commit(database, message(database));
    stream(300).await;
    database.lock().passed = 0;
    stream(100).await;
    let passed = database.lock().passed;
    assert!(passed < 100 * 40, "100 reads passed {passed} dead rows");
    for length in [5, 25, 45, 150] {
        let late = message(database);
        stream(length).await;
        let (late, next) = (commit(database, late), commit(database, message(database)));
        assert_sent_within(seconds(1), database, next).await;
        assert_eq!(database.lock().find(late).unwrap().state, State::Sent, "after {length} others");
    }
    database.lock().find(oldest).unwrap().state = State::Pending;
    assert_sent_within(seconds(6), database, oldest).await;
}

#[tokio::test(start_paused = true)]
async fn scheduled_rows_make_a_read_no_longer_and_keep_their_place() {
    let (world, _victims) = World::new(plan(WITH_LISTS, false));
    let database = &world.database;
    let in_seconds = |count: i64| Row { scheduled_at: database.now() + count * 1_000_000, ..message(database) };
    let reminder = commit(database, in_seconds(60));
    database.commit((0..2_000).map(|_| in_seconds(86_400)).collect());
    let _worker = start(&world, 0, 0);
    let stream = async |count| {
        for _ in 0..count {
            assert_sent_within(seconds(1), database, commit(database, message(database))).await;
            let Row { state, scheduled_at, .. } = *database.lock().find(reminder).unwrap();
            assert!(state == State::Sent || scheduled_at > database.now() - 1_000_000, "the reminder was overtaken");
            sleep(Duration::from_millis(200)).await;
        }
    };
    stream(50).await;
    database.lock().passed = 0;
    stream(100).await;
    let passed = database.lock().passed;
    assert!(passed < 100 * 40, "100 reads passed {passed} rows");
    stream(200).await;
    assert_eq!(database.lock().find(reminder).unwrap().state, State::Sent);
}

#[tokio::test(start_paused = true)]
async fn slow_read_under_an_old_snapshot_is_not_repeated() {
    let (world, _victims) = World::new(plan(Weather { old_snapshot: true, ..WITH_LISTS }, false));
    let database = &world.database;
    database.commit((0..3_000).map(|_| Row { state: State::Sent, ..message(database) }).collect());
    database.lock().time_per_passed = Duration::from_millis(3);
    let _worker = start(&world, 0, 0);
    for _ in 0..40 {
        commit(database, message(database));
        sleep(seconds(1)).await;
    }
    assert_sent_within(seconds(1), database, commit(database, message(database))).await;
}

#[tokio::test(start_paused = true)]
async fn replay_in_a_long_transaction_keeps_its_place_under_an_old_snapshot() {
    let (world, _victims) = World::new(plan(Weather { old_snapshot: true, ..WITH_LISTS }, false));
    let (database, _worker) = (&world.database, start(&world, 0, 0));
    let oldest = commit(database, message(database));
    // The scan for due rows moves on with each of these.
    let stream = async |length| {
        for _ in 0..length {
            commit(database, Row { scheduled_at: database.now() + 1, ..message(database) });
            sleep(seconds(1)).await;
        }
    };
    for length in [3, 14, 31, 57, 83] {
        stream(15).await;
        let (transaction, began) = (message(database), database.now());
        stream(length).await;
        {
            let mut tables = database.lock();
            let replayed = tables.find(oldest).unwrap();
            (replayed.state, replayed.scheduled_at) = (State::Pending, began);
        }
        database.roll_back(&[transaction]);
        assert_sent_within(seconds(1), database, commit(database, message(database))).await;
        assert_eq!(database.lock().find(oldest).unwrap().state, State::Sent, "after {length} seconds");
    }
}

#[tokio::test(start_paused = true)]
async fn large_messages_with_keys_leave_a_turn_to_one_without() {
    for payloads_in_memory in [2, 8, 32] {
        let (world, _victims) = World::new(Plan { payloads_in_memory, ..plan(Weather::CALM, false) });
        let database = &world.database;
        let first = commit(database, row(database, "a.x".to_owned(), None));
        database.commit((0..4_000).map(|n| row(database, "a.x".to_owned(), Some((n % 8).to_string()))).collect());
        let process = start(&world, 0, 0);
        assert_sent_within(seconds(1), database, first).await;
        process.worker.abort();
    }
}

mod thorough {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn message_of_a_long_transaction_leaves_at_its_commit() {
        let database = crowded(WITH_LISTS).await;
        for length in [3, 13, 20, 70] {
            assert_sent_within(seconds(2), &database, commit_after(length, &database).await).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn late_commit_does_not_wait_while_an_import_is_read_again() {
        let mut plan = plan(WITH_LISTS, false);
        plan.bounds.scan = 10;
        let (world, _victims) = World::new(plan);
        let (database, _worker) = (&world.database, start(&world, 0, 0));
        let import = || database.commit((0..12_000).map(|_| row(database, "b.x".to_owned(), None)).collect());
        let single = || row(database, "a.x".to_owned(), None);
        sleep(seconds(3)).await;
        let first = single();
        import();
        let middle = single();
        import();
        assert_sent_within(seconds(60), database, commit(database, single())).await;
        sleep(seconds(2)).await;
        let last = single();
        assert_sent_within(seconds(1), database, commit(database, single())).await;
        sleep(seconds(45)).await;
        let (first, middle) = (commit(database, first), commit(database, middle));
        assert_sent_within(seconds(4), database, first).await;
        assert_sent_within(seconds(4), database, commit(database, last)).await;
        // A round over the imports may just have passed this row.
        assert_sent_within(seconds(40), database, middle).await;
    }

    #[tokio::test(start_paused = true)]
    async fn without_lists_of_writers_it_waits_at_most_four_times_its_transaction() {
        let database = crowded(WITHOUT_LISTS).await;
        assert_sent_within(seconds(1), &database, commit_after(8, &database).await).await;
        for length in [12, 20] {
            assert_sent_within(seconds(4 * length), &database, commit_after(length, &database).await).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn key_goes_on_when_its_dead_letter_or_its_retry_is_removed() {
        let database = crowded(Weather { dead_letters: f64::MIN_POSITIVE, ..WITH_LISTS }).await;
        for state in [State::Dead, State::Pending, State::Dead, State::Pending] {
            let scheduled_at = database.now() + 3_600_000_000;
            let first = commit(&database, Row { state, attempt: 1, scheduled_at, ..message(&database) });
            let second = commit(&database, message(&database));
            sleep(seconds(13)).await;
            assert_eq!(database.lock().find(second).unwrap().state, State::Pending);
            database.lock().remove(first);
            assert_sent_within(seconds(2), &database, second).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_rows_are_read_slowly_but_a_manual_edit_is_found() {
        let database = crowded(WITH_LISTS).await;
        let [edited, _] = [(); 2].map(|()| commit(&database, message(&database)));
        database.lock().scanned = 0;
        sleep(seconds(60)).await;
        let per_second = database.lock().scanned / 60;
        assert!(per_second < 8_000, "two workers read {per_second} rows per second");
        database.lock().find(edited).unwrap().state = State::Pending;
        assert_sent_within(seconds(5 + WAITING / 2 / 500), &database, edited).await;
    }

    #[tokio::test(start_paused = true)]
    async fn numbers_that_a_promoted_replica_draws_again_are_found() {
        let database = crowded(WITH_LISTS).await;
        let [first, second, lost] = [(); 3].map(|()| message(&database));
        database.roll_back(&[first.clone(), second.clone()]);
        assert_sent_within(seconds(1), &database, commit(&database, lost)).await;
        sleep(seconds(15)).await;
        database.is_away.store(true, Ordering::SeqCst);
        sleep(Duration::from_millis(300)).await;
        database.is_away.store(false, Ordering::SeqCst);
        for row in [first, second] {
            assert_sent_within(seconds(2), &database, commit(&database, row)).await;
            sleep(seconds(15)).await;
        }
    }
}
