//! This worker's share of the limits of a destination. It is its share of the lanes, unless the workers
//! [agree on another one](crate::worker::shares).

use tokio::time::Instant;

use super::{
    Flow, Grouping,
    permits::{SHARES, reserved_permits},
};

/// The share that the workers have agreed on. `None` leaves a limit to the lanes.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Share {
    /// A number of requests.
    pub in_flight: Option<u32>,
    /// A fraction above 0 and up to 1.
    pub of_rate: Option<f64>,
}

/// How much of the limits of a destination a worker uses, and could use.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct LimitUsage {
    pub(crate) in_flight: usize,
    /// The keys and the messages without a key that it has in memory.
    pub(crate) keys: usize,
    /// The share of `maxInFlight` with which none of those would wait, or that its recent time-outs still occupy.
    pub(crate) wanted_in_flight: usize,
    /// One of those keys may have further messages behind its next one.
    pub(crate) has_busy_key: bool,
    /// The requests that it has started so far.
    pub(crate) started: u64,
    pub(crate) missing_tokens: f64,
    /// When a message last waited for a token of the rate.
    pub(crate) waited_for_token_at: Option<Instant>,
}

impl Flow {
    pub fn set_lanes(&mut self, own: u32, all: u8, now: Instant) {
        // While the others use all of the rate, the full bucket of a worker that joins them would exceed the limit.
        if let Some(rate) = self.rate.as_mut().filter(|_| own == 0 && self.share.of_rate.is_some()) {
            (0..rate.available(now.into())).for_each(|_| rate.take(now.into()));
        }
        self.share_of_lanes = f64::from(own.max(1)) / f64::from(all);
        self.set_share(self.share, now);
    }

    pub fn set_share(&mut self, share: Share, now: Instant) {
        self.share = share;
        self.ceiling = share.in_flight.map_or(self.ceiling_by_lanes(), |requests| requests.max(1) as usize);
        if let Some(rate) = &mut self.rate {
            // The burst stays with the lanes, so a worker that has lent its rate still sends a new message at once.
            rate.set_shares(share.of_rate.unwrap_or(self.share_of_lanes), self.share_of_lanes, now.into());
        }
    }

    pub(super) fn ceiling_by_lanes(&self) -> usize {
        ((f64::from(self.config.settings.max_in_flight) * self.share_of_lanes) as usize).max(1)
    }

    /// Remembers as many time-outs as this worker has permits.
    pub(super) fn note_timeout(&mut self, now: Instant) {
        self.timed_out_at.push_back(now);
        self.timed_out_at.drain(..self.timed_out_at.len().saturating_sub(self.ceiling));
    }

    /// The receiver may still work on a request that has timed out, and a worker that got its permit would lengthen the
    /// queue. So this worker needs that permit for as long again.
    pub(super) fn recent_timeouts(&self, now: Instant) -> usize {
        self.timed_out_at.iter().rev().take_while(|at| now - **at < self.config.timeout).count()
    }

    pub fn limit_usage(&self, keys: usize, has_busy_key: bool, now: Instant) -> LimitUsage {
        let for_keys = match self.grouping {
            Grouping::None => keys,
            Grouping::Shared => keys + reserved_permits(keys + reserved_permits(keys)),
            Grouping::Separate => keys * SHARES,
        };
        LimitUsage {
            in_flight: self.in_flight(),
            keys,
            has_busy_key,
            wanted_in_flight: for_keys.max(self.recent_timeouts(now)),
            started: self.started,
            missing_tokens: self.rate.as_ref().map_or(0.0, |rate| rate.missing(now.into())),
            waited_for_token_at: self.history.waited_for_token_at(),
        }
    }
}
