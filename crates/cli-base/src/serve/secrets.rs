//! Secrets that have no value at the start: refuses them, or waits for them.

use std::{sync::Arc, time::Duration};

use queuebox_admin::StartupRouter;
use queuebox_api::{
    Kind, SecretResolver,
    checked::{Relay, UsedReference},
};

use crate::{management, manifests};

/// How often to check for a missing secret.
const SECRET_PAUSE: Duration = Duration::from_secs(1);

/// Refuses references without a value. A worker that waits for them only warns.
pub(super) fn check(
    relay: &Relay,
    references: &[UsedReference],
    secrets: &Arc<dyn SecretResolver>,
    waits_for_secrets: bool,
) -> anyhow::Result<()> {
    let mut refused = Vec::new();
    for used in references.iter().filter(|used| manifests::belongs(relay, used)) {
        let Some(absence) = manifests::absence(used, secrets.as_ref()) else { continue };
        if used.is_previous() {
            // Users may delete the previous secret of a rotation before they remove its field.
            tracing::warn!("{absence}; {}", used.effect_of_absence());
        } else if !waits_for_secrets {
            refused.push(absence);
        } else if used.kind != Kind::Relay {
            // Secrets of the database are left to `wait`.
            tracing::warn!("{absence}; retrying until it exists");
        }
    }
    manifests::refuse_without_value(&refused)?;
    for oddity in manifests::odd_secrets(references, secrets.as_ref()) {
        tracing::warn!("{oddity}");
    }
    Ok(())
}

/// In a cluster a Secret may be created after the pod that needs it. Until then the worker is alive but not ready.
pub(super) async fn wait(
    relay: &Relay,
    references: &[UsedReference],
    secrets: &Arc<dyn SecretResolver>,
    startup: &StartupRouter,
) {
    let own: Vec<UsedReference> =
        references.iter().filter(|used| used.kind == Kind::Relay && used.name == relay.name).cloned().collect();
    let mut said = Vec::new();
    loop {
        let missing: Vec<String> =
            management::missing(&own, secrets).iter().map(|used| used.reference.to_string()).collect();
        if missing.is_empty() {
            return;
        }
        let text = format!("waiting for {}", missing.join(", "));
        startup.wait_for_database(&text, &missing);
        if missing != said {
            tracing::warn!("not ready: {text}");
            said = missing;
        }
        tokio::time::sleep(SECRET_PAUSE).await;
    }
}
