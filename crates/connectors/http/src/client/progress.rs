//! How far an attempt has come: its phase, and whether a byte of the request was sent. These decide what a time-out
//! or a lost connection means (contract 7.5).

use std::{
    fmt,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    task::{Context, Poll},
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

/// A phase of an attempt, with its words for `last_error`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Preparing,
    FetchingToken,
    Resolving,
    Connecting,
    Tunnelling,
    Handshake,
    Sending,
    Waiting,
    Reading,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Preparing => "preparing the request",
            Self::FetchingToken => "fetching the access token",
            Self::Resolving => "resolving the host name",
            Self::Connecting => "connecting",
            Self::Tunnelling => "waiting for the tunnel of the proxy",
            Self::Handshake => "the TLS handshake",
            Self::Sending => "sending the request",
            Self::Waiting => "waiting for the response",
            Self::Reading => "reading the response",
        })
    }
}

/// What a connection has carried so far. The socket of the connection and the attempt that uses it share this.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    written: AtomicU64,
    read: AtomicU64,
    /// The last write is blocked: the receiver does not read.
    stalled: AtomicBool,
}

impl Traffic {
    pub(crate) fn is_stalled(&self) -> bool {
        self.stalled.load(Relaxed)
    }
}

/// Follows one attempt.
#[derive(Debug)]
pub(crate) struct Progress(Mutex<Stand>);

#[derive(Debug)]
struct Stand {
    /// The phase before the request is handed to a connection.
    phase: Phase,
    exchange: Option<Exchange>,
}

#[derive(Debug)]
struct Exchange {
    traffic: Arc<Traffic>,
    written_before: u64,
    read_before: u64,
}

impl Exchange {
    fn began(&self) -> bool {
        self.traffic.written.load(Relaxed) > self.written_before
    }

    fn was_answered(&self) -> bool {
        self.traffic.read.load(Relaxed) > self.read_before
    }

    fn phase(&self) -> Phase {
        if self.was_answered() {
            Phase::Reading
        } else if self.traffic.is_stalled() || !self.began() {
            Phase::Sending
        } else {
            Phase::Waiting
        }
    }
}

impl Progress {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(Stand { phase: Phase::Preparing, exchange: None }))
    }

    fn lock(&self) -> MutexGuard<'_, Stand> {
        self.0.lock()
    }

    /// Enters a phase before the request is handed to a connection.
    pub(crate) fn enter(&self, phase: Phase) {
        self.lock().phase = phase;
    }

    /// The request is handed to the connection that `traffic` belongs to.
    pub(crate) fn begin(&self, traffic: &Arc<Traffic>) {
        self.lock().exchange = Some(Exchange {
            traffic: traffic.clone(),
            written_before: traffic.written.load(Relaxed),
            read_before: traffic.read.load(Relaxed),
        });
    }

    /// Whether a byte of the request was written. From then on it may have arrived.
    pub(crate) fn began(&self) -> bool {
        self.lock().exchange.as_ref().is_some_and(Exchange::began)
    }

    /// Whether a byte of the response has arrived.
    pub(crate) fn was_answered(&self) -> bool {
        self.lock().exchange.as_ref().is_some_and(Exchange::was_answered)
    }

    pub(crate) fn phase(&self) -> Phase {
        let stand = self.lock();
        stand.exchange.as_ref().map_or(stand.phase, Exchange::phase)
    }
}

/// A stream that records what it carries.
///
/// Closing it resets the connection, unless the last request has got a response. Otherwise the kernel would go on sending
/// an abandoned request, which could arrive after later messages of its key. That also holds if the process is killed.
pub(crate) struct Metered<S> {
    inner: S,
    socket_of: fn(&S) -> &TcpStream,
    traffic: Arc<Traffic>,
    awaits_response: bool,
}

impl<S> Metered<S> {
    pub(crate) fn new(inner: S, socket_of: fn(&S) -> &TcpStream, traffic: Arc<Traffic>) -> Self {
        let stream = Self { inner, socket_of, traffic, awaits_response: false };
        stream.reset_on_close(true);
        stream
    }

    fn reset_on_close(&self, resets: bool) {
        let socket = socket2::SockRef::from((self.socket_of)(&self.inner));
        if let Err(error) = socket.set_linger(resets.then_some(Duration::ZERO)) {
            tracing::debug!(%error, "SO_LINGER cannot be set");
        }
    }
}

impl<S> Drop for Metered<S> {
    fn drop(&mut self) {
        self.reset_on_close(self.awaits_response);
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Metered<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<std::io::Result<()>> {
        let this = self.get_mut();
        let before = buf.filled().len();
        let polled = Pin::new(&mut this.inner).poll_read(cx, buf);
        this.awaits_response &= buf.filled().len() == before;
        this.traffic.read.fetch_add((buf.filled().len() - before) as u64, Relaxed);
        polled
    }
}

impl<S: AsyncWrite + Unpin> Metered<S> {
    fn count(&mut self, polled: Poll<std::io::Result<usize>>) -> Poll<std::io::Result<usize>> {
        if let Poll::Ready(Ok(written)) = &polled {
            self.awaits_response = true;
            self.traffic.written.fetch_add(*written as u64, Relaxed);
        }
        self.traffic.stalled.store(polled.is_pending(), Relaxed);
        polled
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Metered<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<std::io::Result<usize>> {
        let this = self.get_mut();
        let polled = Pin::new(&mut this.inner).poll_write(cx, buf);
        this.count(polled)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[std::io::IoSlice<'_>],
    ) -> Poll<std::io::Result<usize>> {
        let this = self.get_mut();
        let polled = Pin::new(&mut this.inner).poll_write_vectored(cx, bufs);
        this.count(polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        let this = self.get_mut();
        let polled = Pin::new(&mut this.inner).poll_flush(cx);
        // A TLS stream takes bytes into its own buffer and shows only here that the socket is full.
        this.traffic.stalled.store(polled.is_pending(), Relaxed);
        polled
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.get_mut().inner).poll_shutdown(cx)
    }
}
