//! What becomes of messages, as it happens: the page, and its stream of server-sent events.

use std::{convert::Infallible, sync::Arc};

use axum::{
    Extension,
    body::Body,
    extract::{Query, State},
    http::header,
    response::{Html, IntoResponse, Response},
};
use bytes::Bytes;
use futures::StreamExt as _;
use maud::html;
use queuebox_engine::tail::Status;

use super::{
    Console, Pairs,
    access::Visitor,
    filled,
    filters::choice,
    guard::still_has_access,
    page::{Page, Problem, Section},
};
use crate::{Credentials, answer::Failure, credentials::revocation, tail};

const FILTERS: [&str; 4] = ["status", "destination", "topic", "key"];

/// As the script names it in the rows.
fn title(status: Status) -> &'static str {
    match status {
        Status::Sent => "Delivered",
        Status::Failed => "Failed",
        Status::Dead => "Dead letter",
        Status::Expanded => "Routed",
        Status::Dropped => "Dropped",
    }
}

/// `GET /console/live`.
pub(super) async fn show(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Query(pairs): Query<Pairs>,
) -> Result<Html<String>, Problem> {
    let pairs = filled(&pairs);
    tail::Filter::parse(pairs.clone()).map_err(|failure| Problem::invalid(failure.error))?;
    let given = |name: &str| pairs.iter().find(|(found, _)| found == name).map_or("", |(_, value)| value);
    let option =
        |value: &str, name: &str, chosen: &str| html! { option value=(value) selected[value == chosen] { (name) } };
    let workers = (console.parts.state)().lease.workers;
    let content = html! {
        h1 { "Live" }
        @if workers > 1 { p.note { "These are the messages of one of " (workers) " workers. The others deliver the remaining keys." } }
        form.filters.compact method="get" {
            label { "Outcome" select name=(FILTERS[0]) {
                (option("", "All", given("status")))
                @for status in Status::ALL { (option(status.as_str(), title(status), given("status"))) }
            } }
            (choice("Destination", FILTERS[1], console.parts.relay.destinations.iter().map(|it| it.name.as_str()).collect(), &pairs))
            @if console.has_endpoints() { label { "Endpoint" input type="text" name="endpoint" value=(given("endpoint")); } }
            label { "Topic" input type="text" name=(FILTERS[2]) value=(given("topic")) placeholder="order.*"; }
            label { "Key" input type="text" name=(FILTERS[3]) value=(given("key")); }
            button type="submit" { "Apply" }
        }
        noscript { p.note { "This page needs JavaScript. " code { "queuebox tail" } " shows the same." } }
        p #tail-state .muted role="status" { "Connecting…" }
        table.messages #tail data-events={ "/console/live/events?" (super::query(&pairs)) } {
            thead { tr { th scope="col" { "Outcome" } th scope="col" { "Message" } th scope="col" { "Key" } th scope="col" { "Time" } } }
            tbody {}
        }
    };
    Ok(Page::new("Live", Section::Live, content).show(&console, &visitor))
}

/// `GET /console/live/events`.
pub(super) async fn events(
    State(console): State<Arc<Console>>,
    Extension(credentials): Extension<Arc<Credentials>>,
    Query(pairs): Query<Pairs>,
) -> Result<Response, Failure> {
    let filter = tail::Filter::parse(filled(&pairs))?;
    let lines = tail::lines(&console.parts.tail, &console.parts.readiness, filter, console.audience())?;
    let lines = lines.take_until(revocation(move || still_has_access(console.clone(), credentials.clone())));
    // A line that is empty keeps the connection alive; as an event it would be a message.
    let events = lines.map(|line| match line.trim_end() {
        "" => Ok::<_, Infallible>(Bytes::from_static(b":\n\n")),
        line => Ok(Bytes::from(format!("data: {line}\n\n"))),
    });
    Ok(([(header::CONTENT_TYPE, "text/event-stream")], Body::from_stream(events)).into_response())
}
