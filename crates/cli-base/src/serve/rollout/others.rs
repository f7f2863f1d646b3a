//! Asks the other workers of the Relay on their management ports.

use std::{
    collections::BTreeMap,
    net::{SocketAddr, UdpSocket},
    time::Duration,
};

use futures::future::join_all;
use queuebox_api::{
    checked::Relay,
    status::{Readiness, WorkerStatus},
};

/// Time limit for the DNS, and for a connection. The address of a pod that is gone may never respond.
const CONNECT_MAX: Duration = Duration::from_secs(2);
const RESPONSE_MAX: Duration = Duration::from_secs(15);

pub struct OtherWorkers {
    address: String,
    /// Namespace and name. The pod of another Relay may have got the address of one that is gone.
    relay: (String, String),
    http: reqwest::Client,
}

pub struct Listing {
    /// The workers that are ready.
    pub running: BTreeMap<SocketAddr, WorkerStatus>,
    /// The DNS has named this worker too. Otherwise its answer may be older than the other workers.
    pub is_current: bool,
}

impl OtherWorkers {
    /// `address` is `HOST:PORT`, with a host name that has the addresses of all workers.
    pub fn new(address: &str, relay: &Relay) -> reqwest::Result<Self> {
        let http = reqwest::Client::builder().no_proxy().tls_certs_only([]);
        let http = http.connect_timeout(CONNECT_MAX).timeout(RESPONSE_MAX).build()?;
        Ok(Self { address: address.to_owned(), relay: (relay.namespace.clone(), relay.name.clone()), http })
    }

    /// Looks them up, and asks each for its status.
    pub async fn list(&self) -> Listing {
        let found = tokio::time::timeout(CONNECT_MAX, tokio::net::lookup_host(&self.address)).await;
        let addresses = Vec::from_iter(found.into_iter().flatten().flatten());
        let is_own = |address: &SocketAddr| UdpSocket::bind((address.ip(), 0)).is_ok();
        let ask = async |&address| Some((address, self.status(address).await?));
        Listing {
            running: join_all(addresses.iter().map(ask)).await.into_iter().flatten().collect(),
            is_current: addresses.iter().any(is_own),
        }
    }

    async fn status(&self, address: SocketAddr) -> Option<WorkerStatus> {
        let status: WorkerStatus = serde_json::from_str(&self.get(address, "/status").await?).ok()?;
        let relay = status.relay.clone()?;
        (status.readiness == Readiness::Ready && (relay.namespace, relay.name) == self.relay).then_some(status)
    }

    pub async fn get(&self, address: SocketAddr, path: &str) -> Option<String> {
        let response = self.http.get(format!("http://{address}{path}")).send().await.ok()?;
        response.error_for_status().ok()?.text().await.ok()
    }
}
