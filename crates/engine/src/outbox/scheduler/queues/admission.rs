//! Gives the rows that scans find a batch in their line, or leaves them in the table.
//!
//! A rescan finds rows in a part of the table that their destination has passed. Few of them were missed. Most are
//! blocked, and each rescan finds them again, so they must neither fill a destination nor move its position back. Their
//! queues are therefore *rechecked*: they are read in batches that belong to no destination, and the front of each then
//! counts as found. The next step of a rescan waits for these reads, which bounds their number.

use queuebox_core::{
    Lane,
    message::{OutboxRow, Position},
    ports::{endpoints::endpoint_of, outbox::FoundRow},
    template::Template,
};
use tokio::time::Instant;

use super::{
    Effect, Queues,
    blocked::{Front, Reason},
};
use crate::{
    config::Route,
    outbox::{
        holds::Holds,
        publish,
        scheduler::{
            flow::{Flow, GroupName, Kind, LineId},
            message::QueueId,
        },
        survey::Survey,
    },
};

/// Longer names of groups are cut, so that their state is bounded.
const NAME_BYTES_MAX: usize = 255;

fn group_name(template: &Template, row: &OutboxRow) -> Option<GroupName> {
    let name = publish::render(template, row)?;
    Some(GroupName::Value(name[..name.floor_char_boundary(NAME_BYTES_MAX)].into()))
}

/// Each endpoint is a group.
fn endpoint_group(destination: Option<&str>) -> Option<GroupName> {
    endpoint_of(destination).map(|id| GroupName::Value(id.into()))
}

/// The group of a row whose queue, stream or partition is down.
pub fn part_that_is_down(flow: &Flow, row: &OutboxRow, route: &Route) -> Option<GroupName> {
    flow.part_that_is_down(|| publish::part_of(flow.config(), row, route))
}

/// The line of a row that was read. `before` is the line that its batch is in.
pub fn line_of(flow: &mut Flow, row: &OutboxRow, route: &Route, before: Option<LineId>) -> LineId {
    let group = endpoint_group(row.destination.as_deref())
        .or_else(|| part_that_is_down(flow, row, route))
        .or_else(|| group_name(flow.config().group_by.as_ref()?, row));
    flow.line_of(group.as_ref(), row.attempt > 0, row.position(), before)
}

impl Queues {
    /// Whether a row that the last poll has found is still for this worker to deliver.
    pub fn is_still_pending(&self, row: &FoundRow) -> bool {
        self.lanes.contains(row.lane) && !self.just_ended.contains(&row.position.id)
    }

    /// Takes a pending row, whose queue is to be read if its destination has room.
    pub fn found(&mut self, flows: &mut [Flow], row: FoundRow, now: Instant) {
        let position = row.position;
        if let Some(reader) = self.admit(flows, row, false, now) {
            self.effects.push_back(Effect::Revisit { reader, row: position });
        }
    }

    /// Takes a row of a scan. Returns its destination if that has no room to read the row and learn its group.
    pub fn offer(&mut self, flows: &mut [Flow], row: FoundRow, now: Instant) -> Option<usize> {
        self.admit(flows, row, true, now)
    }

    fn admit(&mut self, flows: &mut [Flow], row: FoundRow, is_from_scan: bool, now: Instant) -> Option<usize> {
        if row.due_in_us > 0 {
            self.effects.push_back(Effect::ComesDue { in_us: row.due_in_us });
        }
        if row.joins_later() || self.started.contains_key(&row.position.id) {
            return None;
        }
        let Some((to, queue)) = self.queue_of(&row) else {
            self.effects.push_back(Effect::Route(row));
            return None;
        };
        if let Some(batch) = self.batches.get_mut(&queue) {
            match batch.waiting.binary_search_by_key(&row.position.sequence, |next| next.row.sequence) {
                Ok(_) => {}
                // The row committed late or was replayed, so the messages that wait give way.
                Err(0) if !batch.waiting.is_empty() => self.read_again(flows, &queue),
                Err(_) => batch.read_again = true,
            }
        } else if row.due_in_us <= 0 && !self.blocked.blocks(&queue, &row) {
            let line = self.expected_line(&mut flows[to], &queue, &row);
            // A probe is chosen among the rows of a scan. A row that has just come due may be the last probe again.
            let waits_for_scan =
                |line| !is_from_scan && flows[to].probes(line, now) && flows[to].will_scan(line, row.position);
            if self.has_room(flows, to, line, now) && !line.is_some_and(waits_for_scan) {
                self.want(flows, queue, to, line, (row.position, row.lane), now);
                if !self.has_room(flows, to, line, now) {
                    self.effects.push_back(Effect::Filled { room: self.loads[to].batches / 2 });
                }
            } else if line.is_some() && (!flows[to].has_endpoints() || self.has_room(flows, to, None, now)) {
                self.skip(flows, queue, to, line, (row.position, row.lane), now);
            } else {
                return Some(to);
            }
        }
        None
    }

    /// The line that the queue of a row is probably in, or `None` if its group is not known before it is read.
    pub(super) fn expected_line(&self, flow: &mut Flow, queue: &QueueId, row: &FoundRow) -> Option<LineId> {
        let known = self.blocked.line_of(queue);
        let endpoint = endpoint_group(row.destination.as_deref());
        let group = if flow.has_groups() { Some(endpoint.as_ref().or(known.map(|(group, _)| group))?) } else { None };
        let is_retry = known.is_some_and(|(_, is_retry)| *is_retry) || row.version.attempt > 0;
        Some(flow.line_of(group, is_retry, row.position, None))
    }

    /// Leaves a row in the table, for a later scan of its line or its destination.
    fn skip(
        &mut self,
        flows: &mut [Flow],
        queue: QueueId,
        to: usize,
        line: Option<LineId>,
        (row, lane): (Position, Lane),
        now: Instant,
    ) {
        if !line.is_some_and(|line| flows[to].skip(line, row, queue, lane, now)) {
            self.effects.push_back(Effect::Revisit { reader: to, row });
        }
    }

    /// Removes a batch of which no message has started, and skips its rows. `front` is its first row, if that was read.
    pub(super) fn skip_batch(&mut self, flows: &mut [Flow], queue: &QueueId, front: Option<Position>, now: Instant) {
        self.drop_waiting(queue);
        let Some(batch) = self.batches.get(queue) else { return };
        let (to, line, position, lane) = (batch.destination, batch.line, front.unwrap_or(batch.position), batch.lane);
        // Without an entry, a scan assumes a first attempt in the default group.
        if let Some(line) = line.filter(|line| front.is_some() && (line.kind == Kind::Retry || flows[to].has_groups()))
        {
            let line = Some((flows[to].group_name(line), line.kind == Kind::Retry));
            self.blocked.insert(queue.clone(), Front { position, lane, reason: Reason::Line, line, read_at: now });
        }
        self.remove_batch(flows, queue);
        self.skip(flows, queue.clone(), to, line, (position, lane), now);
    }

    /// Moves batches into and out of their lines as flow control wants it, before each scan.
    pub fn review_lines(&mut self, flows: &mut [Flow], now: Instant) {
        for to in 0..flows.len() {
            if let Some(row) = flows[to].review(self.config.outbox.bounds.batches, now) {
                self.effects.push_back(Effect::Revisit { reader: to, row });
            }
            for line in flows[to].all_turns() {
                self.give_way(flows, to, line, now);
                flows[to].end_turn(line);
            }
            for line in flows[to].newest_lines(now) {
                while self.has_room(flows, to, Some(line), now)
                    && let Some((position, queue, lane)) = flows[to].take_newest(line)
                {
                    if self.lanes.contains(lane) && !self.batches.contains_key(&queue) {
                        self.want(flows, queue, to, Some(line), (position, lane), now);
                    }
                }
            }
        }
    }

    /// Drops the ready batches of a line that is held or has too many, the last ones first.
    fn give_way(&mut self, flows: &mut [Flow], to: usize, line: LineId, now: Instant) {
        while flows[to].must_give_way(line, self.room(flows, to), now) {
            let ready = flows[to].ready(line);
            let Some(queue) = ready.to_publish.pop_back().or_else(|| ready.to_claim.pop_back()) else { return };
            match self.batches.get(&queue).filter(|batch| batch.is_ready_in(to, line)) {
                Some(batch) if batch.started == 0 => {
                    self.skip_batch(flows, &queue, batch.waiting.front().map(|next| next.row.position()), now);
                }
                Some(_) => self.read_again(flows, &queue),
                None => {}
            }
        }
    }

    pub fn is_rechecking(&self) -> bool {
        self.loads[self.rechecks()].batches > 0
    }

    /// Rechecks the rows of a rescan. `passed` says up to where each destination has looked.
    pub fn recheck(&mut self, flows: &mut [Flow], rows: &[FoundRow], passed: &[Position], now: Instant) {
        for row in rows.iter().filter(|row| row.due_in_us <= 0) {
            let Some((to, queue)) = self.queue_of(row) else { continue };
            if row.position > passed[to] || self.blocked.blocks(&queue, row) || self.batches.contains_key(&queue) {
                continue;
            }
            let is_needed = match self.expected_line(&mut flows[to], &queue, row) {
                Some(line) => matches!(queue, QueueId::Key(_)) && !flows[to].will_scan(line, row.position),
                None => flows[to].takes_messages(now),
            };
            if is_needed {
                self.want(flows, queue, self.rechecks(), None, (row.position, row.lane), now);
            }
        }
    }

    /// Lets the sweep recheck all blocked keys, because a user may have edited their first rows.
    pub fn sweep_begins(&mut self, now: Instant) {
        self.blocked.distrust();
        self.blocked.expire(now);
    }

    pub fn next_survey_at(&self) -> Option<Instant> {
        self.blocked.next_survey_at()
    }

    pub fn ask_about_blocked_keys(&mut self, survey: &mut Survey, now: Instant) {
        self.blocked.ask(survey, now);
    }

    /// Rechecks the keys whose dead letter or retry is gone.
    pub fn recheck_released_keys(&mut self, flows: &mut [Flow], survey: &Survey, now: Instant) {
        let holds = Holds::new(&mut self.routes, &survey.dead_letters);
        for (queue, front) in self.blocked.take_released(survey, &holds, |lane| self.lanes.contains(lane)) {
            if self.lanes.contains(front.lane) && !self.batches.contains_key(&queue) {
                self.want(flows, queue, self.rechecks(), None, (front.position, front.lane), now);
            }
        }
    }
}
