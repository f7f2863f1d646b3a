//! `queuebox doctor`: checks everything that a Relay needs, and prints a fix for each problem.
//!
//! Invariants: it writes nothing, waits at most [`PROBE_MAX`] for each server, and continues after a failure, so that
//! one run shows all problems.

mod connections;
mod endpoints;
mod retention;
mod secrets;

use std::{fmt::Write as _, sync::Arc, time::Duration};

use anyhow::bail;
use clap::Args;
use futures::future::join_all;
use queuebox::{container, last_relay};
use queuebox_admin::explain::Obstacles;
use queuebox_api::checked::Relay;
use queuebox_catalog::{BrokerSource, Catalog, open_store};
use queuebox_core::{
    Fault, FaultCode,
    ports::{
        Destination, Scope, Store,
        schema::{Finding, Level, MigrateOptions},
        triggers::{PublishedTable, Search, TriggerState},
        vanishing::UnseenInserts,
    },
    redact::redact,
};

use crate::{
    advice,
    manifests::{self, Given, Loaded},
    output::{Output, Progress, print_json},
    serve::{lacking_column, local_times, own_inserts, token_login_fix},
};

/// Time limit for checking one server.
const PROBE_MAX: Duration = Duration::from_secs(10);

/// `queuebox doctor`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    given: Given,

    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// Prints the findings.
///
/// # Errors Invalid manifests, or a problem that prevents the Relay from working.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let loaded = manifests::load(&options.given)?;
    let shown = Progress::of_time("Checking the database and the brokers", options.output);
    let (mut findings, destinations, sources) =
        tokio::join!(database(&loaded), destinations(&loaded), sources(&loaded));
    drop(shown);
    if let Some(file) = container::vanishing_database(&loaded.relay) {
        let level = if file.is_chosen { Level::Warning } else { Level::Error };
        findings.push(finding("volume", level, &file.detail, Some(&file.fix)));
    }
    findings.extend(secrets::examine(&loaded));
    findings.extend(destinations.into_iter().chain(sources));
    for finding in findings.iter_mut().filter(|finding| finding.level == Level::Error) {
        finding.detail = container::with_hint(&finding.detail);
    }
    match options.output {
        Output::Json => print_json(&advice::in_json(&findings)?)?,
        Output::Text => out!("{}", advice::in_lines(&lines(&findings))),
    }
    let errors = findings.iter().filter(|finding| finding.level == Level::Error).count();
    if errors > 0 {
        bail!("{errors} error(s) found");
    }
    Ok(())
}

async fn database(loaded: &Loaded) -> Vec<Finding> {
    if let Err(missing) = loaded.needs_database() {
        let fix = "start `queuebox run` once to create the file and its tables";
        return vec![finding("database", Level::Error, &missing.to_string(), Some(fix))];
    }
    let opened = match open_store(&loaded.relay, &loaded.secrets).await {
        Ok(opened) => opened,
        Err(fault) => return vec![unreachable_database(&fault)],
    };
    let store = opened.store;
    if let Err(fault) = store.ping().await
        && matches!(fault.code, FaultCode::Connection | FaultCode::Timeout | FaultCode::Login)
    {
        store.close().await;
        return vec![failed_database(&loaded.relay, &fault)];
    }
    let examining = async {
        let mut findings = store.examine().await?;
        findings.extend(connections::examine(&loaded.relay, store.as_ref()).await);
        findings.extend(opened.warnings.iter().map(|warning| finding("database URL", Level::Warning, warning, None)));
        if store.check().await.is_ok() {
            // Missing permissions and a damaged file are problems that have already been reported.
            findings.extend(messages(store.as_ref()).await.unwrap_or_default());
            findings.extend(pauses(&loaded.relay, store.as_ref()).await);
            findings.extend(inbox_owner(store.as_ref()).await);
            let inherited = last_relay::find_inherited(store.as_ref(), &loaded.relay).await.unwrap_or_default();
            findings.extend(inherited.map(|it| finding("other Relay", Level::Warning, &it, Some(last_relay::FIX))));
            let level = if loaded.relay.database.migrate { Level::Warning } else { Level::Error };
            findings
                .extend(lacking_column(&loaded.relay, store.as_ref()).map(|it| finding("columns", level, &it, None)));
            findings.extend(endpoints::examine(&loaded.relay, store.as_ref()).await);
            for hazard in local_times(&loaded.relay, store.as_ref()).await? {
                findings.push(finding("local times", Level::Error, &hazard.detail, Some(&hazard.fix)));
            }
            findings.extend(short_lived_owner(loaded, store.as_ref()).await);
            findings.extend(vanishing_rows(store.as_ref()).await);
            let inserts = own_inserts(&loaded.relay);
            findings.extend(store.refusal_of(inserts).map(|it| finding("columns", Level::Error, &it, None)));
            if inserts.forwards {
                findings
                    .extend(store.forwarding_problems().iter().map(|it| finding("columns", Level::Warning, it, None)));
            }
            findings.push(retention::judge(&loaded.relay));
        } else if loaded.relay.database.migrate {
            made_by_run(store.as_ref(), &mut findings).await;
        }
        Ok::<_, Fault>(findings)
    };
    // The checks may need a further connection.
    let limit = PROBE_MAX + loaded.relay.database.connect_timeout;
    let (server, examined) =
        tokio::join!(tokio::time::timeout(limit, store.unsupported_server()), tokio::time::timeout(limit, examining));
    let is_reachable = matches!(examined, Ok(Ok(_)));
    let mut examined = match examined {
        Ok(Ok(findings)) => findings,
        Ok(Err(fault)) => vec![failed_database(&loaded.relay, &fault)],
        Err(_) => {
            let silence = format!("no response within {}s", limit.as_secs());
            vec![unreachable_database(&Fault::transient(FaultCode::Timeout, silence))]
        }
    };
    if is_reachable {
        examined.extend(triggers(store.as_ref()).await);
    }
    store.close().await;
    if let Ok(Some(server)) = server {
        examined.retain(|finding| finding.check != server.check || finding.level != Level::Ok);
        examined.insert(0, server);
    }
    examined
}

/// Only a user name that the manifest reads from elsewhere can change under a running worker.
async fn short_lived_owner(loaded: &Loaded, store: &dyn Store) -> Option<Finding> {
    use queuebox_api::checked::{DatabaseLogin, DatabaseServer, Setting};
    let DatabaseServer::Postgres(server) = &loaded.relay.database.server else { return None };
    let DatabaseLogin::Parts { username: Setting::From(_), .. } = server.login else { return None };
    let owner = store.replaceable_owner().await.ok()??;
    let detail = format!(
        "the user {owner:?} owns the tables; if it is replaced, the next one cannot use them, and DROP OWNED drops them"
    );
    let fix =
        "give them to a lasting role with REASSIGN OWNED, and create each user with ALTER ROLE … SET ROLE to that role";
    Some(finding("owner", Level::Warning, &detail, Some(fix)))
}

/// One finding for each table whose changes are published.
async fn triggers(store: &dyn Store) -> Vec<Finding> {
    let of_table = |it: PublishedTable| {
        let level = match it.state {
            TriggerState::Publishing => Level::Ok,
            TriggerState::Outdated | TriggerState::Unchecked => Level::Warning,
            TriggerState::Broken => Level::Error,
        };
        let detail = it.problem.unwrap_or_else(|| format!("publishes {}", it.columns.join(", ")));
        finding(&format!("trigger {}", it.table), level, &detail, it.fix.as_deref())
    };
    let reason = match tokio::time::timeout(PROBE_MAX, store.published_tables(Search::All)).await {
        Ok(Ok(tables)) => return tables.into_iter().map(of_table).collect(),
        Ok(Err(fault)) => fault.detail,
        Err(_) => "no response within 10s".to_owned(),
    };
    let fix = "if you publish the changes of tables, try `queuebox trigger --list`";
    vec![finding("triggers", Level::Warning, &format!("not checked: {reason}"), Some(fix))]
}

/// One warning for each Destination whose messages wait although it may be reachable.
async fn pauses(relay: &Relay, store: &dyn Store) -> Vec<Finding> {
    let obstacles = Obstacles::new(relay, &store.pauses().await.unwrap_or_default());
    let paused = relay.destinations.iter().filter_map(|it| obstacles.at(&[&it.name]));
    paused.map(|why| finding("pauses", Level::Warning, why, None)).collect()
}

async fn vanishing_rows(store: &dyn Store) -> Option<Finding> {
    let hazard = store.unseen_inserts().await.ok()??.since(UnseenInserts::default())?;
    Some(finding("deleted rows", Level::Warning, &hazard.detail, Some(&hazard.fix)))
}

async fn inbox_owner(store: &dyn Store) -> Option<Finding> {
    match store.check_inbox_owner(false).await {
        Ok(hazard) => hazard.map(|it| finding("shared inbox", Level::Warning, &it.detail, Some(&it.fix))),
        Err(fault) => {
            (fault.code == FaultCode::SharedInbox).then(|| finding("shared inbox", Level::Error, &fault.detail, None))
        }
    }
}

/// Missing or old tables are not a problem if `queuebox run` may migrate.
async fn made_by_run(store: &dyn Store, findings: &mut [Finding]) {
    let can_migrate = store.migration_statements(MigrateOptions::default()).await.is_ok_and(|it| !it.is_empty());
    let mut wrong = findings.iter_mut().filter(|finding| finding.level == Level::Error);
    if let (true, Some(tables), None) = (can_migrate, wrong.next(), wrong.next())
        && ["tables", "schema"].contains(&tables.check.as_str())
    {
        tables.level = Level::Warning;
        tables.detail = "missing, or older than this release".to_owned();
        tables.fix = Some("start `queuebox run`, or run `queuebox migrate`".to_owned());
    }
}

/// Backlogs are counted up to this number.
const COUNT_BOUND: u64 = 100_000;

/// The workers, the backlog and the dead letters.
async fn messages(store: &dyn Store) -> Result<Vec<Finding>, Fault> {
    let (outbox, inbox) = (store.outbox_backlog(COUNT_BOUND).await?, store.inbox_backlog(COUNT_BOUND).await?);
    let workers = store.ownership(Scope::Outbox).await?.workers.iter().filter(|worker| worker.live).count();
    let workers = if workers == 0 && outbox.pending > 0 {
        let detail = format!("{} messages are waiting, but no worker is running", outbox.pending);
        finding("workers", Level::Warning, &detail, Some("start `queuebox run`"))
    } else {
        finding("workers", Level::Ok, &format!("{workers} running, {} messages pending", outbox.pending), None)
    };
    let dead: u64 = inbox.iter().map(|source| source.dead).sum();
    let letters = if outbox.dead + dead > 0 {
        let detail = format!("{} in the outbox, {dead} in the inbox", outbox.dead);
        let table = if outbox.dead == 0 { " --table inbox" } else { "" };
        let fix = format!(
            "see the reasons with `queuebox dead-letters list{table}`, resend with `queuebox dead-letters replay{table} --code CODE`"
        );
        finding("dead letters", Level::Warning, &detail, Some(&fix))
    } else {
        finding("dead letters", Level::Ok, "none", None)
    };
    Ok(vec![workers, letters])
}

fn failed_database(relay: &Relay, fault: &Fault) -> Finding {
    match token_login_fix(relay, fault) {
        Some(fix) => finding("database", Level::Error, &fault.detail, Some(fix)),
        None => unreachable_database(fault),
    }
}

fn unreachable_database(fault: &Fault) -> Finding {
    finding(
        "database",
        Level::Error,
        &fault.detail,
        Some("check that the database is running, and address, user and TLS in Relay.spec.database"),
    )
}

/// Connects to brokers, and checks everything that the manifests name there. An HTTP receiver gets a connection but no
/// request, since that would be a delivery.
async fn destinations(loaded: &Loaded) -> Vec<Finding> {
    let catalog = Catalog::new(&loaded.relay, loaded.secrets.clone());
    let worker = match catalog.worker(loaded.version.clone(), "doctor".to_owned(), None) {
        Ok(worker) => worker,
        Err(error) => return vec![finding("destinations", Level::Error, &error.to_string(), None)],
    };
    join_all(worker.relay.destinations.iter().map(|(name, destination)| probe(name, destination.port.clone()))).await
}

async fn probe(name: &str, port: Arc<dyn Destination>) -> Finding {
    let check = format!("destination {name}");
    if port.kind() == "http" {
        return examined(&check, ("Destination", "receiver"), "connected; no request was sent", port.examine()).await;
    }
    let mut finding = examined(&check, ("Destination", "broker"), CONNECTED, port.examine()).await;
    // The only remark of these is that the request was denied, which looks the same whether or not sending is allowed.
    if matches!(port.kind(), "sqs" | "sns") && finding.level == Level::Ok && finding.detail != CONNECTED {
        finding.level = Level::Warning;
        finding.fix = Some("sending may be denied too: allow that action, or try `queuebox send`".to_owned());
    }
    if finding.level == Level::Ok {
        finding = with_warning(finding, port.warning().await);
    }
    port.close().await;
    finding
}

/// Connects to the brokers of the sources, and takes no message.
async fn sources(loaded: &Loaded) -> Vec<Finding> {
    let sources = match Catalog::new(&loaded.relay, loaded.secrets.clone()).sources() {
        Ok(sources) => sources,
        Err(error) => return vec![finding("sources", Level::Error, &error.to_string(), None)],
    };
    let examine = async |broker: &BrokerSource| {
        let check = format!("source {}", broker.intake.name);
        let found = examined(&check, ("Source", "broker"), CONNECTED, broker.source.examine()).await;
        with_warning(found, broker.source.warning())
    };
    join_all(sources.brokers.iter().map(examine)).await
}

/// Adds a connector's warning to what its examination has found. An error stays as it is.
fn with_warning(found: Finding, warning: Option<String>) -> Finding {
    let Some(warning) = warning.filter(|_| found.level != Level::Error) else { return found };
    let detail = if found.detail == CONNECTED { warning } else { format!("{}; {warning}", found.detail) };
    Finding { level: Level::Warning, detail: redact(&detail), ..found }
}

const CONNECTED: &str = "connected; everything that the manifest names exists";

async fn examined(
    check: &str,
    (kind, server): (&str, &str),
    fine: &str,
    examining: impl Future<Output = Result<Option<String>, Fault>>,
) -> Finding {
    match tokio::time::timeout(PROBE_MAX, examining).await {
        Ok(Ok(None)) => finding(check, Level::Ok, fine, None),
        Ok(Ok(Some(remark))) => finding(check, Level::Ok, &format!("connected; {remark}"), None),
        Ok(Err(fault)) => {
            finding(check, Level::Error, &fault.detail, Some(&format!("check the {kind} and the {server}")))
        }
        Err(_) => finding(
            check,
            Level::Error,
            "no response within 10s",
            Some(&format!("check the network connection to the {server}")),
        ),
    }
}

fn finding(check: &str, level: Level, detail: &str, fix: Option<&str>) -> Finding {
    Finding { check: check.to_owned(), level, detail: redact(detail), fix: fix.map(str::to_owned) }
}

/// One result per line, followed by its fix, which can be copied.
fn lines(findings: &[Finding]) -> String {
    let mut text = String::new();
    for Finding { check, level, detail, fix } in findings {
        let level = match level {
            Level::Ok => "ok",
            Level::Warning => "warning",
            Level::Error => "error",
        };
        let _ = writeln!(text, "{level:8} {check}: {detail}");
        if let Some(fix) = fix {
            let _ = writeln!(text, "{:8} {}", "", fix.replace('\n', "\n         "));
        }
    }
    text
}
