//! Measures how much of the limits of a Destination this worker needs.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

use super::RATE_PARTS;
use crate::{config::Rate, outbox::LimitUsage};

/// The time over which a need is measured. It spans several reads of the lanes.
const WINDOW: Duration = Duration::from_secs(2);
/// A worker asks for this many times the rate that it uses.
const HEADROOM: f64 = 1.1;
/// If a busy key waits for the rate, the worker cannot know how fast it would go, and tries this many times as much.
const GROWTH: f64 = 2.0;
/// While no message waits, a worker takes this long to get its tokens back. No worker can use a share while it moves
/// between them, so a small share for long wastes less than a large one for a moment.
const REFILL: Duration = Duration::from_secs(8);

/// A worker's need for one limit, in the unit of its reservation.
pub struct Need {
    pub current: u32,
    /// It has needed at least this much during the whole window.
    pub lasting: u32,
    /// It cannot give up this much at once.
    pub in_use: u32,
}

struct Sample {
    at: Instant,
    usage: LimitUsage,
    needed_rate: u32,
}

#[derive(Default)]
pub struct Meter {
    samples: VecDeque<Sample>,
}

impl Meter {
    pub fn record(&mut self, usage: LimitUsage, rate: Option<Rate>, now: Instant) {
        while self.samples.get(1).is_some_and(|second| second.at + WINDOW <= now) {
            self.samples.pop_front();
        }
        let share = rate.map_or(0.0, |rate| self.needed_per_second(usage, now) / rate.per_second);
        self.samples.push_back(Sample { at: now, usage, needed_rate: (share * f64::from(RATE_PARTS)) as u32 });
    }

    /// The rate that keeps up with the recent requests, or that makes up for the missing tokens.
    fn needed_per_second(&self, usage: LimitUsage, now: Instant) -> f64 {
        let (requests, seconds) = self.samples.front().map_or((0.0, WINDOW.as_secs_f64()), |first| {
            (usage.started.saturating_sub(first.usage.started) as f64, WINDOW.max(now - first.at).as_secs_f64())
        });
        let has_waited = usage.waited_for_token_at.is_some_and(|at| now < at + WINDOW / 2);
        if has_waited {
            let factor = if usage.has_busy_key { GROWTH } else { HEADROOM };
            (requests / seconds * factor).max((usage.missing_tokens + usage.keys as f64) / WINDOW.as_secs_f64())
        } else {
            // The first request does not count, because a lone one says nothing about a rate.
            ((requests - 1.0) / seconds * HEADROOM).max(usage.missing_tokens / REFILL.as_secs_f64())
        }
    }

    pub fn in_flight(&self) -> Need {
        let wanted = || self.samples.iter().map(|sample| sample.usage.wanted_in_flight as u32);
        Need {
            current: wanted().max().unwrap_or(0),
            lasting: wanted().min().unwrap_or(0),
            in_use: self.samples.back().map_or(0, |last| last.usage.in_flight as u32),
        }
    }

    pub fn rate(&self) -> Need {
        Need {
            current: self.samples.back().map_or(0, |last| last.needed_rate),
            lasting: self.samples.iter().map(|sample| sample.needed_rate).min().unwrap_or(0),
            in_use: 0,
        }
    }
}
