//! The only reader has counted no messages and no consumers, and the queue has both when it responds next.

use std::{sync::Arc, time::Duration};

use futures::StreamExt;
use lapin::{
    BasicProperties,
    options::{BasicConsumeOptions, BasicQosOptions, QueueDeclareOptions},
    types::{AMQPValue, FieldTable},
};
use queuebox_conformance::{
    destination::until,
    source::{FakeIntake, Running},
};
use queuebox_core::{ports::source::SourceHealth, settings::Readers};
use queuebox_rabbitmq::RabbitSource;
use queuebox_testkit::{Proxy, ProxyMode};

use crate::support::{self, Client};

/// Class and method of `basic.get`.
const GET: &str = "\0\x3c\0\x46";

fn only_reader(url: &str) -> Running {
    let mut config = support::source(url, "q");
    config.settings.readers = Readers::One;
    Running::start(Arc::new(RabbitSource::new(config)), FakeIntake::new())
}

/// A reader of an empty quorum queue, whose `basic.get` is held up by a proxy.
struct Stalled {
    url: String,
    client: Client,
    proxy: Proxy,
    running: Running,
}

impl Stalled {
    async fn start() -> Self {
        let broker = support::broker().await;
        let (vhost, proxy) = (broker.fresh_vhost_name().await, Proxy::to(broker.port()).await);
        let url = broker.url_of(&vhost);
        let client = Client::connect(&url).await;
        client.declare_queue_of("quorum", "q").await;
        proxy.set(ProxyMode::StallAt(GET));
        let running = only_reader(&format!("{}?heartbeat=60", broker.url_through(proxy.port(), &vhost)));
        until("the source says that the queue does not respond", || async {
            matches!(running.source.health(), SourceHealth::Down(why) if why.contains("does not respond")).then_some(())
        })
        .await;
        Self { url, client, proxy, running }
    }

    /// Publishes the numbers below ten, and returns a consumer that has the first three.
    async fn earlier_reader(&self) -> (Client, lapin::Consumer) {
        for number in 0..10 {
            self.client.publish("q", &[number], BasicProperties::default()).await;
        }
        let reader = Client::connect(&self.url).await;
        reader.channel.basic_qos(3, BasicQosOptions::default()).await.unwrap();
        let (options, arguments) = (BasicConsumeOptions::default(), FieldTable::default());
        let mut consumer = reader.channel.basic_consume("q".into(), "".into(), options, arguments).await.unwrap();
        for _ in 0..3 {
            consumer.next().await.unwrap().unwrap();
        }
        (reader, consumer)
    }

    async fn wait_for_ready(&self, messages: u32) {
        let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
        until(&format!("{messages} messages are ready"), || async {
            let found = self.client.channel.queue_declare("q".into(), passive, FieldTable::default()).await.unwrap();
            (found.message_count() == messages).then_some(())
        })
        .await;
    }

    async fn stores_in_order(self) {
        self.running.intake.stores(10).await;
        let stored = Vec::from_iter(self.running.intake.log().into_iter().map(|(_, message, _)| message.body[0]));
        assert_eq!(stored, Vec::from_iter(0..10));
        self.running.is_up().await;
        self.running.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_messages_of_a_reader_that_is_still_there_come_first() {
    let stalled = Stalled::start().await;
    let (earlier, _consumer) = stalled.earlier_reader().await;
    stalled.proxy.set(ProxyMode::Pass);
    stalled.wait_for_ready(6).await;
    stalled.running.is_up().await;
    earlier.connection().close(200, "OK".into()).await.unwrap();
    stalled.stores_in_order().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_messages_of_a_reader_that_has_left_come_first() {
    let stalled = Stalled::start().await;
    let (earlier, _consumer) = stalled.earlier_reader().await;
    earlier.connection().close(200, "OK".into()).await.unwrap();
    stalled.wait_for_ready(10).await;
    stalled.proxy.set(ProxyMode::Pass);
    stalled.stores_in_order().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_that_ends_in_the_middle_of_the_first_message_is_replaced() {
    let stalled = Stalled::start().await;
    stalled.client.publish("q", &vec![b'x'; 900_000], BasicProperties::default()).await;
    // The proxy passes 16 KiB at a time, so the message would take eleven seconds.
    stalled.proxy.set(ProxyMode::Delay(Duration::from_millis(200)));
    stalled.wait_for_ready(0).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    stalled.proxy.cut();
    stalled.proxy.set(ProxyMode::Pass);
    stalled.running.intake.stores(1).await;
    stalled.running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_queue_with_a_single_active_consumer_is_read() {
    let url = support::broker().await.fresh_vhost().await;
    let client = Client::connect(&url).await;
    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), AMQPValue::LongString("quorum".into()));
    arguments.insert("x-single-active-consumer".into(), AMQPValue::Boolean(true));
    let durable = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
    client.channel.queue_declare("q".into(), durable, arguments).await.unwrap();
    let running = only_reader(&url);
    running.is_up().await;
    client.publish("q", b"1", BasicProperties::default()).await;
    running.intake.stores(1).await;
    running.stop().await;
}
