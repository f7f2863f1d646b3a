//! The operator's own port: probes, metrics, the backlog of a Relay for KEDA's metrics-api scaler, and a page with all Relays.

use axum::{
    Json, Router,
    extract::{Path, State},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use k8s_openapi::jiff::Timestamp;
use queuebox_api::Kind;
use serde_json::json;

use super::{
    cache::{Cache, Watched},
    metrics::Metrics,
    poll::Samples,
};
use crate::plan::{self, Settings, upgrade_progress::Progress, workload::Owned};

/// What the port shows.
#[derive(Clone)]
pub struct Parts {
    /// The objects.
    pub cache: Cache,
    /// The reports of workers.
    pub samples: Samples,
    /// The metrics.
    pub metrics: Metrics,
    /// The options that make the workers.
    pub settings: std::sync::Arc<Settings>,
    /// Serve the page.
    pub has_console: bool,
}

/// All routes.
pub fn router(parts: Parts) -> Router {
    let page = if parts.has_console { super::console::router() } else { Router::new() };
    Router::new()
        .route("/livez", get(live))
        .route("/readyz", get(ready))
        .route("/metrics", get(metrics))
        .route("/v1/namespaces/{namespace}/relays/{name}/backlog", get(backlog))
        .route("/v1/upgrade", get(upgrade))
        .merge(page)
        .fallback(|| async { error(StatusCode::NOT_FOUND, "Not found") })
        .with_state(parts)
}

fn error(status: StatusCode, text: &str) -> Response {
    (status, Json(json!({"error": text}))).into_response()
}

async fn live() -> Response {
    match queuebox_supervisor::stuck() {
        Some(why) => error(StatusCode::SERVICE_UNAVAILABLE, &why),
        None => Json(json!({"status": "healthy"})).into_response(),
    }
}

/// Ready once the readable namespaces are listed. A replica that stands by is as ready as the leader.
async fn ready(State(parts): State<Parts>) -> Response {
    if parts.metrics.was_synced() {
        Json(json!({"status": "healthy"})).into_response()
    } else {
        error(StatusCode::SERVICE_UNAVAILABLE, "still reading objects from the API server")
    }
}

async fn metrics(State(parts): State<Parts>) -> Response {
    let objects = Kind::ALL.into_iter().flat_map(|kind| {
        let objects = parts.cache.all(Watched::User(kind));
        objects.into_iter().map(move |object| (kind, object))
    });
    let text = parts.metrics.encode()
        + &super::metrics::unreadable(&parts.cache.unreadable())
        + &super::metrics::conditions(objects);
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response()
}

/// Succeeds once the workers have this operator's release. The chart's `upgrade.wait` asks it.
async fn upgrade(State(parts): State<Parts>) -> Response {
    if !*parts.cache.synced().borrow() {
        return error(StatusCode::SERVICE_UNAVAILABLE, "still reading objects from the API server");
    }
    let mut progress = Progress::without(parts.cache.unreadable());
    for namespace in parts.cache.namespaces() {
        let deployments = parts.cache.list(&namespace, Watched::Owned(Owned::Deployment));
        for relay in parts.cache.list(&namespace, Watched::User(Kind::Relay)) {
            if let Some(deployment) = deployments.iter().find(|it| it.is_of(&relay)) {
                progress.add(&relay, deployment, &parts.settings);
            }
        }
    }
    let status = if progress.conclude() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (status, Json(progress)).into_response()
}

/// A replica that stands by polls the workers itself. An old count is an error, so that the scaler keeps the number of
/// workers.
async fn backlog(State(parts): State<Parts>, Path((namespace, name)): Path<(String, String)>) -> Response {
    let relays = parts.cache.list(&namespace, Watched::User(Kind::Relay));
    let Some(relay) = relays.iter().find(|relay| relay.name() == name) else {
        return error(StatusCode::NOT_FOUND, "no such Relay in the namespaces that this operator watches");
    };
    let now = || Timestamp::now();
    let known = |samples: &Samples| {
        samples
            .of(&namespace)
            .samples
            .remove(relay.uid())
            .and_then(|it| plan::backlog(&it, relay.controls().replicas, now()))
    };
    let mut answer = known(&parts.samples);
    if answer.is_none() {
        parts.samples.ask_namespace(&namespace).await;
        answer = known(&parts.samples);
    }
    match answer {
        Some(answer) => Json(answer).into_response(),
        None => error(StatusCode::SERVICE_UNAVAILABLE, "no worker has reported a count in the last 30 s"),
    }
}
