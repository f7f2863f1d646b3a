//! What happens to chart, operator and CRDs. Each of these tests has the node for itself.

use std::time::Instant;

use queuebox_testkit as testkit;
use serde_json::{Value, json};

use super::{
    node::{Node, PATIENCE, SYSTEM},
    prober::Prober,
    team::{Team, custom},
    terminal::Terminal,
};
use crate::{chart, docs::blocks};

/// A cluster that never saw QueueBox.
pub async fn bare(node: &Node) {
    node.uninstall().await;
    let crds = ["relays.queuebox.io", "destinations.queuebox.io", "sources.queuebox.io"];
    let mut delete = vec!["delete", "crd", "--ignore-not-found", "--wait"];
    delete.extend(crds);
    node.kubectl(&delete).await;
}

#[tokio::test]
async fn install_to_the_first_message() {
    let node = Node::get().await;
    bare(&node).await;
    let team = Team::on(node, "install to first message").await;
    let begun = Instant::now();
    team.node.published_release().await;
    let installed = begun.elapsed();
    team.start(json!({})).await;
    let prober = team.probe().await;
    prober.delivered(1).await;
    eprintln!("helm install {:.1} s, first message {:.1} s", installed.as_secs_f64(), begun.elapsed().as_secs_f64());
    // What a user sees, and the result of the chart's own test.
    let seen = team.node.kubectl(&["get", "-n", &team.namespace, "queuebox"]).await;
    assert!(seen.contains("relay.queuebox.io/shop") && seen.contains("destination.queuebox.io/receiver"), "{seen}");
    // Each of these probes gives up after a few seconds.
    let test = ["test", "queuebox", "--namespace", SYSTEM];
    testkit::eventually_ok("the chart's test passes", PATIENCE, || team.node.try_helm(&test)).await;
    // The node gives its pods IPv4 addresses only, so IPv6 is tried from inside.
    for (namespace, workload, url) in [
        (SYSTEM, "deployment/queuebox", "http://[::1]:8080/readyz"),
        (&team.namespace, "deployment/shop-relay", "http://[::1]:9090/readyz"),
    ] {
        let probe = ["exec", "-n", namespace, workload, "--", "queuebox", "probe", url];
        testkit::eventually_ok(url, PATIENCE, || team.node.try_kubectl(&probe)).await;
    }
    team.node.wait_object(&team.namespace, "relay/shop", |it| it["status"]["version"].is_string()).await;
    let wide = team.node.kubectl(&["get", "-n", &team.namespace, "relay", "-o", "wide"]).await;
    assert!(wide.contains("VERSION") && wide.contains(chart::release::VERSION), "{wide}");
    prober.delivered(100).await;
    team.finish(prober, 0).await;
}

/// As everyone else builds it: with the compilation in the Dockerfile. Without optimisation, which is not what is looked at here.
#[tokio::test]
async fn the_image_as_the_dockerfile_compiles_it() {
    let team = Team::new("image compiled by the Dockerfile").await;
    let tag = format!("{}-compiled", team.node.tag);
    let begun = Instant::now();
    let archive = tempfile::NamedTempFile::new().unwrap();
    team.node.image(archive.path(), &[format!("queuebox/queuebox:{tag}")], None).await;
    eprintln!("built in {:.0} s", begun.elapsed().as_secs_f64());
    team.start(json!({"pod": {"image": format!("queuebox/queuebox:{tag}")}})).await;
    let prober = team.probe().await;
    prober.delivered(100).await;
    team.finish(prober, 0).await;
}

/// Removes lines from the manifests that the workers run, as if an earlier release had accepted them so.
async fn remove_from_configuration(team: &Team, lines: &[&str]) {
    for mut map in team.node.list(&team.namespace, "configmap", "queuebox.io/relay=shop").await {
        let text = map["data"]["manifests.yaml"].as_str().unwrap();
        let kept: Vec<&str> =
            text.lines().filter(|line| !lines.contains(&line.trim().replace('"', "").as_str())).collect();
        assert_eq!(kept.len() + lines.len(), text.lines().count(), "{text}");
        map["data"]["manifests.yaml"] = json!(kept.join("\n"));
        crate::support::merge(&mut map, json!({"apiVersion": "v1", "kind": "ConfigMap"}));
        // It is immutable.
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, map.to_string()).unwrap();
        team.node.kubectl(&["replace", "--force", "-f", file.path().to_str().unwrap()]).await;
    }
}

#[tokio::test]
async fn a_relay_that_an_upgrade_refuses_keeps_its_workers_and_names_the_lines_to_add() {
    const LINES: [&str; 2] = ["idempotencyKeyPath: $.eventId", "keepRefused: true"];
    let team = Team::new("an upgrade with new rules").await;
    let (node, namespace) = (&team.node, team.namespace.as_str());
    let sources = |key: Value, keeps_refused: Value| {
        let nats = json!({"servers": "nats://127.0.0.1:1", "stream": "orders", "durable": "shop"});
        let auth = json!({"bearer": {"tokenFrom": {"secretKeyRef": {"name": "shop-db", "key": "unrelated"}}}});
        let mut orders = json!({"relayRef": {"name": "shop"}, "paused": true, "nats": nats});
        crate::support::merge(&mut orders, json!({"idempotencyKeyPath": key}));
        let mut cards = json!({
            "relayRef": {"name": "shop"}, "topic": "card", "idempotencyKeyPath": "$.id", "transform": {"expression": "card"},
            "http": {"path": "/cards", "auth": auth},
        });
        crate::support::merge(&mut cards, json!({"http": {"keepRefused": keeps_refused}}));
        [custom("Source", "orders", orders), custom("Source", "cards", cards)]
    };
    team.apply(&sources(json!("$.eventId"), json!(true))).await;
    team.start(json!({})).await;
    let prober = team.probe().await;
    prober.delivered(50).await;
    let before = pod_ids(&team).await;

    node.kubectl(&["scale", "-n", SYSTEM, "deployment", "--all", "--replicas=0"]).await;
    node.kubectl(&["delete", "pods", "-n", SYSTEM, "-l", "app.kubernetes.io/component=operator"]).await;
    team.apply(&sources(Value::Null, Value::Null)).await;
    remove_from_configuration(&team, &LINES).await;
    let next = format!("{}-next", node.tag);
    node.release(SYSTEM, &next, &["--force-conflicts"]).await;

    let relay = node.wait_condition(namespace, "relay/shop", "Stalled", "True").await;
    let conditions = relay["status"]["conditions"].as_array().unwrap();
    let stalled = conditions.iter().find(|it| it["type"] == "Stalled").unwrap()["message"].as_str().unwrap();
    for (source, advice) in [("orders", r#"add "idempotencyKeyPath: $.id""#), ("cards", r#"add "keepRefused: true""#)] {
        assert!(stalled.contains(advice), "{stalled}");
        let advises = |it: &Value| it["status"]["summary"].as_str().is_some_and(|summary| summary.contains(advice));
        node.wait_object(namespace, &format!("source/{source}"), advises).await;
    }
    prober.delivered(200).await;
    assert_eq!(pod_ids(&team).await, before);

    team.apply(&sources(json!("$.id"), json!(true))).await;
    let has_image = |it: &Value| {
        it["spec"]["template"]["spec"]["containers"][0]["image"].as_str().is_some_and(|it| it.ends_with(&next))
    };
    prober.under_load(node.wait_object(namespace, "deployment/shop-relay", has_image)).await;
    prober.under_load(team.workers(1)).await;
    team.ready().await;
    prober.delivered(50).await;
    team.finish(prober, 0).await;
}

#[tokio::test]
async fn namespaced_install() {
    let node = Node::get().await;
    // The CRDs are those that an earlier installation has left.
    if node.try_kubectl(&["get", "crd", "relays.queuebox.io"]).await.is_err() {
        node.operator().await;
    }
    node.uninstall().await;
    let team = Team::on(node, "namespaced install").await;
    let other = testkit::unique("other-");
    team.node.kubectl(&["create", "namespace", &other]).await;
    let watch = format!("watch.namespaces={{{}}}", team.namespace);
    // With ids such as OpenShift assigns, and a default for all Relays.
    let values = [
        &format!("--set={watch},crds.enabled=false,rbac.aggregateRoles=false"),
        "--set=openShift=true,podSecurityContext.runAsUser=1000620000,worker.pod.securityContext.runAsUser=1000620000",
        "--set=relayDefaults.networkPolicy.enabled=true",
    ];
    team.node.release(&team.namespace, &team.node.tag, &values).await;
    let account = format!("system:serviceaccount:{}:queuebox", team.namespace);
    for (verb, what, place, may) in [
        ("list", "relays.queuebox.io", team.namespace.as_str(), true),
        ("list", "relays.queuebox.io", &other, false),
        ("get", "secrets", &team.namespace, false),
    ] {
        let answer = team.node.try_kubectl(&["auth", "can-i", verb, what, "-n", place, "--as", &account]).await;
        assert_eq!(answer.is_ok(), may, "{verb} {what} in {place}: {answer:?}");
    }
    team.start(json!({})).await;
    team.node.get_object(&team.namespace, "networkpolicy/shop-relay").await;
    // No operator watches a Relay elsewhere.
    team.node.apply(&other, &team.manifests(json!({}))).await;
    let prober = team.probe().await;
    prober.delivered(200).await;
    let strange = team.node.get_object(&other, "relay/shop").await;
    assert_eq!(strange["status"]["observedGeneration"], -1, "{strange:#}");
    team.node.kubectl(&["delete", "namespace", &other, "--wait=false"]).await;
    team.node.helm(&["uninstall", "queuebox", "--namespace", &team.namespace, "--wait"]).await;
    team.finish(prober, 0).await;
}

/// One test, because each would need the node for itself, and a Relay that runs.
#[tokio::test]
async fn workers_outlast_a_removed_a_killed_and_an_upgraded_operator() {
    let team = Team::new("uninstall, install, kill and upgrade the operator").await;
    team.start(json!({"replicas": 1})).await;
    let prober = team.probe().await;
    prober.delivered(100).await;
    let first = pod_ids(&team).await;
    uninstall_and_install(&team, &prober).await;
    assert_eq!(pod_ids(&team).await, first, "the workers do not need the operator");
    kill_operator_and_scale(&team, &prober).await;
    assert!(pod_ids(&team).await.contains(&first[0]), "a new operator of the same version rolls nothing");
    upgrade_chart(&team, &prober).await;
    team.judge(prober, 0).await;

    // Nor does the removal of everything that was applied touch data (D35).
    let stored = team.db.count("SELECT count(*) FROM outbox").await;
    assert!(stored > 0);
    team.node.kubectl(&["delete", "-n", &team.namespace, "relay/shop", "source/hooks", "destination/receiver"]).await;
    testkit::eventually("no worker is left", PATIENCE, || async { team.pods().await.is_empty().then_some(()) }).await;
    assert_eq!(team.db.count("SELECT count(*) FROM outbox").await, stored);
    team.leave().await;
}

async fn pod_ids(team: &Team) -> Vec<Value> {
    team.pods().await.iter().map(|pod| pod["metadata"]["uid"].clone()).collect()
}

async fn uninstall_and_install(team: &Team, prober: &Prober) {
    team.node.uninstall().await;
    let crds = team.node.kubectl(&["get", "crd", "-o", "name"]).await;
    for kind in ["relays", "destinations", "sources"] {
        assert!(crds.contains(&format!("{kind}.queuebox.io")), "{crds}");
    }
    prober.delivered(200).await;
    team.node.operator().await;
    team.ready().await;
    prober.delivered(100).await;
}

async fn kill_operator_and_scale(team: &Team, prober: &Prober) {
    let selector = "app.kubernetes.io/component=operator";
    team.node.kubectl(&["delete", "pods", "-n", SYSTEM, "-l", selector, "--grace-period=0", "--force"]).await;
    // The workers do not notice; what is changed meanwhile is done by the next one.
    team.apply(&[team.relay(json!({"replicas": 2}))]).await;
    prober.delivered(200).await;
    team.workers(2).await;
    team.ready().await;
}

/// Upgrades the chart, and asks for the status until the Relay is done, as the guide says.
async fn follow_the_upgrade_guide(team: &Team, tag: &str) {
    let page = chart::read("docs/guide/upgrades.md").replace("NEW-TAG", tag);
    let (_, commands) = blocks(&page).into_iter().find(|(_, text)| text.contains("upgrade status")).unwrap();
    let (upgrade, status) = commands.split_once('\n').unwrap();
    let terminal = Terminal::open(&team.node, &team.namespace).await;
    terminal.run("ln -s deploy/kubectl/kubectl-queuebox .").await;
    terminal.run(upgrade).await;
    let is_done = |row: &str| [&team.namespace, tag, " Done "].iter().all(|word| row.contains(word));
    testkit::eventually_ok("the Relay has the new image and is done", PATIENCE, || async {
        terminal.try_run(status).await.and_then(|table| if table.lines().any(is_done) { Ok(()) } else { Err(table) })
    })
    .await;
}

async fn upgrade_chart(team: &Team, prober: &Prober) {
    let next = format!("{}-next", team.node.tag);
    prober.under_load(follow_the_upgrade_guide(team, &next)).await;
    let image = format!("queuebox/queuebox:{next}");
    let replaced = testkit::eventually("every worker is of the next version", PATIENCE, || async {
        let pods = team.pods().await;
        let is_new = |pod: &Value| pod["spec"]["containers"][0]["image"].as_str().unwrap().ends_with(&image);
        (pods.len() == 2 && pods.iter().all(is_new)).then_some(())
    });
    prober.under_load(replaced).await;
    team.workers(2).await;
    team.ready().await;
    prober.delivered(100).await;
    // The same once more changes nothing.
    let before = team.node.get_object(&team.namespace, "deployment/shop-relay").await;
    team.node.release(SYSTEM, &next, &["--set=upgrade.wait=true"]).await;
    let after = team.node.get_object(&team.namespace, "deployment/shop-relay").await;
    assert!(after["metadata"]["annotations"]["queuebox.io/upgrade"].is_null(), "Helm has waited for the proof");
    prober.delivered(100).await;
    // Not the generation, which also counts the annotations that change when the canary has proved its image.
    for part in ["/spec", "/metadata/annotations/deployment.kubernetes.io~1revision"] {
        let (before, after) = (before.pointer(part).unwrap(), after.pointer(part).unwrap());
        assert_eq!(before, after, "an upgrade that changes nothing rolls nothing");
    }
}
