//! Lets a scan bring the payloads of new messages, so that their queues need no read of their own.
//!
//! > If all pending rows of a key are new to a scan, and it has had no buffer since that scan began, then its rows in the
//! > scan are the front of its queue.
//!
//! The store tests the first condition in the snapshot of the scan. Late commits, retries, replays and the rows of gained
//! lanes are older pending rows, so they need no rule here. Any other row is merely found.

use std::time::Duration;

use foldhash::HashSet;
use queuebox_core::{
    message::{OutboxRow, Position},
    ports::outbox::{FoundRow, KeyQueue, Polled, Read},
};
use tokio::time::Instant;

use super::Queues;
use crate::outbox::scheduler::{
    Map,
    message::{Holder, QueueId},
};

/// After this many rows, it is decided whether scans go on bringing payloads.
const SAMPLE_ROWS: usize = 64;
/// If less than half of them were used, scans bring none for this long, and for many times as long as the last one took.
const PAUSE: Duration = Duration::from_secs(1);
const PAUSE_FACTOR: u32 = 50;

#[derive(Default)]
pub struct Fronts {
    running: Option<Running>,
    paused_until: Option<Instant>,
    /// The new rows that scans have found since the last decision, and how many of them went straight into a buffer.
    found: usize,
    used: usize,
}

/// A scan that was asked for fronts.
struct Running {
    began: Instant,
    /// The number above which its rows are new.
    after: i64,
    /// The queues whose buffers have ended since then.
    ended: HashSet<QueueId>,
}

/// The first rows of a queue.
#[derive(Default)]
struct Front {
    rows: Vec<OutboxRow>,
    /// The scan has found a further row, but has not brought it.
    is_cut: bool,
}

/// The fronts of one scan.
pub struct ScannedFronts {
    of_queues: Map<QueueId, Front>,
    /// The last row of the scan, unless that has reached the end of the table.
    last: Option<Position>,
    /// The length of the list of wanted buffers before the rows of the scan were offered.
    wanted_before: usize,
    took: Duration,
}

impl Fronts {
    pub fn buffer_ended(&mut self, queue: &QueueId) {
        if let Some(running) = &mut self.running {
            running.ended.insert(queue.clone());
        }
    }

    /// Uses no fronts of the running scan.
    pub fn distrust(&mut self) {
        self.running = None;
    }

    /// Pauses after a scan that has failed, perhaps because of a payload.
    pub fn read_failed(&mut self, now: Instant) {
        if let Some(running) = self.running.take() {
            self.pause(now - running.began, now);
        }
    }

    fn pause(&mut self, took: Duration, now: Instant) {
        self.paused_until = Some(now + PAUSE.max(took * PAUSE_FACTOR));
    }
}

impl Queues {
    /// Whether the queue of a key is all its pending rows. Otherwise it ends at a dead letter or an undecided row.
    fn has_plain_queues(&self) -> bool {
        !self.routes.fans_out && !self.config.holds_keys()
    }

    /// Asks the scan of a read for the fronts `after` a number, unless they have been of little use.
    pub fn ask_for_fronts(&mut self, read: &mut Read, after: Option<i64>, now: Instant) {
        let may_ask = read.scan.is_some_and(|scan| scan.limit <= self.config.outbox.batch_size)
            && self.has_plain_queues()
            && self.fronts.paused_until.is_none_or(|until| now >= until);
        read.fronts_after = after.filter(|_| may_ask);
        self.fronts.running = read.fronts_after.map(|after| Running { began: now, after, ended: HashSet::default() });
    }

    /// Takes the fronts of the queues that have had no buffer. The rows of the scan must not have been offered yet.
    pub fn take_fronts(&mut self, polled: &mut Polled, now: Instant) -> Option<ScannedFronts> {
        // A row whose outcome was lost may be missing from the scan.
        let running = self.fronts.running.take().filter(|_| polled.lost.is_empty() && self.has_plain_queues())?;
        let mut of_queues: Map<QueueId, Front> = Map::default();
        let mut whole_rows = std::mem::take(&mut polled.fronts).into_iter().peekable();
        for found in &polled.scanned {
            let whole = whole_rows.next_if(|row| row.id == found.position.id);
            self.fronts.found += usize::from(found.position.sequence > running.after);
            let queue = plain_queue(found);
            if found.joins_later() || self.buffers.contains_key(&queue) || running.ended.contains(&queue) {
                continue;
            }
            let front = of_queues.entry(queue).or_default();
            match whole.filter(|_| !front.is_cut && self.is_still_pending(found)) {
                Some(row) => front.rows.push(row),
                None => front.is_cut = true,
            }
        }
        let last = polled.scanned.last().map(|row| row.position).filter(|_| !polled.scan_ended);
        Some(ScannedFronts { of_queues, last, wanted_before: self.wanted.len(), took: now - running.began })
    }

    /// Fills the buffers that the rows of the scan have just got. `passed` says up to where each destination has looked.
    /// Returns whether any got rows.
    pub fn load_fronts(&mut self, mut scanned: ScannedFronts, passed: &[Position], now: Instant) -> bool {
        let mut has_rows = false;
        for queue in self.wanted.split_off(scanned.wanted_before) {
            let front = scanned.of_queues.remove(&queue).filter(|front| !front.rows.is_empty());
            let Some((front, to)) = front.zip(self.destination_with_room(&queue, now)) else {
                self.wanted.push_back(queue);
                continue;
            };
            // A later scan shows the further rows of the key, unless the destination has passed them already.
            let is_cut = front.is_cut || scanned.last.is_some_and(|last| last < passed[to]);
            self.fronts.used += front.rows.len();
            self.begin_reading(&queue);
            has_rows |= self.load(queue, front.rows, is_cut, now);
        }
        if self.fronts.found >= SAMPLE_ROWS {
            if self.fronts.used * 2 < self.fronts.found {
                self.fronts.pause(scanned.took, now);
            }
            (self.fronts.found, self.fronts.used) = (0, 0);
        }
        has_rows
    }

    /// The destination of a wanted buffer, if a read would bring its rows now.
    fn destination_with_room(&self, queue: &QueueId, now: Instant) -> Option<usize> {
        let buffer = self.buffers.get(queue).filter(|buffer| buffer.is_wanted())?;
        let Holder::Destination(to) = buffer.holder() else { return None };
        let would_wait = buffer.cohort().is_some_and(|id| self.has_prefetched_enough(to, id, now));
        (self.may_read(to, now) && !would_wait).then_some(to)
    }
}

fn plain_queue(row: &FoundRow) -> QueueId {
    match &row.key {
        Some(key) => QueueId::Key(KeyQueue { key: key.as_str().into(), destination: None }),
        None => QueueId::Single(row.position.id),
    }
}
