//! The promises of the rollout check.

use std::sync::Arc;

use queuebox_core::template::{Template, Vocabulary};
use queuebox_engine::{
    expression::{Bounds, Expression},
    transform::{OnError, Transform},
};
use rand::RngExt;

use super::{BAD, FORBIDDEN, Pod, SECOND, Way, World, in_worlds};
use crate::{
    limits::row,
    tiers::{Tier, in_tiers},
};

/// A new worker with a fault, once that has blocked it. A quiet Relay gets the messages that it needs for that.
async fn blocked(world: &mut World) -> Pod {
    let fault = world.any_fault();
    let new = world.start("new", fault);
    world.pass(3).await;
    world.insert(30);
    assert!(world.within(30, |_| new.is_blocked()).await, "{:?}", new.health());
    new
}

fn a_worker_that_does_worse_stays_out_while_the_old_ones_deliver(tier: Tier) {
    in_worlds(tier, async |world| {
        let _old = world.running(1).await;
        let new = blocked(world).await;
        assert!(world.within(30, |world| world.has_delivered_all()).await, "messages wait for it");
        assert!(!world.within(200, |_| new.is_ready()).await);
    });
}

fn a_blocked_worker_gets_its_chance_when_the_receiver_moves(tier: Tier) {
    in_worlds(tier, async |world| {
        let old = world.running(1).await;
        let new = blocked(world).await;
        let (seconds, fault) = (world.any(&[0, 45, 100]), world.any_fault());
        world.pass(seconds).await;
        new.set(Way::Open);
        old.iter().for_each(|pod| pod.set(fault));
        world.insert(30);
        assert!(world.within(30, |_| new.lanes() > 0).await, "it gets no lanes");
        assert!(world.within(30, |_| new.is_ready()).await, "{:?}", new.health());
    });
}

fn a_block_outlasts_an_outage_and_ends_with_a_success(tier: Tier) {
    in_worlds(tier, async |world| {
        let old = world.running(1).await;
        let new = blocked(world).await;
        old.iter().for_each(|pod| pod.set(Way::ClosedPort));
        world.insert(30);
        assert!(!world.within(200, |_| new.is_ready()).await);
        new.set(Way::Open);
        assert!(world.within(50, |_| new.is_ready()).await);
    });
}

fn what_fails_for_both_holds_nothing_up(tier: Tier) {
    in_worlds(tier, async |world| {
        let (old, fault) = (world.running(1).await, world.any_fault());
        let way = world.any(&[Way::Open, fault]);
        old.iter().for_each(|pod| pod.set(way));
        let new = world.start("new", way);
        world.share_of_bad = world.any(&[0.1, 0.5, 1.0]);
        world.pass(2).await;
        let count = world.any(&[0, 2, 12]);
        world.insert(count);
        assert!(world.within(35, |_| new.is_ready() || new.is_blocked()).await && new.is_ready(), "{:?}", new.health());
        world.has_judged = new.has_failed_repeatedly() || matches!(way, Way::ClosedPort | Way::DropsPackets);
    });
}

fn a_pod_of_a_running_template_is_ready_at_once(tier: Tier) {
    in_worlds(tier, async |world| {
        let (_old, fault) = (world.running(1).await, world.any_fault());
        let pod = world.start("old", fault);
        assert!(world.within(1, |_| pod.is_ready()).await && pod.health().unproven.is_empty());
    });
}

fn a_rollout_without_messages_goes_on_unproven(tier: Tier) {
    in_worlds(tier, async |world| {
        let old = world.running(1).await;
        (world.messages_per_second, world.share_of_bad) = (0.0, 0.0);
        world.pass(2).await;
        let first = world.start("new", Way::Status(404));
        assert!(world.within(12, |_| first.is_ready()).await);
        for pod in old {
            pod.worker.stop(super::SECOND).await;
        }
        let new = [first, world.start("new", Way::Status(404))];
        world.insert(1);
        world.pass(5).await;
        assert!(new.iter().all(|pod| pod.health().unproven.contains("east")));
        new.iter().for_each(|pod| pod.set(Way::Open));
        assert!(world.within(20, |_| new.iter().all(|pod| pod.health().unproven.is_empty())).await);
    });
}

fn a_missing_route_blocks_without_a_dead_letter(tier: Tier) {
    in_worlds(tier, async |world| {
        let _old = world.running(1).await;
        world.route = "orders.**";
        let (moves, new) = (world.moves(), world.start("new", Way::Open));
        // In a quiet world, the old workers forget the topic meanwhile.
        let seconds = if world.is_quiet() && world.share_of_bad == 0.0 { 3_700 } else { 30 };
        world.messages_per_second = world.messages_per_second.floor();
        world.pass(seconds).await;
        assert!(new.is_blocked() && world.moves() == moves && new.worker.state().lease.lanes == (0, 0));
    });
}

async fn send_each_second(world: &mut World, key: u32, seconds: u32) {
    for _ in 0..seconds {
        world.database.commit(vec![row(&world.database, "order.good".to_owned(), Some(format!("{key}-only")))]);
        world.pass(1).await;
    }
}

fn one_key_is_enough_to_block_a_worker_that_does_worse(tier: Tier) {
    in_worlds(tier, async |world| {
        (world.messages_per_second, world.share_of_bad) = (0.0, 0.0);
        let (workers, key) = (world.any(&[1, 5]), world.rng.random());
        let _old = world.running(workers).await;
        send_each_second(world, key, 5).await;
        let way = world.any(&[Way::Status(404), Way::Status(502)]);
        let new = world.start("new", way);
        send_each_second(world, key, 50).await;
        assert!(new.is_blocked(), "{:?}", new.health());
        assert!(world.within(30, |world| world.has_delivered_all()).await, "messages wait for it");
    });
}

fn one_key_is_enough_to_prove_a_good_worker(tier: Tier) {
    in_worlds(tier, async |world| {
        (world.messages_per_second, world.share_of_bad) = (0.0, 0.0);
        let (workers, key) = (world.any(&[1, 5]), world.rng.random());
        let _old = world.running(workers).await;
        send_each_second(world, key, 5).await;
        let new = world.start("new", Way::Open);
        send_each_second(world, key, 7).await;
        assert!(new.is_ready() && new.health().unproven.is_empty(), "{:?}", new.health());
    });
}

/// The running workers of a Relay in which only one key has messages.
struct OneKey {
    old: Vec<Pod>,
    key: u32,
}

impl OneKey {
    async fn start(world: &mut World, fleets: &[usize], way: Way) -> Self {
        (world.messages_per_second, world.share_of_bad) = (0.0, 0.0);
        let (workers, key) = (world.any(fleets), world.rng.random());
        let old = world.running(workers).await;
        assert!(world.within(120, |world| old.iter().all(Pod::is_ready) && world.has_delivered_all()).await);
        old.iter().for_each(|pod| pod.set(way));
        let seconds = world.rng.random_range(30..50);
        send_each_second(world, key, seconds).await;
        Self { old, key }
    }

    /// Starts one new worker or two, and returns them after this many seconds.
    async fn roll_out(&self, world: &mut World, way: Way, seconds: u32) -> Vec<Pod> {
        let new = Vec::from_iter((0..world.any(&[1, 2])).map(|_| world.start("new", way)));
        send_each_second(world, self.key, seconds).await;
        new
    }

    async fn blocks(&self, world: &mut World, way: Way, seconds: u32) {
        let new = self.roll_out(world, way, seconds).await;
        assert!(new.iter().all(Pod::is_blocked), "{:?}", new[0].health());
        self.old.iter().for_each(|pod| pod.set(Way::Open));
        assert!(world.within(600, |world| world.has_delivered_all()).await, "messages wait for it");
    }

    async fn proves(&self, world: &mut World, seconds: u32) {
        let new = self.roll_out(world, Way::Open, seconds).await;
        assert!(new.iter().all(|pod| pod.is_ready() && pod.health().unproven.is_empty()), "{:?}", new[0].health());
    }
}

async fn one_key_blocks(world: &mut World, way: Way, seconds: u32) {
    OneKey::start(world, &[1, 5], Way::Open).await.blocks(world, way, seconds).await;
}

fn a_slow_database_lets_no_wrong_worker_pass(tier: Tier) {
    in_worlds(tier, async |world| {
        world.round_trip = Some(world.any(&[SECOND / 5, SECOND / 2, SECOND]));
        one_key_blocks(world, Way::Status(404), 240).await;
    });
}

fn a_slow_database_lets_a_good_worker_prove_itself(tier: Tier) {
    in_worlds(tier, async |world| {
        world.round_trip = Some(world.any(&[SECOND / 5, SECOND / 2, SECOND]));
        OneKey::start(world, &[1, 5], Way::Open).await.proves(world, 60).await;
    });
}

fn rare_retries_let_no_wrong_worker_pass(tier: Tier) {
    in_worlds(tier, async |world| {
        world.settings = |it| it.settings.schedule.initial = 60 * SECOND;
        let status = world.any(&[404, 502]);
        one_key_blocks(world, Way::Status(status), 60).await;
    });
}

fn a_request_without_a_response_lets_no_wrong_worker_pass(tier: Tier) {
    in_worlds(tier, async |world| one_key_blocks(world, Way::Hangs, 90).await);
}

/// The lane of the key moves only after the request of its old owner.
fn a_slow_receiver_lets_no_wrong_worker_pass(tier: Tier) {
    in_worlds(tier, async |world| {
        let seconds = world.any(&[12, 20, 28]);
        OneKey::start(world, &[1, 5, 11], Way::Slow(seconds)).await.blocks(world, Way::Status(404), 70).await;
    });
}

/// Most workers of these fleets keep their share of the lanes when another one joins.
const LARGE_FLEETS: &[usize] = &[11, 17];

fn a_large_fleet_lets_no_wrong_worker_pass(tier: Tier) {
    in_worlds(tier, async |world| {
        OneKey::start(world, LARGE_FLEETS, Way::Open).await.blocks(world, Way::Status(404), 50).await;
    });
}

fn a_large_fleet_lets_a_good_worker_prove_itself(tier: Tier) {
    in_worlds(tier, async |world| OneKey::start(world, LARGE_FLEETS, Way::Open).await.proves(world, 16).await);
}

fn a_large_fleet_without_messages_holds_nothing_up(tier: Tier) {
    in_worlds(tier, async |world| {
        let fleet = OneKey::start(world, LARGE_FLEETS, Way::Open).await;
        world.pass(2).await;
        let new = world.start("new", Way::Open);
        assert!(world.within(16, |_| new.is_ready()).await, "{:?}", new.health());
        let has_its_share = |pod: &Pod| pod.lanes().abs_diff(64 / (fleet.old.len() as u32 + 1)) <= 1;
        assert!(world.within(5, |_| fleet.old.iter().chain([&new]).all(has_its_share)).await);
    });
}

fn a_receiver_that_hangs_for_all_holds_nothing_up(tier: Tier) {
    in_worlds(tier, async |world| {
        (world.messages_per_second, world.share_of_bad) = (5.0, 0.0);
        let old = world.running(1).await;
        old.iter().for_each(|pod| pod.set(Way::Hangs));
        world.pass(2).await;
        let new = world.start("new", Way::Hangs);
        assert!(world.within(90, |_| new.is_ready() || new.is_blocked()).await && new.is_ready(), "{:?}", new.health());
    });
}

fn a_transform_that_fails_for_one_topic_blocks(tier: Tier) {
    in_worlds(tier, async |world| {
        (world.messages_per_second, world.share_of_bad) = (0.0, 0.0);
        let insert = |world: &World| {
            let topics = ["order.good", "user.good"].repeat(10).into_iter().enumerate();
            let rows = topics.map(|(key, topic)| row(&world.database, topic.to_owned(), Some(format!("{key}-key"))));
            world.database.commit(rows.collect());
        };
        let _old = world.running(1).await;
        insert(world);
        world.pass(5).await;
        world.settings = |it| {
            let expression = Expression::compile("$topic = 'user.good' ? $number($topic) : {}").unwrap();
            let bounds = Bounds { timeout: 60 * SECOND, ..Bounds::default() };
            it.transform = Some(Arc::new(Transform { expression, bounds, on_error: OnError::Fail }));
        };
        let new = world.start("new", Way::Open);
        world.pass(3).await;
        insert(world);
        assert!(world.within(60, |it| new.is_blocked() && it.has_delivered_all()).await, "{:?}", new.health());
    });
}

/// The good messages have one key, which changes once the new worker has its lanes. So it may see only failures.
fn one_tenants_failures_block_no_rollout(tier: Tier) {
    in_worlds(tier, async |world| {
        (world.messages_per_second, world.share_of_bad) = (0.0, 0.0);
        world.settings =
            |it| it.settings.group_by = Some(Template::parse("{{ topic }}", Vocabulary::Address).unwrap().into());
        let (mut pods, failing) = (world.running(2).await, world.any(&[BAD, FORBIDDEN]));
        for second in 0..90 {
            let good = if second < 50 { "early" } else { "good" };
            for (topic, key) in [("order.good", good.to_owned()), (failing, format!("{second}-customer"))] {
                if !(50..53).contains(&second) {
                    world.database.commit(vec![row(&world.database, topic.to_owned(), Some(key))]);
                }
            }
            pods.extend((second == 50).then(|| world.start("new", Way::Open)));
            world.pass(1).await;
        }
        assert!(pods.iter().all(Pod::is_ready), "{:?}", pods.last().map(Pod::health));
    });
}

in_tiers! {
    without_full:
    a_transform_that_fails_for_one_topic_blocks,
    one_tenants_failures_block_no_rollout,
    one_key_is_enough_to_block_a_worker_that_does_worse,
    one_key_is_enough_to_prove_a_good_worker,
    a_slow_database_lets_no_wrong_worker_pass,
    a_slow_database_lets_a_good_worker_prove_itself,
    rare_retries_let_no_wrong_worker_pass,
    a_request_without_a_response_lets_no_wrong_worker_pass,
    a_slow_receiver_lets_no_wrong_worker_pass,
    a_large_fleet_lets_no_wrong_worker_pass,
    a_large_fleet_lets_a_good_worker_prove_itself,
    a_large_fleet_without_messages_holds_nothing_up,
    a_receiver_that_hangs_for_all_holds_nothing_up,
    a_worker_that_does_worse_stays_out_while_the_old_ones_deliver,
    a_blocked_worker_gets_its_chance_when_the_receiver_moves,
    a_block_outlasts_an_outage_and_ends_with_a_success,
    what_fails_for_both_holds_nothing_up,
    a_pod_of_a_running_template_is_ready_at_once,
    a_rollout_without_messages_goes_on_unproven,
    a_missing_route_blocks_without_a_dead_letter,
}
