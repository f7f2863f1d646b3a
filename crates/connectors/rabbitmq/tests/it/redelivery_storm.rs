//! A database that is away makes no storm of redeliveries.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use lapin::{
    options::{BasicGetOptions, BasicNackOptions, QueueDeclareOptions},
    types::{AMQPValue, FieldTable},
};
use queuebox_conformance::source::{Answer, FakeIntake, Running};
use queuebox_rabbitmq::RabbitSource;
use queuebox_testkit::eventually;
use tokio::time::Instant;

use crate::support::{self, Client};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_messages_are_redelivered_a_few_times_and_stored_once_each() {
    let broker = support::broker().await;
    let url = broker.fresh_vhost().await;
    let client = Client::connect(&url).await;
    client.declare_queue("q").await;
    let running = Running::start(Arc::new(RabbitSource::new(support::source(&url, "q"))), FakeIntake::new());
    let away = Arc::new(AtomicBool::new(true));
    let seen = away.clone();
    running.intake.decide(move |_| if seen.load(SeqCst) { Answer::Fail } else { Answer::Take });
    let begun = Instant::now();
    for n in 0..10 {
        client.publish("q", format!("{n}").as_bytes(), Default::default()).await;
    }
    // Pauses of 1, 2 and 4 s lie between the first four rounds.
    running.intake.answers(Answer::Fail, 31).await;
    let rounds = running.intake.log().len().div_ceil(10);
    assert!(begun.elapsed() >= Duration::from_secs(6), "{rounds} rounds in {:?}", begun.elapsed());
    assert!(running.is_down().await.contains("cannot store"));
    away.store(false, SeqCst);
    running.intake.stores(10).await;
    running.is_up().await;
    running.stop().await;
}

/// On one thread, so that the log of the source can be read.
#[tokio::test]
async fn message_near_the_delivery_limit_is_a_warning() {
    let broker = support::broker().await;
    let url = broker.fresh_vhost().await;
    let client = Client::connect(&url).await;
    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), AMQPValue::LongString("quorum".into()));
    let options = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
    client.channel.queue_declare("q".into(), options, arguments).await.unwrap();
    client.publish("q", b"{}", Default::default()).await;
    for _ in 0..10 {
        let given_back = eventually("the message", Duration::from_secs(30), || async {
            client.channel.basic_get("q".into(), BasicGetOptions::default()).await.unwrap()
        });
        given_back.await.delivery.nack(BasicNackOptions { requeue: true, multiple: false }).await.unwrap();
    }
    let log = Arc::new(Mutex::new(Vec::new()));
    let writer = log.clone();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(move || Lines(writer.clone())).finish();
    let _guard = tracing::subscriber::set_default(subscriber);
    let running = Running::start(Arc::new(RabbitSource::new(support::source(&url, "q"))), FakeIntake::new());
    running.intake.stores(1).await;
    running.stop().await;
    let log = String::from_utf8(log.lock().unwrap().clone()).unwrap();
    assert!(log.contains("dead-letter exchange") && log.contains("deliveries=10"), "{log}");
}

struct Lines(Arc<Mutex<Vec<u8>>>);

impl std::io::Write for Lines {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
