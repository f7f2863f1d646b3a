//! Routes of the admin API for groups, exports, and changes of one message.

use axum::{
    Extension, Json,
    body::{Body, Bytes},
    extract::{Path, State},
    http::{Uri, header},
    response::{IntoResponse, Response},
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use queuebox_core::{Uuid, ports::Scope};

use super::{Shared, fields, parameters};
use crate::{
    answer::{Answer, Failure},
    replay::{
        self, Caller, Cancelled, Corrected, Correction, Decided, Decision, Export, Line, Request, RequestError, Verb,
    },
};

pub(super) async fn groups(State(admin): Shared, uri: Uri, table: Scope) -> Answer {
    let request = Request::parse(table, Verb::Group, &parameters(&uri)?)?;
    Ok(Json(replay::groups(admin.history.as_ref(), &admin.relay.routes, table, &request).await?.to_json(table)))
}

pub(super) async fn export(
    State(admin): Shared,
    Extension(caller): Extension<Caller>,
    uri: Uri,
    table: Scope,
) -> Result<Response, Failure> {
    let request = Request::parse(table, Verb::Export, &parameters(&uri)?)?;
    let with_payloads = admin.relay.admin.as_ref().is_none_or(|admin| admin.show_payloads);
    let export = Export { history: admin.history.clone(), relay: admin.relay.clone(), table, request, with_payloads };
    Ok(download(export, &caller).await?)
}

/// An error before the first line has a status. A later one breaks the response off, so that no client takes it for complete.
pub(crate) async fn download(export: Export, caller: &Caller) -> Result<Response, RequestError> {
    let text_of = |line: Line| {
        if !line.is_whole {
            tracing::warn!(id = %line.id, "an export has only the size of a message that is too large for this worker");
        }
        line.text
    };
    let mut lines = export.lines(caller).map_ok(text_of).fuse().boxed();
    let first = lines.try_next().await?;
    let lines = stream::iter(first.map(Ok)).chain(lines).inspect_err(|error| tracing::warn!(%error, "export failed"));
    let headers = [
        (header::CONTENT_TYPE, "application/x-ndjson"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"messages.jsonl\""),
    ];
    Ok((headers, Body::from_stream(lines)).into_response())
}

pub(super) async fn correct(
    State(admin): Shared,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    body: Bytes,
    table: Scope,
) -> Result<Json<Corrected>, Failure> {
    let (id, correction) = (uuid(&id)?, Correction::parse(&fields(&body)?)?);
    Ok(Json(
        replay::correct(admin.history.as_ref(), &admin.relay, &admin.webhooks, table, id, &correction, &caller).await?,
    ))
}

pub(super) async fn cancel(
    State(admin): Shared,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    body: Bytes,
) -> Result<Json<Cancelled>, Failure> {
    no_fields(&body)?;
    Ok(Json(replay::cancel(admin.history.as_ref(), uuid(&id)?, &caller).await?))
}

pub(super) async fn decide(
    State(admin): Shared,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    body: Bytes,
    table: Scope,
    decision: Decision,
) -> Result<Json<Decided>, Failure> {
    no_fields(&body)?;
    Ok(Json(replay::decide(admin.history.as_ref(), table, uuid(&id)?, decision, &caller).await?))
}

fn no_fields(body: &Bytes) -> Result<(), Failure> {
    match fields(body)?.keys().next() {
        Some(name) => Err(Failure::invalid(format!("unknown field {name:?}; this request takes none"))),
        None => Ok(()),
    }
}

fn uuid(id: &str) -> Result<Uuid, Failure> {
    Uuid::parse_str(id).map_err(|_| Failure::invalid(format!("invalid UUID {id:?}")))
}
