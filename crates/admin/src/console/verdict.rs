//! The head of the overview: what keeps messages from moving, in the words of `queuebox explain`. Each cause links to its messages.

use maud::{Markup, html};
use queuebox_api::status::CauseKind;
use queuebox_engine::worker::WorkerState;

use super::{Console, format::count, messages::list_path, page::prose};
use crate::{
    causes::{self, Cause},
    explain::{DESTINATION_HOLDS, stops_forwarding, stops_outbox},
};

const WAITING: (&str, &str) = ("unfinished", "See the waiting messages");

/// `waiting` is the number of all waiting messages, if they were just counted.
pub(super) fn section(console: &Console, state: &WorkerState, causes: &[Cause], waiting: Option<u64>) -> Markup {
    // Dead letters are counts: they need somebody, and hold nothing up.
    let (holding, counted): (Vec<&Cause>, Vec<&Cause>) = causes.iter().partition(|cause| cause.is_timed);
    let is_down = holding.iter().any(|cause| !cause.components.is_empty());
    let due = state.backlog.outbox.oldest_due_age_us > 0;
    let needed = counted.iter().filter(|cause| cause.kind != CauseKind::DeadLetters || state.backlog.has_failures());
    let (tone, title) = match (holding.len(), needed.count()) {
        (0, 0) if due => ("good", "Messages are being delivered".to_owned()),
        (0, 0) => ("good", "Nothing is blocking messages".to_owned()),
        (0, _) => ("warning", "Messages are moving, and some need you".to_owned()),
        (1, _) => (if is_down { "bad" } else { "warning" }, "One thing keeps messages from moving".to_owned()),
        (several, _) => {
            (if is_down { "bad" } else { "warning" }, format!("{several} things keep messages from moving"))
        }
    };
    let for_failing = state.backlog.held.for_failing_endpoints.min(waiting.unwrap_or(u64::MAX));
    let database = &console.parts.relay.database.server;
    let address = causes::address(database).map(|address| format!(" {address}")).unwrap_or_default();
    html! {
        section.verdict.(tone) aria-live="polite" {
            h1 { span.dot aria-hidden="true" {} (title) }
            @if holding.is_empty() {
                p.muted { "Relay " (console.parts.relay.name) " on " (database.kind()) (address) ", " (count(state.lease.workers.max(1) as u64, "worker")) }
            } @else {
                ol.causes { @for cause in &holding { li { (sentence(cause)) (links(state, cause)) } } }
            }
            @for cause in counted.iter().filter(|cause| cause.kind != CauseKind::DeadLetters) {
                @if cause.kind == CauseKind::EndpointsFailing { p { "Customers' endpoints that fail have " (count(for_failing, "waiting message")) ". The others go on." } }
                @else { p { (prose(&cause.message())) "." } }
                (links(state, cause))
            }
            @if counted.iter().any(|cause| cause.kind == CauseKind::DeadLetters) { p { a href="/console/dead-letters" { "See why messages are dead letters, and send them again" } } }
        }
    }
}

fn sentence(cause: &Cause) -> Markup {
    html! {
        strong { (cause.what) }
        @if let Some(lasted) = cause.lasted() { " for " (causes::words(lasted)) }
        span.why { (prose(&cause.why)) }
    }
}

fn links(state: &WorkerState, cause: &Cause) -> Markup {
    let held_key = |id: &str| state.backlog.held.first.iter().find(|it| it.dead_letter.to_string() == id);
    html! {
        ul.named {
            // The table of failing endpoints names their tenants, which tell users more than ids do.
            @for message in cause.messages.iter().filter(|_| cause.kind != CauseKind::EndpointsFailing) {
                li {
                    a href={ "/console/messages/" (message.table) "/" (message.id) } {
                        @if let Some(title) = &message.title { (title) }
                        @else if let Some(held) = held_key(&message.id) { "See the dead letter that blocks " (held.key) }
                        @else { "See message " (message.id) }
                    }
                    @if let Some(held) = held_key(&message.id) {
                        ", or " a href=(list_path("unfinished", Some(("q", &held.key)))) { "the messages behind it" }
                    }
                    @if let Some(explanation) = &message.explanation { span.why { (explanation) } }
                }
            }
            @if let Some((tab, title)) = list_of(cause.kind) {
                li { a href=(list_path(tab, filter_of(cause))) { (title) } }
            }
        }
    }
}

/// Returns the tab that has the messages of a cause, if they are in the tables, and the text of the link to it.
fn list_of(kind: CauseKind) -> Option<(&'static str, &'static str)> {
    use CauseKind as Kind;
    match kind {
        Kind::MessagesFailing | Kind::DestinationFailing | Kind::EndpointsFailing | Kind::HandlerFailing => {
            Some(("retrying", "See all retrying messages"))
        }
        Kind::WebhooksRefused | Kind::DoubtfulRepeats => Some(("dead", "See the dead letters")),
        Kind::NoSubscribers | Kind::PathNeverMatches | Kind::SourceSilent => Some(("", "See the latest messages")),
        Kind::OutboxLate | Kind::StandingBy | Kind::WorkerImpaired => Some(WAITING),
        _ if is_of_source(kind) || DESTINATION_HOLDS.contains(&kind) => Some(WAITING),
        _ => (stops_outbox(kind) || stops_forwarding(kind)).then_some(WAITING),
    }
}

/// Whether the messages of a cause are in the inbox, under the name that the cause has.
fn is_of_source(kind: CauseKind) -> bool {
    matches!(
        kind,
        CauseKind::HandlerFailing
            | CauseKind::HandlerSlow
            | CauseKind::InboxAbandoned
            | CauseKind::AggregatesHeld
            | CauseKind::InboxNotCollected
            | CauseKind::InboxSourceUnknown
            | CauseKind::WebhooksRefused
            | CauseKind::DoubtfulRepeats
            | CauseKind::PathNeverMatches
            | CauseKind::SourceSilent
    )
}

fn filter_of(cause: &Cause) -> Option<(&str, &str)> {
    // A message without a subscriber is not listed under its Destination.
    let name = cause.name.as_deref().filter(|_| cause.kind != CauseKind::NoSubscribers)?;
    Some((if is_of_source(cause.kind) { "source" } else { "destination" }, name))
}
