//! What worked before must still work: single cases, and seeded worlds with good and bad commits and images.

use queuebox_api::condition::{CANARY_LABEL, FORCE_ROLLOUT_ANNOTATION, HOLD_UPGRADE_ANNOTATION, OTHER_TABLES_VARIABLE};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{
    cluster::{NO_CA, WRONG_PORT},
    *,
};
use crate::plan::{
    fleet::AT_ONCE,
    upgrade_progress::{has_stopped, unfinished},
};

pub fn team(change: impl FnOnce(&mut Team)) -> Team {
    let mut team = healthy();
    change(&mut team);
    team
}

pub fn annotate(team: &mut Team, annotations: Value) {
    team.observed.relays[0].metadata.annotations = typed(annotations);
}

pub fn is_blocked(team: &Team) -> bool {
    condition(team.relay(), "Stalled") == ("True", "RolloutBlocked")
}

fn is_finished(cluster: &Cluster) -> bool {
    cluster.teams.iter().all(|team| unfinished(team.relay(), team.deployment(), &cluster.settings).is_none())
}

#[test]
fn a_blocked_rollout_stalls_the_relay_and_its_destination_until_it_is_forced() {
    let mut cluster = Cluster::new("old", vec![team(|it| it.observed.subject = None)]);
    cluster.teams[0].commit(WRONG_PORT);
    cluster.rounds(4);
    let team = &mut cluster.teams[0];
    for object in [team.relay(), &team.observed.destinations[0]] {
        let states = ["Stalled", "Ready", "Delivering"].map(|kind| condition(object, kind));
        assert_eq!(states, [("True", "RolloutBlocked"), ("False", "RolloutBlocked"), ("True", "Delivering")]);
    }
    let summary = team.relay().text("/status/summary").to_owned();
    assert!(summary.starts_with("Destination out: refused; the old workers keep running"), "{summary}");
    annotate(team, json!({FORCE_ROLLOUT_ANNOTATION: summary.trim_end_matches(')').rsplit('=').next()}));
    cluster.rounds(3);
    assert!(condition(cluster.teams[0].relay(), "Ready").0 == "True" && !cluster.teams[0].can_deliver());

    let (forced, annotations) =
        (cluster.teams[0].deployment().spec().clone(), cluster.teams[0].relay().metadata.annotations.clone());
    annotate(&mut cluster.teams[0], json!({}));
    cluster.rounds(1);
    assert_eq!(cluster.teams[0].deployment().spec(), &forced, "removing the annotation replaces no pod");
    annotate(&mut cluster.teams[0], json!(annotations));
    for port in [443, WRONG_PORT] {
        cluster.teams[0].commit(port);
        cluster.rounds(4);
    }
    assert!(is_blocked(&cluster.teams[0]), "it forces only one rollout");
}

pub fn blocked_cluster() -> Cluster {
    let mut cluster = Cluster::new("old", vec![healthy()]);
    cluster.teams[0].commit(WRONG_PORT);
    cluster.rounds(4);
    cluster
}

#[test]
fn the_verdict_on_other_tables_outlives_the_pod_but_not_the_rollout() {
    let mut cluster = blocked_cluster();
    let is_marked =
        |cluster: &Cluster| DeploymentView::new(cluster.teams[0].deployment()).has_flag(OTHER_TABLES_VARIABLE);
    assert!(!is_marked(&cluster));
    cluster.teams[0].observed.samples.get_mut("uid-shop").unwrap()[1].status.database.other_tables = true;
    cluster.reconcile(0);
    cluster.teams[0].observed.samples.clear();
    cluster.reconcile(0);
    assert!(is_marked(&cluster) && is_blocked(&cluster.teams[0]));
    cluster.teams[0].commit(443);
    cluster.rounds(2);
    assert!(!is_marked(&cluster) && !is_blocked(&cluster.teams[0]));
}

#[test]
fn a_blocked_template_is_tried_only_where_the_strategy_keeps_a_good_worker() {
    let mut cluster = blocked_cluster();
    for (field, value, is_tried) in [
        ("replicas", json!(3), true),
        ("strategy", json!({"rollingUpdate": {"maxSurge": 0, "maxUnavailable": "50%"}}), true),
        ("replicas", json!(1), false),
        ("strategy", json!({}), true),
        ("strategy", json!({"type": "Recreate"}), false),
    ] {
        cluster.teams[0].set(field, value);
        cluster.rounds(1);
        assert!(field != "replicas" || !cluster.teams[0].has_wrong_port(), "only good pods are scaled");
        cluster.rounds(2);
        let team = &cluster.teams[0];
        assert_eq!((team.has_wrong_port(), is_blocked(team)), (is_tried, true), "{}", team.relay().spec());
    }
}

#[test]
fn the_object_in_the_last_sync_wave_shows_the_rollout() {
    let mut cluster = Cluster::new("old", vec![team(|it| it.observed.subject = None)]);
    let observed = &mut cluster.teams[0].observed;
    assert_eq!([&observed.relays[0], &observed.destinations[0]].map(|it| it.condition("RolledOut")), [None; 2]);
    observed.destinations[0].metadata.annotations = typed(json!({"argocd.argoproj.io/sync-wave": "1"}));
    for (port, rounds, expected) in [(WRONG_PORT, 4, "False"), (443, 1, "Unknown"), (443, 3, "True")] {
        cluster.teams[0].commit(port);
        cluster.rounds(rounds);
        assert_eq!(condition(cluster.teams[0].relay(), "RolledOut"), ("Unknown", "LaterSyncWave"));
        assert_eq!(condition(&cluster.teams[0].observed.destinations[0], "RolledOut").0, expected);
    }
}

#[test]
fn an_upgrade_has_stopped_at_its_canary_or_a_refusal_but_not_at_a_bad_commit() {
    let mut cluster = Cluster::new("old", vec![healthy(), team(|it| it.needs_ca = true)]);
    let stopped = |cluster: &Cluster| {
        Vec::from_iter(cluster.teams.iter().map(|it| has_stopped(it.relay(), it.deployment(), &cluster.settings)))
    };
    cluster.teams[0].commit(WRONG_PORT);
    cluster.rounds(4);
    cluster.install(NO_CA);
    cluster.rounds(7);
    assert_eq!(stopped(&cluster), [false, true]);
    cluster.install("good");
    for _ in 0..12 {
        cluster.rounds(1);
        assert_eq!(stopped(&cluster), [false, false]);
    }
    cluster.teams[1].observed.refused.insert("uid-shop".into(), "exceeded quota".into());
    cluster.rounds(1);
    cluster.install("refused");
    assert!(stopped(&cluster)[1]);
}

#[test]
fn a_change_without_workers_is_unproven_until_one_has_reported() {
    let mut cluster = Cluster::new("old", vec![healthy()]);
    cluster.teams[0].set("replicas", json!(0));
    cluster.rounds(2);
    assert_eq!(condition(cluster.teams[0].relay(), "Warning").0, "False");
    cluster.teams[0].commit(444);
    cluster.rounds(2);
    let states =
        |cluster: &Cluster| ["Ready", "Warning"].map(|kind| condition(cluster.teams[0].relay(), kind).1.to_owned());
    assert_eq!(states(&cluster), ["Ready", "Unproven"]);
    cluster.teams[0].set("replicas", json!(1));
    cluster.rounds(2);
    cluster.teams[0].observed.samples.clear();
    cluster.reconcile(0);
    assert_eq!(cluster.teams[0].relay().text("/status/summary"), "waiting for the report of a new worker");
    cluster.rounds(2);
    assert_eq!(states(&cluster), ["Ready", "NoWarnings"]);
}

#[test]
fn a_rollout_is_unproven_until_a_message_arrives_and_is_named_if_all_fail() {
    let mut cluster = Cluster::new("old", vec![healthy()]);
    let id = cluster.teams[0].deployment().annotation(names::TEMPLATE_ANNOTATION).unwrap().to_owned();
    for (unproven, delivered_before, failures, expected) in [
        (true, true, 0, "Unproven"),
        (true, true, 1, "FailingSinceRollout"),
        (true, false, 1, "Unproven"),
        (false, false, 0, "NoWarnings"),
    ] {
        let destination = &mut cluster.teams[0].observed.samples.get_mut("uid-shop").unwrap()[0].status.destinations[0];
        (destination.unproven, destination.failures) = (unproven, failures);
        destination.delivered_before = delivered_before;
        cluster.reconcile(0);
        let relay = cluster.teams[0].relay();
        assert_eq!((condition(relay, "Ready").0, condition(relay, "Warning").1), ("True", expected));
        assert_eq!(relay.text("/status/summary").contains(&format!("Destination out since rollout {id}")), unproven);
    }
}

#[test]
fn a_worker_that_has_stepped_aside_is_only_a_warning() {
    let mut cluster = Cluster::new("old", vec![healthy()]);
    let status = json!({
        "readiness": "Ready", "worker": "sick", "causes": [{"kind": "WorkerImpaired", "message": "Worker sick has left"}],
        "destinations": [{"name": "out", "state": "BreakerOpen", "failures": 50, "failingForSeconds": 600}],
    });
    let sample = Sample { pod: "sick".to_owned(), at: at(cluster.second), status: typed(status) };
    cluster.teams[0].observed.samples.get_mut("uid-shop").unwrap().push(sample);
    cluster.reconcile(0);
    let states = ["Delivering", "Warning"].map(|kind| condition(cluster.teams[0].relay(), kind));
    assert_eq!(states, [("True", "Delivering"), ("True", "WorkerImpaired")]);
}

#[test]
fn new_workers_without_their_database_stall_the_relay() {
    let mut cluster = Cluster::new("old", vec![healthy()]);
    cluster.teams[0].has_password = false;
    cluster.teams[0].commit(444);
    cluster.rounds(3);
    assert!(is_blocked(&cluster.teams[0]), "a worker that has ended leaves only its last words");
    let observed = &mut cluster.teams[0].observed;
    report(&mut observed.pods[1], "containerStatuses", json!([{"name": "worker", "ready": false}]));
    let status = json!({"causes": [{"forSeconds": 20}], "database": {"failing": "no", "loginRefused": true}});
    let sample = Sample { pod: observed.pods[1].name_any(), at: at(cluster.second), status: typed(status) };
    observed.samples.get_mut("uid-shop").unwrap().push(sample);
    cluster.reconcile(0);
    let expected = "database refuses user shop: check Secret shop-db/password; the old workers keep running";
    assert_eq!(cluster.teams[0].relay().text("/status/summary"), expected);
}

#[test]
fn the_canary_is_the_named_relay_or_else_a_busy_one() {
    for (label, expected) in [("false", ["old", BAD, "old"]), ("true", ["old", "old", BAD])] {
        let named = team(|it| it.observed.relays[0].metadata.labels = typed(json!({CANARY_LABEL: label})));
        let mut cluster = Cluster::new("old", vec![healthy(), team(|it| it.is_busy = true), named]);
        cluster.install(BAD);
        cluster.rounds(4);
        assert_eq!(cluster.images(), expected);
    }
}

#[test]
fn a_later_wave_that_breaks_stops_the_upgrade() {
    let teams = (0..12).map(|index| team(|it| it.needs_ca = index == 1));
    let mut cluster = Cluster::new("old", teams.collect());
    cluster.install(NO_CA);
    while !is_blocked(&cluster.teams[1]) {
        cluster.rounds(1);
        assert!(cluster.second < 600);
    }
    let upgraded = |cluster: &Cluster| cluster.images().iter().filter(|it| **it == NO_CA).count();
    let before = upgraded(&cluster);
    assert!(before <= 2 * AT_ONCE, "{:?}", cluster.images());
    cluster.teams[11].commit(444);
    cluster.install(NO_CA);
    cluster.rounds(5);
    assert_eq!((upgraded(&cluster), is_finished(&cluster)), (before, false));
    assert!(waits(&cluster.teams[11]).starts_with("the upgrade has stopped: new workers of Relay team-1/shop"));
}

#[test]
fn a_held_relay_keeps_its_image_through_changes_and_drift() {
    let held = team(|it| annotate(it, json!({HOLD_UPGRADE_ANNOTATION: "true"})));
    let mut cluster = Cluster::new("old", vec![held, healthy()]);
    for (holds_all, expected) in [(true, ["old", "old"]), (false, ["old", "new"])] {
        cluster.settings.holds_upgrade = holds_all;
        cluster.install("new");
        cluster.rounds(7);
        cluster.teams[0].commit(444 + u16::from(holds_all));
        cluster.rounds(3);
        outages::deployment(&mut cluster.teams[0].observed)["spec"]["template"]["spec"]["containers"][0]["image"] =
            json!("edited");
        cluster.rounds(1);
        assert_eq!((cluster.images(), is_finished(&cluster)), (expected.to_vec(), true));
        assert_eq!(condition(cluster.teams[0].relay(), "UpgradePending"), ("True", "Held"));
    }
    annotate(&mut cluster.teams[0], json!({}));
    assert!(!is_finished(&cluster));
    cluster.rounds(4);
    assert_eq!((cluster.images(), is_finished(&cluster)), (vec!["new"; 2], true));
}

fn random_step(cluster: &mut Cluster, rng: &mut StdRng) {
    let index = rng.random_range(0..cluster.teams.len());
    let team = &mut cluster.teams[index];
    match rng.random_range(0..100) {
        0..35 => cluster.reconcile(index),
        35..70 => team.run_pods(cluster.second),
        70..74 => team.set("replicas", json!(rng.random_range(1..4))),
        74..78 => team.commit(WRONG_PORT),
        78..82 => team.commit(rng.random_range(443..446)),
        82..85 => cluster.install([NO_CA, NO_CA, "old", "new"][rng.random_range(0..4)]),
        _ => cluster.rounds(1),
    }
}

#[test]
fn no_commit_and_no_image_breaks_what_worked_and_the_next_good_one_heals() {
    let mut blocked = 0;
    for seed in worlds::seeds() {
        let mut rng = StdRng::seed_from_u64(seed);
        let teams = (0..rng.random_range(1..=5)).map(|_| {
            team(|it| [it.needs_ca, it.is_busy, it.is_receiver_down] = [0.6, 0.5, 0.2].map(|p| rng.random_bool(p)))
        });
        let mut cluster = Cluster::new("old", teams.collect());
        let check = |cluster: &Cluster, rule: &str, holds: &dyn Fn(&Team) -> bool| {
            assert!(
                cluster.teams.iter().all(holds),
                "{rule}: {:?}\nrepeat with QUEUEBOX_SEED={seed}",
                cluster.images()
            );
        };
        for _ in 0..120 {
            random_step(&mut cluster, &mut rng);
            check(&cluster, "what worked still works", &|it| it.is_receiver_down || it.can_deliver());
            check(&cluster, "what fails for all holds nothing up", &|it| !(it.is_receiver_down && is_blocked(it)));
            blocked += cluster.teams.iter().filter(|it| is_blocked(it)).count();
        }
        cluster.rounds(1);
        let is_ready = |team: &Team| condition(team.relay(), "Ready").0 == "True";
        check(&cluster, "a bad commit is not ready", &|it| {
            it.is_receiver_down || !(it.has_wrong_port() && is_ready(it))
        });
        cluster.teams.iter_mut().for_each(|team| team.commit(443));
        cluster.install("good");
        cluster.rounds(20);
        check(&cluster, "it heals", &|it| it.running() == Some("good") && is_ready(it) && !is_blocked(it));
        assert!(is_finished(&cluster), "repeat with QUEUEBOX_SEED={seed}");
    }
    assert!(blocked > 0 || worlds::seeds().count() == 1, "no world had a blocked rollout");
}
