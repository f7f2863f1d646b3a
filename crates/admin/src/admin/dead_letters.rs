//! Routes of the admin API for groups, exports, and changes of one message.

use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
    http::Uri,
    response::Response,
};
use queuebox_core::{Uuid, ports::Scope};

use super::{Shared, fields, parameters};
use crate::{
    answer::{Answer, Failure},
    download::download,
    replay::{self, Caller, Cancelled, Corrected, Correction, Decided, Decision, Export, Request, Verb},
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
    let with_payloads = admin.audience.sees_payloads();
    let export = Export { history: admin.history.clone(), relay: admin.relay.clone(), table, request, with_payloads };
    Ok(download(export, &caller).await?)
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
        replay::correct(
            (admin.history.as_ref(), admin.pauses.as_ref()),
            &admin.relay,
            &admin.webhooks,
            table,
            id,
            &correction,
            &caller,
        )
        .await?,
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
    Ok(Json(replay::decide(admin.stored.as_ref(), table, uuid(&id)?, decision, &caller).await?))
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
