//! Pub/Sub on Google's emulator, with Google's client as the other side.

use queuebox_testkit::{self as testkit, PubSub};
use serde_json::{Value, json};

use crate::support::{Kind, OutboxRow, PATIENCE, World, number, text};

pub(super) fn source(pubsub: &PubSub) -> Value {
    json!({ "pubsub": { "subscription": pubsub.subscription, "endpoint": pubsub.url(), "ackDeadline": "10s" } })
}

pub(super) async fn all_acknowledged(pubsub: &PubSub) {
    testkit::eventually("all are acknowledged", PATIENCE, async || (pubsub.outstanding().await == 0).then_some(()))
        .await;
}

async fn publishing(pubsub: &PubSub, patch: Value) -> World {
    let destination = json!({ "pubsub": { "topic": pubsub.topic, "endpoint": pubsub.url() }, "batch": {} });
    let world = World::on(Kind::Sqlite).await.destination("out", destination).destination("out", patch);
    let world = world.routes(&[("**", &["out"])]);
    world.migrate().await;
    world
}

#[tokio::test]
async fn a_batch_of_events_passes_a_message_that_breaks_a_limit() {
    const TRACE: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    for (is_ordered, mode, content_type) in
        [(true, "Binary", "application/json"), (false, "Structured", "application/cloudevents+json")]
    {
        let pubsub = testkit::pubsub().await;
        let world =
            publishing(&pubsub, json!({ "pubsub": { "ordered": is_ordered }, "cloudEvents": { "mode": mode } })).await;
        let row = |n| {
            let headers = json!({ "traceparent": TRACE, "note": "x".repeat(if n == 4 { 1025 } else { 1 }) });
            OutboxRow::new("order", n).key(&format!("k{}", n % 2)).headers(headers)
        };
        let ids = world.db.insert_all((0..10).map(row)).await;
        world.start().await;
        world.db.wait_states("outbox", &[("dead", 1), ("sent", 9)]).await;
        assert!(text(&world.db.outbox(&ids[4]).await, "last_error").contains("the header \"note\""));
        let messages = pubsub.read().await;
        assert_eq!(messages.len(), 9);
        for message in messages {
            let attributes = &message["attributes"];
            assert_eq!((text(attributes, "traceparent"), text(attributes, "content-type")), (TRACE, content_type));
            assert_eq!(attributes["ce-type"] == "order", mode == "Binary");
            assert_eq!(text(&message, "key"), if is_ordered { text(attributes, "x-message-key") } else { "" });
        }
        world.finish().await;
    }
}

mod full {
    use std::collections::HashSet;

    use queuebox_testkit::{Proxy, ProxyMode};

    use super::*;

    #[tokio::test]
    async fn ten_thousand_messages_keep_the_order_of_their_keys_through_two_kills() {
        let pubsub = testkit::pubsub().await;
        let proxy = Proxy::to(pubsub.port()).await;
        let world = publishing(&pubsub, json!({ "pubsub": { "endpoint": proxy.url() } })).await.short_lease();
        let rows = |from, to| (from..to).map(|n| OutboxRow::new("t", n).key(&format!("k{}", n % 10)));
        for first in [0, 5_000] {
            let worker = world.start().await;
            world.db.insert_all(rows(first, first + 1_000)).await;
            world.db.wait_states("outbox", &[("sent", first + 1_000)]).await;
            // The worker dies without knowing that the topic has further messages.
            let confirmed = pubsub.read().await.len();
            proxy.set(ProxyMode::HoldReplies);
            world.db.insert_all(rows(first + 1_000, first + 5_000)).await;
            testkit::eventually("an unconfirmed message", PATIENCE, async || {
                (pubsub.read().await.len() > confirmed).then_some(())
            })
            .await;
            worker.process.kill9().await;
            proxy.set(ProxyMode::Pass);
        }
        world.start().await;
        world.db.wait_states("outbox", &[("sent", 10_000)]).await;

        let mut messages = pubsub.read().await;
        assert!(messages.len() > 10_000, "the kills must cause repeats");
        let mut ids = HashSet::new();
        messages.retain(|message| ids.insert(message["attributes"]["x-message-id"].to_string()));
        for key in 0..10 {
            let of_key = messages.iter().filter(|message| message["key"] == format!("k{key}"));
            let numbers = of_key.map(|message| number(&serde_json::from_str(text(message, "data")).unwrap(), "n"));
            assert_eq!(Vec::from_iter(numbers), Vec::from_iter((key..10_000).step_by(10)));
        }
        world.finish().await;
    }

    #[tokio::test]
    async fn ten_thousand_messages_are_stored_once_through_two_kills_and_an_outage() {
        let (pubsub, world) = (testkit::pubsub().await, World::on(Kind::Postgres).await);
        let mut url = reqwest::Url::parse(&world.db.address).unwrap();
        let database = Proxy::to(url.port().unwrap()).await;
        url.set_port(Some(database.port())).unwrap();
        let world = world.env("DATABASE_URL", url.as_str()).relay(json!({ "inbox": { "storeTimeout": "1s" } }));
        let world = world.source("in", source(&pubsub)).source("in", json!({ "pubsub": {}, "consumption": "pull" }));
        let message = |n: i64| json!({ "data": "{}", "key": format!("k{}", n % 3), "attributes": { "x-message-id": n.to_string() } });
        for first in [0, 4_000] {
            pubsub.publish((first..first + 4_000).map(message)).await;
            let worker = world.spawn();
            testkit::eventually("some are stored", PATIENCE, async || {
                (pubsub.outstanding().await < 3_500).then_some(())
            })
            .await;
            worker.process.kill9().await;
        }
        let worker = world.start().await;
        worker.process.wait_output("receiving from Pub/Sub", PATIENCE).await;
        database.set(ProxyMode::Refuse);
        database.cut();
        // The sender repeats a hundred messages.
        pubsub.publish((7_900..10_000).map(message)).await;
        worker.process.wait_output("until the inbox is writable", PATIENCE).await;
        assert!(pubsub.outstanding().await >= 2_100);
        database.set(ProxyMode::Pass);
        all_acknowledged(&pubsub).await;
        crate::scenarios::source_order::stored_in_order(&world, 10_000).await;
        world.finish().await;
    }
}
