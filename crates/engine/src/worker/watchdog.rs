//! Notices messages that could move and don't, whatever the reason is.
//!
//! It looks at the tables with statements of its own, and only while messages are overdue. Invariants:
//! - It changes nothing, so a mistake here never affects a delivery. It only ends a long pause between polls, so that
//!   the pause explains no wait.
//! - It counts looks, not time. A process that gets no processor time does not look, and so raises no alarm.
//! - A message with a reason to wait is never a stall: it is scheduled, backs off, or stands behind its key, or its
//!   destination is paused, held, at a limit, or working off other overdue messages.

mod forward;
mod further;

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use queuebox_core::{
    Uuid,
    message::Position,
    ports::outbox::{FoundRow, Read, Scan},
};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, Interval, MissedTickBehavior, interval_at, sleep, timeout},
};

pub(super) use self::forward::ForwardWatchdog;
use self::further::Further;
use super::{context::Context, maintenance::Backlog};
use crate::{
    budget,
    outbox::{DueRow, dispatcher::Command, holds::Holds, routing::Routes},
};

/// From the start of one look to that of the next.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The longest rest after an expensive look that gave no reason for the next one.
const REST_MAX: Duration = Duration::from_secs(10);
/// A message is stalled when it could start at this many looks in a row. Twice the pause between the scheduler's sweeps.
const LOOKS: u32 = 6;
/// A message that has been due for less is on its way.
const OVERDUE_US: i64 = 1_000_000;
/// An older count of the backlog does not show that nothing is overdue.
const COUNT_LASTS: Duration = Duration::from_secs(7);
/// A look reads this many rows at the front, without payloads, and as many further on.
const ROWS: usize = 5_000;
const PAGE: usize = 1_000;
/// Enough to see that a backlog is delivered at full speed.
const FIRST_PAGE: usize = 100;
const START: Position = Position { sequence: i64::MIN, id: Uuid::nil() };

/// Slow statements do not add to the time between looks, and looks that were missed are not made up for.
pub(super) fn ticks(every: Duration) -> Interval {
    let mut ticks = interval_at(Instant::now() + every, every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

/// Messages of the outbox that could start, and don't.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutboxStall {
    /// The oldest of them.
    pub message: Uuid,
    /// Its destination. `None` if it is not routed yet.
    pub destination: Option<String>,
    /// When it was first seen.
    pub since: Instant,
}

/// What identifies a row that has not moved: id, attempt, time, and whether it is routed.
type Unmoved = (Uuid, i32, i64, bool);

fn unmoved(row: &FoundRow) -> Unmoved {
    (row.position.id, row.version.attempt, row.version.scheduled_at, row.destination.is_some())
}

/// Looks in a row at which something could have moved.
#[derive(Debug, Clone, Copy)]
struct Streak {
    looks: u32,
    since: Instant,
}

impl Streak {
    fn after(last: Option<Self>) -> Self {
        last.map_or(Self { looks: 1, since: Instant::now() }, |last| Self { looks: last.looks + 1, ..last })
    }

    /// The worker may only be between two polls, however far apart they are. It is woken to find out.
    fn needs_poll(self) -> bool {
        (2..LOOKS).contains(&self.looks)
    }

    fn is_stall(self) -> bool {
        self.looks >= LOOKS
    }
}

/// A due row at the last look.
struct Seen {
    position: Position,
    destination: Option<usize>,
    /// It has waited for its start, so there is a backlog.
    is_overdue: bool,
    /// It was overdue at this look or an earlier one. A slow request lasts for several looks.
    has_waited: bool,
    /// It is started, or was and has waited for another start since then.
    was_started: bool,
    progress: u64,
    streak: Option<Streak>,
}

impl Seen {
    /// It could start at more than one look.
    fn has_stayed(&self) -> bool {
        self.streak.is_some_and(|streak| streak.looks > 1)
    }
}

/// Whether a row that was overdue is no longer among `rows`, which are those at the front.
fn is_draining(seen: &HashMap<Unmoved, Seen>, rows: &[FoundRow]) -> bool {
    let Some(last) = rows.last() else { return false };
    let were_overdue = seen.values().filter(|seen| seen.is_overdue && seen.position <= last.position);
    let are_left = rows.iter().filter(|row| seen.get(&unmoved(row)).is_some_and(|seen| seen.is_overdue));
    are_left.count() < were_overdue.count()
}

fn is_current(backlog: &Backlog) -> bool {
    backlog.counted_at.is_some_and(|at| at.elapsed() < COUNT_LASTS + backlog.postponed)
}

/// Watches the outbox lanes of this worker.
pub(super) struct OutboxWatchdog {
    pub context: Context,
    /// Makes the dispatcher poll.
    pub wake: Arc<Notify>,
    pub stall: watch::Sender<Option<OutboxStall>>,
}

impl OutboxWatchdog {
    /// Runs until it is dropped.
    pub async fn run(self) {
        let (mut seen, mut further, mut ticks) = (HashMap::new(), None::<Further>, ticks(LOOK_EVERY));
        loop {
            ticks.tick().await;
            let began = Instant::now();
            let (due, more_after) = self.front(&seen).await.unwrap_or_default();
            let before = seen;
            seen = compare(&before, &due);
            let mut stall = self.first_stall(&due, &seen);
            // Under an old snapshot, each look passes all dead rows, even if nothing is overdue or the backlog moves.
            let moves = before.keys().any(|row| !seen.contains_key(row)) && !seen.values().any(Seen::has_stayed);
            let mut may_rest = budget::is_expensive(due.len() as u64, began.elapsed())
                && (moves || due.iter().all(|due| due.row.due_in_us > -OVERDUE_US));
            match (more_after, &mut further) {
                (Some(after), Some(further)) if stall.is_none() => {
                    stall = self.look_further(further, after).await;
                    may_rest &= !further.has_stayed();
                    may_rest |= !further.has_suspects() && seen.values().all(|seen| seen.streak.is_none());
                }
                // The next look tells whether a new backlog is just being delivered.
                _ => further = more_after.map(|_| Further::default()),
            }
            self.stall.send_replace(stall);
            if may_rest {
                sleep(budget::rest_after(began.elapsed(), REST_MAX)).await;
            }
        }
    }

    /// Wakes the dispatcher for rows that may become one.
    fn first_stall(&self, due: &[DueRow], seen: &HashMap<Unmoved, Seen>) -> Option<OutboxStall> {
        if seen.values().any(|seen| seen.streak.is_some_and(Streak::needs_poll)) {
            self.wake.notify_one();
        }
        due.iter().find_map(|due| {
            let streak = seen.get(&unmoved(&due.row))?.streak?;
            streak.is_stall().then(|| OutboxStall {
                message: due.row.position.id,
                destination: self.destination_of(due).cloned(),
                since: streak.since,
            })
        })
    }

    fn destination_of(&self, due: &DueRow) -> Option<&String> {
        self.context.relay.destinations.keys().nth(due.destination?)
    }

    /// The due rows among the first ones, and where it is worth looking on. `None` if nothing is overdue, or if the
    /// database fails, which has a cause of its own.
    async fn front(&self, seen: &HashMap<Unmoved, Seen>) -> Option<(Vec<DueRow>, Option<Position>)> {
        let is_calm = |backlog: &Backlog| is_current(backlog) && backlog.outbox.oldest_due_age_us < OVERDUE_US;
        if is_calm(&self.context.backlog.borrow()) {
            return None;
        }
        // A backlog that is delivered at full speed is not worth more pages.
        let is_new = |row: &FoundRow| row.due_in_us <= 0 && !seen.contains_key(&unmoved(row));
        let is_enough = |rows: &[FoundRow], page: &[FoundRow]| page.iter().all(is_new) && is_draining(seen, rows);
        let (rows, more_after) = self.scan(START, is_enough).await?;
        Some((self.inspect(rows).await, more_after))
    }

    /// Pending rows until they and their last page are enough, and the last of them if they were too many.
    async fn scan(
        &self,
        mut after: Position,
        is_enough: impl Fn(&[FoundRow], &[FoundRow]) -> bool,
    ) -> Option<(Vec<FoundRow>, Option<Position>)> {
        let mut rows: Vec<FoundRow> = Vec::new();
        while rows.len() < ROWS {
            let limit = if rows.is_empty() { FIRST_PAGE } else { PAGE.min(ROWS - rows.len()) } as u32;
            let read = |lanes| Read { scan: Some(Scan { lanes, after, limit }), ..Read::default() };
            let page = self.context.read(read).await?;
            let (first, last) = (rows.len(), page.scanned.last().map(|row| row.position));
            rows.extend(page.scanned);
            let is_last = page.scan_ended || is_enough(&rows, &rows[first..]);
            match last {
                Some(last) if !is_last => after = last,
                _ => return Some((rows, None)),
            }
        }
        Some((rows, Some(after)))
    }

    /// The scheduler remembers no held keys, so the database is asked for them.
    async fn without_held(&self, mut due: Vec<DueRow>) -> Vec<DueRow> {
        let first = due.iter().filter(|due| due.could_start || due.is_behind_limit).map(|due| &due.row).collect();
        let Ok(holds) = Holds::of(&*self.context.store, &Routes::new(self.context.relay.clone()), first).await else {
            return Vec::new();
        };
        for due in due.iter_mut().filter(|due| holds.holder_of(&due.row).is_some()) {
            (due.could_start, due.is_behind_limit) = (false, false);
        }
        due
    }

    async fn inspect(&self, rows: Vec<FoundRow>) -> Vec<DueRow> {
        let answered = self.context.ask(|answer| Command::Inspect { rows: rows.clone(), answer });
        if let Ok(Some(due)) = timeout(LOOK_EVERY, answered).await {
            return if self.context.relay.holds_keys() { self.without_held(due).await } else { due };
        }
        // Without a dispatcher nothing moves.
        let stuck = |row| DueRow {
            row,
            destination: None,
            could_start: true,
            is_behind_limit: false,
            has_started: false,
            progress: 0,
        };
        rows.into_iter().filter(|row| row.due_in_us <= 0).map(stuck).collect()
    }
}

/// Continues the streaks of rows that could start, unless other overdue rows have left for their destination.
fn compare(before: &HashMap<Unmoved, Seen>, due: &[DueRow]) -> HashMap<Unmoved, Seen> {
    let still: HashSet<Unmoved> = due.iter().map(|due| unmoved(&due.row)).collect();
    let moved = || before.iter().filter(|(row, _)| !still.contains(row)).map(|(_, seen)| seen);
    let moving: HashSet<Option<usize>> = moved().map(|seen| seen.destination).collect();
    let draining: HashSet<Option<usize>> =
        moved().filter(|seen| seen.has_waited).map(|seen| seen.destination).collect();
    let seen =
        due.iter().map(|&DueRow { ref row, destination, could_start, is_behind_limit, has_started, progress }| {
            let last = before.get(&unmoved(row));
            // All rows share the router, and it waits for room at their destinations.
            let has_turn = if destination.is_none() { draining.is_empty() } else { !draining.contains(&destination) };
            // Rows whose outcomes have no effect are sent again and again, and keep their destination at its limit.
            let is_repeated =
                is_behind_limit && last.is_some_and(|last| last.was_started) && !moving.contains(&destination);
            let is_stuck = (could_start && has_turn) || is_repeated;
            let is_overdue = !has_started && row.due_in_us <= -OVERDUE_US;
            let seen = Seen {
                position: row.position,
                destination,
                is_overdue,
                has_waited: is_overdue || last.is_some_and(|last| last.has_waited),
                was_started: has_started || is_repeated,
                progress,
                streak: is_stuck.then(|| Streak::after(last.and_then(|last| last.streak))),
            };
            (unmoved(row), seen)
        });
    seen.collect()
}
