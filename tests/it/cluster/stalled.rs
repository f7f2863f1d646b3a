//! A stalled rollout stays so, whatever happens to its pods, its database or its Destination. Its revert passes.

use std::{path::Path, process::Command};

use queuebox_testkit as testkit;
use serde_json::{Value, json};

use super::{
    node::{HOST, PATIENCE, has_condition, output},
    prober::Prober,
    team::{ROLE, Team},
};

/// What two workers may have in flight when their database stops.
const REPEATS_MAX: usize = 128;

async fn plugin(team: &Team, arguments: &[&str]) -> String {
    let kubectl = crate::chart::tool("kubectl");
    let tools = Path::new(kubectl.get_program()).parent().unwrap().display();
    let mut command = Command::new(testkit::workspace_root().join("deploy/kubectl/kubectl-queuebox"));
    command.env("PATH", format!("{tools}:{}", std::env::var("PATH").unwrap())).env("KUBECONFIG", team.node.config());
    command.args(["-n", &team.namespace]).args(arguments);
    output(command, None).await.unwrap()
}

/// Starts a Relay with `spec`, and applies a change that stalls it.
async fn stall(team: &Team, spec: Value, change: Value, cause: &str) -> Prober {
    team.start(spec).await;
    let prober = team.probe().await;
    prober.delivered(50).await;
    team.apply(&[change]).await;
    expect_stalled(team, cause).await;
    prober
}

/// Waits until a new pod names the cause itself, because the Relay also shows the verdict of a pod that is gone.
async fn expect_stalled(team: &Team, cause: &str) {
    testkit::eventually(cause, PATIENCE, || async {
        let pods = team.pods().await;
        let waits = |pod: &&Value| {
            pod["metadata"]["deletionTimestamp"].is_null() && pod["status"]["containerStatuses"][0]["ready"] == false
        };
        let address = pods.iter().find(waits)?["status"]["podIP"].as_str()?;
        let http = reqwest::Client::builder().no_proxy().timeout(PATIENCE / 30).build().unwrap();
        let status = http.get(format!("http://{address}:9090/status")).send().await.ok()?.text().await.ok()?;
        (status.contains("RolloutBlocked") && status.contains(cause)).then_some(())
    })
    .await;
    let is_stalled =
        |it: &Value| has_condition(it, "Stalled", "True") && it["status"]["summary"].to_string().contains(cause);
    team.node.wait_object(&team.namespace, "relay/shop", is_stalled).await;
}

async fn evict_all(team: &Team) {
    team.node.kubectl(&["delete", "pods", "-n", &team.namespace, "-l", "queuebox.io/relay=shop"]).await;
}

async fn revert(team: Team, spec: Value, prober: Prober, repeats_max: usize) {
    prober.delivered(50).await;
    team.start(spec).await;
    prober.delivered(50).await;
    team.finish(prober, repeats_max).await;
}

#[tokio::test]
async fn a_wrong_database_outlasts_a_restart_and_an_eviction() {
    let team = Team::new("a wrong database stays blocked").await;
    team.postgres.psql("postgres", &format!("CREATE DATABASE staging OWNER {ROLE}")).await;
    let wrong = team.relay(json!({"database": {"postgres": {"database": "staging"}}}));
    let prober = stall(&team, json!({}), wrong, "other tables").await;
    team.postgres.stop().await;
    // The operator says so after 20 seconds.
    team.node.wait_condition(&team.namespace, "relay/shop", "Delivering", "False").await;
    team.postgres.start().await;
    prober.delivered(50).await;
    expect_stalled(&team, "other tables").await;
    evict_all(&team).await;
    expect_stalled(&team, "other tables").await;
    // This fails in a database without tables.
    plugin(&team, &["cancel", "shop", "--job", "--topic", "none", "--dry-run"]).await;
    let tables = team.postgres.psql("staging", "SELECT count(*) FROM pg_tables WHERE tablename = 'outbox'").await;
    assert_eq!(tables.trim(), "0");
    revert(team, json!({}), prober, REPEATS_MAX).await;
}

#[tokio::test]
async fn the_plugin_migrates_the_database_that_was_applied_last() {
    let team = Team::new("migrate right after apply").await;
    team.postgres.psql("postgres", &format!("CREATE DATABASE staging OWNER {ROLE}")).await;
    team.start(json!({})).await;
    team.apply(&[team.relay(json!({"database": {"postgres": {"database": "staging"}}}))]).await;
    plugin(&team, &["migrate", "shop"]).await;
    let tables = team.postgres.psql("staging", "SELECT count(*) FROM pg_tables WHERE tablename = 'outbox'").await;
    assert_eq!(tables.trim(), "1");
    expect_stalled(&team, "other tables").await;
    team.leave().await;
}

#[tokio::test]
async fn routes_that_would_drop_or_kill_messages_lose_none() {
    let team = Team::new("wrong routes above a drop route").await;
    let spec = |topic: &str, when: Option<&str>| {
        let mut orders = json!({"topics": [topic], "destinations": ["receiver"]});
        if let Some(when) = when {
            orders["when"] = json!(when);
        }
        let routes =
            json!([orders, {"topics": ["hook.*"], "destinations": ["receiver"]}, {"topics": ["**"], "drop": true}]);
        json!({"routes": routes, "outbox": {"onSent": "Delete"}})
    };
    let prober = stall(&team, spec("order.*", None), team.relay(spec("orders.*", None)), "no route for topic").await;
    team.apply(&[team.relay(spec("order.*", Some("$topic > 1000")))]).await;
    prober.under_load(expect_stalled(&team, "would end as `condition`")).await;
    revert(team, spec("order.*", None), prober, 0).await;
}

#[tokio::test]
async fn a_wrong_port_outlasts_a_pause_an_eviction_and_scaling() {
    let team = Team::new("a wrong port stays blocked").await;
    let mut wrong = team.destination("receiver", "/events");
    wrong["spec"]["http"]["url"] = json!(format!("http://{HOST}:{}/events", testkit::free_port()));
    let prober = stall(&team, json!({}), wrong, "Destination receiver").await;
    plugin(&team, &["pause", "shop", "receiver"]).await;
    evict_all(&team).await;
    expect_stalled(&team, "Destination receiver").await;
    plugin(&team, &["resume", "shop", "receiver"]).await;
    team.apply(&[team.relay(json!({"replicas": 3}))]).await;
    team.node.wait_object(&team.namespace, "deployment/shop-relay", |it| it["status"]["readyReplicas"] == 3).await;
    expect_stalled(&team, "Destination receiver").await;
    team.node.wait_object(&team.namespace, "deployment/shop-relay", |it| it["status"]["replicas"] == 4).await;
    revert(team, json!({"replicas": 1}), prober, 0).await;
}

#[tokio::test]
async fn wrong_routes_drop_nothing_on_the_way_through_zero() {
    let team = Team::new("to zero and back").await;
    let spec = |topic: &str| json!({"routes": [{"topics": [topic, "hook.*"], "destinations": ["receiver"]}, {"topics": ["**"], "drop": true}]});
    let (node, namespace, cause) = (&team.node, &team.namespace, "no route for topic");
    let prober = stall(&team, spec("order.*"), team.relay(spec("orders.*")), cause).await;
    let expect_stalled_at_zero = async || {
        team.workers(0).await;
        let relay = node.wait_object(namespace, "relay/shop", |it| it["status"]["replicas"] == 0).await;
        assert!(has_condition(&relay, "Stalled", "True") && has_condition(&relay, "Ready", "False"), "{relay:#}");
    };

    plugin(&team, &["pause", "shop"]).await;
    expect_stalled_at_zero().await;
    plugin(&team, &["resume", "shop"]).await;
    prober.delivered(100).await;
    expect_stalled(&team, cause).await;

    // A restart makes a template for which the database has no verdict.
    node.kubectl(&["scale", "-n", namespace, "relay/shop", "--replicas=0"]).await;
    expect_stalled_at_zero().await;
    node.kubectl(&["annotate", "-n", namespace, "relay/shop", "queuebox.io/restartedAt=now"]).await;
    node.kubectl(&["scale", "-n", namespace, "relay/shop", "--replicas=1"]).await;
    prober.delivered(100).await;
    expect_stalled(&team, cause).await;

    plugin(&team, &["pause", "shop"]).await;
    expect_stalled_at_zero().await;
    let before_correction = team.receiver.count();
    team.apply(&[team.destination("receiver", "/corrected"), team.relay(spec("order.*"))]).await;
    let is_unproven =
        |it: &Value| has_condition(it, "Stalled", "False") && it["status"].to_string().contains("Unproven");
    node.wait_object(namespace, "relay/shop", is_unproven).await;
    plugin(&team, &["resume", "shop"]).await;
    prober.delivered(100).await;
    team.ready().await;
    assert!(team.receiver.requests()[before_correction..].iter().all(|it| it.path() == "/corrected"));
    team.finish(prober, 0).await;
}
