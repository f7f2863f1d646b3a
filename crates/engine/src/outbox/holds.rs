//! Dead letters that [hold their keys](queuebox_core::settings::Holding).
//!
//! > A dead letter whose route leads to such a destination stays in the queue of its key, and the queue ends there.
//!
//! No hold is written or remembered. It follows from the dead row and the routes, whenever a queue is read. So it survives
//! restarts and lane moves, and ends with whatever makes the row pending again or deletes it.
//!
//! Dead letters are looked up before and after the queues are read, because a user may replay a row or give it up at any time.
//! With only one of the two, no statement might show that row, and the next message would overtake it. With both, a replayed
//! row holds its key for one read too long.

use std::collections::BTreeSet;

use foldhash::HashMap;
use queuebox_core::{
    Fault,
    message::Position,
    ports::{
        Fence, Store,
        endpoints::{Recipient, endpoint_of},
        outbox::{DeadOfKey, FoundRow, KeyQueue, Outcome, Polled, Read, Settle},
    },
    routing::Router,
};

use super::{divided_read, expiry::PAGE, moves::Mover, routing::Routes};

/// Whether some of these outcomes are dead letters.
pub fn has_dead_letter(settles: &[Settle]) -> bool {
    settles.iter().any(|it| matches!(it.outcome, Outcome::Dead { .. }))
}

/// A poll of the store, with the dead letters of its queues.
pub(super) async fn poll(
    store: &dyn Store,
    mover: &Mover,
    fence: &Fence,
    settles: &[Settle],
    read: &Read,
) -> Result<Polled, Fault> {
    // The router may dead-letter a row of a queue that is being read. One statement would show it neither as pending nor as dead.
    let writes_first = !read.queues.is_empty() && has_dead_letter(settles);
    let (mut lost, settles) =
        if writes_first { (store.poll(fence, settles, None).await?.lost, &[][..]) } else { (Vec::new(), settles) };
    let keys = || read.queues.iter().map(|queue| &*queue.key).collect();
    let mut before = dead_letters(store, keys()).await?;
    if mover.pass_dead_letters(&before).await? {
        before = dead_letters(store, keys()).await?;
    }
    let mut polled = divided_read::poll(store, fence, settles, read).await?;
    polled.lost.append(&mut lost);
    polled.dead_letters = dead_letters(store, keys()).await?;
    polled.dead_letters.extend(before);
    Ok(polled)
}

/// Asks for each of `keys` once, and not at all if there is none.
pub async fn dead_letters(store: &dyn Store, mut keys: Vec<&str>) -> Result<Vec<DeadOfKey>, Fault> {
    keys.sort_unstable();
    keys.dedup();
    if keys.is_empty() { Ok(Vec::new()) } else { store.first_dead_letters(&keys).await }
}

/// Where some queues end.
pub struct Holds {
    fans_out: bool,
    ends: HashMap<KeyQueue, Position>,
}

impl Holds {
    pub fn new(routes: &Routes, dead_letters: &[DeadOfKey]) -> Self {
        let (fans_out, mut ends) = (routes.fans_out, HashMap::<KeyQueue, Position>::default());
        for dead in dead_letters {
            for destination in routes.config.holding(&dead.topic, dead.destination.as_deref(), dead.is_child) {
                let destination = Recipient::new(destination, endpoint_of(dead.destination.as_deref())).column();
                let queue =
                    KeyQueue { key: dead.key.as_str().into(), destination: fans_out.then(|| destination.into()) };
                ends.entry(queue).and_modify(|end| *end = dead.position.min(*end)).or_insert(dead.position);
            }
        }
        Self { fans_out, ends }
    }

    /// The holds on the keys of these rows.
    pub async fn of(store: &dyn Store, routes: &Routes, rows: Vec<&FoundRow>) -> Result<Self, Fault> {
        let keys: BTreeSet<&str> = rows.into_iter().filter_map(|row| row.key.as_deref()).collect();
        let mut dead_letters = Vec::new();
        for keys in Vec::from_iter(keys).chunks(PAGE as usize) {
            dead_letters.extend(store.first_dead_letters(keys).await?);
        }
        Ok(Self::new(routes, &dead_letters))
    }

    /// The first dead letter that holds a queue.
    pub fn end_of(&self, queue: &KeyQueue) -> Option<Position> {
        self.ends.get(queue).copied()
    }

    /// The dead letter that a row waits for. A row that is not routed yet waits for none: the router takes it.
    pub fn holder_of(&self, row: &FoundRow) -> Option<Position> {
        let destination = if self.fans_out { Some(row.destination.as_deref()?.into()) } else { None };
        let end = self.end_of(&KeyQueue { key: row.key.as_deref()?.into(), destination })?;
        (end < row.position && !row.joins_later()).then_some(end)
    }
}
