//! The database at the start: waits for it, migrates it and checks it.

use std::{sync::Arc, time::Duration};

use anyhow::bail;
use queuebox_admin::StartupRouter;
use queuebox_api::{
    SecretResolver,
    checked::{DatabaseLogin, DatabaseServer, Relay, Source},
    status::CONFIRMED_AFTER,
};
use queuebox_catalog::{Opened, database_address, open_store};
use queuebox_core::{
    Class, Fault, FaultCode,
    message::{Consumption, State},
    ports::{
        Scope, Store,
        endpoints::By,
        schema::{Hazard, OwnInserts, SchemaReport},
    },
    retry::Backoff,
    settings::BodyMode,
    tables::ENDPOINT,
};
use queuebox_engine::find_changes;
use tokio::time::Instant;

use super::{
    migration::{self, Migration},
    rollout::tables::{Finding, TableCheck},
};
use crate::{container, last_relay};

/// A database that a worker can run on.
pub(super) struct Usable {
    pub database: Opened,
    pub schema: SchemaReport,
    pub shared_inbox: Option<Hazard>,
    pub migration: Option<Migration>,
}

/// Pauses between attempts to reach the database.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
/// Pause after a refused login.
const LOGIN_PAUSE: Duration = Duration::from_secs(10);
/// Pause while the running workers use other tables, or have not returned from an outage.
const OTHER_TABLES_PAUSE: Duration = Duration::from_secs(3);

/// Opens the database, waiting up to `startupTimeout` for it. Then migrates and checks it.
///
/// A pod waits as long as it takes. If it ended, the kubelet's back-off would outlast an outage or a wrong password by up
/// to five minutes.
pub(super) async fn open(
    relay: &Relay,
    secrets: &Arc<dyn SecretResolver>,
    startup: &StartupRouter,
    is_pod: bool,
    mut tables: Option<&mut TableCheck<'_>>,
) -> anyhow::Result<Usable> {
    let (begun, mut differs_since) = (Instant::now(), None);
    let mut backoff = BACKOFF;
    loop {
        let fault = match try_open(relay, secrets, startup, tables.as_deref_mut()).await {
            Ok(opened) => return Ok(opened),
            Err(fault) => fault,
        };
        if is_pod && fault.code == FaultCode::Login {
            startup.wait_for_login(&fault.detail);
            tracing::warn!("database refuses the login, retrying: {}", fault.detail);
            tokio::time::sleep(LOGIN_PAUSE).await;
            continue;
        }
        if fault.code == FaultCode::OtherTables {
            if differs_since.is_none() {
                tracing::warn!("not ready, leaving the work to the running workers: {}", fault.detail);
            }
            if differs_since.get_or_insert_with(Instant::now).elapsed() >= CONFIRMED_AFTER {
                startup.block_other_tables(&fault.detail);
            } else {
                startup.report_step(&fault.detail);
            }
            tokio::time::sleep(OTHER_TABLES_PAUSE).await;
            continue;
        }
        if fault.code == FaultCode::AwaitsOthers {
            startup.report_step(&fault.detail);
            tokio::time::sleep(OTHER_TABLES_PAUSE).await;
            continue;
        }
        if fault.class == Class::Misconfigured {
            bail!("{}", fault.detail);
        }
        let (pause, limit) = (backoff.pause(), relay.database.startup_timeout);
        if !is_pod && begun.elapsed() + pause >= limit {
            bail!(
                "no connection to the database within database.startupTimeout ({}): {}",
                queuebox_api::format_duration(limit),
                fault.detail
            );
        }
        tables.iter_mut().for_each(|tables| tables.note_outage());
        startup.wait_for_database(&fault.detail, &[]);
        let what = match fault.code {
            FaultCode::ReadOnly => "read-only",
            FaultCode::Busy | FaultCode::Lock => "locked by another process",
            _ => "unavailable",
        };
        tracing::warn!("database {what}, retrying: {}", container::with_hint(&fault.detail));
        tokio::time::sleep(pause).await;
    }
}

/// Names the database for the log, without its login.
pub(super) fn name(relay: &Relay, secrets: &Arc<dyn SecretResolver>) -> String {
    let place = match &relay.database.server {
        DatabaseServer::Sqlite { path, .. } => std::path::absolute(path).ok().map(|it| it.display().to_string()),
        _ => database_address(relay, secrets),
    };
    format!("{} {}", relay.database.server.kind(), place.unwrap_or_default())
}

/// Tells users of a SQLite file that they may not expect, or may lose.
///
/// # Errors
/// The file will vanish, and the manifest does not name it.
pub(super) fn check_local_file(relay: &Relay) -> anyhow::Result<()> {
    match container::vanishing_database(relay) {
        Some(file) if file.is_chosen => tracing::warn!("{}; {}", file.detail, file.fix),
        Some(file) => bail!("the Relay names no database, and {}; {}", file.detail, file.fix),
        None => {}
    }
    if let DatabaseServer::Sqlite { path, is_default: true, .. } = &relay.database.server {
        tracing::info!(
            "the Relay names no database, so it uses the local SQLite file {path}; set Relay.spec.database for yours"
        );
    }
    Ok(())
}

/// One attempt of [`open`].
pub(super) async fn try_open(
    relay: &Relay,
    secrets: &Arc<dyn SecretResolver>,
    startup: &StartupRouter,
    tables: Option<&mut TableCheck<'_>>,
) -> Result<Usable, Fault> {
    let database = open_store(relay, secrets).await?;
    let store = database.store.clone();
    let opened = async {
        store.ping().await?;
        if let Some(tables) = tables {
            let why =
                "the running workers use other tables: check spec.database, or name their database in its movedFrom";
            match tables.compare(&*store).await {
                Finding::Usable => {}
                Finding::OtherTables => return Err(Fault::transient(FaultCode::OtherTables, why)),
                Finding::Unknown => {
                    return Err(Fault::transient(
                        FaultCode::AwaitsOthers,
                        "it waits for the running workers to reconnect",
                    ));
                }
                Finding::Unlisted => {
                    let why = "it waits for the DNS to list the workers of this Relay";
                    return Err(Fault::transient(FaultCode::AwaitsOthers, why));
                }
            }
        }
        if let Some(server) = store.unsupported_server().await {
            tracing::warn!("{}", server.detail);
        }
        let mut migration = None;
        if relay.database.migrate {
            match migration::start(&store, |step| startup.report_step(step)).await {
                Ok(unfinished) => migration = unfinished,
                // A login that may not change tables can still work on them.
                Err(fault) if fault.code == FaultCode::Permission => match store.check().await {
                    Ok(_) => tracing::warn!("cannot migrate, using the tables as they are: {}", fault.detail),
                    Err(lack) if lack.code == FaultCode::IncompleteSchema => return Err(lack),
                    Err(_) => return Err(fault),
                },
                Err(fault) => return Err(fault),
            }
        }
        let mut report = store.check().await?;
        let has_endpoints = relay.destinations.iter().any(|destination| destination.endpoints().is_some());
        let awaits_endpoints = has_endpoints && report.version < ENDPOINT.since;
        if let Some(unfinished) =
            migration.as_mut().filter(|_| awaits_endpoints || lacking_column(relay, store.as_ref()).is_some())
        {
            unfinished.finish(|step| startup.report_step(step)).await?;
            report = store.check().await?;
        }
        if let Some(lack) = lacking_column(relay, store.as_ref()).or_else(|| store.refusal_of(own_inserts(relay))) {
            return Err(Fault::misconfigured(FaultCode::Schema, lack));
        }
        check_access(relay, store.as_ref()).await?;
        if let Some(hazard) = local_times(relay, store.as_ref()).await?.first() {
            return Err(hazard.refusal("local_times"));
        }
        for problem in check_endpoints(relay, store.as_ref()).await? {
            tracing::warn!("{problem}");
        }
        if own_inserts(relay).forwards {
            store.forwarding_problems().iter().for_each(|problem| tracing::warn!("{problem}"));
        }
        let shared_inbox = store.check_inbox_owner(true).await?;
        shared_inbox.iter().for_each(|hazard| tracing::warn!("{}; {}", hazard.detail, hazard.fix));
        if let Ok(Some(found)) = last_relay::find_inherited(store.as_ref(), relay).await {
            tracing::warn!("{found}; {}", last_relay::FIX);
        }
        // A worker without its rights starts, and names them.
        last_relay::record(store.as_ref(), relay).await.ok();
        find_changes(store.as_ref(), relay.holdings(), &[State::Pending, State::Processing, State::Dead]).await;
        // A counter that is behind is raised before the worker is ready. The worker asks again, and reports the rest.
        store.hazards().await.ok();
        Ok((report, shared_inbox, migration))
    };
    match opened.await {
        Ok((report, shared_inbox, migration)) => {
            for note in &report.notes {
                tracing::info!("{note}");
            }
            Ok(Usable { database, schema: report, shared_inbox, migration })
        }
        Err(fault) => {
            store.close().await;
            Err(add_field_hint(relay, fault))
        }
    }
}

/// A setting that needs a column which the tables lack, and what adds that column.
pub fn lacking_column(relay: &Relay, store: &dyn Store) -> Option<String> {
    let has_bytes = |source: &&Source| {
        source.settings.body_mode == BodyMode::Bytes && source.settings.consumption == Consumption::Push
    };
    if let Some((source, lack)) = relay.sources.iter().find(has_bytes).zip(store.lack("inbox", "payload_bytes")) {
        return Some(format!("Source {} has payloadFormat Bytes; {lack}", source.name));
    }
    let with_endpoints = relay.destinations.iter().find(|destination| destination.endpoints().is_some());
    if let Some((destination, lack)) = with_endpoints.zip(store.lack("outbox", "failed_attempts")) {
        return Some(format!("Destination {} has endpointsFrom; {lack}", destination.name));
    }
    let destination = relay.destinations.iter().find(|destination| destination.settings.max_age.is_some())?;
    Some(format!("Destination {} has maxAge; {}", destination.name, store.lack("outbox", "first_due_at")?))
}

/// Checks that no anonymous role can use the Relay's tables, or those of `endpointsFrom`.
///
/// # Errors
/// One can, or the database failed.
pub async fn check_access(relay: &Relay, store: &dyn Store) -> Result<(), Fault> {
    let tables = relay.destinations.iter().filter_map(|it| Some(it.endpoints()?.table.as_str()));
    store.check_access(&Vec::from_iter(tables)).await
}

/// The time columns that would make messages leave early or late. Those of the inbox matter only to pull clients.
///
/// # Errors
/// The database failed.
pub async fn local_times(relay: &Relay, store: &dyn Store) -> Result<Vec<Hazard>, Fault> {
    let mut hazards = Vec::from_iter(store.local_times(Scope::Outbox).await?);
    if relay.sources.iter().any(|source| source.settings.consumption == Consumption::Pull) {
        hazards.extend(store.local_times(Scope::Inbox).await?);
    }
    Ok(hazards)
}

/// Reads the tables that `endpointsFrom` needs. Returns the problems for which only the messages of one Destination wait.
///
/// # Errors
/// A table, a column or a right is missing, or the database failed.
pub async fn check_endpoints(relay: &Relay, store: &dyn Store) -> Result<Vec<String>, Fault> {
    let mut problems = Vec::new();
    for (name, from) in relay.destinations.iter().filter_map(|it| Some((&it.name, it.endpoints()?))) {
        let explained = |table: &str, fault: Fault| Fault {
            detail: format!(
                "Destination {name} needs the table {table}, which \"queuebox generate endpoints\" prints with its grants: {fault}"
            ),
            ..fault
        };
        let tables = store.endpoints()?;
        let read = async {
            tables.find(&tables.describe(&from.table, from.headers_column.as_deref()).await?, By::Tenant, &[]).await
        };
        match read.await {
            Ok(_) => {}
            Err(fault) if fault.code == FaultCode::EndpointTable => {
                problems.push(format!("Destination {name} cannot use {}, so its messages wait: {fault}", from.table))
            }
            Err(fault) => return Err(explained(&from.table, fault)),
        }
        tables.forget_failing(&[]).await.map_err(|fault| explained("queuebox_endpoint", fault))?;
    }
    Ok(problems)
}

/// The store names the fields of a login, but `awsIam` has no password.
fn add_field_hint(relay: &Relay, mut fault: Fault) -> Fault {
    if let Some(fix) = token_login_fix(relay, &fault) {
        fault.detail += &format!("; {fix}");
    }
    fault
}

/// The rows that the Relay inserts into its outbox.
pub fn own_inserts(relay: &Relay) -> OwnInserts {
    OwnInserts {
        forwards: relay.sources.iter().any(|source| source.settings.consumption == Consumption::Push),
        copies: relay.routes.iter().any(|route| route.destinations.len() > 1 || !route.with_endpoints.is_empty()),
    }
}

/// What helps if the database refuses a token of `awsIam`, `googleIam` or `oauth2`. The store takes that for a password.
pub fn token_login_fix(relay: &Relay, fault: &Fault) -> Option<&'static str> {
    let (DatabaseServer::Postgres(server) | DatabaseServer::Mysql(server) | DatabaseServer::SqlServer(server)) =
        &relay.database.server
    else {
        return None;
    };
    if fault.code == FaultCode::Login && server.has_google_login() {
        return Some("with googleIam, set no password; add the IAM user, and grant it roles/cloudsql.instanceUser");
    }
    if fault.code == FaultCode::Login && server.token_source.is_some() {
        return Some("with oauth2, set no password; check oauth2.scope, and create a database user for the identity");
    }
    (fault.code == FaultCode::Login && matches!(server.login, DatabaseLogin::AwsIam { .. }))
        .then_some("with awsIam, set no password; turn on IAM authentication for the user, and allow rds-db:connect")
}
