//! An upgrade of the operator replaces the workers of one Relay, then of a few at a time. The test plays the kubelet.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use queuebox_testkit::eventually;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::{
    scaling::FakeWorker,
    support::{Operator, PATIENCE, World, condition, shop_relay},
};

/// It is the first in every order of names.
const BROKEN: &str = "a-wrong-password";
const IDLE: &str = "idle";
const MESHED: &str = "meshed";

fn worker(pod: &Value) -> &Value {
    pod["containers"].as_array().unwrap().iter().find(|it| it["name"] == "worker").unwrap()
}

fn tag(pod: &Value) -> &str {
    worker(pod)["image"].as_str().unwrap().rsplit(':').next().unwrap()
}

fn relay_of(object: &Value) -> String {
    object["metadata"]["labels"]["queuebox.io/relay"].as_str().unwrap().to_owned()
}

/// The Relays whose Deployments have an image.
async fn with_tag(world: &World, wanted: &str) -> Vec<String> {
    let deployments = world.list("deployments").await;
    deployments.iter().filter(|it| tag(&it["spec"]["template"]["spec"]) == wanted).map(relay_of).collect()
}

fn status_of(pod: &Value) -> Value {
    let refused = "queuebox: PostgreSQL at db.example:5432/shop: password authentication failed for user \"shop\"";
    let (state, last) = if tag(&pod["spec"]) == "bad" {
        (json!({"waiting": {"reason": "ImagePullBackOff", "message": "Back-off pulling image"}}), json!({}))
    } else if relay_of(pod) == BROKEN {
        let ended = json!({"exitCode": 1, "reason": "Error", "message": refused});
        (json!({"waiting": {"reason": "CrashLoopBackOff"}}), json!({"terminated": ended}))
    } else {
        (json!({"running": {}}), json!({}))
    };
    let is_ready = state.get("running").is_some();
    json!({
        "phase": if is_ready { "Running" } else { "Pending" }, "podIP": "127.0.0.1", "podIPs": [{"ip": "127.0.0.1"}],
        "conditions": [{"type": "Ready", "status": if is_ready { "True" } else { "False" }}],
        "containerStatuses": [{
            "name": "worker", "image": "i", "imageID": "i", "restartCount": 0, "ready": is_ready,
            "state": state, "lastState": last,
        }],
    })
}

/// Ends only if a Relay that has had a ready pod has none, and returns its name.
pub fn kubelet(world: Arc<World>) -> JoinHandle<String> {
    tokio::spawn(async move {
        let mut served = BTreeSet::new();
        loop {
            let pods = world.list("pods").await;
            let is_ready =
                |pod: &&Value| pod["status"]["phase"] == "Running" && pod["metadata"]["deletionTimestamp"].is_null();
            let serving: BTreeSet<String> = pods.iter().filter(is_ready).map(relay_of).collect();
            if let Some(relay) = served.difference(&serving).next() {
                return relay.clone();
            }
            served = serving;
            for mut pod in pods.into_iter().filter(|pod| pod["status"]["podIP"].is_null()) {
                pod["status"] = status_of(&pod);
                let path = format!("{}/status", world.path("pods", pod["metadata"]["name"].as_str().unwrap()));
                // After a conflict it is tried again.
                let _ = world.kubernetes.try_api("PUT", &path, Some(pod)).await;
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    })
}

async fn install(world: &World, tag: &str) -> Operator {
    let image = format!("queuebox/queuebox:{tag}");
    world.operator_with(&world.kubernetes.kubeconfig(), |options| options.settings.worker_image = image).await
}

/// Waits until the Relay has this number of pods, all of them ready and current.
pub async fn rolled_out(world: &World, relay: &str, replicas: i64, is: impl Fn(&Value) -> bool) {
    let is_done = |it: &Value| {
        let has_all =
            ["replicas", "updatedReplicas", "readyReplicas"].iter().all(|field| it["status"][field] == replicas);
        has_all
            && it["status"]["observedGeneration"] == it["metadata"]["generation"]
            && is(&it["spec"]["template"]["spec"])
    };
    world.until("deployments", &format!("{relay}-relay"), &format!("{relay} is rolled out"), is_done).await;
}

/// Puts a container before the worker, as the webhook of a service mesh does with its pods.
async fn add_sidecar(world: &World) {
    let name = format!("{MESHED}-relay");
    eventually("the sidecar is added", PATIENCE, || async {
        let mut deployment = world.get("deployments", &name).await?;
        let containers = deployment["spec"]["template"]["spec"]["containers"].as_array_mut()?;
        containers.insert(0, json!({"name": "proxy", "image": "mesh/proxy:1"}));
        world.kubernetes.try_api("PUT", &world.path("deployments", &name), Some(deployment)).await.ok()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn twenty_relays_come_through_a_bad_and_a_good_upgrade() {
    let world = Arc::new(World::new().await);
    let fake = FakeWorker::start().await;
    fake.delivers();
    let apply = async |name: &str, mut changes: Value| {
        changes["http"] = json!({"managementPort": fake.port});
        world.apply("Relay", name, shop_relay(changes)).await;
    };
    world.apply("Destination", "out", json!({"http": {"url": "http://out.example/events"}})).await;
    let healthy: Vec<String> = (0..17).map(|index| format!("shop-{index}")).chain([MESHED.to_owned()]).collect();
    for name in healthy.iter().map(String::as_str).chain([BROKEN]) {
        apply(name, json!({})).await;
    }
    apply(IDLE, json!({"replicas": 0})).await;
    let operator = install(&world, "old").await;
    add_sidecar(&world).await;
    let pods = kubelet(world.clone());
    rolled_out(&world, MESHED, 1, |pod| pod["containers"][0]["name"] == "proxy").await;
    for name in &healthy {
        world.condition("relays", name, "Ready", "True", "Ready").await;
    }
    let broken = world.condition("relays", BROKEN, "Ready", "False", "NoReadyWorkers").await;
    assert_eq!(
        broken["status"]["summary"],
        "CrashLoopBackOff: database refuses user shop: check Secret shop-db/password"
    );
    operator.stop().await;

    let operator = install(&world, "bad").await;
    let canary = eventually("a canary", PATIENCE, || async { with_tag(&world, "bad").await.pop() }).await;
    assert!(healthy.contains(&canary), "{canary}");
    let others: Vec<&String> = healthy.iter().filter(|it| **it != canary).collect();
    let awaited = format!("the upgrade waits for Relay {}/{canary}", world.namespace);
    for name in &others {
        let relay = world.until("relays", name, "it names the canary", |it| it["status"]["summary"] == awaited).await;
        let states = ["Ready", "Reconciling", "UpgradePending"].map(|kind| &condition(&relay, kind).unwrap()["status"]);
        assert_eq!(states, ["True", "False", "True"], "{relay:#}");
    }
    // One wakes, one is changed and one is scaled.
    apply(IDLE, json!({"replicas": 1})).await;
    apply(others[0], json!({"drainTimeout": "40s"})).await;
    apply(others[1], json!({"replicas": 2})).await;
    rolled_out(&world, IDLE, 1, |pod| tag(pod) == "old").await;
    rolled_out(&world, others[0], 1, |pod| tag(pod) == "old" && pod["terminationGracePeriodSeconds"] == 55).await;
    rolled_out(&world, others[1], 2, |pod| tag(pod) == "old").await;
    operator.reconciled(4).await;
    assert_eq!(with_tag(&world, "bad").await, [canary.as_str()]);
    assert_eq!(operator.get("/v1/upgrade").await.0, 503);
    operator.stop().await;

    let operator = install(&world, "good").await;
    // The order is open, so each step gets its own time.
    for count in 1..=20 {
        let has_more = || async { (with_tag(&world, "good").await.len() >= count).then_some(()) };
        eventually("one more Relay has the good image", PATIENCE, has_more).await;
    }
    for name in healthy.iter().map(String::as_str).chain([IDLE]) {
        rolled_out(&world, name, if name == others[1] { 2 } else { 1 }, |pod| tag(pod) == "good").await;
        world.until("relays", name, "it delivers", |it| it["status"]["summary"] == "Delivering").await;
    }
    eventually("the upgrade is done", PATIENCE, || async {
        (operator.get("/v1/upgrade").await.0 == 200).then_some(())
    })
    .await;
    // The operator finds the worker's port behind a sidecar.
    rolled_out(&world, MESHED, 1, |pod| pod["containers"][0]["name"] == "proxy").await;
    assert_eq!(operator.get(&format!("/v1/namespaces/{}/relays/{MESHED}/backlog", world.namespace)).await.0, 200);
    operator.stop().await;
    pods.abort();
    assert_eq!(pods.await.ok(), None, "this Relay was without a ready worker");
}
