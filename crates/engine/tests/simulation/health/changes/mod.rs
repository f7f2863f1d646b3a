//! Good and bad changes of Relays with random features, while pauses, evictions and outages hit their rollouts.
//!
//! > A mistake never becomes ready, and costs no message and no order. A good change and a revert become ready.
//!
//! A mistake that only deliveries reveal passes if the receiver is paused or down before they have. So these two
//! events wait for its first failure. Messages that expire in an outage are no sign of a mistake.

mod manifests;

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, atomic::Ordering},
};

use queuebox_core::message::State;
use queuebox_engine::{
    lease::RolloutState,
    worker::{Worker, protocols::HealthOptions},
};
use rand::RngExt;
use tokio::time::{Instant, sleep};

use self::manifests::{Arrivals, Change, Connector, Features, TOPICS};
use super::{SECOND, World, in_worlds};
use crate::{
    faults::Weather,
    limits::row,
    store::Line,
    tiers::{Tier, in_tiers},
    worker::start_with_health,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    Nothing,
    Pause,
    ReceiverOutage,
    DatabaseRestart,
    EvictionOfOld,
    EvictionOfNew,
    /// All pods are evicted, and the new ones start first.
    Drain,
}

struct Rollout<'a> {
    world: &'a mut World,
    features: Features,
    change: Change,
    is_mistake: bool,
    old: Vec<Worker>,
    new: Vec<Worker>,
    arrivals: Arc<Mutex<Arrivals>>,
    /// The messages that must arrive.
    expected: BTreeSet<u128>,
}

fn admission(worker: &Worker) -> RolloutState {
    worker.state().lease.health.rollout
}

impl<'a> Rollout<'a> {
    /// Lets the old workers deliver, and starts the new ones.
    async fn begin(world: &'a mut World, change: Change, is_mistake: bool) -> Self {
        let [endpoints, fan_out, batch, groups, hold_key, max_age, is_strict] =
            [(); 7].map(|()| world.rng.random_bool(0.35));
        let endpoints = endpoints || matches!(change, Change::MissingTenant | Change::OtherTenant);
        let max_attempts = if is_strict { world.any(&[1, 3]) } else { 1_000 };
        let features = world.any(&[Features { endpoints, fan_out, batch, groups, hold_key, max_age, max_attempts }]);
        for tenant in TOPICS {
            world.database.lock().endpoints.rows.insert(tenant.to_owned(), crate::endpoints::endpoint(tenant));
        }
        let (old, new, arrivals, expected) = Default::default();
        let mut rollout = Self { world, features, change, is_mistake, old, new, arrivals, expected };
        rollout.old = rollout.start("1/old", Change::Nothing);
        rollout.pass(8).await;
        rollout.new = rollout.start("2/new", change);
        rollout
    }

    /// Starts one or two pods.
    fn start(&mut self, version: &str, change: Change) -> Vec<Worker> {
        let pods = 0..self.world.any(&[1, 1, 2]);
        let start = |_| {
            let (database, seed) = (self.world.database.clone(), self.world.rng.random());
            let connector = Connector { change, database: database.clone(), arrivals: self.arrivals.clone() };
            let weather = Weather { lists_writers: true, ..Weather::CALM };
            let line = Line::new(database, weather, seed, Arc::default(), Arc::default(), Arc::default());
            let health = HealthOptions { template: Some(version.to_owned()), is_candidate: true, ..Default::default() };
            start_with_health(line, Some(Arc::new(connector)), health, |relay| {
                (relay.worker_name, relay.config_version) = (seed.to_string(), version.to_owned());
                change.apply(self.features, relay);
            })
        };
        pods.map(start).collect()
    }

    /// Lets messages come until `holds`, for at most this many seconds. Returns whether it held.
    async fn within(&mut self, seconds: u32, holds: impl Fn(&Self) -> bool) -> bool {
        for _ in 0..seconds {
            // A check sees only the messages that come while it runs.
            let is_checking = self.new.is_empty() || self.new.iter().any(|it| admission(it) == RolloutState::Checking);
            for topic in TOPICS.repeat(if is_checking { 3 } else { self.world.rng.random_bool(0.3).into() }) {
                let row = row(
                    &self.world.database,
                    topic.to_owned(),
                    Some(format!("{}-customer", self.world.rng.random_range(0..40))),
                );
                if topic == TOPICS[1] || (topic == TOPICS[0] && self.is_mistake) {
                    self.expected.insert(row.id.as_u128());
                }
                self.world.database.commit(vec![row]);
            }
            sleep(SECOND).await;
            self.world.database.lock().rows.retain(|_, row| {
                // A drop route that is meant also cancels the copies that wait.
                let is_meant = !self.is_mistake && row.error.as_ref().is_some_and(|it| it.starts_with("cancelled"));
                assert!(row.state != State::Dead || is_meant, "{row:?}");
                !matches!(row.state, State::Sent | State::Dead)
            });
            assert!(!(self.is_mistake && self.is_ready()), "the mistake is ready");
            if holds(self) {
                return true;
            }
        }
        false
    }

    async fn pass(&mut self, seconds: u32) {
        self.within(seconds, |_| false).await;
    }

    fn is_ready(&self) -> bool {
        self.new.iter().any(|it| admission(it) == RolloutState::Admitted)
    }

    fn is_blocked(&self) -> bool {
        self.new.iter().any(|it| matches!(admission(it), RolloutState::Blocked(_)))
    }

    fn any_event(&mut self) -> Event {
        use Event::*;
        // With few attempts, an outage makes dead letters without any rollout.
        let outage = if self.features.max_attempts > 3 { ReceiverOutage } else { Nothing };
        self.world.any(&[Nothing, Pause, outage, DatabaseRestart, EvictionOfOld, EvictionOfNew, Drain])
    }

    async fn suffer(&mut self, event: Event, durations: &[u32]) {
        let (seconds, database) = (self.world.any(durations), self.world.database.clone());
        if event == Event::Pause {
            database.pauses.lock().unwrap().insert("east", (Instant::now(), Instant::now() + seconds * SECOND));
        }
        self.arrivals.lock().unwrap().is_down = event == Event::ReceiverOutage;
        database.is_away.store(event == Event::DatabaseRestart, Ordering::SeqCst);
        if matches!(event, Event::EvictionOfOld | Event::Drain) {
            stop(&mut self.old).await;
        }
        if matches!(event, Event::EvictionOfNew | Event::Drain) {
            stop(&mut self.new).await;
            self.new = self.start("2/new", self.change);
        }
        self.pass(seconds).await;
        self.arrivals.lock().unwrap().is_down = false;
        database.is_away.store(false, Ordering::SeqCst);
        if self.old.is_empty() {
            self.old = self.start("1/old", Change::Nothing);
        }
    }

    /// Judges the messages that have come so far.
    async fn expect_all_messages(&mut self) {
        let expected = self.expected.clone();
        let missing =
            |it: &Self| &expected - &it.arrivals.lock().unwrap().by_queue.values().flatten().copied().collect();
        assert!(self.within(90, |it| missing(it).is_empty()).await, "messages are missing: {:?}", missing(self));
        assert_eq!(self.arrivals.lock().unwrap().out_of_order, [0_u128; 0]);
    }
}

async fn stop(pods: &mut Vec<Worker>) {
    futures::future::join_all(pods.drain(..).map(|pod| pod.stop(5 * SECOND))).await;
}

async fn block_a_mistake(world: &mut World) {
    use Change::*;
    let of_deliveries = [WrongPort, WrongPath, RefusedForGood, TinyMaxAge];
    let of_routes = [MistypedTopic, FalseCondition, FalseSecondCondition, FailingCondition, MissingTenant, OtherTenant];
    let change = world.any(&[&of_deliveries[..], &of_routes].concat());
    let mut rollout = Rollout::begin(world, change, true).await;
    let (moment, event) = (rollout.world.any(&[1, 2, 4, 7, 12, 20, 33]), rollout.any_event());
    rollout.pass(moment).await;
    match event {
        Event::ReceiverOutage if change == TinyMaxAge => _ = rollout.within(60, Rollout::is_blocked).await,
        Event::Pause | Event::ReceiverOutage if of_deliveries.contains(&change) => rollout.pass(2).await,
        _ => {}
    }
    rollout.suffer(event, &[2, 10, 30]).await;
    assert!(rollout.within(120, Rollout::is_blocked).await, "there is no verdict");
    let event = rollout.any_event();
    rollout.suffer(event, &[5, 30, 140]).await;
    rollout.expect_all_messages().await;
    assert!(rollout.is_blocked());
}

fn a_mistake_never_becomes_ready_and_costs_no_message(tier: Tier) {
    in_worlds(tier, block_a_mistake);
}

/// In this world, a condition is wrong, and the running pods are evicted. Their successors have delivered nothing yet.
#[test]
fn restarted_workers_do_not_excuse_a_topic_that_they_have_not_seen() {
    assert!(super::in_world(3, &block_a_mistake));
}

fn a_failure_outlives_its_pod_although_no_further_message_comes(tier: Tier) {
    use Change::*;
    in_worlds(tier, async |world| {
        let change = world.any(&[WrongPath, FalseCondition, FailingCondition]);
        let mut rollout = Rollout::begin(world, change, true).await;
        rollout.pass(9).await;
        // The running workers deliver what is left while no new one runs.
        stop(&mut rollout.new).await;
        sleep(30 * SECOND).await;
        if rollout.world.any(&[false, true]) {
            rollout
                .world
                .database
                .pauses
                .lock()
                .unwrap()
                .insert("east", (Instant::now(), Instant::now() + 30 * SECOND));
        }
        rollout.new = rollout.start("2/new", change);
        sleep(100 * SECOND).await;
        assert!(rollout.is_blocked() && !rollout.is_ready());
    });
}

fn a_good_change_becomes_ready(tier: Tier) {
    use Change::*;
    in_worlds(tier, async |world| {
        let change = world.any(&[Nothing, AddsDrop, AddsConditionalDrop, AddsFilter]);
        let mut rollout = Rollout::begin(world, change, false).await;
        let (moment, event) = (rollout.world.any(&[0, 200, 700]), rollout.any_event());
        sleep(moment * SECOND / 1_000).await;
        rollout.suffer(event, if event == Event::Nothing { &[0] } else { &[2, 10, 30] }).await;
        let limit = match event {
            Event::Nothing if change == AddsFilter => 20,
            Event::Nothing => 5,
            // Restarted workers show only after a whole trial that they drop the same topics, and a short one follows.
            Event::Drain => 45,
            _ => 35,
        };
        let has_result = rollout.within(limit, |it| it.is_ready() || it.is_blocked()).await;
        assert!(has_result && !rollout.is_blocked(), "{:?}", rollout.world.database.ownership("outbox").workers);
        stop(&mut rollout.old).await;
        rollout.expect_all_messages().await;
    });
}

/// The check would block these manifests, because they lack a route that is in use by then.
fn only_a_return_to_the_manifests_that_ran_before_passes_unchecked(tier: Tier) {
    in_worlds(tier, async |world| {
        let mut rollout = Rollout::begin(world, Change::Nothing, false).await;
        assert!(rollout.within(10, Rollout::is_ready).await);
        stop(&mut rollout.old).await;
        rollout.old = std::mem::take(&mut rollout.new);
        rollout.pass(3).await;
        let (version, passes) = rollout.world.any(&[("3/old", true), ("1/old", true), ("3/other", false)]);
        rollout.new = rollout.start(version, Change::MistypedTopic);
        assert_eq!(rollout.within(2, Rollout::is_ready).await, passes);
    });
}

fn a_rollout_is_blamed_only_if_the_old_workers_were_delivering(tier: Tier) {
    use super::Way;
    in_worlds(tier, async |world| {
        (world.messages_per_second, world.share_of_bad) = (0.0, 0.0);
        let (old, way) = (world.running(1).await, world.any(&[Way::Open, Way::Status(503), Way::ClosedPort]));
        old.iter().for_each(|pod| pod.set(way));
        world.insert(30);
        world.pass(8).await;
        let first = world.start("new", Way::Status(503));
        assert!(world.within(12, |_| first.is_ready()).await);
        stop(&mut old.into_iter().map(|pod| pod.worker).collect()).await;
        let second = world.start("new", Way::Status(503));
        world.pass(2).await;
        assert!([first, second].iter().all(|pod| pod.health().delivered_before.contains("east") == (way == Way::Open)));
    });
}

in_tiers! {
    all:
    a_mistake_never_becomes_ready_and_costs_no_message,
    a_good_change_becomes_ready,
}

mod afterwards {
    use super::*;

    in_tiers! {
        without_full:
        a_failure_outlives_its_pod_although_no_further_message_comes,
        only_a_return_to_the_manifests_that_ran_before_passes_unchecked,
        a_rollout_is_blamed_only_if_the_old_workers_were_delivering,
    }
}
