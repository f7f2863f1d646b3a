//! Upgrades of many Relays: single cases, and seeded worlds in [`worlds`].

mod cluster;
mod fleet_defaults;
mod neighbours;
mod rollouts;
mod through_zero;
mod worlds;

use self::cluster::{BAD, Cluster, Team};
use super::*;

fn healthy() -> Team {
    Team::new(json!({}))
}

fn annotations(team: &mut Team) -> &mut BTreeMap<String, String> {
    team.observed.owned.get_mut(&Owned::Deployment).unwrap()[0].metadata.annotations.as_mut().unwrap()
}

fn waits(team: &Team) -> &str {
    assert_eq!(condition(team.relay(), "UpgradePending"), ("True", "WaitingForTurn"));
    team.relay().condition("UpgradePending").unwrap()["message"].as_str().unwrap()
}

#[test]
fn waiting_names_the_canary_and_is_not_reconciling() {
    let mut cluster = Cluster::new("old", vec![healthy().without_password(), healthy(), healthy()]);
    cluster.install(BAD);
    cluster.rounds(3);
    assert_eq!(cluster.images(), ["old", BAD, "old"]);
    assert_eq!(waits(&cluster.teams[2]), "the upgrade waits for Relay team-1/shop");
    cluster.second += 600;
    cluster.rounds(2);
    assert!(waits(&cluster.teams[2]).starts_with("the upgrade has stopped: new workers of Relay team-1/shop"));
    for (kind, state) in [("Ready", "True"), ("Reconciling", "False"), ("Stalled", "False")] {
        assert_eq!(condition(cluster.teams[2].relay(), kind).0, state, "{kind}");
    }
}

#[test]
fn a_changed_relay_keeps_the_other_options_of_its_release_too() {
    let mut cluster = Cluster::new("old", vec![healthy(), healthy()]);
    cluster.settings.image_pull_secrets = vec!["other".into()];
    cluster.settings.worker_pod = worker_pod(r#"{"nodeSelector": {"pool": "none"}}"#).unwrap();
    cluster.install(BAD);
    cluster.rounds(3);
    cluster.teams[1].set("drainTimeout", json!("40s"));
    cluster.rounds(3);
    let pod = cluster.teams[1].deployment().at("/spec/template/spec");
    assert_eq!((&pod["terminationGracePeriodSeconds"], cluster.teams[1].running()), (&json!(55), Some("old")));
    assert_eq!((&pod["imagePullSecrets"], &pod["nodeSelector"]), (&json!([{"name": "registry"}]), &Value::Null));
    assert_eq!(condition(cluster.teams[1].relay(), "Ready").0, "True");
}

#[test]
fn an_installation_whose_first_image_was_wrong_is_repaired() {
    let mut cluster = Cluster::new(BAD, vec![healthy().without_password(), healthy(), healthy()]);
    cluster.install("good");
    cluster.rounds(6);
    assert_eq!(cluster.teams.iter().map(Team::running).collect::<Vec<_>>(), [None, Some("good"), Some("good")]);
}

#[test]
fn the_only_relay_wakes_with_its_image_and_then_tries_the_new_one() {
    let mut cluster = Cluster::new("old", vec![Team::new(json!({"replicas": 0}))]);
    cluster.install(BAD);
    cluster.rounds(3);
    assert_eq!(waits(&cluster.teams[0]), "the upgrade waits for a Relay with ready workers");
    for _ in 0..2 {
        cluster.teams[0].set("replicas", json!(1));
        cluster.rounds(4);
        assert_eq!((cluster.teams[0].running(), cluster.images()), (Some("old"), vec![BAD]));
        cluster.teams[0].set("replicas", json!(0));
        cluster.rounds(1);
        assert_eq!(cluster.images(), ["old"]);
    }
}

#[test]
fn a_canary_that_crashes_soon_after_its_start_proves_nothing() {
    let mut cluster = Cluster::new("old", vec![healthy(), healthy()]);
    cluster.install("new");
    while cluster.teams[0].running() != Some("new") {
        cluster.rounds(1);
    }
    cluster.reconcile(0);
    outages::crash(&mut cluster.teams[0].observed, "Error", "panicked");
    for index in [0, 1, 0, 1] {
        cluster.second += 20;
        cluster.reconcile(index);
    }
    assert_eq!(cluster.images(), ["new", "old"]);
}

#[test]
fn a_relay_without_its_database_is_no_canary() {
    let mut cluster = Cluster::new("old", vec![healthy(), healthy()]);
    let status = json!({"readiness": "Ready", "database": {"failing": "refused", "failingForSeconds": 60.0}});
    say(&mut cluster.teams[0].observed, status, at(cluster.second));
    cluster.reconcile(0);
    cluster.teams[0].observed.samples.clear();
    cluster.install("new");
    for index in [1, 0, 1] {
        cluster.reconcile(index);
    }
    assert_eq!(cluster.images(), ["old", "new"]);
}

#[test]
fn a_new_relay_starts_with_an_image_that_runs_until_the_next_one_is_proven() {
    // Before the operator has read any other Relay, and while the only other one is the canary.
    for rounds in [0, 3] {
        let mut cluster = Cluster::new("old", vec![healthy()]);
        cluster.install(BAD);
        cluster.rounds(rounds);
        cluster.teams.push(healthy());
        cluster.reconcile(1);
        assert_eq!(cluster.teams[1].image(), "old");
        cluster.rounds(4);
        assert_eq!((cluster.images(), cluster.teams[1].running()), (vec![BAD, "old"], Some("old")));
        assert_eq!(waits(&cluster.teams[1]), "the upgrade waits for Relay team-0/shop");
        cluster.install("good");
        cluster.rounds(12);
        cluster.teams.push(healthy());
        cluster.reconcile(2);
        assert_eq!(cluster.images(), ["good"; 3]);
    }
}

#[test]
fn a_new_relay_takes_no_image_that_runs_nowhere() {
    let mut cluster = Cluster::new(BAD, vec![healthy(), Team::new(json!({"pod": {"image": "own"}}))]);
    cluster.install("good");
    cluster.teams.push(healthy());
    cluster.reconcile(2);
    assert_eq!(cluster.teams[2].image(), "good");
}
