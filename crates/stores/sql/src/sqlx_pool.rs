//! The pool of sqlx, with what PostgreSQL and MySQL need on top of it.
//!
//! Invariants
//! - A connection on which anything but a clean response of the server happened (broken, timed out, read-only, a future that was
//!   dropped in the middle) is closed, never pooled. [`crate::hanging`] says when.
//! - After such a failure, idle connections are checked before they are used again. Otherwise they are not: a round trip before
//!   every statement would halve the hot path.
//! - A connection with session settings of its own is kept warm or closed. The next caller checks [`Link::has_settings`].
//! - Secrets are read again before a connection may be opened.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use sqlx::{
    ConnectOptions, Connection, Database,
    pool::{PoolConnection, PoolOptions},
};
use tokio::time::{Instant, error::Elapsed, timeout};

use crate::{
    errors::{Driver, Error},
    hanging::{Hanging, Sessions},
};

/// As many as run statements all the time: the poll, the settles next to it, the inbox.
const WARM_MAX: usize = 3;
/// Then it goes back to the pool, which closes connections that have become too old.
const WARM_FOR: Duration = Duration::from_secs(300);
/// While there are idle connections, secrets are read this often: the pool replaces one that is old or broken, and by then
/// a token may have expired.
const REFRESH_EVERY: Duration = Duration::from_secs(1);
/// A connection that is not used for so long goes back to the pool, which closes it after as long again.
const UNUSED_FOR: Duration = Duration::from_secs(20);
/// While a new connection cannot be opened, as on a full server, the pool is asked this often for one that became free.
const FREED_EVERY: Duration = Duration::from_millis(500);
/// A health check waits this long for a connection before it looks for the reason.
pub const REASON_AFTER: Duration = Duration::from_millis(500);
/// How long that look may take once `connectTimeout` is over.
const REASON_TIMEOUT: Duration = Duration::from_secs(2);

type Options<DB> = <<DB as Database>::Connection as Connection>::Options;

/// Asks the server of a connection whether it accepts writes.
pub type Writable<C> = for<'c> fn(&'c mut C) -> Pin<Box<dyn Future<Output = Result<bool, sqlx::Error>> + Send + 'c>>;

/// When a connection last failed.
type LastFailure = Arc<Mutex<Option<Instant>>>;

/// The pool and what is known about it.
pub struct SqlxPool<DB: Database> {
    pool: sqlx::Pool<DB>,
    statement_timeout: Duration,
    last_failure: LastFailure,
    waiting: AtomicU32,
    /// Each [`Link`] has a clone. The size of the pool also counts the connections that it tries to open.
    links: Arc<()>,
    refreshed: Mutex<Instant>,
    /// Connections that ran a statement a moment ago, and when. They are used next: sqlx hands connections out in turn, so the poll
    /// would run in another process of the server each time, whose plans and data the processor has forgotten.
    warm: Mutex<Vec<(Link<DB>, Instant)>>,
    /// Statements whose callers have given up.
    pub hanging: Arc<Hanging<DB>>,
    /// Held while a caller opens a connection to find out why the pool has none.
    probing: tokio::sync::Mutex<()>,
}

impl<DB: Database> SqlxPool<DB> {
    /// Opens nothing yet.
    pub fn new(
        options: PoolOptions<DB>,
        connect: Options<DB>,
        statement_timeout: Duration,
        writable: Writable<DB::Connection>,
        sessions: Sessions<DB::Connection>,
    ) -> Self {
        let last_failure = LastFailure::default();
        let failure = last_failure.clone();
        let options = options.test_before_acquire(false).before_acquire(move |conn, meta| {
            let is_suspect = failure.lock().is_some_and(|at| meta.idle_for >= at.elapsed());
            if is_suspect { writable(conn) } else { Box::pin(std::future::ready(Ok(true))) }
        });
        let pool = options.idle_timeout(UNUSED_FOR).connect_lazy_with(connect);
        let refreshed = Mutex::new(Instant::now());
        let hanging = Arc::new(Hanging::new(pool.clone(), sessions));
        Self {
            hanging,
            probing: tokio::sync::Mutex::default(),
            pool,
            statement_timeout,
            last_failure,
            waiting: AtomicU32::new(0),
            links: Arc::default(),
            refreshed,
            warm: Mutex::default(),
        }
    }

    /// For the connections that are opened from now on.
    pub fn set_connect_options(&self, options: Options<DB>) {
        self.pool.set_connect_options(options);
    }

    /// Open connections, idle ones, callers that wait.
    pub fn gauges(&self) -> (u32, u32, u32) {
        let idle = u32::try_from(self.pool.num_idle() + self.warm.lock().len()).unwrap_or(u32::MAX);
        (self.pool.size(), idle, self.waiting.load(Ordering::Relaxed))
    }

    /// Closes every connection.
    pub async fn close(&self) {
        let closing = self.pool.close();
        // From here on none is added.
        self.warm.lock().clear();
        closing.await;
    }

    /// When a connection last failed, or the server was found to be read-only.
    pub fn last_failure(&self) -> Option<Instant> {
        *self.last_failure.lock()
    }

    /// The server is not what it was: idle connections are checked before they are used again.
    pub fn revalidate_idle(&self) {
        *self.last_failure.lock() = Some(Instant::now());
    }

    /// A connection. While the server refuses, it is tried until `connectTimeout` is over, so that a restart of the server goes unnoticed.
    ///
    /// sqlx only says that time ran out, so `reason` is asked why: then, or after `reason_after`. Silence is no reason before
    /// the time is over, because the login may be slow. `connect_error` adds the address and a hint to an error. Among warm
    /// connections, one is preferred whose [`Link::has_settings`] is `with_settings`.
    pub async fn get<D: Driver<Error = sqlx::Error>, Reason: Future<Output = Option<Error<D>>>>(
        &self,
        with_settings: bool,
        reason_after: Option<Duration>,
        refresh_secrets: impl FnOnce() -> Result<(), Error<D>>,
        reason: impl Fn() -> Reason,
        connect_error: impl FnOnce(sqlx::Error) -> Error<D>,
    ) -> Result<Link<DB>, Error<D>> {
        // Counted before the look at what is kept warm: a task that would keep one more sees that another one waits.
        self.waiting.fetch_add(1, Ordering::SeqCst);
        let _waiting = Waiting(&self.waiting);
        if let Some(link) = self.take_warm(with_settings) {
            return Ok(link);
        }
        if self.pool.num_idle() == 0 {
            refresh_secrets()?;
        } else if self.refreshed.lock().elapsed() >= REFRESH_EVERY {
            // An idle connection may well do without them.
            let _ = refresh_secrets();
            *self.refreshed.lock() = Instant::now();
        }
        let reason = || async {
            // A server that responds gets one such connection at a time. A silent one delays no caller for long.
            let _turn = timeout(REASON_AFTER / 2, self.probing.lock()).await;
            reason().await
        };
        let early_reason = async {
            tokio::time::sleep(reason_after?).await;
            // If the server takes no more connections, the pool waits for one of its own.
            let has_connections = || Arc::strong_count(&self.links) > 1 || self.pool.num_idle() > 0;
            Box::pin(reason()).await.filter(|error| !(error.lacks_resources() && has_connections()))
        };
        let freed = async {
            loop {
                tokio::time::sleep(FREED_EVERY).await;
                // It comes without the check after a failure.
                let is_trusted = self.last_failure.lock().is_none_or(|at| at.elapsed() > 2 * UNUSED_FOR);
                if is_trusted && let Some(inner) = self.pool.try_acquire() {
                    break inner;
                }
            }
        };
        // Boxed: the future of every statement would have room for a whole login, and so would its stack.
        let mut opening = Box::pin(self.pool.acquire());
        let acquired = tokio::select! {
            biased;
            acquired = &mut opening => acquired,
            inner = freed => {
                // A slow login goes on, or the pool would never grow. MySQL also blocks a host that abandons many.
                let mut closed = self.pool.close_event();
                tokio::spawn(async move { drop(closed.do_until(opening).await) });
                Ok(inner)
            }
            // Without a reason the server is there, and all connections are in use.
            Some(error) = early_reason => return Err(error),
        };
        let inner = match acquired {
            Ok(inner) => inner,
            Err(error @ sqlx::Error::PoolTimedOut) => {
                // A server that has refused until now may accept the connection that asks for the reason.
                let are_all_in_use =
                    Arc::strong_count(&self.links) > self.pool.options().get_max_connections() as usize;
                let otherwise = if are_all_in_use { Error::Busy } else { Error::Sql(error) };
                return Err(match timeout(REASON_TIMEOUT, Box::pin(reason())).await {
                    Ok(reason) => reason.unwrap_or(otherwise),
                    Err(_) => connect_error(self.silence()),
                });
            }
            Err(error @ sqlx::Error::PoolClosed) => return Err(Error::Sql(error)),
            Err(error) => return Err(connect_error(error)),
        };
        Ok(Link {
            inner: Some(inner),
            hanging: self.hanging.clone(),
            is_running: false,
            timeout: self.statement_timeout,
            in_transaction: false,
            has_settings: false,
            is_dirty: false,
            last_failure: self.last_failure.clone(),
            acquired: Instant::now(),
            _counted: self.links.clone(),
        })
    }

    fn silence(&self) -> sqlx::Error {
        let limit = self.pool.options().get_acquire_timeout();
        let text = format!("no response within database.connectTimeout ({limit:?})");
        std::io::Error::new(std::io::ErrorKind::TimedOut, text).into()
    }

    fn take_warm(&self, with_settings: bool) -> Option<Link<DB>> {
        let mut warm = self.warm.lock();
        warm.sort_by_key(|(link, used)| (link.has_settings == with_settings, *used));
        while let Some((mut link, used)) = warm.pop() {
            if self.last_failure.lock().is_none_or(|failure| used > failure) {
                return Some(link);
            }
            // The pool would take it for one that was just used.
            link.is_dirty = true;
        }
        None
    }

    /// Keeps a connection at hand that has responded well; it is used next. Returns one that is not kept.
    pub fn keep_warm(&self, link: Link<DB>) -> Option<Link<DB>> {
        let mut warm = self.warm.lock();
        warm.retain(|(_, used)| used.elapsed() < UNUSED_FOR);
        let is_wanted = self.waiting.load(Ordering::SeqCst) > 0;
        let is_fit = !link.is_dirty && !link.in_transaction && link.acquired.elapsed() < WARM_FOR;
        if !is_fit || warm.len() >= WARM_MAX || is_wanted || self.pool.is_closed() {
            return Some(link);
        }
        warm.push((link, Instant::now()));
        None
    }
}

/// Opens a connection outside the pool, and returns the error if that fails. The caller limits the time.
pub async fn probe<DB: Database>(options: Options<DB>) -> Option<sqlx::Error> {
    match Box::pin(options.connect()).await {
        Err(error) => Some(error),
        Ok(conn) => {
            // Not `close_hard`: over TLS it waits until the server ends the connection.
            conn.close().await.ok();
            None
        }
    }
}

struct Waiting<'a>(&'a AtomicU32);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

/// A connection that goes back to the pool only when the last thing on it was a clean response.
pub struct Link<DB: Database> {
    /// `None` only while it is dropped.
    inner: Option<PoolConnection<DB>>,
    hanging: Arc<Hanging<DB>>,
    /// The server has not responded to its last statement.
    is_running: bool,
    /// Longest wait for the response to a statement.
    pub timeout: Duration,
    /// It holds a transaction or a lock.
    pub in_transaction: bool,
    /// Its session has settings that a new connection lacks.
    pub has_settings: bool,
    is_dirty: bool,
    last_failure: LastFailure,
    acquired: Instant,
    _counted: Arc<()>,
}

impl<DB: Database> Link<DB> {
    /// The connection for one statement, whose result must go to [`Link::record`].
    pub fn start(&mut self) -> &mut DB::Connection {
        (self.is_dirty, self.is_running) = (true, true);
        self.inner.as_deref_mut().unwrap_or_else(|| unreachable!("a link has its connection until it is dropped"))
    }

    /// The connection, to look at.
    pub fn connection(&self) -> Option<&DB::Connection> {
        self.inner.as_deref()
    }

    /// Notes whether the connection can be used after this result.
    pub fn record<T, D: Driver<Error = sqlx::Error>>(
        &mut self,
        result: Result<Result<T, sqlx::Error>, Elapsed>,
    ) -> Result<T, Error<D>> {
        self.is_running = result.is_err();
        // Otherwise each connection would keep buffers of twice the largest payload that it has ever carried.
        if let Some(conn) = &mut self.inner {
            conn.shrink_buffers();
        }
        let result = result.map_or(Err(Error::Timeout(self.timeout)), |result| result.map_err(Error::Sql));
        match &result {
            Err(error) if error.ends_connection() => self.discard(),
            _ => self.is_dirty = false,
        }
        result
    }

    /// Whether its state is unknown.
    pub fn is_dirty(&self) -> bool {
        self.is_dirty
    }

    /// Closes the connection instead of pooling it. The idle ones are checked before they are used again.
    pub fn discard(&mut self) {
        self.is_dirty = true;
        *self.last_failure.lock() = Some(Instant::now());
    }
}

impl<DB: Database> Drop for Link<DB> {
    fn drop(&mut self) {
        let Some(mut conn) = self.inner.take() else { return };
        if self.is_dirty || self.in_transaction || self.has_settings {
            conn.close_on_drop();
        }
        if self.is_running
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            conn.shrink_buffers();
            runtime.spawn(self.hanging.clone().close_when_idle(conn));
        }
    }
}

#[cfg(test)]
mod tests {
    use queuebox_core::FaultCode;

    use std::cell::Cell;

    use queuebox_core::Class;
    use sqlx::Sqlite;

    use super::*;

    #[derive(Debug)]
    struct Any;

    impl Driver for Any {
        type Error = sqlx::Error;
        type Code = ();
        const NAME: &str = "";
        const FIELD: &str = "";
        const READ_ONLY: &str = "";
        const RIGHTS: &str = "";

        fn code(_: &sqlx::Error) -> Option<()> {
            None
        }

        fn text(error: &sqlx::Error) -> String {
            error.to_string()
        }

        fn summary(_: &sqlx::Error) -> Option<String> {
            None
        }

        fn classify(_: &sqlx::Error) -> (Class, FaultCode) {
            (Class::Transient, FaultCode::Other(""))
        }

        fn ends_connection(_: &sqlx::Error) -> bool {
            true
        }
    }

    #[tokio::test]
    async fn secrets_are_read_before_an_idle_connection_may_be_replaced() {
        let (options, minute) = ("sqlite::memory:".parse().unwrap(), Duration::from_secs(60));
        let sessions = Sessions { ask: |_, _| Box::pin(async { Ok(Vec::new()) }), oldest_statement: "" };
        let pool =
            SqlxPool::<Sqlite>::new(PoolOptions::new(), options, minute, |_| Box::pin(async { Ok(true) }), sessions);
        pool.pool.acquire().await.unwrap().return_to_pool().await;
        assert_eq!(pool.pool.num_idle(), 1);
        *pool.refreshed.lock() -= REFRESH_EVERY;
        let is_read = Cell::new(false);
        let unreadable = || {
            is_read.set(true);
            Err(Error::<Any>::Timeout(minute))
        };
        pool.get(false, None, unreadable, || async { None }, Error::Sql).await.unwrap();
        assert!(is_read.get());
    }
}
