//! Wake-up by LISTEN, on a connection of its own (contract 5.5).
//!
//! Invariants: losing a signal costs latency only, because the engine always has a timer as well. A fault of LISTEN is reported
//! and retried with back-off from 1 s to 30 s; it never makes the worker unready.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuebox_core::message::{Consumption, NewInboxRow};
use queuebox_sql::tls_bridge::Protocol;
use rand::RngExt;
use sqlx::{
    Executor,
    postgres::{PgListener, PgPoolOptions},
};
use tokio::sync::{Notify, watch};

use crate::{
    PostgresStore, Target,
    applications::{POLL_INSTEAD, PREPARE_FAILS},
    db::{Args, Mode, options},
    error::Error,
};

/// The channel on which the trigger notifies. The payload is the schema of the outbox; commands of earlier builds send none.
const CHANNEL: &str = "queuebox_outbox";
const BACKOFF_FIRST: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(30);

/// After so long without a signal the peer is asked whether it is still there.
const QUIET: Duration = Duration::from_secs(30);
/// It has so long to answer.
const ANSWER: Duration = Duration::from_secs(10);

/// What the trigger does for an insert.
const WAKE_WORKERS: &str = "
SELECT pg_notify($1, n.nspname) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
 WHERE c.oid = to_regclass('{outbox}') AND EXISTS (SELECT FROM {worker} w WHERE w.idle AND w.lease_expires_at > clock_timestamp())";

/// The same as a part of a statement of the worker `$1`, which need not wake itself. A hand-over has no round trip to spare.
pub(crate) const WAKE_OTHERS: &str = "
(SELECT count(pg_notify('queuebox_outbox', n.nspname)) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
  WHERE c.oid = to_regclass('{outbox}')
    AND EXISTS (SELECT FROM {worker} i WHERE i.worker <> $1 AND i.idle AND i.lease_expires_at > clock_timestamp()))";

/// Pull workers listen on this channel, for the name of their Source.
const WAKE_HANDLERS: &str = "SELECT pg_notify('queuebox_inbox', source) FROM unnest($1::text[]) AS source";

impl PostgresStore {
    /// Tells pull workers of stored messages. As a part of the insert, this would hold a lock of the whole server until the
    /// commit is on disk.
    pub(crate) async fn wake_handlers(&self, rows: &[NewInboxRow]) {
        let due = rows.iter().filter(|row| row.consumption == Consumption::Pull && row.delay_us == 0);
        let mut sources: Vec<&str> = due.map(|row| row.source.as_str()).collect();
        sources.dedup();
        if sources.is_empty() || matches!(self.config.wake_up, crate::WakeUp::Polling) {
            return;
        }
        if let Err(error) = Box::pin(self.db.rows(&self.sql(WAKE_HANDLERS), Args::new().bind(sources))).await {
            tracing::debug!("cannot notify pull workers: {error}");
        }
    }

    /// Tells idle workers of stored messages that are to be forwarded, which may be in their lanes.
    pub(crate) async fn wake_forwarding(&self, rows: &[NewInboxRow]) {
        if rows.iter().any(|row| row.consumption == Consumption::Push && row.dead.is_none() && row.delay_us == 0) {
            self.wake_workers().await;
        }
    }

    /// Tells idle workers of a change that is no insert. If that fails, their next poll finds it.
    pub(crate) async fn wake_workers(&self) {
        if let Err(error) = Box::pin(self.db.rows(&self.sql(WAKE_WORKERS), Args::new().bind(CHANNEL))).await {
            tracing::debug!("cannot notify workers: {error}");
        }
    }

    /// Passes on the ids of rows that were changed, and tells idle workers if there are any.
    pub(crate) async fn wake_for(&self, changed: Vec<queuebox_core::Uuid>) -> Vec<queuebox_core::Uuid> {
        if !changed.is_empty() {
            self.wake_workers().await;
        }
        changed
    }
}

/// Whether this worker is woken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WakeState {
    /// `wakeUp.mode: Polling`, no trigger, or a pooler without `wakeUp.connection`: the reason.
    Polling(String),
    /// LISTEN stands.
    Listening,
    /// LISTEN failed and is tried again: the redacted reason.
    Down(String),
}

/// Chooses the server for the next connection.
pub type NextTarget = Arc<dyn Fn() -> Target + Send + Sync>;

/// The listener and its listeners.
pub struct Wake {
    notify: Arc<Notify>,
    state: watch::Sender<WakeState>,
    task: Mutex<Option<tokio::task::JoinHandle<()>>>,
    /// The schema to listen for, and where.
    options: Mutex<Option<(String, NextTarget)>>,
    connect_timeout: Duration,
}

impl Wake {
    /// Not listening yet.
    pub fn new(connect_timeout: Duration) -> Self {
        let (state, _) = watch::channel(WakeState::Polling("not started".to_owned()));
        Self {
            notify: Arc::new(Notify::new()),
            state,
            task: Mutex::new(None),
            options: Mutex::new(None),
            connect_timeout,
        }
    }

    /// State now.
    pub fn state(&self) -> WakeState {
        self.state.borrow().clone()
    }

    /// States to come.
    pub fn watch(&self) -> watch::Receiver<WakeState> {
        self.state.subscribe()
    }

    /// Resolves when rows may have been inserted. A signal that came while nobody waited is kept. The first call begins to
    /// listen, so that commands which never wait open no further connection.
    pub async fn woken(&self) {
        self.listen_if_wanted();
        self.notify.notified().await;
    }

    /// Never listens, for this reason.
    pub fn poll_only(&self, reason: &str) {
        *self.options.lock() = None;
        self.stop();
        self.state.send_replace(WakeState::Polling(reason.to_owned()));
    }

    /// Listens from the first call of [`Wake::woken`] on.
    pub fn want(&self, schema: &str, target: NextTarget) {
        *self.options.lock() = Some((schema.to_owned(), target));
    }

    /// Whether a notification is of use to this worker.
    pub fn is_wanted(&self) -> bool {
        self.options.lock().is_some()
    }

    fn listen_if_wanted(&self) {
        let Some((schema, target)) = self.options.lock().clone() else { return };
        let mut task = self.task.lock();
        if task.as_ref().is_none_or(tokio::task::JoinHandle::is_finished) {
            *task = Some(queuebox_supervisor::spawn(
                "notifications",
                || true,
                listen(schema, target, self.connect_timeout, self.notify.clone(), self.state.clone()),
            ));
        }
    }

    /// Stops listening.
    pub fn stop(&self) {
        if let Some(task) = self.task.lock().take() {
            task.abort();
        }
    }
}

impl Drop for Wake {
    fn drop(&mut self) {
        self.stop();
    }
}

async fn listen(
    schema: String,
    next_target: NextTarget,
    connect_timeout: Duration,
    notify: Arc<Notify>,
    state: watch::Sender<WakeState>,
) {
    let mut pause = BACKOFF_FIRST;
    loop {
        let target = next_target();
        let error = match target.connect(Protocol::Postgres, |_| connect(&target, connect_timeout)).await {
            Ok(mut listener) => {
                if state.send_replace(WakeState::Listening) != WakeState::Listening {
                    tracing::info!(channel = CHANNEL, "listening for inserted outbox rows");
                }
                pause = BACKOFF_FIRST;
                // What was inserted while nobody listened.
                notify.notify_one();
                loop {
                    match tokio::time::timeout(QUIET, listener.try_recv()).await {
                        Ok(Ok(Some(signal))) if is_for(&schema, signal.payload()) => notify.notify_one(),
                        Ok(Ok(Some(_))) => {}
                        Ok(Ok(None)) => break Error::Sql(sqlx::Error::Io(std::io::ErrorKind::ConnectionReset.into())),
                        Ok(Err(error)) => break error.into(),
                        Err(_) => {
                            if let Err(error) = ask(&mut listener).await {
                                break error;
                            }
                        }
                    }
                }
            }
            Err(error) => error,
        };
        let reason = queuebox_core::redact::redact(&error.to_string());
        tracing::warn!(reason, retry_s = pause.as_secs(), "LISTEN failed, polling until it works");
        if state.send_replace(WakeState::Down(reason)) == WakeState::Listening {
            // A resting worker must poll again.
            notify.notify_one();
        }
        let share = rand::rng().random_range(0.75..1.0);
        tokio::time::sleep(pause.mul_f64(share)).await;
        pause = (pause * 2).min(BACKOFF_MAX);
    }
}

fn is_for(schema: &str, payload: &str) -> bool {
    payload == schema || payload.is_empty()
}

/// A listener needs a pool; this one has the one connection.
async fn connect(target: &Target, connect_timeout: Duration) -> Result<PgListener, Error> {
    let pool = PgPoolOptions::new()
        .max_connections(1)
        .acquire_timeout(connect_timeout)
        .max_lifetime(None)
        .idle_timeout(None)
        // A listener needs none of the settings of the hot path.
        .connect_lazy_with(options(target, Mode::Pooled, Duration::ZERO)?);
    let mut listener = PgListener::connect_with(&pool).await?;
    // Only the application sees that error, and it names neither QueueBox nor the way out.
    let allows_prepare = listener.fetch_optional("SELECT 1 WHERE current_setting('max_prepared_transactions') <> '0'");
    if tokio::time::timeout(ANSWER, allows_prepare).await.map_err(|_| Error::Timeout(ANSWER))??.is_some() {
        tracing::warn!("{PREPARE_FAILS}: {POLL_INSTEAD}");
    }
    listener.eager_reconnect(false);
    listener.listen(CHANNEL).await?;
    Ok(listener)
}

/// A peer that is gone is noticed only when something is sent to it.
async fn ask(listener: &mut PgListener) -> Result<(), Error> {
    let answer = tokio::time::timeout(ANSWER, listener.execute("SELECT 1")).await;
    answer.map_err(|_| Error::Timeout(ANSWER))?.map(drop).map_err(Error::from)
}
