//! Notices messages of the outbox that could move and don't, whatever the reason is.
//!
//! A message with a reason to wait is never a stall: it is scheduled, backs off, or stands behind its key, or its
//! destination is paused, held, at a limit, or working off other overdue messages.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use queuebox_core::{Uuid, message::Position, ports::outbox::FoundRow};
use tokio::sync::Notify;

use crate::{
    outbox::{Reason, SurveyedRow, routing::Routes},
    worker::{
        surveyed::{OVERDUE_US, OutboxStall},
        watchdog::Streak,
    },
};

/// What identifies a row that has not moved: id, attempt, time, and whether it is routed.
type Unmoved = (Uuid, i32, i64, bool);

fn unmoved(row: &FoundRow) -> Unmoved {
    (row.position.id, row.version.attempt, row.version.scheduled_at, row.destination.is_some())
}

/// A due row at the last look.
struct Seen {
    destination: Option<usize>,
    is_overdue: bool,
    /// It was overdue before its start. A slow request lasts for several looks.
    has_waited: bool,
    /// It is started, or was and has waited for another start since then.
    was_started: bool,
    progress: u64,
    streak: Option<Streak>,
}

pub struct Stalls {
    seen: HashMap<Unmoved, Seen>,
    /// Makes the dispatcher poll, so that a long pause between polls explains no wait.
    wake: Arc<Notify>,
}

impl Stalls {
    pub fn new(wake: Arc<Notify>) -> Self {
        Self { seen: HashMap::new(), wake }
    }

    pub fn forget(&mut self) {
        self.seen.clear();
    }

    /// Whether a row is due, and the last look did not have it.
    pub fn is_new(&self, it: &SurveyedRow) -> bool {
        it.row.due_in_us <= 0 && !self.seen.contains_key(&unmoved(&it.row))
    }

    /// Whether an overdue row could start at the last look.
    pub fn has_suspects(&self) -> bool {
        self.seen.values().any(|seen| seen.is_overdue && seen.streak.is_some())
    }

    /// Continues the streaks of rows that could start, unless other overdue rows have left for their destination.
    /// `front_end` is the last of the consecutive rows, if more follow.
    pub fn compare(
        &mut self,
        rows: &[SurveyedRow],
        front_end: Option<Position>,
        routes: &Routes,
    ) -> Option<OutboxStall> {
        let due = || rows.iter().filter(|it| it.row.due_in_us <= 0);
        let before = std::mem::take(&mut self.seen);
        let still: HashSet<Unmoved> = due().map(|it| unmoved(&it.row)).collect();
        let moved = || before.iter().filter(|(row, _)| !still.contains(row)).map(|(_, seen)| seen);
        let moving: HashSet<Option<usize>> = moved().map(|seen| seen.destination).collect();
        let draining: HashSet<Option<usize>> = moved().filter(|it| it.has_waited).map(|it| it.destination).collect();
        let mut stall = None;
        for it @ &SurveyedRow { destination, has_started, progress, .. } in due() {
            let last = before.get(&unmoved(&it.row));
            // All rows share the router, and it waits for room at their destinations.
            let has_turn = if destination.is_none() { draining.is_empty() } else { !draining.contains(&destination) };
            // Behind the front, the look does not show whether earlier rows have their turn.
            let is_far = front_end.is_some_and(|end| it.row.position > end);
            let has_turn = has_turn && !(is_far && last.is_some_and(|last| last.progress != progress));
            // Rows whose outcomes have no effect are sent again and again, and keep their destination at its limit.
            let is_repeated =
                it.is_behind_limit && last.is_some_and(|last| last.was_started) && !moving.contains(&destination);
            let is_stuck = (it.reason == Reason::None && has_turn) || is_repeated;
            let streak = is_stuck.then(|| Streak::after(last.and_then(|last| last.streak)));
            if streak.is_some_and(Streak::needs_poll) {
                self.wake.notify_one();
            }
            if let Some(streak) = streak.filter(|streak| streak.is_stall() && stall.is_none()) {
                let destination = destination.map(|to| routes.names[to].to_string());
                stall = Some(OutboxStall { message: it.row.position.id, destination, since: streak.since });
            }
            let is_overdue = it.row.due_in_us <= -OVERDUE_US;
            let seen = Seen {
                destination,
                is_overdue,
                has_waited: (is_overdue && !has_started) || last.is_some_and(|last| last.has_waited),
                was_started: has_started || is_repeated,
                progress,
                streak,
            };
            self.seen.insert(unmoved(&it.row), seen);
        }
        stall
    }
}
