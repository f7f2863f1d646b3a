//! Joins the ready queues of one destination to its flow control.

use queuebox_core::{
    message::{OutboxRow, Position},
    ports::endpoints::endpoint_of,
    settings::{BatchScope, BatchSettings},
};
use tokio::time::Instant;

use super::{
    freshness::StartRate,
    prefetch::Usage,
    ready::{Group, ReadyQueues, Sending},
};
use crate::{
    config::{DestinationConfig, Route},
    outbox::{
        publish,
        scheduler::{
            flow::{Cohort, Flow, GroupName, Kind, Outage, Permit, Response},
            message::QueueId,
        },
    },
};

/// Longer names of groups are cut, so that their state is bounded.
const NAME_BYTES_MAX: usize = 255;

pub struct Outlet {
    pub flow: Flow,
    pub(super) config: DestinationConfig,
    pub(super) ready: ReadyQueues,
    pub(super) usage: Usage,
    pub(super) starts: StartRate,
    pub(super) most_in_flight: usize,
    /// How many requests fit into memory after their transforms.
    pub(super) fitting_requests: f64,
    /// How many keys were read for their turn since the last request, and had nothing to send.
    pub(super) futile_reads: usize,
    /// The last read could not take all keys that were found.
    pub(super) has_unread_keys: bool,
    pub(super) may_have_parked: bool,
    pub(super) evicted_at: Option<Instant>,
    /// The most messages of a request that succeeded at once.
    pub(super) largest_accepted: usize,
    /// What replaces `batch.maxBytes` after too large a request, and until when.
    pub(super) learned_bytes: Option<(u64, Instant)>,
}

/// A request from its start to its end.
pub struct Flight {
    pub(super) permit: Permit,
    pub(super) size: Sending,
}

impl Flight {
    pub fn cohort(&self) -> Cohort {
        self.permit.cohort()
    }
}

/// The group that the column `destination` names. A scan shows it, so such a row need not be read to learn its group.
pub fn stored_group(destination: Option<&str>) -> Option<GroupName> {
    endpoint_of(destination).map(|id| GroupName::Value(id.into()))
}

impl Outlet {
    pub(super) fn new(config: DestinationConfig, seed: u64, now: Instant) -> Self {
        Self {
            flow: Flow::new(config.clone(), seed, now),
            config,
            ready: ReadyQueues { groups: vec![Group::default()], group_to_probe: None },
            usage: Usage::default(),
            starts: StartRate::default(),
            most_in_flight: 0,
            fitting_requests: f64::INFINITY,
            futile_reads: 0,
            has_unread_keys: false,
            may_have_parked: false,
            evicted_at: None,
            largest_accepted: 0,
            learned_bytes: None,
        }
    }

    /// The limits of a request, unless the messages of this cohort are sent alone.
    pub(super) fn limits_of(&self, id: Cohort) -> Option<&BatchSettings> {
        self.config.batch.as_ref().filter(|_| id.kind != Kind::Retry).map(|batch| &batch.settings)
    }

    /// The same, if any keys share a request, so that it is worth waiting and reading until that is full.
    pub(super) fn batch_of(&self, id: Cohort) -> Option<&BatchSettings> {
        self.limits_of(id).filter(|batch| batch.scope == BatchScope::Destination)
    }

    /// Whether the keys of a partition share a request.
    pub(super) fn sends_by_partition(&self) -> bool {
        self.config.batch.as_ref().is_some_and(|batch| batch.settings.scope == BatchScope::Partition)
    }

    pub(super) fn lacks_memory(&self) -> bool {
        self.flow.in_flight() >= self.fitting_requests as usize
    }

    /// The group of a row whose queue, stream or partition is down.
    pub(super) fn part_that_is_down(&self, row: &OutboxRow, route: &Route) -> Option<GroupName> {
        self.flow.part_that_is_down(|| publish::part_of(&self.config, row, route))
    }

    /// The cohort of a row that was read. `before` is the cohort that its buffer is in.
    pub(super) fn cohort_of(&mut self, row: &OutboxRow, route: &Route, before: Option<Cohort>) -> Cohort {
        let group =
            stored_group(row.destination.as_deref()).or_else(|| self.part_that_is_down(row, route)).or_else(|| {
                let name = publish::render(self.config.settings.group_by.as_ref()?, row)?;
                Some(GroupName::Value(name[..name.floor_char_boundary(NAME_BYTES_MAX)].into()))
            });
        self.cohort_at(group.as_ref(), row.attempt > 0, row.position(), before)
    }

    /// The value of `groupBy` for a request, if its messages have one.
    pub fn group_value(&self, flight: &Flight) -> Option<&str> {
        let GroupName::Value(value) = self.flow.group_name(flight.permit.cohort()) else { return None };
        (!value.is_empty()).then_some(value)
    }

    pub(super) fn add_ready(&mut self, id: Cohort, queue: QueueId, goes_first: bool) {
        let ready = &mut self.ready[id];
        if goes_first {
            ready.to_publish.push_front(queue);
        } else {
            ready.to_publish.push_back(queue);
            ready.unsorted += 1;
        }
        self.flow.ask(id);
    }

    pub(super) fn begin_flight(&mut self, mut permit: Permit, first: Position, size: Sending, now: Instant) -> Flight {
        let id = permit.cohort();
        if permit.is_probe() && !self.flow.is_sampling(id) {
            self.ready.group(id.group).probe_started(id.kind, first);
        }
        self.flow.start(&mut permit, now);
        let ready = &mut self.ready[id];
        ready.sending =
            Sending { buffers: ready.sending.buffers + size.buffers, bytes: ready.sending.bytes + size.bytes };
        ready.starts.count(now);
        self.starts.count(now);
        (ready.filling, self.futile_reads) = (None, 0);
        self.most_in_flight = self.most_in_flight.max(self.flow.in_flight());
        if ready.len() > 0 {
            self.flow.ask(id);
        }
        Flight { permit, size }
    }

    pub(super) fn end_flight(&mut self, Flight { permit, size }: Flight, response: Option<Response<'_>>) {
        let (group, sending) = (permit.cohort().group, &mut self.ready[permit.cohort()].sending);
        *sending = Sending { buffers: sending.buffers - size.buffers, bytes: sending.bytes - size.bytes };
        match self.flow.finish(permit, response) {
            Some(Outage::OfGroup) => self.ready.group(group).begin_backlog(),
            Some(Outage::OfAll) => self.ready.groups.iter_mut().for_each(Group::begin_backlog),
            None => {}
        }
    }
}
