//! The part of `queuebox explain` that names customers' endpoints. It needs the database, and so the manifests.

use queuebox_admin::endpoints::{self, Summary};

use super::duration;
use crate::{manifests::Loaded, store::checked_store};

const NAMED_MAX: usize = 10;

/// One line for each endpoint that fails, or was disabled recently.
pub async fn lines(loaded: &Loaded) -> anyhow::Result<String> {
    if loaded.relay.destinations.iter().all(|destination| destination.endpoints().is_none()) {
        return Ok(String::new());
    }
    let store = checked_store(loaded).await?;
    let found = endpoints::troubled(store.as_ref(), &loaded.relay, NAMED_MAX).await?;
    let more = found.has_more.then(|| "The console lists further endpoints.\n".to_owned());
    Ok(found.failing.iter().chain(&found.disabled).map(line).chain(more).collect())
}

fn line(endpoint: &Summary) -> String {
    let state = match (endpoint.disabled_for(), &endpoint.failing) {
        (None, Some(it)) => {
            format!("failing for {}, at first with {}", duration(it.failing_for_us as f64 / 1e6), it.first_error)
        }
        (time, _) => format!("disabled for {}", duration(time.unwrap_or_default().as_secs_f64())),
    };
    let whose =
        endpoint.row.as_ref().map(|row| format!(" (tenant {:?}, {})", row.tenant, row.host)).unwrap_or_default();
    format!("Endpoint {:?} of Destination {}{whose}: {state}.\n", endpoint.id, endpoint.destination)
}
