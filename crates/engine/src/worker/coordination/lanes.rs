//! The state of each lane of one table, as one worker knows it.
//!
//! ```text
//!   Foreign ──► Taking ──► Taken ──recovered──► Active ──it has a successor,──► Draining
//!    ▲   │                                        ▲      or the worker stops        │
//!    │   └──given to us──► Idle ──no successor────┘                                 │
//!    └──given away──────────┘ ▲─────────────────nothing is in flight────────────────┘
//! ```

use std::collections::BTreeMap;

use queuebox_core::{
    Lane, LaneSet,
    ports::lanes::{IN_RECOVERY, Take},
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LaneState {
    Foreign,
    /// A take was sent. Its response may get lost, and then the next read of the lanes tells.
    Taking,
    /// Rows that the last owner left `processing` come first in their keys, so they are put back before the lane is read.
    Taken,
    Active,
    /// No message starts any more.
    Draining,
    /// Nothing is in flight. Only a read of the lanes makes the lane active, because a give may have moved it despite an error.
    Idle,
}

pub struct Lanes {
    states: [LaneState; 64],
    /// Their last owner may have crashed, which the dispatcher or their next owner has yet to learn.
    pub in_recovery: LaneSet,
    /// The worker that is to get each lane, by the last read of the lanes.
    successors: BTreeMap<Lane, String>,
}

impl Lanes {
    pub fn new() -> Self {
        Self { states: [LaneState::Foreign; 64], in_recovery: LaneSet::EMPTY, successors: BTreeMap::new() }
    }

    pub fn with(&self, state: LaneState) -> LaneSet {
        (0..64).filter(|lane| self.states[usize::from(*lane)] == state).collect()
    }

    /// The lanes whose messages may be in flight.
    pub fn in_use(&self) -> LaneSet {
        self.with(LaneState::Active).union(self.with(LaneState::Draining))
    }

    /// Changes those of `lanes` that are in the state `from`, and returns them.
    pub fn change(&mut self, lanes: LaneSet, from: LaneState, to: LaneState) -> LaneSet {
        let changed = lanes.intersect(self.with(from));
        changed.iter().for_each(|lane| self.states[usize::from(lane)] = to);
        changed
    }

    /// Takes the lanes that a read of the lanes shows as ours. Returns those that another worker has given to this one.
    pub fn note_owners(&mut self, owned: LaneSet) -> LaneSet {
        LaneSet::first(64).minus(owned).iter().for_each(|lane| self.states[usize::from(lane)] = LaneState::Foreign);
        self.in_recovery = self.in_recovery.intersect(owned);
        self.change(owned, LaneState::Taking, LaneState::Taken);
        self.change(owned, LaneState::Foreign, LaneState::Idle)
    }

    pub fn begin_take(&mut self, wanted: &[Take]) {
        self.change(wanted.iter().map(|take| take.lane).collect(), LaneState::Foreign, LaneState::Taking);
        wanted.iter().filter(|take| take.owner.is_some()).for_each(|take| self.in_recovery.insert(take.lane));
    }

    /// Our lanes in the order in which they are given away. Those that deliver nothing come first, and then the
    /// `preferred` ones.
    pub fn in_order_of_leaving(&self, preferred: &[Lane]) -> Vec<Lane> {
        let of_state = |state| {
            let mut lanes = Vec::from_iter(self.with(state).iter());
            lanes.reverse();
            lanes.sort_by_key(|lane| preferred.iter().position(|it| it == lane).unwrap_or(usize::MAX));
            lanes
        };
        [LaneState::Idle, LaneState::Draining, LaneState::Active, LaneState::Taken]
            .into_iter()
            .flat_map(of_state)
            .collect()
    }

    /// Returns the lanes that have got a successor.
    pub fn set_successors(&mut self, successors: Vec<(Lane, String)>) -> LaneSet {
        self.successors = successors.into_iter().collect();
        let leaving = self.successors.keys().copied().collect();
        let unrecovered = self.change(leaving, LaneState::Taken, LaneState::Idle);
        self.in_recovery = self.in_recovery.union(unrecovered);
        leaving
    }

    /// Returns the idle lanes that have a successor, by their next owner. Each needs a further read of the lanes to be returned again.
    pub fn take_moves(&mut self) -> BTreeMap<String, LaneSet> {
        let mut moves: BTreeMap<String, LaneSet> = BTreeMap::new();
        for lane in self.with(LaneState::Idle).iter() {
            let Some(successor) = self.successors.remove(&lane) else { continue };
            let owner = if self.in_recovery.contains(lane) { IN_RECOVERY.to_owned() } else { successor };
            moves.entry(owner).or_default().insert(lane);
        }
        moves
    }
}
