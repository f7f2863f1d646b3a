//! A broker that takes minutes for the requests of one client, as under a quota, and responds to new clients at once.

use std::{sync::Arc, time::Duration};

use queuebox_conformance::{
    destination::{bounded, delivery, until},
    source::{FakeIntake, Running},
};
use queuebox_core::ports::{Delivery, Destination};
use queuebox_kafka::{KafkaDestination, KafkaSource};
use queuebox_testkit::{ProxyMode, unique};

use crate::support::{destination, numbered, plain, source, world};

/// The proxy holds a connection from the first request with this text on.
const SLOW: &str = "held back";
/// Each probe waits for five seconds. Together they outlast the time after which a stuck client is replaced.
const PROBES: usize = 16;

/// A new producer could not fence the held record, and a new consumer would make its group wait.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_wait_for_a_response_are_not_replaced() {
    let world = world().await;
    let (direct, proxy) = (world.direct(), world.proxy().await);
    let (outbound, inbound) = (direct.new_topic(1, &[]).await, direct.new_topic(1, &[]).await);
    let mut cluster = plain(proxy.bootstrap());
    cluster.properties.push(("socket.timeout.ms".into(), "240000".into()));
    let kafka = Arc::new(KafkaDestination::new(destination(cluster.clone(), &outbound, Duration::from_secs(240))));
    // Each fetch names the rack. So does a request to join, which keeps a new consumer out of the group.
    cluster.properties.push(("client.rack".into(), SLOW.into()));
    let group = unique("qb-");
    let consumer = KafkaSource::new(source(cluster, &group, &[&inbound], 50));
    let running = Running::start(Arc::new(consumer), FakeIntake::new());
    running.is_up().await;
    until("a record", || async { kafka.publish(delivery(0)).await.ok() }).await;

    proxy.set(ProxyMode::StallAt(SLOW));
    let held = Delivery { payload: format!("{SLOW:?}").into(), time_left: Duration::from_secs(240), ..delivery(1) };
    let publishing = tokio::spawn({
        let kafka = kafka.clone();
        async move { kafka.publish(held).await }
    });
    until("the connection is held", || async { kafka.probe().await.err() }).await;
    let mut responses = 0;
    for _ in 0..PROBES {
        responses += usize::from(bounded("a probe", kafka.probe()).await.is_ok());
    }
    assert_eq!((responses, direct.members(&group).await), (0, 1), "only a new producer gets responses");

    proxy.set(ProxyMode::Pass);
    assert_eq!(bounded("the held record", publishing).await.unwrap(), Ok(()));
    direct.produce(&inbound, numbered(0, 0..1)).await;
    running.intake.stores(1).await;
    running.stop().await;
}
