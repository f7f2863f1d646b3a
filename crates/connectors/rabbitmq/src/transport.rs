//! Puts [`Frames`] between a socket and the client library.
//!
//! lapin takes the type of its socket from its runtime, so this needs a runtime that differs from Tokio in that type.

use std::{
    io::{self, IoSlice},
    net::SocketAddr,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};

use async_rs::{Runtime, Tokio, traits::Reactor, util::RuntimeParts};
use futures::{AsyncRead, AsyncWrite, Stream};
use lapin::tcp::AsyncTcpStream;

use crate::{frames::Frames, throttle::Throttle};

/// Size of one read from the socket.
const READ_BYTES: usize = 64 * 1024;

/// A socket, with TLS or without.
type Socket = AsyncTcpStream<<Tokio as Reactor>::TcpStream>;

/// A socket whose incoming frames are rewritten.
pub(crate) struct Transport {
    socket: Socket,
    frames: Frames,
    /// 0 until it is negotiated.
    frame_max: Arc<AtomicUsize>,
    throttle: Arc<Throttle>,
    buffer: Vec<u8>,
    /// The start of a frame that is not complete yet.
    input: Vec<u8>,
    output: Vec<u8>,
    /// How much of `output` the client library has read.
    handed_over: usize,
}

impl Transport {
    pub(crate) fn new(socket: Socket, frame_max: Arc<AtomicUsize>, throttle: Arc<Throttle>) -> Self {
        let (buffer, input, output) = (vec![0; READ_BYTES], Vec::new(), Vec::new());
        Self { socket, frames: Frames::default(), frame_max, throttle, buffer, input, output, handed_over: 0 }
    }
}

impl AsyncRead for Transport {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut [u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        while this.handed_over == this.output.len() {
            this.output.clear();
            this.handed_over = 0;
            ready!(this.throttle.poll_ready(context));
            let read = ready!(Pin::new(&mut this.socket).poll_read(context, &mut this.buffer))?;
            if read == 0 {
                return Poll::Ready(Ok(0));
            }
            this.throttle.count(read);
            this.input.extend_from_slice(&this.buffer[..read]);
            let used = this.frames.rewrite(&this.input, &mut this.output, this.frame_max.load(Relaxed));
            this.input.drain(..used);
        }
        let size = io::Read::read(&mut &this.output[this.handed_over..], into)?;
        this.handed_over += size;
        Poll::Ready(Ok(size))
    }
}

impl AsyncWrite for Transport {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(context, slices)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(context)
    }
}

/// The timers of Tokio. Sockets are opened by [`crate::link`].
#[derive(Debug, Clone)]
pub(crate) struct Timers(Tokio);

/// The current runtime, for a connection over a [`Transport`].
pub(crate) fn runtime() -> Runtime<RuntimeParts<Tokio, Timers>> {
    Runtime::new(RuntimeParts::new(Tokio::current(), Timers(Tokio::current())))
}

impl Reactor for Timers {
    type TcpStream = Transport;
    type Sleep = <Tokio as Reactor>::Sleep;

    fn register<H>(&self, _socket: H) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + 'static> {
        Err::<Transport, _>(io::ErrorKind::Unsupported.into())
    }

    fn sleep(&self, duration: Duration) -> Self::Sleep {
        self.0.sleep(duration)
    }

    fn interval(&self, period: Duration) -> impl Stream<Item = Instant> + Send + 'static {
        self.0.interval(period)
    }

    fn tcp_connect_addr(&self, _address: SocketAddr) -> impl Future<Output = io::Result<Transport>> + Send + 'static {
        std::future::ready(Err(io::ErrorKind::Unsupported.into()))
    }
}
