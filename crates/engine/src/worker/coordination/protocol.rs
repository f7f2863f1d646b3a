//! What the coordinator asks for, and what it gets back.

use queuebox_core::{
    Lane, LaneSet,
    ports::{
        Fence, Scope,
        lanes::{LaneOwnership, Take},
    },
};

use crate::outbox::dispatcher::Command;

pub enum Action {
    Tell(Command),
    /// Renews the lease for this many milliseconds, next to the running statement.
    Renew(Fence, u64),
    Step(Step),
}

/// Each step cancels the running statement, if there is one.
pub enum Step {
    Run(Fence, Statement),
    /// This registration has ended, for this reason. Everything that runs under it must stop.
    Lose(Fence, String),
    /// The worker ends. Its registration, if it has one, leaves these lanes in recovery.
    Leave(Option<Fence>, LaneSet),
}

pub enum Statement {
    /// With a lease of this many milliseconds.
    Register(u64),
    ReadPauses,
    ReadLanes,
    /// Records that the worker wants no lanes. Otherwise their next owners would give them back.
    AnnounceStop,
    Take(Scope, Vec<Take>),
    Recover(LaneSet),
    /// Each set of lanes with its next owner.
    Give(Vec<(Scope, String, LaneSet)>),
}

pub enum Response {
    Registered,
    Lanes {
        outbox: Box<TableLanes>,
        inbox: Box<TableLanes>,
        /// The lanes of the outbox whose rows are known to fit this worker's routes.
        checked: LaneSet,
        /// No worker waits for a decision of this one, and all others announce their changes.
        is_settled: bool,
    },
    Taken(Scope, LaneSet),
    /// These lanes have no claimed rows any more.
    Recovered(LaneSet),
    Done,
}

pub struct TableLanes {
    pub ownership: LaneOwnership,
    /// The workers that get no lanes.
    pub aside: Vec<String>,
    pub trial: ForTrial,
}

/// What the rollout check of a new worker changes about the lanes that this one gives away.
#[derive(Default)]
pub struct ForTrial {
    /// If this worker gives active lanes away, these go first.
    pub give_first: Vec<Lane>,
    /// A lane that goes to the named worker, whatever the shares are.
    pub owed: Option<(Lane, String)>,
    /// This worker is on trial. It keeps lanes beyond its share, because any of them may bring its only message.
    pub keeps_all: bool,
}
