//! The kernel must not send a request after its producer has given up on it.

use std::{io::ErrorKind, time::Duration};

use queuebox_conformance::destination::bounded;
use queuebox_core::ports::Destination;
use queuebox_kafka::KafkaDestination;
use tokio::{io::AsyncReadExt, net::TcpListener};

use crate::support::{destination, plain};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_abandoned_connection_is_reset() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let cluster = plain(silent.local_addr().unwrap().to_string());
    let kafka = KafkaDestination::new(destination(cluster, "orders", Duration::from_secs(1)));
    let (probed, accepted) = tokio::join!(kafka.probe(), bounded("a connection", silent.accept()));
    assert!(probed.is_err());
    kafka.close().await;
    let end = bounded("the end of the connection", accepted.unwrap().0.read_to_end(&mut Vec::new())).await;
    assert_eq!(end.map_err(|error| error.kind()), Err(ErrorKind::ConnectionReset));
}
