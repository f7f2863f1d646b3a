//! Carries out plans: watches objects, polls workers, and writes what differs, as long as this process leads.
//!
//! ```text
//!   cache ──changed──► controller (one object at a time) ──► reconcile ──► gate ──► API server
//!   workers' /status ───────────────────────────────────────────┘  failed: again, with growing pauses
//! ```

pub mod cache;
mod console;
mod controller;
mod events;
pub mod leader_guard;
pub mod lease;
pub mod metrics;
pub mod poll;
mod reconcile;
pub mod serve;
mod trim;
pub mod write;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use futures::StreamExt;
use kube::client::ClientBuilder;
use queuebox_api::Kind;
use queuebox_supervisor::supervise;
use tokio::{net::TcpListener, sync::watch, task::JoinSet};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use self::{
    cache::Cache,
    leader_guard::LeaderGuard,
    lease::{Election, LeaseTimes},
    metrics::Metrics,
    poll::Samples,
    reconcile::{Intervals, Reconciler},
    write::Writer,
};
use crate::plan::Settings;

/// How long a new leader waits for the reports of workers before it reconciles.
const FIRST_POLL: Duration = Duration::from_secs(2);

/// What the operator is started with.
#[derive(Debug, Clone)]
pub struct Options {
    /// Namespaces to watch. Empty = the whole cluster.
    pub namespaces: Vec<String>,
    /// Options that affect workers.
    pub settings: Settings,
    /// Whether replicas elect a leader. Without an election this must be the only process.
    pub leader_election: bool,
    /// Namespace of the Lease.
    pub lease_namespace: String,
    /// Its name.
    pub lease_name: String,
    /// Its times.
    pub lease_times: LeaseTimes,
    /// Identity of this process, unique among the replicas.
    pub identity: String,
    /// Address for health checks, metrics and the backlog.
    pub listen: SocketAddr,
    /// Serve the page with all Relays to port-forwards.
    pub console: bool,
    /// How often workers are asked, and each object is looked at again.
    pub poll_interval: Duration,
    /// How often the status of a Relay is written although nothing has changed, so that users can see its age.
    pub report_interval: Duration,
}

/// The operator cannot run.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The port is in use.
    #[error("cannot listen on {0}: {1}; choose another with --listen")]
    Listen(SocketAddr, std::io::Error),
    /// The Kubernetes client cannot be created.
    #[error("cannot reach the Kubernetes API: {0}")]
    Kube(#[from] kube::Error),
    /// There is neither a service account of a pod nor a kubeconfig.
    #[error("cannot find the Kubernetes API: {0}; run it in a pod, or set KUBECONFIG")]
    Config(#[from] kube::config::InferConfigError),
    /// The HTTP client cannot be created.
    #[error("cannot create the HTTP client for polling workers: {0}")]
    Http(#[from] reqwest::Error),
    /// A metric cannot be registered.
    #[error("cannot register metrics: {0}")]
    Metrics(#[from] prometheus::Error),
}

/// Runs in the cluster of the pod, or of the kubeconfig, until stopped. Releases the Lease at the end.
///
/// # Errors See [`Error`]. An unreachable API server is not an error: the operator retries.
pub async fn run(options: Options, stop: CancellationToken) -> Result<(), Error> {
    run_in(kube::Config::infer().await?, options, stop).await
}

/// [`run`] with a client configuration.
///
/// # Errors
/// See [`run`].
pub async fn run_in(config: kube::Config, options: Options, stop: CancellationToken) -> Result<(), Error> {
    let listener = TcpListener::bind(options.listen).await.map_err(|error| Error::Listen(options.listen, error))?;
    let gate = if options.leader_election { LeaderGuard::closed() } else { LeaderGuard::open() };
    let client = kube::Client::try_from(config.clone())?;
    let writing = ClientBuilder::try_from(config)?.with_layer(&gate).build();
    let metrics = Metrics::new(env!("CARGO_PKG_VERSION"))?;
    let cache = Cache::default();
    let samples = Samples::new(cache.clone(), metrics.polls_failed.clone())?;
    let parts = serve::Parts {
        cache: cache.clone(),
        samples: samples.clone(),
        metrics: metrics.clone(),
        settings: Arc::new(options.settings.clone()),
        has_console: options.console,
    };

    let mut tasks = JoinSet::new();
    let router = serve::router(parts).into_make_service_with_connect_info::<SocketAddr>();
    let served = stop.clone();
    tasks.spawn(supervise("port", is_cancelled(&stop), async move {
        let ended = axum::serve(listener, router).with_graceful_shutdown(served.cancelled_owned()).await;
        if let Err(error) = ended {
            tracing::error!(%error, "the operator's port failed");
        }
    }));
    let (mut synced, counted) = (cache.synced(), metrics.clone());
    tasks.spawn(async move {
        if synced.wait_for(|synced| *synced).await.is_ok() {
            counted.set_synced();
        }
    });
    let (leading, leads) = watch::channel(!options.leader_election);
    let mut election = options.leader_election.then(|| {
        let (namespace, name) = (&options.lease_namespace, &options.lease_name);
        Election::new(client.clone(), namespace, name, &options.identity, options.lease_times, gate.clone(), leading)
    });
    let competing = CancellationToken::new();
    let election = {
        let competing = competing.clone();
        AbortOnDropHandle::new(tokio::spawn(async move {
            if let Some(election) = &mut election {
                supervise("leader election", is_cancelled(&competing), election.run(competing)).await;
            }
            election
        }))
    };
    let reconciler = Arc::new(Reconciler::new(
        cache.clone(),
        samples.clone(),
        Writer::new(writing, &options.identity),
        options.settings.clone(),
        metrics.clone(),
        gate,
        Intervals { reconcile: options.poll_interval, report: options.report_interval },
    ));
    let operator = Operator { client, options, cache, samples, metrics, reconciler, leads };
    supervise("operator", is_cancelled(&stop), operator.work(&stop)).await;
    // The next leader must not meet a write of this process, so the Lease is released last.
    competing.cancel();
    if let Ok(Some(election)) = election.await {
        election.give_back().await;
    }
    tasks.shutdown().await;
    Ok(())
}

struct Operator {
    client: kube::Client,
    options: Options,
    cache: Cache,
    samples: Samples,
    metrics: Metrics,
    reconciler: Arc<Reconciler>,
    leads: watch::Receiver<bool>,
}

impl Operator {
    /// Leads whenever possible. When this returns, nothing is in progress.
    async fn work(mut self, stop: &CancellationToken) {
        let mut watches = self.cache.start(&self.client, &self.options.namespaces);
        loop {
            tokio::select! {
                _ = self.leads.wait_for(|leads| *leads) => {}
                () = stop.cancelled() => break,
            }
            let until = stop.child_token();
            let leading = self.lead(until.clone());
            tokio::pin!(leading);
            let mut leads = self.leads.clone();
            tokio::select! {
                () = &mut leading => break,
                () = lost(&mut leads) => {}
            }
            until.cancel();
            leading.await;
            // Nothing may be written with knowledge from before another process led.
            watches = self.cache.start(&self.client, &self.options.namespaces);
        }
        watches.shutdown().await;
    }

    /// Reconciles all objects and polls their workers, until it is stopped.
    async fn lead(&self, until: CancellationToken) {
        let mut synced = self.cache.synced();
        tokio::select! {
            _ = synced.wait_for(|synced| *synced) => {}
            () = until.cancelled() => return,
        }
        self.metrics.leader.set(1);
        self.reconciler.take_over();
        // Without reports, the first statuses would take back what the last leader knew.
        let _ = tokio::time::timeout(FIRST_POLL, self.samples.ask_all()).await;
        let mut controllers = JoinSet::new();
        for kind in Kind::ALL {
            let changes = self.cache.follow(kind).take_until(until.clone().cancelled_owned());
            let controller = controller::run(kind, changes, self.reconciler.clone());
            controllers.spawn(supervise("controller", is_cancelled(&until), controller));
        }
        tokio::select! {
            () = self.poll() => {}
            () = until.cancelled() => {}
        }
        while controllers.join_next().await.is_some() {}
        self.metrics.leader.set(0);
    }

    /// Polls all workers again and again.
    async fn poll(&self) {
        let mut rounds = tokio::time::interval(self.options.poll_interval);
        rounds.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            rounds.tick().await;
            self.samples.ask_all().await;
            self.metrics.polls.inc();
        }
    }
}

fn is_cancelled(token: &CancellationToken) -> impl FnOnce() -> bool + use<> {
    let token = token.clone();
    move || token.is_cancelled()
}

/// Another process may lead from now on. This never happens without an election.
async fn lost(leads: &mut watch::Receiver<bool>) {
    if leads.wait_for(|leads| !*leads).await.is_err() {
        std::future::pending::<()>().await;
    }
}
