//! Everything that coordination waits for by the clock.

use std::collections::BTreeMap;

use tokio::time::Instant;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// The next read of the lanes, or the next try to register.
    Round,
    Renewal,
    /// The lease ends by the local clock, whatever the database may still think (contract 5.1.1).
    LeaseEnd,
    /// A stopping worker cuts off what is still in flight.
    StopDeadline,
}

#[derive(Default)]
pub struct Timers(BTreeMap<Timer, Instant>);

impl Timers {
    pub fn set(&mut self, timer: Timer, at: Instant) {
        self.0.insert(timer, at);
    }

    pub fn bring_forward(&mut self, timer: Timer, at: Instant) {
        self.0.entry(timer).and_modify(|known| *known = at.min(*known));
    }

    pub fn cancel(&mut self, timer: Timer) {
        self.0.remove(&timer);
    }

    /// Returns true once for a timer whose time has come.
    pub fn take_expired(&mut self, timer: Timer, now: Instant) -> bool {
        self.0.get(&timer).is_some_and(|at| *at <= now) && self.0.remove(&timer).is_some()
    }

    /// An expired timer that was not taken waits for a response, so it needs no wake-up.
    pub fn next(&self, now: Instant) -> Option<Instant> {
        self.0.values().copied().filter(|at| *at > now).min()
    }
}
