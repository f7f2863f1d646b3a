//! Finds out where each pending row of the outbox goes, and why it waits. Apart from the scheduler, nothing else scans
//! these rows.
//!
//! ```text
//!   look: the front, and rows that a sweep has noted ──► stalls, late messages ─┐
//!   sweep: all rows ───────────────────────────────────► held keys ─────────────┼─► expiry
//!   count: from the first row that nothing holds back ─► startable messages ────┘
//! ```
//!
//! All three are a [`Pass`]. A look that reaches the end of the table is a sweep, and a sweep includes a count. Invariants:
//! - A Relay that keeps up needs no statement.
//! - What names a message comes from the last look, so it ends within seconds of that message's wait.
//! - Reading many rows is followed by a rest, as the [`budget`] says.

mod expiry;
mod late;
mod pass;
mod reader;
mod stalls;

use std::{sync::Arc, time::Duration};

use queuebox_core::{LaneSet, message::Position};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

use self::{
    pass::{Noted, Pass},
    reader::Reader,
    stalls::Stalls,
};
use super::{
    context::Context,
    count_schedule::COUNT_BOUND,
    surveyed::{
        OVERDUE_US, Surveyed,
        held::{self, HeldKeys},
        startable::{Count, FirstFreeRow},
    },
    watchdog::{LOOK_EVERY, is_current, ticks},
};
use crate::{
    budget,
    late::LATE,
    outbox::{DestinationState, Reason, SurveyedRow, endpoints::Directories, expiry::duration},
};

const TICK: Duration = Duration::from_secs(1);
/// The pause between looks while every row has a reason to wait.
const CALM_PAUSE: Duration = Duration::from_secs(5);
/// The longest rests after an expensive look, and after a pass for each [`COUNT_BOUND`] rows.
const LOOK_REST_MAX: Duration = Duration::from_secs(10);
const PASS_REST_MAX: Duration = Duration::from_secs(40);
/// Anyone who reaches the port can request a look, so it waits for this many times what the last one took.
const REST_ON_REQUEST: u32 = 10;
/// A pass is interrupted for a look after this time. A count ends then, because its worker is short of processor time.
const READ_MAX: Duration = Duration::from_secs(5);
/// Enough rows to see that a backlog is delivered at full speed.
const FIRST_PAGE: u32 = 1_000;
const PAGE: u32 = 5_000;

pub(super) struct OutboxSurvey {
    context: Context,
    reader: Reader,
    results: watch::Sender<Surveyed>,
    stalls: Stalls,
    first_free_row: FirstFreeRow,
    /// The lanes of this worker at the last look.
    lanes: LaneSet,
    /// A sweep that has not reached the end yet.
    sweep: Option<Pass>,
    /// What the last sweep has found behind the front.
    noted: Noted,
    swept: HeldKeys,
    next: Schedule,
}

/// When each kind of pass may begin.
struct Schedule {
    look: Instant,
    requested_look: Instant,
    sweep: Instant,
    count: Instant,
}

impl OutboxSurvey {
    /// `wake` makes the dispatcher poll.
    pub fn new(
        context: Context,
        directories: Arc<Directories>,
        wake: Arc<Notify>,
        results: watch::Sender<Surveyed>,
    ) -> Self {
        let now = Instant::now();
        Self {
            reader: Reader::new(context.clone(), directories),
            context,
            results,
            stalls: Stalls::new(wake),
            first_free_row: FirstFreeRow::default(),
            lanes: LaneSet::EMPTY,
            sweep: None,
            noted: Noted::default(),
            swept: HeldKeys::default(),
            next: Schedule { look: now + LOOK_EVERY, requested_look: now, sweep: now, count: now },
        }
    }

    /// Runs until it is dropped. Each of the `requests` is answered with a change of the results.
    pub async fn run(mut self, requests: Arc<Notify>) {
        let mut ticks = ticks(TICK);
        loop {
            let (now, is_requested) = tokio::select! {
                biased;
                now = ticks.tick() => (now, false),
                () = requests.notified() => (Instant::now(), true),
            };
            if !is_requested {
                self.first_free_row.observe(self.context.dispatcher.borrow().first_free_row);
            }
            if !self.is_needed(is_requested) {
                self.forget();
            } else if now >= self.next.look || (is_requested && now >= self.next.requested_look) {
                self.survey(now).await;
            }
            self.results.send_modify(|results| {
                if self.first_free_row.median().is_none() {
                    results.startable = Count::default();
                }
            });
        }
    }

    /// Decides by the last count of the backlog.
    fn is_needed(&self, is_requested: bool) -> bool {
        let backlog = self.context.backlog.borrow().clone();
        let outbox = backlog.outbox;
        let may_be_overdue = !is_current(&backlog)
            || outbox.oldest_due_age_us >= OVERDUE_US
            || (outbox.pending >= COUNT_BOUND && self.first_free_row.median().is_some());
        // A row that waits for its retry is not due. New lanes may have such rows too.
        let may_retry = self.context.dispatcher.borrow().destinations.iter().any(has_retries)
            || is_requested
            || self.lanes != self.context.lanes()
            || !self.results.borrow().late.is_empty();
        !self.read_lanes().is_empty()
            && (may_be_overdue
                || (may_retry && duration(outbox.oldest_pending_age_us) >= LATE)
                || (outbox.pending > 0 && self.reader.may_hold_keys())
                || self.reader.may_end_rows())
    }

    /// Every worker reports the held messages of the whole Relay.
    fn read_lanes(&self) -> LaneSet {
        if self.reader.may_hold_keys() || self.context.relay.has_endpoints() {
            LaneSet::first(self.context.store.lane_count())
        } else {
            self.context.lanes()
        }
    }

    fn forget(&mut self) {
        self.stalls.forget();
        self.sweep = None;
        self.noted = Noted::default();
        self.swept = HeldKeys::default();
        self.results.send_replace(Surveyed::default());
    }

    /// The last counts stay while the database fails, which has a cause of its own.
    async fn survey(&mut self, now: Instant) {
        self.next.look = now + LOOK_EVERY;
        let Some(pass) = self.look(now).await else {
            self.stalls.forget();
            return self.results.send_modify(|results| results.stall = None);
        };
        let first_free_row = self.first_free_row.median();
        if let Some(pass) = pass {
            self.sweep = self.read_on(pass).await;
        } else if let Some(first) = first_free_row.filter(|_| now >= self.next.count) {
            self.read_on(Pass::count(self.context.lanes(), first)).await;
        }
    }

    /// Reads the front, and publishes what it shows. Returns the sweep that is to go on, if there is one.
    async fn look(&mut self, now: Instant) -> Option<Option<Pass>> {
        let began = Instant::now();
        let is_in_doubt = self.stalls.has_suspects();
        let mut pass = Pass::sweep(self.read_lanes(), self.first_free_row.median());
        let mut rows = self.reader.next_page(&mut pass, FIRST_PAGE, is_in_doubt).await?;
        let is_passing = !self.reader.may_end_rows() && rows.iter().all(|it| self.stalls.is_new(it));
        if pass.after.is_some() && !is_passing {
            rows.extend(self.reader.next_page(&mut pass, PAGE - FIRST_PAGE, is_in_doubt).await?);
        }
        pass.noted = Noted::default();
        let mut examples = Vec::new();
        if let Some(end) = pass.after {
            rows.extend(self.reader.read_again(&self.noted, pass.lanes, end).await?);
            examples = self.reader.read_again(&self.unseen_troubles(&rows), pass.lanes, end).await?;
        }
        self.publish(rows, examples, pass.after);

        let took = began.elapsed();
        let mut pause = if self.reader.may_end_rows() { LOOK_EVERY } else { CALM_PAUSE };
        if pass.rows >= u64::from(PAGE) || budget::is_expensive(pass.rows, took) {
            pause = pause.max(budget::rest_after(took, LOOK_REST_MAX));
        }
        if !self.stalls.has_suspects() {
            self.next.look = now + pause;
        }
        self.next.requested_look = Instant::now() + took * REST_ON_REQUEST;
        let begins_sweep = self.sweep.is_none() && !is_passing && now >= self.next.sweep;
        Some(if pass.after.is_none() || begins_sweep { Some(pass) } else { self.sweep.take() })
    }

    /// Returns what the scheduler knows to be in trouble, unless `rows` show the same. The next sweep would find it too late.
    fn unseen_troubles(&self, rows: &[SurveyedRow]) -> Noted {
        let mut noted = Noted::default();
        for (to, state) in self.context.dispatcher.borrow().destinations.iter().enumerate() {
            let (flow, mut seen) = (&state.flow, rows.iter().filter(|it| it.destination == Some(to)));
            if seen.clone().all(|it| it.reason == Reason::Scheduled) {
                noted.rows.extend(flow.last_waiting);
            }
            let may_fail = has_retries(state) || state.held_because.is_some() || flow.unavailable.is_some();
            if may_fail && !seen.any(|it| it.row.version.attempt > 0 || flow.last_failed.contains(&it.row.position.id))
            {
                noted.rows.extend(&flow.last_failed);
            }
        }
        noted
    }

    /// `front_end` is the last row of the front, if more follow. The `examples` need not be the first of their queues.
    fn publish(&mut self, mut rows: Vec<SurveyedRow>, examples: Vec<SurveyedRow>, front_end: Option<Position>) {
        self.lanes = self.context.lanes();
        let (routes, mut held) = (&self.reader.routes, held::Tally::default());
        held.add(&rows, routes);
        let held = if front_end.is_some() { held.finish().with_counts_of(&self.swept) } else { held.finish() };
        let stall = self.stalls.compare(&rows, front_end, routes);
        rows.extend(examples);
        let late = late::find(&rows, self.lanes, front_end.is_some(), routes);
        self.results.send_modify(|results| {
            results.stall = stall;
            results.late = late;
            results.held = held;
        });
    }

    /// Continues a pass, and publishes its counts. Returns it if it has not ended.
    async fn read_on(&mut self, mut pass: Pass) -> Option<Pass> {
        let deadline = Instant::now() + READ_MAX;
        while pass.has_more() && Instant::now() < deadline {
            self.reader.next_page(&mut pass, PAGE, false).await?;
        }
        if !pass.has_more() || !pass.startable.is_empty() {
            let count = pass.startable.cut_short_if(pass.has_more());
            self.next.count = Instant::now() + rest_after(count.rows, count.took);
            self.results.send_modify(|results| results.startable = count);
        }
        if pass.has_more() || !pass.is_sweep {
            return pass.has_more().then_some(pass);
        }
        self.next.sweep = Instant::now() + rest_after(pass.rows, pass.took);
        if !pass.noted.is_empty() {
            self.next.look = self.next.look.min(Instant::now() + TICK);
        }
        self.noted = pass.noted;
        self.swept = pass.held.finish();
        None
    }
}

fn has_retries(destination: &DestinationState) -> bool {
    destination.retries_until.is_some_and(|until| until.elapsed() < LOOK_REST_MAX)
}

fn rest_after(rows: u64, took: Duration) -> Duration {
    let longest = PASS_REST_MAX.saturating_mul(u32::try_from(rows / COUNT_BOUND).unwrap_or(u32::MAX).max(1));
    if budget::is_expensive(rows, took) { budget::rest_after(took, longest) } else { Duration::ZERO }
}
