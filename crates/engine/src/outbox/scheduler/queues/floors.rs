//! Lets the read of a queue skip what lies before its front: rows that are merely scheduled, and the dead rows that an old
//! snapshot keeps.
//!
//! > A queue has no row below its floor, or the poll that reads from there shows such a row.
//!
//! A floor is where the queue began at its last read, and never above what is committed. So a row gets
//! below it only by a replay or by coming due, which both put it into the scan for due rows. That scan is
//! part of each poll that uses a floor. In any doubt the floor is dropped, and the queue is read again from its front.
//!
//! A row that a manual `UPDATE` makes pending without a new `scheduled_at` joins its queue when the sweep finds it.
//! A dead letter that holds its key keeps its place in any case, because no floor is raised above it.
//!
//! The queues of endpoints share the floor of their Destination, which is only about the rows that name no endpoint.

use std::borrow::Cow;

use queuebox_core::{
    message::OutboxRow,
    ports::outbox::{FoundRow, KeyQueue, Polled, Read},
};

use super::Queues;
use crate::outbox::scheduler::{
    Map,
    message::{Holder, Message, QueueId},
};

/// Further queues are read from their fronts. Among so many keys, each has few dead rows.
const FLOORS_MAX: usize = 20_000;

struct Floor {
    sequence: i64,
    /// The highest number of the queue whose outcome was written.
    written: i64,
}

/// The queue whose floor applies to this one.
fn owner_of_floor(queue: &KeyQueue) -> Cow<'_, KeyQueue> {
    match queue.destination_of_endpoint() {
        Some(name) => Cow::Owned(KeyQueue { key: queue.key.clone(), destination: Some(name.into()) }),
        None => Cow::Borrowed(queue),
    }
}

#[derive(Default)]
pub struct Floors {
    of_queues: Map<KeyQueue, Floor>,
    /// What the running read shows may be out of date, so it sets no floors.
    is_read_outdated: bool,
}

impl Floors {
    pub fn clear(&mut self) {
        (self.of_queues, self.is_read_outdated) = (Map::default(), true);
    }

    /// Returns where to read each of these queues from, or nothing if all are read from their fronts.
    pub fn begin_read(&mut self, queues: &[KeyQueue]) -> Vec<i64> {
        self.is_read_outdated = false;
        let floor = |queue| self.of_queues.get(&*owner_of_floor(queue)).map_or(i64::MIN, |floor| floor.sequence);
        if self.of_queues.is_empty() { Vec::new() } else { queues.iter().map(floor).collect() }
    }

    /// Whether `rows` are the front of their queue. `from`: where they were read from.
    pub fn confirm(&mut self, queue: &KeyQueue, from: Option<i64>, rows: &[OutboxRow]) -> bool {
        if from.is_none_or(|from| from == i64::MIN) {
            return true;
        }
        let queue = &*owner_of_floor(queue);
        // What has made a finished row pending again may have done the same below the floor.
        let is_new = |floor: &Floor| rows.first().is_none_or(|first| first.sequence > floor.written);
        let is_front = self.of_queues.get(queue).is_some_and(is_new);
        if !is_front {
            self.of_queues.remove(queue);
        }
        is_front
    }

    pub fn raise(&mut self, queue: &KeyQueue, sequence: i64) {
        let queue = &*owner_of_floor(queue);
        if let Some(floor) = self.of_queues.get_mut(queue) {
            floor.sequence = sequence;
        } else if self.of_queues.len() < FLOORS_MAX {
            self.of_queues.insert(queue.clone(), Floor { sequence, written: i64::MIN });
        }
    }

    fn drop_above(&mut self, queue: &KeyQueue, row: &FoundRow) {
        if self.of_queues.get(queue).is_some_and(|floor| row.position.sequence < floor.sequence) {
            self.of_queues.remove(queue);
        }
    }
}

impl Queues {
    /// Drops the floors that a poll puts in doubt. Returns up to which number it may set new ones.
    pub(super) fn check_floors(&mut self, read: &Read, polled: &Polled, highest: Option<i64>) -> Option<i64> {
        let has_all_due = read.due.is_none_or(|scan| polled.due.len() < scan.limit as usize);
        if highest.is_none() || !has_all_due || self.started.values().any(|message| self.changes_queue(message)) {
            self.floors.clear();
            return None;
        }
        for row in polled.due.iter().chain(&polled.scanned).filter(|row| !row.joins_later()) {
            let Some(key) = row.key.as_deref() else { continue };
            let mut queue = KeyQueue { key: key.into(), destination: None };
            if !self.routes.fans_out {
                self.floors.drop_above(&queue, row);
                continue;
            }
            let is_its = |name: &str| row.destination.as_deref().is_none_or(|to| to == name);
            for name in self.routes.names.iter().filter(|name| is_its(name)) {
                queue.destination = Some(name.clone());
                self.floors.drop_above(&queue, row);
            }
        }
        highest.filter(|_| !self.floors.is_read_outdated)
    }

    /// The router moves this row into a queue that it was not in.
    fn changes_queue(&self, message: &Message) -> bool {
        message.holder == Holder::Router && message.row.destination.is_some()
    }

    /// `is_lost`: another process has changed the row, so the statement that tried to write it may have hidden it.
    pub(super) fn note_for_floors(&mut self, message: &Message, is_lost: bool) {
        if is_lost || self.changes_queue(message) {
            self.floors.clear();
        } else if let QueueId::Key(queue) = &message.queue
            && let Some(floor) = self.floors.of_queues.get_mut(queue)
        {
            floor.written = floor.written.max(message.row.position.sequence);
        }
    }
}
