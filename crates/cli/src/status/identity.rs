//! Whether the worker that a command has reached is one of the given manifests.
//!
//! All Relays have the same default port, and their names are often the same too. Without this check, a forgotten
//! worker would report that all is well while the messages of the manifests wait.

use std::time::Duration;

use anyhow::{Context as _, bail};
use queuebox_api::status::{Readiness, WorkerStatus};
use queuebox_core::ports::Scope;
use tokio::time::{sleep, timeout};

use super::{ANSWER_MAX, read};
use crate::{manifests::Loaded, store::checked_store};

/// A worker reports its name for a moment after it has removed its row.
const LEAVING: Duration = Duration::from_secs(1);

/// A worker that has responded.
pub struct Worker<'a> {
    /// The URL of its management port.
    pub base: &'a str,
    pub status: &'a WorkerStatus,
    /// The user has named it with `--url`. The database may then be out of reach, as behind a port-forward.
    pub is_chosen: bool,
}

impl Worker<'_> {
    /// Fails if the worker belongs to other manifests. Of one that the user has chosen, it only warns.
    pub async fn confirm(&self, loaded: &Loaded) -> anyhow::Result<()> {
        match self.difference(loaded).await {
            None => {}
            Some(difference) if self.is_chosen => eprintln!("warning: {difference}"),
            Some(difference) => bail!(
                "{difference}. Stop it and start your own, or use --url with the management port of the worker that you mean"
            ),
        }
        Ok(())
    }

    /// What shows that the worker belongs to other manifests.
    pub async fn difference(&self, loaded: &Loaded) -> Option<String> {
        let (base, expected) = (self.base, &loaded.relay.name);
        let name = &self.status.relay.as_ref()?.name;
        if name != expected {
            return Some(format!("{base} is a worker of Relay {name}, not of {expected}"));
        }
        // A worker that is cut off from its database may have lost its row there.
        if self.is_chosen || self.status.database.failing.is_some() {
            return None;
        }
        let worker = self.status.worker.as_deref()?;
        match Box::pin(timeout(ANSWER_MAX, is_registered(worker, loaded)))
            .await
            .context("no response in time")
            .flatten()
        {
            Ok(true) => None,
            Ok(false) if self.has_left().await => None,
            Ok(false) => Some(format!("{base} is a worker that uses another database than these manifests")),
            Err(error) => {
                // Further lines are the statements that would create the tables.
                let error = format!("{error:#}");
                let reason = error.lines().next().unwrap_or_default();
                eprintln!("warning: cannot tell whether {base} uses the database of these manifests: {reason}");
                None
            }
        }
    }

    /// Whether its manifests differ from these. The hashes of the operator and of other releases are not comparable.
    pub fn has_other_content(&self, loaded: &Loaded) -> bool {
        let running = self.status.config.as_deref().and_then(|it| it.split_once('/'));
        let Some(((time, hash), (now, own_hash))) = running.zip(loaded.version.split_once('/')) else { return false };
        let is_local_run = time.len() == now.len();
        is_local_run && self.status.version == env!("CARGO_PKG_VERSION") && hash != own_hash
    }

    /// Whether it has given up its registration since it responded, as it does in a stop or a reload.
    async fn has_left(&self) -> bool {
        sleep(LEAVING).await;
        let later = read(&format!("{}/status", self.base)).await;
        !later.is_ok_and(|(later, _)| later.worker == self.status.worker && later.readiness == Readiness::Ready)
    }
}

async fn is_registered(worker: &str, loaded: &Loaded) -> anyhow::Result<bool> {
    let store = checked_store(loaded).await?;
    let ownership = store.ownership(Scope::Outbox).await;
    store.close().await;
    Ok(ownership?.workers.iter().any(|row| row.worker == worker))
}
