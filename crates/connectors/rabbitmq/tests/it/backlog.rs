//! What waits for a source of a stream, or of a queue with other consumers.

use std::sync::Arc;

use lapin::{
    BasicProperties,
    options::{BasicConsumeOptions, BasicQosOptions, QueueDeclareOptions},
    types::{AMQPValue, FieldTable},
};
use queuebox_conformance::{
    destination::until,
    source::{FakeIntake, Running},
};
use queuebox_core::ports::source::BrokerBacklog;
use queuebox_rabbitmq::RabbitSource;

use crate::support::{self, Client};

async fn reports(running: &Running, waiting: u64, position: Option<u64>) {
    let expected = Some(BrokerBacklog { waiting, position });
    until(&format!("{expected:?}"), || async { (running.source.backlog().await == expected).then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_has_a_backlog_until_it_is_stored() {
    let url = support::broker().await.fresh_vhost().await;
    let (client, intake) = (Client::connect(&url).await, FakeIntake::new());
    client.declare_queue_of("stream", "s").await;
    client.publish("s", b"1", BasicProperties::default()).await;
    intake.hold();
    let running = Running::start(Arc::new(RabbitSource::new(support::source(&url, "s"))), intake.clone());
    reports(&running, 1, None).await;
    intake.release();
    reports(&running, 0, None).await;
    client.publish("s", b"2", BasicProperties::default()).await;
    intake.stores(2).await;
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_behind_another_consumer_are_a_backlog_that_moves_with_their_number() {
    let url = support::broker().await.fresh_vhost().await;
    let client = Client::connect(&url).await;
    let (other, mut arguments) = (client.connection().create_channel().await.unwrap(), FieldTable::default());
    arguments.insert("x-single-active-consumer".into(), AMQPValue::Boolean(true));
    let durable = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
    other.queue_declare("q".into(), durable, arguments).await.unwrap();
    other.basic_qos(1, BasicQosOptions::default()).await.unwrap();
    let options = BasicConsumeOptions::default();
    let _never_acknowledges = other.basic_consume("q".into(), "".into(), options, FieldTable::default()).await.unwrap();
    let running = Running::start(Arc::new(RabbitSource::new(support::source(&url, "q"))), FakeIntake::new());
    for _ in 0..4 {
        client.publish("q", b"1", BasicProperties::default()).await;
    }
    reports(&running, 3, Some(3)).await;
    running.stop().await;
}
