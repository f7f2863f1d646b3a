//! Seeded worlds: a bad upgrade, then a good one or a rollback, while teams scale, change their manifests and lose
//! their passwords, and the operator restarts.
//!
//! `QUEUEBOX_WORLDS=2000` runs more of them, and `QUEUEBOX_SEED=17` runs one.

use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::*;
use crate::plan::fleet::AT_ONCE;

const STEPS: usize = 160;

struct World {
    cluster: Cluster,
    rng: StdRng,
    seed: u64,
    /// The Relay that always has workers and its password, so that there is a canary.
    steady: usize,
    /// Those that were broken before the upgrade.
    broken: Vec<usize>,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let count = rng.random_range(2..=12);
        let steady = rng.random_range(0..count);
        let team = |index| match rng.random_range(0..8) {
            0 if index != steady => healthy().without_password(),
            1 if index != steady => Team::new(json!({"replicas": 0})),
            2 if index != steady => Team::new(json!({"pod": {"image": "own"}})),
            _ => healthy(),
        };
        let teams: Vec<Team> = (0..count).map(team).collect();
        let broken = (0..count).filter(|index| !teams[*index].has_password).collect();
        Self { cluster: Cluster::new("old", teams), rng, seed, steady, broken }
    }

    fn step(&mut self) {
        let (cluster, rng) = (&mut self.cluster, &mut self.rng);
        let index = rng.random_range(0..cluster.teams.len());
        let team = &mut cluster.teams[index];
        match rng.random_range(0..100) {
            0..45 => cluster.reconcile(index),
            45..80 => team.run_pods(cluster.second),
            80..88 => team.set("replicas", json!(rng.random_range(i32::from(index == self.steady)..3))),
            88..93 => team.set("drainTimeout", json!(format!("{}s", rng.random_range(31..60)))),
            93 if index != self.steady => team.has_password = false,
            94 => cluster.install(&cluster.settings.worker_image.clone()),
            _ => {
                // Pods are faster than the operator's timers.
                cluster.teams.iter_mut().for_each(|team| team.run_pods(cluster.second));
                cluster.second += if rng.random_bool(0.2) { 600 } else { 20 };
            }
        }
    }

    fn check(&self, holds: bool, rule: &str) {
        assert!(holds, "{rule}: {:?}\nrepeat with QUEUEBOX_SEED={}", self.cluster.images(), self.seed);
    }

    /// Those that could start a worker.
    fn able(&self) -> impl Iterator<Item = &Team> {
        self.cluster.teams.iter().filter(|team| team.has_password)
    }

    /// Returns whether the bad image was tried.
    fn bad_upgrade(&mut self) -> bool {
        self.cluster.install(BAD);
        let mut was_tried = false;
        for _ in 0..STEPS {
            self.step();
            let canaries = self.able().filter(|team| team.image() == BAD).count();
            was_tried |= canaries > 0;
            self.check(canaries <= 1, "one canary at a time");
            self.check(!self.able().any(Team::is_down), "no outage");
            let is_spared = |index: &usize| self.cluster.teams[*index].image() != BAD;
            self.check(self.broken.iter().all(is_spared), "a broken Relay is no canary");
            let sleeps_on_it = |team: &Team| team.image() == BAD && team.deployment().number("/spec/replicas") == 0;
            self.check(!self.cluster.teams.iter().any(sleeps_on_it), "a Relay at zero keeps its image");
        }
        was_tried
    }

    fn repair(&mut self) {
        let image = if self.rng.random_bool(0.25) { "old" } else { "good" };
        self.cluster.install(image);
        let mut has_run = image == "old";
        for _ in 0..STEPS {
            self.step();
            has_run |= self.cluster.teams.iter().any(|team| team.running() == Some(image));
            self.check(has_run || self.able().filter(|team| team.image() == image).count() <= 1, "one goes first");
            self.check(!self.able().any(Team::is_down), "no outage");
        }
        let is_upgraded = |team: &Team| [image, "own"].contains(&team.image());
        for _ in 0..30 {
            if self.cluster.teams.iter().all(is_upgraded) {
                break;
            }
            self.cluster.rounds(1);
            let is_awaited = |team: &&Team| team.deployment().annotation(names::UPGRADE_ANNOTATION).is_some();
            self.check(self.able().filter(is_awaited).count() <= AT_ONCE, "a few at a time");
        }
        self.check(self.cluster.teams.iter().all(is_upgraded), "nothing is an obstacle for ever");
        self.cluster.rounds(3);
        let is_served =
            |team: &Team| team.deployment().number("/spec/replicas") == 0 || team.running() == Some(team.image());
        self.check(self.able().all(is_served), "the new workers run");
        let waits = |team: &Team| match condition(team.relay(), "UpgradePending") {
            (_, "SetAside") => team.has_password,
            (state, _) => state == "True",
        };
        self.check(!self.cluster.teams.iter().any(waits), "none waits in the end");
    }
}

pub fn seeds() -> std::ops::Range<u64> {
    let number = |name: &str| std::env::var(name).ok().map(|it| it.parse::<u64>().unwrap());
    number("QUEUEBOX_SEED").map_or(0..number("QUEUEBOX_WORLDS").unwrap_or(8), |seed| seed..seed + 1)
}

#[test]
fn no_upgrade_causes_an_outage_or_waits_for_a_broken_relay() {
    let seeds = seeds();
    let mut tried = 0;
    for seed in seeds.clone() {
        let mut world = World::new(seed);
        tried += usize::from(world.bad_upgrade());
        world.repair();
    }
    assert!(tried >= seeds.count() / 2, "only {tried} worlds had a canary");
}
