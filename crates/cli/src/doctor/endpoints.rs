//! What `queuebox doctor` says about the tables of `endpointsFrom`.

use std::collections::{BTreeMap, BTreeSet};

use queuebox_api::checked::{Destination, Relay};
use queuebox_core::{
    Fault,
    ports::{
        Store,
        endpoints::{By, EndpointTable, Endpoints, LIST_MAX, OTHER_WILDCARD, SampledEndpoint, Topics},
        schema::Level,
    },
};

use super::{Finding, finding};
use crate::serve::{check_access, check_endpoints};

pub(super) async fn examine(relay: &Relay, store: &dyn Store) -> Vec<Finding> {
    let errors = check_endpoints(relay, store).await.unwrap_or_else(|fault| vec![fault.detail]);
    let (level, texts) = match errors.is_empty() {
        true => (Level::Warning, warnings(relay, store).await.unwrap_or_else(|fault| vec![fault.detail])),
        false => (Level::Error, errors),
    };
    let mut findings: Vec<_> = texts.iter().map(|text| finding("endpoints", level, text, None)).collect();
    findings.extend(access(relay, store).await);
    if let Err(fault) = check_access(relay, store).await {
        findings.push(finding("anonymous roles", Level::Error, &fault.detail, None));
    }
    findings
}

/// Examines each table once. One that cannot be described has its error already.
async fn access(relay: &Relay, store: &dyn Store) -> Vec<Finding> {
    let Ok(tables) = store.endpoints() else { return Vec::new() };
    let named = relay.destinations.iter().filter_map(|destination| destination.endpoints());
    let named: BTreeSet<_> = named.map(|from| (&from.table, from.headers_column.as_deref())).collect();
    let mut findings = Vec::new();
    for (name, headers_column) in named {
        if let Ok(table) = tables.describe(name, headers_column).await {
            findings.extend(tables.examine_access(&table).await);
        }
    }
    findings
}

async fn warnings(relay: &Relay, store: &dyn Store) -> Result<Vec<String>, Fault> {
    let mut warnings = Vec::new();
    for (destination, from) in relay.destinations.iter().filter_map(|it| Some((it, it.endpoints()?))) {
        let (tables, table) = (store.endpoints()?, &from.table);
        let mut ids_by_warning = BTreeMap::<String, Vec<String>>::new();
        let described = tables.describe(table, from.headers_column.as_deref()).await?;
        let sample = tables.sample(&described).await?;
        warnings.extend(secrets_and_headers(destination, &*tables, &described, &sample).await);
        for endpoint in sample {
            let warning = match endpoint.topics {
                Topics::Invalid(why) => format!("the topics of an endpoint in {table} {why}"),
                topics if topics.has_other_wildcard() => {
                    format!("the topics of an endpoint in {table} {OTHER_WILDCARD}")
                }
                Topics::Ambiguous(_) => format!(
                    "the topics of an endpoint in {table} look like a number or a list without commas; use an array of strings"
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
    }
    warnings.sort_unstable();
    warnings.dedup();
    Ok(warnings)
}

/// Counts the endpoints with each problem.
async fn secrets_and_headers(
    destination: &Destination,
    tables: &dyn Endpoints,
    table: &EndpointTable,
    sample: &[SampledEndpoint],
) -> Vec<String> {
    let ids: BTreeSet<_> = sample.iter().filter_map(|it| table.id.normalize(&it.id)).collect();
    let ids: Vec<&str> = ids.iter().map(|id| &**id).collect();
    let rows = match tables.find(table, By::Id, &ids).await {
        Ok(rows) => rows,
        Err(fault) => return vec![format!("cannot read the secrets in {}: {fault}", table.name)],
    };
    let mut ids_by_warning = BTreeMap::<String, BTreeSet<&str>>::new();
    for row in &rows {
        for warning in queuebox_catalog::examine_endpoint(destination, row) {
            ids_by_warning.entry(warning).or_default().insert(&row.id);
        }
    }
    let which = if sample.len() < LIST_MAX { "enabled" } else { "sampled" };
    let line = |(warning, own): (String, BTreeSet<&str>)| {
        let example = own.first().copied().unwrap_or_default();
        format!(
            "{} of {} {which} endpoints of {}, such as {example:?}: {warning}",
            own.len(),
            ids.len(),
            destination.name
        )
    };
    ids_by_warning.into_iter().map(line).collect()
}
