//! The position and the schedule of a [scan](super::scans) that looks for rows which were missed.

use queuebox_core::message::Position;
use tokio::time::Instant;

use crate::outbox::scheduler::position::START;

/// A scan that comes again and again, step by step, and sleeps in between.
pub struct Rescan {
    /// `None` = it begins again.
    pub at: Option<Position>,
    pub step_began: Instant,
    pub next: Instant,
    /// Steps since it began.
    pub steps: u32,
}

impl Rescan {
    pub fn new(next: Instant, now: Instant) -> Self {
        Self { at: None, step_began: now, next, steps: 0 }
    }

    pub fn begin_step(&mut self, start: impl FnOnce() -> Position, now: Instant) -> Position {
        self.step_began = now;
        self.steps = if self.at.is_some() { self.steps.saturating_add(1) } else { 1 };
        *self.at.get_or_insert_with(start)
    }

    pub fn move_on(&mut self, moved: impl Fn(Position) -> Option<Position>, next_step: Instant, next_round: Instant) {
        let Some(at) = self.at else { return };
        self.at = moved(at);
        if self.at != Some(at) {
            self.next = if self.at.is_some() { next_step } else { next_round };
        }
    }
}

/// Scans the ranges that another rescan has skipped. A round is never moved back, so each range is reached.
pub struct Remainder {
    pub rescan: Rescan,
    until: Position,
    /// The start and the end of the next round.
    waiting: Option<(Position, Position)>,
}

impl Remainder {
    pub fn new(now: Instant) -> Self {
        Self { rescan: Rescan::new(now, now), until: START, waiting: None }
    }

    pub fn add(&mut self, after: Position, until: Position) {
        // What the current round has still to read needs no second one.
        let is_ahead = self.rescan.at.is_some_and(|at| at <= after);
        let after = if is_ahead { after.max(self.until) } else { after };
        if after < until {
            let (start, end) = self.waiting.unwrap_or((after, until));
            self.waiting = Some((start.min(after), end.max(until)));
        }
    }

    pub fn next_at(&self) -> Option<Instant> {
        (self.rescan.at.is_some() || self.waiting.is_some()).then_some(self.rescan.next)
    }

    pub fn begin_step(&mut self, now: Instant) -> Option<Position> {
        let (at, until) = self.rescan.at.map(|at| (at, self.until)).or_else(|| self.waiting.take())?;
        self.until = until;
        Some(self.rescan.begin_step(|| at, now))
    }

    pub fn move_on(&mut self, moved: impl Fn(Position) -> Option<Position>, next_step: Instant, next_round: Instant) {
        self.rescan.move_on(|at| moved(at).filter(|at| *at < self.until), next_step, next_round);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outbox::scheduler::position::after_sequence;

    #[test]
    fn a_range_gets_another_round_unless_the_current_one_will_read_it() {
        for (after, until, rest) in [(2, 3, vec![1, 2]), (2, 5, vec![1, 2, 3, 4]), (0, 2, vec![1, 2, 0, 1])] {
            let now = Instant::now();
            let step = |remainder: &mut Remainder| {
                let at = remainder.begin_step(now)?;
                remainder.move_on(|at| Some(after_sequence(at.sequence + 1)), now, now);
                Some(at.sequence)
            };
            let mut remainder = Remainder::new(now);
            remainder.add(after_sequence(0), after_sequence(3));
            assert_eq!(step(&mut remainder), Some(0));
            remainder.add(after_sequence(after), after_sequence(until));
            assert_eq!(std::iter::from_fn(|| step(&mut remainder)).collect::<Vec<_>>(), rest);
            assert_eq!(remainder.next_at(), None);
        }
    }
}
