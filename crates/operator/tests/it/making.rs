//! What the operator makes of a Relay, and that it makes it once.

use std::collections::{BTreeMap, BTreeSet};

use kube::{
    Api,
    api::{DynamicObject, Patch, PatchParams},
};
use queuebox_operator::{
    Settings,
    apply::{
        cache::Watched,
        write::{Applied, Writer},
    },
    plan::{self, Memory, Observed, object_view::ObjectView, workload::Owned},
};
use queuebox_testkit::eventually;
use serde_json::{Value, json};

use crate::support::{PATIENCE, World, client_config, condition, hooks, shop_relay};

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_becomes_workers_with_everything_they_need() {
    let world = World::new().await;
    world.shop().await;
    let _operator = world.operator().await;
    let deployment = world.until("deployments", "shop-relay", "a Deployment", |it| it["status"]["replicas"] == 1).await;
    let template = &deployment["spec"]["template"];
    assert_eq!(template["spec"]["automountServiceAccountToken"], false);
    let container = &template["spec"]["containers"][0];
    assert_eq!(container["image"], "queuebox/queuebox:test");
    let hash = template["metadata"]["labels"]["queuebox.io/config"].as_str().unwrap();
    let map = world.get("configmaps", &format!("shop-relay-{hash}")).await.unwrap();
    assert_eq!(map["immutable"], true);
    let text = map["data"]["manifests.yaml"].as_str().unwrap();
    for word in ["kind: Relay", "kind: Destination", "kind: Source"] {
        assert!(text.contains(word), "{text}");
    }
    let management = world.existing("services", "shop-relay-management").await;
    assert_eq!(management["spec"]["clusterIP"], "None");
    // This Service is for the HTTP source.
    for plural in ["services", "serviceaccounts", "poddisruptionbudgets"] {
        world.existing(plural, "shop-relay").await;
    }
    world.condition("relays", "shop", "Accepted", "True", "Accepted").await;
    let relay = world.condition("relays", "shop", "Ready", "False", "RollingOut").await;
    assert_eq!(relay["status"]["observedGeneration"], 1);
    assert_eq!(relay["status"]["selector"], "queuebox.io/relay=shop");
    world.condition("destinations", "out", "Accepted", "True", "Accepted").await;
    world.condition("sources", "hooks", "Accepted", "True", "Accepted").await;
}

/// As the operator would see this namespace; no worker is asked.
async fn observed(world: &World) -> Observed {
    let seen =
        async |plural: &str| world.list(plural).await.into_iter().map(ObjectView::from).collect::<Vec<ObjectView>>();
    let mut owned = BTreeMap::new();
    for kind in Owned::ALL {
        owned.insert(kind, seen(kind.names().3).await);
    }
    Observed {
        namespace: world.namespace.clone(),
        relays: seen("relays").await,
        sources: seen("sources").await,
        destinations: seen("destinations").await,
        owned,
        replica_sets: seen("replicasets").await,
        pods: seen("pods").await.iter().map(ObjectView::to_pod).collect(),
        ..Observed::default()
    }
}

/// What a second application of an object would change.
fn version(object: &Value) -> (Value, Value) {
    (object["metadata"]["resourceVersion"].clone(), object["metadata"]["generation"].clone())
}

#[tokio::test(flavor = "multi_thread")]
async fn everything_applied_a_second_time_changes_nothing() {
    let world = World::new().await;
    // No pod, so that no controller writes meanwhile.
    world.shop().await;
    let pod = json!({
        "resources": {"requests": {"cpu": "0.5", "memory": "128Mi"}, "limits": {"memory": "1024Mi"}},
        "tolerations": [{"key": "team", "operator": "Exists"}],
        "env": [{"name": "A", "value": "1"}],
    });
    let relay = shop_relay(json!({"replicas": 0, "pod": pod, "networkPolicy": {"enabled": true}}));
    world.apply("Relay", "shop", relay.clone()).await;
    let operator = world.operator().await;
    world.condition("relays", "shop", "Ready", "True", "Ready").await;
    let is_observed = |it: &Value| it["status"]["observedGeneration"] == it["metadata"]["generation"];
    world.until("poddisruptionbudgets", "shop-relay", "its controller has written it", is_observed).await;
    world.condition("sources", "hooks", "Ready", "True", "Ready").await;
    world.condition("destinations", "out", "Ready", "True", "Ready").await;
    operator.settled().await;
    operator.stop().await;
    let config = client_config(&world.kubernetes.kubeconfig()).await;
    let client = kube::Client::try_from(config).unwrap();
    let settings = Settings {
        worker_image: "queuebox/queuebox:test".to_owned(),
        worker_image_pull_policy: "IfNotPresent".to_owned(),
        operator_namespace: world.namespace.clone(),
        ..Settings::default()
    };
    let plan =
        plan::plan(&observed(&world).await, &settings, &mut Memory::default(), k8s_openapi::jiff::Timestamp::now());
    assert_eq!((plan.statuses, plan.garbage, plan.events), (vec![], vec![], vec![]));
    let mut kinds = BTreeSet::new();
    for desired in plan.desired {
        kinds.insert(desired.kind);
        let (_, _, _, plural) = desired.kind.names();
        let before = world.get(plural, &desired.name).await.unwrap();
        let resource = Watched::Owned(desired.kind).resource();
        let api: Api<DynamicObject> = Api::namespaced_with(client.clone(), &world.namespace, &resource);
        let params = PatchParams::apply(plan::names::MANAGER).force();
        let after = api.patch(&desired.name, &params, &Patch::Apply(&desired.value)).await.unwrap();
        assert_eq!(version(&serde_json::to_value(after).unwrap()), version(&before), "{:#}", desired.value);
    }
    assert_eq!(kinds.len(), Owned::ALL.len(), "{kinds:?}");
    // What users apply is as stable: no default of the schema is taken back.
    for (plural, kind, name, spec) in [
        ("relays", "Relay", "shop", relay),
        ("sources", "Source", "hooks", hooks("/hooks")),
        ("destinations", "Destination", "out", json!({"http": {"url": "http://out.example/events"}})),
    ] {
        let before = world.get(plural, name).await.unwrap();
        assert_eq!(version(&world.apply(kind, name, spec).await), version(&before), "{kind}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn drift_is_put_back() {
    let world = World::new().await;
    world.shop().await;
    let _operator = world.operator().await;
    world.until("deployments", "shop-relay", "a Deployment", |it| it["status"]["replicas"] == 1).await;
    let drifted = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "shop-relay"},
        "spec": {"template": {"spec": {"enableServiceLinks": true}}},
    });
    world.kubernetes.api("PATCH", &world.path("deployments", "shop-relay"), Some(drifted)).await;
    world
        .until("deployments", "shop-relay", "the field is put back", |it| {
            it["spec"]["template"]["spec"]["enableServiceLinks"] == false
        })
        .await;
    let mut service = world.existing("services", "shop-relay").await;
    let selector = service["spec"]["selector"].clone();
    service["spec"]["selector"]["added"] = json!("manually");
    service["metadata"]["resourceVersion"] = Value::Null;
    world.kubernetes.api("PUT", &world.path("services", "shop-relay"), Some(service)).await;
    world.until("services", "shop-relay", "the selector is put back", |it| it["spec"]["selector"] == selector).await;
    for (plural, name) in [("services", "shop-relay"), ("poddisruptionbudgets", "shop-relay")] {
        let before = world.existing(plural, name).await["metadata"]["uid"].clone();
        world.delete(plural, name).await;
        world.until(plural, name, "it is made again", |it| it["metadata"]["uid"] != before).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_foreign_object_of_the_same_name_is_left_alone() {
    let world = World::new().await;
    let foreign = json!({"metadata": {"name": "shop-relay"}});
    world.kubernetes.api("POST", &world.path("serviceaccounts", ""), Some(foreign)).await;
    world.shop().await;
    let _operator = world.operator().await;
    let relay = world.condition("relays", "shop", "Stalled", "True", "NameTaken").await;
    assert!(condition(&relay, "Stalled").unwrap()["message"].as_str().unwrap().contains("ServiceAccount shop-relay"));
    assert!(world.get("deployments", "shop-relay").await.is_none());
    world.delete("serviceaccounts", "shop-relay").await;
    world.until("deployments", "shop-relay", "a Deployment", |_| true).await;
    world.condition("relays", "shop", "Stalled", "False", "NotStalled").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_the_api_server_refuses_is_told() {
    let world = World::new().await;
    world.shop().await;
    let broken = json!({"resources": {"requests": {"cpu": "much"}}});
    world.apply("Relay", "shop", shop_relay(json!({"pod": broken}))).await;
    let _operator = world.operator().await;
    let relay = world.condition("relays", "shop", "Stalled", "True", "Refused").await;
    let text = condition(&relay, "Stalled").unwrap()["message"].as_str().unwrap().to_owned();
    assert!(text.contains("quantities must match"), "{text}");
    world.apply("Relay", "shop", shop_relay(json!({}))).await;
    world.until("deployments", "shop-relay", "a Deployment", |_| true).await;
    world.condition("relays", "shop", "Stalled", "False", "NotStalled").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_wanted_no_more_goes() {
    let world = World::new().await;
    world.shop().await;
    let _operator = world.operator().await;
    world.existing("services", "shop-relay").await;
    world.existing("poddisruptionbudgets", "shop-relay").await;
    world.delete("sources", "hooks").await;
    eventually("the data Service is gone", PATIENCE, || async {
        world.get("services", "shop-relay").await.is_none().then_some(())
    })
    .await;
    world.apply("Relay", "shop", shop_relay(json!({"disruption": {"enabled": false}}))).await;
    eventually("the budget is gone", PATIENCE, || async {
        world.get("poddisruptionbudgets", "shop-relay").await.is_none().then_some(())
    })
    .await;
    let maps = |list: Vec<Value>| {
        list.into_iter().filter(|it| it["metadata"]["labels"]["queuebox.io/relay"] == "shop").count()
    };
    eventually("unused ConfigMaps are gone", PATIENCE, || async {
        (maps(world.list("configmaps").await) <= 2).then_some(())
    })
    .await;
    world.delete("relays", "shop").await;
    for plural in ["deployments", "services", "serviceaccounts", "configmaps"] {
        eventually("everything is collected", PATIENCE, || async {
            let left = world.list(plural).await;
            (!left.iter().any(|it| it["metadata"]["labels"]["queuebox.io/relay"] == "shop")).then_some(())
        })
        .await;
    }
}

/// The API server refuses the workers of one Relay; its neighbour is scaled at once, again and again.
#[tokio::test(flavor = "multi_thread")]
async fn a_refused_relay_delays_no_other_one() {
    let world = World::new().await;
    world.shop().await;
    let broken = json!({"pod": {"resources": {"requests": {"cpu": "much"}}}});
    world.apply("Relay", "broken", shop_relay(broken)).await;
    let _operator = world.operator().await;
    world.condition("relays", "broken", "Stalled", "True", "Refused").await;
    for replicas in 2..6 {
        world.apply("Relay", "shop", shop_relay(json!({"replicas": replicas}))).await;
        world.until("deployments", "shop-relay", "it is scaled", |it| it["spec"]["replicas"] == replicas).await;
    }
    // A correction ends the pause of the refused one.
    world.apply("Relay", "broken", shop_relay(json!({}))).await;
    world.until("deployments", "broken-relay", "its workers", |_| true).await;
}

/// As after a restore from a backup: the objects are there, and belong to nobody.
#[tokio::test(flavor = "multi_thread")]
async fn a_relay_takes_over_what_an_earlier_one_left() {
    let world = World::new().await;
    world.shop().await;
    let _operator = world.operator().await;
    let owner = |it: &Value| it["metadata"]["ownerReferences"][0]["uid"].clone();
    let before = world.until("deployments", "shop-relay", "a Deployment", |_| true).await;
    // Kubernetes removes an object that is first created during the deletion.
    world.condition("relays", "shop", "Stalled", "False", "NotStalled").await;
    world.delete("relays", "shop?propagationPolicy=Orphan").await;
    eventually("the Relay is gone", PATIENCE, || async { world.get("relays", "shop").await.is_none().then_some(()) })
        .await;
    world.shop().await;
    let relay = world.get("relays", "shop").await.unwrap();
    let after =
        world.until("deployments", "shop-relay", "a new owner", |it| owner(it) == relay["metadata"]["uid"]).await;
    assert_eq!(before["metadata"]["uid"], after["metadata"]["uid"], "its workers went on");
    world.condition("relays", "shop", "Stalled", "False", "NotStalled").await;
}

/// Deletes the Relay with `--cascade=orphan`, while a finalizer of another program keeps it in that state. Returns the
/// released Deployment.
async fn orphan_slowly(world: &World) -> Value {
    let mut relay = json!({"apiVersion": "queuebox.io/v1alpha1", "kind": "Relay", "spec": shop_relay(json!({}))});
    relay["metadata"] = json!({"name": "shop", "finalizers": ["example.com/hold"]});
    world.kubernetes.api("PATCH", &world.path("relays", "shop"), Some(relay)).await;
    world.delete("relays", "shop?propagationPolicy=Orphan").await;
    world.until("deployments", "shop-relay", "no owner", |it| it["metadata"].get("ownerReferences").is_none()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_stay_while_their_relay_is_deleted_without_them() {
    let world = World::new().await;
    world.shop().await;
    let operator = world.operator().await;
    let before = world.until("deployments", "shop-relay", "a Deployment", |it| it["status"]["replicas"] == 1).await;
    // The status is written after all objects. Kubernetes removes one that is first created during the deletion.
    world.condition("relays", "shop", "Stalled", "False", "NotStalled").await;
    orphan_slowly(&world).await;
    operator.settled().await;
    let after = world.get("deployments", "shop-relay").await.expect("the Deployment");
    assert_eq!(after["metadata"]["uid"], before["metadata"]["uid"]);
    assert_eq!(after["metadata"].get("ownerReferences"), None);
    assert!(world.get("services", "shop-relay").await.is_some());
}

/// The watches of Relays and of Deployments may lag behind each other, and behind the API server.
#[tokio::test(flavor = "multi_thread")]
async fn an_outdated_plan_is_not_written() {
    let world = World::new().await;
    world.shop().await;
    let operator = world.operator().await;
    let outdated = world.until("deployments", "shop-relay", "a Deployment", |it| it["status"]["replicas"] == 1).await;
    operator.stop().await;
    let settings = Settings { worker_image: "queuebox/queuebox:next".to_owned(), ..Settings::default() };
    let mut observed = observed(&world).await;
    observed.relays[0].body["spec"]["replicas"] = json!(2);
    let plan = plan::plan(&observed, &settings, &mut Memory::default(), k8s_openapi::jiff::Timestamp::now());
    let desired = plan.desired.iter().find(|it| it.kind == Owned::Deployment).unwrap();
    let client = kube::Client::try_from(client_config(&world.kubernetes.kubeconfig()).await).unwrap();
    let writer = Writer::new(client, "test");
    let apply = async |live: Value| writer.apply(&world.namespace, desired, Some(&live.into())).await.unwrap();

    let label = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"labels": {"changed": "yes"}}});
    world.kubernetes.api("PATCH", &world.path("deployments", "shop-relay"), Some(label)).await;
    assert_eq!(apply(outdated).await, Applied::Outdated, "the Deployment has changed");
    assert_eq!(apply(orphan_slowly(&world).await).await, Applied::Outdated, "the Relay is being deleted");
    let after = world.get("deployments", "shop-relay").await.unwrap();
    assert_eq!(after["metadata"].get("ownerReferences"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_service_for_webhooks_becomes_public() {
    let world = World::new().await;
    world.shop().await;
    let labels = json!({"team": "shop", "queuebox.io/relay": "other"});
    let service = json!({
        "type": "LoadBalancer", "labels": labels, "annotations": {"lb.example/scheme": "public"},
        "loadBalancerSourceRanges": ["192.0.2.0/24"], "loadBalancerClass": "lb.example/a", "externalTrafficPolicy": "Local",
    });
    let aliases = json!([{"ip": "192.0.2.7", "hostnames": ["erp.example"]}]);
    world.apply("Relay", "shop", shop_relay(json!({"service": service, "pod": {"hostAliases": aliases}}))).await;
    let _operator = world.operator().await;
    let is_public = |it: &Value| {
        let Value::Object(annotations) = &it["metadata"]["annotations"] else { panic!("{it}") };
        let has_label = it["metadata"]["labels"]["team"] == "shop";
        [it["spec"]["type"] == "LoadBalancer", has_label, annotations.contains_key("lb.example/scheme")]
    };
    let data = world.existing("services", "shop-relay").await;
    for field in ["loadBalancerSourceRanges", "loadBalancerClass", "externalTrafficPolicy"] {
        assert_eq!(data["spec"][field], service[field]);
    }
    assert_eq!((is_public(&data), &data["metadata"]["labels"]["queuebox.io/relay"]), ([true; 3], &json!("shop")));
    assert_eq!(Vec::from_iter(data["spec"]["ports"].as_array().unwrap().iter().map(|it| &it["targetPort"])), ["data"]);
    assert_eq!(is_public(&world.existing("services", "shop-relay-management").await), [false; 3]);
    assert_eq!(world.existing("deployments", "shop-relay").await["spec"]["template"]["spec"]["hostAliases"], aliases);

    world.apply("Relay", "shop", shop_relay(json!({}))).await;
    eventually("the Service is private again", PATIENCE, || async {
        (is_public(&world.get("services", "shop-relay").await?) == [false; 3]).then_some(())
    })
    .await;
}
