//! Sends fewer requests to a receiver that is overloaded. Only failures make it do so.
//!
//! A receiver shows overload in one of two ways. It queues requests until they time out, which the [`window`] prevents.
//! Or it refuses them at once, which the [`throttle`] prevents.
//!
//! Old messages are retries, or have waited for a breaker. If only they are refused, new ones must not slow down.

mod throttle;
mod window;

use std::time::Duration;

use queuebox_core::Signal;
use rand::Rng;
use tokio::time::Instant;

pub use self::throttle::{Counts, Cycle, Fleet};
use self::{
    throttle::{Counted, Throttle},
    window::Window,
};
use super::Slowdown;

/// After this many refusals without a success, old messages may be refused for their content instead of their rate.
const OLD_REFUSALS: usize = 32;

#[derive(Default)]
pub struct Limiter {
    in_flight: usize,
    /// Of these, the requests that are expected to fail.
    suspects: usize,
    window: Window,
    refusals: Refusals,
    /// So many further refusals of old messages count for the throttle.
    old_refusals_left: usize,
}

/// A throttle counts from the first success after a refusal. So an outage, however short, leaves none behind.
#[derive(Default)]
enum Refusals {
    #[default]
    None,
    /// Requests with a higher number have started after a refusal.
    After(u64),
    Counted(Box<Counting>),
}

struct Counting {
    throttle: Throttle,
    /// The kind of the last refusal.
    reason: Slowdown,
    /// A new message was refused since the throttle began to count.
    holds_new_messages: bool,
}

/// What a limiter has noted when a request started.
#[derive(Clone, Copy, Default)]
pub struct Entry {
    window: window::Entry,
    /// `None` if no throttle has counted the request.
    counted: Option<Counted>,
    is_new: bool,
}

impl Entry {
    /// Requests are numbered in the order in which they start.
    pub fn number(self) -> u64 {
        self.window.number
    }
}

/// A request that has failed.
#[derive(Clone, Copy)]
pub struct FailedRequest {
    pub signal: Signal,
    pub took: Duration,
    pub ended_at: Instant,
    /// The time for which `Retry-After` stops all requests.
    pub pause: Duration,
}

impl Limiter {
    pub fn in_flight(&self) -> usize {
        self.in_flight
    }

    pub fn suspects(&self) -> usize {
        self.suspects
    }

    pub fn window(&self) -> usize {
        self.window.size()
    }

    fn counting(&self) -> Option<&Counting> {
        if let Refusals::Counted(counting) = &self.refusals { Some(counting) } else { None }
    }

    /// Requests a second, while they are throttled.
    pub fn rate(&self) -> Option<f64> {
        self.counting()?.throttle.rate()
    }

    pub fn slowdown(&self) -> Option<Slowdown> {
        match &self.refusals {
            Refusals::Counted(it) if it.throttle.rate().is_some() => Some(it.reason),
            _ => (self.window() < usize::MAX).then_some(Slowdown::TimedOut),
        }
    }

    /// When the throttle lets the next request start, if not now.
    pub fn paced_until(&self, now: Instant) -> Option<Instant> {
        self.counting()?.throttle.next_start().filter(|at| now < *at)
    }

    /// The same, if that holds for new messages too.
    pub fn holds_all_until(&self, now: Instant) -> Option<Instant> {
        self.paced_until(now).filter(|_| self.counting().is_some_and(|it| it.holds_new_messages))
    }

    /// Suspect requests may hang for a reason of their own, so other requests do not wait for them.
    pub fn allows(&self, is_suspect: bool, is_new: bool, now: Instant) -> bool {
        let ahead = if is_suspect { self.in_flight } else { self.in_flight - self.suspects };
        let held_until = if is_new { self.holds_all_until(now) } else { self.paced_until(now) };
        ahead < self.window() && held_until.is_none()
    }

    pub fn enter(&mut self, is_suspect: bool) {
        self.in_flight += 1;
        self.suspects += usize::from(is_suspect);
    }

    pub fn started(&mut self, is_new: bool, rng: &mut impl Rng, now: Instant) -> Entry {
        let counted = match &mut self.refusals {
            Refusals::Counted(it) => Some(it.throttle.started(rng, now)),
            _ => None,
        };
        Entry { window: self.window.started(), counted, is_new }
    }

    pub fn leave(&mut self, is_suspect: bool) {
        self.in_flight -= 1;
        self.suspects -= usize::from(is_suspect);
    }

    pub fn cancel_requests(&mut self) {
        (self.in_flight, self.suspects) = (0, 0);
    }

    pub fn has_refusals(&self) -> bool {
        !matches!(self.refusals, Refusals::None)
    }

    pub fn counts_to_share(&self) -> Option<Counts> {
        self.counting()?.throttle.counts_to_share()
    }

    /// Whether the success of this request shows that the receiver does not refuse all of them.
    pub fn follows_refusal(&self, entry: Entry) -> bool {
        matches!(self.refusals, Refusals::After(number) if entry.number() > number)
    }

    pub fn begin_counting(&mut self, fleet: Fleet, rng: &mut impl Rng, now: Instant) {
        let throttle = Throttle::new(fleet, rng, now);
        let counting = Counting { throttle, reason: Slowdown::RateLimited, holds_new_messages: false };
        self.refusals = Refusals::Counted(Box::new(counting));
    }

    pub fn suspect_limit(&mut self, now: Instant) {
        if let Refusals::Counted(it) = &mut self.refusals {
            it.throttle.suspect_limit(now);
        }
    }

    /// Takes the counts of the other workers. If they have some, this one needs no success of its own to count too.
    pub fn set_fleet(&mut self, fleet: Fleet, rng: &mut impl Rng, now: Instant) {
        match &mut self.refusals {
            Refusals::Counted(it) if it.throttle.is_outdated(now) => self.refusals = Refusals::None,
            Refusals::Counted(it) => it.throttle.set_fleet(fleet, now),
            Refusals::After(_) if fleet.others != Counts::default() => self.begin_counting(fleet, rng, now),
            Refusals::After(_) | Refusals::None => {}
        }
    }

    pub fn succeeded(&mut self, entry: Entry, took: Duration, ceiling: usize, now: Instant) {
        if !entry.is_new {
            self.old_refusals_left = OLD_REFUSALS;
        }
        self.window.succeeded(entry.window, took, ceiling, now);
    }

    pub fn failed(&mut self, entry: Entry, request: FailedRequest) {
        let kind = match request.signal {
            Signal::TimedOut => return self.window.timed_out(entry.window, request.took),
            Signal::RateLimited => Slowdown::RateLimited,
            Signal::Unavailable => Slowdown::Unavailable,
            Signal::None | Signal::Rejected(_) | Signal::Failed | Signal::FailedTogether => return,
        };
        match (&mut self.refusals, entry.counted) {
            (Refusals::None, _) => self.refusals = Refusals::After(self.window.last_number()),
            (Refusals::Counted(it), Some(counted)) if !entry.is_new && self.old_refusals_left == 0 => {
                it.throttle.forget(counted)
            }
            (Refusals::Counted(it), Some(counted)) => {
                it.reason = kind;
                it.holds_new_messages |= entry.is_new;
                self.old_refusals_left -= usize::from(!entry.is_new);
                it.throttle.refused(counted, request.pause, request.ended_at);
            }
            _ => {}
        }
    }
}
