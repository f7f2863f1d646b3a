//! Connections of the data port, and how it stops (contract 12.4).
//!
//! ```text
//!   serving ──stop──► still accepting (shutdownDelay) ──► new requests get 503, those in progress finish ──► closed
//! ```

use std::{convert::Infallible, future::Future, sync::Arc, sync::atomic::Ordering::Relaxed, time::Duration};

use axum::extract::ConnectInfo;
use hyper::{Request, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinSet,
};
use tokio_util::{either::Either, sync::CancellationToken};

use super::{
    DataPort,
    finish_on_drop::FinishOnDrop,
    header_case::{HEAD_BYTES_MAX, HeadLog, Logged},
};

/// More headers than this get 431 too. The parser needs a number.
const HEADERS_MAX: usize = 256;
/// How long a stop waits for a client that does not read its response.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);
/// Wait after a failed accept, for example when no file descriptor is left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

impl DataPort {
    /// Serves `listener` until `stop` resolves. Then it continues for `shutdown_delay`, since routers need time to
    /// notice. After that it responds to new requests with 503, and returns when the requests in progress have
    /// finished and no webhook waits for the inbox. Dropping the future closes all connections.
    pub async fn serve(
        self: Arc<Self>,
        listener: TcpListener,
        stop: impl Future<Output = ()> + Send,
        shutdown_delay: Duration,
    ) {
        self.serve_with(Vec::new(), listener, stop, shutdown_delay).await;
    }

    /// Like [`serve`](Self::serve), and also serves connections that were `accepted` before this port existed.
    pub async fn serve_with(
        self: Arc<Self>,
        accepted: Vec<TcpStream>,
        listener: TcpListener,
        stop: impl Future<Output = ()> + Send,
        shutdown_delay: Duration,
    ) {
        let closing = CancellationToken::new();
        let permits = Arc::new(Semaphore::new(self.config.connections_max));
        let mut connections = JoinSet::new();
        for stream in accepted {
            let Ok(permit) = permits.clone().acquire_owned().await else { break };
            connections.spawn(self.clone().connection(stream, closing.clone(), permit));
        }
        let drained = self.drained(stop, shutdown_delay);
        tokio::pin!(drained);
        loop {
            tokio::select! {
                () = &mut drained => break,
                Some(_) = connections.join_next() => {}
                Some((stream, permit)) = self.replaced.run_until_cancelled(accept(&listener, &permits)) => {
                    connections.spawn(self.clone().connection(stream, closing.clone(), permit));
                }
            }
        }
        drop(listener);
        closing.cancel();
        while connections.join_next().await.is_some() {}
    }

    /// Leaves new connections to another data port on the same socket. Each open connection is closed after its next
    /// response, so that few are left when this port stops.
    pub fn hand_over(&self) {
        self.replaced.cancel();
    }

    async fn drained(&self, stop: impl Future<Output = ()> + Send, shutdown_delay: Duration) {
        stop.await;
        self.stopping.store(!shutdown_delay.is_zero(), Relaxed);
        tokio::time::sleep(shutdown_delay).await;
        self.refusing.store(true, Relaxed);
        self.requests.close();
        self.requests.wait().await;
        for route in self.routes.values() {
            route.intake.drained().await;
        }
    }

    async fn connection(self: Arc<Self>, stream: TcpStream, closing: CancellationToken, _permit: OwnedSemaphorePermit) {
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "TCP_NODELAY cannot be set");
        }
        // On a port for both families an IPv4 client has an address such as ::ffff:10.0.0.7.
        let peer = stream.peer_addr().ok().map(|peer| std::net::SocketAddr::new(peer.ip().to_canonical(), peer.port()));
        let log = HeadLog::new(&self.config.heads);
        let (stream, half_read) = (Logged::new(stream, log.clone()), log.clone());
        let idle_timeout = self.config.idle_timeout;
        let service = service_fn(move |mut request: Request<Incoming>| {
            let (port, log) = (self.clone(), log.clone());
            // For the log of the admin API, where it is on this port.
            if let (Some(peer), true) = (peer, port.config.fallback.is_some()) {
                request.extensions_mut().insert(ConnectInfo(peer));
            }
            let is_webhook = port.route(request.uri().path()).is_some();
            let handling = Box::pin(async move {
                let mut response = port.handle(request, log.take()).await;
                if port.replaced.is_cancelled() || port.stopping.load(Relaxed) {
                    response.headers_mut().insert(http::header::CONNECTION, http::HeaderValue::from_static("close"));
                }
                Ok::<_, Infallible>(response)
            });
            // hyper drops this future when the sender hangs up. A webhook must still be stored and counted then.
            if is_webhook { Either::Left(FinishOnDrop::new(handling)) } else { Either::Right(handling) }
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(idle_timeout)
            .max_header_size(HEAD_BYTES_MAX)
            .max_headers(HEADERS_MAX)
            .serve_connection(TokioIo::new(stream), service);
        tokio::pin!(connection);
        let ended = tokio::select! {
            ended = connection.as_mut() => ended,
            // No request is lost with it, and its rest may never arrive.
            () = closing.cancelled() => if half_read.holds_half_a_head() {
                Ok(())
            } else {
                connection.as_mut().graceful_shutdown();
                // Only a response that is being sent is left.
                tokio::time::timeout(ANSWER_TIME_MAX, connection).await.unwrap_or(Ok(()))
            }
        };
        if let Err(error) = ended {
            tracing::debug!(error = %crate::client::chain(&error), "connection to the data port ended");
        }
    }
}

async fn accept(listener: &TcpListener, permits: &Arc<Semaphore>) -> (TcpStream, OwnedSemaphorePermit) {
    loop {
        // The semaphore is never closed.
        let Ok(permit) = permits.clone().acquire_owned().await else { return std::future::pending().await };
        match listener.accept().await {
            Ok((stream, _)) => return (stream, permit),
            Err(error) => {
                tracing::warn!(%error, "the data port cannot accept a connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}
