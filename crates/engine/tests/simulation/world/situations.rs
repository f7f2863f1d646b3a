//! Counts the worlds in which each check had something to judge. A world without a pause says nothing about pauses.

use std::collections::{BTreeSet, HashSet};

use queuebox_core::message::State;

use super::World;

/// Something that must happen in a world before one of its checks can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Situation {
    /// A message with a key failed, so it could be lost or overtaken.
    Retry,
    /// Nothing in the world excuses a duplicate.
    NoCauseForDuplicates,
    /// A message with a key arrived again, so the later ones had to follow it again.
    Repeat,
    /// Several workers shared the lanes, and none lost its lease, so no two may work on one key.
    SharedLanes,
    Replay,
    /// A row was replayed while reads could skip the front of its queue.
    ReplayUnderOldSnapshot,
    Copies,
    PoisonMessage,
    Expiry,
    /// A message was due while all workers knew that its destination was paused.
    Pause,
    /// A message waited for a slow destination for longer than a read is trusted.
    OldRead,
    /// A message waited for so long that the watchdog had to know the reason.
    LongWait,
    /// A message waited behind a dead letter that was then replayed.
    HeldKey,
    /// Messages waited for one destination while the other one had to go on.
    LateDestination,
    Forward,
}

impl Situation {
    pub const ALL: [Self; 15] = [
        Self::Retry,
        Self::NoCauseForDuplicates,
        Self::Repeat,
        Self::SharedLanes,
        Self::Replay,
        Self::ReplayUnderOldSnapshot,
        Self::Copies,
        Self::PoisonMessage,
        Self::Expiry,
        Self::Pause,
        Self::OldRead,
        Self::LongWait,
        Self::HeldKey,
        Self::LateDestination,
        Self::Forward,
    ];
}

impl World {
    pub(super) fn note(&self, situation: Situation, has_happened: bool) {
        self.situations.lock().unwrap().extend(has_happened.then_some(situation));
    }

    /// The situations that were noted during the run, and those that its end shows.
    pub(super) fn all_situations(&self) -> BTreeSet<Situation> {
        let (tables, log, replayed) = (self.database.lock(), self.log.lock().unwrap(), self.replayed.lock().unwrap());
        let (weather, rows) = (self.plan.weather, || tables.rows.values());
        let died_of = |code| {
            rows().any(|row| row.state == State::Dead && row.error.as_ref().is_some_and(|it| it.starts_with(code)))
        };
        let mut seen = HashSet::new();
        let has_repeat =
            log.arrivals.iter().any(|it| it.key.is_some() && !replayed.contains(&it.id) && !seen.insert(it.id));
        let judges_floors = weather.lists_writers && weather.old_snapshot && weather.edits + weather.clock_jumps == 0;
        self.note(Situation::NoCauseForDuplicates, !weather.allows_duplicates() && !log.arrivals.is_empty());
        self.note(Situation::Repeat, has_repeat && weather.clock_jumps == 0);
        self.note(Situation::SharedLanes, self.plan.workers > 1 && self.plan.lanes > 1 && weather.keeps_leases());
        self.note(Situation::Replay, !replayed.is_empty());
        self.note(Situation::ReplayUnderOldSnapshot, !replayed.is_empty() && judges_floors);
        self.note(Situation::Copies, rows().any(|row| row.parent_id.is_some()));
        self.note(Situation::PoisonMessage, died_of("crashes:"));
        self.note(Situation::Expiry, died_of("expired:"));
        self.note(Situation::Forward, tables.inbox.iter().any(|row| row.forwarded_as.is_some()));
        self.situations.lock().unwrap().clone()
    }
}
