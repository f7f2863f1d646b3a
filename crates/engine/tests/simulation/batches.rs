//! How requests with several messages are filled and divided. The worlds check their order through faults.

use std::{
    collections::HashSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Class, Fault, FaultCode, Uuid,
    message::State,
    ports::{Delivery, Destination},
    settings::{BatchScope, BatchSettings},
    template::{Template, Vocabulary},
};
use queuebox_engine::config::{BatchConfig, BreakerSettings, DestinationConfig, OutboxSettings, Rate};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::{Instant, sleep};

use crate::{
    database::Database,
    faults::Weather,
    freshness::{count, insert},
    limits::row,
    worker::{database, line, start_with},
};

const SECOND: Duration = Duration::from_secs(1);

/// Two of five random worlds have batches as for HTTP, and one has them as for Kafka.
pub fn of_world(seed: u64) -> Option<BatchConfig> {
    let rng = &mut StdRng::seed_from_u64(!seed);
    let settings = BatchSettings {
        max_messages: rng.random_range(2..20),
        max_bytes: rng.random_range(500..10_000),
        max_wait: Duration::from_millis(if rng.random_bool(0.3) { 50 } else { 0 }),
        ..BatchSettings::default()
    };
    let url = rng.random_bool(0.2).then(|| Template::parse("{{ topic }}", Vocabulary::Address).unwrap());
    match seed % 5 {
        2 => {
            let settings = BatchSettings { scope: BatchScope::Partition, max_wait: Duration::ZERO, ..settings };
            Some(BatchConfig { settings, url: None })
        }
        3 | 4 => Some(BatchConfig { settings, url }),
        _ => None,
    }
}

/// Each request with the status of its response.
type Requests = Arc<Mutex<Vec<(Vec<Delivery>, u16)>>>;

/// A status that comes with a `Retry-After` of two seconds.
const COME_BACK_LATER: u16 = 529;

struct Receiver<F>(F, Requests);

#[async_trait]
impl<F: Fn(&[Delivery]) -> u16 + Send + Sync + 'static> Destination for Receiver<F> {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.publish_batch(vec![delivery]).await
    }

    async fn publish_batch(&self, deliveries: Vec<Delivery>) -> Result<(), Fault> {
        let status = self.0(&deliveries);
        self.1.lock().unwrap().push((deliveries, status));
        sleep(SECOND / 50).await;
        let fault = Fault::new(Class::Transient, FaultCode::Http(status), "no");
        if status == 200 {
            Ok(())
        } else {
            let retry_after = (status == COME_BACK_LATER).then_some(2 * SECOND);
            Err(Fault { retry_after, is_too_large: status == 413, ..fault.judged_by_status(status, true) })
        }
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

/// The worker ends with the test.
fn start(
    database: &Arc<Database>,
    change: impl FnOnce(&mut DestinationConfig),
    status: impl Fn(&[Delivery]) -> u16 + Send + Sync + 'static,
) -> Requests {
    let requests = Requests::default();
    let receiver = Arc::new(Receiver(status, requests.clone()));
    std::mem::forget(start_with(line(database, Weather::CALM), Some(receiver), |relay| {
        relay.outbox = OutboxSettings { max_attempts: 4, ..OutboxSettings::default() };
        let east = relay.destinations.get_mut("east").unwrap();
        (east.settings.max_in_flight, east.settings.breaker) = (8, Some(BreakerSettings::default()));
        east.batch = Some(BatchConfig { settings: BatchSettings::default(), url: None });
        change(east);
    }));
    requests
}

async fn drain(database: &Database) {
    let began = Instant::now();
    while count(database, State::Pending) > 0 {
        assert!(began.elapsed() < 300 * SECOND, "{} messages are left", count(database, State::Pending));
        sleep(SECOND).await;
    }
}

fn sizes(requests: &Requests) -> Vec<usize> {
    requests.lock().unwrap().iter().map(|(messages, _)| messages.len()).collect()
}

#[tokio::test(start_paused = true)]
async fn an_outage_divides_nothing() {
    for status in [401, 429, 502, 503, 504] {
        let (database, ends) = (database(), Instant::now() + SECOND / 2);
        insert(&database, 301, 1);
        let requests = start(&database, |_| {}, move |_| if Instant::now() < ends { status } else { 200 });
        drain(&database).await;
        assert_eq!(sizes(&requests).into_iter().filter(|size| *size > 1).collect::<Vec<_>>(), [100; 4], "{status}");
        assert_eq!(database.lock().rows.values().filter(|row| row.attempt > 0).count(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn status_413_makes_later_requests_smaller() {
    let database = database();
    insert(&database, 3_000, 1);
    let requests = start(&database, |_| {}, |all| if all.len() > 30 { 413 } else { 200 });
    drain(&database).await;
    assert_eq!(sizes(&requests).into_iter().filter(|size| *size > 30).count(), 2);
    assert_eq!(count(&database, State::Sent), 3_000);
}

#[tokio::test(start_paused = true)]
async fn messages_wait_for_others_only_with_max_wait() {
    for (keys, seconds, expected) in [(1, 0, vec![1; 4]), (1, 3, vec![4]), (0, 1, vec![4]), (0, 5, vec![4])] {
        let database = database();
        let requests =
            start(&database, |east| east.batch.as_mut().unwrap().settings.max_wait = seconds * SECOND, |_| 200);
        sleep(SECOND).await;
        let began = Instant::now();
        for _ in 0..4 {
            insert(&database, 1, keys);
            sleep(SECOND / 5).await;
        }
        tokio::time::sleep_until(began + seconds * SECOND + SECOND / 10).await;
        assert_eq!(sizes(&requests), expected, "{keys} keys, {seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_crash_messages_share_requests_once_all_are_claimed() {
    for keys in [0, 1, 500] {
        let database = database();
        let crashing = start_with(line(&database, Weather::CALM), None, |relay| relay.worker_name = "first".to_owned());
        sleep(2 * SECOND).await;
        crashing.abort();
        insert(&database, 1_000, keys);
        let seen = database.clone();
        let is_claimed = move |it: &Delivery| seen.lock().find(it.id).unwrap().state == State::Processing;
        let requests = start(&database, |_| {}, move |all| if all.iter().all(&is_claimed) { 200 } else { 503 });
        sleep(20 * SECOND).await;
        assert_eq!(count(&database, State::Sent), 1_000);
        assert!(sizes(&requests).len() <= 20, "{keys} keys: {:?}", sizes(&requests));
    }
}

#[tokio::test(start_paused = true)]
async fn status_413_for_one_message_does_not_end_batches() {
    let database = database();
    let bad = insert(&database, 3_000, 1)[90];
    let requests = start(&database, |_| {}, move |all| if all.iter().any(|it| it.id == bad) { 413 } else { 200 });
    drain(&database).await;
    assert!(sizes(&requests).len() <= 60, "{:?}", sizes(&requests));
}

#[tokio::test(start_paused = true)]
async fn good_messages_do_not_expire_while_a_bad_one_is_sought() {
    let database = database();
    let bad = insert(&database, 100, 0)[7];
    let status = move |all: &[Delivery]| if all.iter().any(|it| it.id == bad) { COME_BACK_LATER } else { 200 };
    start(&database, |east| east.settings.max_age = Some(5 * SECOND), status);
    drain(&database).await;
    assert_eq!(count(&database, State::Sent), 99);
}

#[tokio::test(start_paused = true)]
async fn old_messages_do_not_expire_while_a_bad_one_is_sought() {
    for (failure, time_left) in [(COME_BACK_LATER, 5 * SECOND), (502, SECOND)] {
        let database = database();
        let bad = insert(&database, 100, 0)[7];
        sleep(120 * SECOND - time_left).await;
        let status = move |all: &[Delivery]| if all.iter().any(|it| it.id == bad) { failure } else { 200 };
        start(&database, |east| east.settings.max_age = Some(120 * SECOND), status);
        drain(&database).await;
        assert_eq!(count(&database, State::Sent), 99, "{failure}");
    }
}

mod thorough {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requests_are_full_with_many_groups_or_urls_and_at_the_largest_size() {
        for (tenants, is_in_url, max_messages, rate) in
            [(200, false, 50, Some(2.0)), (60, false, 100, None), (4, true, 100, Some(0.4)), (1, false, 1_000, None)]
        {
            let (database, tenant) = (database(), Template::parse("{{ topic }}", Vocabulary::Address).unwrap());
            database.payload.set("{}".into()).unwrap();
            database
                .commit((0..12_000).map(|n| row(&database, (n % tenants).to_string(), Some(n.to_string()))).collect());
            let change = |east: &mut DestinationConfig| {
                let settings = BatchSettings { max_messages, ..BatchSettings::default() };
                east.settings.group_by = (tenants > 1 && !is_in_url).then(|| Arc::new(tenant.clone()));
                east.batch = Some(BatchConfig { settings, url: is_in_url.then_some(tenant) });
                east.settings.rate = rate.map(|per_second| Rate { per_second, burst: 1 });
            };
            let requests = start(&database, change, |_| 200);
            sleep(15 * SECOND).await;
            let sizes = sizes(&requests);
            assert!(
                sizes.len() > 4 && sizes.iter().sum::<usize>() * 5 >= sizes.len() * max_messages * 4,
                "{tenants} tenants: {sizes:?}"
            );
            database.lock().rows.clear();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn refusals_of_a_rate_limit_leave_requests_large() {
        let (database, began, seconds) = (database(), Instant::now(), Mutex::new(HashSet::new()));
        insert(&database, 3_000, 0);
        let status = move |_: &[Delivery]| {
            if seconds.lock().unwrap().insert(began.elapsed().as_millis() / 500) { 200 } else { 429 }
        };
        let requests = start(&database, |_| {}, status);
        drain(&database).await;
        let accepted = requests.lock().unwrap().iter().filter(|(_, status)| *status == 200).count();
        assert!(accepted <= 60, "{accepted} were accepted in {:?}: {:?}", began.elapsed(), sizes(&requests));
    }

    #[tokio::test(start_paused = true)]
    async fn a_backlog_fills_its_requests_and_limits_count_those() {
        for keys in [0, 1, 10, 1_000] {
            let database = database();
            insert(&database, 2_000, keys);
            let requests =
                start(&database, |east| east.settings.rate = Some(Rate { per_second: 0.4, burst: 1 }), |_| 200);
            sleep(24 * SECOND).await;
            let sizes = sizes(&requests);
            assert!(sizes.len() == 10 && sizes.iter().all(|size| *size <= 100), "{keys} keys: {sizes:?}");
            assert!(sizes.iter().sum::<usize>() >= 900, "{keys} keys: {sizes:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn bad_messages_cost_the_others_no_attempt_and_are_not_overtaken() {
        for seed in 0..12_usize {
            let (database, mut rng) = (database(), StdRng::seed_from_u64(seed as u64));
            let (keys, status) = ([0, 1, 7, 200][seed % 4], [400, 413, 500][seed % 3]);
            let ids = insert(&database, 400, keys);
            let bad: HashSet<Uuid> = (0..4).map(|_| ids[rng.random_range(0..400)]).collect();
            let known = bad.clone();
            let requests = start(
                &database,
                |_| {},
                move |all| if all.iter().any(|it| known.contains(&it.id)) { status } else { 200 },
            );
            drain(&database).await;
            for row in database.lock().rows.values() {
                let expected = if bad.contains(&row.id) { (State::Dead, 4) } else { (State::Sent, 0) };
                assert_eq!((row.state, row.attempt), expected, "seed {seed}");
            }
            let requests = requests.lock().unwrap();
            assert!(requests.len() < ids.len() / 2, "seed {seed}: {} requests", requests.len());
            let counted =
                requests.iter().filter(|(all, status)| *status == 200 || all.len() == 1).flat_map(|(all, _)| all);
            for key in (0..keys).map(|key| Some(key.to_string())) {
                let places =
                    counted.clone().filter(|it| it.key == key).map(|it| ids.iter().position(|id| *id == it.id));
                assert!(places.is_sorted(), "seed {seed}");
            }
        }
    }
}
