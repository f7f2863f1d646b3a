//! Random worlds in which copies that had no subscriber are replayed, next to other copies and to new messages.

use queuebox_core::message::State;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::{Instant, sleep};

use super::{Customers, SECOND, worlds::start};
use crate::{database::Row, freshness::count};

const KEYS: usize = 3;

async fn drain(customers: &Customers, seed: u64) {
    let (began, database) = (Instant::now(), &customers.database);
    while count(database, State::Pending) + count(database, State::Processing) > 0 {
        assert!(began.elapsed() < 600 * SECOND, "seed {seed}: messages are stuck");
        sleep(SECOND).await;
    }
}

async fn send_some(customers: &Customers, rng: &mut StdRng, sent: &mut Vec<Row>) {
    for _ in 0..rng.random_range(1..20) {
        sent.push(customers.send("a", Some(rng.random_range(0..KEYS))));
        sleep(SECOND / 1_000 * [0, 3, 300][rng.random_range(0..3)]).await;
    }
}

/// Makes all copies for the Destination with endpoints pending, in the order of their messages.
async fn replay(customers: &Customers, rng: &mut StdRng) {
    let is_copy = |row: &&Row| row.destination.as_ref().is_some_and(|to| to.starts_with("east"));
    let ids = Vec::from_iter(customers.database.lock().rows.values().filter(is_copy).map(|row| row.id));
    for page in ids.chunks(rng.random_range(1..40)) {
        sleep(SECOND / 1_000 * rng.random_range(1..300)).await;
        let (now, mut tables) = (customers.database.now(), customers.database.lock());
        for id in page {
            let row = tables.find(*id).unwrap();
            (row.state, row.attempt, row.crashes, row.scheduled_at) = (State::Pending, 0, 0, now);
        }
    }
}

async fn run(seed: u64) {
    let (customers, rng, mut sent) = (Customers::new(), &mut StdRng::seed_from_u64(seed), Vec::new());
    let workers = Vec::from_iter((0..rng.random_range(1..=3)).map(|_| start(&customers, seed, rng)));
    send_some(&customers, rng, &mut sent).await;
    drain(&customers, seed).await;
    customers.add(0, "a", "well", None);
    customers.add(1, "a", "flaky", None);
    if rng.random() {
        send_some(&customers, rng, &mut sent).await;
        drain(&customers, seed).await;
    }

    customers.arrivals.lock().unwrap().clear();
    replay(&customers, rng).await;
    send_some(&customers, rng, &mut sent).await;
    drain(&customers, seed).await;
    workers.into_iter().for_each(|worker| worker.abort());

    let arrivals = customers.arrivals.lock().unwrap();
    for (endpoint, key) in (0..KEYS).flat_map(|key| ["0", "1"].map(|id| (id, Some(key.to_string())))) {
        let mut first_arrivals = Vec::new();
        for it in arrivals.iter().filter(|it| it.endpoint == endpoint && it.row.key == key) {
            first_arrivals.extend((!first_arrivals.contains(&it.row.sequence)).then_some(it.row.sequence));
        }
        let expected = Vec::from_iter(sent.iter().filter(|row| row.key == key).map(|row| row.sequence));
        assert_eq!(first_arrivals, expected, "seed {seed}: key {key:?} at endpoint {endpoint}");
    }
}

#[tokio::test(start_paused = true)]
async fn replayed_copies_reach_new_endpoints_in_order() {
    for world in 0..std::env::var("QUEUEBOX_ENDPOINT_WORLDS").map_or(20, |count| count.parse().unwrap()) {
        // These seeds have a second destination, so a missing subscriber is recorded in a copy.
        run(world * 3).await;
    }
}
