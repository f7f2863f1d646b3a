//! The destinations of a world: they fail as its weather says, and note what arrives.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use queuebox_core::{
    Fault, FaultCode, Signal, Uuid, headers,
    ports::{Delivery, Destination},
};
use rand::{RngExt, rngs::StdRng};
use tokio::time::Instant;

use super::{Arrival, MAX_AGE, PAUSED_WITHIN, Situation, World, short};
use crate::{
    faults::{Sabotage, Weather},
    store::Ahead,
};

/// The watchdog reports a message that has waited this long without a reason.
const LONG_WAIT: Duration = Duration::from_secs(15);

pub struct Receiver {
    pub name: &'static str,
    pub worker: usize,
    pub world: Arc<World>,
    pub rng: Mutex<StdRng>,
    pub dead: Arc<AtomicBool>,
    pub ahead: Ahead,
}

/// Takes a key out of the table of publishes under way, also when the publish is dropped.
struct Flight<'a> {
    world: &'a World,
    key: (String, &'static str),
    worker: usize,
}

impl Drop for Flight<'_> {
    fn drop(&mut self) {
        if let Some(workers) = self.world.log.lock().unwrap().in_flight.get_mut(&self.key)
            && let Some(place) = workers.iter().position(|worker| *worker == self.worker)
        {
            workers.swap_remove(place);
        }
    }
}

#[async_trait]
impl Destination for Receiver {
    fn kind(&self) -> &'static str {
        "memory"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.publish_batch(vec![delivery]).await
    }

    async fn publish_batch(&self, mut deliveries: Vec<Delivery>) -> Result<(), Fault> {
        let sent_as: Vec<Uuid> = deliveries.iter().map(|delivery| delivery.id).collect();
        for delivery in &mut deliveries {
            delivery.id = self.row_of(delivery);
            self.note_wait(delivery.id);
            self.expects_no_pause(delivery);
            self.expects_fresh(delivery.id);
        }
        let mut keys = std::collections::HashSet::new();
        let _flights: Vec<_> =
            deliveries.iter().filter(|it| keys.insert(it.key.clone())).map(|it| self.takes_off(it)).collect();
        let (roll, before, after) = {
            let mut rng = self.rng.lock().unwrap();
            (rng.random_range(0.0..1.0_f64), rng.random_range(200..6_000), rng.random_range(200..6_000))
        };
        if self.world.away.lock().unwrap().get(self.name).is_some_and(|until| Instant::now() < *until) {
            return Err(Fault::not_connected("away", "the broker is away"));
        }
        let weather = if self.world.is_calm() { Weather::CALM } else { self.world.plan.weather };
        for delivery in &deliveries {
            *self.world.log.lock().unwrap().requests.entry(delivery.id).or_default() += 1;
        }
        if self.world.plan.sabotage == Sabotage::MarkBeforeSend && roll < 0.2 {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_micros(before)).await;
        if weather.slow && self.name == "south" {
            tokio::time::sleep(Duration::from_secs(3)).await;
        }
        if roll < weather.publish_fails {
            self.world.note(Situation::Retry, deliveries[0].key.is_some());
            return Err(Fault::transient("refused", "connection refused").tripping());
        }
        if roll > 1.0 - weather.dead_letters {
            self.world.trace(|| format!("{} is refused for good by {}", short(deliveries[0].id), self.name));
            return Err(Fault::refused("invalid", "the message is invalid"));
        }
        if let Some(delivery) = deliveries.iter().find(|it| self.world.poison_messages.lock().unwrap().contains(&it.id))
            && !self.dead.swap(true, Ordering::SeqCst)
        {
            self.world.trace(|| format!("{} kills worker {}", short(delivery.id), self.worker));
            let _ = self.world.victims.send(self.worker);
        }
        if self.dead.load(Ordering::SeqCst) {
            std::future::pending::<()>().await;
        }
        deliveries.iter().zip(sent_as).for_each(|(delivery, sent_as)| self.arrives(delivery, sent_as));
        tokio::time::sleep(Duration::from_micros(after)).await;
        let roll = roll - weather.publish_fails;
        if roll < weather.answer_lost {
            return Err(Fault::ambiguous("lost", "the answer was lost").tripping());
        }
        if roll - weather.answer_lost < weather.publish_hangs {
            tokio::time::sleep(Duration::from_secs(8)).await;
            return Err(Fault::ambiguous(FaultCode::Timeout, "no answer in time").with_signal(Signal::TimedOut));
        }
        Ok(())
    }

    async fn publish_runs(&self, runs: &[&[Delivery]]) -> Result<Vec<usize>, Fault> {
        let outcomes = futures::future::join_all(runs.iter().map(|run| async {
            self.publish(run[0].clone()).await?;
            // The others follow only while their read is certain to be fresh.
            let may_follow = run.len() > 2 && run[0].freshness.as_ref().is_some_and(|it| it.is_fresh());
            Ok(if may_follow && self.publish_batch(run[1..].to_vec()).await.is_ok() { run.len() } else { 1 })
        }));
        let outcomes: Vec<Result<usize, Fault>> = outcomes.await;
        if outcomes.iter().all(Result::is_err) {
            outcomes[0].clone()?;
        }
        Ok(outcomes.into_iter().map(|outcome| outcome.unwrap_or(0)).collect())
    }

    fn partition_of(&self, delivery: &Delivery) -> u64 {
        u64::from(delivery.lane % 3)
    }

    async fn probe(&self) -> Result<(), Fault> {
        tokio::time::sleep(Duration::from_millis(2)).await;
        match self.world.away.lock().unwrap().get(self.name) {
            Some(until) if Instant::now() < *until => Err(Fault::not_connected("away", "the broker is away")),
            _ => Ok(()),
        }
    }
}

impl Receiver {
    /// The id of the row that is sent. A child may go out under that of its parent.
    fn row_of(&self, delivery: &Delivery) -> Uuid {
        if headers::last(&delivery.headers, headers::ORIGINAL_ID).and_then(|id| id.parse().ok()) != Some(delivery.id) {
            return delivery.id;
        }
        let tables = self.world.database.lock();
        let mut children = tables.rows.values().filter(|row| row.parent_id == Some(delivery.id));
        children
            .find(|row| row.destination.as_ref().is_some_and(|to| to.starts_with(self.name)))
            .map_or(delivery.id, |row| row.id)
    }

    /// Notes what a message has waited for.
    fn note_wait(&self, id: Uuid) {
        let (world, now) = (&self.world, Instant::now());
        let Some(due) = world.database.lock().first_due(id) else { return };
        let waited = Duration::from_micros((world.database.now() - due).try_into().unwrap_or(0));
        let is_slow = world.plan.weather.slow && self.name == "south";
        world.note(Situation::OldRead, is_slow && waited > Duration::from_secs(3));
        world.note(Situation::LongWait, waited > LONG_WAIT);
        if let Some(&(since, until)) = world.database.pauses.lock().unwrap().get(self.name) {
            world.note(Situation::Pause, since + PAUSED_WITHIN < until && (until..until + waited).contains(&now));
        }
    }

    fn expects_no_pause(&self, delivery: &Delivery) {
        let pauses = self.world.database.pauses.lock().unwrap();
        let Some((since, until)) = pauses.get(self.name) else { return };
        let now = Instant::now();
        if *since + PAUSED_WITHIN < now && now < *until {
            let text = format!("PAUSED: {} leaves for {} from worker {}", short(delivery.id), self.name, self.worker);
            self.world.log.lock().unwrap().overlaps.push(text);
        }
    }

    /// No attempt starts on an old read, or after `maxAge`.
    fn expects_fresh(&self, id: Uuid) {
        // A read ends with the statements that follow its poll.
        const STATEMENTS: Duration = Duration::from_millis(50);
        let mut tables = self.world.database.lock();
        if tables.read_at.get(&id).is_some_and(|at| at.elapsed() > Duration::from_secs(2) + STATEMENTS) {
            tables.breaches.push(format!("STALE: {} leaves on an old read", short(id)));
        }
        let age_us = tables.first_due(id).map_or(0, |due| self.world.database.now() - due);
        if self.world.plan.weather.expiry && self.name == "south" && age_us > (MAX_AGE + STATEMENTS).as_micros() as i64
        {
            tables.breaches.push(format!("LATE: {} leaves after {age_us} us", short(id)));
        }
    }

    fn takes_off(&self, delivery: &Delivery) -> Option<Flight<'_>> {
        let key = (delivery.key.clone()?, self.name);
        let mut log = self.world.log.lock().unwrap();
        let workers = log.in_flight.entry(key.clone()).or_default();
        let keeps_leases = self.world.plan.weather.keeps_leases();
        let other = workers.iter().copied().find(|worker| keeps_leases || *worker == self.worker);
        workers.push(self.worker);
        if let Some(other) = other.filter(|_| !self.dead.load(Ordering::SeqCst)) {
            let text = format!(
                "OVERLAP: {} of key {} leaves for {} from worker {}, while another one is on its way from worker {other} ({:?})",
                short(delivery.id),
                key.0,
                key.1,
                self.worker,
                self.world.began.elapsed()
            );
            log.overlaps.push(text);
        }
        Some(Flight { world: &self.world, key, worker: self.worker })
    }

    fn arrives(&self, delivery: &Delivery, sent_as: Uuid) {
        let arrival = Arrival {
            id: delivery.id,
            sent_as,
            topic: delivery.topic.clone(),
            destination: self.name,
            key: delivery.key.clone(),
            at: self.world.began.elapsed(),
        };
        self.world.trace(|| format!("{} arrives at {} from worker {}", short(delivery.id), self.name, self.worker));
        let ahead = self.ahead.lock().unwrap().get(&delivery.id).cloned().unwrap_or_default();
        // A row whose time lies far back when it is written is left to the sweep.
        let keeps_time = self.world.plan.weather.edits + self.world.plan.weather.clock_jumps == 0;
        let ahead = if self.world.plan.weather.expiry { Vec::new() } else { ahead };
        let overtakes = keeps_time && self.world.database.lock().overtaking.contains(&delivery.id);
        let mut log = self.world.log.lock().unwrap();
        log.overlaps
            .extend(overtakes.then(|| format!("FLOOR: {} was read behind the front of its queue", short(delivery.id))));
        if let Some(missing) = ahead.iter().find(|id| !log.arrivals.iter().any(|arrival| arrival.id == **id)) {
            let text = format!(
                "QUEUE: {} arrived at {} ({:?}), but {} stood before it in its queue",
                short(delivery.id),
                self.name,
                arrival.at,
                short(*missing)
            );
            log.overlaps.push(text);
        }
        log.arrivals.push(arrival);
    }
}
