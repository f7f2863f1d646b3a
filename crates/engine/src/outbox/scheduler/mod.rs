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
//!    └──── skipped rows ────┘ │ └─ flow: may it start?
//!                             └── rows without a queue ──► router
//! ```
//!
//! | Part | Job |
//! |---|---|
//! | [`search`] | Finds pending rows in the worker's [`lanes`], without their payloads |
//! | [`queues`] | Reads the queue of each key that was found, and starts its messages, in one request at a time |
//! | [`flow`] | Says for one destination whether a message may start, and which |
//! | [`router`] | Decides where a row goes, if that must be written into the row first |
//! | [`writes`] | Gathers claims, routings and outcomes into statements, and repeats those that fail |
//!
//! Each part keeps its fields private, and this file joins them. It lends flow control to the queues, because they ask
//! it about each message.
//!
//! The scheduler does no I/O, reads no clock, and has seeded random generators. The [dispatcher](super::dispatcher)
//! calls a method for each event, and takes out [actions](Action) and [statements](Statement).

mod flow;
mod lanes;
mod message;
mod position;
mod queues;
mod router;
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
    message::{DeadCode, OutboxRow, Position},
    ports::{
        endpoints::endpoint_of,
        outbox::{Destinations, FoundRow, Outcome, Polled, Read, Scan, Settle},
        pauses::Pause,
    },
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::Instant;

use self::{
    flow::Flow,
    lanes::Lanes,
    message::{QueueId, size},
    position::{after_sequence, before},
    queues::{Effect, Queues},
    router::{Postponed, Router},
    search::Search,
    writes::{Repeat, WriteFailure, Writes},
};
pub use self::{
    flow::{DestinationState, FlowState, GroupState, SharedLimit, Slowdown},
    message::{Action, Failure, Loaded, Look, Message, Refusal, Stage},
    queues::{DueRow, Published, Startable},
    router::{Decision, Evaluation},
    writes::{Request, Statement},
};
use super::{routing::Way, survey::Survey};
use crate::config::RelayConfig;

/// This many outcomes are worth a statement, and this many ready messages last until it is done.
const WORTH_A_STATEMENT: usize = 128;

/// Maps whose order is the same in each run of a seed.
type Map<K, V> = HashMap<K, V, FixedState>;

pub struct Scheduler {
    config: Arc<RelayConfig>,
    lanes: Lanes,
    search: Search,
    queues: Queues,
    /// One for each destination. The search and the queues know the router by the index after the last of these.
    flows: Vec<Flow>,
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
        let mut rng = StdRng::seed_from_u64(seed);
        Self {
            lanes: Lanes::new(lane_count),
            search: Search::new(config.destinations.len() + 1, now),
            queues: Queues::new(config.clone()),
            flows: config.destinations.values().map(|config| Flow::new(config.clone(), now)).collect(),
            router: Router::new(config.clone(), rng.random()),
            postponed: Postponed::default(),
            trial: Default::default(),
            writes: Writes::new(&config.outbox),
            actions: VecDeque::new(),
            rng,
            config,
        }
    }

    /// Forgets all lanes and rows. Returns the messages whose publish had begun.
    pub fn lease_lost(&mut self, now: Instant) -> impl Iterator<Item = Message> + use<> {
        let old = std::mem::replace(self, Self::new(self.config.clone(), self.lanes.count(), 0, now));
        (self.flows, self.router, self.rng) = (old.flows, old.router, old.rng);
        self.flows.iter_mut().for_each(Flow::clear);
        self.router.clear();
        self.set_trial(old.trial.into_terms());
        self.share_lanes(now);
        old.queues.into_messages().filter(|message| message.published_at.is_some())
    }

    /// Takes over lanes. The last owner of those `in_recovery` has crashed, and what it was doing is unknown.
    pub fn own(&mut self, lanes: LaneSet, in_recovery: LaneSet, now: Instant) {
        if self.lanes.active().is_empty() {
            self.search = Search::new(self.flows.len() + 1, now);
        } else {
            self.search.gain(lanes, now);
        }
        self.queues.gain(lanes);
        // A recovery lasts for more outcomes than the last owner can have had in flight.
        let in_flight = self.config.outbox.max_in_flight.max(self.config.outbox.bounds.crashed_in_flight);
        self.lanes.gain(lanes, in_recovery, in_flight.saturating_mul(2));
        self.share_lanes(now);
    }

    /// Starts nothing of these lanes any more. [`Action::Drained`] says when they can be given away.
    pub fn drain(&mut self, lanes: LaneSet, now: Instant) {
        self.lanes.drain(lanes);
        self.share_lanes(now);
        self.search.lose(lanes);
        // A slow condition must not keep a lane from moving. Its next owner decides.
        self.abandon_undecided(self.router.undecided_of(lanes), now);
        self.queues.drop_lanes(&mut self.flows, lanes);
    }

    fn share_lanes(&mut self, now: Instant) {
        let (active, count) = (self.lanes.active(), self.lanes.count());
        self.queues.set_lanes(active);
        self.flows.iter_mut().for_each(|flow| flow.set_share(active.len(), count, now));
    }

    /// Looks for all rows again, because the database may now be a replica that lacks the last changes.
    pub fn database_reconnected(&mut self, now: Instant) {
        self.search.distrust_cursor(self.lanes.active(), now);
        self.queues.distrust_caches();
    }

    /// Takes note of whether no live worker has a newer configuration.
    pub fn set_newest_config(&mut self, is_newest: bool) {
        if let Some(position) = self.router.set_newest_config(is_newest) {
            self.search.revisit(self.queues.router(), position);
        }
    }

    /// Returns whether the destination was paused by a user before.
    pub fn set_pause(&mut self, destination: usize, pause: Option<Pause>) -> bool {
        self.flows[destination].set_pause(pause)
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
        if self.router.decisions_are_due(now) {
            self.write_decisions(now);
        }
        let router = self.queues.router();
        let (router_at, is_behind) = (self.search.passed_until(router), self.search.has_skipped_rows(router));
        if let Some(first) = self.postponed.release(router_at, is_behind, now) {
            self.search.revisit_all(first);
        }
        if may_start {
            self.start_messages(now);
        }
        let connecting = (0..self.flows.len()).filter(|index| self.flows[*index].begin_connecting(now));
        self.actions.extend(connecting.map(Action::Connect));
    }

    pub fn next_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    /// When to [`advance`](Self::advance) without any other event.
    pub fn next_timer(&self, now: Instant) -> Option<Instant> {
        let flows = self.flows.iter().filter_map(|flow| flow.next_timer(now));
        flows
            .chain(self.writes.timers())
            .chain(self.router.next_timer())
            .chain(self.postponed.next_timer())
            .chain(self.queues.next_request_at())
            .filter(|at| *at > now)
            .min()
    }

    pub fn published(&mut self, published: Published, now: Instant) {
        let Some(destination) = self.message(published.ids[0]).map(|message| message.destination) else { return };
        self.report_changes_of(destination, now, |it| {
            it.queues.published(&mut it.flows, published, &mut it.rng, now);
        });
        self.apply_effects(now);
    }

    pub fn connected(&mut self, destination: usize, result: Result<(), Fault>, now: Instant) {
        self.report_changes_of(destination, now, |it| it.flows[destination].connected(result, now));
    }

    pub fn evaluated(&mut self, evaluation: Evaluation, decision: Decision, now: Instant) {
        let is_last = self.queues.end_evaluation(evaluation.bytes());
        self.router.evaluated(evaluation, decision, is_last, now);
    }

    /// Makes dead letters of rows that have expired or lost their endpoint. Returns those for which there is no room yet.
    pub fn expire(&mut self, mut rows: Vec<(FoundRow, String)>, now: Instant) -> Vec<(FoundRow, String)> {
        rows.retain(|(row, error)| !self.trial.is_on() && !self.queues.expire(&mut self.flows, row, error, now));
        self.apply_effects(now);
        rows
    }

    fn report_changes_of(&mut self, destination: usize, now: Instant, change: impl FnOnce(&mut Self)) {
        let flow = &self.flows[destination];
        let (was_up, was_throttled) = (flow.is_up(), flow.throttled_until(now).is_some());
        change(self);
        let flow = &self.flows[destination];
        if let Some(until) = flow.throttled_until(now).filter(|_| !was_throttled) {
            self.actions.push_back(Action::Throttled { destination, until });
        }
        if flow.is_up() != was_up {
            let held_because = flow.last_failure().filter(|_| was_up);
            self.actions.push_back(Action::Availability { destination, held_because });
        }
    }

    fn start_messages(&mut self, now: Instant) {
        self.queues.start(&mut self.flows, self.lanes.in_recovery(), now);
        self.apply_effects(now);
    }

    fn release_drained_lanes(&mut self) {
        for id in self.writes.abandon_refused(self.queues.messages(), self.lanes.draining()) {
            let message = self.queues.remove_message(&mut self.flows, id);
            self.actions.extend(message.filter(|message| message.published_at.is_some()).map(Action::Lost));
        }
        let drained = self.lanes.take_drained(self.queues.lanes_in_memory());
        self.actions.extend((!drained.is_empty()).then_some(Action::Drained(drained)));
    }

    /// Hands on what the queues have for the other parts.
    fn apply_effects(&mut self, now: Instant) {
        while let Some(effect) = self.queues.next_effect() {
            match effect {
                Effect::Publish { messages, is_probe } => {
                    self.actions.push_back(Action::Publish { messages, is_probe })
                }
                Effect::Claim(id) => self.writes.add_claim(id),
                Effect::Settle(id) if self.trial.is_on() => self.settle_on_trial(id, now),
                Effect::Settle(id) => self.writes.add_outcome(id),
                Effect::Revisit { row, .. } if self.postponed.contains(row) => {}
                Effect::Revisit { reader, row } => self.search.revisit(reader, row),
                Effect::Filled { room } => self.search.shorten_next_scan(room),
                Effect::ComesDue { in_us } => self.search.expect_due(in_us, now),
                Effect::Route(row) => self.route(row, now),
                Effect::ReadForRouter(position, row) => self.evaluate(position, row, now),
            }
        }
    }
}

/// Rows on their way through the router.
impl Scheduler {
    fn route(&mut self, row: FoundRow, now: Instant) {
        if self.router.is_deciding(row.position)
            || self.postponed.contains(row.position)
            || self.message(row.position.id).is_some()
        {
            return;
        }
        if !self.queues.router_may_take(&row) {
            return self.search.revisit(self.queues.router(), row.position);
        }
        match self.router.way_of(&row) {
            Way::Undecided => {
                self.queues.read_for_router(&mut self.flows, &row, now);
                self.router.add_undecided(row);
            }
            way => {
                let stage = self.router.stage_for(&row, Ok(way), self.lanes.after_crash());
                self.write_stage(row, stage, now);
            }
        }
    }

    fn write_stage(&mut self, row: FoundRow, stage: Option<Stage>, now: Instant) {
        let Some(stage) = stage.and_then(|stage| self.unless_withheld(&row, stage, now)) else { return };
        match &stage {
            Stage::Route(_) | Stage::Drop(_) => self.writes.add_routing(row.position.id, &stage),
            _ => self.writes.add_outcome(row.position.id),
        }
        self.queues.start_in_router(row, stage, now);
    }

    fn evaluate(&mut self, position: Position, row: Option<Box<OutboxRow>>, now: Instant) {
        let Some((bytes, action)) =
            row.and_then(|row| Some((size(&row), self.router.begin_evaluation(position, row)?)))
        else {
            return self.abandon_undecided(vec![position], now);
        };
        self.queues.begin_evaluation(position.id, bytes);
        self.actions.push_back(action);
    }

    fn write_decisions(&mut self, now: Instant) {
        while self.writes.has_room_for_copies() {
            let Some((row, decision)) = self.router.next_decision() else { return };
            self.queues.remove_batch(&mut self.flows, &QueueId::Single(row.position.id));
            if matches!(decision, Decision::Postponed) {
                self.postponed.add(row.position, now);
            }
            let stage = self.router.stage_after(&row, decision, self.lanes.after_crash());
            self.write_stage(row, stage, now);
        }
        self.router.postpone_decisions(now);
    }

    fn abandon_undecided(&mut self, rows: Vec<Position>, now: Instant) {
        for position in rows {
            self.router.remove_undecided(position);
            self.queues.remove_batch(&mut self.flows, &QueueId::Single(position.id));
            self.search.revisit_all(position);
        }
        self.write_decisions(now);
    }

    /// Looks for the rows that have waited for this one to leave the router, at any destination.
    fn left_router(&mut self, Message { row, stage, .. }: &Message, is_lost: bool) {
        match stage {
            // A row that was routed before has also stopped the check of its lane, which must go on to the end.
            _ if row.destination.is_some() => self.search.revisit_all(row.position),
            Stage::Route(Destinations::One(to)) if !is_lost && row.position.sequence > self.search.routed_until() => {
                self.search.add_routed(FoundRow { destination: Some(to.clone()), ..row.clone() });
            }
            _ => self.search.revisit_routed(row.position),
        }
    }
}

/// Statements, and their responses.
impl Scheduler {
    /// `may_claim`: the lease is long enough to start something. `routes_aside`: routings are left to the
    /// [parallel statement](Self::parallel_statement).
    pub fn next_statement(
        &mut self,
        may_claim: bool,
        look: Look,
        routes_aside: bool,
        now: Instant,
    ) -> Option<Statement> {
        while let Some(repeat) = self.writes.next_repeat(self.queues.messages(), may_claim, now) {
            match repeat {
                Repeat::Statement(statement) => return Some(*statement),
                Repeat::Start(ids) => {
                    for id in ids {
                        self.queues.remove_message(&mut self.flows, id);
                    }
                    self.start_messages(now);
                }
            }
        }
        if let Some(statement) = self.writes.claims_or_routings(self.queues.messages(), may_claim, !routes_aside) {
            return Some(statement);
        }
        let (outcomes, mut survey) = (self.writes.take_outcomes(self.queues.messages()), Survey::default());
        let read = self.next_read(look, now);
        if read.is_some() {
            survey.writers_after = self.search.ask_for_writers(now);
            self.queues.ask_about_blocked_keys(&mut survey, now);
        }
        (!outcomes.is_empty() || read.is_some()).then(|| Statement::new(self.queues.messages(), outcomes, read, survey))
    }

    /// What to write next to a running statement: routings, or deliveries if there are at least `least`. Those of
    /// children are left out unless `with_children`.
    pub fn parallel_statement(&mut self, least: usize, routes_aside: bool, with_children: bool) -> Option<Statement> {
        let routings = self.writes.claims_or_routings(self.queues.messages(), false, routes_aside);
        routings.or_else(|| self.writes.deliveries(self.queues.messages(), least, with_children))
    }

    /// Takes the response to a statement. All rows are written except [`Polled::lost`], which another process had
    /// changed. Returns whether it is worth looking for rows at once.
    pub fn succeeded(&mut self, statement: Statement, response: Polled, now: Instant) -> bool {
        for id in statement.ids {
            let is_lost = response.lost.contains(&id);
            if let Some(message) = self.queues.written(&mut self.flows, id, is_lost, now) {
                self.message_ended(message, is_lost, statement.is_repeat, now);
            }
        }
        self.apply_effects(now);
        match statement.request {
            Request::Poll(_, Some(read)) => self.read_succeeded(read, response, statement.survey, now),
            request => matches!(request, Request::Route(_)),
        }
    }

    /// Takes the error of a statement. Returns whether the database as a whole is failing.
    pub fn failed(&mut self, statement: Statement, fault: &Fault, now: Instant) -> bool {
        if let Request::Poll(_, Some(_)) = statement.request {
            self.search.expect_due(0, now);
            self.queues.read_failed(&mut self.flows);
        }
        match self.writes.failed(self.queues.messages(), statement, fault, now) {
            WriteFailure::OfDatabase => return true,
            WriteFailure::Divided => {}
            WriteFailure::Refused { ids, action } => {
                let refusal = self.writes.postpone(&ids, action, fault, self.queues.refusal_of(ids[0]), now);
                self.queues.refused(&mut self.flows, &ids, refusal.clone());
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
        let is_for_endpoint = endpoint_of(message.row.destination.as_deref()).is_some();
        match &message.stage {
            _ if message.destination != self.queues.router() => {}
            Stage::Settle(Outcome::Dead { error, .. })
                if (DeadCode::Expired.begins(error) || is_for_endpoint) && !is_lost =>
            {
                self.queues.recheck_after_expiry(&mut self.flows, &message.row, now);
            }
            _ => self.left_router(&message, is_lost),
        }
        if !is_lost {
            self.actions.push_back(Action::Written(message));
        } else if !is_repeat && message.published_at.is_some() {
            self.actions.push_back(Action::Changed(message));
        }
    }

    fn next_read(&mut self, look: Look, now: Instant) -> Option<Read> {
        for row in self.search.take_routed(self.lanes.active()) {
            self.queues.found(&mut self.flows, row, now);
        }
        if look != Look::No {
            self.queues.review_lines(&mut self.flows, now);
        }
        let (mut read, limit) = (self.queues.begin_read(&mut self.flows, now), self.config.outbox.bounds.scan);
        self.apply_effects(now);
        if look != Look::No && !read.lanes.is_empty() {
            read.scan = self.next_scan(now);
            read.scan_until = read.scan.and_then(|_| self.search.step_end());
            // Retries have their own room, so they are looked for even if no new rows are.
            if read.scan.is_some() || (0..self.flows.len()).any(|to| self.queues.may_read(&self.flows, to, now)) {
                read.due = self.search.next_due_scan(look == Look::Everything && read.scan.is_some(), limit, now);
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
        let (queues, flows) = (&self.queues, &self.flows);
        let mut wants: Vec<bool> = (0..flows.len()).map(|to| queues.wants_scan(flows, to, now)).collect();
        // Rows for the router may come after those of destinations that take nothing.
        let none_is_full = wants.contains(&true) || !flows.iter().any(|flow| flow.takes_messages(now));
        wants.push(queues.router_wants_scan(self.writes.has_repeats()) && none_is_full);
        let lines: Vec<_> =
            (0..flows.len()).filter_map(|to| Some((to, queues.line_to_scan(flows, to, now)?))).collect();
        if lines.is_empty() && !wants.contains(&true) {
            return None;
        }
        let places: Vec<Position> = lines.iter().map(|(_, (_, at))| *at).collect();
        let (last_sweep, limit) = (self.search.sweep_began(), self.config.outbox.bounds.scan);
        let scan = self.search.next_scan(self.lanes.active(), &wants, &places, !queues.is_rechecking(), limit, now);
        if self.search.sweep_began() != last_sweep {
            self.queues.sweep_begins(now);
        }
        for (to, (line, _)) in lines.into_iter().filter(|(_, (_, at))| self.search.cursor().min(*at) == scan.after) {
            self.flows[to].scanning(line);
        }
        Some(scan)
    }

    /// Returns whether it is worth looking again at once.
    fn read_succeeded(&mut self, mut read: Read, mut polled: Polled, survey: Survey, now: Instant) -> bool {
        if self.queues.is_rechecking() {
            self.search.extend_sleep(now);
        }
        // A step that ends early has passed everything up to its end, but has not seen the end of the table.
        let step_end = read.scan_until.filter(|_| polled.scan_ended).map(after_sequence);
        polled.scan_ended &= step_end.is_none();
        self.queues.check_routed_rows(read.scan, &polled, |row| self.router.is_outdated(row));
        self.queues.recheck_released_keys(&mut self.flows, &survey, now);
        let highest_floor = self.search.highest_floor(now);
        let mut has_more = self.queues.take_rows(&mut self.flows, &mut read, &mut polled, highest_floor, now);
        self.apply_effects(now);
        has_more |= self.search.polled(&read, &polled, survey.writers, now);
        let last = step_end.or(polled.scanned.last().map(|row| row.position));
        for rows in [&mut polled.scanned, &mut polled.due] {
            rows.retain(|row| self.queues.is_still_pending(row));
        }
        if let Some(scan) = read.scan {
            has_more |=
                self.take_scanned(scan, scan.lanes == read.lanes, polled.scanned, (last, polled.scan_ended), now);
        }
        for row in polled.due {
            self.queues.found(&mut self.flows, row, now);
        }
        self.apply_effects(now);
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
        let router = self.queues.router();
        let passed: Vec<Position> = (0..=router).map(|reader| self.search.passed_until(reader)).collect();
        if self.search.is_rescanning() {
            self.queues.recheck(&mut self.flows, &rows, &passed, now);
        }
        let (mut first_unread, is_gaining) = (vec![None; router], self.search.is_gaining() || !is_of_all_lanes);
        // A line leaves the rows after the position of its destination to that destination's catch-up.
        (0..router).filter(|to| self.flows[*to].has_skipped_rows()).for_each(|to| self.search.catch_up_fully(to));
        let has_more = self.search.scanned(last, is_end, now);
        for row in rows {
            let position = row.position;
            // New rows are decided in their order. Otherwise queues would be read in vain, up to an undecided row.
            if scan.after > passed[router]
                && self.router.needs_first_decision(&row)
                && !self.postponed.contains(position)
            {
                self.search.revisit(router, position);
                continue;
            }
            let Some(to) = self.queues.offer(&mut self.flows, row, now) else { continue };
            if is_gaining || position > passed[to] || !self.flows[to].takes_messages(now) {
                self.search.revisit(to, position);
            } else {
                // Some group has skipped this row. If the destination went back, it would read all later ones again.
                first_unread[to].get_or_insert(before(position));
            }
        }
        for (to, flow) in self.flows.iter_mut().enumerate().filter(|_| is_of_all_lanes) {
            let until = Some(last.unwrap_or(scan.after)).filter(|last| !is_end && *last < passed[to]);
            flow.scanned(scan.after, first_unread[to].or(until));
        }
        has_more
    }

    /// Ends the recovery of lanes in which nothing can start.
    fn end_idle_recoveries(&mut self, now: Instant) {
        if self.search.has_seen_all() && !self.search.has_skipped_rows(self.queues.router()) {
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

    /// A message between its start and the write of its outcome.
    pub fn message(&self, id: Uuid) -> Option<&Message> {
        self.queues.messages().get(&id)
    }

    /// The value of `groupBy` for the first message of a request.
    pub fn group_of(&self, message: &Message) -> Option<&str> {
        self.flows[message.destination].group_value(message.ticket.as_ref()?)
    }

    /// The deliveries that are not written yet, for a later registration to write.
    pub fn unwritten_deliveries(&self) -> Vec<(Lane, Settle)> {
        writes::unwritten_deliveries(self.queues.messages())
    }

    /// Whether all rows were looked at, and none was left in the table only for lack of room.
    fn has_taken_all_rows(&self, now: Instant) -> bool {
        let is_behind = |(to, flow): (usize, &Flow)| {
            flow.is_behind(now) || (flow.takes_messages(now) && self.search.has_skipped_rows(to))
        };
        self.search.has_seen_all() && !self.flows.iter().enumerate().any(is_behind)
    }

    /// Whether there is no backlog, so that only new messages are to be found.
    pub fn keeps_up(&self, now: Instant) -> bool {
        !self.queues.last_read_left_rows()
            && !self.search.has_skipped_rows(self.queues.router())
            && self.has_taken_all_rows(now)
    }

    /// Whether nothing but a few outcomes is to be written, and no queue to be read.
    pub fn outcomes_may_wait(&self) -> bool {
        self.writes.has_only_outcomes(WORTH_A_STATEMENT)
            && !self.queues.wants_read()
            && !self.search.has_routed_rows()
            && self.lanes.draining().is_empty()
    }

    /// Whether many messages wait in memory, and no scan is due.
    pub fn has_read_ahead(&self, look: Look, now: Instant) -> bool {
        let (queues, flows) = (&self.queues, &self.flows);
        let wants_scan = |to| queues.wants_scan(flows, to, now) || queues.line_to_scan(flows, to, now).is_some();
        flows.iter().map(Flow::ready_batches).sum::<usize>() >= WORTH_A_STATEMENT
            && (look == Look::No || !(0..flows.len()).any(wants_scan))
    }

    /// Whether all rows were looked at, and nothing is in memory.
    pub fn is_idle(&self) -> bool {
        self.search.has_seen_all() && self.queues.is_empty() && !self.search.has_routed_rows()
    }

    /// Whether rows wait for a destination that is held or full, or for the router.
    pub fn has_skipped_rows(&self) -> bool {
        (0..=self.queues.router()).any(|reader| self.search.has_skipped_rows(reader))
            || self.flows.iter().any(Flow::has_skipped_rows)
            || self.postponed.next_timer().is_some()
    }

    /// When a scan is needed, whatever the poll interval is.
    pub fn next_scan_at(&self, now: Instant) -> Option<Instant> {
        self.search.next_scan_at(now).into_iter().chain(self.queues.next_survey_at()).min()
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
    pub fn refusal(&self) -> Option<String> {
        let Refusal { id, action, fault, .. } = self.queues.refusals().min_by_key(|refusal| refusal.id)?;
        Some(format!("message {id}: cannot {action}: {fault}"))
    }

    /// `is_busy` says that the worker is short of processor time.
    pub fn status(&self, is_busy: bool, now: Instant) -> (Vec<DestinationState>, Startable) {
        let named = self.config.destinations.keys().zip(&self.flows);
        let mut states: Vec<_> = named.map(|(name, flow)| flow.status(name, is_busy, now)).collect();
        let startable = self.queues.count_into(&self.flows, &mut states, now);
        (states, Startable { more: !self.search.has_seen_all(), ..startable })
    }

    /// Says why each of these consecutive pending rows waits.
    pub fn inspect(&mut self, rows: Vec<FoundRow>, now: Instant) -> Vec<DueRow> {
        let hindrances = queues::Hindrances {
            refused: self.writes.refused_ids().chain(self.queues.refusals().map(|refusal| refusal.id)).collect(),
            in_recovery: self.lanes.in_recovery(),
            has_outdated_routes: self.router.has_outdated_routes(),
        };
        let mut rows = self.queues.inspect(&mut self.flows, rows, &hindrances, now);
        rows.iter_mut().for_each(|due| due.could_start &= !self.postponed.contains(due.row.position));
        rows
    }
}
