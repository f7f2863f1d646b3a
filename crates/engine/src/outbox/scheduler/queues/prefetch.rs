//! How much of each cohort is in memory, and where the rest is in the table.
//!
//! A cohort that is full or held remembers one position instead of its rows. Scans then go on to find the rows of other
//! cohorts, and a waiting row costs neither memory nor a write.

use std::cmp::Reverse;

use queuebox_core::{Lane, message::Position};
use tokio::time::Instant;

use super::{Outlet, probes::SampledRow, ready::Group};
use crate::outbox::scheduler::{
    flow::{Access, Cohort, DEFAULT_GROUP, Demand, GroupName, GroupView, Kind},
    message::QueueId,
    position::{before, earliest},
};

/// How many messages are prefetched as candidates for a probe. If they all fail, the rest is left alone.
const SAMPLE: usize = 8;
/// All groups together remember this many of their newest rows: about what a busy second of an outage brings. They
/// remember as many from all over their backlogs.
const NEWEST_ROWS: usize = 1024;

/// What a destination or a cohort needs in memory to never wait for the database.
#[derive(Clone, Copy)]
pub struct PrefetchBudget {
    pub buffers: usize,
    pub bytes: u64,
}

/// Sums over all cohorts.
#[derive(Default)]
pub struct Usage {
    pub buffers: usize,
    pub bytes: u64,
    /// Cohorts that have buffers.
    pub cohorts: usize,
    pub groups: usize,
    /// The buffers of groups whose own receivers hang. They are counted again before each scan.
    hanging: usize,
    /// The same for the subscribers of messages with many copies.
    pub crowd: usize,
    pub has_skipped_rows: bool,
    /// Rows were skipped of a cohort that is not held.
    pub is_behind: bool,
    /// All groups are held, no probe is due, and no more of them can be remembered.
    pub has_too_many_groups: bool,
    last_scanned: (usize, usize),
}

impl Outlet {
    /// The cohort of the message at `position`. `before` is the cohort that its buffer is in.
    pub(super) fn cohort_at(
        &mut self,
        group: Option<&GroupName>,
        is_retry: bool,
        position: Position,
        before: Option<Cohort>,
    ) -> Cohort {
        let group = group.map_or(DEFAULT_GROUP, |name| self.flow.group(name));
        let (kind, sample) = (self.kind_of(group, is_retry, position), Cohort { group, kind: Kind::Sample });
        if kind == Kind::Backlog && before == Some(sample) { sample } else { Cohort { group, kind } }
    }

    fn kind_of(&mut self, group: usize, is_retry: bool, position: Position) -> Kind {
        let standing = self.flow.standing(Cohort { group, kind: Kind::New });
        match self.ready.group(group).backlog_end {
            _ if is_retry => Kind::Retry,
            end if standing.is_down || standing.are_all_down || Some(position) <= end => Kind::Backlog,
            _ => Kind::New,
        }
    }

    pub(super) fn cohorts(&self, now: Instant) -> impl Iterator<Item = Cohort> {
        let groups = self.flow.groups(now).map(|view| view.index).filter(|index| *index < self.ready.groups.len());
        groups.flat_map(|group| Kind::ALL.map(|kind| Cohort { group, kind }))
    }

    pub(super) fn probes(&self, id: Cohort, now: Instant) -> bool {
        self.flow.access(id, &self.ready, now) == Access::Probe
    }

    pub(super) fn add_buffer(&mut self, id: Cohort, bytes: u64) {
        let (ready, usage) = (&mut self.ready[id], &mut self.usage);
        usage.hanging += usize::from(self.flow.standing(id).hangs_alone);
        usage.crowd += usize::from(self.flow.is_in_crowd(id));
        usage.cohorts += usize::from(ready.buffers == 0);
        (ready.buffers, ready.bytes) = (ready.buffers + 1, ready.bytes + bytes);
        (usage.buffers, usage.bytes) = (usage.buffers + 1, usage.bytes + bytes);
    }

    pub(super) fn remove_buffer(&mut self, id: Cohort, bytes: u64) {
        let (ready, usage) = (&mut self.ready[id], &mut self.usage);
        usage.hanging = usage.hanging.saturating_sub(self.flow.standing(id).hangs_alone.into());
        usage.crowd = usage.crowd.saturating_sub(self.flow.is_in_crowd(id).into());
        (ready.buffers, ready.bytes) = (ready.buffers - 1, ready.bytes - bytes);
        (usage.buffers, usage.bytes) = (usage.buffers - 1, usage.bytes - bytes);
        usage.cohorts -= usize::from(ready.buffers == 0);
    }

    /// Without groups, nothing after the new messages is worth looking for. Their cohort then uses the budget and the scan
    /// position of the destination.
    pub(super) fn is_main(&self, id: Cohort) -> bool {
        id == Cohort::MAIN && !self.flow.has_groups()
    }

    /// What a cohort may have in memory. With groups, it has an equal share of the budget, or what the others leave of it.
    /// With `batch`, it may always have the keys for two requests.
    pub(super) fn share(&self, id: Cohort, all: PrefetchBudget, now: Instant) -> PrefetchBudget {
        let (ready, usage) = (&self.ready[id], &self.usage);
        let least = self.batch_of(id).map_or(0, |batch| batch.max_messages * 2).min(all.buffers);
        let most = match self.flow.access(id, &self.ready, now) {
            Access::Held => 0,
            Access::Probe => return PrefetchBudget { buffers: ready.sending.buffers + SAMPLE, ..all },
            Access::Free if self.is_main(id) => return PrefetchBudget { bytes: u64::MAX, ..all },
            Access::Free if id.kind == Kind::Sample => SAMPLE,
            // These buffers are read in vain each time that the cohort is held.
            Access::Free if self.flow.standing(id).is_suspect => self.flow.ceiling().max(SAMPLE).max(least),
            Access::Free => usize::MAX,
        };
        if !self.flow.has_groups() {
            return PrefetchBudget { buffers: all.buffers.min(most), bytes: all.bytes.div_ceil(4) };
        }
        // The other half of the bytes is for reading rows to learn their groups.
        let (cohorts, bytes) = (usage.cohorts + usize::from(ready.buffers == 0), all.bytes.div_ceil(2));
        let left = all.buffers.saturating_sub(usage.buffers - ready.buffers);
        PrefetchBudget {
            buffers: all.buffers.div_ceil(cohorts).max(left).max(least).min(most),
            bytes: bytes.div_ceil(cohorts as u64).max(bytes.saturating_sub(usage.bytes - ready.bytes)),
        }
    }

    /// Thousands of separate receivers may hang, so their groups share one prefetch budget: twice their concurrency limit.
    /// Returns whether this cohort is one of them, and this many quarters of that budget are used.
    fn has_many_hanging(&self, id: Cohort, quarters: usize) -> bool {
        self.usage.hanging * 4 >= self.flow.ceiling().max(SAMPLE) * quarters && self.flow.standing(id).hangs_alone
    }

    pub(super) fn admits(&self, id: Cohort, all: PrefetchBudget, now: Instant) -> bool {
        self.ready[id].buffers < self.share(id, all, now).buffers && !self.has_many_hanging(id, 4)
    }

    /// Whether a ready buffer of this cohort is to leave memory. Groups that came first give way only when the
    /// destination is far above its budget.
    pub(super) fn must_give_way(&self, id: Cohort, all: PrefetchBudget, now: Instant) -> bool {
        let (ready, own) = (&self.ready[id], self.share(id, all, now));
        let has_too_much = self.usage.buffers * 2 > all.buffers * 3 && ready.buffers > own.buffers;
        own.buffers == 0 || self.has_many_hanging(id, 5) || (self.flow.has_groups() && has_too_much && ready.len() > 1)
    }

    /// Notes that a row stays in the table for now. Returns false for the main cohort, whose destination must do that.
    pub(super) fn skip(&mut self, id: Cohort, position: Position, queue: QueueId, lane: Lane, now: Instant) -> bool {
        // A breaker may have opened since the row got its cohort.
        let id = Cohort { kind: self.kind_of(id.group, id.kind == Kind::Retry, position), ..id };
        if self.is_main(id) {
            return false;
        }
        self.usage.has_skipped_rows = true;
        self.usage.is_behind |= self.flow.access(id, &self.ready, now) != Access::Held;
        self.ready[id].skip_from(Some(before(position)));
        let (most, group) = ((NEWEST_ROWS / self.usage.groups.max(1)).max(SAMPLE), self.ready.group(id.group));
        if id.kind == Kind::Backlog {
            group.backlog_end = group.backlog_end.max(Some(position));
        }
        if id.kind != Kind::Retry {
            group.sample.add(SampledRow { position, queue, lane }, most);
        }
        true
    }

    /// Whether a later scan of this cohort finds the row anyway.
    pub(super) fn will_scan(&self, id: Cohort, row: Position) -> bool {
        self.ready[id].skipped.is_some_and(|at| at < row)
    }

    pub fn has_skipped_rows(&self) -> bool {
        self.usage.has_skipped_rows
    }

    /// Whether rows were skipped that only wait for memory.
    pub fn is_behind(&self) -> bool {
        self.usage.is_behind
    }

    /// The next row for the sample of a backlog, if it needs one. Probes take a new arrival first, and then rows from all
    /// over the backlog. Afterwards the backlog is read from its end, while its front fails and its end does not.
    pub(super) fn take_sample(&mut self, id: Cohort, now: Instant) -> Option<SampledRow> {
        let group = &self.ready.groups[id.group];
        let (newest, probes) = (group.sample.newest_until(group.backlog_end), self.probes(id, now));
        let is_end_better = self.flow.standing(Cohort { kind: Kind::Backlog, ..id }).is_suspect
            && self.flow.standing(id).failures_in_a_row < SAMPLE;
        let row = if self.flow.is_sampling(id) || (probes && !group.probes_arrival()) {
            group.sample.first_of_spread().or(newest)
        } else {
            newest.filter(|_| probes || is_end_better)
        };
        let row = row?.clone();
        self.ready.group(id.group).sample.remove(&row.queue);
        Some(row)
    }

    pub(super) fn has_sample(&self, id: Cohort) -> bool {
        id.kind == Kind::Sample && self.ready.has_messages(id)
    }

    /// The next cohort that has skipped rows and half of its share free, and where to scan for it.
    pub(super) fn next_scan(
        &self,
        all: PrefetchBudget,
        crowd_has_room: bool,
        now: Instant,
    ) -> Option<(Cohort, Position)> {
        let skipped = self.cohorts(now).filter_map(|id| Some((id, self.ready[id].skipped?)));
        let skipped = skipped.filter(|(id, _)| crowd_has_room || !self.flow.is_in_crowd(*id));
        let wanting = skipped.filter(|(id, _)| !self.has_many_hanging(*id, 3)).filter(|(id, _)| {
            let (ready, most) = (&self.ready[*id], self.share(*id, all, now).buffers);
            ready.buffers < most && ready.buffers.saturating_sub(ready.sending.buffers) * 2 <= most
        });
        wanting.min_by_key(|(id, _)| {
            let order = (id.group, id.kind as usize);
            (order <= self.usage.last_scanned, order)
        })
    }

    /// Notes that a scan for this cohort begins, so that the next one is for another.
    pub fn scanning(&mut self, id: Cohort) {
        self.usage.last_scanned = (id.group, id.kind as usize);
        if id.kind == Kind::Retry {
            self.ready.group(id.group).probed_retries.begin_scan();
        }
    }

    /// Moves the cohorts past the rows from `after` to `until`. `None`: the scans of the destination find all later rows.
    pub fn scanned(&mut self, after: Position, until: Option<Position>, now: Instant) {
        for view in self.flow.groups(now).take_while(|_| self.usage.has_skipped_rows) {
            for ready in &mut self.ready.group(view.index).cohorts {
                let Some(at) = ready.skipped.filter(|at| *at >= after) else { continue };
                ready.skipped = earliest(until.map(|until| until.max(at)), ready.just_skipped);
            }
        }
    }

    /// Prefers a group that has not failed, then that with the newest arrival, then that with the oldest failure.
    fn choose_group_to_probe(&self, now: Instant) -> Option<usize> {
        let allowed = self.flow.groups(now).filter(|view| view.may_probe_for_all);
        let groups = allowed.filter_map(|view| Some((self.ready.groups.get(view.index)?, view)));
        let chosen = groups.filter(|(group, _)| group.cohort_to_probe().is_some()).min_by_key(|(group, view)| {
            let arrival = group.backlog_end.filter(|_| group.probes_arrival());
            (self.ready.group_to_probe != Some(view.index), view.is_failing, Reverse(arrival), view.failed_at)
        });
        chosen.map(|(_, view)| view.index)
    }

    /// Forgets groups that need no state, before each scan. If more than `most` groups have nothing in memory, the rest
    /// is forgotten too, and the destination must scan again from the returned position.
    pub(super) fn review(&mut self, most: usize, now: Instant) -> Option<Position> {
        let are_all_down = self.flow.standing(Cohort::MAIN).are_all_down;
        let to_probe = are_all_down.then(|| self.choose_group_to_probe(now)).flatten();
        let (mut remembered, mut forgotten, mut scan_from, usage) = (0, Vec::new(), None, &mut self.usage);
        (usage.has_skipped_rows, usage.is_behind, usage.hanging, usage.crowd, usage.groups) = Default::default();
        for GroupView { index, is_busy, is_in_trouble, holds, .. } in self.flow.groups(now) {
            let group = self.ready.group(index);
            let (skipped, has_buffers) = (group.first_skipped(), group.cohorts.iter().any(|ready| ready.buffers > 0));
            if index != DEFAULT_GROUP && Some(index) != to_probe && !is_busy && !has_buffers {
                let is_needed = skipped.is_some() || is_in_trouble;
                remembered += usize::from(is_needed);
                if !is_needed || remembered > most {
                    (scan_from, *group) = (earliest(scan_from, skipped), Group::default());
                    forgotten.push(index);
                    continue;
                }
            }
            for (ready, kind) in group.cohorts.iter().zip(Kind::ALL) {
                usage.is_behind |= ready.skipped.is_some() && !holds[kind as usize];
                if ready.buffers > 0 && self.flow.standing(Cohort { group: index, kind }).hangs_alone {
                    usage.hanging += ready.buffers;
                }
                if self.flow.is_in_crowd(Cohort { group: index, kind }) {
                    usage.crowd += ready.buffers;
                }
            }
            usage.has_skipped_rows |= skipped.is_some();
            usage.groups += 1;
            group.review(now);
        }
        // Further rows would only be read, skipped and forgotten. Without skipped rows, a probe needs them.
        usage.has_too_many_groups = are_all_down && remembered >= most && usage.has_skipped_rows && to_probe.is_none();
        self.ready.group_to_probe = to_probe;
        self.flow.review(&forgotten, &self.ready, now);
        scan_from
    }
}
