//! A broker that advertises an address which its clients cannot reach.

use std::{sync::Arc, time::Duration};

use queuebox_conformance::{
    destination::{bounded, delivery, until},
    source::{FakeIntake, Running},
};
use queuebox_core::ports::{Delivery, Destination, Source, source::SourceHealth};
use queuebox_kafka::{KafkaDestination, KafkaSource};
use queuebox_testkit::{Kafka, Proxy, ProxyMode, eventually, free_port, private_kafka_with, unique};

use crate::support::{Direct, destination, numbered, plain, source};

const TIMEOUT: Duration = Duration::from_secs(5);
/// A client is replaced only after it has failed for a while.
const RECOVERY_MAX: Duration = Duration::from_secs(150);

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

fn close(proxy: Proxy) {
    proxy.set(ProxyMode::Refuse);
    proxy.cut();
    drop(proxy);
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
    let consumer = KafkaSource::new(source(plain(format!("127.0.0.1:{}", broker.wrong)), "g", &[&topic], 50));
    let fault = bounded("the examination", consumer.examine()).await.unwrap_err();
    assert!(fault.detail.contains(&format!("127.0.0.1:{}", broker.closed)), "{fault}");
    assert_eq!(examine(broker.kafka.port(), &topic).await, Ok(None));
    assert!(examine(broker.kafka.port(), "shop.{{ topic }}").await.unwrap().unwrap().contains("not checked"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_source_stays_down_while_only_its_bootstrap_server_responds() {
    let Broker { kafka: _kafka, direct, wrong, closed } = broker().await;
    let topic = direct.new_topic(1, &[]).await;
    let former = Proxy::on(closed, wrong).await;
    let consumer =
        Arc::new(KafkaSource::new(source(plain(format!("127.0.0.1:{wrong}")), &unique("qb-"), &[&topic], 50)));
    let running = Running::start(consumer.clone(), FakeIntake::new());
    running.is_up().await;

    close(former);
    until("the address is named", || async { running.is_down().await.contains("advertised.listeners").then_some(()) })
        .await;
    // These 30 seconds outlast the session in the group, after which the consumer has no partition whose leader it misses.
    for _ in 0..300 {
        assert!(matches!(consumer.health(), SourceHealth::Down(_)));
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let _again = Proxy::on(closed, wrong).await;
    direct.produce(&topic, numbered(0, 0..1)).await;
    running.intake.stores(1).await;
    running.is_up().await;
    running.stop().await;
}

/// Lets an ordinary producer, a producer for runs and a consumer learn the wrong address, and then corrects it.
async fn all_clients_recover(recovery_strategy: &str) {
    let Broker { kafka, direct, wrong, closed } = broker().await;
    let (outbound, inbound) = (direct.new_topic(1, &[]).await, direct.new_topic(1, &[]).await);
    direct.produce(&inbound, numbered(0, 0..3)).await;
    let bootstrap = Proxy::to(kafka.port()).await;
    let mut cluster = plain(format!("127.0.0.1:{}", bootstrap.port()));
    cluster.properties.push(("metadata.recovery.strategy".into(), recovery_strategy.into()));
    let [single, batched] = [(); 2].map(|()| KafkaDestination::new(destination(cluster.clone(), &outbound, TIMEOUT)));
    let run = Vec::from_iter((0..3).map(|n| Delivery { key: Some("k".into()), ..delivery(n) }));
    let whole_run = || async { (crate::runs::publish_run(&batched, &run).await == Ok(3)).then_some(()) };

    // Of this destination, only the producer for runs learns the wrong address. It starts only if that works at first.
    until("a record", || async { batched.publish(delivery(0)).await.ok() }).await;
    bootstrap.lead_to(wrong);
    let former = Proxy::on(closed, wrong).await;
    until("a whole run", whole_run).await;
    close(former);

    let consumer = KafkaSource::new(source(cluster, &unique("qb-"), &[&inbound], 50));
    let running = Running::start(Arc::new(consumer), FakeIntake::new());
    bounded("publish", single.publish(delivery(0))).await.unwrap_err();
    until("a failed run", || async { crate::runs::publish_run(&batched, &run).await.err() }).await;

    // To its clients, this looks like a restart with the right address.
    bootstrap.set(ProxyMode::Refuse);
    bootstrap.cut();
    bounded("publish", single.publish(delivery(0))).await.unwrap_err();
    bootstrap.lead_to(kafka.port());
    bootstrap.set(ProxyMode::Pass);

    tokio::join!(
        eventually("a record", RECOVERY_MAX, || async { single.publish(delivery(0)).await.ok() }),
        eventually("a whole run", RECOVERY_MAX, whole_run),
    );
    running.intake.stores(3).await;
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_correction_needs_no_restart() {
    all_clients_recover("rebootstrap").await;
}

/// The library misses the return to its bootstrap servers only in a race. With this setting it always does.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_never_bootstrap_again_are_replaced() {
    all_clients_recover("none").await;
}
