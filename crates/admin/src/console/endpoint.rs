//! One customer's endpoint: whose it is, whether it works, and what was sent to it.

use std::{
    cmp::Reverse,
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use axum::{
    Extension, Form,
    extract::{Query, State},
    response::{Html, Redirect},
};
use maud::{Markup, html};
use queuebox_api::checked::Destination;
use queuebox_core::{
    Uuid,
    ports::{
        Scope,
        endpoints::{By, LogPage, LogRows, Recipient},
        history::HistoryRow,
    },
    redact::redact,
};
use serde::Deserialize;
use tokio::time::{Instant, timeout};

use super::{
    Console,
    access::Visitor,
    encoded,
    endpoints::{READ_MAX, path, since, state_badge},
    format::{clock, count, number, short, when},
    guard::check_form,
    list,
    page::{Page, Problem, Section, prose},
    repair::rows_of,
};
use crate::endpoints::{self, Summary};

const SHOWN: usize = 25;
/// Without the index of the delivery log, the database reads the whole outbox.
const LOG_PATIENCE: Duration = Duration::from_secs(10);
/// A page that takes longer is not shown again by itself.
const SLOW: Duration = Duration::from_secs(1);

/// What is asked for.
#[derive(Deserialize)]
pub(super) struct Asked {
    destination: String,
    id: String,
    /// Shows the deliveries before this `sequence`.
    before: Option<i64>,
    /// The number of retries that were just made due.
    due: Option<u64>,
    token: Option<String>,
}

impl Asked {
    fn destination<'a>(&self, console: &'a Console) -> Result<&'a Destination, Problem> {
        let found =
            console.parts.relay.destinations.iter().find(|it| it.name == self.destination && it.endpoints().is_some());
        found
            .filter(|_| !self.id.contains('\0'))
            .ok_or_else(|| Problem::not_found("No Destination has such an endpoint."))
    }
}

/// A line of the delivery log.
#[derive(Deserialize)]
struct Attempt {
    at_us: i64,
    duration_ms: u64,
    status: Option<u16>,
    error: Option<String>,
}

impl Attempt {
    fn all_of(log: &str) -> Vec<Self> {
        log.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    fn result(&self) -> String {
        self.error.as_deref().map_or_else(|| format!("HTTP {}", self.status.unwrap_or_default()), redact)
    }
}

struct Log {
    rows: Vec<HistoryRow>,
    attempts: HashMap<Uuid, String>,
    /// The last attempt of the newest copies, and of those that are retried.
    last: Option<Attempt>,
}

/// Reads the log under the name of the Destination and under its former names.
async fn read_log(console: &Console, endpoint: &Summary, before: Option<i64>) -> Result<Log, Problem> {
    let renamed = console.parts.relay.routes.iter().flat_map(|route| &route.former_names);
    let former = renamed.filter(|(_, current)| **current == endpoint.destination).map(|(former, _)| former);
    let names: BTreeSet<&String> = former.chain([&endpoint.destination]).collect();
    let tables = console.parts.history.endpoints()?;
    let (mut attempts, mut tried) = (HashMap::new(), Vec::new());
    for name in names {
        let destination = &Recipient::new(name, Some(&endpoint.id)).column();
        let page = LogPage { destination, before, rows: LogRows::All, limit: SHOWN };
        attempts.extend(tables.deliveries(page).await?);
        for rows in [LogRows::Tried, LogRows::Retrying] {
            tried.extend(tables.deliveries(LogPage { before: None, rows, ..page }).await?);
        }
    }
    if !console.shows_payloads() {
        let logs = attempts.values_mut().chain(tried.iter_mut().map(|(_, log)| log));
        logs.for_each(|log| *log = crate::hidden_errors::hide_attempts(log));
    }
    let ids: Vec<Uuid> = attempts.keys().copied().collect();
    let mut rows = rows_of(console, Scope::Outbox, &ids).await?;
    rows.sort_by_key(|row| Reverse(row.sequence));
    rows.truncate(SHOWN);
    Ok(Log { rows, attempts, last: tried.iter().flat_map(|(_, log)| Attempt::all_of(log)).max_by_key(|it| it.at_us) })
}

/// `GET /console/endpoint`.
pub(super) async fn show(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Query(asked): Query<Asked>,
) -> Result<Html<String>, Problem> {
    let (destination, history) = (asked.destination(&console)?, console.parts.history.as_ref());
    let found =
        match timeout(READ_MAX, endpoints::find(history, destination, By::Id, std::slice::from_ref(&asked.id))).await {
            Ok(Ok(mut found)) => {
                found.pop().ok_or_else(|| "The table has no such row. It may have been deleted.".to_owned())
            }
            Ok(Err(fault)) => Err(format!("Its row cannot be read: {}", redact(&fault.detail))),
            Err(_) => Err("Its row cannot be read: the database did not respond in time.".to_owned()),
        };
    let endpoint = found.clone().unwrap_or_else(|_| Summary::without_row(&destination.name, &asked.id));
    let began = Instant::now();
    let log = timeout(LOG_PATIENCE, read_log(&console, &endpoint, asked.before)).await.ok().transpose()?;
    let (is_slow, title) = (began.elapsed() > SLOW, format!("Endpoint {}", short(&endpoint.id, 60)));
    let (state, causes) = crate::causes::now(&console.parts, &console.database, console.audience()).await;
    let obstacles = crate::causes::late::obstacles(&console.parts.relay, &state, &causes);
    let content = html! {
        header.title { h1 { (title) } (state_badge(&endpoint)) span.muted { (since(&endpoint)) } }
        @if let Err(why) = &found { p { (why) } }
        @if let Some(obstacle) = obstacles.at(&[&destination.name]) { p.error { "Its messages wait: " (prose(obstacle)) "." } }
        (facts(&endpoint, log.as_ref().and_then(|log| log.last.as_ref())))
        @if endpoint.disabled_for().is_some() {
            p { "It gets no requests. Let your application set its " code { "disabled_at" } " to " code { "NULL" } ", then send what it missed." }
        } @else if found.is_ok() { (actions(&visitor, &endpoint)) }
        @if let Some(due) = asked.due { p role="status" { (count(due, "message")) " made due." } }
        section {
            h2 { "Deliveries" }
            @if let Some(log) = &log { (deliveries(&visitor, &endpoint, log, asked.before.is_some())) }
            @if is_slow { p.muted.note { "The database is slow to find them. Create the index of the delivery log, which " code { "queuebox generate endpoints" } " prints." } }
        }
    };
    Ok(Page { is_live: !is_slow, ..Page::new(&title, Section::Messages, content) }.show(&console, &visitor))
}

fn facts(endpoint: &Summary, last: Option<&Attempt>) -> Markup {
    html! {
        dl.facts {
            @if let Some(row) = &endpoint.row {
                div { dt { "Tenant" } dd { a href={ "/console/messages?q=" (encoded(&row.tenant)) } { (row.tenant) } } }
                div { dt { "Host" } dd { (row.host) } }
                div { dt { "Topics" } dd { (short(&row.topics, 1_000)) } }
            }
            div { dt { "Destination" } dd { (endpoint.destination) } }
            @if let Some(last) = last {
                div { dt { "Last attempt" } dd { span.muted { (when(last.at_us)) ": " } span.bad[last.error.is_some()] { (last.result()) } } }
                @if endpoint.disabled_for().is_some() {
                    div { dt { "Reason" } dd {
                        @if last.error.is_none() { "It worked, so your application has disabled it." }
                        @else if last.status == Some(410) { "It responded that it is gone." }
                        @else { "It was failing when it was disabled." }
                    } }
                }
            }
        }
    }
}

fn actions(visitor: &Visitor, endpoint: &Summary) -> Markup {
    let filter = format!("destination={}&endpoint={}", encoded(&endpoint.destination), encoded(&endpoint.id));
    html! {
        div.actions {
            @if visitor.may_change() {
                form method="post" action="/console/endpoint" {
                    input type="hidden" name="token" value=(visitor.form_token);
                    input type="hidden" name="destination" value=(endpoint.destination);
                    input type="hidden" name="id" value=(endpoint.id);
                    button.primary[endpoint.failing.is_some()] type="submit" { "Try now" }
                }
                a.button href={ "/console/dead-letters/replay?" (filter) } { "Send what it missed…" }
            }
            a href={ "/console/messages?state=retrying&" (filter) } { "Its retries" }
            a href={ "/console/messages?state=dead&" (filter) } { "Its dead letters" }
            a href={ "/console/live?" (filter) } { "Watch it live" }
        }
    }
}

fn deliveries(visitor: &Visitor, endpoint: &Summary, log: &Log, is_later_page: bool) -> Markup {
    let rows: Vec<_> = log.rows.iter().map(|row| (Scope::Outbox, row)).collect();
    let details = |row: &HistoryRow| {
        let attempts = Attempt::all_of(log.attempts.get(&row.id).map_or("", String::as_str));
        html! {
            @if crate::replay::is_retrying(row) { span.kind { "due " (when(row.scheduled_at_us)) } }
            (list::error(row))
            @if !attempts.is_empty() {
                details.log {
                    summary { (count(attempts.len() as u64, "attempt")) }
                    ol { @for it in &attempts { li { span.muted { (clock(it.at_us)) ", " (number(it.duration_ms)) " ms: " } (it.result()) } } }
                }
            }
        }
    };
    html! {
        @if rows.is_empty() { div.empty { p { @if is_later_page { "There are no older ones." } @else { "There are none." } } p.muted { "Retention may have deleted them." } } }
        @else { (list::table(&rows, visitor.may_change(), details)) }
        @if let Some(sequence) = log.rows.last().filter(|_| log.rows.len() == SHOWN).and_then(|row| row.sequence) {
            p.note { a href={ (path(&endpoint.destination, &endpoint.id)) "&before=" (sequence) } { "Look further back" } }
        }
    }
}

/// `POST /console/endpoint`: makes its retries due.
pub(super) async fn try_now(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Form(asked): Form<Asked>,
) -> Result<Redirect, Problem> {
    check_form(&visitor, asked.token.as_deref())?;
    let (destination, endpoint) = (&asked.destination(&console)?.name, &asked.id);
    let rows = console
        .parts
        .history
        .endpoints()?
        .retry_now(&Recipient::new(destination, Some(endpoint)).column(), None)
        .await?;
    tracing::info!(caller = redact(&visitor.name), destination, endpoint, rows, "retries of the endpoint made due");
    Ok(Redirect::to(&format!("{}&due={rows}", path(destination, endpoint))))
}
