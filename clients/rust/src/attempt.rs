//! One attempt to handle a message.

use std::{
    future::{Future, pending},
    sync::Arc,
    time::Duration,
};

use tokio::{
    select,
    sync::watch,
    task::{AbortHandle, JoinError, JoinHandle},
    time::{Instant, sleep, sleep_until, timeout},
};
use tracing::{Instrument, Span};

use crate::{
    BoxError, DeadLetter, Dialect, HandlerResult, InboxWorker, Message, Tx,
    activity::{Place, lock},
    database::{ClaimedMessage, InboxDatabase},
    error::NoResponse,
    redact::{describe_error, redact, redact_error},
    sessions::Session,
    statements::Change,
    worker::vary,
};

const MAX_RETRY_DELAY: Duration = Duration::from_secs(600);
/// How long the worker waits for a handler to give its transaction back, and for the rollback.
const ROLLBACK_TIME: Duration = Duration::from_secs(1);

const LOST: &str = "another worker has taken over the message; nothing of this attempt was saved";
const NOT_RENEWED: &str = "the lease of the message was not renewed in time: \
    check that the database responds, and that the pool has more connections than max_concurrency";
const ENDED: &str =
    "ended the worker's transaction, so its writes may be saved; check them before you replay the message";
const RENEWED: &str = "the lease was renewed meanwhile: \
    at this isolation level, set a lease of more than three times the handler's duration";

/// Why nothing of an attempt was saved.
enum Failure {
    /// Another worker has taken over the message.
    Lost,
    /// The worker stops, and the grace period is over.
    Cancelled,
    /// The handler needs a transaction that no query has named.
    SetsTransaction,
    /// The completion or the commit has met a serialization failure that costs no attempt.
    Conflict,
    /// The handler has reached this time limit.
    TimedOut(Duration),
    Error(BoxError),
}

impl Failure {
    /// What an error means that has occurred in or after the handler.
    async fn of<D: InboxDatabase>(error: BoxError, session: &Session<D>, tx: &mut Tx<D::Transaction>) -> Self {
        if session.may_have_caused(&mut tx.0, &error).await { Self::SetsTransaction } else { Self::Error(error) }
    }
}

impl From<BoxError> for Failure {
    fn from(error: BoxError) -> Self {
        Self::Error(error)
    }
}

impl<D: InboxDatabase> InboxWorker<D> {
    /// Says whether the message is processed. Without an error and without that, it is due again at once.
    pub(crate) async fn handle<H, F>(
        self: &Arc<Self>,
        place: &Place,
        handler: Arc<H>,
        is_cancelled: watch::Receiver<bool>,
    ) -> Result<bool, BoxError>
    where
        H: Fn(Message, Tx<D::Transaction>) -> F + Send + Sync + 'static,
        F: Future<Output = HandlerResult> + Send + 'static,
    {
        let row = &place.row;
        let message = Message::read(row.clone());
        let span = message.as_ref().map_or_else(|_| Span::none(), self.span);
        let outcome = async {
            let message = message?;
            let mut session = self.in_time(Session::begin(self, row)).await?;
            let outcome = match self.run_handler(place, &mut session, message, handler, is_cancelled).await {
                // Nobody renews the lease any more: from here on the transaction itself holds the row.
                Ok(()) => self.complete(place, &mut session).await,
                Err(failure) => Err(failure),
            };
            if let Some(rollback) = session.roll_back() {
                let _ = timeout(ROLLBACK_TIME, rollback).await;
            }
            outcome
        };
        match outcome.instrument(span.clone()).await {
            Ok(()) => Ok(true),
            Err(failure) => self.record(row, failure).instrument(span).await.map(|()| false),
        }
    }

    /// Logs a failure, writes it to the inbox, and returns its error, if it has one.
    async fn record(&self, row: &ClaimedMessage, failure: Failure) -> Result<(), BoxError> {
        let error = match failure {
            Failure::Lost => {
                tracing::warn!(source = self.source, id = row.id, "{LOST}");
                self.settle(row, Change::Forfeit).await;
                return Err(LOST.into());
            }
            Failure::Cancelled => {
                self.settle(row, Change::Release).await;
                return Err("the worker stops".into());
            }
            Failure::SetsTransaction => {
                self.namings.learn(&self.source, true);
                self.settle(row, Change::Release).await;
                return Ok(());
            }
            Failure::Conflict => {
                self.settle(row, Change::Release).await;
                return Ok(());
            }
            Failure::TimedOut(limit) => format!("exceeded its time limit of {limit:?}").into(),
            Failure::Error(error) => error,
        };
        self.fail(row, &error).await;
        self.connections.advise(&self.source, &error);
        Err(error)
    }

    /// Ends when a handler that starts now has reached its time limit.
    async fn time_out(&self, row: &ClaimedMessage) -> Failure {
        let Some(limit) = self.handler_timeout else { return pending().await };
        sleep(limit).await;
        tracing::warn!(source = self.source, id = row.id, "cancelling a handler at its time limit");
        Failure::TimedOut(limit)
    }

    /// Succeeds when the handler has succeeded and has given the transaction back.
    async fn run_handler<H, F>(
        &self,
        place: &Place,
        session: &mut Session<D>,
        message: Message,
        handler: Arc<H>,
        mut is_cancelled: watch::Receiver<bool>,
    ) -> Result<(), Failure>
    where
        H: Fn(Message, Tx<D::Transaction>) -> F + Send + Sync + 'static,
        F: Future<Output = HandlerResult> + Send + 'static,
    {
        let row = &place.row;
        let mut tx = session.borrow().await?;
        if D::HAS_ONE_WRITER && !self.change(Some(&mut tx.0), row, &Change::Renew(self.lease)).await? {
            return Err(Failure::Lost);
        }
        // On a task of its own, a handler that computes for long does not keep this one from renewing the lease.
        let mut task = tokio::spawn(async move { handler(message, tx).await }.in_current_span());
        let _abort = AbortOnDrop(task.abort_handle());
        let is_named = session.is_named;
        let returned = async {
            match (&mut task).await.unwrap_or_else(|error| Err(panicked(error))) {
                // The handler may have given the transaction to another task, whose writes then belong to the attempt.
                Ok(()) => Ok((session.borrow().await?, None)),
                Err(error) => match timeout(ROLLBACK_TIME, session.borrow()).await {
                    Ok(tx) => Ok((tx?, Some(error))),
                    Err(_) => Err(Failure::Error(error)),
                },
            }
        };
        let outcome = select! {
            outcome = returned => outcome,
            failure = self.keep(place, is_named) => Err(failure),
            failure = self.time_out(row) => Err(failure),
            _ = is_cancelled.wait_for(|is_cancelled| *is_cancelled) => Err(Failure::Cancelled),
        };
        match outcome {
            Ok((_, None)) => Ok(()),
            Ok((mut tx, Some(error))) => {
                // The check fails on a lost connection, and on PostgreSQL after a failed statement. Both are ordinary failures.
                Err(match self.in_time(self.database.has_ended(&mut tx.0, Some(&error))).await {
                    Ok(true) => Failure::Error(DeadLetter::new(format!("{ENDED}: {}", describe_error(&*error))).into()),
                    Err(check) if check.is::<NoResponse>() => Failure::Error(error),
                    _ => Failure::of(error, session, &mut tx).await,
                })
            }
            Err(failure) => {
                self.abort(place, session, task).await;
                Err(failure)
            }
        }
    }

    /// Ends the transaction of a handler that has not given it back. One that blocks its thread is abandoned.
    async fn abort(&self, place: &Place, session: &mut Session<D>, handler: JoinHandle<HandlerResult>) {
        handler.abort();
        session.kill().await;
        let rollback = session.roll_back();
        let mut ending = tokio::spawn(async move {
            if !handler.is_finished() {
                let _ = handler.await;
            }
            if let Some(rollback) = rollback {
                let _ = rollback.await;
            }
        });
        if timeout(ROLLBACK_TIME, &mut ending).await.is_err() {
            tracing::warn!(source = self.source, id = place.row.id, "abandoned a handler that outlives its attempt");
            place.abandon(ending);
        }
    }

    async fn complete(&self, place: &Place, session: &mut Session<D>) -> Result<(), Failure> {
        let mut tx = session.borrow().await?;
        let completed = match self.in_time(self.database.has_ended(&mut tx.0, None)).await {
            Ok(true) => return Err(Failure::Error(DeadLetter::new(ENDED).into())),
            Ok(false) => self.change(Some(&mut tx.0), &place.row, &Change::Complete).await,
            Err(error) => Err(error),
        };
        match completed {
            Ok(true) => {}
            Ok(false) => return Err(Failure::Lost),
            Err(error) if error.is::<NoResponse>() => return Err(error.into()),
            // A conflict with the renewal would come back in each attempt.
            Err(error) if !place.was_renewed() && self.is_own_conflict(place, &error) => return Err(Failure::Conflict),
            Err(error) => return Err(Failure::of(with_advice(error, place), session, &mut tx).await),
        }
        drop(tx);
        match self.in_time(session.commit()).await {
            Err(error) if self.is_own_conflict(place, &error) => Err(Failure::Conflict),
            outcome => Ok(outcome?),
        }
    }

    fn is_own_conflict(&self, place: &Place, error: &BoxError) -> bool {
        D::DIALECT == Dialect::PostgreSql && self.conflicts.forgive(&place.row.id, error)
    }

    /// Also right when the response to a commit was lost: the statements change nothing once the message is processed.
    async fn fail(&self, row: &ClaimedMessage, error: &BoxError) {
        let attempt = row.attempt + 1;
        let reason = redact(&format!("handler: {}", describe_error(&**error)));
        if DeadLetter::is_in(&**error) || attempt >= i64::from(self.max_attempts) {
            tracing::error!(
                source = self.source,
                id = row.id,
                attempt,
                error = reason,
                "message failed, it is a dead letter now"
            );
            self.settle(row, self.dead_letter(reason)).await;
        } else {
            let doubled = Duration::from_secs(1 << row.attempt.clamp(0, 10));
            let delay = vary(doubled.min(MAX_RETRY_DELAY), 0.2);
            tracing::warn!(source = self.source, id = row.id, attempt, next_attempt = ?delay, error = reason, "message failed");
            let change = if (self.keep_order || self.wait_for_dead_letters) && row.aggregate_id.is_some() {
                Change::Hold { delay, error: reason }
            } else {
                Change::Retry { delay, error: reason }
            };
            self.settle(row, change).await;
        }
    }

    /// Renews the lease of a message, and ends when the message is lost.
    async fn keep(&self, place: &Place, is_named: bool) -> Failure {
        if D::HAS_ONE_WRITER {
            // Nobody else can write before the handler's transaction ends.
            return pending().await;
        }
        let row = &place.row;
        let mut begun = place.claimed_at;
        let mut failures = 0;
        // The clock alone never ends an attempt: a process that was frozen, also during a renewal, may still have its message.
        while failures < 2 || lock(&place.renewed_at).elapsed() < self.lease {
            sleep_until(begun + self.lease / 3).await;
            begun = Instant::now();
            match self.within(self.lease / 3, self.renew(row, is_named)).await {
                Ok(false) => return Failure::Lost,
                Ok(true) => {
                    failures = 0;
                    *lock(&place.renewed_at) = begun;
                }
                Err(error) => {
                    failures += 1;
                    let error = redact_error(&*error);
                    tracing::warn!(source = self.source, id = row.id, error, "cannot renew the lease of a message");
                }
            }
        }
        Failure::Error(NOT_RENEWED.into())
    }

    /// Keeps no lease for a handler that may wait for ever on a silent connection.
    async fn renew(&self, row: &ClaimedMessage, is_named: bool) -> Result<bool, BoxError> {
        if is_named
            && let Some(gone) = D::DIALECT.gone(&self.inbox, row)
            && !self.database.lost_sessions(self.connections.alone(gone)).await?.is_empty()
        {
            return Err("the handler's transaction has no session in the database".into());
        }
        self.change(None, row, &Change::Renew(self.lease)).await
    }
}

/// Above READ COMMITTED, PostgreSQL and MariaDB refuse to complete a row that a renewal has changed.
fn with_advice(error: BoxError, place: &Place) -> BoxError {
    let text = describe_error(&*error);
    let is_conflict = text.contains("due to concurrent update") || text.contains("Record has changed");
    if is_conflict && place.was_renewed() { format!("{text} ({RENEWED})").into() } else { error }
}

struct AbortOnDrop(AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

fn panicked(error: JoinError) -> BoxError {
    let Ok(panic) = error.try_into_panic() else { return "the runtime stops".into() };
    let text = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref::<&str>().copied());
    format!("panic: {}", text.unwrap_or("unknown")).into()
}
