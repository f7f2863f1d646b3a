//! Takes permits from flow control, and finds the first message for each.

use std::time::Duration;

use queuebox_core::{LaneSet, ports::outbox::FoundRow};
use tokio::time::Instant;

use super::{
    Outlet, Queues,
    claims::{ClaimDecision, Receiver, needs_claim},
    ready::Group,
};
use crate::outbox::scheduler::{
    flow::{Cohort, Permit},
    message::{Holder, QueueId},
};

/// Time alone can admit a claim, so one that waits is asked for again after this long.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// A turn passes over at most this many keys whose claims step aside.
const PASSED_MAX: usize = 32;

/// Why a cohort does not use its permit now.
enum Delay {
    /// Its rows are being read, so no other cohort gets the permit.
    Reading,
    /// It has nothing to send, or waits for something that may take long.
    Other,
}

impl Queues {
    /// Starts as many requests as the destinations take.
    pub fn start(&mut self, in_recovery: LaneSet, now: Instant) {
        self.end_pauses(now);
        self.next_timer = None;
        for to in 0..self.outlets.len() {
            let (outlet, holder) = (&mut self.outlets[to], Holder::Destination(to));
            if !outlet.flow.takes_messages(now)
                && (std::mem::take(&mut outlet.may_have_parked) || self.loads[holder].bytes > 0)
            {
                self.read_again_where(|it| it.holder() == holder && (it.next_message().is_some() || it.is_stale(now)));
            }
            let (mut delayed, mut kept) = (Vec::new(), Vec::new());
            while self.may_start(to, now) {
                let Outlet { flow, ready, .. } = &mut self.outlets[to];
                let Some(permit) = flow.grant(ready, now) else { break };
                let first = self.first_message(to, &permit, in_recovery, now);
                delayed.extend(first.is_err().then(|| permit.cohort()));
                match first {
                    Ok(first) => self.begin_request(to, permit, first, in_recovery, now),
                    Err(Delay::Reading) => kept.push(permit),
                    Err(Delay::Other) => _ = self.outlets[to].flow.finish(permit, None),
                }
            }
            if !kept.is_empty() {
                self.evict_stale(to, now);
            }
            // The next round grants these permits again, so none can be lost while its read runs.
            let Outlet { flow, ready, .. } = &mut self.outlets[to];
            kept.into_iter().for_each(|permit| _ = flow.finish(permit, None));
            flow.keep_turns(&delayed, ready, now);
        }
    }

    pub fn timers(&self, now: Instant) -> impl Iterator<Item = Instant> {
        let flows = self.outlets.iter().filter_map(move |outlet| outlet.flow.next_timer(now));
        flows.chain(self.next_timer).chain(self.next_pause_end())
    }

    pub(super) fn wake_at(&mut self, at: Instant) {
        self.next_timer = Some(self.next_timer.unwrap_or(at).min(at));
    }

    fn first_message(
        &mut self,
        to: usize,
        permit: &Permit,
        in_recovery: LaneSet,
        now: Instant,
    ) -> Result<(QueueId, FoundRow), Delay> {
        let id = permit.cohort();
        if permit.is_probe() {
            // The message that has been tried least is the least likely to be a bad one.
            let Group { cohorts, probed_retries, .. } = self.outlets[to].ready.group(id.group);
            let tries = |queue: &QueueId| Some(probed_retries.tries_of(&self.buffers.get(queue)?.next_message()?.row));
            let keys = cohorts[id.kind as usize].to_publish.make_contiguous();
            keys.sort_by_key(|queue| tries(queue).unwrap_or(i32::MAX));
        } else if let Some(until) = self.waits_for_more(to, id, now) {
            self.wake_at(until);
            return Err(Delay::Other);
        } else if self.fills_request(to, id, now) {
            return Err(Delay::Reading);
        } else {
            self.sort_by_partition(to, id);
        }
        // The number of keys at the front of `to_claim` that cannot be claimed now.
        let mut passed = 0;
        loop {
            let ready = &mut self.outlets[to].ready[id];
            let is_claim = passed < ready.to_claim.len().min(PASSED_MAX);
            let Some(queue) = if is_claim { ready.to_claim.get(passed) } else { ready.to_publish.front() }.cloned()
            else {
                ready.filling.take_if(|_| passed == 0);
                return Err(Delay::Other);
            };
            let row = self.next_of(&queue, to, id, now)?;
            let to_claim = row.as_ref().filter(|row| needs_claim(row, in_recovery));
            if is_claim && let Some(row) = to_claim {
                let receiver = Receiver { destination: to, group: id.group };
                let admission = self.claims.admit(row, receiver, &self.config, now);
                if admission != ClaimDecision::Admitted {
                    passed = if admission == ClaimDecision::StepsAside { passed + 1 } else { PASSED_MAX };
                    self.wake_at(now + ASK_AGAIN_AFTER);
                    continue;
                }
            }
            let ready = &mut self.outlets[to].ready[id];
            if is_claim {
                ready.to_claim.remove(passed);
            } else {
                ready.to_publish.pop_front();
            }
            if !is_claim && to_claim.is_some() {
                ready.to_claim.push_back(queue);
            } else if let Some(row) = row {
                return Ok((queue, row));
            }
        }
    }

    /// The next message of a buffer, or `None` if it has none for this cohort any more.
    fn next_of(&mut self, queue: &QueueId, to: usize, id: Cohort, now: Instant) -> Result<Option<FoundRow>, Delay> {
        let mut listed = self.listed(queue, to, id);
        if listed.is_some_and(|buffer| buffer.is_stale(now)) {
            self.refresh(queue, to, id, now);
            listed = self.listed(queue, to, id);
        }
        let next = match listed {
            Some(buffer) if buffer.is_stale(now) => return Err(Delay::Other),
            Some(buffer) => buffer.next_message().ok_or(Delay::Reading)?,
            None => return Ok(None),
        };
        // If its key or topic was edited, another buffer may have found it.
        let is_in_other_buffer = self.started.contains_key(&next.row.id);
        let part = self.outlets[to].part_that_is_down(&next.row, &self.config.routes[next.route]);
        if is_in_other_buffer || part.is_some_and(|part| part != *self.outlets[to].flow.group_name(id)) {
            self.read_again(queue);
        } else if next.has_expired(now) {
            self.outlets[to].futile_reads += 1;
            self.expire_next(to, queue);
        } else {
            return Ok(Some(next.row.as_ref().into()));
        }
        Ok(None)
    }
}
