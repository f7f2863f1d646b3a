//! A new Destination takes the place of a working one, alone in its route or next to another.
//!
//! > It is checked like a changed one. Whichever way the rollout ends, each message arrives once, and in order.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    ports::{Delivery, Destination},
    retry::RetrySchedule,
};
use queuebox_engine::{
    config::{BreakerSettings, OutboxSettings, RelayConfig},
    worker::protocols::HealthOptions,
};
use rand::RngExt;

use super::{Pod, Receiver, SECOND, Way, World, in_worlds};
use crate::{
    copies::Accepting,
    database::Database,
    faults::Weather,
    tiers::{Tier, in_tiers},
    worker::{line, start_with_health},
};

/// Starts a pod with the manifests `version`, whose judged receiver has the name `destination`.
fn start(world: &mut World, version: &str, destination: &str, fans_out: bool, way: Way) -> Pod {
    start_with(world, version, destination, fans_out, way, |_| {})
}

fn start_with(
    world: &mut World,
    version: &str,
    destination: &str,
    fans_out: bool,
    way: Way,
    change: fn(&mut RelayConfig),
) -> Pod {
    let receiver = Arc::new(Receiver { way: Mutex::new(way), failures: 0.into(), arrived: world.arrived.clone() });
    let health = HealthOptions { template: Some(version.to_owned()), is_candidate: true, ..HealthOptions::default() };
    let line = line(&world.database, Weather { lists_writers: true, ..Weather::CALM });
    let port = Arc::new(ByOriginal(receiver.clone(), world.database.clone()));
    let worker = start_with_health(line, Some(port), health, |relay| {
        relay.worker_name = format!("{}-{destination}", world.rng.random::<u32>());
        relay.config_version = version.to_owned();
        relay.outbox = OutboxSettings { poll_interval: SECOND / 2, ..OutboxSettings::default() };
        let mut judged = relay.destinations.remove("east").unwrap();
        judged.settings.max_in_flight = 64;
        judged.settings.schedule = RetrySchedule { max: 10 * SECOND, ..RetrySchedule::default() };
        judged.settings.breaker = Some(BreakerSettings::default());
        if fans_out {
            let mut other = judged.clone();
            other.port = Arc::new(Accepting);
            relay.destinations.insert("api".to_owned(), other);
        }
        relay.destinations.insert(destination.to_owned(), judged);
        relay.routes[0].destinations = relay.destinations.keys().cloned().collect();
        change(relay);
    });
    Pod { worker, receiver }
}

/// Gives copies the id of their original, by which the receiver judges their order.
struct ByOriginal(Arc<Receiver>, Arc<Database>);

#[async_trait]
impl Destination for ByOriginal {
    fn kind(&self) -> &'static str {
        "http"
    }

    async fn publish(&self, mut delivery: Delivery) -> Result<(), Fault> {
        delivery.id = self.1.lock().find(delivery.id).and_then(|row| row.parent_id).unwrap_or(delivery.id);
        self.0.publish(delivery).await
    }

    async fn probe(&self) -> Result<(), Fault> {
        self.0.probe().await
    }
}

/// Lets one worker deliver to `partner`, and returns it with whether its route has a second destination.
async fn running(world: &mut World) -> (Pod, bool) {
    world.share_of_bad = 0.0;
    let fans_out = world.any(&[true, true, false]);
    let old = start(world, "1/old", "partner", fans_out, Way::Open);
    world.pass(3).await;
    world.insert(40);
    world.pass(8).await;
    (old, fans_out)
}

async fn expect_all_messages(world: &mut World) {
    world.messages_per_second = 0.0;
    assert!(world.within(90, World::has_delivered_all).await, "{:?}", world.database.lock().rows.values().next());
}

fn a_wrong_successor_is_blocked_and_costs_no_message(tier: Tier) {
    in_worlds(tier, async |world| {
        let ((_old, fans_out), fault) = (running(world).await, world.any_fault());
        let new = start(world, "2/new", "partner-v2", fans_out, fault);
        world.pass(3).await;
        world.insert(30);
        assert!(world.within(40, |_| new.is_blocked()).await, "{:?}", new.health());
        assert!(!world.within(100, |_| new.is_ready()).await);
        if world.any(&[false, true]) {
            new.worker.stop(5 * SECOND).await;
        }
        expect_all_messages(world).await;
    });
}

fn a_right_successor_becomes_ready_and_gets_the_waiting_copies(tier: Tier) {
    in_worlds(tier, async |world| {
        let (old, fans_out) = running(world).await;
        old.set(world.any(&[Way::Open, Way::Status(503)]));
        world.insert(30);
        let new = start(world, "2/new", "partner-v2", fans_out, Way::Open);
        assert!(world.within(35, |_| new.is_ready()).await, "{:?}", new.health());
        old.worker.stop(5 * SECOND).await;
        expect_all_messages(world).await;
    });
}

fn replace_both(relay: &mut RelayConfig) {
    let other = relay.destinations.remove("api").unwrap();
    relay.destinations.insert("api-v2".to_owned(), other);
    relay.routes[0].destinations = relay.destinations.keys().cloned().collect();
}

fn each_of_two_successors_is_tried(tier: Tier) {
    in_worlds(tier, async |world| {
        world.share_of_bad = 0.0;
        let old = start(world, "1/old", "partner", true, Way::Open);
        world.pass(3).await;
        world.insert(40);
        world.pass(8).await;
        let fault = world.any_fault();
        let wrong = start_with(world, "2/new", "partner-v2", true, fault, replace_both);
        world.pass(3).await;
        world.insert(30);
        assert!(world.within(40, |_| wrong.is_blocked()).await, "{:?}", wrong.health());
        wrong.worker.stop(5 * SECOND).await;
        if world.any(&[false, true]) {
            world.pass(5).await;
            let right = start_with(world, "3/new", "partner-v2", true, Way::Open, replace_both);
            world.insert(30);
            assert!(world.within(35, |_| right.is_ready()).await, "{:?}", right.health());
            old.worker.stop(5 * SECOND).await;
            return expect_all_messages(world).await;
        }
        expect_all_messages(world).await;
    });
}

/// The running workers keep delivering to `partner`, and no lane brings the new one a message for it.
fn a_destination_that_loses_its_route_holds_nothing_up(tier: Tier) {
    in_worlds(tier, async |world| {
        (world.messages_per_second, world.share_of_bad) = (5.0, 0.0);
        let to_partner = |relay: &mut RelayConfig| relay.routes[0].destinations = vec!["partner".to_owned()];
        let to_api = |relay: &mut RelayConfig| relay.routes[0].destinations = vec!["api".to_owned()];
        let workers = world.any(&[1, 5]);
        let _old =
            Vec::from_iter((0..workers).map(|_| start_with(world, "1/old", "partner", true, Way::Open, to_partner)));
        world.pass(15).await;
        let new = start_with(world, "2/new", "partner", true, Way::Open, to_api);
        assert!(world.within(16, |_| new.is_ready()).await, "{:?}", new.health());
    });
}

fn a_revert_takes_the_waiting_copies_back(tier: Tier) {
    in_worlds(tier, async |world| {
        let (old, fans_out) = running(world).await;
        // No message reveals the mistake in time.
        let rate = std::mem::take(&mut world.messages_per_second);
        world.pass(2).await;
        let new = start(world, "2/new", "partner-v2", fans_out, Way::Status(404));
        assert!(world.within(35, |_| new.is_ready()).await, "{:?}", new.health());
        old.worker.stop(5 * SECOND).await;
        world.messages_per_second = rate;
        world.insert(200);
        world.pass(20).await;
        let mut wrong = Some(new.worker);
        if let Some(worker) = wrong.take_if(|_| world.any(&[false, true])) {
            worker.stop(5 * SECOND).await;
        }
        let reverted = start(world, "3/old", "partner", fans_out, Way::Open);
        assert!(world.within(5, |_| reverted.is_ready()).await);
        if let Some(worker) = wrong {
            worker.stop(5 * SECOND).await;
        }
        world.pass(20).await;
        expect_all_messages(world).await;
    });
}

in_tiers! {
    without_full:
    a_wrong_successor_is_blocked_and_costs_no_message,
    a_right_successor_becomes_ready_and_gets_the_waiting_copies,
    each_of_two_successors_is_tried,
    a_destination_that_loses_its_route_holds_nothing_up,
    a_revert_takes_the_waiting_copies_back,
}
