//! A cluster that creates topics on demand: the mock cluster of librdkafka, since the shared broker does not.

use std::time::Duration;

use queuebox_conformance::destination::delivery;
use queuebox_core::ports::Destination;
use queuebox_kafka::KafkaDestination;
use queuebox_testkit::with;

use crate::support::{destination, mock_cluster, plain};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_worker_that_is_allowed_to_creates_a_topic() {
    let cluster = mock_cluster();
    let config = destination(plain(cluster.bootstrap_servers()), "ordres", Duration::from_secs(20));
    let forbidden = KafkaDestination::new(with(config.clone(), |it| it.settings.allow_auto_create_topics = false));
    let allowed = KafkaDestination::new(config);
    for fault in [allowed.examine().await.unwrap_err(), forbidden.publish(delivery(0)).await.unwrap_err()] {
        assert!(fault.detail.contains("\"ordres\" does not exist"), "{fault}");
    }
    allowed.publish(delivery(0)).await.unwrap();
    assert_eq!(allowed.examine().await, Ok(None));
}
