//! Messages that arrive at random, at rates from 1 to 2,000 a second. The clock is paused, and a statement takes 2 ms.
//!
//! As on PostgreSQL, a commit notifies all workers if any of them has asked for that. Such commits wait for each other,
//! so a stream must have few of them.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Fault, Uuid,
    ports::{Delivery, Destination},
};
use queuebox_engine::{config::OutboxSettings, worker::Worker};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    database::Database,
    faults::Weather,
    limits::row,
    worker::{database, line, start_with},
};

struct Receiver {
    arrivals: Mutex<HashMap<Uuid, Instant>>,
    response_time: Duration,
}

#[async_trait]
impl Destination for Receiver {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.arrivals.lock().unwrap().insert(delivery.id, Instant::now());
        sleep(self.response_time).await;
        Ok(())
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}

struct Listener {
    worker: Worker,
    calls: Arc<Mutex<u32>>,
}

struct Relay {
    database: Arc<Database>,
    receiver: Arc<Receiver>,
    listeners: Vec<Listener>,
    rng: StdRng,
}

#[derive(Debug)]
struct Figures {
    median_ms: u128,
    p95_ms: u128,
    notifying_percent: usize,
    statements_per_second: f64,
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.listeners.drain(..).for_each(|listener| listener.worker.abort());
    }
}

impl Relay {
    async fn start(workers: u32, response_time: Duration) -> Self {
        let database = database();
        let receiver = Arc::new(Receiver { arrivals: Mutex::default(), response_time });
        let start = |number| {
            let mut line = line(&database, Weather { lists_writers: true, ..Weather::CALM });
            line.listen();
            line.delay_max_us = 1_000;
            let calls = line.calls.clone();
            let worker = start_with(line, Some(receiver.clone()), |relay| {
                relay.worker_name = format!("worker-{number}");
                relay.outbox = OutboxSettings { may_rest: true, ..OutboxSettings::default() };
                relay.destinations.values_mut().for_each(|destination| destination.settings.max_in_flight = 64);
            });
            Listener { worker, calls }
        };
        let listeners = (0..workers).map(start).collect();
        sleep(Duration::from_secs(20)).await;
        Self { database, receiver, listeners, rng: StdRng::seed_from_u64(workers.into()) }
    }

    fn statements(&self) -> u32 {
        self.listeners.iter().map(|listener| *listener.calls.lock().unwrap()).sum()
    }

    /// Commits `count` messages one by one. Returns the time of each, and whether it has notified.
    async fn commit(&mut self, rate: u32, count: usize) -> Vec<(Uuid, Instant, bool)> {
        let mut commits = Vec::new();
        let mut at = Instant::now();
        for _ in 0..count {
            at += Duration::from_secs_f64(-(1.0 - self.rng.random::<f64>()).ln() / f64::from(rate));
            sleep_until(at).await;
            let row = row(&self.database, "a.x".to_owned(), Some(self.rng.random::<u32>().to_string()));
            commits.push((row.id, Instant::now(), self.database.notifies(None)));
            self.database.commit(vec![row]);
        }
        commits
    }

    async fn measure(&mut self, rate: u32, count: usize) -> Figures {
        let (began, before) = (Instant::now(), self.statements());
        let commits = self.commit(rate, count).await;
        let statements_per_second = f64::from(self.statements() - before) / began.elapsed().as_secs_f64();
        sleep(Duration::from_secs(1)).await;
        let arrivals = self.receiver.arrivals.lock().unwrap();
        let mut waits = Vec::from_iter(commits.iter().map(|(id, at, _)| (arrivals[id] - *at).as_millis()));
        waits.sort_unstable();
        let figures = Figures {
            median_ms: waits[count / 2],
            p95_ms: waits[count * 95 / 100],
            notifying_percent: commits.iter().filter(|(.., notifies)| *notifies).count() * 100 / count,
            statements_per_second,
        };
        println!("{rate} a second, {} workers: {figures:?}", self.listeners.len());
        figures
    }
}

#[tokio::test(start_paused = true)]
async fn messages_leave_soon_at_every_rate_and_streams_do_not_notify() {
    let mut all = Vec::new();
    for workers in [1, 3, 6] {
        for rate in [1, 10, 20, 30, 50, 200, 500, 1_000, 2_000] {
            let mut relay = Relay::start(workers, Duration::ZERO).await;
            relay.commit(rate, rate as usize).await;
            all.push((workers, rate, relay.measure(rate, (rate as usize * 50).min(1_000)).await));
        }
    }
    for (workers, rate, figures) in all {
        let case = format!("{rate} a second, {workers} workers");
        let (median_max, p95_max) = if rate <= 200 { (7, 10) } else { (12, 20) };
        // The workers share one budget of statements, for which each further one waits half as long again.
        let shared = |ms: u128| if rate < 10 { ms } else { ms * u128::from(1 + workers) / 2 };
        assert!(figures.median_ms <= shared(median_max) && figures.p95_ms <= shared(p95_max), "{case}");
        assert!(rate < 20 * workers || figures.notifying_percent <= 35, "{case}");
        assert!(rate < 30 || figures.notifying_percent <= 6, "{case}");
        assert!(rate < 50 || figures.notifying_percent <= 3, "{case}");
        let statements_max = if workers == 1 { 270.0 } else { 600.0 };
        assert!(rate < 1_000 || figures.statements_per_second < statements_max, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn burst_ends_notifications_and_they_return_after_it() {
    for (workers, response_ms) in [(1, 0), (3, 0), (1, 100)] {
        let mut relay = Relay::start(workers, Duration::from_millis(response_ms)).await;
        for _ in 0..3 {
            let burst = relay.commit(1_000, 200).await;
            let notifying = burst.iter().filter(|(.., notifies)| *notifies).count();
            assert!(notifying <= 40, "{notifying} commits of a burst have notified");
            relay.commit(8, 32).await;
            let figures = relay.measure(8, 100).await;
            assert!(figures.p95_ms <= 10 && figures.notifying_percent >= 85);
        }
    }
}
