//! Notices messages that could move and don't, whatever the reason is. The [survey](super::survey) does that for the
//! outbox, and [`ForwardWatchdog`] for the inbox.
//!
//! Both look at the tables with statements of their own, and only while messages are overdue. They count looks as well
//! as time. A process that gets no processor time does not look, and so raises no alarm.

mod forward;

use std::time::Duration;

use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

pub(super) use self::forward::ForwardWatchdog;
use super::maintenance::Backlog;

/// From the start of one look to that of the next.
pub const LOOK_EVERY: Duration = Duration::from_secs(2);
/// A message is stalled when it could start at this many looks in a row. Twice the pause between the scheduler's sweeps.
const LOOKS: u32 = 6;
/// Users can request further looks, so a stall also needs about the time of the regular ones.
const STALLED_AFTER: Duration = Duration::from_secs(9);
/// An older count of the backlog does not show that nothing is overdue.
const COUNT_LASTS: Duration = Duration::from_secs(7);

/// Slow statements do not add to the time between looks, and looks that were missed are not made up for.
pub fn ticks(every: Duration) -> Interval {
    let mut ticks = interval_at(Instant::now() + every, every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

/// Looks in a row at which something could have moved.
#[derive(Debug, Clone, Copy)]
pub struct Streak {
    looks: u32,
    pub since: Instant,
}

impl Streak {
    pub fn after(last: Option<Self>) -> Self {
        last.map_or(Self { looks: 1, since: Instant::now() }, |last| Self { looks: last.looks + 1, ..last })
    }

    /// The worker may only be between two polls, however far apart they are. It is woken to find out.
    pub fn needs_poll(self) -> bool {
        (2..LOOKS).contains(&self.looks)
    }

    pub fn is_stall(self) -> bool {
        self.looks >= LOOKS && self.since.elapsed() >= STALLED_AFTER
    }
}

pub fn is_current(backlog: &Backlog) -> bool {
    backlog.counted_at.is_some_and(|at| at.elapsed() < COUNT_LASTS + backlog.postponed)
}
