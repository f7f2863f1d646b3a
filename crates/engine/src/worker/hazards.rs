//! Asks the store again and again for what hides messages although every statement succeeds.

use std::{sync::Arc, time::Duration};

use queuebox_core::ports::{Store, schema::Hazard};
use tokio::{sync::watch, time::sleep};

const ASK_EVERY: Duration = Duration::from_secs(10);

/// Runs until it is dropped. While the store cannot answer, its last answer stays.
pub(super) async fn watch_hazards(store: Arc<dyn Store>, known: watch::Sender<Vec<Hazard>>) {
    loop {
        match store.hazards().await {
            Ok(hazards) => {
                // Those that block are logged with all other causes.
                for new in hazards.iter().filter(|hazard| !hazard.is_blocking && !known.borrow().contains(hazard)) {
                    tracing::warn!("{}; {}", new.detail, new.fix);
                }
                known.send_replace(hazards);
            }
            Err(fault) => tracing::debug!("cannot check the tables: {fault}"),
        }
        sleep(ASK_EVERY).await;
    }
}
