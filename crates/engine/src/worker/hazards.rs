//! Asks the store again and again for what hides messages although every statement succeeds.

use std::{sync::Arc, time::Duration};

use queuebox_core::ports::{
    Store,
    schema::Hazard,
    triggers::{PublishedTable, Search},
};
use tokio::{sync::watch, time::sleep};

const ASK_EVERY: Duration = Duration::from_secs(10);
/// Triggers are checked in every third round.
const ROUNDS_PER_TRIGGER_CHECK: usize = 3;

/// Runs until it is dropped. While the store cannot answer, its last answer stays.
pub(super) async fn watch_hazards(store: Arc<dyn Store>, known: watch::Sender<Vec<Hazard>>) {
    let (mut of_tables, mut of_triggers) = (Vec::new(), Vec::new());
    for round in (0..ROUNDS_PER_TRIGGER_CHECK).cycle() {
        match store.hazards().await {
            Ok(hazards) => of_tables = hazards,
            Err(fault) => tracing::debug!("cannot check the tables: {fault}"),
        }
        report(&known, &of_tables, &of_triggers);
        if round == 0 {
            match store.published_tables(Search::Recorded).await {
                Ok(tables) => of_triggers = tables.into_iter().filter_map(PublishedTable::hazard).collect(),
                Err(fault) => tracing::debug!("cannot check the triggers: {fault}"),
            }
            report(&known, &of_tables, &of_triggers);
        }
        sleep(ASK_EVERY).await;
    }
}

fn report(known: &watch::Sender<Vec<Hazard>>, of_tables: &[Hazard], of_triggers: &[Hazard]) {
    let hazards = [of_tables, of_triggers].concat();
    // Those that block are logged with all other causes.
    for new in hazards.iter().filter(|hazard| !hazard.is_blocking && !known.borrow().contains(hazard)) {
        tracing::warn!("{}; {}", new.detail, new.fix);
    }
    known.send_replace(hazards);
}
