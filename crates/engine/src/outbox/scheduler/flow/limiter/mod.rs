//! Sends fewer requests to a receiver that is overloaded. Only failures make it do so.
//!
//! A receiver shows overload in one of two ways. It queues requests until they time out, which the [`window`] prevents.
//! Or it refuses them at once, which the [`pace`] prevents.

mod pace;
mod window;

use std::time::Duration;

use queuebox_core::Signal;
use tokio::time::Instant;

pub use self::window::Entry;
use self::{pace::Pace, window::Window};
use super::Slowdown;

/// A pace and a usual response time are measured again after this time, so that no wrong measurement lasts.
const RELEARN_AFTER: Duration = Duration::from_secs(300);

#[derive(Default)]
pub struct Limiter {
    in_flight: usize,
    /// Of these, the requests that are expected to fail.
    suspects: usize,
    window: Window,
    pace: Pace,
}

/// A request that has failed.
#[derive(Clone, Copy)]
pub struct FailedRequest {
    pub signal: Signal,
    pub took: Duration,
    /// Nothing suggested that messages of its cohort fail.
    pub is_surprise: bool,
    /// It is a retry, and no retry of its group has succeeded. Such messages may be refused at any rate.
    pub is_hopeless: bool,
    /// The time for which `Retry-After` stops all requests.
    pub pause: Duration,
    /// This worker's share of the lanes, up to 1.
    pub own_share: f64,
    /// That share of the pace of the other workers.
    pub shared_rate: Option<f64>,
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

    /// Requests a second, while they are paced.
    pub fn rate(&self) -> Option<f64> {
        self.pace.rate()
    }

    pub fn slowdown(&self) -> Option<Slowdown> {
        self.pace.reason().or((self.window() < usize::MAX).then_some(Slowdown::TimedOut))
    }

    /// When the pace lets the next request start, if not now.
    pub fn paced_until(&self, now: Instant) -> Option<Instant> {
        self.pace.next_start().filter(|at| now < *at)
    }

    /// Suspect requests may hang for a reason of their own, so other requests do not wait for them.
    pub fn allows(&self, is_suspect: bool, now: Instant) -> bool {
        let ahead = if is_suspect { self.in_flight } else { self.in_flight - self.suspects };
        ahead < self.window() && self.paced_until(now).is_none()
    }

    pub fn enter(&mut self, is_suspect: bool) {
        self.in_flight += 1;
        self.suspects += usize::from(is_suspect);
    }

    pub fn started(&mut self, now: Instant) -> Entry {
        self.pace.started(now);
        self.window.started()
    }

    pub fn leave(&mut self, is_suspect: bool) {
        self.in_flight -= 1;
        self.suspects -= usize::from(is_suspect);
    }

    pub fn cancel_requests(&mut self) {
        (self.in_flight, self.suspects) = (0, 0);
    }

    pub fn end_idle_pace(&mut self, now: Instant) {
        self.pace.end_if_idle(now);
    }

    pub fn succeeded(&mut self, entry: Entry, took: Duration, ceiling: usize, now: Instant) {
        self.window.succeeded(entry, took, ceiling, now);
        self.pace.succeeded();
    }

    pub fn failed(&mut self, entry: Entry, request: FailedRequest) {
        match request.signal {
            Signal::TimedOut => self.window.timed_out(entry, request.took),
            Signal::RateLimited => self.pace.refused(Slowdown::RateLimited, request),
            Signal::Unavailable => self.pace.refused(Slowdown::Unavailable, request),
            Signal::None | Signal::Rejected(_) | Signal::Failed | Signal::FailedTogether => {}
        }
    }
}
