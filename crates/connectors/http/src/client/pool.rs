//! Kept connections to one origin. The last one used goes first, so that surplus ones expire.

use std::{
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use http::HeaderMap;
use http_body_util::Full;
use hyper::client::conn::http1::SendRequest;
use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit},
    time::Instant,
};
use tokio_util::task::AbortOnDropHandle;

use super::progress::Traffic;

/// How long an idle connection is kept. Many servers close theirs after 60 or 75 seconds. Closing first avoids
/// sending a request into a closing connection.
const IDLE_MAX: Duration = Duration::from_secs(45);
/// Maximum age of a connection, so that new addresses of a receiver are found.
const AGE_MAX: Duration = Duration::from_secs(300);

/// Idle connections take memory too, so a process keeps no more than this, however many files it may open.
const IN_PROCESS_MAX: u64 = 2_048;

/// The idle connections of all Destinations. Three quarters of the open files are left for requests, webhooks and probes.
static PLACES_IN_PROCESS: LazyLock<Semaphore> = LazyLock::new(|| {
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    Semaphore::new((files / 4).min(IN_PROCESS_MAX) as usize)
});

/// Counts an idle connection for its Destination, and for the process.
struct Place {
    _in_destination: OwnedSemaphorePermit,
    _in_process: SemaphorePermit<'static>,
}

/// One open connection. Dropping it closes it at once.
pub(super) struct Connection {
    pub(super) sender: SendRequest<Full<Bytes>>,
    pub(super) traffic: Arc<Traffic>,
    generation: u64,
    opened: Instant,
    free_until: Instant,
    _driver: AbortOnDropHandle<()>,
}

impl Connection {
    pub(super) fn new(
        sender: SendRequest<Full<Bytes>>,
        traffic: Arc<Traffic>,
        generation: u64,
        driver: AbortOnDropHandle<()>,
    ) -> Self {
        let opened = Instant::now();
        Self { sender, traffic, generation, opened, free_until: opened, _driver: driver }
    }

    fn is_usable(&self, generation: u64, now: Instant) -> bool {
        self.generation == generation && now < self.free_until && !self.sender.is_closed()
    }
}

pub(super) struct Pool {
    idle: Mutex<Vec<(Connection, Place)>>,
    places: Arc<Semaphore>,
    closed: AtomicBool,
}

impl Pool {
    pub(super) fn new(places: Arc<Semaphore>) -> Self {
        Self { idle: Mutex::new(Vec::new()), places, closed: AtomicBool::new(false) }
    }

    /// The connection that was used last, if one is still good.
    pub(super) fn take(&self, generation: u64) -> Option<Connection> {
        let now = Instant::now();
        let mut idle = self.idle.lock();
        while let Some((connection, _)) = idle.pop() {
            if connection.is_usable(generation, now) {
                return Some(connection);
            }
        }
        None
    }

    /// Keeps `connection` for the next request, unless the response's headers or its state forbid that.
    pub(super) fn give_back(&self, mut connection: Connection, answer: &HeaderMap, generation: u64) {
        let now = Instant::now();
        // A stalled write means that the receiver responded before it had read the request: the rest is still in our
        // buffer.
        if connection.sender.is_closed() || connection.traffic.is_stalled() || self.closed.load(Relaxed) {
            return;
        }
        connection.free_until = (now + idle_limit(answer)).min(connection.opened + AGE_MAX);
        if !connection.is_usable(generation, now) {
            return;
        }
        self.push(connection);
    }

    /// Keeps a connection that has carried no request yet.
    pub(super) fn keep_new(&self, mut connection: Connection) {
        connection.free_until = connection.opened + IDLE_MAX;
        self.push(connection);
    }

    fn push(&self, connection: Connection) {
        let mut idle = self.idle.lock();
        if !self.closed.load(Relaxed)
            && let Ok(in_destination) = self.places.clone().try_acquire_owned()
            && let Ok(in_process) = PLACES_IN_PROCESS.try_acquire()
        {
            idle.push((connection, Place { _in_destination: in_destination, _in_process: in_process }));
        }
    }

    /// Closes connections that have expired.
    pub(super) fn prune(&self, generation: u64) {
        let now = Instant::now();
        let mut idle = self.idle.lock();
        idle.retain(|(connection, _)| connection.is_usable(generation, now));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.idle.lock().is_empty()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Relaxed)
    }

    pub(super) fn close(&self) {
        self.closed.store(true, Relaxed);
        self.clear();
    }

    pub(super) fn clear(&self) {
        self.idle.lock().clear();
    }
}

/// How long the server keeps the connection (`Keep-Alive: timeout=<seconds>`), minus one second for the network.
fn idle_limit(answer: &HeaderMap) -> Duration {
    let stated = answer
        .get("keep-alive")
        .and_then(|value| value.to_str().ok())
        .and_then(|value| value.split(',').find_map(|part| part.trim().strip_prefix("timeout=")?.parse::<u64>().ok()));
    match stated {
        Some(seconds) => Duration::from_secs(seconds.saturating_sub(1)).min(IDLE_MAX),
        None => IDLE_MAX,
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn the_servers_own_limit_is_kept() {
        let mut answer = HeaderMap::new();
        assert_eq!(idle_limit(&answer), IDLE_MAX);
        answer.insert("keep-alive", HeaderValue::from_static("timeout=5, max=100"));
        assert_eq!(idle_limit(&answer), Duration::from_secs(4));
        answer.insert("keep-alive", HeaderValue::from_static("timeout=600"));
        assert_eq!(idle_limit(&answer), IDLE_MAX);
    }
}
