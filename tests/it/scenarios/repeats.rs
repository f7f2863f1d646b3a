//! A Source that follows the manual stores a message once, although QueueBox has sent it twice.

use queuebox_testkit::{self as testkit, AWS_REGION};
use serde_json::{Value, json};

use super::aws::with_environment;
use crate::{
    brokers::{Broker, BrokerKind, on_every_broker},
    support::{Kind, OutboxRow, PATIENCE, World},
};

/// The path in the manifest of a guide.
fn key_of_the_guide(page: &str) -> Value {
    let guide = std::fs::read_to_string(format!("{}/../docs/guide/{page}.md", env!("CARGO_MANIFEST_DIR"))).unwrap();
    serde_saphyr::from_str(guide.lines().find(|line| line.starts_with("  idempotencyKeyPath:")).unwrap()).unwrap()
}

/// Sends a message through the broker and back, with and without a key in its body. `world` has the Destination `out` and
/// the Source `in`.
async fn is_stored_once(world: World, page: &str) {
    let mut world = world.routes(&[("**", &["out"])]).source("in", json!({ "consumption": "pull" }));
    for (rows, key, payload) in [
        (1, key_of_the_guide(page), r#"{"eventId":"e-1"}"#),
        (2, key_of_the_guide(page), "{}"),
        (3, json!({ "idempotencyKeyPath": [] }), "{}"),
        (4, json!({ "idempotencyKeyPath": null, "payloadFormat": "Bytes" }), "{}"),
    ] {
        world = world.source("in", key);
        let worker = world.start().await;
        let id = world.db.insert(OutboxRow::new("order.paid", 0).payload(payload)).await;
        world.db.wait_states("outbox", &[("sent", rows)]).await;
        // The next attempt after a lost response, by a worker that doesn't know the broker's id of the first one.
        let retry = "UPDATE outbox SET state = 'pending', attempt = 1, scheduled_at = now()";
        world.db.execute(&format!("{retry} WHERE id = '{id}'")).await;
        worker.wait_metric("queuebox_source_messages_total", &[("outcome", "repeat")], |count| count >= 1.0).await;
        world.db.wait_states("inbox", &[("pending", rows)]).await;
        assert!(worker.process.terminate(PATIENCE).await.success());
    }
    world.finish().await;
}

async fn message_that_is_sent_twice_is_stored_once(kind: BrokerKind) {
    let line = Broker::shared(kind).await.line().await;
    let world =
        World::on(Kind::Postgres).await.destination("out", line.as_destination()).source("in", line.as_source());
    is_stored_once(world, &format!("{kind:?}").to_lowercase()).await;
}

on_every_broker!(message_that_is_sent_twice_is_stored_once);

async fn through_sqs() -> World {
    let aws = testkit::aws().await;
    let url = aws.create_queue(&testkit::unique("qb")).await;
    let sqs = json!({ "sqs": { "queueUrl": url, "region": AWS_REGION, "endpoint": aws.url() } });
    let world = with_environment(World::on(Kind::Postgres).await, &aws);
    // The request of a stopped worker would hide the next message.
    world
        .destination("out", sqs.clone())
        .source("in", sqs)
        .source("in", json!({ "sqs": { "waitTime": "1s", "visibilityTimeout": "2s" } }))
}

#[tokio::test]
async fn message_that_is_sent_twice_to_a_standard_queue_is_stored_once() {
    is_stored_once(through_sqs().await, "aws").await;
}

#[tokio::test]
async fn message_that_is_sent_twice_to_pubsub_is_stored_once() {
    let pubsub = testkit::pubsub().await;
    let destination = json!({ "pubsub": { "topic": pubsub.topic, "endpoint": pubsub.url() } });
    let world = World::on(Kind::Postgres).await.destination("out", destination);
    is_stored_once(world.source("in", super::pubsub::source(&pubsub)), "google-cloud").await;
}
