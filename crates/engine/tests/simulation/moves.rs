//! Any number of destinations leave and join a route while copies wait, again and again.
//!
//! > No waiting copy dies or is lost, and each destination gets the messages of a key in order, and once.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, atomic::Ordering},
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    message::State,
    ports::{Delivery, Destination},
};
use queuebox_engine::worker::Worker;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use tokio::time::sleep;

use crate::{
    copies::Accepting,
    database::Database,
    faults::Weather,
    judge::judge_seeds,
    limits::row,
    tiers::{Tier, in_tiers},
    worker::{database, line, start_with},
};

const SECOND: Duration = Duration::from_secs(1);
/// It is in every route, and always accepts.
const STEADY: &str = "steady";

/// The destination, the key and the number of each delivery.
type Arrivals = Arc<Mutex<Vec<(String, Option<String>, usize)>>>;

struct Receiver {
    name: String,
    is_up: bool,
    arrivals: Arrivals,
}

#[async_trait]
impl Destination for Receiver {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.probe().await?;
        self.arrivals.lock().unwrap().push((self.name.clone(), delivery.key, delivery.topic.parse().unwrap()));
        Ok(())
    }

    async fn probe(&self) -> Result<(), Fault> {
        if self.is_up { Ok(()) } else { Err(Fault::not_connected("down", "connection refused")) }
    }
}

fn start(database: &Arc<Database>, names: &[String], are_up: bool, arrivals: &Arrivals) -> Worker {
    start_with(line(database, Weather::CALM), Some(Arc::new(Accepting)), |relay| {
        relay.worker_name = format!("worker-{}", database.lines.load(Ordering::SeqCst));
        let template = relay.destinations.remove("east").unwrap();
        for name in names {
            let receiver = Receiver { name: name.clone(), is_up: are_up || name == STEADY, arrivals: arrivals.clone() };
            let mut destination = template.clone();
            destination.port = Arc::new(receiver);
            relay.destinations.insert(name.clone(), destination);
        }
        relay.routes[0].destinations = names.to_vec();
    })
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn judge_changes(seed: u64) -> Result<(), String> {
    let rng = &mut StdRng::seed_from_u64(seed);
    let (database, arrivals) = (database(), Arrivals::default());
    database.payload.set("1".into()).unwrap();
    let (has_steady, changes) = (rng.random_bool(0.7), rng.random_range(1..=4));
    let (mut inserted, mut history) = (0, Vec::new());
    for change in 0..=changes {
        // Two sets of names alternate, so each change replaces all of them, and most are a partial revert.
        let set = [["a", "b", "c"], ["x", "y", "z"]][change % 2];
        let count = rng.random_range(if change == 0 && !has_steady { 2 } else { 1 }..=3);
        let names = set.sample(rng, count).copied().chain(has_steady.then_some(STEADY));
        history.push(Vec::from_iter(names.map(str::to_owned)));
        let message = |number: usize| {
            row(&database, number.to_string(), (!number.is_multiple_of(4)).then(|| (number % 7).to_string()))
        };
        database.commit((inserted..inserted + 40).map(message).collect());
        inserted += 40;
        let workers =
            (0..rng.random_range(1..=2)).map(|_| start(&database, &history[change], change == changes, &arrivals));
        let workers = Vec::from_iter(workers);
        sleep(20 * SECOND).await;
        for worker in workers {
            worker.stop(5 * SECOND).await;
        }
        if has_steady {
            // As `onSent: Delete` or retention does.
            database.lock().rows.retain(|_, row| row.state != State::Sent || row.parent_id.is_none());
        }
    }
    if let Some(row) = database.lock().rows.values().find(|row| row.state != State::Sent) {
        return Err(format!("{row:?} is left after {history:?}"));
    }
    let mut numbers = BTreeMap::<_, Vec<usize>>::new();
    for (name, key, number) in arrivals.lock().unwrap().iter() {
        numbers.entry((name.clone(), key.clone())).or_default().push(*number);
    }
    if let Some(wrong) = numbers.iter().find(|((_, key), numbers)| key.is_some() && !numbers.is_sorted()) {
        return Err(format!("{wrong:?} is out of order after {history:?}"));
    }
    for name in &history[changes] {
        let got = Vec::from_iter(numbers.iter().filter(|((to, _), _)| to == name).flat_map(|(_, numbers)| numbers));
        if got.len() != inserted || BTreeSet::from_iter(&got).len() != inserted {
            return Err(format!("{name} got {} deliveries for {inserted} messages after {history:?}", got.len()));
        }
    }
    Ok(())
}

fn waiting_copies_follow_any_change_of_destinations(tier: Tier) {
    judge_seeds(tier, 100, judge_changes);
}

in_tiers!(all: waiting_copies_follow_any_change_of_destinations);
