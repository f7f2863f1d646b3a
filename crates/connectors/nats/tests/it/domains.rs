//! Streams that a look-up does not find: in another JetStream domain, or missing behind a core subscriber.

use std::{sync::Arc, time::Duration};

use queuebox_conformance::{
    destination::until,
    source::{FakeIntake, Running},
};
use queuebox_core::{
    Class,
    ports::{Destination, Source},
};
use queuebox_nats::{NatsDestination, NatsSource};
use queuebox_testkit::{free_port, private_nats_with};

use crate::support::{self, Direct, row};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_on_the_hub_is_used_through_a_leaf_node() {
    let (port, folder) = (free_port(), tempfile::tempdir().unwrap());
    // This replaces the JetStream settings of the test server.
    let jetstream =
        |domain: &str| format!("jetstream {{ domain: {domain}, store_dir: {:?} }}\n", folder.path().join(domain));
    let hub = private_nats_with(&format!("{}leafnodes {{ listen: \"127.0.0.1:{port}\" }}\n", jetstream("hub"))).await;
    let remote = format!("leafnodes {{ remotes: [{{url: \"nats://127.0.0.1:{port}\"}}] }}\n");
    let leaf = private_nats_with(&(jetstream("leaf") + &remote)).await;
    Direct::connect(&hub.url()).await.make_stream("s").await;

    let mut config = support::destination(leaf.port(), "s.x");
    let unaware = NatsDestination::new(config.clone());
    unaware.probe().await.expect("a publish decides");
    assert!(unaware.examine().await.unwrap().unwrap().contains("set nats.domain"));
    until("the leaf is connected", || async { unaware.publish(row(0)).await.ok() }).await;
    config.connection.settings.domain = Some("hub".to_owned());
    let aware = NatsDestination::new(config);
    until("the stream is found", || async { (aware.examine().await == Ok(None)).then_some(()) }).await;

    let mut config = support::source(leaf.port(), "s");
    assert!(NatsSource::new(config.clone()).examine().await.unwrap_err().detail.contains("set nats.domain"));
    config.connection.settings.domain = Some("hub".to_owned());
    support::publish_raw(hub.port(), b"s.x", b"Order Id: 7", b"{}").await;
    let running = Running::start(Arc::new(NatsSource::new(config)), FakeIntake::new());
    running.intake.stores(2).await;
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_stream_costs_no_attempt_although_a_subscriber_listens() {
    let server = support::server().await;
    let (subject, direct) = (server.prefix(), Direct::connect(&server.url()).await);
    let _listening = direct.client.subscribe(subject.clone()).await.unwrap();
    direct.context.query_account().await.unwrap();
    let mut config = support::destination(server.port(), &subject);
    config.settings.timeout = Duration::from_secs(1);
    let destination = NatsDestination::new(config);
    // On a slow machine, connecting or the look-up may take too long.
    let fault = until("the missing stream is named", || async {
        destination.publish(row(0)).await.err().filter(|fault| fault.code.name() == "no_stream")
    })
    .await;
    assert_eq!(fault.class, Class::NotConnected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subject_with_placeholders_is_not_called_checked_and_needs_some_stream() {
    let server = support::server().await;
    let name = server.prefix();
    let destination = NatsDestination::new(support::destination(server.port(), &format!("{name}.x{{{{ topic }}}}.y")));
    assert!(destination.warning().await.unwrap().contains(&format!("\"{name}.>\"; create one")));
    Direct::connect(&server.url()).await.make_stream(&name).await;
    assert_eq!(destination.warning().await, None);
    assert!(destination.examine().await.unwrap().unwrap().contains("not checked"));
}
