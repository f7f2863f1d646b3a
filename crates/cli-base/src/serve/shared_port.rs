//! The start of a worker that has one port for everything.
//!
//! That port must respond to health checks, so it cannot refuse connections. Instead, a connection that begins with a
//! `POST` stays unread until the data port takes it over.

use std::net::SocketAddr;

use axum::{Router, http::header, middleware::map_response, response::Response, serve::Listener};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::mpsc,
    task::JoinSet,
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

/// Further webhooks get 503, so that file descriptors are left for the database.
const WAITING_MAX: usize = 512;

type Connection = (TcpStream, SocketAddr);

pub(super) struct SharedPort {
    started: CancellationToken,
    sorting: AbortOnDropHandle<Vec<TcpStream>>,
    _responding: AbortOnDropHandle<std::io::Result<()>>,
}

impl SharedPort {
    pub fn start(listener: TcpListener, address: SocketAddr, router: Router) -> Self {
        let started = CancellationToken::new();
        let (others, connections) = mpsc::unbounded_channel();
        // A connection that stayed open would never reach the worker.
        let close = map_response(|response: Response| async { ([(header::CONNECTION, "close")], response) });
        let responding = axum::serve(OtherConnections { connections, address }, router.layer(close));
        Self {
            sorting: AbortOnDropHandle::new(tokio::spawn(sort(listener, others, started.clone()))),
            _responding: AbortOnDropHandle::new(tokio::spawn(responding.into_future())),
            started,
        }
    }

    /// Stops accepting connections, and returns those that wait for the data port.
    pub async fn finish(self) -> Vec<TcpStream> {
        self.started.cancel();
        self.sorting.await.unwrap_or_default()
    }
}

/// Returns the connections of webhooks, and those that have sent nothing yet. The rest goes to `others` at once.
async fn sort(
    mut listener: TcpListener,
    others: mpsc::UnboundedSender<Connection>,
    started: CancellationToken,
) -> Vec<TcpStream> {
    let (mut waiting, mut unsorted) = (Vec::new(), JoinSet::new());
    loop {
        tokio::select! {
            () = started.cancelled() => break,
            connection = Listener::accept(&mut listener) => {
                unsorted.spawn(first_byte(connection, started.clone()));
            }
            Some(Ok((connection, byte))) = unsorted.join_next() => {
                if started.is_cancelled() || (byte == b'P' && waiting.len() < WAITING_MAX) {
                    waiting.push(connection.0);
                } else {
                    let _ = others.send(connection);
                }
            }
        }
    }
    waiting.extend(unsorted.join_all().await.into_iter().map(|((stream, _), _)| stream));
    waiting
}

/// Looks at the first letter of the method without taking it. It is 0 if none comes.
async fn first_byte(connection: Connection, started: CancellationToken) -> (Connection, u8) {
    let mut first = [0];
    started.run_until_cancelled(connection.0.peek(&mut first)).await;
    (connection, first[0])
}

struct OtherConnections {
    connections: mpsc::UnboundedReceiver<Connection>,
    address: SocketAddr,
}

impl Listener for OtherConnections {
    type Io = TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> Connection {
        match self.connections.recv().await {
            Some(connection) => connection,
            None => std::future::pending().await,
        }
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        Ok(self.address)
    }
}
