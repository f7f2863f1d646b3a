//! Decides which messages a worker reads, publishes and writes.
//!
//! The database keeps each key in order, in the index of its unfinished rows. So the worker never picks single
//! rows of a key. It finds keys, and reads each key's queue as the database has it at that moment:
//!
//! > Rows of a key are read only from the front of its queue, and only while the worker holds none of them.
//!
//! That one rule carries the order of messages. Late commits, retries and replays need no rule of their own. Only
//! under an old snapshot does a read begin at a remembered front, which a manual `UPDATE` can get behind.
//! Everything else here decides what is read next, and a mistake there costs time, never order.
//!
//! ```text
//!  search ── found rows ──► queues ── outcomes ──► writes
//!    ▲                      │ │ ▲                    ▲
//!    └──── skipped rows ────┘ │ └─ flow: permits
//!                             └── rows without a queue ──► router
//! ```
//!
//! | Part | Job |
//! |---|---|
//! | [`search`] | Finds pending rows in the worker's [`lanes`] |
//! | [`queues`] | Reads the queue of each key that was found, and starts its messages, in one request at a time |
//! | [`flow`] | Grants the permits for the requests of one destination, in turns |
//! | [`router`] | Decides where a row goes, if that must be written into the row first |
//! | [`writes`] | Gathers claims, routings and outcomes into statements, and repeats those that fail |
//!
//! Each part keeps its fields private, and this file and [`routing`] join them. Flow control sees of the queues only their
//! [demand](flow::Demand).
//!
//! The scheduler does no I/O, reads no clock, and has seeded random generators. The [dispatcher](super::dispatcher)
//! calls a method for each event, and takes out [actions](Action) and [statements](Statement).

mod flow;
mod lanes;
mod message;
mod position;
mod queues;
mod router;
mod routing;
mod search;
mod trial;
mod writes;

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use foldhash::fast::FixedState;
use queuebox_core::{
    Fault, Lane, LaneSet, Uuid,
    message::{DeadCode, Position},
    ports::{
        outbox::{FoundRow, Outcome, Polled, Read, Scan, Settle},
        pauses::Pause,
    },
};
use rand::{SeedableRng, rngs::StdRng};
use tokio::time::Instant;

use self::{
    flow::Flow,
    lanes::Lanes,
    position::{after_sequence, before, last_passed},
    queues::{Effect, Outlet, Queues, copies_of_each, stored_group},
    router::{Postponed, Router},
    search::Search,
    writes::{Repeat, WriteFailure, Writes},
};
pub use self::{
    flow::{
        CountsByScope, CountsElsewhere, Cycle, DestinationState, FlowState, GroupState, LimitUsage, Share, SharedLimit,
        Slowdown,
    },
    message::{Action, Failure, Holder, Loaded, Message, Outgoing, PollScope, Refusal, Stage},
    queues::{Published, Reason, SurveyedRow},
    router::{Decision, Evaluation},
    writes::{Request, Statement},
};
use super::{evidence::consensus::Consensus, questions::Questions};
use crate::config::RelayConfig;

/// This many outcomes are worth a statement, whatever the budget says.
const WORTH_A_STATEMENT: usize = 128;

/// Maps whose order is the same in each run of a seed.
type Map<K, V> = HashMap<K, V, FixedState>;

pub struct Scheduler {
    config: Arc<RelayConfig>,
    lanes: Lanes,
    search: Search,
    queues: Queues,
    router: Router,
    postponed: Postponed,
    trial: trial::Trial,
    writes: Writes,
    actions: VecDeque<Action>,
    rng: StdRng,
}

/// Events that concern lanes and settings.
impl Scheduler {
    /// A scheduler that owns no lane.
    pub fn new(config: Arc<RelayConfig>, lane_count: u8, seed: u64, now: Instant) -> Self {
        Self {
            lanes: Lanes::new(lane_count),
            search: Search::new(config.destinations.len(), now),
            queues: Queues::new(config.clone(), seed, now),
            router: Router::new(config.clone()),
            postponed: Postponed::default(),
            trial: Default::default(),
            writes: Writes::new(&config),
            actions: VecDeque::new(),
            rng: StdRng::seed_from_u64(seed),
            config,
        }
    }

    /// Forgets all lanes and rows. Returns the messages whose publish had begun.
    pub fn lease_lost(&mut self, now: Instant) -> impl Iterator<Item = Message> + use<> {
        let old = std::mem::replace(self, Self::new(self.config.clone(), self.lanes.count(), 0, now));
        (self.router, self.rng) = (old.router, old.rng);
        let messages = self.queues.inherit(old.queues);
        self.router.clear();
        self.set_trial(old.trial.into_terms());
        self.share_lanes(now);
        messages.filter(|message| message.published_at.is_some())
    }

    /// Takes over lanes. The last owner of those `in_recovery` has crashed, and what it was doing is unknown.
    /// That of the `checked` ones had the same routes, and had found no rows of other routes.
    pub fn own(&mut self, lanes: LaneSet, in_recovery: LaneSet, checked: LaneSet, now: Instant) {
        if self.lanes.active().is_empty() {
            self.search = Search::new(self.destinations().len(), now);
        } else {
            self.search.gain(lanes, now);
        }
        self.queues.gain(lanes, checked);
        self.destinations().for_each(|to| self.flow(to).lanes_gained(now));
        // A recovery lasts for more outcomes than the last owner can have had in flight.
        let in_flight = self.config.outbox.max_in_flight.max(self.config.bounds.crashed_in_flight);
        self.lanes.gain(lanes, in_recovery, checked, in_flight.saturating_mul(2));
        self.share_lanes(now);
    }

    /// Takes note of lanes that it will [own](Self::own), and of those whose crashed owner had the same routes.
    pub fn expect_lanes(&mut self, lanes: LaneSet, from_same_routes: LaneSet) {
        self.lanes.expect(lanes, from_same_routes);
    }

    /// Starts nothing of these lanes any more. [`Action::Drained`] says when they can be given away.
    pub fn drain(&mut self, lanes: LaneSet, now: Instant) {
        self.lanes.drain(lanes);
        self.share_lanes(now);
        self.search.lose(lanes);
        // A slow condition must not keep a lane from moving. Its next owner decides.
        self.abandon_undecided(self.router.undecided_of(lanes), now);
        self.queues.drop_lanes(lanes);
    }

    fn share_lanes(&mut self, now: Instant) {
        let (active, count) = (self.lanes.active(), self.lanes.count());
        self.queues.set_lanes(active);
        self.destinations().for_each(|to| self.flow(to).set_lanes(active.len(), count, now));
    }

    /// Takes this worker's share of the limits of each destination.
    pub fn set_shares(&mut self, shares: &[Share], now: Instant) {
        for (to, share) in shares.iter().enumerate() {
            self.flow(to).set_share(*share, now);
        }
        self.share_lanes(now);
    }

    /// Takes what all workers together know about each receiver.
    pub fn set_consensus(&mut self, destination: usize, consensus: Consensus, now: Instant) {
        self.report_changes_of(destination, now, |it| it.flow(destination).set_consensus(consensus, now));
    }

    /// Takes what the throttles of the other workers have counted.
    pub fn set_counts_elsewhere(&mut self, destination: usize, counts: CountsElsewhere, now: Instant) {
        self.flow(destination).set_counts_elsewhere(counts, now);
    }

    /// Takes the ids of the endpoints that hang, by the records of all workers.
    pub fn set_hanging(&mut self, destination: usize, ids: Vec<Arc<str>>) {
        self.flow(destination).set_hanging(ids);
    }

    /// Looks for all rows again, because the database may now be a replica that lacks the last changes.
    pub fn database_reconnected(&mut self, now: Instant) {
        self.search.distrust_cursor(self.lanes.active(), now);
        self.queues.distrust_caches();
    }

    /// Takes note of whether no live worker has a newer configuration.
    pub fn set_newest_config(&mut self, is_newest: bool) {
        if let Some(position) = self.router.set_newest_config(is_newest) {
            self.search.revisit(Holder::Router, position);
        }
    }

    /// Returns whether the destination was paused by a user before.
    pub fn set_pause(&mut self, destination: usize, pause: Option<Pause>) -> bool {
        self.flow(destination).set_pause(pause)
    }
}

/// Actions, and their results.
impl Scheduler {
    /// Does what is due. `may_start` says that the lease is long enough to start messages.
    pub fn advance(&mut self, may_start: bool, now: Instant) {
        self.release_withheld(now);
        if !self.lanes.draining().is_empty() {
            self.release_drained_lanes();
        }
        self.queues.adapt_capacity(now);
        let has_new_room =
            self.router.waits_for_room() && self.writes.room_for_copies(self.queues.messages()).is_unused();
        if self.router.decisions_are_due(now) || has_new_room {
            self.write_decisions(now);
        }
        let router = Holder::Router;
        let (router_at, is_behind) = (self.search.passed_until(router), self.search.has_skipped_rows(router));
        if let Some(first) = self.postponed.release(router_at, is_behind, now) {
            self.search.revisit_all(first);
        }
        if may_start {
            self.start_messages(now);
        }
        let connecting =
            self.destinations().filter(|index| self.queues.outlets_mut()[*index].flow.begin_connecting(now));
        self.actions.extend(connecting.map(Action::Connect));
    }

    pub fn next_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    /// When to [`advance`](Self::advance) without any other event.
    pub fn next_timer(&self, now: Instant) -> Option<Instant> {
        self.queues
            .timers(now)
            .chain(self.writes.timers())
            .chain(self.router.next_timer())
            .chain(self.postponed.next_timer())
            .filter(|at| *at > now)
            .min()
    }

    pub fn published(&mut self, published: Published, now: Instant) {
        let Some(destination) = self.message(published.first).map(|message| message.destination) else { return };
        self.report_changes_of(destination, now, |it| {
            it.queues.published(published, &mut it.rng, now);
        });
        self.apply_effects(now);
    }

    pub fn connected(&mut self, destination: usize, result: Result<(), Fault>, now: Instant) {
        self.report_changes_of(destination, now, |it| it.flow(destination).connected(result, now));
    }

    pub fn evaluated(&mut self, evaluation: Evaluation, decision: Decision, now: Instant) {
        let is_last = self.queues.end_evaluation(evaluation.bytes());
        self.router.evaluated(evaluation, decision, is_last, now);
    }

    /// Makes dead letters of rows that have expired or lost their receiver. Returns those that exceed the capacity.
    pub fn expire(&mut self, mut rows: Vec<(FoundRow, String)>, now: Instant) -> Vec<(FoundRow, String)> {
        rows.retain(|(row, error)| !self.trial.is_on() && !self.queues.expire(row, error, now));
        self.apply_effects(now);
        rows
    }

    fn flow(&mut self, destination: usize) -> &mut Flow {
        &mut self.queues.outlets_mut()[destination].flow
    }

    fn destinations(&self) -> std::ops::Range<usize> {
        0..self.config.destinations.len()
    }

    fn report_changes_of(&mut self, destination: usize, now: Instant, change: impl FnOnce(&mut Self)) {
        let before = self.flow(destination).availability(now);
        let (was_up, was_throttled) = (before.is_up, before.throttled_until.is_some());
        change(self);
        let after = self.queues.outlets()[destination].flow.availability(now);
        if let Some(until) = after.throttled_until.filter(|_| !was_throttled) {
            self.actions.push_back(Action::Throttled { destination, until });
        }
        if after.is_up != was_up {
            let held_because = after.last_failure.filter(|_| was_up).map(str::to_owned);
            self.actions.push_back(Action::Availability { destination, held_because });
        }
    }

    fn start_messages(&mut self, now: Instant) {
        self.queues.start(self.lanes.in_recovery(), now);
        self.apply_effects(now);
    }

    fn release_drained_lanes(&mut self) {
        for id in self.writes.abandon_refused(self.queues.messages(), self.lanes.draining()) {
            let message = self.queues.remove_message(id);
            self.actions.extend(message.filter(|message| message.published_at.is_some()).map(Action::Lost));
        }
        let drained = self.lanes.take_drained(self.queues.lanes_in_memory());
        self.actions.extend((!drained.is_empty()).then_some(Action::Drained(drained)));
    }

    /// Hands on what the queues have for the other parts.
    fn apply_effects(&mut self, now: Instant) {
        while let Some(effect) = self.queues.next_effect() {
            match effect {
                Effect::Publish { messages, is_probe, fresh_until } => {
                    self.actions.push_back(Action::Publish { messages, is_probe, fresh_until })
                }
                Effect::Claim(id) => self.writes.add_claim(id),
                Effect::Settle(id) if self.trial.is_on() => self.settle_on_trial(id, now),
                Effect::Settle(id) => self.writes.add_outcome(id),
                Effect::Revisit { row, .. } if self.postponed.contains(row) => {}
                Effect::Revisit { reader, row } => self.search.revisit(reader, row),
                Effect::Filled { capacity } => self.search.shorten_next_scan(capacity),
                Effect::ComesDue { in_us } => self.search.expect_due(in_us, now),
                Effect::Route(row) => self.route(row, now),
                Effect::ReadForRouter(position, row) => self.evaluate(position, row, now),
            }
        }
    }
}

/// Statements, and their responses.
impl Scheduler {
    /// `may_claim`: the lease is long enough to start something. `may_settle`: outcomes are to be written. `routes_aside`:
    /// routings are left to the [parallel statement](Self::parallel_statement), unless a long one occupies that.
    pub fn next_statement(
        &mut self,
        may_claim: bool,
        may_settle: bool,
        scope: PollScope,
        routes_aside: bool,
        now: Instant,
    ) -> Option<Statement> {
        while let Some(repeat) = self.writes.next_repeat(self.queues.messages(), may_claim, now) {
            match repeat {
                Repeat::Statement(statement) => return Some(*statement),
                Repeat::Start(ids) => {
                    for id in ids {
                        self.queues.remove_message(id);
                    }
                    self.start_messages(now);
                }
            }
        }
        let may_route = !routes_aside || self.writes.may_pass_long_routing(self.queues.messages());
        if let Some(statement) = self.writes.claims_or_routings(self.queues.messages(), may_claim, may_route) {
            return Some(statement);
        }
        let outcomes = if may_settle { self.writes.take_outcomes(self.queues.messages()) } else { Vec::new() };
        let mut questions = Questions::default();
        let read = self.next_read(scope, now);
        if let Some(read) = &read {
            questions.writers_after = self.search.ask_for_writers(now);
            let wants_newest = read.scan.is_some() && self.search.wants_newest();
            questions.newest_rows = wants_newest.then_some(self.config.bounds.scan as usize);
            self.queues.ask_about_blocked_keys(&mut questions, now);
        }
        (!outcomes.is_empty() || read.is_some())
            .then(|| Statement::new(self.queues.messages(), outcomes, read, questions))
    }

    /// What to write next to a running statement: routings, or deliveries if there are at least `least`. Those of
    /// children are left out unless `with_children`.
    pub fn parallel_statement(&mut self, least: usize, routes_aside: bool, with_children: bool) -> Option<Statement> {
        // A lane that moves must not wait for the running statement.
        let least = if self.lanes.draining().is_empty() { least } else { 1 };
        let long = routes_aside.then(|| self.writes.long_routing(self.queues.messages())).flatten();
        let routings = long.or_else(|| self.writes.claims_or_routings(self.queues.messages(), false, routes_aside));
        routings.or_else(|| self.writes.deliveries(self.queues.messages(), least, with_children))
    }

    /// Takes the response to a statement. All rows are written except [`Polled::lost`], which another process had
    /// changed. Returns whether it is worth looking for rows at once.
    pub fn succeeded(&mut self, statement: Statement, response: Polled, now: Instant) -> bool {
        for id in statement.ids {
            let is_lost = response.lost.contains(&id);
            if let Some(message) = self.queues.written(id, is_lost, now) {
                self.message_ended(message, is_lost, statement.is_repeat, now);
            }
        }
        self.apply_effects(now);
        match statement.request {
            Request::Poll(_, Some(read)) => self.read_succeeded(read, response, statement.questions, now),
            request => matches!(request, Request::Route(..)),
        }
    }

    /// Takes the error of a statement. Returns whether the database as a whole is failing.
    pub fn failed(&mut self, statement: Statement, fault: &Fault, now: Instant) -> bool {
        if let Request::Poll(_, Some(_)) = statement.request {
            self.search.expect_due(0, now);
            self.queues.read_failed(now);
        }
        match self.writes.failed(self.queues.messages(), statement, fault, now) {
            WriteFailure::OfDatabase => return true,
            WriteFailure::Divided => {}
            WriteFailure::Refused { ids, action } => {
                let refusal = self.writes.postpone(&ids, action, fault, self.queues.refusal_of(ids[0]), now);
                self.queues.refused(&ids, refusal.clone());
                self.actions.push_back(Action::Refused(refusal));
                self.apply_effects(now);
            }
        }
        false
    }

    fn message_ended(&mut self, message: Message, is_lost: bool, is_repeat: bool, now: Instant) {
        self.writes.written(&message.queue);
        self.lanes.count_outcome(message.row.lane);
        if let Stage::Settle(Outcome::Retry { delay_us, .. } | Outcome::Postpone { delay_us, .. }) = message.stage {
            self.search.expect_due(delay_us, now);
        }
        let has_stored_group = || stored_group(message.row.destination.as_deref()).is_some();
        match &message.stage {
            _ if message.holder != Holder::Router => {}
            Stage::Settle(Outcome::Dead { error, .. })
                if (DeadCode::Expired.begins(error) || has_stored_group()) && !is_lost =>
            {
                self.queues.recheck_after_expiry(&message.row);
            }
            _ => self.left_router(&message, is_lost),
        }
        if !is_lost {
            self.actions.push_back(Action::Written(message));
        } else if !is_repeat && message.published_at.is_some() {
            self.actions.push_back(Action::Changed(message));
        }
    }

    fn next_read(&mut self, scope: PollScope, now: Instant) -> Option<Read> {
        for row in self.search.take_routed(self.lanes.active()) {
            self.queues.found(row, now);
        }
        if scope != PollScope::Known {
            self.queues.review_cohorts(now);
        }
        let (mut read, limit) = (self.queues.begin_read(now), self.config.bounds.scan);
        self.apply_effects(now);
        if scope != PollScope::Known && !read.lanes.is_empty() {
            read.scan = self.next_scan(now);
            // A rescan sleeps after each step, so the rows of other workers must count for the length of a step too.
            if let Some(scan) = read.scan.as_mut().filter(|_| self.search.is_rescanning()) {
                scan.lanes = LaneSet::first(self.lanes.count());
            }
            self.queues.ask_for_fronts(&mut read, self.search.fronts_after(), now);
            read.scan_until = read.scan.and_then(|_| self.search.step_end());
            // Retries have their own capacity, so they are looked for even if no new rows are.
            if read.scan.is_some() || self.destinations().any(|to| self.queues.may_read(to, now)) {
                read.due = self.search.next_due_scan(scope == PollScope::Everything && read.scan.is_some(), limit, now);
            }
        }
        // Only the scan for due rows shows a replayed row that lies below the floor of its queue.
        if !read.queues_from.is_empty() && read.due.is_none() {
            read.due = self.search.next_due_scan(true, limit, now);
        }
        read.queues_until = self.router.fans_out().then_some(self.search.routed_until());
        (!read.queues.is_empty() || !read.rows.is_empty() || read.scan.is_some() || read.due.is_some()).then_some(read)
    }

    fn next_scan(&mut self, now: Instant) -> Option<Scan> {
        let queues = &self.queues;
        let mut wants =
            Vec::from_iter(self.destinations().filter(|to| queues.wants_scan(*to, now)).map(Holder::Destination));
        // Rows for the router may come after those of destinations that take nothing.
        let none_is_full = !wants.is_empty() || !queues.outlets().iter().any(|outlet| outlet.flow.takes_messages(now));
        wants.extend((queues.router_wants_scan(self.writes.has_repeats()) && none_is_full).then_some(Holder::Router));
        let cohorts = Vec::from_iter(self.destinations().filter_map(|to| Some((to, queues.cohort_to_scan(to, now)?))));
        if cohorts.is_empty() && wants.is_empty() {
            return None;
        }
        let starts: Vec<Position> = cohorts.iter().map(|(_, (_, at))| *at).collect();
        let (last_sweep, limit) = (self.search.sweep_began(), self.config.bounds.scan);
        let scan = self.search.next_scan(self.lanes.active(), &wants, &starts, !queues.is_rechecking(), limit, now);
        if self.search.sweep_began() != last_sweep {
            self.queues.sweep_begins(now);
        }
        for (to, (cohort, _)) in cohorts.into_iter().filter(|(_, (_, at))| self.search.cursor().min(*at) == scan.after)
        {
            self.queues.outlets_mut()[to].scanning(cohort);
        }
        Some(scan)
    }

    /// Returns whether it is worth looking again at once.
    fn read_succeeded(&mut self, mut read: Read, mut polled: Polled, questions: Questions, now: Instant) -> bool {
        if self.queues.is_rechecking() {
            self.search.extend_sleep(now);
        }
        // A step that ends early has passed everything up to its end, but has not seen the end of the table.
        let step_end = read.scan_until.filter(|_| polled.scan_ended).map(after_sequence);
        polled.scan_ended &= step_end.is_none();
        let last = step_end.or(last_passed(&polled));
        read.scan = read.scan.map(|scan| Scan { lanes: scan.lanes.intersect(read.lanes), ..scan });
        polled.scanned.retain(|row| read.lanes.contains(row.lane));
        polled.fronts.retain(|row| read.lanes.contains(row.lane));
        self.queues.check_routed_rows(read.scan, &polled, last, |row| self.router.is_outdated(row));
        self.queues.recheck_released_keys(&questions);
        let highest_floor = self.search.highest_floor(now);
        let mut has_more = self.queues.take_rows(&mut read, &mut polled, highest_floor, now);
        self.apply_effects(now);
        has_more |= self.search.polled(&read, &polled, questions.writers, now);
        let fronts = self.queues.take_fronts(&mut polled, now);
        for rows in [&mut polled.scanned, &mut polled.due] {
            rows.retain(|row| self.queues.is_still_pending(row));
        }
        let (scanned, buffers) = (polled.scanned.len(), self.queues.buffer_count());
        if let Some(scan) = read.scan {
            has_more |=
                self.take_scanned(scan, scan.lanes == read.lanes, polled.scanned, (last, polled.scan_ended), now);
        }
        if let Some(fronts) = fronts {
            has_more |= self.queues.load_fronts(fronts, &self.passed(), now);
        }
        for row in polled.due {
            self.queues.found(row, now);
        }
        self.apply_effects(now);
        if let Some(sequence) = questions.newest_from {
            // A backlog that can be delivered is taken from its front.
            let has_taken_most = self.queues.buffer_count() > buffers + scanned / 2;
            if has_taken_most || !self.destinations().any(|to| self.queues.wants_scan(to, now)) {
                self.search.stay();
            } else {
                self.search.jump(self.lanes.active(), after_sequence(sequence.saturating_sub(1)));
            }
        }
        self.end_idle_recoveries(now);
        has_more
    }

    /// Moves all scan positions on, and then back to the rows that cannot be taken. Returns whether there is more.
    fn take_scanned(
        &mut self,
        scan: Scan,
        is_of_all_lanes: bool,
        rows: Vec<FoundRow>,
        (last, is_end): (Option<Position>, bool),
        now: Instant,
    ) -> bool {
        let passed = self.passed();
        let router_at = self.search.passed_until(Holder::Router);
        if self.search.is_rescanning() {
            self.queues.recheck(&rows, &passed, now);
        }
        let (mut first_unread, is_gaining) = (vec![None; passed.len()], self.search.is_gaining() || !is_of_all_lanes);
        // A cohort scans only up to the position of its destination, so the destination must scan the rest.
        for to in self.destinations().filter(|to| self.queues.outlets()[*to].has_skipped_rows()) {
            self.search.catch_up_fully(Holder::Destination(to));
        }
        let has_more = self.search.scanned(last, is_end, now);
        for (copies, row) in copies_of_each(&rows).into_iter().zip(rows) {
            let position = row.position;
            // New rows are decided in their order. Otherwise queues would be read in vain, up to an undecided row.
            if scan.after > router_at && self.router.needs_first_decision(&row) && !self.postponed.contains(position) {
                self.search.revisit(Holder::Router, position);
                continue;
            }
            let Some(to) = self.queues.offer(row, scan.after, copies, now) else { continue };
            if is_gaining || position > passed[to] || !self.flow(to).takes_messages(now) {
                self.search.revisit(Holder::Destination(to), position);
            } else {
                // Some group has skipped this row. If the destination went back, it would read all later ones again.
                first_unread[to].get_or_insert(before(position));
            }
        }
        for (to, outlet) in self.queues.outlets_mut().iter_mut().enumerate().filter(|_| is_of_all_lanes) {
            let until = Some(last.unwrap_or(scan.after)).filter(|last| !is_end && *last < passed[to]);
            outlet.scanned(scan.after, first_unread[to].or(until), now);
        }
        has_more
    }

    /// Up to where each destination has looked.
    fn passed(&self) -> Vec<Position> {
        self.destinations().map(|to| self.search.passed_until(Holder::Destination(to))).collect()
    }

    /// Ends the recovery of lanes in which nothing can start.
    fn end_idle_recoveries(&mut self, now: Instant) {
        if self.search.has_seen_all() && !self.search.has_skipped_rows(Holder::Router) {
            self.lanes.router_has_seen_all();
        }
        if !self.lanes.in_recovery().is_empty() && !self.search.has_routed_rows() && self.has_taken_all_rows(now) {
            self.lanes.end_idle_recoveries(self.queues.lanes_in_memory());
        }
    }
}

/// Questions that change nothing.
impl Scheduler {
    pub fn lanes(&self) -> &Lanes {
        &self.lanes
    }

    /// The active lanes that have no rows which were written by other routes, or which may have been sent by them.
    pub fn checked_lanes(&self) -> LaneSet {
        self.queues.checked_lanes().minus(self.lanes.after_crash())
    }

    /// Lets the simulation check the invariants of the queues. `is_evaluating` says that an [`Action::Evaluate`] has no
    /// result yet.
    pub fn after_event(&self, is_evaluating: bool) {
        if let Some(after_event) = self.config.bounds.after_event {
            after_event(self.queues.size(), &|| self.queues.check_invariants(is_evaluating));
        }
    }

    /// A message of a destination, between its start and the write of its outcome.
    pub fn message(&self, id: Uuid) -> Option<Outgoing<'_>> {
        let message = self.queues.messages().get(&id)?;
        Some(Outgoing { destination: message.holder.destination()?, message })
    }

    /// The endpoint or the value of `groupBy` for the first message of a request.
    pub fn group_of(&self, message: Outgoing<'_>) -> Option<&str> {
        self.queues.outlets()[message.destination].group_value(message.flight.as_ref()?)
    }

    /// The deliveries that are not written yet, for a later registration to write.
    pub fn unwritten_deliveries(&self) -> Vec<(Lane, Settle)> {
        writes::unwritten_deliveries(self.queues.messages())
    }

    /// Whether all rows were looked at, and none was left in the table only for lack of capacity.
    fn has_taken_all_rows(&self, now: Instant) -> bool {
        let is_behind = |(to, outlet): (usize, &Outlet)| {
            outlet.flow.takes_messages(now)
                && (outlet.is_behind() || self.search.has_skipped_rows(Holder::Destination(to)))
        };
        self.search.has_seen_all() && !self.queues.outlets().iter().enumerate().any(is_behind)
    }

    /// Whether there is no backlog, so that only new messages are to be found.
    pub fn keeps_up(&self, now: Instant) -> bool {
        !self.queues.last_read_left_rows()
            && !self.search.has_skipped_rows(Holder::Router)
            && self.has_taken_all_rows(now)
    }

    pub fn wants_read(&self) -> bool {
        self.queues.wants_read()
    }

    pub fn has_requests(&self) -> bool {
        self.queues.in_flight() > 0
    }

    /// Whether there are few outcomes to write, and no lane waits for them.
    pub fn outcomes_may_wait(&self) -> bool {
        self.writes.outcome_count() < WORTH_A_STATEMENT && self.lanes.draining().is_empty()
    }

    /// Whether all rows were looked at, and nothing is in memory.
    pub fn is_idle(&self) -> bool {
        self.search.has_seen_all() && self.queues.is_empty() && !self.search.has_routed_rows()
    }

    /// Whether rows wait for a destination that is held or full, or for the router.
    pub fn has_skipped_rows(&self) -> bool {
        self.search.readers().any(|reader| self.search.has_skipped_rows(reader))
            || self.queues.outlets().iter().any(Outlet::has_skipped_rows)
            || self.queues.next_pause_end().is_some()
            || self.postponed.next_timer().is_some()
    }

    /// When a scan is needed, whatever the poll interval is.
    pub fn next_scan_at(&self, now: Instant) -> Option<Instant> {
        self.search.next_scan_at(now).into_iter().chain(self.queues.next_questions_at()).min()
    }

    /// The highest `sequence` that a scan has passed.
    pub fn cursor(&self) -> i64 {
        self.search.cursor().sequence
    }

    pub fn sweep_began(&self) -> Instant {
        self.search.sweep_began()
    }

    /// Whether rows wait because another worker has newer routes.
    pub fn is_held_by_outdated_routes(&self) -> bool {
        self.router.holds_rows_of(self.lanes.active())
    }

    pub fn refuses_many(&self) -> bool {
        self.writes.refuses_many()
    }

    /// One row that the database refuses and why, for users.
    pub fn refusal(&self) -> Option<queuebox_core::ErrorText> {
        let Refusal { id, action, fault, .. } = self.queues.refusals().min_by_key(|refusal| refusal.id)?;
        Some(fault.text().map(|why| format!("message {id}: cannot {action}: {why}")))
    }

    /// The states of the destinations, and the first row that nothing holds back. `is_busy` says that the worker is short of
    /// processor time.
    pub fn status(&self, is_busy: bool, now: Instant) -> (Vec<DestinationState>, Option<Position>) {
        let states = self.queues.status(is_busy, now);
        let skipped = |to: usize| self.search.first_skipped(Holder::Destination(to));
        let first_free_row = self.queues.first_free_row(&states, skipped, is_busy, now);
        (states, first_free_row)
    }

    /// Adds what only the scheduler knows about the wait of these rows.
    pub fn inspect(&mut self, rows: &mut [SurveyedRow], is_busy: bool, now: Instant) {
        for it in rows
            .iter_mut()
            .filter(|it| !matches!(it.reason, Reason::DeadLetter(_)) && self.postponed.contains(it.row.position))
        {
            it.reason = Reason::Lookup;
        }
        let reasons = queues::WaitReasons {
            refused: self.writes.refused_ids().chain(self.queues.refusals().map(|refusal| refusal.id)).collect(),
            in_recovery: self.lanes.in_recovery(),
            has_outdated_routes: self.router.has_outdated_routes(),
        };
        self.queues.inspect(rows, &reasons, is_busy, now);
    }
}
