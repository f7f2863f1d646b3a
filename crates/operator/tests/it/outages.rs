//! What the kubelet reports of a pod reaches the status and the events without a poll.

use std::time::Duration;

use queuebox_testkit::eventually;
use serde_json::json;

use crate::support::{PATIENCE, World, shop_relay};

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_out_of_memory_is_in_the_status_and_in_an_event() {
    let world = World::new().await;
    // The longest name that there can be.
    let name = "a".repeat(253);
    world.apply("Destination", "out", json!({"http": {"url": "http://out.example/events"}})).await;
    world.apply("Relay", &name, shop_relay(json!({}))).await;
    let config = world.kubernetes.kubeconfig();
    let operator = world.operator_with(&config, |options| options.poll_interval = Duration::from_secs(3_600)).await;
    eventually("the kubelet reports", PATIENCE, || async {
        let mut pod = world.list("pods").await.pop()?;
        pod["status"]["containerStatuses"] = json!([{
            "name": "worker", "image": "i", "imageID": "i", "restartCount": 1, "ready": false,
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            "lastState": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}},
        }]);
        let path = format!("{}/status", world.path("pods", pod["metadata"]["name"].as_str()?));
        world.kubernetes.try_api("PUT", &path, Some(pod)).await.ok()
    })
    .await;
    let relay = world.condition("relays", &name, "Crashing", "True", "CrashLoopBackOff").await;
    let status = &relay["status"];
    assert!(status["summary"].as_str().unwrap().starts_with("CrashLoopBackOff: OOMKilled: "), "{status:#}");
    assert!(status["reportedAt"].is_string(), "{status:#}");
    eventually("an event", PATIENCE, || async {
        let mut events = world.list("events").await.into_iter();
        events.find(|it| it["regarding"]["name"] == name && it["type"] == "Warning" && it["note"] == status["summary"])
    })
    .await;
    eventually("the operator's page counts it", PATIENCE, || async {
        operator.page().await.contains("1 Relay with a problem").then_some(())
    })
    .await;
    operator.stop().await;
}
