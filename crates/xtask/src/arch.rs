//! The dependency rules: which crate may use which, and which crates may use a driver.
//!
//! The crates are listed here manually, because a new crate is a decision.

mod engine;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, bail};
use serde::Deserialize;

const STORES: [&str; 4] = ["queuebox-postgres", "queuebox-sqlite", "queuebox-mysql", "queuebox-sqlserver"];
const CONNECTORS: [&str; 6] =
    ["queuebox-http", "queuebox-rabbitmq", "queuebox-kafka", "queuebox-nats", "queuebox-aws", "queuebox-gcp"];
const SQL_CLIENT: &str = "queuebox-sql-client";
const SUPERVISOR: &str = "queuebox-supervisor";

/// What tests may use in addition, in every crate.
const FOR_TESTS: [&str; 2] = ["queuebox-testkit", "queuebox-conformance"];

/// The simulation judges the engine together with the operator's autoscaler, and with the causes that users see.
const IN_SIMULATION: [&str; 3] = ["queuebox-admin", "queuebox-api", "queuebox-operator"];

/// Crates that may use everything, because they put the parts together: the binary, the benchmarks and the end-to-end tests.
/// `features` has no code, and only names the others.
const COMPOSERS: [&str; 4] = ["queuebox", "queuebox-bench", "queuebox-features", "queuebox-tests"];

/// Drivers that only some crates may use.
const OWNED: [(&str, &[&str]); 16] = [
    // Benchmarks and tests create the topics, queues and streams that they fill.
    ("rdkafka", &["queuebox-kafka", "queuebox-bench", "queuebox-tests"]),
    ("lapin", &["queuebox-rabbitmq", "queuebox-bench", "queuebox-tests"]),
    ("async-nats", &["queuebox-nats", "queuebox-bench", "queuebox-tests"]),
    ("aws-config", &["queuebox-aws"]),
    ("aws-sdk-sns", &["queuebox-aws"]),
    ("aws-sdk-sqs", &["queuebox-aws"]),
    ("google-cloud-auth", &["queuebox-gcp"]),
    ("tiberius", &["queuebox-sqlserver", SQL_CLIENT, "queuebox-testkit"]),
    (
        "sqlx",
        &[
            "queuebox-sql",
            "queuebox-postgres",
            "queuebox-sqlite",
            "queuebox-mysql",
            "queuebox-cli-base",
            SQL_CLIENT,
            "queuebox-bench",
            "queuebox-inbox",
            "queuebox-inbox-contract",
        ],
    ),
    ("kube", &["queuebox-operator"]),
    ("kube-core", &["queuebox-api"]),
    ("kube-derive", &["queuebox-api"]),
    ("k8s-openapi", &["queuebox-api", "queuebox-operator"]),
    ("jsonata-core", &["queuebox-api", "queuebox-engine"]),
    // Libraries have errors of their own, with classes; a program may be content with text.
    (
        "anyhow",
        &["queuebox", "queuebox-cli-base", "queuebox-bench", "queuebox-lab", SQL_CLIENT, "queuebox-testkit", "xtask"],
    ),
    // One provider of cryptography: aws-lc through rustls.
    ("ring", &[]),
];

/// What `core` must not use: it has no runtime, no clock and no I/O.
const NOT_IN_CORE: [&str; 6] = ["tokio", "hyper", "reqwest", "axum", "kube", "sqlx"];

/// The crates of the workspace that a crate may use; `None` for an unknown crate.
fn may_see(krate: &str) -> Option<BTreeSet<&'static str>> {
    let core = "queuebox-core";
    let seen: Vec<&'static str> = match krate {
        // The client library is published alone.
        "queuebox-core" | "queuebox-pages" | "queuebox-testkit" | "queuebox-inbox" | "xtask" | SUPERVISOR => vec![],
        "queuebox-inbox-contract" => vec!["queuebox-inbox"],
        "queuebox-api" | "queuebox-sql" | "queuebox-conformance" | "queuebox-connect" | "queuebox-tls" => vec![core],
        "queuebox-engine" => vec![core, SUPERVISOR],
        krate if STORES.contains(&krate) => vec![core, SUPERVISOR, "queuebox-sql"],
        krate if CONNECTORS.contains(&krate) => vec![core, SUPERVISOR, "queuebox-connect", "queuebox-tls"],
        // The engine only for the types that it is configured with: the catalog turns manifests into them.
        "queuebox-catalog" => {
            [&[core, "queuebox-api", "queuebox-engine", "queuebox-sql"][..], &STORES, &CONNECTORS].concat()
        }
        // `./dev run` waits for all of these to compile.
        "queuebox-cli-base" => vec![
            core,
            SUPERVISOR,
            "queuebox-admin",
            "queuebox-api",
            "queuebox-catalog",
            "queuebox-engine",
            "queuebox-http",
        ],
        "queuebox-admin" => vec![core, SUPERVISOR, "queuebox-api", "queuebox-engine", "queuebox-pages"],
        // What users write is all that it knows of QueueBox: workers are seen through their management port.
        "queuebox-operator" => vec![SUPERVISOR, "queuebox-api", "queuebox-pages"],
        // The real engine on real databases, without manifests.
        "queuebox-lab" => [&[core, "queuebox-engine", SQL_CLIENT][..], &STORES].concat(),
        SQL_CLIENT => vec!["queuebox-sql", "queuebox-sqlserver"],
        _ => return None,
    };
    Some(seen.into_iter().collect())
}

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    /// Absent for an ordinary dependency.
    kind: Option<String>,
    /// Set for a dependency within the workspace.
    path: Option<String>,
}

impl Dependency {
    fn for_tests(&self) -> bool {
        self.kind.as_deref() == Some("dev")
    }
}

/// All violations of the rules.
pub fn check() -> Result<Vec<String>> {
    let output = crate::cargo().args(["metadata", "--no-deps", "--format-version", "1"]).output()?;
    if !output.status.success() {
        bail!("cargo metadata: {}", String::from_utf8_lossy(&output.stderr));
    }
    let metadata: Metadata = serde_json::from_slice(&output.stdout).context("cargo metadata")?;
    Ok(metadata.packages.iter().flat_map(violations).chain(engine::check()?).collect())
}

fn violations(package: &Package) -> Vec<String> {
    let krate = package.name.as_str();
    let mut found = Vec::new();
    let composes = COMPOSERS.contains(&krate);
    let seen = may_see(krate).unwrap_or_default();
    if !composes && may_see(krate).is_none() {
        found.push(format!("unknown crate {krate}: add it to crates/xtask/src/arch.rs with what it may use"));
        return found;
    }
    for dependency in &package.dependencies {
        let name = dependency.name.as_str();
        let allowed = match dependency.path {
            Some(_) if dependency.for_tests() && FOR_TESTS.contains(&name) => true,
            Some(_) if dependency.for_tests() && krate == "queuebox-engine" && IN_SIMULATION.contains(&name) => true,
            Some(_) => composes || seen.contains(name),
            None => foreign_allowed(krate, name, dependency.for_tests()),
        };
        if !allowed {
            found.push(format!("{krate} must not depend on {name}"));
        }
    }
    found
}

fn foreign_allowed(krate: &str, name: &str, for_tests: bool) -> bool {
    if krate == "queuebox-core" && NOT_IN_CORE.contains(&name) && !for_tests {
        return false;
    }
    // Tests look at the world with the drivers of others.
    let owners: BTreeMap<&str, &[&str]> = OWNED.into_iter().collect();
    for_tests || owners.get(name).is_none_or(|owners| owners.contains(&krate))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(name: &str, dependencies: &[(&str, Option<&str>, bool)]) -> Package {
        let dependencies = dependencies.iter().map(|(name, kind, own)| Dependency {
            name: (*name).into(),
            kind: kind.map(String::from),
            path: own.then(String::new),
        });
        Package { name: name.into(), dependencies: dependencies.collect() }
    }

    #[test]
    fn a_connector_sees_neither_the_engine_nor_another_connector() {
        let package = package(
            "queuebox-kafka",
            &[
                ("queuebox-core", None, true),
                ("queuebox-engine", None, true),
                ("queuebox-nats", Some("dev"), true),
                ("queuebox-testkit", Some("dev"), true),
                ("rdkafka", None, false),
            ],
        );
        assert_eq!(
            violations(&package),
            ["queuebox-kafka must not depend on queuebox-engine", "queuebox-kafka must not depend on queuebox-nats",]
        );
    }

    #[test]
    fn drivers_have_owners_and_core_has_no_runtime() {
        assert_eq!(violations(&package("queuebox-engine", &[("rdkafka", None, false)])).len(), 1);
        assert_eq!(violations(&package("queuebox-core", &[("tokio", None, false)])).len(), 1);
        assert!(violations(&package("queuebox-core", &[("tokio", Some("dev"), false)])).is_empty());
        assert!(violations(&package("queuebox-tests", &[("rdkafka", Some("dev"), false)])).is_empty());
    }

    #[test]
    fn an_unknown_crate_is_named() {
        assert!(violations(&package("queuebox-new", &[]))[0].contains("unknown crate queuebox-new"));
    }
}
