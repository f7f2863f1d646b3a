//! The frame of all pages, and the parts that several of them have.

use axum::{
    http::{StatusCode, header},
    response::{Html, IntoResponse, Response},
};
use maud::{Markup, html};
use queuebox_core::{
    ending::Ending,
    message::{DeadCode, State},
    ports::{Scope, history::HistoryRow},
    redact::redact,
};

use super::{
    Console,
    access::Visitor,
    format::{counted, number, short},
};
use crate::replay::RequestError;

pub(super) use queuebox_pages::{HOME, Tone, badge, document, prose};

/// The entries of the menu.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Section {
    Overview,
    Messages,
    DeadLetters,
    Live,
}

/// A page of somebody who was let in.
pub(super) struct Page<'a> {
    pub title: &'a str,
    pub section: Option<Section>,
    /// Shows itself again every few seconds while nobody types.
    pub is_live: bool,
    /// What the search field holds.
    pub search: &'a str,
    /// The number of all dead letters, if the page has counted them. The menu then shows it instead of the worker's last count.
    pub dead_letters: Option<u64>,
    pub content: Markup,
}

impl Page<'_> {
    pub fn new(title: &str, section: Section, content: Markup) -> Page<'_> {
        Page { title, section: Some(section), is_live: false, search: "", dead_letters: None, content }
    }

    pub fn live(self) -> Self {
        Self { is_live: true, ..self }
    }

    pub fn show(self, console: &Console, visitor: &Visitor) -> Html<String> {
        let backlog = (console.parts.state)().backlog;
        let last_counted = backlog.outbox.dead + backlog.inbox.iter().map(|source| source.dead).sum::<u64>();
        let dead = self.dead_letters.map_or_else(|| counted(last_counted), number);
        let has_dead = self.dead_letters.unwrap_or(last_counted) > 0;
        let entry = |section, path: &str, name: &str| {
            html! { a href=(path) aria-current=[(self.section == Some(section)).then_some("page")] { (name) } }
        };
        let menu = html! {
            header.top {
                (queuebox_pages::brand())
                nav aria-label="Pages" {
                    (entry(Section::Overview, HOME, "Overview"))
                    (entry(Section::Messages, "/console/messages", "Messages"))
                    a href="/console/dead-letters" aria-current=[(self.section == Some(Section::DeadLetters)).then_some("page")] {
                        "Dead letters"
                        @if has_dead { " " span.count.stopped[last_counted > 0 && !backlog.has_failures()] { (dead) } }
                    }
                    (entry(Section::Live, "/console/live", "Live"))
                }
                form.search role="search" action="/console/messages" {
                    input type="search" name="q" value=(self.search) placeholder={ "Find a message" @if console.has_endpoints() { " or tenant" } }
                        aria-label={ "Find a message by id, key, topic or a word of its payload" @if console.has_endpoints() { ", or an endpoint by tenant or id" } };
                }
                @if !visitor.may_change() { (badge(Tone::Quiet, "Read-only")) }
                @if visitor.session.is_some() {
                    form.logout method="post" action="/console/logout" { button.quiet type="submit" { "Log out" } }
                }
            }
        };
        document(
            self.title,
            Some(menu),
            &html! {
                main data-live[self.is_live] { (self.content) }
                footer {
                    span { "Relay " (console.parts.relay.namespace) "/" (console.parts.relay.name) }
                    span { "QueueBox " (console.parts.version) }
                    span { "Times are UTC" }
                }
            },
        )
    }
}

/// Asks again by itself until the worker is ready.
pub(super) fn starting(waits_for: Option<String>) -> Response {
    let content = html! {
        main.problem {
            h1 { "QueueBox is starting" }
            @if let Some(why) = waits_for { p { (why) } }
            p.muted { "This page shows the console as soon as it is ready." }
        }
    };
    (StatusCode::SERVICE_UNAVAILABLE, [(header::REFRESH, "2")], document("Starting", None, &content)).into_response()
}

/// What the page could not do, and why.
#[derive(Debug, Clone)]
pub(super) struct Problem {
    status: StatusCode,
    title: &'static str,
    detail: String,
    /// The text and the address of a page that helps.
    link: Option<(&'static str, String)>,
}

impl Problem {
    fn new(status: StatusCode, title: &'static str, detail: String) -> Self {
        Self { status, title, detail, link: None }
    }

    pub fn forbidden(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, "Not allowed", detail.into())
    }

    pub fn unavailable(detail: String) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "The database does not answer", detail)
    }

    pub fn not_found(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, "Not found", detail.into())
    }

    /// The page of a message that is not in its table.
    pub fn gone(console: &Console, table: Scope, id: queuebox_core::Uuid) -> Self {
        let why = match table {
            Scope::Outbox if !console.keeps_sent() => {
                "This Relay deletes each message as soon as it is delivered. So it was delivered, unless a user has discarded it"
            }
            _ => "A user may have discarded it, or retention may have deleted it",
        };
        Self::not_found(format!("There is no message {id} in the {}. {why}.", table.as_str()))
    }

    pub fn invalid(detail: impl std::fmt::Display) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "That does not work", detail.to_string())
    }

    /// The failure of a form that confirms the preview at the address `preview`.
    pub fn of_confirmation(error: RequestError, preview: String) -> Self {
        match error {
            RequestError::Outdated(_) => Self::from(error).with_link("Show what matches now", preview),
            _ => error.into(),
        }
    }

    pub fn with_link(self, text: &'static str, address: String) -> Self {
        Self { link: Some((text, address)), ..self }
    }
}

impl From<RequestError> for Problem {
    fn from(error: RequestError) -> Self {
        let detail = error.to_string();
        match error {
            RequestError::Database { .. } => Self::unavailable(detail),
            RequestError::Outdated(_) => Self::new(StatusCode::CONFLICT, "The messages have changed", detail),
            RequestError::Incomplete { .. } => Self::new(StatusCode::CONFLICT, "Nothing was exported", detail),
            RequestError::NotFound(_) => Self::not_found(detail),
            _ => Self::invalid(detail),
        }
    }
}

impl From<queuebox_core::Fault> for Problem {
    fn from(fault: queuebox_core::Fault) -> Self {
        RequestError::from(fault).into()
    }
}

impl Problem {
    fn content(&self) -> Markup {
        html! {
            div.problem {
                h1 { (self.title) }
                p.detail { (redact(&self.detail)) }
                @if let Some((text, address)) = &self.link { p { a href=(address) { (text) } } }
                p { a href=(HOME) { "Back to the overview" } }
            }
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let page = document(self.title, None, &html! { main { (self.content()) } });
        (self.status, axum::Extension(self), page).into_response()
    }
}

/// Gives the page of a [`Problem`] the menu and the search, which only a visitor who was let in may see.
pub(super) fn with_menu(response: Response, console: &Console, visitor: &Visitor) -> Response {
    let Some(problem) = response.extensions().get::<Problem>() else { return response };
    let page = Page { section: None, ..Page::new(problem.title, Section::Overview, problem.content()) };
    (problem.status, page.show(console, visitor)).into_response()
}

/// The state of a message in a word.
pub(super) fn state_badge(row: &HistoryRow) -> Markup {
    match row.ending() {
        None if crate::replay::is_retrying(row) => badge(Tone::Warning, "Retrying"),
        None if row.state == State::Processing => badge(Tone::Busy, "In progress"),
        None if crate::replay::is_scheduled(row) => badge(Tone::Busy, "Scheduled"),
        None => badge(Tone::Busy, "Waiting"),
        Some(Ending::Erased) => badge(Tone::Quiet, "Erased"),
        Some(Ending::Copied) => badge(Tone::Quiet, "Routed"),
        Some(Ending::Dropped) => badge(Tone::Quiet, "Dropped"),
        Some(Ending::NoSubscriber) => badge(Tone::Quiet, "No subscriber"),
        Some(Ending::Delivered) => badge(Tone::Good, "Delivered"),
        Some(Ending::Processed) if crate::explain::follow::is_forwarded(row) => badge(Tone::Quiet, "Forwarded"),
        Some(Ending::Processed) => badge(Tone::Good, "Processed"),
        Some(Ending::Dead(Some(DeadCode::Cancelled))) => badge(Tone::Quiet, "Cancelled"),
        Some(Ending::Dead(Some(DeadCode::Expired))) => badge(Tone::Quiet, "Expired"),
        Some(Ending::Dead(Some(DeadCode::DoubtfulRepeat))) => badge(Tone::Quiet, "Doubtful repeat"),
        Some(Ending::Dead(_)) => badge(Tone::Bad, "Dead letter"),
    }
}

/// An error for people: what happened first, then the code that filters take.
pub(super) fn reason(error: &str) -> Markup {
    let error = redact(error);
    let code = error.split_once(": ").filter(|(code, _)| DeadCode::ALL.iter().any(|known| known.as_str() == *code));
    html! {
        @match code {
            // Only QueueBox writes these. Other errors may quote a response, which is shown as it came.
            Some((code @ ("no_route" | "cancelled"), text)) => { (prose(&short(text, 400))) " " code.kind { (code) } },
            Some((code, text)) => { (short(text, 400)) " " code.kind { (code) } },
            None => (short(&error, 400)),
        }
    }
}

/// What a message is called in a list.
pub(super) fn name(row: &HistoryRow) -> &str {
    row.topic.as_deref().or(row.event_type.as_deref()).or(row.source.as_deref()).unwrap_or("(no topic)")
}

/// Where one message is shown.
pub(super) fn message_path(table: Scope, id: queuebox_core::Uuid) -> String {
    format!("/console/messages/{}/{id}", table.as_str())
}
