//! A pool of connections, for drivers that have none.
//!
//! Invariants
//! - A connection on which anything but a clean answer happened is closed, never kept: its guard closes it unless told otherwise, so a
//!   future that is dropped in the middle does as well.
//! - The connection that was used last is used next: the server has its data at hand, and the others grow old and are closed.
//! - Secrets are read again whenever a connection is opened.

use std::{
    ops::{Deref, DerefMut},
    sync::Arc,
    time::Duration,
};

use deadpool::{
    Runtime,
    managed::{self, Manager, Metrics, Object, QueueMode, RecycleError, RecycleResult, TimeoutType, Timeouts},
};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

/// A connection that nobody used for so long is closed: firewalls forget it.
const IDLE_MAX: Duration = Duration::from_secs(600);
/// So is one that was opened so long ago.
const AGE_MAX: Duration = Duration::from_secs(1_800);
/// Pause between two tries to open a connection; it doubles up to the second one.
const PAUSE: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// How long a look at a connection may take that may be broken.
const LOOK_TIMEOUT: Duration = Duration::from_secs(2);
/// A health check waits this long for a connection before it looks for the reason.
const REASON_AFTER: Duration = Duration::from_millis(500);

/// Opens connections for a [`Pool`].
pub trait Connector: Send + Sync + 'static {
    /// A connection; dropping it closes it.
    type Connection: Send + 'static;
    /// Why there is none.
    type Error: Send;

    /// Opens one with the secrets of this moment.
    fn open(&self) -> impl Future<Output = Result<Self::Connection, Self::Error>> + Send;

    /// Whether a connection still works that was idle while another one broke, and whether its server accepts writes.
    fn is_usable(&self, connection: &mut Self::Connection) -> impl Future<Output = bool> + Send;

    /// Whether the next try may succeed within seconds: a server that is being restarted, not a wrong password.
    fn may_pass(&self, error: &Self::Error) -> bool;
}

/// Why there is no connection.
#[derive(Debug)]
pub enum PoolError<E> {
    /// All were in use.
    TimedOut,
    /// The server did not answer.
    Silent,
    /// The pool was closed.
    Closed,
    /// None could be opened.
    Connect(E),
}

impl<E> From<managed::PoolError<E>> for PoolError<E> {
    fn from(error: managed::PoolError<E>) -> Self {
        match error {
            managed::PoolError::Backend(error) => Self::Connect(error),
            managed::PoolError::Timeout(TimeoutType::Wait) => Self::TimedOut,
            managed::PoolError::Timeout(_) => Self::Silent,
            // The pool has a runtime and no hooks, so the other errors don't occur.
            _ => Self::Closed,
        }
    }
}

/// A limited number of connections, opened when they are needed.
pub struct Pool<C: Connector> {
    connections: managed::Pool<Lifecycle<C>>,
    doubt: Doubt,
    timeout: Duration,
}

/// Connections that were last used before this moment are looked at before they are used again.
#[derive(Clone, Default)]
struct Doubt(Arc<Mutex<Option<Instant>>>);

impl Doubt {
    fn raise(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    fn covers(&self, used: Instant) -> bool {
        self.0.lock().is_some_and(|raised| used <= raised)
    }
}

/// Opens connections, and decides which idle ones are used again.
struct Lifecycle<C> {
    connector: C,
    doubt: Doubt,
}

struct Entry<T> {
    connection: T,
    used: Instant,
}

impl<C: Connector> Manager for Lifecycle<C> {
    type Type = Entry<C::Connection>;
    type Error = C::Error;

    async fn create(&self) -> Result<Self::Type, C::Error> {
        Ok(Entry { connection: self.connector.open().await?, used: Instant::now() })
    }

    async fn recycle(&self, idle: &mut Self::Type, metrics: &Metrics) -> RecycleResult<C::Error> {
        if idle.used.elapsed() > IDLE_MAX || metrics.age() > AGE_MAX {
            return Err(RecycleError::message("too old"));
        }
        if self.doubt.covers(idle.used) && !self.connector.is_usable(&mut idle.connection).await {
            return Err(RecycleError::message("broken"));
        }
        Ok(())
    }
}

impl<C: Connector> Pool<C> {
    /// Of `size` connections. `timeout` is for waiting for a free one, and for opening one: while the server refuses, it is tried until the time is over,
    /// so that a restart of the server goes unnoticed.
    pub fn new(connector: C, size: u32, timeout: Duration) -> Self {
        let doubt = Doubt::default();
        let builder = managed::Pool::builder(Lifecycle { connector, doubt: doubt.clone() })
            .max_size(size as usize)
            .queue_mode(QueueMode::Lifo)
            .runtime(Runtime::Tokio1);
        #[allow(clippy::expect_used, reason = "only a builder without a runtime fails")]
        let connections = builder.build().expect("a pool");
        Self { connections, doubt, timeout }
    }

    /// A connection.
    ///
    /// # Errors
    /// None was free in time, or the server refused.
    pub async fn get(&self) -> Result<Pooled<C>, PoolError<C::Error>> {
        let deadline = Instant::now() + self.timeout;
        let mut pause = PAUSE;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.try_once(left, left).await {
                Err(PoolError::Connect(error))
                    if self.connector().may_pass(&error) && Instant::now() + pause < deadline =>
                {
                    sleep(pause).await;
                    pause = (pause * 2).min(PAUSE_MAX);
                }
                result => return result,
            }
        }
    }

    /// A connection, or soon the reason why there is none.
    ///
    /// # Errors
    /// As [`Pool::get`], without further tries to open one.
    pub async fn get_or_reason(&self) -> Result<Pooled<C>, PoolError<C::Error>> {
        match self.try_once(REASON_AFTER, self.timeout).await {
            Err(PoolError::TimedOut) => {}
            result => return result,
        }
        // Those who have the others may all be waiting for the server. When one can be opened, they are merely in use.
        let opened = timeout(self.timeout, self.connector().open()).await.map_err(|_| PoolError::Silent)?;
        drop(opened.map_err(PoolError::Connect)?);
        self.try_once(self.timeout.saturating_sub(REASON_AFTER), self.timeout).await
    }

    /// The server is not what it was: idle connections are looked at before they are used again.
    pub fn doubt(&self) {
        self.doubt.raise();
    }

    /// Open connections, idle ones, callers that wait.
    pub fn gauges(&self) -> (u32, u32, u32) {
        let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let status = self.connections.status();
        (number(status.size), number(status.available), number(status.waiting))
    }

    /// Removes the idle connections from the pool.
    pub fn take_idle(&self) -> Vec<C::Connection> {
        self.connections.retain(|_, _| false).removed.into_iter().map(|idle| idle.connection).collect()
    }

    /// Closes idle connections now, and the others when they come back.
    pub fn close(&self) {
        self.connections.close();
    }

    /// What opens the connections.
    pub fn connector(&self) -> &C {
        &self.connections.manager().connector
    }

    async fn try_once(&self, wait: Duration, open: Duration) -> Result<Pooled<C>, PoolError<C::Error>> {
        let timeouts = Timeouts { wait: Some(wait), create: Some(open), recycle: Some(LOOK_TIMEOUT) };
        let entry = self.connections.timeout_get(&timeouts).await?;
        Ok(Pooled { entry: Some(entry), is_clean: true, doubt: self.doubt.clone() })
    }
}

/// A connection of a [`Pool`].
pub struct Pooled<C: Connector> {
    /// Until it is dropped.
    entry: Option<Object<Lifecycle<C>>>,
    is_clean: bool,
    doubt: Doubt,
}

impl<C: Connector> Pooled<C> {
    /// Said before each statement (`false`) and after a clean answer (`true`): only a clean connection is kept.
    pub fn set_clean(&mut self, is_clean: bool) {
        self.is_clean = is_clean;
    }

    /// The server broke this connection, so the idle ones may be broken as well.
    pub fn doubt_others(&self) {
        self.doubt.raise();
    }
}

impl<C: Connector> Deref for Pooled<C> {
    type Target = C::Connection;

    fn deref(&self) -> &C::Connection {
        #[allow(clippy::expect_used, reason = "taken by `drop` alone")]
        &self.entry.as_ref().expect("a connection").connection
    }
}

impl<C: Connector> DerefMut for Pooled<C> {
    fn deref_mut(&mut self) -> &mut C::Connection {
        #[allow(clippy::expect_used, reason = "taken by `drop` alone")]
        &mut self.entry.as_mut().expect("a connection").connection
    }
}

impl<C: Connector> Drop for Pooled<C> {
    fn drop(&mut self) {
        match self.entry.take() {
            Some(mut entry) if self.is_clean => entry.used = Instant::now(),
            Some(entry) => drop(Object::take(entry)),
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    /// A server whose connections have numbers.
    #[derive(Default)]
    struct Server {
        opened: AtomicU32,
        /// So many tries are refused first.
        refuses: AtomicU32,
        password_is_wrong: bool,
        login_time: Duration,
        broken: Mutex<Vec<u32>>,
    }

    impl Connector for Arc<Server> {
        type Connection = u32;
        type Error = &'static str;

        async fn open(&self) -> Result<u32, &'static str> {
            sleep(self.login_time).await;
            if self.password_is_wrong {
                return Err("password");
            }
            if self.refuses.load(Ordering::Relaxed) > 0 {
                self.refuses.fetch_sub(1, Ordering::Relaxed);
                return Err("refused");
            }
            Ok(self.opened.fetch_add(1, Ordering::Relaxed))
        }

        async fn is_usable(&self, connection: &mut u32) -> bool {
            !self.broken.lock().contains(connection)
        }

        fn may_pass(&self, error: &&'static str) -> bool {
            *error == "refused"
        }
    }

    fn pool(server: &Arc<Server>) -> Pool<Arc<Server>> {
        Pool::new(server.clone(), 2, Duration::from_secs(30))
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_connection_is_used_next_and_a_doubtful_one_is_closed() {
        let server = Arc::new(Server::default());
        let pool = pool(&server);
        let (first, second) = (pool.get().await.unwrap(), pool.get().await.unwrap());
        assert_eq!(pool.gauges(), (2, 0, 0));
        drop(second);
        drop(first);
        assert_eq!((*pool.get().await.unwrap(), pool.gauges()), (0, (2, 1, 0)));
        let mut unanswered = pool.get().await.unwrap();
        unanswered.set_clean(false);
        drop(unanswered);
        assert_eq!((*pool.get().await.unwrap(), pool.gauges()), (1, (1, 0, 0)));
        server.broken.lock().push(1);
        tokio::time::advance(Duration::from_millis(1)).await;
        pool.doubt();
        assert_eq!(*pool.get().await.unwrap(), 2, "the broken one was looked at");
        tokio::time::advance(IDLE_MAX + PAUSE).await;
        assert_eq!(*pool.get().await.unwrap(), 3, "too old");
    }

    #[tokio::test(start_paused = true)]
    async fn callers_wait_for_a_free_connection() {
        let server = Arc::new(Server::default());
        let pool = pool(&server);
        let held = (pool.get().await.unwrap(), pool.get().await.unwrap());
        assert!(matches!(pool.get().await, Err(PoolError::TimedOut)));
        let (third, ()) = tokio::join!(pool.get(), async {
            tokio::task::yield_now().await;
            assert_eq!(pool.gauges().2, 1);
            drop(held.0);
        });
        assert_eq!(*third.unwrap(), 0);
        pool.close();
        assert!(matches!(pool.get().await, Err(PoolError::Closed)));
        drop(held.1);
        assert_eq!(pool.gauges().1, 0, "nothing comes back to a closed pool");
    }

    #[tokio::test(start_paused = true)]
    async fn a_restart_goes_unnoticed_and_a_wrong_password_does_not() {
        let server = Arc::new(Server { refuses: 20.into(), ..Server::default() });
        assert!(matches!(pool(&server).get_or_reason().await, Err(PoolError::Connect("refused"))));
        assert!(pool(&server).get().await.is_ok());
        let server = Arc::new(Server { password_is_wrong: true, ..Server::default() });
        let began = Instant::now();
        assert!(matches!(pool(&server).get().await, Err(PoolError::Connect("password"))));
        assert_eq!(began.elapsed(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn a_login_may_take_as_long_as_the_timeout() {
        let with_login_time =
            |seconds| pool(&Arc::new(Server { login_time: Duration::from_secs(seconds), ..Server::default() }));
        let slow = with_login_time(29);
        let held = (slow.get_or_reason().await.unwrap(), slow.get().await.unwrap());
        assert!(matches!(slow.get_or_reason().await, Err(PoolError::TimedOut)), "all are in use");
        drop(held);
        assert!(matches!(with_login_time(31).get_or_reason().await, Err(PoolError::Silent)));
    }
}
