//! Health checks and components (contract 12.1): what is up, what is down, and why.
//!
//! Invariants: liveness depends on no server. No check takes longer than three seconds. Readiness of pods is sticky,
//! so that a database that fails later never takes every pod out of the Service at once.

use std::sync::atomic::Ordering;

use axum::{
    Json,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use queuebox_api::checked;
use queuebox_core::redact::redact;
use queuebox_engine::worker::WorkerState;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::{ManagementParts, Readiness, causes, database_check::DatabaseCheck};

/// One line of the response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Component {
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Option<String>,
}

impl Component {
    fn up(detail: Option<String>) -> Self {
        Self { status: "up", detail: detail.as_deref().map(redact) }
    }

    fn down(detail: impl AsRef<str>) -> Self {
        Self { status: "down", detail: Some(redact(detail.as_ref())) }
    }

    fn is_up(&self) -> bool {
        self.status == "up"
    }
}

/// `/livez`: the process responds, and none of its tasks is stuck.
pub(crate) async fn live() -> Response {
    process(queuebox_supervisor::stuck().map_or(Component::up(None), Component::down))
}

/// `/readyz` and `/startupz`.
pub(crate) fn ready_for_pods(parts: &ManagementParts) -> Response {
    let has_registered = || {
        if !parts.has_registered.load(Ordering::Relaxed) && (parts.state)().lease.fence.is_some() {
            parts.has_registered.store(true, Ordering::Relaxed);
        }
        parts.has_registered.load(Ordering::Relaxed)
    };
    process(match *parts.readiness.borrow() {
        Readiness::Ready if !has_registered() => Component::down("starting"),
        Readiness::Ready => Component::up(None),
        Readiness::Starting | Readiness::Unknown => Component::down("starting"),
        Readiness::Stopping => Component::down("stopping"),
    })
}

/// A worker that is not ready yet, with the component that it waits for and the reason.
pub(crate) fn starting(why: Option<(&str, String)>) -> Response {
    let mut components = Map::from_iter([("process".to_owned(), json!(Component::down("starting")))]);
    components.extend(why.map(|(name, why)| (name.to_owned(), json!(Component::down(why)))));
    answer(false, &Value::Object(components))
}

fn process(process: Component) -> Response {
    let is_up = process.is_up();
    answer(is_up, &json!({ "process": process }))
}

fn answer(is_healthy: bool, components: &Value) -> Response {
    let (status, word) =
        if is_healthy { (StatusCode::OK, "healthy") } else { (StatusCode::SERVICE_UNAVAILABLE, "unhealthy") };
    (status, Json(json!({ "status": word, "components": components }))).into_response()
}

/// `/health/ready`: every component, and 503 if one that counts is down.
pub(crate) async fn ready(parts: &ManagementParts, database: &DatabaseCheck) -> Response {
    let (state, causes) = causes::now(parts, database, crate::audience::Audience::Anyone).await;
    let cause = |name: &str| causes.iter().find(|cause| cause.components.iter().any(|component| component == name));
    let mut components = Map::new();
    let mut is_healthy = true;
    for (name, detail) in counted(parts, &state) {
        let component = cause(&name).map_or_else(|| Component::up(detail), |cause| Component::down(cause.message()));
        is_healthy &= component.is_up();
        components.insert(name, json!(component));
    }
    if let Some(capture) = (parts.capture)() {
        // Without it, workers find rows by polling. It is shown, but never a reason for 503.
        let component = if capture.up {
            Component::up(capture.detail)
        } else {
            Component::down(capture.detail.unwrap_or_else(|| "not listening; polling instead".to_owned()))
        };
        components.insert("outbox-capture".to_owned(), json!(component));
    }
    answer(is_healthy, &Value::Object(components))
}

/// The components that count, each with its detail while it is up.
fn counted(parts: &ManagementParts, state: &WorkerState) -> Vec<(String, Option<String>)> {
    let relay = &parts.relay;
    let mut names = Vec::new();
    if *parts.readiness.borrow() != Readiness::Ready {
        names.push(("process".to_owned(), None));
    }
    names.push(("database".to_owned(), None));
    // A worker that stands by is healthy, because another one does the work.
    names.push(("outbox-poller".to_owned(), state.lease.stand_by.as_ref().map(|why| format!("standing by: {why}"))));
    if relay.inbox.forwarding.is_some() {
        names.push(("inbox-relay".to_owned(), None));
    }
    if relay.retention != checked::Retention::default() {
        names.push(("retention-service".to_owned(), None));
    }
    let paused = |is_paused: bool| is_paused.then(|| PAUSED.to_owned());
    let known = (parts.sources)();
    for source in relay.sources.iter().filter(|source| source.connector.kind() != "http") {
        let detail = known.iter().find(|status| status.name == source.name).and_then(|status| status.detail.clone());
        names.push((format!("{}.{}", source.connector.kind(), source.name), paused(source.paused).or(detail)));
    }
    for destination in &relay.destinations {
        let seen = state.dispatcher.destinations.iter().find(|seen| seen.name == destination.name);
        let pause = seen.filter(|seen| seen.is_paused).and_then(|seen| seen.held_because.clone());
        names
            .push((format!("destination.{}", destination.name), pause.or_else(|| paused(destination.settings.paused))));
    }
    names
}

/// The detail of what a manifest holds on purpose.
pub(crate) const PAUSED: &str = "paused by its manifest";
