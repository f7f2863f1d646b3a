//! The delivery limit of a quorum queue takes no message that waits for the inbox, and with the guide's advice none that
//! workers have when they stop.

use std::{sync::Arc, time::Duration};

use queuebox_conformance::source::{Answer, FakeIntake, Running, until};
use queuebox_core::FaultCode;
use queuebox_rabbitmq::RabbitSource;
use queuebox_testkit::{Proxy, RabbitMq, eventually, private_rabbitmq_version, workspace_root};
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

/// A source behind a proxy, whose intake gives one answer to the message `waits` and takes all others.
struct Waiting {
    client: Client,
    proxy: Proxy,
    running: Running,
    answer: Answer,
}

impl Waiting {
    async fn start(broker: &RabbitMq, queue_type: &str, answer: Answer) -> Self {
        let (vhost, proxy) = (broker.fresh_vhost_name().await, Proxy::to(broker.port()).await);
        let policy = json!({ "pattern": "^q$", "apply-to": "queues", "definition": { "delivery-limit": 1 } });
        broker.api("PUT", &format!("/policies/{vhost}/limit"), Some(policy)).await;
        let client = Client::connect(&broker.url_of(&vhost)).await;
        client.declare_queue_of(queue_type, "q").await;
        client.publish("q", b"waits", Default::default()).await;
        let intake = FakeIntake::new();
        intake.decide(move |message| if message.body == "waits" { answer } else { Answer::Take });
        let source = RabbitSource::new(support::source(&broker.url_through(proxy.port(), &vhost), "q"));
        let running = Running::start(Arc::new(source), intake);
        running.intake.answers(answer, 1).await;
        Self { client, proxy, running, answer }
    }

    /// Cuts the connection, and waits until the source has noticed that and has tried the message again.
    async fn cut(&self) {
        let tries = self.running.intake.log().iter().filter(|(_, _, answer)| *answer == self.answer).count();
        self.proxy.cut();
        self.running.intake.answers(self.answer, tries + 3).await;
    }

    fn was_redelivered(&self) -> bool {
        self.running.intake.log().iter().any(|(_, message, _)| message.is_redelivered)
    }

    async fn expect_stored_in_the_end(self) {
        self.running.intake.decide(|_| Answer::Take);
        until("the message is stored", || async { self.running.intake.stored().get(&b"waits"[..]).map(drop) }).await;
        self.running.is_up().await;
        self.running.stop().await;
    }
}

async fn a_full_inbox_is_waited_for_without_a_subscription(broker: RabbitMq) {
    let waiting = Waiting::start(&broker, "quorum", Answer::FailWith(FaultCode::Resources)).await;
    waiting.cut().await;
    assert!(!waiting.was_redelivered());
    waiting.expect_stored_in_the_end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_inbox_uses_up_no_deliveries_on_version_3() {
    a_full_inbox_is_waited_for_without_a_subscription(support::broker().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_inbox_uses_up_no_deliveries_on_version_4() {
    a_full_inbox_is_waited_for_without_a_subscription(private_rabbitmq_version("4.2").await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_that_fails_alone_outlasts_the_limit() {
    let waiting = Waiting::start(&support::broker().await, "quorum", Answer::Fail).await;
    waiting.proxy.cut();
    until("the second delivery", || async { waiting.was_redelivered().then_some(()) }).await;
    waiting.cut().await;
    waiting.expect_stored_in_the_end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_that_fails_alone_keeps_no_other_out_of_a_queue_without_a_limit() {
    let waiting = Waiting::start(&support::broker().await, "classic", Answer::Fail).await;
    waiting.proxy.cut();
    waiting.client.publish("q", b"passes", Default::default()).await;
    waiting.running.intake.stores(1).await;
    waiting.expect_stored_in_the_end().await;
}
