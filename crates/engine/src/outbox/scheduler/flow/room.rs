//! How much of each line is in memory, and where the rest is in the table.
//!
//! A line that is full or held remembers one position instead of its rows. Scans then go on to find the rows of other
//! lines, and a waiting row costs neither memory nor a write.

use queuebox_core::{Lane, message::Position};
use tokio::time::Instant;

use super::{DEFAULT_GROUP, Flow, GroupName, Kind, LineId, turns::Access};
use crate::outbox::scheduler::{
    message::QueueId,
    position::{before, earliest},
};

/// This many messages stand for their line. A probe is chosen among them, and if they all fail, the rest is left alone.
const SAMPLE: usize = 8;
/// All groups together remember this many of their newest rows: about what a busy second of an outage brings.
const NEWEST_ROWS: usize = 1024;

/// What a destination needs in memory to never wait for the database.
#[derive(Clone, Copy)]
pub struct Room {
    pub batches: usize,
    pub bytes: u64,
}

/// Sums over all lines.
#[derive(Default)]
pub struct Usage {
    batches: usize,
    bytes: u64,
    /// Lines that have batches.
    lines: usize,
    /// The batches of endpoints that hang. Lines change their state, so they are counted again before each scan.
    hanging: usize,
    has_skipped_rows: bool,
    /// Rows were skipped of a line that is not held.
    is_behind: bool,
    has_too_many_groups: bool,
    last_scanned: (usize, usize),
}

impl Flow {
    /// The line of the message at `position`. `before` is the line that its batch is in.
    pub fn line_of(
        &mut self,
        group: Option<&GroupName>,
        is_retry: bool,
        position: Position,
        before: Option<LineId>,
    ) -> LineId {
        let group = group.map_or(DEFAULT_GROUP, |name| self.group(name));
        let (kind, newest) = (self.kind_of(group, is_retry, position), LineId { group, kind: Kind::Newest });
        if kind == Kind::Backlog && before == Some(newest) { newest } else { LineId { group, kind } }
    }

    fn kind_of(&self, group: usize, is_retry: bool, position: Position) -> Kind {
        let group = &self.groups[group];
        let is_held = self.scope.breaker.is_open() || (group.scope.breaker.is_open() && !group.is_part());
        if is_retry {
            Kind::Retry
        } else if is_held || Some(position) <= group.backlog_end {
            Kind::Backlog
        } else {
            Kind::New
        }
    }

    pub fn add_batch(&mut self, id: LineId, bytes: u64) {
        self.usage.hanging += usize::from(self.is_hanging_endpoint(id));
        let (line, usage) = (&mut self.groups[id.group].lines[id.kind as usize], &mut self.usage);
        usage.lines += usize::from(line.batches == 0);
        (line.batches, line.bytes) = (line.batches + 1, line.bytes + bytes);
        (usage.batches, usage.bytes) = (usage.batches + 1, usage.bytes + bytes);
    }

    pub fn remove_batch(&mut self, id: LineId, bytes: u64) {
        self.usage.hanging = self.usage.hanging.saturating_sub(self.is_hanging_endpoint(id).into());
        let (line, usage) = (&mut self.groups[id.group].lines[id.kind as usize], &mut self.usage);
        (line.batches, line.bytes) = (line.batches - 1, line.bytes - bytes);
        (usage.batches, usage.bytes) = (usage.batches - 1, usage.bytes - bytes);
        usage.lines -= usize::from(line.batches == 0);
    }

    /// Without groups, nothing after the new messages is worth looking for. Their line then uses the room and the scan
    /// position of the destination.
    fn is_main(&self, id: LineId) -> bool {
        id == LineId::MAIN && !self.has_groups()
    }

    pub fn lines_in_memory(&self) -> usize {
        self.usage.lines
    }

    pub fn batches_of_main_line(&self) -> usize {
        self.line(LineId::MAIN).batches
    }

    /// What a line may have in memory. With groups, it has an equal share of the room, or what the others leave of it.
    fn room_of(&self, id: LineId, room: Room, now: Instant) -> Room {
        let (line, usage) = (self.line(id), &self.usage);
        let most = match self.access(id, now) {
            Access::Held => 0,
            Access::Probe => return Room { batches: line.in_flight + SAMPLE, ..room },
            Access::Free if self.is_main(id) => return Room { bytes: u64::MAX, ..room },
            Access::Free if id.kind == Kind::Newest => SAMPLE,
            // These batches are read in vain each time that the line is held.
            Access::Free if self.is_suspect(id) => self.ceiling.max(SAMPLE),
            Access::Free => usize::MAX,
        };
        if !self.has_groups() {
            return Room { batches: room.batches.min(most), bytes: room.bytes.div_ceil(4) };
        }
        // The other half of the bytes is for reading rows to learn their groups.
        let (lines, bytes) = (usage.lines + usize::from(line.batches == 0), room.bytes.div_ceil(2));
        let left = room.batches.saturating_sub(usage.batches - line.batches);
        Room {
            batches: room.batches.div_ceil(lines).max(left).min(most),
            bytes: bytes.div_ceil(lines as u64).max(bytes.saturating_sub(usage.bytes - line.bytes)),
        }
    }

    /// Thousands of endpoints may hang, and one batch of each would fill the destination. So they share a room, which is
    /// twice their places. Returns whether this line is one of them, and that room is filled to this many quarters.
    fn is_crowded(&self, id: LineId, quarters: usize) -> bool {
        self.usage.hanging * 4 >= self.ceiling.max(SAMPLE) * quarters && self.is_hanging_endpoint(id)
    }

    pub fn has_room(&self, id: LineId, room: Room, now: Instant) -> bool {
        let (line, room) = (self.line(id), self.room_of(id, room, now));
        line.batches < room.batches && line.bytes < room.bytes && !self.is_crowded(id, 4)
    }

    pub fn free_bytes(&self, id: LineId, room: Room, now: Instant) -> u64 {
        self.room_of(id, room, now).bytes.saturating_sub(self.line(id).bytes)
    }

    /// Whether a line keeps a batch that was just read and added to it. The main line keeps those that it `has_asked` for.
    pub fn keeps_batch(&self, id: LineId, has_asked: bool, room: Room, now: Instant) -> bool {
        let (line, room) = (self.line(id), self.room_of(id, room, now));
        line.bytes < room.bytes && (line.batches <= room.batches || (has_asked && self.is_main(id) && room.batches > 0))
    }

    /// Whether a ready batch of this line is to leave memory. Groups that came first give way only when the
    /// destination has much more than its room.
    pub fn must_give_way(&self, id: LineId, room: Room, now: Instant) -> bool {
        let (line, own) = (self.line(id), self.room_of(id, room, now));
        let has_too_much = (self.usage.batches * 2 > room.batches * 3 && line.batches > own.batches)
            || (self.usage.bytes > room.bytes / 4 * 3 && line.bytes > own.bytes);
        own.batches == 0 || self.is_crowded(id, 5) || (self.has_groups() && has_too_much && line.ready_batches() > 1)
    }

    /// Notes that a row stays in the table for now. Returns false for the main line, whose destination must do that.
    pub fn skip(&mut self, id: LineId, position: Position, queue: QueueId, lane: Lane, now: Instant) -> bool {
        // A breaker may have opened since the row got its line.
        let id = LineId { kind: self.kind_of(id.group, id.kind == Kind::Retry, position), ..id };
        if self.is_main(id) {
            return false;
        }
        self.usage.has_skipped_rows = true;
        self.usage.is_behind |= self.access(id, now) != Access::Held;
        self.line_mut(id).skip_from(Some(before(position)));
        let (most, group) = ((NEWEST_ROWS / self.by_name.len()).max(SAMPLE), &mut self.groups[id.group]);
        if id.kind == Kind::Backlog {
            group.backlog_end = group.backlog_end.max(Some(position));
        }
        if id.kind != Kind::Retry {
            group.newest.insert(position, (queue, lane));
        }
        while group.newest.len() > most {
            group.newest.pop_first();
        }
        true
    }

    /// Whether a later scan of this line finds the row anyway.
    pub fn will_scan(&self, id: LineId, row: Position) -> bool {
        self.line(id).skipped.is_some_and(|at| at < row)
    }

    pub fn has_skipped_rows(&self) -> bool {
        self.usage.has_skipped_rows
    }

    /// Whether rows were skipped that only wait for room.
    pub fn is_behind(&self, now: Instant) -> bool {
        self.usage.is_behind && self.takes_messages(now)
    }

    /// False while all groups are held and no more of them can be remembered, except to read the rows for a probe.
    pub fn has_room_for_groups(&self) -> bool {
        !self.usage.has_too_many_groups || self.group_to_probe.is_some()
    }

    /// The lines that read a backlog from its end: for a probe, and then while its front fails and its end does not.
    pub fn newest_lines(&self, now: Instant) -> Vec<LineId> {
        let with_backlog = self.used_groups().filter(|(_, group)| group.newest_of_backlog().is_some());
        let lines = with_backlog.map(|(group, _)| LineId { group, kind: Kind::Newest });
        let is_better =
            |id| self.is_suspect(LineId { kind: Kind::Backlog, ..id }) && self.line(id).failures_in_a_row < SAMPLE;
        lines.filter(|id| self.probes(*id, now) || is_better(*id)).collect()
    }

    pub fn take_newest(&mut self, id: LineId) -> Option<(Position, QueueId, Lane)> {
        let group = &mut self.groups[id.group];
        let (position, (queue, lane)) = group.newest.remove_entry(&group.newest_of_backlog()?)?;
        group.newest.retain(|_, (other, _)| *other != queue);
        Some((position, queue, lane))
    }

    /// The next line that has skipped rows and half of its room free, and where to scan for it.
    pub fn next_scan(&self, room: Room, now: Instant) -> Option<(LineId, Position)> {
        let skipped = self.lines().filter_map(|id| Some((id, self.line(id).skipped?)));
        let wanting = skipped.filter(|(id, _)| !self.is_crowded(*id, 3)).filter(|(id, _)| {
            let (line, room) = (self.line(*id), self.room_of(*id, room, now));
            let waiting = line.batches.saturating_sub(line.in_flight);
            line.batches < room.batches && waiting * 2 <= room.batches && line.bytes < room.bytes
        });
        wanting.min_by_key(|(id, _)| {
            let place = (id.group, id.kind as usize);
            (place <= self.usage.last_scanned, place)
        })
    }

    /// Notes that a scan for this line begins, so that the next one is for another.
    pub fn scanning(&mut self, id: LineId) {
        self.usage.last_scanned = (id.group, id.kind as usize);
    }

    /// Moves the lines past the rows from `after` to `until`. `None`: the scans of the destination find all later rows.
    pub fn scanned(&mut self, after: Position, until: Option<Position>) {
        if !self.usage.has_skipped_rows {
            return;
        }
        for index in self.by_name.values() {
            for line in &mut self.groups[*index].lines {
                let Some(at) = line.skipped.filter(|at| *at >= after) else { continue };
                line.skipped = earliest(until.map(|until| until.max(at)), line.just_skipped);
            }
        }
    }

    /// Forgets groups that need no state, before each scan. If more than `most` groups have nothing in memory, the rest
    /// is forgotten too, and the destination must scan again from the returned position.
    pub fn review(&mut self, most: usize, now: Instant) -> Option<Position> {
        self.scope.limiter.end_idle_pace(now);
        self.group_to_probe = self.choose_group_to_probe(now);
        let (mut remembered, mut forgotten, holds_all) = (0, None, self.scope.breaker.is_open());
        let usage = &mut self.usage;
        (usage.has_skipped_rows, usage.is_behind, self.failing_groups) = (false, false, 0);
        self.by_name.retain(|_, index| {
            let group = &mut self.groups[*index];
            let skipped = group.first_skipped();
            if *index != DEFAULT_GROUP && Some(*index) != self.group_to_probe && !group.is_in_memory() {
                let is_needed = skipped.is_some() || group.is_in_trouble(now);
                remembered += usize::from(is_needed);
                if !is_needed || remembered > most {
                    forgotten = earliest(forgotten, skipped);
                    self.parts -= usize::from(group.is_part());
                    *group = Default::default();
                    self.unused.push(*index);
                    return false;
                }
            }
            let is_behind = |kind: &Kind| group.line(*kind).skipped.is_some() && !group.holds(*kind, now);
            usage.is_behind |= !holds_all && Kind::ALL.iter().any(is_behind);
            usage.has_skipped_rows |= skipped.is_some();
            self.failing_groups += u32::from(group.failures > 0 && !group.scope.breaker.is_open());
            group.review(now);
            true
        });
        // Further rows would only be read, skipped and forgotten. Without skipped rows, a probe needs them.
        usage.has_too_many_groups = holds_all && remembered >= most && usage.has_skipped_rows;
        if self.has_endpoints() {
            self.usage.hanging = self.lines().filter(|id| self.may_hang(*id)).map(|id| self.line(id).batches).sum();
        }
        forgotten
    }
}
