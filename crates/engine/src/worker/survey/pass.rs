//! One way through the pending rows in the order of their delivery, and what it remembers of them. It does no I/O.

use std::{hash::BuildHasher as _, mem::Discriminant, time::Duration};

use foldhash::{HashMap, fast::FixedState};
use queuebox_core::{
    LaneSet, Uuid,
    message::Position,
    ports::outbox::{FoundRow, KeyQueue},
};

use crate::{
    outbox::{Reason, SurveyedRow},
    worker::{
        count_schedule::COUNT_BOUND,
        surveyed::{held, startable::Count},
    },
};

/// A row of any further queue counts as its first. If that matters, a look asks the database.
const QUEUES_MAX: usize = 100_000;
/// A sweep notes this many rows for each destination and reason.
const NOTED_MAX: usize = 3;

pub struct Pass {
    pub lanes: LaneSet,
    /// Where it goes on. `None` at the end of the table.
    pub after: Option<Position>,
    pub is_sweep: bool,
    pub fronts: Fronts,
    pub startable: Count,
    pub held: held::Tally,
    pub noted: Noted,
    /// The rows that it has read, and how long that took. Pages with expired rows don't count, so that no rest follows.
    pub rows: u64,
    pub took: Duration,
}

impl Pass {
    pub fn sweep(lanes: LaneSet, first_free_row: Option<Position>) -> Self {
        Self {
            lanes,
            after: Some(Position { sequence: i64::MIN, id: Uuid::nil() }),
            is_sweep: true,
            fronts: Fronts::default(),
            startable: Count::from_row(first_free_row),
            held: held::Tally::default(),
            noted: Noted::default(),
            rows: 0,
            took: Duration::ZERO,
        }
    }

    /// A count costs nothing for the rows that have piled up for a destination that is paused, down or at its limit.
    pub fn count(lanes: LaneSet, first_free_row: Position) -> Self {
        let after = Some(Position { id: Uuid::nil(), ..first_free_row });
        Self { after, is_sweep: false, ..Self::sweep(lanes, Some(first_free_row)) }
    }

    pub fn has_more(&self) -> bool {
        self.after.is_some() && (self.is_sweep || (self.rows < COUNT_BOUND && !self.open_lanes().is_empty()))
    }

    /// The lanes whose further rows it needs.
    pub fn open_lanes(&self) -> LaneSet {
        if self.is_sweep { self.lanes } else { self.lanes.minus(self.startable.full_lanes()) }
    }
}

/// The first row of a queue.
#[derive(Clone, Copy)]
pub struct Front {
    pub id: Uuid,
    pub is_retrying: bool,
}

/// The first row of each queue that a pass has met, by the hash of a [`Place`].
#[derive(Default)]
pub struct Fronts(HashMap<u64, Front>);

#[derive(Hash)]
enum Place<'a> {
    Queue(&'a KeyQueue),
    /// The rows of a key that are not routed yet. They are in its queue at every destination.
    Unrouted(&'a str),
    /// All rows of a key.
    Key(&'a str),
}

impl Fronts {
    /// Takes the next row, and returns the first of its queue. That may be the row itself.
    pub fn add(&mut self, row: &FoundRow, is_routed: bool, queue: Option<&KeyQueue>) -> Front {
        let own = Front { id: row.position.id, is_retrying: row.version.attempt > 0 };
        let Some(key) = row.key.as_deref() else { return own };
        let of_key = self.first(&Place::Key(key), own);
        if !is_routed {
            self.first(&Place::Unrouted(key), of_key);
            return of_key;
        }
        let front = self.0.get(&hash(&Place::Unrouted(key))).copied().unwrap_or(own);
        queue.map_or(front, |queue| self.first(&Place::Queue(queue), front))
    }

    fn first(&mut self, place: &Place<'_>, new: Front) -> Front {
        if self.0.len() < QUEUES_MAX {
            return *self.0.entry(hash(place)).or_insert(new);
        }
        self.0.get(&hash(place)).copied().unwrap_or(new)
    }
}

fn hash(place: &Place<'_>) -> u64 {
    FixedState::default().hash_one(place)
}

/// Rows that wait alike: destination, reason, whether they have failed, and whether their endpoint fails.
type Kind = (Option<usize>, Discriminant<Reason>, bool, bool);

/// The first rows of each kind behind the front. Each look reads them again.
#[derive(Default)]
pub struct Noted {
    pub queues: Vec<KeyQueue>,
    pub rows: Vec<Uuid>,
    kinds: HashMap<Kind, usize>,
}

impl Noted {
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty() && self.rows.is_empty()
    }

    pub fn add(&mut self, rows: &[SurveyedRow]) {
        for it in rows.iter().filter(|it| it.is_first() && it.reason != Reason::Scheduled) {
            let has_failed = it.row.version.attempt > 0;
            let kind = (it.destination, std::mem::discriminant(&it.reason), has_failed, it.has_failing_endpoint);
            let count = self.kinds.entry(kind).or_default();
            *count += 1;
            match &it.queue {
                _ if *count > NOTED_MAX => {}
                Some(queue) => self.queues.push(queue.clone()),
                None => self.rows.push(it.row.position.id),
            }
        }
    }
}
