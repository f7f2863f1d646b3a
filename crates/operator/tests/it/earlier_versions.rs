//! Objects as earlier versions stored them.

use kube::{
    Api,
    api::{DynamicObject, Patch, PatchParams},
};
use queuebox_api::{
    Kind, Manifests, Target, check,
    checked::{DestinationConnector, SourceConnector},
    connectors::kafka::Sasl,
};
use queuebox_operator::{apply::cache::Watched, plan};
use serde_json::{Value, json};

use crate::{
    last_good::running,
    support::{PATIENCE, World, client_config, condition, shop_relay},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_status_with_counts_as_strings_is_updated() {
    let world = World::new().await;
    world.shop().await;
    let client = kube::Client::try_from(client_config(&world.kubernetes.kubeconfig()).await).unwrap();
    let resource = Watched::User(Kind::Relay).resource();
    let relays: Api<DynamicObject> = Api::namespaced_with(client, &world.namespace, &resource);
    let stored = json!({
        "apiVersion": "queuebox.io/v1alpha1", "kind": "Relay",
        "status": {"pending": "-", "dead": "12", "database": "postgres", "paused": "False"},
    });
    let params = PatchParams::apply(plan::names::MANAGER).force();
    relays.patch_status("shop", &params, &Patch::Apply(stored)).await.unwrap();
    let _operator = world.operator().await;
    let relay = world.condition("relays", "shop", "Paused", "False", "NotPaused").await;
    let status = &relay["status"];
    assert_eq!((&status["database"], &status["paused"]), (&json!("postgres"), &json!("False")));
    assert_eq!((status.get("pending"), status.get("dead")), (None, None), "no worker has counted");
    world.apply("Relay", "shop", shop_relay(json!({"paused": true}))).await;
    let relay = world.condition("relays", "shop", "Paused", "True", "PausedBySpec").await;
    assert_eq!(relay["status"]["paused"], "True");
}

#[tokio::test(flavor = "multi_thread")]
async fn deprecated_fields_reach_the_workers_and_are_a_warning() {
    let world = World::new().await;
    let mut kafka = json!({
        "bootstrapServers": "kafka.example:9095", "securityProtocol": "SASL_SSL", "saslMechanism": "PLAIN",
        "saslUsername": "relay", "saslPasswordFrom": {"secretKeyRef": {"name": "kafka", "key": "password"}},
    });
    let mut destination = json!({"kafka": kafka});
    destination["kafka"]["topic"] = json!("orders");
    kafka["groupId"] = json!("shop");
    kafka["topics"] = json!(["payments"]);
    kafka["idempotencyKeyFallback"] = json!("position");
    world.apply("Destination", "out", destination).await;
    world
        .apply("Source", "in", json!({"relayRef": {"name": "shop"}, "idempotencyKeyPath": "$.id", "kafka": kafka}))
        .await;
    let relay = json!({"capture": {"mode": "Polling"}, "pod": {"resources": {"requests": {"cpu": 0.5}}}});
    world.apply("Relay", "shop", shop_relay(relay)).await;
    let common = plan::worker_pod(r#"{"resources": {"limits": {"cpu": 1.5}}}"#).unwrap();
    let operator = world.operator_with(&world.kubernetes.kubeconfig(), |it| it.settings.worker_pod = common).await;

    // As a worker reads them.
    let mut manifests = Manifests::default();
    manifests.add_text("manifests.yaml", &running(&world).await);
    let checked = check(&manifests, Target::Cluster).into_relay(None).unwrap();
    let (DestinationConnector::Kafka(destination), SourceConnector::Kafka(source)) =
        (&checked.destinations[0].connector, &checked.sources[0].connector)
    else {
        panic!("{checked:?}");
    };
    for cluster in [&destination.cluster, &source.cluster] {
        assert!(cluster.tls.is_some(), "{cluster:?}");
        assert!(matches!(&cluster.sasl, Some(Sasl::Password { username, .. }) if username == "relay"), "{cluster:?}");
    }
    let deployment = world.get("deployments", "shop-relay").await.unwrap();
    let pod = &deployment["spec"]["template"]["spec"];
    assert!(pod["volumes"].to_string().contains("kafka/password"), "{pod}");
    let cpu = |of: &str| -> &Value { &pod["containers"][0]["resources"][of]["cpu"] };
    assert_eq!((cpu("requests"), cpu("limits")), (&json!("500m"), &json!("1500m")));

    for (plural, name, old, new) in [
        ("relays", "shop", "spec.capture", "wakeUp"),
        ("destinations", "out", "spec.kafka.securityProtocol", "tls"),
        ("sources", "in", "spec.kafka.idempotencyKeyFallback", "Position"),
    ] {
        let object = world.condition(plural, name, "Warning", "True", "CheckWarnings").await;
        let message = condition(&object, "Warning").unwrap()["message"].as_str().unwrap();
        assert!(message.contains(old) && message.contains(new), "{message}");
        assert_eq!(condition(&object, "Accepted").unwrap()["status"], "True");
    }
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

#[tokio::test(flavor = "multi_thread")]
async fn a_source_gets_its_status_under_a_crd_without_the_url() {
    let world = World::on(queuebox_testkit::private_kubernetes().await).await;
    let mut older = queuebox_api::crd::crd(Kind::Source);
    let fields = older.pointer_mut("/spec/versions/0/schema/openAPIV3Schema/properties/status/properties").unwrap();
    fields.as_object_mut().unwrap().shift_remove("url").unwrap();
    let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/sources.queuebox.io";
    world.kubernetes.api("PATCH", path, Some(older)).await;
    world.shop().await;
    let operator = world.operator().await;
    let source = world.condition("sources", "hooks", "Accepted", "True", "Accepted").await;
    assert_eq!(source["status"].get("url"), None);
    operator.stop().await;
}
