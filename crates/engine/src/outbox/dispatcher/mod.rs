//! The loop of one worker's outbox: asks the [scheduler](super::scheduler) what to do, does it, and hands back
//! the result.
//!
//! ```text
//!   destinations ◄── publishes, probes ── scheduler ── polls, claims, routings ──► database
//!        └────────────── results ──────────► ▲ ◄────────── responses ─────────────────┘
//! ```

mod arrivals;
mod database;
mod evidence;
mod kept_lanes;
mod late_lanes;
mod poll_schedule;
mod processor;
mod report;

use std::{sync::Arc, time::Duration};

use queuebox_core::{
    Fault, Lane, LaneSet, Uuid,
    message::DeadCode,
    ports::{
        Fence, Store,
        outbox::{DeadLetter, FoundRow, Settle},
        pauses::Pause,
    },
    routing::Router,
};
use tokio::{
    sync::{Notify, mpsc, oneshot, watch},
    task::JoinSet,
    time::Instant,
};

use self::{
    database::{Call, response},
    kept_lanes::KeptLanes,
    poll_schedule::PollSchedule,
};
pub use self::{
    processor::{ProcessorClock, ProcessorTime},
    report::DispatcherState,
};
use super::{
    endpoints::Directories,
    growth::GrowthBudget,
    moves::Mover,
    publish::Publisher,
    recheck::{Recheck, Rechecks},
    scheduler::{Action, Decision, Evaluation, Failure, Holder, Published, Reason, Scheduler, Share, SurveyedRow},
    trail::Trail,
    trial::Terms,
};
use crate::{
    config::RelayConfig,
    ids::Seed,
    lease::LocalLease,
    metrics::Metrics,
    outbox::{
        CountsElsewhere,
        evidence::{attempts::Attempts, consensus::Consensus},
    },
    spans::Tracer,
    tail::Tail,
};

/// What the rest of the worker tells the dispatcher.
pub(crate) enum Command {
    /// A registration with its lanes, or more lanes under the same one. See [`Scheduler::own`].
    Own { fence: Fence, lanes: LaneSet, in_recovery: LaneSet, checked: LaneSet },
    /// These lanes will come with an [`Own`](Self::Own). Some were those of a crashed worker with the same routes.
    Taken { lanes: LaneSet, from_same_routes: LaneSet },
    /// Answered by a [`Report::Drained`] for each lane, as soon as nothing of it is in flight or [in doubt](kept_lanes).
    Drain(LaneSet),
    /// Stop everything, write nothing. Answered with the deliveries that are not written.
    LeaseLost(oneshot::Sender<Vec<(Lane, Settle)>>),
    /// Cut off what is in flight, and end. Answered when that is done.
    Stop(oneshot::Sender<()>),
    /// Rows of a crashed worker are pending again.
    Recovered,
    /// Rows that crashed too many workers, for `queuebox tail`.
    DeadLetters(Vec<DeadLetter>),
    /// Whether no live worker has a newer configuration.
    NewestConfig(bool),
    /// What limits the worker until it has passed its rollout check. Comes before the first lanes.
    Trial(Option<Terms>),
    /// This worker's share of the limits of each destination.
    Shares(Vec<Share>),
    /// What all workers together know about each receiver.
    Consensus(Vec<Consensus>),
    /// What the throttles of the other workers have counted for each destination.
    Counts(Vec<CountsElsewhere>),
    /// What users paused. Comes before the first lanes, so that nothing of it is sent after a restart.
    Pauses(Vec<Pause>),
    /// These rows have expired or lost their endpoint, as their errors say.
    /// Answered with those for which there is no room yet.
    Expire { rows: Vec<(FoundRow, String)>, answer: oneshot::Sender<Vec<(FoundRow, String)>> },
    /// Answered with these rows, and what the scheduler knows about their wait.
    Inspect { rows: Vec<SurveyedRow>, answer: oneshot::Sender<Vec<SurveyedRow>> },
}

/// What the dispatcher tells the lease manager.
pub(crate) enum Report {
    /// These lanes can be given away. The next owner of those `in_recovery` must continue that.
    Drained { lanes: LaneSet, in_recovery: LaneSet },
    /// The database rejected the registration. It must not be used again, even if its clock jumps back.
    Fenced,
}

pub(crate) struct Parts {
    pub config: Arc<RelayConfig>,
    pub store: Arc<dyn Store>,
    pub directories: Arc<Directories>,
    pub metrics: Arc<Metrics>,
    pub tail: Tail,
    pub tracer: Tracer,
    pub commands: mpsc::UnboundedReceiver<Command>,
    pub reports: mpsc::UnboundedSender<Report>,
    pub lease: watch::Receiver<Option<LocalLease>>,
    /// Notified when rows were put into the outbox.
    pub wake: Arc<Notify>,
    pub state: watch::Sender<DispatcherState>,
    /// Whether the outbox has had no messages for a while, and the database announces the next one.
    pub is_quiet: watch::Sender<bool>,
    pub attempts: Arc<parking_lot::Mutex<Attempts>>,
    pub processor_clock: Option<ProcessorClock>,
    pub seed: Seed,
}

pub(crate) struct Dispatcher {
    parts: Parts,
    scheduler: Scheduler,
    publishers: Vec<Arc<Publisher>>,
    mover: Arc<Mover>,
    publishes: JoinSet<Published>,
    evaluations: JoinSet<(Evaluation, (Decision, Option<usize>))>,
    probes: JoinSet<(usize, Result<(), Fault>)>,
    fence: Option<Fence>,
    rechecks: Option<Arc<Rechecks>>,
    /// The deliveries that were not written when the lease was lost.
    unwritten: Vec<(Lane, Settle)>,
    /// Messages that may have arrived, but whose rows another process has changed or deleted meanwhile.
    changed: foldhash::HashSet<Uuid>,
    call: Option<Call>,
    /// When the last `call` began.
    called_at: Instant,
    parallel_call: Option<Call>,
    parallel_called_at: Instant,
    schedule: PollSchedule,
    /// The next scan or write waits for more messages.
    gathers_until: Option<Instant>,
    kept_lanes: KeptLanes,
    late_lanes: late_lanes::LateLanes,
    processor: processor::Usage,
    stopping: Option<oneshot::Sender<()>>,
    /// Dead letters without a route: all so far, and their number a minute ago.
    no_route: (u64, Trail<u64>),
    show_state_at: Instant,
}

impl Dispatcher {
    pub fn new(parts: Parts) -> Self {
        let now = Instant::now();
        let publishers = parts.config.destinations.iter().map(|(name, destination)| Publisher {
            name: name.clone(),
            destination: destination.clone(),
            relay: parts.config.clone(),
            directory: parts.directories.get(name).cloned(),
            has_conditions: parts.config.routes.iter().any(|it| it.when.is_some() && it.destinations.contains(name)),
            started_at_us: parts.seed.now_us,
            metrics: parts.metrics.clone(),
            tracer: parts.tracer.clone(),
            growth: GrowthBudget::new(&parts.config),
        });
        Self {
            scheduler: Scheduler::new(parts.config.clone(), parts.store.lane_count(), parts.seed.number, now),
            publishers: publishers.map(Arc::new).collect(),
            mover: Arc::new(Mover::new(parts.config.clone(), parts.store.clone())),
            publishes: JoinSet::new(),
            evaluations: JoinSet::new(),
            probes: JoinSet::new(),
            fence: None,
            rechecks: None,
            unwritten: Vec::new(),
            changed: Default::default(),
            call: None,
            called_at: now,
            parallel_call: None,
            parallel_called_at: now,
            schedule: PollSchedule::new(parts.config.outbox.poll_interval, now),
            gathers_until: None,
            kept_lanes: KeptLanes::new(parts.config.drain_timeout),
            late_lanes: late_lanes::LateLanes::new(&parts.config),
            processor: processor::Usage::new(parts.processor_clock.clone(), now),
            stopping: None,
            no_route: (0, Trail::new(0, Duration::from_secs(60), now)),
            show_state_at: now,
            parts,
        }
    }

    /// Runs until it is told to stop.
    pub async fn run(mut self) {
        let store = self.parts.store.clone();
        let mut woken = store.woken();
        futures::future::join_all(self.parts.directories.all().map(|directory| directory.read_hanging())).await;
        self.learn_hanging_endpoints();
        let heartbeat = queuebox_supervisor::Heartbeat::new("dispatcher");
        loop {
            let now = Instant::now();
            heartbeat.beat(now);
            if let Some(done) = self.stopping.take() {
                if !self.publishes.is_empty() {
                    let requests = self.publishes.len();
                    tracing::warn!(
                        requests,
                        "cutting off requests at drainTimeout; they may still arrive, and are sent again"
                    );
                }
                self.publishes.abort_all();
                let _ = done.send(());
                return self.show_state(now);
            }
            self.advance(now);
            let wake_at = self.wake_at(now);
            tokio::select! {
                biased;
                command = self.parts.commands.recv() => match command {
                    Some(command) => self.on_command(command, Instant::now()),
                    None => return,
                },
                response = response(&mut self.call) => self.on_response(response, Instant::now()),
                response = response(&mut self.parallel_call) => self.on_response(response, Instant::now()),
                Some(Ok((destination, result))) = self.probes.join_next() => {
                    self.scheduler.connected(destination, result, Instant::now());
                }
                Some(Ok(published)) = self.publishes.join_next() => {
                    let now = Instant::now();
                    self.on_published(published, now);
                    while let Some(Ok(published)) = self.publishes.try_join_next() {
                        self.on_published(published, now);
                    }
                }
                Some(Ok((evaluation, decision))) = self.evaluations.join_next() => {
                    let now = Instant::now();
                    self.on_evaluated(evaluation, decision, now);
                    while let Some(Ok((evaluation, decision))) = self.evaluations.try_join_next() {
                        self.on_evaluated(evaluation, decision, now);
                    }
                }
                () = self.parts.wake.notified() => self.schedule.look_now(Instant::now()),
                () = &mut woken => {
                    woken = store.woken();
                    self.schedule.notified(Instant::now());
                }
                _ = self.parts.lease.changed() => {}
                () = tokio::time::sleep_until(wake_at) => {}
            }
        }
    }

    /// Does everything that needs no waiting.
    fn advance(&mut self, now: Instant) {
        let may_start = self.may_start(now);
        if !self.kept_lanes.is_empty() {
            self.drain_kept_lanes(now);
        }
        self.schedule.set_lanes(self.scheduler.lanes().active().len(), self.parts.store.lane_count());
        self.scheduler.advance(may_start, now);
        self.call_database(may_start, now);
        while let Some(action) = self.scheduler.next_action() {
            self.perform(action, now);
        }
        self.scheduler.after_event(!self.evaluations.is_empty());
        let is_quiet = self.schedule.is_quiet();
        self.parts.is_quiet.send_if_modified(|known| std::mem::replace(known, is_quiet) != is_quiet);
        if now >= self.show_state_at {
            self.learn_hanging_endpoints();
            self.show_state(now);
        }
    }

    fn learn_hanging_endpoints(&mut self) {
        for (destination, publisher) in self.publishers.iter().enumerate() {
            if let Some(ids) = publisher.directory.as_ref().and_then(|directory| directory.take_hanging()) {
                self.scheduler.set_hanging(destination, ids);
            }
        }
    }

    fn perform(&mut self, action: Action, now: Instant) {
        match action {
            Action::Publish { messages, is_probe, fresh_until } => {
                let (Some(first), Some(rechecks)) = (messages.first(), self.rechecks.clone()) else { return };
                let is_claimed = self.scheduler.message(first.row.id).is_some_and(|it| it.row.version.claimed);
                let publisher = self.publishers[first.destination].clone();
                for id in messages.iter().map(|message| &message.row.id) {
                    if !self.changed.is_empty() && self.changed.remove(id) {
                        self.report_lost(*id, true);
                    }
                }
                if is_probe {
                    publisher.destination.port.drop_idle_connections();
                }
                self.publishes.spawn(async move {
                    let recheck = Recheck::new(rechecks, &messages, is_claimed, fresh_until);
                    publisher.publish(messages, fresh_until, Arc::new(recheck)).await
                });
            }
            Action::Evaluate(evaluation, routes, row) if self.mover.is_for(&row) => {
                let mover = self.mover.clone();
                self.evaluations.spawn(async move { (evaluation, (mover.decide(&routes, &row).await, None)) });
            }
            Action::Evaluate(evaluation, routes, row) => {
                let directories = self.parts.directories.clone();
                self.evaluations.spawn(async move { (evaluation, directories.decide(&routes, &row).await) });
            }
            Action::Connect(destination) => {
                let publisher = self.publishers[destination].clone();
                self.probes.spawn(async move { (destination, publisher.probe().await) });
            }
            Action::Drained(lanes) => self.on_drained(lanes, now),
            Action::Availability { destination, held_because } => {
                self.report_availability(destination, held_because, now)
            }
            Action::Throttled { destination, until } => self.report_throttling(destination, until, now),
            Action::Written(message) => {
                self.record_stage(&message.row, &message.stage, message.holder == Holder::Router, now);
                self.report_written(&message);
            }
            Action::Withheld { row, stage, is_in_router } => self.record_stage(&row, &stage, is_in_router, now),
            Action::Changed(message) => self.note_changed(&message),
            Action::Lost(message) => self.report_lost(message.row.position.id, message.may_have_arrived),
            Action::Refused(refusal) => self.report_refused(refusal),
        }
    }

    fn on_drained(&mut self, lanes: LaneSet, now: Instant) {
        let in_doubt = self.lanes_in_doubt();
        let kept = self.kept_lanes.keep(lanes, in_doubt, now);
        if !kept.is_empty() {
            self.scheduler.own(kept, LaneSet::EMPTY, LaneSet::EMPTY, now);
            self.schedule.look_now(now);
        }
        let (lanes, in_recovery) = (lanes.minus(kept), self.scheduler.lanes().in_recovery());
        let unfenced = lanes.intersect(in_doubt).len();
        if unfenced > 0 {
            tracing::warn!(lanes = unfenced, "cannot fence requests that timed out before their lanes move");
        }
        if !lanes.is_empty() {
            let _ = self.parts.reports.send(Report::Drained { lanes, in_recovery });
        }
    }

    fn drain_kept_lanes(&mut self, now: Instant) {
        let ended = self.kept_lanes.ended(self.lanes_in_doubt(), now).intersect(self.scheduler.lanes().active());
        if !ended.is_empty() {
            self.on_command(Command::Drain(ended), now);
        }
    }

    fn lanes_in_doubt(&self) -> LaneSet {
        self.publishers.iter().map(|it| it.destination.port.lanes_in_doubt()).fold(LaneSet::EMPTY, LaneSet::union)
    }

    fn may_start(&self, now: Instant) -> bool {
        self.parts.lease.borrow().is_some_and(|lease| now < lease.start_until)
    }

    fn wake_at(&self, now: Instant) -> Instant {
        let look_at = self.gathers_until.unwrap_or(self.schedule.look_at);
        let look_at = (self.call.is_none() && self.fence.is_some()).then_some(look_at);
        let timers = [look_at, self.scheduler.next_timer(now)].into_iter().flatten();
        timers.fold(now + Duration::from_secs(1), Instant::min)
    }

    fn on_command(&mut self, command: Command, now: Instant) {
        match command {
            Command::Own { fence, lanes, in_recovery, checked } => {
                let Parts { store, config, state, .. } = &self.parts;
                let rechecks = Rechecks::new(store.clone(), fence.clone(), config.clone(), state.subscribe());
                self.rechecks = Some(Arc::new(rechecks));
                self.fence = Some(fence);
                self.scheduler.own(lanes, in_recovery, checked, now);
                self.schedule.look_now(now);
            }
            Command::Taken { lanes, from_same_routes } => self.scheduler.expect_lanes(lanes, from_same_routes),
            Command::Drain(lanes) => {
                self.scheduler.drain(lanes, now);
                // These lanes must not count as checked when they come back from a worker with other routes.
                self.show_state(now);
            }
            Command::LeaseLost(answer) => {
                self.on_lease_lost(now);
                let _ = answer.send(std::mem::take(&mut self.unwritten));
            }
            Command::Recovered => self.schedule.look_now(now),
            Command::DeadLetters(rows) => self.report_dead_letters(rows),
            Command::NewestConfig(is_newest) => self.scheduler.set_newest_config(is_newest),
            Command::Trial(terms) => self.scheduler.set_trial(terms),
            Command::Shares(shares) => {
                self.scheduler.set_shares(&shares, now);
                self.show_state(now);
            }
            Command::Consensus(all) => {
                for (destination, consensus) in all.into_iter().enumerate() {
                    self.scheduler.set_consensus(destination, consensus, now);
                }
            }
            Command::Counts(all) => {
                for (destination, counts) in all.into_iter().enumerate() {
                    self.scheduler.set_counts_elsewhere(destination, counts, now);
                }
            }
            Command::Pauses(pauses) => self.on_pauses(&pauses, now),
            Command::Expire { rows, answer } => drop(answer.send(self.scheduler.expire(rows, now))),
            Command::Inspect { mut rows, answer } => {
                self.scheduler.inspect(&mut rows, self.processor.is_busy(now), now);
                // A failing database and an ending lease have causes of their own.
                if self.schedule.failing.is_some() || self.scheduler.refuses_many() || !self.may_start(now) {
                    for it in rows.iter_mut().filter(|it| it.reason == Reason::None || it.is_behind_limit) {
                        it.reason = Reason::Database;
                        it.is_behind_limit = false;
                    }
                }
                let _ = answer.send(rows);
            }
            Command::Stop(done) => self.stopping = Some(done),
        }
    }

    fn on_published(&mut self, published: Published, now: Instant) {
        let attempted = Vec::from_iter(published.attempted().iter().filter_map(|id| self.scheduler.message(*id)));
        if published.result.is_ok() {
            attempted.iter().for_each(|message| self.late_lanes.delivered(&message.row, now));
        }
        if !matches!(published.result, Err(Failure::Dead(DeadCode::Cancelled | DeadCode::EndpointDisabled, _))) {
            self.report_request(&attempted, published.result.as_ref().err(), now);
        }
        self.record_request(&published, now);
        self.scheduler.published(published, now);
    }

    fn on_evaluated(&mut self, evaluation: Evaluation, (decision, route): (Decision, Option<usize>), now: Instant) {
        self.parts.attempts.lock().endings.matched(route);
        self.scheduler.evaluated(evaluation, decision, now);
    }

    fn on_pauses(&mut self, pauses: &[Pause], now: Instant) {
        for (index, name) in self.parts.config.destinations.keys().enumerate() {
            let own = pauses.iter().filter(|pause| self.parts.config.current_name(&pause.destination) == name);
            let known = own.max_by_key(|pause| (pause.is_paused, pause.changed_at_us));
            let was_paused = self.scheduler.set_pause(index, known.filter(|pause| pause.is_paused).cloned());
            if let Some(pause) = known.filter(|pause| pause.is_paused != was_paused) {
                let what = if pause.is_paused { "paused" } else { "resumed" };
                tracing::info!(destination = pause.destination, changed_by = pause.changed_by, "destination {what}");
            }
        }
        self.schedule.look_now(now);
        self.show_state(now);
    }

    /// Cancels everything that was started under the lease, so no result of it can arrive later.
    fn on_lease_lost(&mut self, now: Instant) {
        (self.fence, self.call, self.parallel_call, self.publishes) = (None, None, None, JoinSet::new());
        self.schedule = PollSchedule::new(self.parts.config.outbox.poll_interval, now);
        self.evaluations = JoinSet::new();
        self.kept_lanes = KeptLanes::new(self.parts.config.drain_timeout);
        self.unwritten.extend(self.scheduler.unwritten_deliveries());
        for message in self.scheduler.lease_lost(now) {
            self.parts.metrics.claims_lost.with_label_values(&["outbox"]).inc();
            let (id, when) = (message.row.position.id, if message.may_have_arrived { "after" } else { "during" });
            tracing::warn!(message_id = %id, "the lease was lost {when} the publish; the message may be delivered twice");
        }
        self.show_state(now);
    }
}
