//! A broker that advertises an address which its clients cannot reach.

use std::time::Duration;

use queuebox_conformance::destination::bounded;
use queuebox_core::ports::Destination;
use queuebox_kafka::KafkaDestination;
use queuebox_testkit::{Kafka, free_port, private_kafka_with};

use crate::support::{Direct, destination, plain};

const TIMEOUT: Duration = Duration::from_secs(5);

/// A broker whose listener at the port `wrong` advertises the port `closed`.
struct Broker {
    kafka: Kafka,
    direct: Direct,
    wrong: u16,
    closed: u16,
}

async fn broker() -> Broker {
    let (wrong, closed) = (free_port(), free_port());
    let kafka = private_kafka_with(&format!(
        "listeners={{listeners}},WRONG://127.0.0.1:{wrong}\n\
         advertised.listeners={{advertised.listeners}},WRONG://127.0.0.1:{closed}\n\
         listener.security.protocol.map={{listener.security.protocol.map}},WRONG:PLAINTEXT\n"
    ))
    .await;
    let direct = Direct::to(kafka.bootstrap());
    direct.warm().await;
    Broker { kafka, direct, wrong, closed }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_examination_names_the_address_and_what_it_cannot_check() {
    let broker = broker().await;
    let topic = broker.direct.new_topic(1, &[]).await;
    let examine = async |port: u16, topic: &str| {
        let config = destination(plain(format!("127.0.0.1:{port}")), topic, TIMEOUT);
        bounded("the examination", KafkaDestination::new(config).examine()).await
    };
    for topic in [&topic, "shop.{{ topic }}"] {
        let fault = examine(broker.wrong, topic).await.unwrap_err();
        assert!(fault.detail.contains(&format!("127.0.0.1:{}", broker.closed)), "{fault}");
    }
    assert_eq!(examine(broker.kafka.port(), &topic).await, Ok(None));
    assert!(examine(broker.kafka.port(), "shop.{{ topic }}").await.unwrap().unwrap().contains("not checked"));
}
