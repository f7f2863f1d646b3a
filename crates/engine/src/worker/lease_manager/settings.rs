//! What users and other workers have set in the database: pauses, and the versions of configurations.

use queuebox_core::{
    Fault,
    pattern::Pattern,
    ports::{Scope, lanes::LaneOwnership},
};
use sha2::{Digest as _, Sha256};

use super::LeaseManager;
use crate::{condition::Condition, config::RelayConfig, outbox::dispatcher::Command};

/// `<number>/<content hash>/<hash of the routes>`. Earlier releases write and read only the first two parts.
pub(super) fn version(config: &RelayConfig) -> String {
    let mut hash = Sha256::new();
    for route in &config.routes {
        let topics: Vec<&str> = route.topics.iter().map(Pattern::as_str).collect();
        hash.update(
            serde_json::json!([topics, route.when.as_ref().map(Condition::source), route.destinations]).to_string(),
        );
        if !route.former_names.is_empty() {
            hash.update(serde_json::json!(route.former_names).to_string());
        }
    }
    for (name, _) in config.destinations.iter().filter(|(_, destination)| destination.endpoints.is_some()) {
        hash.update(format!("{name}/"));
    }
    let hash: String = hash.finalize().iter().take(8).map(|byte| format!("{byte:02x}")).collect();
    format!("{}/{hash}", config.config_version)
}

impl LeaseManager {
    /// Before lanes are taken: a paused destination gets nothing, also right after a restart.
    pub(super) async fn read_pauses(&mut self) -> Result<(), Fault> {
        let pauses = self.parts.store.pauses().await?;
        if pauses != self.pauses {
            let _ = self.parts.commands.send(Command::Pauses(pauses.clone()));
            self.pauses = pauses;
        }
        Ok(())
    }

    /// Only the newest routes among the live workers of the Relay may drop a message or say `no_route` (contract 7.1).
    pub(super) fn compare_configs(&self, survey: &LaneOwnership, name: &str) {
        let mine = &self.version;
        let number = |config: &str| config.split('/').next().and_then(|number| number.parse::<u64>().ok()).unwrap_or(0);
        // A new worker that waits without any lanes takes no part in the work.
        let waiting = self.parts.health.without_lanes(Scope::Inbox, name);
        let of_relay = || survey.workers.iter().filter(|it| it.live && it.relay_uid == self.parts.config.relay_uid);
        let live = || of_relay().filter(|it| !waiting.contains(&it.worker.as_str()));
        let newest = live().map(|worker| number(&worker.config)).max().unwrap_or(0);
        let same = |config: &str| config.split('/').zip(mine.split('/')).skip(1).any(|(theirs, ours)| theirs == ours);
        let may = number(mine) >= newest
            || live().filter(|worker| number(&worker.config) == newest).all(|worker| same(&worker.config));
        let _ = self.parts.commands.send(Command::NewestConfig(may && !waiting.contains(&name)));
        let workers = live().count();
        self.parts.state.send_if_modified(|state| std::mem::replace(&mut state.workers, workers) != workers);
    }
}
