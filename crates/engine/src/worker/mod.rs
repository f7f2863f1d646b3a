//! A worker: everything that one process does for one Relay, on one database.
//!
//! ```text
//!             ┌ lease manager ─────┐  registration, lease, lanes
//!             │ holding    commands│
//!   intakes ──┴─► forward ──wake──► dispatcher ──► publishers ──► destinations
//!      │             │                  │
//!      └─────────────┴── the database ──┘        recovery, retention, gauges, watchdogs in the background
//! ```
//!
//! Start it with [`Worker::start`], receive through [`Worker::intake`], end it with [`Worker::stop`].

mod context;
mod coordination;
mod count_schedule;
mod hazards;
pub mod lease_manager;
mod maintenance;
pub mod peers;
pub mod protocols;
pub(crate) mod shares;
mod source_history;
mod source_lease;
mod source_watch;
mod survey;
mod surveyed;
mod view;
mod waits;
mod watchdog;

use std::{sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};
use queuebox_core::{
    message::Consumption,
    ports::{Intake, MessageHistory, Scope, Source, Store},
    settings::Holding,
};
use tokio::{
    sync::{Notify, mpsc, watch},
    task::JoinHandle,
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use self::{
    context::Context,
    coordination::Coordinator,
    lease_manager::{LeaseManager, Statements},
    protocols::{FigureCounter, HealthOptions, Protocols, WithNetwork},
    survey::OutboxSurvey,
    view::Findings,
    watchdog::ForwardWatchdog,
};
pub use self::{
    count_schedule::COUNT_BOUND,
    maintenance::{Backlog, ExpiredHolders},
    source_watch::SourceStall,
    surveyed::{
        OutboxStall,
        held::{HeldKey, HeldKeys},
        startable::Startable,
    },
    view::{DatabaseWaits, WorkerState, WorkerView},
};
pub use crate::ids::Seed;
use crate::{
    config::RelayConfig,
    ids::Ids,
    inbox::{
        forward,
        intake::{AdmissionLimits, Admissions, IntakeParts, SourceConfig, SourceIntake},
        observer::InboxObserver,
        rejected_webhooks::RejectedWebhooks,
    },
    lease::{LeaseState, RolloutState},
    metrics::Metrics,
    outbox::{
        dispatcher::{self, Dispatcher, DispatcherState},
        endpoints::{Directories, Directory},
    },
    retention::{Retention, TableRetention},
    spans::Tracer,
    tail::Tail,
};

/// What a worker does.
#[derive(Clone)]
pub struct WorkerConfig {
    /// Identity, outbox, routes, destinations.
    pub relay: Arc<RelayConfig>,
    /// The forward of push rows; `None` = off.
    pub forward: Option<forward::ForwardConfig>,
    /// Bounds of the admission queue.
    pub admissions: AdmissionLimits,
    /// What is kept of each table; none = everything.
    pub retention: Vec<(Scope, TableRetention)>,
    /// How often the gauges of the inbox are counted, at most; with the forward off as well.
    pub inbox_gauge_interval: Duration,
    /// The Sources of the Relay, by name.
    pub sources: Vec<(String, Consumption)>,
    /// Where spans go.
    pub tracer: Tracer,
}

/// Spawns a task that must run until `stop`. If it ends earlier, the process ends.
pub fn spawn_until(
    name: &'static str,
    stop: &CancellationToken,
    task: impl Future<Output = ()> + Send + 'static,
) -> JoinHandle<()> {
    let stop = stop.clone();
    queuebox_supervisor::spawn(name, move || stop.is_cancelled(), task)
}

/// Spawns a task that may be dropped at any moment, so that a stop need not wait for its statement.
fn spawn_watcher(
    name: &'static str,
    stop: &CancellationToken,
    watcher: impl Future<Output = ()> + Send + 'static,
) -> JoinHandle<()> {
    spawn_until(name, stop, stop.clone().run_until_cancelled_owned(watcher).map(drop))
}

/// Runs `task` once the worker has passed its rollout check, so that the settings of a blocked rollout delete nothing.
async fn once_admitted(mut lease: watch::Receiver<LeaseState>, task: impl Future<Output = ()>) {
    if lease.wait_for(|state| state.health.rollout == RolloutState::Admitted).await.is_ok() {
        task.await;
    }
}

/// How long a worker that stops may take to save which endpoints have failed last.
const LAST_SAVE_MAX: Duration = Duration::from_secs(2);

/// A worker on trial only reads which endpoints fail. This outlasts the `dispatcher`, so that the next worker knows them all.
async fn track_endpoints(
    directory: Arc<Directory>,
    lease: watch::Receiver<LeaseState>,
    ids: Arc<Ids>,
    dispatcher: mpsc::UnboundedSender<dispatcher::Command>,
) {
    let track = async {
        tokio::select! {
            biased;
            () = once_admitted(lease.clone(), async {}) => {}
            () = directory.follow_running_workers() => {}
        }
        once_admitted(lease, directory.track_failures(ids, dispatcher.closed())).await;
    };
    tokio::select! {
        biased;
        () = track => {}
        () = dispatcher.closed().then(|()| tokio::time::sleep(LAST_SAVE_MAX)) => {}
    }
}

/// A running worker.
pub struct Worker {
    admissions: Admissions,
    outages: forward::Outages,
    ids: Arc<Ids>,
    metrics: Arc<Metrics>,
    tail: Tail,
    tracer: Tracer,
    stop_at: watch::Sender<Option<Instant>>,
    stop_tasks: CancellationToken,
    view: WorkerView,
    tasks: Vec<JoinHandle<()>>,
}

impl Worker {
    /// Starts every task. The schema was checked before.
    pub fn start(config: WorkerConfig, store: Arc<dyn Store>, metrics: Arc<Metrics>, seed: Seed) -> Self {
        Self::start_with(config, HealthOptions::default(), store, metrics, seed)
    }

    /// [`start`](Self::start) with options for the comparison with other workers.
    pub fn start_with(
        config: WorkerConfig,
        health: HealthOptions,
        store: Arc<dyn Store>,
        metrics: Arc<Metrics>,
        seed: Seed,
    ) -> Self {
        let ids = Arc::new(Ids::new(seed.number, seed.now_us));
        let wake = Arc::new(Notify::new());
        let stored = Arc::new(Notify::new());
        let stop_tasks = CancellationToken::new();
        let observer: Arc<dyn InboxObserver> = metrics.clone();
        let inbox: Arc<dyn queuebox_core::ports::Inbox> = store.clone();

        let (holding, held) = watch::channel(None);
        let outages = forward::Outages::default();
        let parts = forward::ForwardParts {
            outages: outages.clone(),
            inbox: inbox.clone(),
            holding: held.clone(),
            stored: stored.clone(),
            forwarded: wake.clone(),
            ids: ids.clone(),
            observer: observer.clone(),
            tracer: config.tracer.clone(),
            stop: stop_tasks.clone(),
        };
        let direct = config.forward.is_some().then(|| forward::DirectForward::new(parts.clone()));
        let admissions = Admissions::start(inbox, config.admissions, stored.clone(), direct);
        let forwarder = config.forward.map(|forward| forward::Forwarder::new(forward, parts));
        let inbox_in_use =
            forwarder.as_ref().map_or_else(|| watch::channel(Default::default()).1, forward::Forwarder::lanes_in_use);
        let forward = forwarder.as_ref().map(forward::Forwarder::health);

        let (commands, commands_in) = mpsc::unbounded_channel();
        let (reports_out, reports) = mpsc::unbounded_channel();
        let (dispatcher_out, dispatcher) = watch::channel(DispatcherState::default());
        let (is_quiet_out, is_quiet) = watch::channel(false);
        let (stop_at, stop) = watch::channel(None);
        let (tail, local_lease) = (Tail::default(), watch::Sender::new(None));
        let directories = Arc::new(Directories::new(&config.relay, &store, &metrics, &ids));
        let check = WithNetwork(health.check.unwrap_or_else(|| config.relay.clone()), directories.clone());
        let processor_clock = health.processor_clock.clone();
        let health = HealthOptions { check: Some(Arc::new(check)), ..health };
        let findings = Findings::new(&metrics);
        let (backlog, backlog_seen) = watch::channel(Backlog::default());
        let counted = backlog_seen.clone();
        let health = Protocols::new(
            config.relay.clone(),
            health,
            dispatcher.clone(),
            findings.surveyed.subscribe(),
            Box::new(move || counted.borrow().pending_rows()),
            FigureCounter::new(metrics.clone(), findings.rejected.clone()),
        );
        let (state, lease) = watch::channel(LeaseState { health: health.state(""), ..LeaseState::default() });
        let dispatching = Dispatcher::new(dispatcher::Parts {
            config: config.relay.clone(),
            store: store.clone(),
            metrics: metrics.clone(),
            directories: directories.clone(),
            tail: tail.clone(),
            tracer: config.tracer.clone(),
            commands: commands_in,
            reports: reports_out,
            lease: local_lease.subscribe(),
            wake: wake.clone(),
            state: dispatcher_out,
            is_quiet: is_quiet_out,
            attempts: health.attempts(),
            processor_clock,
            seed: Seed { number: seed.number.wrapping_add(1), ..seed },
        });
        let (lane_count, lane_hash) = (store.lane_count(), store.lane_hash().to_owned());
        let lease_manager = LeaseManager {
            coordinator: Coordinator::new(config.relay.clone(), lane_count, lane_hash, seed.number, Instant::now()),
            store: store.clone(),
            commands: commands.clone(),
            reports,
            lease: local_lease,
            is_quiet,
            holding,
            inbox_in_use,
            state: state.clone(),
            stop,
        };
        let statements = Statements {
            config: config.relay.clone(),
            store: store.clone(),
            metrics: metrics.clone(),
            commands: commands.clone(),
            state,
            former: None,
            pauses: Vec::new(),
            shares: health.shares(),
            consensus: health.consensus(),
            health,
        };
        let mut tasks = vec![
            spawn_until("lease manager", &stop_tasks, lease_manager.run(statements)),
            spawn_until("dispatcher", &stop_tasks, dispatching.run()),
        ];

        let (count_now, look_now) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
        let context = Context {
            relay: config.relay.clone(),
            store: store.clone(),
            lease: lease.clone(),
            backlog: backlog_seen,
            dispatcher,
            commands: commands.clone(),
        };
        let survey = OutboxSurvey::new(context.clone(), directories.clone(), wake, findings.surveyed.clone());
        let forward_watchdog = forward.clone().map(|health| ForwardWatchdog {
            context: context.clone(),
            wake: stored,
            holding: held,
            health,
            stalled_since: findings.forward_stall.clone(),
        });
        let maintenance = maintenance::Maintenance {
            relay: config.relay.clone(),
            inbox_gauge_interval: config.inbox_gauge_interval,
            sources: config.sources.clone(),
            store: store.clone(),
            metrics: metrics.clone(),
            lease: lease.clone(),
            commands,
            backlog,
            surveyed: findings.surveyed.subscribe(),
            count_now: count_now.clone(),
            stop: stop_tasks.clone(),
        };
        let watching_hazards = hazards::watch_hazards(config.relay.clone(), store.clone(), findings.hazards.clone());
        tasks.extend([
            spawn_until("maintenance", &stop_tasks, maintenance.run()),
            spawn_watcher("hazards", &stop_tasks, watching_hazards),
            spawn_watcher("survey of the outbox", &stop_tasks, survey.run(look_now.clone())),
        ]);
        tasks.extend(forward_watchdog.map(|watchdog| spawn_watcher("forward watchdog", &stop_tasks, watchdog.run())));
        let forwarder = forwarder.map(|it| it.with_lease(lease.clone()));
        tasks.extend(forwarder.map(|it| spawn_until("forward", &stop_tasks, it.run())));
        for directory in directories.all() {
            let task = track_endpoints(directory.clone(), lease.clone(), ids.clone(), context.commands.clone());
            tasks.push(spawn_until("failing endpoints", &stop_tasks, task));
        }
        let mut retention = Vec::new();
        let may_hold_keys = config.relay.holdings().any(|it| *it != Holding::Nothing);
        for (table, keep) in config.retention {
            let (failure, seen) = watch::channel(None);
            retention.push(seen);
            let history: Arc<dyn MessageHistory> = store.clone();
            let (ids, observer, records) = (ids.clone(), observer.clone(), store.clone());
            let holding = (table == Scope::Outbox && may_hold_keys).then(|| config.relay.clone());
            let clock = crate::retention::clock_of(store.clone());
            // The alert needs the series also if no cleanup ever succeeds.
            metrics.cleanup_last.with_label_values(&[table.as_str()]);
            let task = Retention {
                table,
                keep,
                history,
                records,
                lease: lease.clone(),
                clock,
                holding,
                ids,
                observer,
                failure,
            }
            .run();
            tasks.push(spawn_watcher("retention", &stop_tasks, once_admitted(lease.clone(), task)));
        }
        let storing = admissions.storing();
        let view = WorkerView { context, storing, forward, count_now, look_now, retention, findings };
        let waits = waits::watch_waits(store.clone(), view.clone(), config.relay.outbox.gauge_interval);
        tasks.push(spawn_watcher("database waits", &stop_tasks, waits));
        Self { admissions, outages, ids, metrics, tail, tracer: config.tracer, stop_at, stop_tasks, view, tasks }
    }

    /// Resolves when the worker has passed its rollout check. Until then, `report` gets each change of its state.
    pub fn admitted<R: Fn(&LeaseState)>(&self, report: R) -> impl Future<Output = ()> + use<R> {
        let mut lease = self.view.context.lease.clone();
        async move {
            let is_admitted = |state: &LeaseState| {
                report(state);
                state.health.rollout == RolloutState::Admitted
            };
            if lease.wait_for(is_admitted).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// The way in of one source.
    pub fn intake(&self, source: SourceConfig) -> Arc<dyn Intake> {
        let observer: Arc<dyn InboxObserver> = self.metrics.clone();
        let parts = IntakeParts {
            ids: self.ids.clone(),
            admissions: self.admissions.clone(),
            outages: self.outages.clone(),
            observer,
            tracer: self.tracer.clone(),
            stop: self.stop_tasks.clone(),
        };
        Arc::new(SourceIntake::new(source, parts))
    }

    /// The source as this worker runs it: under a lease, if it [has one reader](Source::has_one_reader).
    pub fn leased(&self, name: &str, source: Arc<dyn Source>) -> Arc<dyn Source> {
        if !source.has_one_reader() {
            return source;
        }
        let (store, lease) = (self.view.context.store.clone(), self.view.context.lease.clone());
        Arc::new(source_lease::LeasedSource::new(&self.view.context.relay.relay_uid, name, source, store, lease))
    }

    /// Runs a broker source until `stop` resolves, and reports it if it stores nothing of its backlog.
    pub fn receive(
        &self,
        source: Arc<dyn Source>,
        config: SourceConfig,
        stop: BoxFuture<'static, ()>,
    ) -> impl Future<Output = ()> + Send + use<> {
        let (name, stalls) = (config.name.clone(), self.view.findings.source_stalls.clone());
        source_watch::receive(name, source, self.intake(config), stalls, self.metrics.sources.clone(), stop)
    }

    /// Shares the last arrival and the losses of these Sources with other workers and later ones, until `stop`.
    pub fn share_history(&self, sources: Vec<String>, stop: &CancellationToken) -> JoinHandle<()> {
        let saved = sources.into_iter().map(|source| (source, None)).collect();
        let exchange =
            source_history::HistoryExchange { inbox: self.view.context.store.clone(), view: self.watch(), saved };
        spawn_until("history of sources", stop, exchange.run(stop.clone()))
    }

    /// Where the data port reports the requests that it rejects.
    pub fn rejected_webhooks(&self) -> RejectedWebhooks {
        self.view.findings.rejected.clone()
    }

    /// What becomes of its messages.
    pub fn tail(&self) -> Tail {
        self.tail.clone()
    }

    /// The database.
    pub fn store(&self) -> &Arc<dyn Store> {
        &self.view.context.store
    }

    /// A snapshot for health and status.
    pub fn state(&self) -> WorkerState {
        self.view.state()
    }

    /// A look that outlives the worker.
    pub fn watch(&self) -> WorkerView {
        self.view.clone()
    }

    /// Ends every task where it stands, as a crash would: nothing is settled, nothing is given back.
    pub fn abort(self) {
        // A task may notice the end of another one before its own, which must not count as a failure.
        self.stop_tasks.cancel();
        for task in &self.tasks {
            task.abort();
        }
    }

    /// Ends the worker within `within`: nothing new starts, and each lane leaves when its outcomes are written. What is still in
    /// flight then is cut off, and the next owner of its lane recovers it (contract 12.4).
    pub async fn stop(self, within: Duration) {
        let deadline = Instant::now() + within;
        self.stop_tasks.cancel();
        let _ = self.stop_at.send(Some(deadline));
        let grace = deadline + Duration::from_secs(6);
        for mut task in self.tasks {
            if tokio::time::timeout_at(grace, &mut task).await.is_err() {
                task.abort();
            }
        }
    }
}
