//! Lanes go to the workers that can deliver.

use super::{Pod, Way, in_worlds};
use crate::tiers::{Tier, in_tiers};

fn a_worker_that_does_worse_gives_up_its_lanes_until_it_has_recovered(tier: Tier) {
    in_worlds(tier, async |world| {
        let (pods, fault) = (world.running(2).await, world.any_fault());
        pods[0].set(fault);
        world.insert(60);
        assert!(world.within(45, |_| pods[0].lanes() == 0).await, "it keeps its lanes");
        assert!(world.within(60, |world| world.has_delivered_all()).await, "its messages wait");
        let moves = world.moves();
        world.pass(90).await;
        assert_eq!(world.moves(), moves, "lanes swing");
        let named = pods[1].health().impaired;
        assert_eq!(named[0].worker, pods[0].worker.state().lease.fence.unwrap().worker);
        assert!(named.len() == 1 && named[0].is_aside && named[0].trouble.starts_with("Destination east: "));
        pods[0].set(Way::Open);
        let limit = if matches!(fault, Way::Status(_)) { 300 } else { 30 };
        assert!(world.within(limit, |_| pods[0].lanes() >= 21).await, "it stays aside");
        assert!(world.within(30, |world| world.has_delivered_all()).await);
    });
}

fn nothing_moves_if_all_fail_alike(tier: Tier) {
    in_worlds(tier, async |world| {
        world.share_of_bad = world.any(&[0.0, 0.1, 0.5, 0.9]);
        let pods = world.running(2).await;
        let moves = world.moves();
        for _ in 0..2 {
            for way in [world.any_fault(), Way::Open] {
                pods.iter().for_each(|pod| pod.set(way));
                let seconds = world.any(&[3, 20, 50]);
                world.pass(seconds).await;
            }
        }
        assert_eq!(world.moves(), moves);
        world.has_judged = pods.iter().all(Pod::has_failed_repeatedly);
    });
}

fn a_way_that_comes_and_goes_does_not_swing_the_lanes(tier: Tier) {
    in_worlds(tier, async |world| {
        let pods = world.running(2).await;
        let (moves, seconds) = (world.moves(), world.any(&[5, 12, 25]));
        for way in [Way::ClosedPort, Way::Open].repeat(6) {
            pods[0].set(way);
            world.pass(seconds).await;
        }
        assert!(world.moves() - moves <= 3 * 32, "{} moves", world.moves() - moves);
        world.has_judged = pods[0].has_failed_repeatedly();
    });
}

fn lanes_in_recovery_move_too_and_the_last_worker_takes_all(tier: Tier) {
    in_worlds(tier, async |world| {
        let mut pods = world.running(3).await;
        pods[0].set(Way::ClosedPort);
        world.messages_per_second = 0.0;
        world.pass(1).await;
        pods.pop().unwrap().worker.abort();
        world.insert(200);
        assert!(world.within(45, |world| pods[0].lanes() == 0 && world.has_delivered_all()).await);
        pods.drain(1..).for_each(|pod| pod.worker.abort());
        assert!(world.within(20, |_| pods[0].lanes() == 64).await);
    });
}

/// The recovery of an idle lane ends by itself, so this worker is kept busy.
fn busy_lanes_in_recovery_move_too(tier: Tier) {
    in_worlds(tier, async |world| {
        let mut pods = world.running(3).await;
        world.messages_per_second = 0.0;
        world.pass(1).await;
        pods.pop().unwrap().worker.abort();
        world.pass(8).await;
        let before = pods[0].lanes();
        pods[0].set(Way::FailsSlowly);
        world.insert(600);
        world.has_judged = world.within(15, |_| pods[0].lanes() > before).await;
        assert!(world.within(35, |_| pods[0].lanes() == 0).await, "it keeps {} lanes", pods[0].lanes());
    });
}

in_tiers! {
    without_full:
    a_worker_that_does_worse_gives_up_its_lanes_until_it_has_recovered,
    nothing_moves_if_all_fail_alike,
    a_way_that_comes_and_goes_does_not_swing_the_lanes,
    lanes_in_recovery_move_too_and_the_last_worker_takes_all,
    busy_lanes_in_recovery_move_too,
}
