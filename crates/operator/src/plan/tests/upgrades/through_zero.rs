//! To zero and back: single cases, and seeded worlds that judge these promises.
//!
//! 1. A stalled Relay that has any workers has its last good ones, and no worse one becomes ready.
//! 2. It stays stalled at zero, also through changes of what the check has not blamed.
//! 3. After users have corrected the manifests at zero, no earlier manifests run.
//! 4. A good commit always heals it.

use queuebox_api::condition::{FORCE_ROLLOUT_ANNOTATION, RESTARTED_AT_ANNOTATION};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{
    cluster::{NO_CA, WRONG_PORT, WRONG_TOPIC},
    rollouts::{annotate, blocked_cluster, is_blocked, team},
    *,
};

fn route(team: &mut Team, topic: &str) {
    team.set("routes", json!([{"topics": [topic], "destinations": ["out"]}]));
}

fn scale(cluster: &mut Cluster, replicas: i32) {
    cluster.teams[0].set("replicas", json!(replicas));
    cluster.rounds(6);
}

#[test]
fn a_restart_waits_for_a_delivery_unless_it_is_forced() {
    let mut cluster = blocked_cluster();
    scale(&mut cluster, 0);
    annotate(&mut cluster.teams[0], json!({RESTARTED_AT_ANNOTATION: "now"}));
    scale(&mut cluster, 1);
    let summary = cluster.teams[0].relay().text("/status/summary").to_owned();
    assert!(summary.contains("the next check waits for a delivery"), "{summary}");
    let id = summary.trim_end_matches(')').rsplit('=').next();
    annotate(&mut cluster.teams[0], json!({RESTARTED_AT_ANNOTATION: "now", FORCE_ROLLOUT_ANNOTATION: id}));
    cluster.rounds(3);
    assert!(cluster.teams[0].has_wrong_port() && condition(cluster.teams[0].relay(), "Ready").0 == "True");
}

#[test]
fn an_upgrade_admits_no_wrong_routes_next_to_idle_workers_that_have_just_returned() {
    let mut cluster = Cluster::new("old", vec![team(|it| it.is_busy = true), healthy()]);
    route(&mut cluster.teams[0], WRONG_TOPIC);
    cluster.rounds(4);
    cluster.teams[0].is_busy = false;
    for replicas in [0, 1] {
        scale(&mut cluster, replicas);
    }
    cluster.install("new");
    cluster.rounds(12);
    assert!(cluster.teams[0].can_deliver() && is_blocked(&cluster.teams[0]));
}

#[test]
fn the_good_workers_keep_their_service_account_until_the_rollout_ends() {
    let mut cluster = Cluster::new("old", vec![healthy()]);
    cluster.teams[0].set("pod", json!({"serviceAccountName": "own"}));
    for (port, accounts) in [(WRONG_PORT, 1), (443, 0)] {
        cluster.teams[0].commit(port);
        cluster.rounds(6);
        assert_eq!(cluster.teams[0].observed.owned(Owned::ServiceAccount).len(), accounts);
    }
}

#[test]
fn only_a_change_of_what_the_check_has_blamed_ends_a_stall_at_zero() {
    let mut cluster = Cluster::new("old", vec![team(|it| it.is_busy = true)]);
    let good = cluster.teams[0].ready_template();
    route(&mut cluster.teams[0], WRONG_TOPIC);
    cluster.rounds(4);
    scale(&mut cluster, 0);
    cluster.teams[0].set("pod", json!({"resources": {"limits": {"memory": "300Mi"}}}));
    cluster.teams[0].commit(444);
    let routes = [WRONG_TOPIC, "invoice.paid"].map(|topic| json!({"topics": [topic], "destinations": ["out"]}));
    cluster.teams[0].set("routes", json!(routes));
    for replicas in [0, 1, 0] {
        scale(&mut cluster, replicas);
        assert!(is_blocked(&cluster.teams[0]));
        assert_eq!(cluster.teams[0].ready_template(), good.clone().filter(|_| replicas > 0));
    }
    route(&mut cluster.teams[0], "order.**");
    cluster.rounds(2);
    assert_eq!(condition(cluster.teams[0].relay(), "Warning"), ("True", "Unproven"));
}

#[test]
fn routing_past_a_blamed_destination_is_a_correction() {
    let mut cluster = blocked_cluster();
    route(&mut cluster.teams[0], "invoice.paid");
    scale(&mut cluster, 0);
    assert_eq!(condition(cluster.teams[0].relay(), "Warning"), ("True", "Unproven"));
}

#[test]
fn a_stall_by_an_image_keeps_no_old_routes_after_a_change_at_zero() {
    let mut cluster = Cluster::new("old", vec![team(|it| it.needs_ca = true)]);
    cluster.install(NO_CA);
    cluster.rounds(6);
    assert!(is_blocked(&cluster.teams[0]));
    route(&mut cluster.teams[0], "order.**");
    scale(&mut cluster, 0);
    assert_eq!(condition(cluster.teams[0].relay(), "Warning"), ("True", "Unproven"));
}

/// The first Relay is judged. The second one proves the images of upgrades.
struct World {
    cluster: Cluster,
    rng: StdRng,
    seed: u64,
}

impl World {
    fn team(&mut self) -> &mut Team {
        &mut self.cluster.teams[0]
    }

    fn check(&self, promise: &str, holds: impl Fn(&Team) -> bool) {
        let team = &self.cluster.teams[0];
        let summary = team.relay().text("/status/summary");
        assert!(holds(team), "{promise}: {summary}\nrepeat with QUEUEBOX_SEED={}", self.seed);
    }

    /// Anything but a change of the manifests.
    fn step(&mut self) {
        let (cluster, rng) = (&mut self.cluster, &mut self.rng);
        let team = &mut cluster.teams[0];
        match rng.random_range(0..100) {
            0..20 => cluster.reconcile(0),
            20..40 => team.run_pods(cluster.second),
            40..47 => team.set("replicas", json!(rng.random_range(0..3))),
            47..56 => team.set("paused", json!(rng.random_bool(0.35))),
            56..59 => {
                let limits = json!({"minReplicas": rng.random_range(1..4), "maxReplicas": 4});
                team.set("autoscaling", json!(rng.random_bool(0.5).then_some(limits)));
            }
            59..64 => {
                let restart = json!({RESTARTED_AT_ANNOTATION: rng.random_range(0..3).to_string()});
                annotate(team, json!(rng.random_bool(0.7).then_some(restart)));
            }
            64..68 => team.is_busy = rng.random_bool(0.4),
            68..72 => {
                team.observed.samples.clear();
                cluster.install(["old", "new", "new", NO_CA, BAD][rng.random_range(0..5)]);
            }
            _ => cluster.rounds(1),
        }
    }

    fn stall(&mut self) {
        match self.rng.random_range(0..4) {
            0 => self.team().commit(WRONG_PORT),
            1 => self.team().set("pod", json!({"image": BAD})),
            _ => route(self.team(), WRONG_TOPIC),
        }
        self.cluster.rounds(2);
        self.cluster.second += 600;
        self.cluster.rounds(2);
        self.check("a bad commit stalls", is_stalled);
    }

    /// Returns how often the Relay came back from zero.
    fn stay_stalled(&mut self, good: &String) -> usize {
        let mut returns = 0;
        for _ in 0..120 {
            let was_at_zero = self.team().templates().is_empty();
            let has_verdict = self.team().relay().spec()["pod"].is_null();
            if has_verdict && self.rng.random_bool(0.05) {
                let seconds = self.rng.random_range(31..60);
                self.team().set("drainTimeout", json!(format!("{seconds}s")));
                // The status describes the change only after its Deployment is written.
                self.cluster.reconcile(0);
                self.cluster.reconcile(0);
            }
            self.step();
            let templates = self.team().templates();
            returns += usize::from(was_at_zero && !templates.is_empty());
            self.check("it has its good workers", |_| templates.is_empty() || templates.contains(good));
            self.check("no worse one is ready", |it| it.ready_template().is_none_or(|ready| ready == *good));
            if templates.is_empty() && !was_at_zero {
                self.cluster.reconcile(0);
            }
            self.check("it is stalled at zero", |it| !templates.is_empty() || is_stalled(it));
        }
        returns
    }

    fn correct(&mut self) {
        self.team().commit(444);
        self.team().set("pod", json!({}));
        route(self.team(), "**");
    }

    /// The correction comes with the pause, during it, or with its end.
    fn correct_at_zero(&mut self) {
        self.team().set("paused", json!(true));
        let was_paused = self.rng.random_bool(0.7);
        self.cluster.rounds(usize::from(was_paused));
        self.correct();
        if was_paused && self.rng.random_bool(0.3) {
            self.team().set("paused", json!(false));
        } else {
            self.cluster.rounds(2);
            self.check("it is unproven", |it| condition(it.relay(), "Warning").1 == "Unproven" && !is_stalled(it));
        }
        let hash = configure(&self.team().observed).configurations["shop"].hash.clone();
        for _ in 0..40 {
            self.step();
            let is_corrected = |pod: &Pod| pod.labels()[names::CONFIG_LABEL] == hash;
            self.check("no earlier manifests run", |it| it.observed.pods.iter().all(is_corrected));
        }
    }

    fn heal(&mut self) {
        self.correct();
        self.team().set("paused", json!(false));
        self.team().set("replicas", json!(1));
        self.cluster.install("good");
        self.cluster.rounds(25);
        self.check("it heals", |it| it.running() == Some("good") && it.can_deliver() && !is_stalled(it));
        self.check("no record stays", |it| it.deployment().annotation(names::FALLBACK_ANNOTATION).is_none());
    }
}

fn is_stalled(team: &Team) -> bool {
    condition(team.relay(), "Stalled").0 == "True"
}

#[test]
fn a_stalled_relay_has_its_good_workers_until_users_change_it() {
    let mut returns = 0;
    for seed in worlds::seeds() {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut judged = team(|it| it.is_busy = true);
        judged.needs_ca = rng.random_bool(0.5);
        let mut world = World { cluster: Cluster::new("old", vec![judged, healthy()]), rng, seed };
        let good = world.team().ready_template().unwrap();
        world.stall();
        returns += world.stay_stalled(&good);
        if world.rng.random_bool(0.6) {
            world.correct_at_zero();
        }
        world.heal();
    }
    assert!(returns >= worlds::seeds().count() / 2, "only {returns} returns from zero");
}
