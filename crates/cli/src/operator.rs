//! `queuebox operator`: runs Relays in a Kubernetes cluster.

use std::{net::SocketAddr, time::Duration};

use clap::Args;
use queuebox_api::parse_duration;
use queuebox_operator::{LeaseTimes, Settings};
use tokio_util::sync::CancellationToken;

use crate::signals::Signals;

/// How often workers are polled.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// How often the status of a Relay is written although nothing has changed.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Options of the operator.
#[derive(Debug, Args)]
pub struct Options {
    /// Namespace to watch. Can be repeated; the variable takes a comma-separated list. Default: all namespaces.
    #[arg(long, value_name = "NS", env = "QUEUEBOX_WATCH_NAMESPACES", value_delimiter = ',', num_args = 1)]
    namespace: Vec<String>,

    /// Image of the workers, unless Relay.spec.pod.image is set.
    #[arg(long, value_name = "IMAGE", env = "QUEUEBOX_WORKER_IMAGE")]
    worker_image: String,

    /// Pull policy of the workers' image.
    #[arg(
        long,
        value_name = "POLICY",
        env = "QUEUEBOX_WORKER_IMAGE_PULL_POLICY",
        default_value = "IfNotPresent",
        value_parser = ["Always", "IfNotPresent", "Never"]
    )]
    worker_image_pull_policy: String,

    /// Secret for pulling the workers' image. Can be repeated; the variable takes a comma-separated list.
    #[arg(long, value_name = "NAME", env = "QUEUEBOX_WORKER_IMAGE_PULL_SECRETS", value_delimiter = ',', num_args = 1)]
    worker_image_pull_secret: Vec<String>,

    /// Defaults for the pods of all workers, as JSON with the fields of Relay.spec.pod. Values of a Relay take
    /// precedence.
    #[arg(long, value_name = "JSON", env = "QUEUEBOX_WORKER_POD", default_value = "{}")]
    worker_pod: String,

    /// Defaults for all Relays, as JSON with the fields retention, admin and networkPolicy of Relay.spec. Values of a
    /// Relay take precedence.
    #[arg(long, value_name = "JSON", env = "QUEUEBOX_RELAY_DEFAULTS", default_value = "{}")]
    relay_defaults: String,

    /// Begin no upgrade of workers: Relays keep the image and the defaults that they have.
    #[arg(long, env = "QUEUEBOX_HOLD_UPGRADE")]
    hold_upgrade: bool,

    /// Name of this cluster. Set it if another cluster uses the same database, so that one of them stands by.
    #[arg(long, value_name = "NAME", env = "QUEUEBOX_CLUSTER_NAME", value_parser = crate::manifests::cluster_name)]
    cluster_name: Option<String>,

    /// Elect a leader among several replicas. If disabled, run only one operator.
    #[arg(
        long,
        value_name = "BOOL",
        env = "QUEUEBOX_LEADER_ELECTION",
        default_value_t = true,
        action = clap::ArgAction::Set
    )]
    leader_election: bool,

    /// Namespace of the leader election Lease.
    #[arg(long, value_name = "NS", env = "POD_NAMESPACE", default_value = "default")]
    lease_namespace: String,

    /// Name of the leader election Lease.
    #[arg(long, value_name = "NAME", env = "QUEUEBOX_LEASE_NAME", default_value = "queuebox-operator")]
    lease_name: String,

    /// How long other replicas wait before they take over from a silent leader.
    #[arg(long, value_name = "DURATION", env = "QUEUEBOX_LEASE_DURATION", default_value = "15s", value_parser = parse_duration)]
    lease_duration: Duration,

    /// How long the leader goes on without renewing the Lease. Raise it and the duration for a slow API server.
    #[arg(long, value_name = "DURATION", env = "QUEUEBOX_LEASE_RENEW_DEADLINE", default_value = "10s", value_parser = parse_duration)]
    lease_renew_deadline: Duration,

    /// Pause between two attempts to take or renew the Lease.
    #[arg(long, value_name = "DURATION", env = "QUEUEBOX_LEASE_RETRY_PERIOD", default_value = "2s", value_parser = parse_duration)]
    lease_retry_period: Duration,

    /// Name of this replica in the leader election. Default: the host name.
    #[arg(long, value_name = "NAME", env = "POD_NAME")]
    identity: Option<String>,

    /// Serve a page with all Relays. It answers port-forwards only: kubectl queuebox console.
    #[arg(
        long,
        value_name = "BOOL",
        env = "QUEUEBOX_CONSOLE",
        default_value_t = true,
        action = clap::ArgAction::Set
    )]
    console: bool,

    /// Address for probes, metrics and autoscalers. The default is all addresses, IPv4 and IPv6.
    #[arg(long, value_name = "ADDR", env = "QUEUEBOX_OPERATOR_LISTEN", default_value = "[::]:8080")]
    listen: SocketAddr,
}

/// Runs until SIGTERM or Ctrl-C.
///
/// # Errors The Kubernetes API is not configured, or the port is in use.
pub async fn run(options: Options) -> anyhow::Result<()> {
    let mut signals = Signals::new()?;
    let stop = CancellationToken::new();
    let filled = |names: Vec<String>| {
        names.into_iter().map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect()
    };
    let options = queuebox_operator::Options {
        namespaces: filled(options.namespace),
        settings: Settings {
            worker_image: options.worker_image,
            worker_image_pull_policy: options.worker_image_pull_policy,
            image_pull_secrets: filled(options.worker_image_pull_secret),
            worker_pod: queuebox_operator::worker_pod(&options.worker_pod)
                .map_err(|error| anyhow::anyhow!("--worker-pod: {error}"))?,
            relay_defaults: queuebox_operator::RelayDefaults::parse(&options.relay_defaults)
                .map_err(|error| anyhow::anyhow!("--relay-defaults: {error}"))?,
            holds_upgrade: options.hold_upgrade,
            cluster_name: options.cluster_name.unwrap_or_default(),
            operator_namespace: options.lease_namespace.clone(),
        },
        leader_election: options.leader_election,
        lease_namespace: options.lease_namespace,
        lease_name: options.lease_name,
        lease_times: LeaseTimes::new(options.lease_duration, options.lease_renew_deadline, options.lease_retry_period)
            .map_err(anyhow::Error::msg)?,
        identity: options.identity.unwrap_or_else(crate::serve::host_name),
        listen: crate::listen::usable(options.listen),
        console: options.console,
        poll_interval: POLL_INTERVAL,
        report_interval: REPORT_INTERVAL,
    };
    let running = queuebox_operator::run(options, stop.clone());
    tokio::pin!(running);
    tokio::select! {
        ended = &mut running => return Ok(ended?),
        () = signals.next() => {}
    }
    tracing::info!("stopping: finishing writes, then releasing the Lease");
    stop.cancel();
    tokio::select! {
        ended = running => Ok(ended?),
        () = signals.next() => Ok(()),
    }
}
