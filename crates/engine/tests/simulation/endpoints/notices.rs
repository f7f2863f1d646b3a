//! Each notice comes once and in its order, while workers are killed and the database loses requests and responses.

use std::sync::Arc;

use queuebox_core::ports::endpoints::Endpoint;
use queuebox_engine::worker::Worker;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::sleep;

use super::{Customers, SECOND, settings_of};
use crate::{faults::Weather, store::Line};

/// The URL of an endpoint in each period, and its notices.
const HISTORIES: [([&str; 4], &[&str]); 5] = [
    (["down", "well", "down", "well"], &["failing", "recovered", "failing", "recovered"]),
    (["down", "limited", "well", "well"], &["failing", "recovered"]),
    (["down", "down", "down", "down"], &["failing"]),
    (["down", "gone", "gone", "gone"], &["failing", "disabled"]),
    (["flaky", "flaky", "flaky", "flaky"], &[]),
];

fn start(customers: &Arc<Customers>, rng: &mut StdRng) -> Worker {
    let weather = Weather { lost_request: 0.02, lost_reply: 0.02, doubled: 0.02, ..Weather::CALM };
    let line =
        Line::new(customers.database.clone(), weather, rng.random(), Arc::default(), Arc::default(), Arc::default());
    customers.start(line, rng.random(), 86_400 * SECOND, |relay| {
        let settings = settings_of(relay);
        (settings.failing_topic, settings.recovered_topic) = (Some("failing".to_owned()), Some("recovered".to_owned()));
        settings.failing_after = 90 * SECOND;
    })
}

#[tokio::test(start_paused = true)]
async fn failures_and_recoveries_are_announced_once() {
    for seed in 0..std::env::var("QUEUEBOX_ENDPOINT_WORLDS").map_or(1, |count| count.parse().unwrap()) {
        let (customers, mut rng) = (Customers::new(), StdRng::seed_from_u64(seed));
        (0..HISTORIES.len()).for_each(|id| customers.add(id, "a", "well", None));
        let mut workers = [start(&customers, &mut rng), start(&customers, &mut rng)];
        for period in 0..4 {
            for (id, (urls, _)) in HISTORIES.iter().enumerate() {
                let url = urls[period].to_owned();
                customers.database.lock().endpoints.change(&id.to_string(), |it| Some(Endpoint { url, ..it }));
            }
            for key in 0..16 {
                customers.send("a", Some(key));
                sleep(SECOND / 1_000 * rng.random_range(10_000..20_000)).await;
                if rng.random_bool(0.2) {
                    std::mem::replace(&mut workers[key % 2], start(&customers, &mut rng)).abort();
                }
            }
        }
        workers.into_iter().for_each(Worker::abort);
        let mut notices: Vec<_> = customers.database.lock().endpoints.notices.values().cloned().collect();
        notices.sort_by_key(|notice| notice["number"].as_u64());
        assert!(notices.iter().all(|it| it["lastError"] == "no" && it["tenant"] == "a"), "seed {seed}: {notices:?}");
        for (id, (_, expected)) in HISTORIES.iter().enumerate() {
            let id = id.to_string();
            let own = notices.iter().filter(|notice| notice["endpoint"] == id);
            assert_eq!(
                Vec::from_iter(own.map(|it| it["topic"].as_str().unwrap())),
                *expected,
                "seed {seed}, endpoint {id}"
            );
        }
    }
}
