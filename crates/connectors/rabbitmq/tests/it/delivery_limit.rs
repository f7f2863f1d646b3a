//! The guide's advice for quorum queues loses no message when workers stop with messages that they have not stored.

use std::{sync::Arc, time::Duration};

use queuebox_conformance::source::{Answer, FakeIntake, Running};
use queuebox_rabbitmq::RabbitSource;
use queuebox_testkit::{RabbitMq, eventually, private_rabbitmq_version, workspace_root};
use serde_json::{Value, json};

use crate::support::{self, Client};

async fn a_message_at_its_limit_is_kept(broker: RabbitMq) {
    let guide = std::fs::read_to_string(workspace_root().join("docs/guide/rabbitmq.md")).unwrap();
    let policy = guide.split('\'').find(|text| text.starts_with(r#"{"dead-letter-exchange""#)).unwrap();
    let mut definition: Value = serde_json::from_str(policy).unwrap();
    // The limit is 20 by default on RabbitMQ 4, and there is none on 3.
    definition["delivery-limit"] = json!(1);
    let vhost = broker.fresh_vhost_name().await;
    let policy = json!({ "pattern": "^stock-changes$", "apply-to": "queues", "definition": definition });
    broker.api("PUT", &format!("/policies/{vhost}/keep"), Some(policy)).await;
    let url = broker.url_of(&vhost);
    let client = Client::connect(&url).await;
    client.declare_queue("stock-dead").await;
    client.declare_queue_of("quorum", "stock-changes").await;
    client.publish("stock-changes", b"{}", Default::default()).await;
    for _ in 0..2 {
        let intake = FakeIntake::new();
        intake.decide(|_| Answer::Fail);
        intake.hold();
        let running =
            Running::start(Arc::new(RabbitSource::new(support::source(&url, "stock-changes"))), intake.clone());
        intake.holds(1).await;
        running.stop().await;
    }
    eventually("the dead letter", Duration::from_secs(30), || async { client.take_all("stock-dead").await.pop() })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_version_3() {
    a_message_at_its_limit_is_kept(support::broker().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_version_4() {
    a_message_at_its_limit_is_kept(private_rabbitmq_version("4.2").await).await;
}
