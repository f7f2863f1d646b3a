//! A stream as the queue of a source.

use std::{ops::Range, sync::Arc};

use lapin::BasicProperties;
use queuebox_conformance::source::{FakeIntake, Running};
use queuebox_rabbitmq::RabbitSource;

use crate::support::{self, Client};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_is_read_on_and_a_new_one_from_its_beginning() {
    let url = support::broker().await.fresh_vhost().await;
    let (client, intake) = (Client::connect(&url).await, FakeIntake::new());
    // Publishes while no source runs.
    let round = async |numbers: Range<usize>| {
        for n in numbers.clone() {
            client.publish("s", n.to_string().as_bytes(), BasicProperties::default()).await;
        }
        let running = Running::start(Arc::new(RabbitSource::new(support::source(&url, "s"))), intake.clone());
        intake.stores(numbers.end).await;
        running.stop().await;
        assert_eq!(intake.log().len(), numbers.end, "a message came twice");
    };
    client.declare_queue_of("stream", "s").await;
    round(0..15).await;
    round(15..20).await;
    assert_eq!(intake.gaps(), [""; 0]);
    // First longer than the stream before it, then shorter.
    for (numbers, gaps) in [(20..45, 1), (45..47, 2)] {
        client.delete_queue("s").await;
        client.declare_queue_of("stream", "s").await;
        round(numbers).await;
        assert_eq!(intake.gaps().len(), gaps);
    }
}
