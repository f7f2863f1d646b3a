//! Dead letters by destination and reason: each group has one cause to fix, and is sent again as one.

use std::sync::Arc;

use axum::{
    Extension,
    extract::{Query, State},
    response::Html,
};
use maud::{Markup, html};
use queuebox_core::ports::{Scope, endpoints::Recipient};
use serde::Deserialize;

use super::{
    Console,
    access::Visitor,
    endpoints::Names,
    format::{clock, count, number, short, when},
    messages::list_path,
    page::{Page, Problem, Section, reason},
};
use crate::replay::{self, GROUPS_MAX, Group, Groups, Request};

/// Rows of each table that the page groups at first. It is shown again every few seconds.
const GROUPED: u64 = 10_000;
/// Rows that it groups on request, and that its buttons send again or discard.
const ALL: u64 = 1_000_000;
/// Characters of an error.
const EXAMPLE_MAX: usize = 240;

/// What is asked for.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Asked {
    all: bool,
}

/// `GET /console/dead-letters`.
pub(super) async fn show(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Query(asked): Query<Asked>,
) -> Result<Html<String>, Problem> {
    let (history, relay) = (console.parts.history.as_ref(), &console.parts.relay);
    let mut request = Request::default();
    request.limit = Some(if asked.all { ALL } else { GROUPED });
    let (mut outbox, mut inbox) = tokio::try_join!(
        replay::groups(history, &relay.routes, Scope::Outbox, &request),
        replay::groups(history, &relay.routes, Scope::Inbox, &request)
    )?;
    outbox.groups.truncate(GROUPS_MAX - inbox.groups.len().min(GROUPS_MAX / 2));
    inbox.groups.truncate(GROUPS_MAX - outbox.groups.len());
    let mut columns = Vec::new();
    for group in &outbox.groups {
        let to = group.to.as_deref().unwrap_or_default();
        columns.extend(group.main_endpoints().0.into_iter().map(|(id, _)| Recipient::new(to, Some(id)).column()));
    }
    let names = Names::of(&console, columns).await;
    let content = html! {
        h1 { "Dead letters" }
        @if outbox.groups.is_empty() && inbox.groups.is_empty() {
            div.empty {
                p { "There are none." }
                p.muted { "A message becomes a dead letter when QueueBox has given up on it. It stays here until you send it again or discard it, or retention deletes it." }
            }
        } @else {
            @if outbox.groups.iter().chain(&inbox.groups).any(|group| !group.is_stopped) {
                p.muted { "QueueBox has given up on these. Fix the cause, then send them again." }
            }
            (table(&visitor, Scope::Outbox, &outbox, &asked, &names))
            (table(&visitor, Scope::Inbox, &inbox, &asked, &names))
        }
    };
    let page = Page::new("Dead letters", Section::DeadLetters, content);
    let dead_letters = (!outbox.has_more && !inbox.has_more).then_some(outbox.rows + inbox.rows);
    Ok(Page { is_live: !asked.all, dead_letters, ..page }.show(&console, &visitor))
}

fn table(visitor: &Visitor, table: Scope, found: &Groups, asked: &Asked, names: &Names) -> Markup {
    let (stopped, failed): (Vec<_>, Vec<_>) = found.groups.iter().partition(|group| group.is_stopped);
    html! {
        @if !found.groups.is_empty() {
            section.letters {
                @if !failed.is_empty() { h2 { @if table == Scope::Outbox { "Not delivered" } @else { "Received, not usable" } " " (sum(&failed, found)) } }
                @if found.has_more {
                    p {
                        "These are the newest " (number(found.rows)) ". Older ones may have other reasons and destinations. "
                        @if !asked.all { a href="/console/dead-letters?all=true" { "Include the older ones" } }
                    }
                }
                @if !found.totals.is_empty() { (totals(visitor, table, found)) }
                @for group in &failed { (card(visitor, table, group, found.has_more, names)) }
                @if !stopped.is_empty() {
                    h2 { @if table == Scope::Outbox { "Cancelled or expired" } @else { "Received and cancelled, or doubtful repeats" } " " (sum(&stopped, found)) }
                    p.muted { "These were stopped, and have not failed. They are sent again only if you choose their group." }
                    @for group in &stopped { (card(visitor, table, group, found.has_more, names)) }
                }
                @if found.others() > 0 {
                    p.muted.note { (count(found.others(), "message")) " more in smaller groups. They appear when these are gone." }
                }
            }
        }
    }
}

/// The number of dead letters under one heading. The numbers of all headings add up to that in the menu.
fn sum(groups: &[&Group], found: &Groups) -> Markup {
    let is_cut = found.has_more || found.others() > 0;
    html! { small { (number(groups.iter().map(|group| group.rows).sum())) @if is_cut { "+" } } }
}

/// The address of a page for all dead letters of a destination or source, or for those of one group.
fn link(verb: &str, table: Scope, to: Option<&str>, group: Option<&Group>) -> String {
    let pairs = [
        ("table", Some(table.as_str().to_owned())),
        (if table == Scope::Outbox { "destination" } else { "source" }, to.map(str::to_owned)),
        ("code", group.and_then(|group| group.code).map(|code| code.as_str().to_owned())),
        ("reason", group.map(|group| group.reason.clone())),
        ("limit", (verb != "export").then(|| ALL.to_string())),
    ];
    let pairs = pairs.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect();
    format!("/console/dead-letters/{verb}?{}", super::query(&pairs))
}

fn totals(visitor: &Visitor, table: Scope, found: &Groups) -> Markup {
    html! {
        ul.totals {
            @for (to, rows) in found.totals.iter().take(GROUPS_MAX) {
                li {
                    strong { @if to == replay::NO_DESTINATION { "No destination" } @else { (short(to, 80)) } }
                    span.count { (number(*rows)) @if found.has_more { "+" } }
                    span.actions {
                        @if visitor.may_change() { a.button.small href=(link("replay", table, Some(to), None)) { "Send all again…" } }
                        a.button.small href=(link("export", table, Some(to), None)) { "Export all" }
                    }
                }
            }
        }
    }
}

fn card(visitor: &Visitor, table: Scope, group: &Group, has_more: bool, names: &Names) -> Markup {
    let (endpoints, others) = group.main_endpoints();
    let to = group.to.as_deref().or((table == Scope::Outbox).then_some(replay::NO_DESTINATION));
    let link = |verb: &str| link(verb, table, to, Some(group));
    html! {
        article.group {
            header {
                h3 { @match &group.to { Some(to) => (short(to, 80)), None => "No destination" } }
                span.count.stopped[group.is_stopped] { (number(group.rows)) @if has_more { "+" } }
            }
            p.why { (reason(&short(&group.example, EXAMPLE_MAX))) }
            @if !group.other_examples.is_empty() {
                p.muted {
                    "Their errors differ in numbers, ids or addresses. To act on one kind, enter a part of it as the text of "
                    a href=(list_path("dead", to.filter(|_| table == Scope::Outbox).map(|to| ("destination", to)))) { "these messages" } ". Others are:"
                }
                @for other in &group.other_examples { p.why { (reason(&short(other, EXAMPLE_MAX))) } }
            }
            @if !endpoints.is_empty() {
                p.actions {
                    @for (id, rows) in endpoints { span { (names.link(to.unwrap_or_default(), id)) span.kind { (number(rows)) } } }
                    @if others > 0 { span.muted { "and " (count(others as u64, "other endpoint")) } }
                }
            }
            p.muted {
                @if group.keys > 0 { (count(group.keys, "key")) ", " }
                @if clock(group.oldest_us) == clock(group.newest_us) { "created " (when(group.newest_us)) } @else { "created " (when(group.oldest_us)) " to " (when(group.newest_us)) }
            }
            div.actions {
                @if visitor.may_change() {
                    a.button href=(link("replay")) { "Send again…" }
                    a.button href=(link("discard")) { "Discard…" }
                }
                a.button href=(link("export")) { "Export" }
            }
        }
    }
}
