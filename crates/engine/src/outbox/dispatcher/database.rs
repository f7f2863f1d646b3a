//! Runs the scheduler's statements on the store.

use std::time::Duration;

use futures::future::BoxFuture;
use queuebox_core::{
    Fault, FaultCode, Uuid,
    message::State,
    ports::{
        Fence, Scope, Store,
        history::{Direction, HistoryFilter},
        outbox::{Move, Polled, Routing, Settle},
    },
};
use tokio::{task::JoinError, time::Instant};
use tokio_util::task::AbortOnDropHandle;

use super::{Dispatcher, Report};
use crate::outbox::{
    changes, divided_read, expiry, holds,
    scheduler::{PollScope, Request, Statement},
};

pub enum Response {
    Statement(Box<Statement>, Result<Polled, Fault>),
    Idle(Result<bool, Fault>),
}

pub type Call = BoxFuture<'static, Response>;

/// Waits for ever if there is no call.
pub async fn response(call: &mut Option<Call>) -> Response {
    let Some(running) = call else { return std::future::pending().await };
    let response = running.await;
    *call = None;
    response
}

/// Runs a call as a task of its own, so that messages go on starting while its rows are decoded. It ends when it is dropped.
fn spawned(call: impl Future<Output = Response> + Send + 'static) -> Call {
    let task = AbortOnDropHandle::new(tokio::spawn(call));
    Box::pin(async move {
        match task.await.map_err(JoinError::try_into_panic) {
            Ok(response) => response,
            Err(Ok(panic)) => std::panic::resume_unwind(panic),
            // The runtime shuts down.
            Err(Err(_)) => std::future::pending().await,
        }
    })
}

fn scans(statement: &Statement) -> bool {
    matches!(&statement.request, Request::Poll(_, Some(read)) if read.scan.is_some())
}

/// Fails a poll if an outcome has matched no row, and that row is still claimed. Reads do not show such a row, so its key
/// would go on without it. As a refused write, it holds its key, is reported, and is repeated.
async fn demand_ended_claims(store: &dyn Store, settles: &[Settle], polled: Polled) -> Result<Polled, Fault> {
    const STILL_CLAIMED: &str = "the update changed nothing, and the row is still processing; \
        set its state to 'pending', and look for a trigger that skips updates";
    let claimed = settles.iter().filter(|settle| settle.version.claimed).map(|settle| settle.position.id);
    let ids: Vec<_> = claimed.filter(|id| polled.lost.contains(id)).collect();
    if ids.is_empty() {
        return Ok(polled);
    }
    let filter = HistoryFilter { states: vec![State::Processing], ids, includes_locked: true, ..Default::default() };
    let still_claimed = store.page(Scope::Outbox, &filter, Direction::OldestFirst, None, 1).await?;
    if still_claimed.is_empty() { Ok(polled) } else { Err(Fault::transient(FaultCode::Raised, STILL_CLAIMED)) }
}

/// Returns the rows that another process has changed. If the second write fails, repeating the first does no harm.
async fn route(store: &dyn Store, fence: &Fence, rows: &[Routing], moves: &[Move]) -> Result<Vec<Uuid>, Fault> {
    let mut lost = Vec::new();
    if !moves.is_empty() {
        lost.extend(store.move_copies(fence, moves).await?);
    }
    if !rows.is_empty() {
        lost.extend(store.route(fence, rows).await?);
    }
    Ok(lost)
}

impl Dispatcher {
    /// What the next statement looks for, and whether it writes outcomes. Scans and small writes wait for the budget.
    ///
    /// Reads never wait, and take no outcomes along meanwhile: each written outcome could cause another read.
    fn pace_statement(&mut self, now: Instant) -> (PollScope, bool) {
        let keeps_up = self.scheduler.keeps_up(now);
        // A backlog without requests has nothing left to gather.
        let can_gather = (keeps_up || self.scheduler.has_requests()) && self.schedule.failing.is_none();
        self.gathers_until = self.schedule.budget_at(now).filter(|_| can_gather);
        let may_write = self.gathers_until.is_none() || !self.scheduler.outcomes_may_wait();
        // In a backlog, scans go along with the statements that run anyway.
        let may_scan = self.gathers_until.is_none() || (!keeps_up && (may_write || self.scheduler.wants_read()));
        (if may_scan { self.schedule.scope(now) } else { PollScope::Known }, may_write)
    }

    pub(super) fn call_database(&mut self, may_start: bool, now: Instant) {
        let works = self.schedule.failing.is_none();
        let (scope, may_write) = self.pace_statement(now);
        let store = &self.parts.store;
        let routes_aside = works && store.polls_in_one_statement() && store.parallel_settles().is_some();
        let Some(fence) = &self.fence else { return };
        if self.call.is_none() && (works || scope != PollScope::Known) {
            self.called_at = now;
            if let Some(idle) =
                self.schedule.idle_wanted.take().filter(|idle| Some(*idle) != self.schedule.idle_written)
            {
                let (store, fence) = (self.parts.store.clone(), fence.clone());
                let call = async move { Response::Idle(store.set_idle(&fence, idle).await.map(|()| idle)) };
                self.call = Some(Box::pin(call));
                self.schedule.idle_written = None;
            } else if let Some(statement) =
                self.scheduler.next_statement(may_start, may_write, scope, routes_aside, now)
            {
                self.schedule.spend(now);
                if scans(&statement) {
                    self.schedule.scanning(now);
                }
                self.call = Some(self.execute(fence.clone(), statement));
            } else if scope != PollScope::Known {
                self.schedule.look_later(now);
            }
        }
        if let Some(least) = store.parallel_settles().filter(|_| works && self.parallel_call.is_none()) {
            let statement =
                self.scheduler.parallel_statement(least, routes_aside, store.settles_children_in_parallel());
            self.parallel_call = statement.map(|statement| self.execute(fence.clone(), statement));
            self.parallel_called_at = now;
        }
    }

    /// How long the oldest running statement has had no response.
    pub(super) fn unanswered(&self, now: Instant) -> Duration {
        let calls = [(&self.call, self.called_at), (&self.parallel_call, self.parallel_called_at)];
        calls.into_iter().filter(|(call, _)| call.is_some()).map(|(_, at)| now - at).max().unwrap_or_default()
    }

    fn execute(&self, fence: Fence, mut statement: Statement) -> Call {
        let (store, poll_time) = (self.parts.store.clone(), self.parts.metrics.poll.clone());
        let (config, mover) = (self.parts.config.clone(), self.mover.clone());
        let max_age = config.shortest_max_age();
        let call = async move {
            if let Err(fault) = statement.questions.answer(&*store, &fence).await {
                return Response::Statement(Box::new(statement), Err(fault));
            }
            let lost = |lost| Polled { lost, ..Polled::default() };
            let result = match &statement.request {
                Request::Claim(rows) => {
                    let (claimed, ids) = (store.claim(&fence, rows).await, statement.ids.iter().copied());
                    claimed.map(|claimed| lost(ids.filter(|id| !claimed.contains(id)).collect()))
                }
                Request::Route(rows, moves) => route(&*store, &fence, rows, moves).await.map(lost),
                Request::Poll(settles, read) => {
                    let _timer = poll_time.start_timer();
                    // The payload of this message may be unread, and its trigger seconds old.
                    if holds::has_dead_letter(settles) {
                        changes::follow_triggers(&*store, &config).await;
                    }
                    let polled = match read {
                        Some(read) if config.holds_keys() => holds::poll(&*store, &mover, &fence, settles, read).await,
                        Some(read) => divided_read::poll(&*store, &fence, settles, read).await,
                        None => store.poll(&fence, settles, None).await,
                    };
                    async { demand_ended_claims(&*store, settles, polled?).await }.await
                }
            };
            let result = match (result, max_age) {
                (Ok(polled), Some(max_age)) => expiry::add_ages(&*store, polled, max_age).await,
                (other, _) => other,
            };
            if let Ok(polled) = &result {
                changes::notice(&config, polled);
                statement.questions.answer_after(&*store, polled).await;
            }
            Response::Statement(Box::new(statement), result)
        };
        spawned(call)
    }

    pub(super) fn on_response(&mut self, response: Response, now: Instant) {
        match response {
            Response::Statement(statement, Ok(polled)) => {
                if self.schedule.failing.take().is_some() {
                    self.scheduler.database_reconnected(now);
                }
                if !statement.ids.is_empty() {
                    self.schedule.look_soon(now);
                }
                let has_scanned = scans(&statement);
                let has_more = self.scheduler.succeeded(*statement, polled, now);
                if has_scanned {
                    let keeps_up = self.scheduler.is_idle() || self.scheduler.keeps_up(now);
                    self.schedule.scanned_up_to(self.scheduler.cursor(), keeps_up, now);
                }
                if has_more {
                    self.schedule.found_rows(now);
                } else if has_scanned {
                    let is_notified = self.parts.config.outbox.may_rest && self.parts.store.is_listening();
                    let interval = self.parts.config.outbox.poll_interval;
                    let for_skipped_rows = self.scheduler.has_skipped_rows().then(|| now + interval);
                    let scan_at = self.scheduler.next_scan_at(now).into_iter().chain(for_skipped_rows).min();
                    self.schedule.found_nothing(self.scheduler.is_idle(), is_notified, scan_at, now);
                }
            }
            // Look once more: a row that was committed before the flag woke no worker.
            Response::Idle(Ok(idle)) => (self.schedule.idle_written, self.schedule.look_at) = (Some(idle), now),
            Response::Statement(_, Err(fault)) | Response::Idle(Err(fault)) if fault.is_fenced() => {
                tracing::warn!("worker lease lost: {fault}");
                self.on_lease_lost(now);
                let _ = self.parts.reports.send(Report::Fenced);
            }
            Response::Statement(statement, Err(fault)) => match self.scheduler.failed(*statement, &fault, now) {
                true => self.on_database_failure(fault, now),
                false => self.schedule.look_soon(now),
            },
            Response::Idle(Err(fault)) => self.on_database_failure(fault, now),
        }
    }

    fn on_database_failure(&mut self, fault: Fault, now: Instant) {
        if self.schedule.failing.is_none() {
            tracing::warn!(code = %fault.code, "database error, retrying: {fault}");
        }
        self.parts.metrics.process_errors.inc();
        self.schedule.failed(fault.text(), now);
        self.show_state(now);
    }
}
