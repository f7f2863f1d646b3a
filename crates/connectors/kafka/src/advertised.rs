//! The addresses at which brokers tell clients to reach them. Records go there, and not to the bootstrap servers.

use std::{
    io,
    net::{TcpStream, ToSocketAddrs as _},
    thread,
    time::Duration,
};

use rdkafka::metadata::Metadata;

const CONNECT_MAX: Duration = Duration::from_secs(2);

/// The host and port of each broker.
#[derive(Default)]
pub(crate) struct Advertised(Vec<(String, u16)>);

impl Advertised {
    pub fn of(metadata: &Metadata) -> Self {
        let brokers = metadata.brokers().iter();
        Self(brokers.filter_map(|it| Some((it.host().to_owned(), it.port().try_into().ok()?))).collect())
    }

    /// Says why none of the addresses accepts a connection. One is enough, because single brokers may be down. Blocks.
    pub fn problem(&self) -> Option<String> {
        let errors: Option<Vec<io::Error>> = thread::scope(|scope| {
            let tries = Vec::from_iter(self.0.iter().map(|(host, port)| scope.spawn(|| connect(host, *port))));
            tries.into_iter().map(|it| it.join().ok()?.err()).collect()
        });
        let ((host, port), error) = self.0.iter().zip(errors?).next()?;
        Some(format!(
            "no address that its brokers advertise can be reached, such as {host}:{port} ({error}); check advertised.listeners"
        ))
    }
}

fn connect(host: &str, port: u16) -> io::Result<()> {
    let mut outcome = Err(io::ErrorKind::AddrNotAvailable.into());
    for address in (host, port).to_socket_addrs()? {
        outcome = outcome.or_else(|_| TcpStream::connect_timeout(&address, CONNECT_MAX).map(drop));
    }
    outcome
}
