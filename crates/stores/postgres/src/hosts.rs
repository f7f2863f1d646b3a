//! Finds the primary among the hosts of a connection string.
//!
//! New connections go to one host for as long as it accepts writes. The others are asked only after a failure.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use queuebox_sql::tls_bridge::Protocol;
use sqlx::{ConnectOptions, Connection};
use tokio::time::{Instant, timeout};

use crate::{
    config::Target,
    db::{Mode, options, writable},
    error::Error,
};

/// The least time between two searches.
pub const SEARCH_PAUSE: Duration = Duration::from_secs(1);
/// How long a silent host delays the next one.
const RESPONSE_MAX: Duration = Duration::from_secs(5);

pub struct Hosts {
    /// One for each host.
    targets: Vec<Target>,
    current: AtomicUsize,
    searching: tokio::sync::Mutex<()>,
    last_search: Mutex<Option<Search>>,
}

struct Search {
    ended_at: Instant,
    /// What was wrong with each host. Empty if one accepts writes.
    problems: Vec<String>,
}

impl Hosts {
    pub fn new(target: &Target) -> Arc<Self> {
        let others = target.other_hosts.iter().cloned().map(|(host, port)| Target { host, port, ..target.clone() });
        let targets = std::iter::once(target.clone()).chain(others).collect();
        Arc::new(Self {
            targets,
            current: AtomicUsize::new(0),
            searching: Default::default(),
            last_search: Mutex::default(),
        })
    }

    pub fn are_several(&self) -> bool {
        self.targets.len() > 1
    }

    /// Where new connections go.
    pub fn current(&self) -> &Target {
        &self.targets[self.current.load(Relaxed)]
    }

    /// Each host in turn, for a connection that fails on a standby and is then opened again.
    pub fn take_turn(&self) -> &Target {
        let index = self.current.load(Relaxed);
        self.current.store((index + 1) % self.targets.len(), Relaxed);
        &self.targets[index]
    }

    /// What to add to the error of a connection.
    pub fn advice(&self) -> String {
        let search = self.last_search.lock();
        let failed = search.as_ref().filter(|search| !search.problems.is_empty());
        failed.map(|search| format!("; no host accepts writes ({})", search.problems.join("; "))).unwrap_or_default()
    }

    /// Looks for the primary, unless that was done after `failed_at` or a moment ago. Returns whether it did.
    pub async fn search(self: &Arc<Self>, failed_at: Option<Instant>) -> bool {
        if !self.is_search_due(failed_at) {
            return false;
        }
        let hosts = self.clone();
        // A task of its own gets past a silent host even if every caller gives up sooner.
        let search = tokio::spawn(async move {
            let _one_at_a_time = hosts.searching.lock().await;
            if hosts.is_search_due(failed_at) {
                let problems = hosts.ask_each().await;
                *hosts.last_search.lock() = Some(Search { ended_at: Instant::now(), problems });
            }
        });
        search.await.is_ok()
    }

    fn is_search_due(&self, failed_at: Option<Instant>) -> bool {
        let is_outdated = |last: &Search| Some(last.ended_at) < failed_at && last.ended_at.elapsed() >= SEARCH_PAUSE;
        self.are_several() && self.last_search.lock().as_ref().is_none_or(is_outdated)
    }

    async fn ask_each(&self) -> Vec<String> {
        let (before, mut problems) = (self.current.load(Relaxed), Vec::new());
        for (index, target) in self.targets.iter().enumerate().cycle().skip(before).take(self.targets.len()) {
            let problem = match timeout(RESPONSE_MAX, accepts_writes(target)).await {
                Ok(Ok(true)) => {
                    if self.current.swap(index, Relaxed) != index {
                        tracing::info!(host = target.host, port = target.port, "found the primary of PostgreSQL");
                    }
                    return Vec::new();
                }
                Ok(Ok(false)) => "read-only".to_owned(),
                Ok(Err(error)) => error.to_string(),
                Err(_) => "no response".to_owned(),
            };
            problems.push(format!("{}:{}: {problem}", target.host, target.port));
        }
        problems
    }
}

async fn accepts_writes(target: &Target) -> Result<bool, Error> {
    let connect = |_| async { Ok::<_, Error>(options(target, Mode::Pooled, Duration::ZERO)?.connect().await?) };
    let mut conn = target.connect(Protocol::Postgres, connect).await?;
    let is_writable = writable(&mut conn).await?;
    conn.close().await.ok();
    Ok(is_writable)
}
