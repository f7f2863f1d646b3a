//! Decides when a worker registers and renews its lease, and which lanes it takes and gives away.
//!
//! > A lane leaves in one way: it gets a successor, it is drained, and it is given away, whatever other lanes do.
//!
//! That holds for both tables, and whether the worker has too many lanes, cannot deliver, or stops. A stop only sets the
//! worker's share to zero.
//!
//! ```text
//!   unregistered ──register──► live ──read of the lanes, take, recover, give──► live ──stop, and all is drained──► gone
//!        ▲                      │ fenced, or the local end of the lease
//!        └──────────────────────┘ (the next registration has a new name)
//! ```
//!
//! One statement runs at a time, so no read of the lanes is older than the last move of a lane. Only renewals run next to it.
//! The coordinator does no I/O and reads no clock. The [lease manager](super::lease_manager) calls a method for each
//! event, and takes out [actions](Action).

mod assignment;
mod lanes;
mod protocol;
mod timers;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use queuebox_core::{
    Fault, FaultCode, LaneSet,
    ports::{
        Fence, Scope,
        lanes::{LaneOwnership, Take},
    },
    retry::Backoff,
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::Instant;

pub use self::protocol::{Action, ForTrial, Response, Statement, Step, TableLanes};
use self::{
    assignment::{Me, StandBy},
    lanes::{LaneState, Lanes},
    timers::{Timer, Timers},
};
use crate::{
    config::RelayConfig,
    lease::{LANE_READ_AT_REST, LeaseState, LocalLease},
    outbox::dispatcher::Command,
};

/// The longest pause between two reads of the lanes.
const LANE_READ_MAX: Duration = Duration::from_millis(500);
/// The pause of a stopping worker. It may still get lanes from workers that have not seen its record.
const LANE_READ_WHILE_STOPPING: Duration = Duration::from_millis(100);
/// From the end of a rest to the next read of the lanes. The message that ended the rest has the connection first.
const LANE_READ_AFTER_REST: Duration = Duration::from_millis(50);
/// The longest pause after the database failed. All workers register again within this time once it is back.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// A registration whose lease has ended while the worker lived, as in a fail-over of the database.
struct Former {
    worker: String,
    /// When the database showed the lanes again.
    back_at: Option<Instant>,
}

pub struct Coordinator {
    config: Arc<RelayConfig>,
    lane_count: u8,
    lane_hash: String,
    rng: StdRng,
    /// It stays after a failed try to register. The try may have had an effect, and others would give lanes to that name.
    fence: Fence,
    /// `None` while the worker is not registered.
    lease: Option<LocalLease>,
    former: Option<Former>,
    outbox: Lanes,
    inbox: Lanes,
    /// As in the last read of the lanes.
    checked: LaneSet,
    stand_by: Option<StandBy>,
    is_stopping: bool,
    /// The worker rests while the outbox is quiet and the last read of the lanes was settled.
    is_quiet: bool,
    is_settled: bool,
    /// The statements that are left of this round.
    planned: VecDeque<Statement>,
    running_since: Option<Instant>,
    answered_at: Option<Instant>,
    failure: Option<Fault>,
    renewal_failure: Option<String>,
    pauses: Backoff,
    timers: Timers,
    actions: VecDeque<Action>,
}

/// Events.
impl Coordinator {
    pub fn new(config: Arc<RelayConfig>, lane_count: u8, lane_hash: String, seed: u64, now: Instant) -> Self {
        let (mut rng, mut timers) = (StdRng::seed_from_u64(seed), Timers::default());
        timers.set(Timer::Round, now);
        Self {
            fence: new_fence(&config, &mut rng),
            config,
            lane_count,
            lane_hash,
            rng,
            lease: None,
            former: None,
            outbox: Lanes::new(),
            inbox: Lanes::new(),
            checked: LaneSet::EMPTY,
            stand_by: None,
            is_stopping: false,
            is_quiet: false,
            is_settled: false,
            planned: VecDeque::new(),
            running_since: None,
            answered_at: None,
            failure: None,
            renewal_failure: None,
            pauses: Backoff::new(Duration::from_millis(100), PAUSE_MAX),
            timers,
            actions: VecDeque::new(),
        }
    }

    /// Does what is due.
    pub fn advance(&mut self, now: Instant) {
        if self.timers.take_expired(Timer::LeaseEnd, now) {
            let why = self.renewal_failure.take();
            self.lose_lease(why.unwrap_or_else(|| "no response from the database in time".to_owned()), now);
        }
        if self.timers.take_expired(Timer::Renewal, now) {
            self.actions.push_back(Action::Renew(self.fence.clone(), self.lease_ms()));
        }
        if self.timers.take_expired(Timer::StopDeadline, now) {
            return self.leave();
        }
        if self.running_since.is_some() {
            return;
        }
        if let Some(statement) = self.next_statement(now) {
            self.run(statement, now);
        } else if self.is_stopping && self.outbox.in_use().union(self.inbox.in_use()).is_empty() {
            self.leave();
        } else if self.timers.take_expired(Timer::Round, now) {
            self.begin_round(now);
        }
    }

    /// Takes the result of the running statement.
    pub fn responded(&mut self, result: Result<Response, Fault>, now: Instant) {
        let Some(sent_at) = self.running_since.take() else { return };
        match result {
            Err(fault) if fault.is_fenced() && self.lease.is_some() => return self.lose_lease(fault.detail, now),
            Err(fault) => return self.failed(fault, now),
            // The lease may just have begun in the database. Repeating the registration renews it for both sides.
            Ok(Response::Registered) if now >= LocalLease::new(sent_at, self.config.outbox.lease).start_until => {
                let fault = Fault::transient(FaultCode::Timeout, "the database confirmed the registration too late");
                return self.failed(fault, now);
            }
            Ok(Response::Registered) => {
                self.extend_lease(sent_at);
                self.timers.set(Timer::Round, now);
            }
            Ok(Response::Lanes { outbox, inbox, checked, is_settled }) => {
                self.checked = checked;
                self.note_owners(Scope::Outbox, &outbox, now);
                self.note_owners(Scope::Inbox, &inbox, now);
                // No notification would say that a take has lost its race, or that a foreign claim has ended.
                self.is_settled = is_settled && self.planned.is_empty();
                self.schedule_round(&outbox.ownership, now);
            }
            Ok(Response::Taken(table, lanes)) => self.taken(table, lanes),
            Ok(Response::Recovered(lanes)) => self.activate(Scope::Outbox, lanes, LaneState::Taken),
            Ok(Response::Done) => {}
        }
        if self.planned.is_empty() {
            self.answered_at = Some(now);
            self.failure = None;
            self.pauses.reset();
        }
    }

    pub fn renewed(&mut self, sent_at: Instant, result: Result<(), Fault>, now: Instant) {
        match result {
            Ok(()) => self.extend_lease(sent_at),
            Err(fault) if fault.is_fenced() => self.lose_lease(fault.detail, now),
            Err(fault) => {
                self.renewal_failure = Some(fault.detail);
                self.timers.set(Timer::Renewal, now + self.config.outbox.lease / 30);
            }
        }
    }

    /// Ends the registration. It must not be used again, even if the clock of the database jumps back.
    pub fn lose_lease(&mut self, why: String, now: Instant) {
        if self.lease.take().is_none() {
            return;
        }
        let fence = std::mem::replace(&mut self.fence, new_fence(&self.config, &mut self.rng));
        self.former = Some(Former { worker: fence.worker.clone(), back_at: None });
        self.outbox = Lanes::new();
        self.inbox = Lanes::new();
        self.planned.clear();
        self.running_since = None;
        self.timers.cancel(Timer::Renewal);
        self.timers.cancel(Timer::LeaseEnd);
        self.timers.set(Timer::Round, now);
        self.actions.push_back(Action::Step(Step::Lose(fence, why)));
    }

    /// Nothing of these lanes is in flight.
    pub fn drained(&mut self, table: Scope, lanes: LaneSet, in_recovery: LaneSet) {
        let own = self.lanes(table);
        let drained = own.change(lanes, LaneState::Draining, LaneState::Idle);
        own.in_recovery = own.in_recovery.union(in_recovery.intersect(drained));
    }

    /// Drains all lanes at once, so that their requests have all the time until the deadline.
    pub fn stop(&mut self, deadline: Instant) {
        self.is_stopping = true;
        self.timers.set(Timer::StopDeadline, deadline);
        self.planned = [Statement::AnnounceStop, Statement::ReadLanes].into();
        self.drain(Scope::Outbox, LaneSet::first(self.lane_count));
        self.drain(Scope::Inbox, LaneSet::first(self.lane_count));
    }

    /// Takes note of whether the outbox has had no messages for a while.
    pub fn set_quiet(&mut self, is_quiet: bool, now: Instant) {
        self.is_quiet = is_quiet;
        self.timers.bring_forward(Timer::Round, now + LANE_READ_AFTER_REST);
    }
}

/// Statements.
impl Coordinator {
    /// Drained lanes go first, because their messages wait.
    fn next_statement(&mut self, now: Instant) -> Option<Statement> {
        self.lease?;
        let mut moves = Vec::new();
        if !matches!(self.planned.front(), Some(Statement::AnnounceStop)) {
            for table in [Scope::Outbox, Scope::Inbox] {
                moves.extend(self.lanes(table).take_moves().into_iter().map(|(owner, lanes)| (table, owner, lanes)));
            }
        }
        if moves.is_empty() {
            return self.planned.pop_front();
        }
        self.timers.set(Timer::Round, now);
        Some(Statement::Give(moves))
    }

    fn run(&mut self, statement: Statement, now: Instant) {
        self.running_since = Some(now);
        self.actions.push_back(Action::Step(Step::Run(self.fence.clone(), statement)));
    }

    fn begin_round(&mut self, now: Instant) {
        if self.lease.is_none() {
            return self.run(Statement::Register(self.lease_ms()), now);
        }
        if self.is_stopping {
            self.timers.set(Timer::Round, now + LANE_READ_WHILE_STOPPING);
            return self.run(Statement::ReadLanes, now);
        }
        let pause = LANE_READ_MAX.min(self.config.outbox.lease / 6).mul_f64(self.rng.random_range(0.75..1.0));
        self.timers.set(Timer::Round, now + if self.is_resting() { LANE_READ_AT_REST } else { pause });
        // Pauses are known before the first lanes, so that a paused destination gets nothing after a restart.
        self.run(Statement::ReadPauses, now);
        self.planned.push_back(Statement::ReadLanes);
    }

    fn is_resting(&self) -> bool {
        self.is_quiet && self.is_settled
    }

    /// No worker announces its own crash, so a rest ends with the first lease of another worker.
    fn schedule_round(&mut self, ownership: &LaneOwnership, now: Instant) {
        let others = ownership.workers.iter().filter(|it| it.live && it.worker != self.fence.worker);
        let lease_left = others.map(|it| Duration::from_millis(it.lease_left_ms)).min().unwrap_or(LANE_READ_AT_REST);
        let pause = if self.is_resting() { lease_left + LANE_READ_AFTER_REST } else { LANE_READ_MAX };
        self.timers.bring_forward(Timer::Round, now + pause);
    }

    /// Ends the round. The next one begins after a pause that grows with each failure.
    fn failed(&mut self, fault: Fault, now: Instant) {
        if fault.is_fenced() {
            self.fence = new_fence(&self.config, &mut self.rng);
        }
        self.failure = Some(fault);
        self.planned.retain(|statement| matches!(statement, Statement::AnnounceStop));
        self.timers.set(Timer::Round, now + self.pauses.pause_without_jitter());
    }

    fn lease_ms(&self) -> u64 {
        u64::try_from(self.config.outbox.lease.as_millis()).unwrap_or(u64::MAX)
    }

    /// The lease counts from before its statement was sent, and is renewed when a third of it is over.
    fn extend_lease(&mut self, sent_at: Instant) {
        let lease = LocalLease::new(sent_at, self.config.outbox.lease);
        self.lease = Some(lease);
        self.renewal_failure = None;
        self.timers.set(Timer::Renewal, sent_at + self.config.outbox.lease / 3);
        self.timers.set(Timer::LeaseEnd, lease.until);
    }

    /// What is still in flight is cut off, so the next owner of its lane must recover it.
    fn leave(&mut self) {
        let in_recovery = self.outbox.in_recovery.union(self.outbox.in_use());
        self.actions.push_back(Action::Step(Step::Leave(self.lease.map(|_| self.fence.clone()), in_recovery)));
    }
}

/// Lanes.
impl Coordinator {
    fn lanes(&mut self, table: Scope) -> &mut Lanes {
        if table == Scope::Outbox { &mut self.outbox } else { &mut self.inbox }
    }

    /// The read of the lanes is right about who owns what, because responses to a take or a give may have been lost.
    fn note_owners(&mut self, table: Scope, seen: &TableLanes, now: Instant) {
        let owned = seen.ownership.lanes_of(&self.fence.worker);
        self.drain(table, LaneSet::first(self.lane_count).minus(owned));
        let received = self.lanes(table).note_owners(owned);
        let mut givable = self.lanes(table).in_order_of_leaving(&seen.trial.give_first);
        if !seen.aside.contains(&self.fence.worker) {
            // The messages of these lanes have just waited for one move, and must not wait for two.
            givable.retain(|lane| !received.contains(*lane) && !seen.trial.keeps_all);
        }
        let me = Me {
            worker: &self.fence.worker,
            relay_uid: &self.config.relay_uid,
            lane_hash: &self.lane_hash,
            lane_count: self.lane_count,
            aside: &seen.aside,
        };
        let mut plan = assignment::plan(&seen.ownership, me, &givable);
        plan.give.extend(seen.trial.owed.clone());
        let leaving = self.lanes(table).set_successors(plan.give);
        self.drain(table, leaving);
        self.activate(table, owned.minus(leaving), LaneState::Idle);
        if table == Scope::Outbox {
            self.stand_by = plan.stand_by;
            self.prefer_former_lanes(&seen.ownership, &mut plan.take, now);
        }
        if plan.take.is_empty() || self.is_stopping {
            self.taken(table, LaneSet::EMPTY);
        } else {
            self.lanes(table).begin_take(&plan.take);
            self.planned.push_back(Statement::Take(table, plan.take));
        }
    }

    /// Takes the lanes of the former registration back first, because only then can their deliveries be recorded. Other
    /// workers have probably lost their leases too, and get a moment to do the same.
    fn prefer_former_lanes(&mut self, ownership: &LaneOwnership, wanted: &mut Vec<Take>, now: Instant) {
        let Some(former) = &mut self.former else { return };
        if now > *former.back_at.get_or_insert(now) + PAUSE_MAX + LANE_READ_MAX {
            return;
        }
        wanted.retain(|take| take.owner.is_none());
        if !ownership.workers.iter().any(|row| row.worker == former.worker && row.live) {
            let own = ownership.lanes.iter().filter(|row| row.worker.as_ref() == Some(&former.worker));
            wanted.extend(own.map(|row| Take { lane: row.lane, owner: row.worker.clone(), term: row.term }));
        }
    }

    /// Goes on with these lanes, and with all that were taken earlier and are not active yet.
    fn taken(&mut self, table: Scope, lanes: LaneSet) {
        self.lanes(table).change(lanes, LaneState::Taking, LaneState::Taken);
        let taken = self.lanes(table).with(LaneState::Taken);
        if table == Scope::Inbox {
            // Forwarding is one transaction, so it leaves nothing to recover.
            self.activate(table, taken, LaneState::Taken);
        } else if !taken.is_empty() && !self.is_stopping {
            self.planned.push_front(Statement::Recover(taken));
        }
    }

    fn activate(&mut self, table: Scope, lanes: LaneSet, from: LaneState) {
        if self.is_stopping {
            return;
        }
        let own = self.lanes(table);
        let lanes = own.change(lanes, from, LaneState::Active);
        let in_recovery = own.in_recovery.intersect(lanes);
        own.in_recovery = own.in_recovery.minus(lanes);
        if table == Scope::Outbox && !lanes.is_empty() {
            let own = Command::Own { fence: self.fence.clone(), lanes, in_recovery, checked: self.checked };
            self.actions.push_back(Action::Tell(own));
        }
    }

    fn drain(&mut self, table: Scope, lanes: LaneSet) {
        let lanes = self.lanes(table).change(lanes, LaneState::Active, LaneState::Draining);
        if table == Scope::Outbox && !lanes.is_empty() {
            self.actions.push_back(Action::Tell(Command::Drain(lanes)));
        }
    }
}

/// What the lease manager reads.
impl Coordinator {
    pub fn next_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    /// When to [`advance`](Self::advance) without any other event.
    pub fn next_timer(&self, now: Instant) -> Option<Instant> {
        self.timers.next(now)
    }

    pub fn registration(&self) -> Option<(&Fence, LocalLease)> {
        Some((&self.fence, self.lease?))
    }

    /// The lanes in which forwarding may begin a batch, and those that wait for the end of its batch.
    pub fn inbox_lanes(&self) -> (LaneSet, LaneSet) {
        (self.inbox.with(LaneState::Active), self.inbox.with(LaneState::Draining))
    }

    /// Fills in what users see of the registration and its lanes.
    pub fn describe(&self, state: &mut LeaseState) {
        let (outbox, taken) = (self.outbox.in_use(), self.outbox.with(LaneState::Taken));
        state.fence = self.lease.map(|_| self.fence.clone());
        state.outbox_lanes = outbox.bits();
        state.owns_first_lane = outbox.union(taken).contains(0);
        state.lanes = (outbox.len(), self.inbox.in_use().len());
        state.stand_by = self.stand_by.as_ref().map(|it| it.reason.clone());
        state.other_relay = self.stand_by.as_ref().and_then(|it| it.other_relay.clone());
        state.is_resting = self.is_resting();
        state.answered_at = self.answered_at;
        state.failing.clone_from(&self.failure);
        if taken.is_empty() {
            state.claimed_elsewhere = 0;
        }
    }
}

fn new_fence(config: &RelayConfig, rng: &mut StdRng) -> Fence {
    let suffix: u32 = rng.random();
    Fence {
        worker: format!("{}-{suffix:08x}", config.worker_name),
        token: uuid::Builder::from_random_bytes(rng.random::<u128>().to_ne_bytes()).into_uuid(),
    }
}
