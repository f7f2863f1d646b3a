//! The versions of the workers' configurations.

use queuebox_core::{pattern::Pattern, ports::lanes::WorkerRow};
use sha2::{Digest as _, Sha256};

use crate::{condition::Condition, config::RelayConfig};

/// `<number>/<content hash>/<hash of the routes>`.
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
    let hash = hex::encode(&hash.finalize()[..8]);
    format!("{}/{hash}", config.config_version)
}

/// Only the newest routes among the `working` workers may drop a message or say `no_route` (contract 7.1).
pub(super) fn has_newest_routes(own: &WorkerRow, working: &[&WorkerRow]) -> bool {
    let number = |row: &WorkerRow| row.config.split('/').next().and_then(|it| it.parse::<u64>().ok()).unwrap_or(0);
    let newest = working.iter().map(|row| number(row)).max().unwrap_or(0);
    let is_same = |row: &WorkerRow| row.config.split('/').zip(own.config.split('/')).skip(1).any(|(a, b)| a == b);
    working.contains(&own)
        && (number(own) >= newest || working.iter().filter(|row| number(row) == newest).all(|row| is_same(row)))
}
