//! What `queuebox doctor` says about the tables of `endpointsFrom`.

use queuebox_api::checked::Relay;
use queuebox_core::{
    Fault,
    ports::{Store, endpoints::Topics},
};

use super::{Finding, finding};
use crate::serve::check_endpoints;

pub(super) async fn examine(relay: &Relay, store: &dyn Store) -> Vec<Finding> {
    let errors = check_endpoints(relay, store).await.unwrap_or_else(|fault| vec![fault.detail]);
    let (level, texts) = match errors.is_empty() {
        true => ("warning", warnings(relay, store).await.unwrap_or_else(|fault| vec![fault.detail])),
        false => ("error", errors),
    };
    texts.iter().map(|text| finding("endpoints", level, text, None)).collect()
}

async fn warnings(relay: &Relay, store: &dyn Store) -> Result<Vec<String>, Fault> {
    let mut warnings = Vec::new();
    for from in relay.destinations.iter().filter_map(|destination| destination.endpoints()) {
        let (tables, table) = (store.endpoints()?, &from.table);
        for (_, topics) in tables.sample(&tables.describe(table).await?).await? {
            match topics {
                Topics::Invalid(why) => warnings.push(format!("the topics of an endpoint in {table} {why}")),
                Topics::Matching(patterns) if patterns.iter().any(|it| it.as_str() == "*") => warnings.push(format!(
                    "an endpoint in {table} subscribes to *, which matches only topics without a dot; ** means all topics"
                )),
                _ => {}
            }
        }
        if let Err(fault) = tables.failure_times(&[]).await {
            warnings.push(format!("disableAfter starts again whenever a worker does: {fault}"));
        }
    }
    warnings.sort_unstable();
    warnings.dedup();
    Ok(warnings)
}
