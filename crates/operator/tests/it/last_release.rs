//! This operator takes over from that of the last release.

use std::sync::Arc;

use queuebox_api::Kind;
use queuebox_testkit::{self as testkit, Process};
use serde_json::{Value, json};

use crate::{
    last_good::running,
    scaling::FakeWorker,
    support::{PATIENCE, World, condition, shop_relay},
    upgrading::{kubelet, rolled_out},
};

async fn install(world: &World, definition: Value) {
    let name = definition["metadata"]["name"].as_str().unwrap();
    let path = format!("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{name}");
    world.kubernetes.api("PATCH", &path, Some(definition)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_of_the_last_release_gets_the_new_workers_and_later_changes() {
    let program = testkit::last_release();
    let world = Arc::new(World::on(testkit::private_kubernetes().await).await);
    let fake = FakeWorker::start().await;
    fake.delivers();
    let (_, definitions, _) = Process::program(&program).args(["generate", "crds"]).run(PATIENCE).await;
    for definition in queuebox_api::yaml::read(&definitions) {
        install(&world, definition.unwrap().value).await;
    }
    let kafka = |topic: &str| json!({"kafka": {"bootstrapServers": "k:9093", "topic": topic, "tls": {}}});
    world.apply("Destination", "out", kafka("orders")).await;
    world.apply("Relay", "shop", shop_relay(json!({"http": {"managementPort": fake.port}}))).await;
    let old = Process::program(&program)
        .args(["operator", "--worker-image", "queuebox/queuebox:old", "--listen", "127.0.0.1:0"])
        .args(["--namespace", &world.namespace, "--lease-namespace", &world.namespace])
        .env("KUBECONFIG", world.kubernetes.kubeconfig())
        .spawn();
    let pods = kubelet(world.clone());
    rolled_out(&world, "shop", 1, |pod| pod["containers"][0]["image"] == "queuebox/queuebox:old").await;
    let before = running(&world).await;
    old.terminate(PATIENCE).await;

    for kind in [Kind::Relay, Kind::Destination, Kind::Source] {
        install(&world, queuebox_api::crd::crd(kind)).await;
    }
    let operator = world.operator().await;
    rolled_out(&world, "shop", 1, |pod| pod["containers"][0]["image"] == "queuebox/queuebox:test").await;
    assert_eq!(running(&world).await, before);

    world.apply("Destination", "out", kafka("invoices")).await;
    let has_change = async || running(&world).await.contains("invoices").then_some(());
    testkit::eventually("the workers get the change", PATIENCE, has_change).await;
    let relay = world.existing("relays", "shop").await;
    assert_eq!(condition(&relay, "Stalled").unwrap()["status"], "False", "{relay}");
    assert!(!pods.is_finished(), "the Relay has been without a ready worker");
    pods.abort();
    operator.stop().await;
}
