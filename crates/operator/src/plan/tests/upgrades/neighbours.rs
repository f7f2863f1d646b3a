//! Nothing that one team does in its namespace delays the upgrade of another team by more than two minutes: single
//! cases, and seeded worlds.

use queuebox_api::condition::{CANARY_LABEL, HOLD_UPGRADE_ANNOTATION};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{
    cluster::{Lack, NO_CA},
    rollouts::{annotate, team},
    *,
};
use crate::plan::upgrade_progress::Progress;

const DELAY_MAX: i64 = 120;

fn busy() -> Team {
    team(|it| it.is_busy = true)
}

fn hold(team: &mut Team) {
    annotate(team, json!({HOLD_UPGRADE_ANNOTATION: "true"}));
}

#[test]
fn a_canary_without_room_is_named_and_follows_when_it_has_some() {
    for (lack, why) in [
        (Lack::Quota, "exceeded quota"),
        (Lack::Node, "no node fits"),
        (Lack::Volume, "describe pod"),
        (Lack::Disk, "describe pod"),
    ] {
        let mut cluster = Cluster::new("old", vec![busy(), healthy()]);
        cluster.teams[0].lacks = Some(lack);
        cluster.install("new");
        cluster.rounds(10);
        let [canary, other] = &mut cluster.teams[..] else { unreachable!() };
        assert_eq!((canary.running(), other.running()), (Some("old"), Some("new")), "{lack:?}");
        assert_eq!(condition(canary.relay(), "UpgradePending"), ("True", "SetAside"));
        let summary = canary.relay().text("/status/summary");
        assert!(summary.starts_with("the upgrade goes on without this Relay") && summary.contains(why), "{summary}");
        assert_eq!(canary.events.iter().filter(|it| *it == "SetAside").count(), 1);
        canary.lacks = None;
        cluster.rounds(3);
        assert_eq!(cluster.teams[0].running(), Some("new"));
        assert_eq!(condition(cluster.teams[0].relay(), "UpgradePending").0, "False");
    }
}

#[test]
fn a_hold_frees_the_others_from_a_stuck_canary_unless_users_have_named_it() {
    for (label, expected) in [("false", NO_CA), ("true", "old")] {
        let mut canary = busy();
        canary.needs_ca = true;
        canary.observed.relays[0].metadata.labels = typed(json!({CANARY_LABEL: label}));
        let mut cluster = Cluster::new("old", vec![canary, healthy()]);
        cluster.install(NO_CA);
        cluster.rounds(8);
        assert_eq!(cluster.images(), [NO_CA, "old"]);
        hold(&mut cluster.teams[0]);
        cluster.rounds(2);
        assert_eq!(cluster.images(), [NO_CA, expected]);
    }
}

#[test]
fn an_upgrade_finishes_without_a_relay_that_is_set_aside_but_not_without_all() {
    for (lacking, is_finished) in [(1, true), (2, false)] {
        let mut cluster = Cluster::new("old", vec![busy(), healthy()]);
        cluster.teams[..lacking].iter_mut().for_each(|it| it.lacks = Some(Lack::Quota));
        cluster.install("new");
        cluster.rounds(8);
        cluster.second += 600;
        cluster.rounds(2);
        let mut progress = Progress::default();
        cluster.teams.iter().for_each(|it| progress.add(it.relay(), it.deployment(), &cluster.settings));
        assert_eq!(progress.conclude(), is_finished, "{progress:?}");
        assert_eq!(to_json(&progress)["stoppedAt"] == json!([]), is_finished);
    }
}

#[derive(Debug, Clone, Copy)]
enum Mishap {
    Lacks(Lack),
    /// Its own rollout hangs when the upgrade begins.
    HangsInItsOwnRollout,
    KeepsChanging,
    LosesItsPassword,
    /// For this number of rounds.
    Unreadable(usize),
    HoldsAStuckUpgrade,
}

#[derive(Debug)]
struct World {
    seed: u64,
    /// For each Relay, whether it is of the team with the mishap, and whether it is busy.
    relays: Vec<(bool, bool)>,
    mishap: Mishap,
    begins_in_round: usize,
    restart_in_round: usize,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut relays = vec![(true, true); rng.random_range(1..=6)];
        for _ in 0..rng.random_range(1..=3) {
            relays.insert(rng.random_range(0..=relays.len()), (false, rng.random_bool(0.2)));
        }
        let mishap = match seed % 8 {
            0 => Mishap::Lacks(Lack::Quota),
            1 => Mishap::Lacks(Lack::Node),
            2 => Mishap::Lacks(Lack::Volume),
            3 => Mishap::HangsInItsOwnRollout,
            4 => Mishap::KeepsChanging,
            5 => Mishap::LosesItsPassword,
            6 => Mishap::Unreadable(rng.random_range(1..20)),
            _ => Mishap::HoldsAStuckUpgrade,
        };
        Self {
            seed,
            relays,
            mishap,
            begins_in_round: rng.random_range(0..3),
            restart_in_round: rng.random_range(0..12),
        }
    }

    fn cluster(&self, image: &str) -> Cluster {
        let teams = self.relays.iter().map(|&(is_unlucky, is_busy)| {
            team(|it| {
                it.is_busy = is_busy;
                it.shared_namespace = is_unlucky.then_some("unlucky");
                if is_unlucky && matches!(self.mishap, Mishap::Lacks(_)) && self.seed % 3 == 1 {
                    it.observed.relays[0].metadata.labels = typed(json!({CANARY_LABEL: "true"}));
                }
            })
        });
        let mut cluster = Cluster::new("old", teams.collect());
        cluster.install(image);
        cluster
    }

    fn strike(&self, team: &mut Team, age: usize) {
        match self.mishap {
            Mishap::Lacks(lack) => team.lacks = Some(lack),
            Mishap::HangsInItsOwnRollout if age == 0 => {
                team.lacks = Some(Lack::Volume);
                team.commit(444);
            }
            Mishap::KeepsChanging if age.is_multiple_of(3) => team.set("drainTimeout", json!(format!("{}s", 31 + age))),
            Mishap::HangsInItsOwnRollout | Mishap::KeepsChanging => {}
            Mishap::LosesItsPassword => team.has_password = false,
            Mishap::Unreadable(rounds) => team.is_unreadable = age < rounds,
            Mishap::HoldsAStuckUpgrade if age < 2 => team.needs_ca = true,
            Mishap::HoldsAStuckUpgrade => hold(team),
        }
    }

    fn round(&self, cluster: &mut Cluster, round: usize, has_mishap: bool) {
        if let Some(age) = round.checked_sub(self.begins_in_round).filter(|_| has_mishap) {
            cluster.teams.iter_mut().filter(|it| it.shared_namespace.is_some()).for_each(|it| self.strike(it, age));
        }
        if round == self.restart_in_round {
            cluster.install(&cluster.settings.worker_image.clone());
        }
        cluster.rounds(1);
        self.check(others(cluster).all(Team::can_deliver), "no outage");
    }

    /// The second at which all other teams run the new image, or the first one after the deadline.
    fn upgrade(&self, has_mishap: bool, deadline: i64) -> i64 {
        let mut cluster = self.cluster(NO_CA);
        let mut round = 0;
        while cluster.second <= deadline && others(&cluster).any(|it| it.running() != Some(NO_CA)) {
            self.round(&mut cluster, round, has_mishap);
            round += 1;
        }
        cluster.second
    }

    fn check(&self, holds: bool, rule: &str) {
        assert!(holds, "{rule}: {self:?}\nrepeat with QUEUEBOX_SEED={}", self.seed);
    }
}

fn others(cluster: &Cluster) -> impl Iterator<Item = &Team> {
    cluster.teams.iter().filter(|it| it.shared_namespace.is_none())
}

#[test]
fn no_team_delays_the_upgrade_of_another_by_more_than_two_minutes() {
    for world in worlds::seeds().map(World::new) {
        let usual = world.upgrade(false, 600);
        world.check(usual <= 600, "an upgrade ends");
        let deadline = usual + DELAY_MAX;
        world.check(world.upgrade(true, deadline) <= deadline, "the others are upgraded in time");
    }
}

#[test]
fn a_bad_image_reaches_at_most_one_relay_of_the_other_teams() {
    for world in worlds::seeds().map(World::new) {
        let mut cluster = world.cluster(BAD);
        for round in 0..14 {
            world.round(&mut cluster, round, true);
            world.check(others(&cluster).filter(|it| it.image() == BAD).count() <= 1, "one canary");
        }
    }
}
