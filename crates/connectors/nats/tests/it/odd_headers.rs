//! White space in headers that the server passes on, and at which the client library may give up.

use std::{sync::Arc, time::Duration};

use async_nats::HeaderMap;
use queuebox_conformance::{
    destination::until,
    source::{FakeIntake, Running},
};
use queuebox_nats::NatsSource;

use crate::support::{self, Direct, publish_raw};

/// `reason` is why the message becomes a dead letter, if it does.
async fn blocks_nothing(header: &[u8], reason: Option<&str>) {
    let server = support::server().await;
    let (name, direct) = (server.prefix(), Direct::connect(&server.url()).await);
    direct.make_stream(&name).await;
    let subject = format!("{name}.a");
    publish_raw(server.port(), subject.as_bytes(), header, b"odd").await;
    direct.publish(&subject, HeaderMap::new(), b"next".to_vec()).await;

    let mut config = support::source(server.port(), &name);
    config.settings.ack_wait = Duration::from_secs(3600);
    let running = Running::start(Arc::new(NatsSource::new(config)), FakeIntake::new());
    running.intake.stores(2).await;
    until("all are acknowledged", || async { (direct.outstanding(&name, "d").await == 0).then_some(()) }).await;
    let log = running.intake.log();
    let problem = |body: &str| log.iter().find(|(_, message, _)| message.body == body).unwrap().1.undecodable.clone();
    assert_eq!(problem("odd"), reason.map(|reason| format!("message 1 of stream {name}: {reason}")));
    assert_eq!(problem("next"), None);
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_carriage_return_inside_a_header_blocks_no_durable() {
    blocks_nothing(b"A: 1\r2", None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_header_line_of_spaces_blocks_no_durable() {
    blocks_nothing(b" \r\nA: 1", Some("a header was left out for its invalid name \"\"")).await;
}
