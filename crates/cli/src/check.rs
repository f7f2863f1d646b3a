//! `queuebox check`.

use std::sync::Arc;

use anyhow::bail;
use clap::Args;
use queuebox_api::{Problem, Problems, Report, SecretResolver, Target, check, checked::Relay};
use queuebox_core::routing::{Router, Rule};
use queuebox_engine::condition::{Condition, Subject, first_match};
use serde_json::{Value, json};

use crate::{
    manifests::{self, Given, WrongUsage},
    output::{Output, print_json},
    sample::Sample,
};

/// `queuebox check`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    given: Given,

    /// Check for Kubernetes: no SQLite, and env and file references only if spec.pod provides them.
    #[arg(long)]
    cluster: bool,

    /// Show which route and which destinations a message with this topic takes. The conditions of routes see
    /// --payload, --key and --header.
    #[arg(long, value_name = "TOPIC")]
    explain: Option<String>,

    #[command(flatten)]
    sample: Sample,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// Prints the result.
///
/// # Errors
/// All problems.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    if options.sample.is_given() && options.explain.is_none() {
        return Err(WrongUsage("--payload, --key and --header require --explain TOPIC".to_owned()).into());
    }
    let manifests = manifests::read(&options.given)?;
    let target = if options.cluster { Target::Cluster } else { Target::Local };
    let mut report = check(&manifests, target);
    let lacking = lacking(&report, options.given.relay.as_deref());
    // No problems, because the values here may only stand in for the real ones.
    let secrets: Arc<dyn SecretResolver> = Arc::new(manifests.secrets.clone());
    let odd = manifests::odd_secrets(&report.references, secrets.as_ref());
    let refused = report.relays.iter().filter_map(|relay| queuebox_catalog::connection_string_problem(relay, &secrets));
    let of_values: Vec<Problem> = refused.chain(odd).map(|message| Problem::of_file("", message)).collect();
    report.warnings.extend(of_values);
    let unsupported = report.relays.iter().flat_map(queuebox_catalog::unsupported);
    let unsupported: Vec<Problem> = unsupported.map(|error| Problem::of_file("", error.to_string())).collect();
    // Pods run the image, not this program.
    if options.cluster { &mut report.warnings } else { &mut report.problems }.extend(unsupported);
    if options.output == Output::Json && options.explain.is_none() {
        print_json(&json!({
            "problems": report.problems,
            "warnings": report.warnings,
            "relays": report.relays.iter().map(summary).collect::<Vec<_>>(),
        }))?;
        return match (report.problems.len(), lacking) {
            (0, None) => Ok(()),
            (0, Some(lacking)) => bail!("{lacking}"),
            (problems, _) => bail!("{problems} problem(s)"),
        };
    }
    for warning in &report.warnings {
        // Standard output of an explanation is the explanation.
        match options.explain {
            None => outln!("warning: {warning}"),
            Some(_) => eprintln!("warning: {warning}"),
        }
    }
    // A secret may be missing where the check runs, but not where QueueBox runs.
    for used in report.references.iter().filter(|_| target == Target::Local && options.explain.is_none()) {
        if let Some(absence) = manifests::absence(used, secrets.as_ref()) {
            eprintln!("note: {absence}; {}", used.effect_of_absence());
        }
    }
    if !report.problems.is_empty() {
        bail!("{} problem(s):\n{}", report.problems.len(), Problems(report.problems));
    }
    if let Some(topic) = &options.explain {
        let relay = report.into_relay(options.given.relay.as_deref())?;
        return explain(&relay, topic, &options.sample, options.output).await;
    }
    if let Some(lacking) = lacking {
        bail!("{lacking}");
    }
    let relays: Vec<String> = report
        .relays
        .iter()
        .map(|relay| {
            format!(
                "{}/{}: {} source(s), {} route(s), {} destination(s), on {}",
                relay.namespace,
                relay.name,
                relay.sources.len(),
                relay.routes.len(),
                relay.destinations.len(),
                relay.database.server.kind()
            )
        })
        .collect();
    outln!("{}", relays.join("\n"));
    outln!("No problems.");
    Ok(())
}

/// The manifests are valid, but contain nothing to run.
fn lacking(report: &Report, wanted: Option<&str>) -> Option<String> {
    let names: Vec<&str> = report.relays.iter().map(|relay| relay.name.as_str()).collect();
    match wanted {
        _ if names.is_empty() => {
            Some("no Relay found. A Relay names the database and its routes; `queuebox init` writes one".to_owned())
        }
        Some(wanted) if !names.contains(&wanted) => {
            Some(format!("Relay {wanted:?} not found; available: {}", names.join(", ")))
        }
        _ => None,
    }
}

/// The parts of a Relay.
fn summary(relay: &Relay) -> Value {
    json!({
        "namespace": relay.namespace,
        "name": relay.name,
        "sources": relay.sources.len(),
        "routes": relay.routes.len(),
        "destinations": relay.destinations.len(),
        "database": relay.database.server.kind(),
    })
}

/// The index of the route that takes the message, and those before it whose condition is false.
async fn route_of(relay: &Relay, topic: &str, sample: &Sample) -> anyhow::Result<(usize, Vec<usize>)> {
    let mut routes = Vec::new();
    for Rule { index, .. } in relay.routes.candidates(topic, None) {
        routes.push((index, relay.routes[index].when.as_deref().map(Condition::compile).transpose()?));
    }
    match routes.first() {
        None => bail!("no route matches topic {topic:?}: messages with it would become dead letters (no_route)"),
        Some((index, Some(_))) if !sample.is_given() => {
            let hint = "give a sample message with --payload, --key or --header";
            return Err(
                WrongUsage(format!("the route of topic {topic:?} depends on routes[{index}].when: {hint}")).into()
            );
        }
        Some(_) => {}
    }
    let subject = Subject {
        id: queuebox_core::Uuid::new_v4(),
        topic: topic.to_owned(),
        key: sample.key.clone(),
        headers: sample.headers()?,
        payload: Ok(sample.payload(relay.outbox.max_payload_bytes)?.into()),
        created_at_us: jiff::Timestamp::now().as_microsecond(),
    };
    match first_match(&routes, &subject).await {
        Ok(Some(found)) => Ok((found, routes.iter().map(|(index, _)| *index).filter(|index| *index < found).collect())),
        Ok(None) => {
            bail!("no condition for topic {topic:?} is true: the message would become a dead letter (no_route)")
        }
        Err(why) => bail!("the message would become a dead letter (condition): {why}"),
    }
}

/// The route and the destinations of a message.
async fn explain(relay: &Relay, topic: &str, sample: &Sample, output: Output) -> anyhow::Result<()> {
    let (index, skipped) = route_of(relay, topic, sample).await?;
    let route = &relay.routes[index];
    let pattern = route.topics.iter().find(|pattern| pattern.matches(topic)).map_or("", |pattern| pattern.as_str());
    let connector = |name: &String| relay.destinations.iter().find(|destination| destination.name == *name);
    if output == Output::Json {
        let destinations: Vec<Value> = route
            .destinations
            .iter()
            .map(|name| {
                let connector = connector(name).map(|destination| &destination.connector);
                json!({
                    "name": name,
                    "kind": connector.map(|connector| connector.kind()),
                    "endpoint": connector.map(|connector| connector.endpoint()),
                })
            })
            .collect();
        return print_json(&json!({
            "topic": topic, "route": index, "pattern": pattern, "destinations": destinations,
            "drop": route.destinations.is_empty(), "skipped": skipped,
        }));
    }
    for index in skipped {
        outln!("The condition of routes[{index}] is false.");
    }
    let condition = if route.when.is_some() { ", and its condition is true" } else { "" };
    outln!("Topic {topic:?} matches the pattern {pattern:?} of routes[{index}]{condition}.");
    if route.destinations.is_empty() {
        outln!("  -> dropped");
    }
    for name in &route.destinations {
        let text = connector(name).map_or_else(String::new, |destination| {
            format!(" ({}, {})", destination.connector.kind(), destination.connector.endpoint())
        });
        outln!("  -> {name}{text}");
    }
    if route.destinations.len() > 1 {
        outln!("Each destination receives every message. Order is kept per destination and key.");
    }
    Ok(())
}
