//! Draws a fleet from a seed: its Relay, its database, its receivers, and what happens to its workers.

use std::time::Duration;

use queuebox_core::pattern::Pattern;
use queuebox_engine::config::{OutboxSettings, RelayConfig, Route};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::{
    database::{Database, Row},
    flow::{
        SECOND,
        scaling::{pick, pods::Settings},
    },
    limits::row,
};

pub const WORKERS_MAX: usize = 8;

/// The name of a key. Names that differ only at their end would be in the same lane.
pub fn key_name(number: usize) -> String {
    format!("{number}-order")
}

/// The Destination that is slow, and the topic of its messages.
pub const SLOW: &str = "north";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// Replaces each worker, and starts the new one first.
    RollingUpdate,
    ScaleTo(usize),
    /// Kills a worker, and starts another one.
    Kill,
}

/// Why the rows wait that have piled up in the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Waiting {
    Scheduled,
    ForRetry,
    Paused,
}

#[derive(Debug, Clone)]
pub struct World {
    pub seed: u64,
    pub workers: usize,
    pub events: Vec<Event>,
    /// The time that the database takes for a statement.
    pub round_trip: Duration,
    /// The workers are at their CPU limit.
    pub is_busy: bool,
    pub keys: usize,
    /// The time that the Destination [`SLOW`] takes for a request. It may exceed the time-out.
    pub slow_response_time: Duration,
    /// One tenant of the healthy Destination hangs.
    pub has_hanging_tenant: bool,
    pub waiting: Waiting,
    pub waiting_rows: usize,
    pub forwards_directly: bool,
    /// The database notifies workers, as PostgreSQL does.
    pub notifies: bool,
    pub settings: Settings,
}

impl World {
    pub fn generate(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed);
        let is_busy = rng.random_bool(0.3);
        let cost = if is_busy { SECOND / 50 } else { Duration::ZERO };
        let settings = Settings { max_in_flight: 64, cost, ..Settings::draw(rng) };
        let mut event = |_| {
            let scale = Event::ScaleTo(rng.random_range(1..=WORKERS_MAX));
            pick(rng, &[Event::RollingUpdate, Event::RollingUpdate, scale, scale, scale, Event::Kill])
        };
        Self {
            seed,
            events: (0..3).map(&mut event).collect(),
            workers: rng.random_range(1..=WORKERS_MAX),
            round_trip: Duration::from_millis(pick(rng, &[1, 1, 10, 100, 300, 1_000])),
            is_busy,
            keys: pick(rng, &[4, 50, 10_000]),
            slow_response_time: pick(rng, &[3 * SECOND, 25 * SECOND, Duration::MAX]),
            has_hanging_tenant: (settings.has_group_by || settings.has_endpoints) && rng.random_bool(0.7),
            waiting: if settings.has_paused_neighbour {
                Waiting::Paused
            } else {
                pick(rng, &[Waiting::Scheduled, Waiting::ForRetry])
            },
            waiting_rows: pick(rng, &[0, 0, 20_000]),
            forwards_directly: rng.random_bool(0.5),
            notifies: rng.random_bool(0.5),
            settings,
        }
    }

    /// Changes a Relay whose only Destination is the healthy one.
    pub fn apply(&self, relay: &mut RelayConfig) {
        let plain = relay.destinations["east"].clone();
        self.settings.apply(relay);
        relay.outbox = OutboxSettings { may_rest: true, ..OutboxSettings::default() };
        let mut slow = plain;
        slow.settings.max_in_flight = self.settings.max_in_flight;
        slow.settings.schedule = relay.destinations["east"].settings.schedule;
        relay.destinations.insert(SLOW.to_owned(), slow);
        let (topics, destinations) = (vec![Pattern::parse(SLOW).unwrap()], vec![SLOW.to_owned()]);
        relay.routes.insert(0, Route { topics, destinations, ..relay.routes[0].clone() });
    }

    /// A row as a worker or the application has left it. Only paused rows share their keys with healthy messages.
    pub fn waiting_row(&self, database: &Database, number: usize) -> Row {
        let new = row(database, "0".to_owned(), Some(format!("{number}-waiting")));
        let tomorrow = new.created_at + 86_400_000_000;
        let copy = |to: &str| Row { destination: Some(to.to_owned()), parent_id: Some(new.id), ..new.clone() };
        match self.waiting {
            Waiting::Scheduled => Row { scheduled_at: tomorrow, ..new },
            Waiting::ForRetry if self.settings.has_endpoints => {
                Row { attempt: 1, scheduled_at: tomorrow, ..copy("east/0") }
            }
            Waiting::ForRetry => Row { attempt: 1, scheduled_at: tomorrow, ..new },
            Waiting::Paused => Row { key: Some(key_name(number % self.keys)), ..copy("west") },
        }
    }
}
