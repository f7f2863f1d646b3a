//! Counts the *startable* messages of this worker's lanes: those that more workers would deliver sooner.
//!
//! > Their number and their age come from the table. The scheduler only says which rows have another reason to wait.
//!
//! No statement could count them, because only the worker knows the routes and the state of each receiver. So the pending
//! rows are scanned, without payloads. The scan begins where the scheduler works, and so costs nothing for the rows that
//! have piled up for a destination that is paused, down or at its limit.

use std::{collections::BTreeMap, time::Duration};

use queuebox_core::{
    Lane, LaneSet, Uuid,
    message::Position,
    ports::outbox::{FoundRow, Read, Scan},
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{context::Context, count_pace::COUNT_BOUND};
use crate::{budget, outbox::dispatcher::Command};

/// A message that has been due for less is on its way.
const OVERDUE_US: i64 = 1_000_000;
/// Before each count, the dispatcher is looked at this many times, a second apart. A single look could fall between two reads.
const LOOKS: usize = 5;
const LOOK_EVERY: Duration = Duration::from_secs(1);
const PAGE: u32 = 1_000;
/// A lane occupies one worker however long it is, so it counts for no more than the default `targetPending`.
const ROWS_PER_LANE_MAX: u64 = 5_000;
/// A count ends after this time, because a worker that needs so long is short of processor time.
const COUNT_MAX: Duration = Duration::from_secs(5);
/// The longest rest after an expensive count.
const REST_MAX: Duration = Duration::from_secs(40);

/// The startable messages of one worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Startable {
    /// Their number at the last count.
    pub rows: u64,
    /// The number of lanes that have one.
    pub lanes: u32,
    /// For how long the oldest of them had been due at the last count.
    pub oldest_age: Duration,
    /// The count ran out of time in the middle of a backlog.
    pub more: bool,
}

/// The result of a count. It is kept by lane, so that a lane that has moved does not count for two workers.
#[derive(Default)]
pub(super) struct Count {
    lanes: BTreeMap<Lane, LaneCount>,
    scanned: u64,
    is_cut_short: bool,
}

#[derive(Default)]
struct LaneCount {
    rows: u64,
    oldest_age: Duration,
}

impl Count {
    pub fn of_lanes(&self, own: LaneSet) -> Startable {
        let mut sum = Startable::default();
        for (_, lane) in self.lanes.iter().filter(|(lane, _)| own.contains(**lane)) {
            sum.rows += lane.rows;
            sum.lanes += 1;
            sum.oldest_age = sum.oldest_age.max(lane.oldest_age);
        }
        Startable { more: self.is_cut_short && sum.rows >= u64::from(PAGE), ..sum }
    }

    fn add(&mut self, row: &FoundRow) {
        let lane = self.lanes.entry(row.lane).or_default();
        lane.rows = ROWS_PER_LANE_MAX.min(lane.rows + 1);
        lane.oldest_age = lane.oldest_age.max(Duration::from_micros(row.due_in_us.unsigned_abs()));
    }

    fn full_lanes(&self) -> LaneSet {
        self.lanes.iter().filter(|(_, count)| count.rows == ROWS_PER_LANE_MAX).map(|(lane, _)| *lane).collect()
    }
}

pub(super) struct StartableCounter {
    pub context: Context,
    pub count: watch::Sender<Count>,
}

impl StartableCounter {
    /// Runs until it is dropped. The last count stays while the database fails.
    pub async fn run(self) {
        let mut rests_until = Instant::now();
        loop {
            let Some(first) = self.first_free_row().await.filter(|_| self.may_have_overdue_rows()) else {
                self.count.send_replace(Count::default());
                continue;
            };
            let began = Instant::now();
            if began >= rests_until
                && let Some(count) = self.count_from(first).await
            {
                if budget::is_expensive(count.scanned, began.elapsed()) {
                    rests_until = Instant::now() + budget::rest_after(began.elapsed(), REST_MAX);
                }
                self.count.send_replace(count);
            }
        }
    }

    fn may_have_overdue_rows(&self) -> bool {
        let outbox = self.context.backlog.borrow().outbox;
        outbox.oldest_due_age_us >= OVERDUE_US || outbox.pending >= COUNT_BOUND
    }

    /// The median of several looks at the dispatcher, or `None` if most of them show no free row.
    async fn first_free_row(&self) -> Option<Position> {
        let mut seen = Vec::new();
        for _ in 0..LOOKS {
            sleep(LOOK_EVERY).await;
            seen.extend(self.context.dispatcher.borrow().first_free_row);
        }
        seen.sort_unstable();
        seen.get(LOOKS / 2).copied()
    }

    async fn count_from(&self, first: Position) -> Option<Count> {
        let deadline = Instant::now() + COUNT_MAX;
        let mut after = Position { id: Uuid::nil(), ..first };
        let mut count = Count::default();
        loop {
            let lanes = self.context.lanes().minus(count.full_lanes());
            if lanes.is_empty() || count.scanned >= COUNT_BOUND || count.is_cut_short {
                return Some(count);
            }
            let scan = Some(Scan { lanes, after, limit: PAGE });
            let page = self.context.read(|_| Read { scan, ..Read::default() }).await?;
            let last = page.scanned.last().map(|row| row.position).filter(|_| !page.scan_ended);
            count.scanned += page.scanned.len() as u64;
            let rows = page.scanned.into_iter().filter(|row| row.due_in_us <= -OVERDUE_US).collect();
            for row in self.context.ask(|answer| Command::Startable { rows, answer }).await? {
                count.add(&row);
            }
            let Some(last) = last else { return Some(count) };
            after = last;
            count.is_cut_short = Instant::now() >= deadline;
        }
    }
}
