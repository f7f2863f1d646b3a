//! Serves the management port while the worker waits for its database. Liveness probes succeed, readiness probes fail
//! (contract 12.1, 12.4).
//!
//! Kubernetes probes pods from their first second on. A worker that waits for its database must look alive, or it would
//! be restarted, which cannot help.

use std::sync::Arc;

use axum::{Json, Router, extract::Request, http::StatusCode, response::IntoResponse, routing::get};
use parking_lot::Mutex;
use queuebox_api::status::{Cause, CauseKind, DatabaseStatus, WorkerStatus};
use queuebox_core::{blame::Part, redact::redact};
use tokio::time::Instant;
use tower::ServiceExt as _;

use crate::{answer::Failure, causes::words, console, health};

/// A router that answers probes at once, and passes on everything else once it is open.
#[derive(Clone, Default)]
pub struct StartupRouter {
    behind: Arc<Mutex<Option<Router>>>,
    waiting: Arc<Mutex<Option<Waiting>>>,
    /// What the start does, while nothing has failed.
    step: Arc<Mutex<Option<String>>>,
}

/// What the start waits for.
#[derive(Clone)]
struct Waiting {
    since: Instant,
    why: String,
    awaited: Awaited,
}

#[derive(Clone, PartialEq)]
enum Awaited {
    /// The database does not respond, or these secrets of it are missing.
    Database(Vec<String>),
    RefusedLogin,
    /// Something fails that works for the running workers.
    Rollout(Vec<Part>),
    /// The running workers use other tables.
    OtherTables,
}

impl Waiting {
    fn message(&self) -> String {
        let (lasted, why) = (words(self.since.elapsed()), &self.why);
        match self.awaited {
            Awaited::Rollout(_) | Awaited::OtherTables => format!("Rollout blocked for {lasted}: {why}"),
            _ => format!("Database unavailable for {lasted} since the start: {why}"),
        }
    }

    fn component(&self) -> &'static str {
        if matches!(self.awaited, Awaited::Rollout(_) | Awaited::OtherTables) { "process" } else { "database" }
    }

    fn status(&self) -> WorkerStatus {
        let (kind, missing) = match &self.awaited {
            Awaited::Database(missing) if !missing.is_empty() => (CauseKind::SecretMissing, missing.clone()),
            Awaited::Database(_) | Awaited::RefusedLogin => (CauseKind::DatabaseUnavailable, Vec::new()),
            Awaited::Rollout(_) | Awaited::OtherTables => (CauseKind::RolloutBlocked, Vec::new()),
        };
        let cause = Cause {
            kind,
            message: self.message(),
            reason: self.why.clone(),
            for_seconds: Some(self.since.elapsed().as_secs_f64().floor()),
            components: vec![self.component().to_owned()],
            blames: match &self.awaited {
                Awaited::Rollout(parts) => parts.clone(),
                Awaited::OtherTables => vec![Part::Database],
                Awaited::Database(_) | Awaited::RefusedLogin => Vec::new(),
            },
            ..Cause::default()
        };
        let failing = (kind != CauseKind::RolloutBlocked).then(|| self.why.clone());
        let other_tables = self.awaited == Awaited::OtherTables;
        let login_refused = self.awaited == Awaited::RefusedLogin;
        WorkerStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            causes: vec![cause],
            database: DatabaseStatus { failing, login_refused, missing, other_tables, ..Default::default() },
            ..WorkerStatus::default()
        }
    }
}

/// It has the status 503, because the operator must not take it for the report of a worker.
fn starting(step: Option<String>) -> impl IntoResponse {
    let reason = step.unwrap_or_else(|| "it opens the database and checks the tables".to_owned());
    let cause = Cause {
        kind: CauseKind::WorkerStarting,
        message: format!("Worker starting: {reason}"),
        reason,
        for_seconds: None,
        components: vec!["process".to_owned()],
        ..Cause::default()
    };
    let version = env!("CARGO_PKG_VERSION").to_owned();
    let mut body = serde_json::json!(WorkerStatus { version, causes: vec![cause], ..WorkerStatus::default() });
    body["error"] = "Starting".into();
    (StatusCode::SERVICE_UNAVAILABLE, Json(body))
}

impl StartupRouter {
    /// Passes requests to `router` from now on, also those on connections that are open.
    pub fn open(&self, router: Router) {
        *self.behind.lock() = Some(router);
    }

    /// The response of `/status` before the worker has reached its database: why it waits, and which secrets are
    /// missing.
    pub fn wait_for_database(&self, why: &str, missing: &[String]) {
        self.wait_for(Awaited::Database(missing.to_owned()), why);
    }

    /// The same while the database refuses the login.
    pub fn wait_for_login(&self, why: &str) {
        self.wait_for(Awaited::RefusedLogin, why);
    }

    /// The same while something fails for this worker that works for the running ones.
    pub fn block_rollout(&self, why: &str, blamed: &[Part]) {
        self.wait_for(Awaited::Rollout(blamed.to_vec()), why);
    }

    /// The same while the running workers use other tables.
    pub fn block_other_tables(&self, why: &str) {
        self.wait_for(Awaited::OtherTables, why);
    }

    fn wait_for(&self, awaited: Awaited, why: &str) {
        let mut waiting = self.waiting.lock();
        let since = waiting.as_ref().map_or_else(Instant::now, |waiting| waiting.since);
        *waiting = Some(Waiting { since, why: redact(why), awaited });
    }

    /// Says what the start does now that the database responds.
    pub fn report_step(&self, step: &str) {
        *self.waiting.lock() = None;
        *self.step.lock() = Some(redact(step));
    }

    /// The routes. Before it is open, `/livez` and `/health/live` return 200, `/status` works once there is something
    /// to report, and everything else returns 503.
    pub fn router(&self) -> Router {
        let waiting = self.waiting.clone();
        let waits_for = move || waiting.lock().clone();
        let not_ready = {
            let waits_for = waits_for.clone();
            get(move || async move { health::starting(waits_for().map(|it| (it.component(), it.message()))) })
        };
        let (status_of, step) = (waits_for.clone(), self.step.clone());
        let starting = Router::new()
            .route(
                "/status",
                get(move || async move {
                    match status_of() {
                        Some(waiting) => Json(waiting.status()).into_response(),
                        None => starting(step.lock().clone()).into_response(),
                    }
                }),
            )
            .route("/livez", get(health::live))
            .route("/health/live", get(health::live))
            .route("/readyz", not_ready.clone())
            .route("/startupz", not_ready.clone())
            .route("/health", not_ready.clone())
            .route("/health/ready", not_ready)
            .merge(console::starting(move || Some(waits_for()?.message())))
            .fallback(|| async { Failure::new(StatusCode::SERVICE_UNAVAILABLE, "Starting") });
        let behind = self.behind.clone();
        Router::new().fallback(move |request: Request| {
            let router = behind.lock().as_ref().unwrap_or(&starting).clone();
            async move { router.oneshot(request).await }
        })
    }
}

#[cfg(test)]
mod tests {
    use axum::{body::Body, http::StatusCode};

    use super::*;

    async fn status(startup: &StartupRouter, path: &str) -> StatusCode {
        let request = Request::get(path).body(Body::empty()).unwrap();
        startup.router().oneshot(request).await.unwrap().status()
    }

    #[tokio::test]
    async fn alive_and_not_ready_until_it_is_opened() {
        let startup = StartupRouter::default();
        assert_eq!(status(&startup, "/livez").await, StatusCode::OK);
        assert_eq!(status(&startup, "/health/live").await, StatusCode::OK);
        for path in ["/readyz", "/startupz", "/health", "/health/ready", "/status", "/metrics", "/admin/outbox"] {
            assert_eq!(status(&startup, path).await, StatusCode::SERVICE_UNAVAILABLE, "{path}");
        }
        startup.wait_for_database("refused", &["secretKeyRef db/password".to_owned()]);
        assert_eq!(status(&startup, "/status").await, StatusCode::OK, "why it waits can be asked");
        let page = startup.router().oneshot(Request::get("/console").body(Body::empty()).unwrap()).await.unwrap();
        assert_eq!(page.status(), StatusCode::SERVICE_UNAVAILABLE);
        let page = axum::body::to_bytes(page.into_body(), usize::MAX).await.unwrap();
        assert!(
            String::from_utf8_lossy(&page).contains("since the start: refused"),
            "the console says it as well: {page:?}"
        );
        startup.open(Router::new().route("/status", get(|| async { "here" })));
        assert_eq!(status(&startup, "/status").await, StatusCode::OK);
        assert_eq!(status(&startup, "/livez").await, StatusCode::NOT_FOUND, "it is the opened router that answers");
    }
}
