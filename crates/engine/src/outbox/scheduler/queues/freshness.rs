//! Reads the rows of a cohort again when its turn has come.
//!
//! > No message starts if its read ended more than [`FRESH_FOR`] ago.
//!
//! A cohort keeps its permit during that read, and each key its position in the ready queue. Otherwise new messages would
//! overtake them for ever. The read also covers the turns of the next second, and no more, so reading follows sending.
//! A key that would wait long or does not fit into memory is *parked*: it waits without its rows.

use std::time::Duration;

use queuebox_core::ports::outbox::FRESH_FOR;
use tokio::time::Instant;

use super::{Queues, buffers::KeyBuffer, requests::MISSES_MAX};
use crate::outbox::scheduler::{
    flow::Cohort,
    message::{Holder, QueueId},
};

/// After this time, a request starts with the rows that it has. The first ones would otherwise go stale for the last ones.
const FILLING_MAX: Duration = Duration::from_secs(1);
const EVICT_EVERY: Duration = Duration::from_millis(250);

/// A moving average of the requests in a second.
#[derive(Default)]
pub struct StartRate(Option<(f64, Instant)>);

impl StartRate {
    pub fn count(&mut self, now: Instant) {
        self.0 = Some((self.at(now) + 1.0, now));
    }

    fn at(&self, now: Instant) -> f64 {
        self.0.map_or(0.0, |(rate, at)| rate * (-(now - at).as_secs_f64()).exp())
    }
}

/// A turn in which rows are read to fill a request.
#[derive(Clone, Copy)]
pub struct Filling {
    until: Instant,
    /// The messages that were missing when longer parts of its keys were last asked for.
    missing: usize,
}

/// What the next requests of a cohort still need.
#[derive(Default)]
struct Needs {
    /// The keys without fresh rows, and how many each is to get.
    stale: Vec<(QueueId, usize)>,
    /// The fresh keys that may have more rows in the table, and how many each has.
    cut: Vec<(QueueId, usize)>,
    /// One of the keys for these requests is being read.
    is_reading: bool,
    /// The size of all messages that these requests would have.
    bytes: u64,
    /// The messages that would still fit, if they are more than a tenth.
    missing: usize,
}

impl Queues {
    /// How long the rows of a destination may start after their read. The transforms of a batch run one after the
    /// other, so half of the time is left to them.
    pub(super) fn fresh_for(&self, to: usize) -> Duration {
        let config = &self.outlets[to].config;
        let relay = &self.config;
        let transforms = || {
            config.transform.is_some()
                || relay.routes.iter().any(|route| route.transform.is_some())
                || !relay.bounds.transform_time.is_zero()
        };
        if config.batch.is_some() && transforms() { FRESH_FOR / 2 } else { FRESH_FOR }
    }

    /// The buffer for an entry of a ready queue, unless that entry is out of date.
    pub(super) fn listed(&self, queue: &QueueId, to: usize, id: Cohort) -> Option<&KeyBuffer> {
        let buffer = self.buffers.get(queue)?;
        (buffer.cohort_at(to) == Some(id) && buffer.waits_for_turn()).then_some(buffer)
    }

    /// How many more bytes a cohort may send. Without this bound, one that hangs would take the memory of all.
    pub(super) fn sendable_bytes(&self, to: usize, id: Cohort, now: Instant) -> u64 {
        let outlet = &self.outlets[to];
        outlet.share(id, self.budget(to), now).bytes.saturating_sub(outlet.ready[id].sending.bytes)
    }

    /// Plans the next `requests` of a cohort from its ready queue, and returns what must be read for them.
    fn needs(&self, to: usize, id: Cohort, requests: usize, now: Instant) -> Needs {
        let mut needs = Needs::default();
        let sendable = self.sendable_bytes(to, id, now);
        let outlet = &self.outlets[to];
        let ready = &outlet.ready[id];
        let mut listed = ready.keys().filter_map(|queue| Some((queue, self.listed(queue, to, id)?))).peekable();
        let Some((_, first)) = listed.peek().copied().filter(|_| sendable > 0) else { return needs };
        let (per_request, max_bytes) = self.request_limits(to, id, first.position().id, now).unwrap_or((1, sendable));
        let mut bytes = max_bytes.saturating_mul(requests as u64).min(sendable).max(max_bytes);
        let mut messages = per_request * requests;
        let mut row_bytes = 1;
        // A key is in one request at a time, so free permits are no reason to read more of its rows.
        let wanted = per_request * requests.min(1 + ready.starts.at(now) as usize);
        // The rows that fit are spread over all keys, because a few keys may not have them.
        let spread = wanted.min(bytes.div_ceil(ready.row_bytes.max(1)) as usize).div_ceil(ready.len());
        let is_per_key = outlet.limits_of(id).is_some() && outlet.batch_of(id).is_none();
        let batch_size = self.config.outbox.batch_size as usize;
        let per_key = if is_per_key { per_request.min(batch_size.div_ceil(requests)) } else { spread };
        let keys = if is_per_key { requests } else { messages + MISSES_MAX };
        for (queue, buffer) in listed.take(keys) {
            let has_other_address =
                requests == 1 && buffer.address().zip(first.address()).is_some_and(|(own, first)| own != first);
            row_bytes = buffer.row_bytes().unwrap_or(ready.row_bytes).clamp(1, max_bytes);
            let fitting = messages.min((bytes / row_bytes) as usize);
            let rows = if fitting == 0 || has_other_address {
                0
            } else if buffer.is_stale(now) {
                needs.stale.push((queue.clone(), per_key.min(fitting)));
                per_key
            } else if buffer.keeps_turn() {
                needs.is_reading = true;
                buffer.rows_wanted()
            } else {
                let rows = buffer.waiting().len();
                if buffer.may_have_more() && buffer.started() == 0 && rows < batch_size {
                    needs.cut.push((queue.clone(), rows));
                }
                let expired = buffer.waiting().take_while(|it| it.has_expired(now)).count();
                (rows - expired).min(per_key.max(per_request))
            };
            let taken = rows.min(fitting);
            let taken_bytes = taken as u64 * row_bytes;
            messages -= taken;
            bytes -= taken_bytes;
            needs.bytes += taken_bytes;
            if messages == 0 || bytes < max_bytes / 10 {
                return needs;
            }
        }
        if messages * 10 > per_request {
            needs.missing = messages.min((bytes / row_bytes) as usize);
        }
        needs
    }

    /// Reads the stale keys for the permit that this cohort has, and for those that will follow while the read is fresh.
    fn read_ahead(&mut self, to: usize, id: Cohort, now: Instant) {
        let outlet = &self.outlets[to];
        let seconds = self.fresh_for(to).as_secs_f64() / 2.0;
        let (spare, next) = outlet.flow.forecast(id, now);
        // After many rows were deleted, each read is twice as long as the last, until one finds a message.
        let at_once = 1 + spare + outlet.futile_reads / outlet.batch_of(id).map_or(1, |batch| batch.max_messages);
        let expected = |starts: &StartRate| at_once + (starts.at(now) * seconds) as usize;
        let cohorts: Vec<Cohort> = [id].into_iter().chain(next).take(expected(&outlet.starts)).collect();
        let share = expected(&outlet.starts) / cohorts.len();
        let mut free = self.free_bytes(Holder::Destination(to)) / 2;
        for id in cohorts {
            if free == 0 {
                return;
            }
            let needs = self.needs(to, id, share.min(expected(&self.outlets[to].ready[id].starts)), now);
            free = free.saturating_sub(needs.bytes);
            needs.stale.iter().for_each(|(queue, rows)| self.reload(queue, *rows));
        }
    }

    /// Reads a stale key whose turn it is, unless its cohort is sending all the bytes that it may.
    pub(super) fn refresh(&mut self, queue: &QueueId, to: usize, id: Cohort, now: Instant) {
        if self.sendable_bytes(to, id, now) > 0 && !self.waits_for_large_requests(to, id) {
            self.read_ahead(to, id, now);
            if self.listed(queue, to, id).is_some() {
                self.reload(queue, 1);
            }
        }
    }

    /// Reads what the next request of a cohort with `batch` lacks. Returns whether the request must wait for that.
    pub(super) fn fills_request(&mut self, to: usize, id: Cohort, now: Instant) -> bool {
        let outlet = &self.outlets[to];
        let mut filling = outlet.ready[id].filling.unwrap_or(Filling { until: now + FILLING_MAX, missing: usize::MAX });
        if outlet.batch_of(id).is_none() || now >= filling.until || self.free_bytes(Holder::Destination(to)) == 0 {
            return false;
        }
        // Next to other requests and with permits to spare, a short request costs less than a further read.
        let is_worth_more = outlet.ready[id].sending.buffers == 0 || outlet.flow.forecast(id, now).0 == 0;
        let mut needs = self.needs(to, id, 1, now);
        if !needs.stale.is_empty() {
            self.read_ahead(to, id, now);
        }
        while !needs.stale.is_empty() {
            needs = self.needs(to, id, 1, now);
            needs.stale.iter().for_each(|(queue, rows)| self.reload(queue, *rows));
        }
        if !needs.is_reading {
            if !is_worth_more || needs.cut.is_empty() || !(1..filling.missing).contains(&needs.missing) {
                return false;
            }
            let more = needs.missing.div_ceil(needs.cut.len());
            needs.cut.iter().for_each(|(queue, rows)| self.reload(queue, rows + more));
            filling.missing = needs.missing;
        }
        self.outlets[to].ready[id].filling = Some(filling);
        self.wake_at(filling.until);
        true
    }

    /// Parks the stale buffers of a destination if they take the memory that the reads for its turns need.
    pub(super) fn evict_stale(&mut self, to: usize, now: Instant) {
        let holder = Holder::Destination(to);
        let is_due = self.outlets[to].evicted_at.is_none_or(|at| now >= at + EVICT_EVERY);
        if is_due && self.loads[holder].bytes > self.free_bytes(holder) {
            self.outlets[to].evicted_at = Some(now);
            let is_useless =
                |it: &KeyBuffer| it.holder() == holder && it.started() == 0 && !it.keeps_turn() && it.is_stale(now);
            self.buffers.queues_where(is_useless).iter().for_each(|queue| self.park(to, queue));
        }
    }
}
