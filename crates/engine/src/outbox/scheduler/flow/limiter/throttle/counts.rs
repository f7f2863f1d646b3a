//! The recent requests to a receiver, and what follows from them.

use std::{iter::Sum, ops::Add};

use serde::{Deserialize, Serialize};

/// Requests in one phase. Older ones count for less.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Requests {
    pub sent: f32,
    /// Those that were not refused. A success may take long, but a refusal comes at once.
    pub accepted: f32,
}

/// The requests of one worker, or their sum over several. It is a part of a worker's record, so never change a field.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Counts {
    pub low: Requests,
    pub high: Requests,
    /// Over both phases.
    pub per_second: Requests,
    /// It doesn't fade, so a change means a new refusal.
    pub refusals: u32,
}

/// A receiver that refuses two of five requests at random is less than once in 500 times this far from refusing half.
const CLEAR_MAJORITY: f32 = 16.0;

impl Counts {
    /// The share of requests that the receiver accepts when it is not overloaded. It is 1 until that was measured.
    pub(super) fn accepted_share(&self) -> f32 {
        (self.low.accepted + 0.5) / (self.low.sent + 0.5)
    }

    /// Whether most requests are refused. A receiver that accepts none is a matter for the breaker.
    pub(super) fn suggest_limit(&self) -> bool {
        self.high.accepted >= 1.0 && self.high.sent > 2.0 * self.high.accepted + CLEAR_MAJORITY
    }

    /// Whether some requests are refused, and so many accepted that a breaker opens before most are refused.
    pub(super) fn may_hide_limit(&self) -> bool {
        self.high.accepted > 4.0 && self.high.sent > self.high.accepted + 1.0
    }

    /// Whether sending more has led to a smaller share of accepted requests.
    ///
    /// The square is a margin for chance, which grows with the share that is refused at any rate.
    pub(super) fn show_limit(&self) -> bool {
        let expected = self.accepted_share().powi(2) * self.high.sent;
        self.low.sent >= 1.0 && self.high.accepted >= 1.0 && expected > self.high.accepted + 1.0
    }
}

impl Add for Requests {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { sent: self.sent + other.sent, accepted: self.accepted + other.accepted }
    }
}

impl Requests {
    pub(super) fn times(self, factor: f32) -> Self {
        Self { sent: self.sent * factor, accepted: self.accepted * factor }
    }

    pub(super) fn at_least_zero(self) -> Self {
        Self { sent: self.sent.max(0.0), accepted: self.accepted.max(0.0) }
    }
}

impl Add for Counts {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            low: self.low + other.low,
            high: self.high + other.high,
            per_second: self.per_second + other.per_second,
            refusals: self.refusals.wrapping_add(other.refusals),
        }
    }
}

impl Sum for Counts {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), Self::add)
    }
}
