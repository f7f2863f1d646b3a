//! The records of workers on the tables that a Relay leaves. A new worker gets them once, over HTTP.

use std::collections::BTreeSet;

use crate::{
    config::RelayConfig,
    outbox::evidence::{Connection, Deliveries, Evidence, routes::RouteChange},
    worker::peers::{self, WorkerRecord},
};

/// The part of a record that needs no login. It has the patterns of routes instead of topics.
pub fn summarize(own: &WorkerRecord, routes: &RouteChange) -> WorkerRecord {
    let patterns: BTreeSet<String> = own.delivered_topics().flat_map(|it| routes.patterns_of(it)).collect();
    let mut summary = WorkerRecord::default();
    for (connector, it) in &own.findings.connectors {
        let evidence = Evidence { deliveries: it.deliveries, is_in_use: it.is_in_use, ..Evidence::default() };
        summary.findings.connectors.insert(connector.clone(), evidence);
    }
    summary.rollout.routes = routes.digests(patterns.iter());
    summary.rollout.topics = patterns;
    summary
}

/// Reads a summary. Its worker checks no connections for this one, so each counts as working unless its deliveries fail.
pub fn parse(text: &str, config: &RelayConfig) -> Option<WorkerRecord> {
    let mut record = peers::parse(text, config)?;
    for evidence in record.findings.connectors.values_mut() {
        let fails = evidence.deliveries == Deliveries::Fail;
        evidence.connection = if fails { Connection::Fails(String::new()) } else { Connection::Works };
    }
    Some(record)
}
