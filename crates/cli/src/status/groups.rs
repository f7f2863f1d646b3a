//! The part of `queuebox explain` that names groups. It needs the admin API, and so the manifests with its login.

use queuebox_api::status::GroupStatus;
use serde::Deserialize as _;

use super::{admin_api, duration};
use crate::manifests::Loaded;

/// One line for each of the groups that fail or wait most. Empty if the manifests have no groups or no admin API.
pub async fn lines(base: &str, loaded: &Loaded) -> anyhow::Result<String> {
    let has_groups = loaded.relay.destinations.iter().any(|destination| destination.settings.group_by.is_some());
    if loaded.relay.admin.is_none() || !has_groups {
        return Ok(String::new());
    }
    let response = admin_api::get(base, "fairness", Some(loaded)).await?;
    Ok(Vec::<GroupStatus>::deserialize(&response["groups"])?.iter().map(line).collect())
}

fn line(group: &GroupStatus) -> String {
    let mut parts = vec![group.state().to_lowercase()];
    if group.waiting_for_seconds > 0 {
        parts.push(format!("behind for {}", duration(group.waiting_for_seconds as f64)));
    }
    if let Some(error) = &group.last_error {
        parts.push(format!("failures in a row: {}, the last one: {error:?}", group.failures));
    }
    format!("Group {:?} of Destination {}: {}.\n", group.group, group.destination, parts.join(", "))
}
