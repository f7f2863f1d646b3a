//! Asks the store again and again for what hides messages although every statement succeeds.

use std::{sync::Arc, time::Duration};

use queuebox_core::ports::{
    Store,
    schema::{Connections, Hazard, HazardKind},
    triggers::{PublishedTable, Search},
    vanishing::UnseenInserts,
};
use tokio::{sync::watch, time::sleep};

use crate::{config::RelayConfig, outbox::changes::follow_triggers};

const ASK_EVERY: Duration = Duration::from_secs(10);
/// Triggers are checked in every third round.
const ROUNDS_PER_TRIGGER_CHECK: usize = 3;

/// Runs until it is dropped. While the store cannot answer, its last answer stays.
pub(super) async fn watch_hazards(relay: Arc<RelayConfig>, store: Arc<dyn Store>, known: watch::Sender<Vec<Hazard>>) {
    let (mut of_tables, mut of_triggers) = (Vec::new(), Vec::new());
    let mut first_unseen = None;
    for round in (0..ROUNDS_PER_TRIGGER_CHECK).cycle() {
        match store.hazards().await {
            Ok(mut hazards) => {
                hazards.extend(full_server(&*store).await);
                hazards.extend(vanishing_rows(&*store, &mut first_unseen).await);
                of_tables = hazards;
            }
            Err(fault) => tracing::debug!("cannot check the tables: {fault}"),
        }
        report(&known, &of_tables, &of_triggers);
        if round == 0 {
            follow_triggers(&*store, &relay).await;
            match store.published_tables(Search::Recorded).await {
                Ok(tables) => of_triggers = tables.into_iter().filter_map(PublishedTable::hazard).collect(),
                Err(fault) => tracing::debug!("cannot check the triggers: {fault}"),
            }
            report(&known, &of_tables, &of_triggers);
        }
        sleep(ASK_EVERY).await;
    }
}

/// `first` has the counters from when the newest rows were first missing. Retention may have deleted those.
async fn vanishing_rows(store: &dyn Store, first: &mut Option<UnseenInserts>) -> Option<Hazard> {
    let Some(unseen) = store.unseen_inserts().await.ok()? else {
        *first = None;
        return None;
    };
    unseen.since(*first.get_or_insert(unseen))
}

/// The workers keep their connections, so it is the application that the server refuses.
async fn full_server(store: &dyn Store) -> Option<Hazard> {
    let Connections { max, open, ours } = store.connections().await.ok()??;
    let (detail, fix) = if ours * 2 >= open {
        ("QueueBox holds most of them", "lower database.poolSize or the number of workers, or raise max_connections")
    } else {
        ("other programs hold most of them", "end some of those, or raise max_connections")
    };
    let detail = format!("all {max} connections that max_connections allows are in use, and {detail}");
    (open >= max).then(|| Hazard { kind: HazardKind::DatabaseFull, detail, fix: fix.to_owned(), is_blocking: false })
}

fn report(known: &watch::Sender<Vec<Hazard>>, of_tables: &[Hazard], of_triggers: &[Hazard]) {
    let hazards = [of_tables, of_triggers].concat();
    // Those that block are logged with all other causes.
    for new in hazards.iter().filter(|hazard| !hazard.is_blocking && !known.borrow().contains(hazard)) {
        tracing::warn!("{}; {}", new.detail, new.fix);
    }
    known.send_replace(hazards);
}
