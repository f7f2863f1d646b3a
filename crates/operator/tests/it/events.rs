//! What `kubectl describe` shows of a Relay's history.

use std::collections::BTreeMap;

use queuebox_testkit::eventually;
use serde_json::{Value, json};

use crate::support::{PATIENCE, World, shop_relay};

/// How often each text was reported with this reason.
async fn counts(world: &World, reason: &str) -> BTreeMap<String, i64> {
    let count =
        |event: &Value| (event["note"].as_str().unwrap().to_owned(), event["series"]["count"].as_i64().unwrap_or(1));
    world.list("events").await.iter().filter(|event| event["reason"] == reason).map(count).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_mistake_has_its_own_event_and_a_repeated_one_is_counted() {
    let world = World::new().await;
    world.shop().await;
    let operator = world.operator().await;
    let mut expected = BTreeMap::new();
    for typo in ["uot", "otu", "uot"] {
        world.apply("Relay", "shop", shop_relay(json!({"routes": [{"topics": ["**"], "destinations": [typo]}]}))).await;
        let relay = world.condition("relays", "shop", "Stalled", "True", "DestinationNotFound").await;
        let message = crate::support::condition(&relay, "Stalled").unwrap()["message"].as_str().unwrap();
        assert!(message.contains(typo), "{message}");
        *expected.entry(message.to_owned()).or_default() += 1;

        world.apply("Relay", "shop", shop_relay(json!({}))).await;
        world.condition("relays", "shop", "Stalled", "False", "NotStalled").await;
    }
    let found = eventually("three Events", PATIENCE, || async {
        Some(counts(&world, "DestinationNotFound").await).filter(|found| found.values().sum::<i64>() >= 3)
    })
    .await;
    assert_eq!(found, expected);
    operator.stop().await;
}
