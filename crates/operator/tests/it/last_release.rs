//! This operator takes over from that of the last release.

use queuebox_api::Kind;
use queuebox_testkit::{self as testkit, Process};
use serde_json::{Value, json};

use crate::{
    last_good::running,
    support::{PATIENCE, World, condition, shop_relay},
};

const DESTINATIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/destinations.queuebox.io";

/// Without the field, the API server hides it, and new workers would connect without TLS.
#[tokio::test(flavor = "multi_thread")]
async fn a_field_that_has_left_the_crds_stalls_its_relay_until_it_is_replaced() {
    let program = testkit::last_release();
    let world = World::on(testkit::private_kubernetes().await).await;
    let (_, definitions, _) = Process::program(&program).args(["generate", "crds"]).run(PATIENCE).await;
    let mut definitions = queuebox_api::yaml::read(&definitions).into_iter().map(|it| it.unwrap().value);
    let older = definitions.find(|it| it["spec"]["names"]["kind"] == "Destination").unwrap();
    world.kubernetes.api("PATCH", DESTINATIONS, Some(older)).await;
    let kafka =
        |field: &str, value: Value| json!({"kafka": {"bootstrapServers": "k:9093", "topic": "t", field: value}});
    let apply = || world.try_apply("Destination", "out", kafka("securityProtocol", json!("SSL")));
    testkit::eventually_ok("the field is known", PATIENCE, apply).await;
    world.apply("Relay", "shop", shop_relay(json!({}))).await;
    let old = Process::program(&program)
        .args(["operator", "--worker-image", "queuebox/queuebox:old", "--listen", "127.0.0.1:0"])
        .args(["--namespace", &world.namespace, "--lease-namespace", &world.namespace])
        .env("KUBECONFIG", world.kubernetes.kubeconfig())
        .spawn();
    let before = running(&world).await;
    assert!(before.contains("securityProtocol"), "{before}");
    old.terminate(PATIENCE).await;

    world.kubernetes.api("PATCH", DESTINATIONS, Some(queuebox_api::crd::crd(Kind::Destination))).await;
    world
        .until("destinations", "out", "the field is hidden", |it| it["spec"]["kafka"]["securityProtocol"].is_null())
        .await;
    let operator = world.operator().await;
    let relay = world.condition("relays", "shop", "Stalled", "True", "FieldsHidden").await;
    let advice = condition(&relay, "Stalled").unwrap()["message"].as_str().unwrap().to_owned();
    assert!(advice.contains("Destination.spec.kafka.securityProtocol"), "{advice}");
    assert_eq!(running(&world).await, before);

    world.apply("Destination", "out", kafka("tls", json!({}))).await;
    let (name, value) = advice.trim_end_matches(')').rsplit(' ').next().unwrap().split_once('=').unwrap();
    let path = format!("/apis/queuebox.io/v1alpha1/namespaces/{}/relays/shop", world.namespace);
    let annotated = json!({
        "apiVersion": "queuebox.io/v1alpha1", "kind": "Relay",
        "metadata": {"name": "shop", "annotations": {name: value}}, "spec": shop_relay(json!({})),
    });
    world.kubernetes.api("PATCH", &path, Some(annotated)).await;
    let has_tls = || async { Some(running(&world).await).filter(|it| it.contains("tls")) };
    assert!(
        !testkit::eventually("the workers get the replacement", PATIENCE, has_tls).await.contains("securityProtocol")
    );
    operator.stop().await;
}
