//! The addresses at which brokers tell clients to reach them. Records go there, and not to the bootstrap servers.

use std::{io, time::Duration};

use futures::future::{FutureExt as _, select_ok};
use rdkafka::metadata::Metadata;
use tokio::{net::TcpStream, time::timeout};

const CONNECT_MAX: Duration = Duration::from_secs(3);

/// The host and port of each broker.
pub(super) struct Advertised(Vec<(String, u16)>);

impl Advertised {
    pub fn of(metadata: &Metadata) -> Self {
        let brokers = metadata.brokers().iter();
        Self(brokers.filter_map(|it| Some((it.host().to_owned(), it.port().try_into().ok()?))).collect())
    }

    /// Says why none of the addresses accepts a connection. One is enough, because single brokers may be down.
    pub async fn problem(&self) -> Option<String> {
        if self.0.is_empty() {
            return None;
        }
        select_ok(self.0.iter().map(|(host, port)| connect(host, *port).boxed())).await.err()
    }
}

async fn connect(host: &str, port: u16) -> Result<(), String> {
    let connected = timeout(CONNECT_MAX, TcpStream::connect((host, port))).await;
    connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())).map(drop).map_err(|error| {
        format!("no address that its brokers advertise can be reached, such as {host}:{port} ({error}); check advertised.listeners")
    })
}
