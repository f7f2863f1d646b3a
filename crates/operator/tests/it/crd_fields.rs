//! What the CRDs keep of a manifest, and what they hide.

use queuebox_api::Kind;
use queuebox_operator::plan;
use serde_json::{Value, json};

use crate::{
    last_good::running,
    support::{PATIENCE, World, condition, shop_relay},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_fraction_of_a_processor_reaches_the_pods() {
    let world = World::new().await;
    world.apply("Destination", "out", json!({"http": {"url": "http://out.example/"}})).await;
    world.apply("Relay", "shop", shop_relay(json!({"pod": {"resources": {"requests": {"cpu": 0.5}}}}))).await;
    let common = plan::worker_pod(r#"{"resources": {"limits": {"cpu": 1.5}}}"#).unwrap();
    let operator = world.operator_with(&world.kubernetes.kubeconfig(), |it| it.settings.worker_pod = common).await;
    let deployment = world.existing("deployments", "shop-relay").await;
    let resources = &deployment["spec"]["template"]["spec"]["containers"][0]["resources"];
    assert_eq!((&resources["requests"]["cpu"], &resources["limits"]["cpu"]), (&json!("500m"), &json!("1500m")));
    operator.settled().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_field_that_an_older_crd_hides_stays_with_the_workers() {
    let world = World::on(queuebox_testkit::private_kubernetes().await).await;
    let destination = json!({"http": {"url": "http://out.example/"}, "omitHeaders": ["X-Secret"]});
    world.apply("Destination", "out", destination.clone()).await;
    world.apply("Relay", "shop", shop_relay(json!({}))).await;
    let operator = world.operator().await;
    let before = running(&world).await;
    assert!(before.contains("X-Secret"));

    let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/destinations.queuebox.io";
    let newer = queuebox_api::crd::crd(Kind::Destination);
    let mut older = newer.clone();
    let fields = older.pointer_mut("/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties").unwrap();
    fields.as_object_mut().unwrap().shift_remove("omitHeaders").unwrap();
    world.kubernetes.api("PATCH", path, Some(older)).await;
    world.condition("relays", "shop", "Stalled", "True", "FieldsHidden").await;
    world.apply("Relay", "shop", shop_relay(json!({"replicas": 2}))).await;
    world.until("deployments", "shop-relay", "it is scaled", |it| it["spec"]["replicas"] == 2).await;
    assert_eq!(running(&world).await, before);

    world.kubernetes.api("PATCH", path, Some(newer)).await;
    let apply = || world.try_apply("Destination", "out", destination.clone());
    queuebox_testkit::eventually_ok("the field is known again", PATIENCE, apply).await;
    let is_free = |it: &Value| condition(it, "Stalled").unwrap()["reason"] != "FieldsHidden";
    world.until("relays", "shop", "no field is hidden", is_free).await;
    assert_eq!(running(&world).await, before);
    operator.stop().await;
}
