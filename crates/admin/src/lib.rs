//! The management port of a worker: health, metrics, status, and the admin API (contract 12). The binary serves this
//! router on its own listener, or, with a single-file configuration, on the data port behind the inbox paths.
//!
//! ```text
//!   /livez /readyz /health …  ── health ──┐
//!   /status                   ── status ──┼── snapshots of the worker, one round trip for `database`
//!   /metrics                  ────────────┘
//!   /tail                     ── tail ────── outcomes of the worker as they happen
//!   /admin/…  ── credentials ── admin ── replay ── the finished rows of the database
//!   /console… ── login ── console ───────── pages that show all of it
//! ```
//!
//! Invariants:
//! - A scrape or a health check never waits for a lock of the worker. It reads snapshots that the worker publishes.
//! - Only [`causes`] finds what keeps messages from moving, so that all responses agree.
//! - Every response is redacted, except for payloads. Its [`audience`] decides whether it has those, and whole errors.
//! - [`replay`] knows nothing of HTTP, because the command line calls it as well.

mod admin;
mod answer;
mod audience;
mod budget;
mod cause_log;
mod causes;
mod console;
mod credentials;
mod database_check;
pub mod diff;
mod download;
mod endpoint_id;
pub mod endpoints;
pub mod erase;
pub mod explain;
mod flow;
mod health;
mod hidden_errors;
mod late;
pub mod pause;
mod read_ahead;
pub mod replay;
mod scrape;
mod startup_router;
mod status;
mod tail;
mod transform_test;
pub mod wait;

use std::sync::{Arc, OnceLock};

use axum::{
    Json, Router,
    http::{StatusCode, Uri, header},
    response::IntoResponse,
    routing::{MethodRouter, get},
};
use futures::future::BoxFuture;
use queuebox_api::checked::{Relay, UsedReference};
pub use queuebox_api::status::Readiness;
use queuebox_core::ports::{
    MessageHistory, Pauses,
    schema::{Schema, SchemaReport},
};
use queuebox_engine::{inbox::intake::WebhookReplay, metrics::Metrics, tail::Tail, worker::WorkerState};
use tokio::sync::watch;

use crate::{
    admin::Admin, answer::Failure, audience::Audience, database_check::DatabaseCheck, transform_test::TransformTest,
};
pub use crate::{
    admin::Role,
    cause_log::{CauseLog, watch_causes},
    console::{ConsoleAccess, LogOuts, LoginSecrets, Rates},
    credentials::{AdminAuth, Credentials},
    late::LateDescriptions,
    startup_router::StartupRouter,
};

/// State of a source, as reported by the process that runs it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceStatus {
    /// Name.
    pub name: String,
    /// `http`, `rabbitmq`, `kafka`, `nats`.
    pub kind: &'static str,
    /// Receiving.
    pub up: bool,
    /// Why it does not receive, or a note for users.
    pub detail: Option<String>,
}

/// State of the wake-up by the database (contract 5.5).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CaptureStatus {
    /// Listening.
    pub up: bool,
    /// Why it is not listening.
    pub detail: Option<String>,
}

/// What the management port shows, and who may see it.
#[derive(Clone)]
pub struct ManagementParts {
    /// A snapshot of the worker; default values before it has started.
    pub state: Arc<dyn Fn() -> WorkerState + Send + Sync>,
    /// Requests a new count of the backlog, which the next snapshot contains.
    pub count_backlog: Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>,
    /// Finished rows of the database.
    pub history: Arc<dyn MessageHistory>,
    /// Receives refused webhooks again.
    pub webhooks: Arc<WebhookReplay>,
    /// Destinations that users paused.
    pub pauses: Arc<dyn Pauses>,
    /// The database, for its health.
    pub schema: Arc<dyn Schema>,
    /// The result of the check at the start, once it has run.
    pub schema_report: Arc<OnceLock<SchemaReport>>,
    /// The metrics.
    pub metrics: Arc<Metrics>,
    /// The Relay with its Sources and Destinations.
    pub relay: Arc<Relay>,
    /// State of each source that was started.
    pub sources: Arc<dyn Fn() -> Vec<SourceStatus> + Send + Sync>,
    /// State of each started source.
    pub capture: Arc<dyn Fn() -> Option<CaptureStatus> + Send + Sync>,
    /// References that currently have no value. Empty if they are not watched.
    pub missing: Arc<dyn Fn() -> Vec<UsedReference> + Send + Sync>,
    /// References whose values are only remembered.
    pub deleted: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    /// The state of the process.
    pub readiness: watch::Receiver<Readiness>,
    /// Whether a worker of this process was ever seen registered in the database. It outlasts a reload.
    pub has_registered: Arc<std::sync::atomic::AtomicBool>,
    /// The outcomes of messages.
    pub tail: Tail,
    /// Since when each cause lasts. [`watch_causes`] maintains it.
    pub cause_log: CauseLog,
    /// What the late messages wait for. [`watch_causes`] maintains it.
    pub late: LateDescriptions,
    /// Authentication of the admin API. `None` accepts everyone, which only `admin.insecure` may do. Without
    /// `relay.admin` there is no admin API, whatever this contains.
    pub admin_auth: Option<AdminAuth>,
    /// Who may open the console.
    pub console: ConsoleAccess,
    /// The sessions of the console that have ended.
    pub log_outs: LogOuts,
    /// How many messages each destination received recently. [`watch_causes`] maintains it.
    pub rates: Rates,
    /// Version of this binary.
    pub version: &'static str,
    /// `<number>/<content hash>` of the running configuration.
    pub config: String,
}

/// One router for everything in contract 12.1 and 12.3. If it is served with connect info of `SocketAddr`, the log of
/// replays names the client.
pub fn router(parts: ManagementParts) -> Router {
    let audience = Audience::with_login(&parts.relay);
    let stored = parts.history.clone();
    let parts = audience.view(parts);
    let admin = parts.relay.admin.as_ref().map(|admin| {
        Arc::new(Admin {
            relay: parts.relay.clone(),
            audience,
            history: parts.history.clone(),
            stored: stored.clone(),
            webhooks: parts.webhooks.clone(),
            pauses: parts.pauses.clone(),
            state: parts.state.clone(),
            auth: parts.admin_auth.clone(),
            tail: parts.tail.clone(),
            readiness: parts.readiness.clone(),
            max_payload_bytes: bytes(admin.max_payload_bytes),
            transform_test: TransformTest {
                timeout_max: admin.max_transform_timeout,
                result_bytes_max: bytes(parts.relay.outbox.max_payload_bytes),
            },
        })
    });
    let parts = Arc::new(parts);
    let database = Arc::new(DatabaseCheck::new(parts.schema.clone()));
    let budget = budget::Budget::default();
    let mut router = watching(parts.clone(), database.clone());
    let whole_status = status_route(parts.clone(), database.clone(), audience);
    if !matches!(parts.console, ConsoleAccess::Off) {
        router = router.merge(console::router(parts, stored, database, budget.clone()));
    } else {
        let why = "The console is off, because other machines can reach this port. To turn it on, set \
                   Relay.spec.admin.enabled to true, and name a secret in Relay.spec.admin.auth.bearer.tokenFrom";
        let off = get(move || async move { Failure::new(StatusCode::NOT_FOUND, why) });
        router = router.route("/", off.clone()).route("/console", off);
    }
    if let Some(admin) = admin {
        if admin.auth.is_none() {
            tracing::warn!(
                "The admin API has no auth: anyone who reaches the management port may replay, discard and pause."
            );
        }
        router = router.nest("/admin", admin::router(admin, whole_status, budget));
    }
    router
        .fallback(|| async { Failure::not_found() })
        .method_not_allowed_fallback(|| async { Failure::new(StatusCode::METHOD_NOT_ALLOWED, "Method not allowed") })
}

/// The routes that only read.
fn watching(parts: Arc<ManagementParts>, database: Arc<DatabaseCheck>) -> Router {
    let pods = {
        let parts = parts.clone();
        get(move || async move { health::ready_for_pods(&parts) })
    };
    let ready = {
        let (parts, database) = (parts.clone(), database.clone());
        get(move || async move { health::ready(&parts, &database).await })
    };
    let status = status_route(parts.clone(), database, Audience::Anyone);
    let metrics = {
        let parts = parts.clone();
        get(move || async move {
            ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], scrape::text(&parts)).into_response()
        })
    };
    let tail = {
        let (tail, readiness) = (parts.tail.clone(), parts.readiness.clone());
        get(move |uri| async move { tail::open(&tail, &readiness, &uri) })
    };
    Router::new()
        .route("/tail", tail)
        .route("/livez", get(health::live))
        .route("/health/live", get(health::live))
        .route("/readyz", pods.clone())
        .route("/startupz", pods)
        .route("/health", ready.clone())
        .route("/health/ready", ready)
        .route("/metrics", metrics)
        .route("/status", status)
}

/// Users want current figures. The operator asks often, and gets those of the gauges.
fn status_route<S: Clone + Send + Sync + 'static>(
    parts: Arc<ManagementParts>,
    database: Arc<DatabaseCheck>,
    audience: Audience,
) -> MethodRouter<S> {
    get(move |uri: Uri| async move {
        Json(status::status(&parts, &database, uri.query() == Some("count=now"), audience).await)
    })
}

/// Converts a size of a manifest. A value above the range of this machine means no limit.
fn bytes(size: u64) -> usize {
    usize::try_from(size).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod memory;
#[cfg(test)]
mod tests;
