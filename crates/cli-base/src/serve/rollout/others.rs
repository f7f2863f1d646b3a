//! Asks the other workers of the Relay on their management ports.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use futures::future::join_all;
use queuebox_api::{
    checked::Relay,
    status::{Readiness, RecentAttempts, RunningWorker, WorkerStatus},
};
use queuebox_engine::worker::health::CHECK_MAX;

use super::checks::PATH;

/// Time limit for the DNS, and for a connection. The address of a pod that is gone may never respond.
const CONNECT_MAX: Duration = Duration::from_secs(2);

pub struct OtherWorkers {
    address: String,
    /// Namespace and name. The pod of another Relay may have got the address of one that is gone.
    relay: (String, String),
    http: reqwest::Client,
}

impl OtherWorkers {
    /// `address` is `HOST:PORT`, with a host name that has the addresses of all workers.
    pub fn new(address: &str, relay: &Relay) -> reqwest::Result<Self> {
        let http = reqwest::Client::builder().no_proxy().tls_certs_only([]);
        let http = http.connect_timeout(CONNECT_MAX).timeout(CHECK_MAX * 3).build()?;
        Ok(Self { address: address.to_owned(), relay: (relay.namespace.clone(), relay.name.clone()), http })
    }

    pub fn address(&self) -> &str {
        &self.address
    }

    /// Those that are ready.
    pub async fn running(&self) -> BTreeMap<SocketAddr, RunningWorker> {
        let Ok(Ok(addresses)) = tokio::time::timeout(CONNECT_MAX, tokio::net::lookup_host(&self.address)).await else {
            return BTreeMap::new();
        };
        let ask =
            async |address| Some((address, RunningWorker { status: self.status(address).await?, failures: None }));
        join_all(addresses.map(ask)).await.into_iter().flatten().collect()
    }

    /// Lets them make their checks.
    pub async fn add_failures(&self, running: &mut BTreeMap<SocketAddr, RunningWorker>) {
        let responses = join_all(running.keys().map(|address| self.get(*address, PATH))).await;
        for (worker, response) in running.values_mut().zip(responses) {
            worker.failures = response.and_then(|text| serde_json::from_str(&text).ok());
        }
    }

    async fn status(&self, address: SocketAddr) -> Option<WorkerStatus> {
        let mut status: WorkerStatus = serde_json::from_str(&self.get(address, "/status").await?).ok()?;
        let relay = status.relay.clone()?;
        if status.readiness != Readiness::Ready || (relay.namespace, relay.name) != self.relay {
            return None;
        }
        if status.destinations.iter().any(|it| it.recent.is_none()) {
            let metrics = self.get(address, "/metrics").await?;
            status.destinations.iter_mut().for_each(|it| it.recent = Some(attempts_in(&metrics, &it.name)));
        }
        Some(status)
    }

    pub async fn get(&self, address: SocketAddr, path: &str) -> Option<String> {
        let response = self.http.get(format!("http://{address}{path}")).send().await.ok()?;
        response.error_for_status().ok()?.text().await.ok()
    }
}

/// Workers of earlier releases count their attempts only in their metrics, and since their start.
fn attempts_in(metrics: &str, destination: &str) -> RecentAttempts {
    let count = |outcome: &str| {
        let series = format!(
            r#"queuebox_outbox_destination_messages_total{{destination="{destination}",outcome="{outcome}"}} "#
        );
        metrics.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok()).unwrap_or(0)
    };
    RecentAttempts { delivered: count("success"), failed: count("failure") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_are_read_from_the_metrics() {
        let metrics = queuebox_engine::metrics::Metrics::new("1").unwrap();
        metrics.destination_messages.with_label_values(&["out", "success"]).inc_by(12_000_000);
        metrics.destination_messages.with_label_values(&["outer", "failure"]).inc();
        assert_eq!(attempts_in(&metrics.encode(), "out"), RecentAttempts { delivered: 12_000_000, failed: 0 });
    }
}
