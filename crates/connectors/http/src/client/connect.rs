//! From a host name to a connection: resolve, check the addresses, connect, open a tunnel, shake hands. Each step is
//! a phase.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use http_body_util::Full;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use queuebox_connect::{Caller, Unreachable, connect_to_any};
use queuebox_core::settings::auth::Proxy;
use rustls::pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tokio_util::task::AbortOnDropHandle;
use url::{Host, Url};

use super::{
    address::{Guard, Resolve},
    error::{SendError, UrlError, chain},
    pool::Connection,
    progress::{Metered, Phase, Progress, Traffic},
    proxy,
    tls::Tls,
};

/// Addresses tried for one connection. A name with more is a mistake or an attack.
const ADDRESSES_MAX: usize = 16;
/// Longest header block of a response.
const ANSWER_HEAD_BYTES_MAX: usize = 64 * 1024;
pub(super) const ANSWER_HEADERS_MAX: usize = 1_000;
/// How long a probe waits for the receiver to refuse the client certificate.
const REFUSAL_WAIT: Duration = Duration::from_millis(500);

/// How a client reaches its origin.
pub(crate) struct ClientConfig {
    pub(crate) url: Url,
    /// Errors must not name its host.
    pub(crate) is_secret: bool,
    pub(crate) proxy: Option<Proxy>,
    /// Longest time for the TCP connection.
    pub(crate) connect_timeout: Duration,
    /// Has a permit for each connection that may be kept without a request. Several clients may share it.
    pub(crate) idle: Arc<tokio::sync::Semaphore>,
    pub(crate) guard: Guard,
    pub(crate) resolver: Arc<dyn Resolve>,
    /// Used for `https` only.
    pub(crate) tls: Arc<Tls>,
}

/// The receiver, or its proxy.
struct Server {
    host: Host,
    port: u16,
    is_secret: bool,
}

impl Server {
    fn of(url: &Url, is_secret: bool) -> Result<Self, UrlError> {
        let host = url.host().ok_or_else(|| UrlError("the url has no host".to_owned()))?.to_owned();
        let port = url.port_or_known_default().ok_or_else(|| UrlError("the url has no port".to_owned()))?;
        Ok(Self { host, port, is_secret })
    }

    /// For errors.
    fn shown_host(&self) -> String {
        if self.is_secret { "<urlFrom>".to_owned() } else { self.host.to_string() }
    }

    /// Host and port, for errors.
    fn shown(&self) -> String {
        if self.is_secret { self.shown_host() } else { format!("{}:{}", self.host, self.port) }
    }
}

/// Opens connections to one origin.
pub(super) struct Opener {
    server: Server,
    proxy: Option<(Server, Proxy)>,
    server_name: Option<ServerName<'static>>,
    connect_timeout: Duration,
    guard: Guard,
    resolver: Arc<dyn Resolve>,
    tls: Arc<Tls>,
}

impl Opener {
    pub(super) fn new(config: ClientConfig) -> Result<Self, UrlError> {
        let server = Server::of(&config.url, config.is_secret)?;
        let server_name = match config.url.scheme() {
            "http" => None,
            "https" => Some(server_name(&server.host)?),
            other => return Err(UrlError(format!("{other} is not supported: a url begins with http or https"))),
        };
        Ok(Self {
            server,
            proxy: config.proxy.map(|proxy| Server::of(&proxy.url, false).map(|it| (it, proxy))).transpose()?,
            server_name,
            connect_timeout: config.connect_timeout,
            guard: config.guard,
            resolver: config.resolver,
            tls: config.tls,
        })
    }

    /// Counts changes of the TLS files. Connections from before the last change are not used again.
    pub(super) fn generation(&self) -> u64 {
        self.tls.generation()
    }

    /// Checks whether the TLS files have changed, so that kept connections with an old certificate are closed.
    pub(super) fn refresh(&self) {
        if self.server_name.is_some()
            && let Err(error) = self.tls.config()
        {
            let server = self.server.shown();
            tracing::warn!(server, %error, "TLS files cannot be used; the next connection will fail");
        }
    }

    pub(super) fn has_tls(&self) -> bool {
        self.server_name.is_some()
    }

    pub(super) async fn open(&self, progress: &Progress, caller: Caller) -> Result<Connection, SendError> {
        progress.enter(Phase::Resolving);
        let first_hop = self.proxy.as_ref().map_or(&self.server, |(server, _)| server);
        let addresses = self.allowed_addresses(first_hop).await?;
        if self.proxy.is_some() && self.guard.blocks_private {
            self.allowed_addresses(&self.server).await?;
        }
        progress.enter(Phase::Connecting);
        let mut tcp = self.connect(first_hop, &addresses).await?;
        let traffic = Arc::new(Traffic::default());
        match &self.server_name {
            None => self.start(Metered::new(tcp, |tcp| tcp, traffic.clone()), traffic, 0).await,
            Some(name) => {
                if let Some((_, proxy)) = &self.proxy {
                    progress.enter(Phase::Tunnelling);
                    let server = format!("{}:{}", self.server.host, self.server.port);
                    tcp = proxy::tunnel(tcp, &server, proxy::authorization(proxy)?).await.map_err(|reason| {
                        SendError::Tunnel { proxy: first_hop.shown(), server: self.server.shown(), reason }
                    })?;
                }
                progress.enter(Phase::Handshake);
                let config = self.tls.config()?;
                let generation = self.tls.generation();
                let mut tls = TlsConnector::from(config)
                    .connect(name.clone(), tcp)
                    .await
                    .map_err(|error| SendError::Handshake { server: self.server.shown(), reason: chain(&error) })?;
                if caller == Caller::Probe {
                    self.await_refusal(&mut tls).await?;
                }
                self.start(Metered::new(tls, |tls| tls.get_ref().0, traffic.clone()), traffic, generation).await
            }
        }
    }

    /// In TLS 1.3, the handshake of a client is complete before the server has judged its certificate.
    async fn await_refusal(&self, tls: &mut TlsStream<TcpStream>) -> Result<(), SendError> {
        let read = tokio::time::timeout(REFUSAL_WAIT.min(self.connect_timeout / 2), tls.read_u8()).await;
        let Ok(Err(error)) = read else { return Ok(()) };
        match error.get_ref().and_then(|cause| cause.downcast_ref()) {
            Some(rustls::Error::AlertReceived(_)) => {
                Err(SendError::CertificateRefused { server: self.server.shown(), reason: chain(&error) })
            }
            _ => Ok(()),
        }
    }

    async fn allowed_addresses(&self, server: &Server) -> Result<Vec<SocketAddr>, SendError> {
        let mut addresses = match &server.host {
            Host::Ipv4(address) => vec![SocketAddr::new((*address).into(), server.port)],
            Host::Ipv6(address) => vec![SocketAddr::new((*address).into(), server.port)],
            Host::Domain(name) => self.lookup(server, name).await?,
        };
        let refused: Vec<_> =
            addresses.extract_if(.., |it| self.guard.refuses(it.ip())).map(|it| it.ip().to_string()).collect();
        if addresses.is_empty() && !refused.is_empty() {
            return Err(SendError::Private { host: server.shown_host(), addresses: refused.join(", ") });
        }
        addresses.truncate(ADDRESSES_MAX);
        Ok(addresses)
    }

    async fn lookup(&self, server: &Server, name: &str) -> Result<Vec<SocketAddr>, SendError> {
        let failed = |reason: String| SendError::Resolve { host: server.shown_host(), reason };
        let found = self.resolver.resolve(name, server.port).await.map_err(|error| failed(error.to_string()))?;
        if found.is_empty() { Err(failed("it has no address".to_owned())) } else { Ok(found) }
    }

    async fn connect(&self, server: &Server, addresses: &[SocketAddr]) -> Result<TcpStream, SendError> {
        let stream = connect_to_any(addresses, self.connect_timeout, TcpStream::connect::<SocketAddr>).await;
        let stream = stream.map_err(|failure| match failure {
            Unreachable::NoAddress => {
                SendError::Resolve { host: server.shown_host(), reason: "it has no address".to_owned() }
            }
            Unreachable::TimedOut => {
                SendError::ConnectTimeout { server: server.shown(), limit_ms: self.connect_timeout.as_millis() }
            }
            Unreachable::Failed(error) => SendError::Connect { server: server.shown(), reason: error.to_string() },
        })?;
        // Without it small requests wait for the server's delayed acknowledgement.
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "TCP_NODELAY cannot be set");
        }
        Ok(stream)
    }

    async fn start<S>(&self, stream: S, traffic: Arc<Traffic>, generation: u64) -> Result<Connection, SendError>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let (sender, connection) = http1::Builder::new()
            .max_buf_size(ANSWER_HEAD_BYTES_MAX)
            .max_headers(ANSWER_HEADERS_MAX)
            // A receiver that has accepted a message must not get it again because of a header of its web server.
            .allow_obsolete_multiline_headers_in_responses(true)
            .allow_spaces_after_header_name_in_responses(true)
            .ignore_invalid_headers_in_responses(true)
            .handshake::<_, Full<bytes::Bytes>>(TokioIo::new(stream))
            .await
            .map_err(|error| SendError::Connect { server: self.server.shown(), reason: chain(&error) })?;
        let driver = tokio::spawn(async move {
            // A request that waits for its response on this connection gets the same error.
            if let Err(error) = connection.await {
                tracing::trace!(error = %chain(&error), "connection ended");
            }
        });
        Ok(Connection::new(sender, traffic, generation, AbortOnDropHandle::new(driver)))
    }
}

fn server_name(host: &Host) -> Result<ServerName<'static>, UrlError> {
    match host {
        Host::Domain(name) => {
            ServerName::try_from(name.clone()).map_err(|_| UrlError(format!("invalid host name {name:?} for TLS")))
        }
        Host::Ipv4(address) => Ok(ServerName::from(std::net::IpAddr::from(*address))),
        Host::Ipv6(address) => Ok(ServerName::from(std::net::IpAddr::from(*address))),
    }
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;

    use super::*;
    use crate::TlsFiles;

    struct Fixed(Vec<SocketAddr>);

    #[async_trait]
    impl Resolve for Fixed {
        async fn resolve(&self, _host: &str, _port: u16) -> std::io::Result<Vec<SocketAddr>> {
            Ok(self.0.clone())
        }
    }

    async fn allowed(addresses: &[&str]) -> Result<Vec<SocketAddr>, SendError> {
        let opener = Opener::new(ClientConfig {
            url: "http://receiver.test:80/".parse().unwrap(),
            is_secret: false,
            proxy: None,
            connect_timeout: Duration::from_secs(1),
            idle: tokio::sync::Semaphore::new(1).into(),
            guard: Guard { blocks_private: true, networks: Arc::default() },
            resolver: Arc::new(Fixed(addresses.iter().map(|address| address.parse().unwrap()).collect())),
            tls: Tls::new(TlsFiles::default(), queuebox_tls::SystemRoots::Default).into(),
        })
        .unwrap();
        opener.allowed_addresses(&opener.server).await
    }

    /// Case D43: names with public and private addresses at the same time.
    #[tokio::test]
    async fn only_the_public_addresses_of_a_name_are_tried() {
        let public = allowed(&["203.0.114.10:80", "127.0.0.1:80", "[::1]:80"]).await.unwrap();
        assert_eq!(public, ["203.0.114.10:80".parse().unwrap()]);
        let error = allowed(&["127.0.0.1:80", "[::ffff:10.0.0.1]:80"]).await.unwrap_err();
        assert!(error.to_string().contains("127.0.0.1, ::ffff:10.0.0.1"), "{error}");
    }
}
