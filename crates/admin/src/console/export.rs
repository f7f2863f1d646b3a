//! Downloads messages: those of a filter, or those that the preview of a discard shows.

use std::sync::Arc;

use axum::{
    Extension, Form,
    extract::{Query, State},
    response::Response,
};
use maud::{Markup, html};

use super::{
    Console, Pairs,
    access::Visitor,
    confirmation,
    guard::check_form,
    page::Problem,
    repair::{Asked, value},
};
use crate::{
    download::download,
    replay::{Caller, Export, RequestError, Verb},
};

pub(super) const PATH: &str = "/console/dead-letters/export";

/// `GET /console/dead-letters/export`.
pub(super) async fn matching(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Query(pairs): Query<Pairs>,
) -> Result<Response, Problem> {
    send(&console, visitor, &pairs).await
}

/// `POST /console/dead-letters/export`, with the form that confirms a discard.
pub(super) async fn shown(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Form(pairs): Form<Pairs>,
) -> Result<Response, Problem> {
    check_form(&visitor, value(&pairs, "token"))?;
    send(&console, visitor, &pairs).await
}

async fn send(console: &Console, visitor: Visitor, pairs: &Pairs) -> Result<Response, Problem> {
    let asked = Asked::of(Verb::Export, pairs)?;
    let (history, relay) = (console.parts.history.clone(), console.parts.relay.clone());
    let with_payloads = console.shows_payloads();
    let export = Export { history, relay, table: asked.table, request: asked.request()?, with_payloads };
    download(export, &Caller(visitor.name)).await.map_err(|error| {
        let filters = confirmation::filters(pairs);
        match error {
            RequestError::Incomplete { .. } => Problem::from(error)
                .with_link("Download an incomplete export", format!("{PATH}?{filters}&allowIncomplete=true")),
            _ => Problem::of_confirmation(error, format!("/console/dead-letters/discard?{filters}")),
        }
    })
}

/// Tells the user of a discard how to keep the messages.
pub(super) fn advice(console: &Console) -> Markup {
    html! {
        @if console.shows_payloads() {
            li { "An earlier export lacks those that have died since. To keep them all, export them here first." }
        } @else {
            li.warning {
                "This console hides payloads, so its exports have none. To keep the messages, run "
                code { "queuebox dead-letters export" } " first."
            }
        }
    }
}
