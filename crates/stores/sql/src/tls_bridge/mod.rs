//! Connects to servers whose certificate sqlx cannot judge as the manifest asks.
//!
//! sqlx refuses X.509 version 1 even in the modes that verify nothing. It also trusts the public authorities next to `caFrom`,
//! which would let anyone pass `VerifyCAOnly`. It takes neither a verifier nor a socket from its caller. So after that error,
//! and always in that mode, it connects through a task of this process:
//!
//! ```text
//! sqlx ── TLS on a private Unix socket ──► bridge ── TLS ──► server
//! ```
//!
//! The first part has TLS too, because the driver of MySQL sends some passwords only then. The bridge never passes on a login
//! without TLS. When it cannot reach the server, the driver connects directly again, and so reports the real reason.
//! With `VerifyCAOnly` it must not, and the bridge reports the reason.

mod configs;

use std::{
    collections::{HashMap, hash_map::Entry},
    fs::Permissions,
    io,
    os::unix::fs::PermissionsExt as _,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use queuebox_core::fault::OLD_CERTIFICATE;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::{TcpStream, UnixListener, UnixStream},
    time::{sleep, timeout},
};
use tokio_rustls::{TlsAcceptor, TlsConnector, client::TlsStream, rustls::pki_types::ServerName};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    errors::{Driver, Error},
    server::{Target, TlsMode},
};

const HANDSHAKE_MAX: Duration = Duration::from_secs(30);

/// What client and server say before TLS begins.
#[derive(Debug, Clone, Copy)]
pub enum Protocol {
    /// The client asks, and the server agrees with one letter.
    Postgres,
    /// The server greets, and the client asks.
    Mysql,
}

/// The bridges of a connection string, by host and port.
#[derive(Debug, Clone, Default)]
pub struct Bridges(Arc<Mutex<HashMap<(String, u16), Bridge>>>);

#[derive(Debug)]
struct Bridge {
    socket: PathBuf,
    /// Why its last connection to the server has failed.
    failure: Arc<Mutex<Option<String>>>,
    _task: AbortOnDropHandle<()>,
    _directory: tempfile::TempDir,
}

impl Target {
    /// The socket to use instead of host and port. The bridge presents the client's certificate.
    pub fn bridge(&self) -> Option<PathBuf> {
        let bridges = self.tls.bridges.0.lock();
        let (_, bridge) = bridges.iter().find(|((host, port), _)| *host == self.host && *port == self.port)?;
        (self.tls.mode == TlsMode::VerifyCaOnly || bridge.failure.lock().is_none()).then(|| bridge.socket.clone())
    }

    /// Runs `connect`, and again if the way to the server has changed. Its argument says that it needs new options.
    pub async fn connect<T, D: Driver, Connecting: Future<Output = Result<T, Error<D>>>>(
        &self,
        protocol: Protocol,
        connect: impl Fn(bool) -> Connecting,
    ) -> Result<T, Error<D>> {
        if self.tls.mode == TlsMode::VerifyCaOnly {
            let is_new = self.bridge().is_none();
            let failure = self
                .open_bridge(protocol)
                .map_err(|error| Error::Secret(format!("tls.mode: VerifyCAOnly needs a socket in TMPDIR: {error}")))?;
            return connect(is_new).await.map_err(|mut error| {
                self.note_failure(protocol, &error);
                if let (Error::Connect { advice, .. }, Some(reason)) = (&mut error, &*failure.lock()) {
                    *advice = format!("; the cause: {reason}; check that the server runs with a certificate that tls.caFrom has issued");
                }
                error
            });
        }
        let mut changes = 0;
        loop {
            let had_bridge = self.bridge().is_some();
            match connect(changes > 0).await {
                Err(error) if changes < 2 && self.changes_way(protocol, had_bridge, &error.to_string()) => changes += 1,
                result => return result.inspect_err(|error| self.note_failure(protocol, error)),
            }
        }
    }

    fn note_failure<D: Driver>(&self, protocol: Protocol, error: &Error<D>) {
        self.report_failure(error);
        // A job that cleans TMPDIR may have deleted the socket.
        if let Some(bridge) = self.tls.bridges.0.lock().get_mut(&(self.host.clone(), self.port))
            && !bridge.socket.exists()
            && let Ok(new) = Bridge::open(self.clone(), protocol)
        {
            *bridge = new;
        }
    }

    fn changes_way(&self, protocol: Protocol, had_bridge: bool, error: &str) -> bool {
        let may_bridge = matches!(self.tls.mode, TlsMode::Prefer | TlsMode::Require) && !self.host.starts_with('/');
        if !may_bridge || !error.contains(OLD_CERTIFICATE) {
            return had_bridge && self.bridge().is_none();
        }
        self.open_bridge(protocol)
            .map(|failure| *failure.lock() = None)
            .inspect_err(|error| tracing::error!(%error, "a certificate of version 1 needs a socket in TMPDIR"))
            .is_ok()
    }

    /// Opens the bridge to this host unless there is one, and returns its last failure.
    fn open_bridge(&self, protocol: Protocol) -> io::Result<Arc<Mutex<Option<String>>>> {
        Ok(match self.tls.bridges.0.lock().entry((self.host.clone(), self.port)) {
            Entry::Occupied(known) => known.get().failure.clone(),
            Entry::Vacant(free) => free.insert(Bridge::open(self.clone(), protocol)?).failure.clone(),
        })
    }
}

impl Bridge {
    fn open(mut target: Target, protocol: Protocol) -> io::Result<Self> {
        // The task must not keep its own bridge alive.
        target.tls.bridges = Bridges::default();
        let directory =
            tempfile::Builder::new().prefix("queuebox-").permissions(Permissions::from_mode(0o700)).tempdir()?;
        // The driver of PostgreSQL knows only this name.
        let socket = directory.path().join(format!(".s.PGSQL.{}", target.port));
        let (listener, failure) = (UnixListener::bind(&socket)?, Arc::new(Mutex::new(None)));
        let acceptor = Arc::new(configs::towards_driver().map_err(io::Error::other)?).into();
        let forwarder = Arc::new(Forwarder { target, protocol, acceptor, failure: failure.clone() });
        let task = tokio::spawn(async move {
            loop {
                match listener.accept().await {
                    Ok((driver, _)) => drop(tokio::spawn(forwarder.clone().forward(driver))),
                    // The process has run out of files.
                    Err(_) => sleep(Duration::from_millis(100)).await,
                }
            }
        });
        Ok(Self { socket, failure, _task: AbortOnDropHandle::new(task), _directory: directory })
    }
}

struct Forwarder {
    target: Target,
    protocol: Protocol,
    acceptor: TlsAcceptor,
    failure: Arc<Mutex<Option<String>>>,
}

impl Forwarder {
    async fn forward(self: Arc<Self>, mut driver: UnixStream) -> io::Result<u64> {
        let server = timeout(HANDSHAKE_MAX, self.connect(&mut driver)).await?;
        *self.failure.lock() = server.as_ref().err().map(ToString::to_string);
        if let Some(error) = server.as_ref().err().filter(|_| self.target.tls.mode != TlsMode::VerifyCaOnly) {
            tracing::warn!(%error, "cannot connect to the database with a certificate of version 1");
        }
        let server = server?;
        let (mut from_driver, mut to_driver) = tokio::io::split(self.acceptor.accept(driver).await?);
        let (mut from_server, mut to_server) = tokio::io::split(server);
        // Either end closes both, because a server that is gone would never close its half.
        tokio::select! {
            ended = tokio::io::copy(&mut from_driver, &mut to_server) => ended,
            ended = tokio::io::copy(&mut from_server, &mut to_driver) => ended,
        }
    }

    async fn connect(&self, driver: &mut UnixStream) -> io::Result<TlsStream<TcpStream>> {
        let host = self.target.host.trim_matches(['[', ']']);
        let mut server = TcpStream::connect((host, self.target.port)).await?;
        server.set_nodelay(true)?;
        let starts_tls = match self.protocol {
            Protocol::Postgres => {
                pass(driver, &mut server, 8).await?;
                pass(&mut server, driver, 1).await? == b"S"
            }
            Protocol::Mysql => {
                let head = pass(&mut server, driver, 4).await?;
                pass(&mut server, driver, u16::from_le_bytes([head[0], head[1]]).into()).await?;
                // The request for TLS has 32 bytes, and a login has more.
                pass(driver, &mut server, 4 + 32).await?.starts_with(&[32, 0, 0])
            }
        };
        if !starts_tls {
            return Err(io::Error::other("the server does not offer TLS"));
        }
        let config = self
            .target
            .credentials()
            .and_then(|it| configs::towards_server(self.target.tls.mode, &it))
            .map_err(io::Error::other)?;
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        TlsConnector::from(Arc::new(config)).connect(name, server).await
    }
}

/// Passes on this many bytes, and returns them.
async fn pass(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    length: usize,
) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    from.read_exact(&mut bytes).await?;
    to.write_all(&bytes).await?;
    Ok(bytes)
}
