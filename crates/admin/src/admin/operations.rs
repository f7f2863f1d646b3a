//! `POST /admin/wait` and `POST /admin/erase`.

use axum::{
    Extension, Json,
    body::Bytes,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde::Serialize;

use super::{Shared, fields};
use crate::{
    Readiness,
    answer::Failure,
    erase,
    replay::Caller,
    wait::{self, Status},
};

/// Every failure of the admin API has `error`.
#[derive(Serialize)]
struct Failed<'a> {
    error: &'a str,
    #[serde(flatten)]
    outcome: &'a wait::Outcome,
}

pub(super) async fn wait(State(admin): Shared, body: Bytes) -> Result<Response, Failure> {
    let request = wait::Request::parse(&admin.relay, fields(&body)?)?;
    let mut readiness = admin.readiness.clone();
    let outcome = tokio::select! {
        outcome = wait::wait(admin.history.as_ref(), admin.pauses.as_ref(), &admin.relay, &request) => outcome?,
        // A long request must not keep the worker from stopping.
        true = async { readiness.wait_for(|readiness| *readiness == Readiness::Stopping).await.is_ok() } => {
            return Err(Failure::new(StatusCode::SERVICE_UNAVAILABLE, "The worker is stopping; repeat the request"));
        }
    };
    let status = match outcome.status {
        Status::Delivered => return Ok(Json(outcome).into_response()),
        Status::DeadLetter => StatusCode::CONFLICT,
        Status::Timeout => StatusCode::GATEWAY_TIMEOUT,
    };
    Ok((status, Json(Failed { error: &outcome.message, outcome: &outcome })).into_response())
}

pub(super) async fn erase(
    State(admin): Shared,
    Extension(caller): Extension<Caller>,
    body: Bytes,
) -> Result<Json<erase::Outcome>, Failure> {
    let request = erase::Request::parse(&fields(&body)?)?;
    Ok(Json(erase::erase(admin.history.as_ref(), &admin.webhooks, &request, &caller, &|_| {}).await?))
}
