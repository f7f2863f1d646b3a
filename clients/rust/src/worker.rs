use std::{
    any::TypeId,
    collections::hash_map::RandomState,
    future::Future,
    hash::{BuildHasher, Hasher},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use tokio::{
    select,
    sync::{Notify, watch},
    task::{JoinError, JoinSet},
    time::{Instant, sleep, timeout},
};
use tracing::Span;

use crate::{
    BoxError, Dialect, HandlerResult, Health, InvalidOption, Message, Tx,
    activity::{Activity, lock},
    admission::QuietPeriod,
    conflicts::Conflicts,
    connections::Connections,
    database::{ClaimedMessage, InboxDatabase, Isolation, Statement},
    error::NoResponse,
    naming::Namings,
    pace::EmptyClaim,
    redact::redact_error,
    rivals::Running,
    statements::{Change, mysql_naming},
};

const MAX_PAUSE: Duration = Duration::from_secs(30);
/// The pause of a worker that may not claim at the moment.
const RECHECK_PAUSE: Duration = Duration::from_millis(100);
/// After this number of full batches in a row, the worker tries `take`. `clients/sql/README.md` has the rule.
const BACKLOG_BATCHES: u64 = 4;

/// Handles the messages of one source.
///
/// ```no_run
/// # #[cfg(feature = "sqlx-postgres")]
/// # async fn work(pool: sqlx::PgPool) -> Result<(), queuebox_inbox::InvalidOption> {
/// use queuebox_inbox::{HandlerResult, InboxWorker, Message, PgTx};
///
/// async fn handle(message: Message, mut tx: PgTx) -> HandlerResult {
///     sqlx::query("INSERT INTO events (payload) VALUES ($1)").bind(message.payload).execute(&mut *tx).await?;
///     Ok(())
/// }
///
/// InboxWorker::new(pool, "orders").max_concurrency(4).run(handle, tokio::signal::ctrl_c()).await
/// # }
/// ```
#[derive(Debug, Clone)]
#[must_use = "`run` starts it"]
pub struct InboxWorker<D> {
    pub(crate) database: D,
    pub(crate) source: String,
    schema: Option<String>,
    /// The table in SQL. `run` puts the schema in front.
    pub(crate) inbox: String,
    pub(crate) keep_order: bool,
    pub(crate) wait_for_dead_letters: bool,
    listen: bool,
    max_concurrency: usize,
    pub(crate) max_attempts: u32,
    pub(crate) max_crashes: u32,
    poll_interval: Duration,
    pub(crate) lease: Duration,
    shutdown_grace: Duration,
    pub(crate) handler_timeout: Option<Duration>,
    pub(crate) isolation: Option<Isolation>,
    pub(crate) namings: Arc<Namings>,
    pub(crate) connections: Arc<Connections>,
    pub(crate) conflicts: Arc<Conflicts>,
    pub(crate) span: fn(&Message) -> Span,
    health: Health,
}

#[derive(Clone, Copy, PartialEq)]
enum Until {
    Stopped,
    NothingIsDue,
}

/// The outcomes of attempts, for [`InboxWorker::handle_due`].
#[derive(Default)]
struct Tally {
    processed: u64,
    first_error: Option<BoxError>,
}

impl Tally {
    fn add(&mut self, ended: Result<Result<bool, BoxError>, JoinError>) {
        match ended.unwrap_or_else(|error| Err(error.into())) {
            Ok(is_processed) => self.processed += u64::from(is_processed),
            Err(error) => self.first_error = self.first_error.take().or(Some(error)),
        }
    }

    async fn add_all(&mut self, running: &mut JoinSet<Result<bool, BoxError>>) {
        while let Some(ended) = running.join_next().await {
            self.add(ended);
        }
    }
}

impl<D: InboxDatabase> InboxWorker<D> {
    /// A worker for the messages of a Source with `consumption: pull`.
    pub fn new(database: D, source: impl Into<String>) -> Self {
        Self {
            database,
            source: source.into(),
            schema: None,
            inbox: "inbox".to_owned(),
            keep_order: true,
            wait_for_dead_letters: false,
            listen: true,
            max_concurrency: 1,
            max_attempts: 15,
            max_crashes: 5,
            poll_interval: Duration::from_secs(1),
            lease: Duration::from_secs(30),
            shutdown_grace: Duration::from_secs(20),
            handler_timeout: None,
            isolation: None,
            namings: Arc::default(),
            connections: Arc::default(),
            conflicts: Arc::default(),
            // A subscriber's filter would drop a span of a lower level, also around a warning.
            span: |message| tracing::error_span!("message", source = message.source, id = message.id),
            health: Health::new(),
        }
    }

    /// The schema of the inbox; on MySQL its database. Default: that of the connection.
    pub fn schema(mut self, schema: impl Into<String>) -> Self {
        self.schema = Some(schema.into());
        self
    }

    /// Later messages of an aggregate wait while an earlier one waits for its next attempt. Default `true`.
    pub fn keep_order(mut self, keep_order: bool) -> Self {
        self.keep_order = keep_order;
        self
    }

    /// As `keep_order`, and they also wait for a dead letter, until you replay or discard it. Default `false`.
    pub fn wait_for_dead_letters(mut self, wait: bool) -> Self {
        self.wait_for_dead_letters = wait;
        self
    }

    /// On PostgreSQL, a connection outside of the pool wakes the worker when a message arrives. Default `true`.
    pub fn listen(mut self, listen: bool) -> Self {
        self.listen = listen;
        self
    }

    /// Messages handled at a time. Each uses one connection, and the worker one more. Default 1.
    pub fn max_concurrency(mut self, messages: usize) -> Self {
        self.max_concurrency = messages;
        self
    }

    /// Failed attempts until a message becomes a dead letter. Default 15, which takes an hour.
    pub fn max_attempts(mut self, attempts: u32) -> Self {
        self.max_attempts = attempts;
        self
    }

    /// How often a message may end the process that handles it, until it becomes a dead letter. Default 5.
    pub fn max_crashes(mut self, crashes: u32) -> Self {
        self.max_crashes = crashes;
        self
    }

    /// Pause between two looks into an empty inbox. Default 1 second.
    pub fn poll_interval(mut self, pause: Duration) -> Self {
        self.poll_interval = pause;
        self
    }

    /// Time until the messages of a crashed worker go to another one. Default 30 seconds.
    pub fn lease(mut self, time: Duration) -> Self {
        self.lease = time;
        self
    }

    /// Time that running handlers have when the worker stops. Default 20 seconds.
    pub fn shutdown_grace(mut self, time: Duration) -> Self {
        self.shutdown_grace = time;
        self
    }

    /// Time after which a handler is cancelled and its attempt has failed. Default: no limit.
    pub fn handler_timeout(mut self, time: Duration) -> Self {
        self.handler_timeout = Some(time);
        self
    }

    /// The isolation level of the handler's transaction. Default: that of the connection, and on MySQL READ COMMITTED.
    pub fn isolation(mut self, isolation: Isolation) -> Self {
        self.isolation = Some(isolation);
        self
    }

    /// Makes the span of each attempt, to continue the trace of its message. It covers the whole transaction, and gets the event
    /// of a failure. Default: a span `message` with the fields `source` and `id`.
    pub fn span(mut self, make: fn(&Message) -> Span) -> Self {
        self.span = make;
        self
    }

    /// Returns what a health check asks while the worker runs.
    pub fn health(&self) -> Health {
        self.health.clone()
    }

    /// Handles messages until `stop` is ready and the running attempts have ended.
    ///
    /// A handler is cancelled when it outlasts its time limit or the grace period, or when another worker has taken over its
    /// message: its future is dropped at its next `.await`. Without `stop`, for instance when you drop this future, the messages
    /// in work wait for the end of their lease.
    ///
    /// # Errors
    /// When an option is invalid, or another handler is running for the same source and pool. Nothing else ends it: errors of
    /// the database are logged, and tried again.
    pub async fn run<H, F>(self, handler: H, stop: impl Future) -> Result<(), InvalidOption>
    where
        H: Fn(Message, Tx<D::Transaction>) -> F + Send + Sync + 'static,
        F: Future<Output = HandlerResult> + Send + 'static,
    {
        let worker = self.prepare()?;
        let _running = Running::enter(&worker, TypeId::of::<H>())?;
        let (stopped, is_stopped) = watch::channel(false);
        let mut work = pin!(worker.work(Arc::new(handler), is_stopped, Until::Stopped));
        select! {
            _ = stop => {}
            _ = &mut work => return Ok(()),
        }
        stopped.send_replace(true);
        work.await;
        Ok(())
    }

    /// Handles messages until none is due, for tests of your handler, and returns the number of processed ones. It does not wait
    /// for the next attempt of a message.
    ///
    /// # Errors
    /// The first error of a failed attempt or of reading the inbox, or an invalid option.
    pub async fn handle_due<H, F>(self, handler: H) -> Result<u64, BoxError>
    where
        H: Fn(Message, Tx<D::Transaction>) -> F + Send + Sync + 'static,
        F: Future<Output = HandlerResult> + Send + 'static,
    {
        let worker = self.prepare()?;
        let (_stopped, is_stopped) = watch::channel(false);
        let tally = worker.work(Arc::new(handler), is_stopped, Until::NothingIsDue).await;
        tally.first_error.map_or(Ok(tally.processed), Err)
    }

    fn prepare(mut self) -> Result<Arc<Self>, InvalidOption> {
        self.check()?;
        // A clone may run another handler.
        self.namings = Arc::default();
        self.inbox = D::DIALECT.table(self.schema.as_deref(), "inbox")?;
        Ok(Arc::new(self))
    }

    fn check(&self) -> Result<(), InvalidOption> {
        let invalid = |text: String| Err(InvalidOption(text));
        if self.source.trim().is_empty() {
            return invalid("source: required".into());
        }
        if self.isolation.is_some() && !D::APPLIES_ISOLATION {
            return invalid(
                "isolation: not supported by this InboxDatabase: implement begin_at and APPLIES_ISOLATION".into(),
            );
        }
        let most = self.database.max_concurrency();
        if !(1..=most).contains(&self.max_concurrency) {
            let why = if D::HAS_ONE_WRITER {
                "SQLite has one writer at a time"
            } else {
                "the pool needs one connection more"
            };
            return invalid(format!(
                "max_concurrency: invalid value {}: must be from 1 to {most}: {why}",
                self.max_concurrency
            ));
        }
        for (name, value) in [("max_attempts", self.max_attempts), ("max_crashes", self.max_crashes)] {
            if value == 0 {
                return invalid(format!("{name}: invalid value 0: must be at least 1"));
            }
        }
        for (name, value, least) in [
            ("poll_interval", self.poll_interval, 1),
            ("lease", self.lease, 100),
            ("handler_timeout", self.handler_timeout.unwrap_or(Duration::MAX), 1),
        ] {
            if value < Duration::from_millis(least) {
                return invalid(format!("{name}: invalid value {value:?}: must be at least {least} ms"));
            }
        }
        Ok(())
    }

    async fn work<H, F>(self: &Arc<Self>, handler: Arc<H>, mut is_stopped: watch::Receiver<bool>, until: Until) -> Tally
    where
        H: Fn(Message, Tx<D::Transaction>) -> F + Send + Sync + 'static,
        F: Future<Output = HandlerResult> + Send + 'static,
    {
        let (cancelled, is_cancelled) = watch::channel(false);
        let mut running = JoinSet::new();
        let stuck_at = self.handler_timeout.is_none().then_some(self.max_concurrency);
        let activity = Arc::new(Activity::new(self.lease, stuck_at));
        self.health.follow(&activity);
        let mut quiet = QuietPeriod::default();
        let mut failures = 0;
        let mut full_batches = 0_u64;
        let mut tally = Tally::default();
        let mut empty_claim = EmptyClaim { running: 0, ended_at: Instant::now() };
        let arrived = Arc::new(Notify::new());
        let mut background = JoinSet::new();
        background.spawn(self.clone().watch(activity.clone()));
        if self.listen && until == Until::Stopped {
            background.spawn(self.clone().keep_listening(arrived.clone()));
        }
        while !*is_stopped.borrow() {
            while let Some(ended) = running.try_join_next() {
                tally.add(ended);
            }
            let mut pause = vary(self.poll_interval, 0.1);
            let claimed_at = Instant::now();
            let mut rows = Vec::new();
            let mut count = 0;
            let limit = quiet.limit(self.max_concurrency);
            if !activity.may_claim() {
                pause = pause.min(RECHECK_PAUSE);
            } else if running.len() < limit {
                let free = limit - running.len();
                let uses_take = D::DIALECT == Dialect::PostgreSql && full_batches >= BACKLOG_BATCHES;
                let outcome = self.claim(free, uses_take).await;
                let is_full = outcome.as_ref().is_ok_and(|claimed| claimed.len() == free);
                full_batches = if is_full { full_batches + 1 } else { 0 };
                match outcome {
                    Ok(claimed) if claimed.is_empty() && uses_take => continue,
                    Ok(claimed) if claimed.is_empty() && running.is_empty() && until == Until::NothingIsDue => break,
                    Ok(claimed) => {
                        if claimed.is_empty() {
                            empty_claim = EmptyClaim { running: running.len(), ended_at: Instant::now() };
                        }
                        count = claimed.len();
                        let stops = *is_stopped.borrow();
                        rows = self.admit(claimed, &activity, &mut quiet, stops).await;
                        *lock(&activity.read_error) = None;
                        failures = 0;
                    }
                    Err(error) if until == Until::NothingIsDue => {
                        tally.first_error.get_or_insert(error);
                        break;
                    }
                    Err(error) => {
                        pause = self.poll_interval.saturating_mul(1 << failures).min(MAX_PAUSE);
                        failures = 5.min(failures + 1);
                        let error = redact_error(&*error);
                        tracing::error!(source = self.source, next_try = ?pause, error, "cannot read the inbox");
                        *lock(&activity.read_error) = Some(error);
                    }
                }
            }
            for row in rows {
                let place = activity.take_place(row, claimed_at);
                let (worker, handler, is_cancelled) = (self.clone(), handler.clone(), is_cancelled.clone());
                running.spawn(async move { worker.handle(&place, handler, is_cancelled).await });
            }
            // With these messages in work, the next claim sees past the rest of their aggregates.
            if count > 0 && running.len() < quiet.limit(self.max_concurrency) {
                pause = empty_claim.pause(running.len(), pause);
                if pause.is_zero() {
                    continue;
                }
            }
            select! {
                _ = is_stopped.changed() => {}
                Some(ended) = running.join_next() => tally.add(ended),
                () = arrived.notified(), if failures == 0 => {}
                () = sleep(pause.min(quiet.left().unwrap_or(pause))) => {}
            }
        }

        let in_time = timeout(self.shutdown_grace, tally.add_all(&mut running)).await;
        if in_time.is_err() {
            cancelled.send_replace(true);
            tally.add_all(&mut running).await;
        }
        background.shutdown().await;
        tally
    }

    async fn keep_listening(self: Arc<Self>, arrived: Arc<Notify>) {
        while let Err(error) = self.database.listen(&self.source, &|| arrived.notify_one()).await {
            tracing::debug!(source = self.source, error = redact_error(&*error), "cannot listen, polling goes on");
            sleep(MAX_PAUSE).await;
        }
    }

    pub(crate) fn dead_letter(&self, error: String) -> Change {
        if self.wait_for_dead_letters { Change::Block { error } } else { Change::Dead { error } }
    }

    async fn claim(&self, count: usize, uses_take: bool) -> Result<Vec<ClaimedMessage>, BoxError> {
        let statements = D::DIALECT.claim(&self.inbox, &self.source, count, self.lease, uses_take);
        if D::DIALECT == Dialect::MySql {
            let [name, unname] = mysql_naming(&self.inbox, &self.source, "");
            return self.in_time(self.database.claim_named(statements, name, unname)).await;
        }
        let claiming = async {
            self.connections.inspect(&self.database).await?;
            self.database.claim(statements.into_iter().map(|it| self.connections.alone(it)).collect()).await
        };
        self.in_time(claiming).await.inspect_err(|_| self.connections.ask_again())
    }

    /// Changes a message, in this transaction or in one of its own. Says whether the message was still the worker's.
    pub(crate) async fn change(
        &self,
        mut transaction: Option<&mut D::Transaction>,
        row: &ClaimedMessage,
        change: &Change,
    ) -> Result<bool, BoxError> {
        let statement = || D::DIALECT.change(&self.inbox, row, change);
        if self.update(transaction.as_deref_mut(), statement()).await? || matches!(change, Change::Forfeit) {
            return Ok(true);
        }
        // The lease may only have ended, without another worker taking over.
        let Some(regain) = D::DIALECT.regain(&self.inbox, row, self.lease) else { return Ok(false) };
        Ok(self.update(transaction.as_deref_mut(), regain).await? && self.update(transaction, statement()).await?)
    }

    async fn update(&self, transaction: Option<&mut D::Transaction>, statement: Statement) -> Result<bool, BoxError> {
        let changed = match transaction {
            Some(tx) => self.in_time(self.database.execute_in(tx, self.connections.unnamed(statement))).await?,
            None => self.in_time(self.database.execute(self.connections.alone(statement))).await?,
        };
        Ok(changed > 0)
    }

    /// Writes the outcome of a message in a transaction of its own.
    pub(crate) async fn settle(&self, row: &ClaimedMessage, change: Change) {
        let mut outcome = self.change(None, row, &change).await;
        if matches!(outcome, Ok(false)) {
            outcome = self.change(None, row, &Change::Forfeit).await;
        }
        if let Err(error) = outcome {
            tracing::error!(
                source = self.source,
                id = row.id,
                error = redact_error(&*error),
                "cannot write the state of a message, it is free again when its lease ends"
            );
        }
    }

    /// Nobody waits for the database longer than for a whole lease.
    pub(crate) fn in_time<T>(
        &self,
        work: impl Future<Output = Result<T, BoxError>>,
    ) -> impl Future<Output = Result<T, BoxError>> {
        self.within(self.lease, work)
    }

    /// After a fail-over, the idle connections are as silent as this one, and each would cost another wait.
    pub(crate) fn within<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = Result<T, BoxError>>,
    ) -> impl Future<Output = Result<T, BoxError>> {
        // The futures of a driver are large. Nested in others, they would overflow the stack of a debug build.
        let work = Box::pin(work);
        async move {
            timeout(limit, work).await.unwrap_or_else(|_| {
                self.database.close_idle();
                Err(NoResponse.into())
            })
        }
    }
}

/// Keeps workers from doing things all at the same time.
pub(crate) fn vary(time: Duration, share: f64) -> Duration {
    // Each new state has other keys.
    let random = RandomState::new().build_hasher().finish() as f64 / u64::MAX as f64;
    time.mul_f64(1.0 - share + 2.0 * share * random)
}
