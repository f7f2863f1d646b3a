//! What one tenant or endpoint does must not delay the others.

use queuebox_core::message::State;
use tokio::time::sleep;

use super::{Customers, SECOND, start_calm};
use crate::{faults::Weather, freshness::count, worker::line};

fn payload_of(bytes: usize) -> bytes::Bytes {
    format!("\"{}\"", "x".repeat(bytes - 2)).into()
}

/// How long the messages of a tenant have waited, in microseconds.
fn waits_of(customers: &Customers, tenant: &str) -> Vec<i64> {
    let arrivals = customers.arrivals.lock().unwrap();
    arrivals.iter().filter(|it| it.row.topic == tenant).map(|it| it.at_us - it.row.created_at).collect()
}

#[tokio::test(start_paused = true)]
async fn a_message_whose_copies_are_too_large_gets_a_dead_letter() {
    let customers = Customers::new();
    customers.database.payload.set(payload_of(1 << 20)).unwrap();
    (0..129).for_each(|id| customers.add(id, "many", "well", None));
    (200..300).for_each(|id| customers.add(id, "fewer", "well", None));
    let _worker = start_calm(&customers, |_| {});
    let [refused, _] = ["many", "fewer"].map(|tenant| customers.send(tenant, Some(1)));
    sleep(10 * SECOND).await;
    let error = customers.database.lock().find(refused.id).unwrap().error.clone().unwrap();
    assert!(error.starts_with("too_many_endpoints: 129") && error.contains("128 MiB"), "{error}");
    assert_eq!((waits_of(&customers, "many").len(), waits_of(&customers, "fewer").len()), (0, 100));
}

#[tokio::test(start_paused = true)]
async fn a_small_message_passes_those_whose_copies_wait() {
    let customers = Customers::new();
    customers.database.payload.set(payload_of(100_000)).unwrap();
    (1..=200).for_each(|id| customers.add(id, "large", "well", None));
    customers.add(0, "small", "well", None);
    let mut slow = line(&customers.database, Weather { lists_writers: true, ..Weather::CALM });
    slow.routing_takes = SECOND / 2;
    let _worker = customers.start(slow, 0, 86_400 * SECOND, |_| {});
    sleep(5 * SECOND).await;
    (0..40).for_each(|_| drop(customers.send("large", Some(1))));
    customers.send("small", Some(2));
    sleep(60 * SECOND).await;
    let waits = waits_of(&customers, "small");
    assert!(matches!(waits[..], [..2_000_000]), "{waits:?}");
    assert_eq!((waits_of(&customers, "large").len(), count(&customers.database, State::Pending)), (8_000, 0));
    let arrivals = customers.arrivals.lock().unwrap();
    assert!(arrivals.iter().filter(|it| it.endpoint == "1").is_sorted_by_key(|it| it.row.sequence));
}

#[tokio::test(start_paused = true)]
async fn small_messages_are_routed_while_a_large_one_is_copied() {
    let customers = Customers::new();
    customers.database.payload.set(payload_of(100_000)).unwrap();
    customers.database.topic_of_payload.set("large").unwrap();
    (1..=500).for_each(|id| customers.add(id, "large", "well", None));
    customers.add(0, "small", "well", None);
    let mut slow = line(&customers.database, Weather { lists_writers: true, ..Weather::CALM });
    slow.copy_takes = SECOND / 100;
    let _worker = customers.start(slow, 0, 86_400 * SECOND, |_| {});
    sleep(5 * SECOND).await;
    (0..2).for_each(|_| drop(customers.send("large", Some(0))));
    for key in 1..=30 {
        customers.send("small", Some(key));
        sleep(SECOND / 2).await;
    }
    let waits = waits_of(&customers, "small");
    assert!(waits.len() == 30 && waits.iter().all(|us| *us < 1_000_000), "{waits:?}");
    assert_eq!(waits_of(&customers, "large").len(), 1_000);
    let arrivals = customers.arrivals.lock().unwrap();
    assert!(arrivals.iter().filter(|it| it.endpoint == "1").is_sorted_by_key(|it| it.row.sequence));
}

#[tokio::test(start_paused = true)]
async fn a_new_worker_knows_which_endpoints_hang() {
    const HANGING: usize = 500;
    let customers = Customers::new();
    (0..HANGING).for_each(|id| customers.add(id, &format!("t{id}"), "hangs", None));
    customers.add(HANGING, "healthy", "well", None);
    let send_to_hanging = |round| (0..HANGING).for_each(|id| drop(customers.send(&format!("t{id}"), Some(round + id))));
    let start = |number| {
        let line = line(&customers.database, Weather { lists_writers: true, ..Weather::CALM });
        customers.start(line, number, 86_400 * SECOND, |relay| {
            let schedule = &mut relay.destinations.get_mut("east").unwrap().settings.schedule;
            (schedule.initial, schedule.max) = (3_600 * SECOND, 3_600 * SECOND);
        })
    };
    let first = start(0);
    send_to_hanging(0);
    sleep(60 * SECOND).await;
    assert_eq!(customers.database.lock().endpoints.failing.len(), HANGING);
    first.stop(30 * SECOND).await;

    send_to_hanging(HANGING);
    let _second = start(1);
    sleep(SECOND).await;
    for n in 0..30 {
        customers.send("healthy", Some(2 * HANGING + n));
        sleep(SECOND).await;
    }
    let waits = waits_of(&customers, "healthy");
    assert!(waits.len() == 30 && waits.iter().all(|us| *us < 2_000_000), "{waits:?}");
}

/// The subscribers need three seconds for a response, and each message has a key of its own.
#[tokio::test(start_paused = true)]
async fn a_small_tenant_passes_the_copies_for_many_slow_subscribers() {
    const SUBSCRIBERS: usize = 900;
    const MESSAGES: usize = 5;
    let customers = Customers::new();
    (1..=SUBSCRIBERS).for_each(|id| customers.add(id, "large", "slow", None));
    customers.add(0, "small", "well", None);
    let _worker = start_calm(&customers, |_| {});
    sleep(5 * SECOND).await;
    (0..MESSAGES).for_each(|key| drop(customers.send("large", Some(key))));
    // With 248 requests at a time, the copies need 19 rounds of three seconds.
    for key in MESSAGES..MESSAGES + 62 {
        customers.send("small", Some(key));
        sleep(SECOND).await;
    }
    let waits = waits_of(&customers, "small");
    assert!(waits.len() == 62 && waits.iter().all(|us| *us < 2_000_000), "{waits:?}");
    assert_eq!(waits_of(&customers, "large").len(), SUBSCRIBERS * MESSAGES);
}

#[tokio::test(start_paused = true)]
async fn a_small_tenant_does_not_wait_until_scans_have_passed_many_copies() {
    let customers = Customers::new();
    customers.database.payload.set(payload_of(10)).unwrap();
    (1..=200).for_each(|id| customers.add(id, "large", "well", None));
    customers.add(0, "small", "well", None);
    let mut slow = line(&customers.database, Weather { lists_writers: true, ..Weather::CALM });
    slow.set_round_trip(SECOND / 20);
    let _worker = customers.start(slow, 0, 86_400 * SECOND, |_| {});
    sleep(5 * SECOND).await;
    (100..200).for_each(|key| drop(customers.send("large", Some(key))));
    for key in 1..=30 {
        customers.send("small", Some(key));
        sleep(SECOND / 5).await;
    }
    sleep(2 * SECOND).await;
    let waits = waits_of(&customers, "small");
    assert!(waits.len() == 30 && waits.iter().all(|us| *us < 2_000_000), "{waits:?}");
}

#[tokio::test(start_paused = true)]
async fn many_small_tenants_leave_permits_to_a_large_one() {
    let customers = Customers::new();
    (0..400).for_each(|id| customers.add(id, "large", "slow", None));
    (400..800).for_each(|id| customers.add(id, &format!("t{id}"), "slow", None));
    let _worker = start_calm(&customers, |_| {});
    sleep(5 * SECOND).await;
    (0..8_000).for_each(|n| drop(customers.send(&format!("t{}", 400 + n % 400), Some(n % 400))));
    customers.send("large", Some(400));
    sleep(40 * SECOND).await;
    assert_eq!(waits_of(&customers, "large").len(), 400);
    assert!(count(&customers.database, State::Pending) > 1_000, "the small tenants have no backlog");
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_stops_saves_which_endpoints_have_hung_last() {
    let customers = Customers::new();
    (0..100).for_each(|id| customers.add(id, &format!("t{id}"), "hangs", None));
    let worker = start_calm(&customers, |_| {});
    sleep(5 * SECOND).await;
    (0..100).for_each(|id| drop(customers.send(&format!("t{id}"), Some(id))));
    sleep(SECOND).await;
    worker.stop(30 * SECOND).await;
    assert_eq!(customers.database.lock().endpoints.failing.len(), 100);
}

#[tokio::test(start_paused = true)]
async fn large_copies_for_slow_subscribers_leave_memory_to_small_ones() {
    let customers = Customers::new();
    (1..=100).for_each(|id| customers.add(id, "large", "slow", None));
    customers.add(0, "small", "well", None);
    let _worker = start_calm(&customers, |_| {});
    sleep(5 * SECOND).await;
    customers.database.payload.set(payload_of(1_000_000)).unwrap();
    customers.database.topic_of_payload.set("large").unwrap();
    customers.send("large", Some(0));
    for key in 1..=30 {
        customers.send("small", Some(key));
        sleep(SECOND).await;
    }
    let waits = waits_of(&customers, "small");
    assert!(waits.len() == 30 && waits.iter().all(|us| *us < 1_000_000), "{waits:?}");
    assert_eq!(waits_of(&customers, "large").len(), 100);
}
