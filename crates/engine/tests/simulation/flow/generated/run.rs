//! Runs the engine against a generated receiver.

use std::{
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode, Signal,
    message::State,
    ports::{Delivery, Destination},
};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    promises::History,
    server::{Request, Server},
    traits::{Failure, LENGTH, World},
};
use crate::{
    database::Row,
    flow::{by_tenant, message, receivers::status, start_workers},
    worker::database,
};

struct Receiver {
    server: Mutex<Server>,
    began: OnceLock<Instant>,
}

impl Receiver {
    fn now(&self) -> f64 {
        self.began.get().unwrap().elapsed().as_secs_f64()
    }
}

#[async_trait]
impl Destination for Receiver {
    fn kind(&self) -> &'static str {
        "http"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.publish_batch(vec![delivery]).await
    }

    async fn publish_batch(&self, deliveries: Vec<Delivery>) -> Result<(), Fault> {
        self.probe().await?;
        let number = |it: &Delivery| number_of(it.key.as_ref().unwrap());
        let request = self.server.lock().unwrap().respond(&Vec::from_iter(deliveries.iter().map(number)), self.now());
        sleep(Duration::from_secs_f64(request.ended - request.began)).await;
        let retry_after = request.retry_after.map(Duration::from_secs_f64);
        match request.failure {
            None => Ok(()),
            Some(Failure::Status(code)) => status(code).1.map_err(|fault| Fault { retry_after, ..fault }),
            Some(_) => Err(Fault::ambiguous(FaultCode::Timeout, "no response").with_signal(Signal::TimedOut)),
        }
    }

    async fn probe(&self) -> Result<(), Fault> {
        let accepts = self.server.lock().unwrap().accepts_connections(self.now());
        if accepts { Ok(()) } else { Err(Fault::not_connected("refused", "connection refused")) }
    }
}

pub fn run(world: &World, is_adaptive: bool) -> History {
    crate::invariants::begin_world(format!("{world:?}"));
    // Without a driver for I/O, the clock advances without a system call.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(simulate(world, is_adaptive))
}

async fn simulate(world: &World, is_adaptive: bool) -> History {
    let receiver = Arc::new(Receiver { server: Mutex::new(Server::new(world.clone())), began: OnceLock::new() });
    let database = database();
    if world.settings.has_large_payloads {
        database.payload.set(vec![b'1'; 50_000].into()).unwrap();
    }
    // A slow database answers fewer polls, which take most of the time of a simulation.
    let workers = start_workers(&database, (world.workers, 25_000), receiver.clone(), |relay| {
        world.settings.apply(relay);
        let destination = relay.destinations.get_mut("east").unwrap();
        destination.settings.is_adaptive = is_adaptive;
        if world.has_groups {
            by_tenant(destination);
        }
    })
    .await;
    let began = *receiver.began.get_or_init(Instant::now);
    let mut numbers = (0..world.messages()).peekable();
    for tick in 0..=LENGTH as u32 * 5 {
        let now = f64::from(tick) / 5.0;
        sleep_until(began + Duration::from_secs_f64(now)).await;
        while let Some(number) = numbers.next_if(|number| world.inserted_at(*number) <= now) {
            database.commit(vec![message(&database, world.tenant_of(number).to_string())]);
        }
        if tick % 20 == 0 {
            // Scans of the simulated database would get slower with each sent row.
            database.lock().rows.retain(|_, row| row.state != State::Sent);
            let stall = workers.iter().find_map(|worker| worker.state().outbox_stall);
            assert!(stall.is_none(), "a stall is reported at second {now} of {world:?}: {stall:?}");
        }
    }
    workers.into_iter().for_each(|worker| worker.abort());
    let (tables, requests) = (database.lock(), std::mem::take(&mut receiver.server.lock().unwrap().requests));
    assert_nothing_is_lost(world, &requests, tables.rows.values());
    History { requests, writes: tables.writes }
}

/// No list of misses excuses this. A world is too short to use up the attempts of a message.
fn assert_nothing_is_lost<'a>(world: &World, requests: &[Request], rows: impl Iterator<Item = &'a Row>) {
    let mut is_safe = vec![false; world.messages()];
    requests.iter().filter(|it| it.failure.is_none()).for_each(|it| is_safe[it.message] = true);
    for row in rows.filter(|row| row.state != State::Sent && row.destination.as_deref() != Some("west")) {
        assert!(row.state != State::Dead, "the message of key {:?} is a dead letter in {world:?}", row.key);
        is_safe[number_of(row.key.as_ref().unwrap())] = true;
    }
    assert_eq!(is_safe.iter().position(|it| !it), None, "this message was lost in {world:?}");
}

/// The key of a message has its sequence number, which begins at 1.
fn number_of(key: &str) -> usize {
    key.trim_end_matches("-order").parse::<usize>().unwrap() - 1
}
