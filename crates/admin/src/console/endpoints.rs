//! Customers' endpoints on other pages than their own: on the overview, in the results of a search, and by name in lists.

use std::time::Duration;

use maud::{Markup, html};
use queuebox_core::{
    ports::endpoints::{By, endpoint_of},
    routing::Router,
};
use tokio::time::timeout;

use super::{
    Console, encoded,
    format::{duration, number, short},
    page::{Tone, badge},
};
use crate::endpoints::{self, Summary};

const SHOWN_MAX: usize = 50;
/// Pages must appear while the application's table is locked.
pub(super) const READ_MAX: Duration = Duration::from_secs(2);

/// Where one endpoint is shown. Its id may be any text, so it is no part of the path.
pub(super) fn path(destination: &str, id: &str) -> String {
    format!("/console/endpoint?destination={}&id={}", encoded(destination), encoded(id))
}

/// The endpoints that a page mentions. Those that cannot be read are named by their ids alone.
pub(super) struct Names(Vec<Summary>);

impl Names {
    /// Takes values of the column `destination`.
    pub async fn of(console: &Console, mut columns: Vec<String>) -> Self {
        let (relay, mut all) = (&console.parts.relay, Vec::new());
        columns.sort_unstable();
        columns.dedup();
        for destination in &relay.destinations {
            let ids: Vec<String> = columns
                .iter()
                .filter(|it| relay.routes.current_name(it) == destination.name)
                .filter_map(|it| endpoint_of(Some(it)).map(str::to_owned))
                .collect();
            if let Ok(Ok(found)) =
                timeout(READ_MAX, endpoints::find(console.parts.history.as_ref(), destination, By::Id, &ids)).await
            {
                all.extend(found);
            }
        }
        Self(all)
    }

    pub fn disabled(&self) -> impl Iterator<Item = &Summary> {
        self.0.iter().filter(|it| it.disabled_for().is_some())
    }

    /// `acme, endpoint 42`.
    pub fn link(&self, destination: &str, id: &str) -> Markup {
        let row = self.0.iter().find(|it| it.destination == destination && it.id == id).and_then(|it| it.row.as_ref());
        html! {
            a href=(path(destination, id)) title=[row.map(|row| &row.host)] {
                @if let Some(row) = row { (short(&row.tenant, 40)) ", " }
                "endpoint " (short(id, 40))
            }
        }
    }
}

/// The part of the overview.
pub(super) async fn section(console: &Console) -> Markup {
    if !console.has_endpoints() {
        return html! {};
    }
    let read = endpoints::troubled(console.parts.history.as_ref(), &console.parts.relay, SHOWN_MAX);
    let Ok(Ok(found)) = timeout(READ_MAX, read).await else {
        return html! { p.muted.note { "The failing endpoints cannot be read from the database." } };
    };
    html! {
        (table("Failing endpoints", &found.failing))
        (table("Recently disabled endpoints", &found.disabled))
        @if found.has_more { p.muted.note { "There are more. Search for their tenant or id." } }
    }
}

/// The part of a search, and the ids of the endpoints that it shows.
pub(super) async fn found(console: &Console, text: &str) -> (Markup, Vec<String>) {
    match timeout(READ_MAX, endpoints::search(console.parts.history.as_ref(), &console.parts.relay, text)).await {
        Ok(Ok(found)) => {
            let part = html! {
                (table("Endpoints", &found[..found.len().min(SHOWN_MAX)]))
                @if found.len() > SHOWN_MAX { p.muted.note { "These are the first " (number(SHOWN_MAX as u64)) ". Search for the id of another one." } }
            };
            (part, found.into_iter().take(SHOWN_MAX).map(|it| it.id).collect())
        }
        _ => (html! { p.muted.note { "The endpoints cannot be read from the database." } }, Vec::new()),
    }
}

pub(super) fn state_badge(endpoint: &Summary) -> Markup {
    match (endpoint.disabled_for(), &endpoint.failing, &endpoint.row) {
        (Some(_), ..) => badge(Tone::Warning, "Disabled"),
        (_, Some(_), _) => badge(Tone::Bad, "Failing"),
        (.., Some(_)) => badge(Tone::Good, "Enabled"),
        (.., None) => badge(Tone::Quiet, "Unknown"),
    }
}

/// For how long it has had that state.
pub(super) fn since(endpoint: &Summary) -> Markup {
    html! {
        @if let Some(time) = endpoint.disabled_for() { @if !time.is_zero() { "for " (duration(time.as_secs())) } }
        @else if let Some(record) = &endpoint.failing {
            "for " (duration(record.failing_for_us.max(0).unsigned_abs() / 1_000_000)) ", at first with " (record.first_error)
            @if record.is_announced { ". Workers cannot set its disabled_at, so your application must disable it." }
        }
    }
}

fn table(title: &str, all: &[Summary]) -> Markup {
    let line = |it: &Summary| {
        html! {
            tr {
                th scope="row" { a href=(path(&it.destination, &it.id)) { "Endpoint " (short(&it.id, 40)) } span.kind { (it.destination) } }
                td data-label="Tenant" { @if let Some(row) = &it.row { (short(&row.tenant, 60)) } }
                td data-label="Host" { @if let Some(row) = &it.row { (short(&row.host, 60)) } }
                td { (state_badge(it)) span.kind { (since(it)) } }
            }
        }
    };
    html! {
        @if !all.is_empty() {
            section {
                h2 { (title) }
                table.lines.endpoints {
                    thead { tr { @for name in ["Endpoint", "Tenant", "Host", "State"] { th scope="col" { (name) } } } }
                    tbody { @for endpoint in all { (line(endpoint)) } }
                }
            }
        }
    }
}
