//! One attempt to handle a message.

use std::{
    future::{Future, pending},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use tokio::{
    select,
    sync::watch,
    task::{AbortHandle, JoinError},
    time::{Instant, sleep, sleep_until, timeout, timeout_at},
};
use tracing::{Instrument, Span};

use crate::{
    BoxError, DeadLetter, HandlerResult, InboxWorker, Message, Tx,
    database::{ClaimedMessage, InboxDatabase},
    redact::{describe_error, redact, redact_error},
    statements::Change,
    transaction::Lent,
    worker::vary,
};

const MAX_RETRY_DELAY: Duration = Duration::from_secs(600);
/// How long a cancelled handler is waited for to give its transaction back. The database then rolls back without this worker.
const ROLLBACK_TIME: Duration = Duration::from_secs(1);

const LOST: &str = "another worker has taken over the message; nothing of this attempt was saved";
const ENDED: &str =
    "ended the worker's transaction, so its writes may be saved; check them before you replay the message";

/// Why nothing of an attempt was saved.
enum Failure {
    /// Another worker has taken over the message.
    Lost,
    /// The worker stops, and the grace period is over.
    Cancelled,
    /// The handler has reached this time limit.
    TimedOut(Duration),
    Error(BoxError),
}

impl From<BoxError> for Failure {
    fn from(error: BoxError) -> Self {
        Self::Error(error)
    }
}

impl<D: InboxDatabase> InboxWorker<D> {
    pub(crate) async fn handle<H, F>(
        &self,
        row: ClaimedMessage,
        claimed_at: Instant,
        handler: Arc<H>,
        is_cancelled: watch::Receiver<bool>,
    ) -> HandlerResult
    where
        H: Fn(Message, Tx<D::Transaction>) -> F + Send + Sync + 'static,
        F: Future<Output = HandlerResult> + Send + 'static,
    {
        let message = Message::read(row.clone());
        let span = message.as_ref().map_or_else(|_| Span::none(), self.span);
        let outcome = async {
            let transaction = self.run_handler(&row, message?, claimed_at, handler, is_cancelled).await?;
            // Nobody renews the lease any more: from here on the transaction itself holds the row.
            self.complete(&row, transaction).await
        };
        match outcome.instrument(span.clone()).await {
            Ok(()) => Ok(()),
            Err(failure) => Err(self.record(&row, failure).instrument(span).await),
        }
    }

    /// Logs a failure, writes it to the inbox, and returns its error.
    async fn record(&self, row: &ClaimedMessage, failure: Failure) -> BoxError {
        let error = match failure {
            Failure::Lost => {
                tracing::warn!(source = self.source, id = row.id, "{LOST}");
                return LOST.into();
            }
            Failure::Cancelled => {
                self.settle(row, Change::Release).await;
                return "the worker stops".into();
            }
            Failure::TimedOut(limit) => format!("exceeded its time limit of {limit:?}").into(),
            Failure::Error(error) => error,
        };
        self.fail(row, &error).await;
        error
    }

    /// Ends when a handler that starts now has reached its time limit.
    async fn time_out(&self, row: &ClaimedMessage) -> Failure {
        let Some(limit) = self.handler_timeout else { return pending().await };
        sleep(limit).await;
        tracing::warn!(source = self.source, id = row.id, "cancelling a handler at its time limit");
        Failure::TimedOut(limit)
    }

    /// Returns the transaction of a handler that succeeded.
    async fn run_handler<H, F>(
        &self,
        row: &ClaimedMessage,
        message: Message,
        claimed_at: Instant,
        handler: Arc<H>,
        mut is_cancelled: watch::Receiver<bool>,
    ) -> Result<D::Transaction, Failure>
    where
        H: Fn(Message, Tx<D::Transaction>) -> F + Send + Sync + 'static,
        F: Future<Output = HandlerResult> + Send + 'static,
    {
        let mut transaction = self.in_time(self.database.begin()).await?;
        if D::HAS_ONE_WRITER && !self.change_in(&mut transaction, row, &Change::Renew(self.lease)).await? {
            return Err(Failure::Lost);
        }
        let kill = match self.handler_timeout {
            Some(_) => self.in_time(self.database.prepare_kill(&mut transaction)).await?,
            None => None,
        };
        let (tx, lent) = Lent::new(transaction).await;
        // On a task of its own, a handler that computes for long does not keep this one from renewing the lease.
        let mut task = tokio::spawn(async move { handler(message, tx).await }.in_current_span());
        let _abort = AbortOnDrop(task.abort_handle());
        let mut interruption = pin!(async {
            select! {
                () = self.keep(row, claimed_at) => Failure::Lost,
                failure = self.time_out(row) => failure,
                _ = is_cancelled.wait_for(|is_cancelled| *is_cancelled) => Failure::Cancelled,
            }
        });

        let mut failure = select! {
            result = &mut task => match result.unwrap_or_else(|error| Err(panicked(error))) {
                Ok(()) => select! {
                    transaction = lent.returned() => return Ok(transaction),
                    // The handler has given it to another task, which goes on without effect.
                    failure = interruption => return Err(failure),
                },
                Err(error) => Failure::Error(error),
            },
            failure = &mut interruption => {
                task.abort();
                // It ends at its next `.await`.
                let _ = task.await;
                // `lent` still keeps the connection out of the pool, so this hits no other work.
                if let Some(kill) = kill
                    && let Err(error) = self.in_time(self.database.execute(kill)).await
                {
                    let error = redact_error(&*error);
                    tracing::warn!(source = self.source, id = row.id, error, "cannot cancel the query of a handler");
                }
                failure
            }
        };
        // What fails or takes longer is rolled back by the database, when the transaction is dropped.
        let Ok(mut transaction) = timeout(ROLLBACK_TIME, lent.returned()).await else { return Err(failure) };
        if let Failure::Error(error) = &failure
            // The check fails on a lost connection, and on PostgreSQL after a failed statement. Both are ordinary failures.
            && self.in_time(self.database.has_ended(&mut transaction, Some(error))).await.unwrap_or(false)
        {
            failure = Failure::Error(DeadLetter::new(format!("{ENDED}: {}", describe_error(&**error))).into());
        }
        let _ = timeout(ROLLBACK_TIME, self.database.rollback(transaction)).await;
        Err(failure)
    }

    async fn complete(&self, row: &ClaimedMessage, mut transaction: D::Transaction) -> Result<(), Failure> {
        if self.in_time(self.database.has_ended(&mut transaction, None)).await? {
            let _ = timeout(ROLLBACK_TIME, self.database.rollback(transaction)).await;
            return Err(Failure::Error(DeadLetter::new(ENDED).into()));
        }
        if !self.change_in(&mut transaction, row, &Change::Complete).await? {
            return Err(Failure::Lost);
        }
        Ok(self.in_time(self.database.commit(transaction)).await?)
    }

    /// Says whether the message was still the worker's.
    async fn change_in(
        &self,
        transaction: &mut D::Transaction,
        row: &ClaimedMessage,
        change: &Change,
    ) -> Result<bool, BoxError> {
        let statement = D::DIALECT.change(&self.inbox, row, change);
        Ok(self.in_time(self.database.execute_in(transaction, statement)).await? > 0)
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
    async fn keep(&self, row: &ClaimedMessage, claimed_at: Instant) {
        if D::HAS_ONE_WRITER {
            // Nobody else can write before the handler's transaction ends.
            return pending().await;
        }
        let mut deadline = claimed_at + self.lease;
        let mut next = claimed_at;
        loop {
            next = deadline.min(next + self.lease / 3);
            sleep_until(next).await;
            let begun = Instant::now();
            let renewal = self.database.execute(D::DIALECT.change(&self.inbox, row, &Change::Renew(self.lease)));
            match timeout_at(deadline, renewal).await {
                Ok(Ok(0)) | Err(_) => return,
                Ok(Ok(_)) => deadline = begun + self.lease,
                Ok(Err(error)) => {
                    let error = redact_error(&*error);
                    tracing::warn!(source = self.source, id = row.id, error, "cannot renew the lease of a message");
                }
            }
        }
    }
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
