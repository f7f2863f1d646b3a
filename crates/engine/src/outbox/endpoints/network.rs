//! Tells an outage of this worker's network from the failures of customers.
//!
//! > An unreachable host costs an attempt only if another one is reachable, or if there are too few hosts to tell.
//!
//! Attempts alone cannot show that, because in a quiet hour all of them may be retries at dead hosts. So the worker
//! connects to the host that has responded last, and then to others from the table.

use std::time::Duration;

use foldhash::HashSet;
use futures::{StreamExt as _, stream::FuturesUnordered};
use parking_lot::Mutex;
use queuebox_core::{Fault, ports::endpoints::Endpoint};
use tokio::time::{Instant, timeout};

use super::Directory;

/// Fewer hosts than this may well be down at the same time.
const HOSTS_MIN: usize = 3;
/// One check connects to this many hosts at most.
const HOSTS_MAX: usize = 16;
const CONNECT_MAX: Duration = Duration::from_secs(4);
/// A response or a check speaks for the network for this long.
const VALID_FOR: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct Network {
    known: Mutex<Known>,
    /// Attempts that fail together share one check.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Known {
    at: Option<Instant>,
    outage: Option<Fault>,
    /// The URL that was reached last.
    reached: String,
}

impl Network {
    fn note_reached(&self, url: &str) {
        let mut known = self.known.lock();
        (known.at, known.outage) = (Some(Instant::now()), None);
        url.clone_into(&mut known.reached);
    }

    fn is_known(&self) -> bool {
        self.known.lock().at.is_some_and(|at| at.elapsed() < VALID_FOR)
    }
}

/// The host of a URL, with its port.
pub(super) fn host(url: &str) -> &str {
    url.split(['/', '?', '#']).nth(2).and_then(|authority| authority.rsplit('@').next()).unwrap_or_default()
}

impl Directory {
    /// Replaces the failure of an attempt by `NotConnected` if this worker reaches no host at all.
    pub async fn blame(&self, endpoint: &Endpoint, result: Result<u16, Fault>) -> Result<u16, Fault> {
        match &result {
            Err(fault) if fault.is_of_receiver() && fault.is_unreachable() => Box::pin(self.check_network()).await?,
            Err(fault) if fault.status.is_none() => {}
            _ => self.network.note_reached(&endpoint.url),
        }
        result
    }

    /// Fails while an outage lasts. Without one, it connects to no customer.
    pub async fn probe_network(&self) -> Result<(), Fault> {
        let has_outage = self.network.known.lock().outage.is_some();
        if has_outage { self.check_network().await } else { Ok(()) }
    }

    async fn check_network(&self) -> Result<(), Fault> {
        let _turn = self.network.turn.lock().await;
        if !self.network.is_known() {
            let unreachable = self.count_unreachable().await;
            // A response may have come meanwhile.
            if !self.network.is_known() {
                let mut known = self.network.known.lock();
                known.at = Some(Instant::now());
                match unreachable {
                    Ok(..HOSTS_MIN) => known.outage = None,
                    Ok(hosts) => {
                        let detail = format!(
                            "cannot reach any of {hosts} customers' hosts; check the network, DNS and proxy of this worker"
                        );
                        known.outage = Some(Fault::not_connected("network", detail));
                    }
                    Err(fault) => {
                        tracing::warn!(destination = self.name, "cannot read the hosts of other endpoints: {fault}")
                    }
                }
            }
        }
        self.network.known.lock().outage.clone().map_or(Ok(()), Err)
    }

    /// The number of hosts that were tried in vain, or 0 if one is reachable.
    async fn count_unreachable(&self) -> Result<usize, Fault> {
        let last = self.network.known.lock().reached.clone();
        if !last.is_empty() && self.reaches(last).await == Some(true) {
            return Ok(0);
        }
        let mut sample = self.store.endpoints()?.sample(&self.table().await?).await?;
        let (mut hosts, mut unreachable) = (HashSet::default(), 0);
        sample.retain(|it| hosts.len() < HOSTS_MAX && hosts.insert(host(&it.url).to_lowercase()));
        if sample.len() < HOSTS_MIN {
            return Ok(0);
        }
        let mut checks: FuturesUnordered<_> = sample.into_iter().map(|it| self.reaches(it.url)).collect();
        while let Some(is_reachable) = checks.next().await {
            match is_reachable {
                Some(true) => return Ok(0),
                Some(false) => unreachable += 1,
                None => {}
            }
        }
        Ok(unreachable)
    }

    async fn reaches(&self, url: String) -> Option<bool> {
        let is_reachable = timeout(CONNECT_MAX, self.destination().port.reaches(&url)).await.unwrap_or(Some(false))?;
        if is_reachable {
            self.network.note_reached(&url);
        }
        Some(is_reachable)
    }
}
