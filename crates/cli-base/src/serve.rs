//! `queuebox run`: one Relay in one process, from checking its manifests to a clean stop (contract 12.4).

mod address;
mod allocators;
mod database;
mod kept_secrets;
pub(crate) mod migration;
mod old_workers;
mod ports;
mod reload;
mod rollout;
mod secrets;
mod shared_port;

use std::{sync::Arc, time::Duration};

use anyhow::bail;
use queuebox_admin::{AdminAuth, ConsoleAccess, Readiness};
use queuebox_api::checked::Relay;
use queuebox_catalog::{BrokerSource, Catalog, HttpSourceParts, Sources};
use queuebox_core::ports::{Source, Store};
use queuebox_engine::{
    inbox::intake::WebhookReplay,
    metrics::Metrics,
    worker::{Seed, Worker, WorkerConfig, protocols::HealthOptions, spawn_until},
};
use queuebox_http::DataPort;
use tokio::{
    net::TcpStream,
    signal::unix::{SignalKind, signal},
    sync::watch,
    task::JoinHandle,
    time::Instant,
};
use tokio_util::sync::CancellationToken;

pub use self::database::{check_access, check_endpoints, lacking_column, local_times, own_inserts, token_login_fix};
use self::{
    address::{AddressChanged, AddressWatch},
    kept_secrets::KeptSecrets,
    ports::Ports,
    rollout::{checks::Checks, following, others::OtherWorkers, tables::TableCheck},
};
use crate::{
    management,
    manifests::{self, Loaded, RunOptions},
    memory_limit,
    signals::Signals,
    traces::Traces,
};

const STOPPED_EARLY: &str = "stopped before QueueBox was ready";

/// Runs until SIGTERM or Ctrl-C, or until the address of the database changes.
///
/// # Errors
/// Invalid manifests, an unreachable database, or a port that is in use. Also a new address, so that a service manager
/// starts the worker again.
pub async fn run(options: &RunOptions) -> anyhow::Result<()> {
    match serve(options).await {
        // The kubelet restarts a container after any exit, and the operator would report a failure as a crash.
        Err(error) if options.cluster && error.is::<AddressChanged>() => Ok(()),
        Err(error) if options.cluster => Err(anyhow::Error::msg(with_summary(&crate::process::chain(&error)))),
        outcome => outcome,
    }
}

/// Repeats the first sentence after an error of several lines, because the operator shows the last line of the log.
fn with_summary(error: &str) -> String {
    if !error.trim_end().contains('\n') {
        return error.to_owned();
    }
    let line = Vec::from_iter(error.split_whitespace()).join(" ");
    let sentence = line.split_once(". ").map_or(line.as_str(), |(sentence, _)| sentence);
    format!("{error}\nqueuebox: {sentence:.300}")
}

async fn serve(options: &RunOptions) -> anyhow::Result<()> {
    let mut hangups = signal(SignalKind::hangup())?;
    let mut loaded = load(options)?;
    if let Err(error) = allocators::restart_if_needed(&loaded.relay, &options.given) {
        tracing::warn!(%error, "cannot restart with the settings that save memory for large webhooks");
    }
    fit_into_memory(&mut loaded);
    let has_address = options.address.is_some() || loaded.relay.http.address.is_some();
    database::check_local_file(&loaded.relay)?;
    let (relay, secrets) = (loaded.relay.clone(), loaded.secrets.clone());
    let mut signals = Signals::new()?;
    let (mut server, ports) = Box::pin(start(loaded, options, &mut signals)).await?;
    if !has_address && ports.data.ip().is_loopback() {
        tracing::info!(
            "listening on {} only, which other hosts cannot reach; for all addresses, set Relay.spec.http.address or \
             --address to 0.0.0.0",
            ports.data.ip()
        );
    }
    if server.serving.has_console {
        tracing::info!("console: http://{}/console", ports.management);
    }
    tracing::info!(
        "ready: inbox on http://{}, health and metrics on http://{}; database {}; stop with Ctrl-C",
        ports.data,
        ports.management,
        database::name(&relay, &secrets)
    );
    let change = loop {
        let prepared = async {
            hangups.recv().await;
            tracing::info!("reloading the manifests");
            Box::pin(reload::prepare(options, &ports)).await
        };
        let prepared = tokio::select! {
            biased;
            () = signals.next() => break None,
            change = server.address.changed() => break Some(change),
            prepared = prepared => prepared,
        };
        match prepared {
            Ok(prepared) => {
                let config = prepared.loaded.version.clone();
                server = Box::pin(reload::replace(server, prepared, &ports)).await?;
                tracing::info!(config, "reloaded the manifests");
            }
            Err(error) => {
                tracing::error!(
                    "cannot reload, keeping the old manifests: {}",
                    crate::process::without_secrets(&crate::process::chain(&error))
                );
            }
        }
    };
    if change.is_some() && options.cluster {
        following::begin();
    }
    tracing::info!("stopping: finishing deliveries; a second signal stops at once");
    let _management = ports.release_data();
    tokio::select! {
        () = server.stop() => tracing::info!("stopped"),
        () = signals.next() => tracing::warn!("stopped at once; unfinished messages are delivered again when the lease ends"),
    }
    change.map_or(Ok(()), |change| Err(change.into()))
}

fn load(options: &RunOptions) -> anyhow::Result<Loaded> {
    let mut loaded = manifests::load_for_worker(options)?;
    if let Some(version) = &options.config_version {
        loaded.version.clone_from(version);
    }
    loaded.cluster.clone_from(&options.cluster_name);
    if options.cluster {
        loaded.secrets = Arc::new(KeptSecrets::new(loaded.secrets, &loaded.references));
    }
    Ok(loaded)
}

fn fit_into_memory(loaded: &mut Loaded) {
    let Some(limit) = memory_limit::current() else { return };
    queuebox_engine::memory::MemoryLimit(limit).make_current();
    let relay = Arc::make_mut(&mut loaded.relay);
    allocators::fit_without_settings(relay, limit);
    memory_limit::fit(relay, limit);
}

/// Waits for the database, migrates, checks the schema, compares itself with the running workers, then starts.
async fn start(loaded: Loaded, options: &RunOptions, signals: &mut Signals) -> anyhow::Result<(Server, Ports)> {
    let Loaded { relay, secrets, references, waits_for_secrets, .. } = &loaded;
    secrets::check(relay, references, secrets, *waits_for_secrets)?;
    // Ports first, so that a port in use is found before anything changes in the database.
    let ports = Ports::open(relay, options.usual_addresses()).await?;
    let parts = Parts::build(&loaded, &ports)?;
    let shared_port = ports.share_while_starting()?;
    let others = other_workers(options, relay).map(|address| OtherWorkers::new(&address, relay)).transpose()?;
    let follows_secret = options.cluster && following::has_begun();
    let mut tables = others.as_ref().filter(|_| !follows_secret).map(|others| {
        let (own, moved_from) = (&parts.worker.relay, relay.database.moved_from.clone());
        TableCheck::new(others, own.relay_uid.clone(), rollout::verdicts(own), moved_from, options.other_tables)
    });
    let opening = async {
        if *waits_for_secrets {
            secrets::wait(relay, references, secrets, &ports.startup).await;
        }
        let usable = database::open(relay, secrets, &ports.startup, *waits_for_secrets, tables.as_mut()).await?;
        old_workers::wait_for_their_end(&*usable.database.store, &parts.worker.relay.relay_uid, &ports.startup).await;
        anyhow::Ok(usable)
    };
    let database = tokio::select! {
        database = opening => database?,
        () = signals.next() => bail!(STOPPED_EARLY),
    };
    let prepared = Prepared { loaded, parts, database };
    let left_workers = tables.and_then(|it| it.left_workers);
    let worker = match others {
        Some(_) => Some(rollout::prove(&prepared, left_workers, &ports.startup, signals).await?),
        None => None,
    };
    if follows_secret {
        following::end();
    }
    let waiting = match shared_port {
        Some(port) => port.finish().await,
        None => Vec::new(),
    };
    Ok((Server::launch(prepared, worker, &ports, waiting)?, ports))
}

/// Where the workers are that this one compares itself with.
fn other_workers(options: &RunOptions, relay: &Relay) -> Option<String> {
    let service = queuebox_api::object_names::management(&relay.name);
    let is_of_operator = options.cluster && options.config_version.is_some();
    let usual = is_of_operator.then(|| format!("{service}.{}.svc:{}", relay.namespace, relay.http.management_port));
    options.other_workers.clone().or(usual).filter(|_| !options.force_rollout)
}

/// What is built from the manifests. Nothing of it runs or connects yet.
struct Parts {
    worker: WorkerConfig,
    checks: Arc<Checks>,
    sources: Sources,
    socket: socket2::Socket,
    admin_auth: Option<AdminAuth>,
    metrics: Arc<Metrics>,
    traces: Option<Traces>,
}

impl Parts {
    fn build(loaded: &Loaded, ports: &Ports) -> anyhow::Result<Self> {
        let Loaded { relay, secrets, version, cluster, .. } = loaded;
        let catalog = Catalog::new(relay, secrets.clone());
        let mut sources = catalog.sources()?;
        if ports::is_one_port(relay) {
            sources.port.fallback = Some(ports.startup.router());
        }
        let mut worker = catalog.worker(version.clone(), host_name(), cluster.as_deref())?;
        let traces = Traces::of_environment(relay, &host_name())?;
        worker.tracer = traces.as_ref().map(Traces::spans);
        Ok(Self {
            checks: Arc::new(Checks::new(loaded, worker.relay.clone())),
            worker,
            sources,
            socket: ports.data_socket()?,
            admin_auth: management::admin_auth(relay, secrets),
            metrics: Arc::new(Metrics::new(env!("CARGO_PKG_VERSION"))?),
            traces,
        })
    }
}

/// A Relay that can start at once.
struct Prepared {
    loaded: Loaded,
    parts: Parts,
    database: database::Usable,
}

impl Prepared {
    fn start_worker(&self, is_candidate: bool, remote_workers: Vec<String>) -> Worker {
        let Self { loaded, parts, database } = self;
        let template = loaded.waits_for_secrets.then(|| rollout::template(&host_name(), &loaded.version));
        let health = HealthOptions {
            check: Some(parts.checks.clone()),
            template,
            is_candidate,
            remote_workers,
            processor_clock: Some(Arc::new(crate::cpu_limit::processor_time)),
        };
        let store = database.database.store.clone();
        Worker::start_with(parts.worker.clone(), health, store, parts.metrics.clone(), Seed::fresh())
    }
}

/// A running Relay.
struct Server {
    working: Working,
    serving: Serving,
    address: AddressWatch,
}

/// The worker and the broker sources.
struct Working {
    worker: Worker,
    migration: Option<migration::Migration>,
    pollers: Vec<JoinHandle<()>>,
    stop_polling: CancellationToken,
    drain_timeout: Duration,
}

/// What is behind the ports. It works without the worker.
struct Serving {
    port: Arc<DataPort>,
    task: JoinHandle<()>,
    stop: CancellationToken,
    ready: watch::Sender<Readiness>,
    has_console: bool,
    store: Arc<dyn Store>,
    traces: Option<Traces>,
    drain_timeout: Duration,
}

impl Server {
    /// Fails only if another process has taken the data port during the start. `started` is the worker of a rollout
    /// check, and `waiting` has the connections that were accepted during the start.
    fn launch(
        prepared: Prepared,
        started: Option<Worker>,
        ports: &Ports,
        waiting: Vec<TcpStream>,
    ) -> anyhow::Result<Self> {
        let worker = started.unwrap_or_else(|| prepared.start_worker(false, Vec::new()));
        let address = AddressWatch::new(&prepared);
        let Prepared { loaded, parts, database } = prepared;
        let record = loaded.waits_for_secrets.then(|| rollout::moving::router(&loaded, worker.watch()));
        let Loaded { relay, secrets, references, version, .. } = loaded;
        let Parts { mut sources, socket, admin_auth, metrics, traces, .. } = parts;
        let listener = ports.open_data(socket)?;
        let database::Usable { database, schema, shared_inbox, migration } = database;
        let (store, drain_timeout) = (database.store.clone(), relay.drain_timeout);

        let (stop_polling, mut tasks) = (CancellationToken::new(), Vec::new());
        let pollers = start_pollers(sources.brokers, &worker, &stop_polling, &mut tasks);
        tasks.push(worker.share_history(relay.sources.iter().map(|it| it.name.clone()).collect(), &stop_polling));

        let base_path = sources.port.base_path.trim_end_matches('/');
        let paths = Vec::from_iter(sources.http.iter().map(|it| format!("{base_path}{}", it.route.settings.path)));
        let rejected = worker.rejected_webhooks().with_paths(&paths);
        sources.http.iter().for_each(|source| rejected.add_source(&source.route.name));
        let activities = metrics.sources.clone();
        sources.port.on_rejected = Arc::new(move |it| {
            rejected.record(it.source, it.status, it.reason);
            let (Some(source), now) = (it.source, jiff::Timestamp::now()) else { return };
            if it.is_overload {
                activities.with(source, |activity| activity.history.add_lost(now));
            } else if it.status < 500 {
                activities.with(source, |activity| activity.history.add_rejected(now));
            }
        });
        let intakes = sources.http.iter().map(|source| source.intake.clone()).collect();
        let webhooks = Arc::new(WebhookReplay::new(intakes, store.clone()));
        let routes =
            sources.http.into_iter().map(|HttpSourceParts { route, intake }| (route, worker.intake(intake))).collect();
        let view = worker.watch();
        sources.port.workers = Arc::new(move || view.workers());
        let (port, stop) = (Arc::new(DataPort::new(sources.port, routes)?), CancellationToken::new());
        let serving =
            port.clone().serve_with(waiting, listener, stop.clone().cancelled_owned(), relay.http.shutdown_delay);
        let task = spawn_until("data port", &stop, serving);

        let console = management::console_access(&relay, &secrets, ports.management.ip().is_loopback());
        let has_console = !matches!(console, ConsoleAccess::Off);
        let (router, ready) = management::router(management::Parts {
            relay,
            database,
            schema,
            shared_inbox,
            migration: migration.as_ref().map(|migration| migration.state.clone()),
            metrics,
            worker: worker.watch(),
            tail: worker.tail(),
            pollers,
            webhooks,
            secrets,
            references,
            config: version,
            admin_auth,
            console,
            has_registered: ports.has_registered.clone(),
        });
        ready.send_replace(Readiness::Ready);
        ports.startup.open(router.merge(record.unwrap_or_default()));
        Ok(Self {
            working: Working { worker, migration, pollers: tasks, stop_polling, drain_timeout },
            serving: Serving { port, task, stop, ready, has_console, store, traces, drain_timeout },
            address,
        })
    }

    /// Stops everything within the drain time-out, in the order of contract 12.4.
    async fn stop(self) {
        self.serving.ready.send_replace(Readiness::Stopping);
        // Claims end at once. Requests are still accepted for a while, since routers need time to notice.
        self.serving.stop(self.working.stop()).await;
    }
}

impl Working {
    async fn stop(self) {
        let deadline = Instant::now() + self.drain_timeout;
        drop(self.migration);
        self.stop_polling.cancel();
        let left = self.drain_timeout.saturating_sub(Duration::from_millis(500));
        tokio::join!(self.worker.stop(left), end_by(deadline, self.pollers));
    }
}

impl Serving {
    /// Closes the database when the requests and `others` have ended.
    async fn stop(self, others: impl Future<Output = ()>) {
        self.stop.cancel();
        tokio::join!(others, end_by(Instant::now() + self.drain_timeout, vec![self.task]));
        if let Some(traces) = self.traces {
            traces.end().await;
        }
        self.store.close().await;
    }
}

async fn end_by(deadline: Instant, tasks: Vec<JoinHandle<()>>) {
    for mut task in tasks {
        if tokio::time::timeout_at(deadline, &mut task).await.is_err() {
            task.abort();
        }
    }
}

fn start_pollers(
    brokers: Vec<BrokerSource>,
    worker: &Worker,
    stop: &CancellationToken,
    tasks: &mut Vec<JoinHandle<()>>,
) -> Vec<(String, Arc<dyn Source>)> {
    let mut pollers = Vec::new();
    for BrokerSource { source, intake, paused } in brokers {
        let name = intake.name.clone();
        if paused {
            tracing::info!(source = name, "source is paused");
            continue;
        }
        let source = worker.leased(&name, source);
        pollers.push((name, source.clone()));
        tasks.push(spawn_until(
            "source",
            stop,
            worker.receive(source, intake, Box::pin(stop.clone().cancelled_owned())),
        ));
    }
    pollers
}

/// The name of this host. In a cluster this is the name of the pod.
pub fn host_name() -> String {
    std::env::var("HOSTNAME")
        .ok()
        .filter(|name| !name.is_empty())
        .or_else(|| std::fs::read_to_string("/proc/sys/kernel/hostname").ok().map(|name| name.trim().to_owned()))
        .unwrap_or_else(|| "queuebox".to_owned())
}
