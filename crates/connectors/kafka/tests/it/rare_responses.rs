//! Responses that a real broker cannot be made to give at will. They come from the client library's mock of a cluster.

use std::time::Duration;

use queuebox_conformance::destination::{delivery, until};
use queuebox_core::{Class, ports::Destination};
use queuebox_kafka::KafkaDestination;
use rdkafka::{
    mocking::MockCluster,
    producer::DefaultProducerContext,
    types::{RDKafkaApiKey, RDKafkaRespErr},
};

use crate::support::{Direct, destination, mock_cluster, plain};

/// Each record is a request of its own, and the first one gets `error`.
fn failing_once(error: RDKafkaRespErr) -> (MockCluster<'static, DefaultProducerContext>, KafkaDestination) {
    let mock = mock_cluster();
    mock.create_topic("orders", 1, 1).unwrap();
    mock.request_errors(RDKafkaApiKey::Produce, &[error]);
    let mut cluster = plain(mock.bootstrap_servers());
    cluster.properties.push(("batch.num.messages".into(), "1".into()));
    (mock, KafkaDestination::new(destination(cluster, "orders", Duration::from_secs(20))))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_producer_is_replaced_after_a_fatal_error() {
    let (_mock, kafka) = failing_once(RDKafkaRespErr::RD_KAFKA_RESP_ERR_OUT_OF_ORDER_SEQUENCE_NUMBER);
    kafka.publish(delivery(0)).await.unwrap_err();
    until("a delivery", || async { kafka.publish(delivery(0)).await.ok() }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_record_is_not_delivered_by_the_success_of_the_next() {
    let (mock, kafka) = failing_once(RDKafkaRespErr::RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS);
    // Both requests are sent before the first response comes.
    mock.broker_round_trip_time(1, Duration::from_millis(100)).unwrap();
    let outcomes = futures::future::join_all([0, 1].map(|n| kafka.publish(delivery(n)))).await;
    let stored = Direct::to(mock.bootstrap_servers()).read("orders").await;
    for (n, outcome) in outcomes.iter().enumerate() {
        assert_eq!(outcome.is_ok(), stored.iter().any(|it| it.body == delivery(n).payload), "{n}: {outcome:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_error_that_is_not_about_the_record_is_an_outage() {
    for error in [
        RDKafkaRespErr::RD_KAFKA_RESP_ERR_POLICY_VIOLATION,
        RDKafkaRespErr::RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP,
        RDKafkaRespErr::RD_KAFKA_RESP_ERR_UNSUPPORTED_FOR_MESSAGE_FORMAT,
        RDKafkaRespErr::RD_KAFKA_RESP_ERR_THROTTLING_QUOTA_EXCEEDED,
        RDKafkaRespErr::RD_KAFKA_RESP_ERR_UNKNOWN,
    ] {
        let (_mock, kafka) = failing_once(error);
        let fault = kafka.publish(delivery(0)).await.unwrap_err();
        assert!(fault.is_outage && fault.class != Class::Refused, "{error:?}: {fault:?}");
        until("a delivery", || async { kafka.publish(delivery(0)).await.ok() }).await;
    }
}
