//! What `queuebox doctor` says about the tables of `endpointsFrom`.

use std::collections::BTreeMap;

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
        let mut ids_by_warning = BTreeMap::<String, Vec<String>>::new();
        for endpoint in tables.sample(&tables.describe(table).await?).await? {
            let warning = match endpoint.topics {
                Topics::Invalid(why) => format!("the topics of an endpoint in {table} {why}"),
                Topics::Ambiguous(_) => format!(
                    "the topics of an endpoint in {table} look like a number or a list without commas; use an array of strings"
                ),
                Topics::Matching(patterns) if patterns.iter().any(|it| it.as_str() == "*") => format!(
                    "an endpoint in {table} subscribes to *, which matches only topics without a dot; ** means all topics"
                ),
                _ => continue,
            };
            ids_by_warning.entry(warning).or_default().push(endpoint.id);
        }
        for (warning, mut ids) in ids_by_warning {
            ids.sort_unstable();
            let others = if ids.len() > 1 { format!(" and {} more", ids.len() - 1) } else { String::new() };
            warnings.push(format!("{warning} (id {:?}{others})", ids[0]));
        }
        if let Err(fault) = tables.failure_times(&[]).await {
            warnings.push(format!("disableAfter starts again whenever a worker does: {fault}"));
        }
    }
    warnings.sort_unstable();
    warnings.dedup();
    Ok(warnings)
}
