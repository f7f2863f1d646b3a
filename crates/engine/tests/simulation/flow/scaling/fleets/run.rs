//! Runs a fleet under steady traffic, and records what happens.

use std::time::Duration;

use queuebox_core::{Lane, LaneSet, Uuid};
use queuebox_engine::config::OutboxSettings;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::{Instant, sleep};

use super::{
    peers::Attempt,
    pod::{Pod, Surroundings},
    world::{Event, SLOW, World, key_name},
};
use crate::{
    flow::{
        SECOND,
        receivers::TIMEOUT,
        scaling::pods::{BROKEN, TENANTS},
    },
    limits::row,
};

/// The time between two healthy messages.
const TICK: Duration = Duration::from_millis(100);
/// One healthy message in this many comes from the broker.
const RECEIVED_EVERY: usize = 4;

/// A message for the healthy Destination.
#[derive(Debug, Clone)]
pub struct Message {
    /// Its row in the outbox. One that comes from the broker has none before it is forwarded.
    pub id: Option<Uuid>,
    pub key: String,
    pub is_received: bool,
    pub sent_at: Instant,
}

pub struct Kill {
    pub at: Instant,
    /// The lanes that the worker owned, or that others gave to it before its lease ended.
    pub lanes: LaneSet,
}

/// A lane of the outbox was seen with a new owner.
pub struct Move {
    pub at: Instant,
    pub lane: Lane,
    pub owner: Option<String>,
}

pub struct History {
    /// The workers had shared the lanes by then, and the traffic began.
    pub began: Instant,
    pub first_event_at: Instant,
    pub messages: Vec<Message>,
    pub attempts: Vec<Attempt>,
    pub kills: Vec<Kill>,
    /// When workers were started or stopped as planned.
    pub changes: Vec<Instant>,
    pub moves: Vec<Move>,
    /// The lanes of the outbox and of the inbox that each worker owns at the end.
    pub lanes: Vec<(u32, u32)>,
    pub breaches: Vec<String>,
}

struct Run {
    around: Surroundings,
    rng: StdRng,
    pods: Vec<Pod>,
    started: u64,
    messages: Vec<Message>,
    kills: Vec<Kill>,
    changes: Vec<Instant>,
    moves: Vec<Move>,
}

impl Run {
    fn note_moves(&mut self) {
        for row in self.around.database.ownership("outbox").lanes {
            if self.moves.iter().rfind(|it| it.lane == row.lane).is_none_or(|last| last.owner != row.worker) {
                self.moves.push(Move { at: Instant::now(), lane: row.lane, owner: row.worker });
            }
        }
    }

    fn healthy_requests(&self) -> usize {
        self.around.attempts.lock().unwrap().iter().filter(|it| it.is_healthy).count()
    }

    fn scale_to(&mut self, count: usize) {
        self.changes.push(Instant::now());
        while self.pods.len() > count {
            self.pods.remove(0).stop();
        }
        while self.pods.len() < count {
            self.started += 1;
            self.pods.push(Pod::start(&self.around, self.started));
        }
    }

    async fn send_for(&mut self, time: Duration) {
        for _ in 0..time.as_millis().div_ceil(TICK.as_millis()) {
            let (number, key) = (self.messages.len(), self.rng.random_range(0..self.around.world.keys));
            let mut message = Message { id: None, key: key_name(key), is_received: false, sent_at: Instant::now() };
            if number % RECEIVED_EVERY == 0 {
                message.key = format!("{key}-received");
                message.is_received = true;
                self.around.broker.publish(number, message.key.clone());
            } else {
                message.id = Some(self.insert(&(key % TENANTS).to_string(), message.key.clone()));
            }
            self.messages.push(message);
            sleep(TICK).await;
            self.note_moves();
        }
    }

    fn insert(&self, topic: &str, key: String) -> Uuid {
        let row = row(&self.around.database, topic.to_owned(), Some(key));
        let id = row.id;
        self.around.database.commit(vec![row]);
        id
    }

    /// Starts requests that are under way during the next event. Only those that succeed share keys with healthy messages.
    fn insert_slow_messages(&mut self) {
        let world = self.around.world.clone();
        let own_key = |rng: &mut StdRng| format!("{}-slow", rng.random::<u32>());
        let key = own_key(&mut self.rng);
        self.insert(SLOW, key);
        if world.slow_response_time < TIMEOUT {
            let key = key_name(self.rng.random_range(0..world.keys));
            self.insert(SLOW, key);
        }
        if world.has_hanging_tenant {
            let key = own_key(&mut self.rng);
            self.insert(BROKEN, key.clone());
            self.insert(SLOW, key);
        }
    }

    async fn apply(&mut self, event: Event) {
        let count = self.pods.len();
        match event {
            Event::ScaleTo(count) => self.scale_to(count),
            Event::RollingUpdate => {
                for _ in 0..count {
                    self.scale_to(count + 1);
                    let until_ready = self.rng.random_range(SECOND..3 * SECOND) + 10 * self.around.world.round_trip;
                    self.send_for(until_ready).await;
                    self.scale_to(count);
                }
            }
            Event::Kill => {
                let (pod, at) = (self.pods.remove(self.rng.random_range(0..count)), Instant::now());
                let name = pod.worker.state().lease.fence.map(|fence| fence.worker);
                pod.kill();
                self.scale_to(count);
                let mut lanes = LaneSet::EMPTY;
                while at.elapsed() < OutboxSettings::default().lease {
                    let all = self.around.database.ownership("outbox").lanes.into_iter();
                    lanes = lanes.union(all.filter(|lane| lane.worker == name).map(|lane| lane.lane).collect());
                    self.send_for(TICK).await;
                }
                self.kills.push(Kill { at, lanes });
            }
        }
    }
}

pub async fn run(world: &World) -> History {
    let around = Surroundings::new(world);
    let (database, attempts) = (around.database.clone(), around.attempts.clone());
    let rng = StdRng::seed_from_u64(world.seed);
    let mut run = Run {
        around,
        rng,
        pods: Vec::new(),
        started: 0,
        messages: Vec::new(),
        kills: Vec::new(),
        changes: Vec::new(),
        moves: Vec::new(),
    };

    run.scale_to(world.workers);
    // The first workers read all waiting rows, a thousand at a time.
    sleep(5 * SECOND + (40 + world.waiting_rows as u32 / 200) * world.round_trip.max(SECOND / 500)).await;
    let (began, calm) = (Instant::now(), 10 * SECOND + 30 * world.round_trip);
    run.send_for(calm).await;
    let first_event_at = Instant::now();
    for event in &world.events {
        run.insert_slow_messages();
        run.send_for(SECOND + 5 * world.round_trip).await;
        run.apply(*event).await;
        run.send_for(calm).await;
    }
    // A lane in recovery may have a backlog, because each of its messages is claimed first.
    let mut requests = 0;
    while std::mem::replace(&mut requests, run.healthy_requests()) < requests {
        sleep(TIMEOUT + 30 * world.round_trip).await;
    }

    let lanes = run.pods.iter().map(|pod| pod.worker.state().lease.lanes).collect();
    run.pods.into_iter().for_each(Pod::kill);
    let (tables, mut messages) = (database.lock(), run.messages);
    for stored in &tables.inbox {
        messages[stored.row.idempotency_key.parse::<usize>().unwrap()].id = stored.forwarded_as;
    }
    let attempts = attempts.lock().unwrap().clone();
    History {
        began,
        first_event_at,
        messages,
        attempts,
        kills: run.kills,
        changes: run.changes,
        moves: run.moves,
        lanes,
        breaches: tables.breaches.clone(),
    }
}
