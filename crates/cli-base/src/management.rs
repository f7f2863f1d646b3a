//! Assembles the management port: health, metrics, status, admin API (contract 12).

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
    time::Duration,
};

use axum::Router;
use futures::FutureExt as _;
use queuebox_admin::{
    AdminAuth, CaptureStatus, CauseLog, ConsoleAccess, Credentials, LateDescriptions, LogOuts, ManagementParts, Rates,
    Readiness, Role, SourceStatus, watch_causes,
};
use queuebox_api::{
    SecretResolver,
    checked::{self, UsedReference},
};
use queuebox_catalog::{Opened, inbound_auth};
use queuebox_core::{
    ports::{
        Source,
        schema::{Hazard, SchemaReport},
        source::SourceHealth,
    },
    redact::redact,
};
use queuebox_engine::{inbox::intake::WebhookReplay, metrics::Metrics, tail::Tail, worker::WorkerView};
use queuebox_http::Authenticator;
use tokio::sync::watch;

use crate::serve::migration::MigrationState;

/// How long a request waits for a new count of the backlog.
const COUNT_MAX: Duration = Duration::from_secs(2);

/// The parts that the port shows.
pub struct Parts {
    /// The Relay.
    pub relay: Arc<checked::Relay>,
    /// The database.
    pub database: Opened,
    /// The result of the check at the start.
    pub schema: SchemaReport,
    /// The start has found that another Relay uses the inbox too.
    pub shared_inbox: Option<Hazard>,
    /// The migration that has outlasted the start.
    pub migration: Option<watch::Receiver<MigrationState>>,
    /// The metrics.
    pub metrics: Arc<Metrics>,
    /// The worker.
    pub worker: WorkerView,
    /// The outcomes of messages.
    pub tail: Tail,
    /// Broker sources by name.
    pub pollers: Vec<(String, Arc<dyn Source>)>,
    /// Receives refused webhooks again.
    pub webhooks: Arc<WebhookReplay>,
    /// The credentials of the admin API.
    pub secrets: Arc<dyn SecretResolver>,
    /// All references in the manifests.
    pub references: Vec<UsedReference>,
    /// `<number>/<content hash>` of the configuration.
    pub config: String,
    /// Checks the requests of the admin API.
    pub admin_auth: Option<AdminAuth>,
    /// Who may open the console.
    pub console: ConsoleAccess,
    /// Shared with the ports of earlier manifests, so that a reload keeps the process ready.
    pub has_registered: Arc<std::sync::atomic::AtomicBool>,
}

/// The routes, and the switch for readiness.
pub fn router(parts: Parts) -> (Router, watch::Sender<Readiness>) {
    let (ready, readiness) = watch::channel(Readiness::Starting);
    let capture = parts.database.capture.clone();
    let schema_report = Arc::new(OnceLock::new());
    let _ = schema_report.set(parts.schema);
    let sources = sources(&parts.relay, parts.pollers);
    let (worker, log_dropped) = (parts.worker.clone(), parts.metrics.log_dropped.clone());
    let parts = ManagementParts {
        state: Arc::new(move || {
            // Each scrape takes a snapshot first.
            log_dropped.inc_by(crate::log::newly_dropped());
            let mut state = parts.worker.state();
            for why in state.dispatcher.destinations.iter_mut().filter_map(|it| it.held_because.as_mut()) {
                *why = crate::container::with_hint(why);
            }
            state.hazards.extend(parts.shared_inbox.clone());
            state.migration = parts.migration.as_ref().and_then(|migration| migration.borrow().describe());
            state
        }),
        late: LateDescriptions::default(),
        count_backlog: Arc::new(move || {
            let worker = worker.clone();
            async move { worker.count_backlog(COUNT_MAX).await }.boxed()
        }),
        history: parts.database.store.clone(),
        log_outs: LogOuts::in_database(parts.database.store.clone()),
        webhooks: parts.webhooks,
        pauses: parts.database.store.clone(),
        schema: parts.database.store,
        schema_report,
        metrics: parts.metrics,
        admin_auth: parts.admin_auth,
        console: parts.console,
        has_registered: parts.has_registered,
        rates: Rates::default(),
        tail: parts.tail,
        cause_log: CauseLog::default(),
        relay: parts.relay,
        sources: Arc::new(sources),
        capture: Arc::new(move || {
            capture().map(|state| CaptureStatus { up: state.is_ok(), detail: state.err().map(|why| redact(&why)) })
        }),
        deleted: {
            let references: BTreeSet<_> = parts.references.iter().map(|used| used.reference.clone()).collect();
            let secrets = parts.secrets.clone();
            Arc::new(move || references.iter().filter(|it| secrets.is_deleted(it)).map(ToString::to_string).collect())
        },
        missing: {
            let (references, secrets) = (parts.references, parts.secrets);
            Arc::new(move || missing(&references, &secrets))
        },
        readiness,
        version: env!("CARGO_PKG_VERSION"),
        config: parts.config,
    };
    // Ends with the worker.
    queuebox_supervisor::spawn("causes", || true, watch_causes(parts.clone()));
    (queuebox_admin::router(parts), ready)
}

/// References that currently have no value.
pub fn missing(references: &[UsedReference], secrets: &Arc<dyn SecretResolver>) -> Vec<UsedReference> {
    references.iter().filter(|used| secrets.resolve(&used.reference).is_err()).cloned().collect()
}

/// States of the sources. Broker sources report theirs. HTTP sources receive as long as the process runs.
fn sources(
    relay: &checked::Relay,
    pollers: Vec<(String, Arc<dyn Source>)>,
) -> impl Fn() -> Vec<SourceStatus> + Send + Sync + 'static {
    let fixed: Vec<SourceStatus> = relay
        .sources
        .iter()
        .filter(|source| source.connector.kind() == "http" || source.paused)
        .map(|source| SourceStatus {
            name: source.name.clone(),
            kind: source.connector.kind(),
            up: !source.paused,
            detail: source.paused.then(|| "paused by its manifest".to_owned()),
        })
        .collect();
    move || {
        let polled = pollers.iter().map(|(name, source)| {
            let detail = match source.health() {
                SourceHealth::Up => None,
                SourceHealth::Down(why) => Some(redact(&why)),
            };
            SourceStatus { name: name.clone(), kind: source.kind(), up: detail.is_none(), detail }
        });
        fixed.iter().cloned().chain(polled).collect()
    }
}

/// The check of `admin.auth` and `admin.readOnly`.
pub fn admin_auth(relay: &checked::Relay, secrets: &Arc<dyn SecretResolver>) -> Option<AdminAuth> {
    let admin = relay.admin.as_ref()?;
    let authenticator = |auth: &checked::InboundAuth| Authenticator::new(inbound_auth(auth, secrets));
    let full = authenticator(admin.auth.as_ref()?);
    let read_only = admin.read_only.clone().map(|token| authenticator(&checked::InboundAuth::Bearer(token)));
    let hint = match admin.auth {
        Some(checked::InboundAuth::Signature { .. }) => {
            "; the signed body begins with a line that has the method, the path and the query, such as \"POST /admin/replay\""
        }
        _ => "",
    };
    Some(Arc::new(move |Credentials { headers, signed, received_at }| {
        // Signatures are valid for a limited time. Only here the local clock matters (contract 10.1).
        let check = |it: &Authenticator| it.check(headers, signed, *received_at);
        match check(&full) {
            Ok(()) => Ok(Role::Admin),
            Err(_) if read_only.as_ref().is_some_and(|it| check(it).is_ok()) => Ok(Role::ReadOnly),
            Err(error) => Err(format!("{error}{hint}")),
        }
    }))
}

/// Who may open the console. `is_private`: only this machine can reach the port, so no login is needed unless the
/// manifest requires one.
pub fn console_access(relay: &checked::Relay, secrets: &Arc<dyn SecretResolver>, is_private: bool) -> ConsoleAccess {
    let Some(admin) = &relay.admin else {
        return if is_private { ConsoleAccess::Open } else { ConsoleAccess::Off };
    };
    let full = match &admin.auth {
        None => return ConsoleAccess::Open,
        Some(checked::InboundAuth::Bearer(secret) | checked::InboundAuth::ApiKey { key: secret, .. }) => {
            Some(secret.clone())
        }
        // These requests are signed, so there is no password that a user could enter.
        Some(_) => None,
    };
    let full_tokens = tokens(full.as_ref(), secrets);
    if tokens(admin.read_only.as_ref(), secrets).iter().any(|token| full_tokens.contains(token)) {
        tracing::warn!("admin.readOnly has the same value as admin.auth, so its users may change everything");
    }
    let (roles, secrets) = ([(full, Role::Admin), (admin.read_only.clone(), Role::ReadOnly)], secrets.clone());
    ConsoleAccess::Login(Arc::new(move || {
        let all = roles
            .iter()
            .flat_map(|(accepted, role)| tokens(accepted.as_ref(), &secrets).into_iter().map(|it| (it, *role)));
        all.collect()
    }))
}

/// The present values of a secret and of its predecessor.
fn tokens(accepted: Option<&checked::Accepted>, secrets: &Arc<dyn SecretResolver>) -> Vec<String> {
    let references = accepted.into_iter().flat_map(|it| std::iter::once(&it.current).chain(&it.previous));
    let current = references.filter(|reference| !secrets.is_deleted(reference));
    current.filter_map(|reference| Some(secrets.resolve(reference).ok()?.expose().to_owned())).collect()
}
