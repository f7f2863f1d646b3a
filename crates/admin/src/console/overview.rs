//! Is it healthy? One line for each destination and source, and whatever keeps messages from moving in the words of `queuebox explain`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use axum::{Extension, extract, response::Html};
use maud::{Markup, html};
use queuebox_api::{
    checked,
    status::{CauseKind, DestinationState},
};
use queuebox_core::{
    message::State,
    ports::{
        Scope,
        history::{Search, SearchResult},
    },
    redact::redact,
};
use queuebox_engine::{lease::AttemptCounts, worker::WorkerState};

use super::{
    Console,
    access::Visitor,
    format::{count, counted, duration, number},
    guard::Unreachable,
    messages::list_path,
    page::{Page, Section, Tone, badge},
    rates::{SLOTS, last_minute},
};
use crate::{
    causes::{self, Cause},
    replay::destinations as destinations_of,
};

/// Waiting messages that are counted by destination, or by source.
pub(super) const WAITING_MAX: u32 = 2_000;

/// `GET /console`.
pub(super) async fn show(
    extract::State(console): extract::State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Extension(Unreachable(unreachable)): Extension<Unreachable>,
) -> Html<String> {
    let has_database = unreachable.is_none();
    if has_database {
        console.parts.late.refresh(&(console.parts.state)()).await;
    }
    let mut state = (console.parts.state)();
    let waiting = if has_database { waiting(&console, &state).await } else { None };
    // The worker's last count may be from before a repair.
    if waiting.as_ref().and_then(Waiting::total) == Some(0) {
        state.backlog.outbox.oldest_due_age_us = 0;
    }
    let mut causes = causes::find(&console.parts, &state, unreachable.as_ref(), console.audience());
    console.parts.cause_log.date(&mut causes);
    let mut groups = crate::flow::groups(&state, console.audience());
    // Endpoints have a section of their own.
    groups.retain(|group| {
        console.parts.relay.destinations.iter().all(|it| it.name != group.destination || it.endpoints().is_none())
    });
    let failing_endpoints = if has_database {
        super::endpoints::section(&console).await
    } else {
        html! {}
    };
    let sources = super::sources::section(&console, &state, &causes, has_database).await;
    let reporting = 1 + state.lease.health.attempts_elsewhere.values().filter(|it| !it.is_empty()).count();
    let content = html! {
        (super::verdict::section(&console, &state, &causes, waiting.as_ref().and_then(Waiting::total)))
        (figures(&console, &state, waiting.as_ref()))
        (destinations(&console, &visitor, &state, &causes, waiting.as_ref()))
        (failing_endpoints)
        (super::groups::section(&groups))
        (sources)
        (super::handlers::section(&state.backlog.pull))
        @if let Some(covered) = console.parts.rates.less_than_a_minute() {
            p.muted.note { "This worker has just started or reloaded, so rates cover only " (duration(covered.as_secs())) "." }
        }
        @if reporting < state.lease.workers {
            p.muted.note { "Rates are those of " (reporting) " of " (state.lease.workers) " workers. The others don't report theirs." }
        }
    };
    Page::new("Overview", Section::Overview, content).live().show(&console, &visitor)
}

fn figures(console: &Console, state: &WorkerState, waiting: Option<&Waiting>) -> Markup {
    let backlog = &state.backlog;
    let inbox_dead: u64 = backlog.inbox.iter().map(|source| source.dead).sum();
    let names = console.parts.relay.destinations.iter().map(|destination| &destination.name);
    let minute: AttemptCounts = names.map(|name| last_minute(&console.parts.rates.of(name))).sum();
    let oldest = Duration::from_micros(u64::try_from(backlog.outbox.oldest_due_age_us).unwrap_or_default()).as_secs();
    html! {
        dl.figures {
            div { dt { "Waiting" } dd { a href=(list_path("unfinished", Some(("inbox", "end")))) { (waiting.and_then(Waiting::total).map_or_else(|| figure(state, backlog.outbox.pending), number)) } } }
            div { dt { "Oldest due for" } dd { @if backlog.outbox.oldest_due_age_us > 0 { a href=(list_path("waiting", None)) { (duration(oldest)) } } @else { "–" } } }
            div { dt { "Delivered, last minute" } dd {
                a href=(list_path("done", None)) { (number(minute.delivered)) }
                @if minute.failed > 0 { small.bad { a href=(list_path("retrying", None)) { (count(minute.failed, "failed attempt")) } } }
            } }
            div { dt { "Dead letters" } dd.bad[backlog.has_failures()] { a href="/console/dead-letters" { (figure(state, backlog.outbox.dead + inbox_dead)) } } }
        }
    }
}

/// One of the worker's counts, or a dash until it has counted.
fn figure(state: &WorkerState, rows: u64) -> String {
    if state.backlog.counted_at.is_some() { counted(rows) } else { "–".to_owned() }
}

/// Messages that wait for each destination, counted among the newest. `is_cut`: there are more of them.
struct Waiting {
    of: BTreeMap<String, u64>,
    rows: u64,
    is_cut: bool,
}

impl Waiting {
    /// The number of all waiting messages, if all were counted. It is newer than the worker's last count.
    fn total(&self) -> Option<u64> {
        (!self.is_cut).then_some(self.rows)
    }

    /// The count for a destination, unless nothing is known of it.
    fn shown_for(&self, destination: &str) -> Option<String> {
        match (self.of.get(destination), self.is_cut) {
            (None, true) => None,
            (Some(rows), true) => Some(format!("{}+", number(*rows))),
            (rows, false) => Some(number(rows.copied().unwrap_or_default())),
        }
    }
}

/// `None` if the messages were not counted. A database that does not answer is named among the causes.
async fn waiting(console: &Console, state: &WorkerState) -> Option<Waiting> {
    let found = if state.backlog.outbox.pending == 0 {
        state.backlog.counted_at.map(|_| SearchResult::default())?
    } else {
        let states = vec![State::Pending, State::Processing];
        let search = Search { states, window: WAITING_MAX, limit: WAITING_MAX, ..Search::default() };
        console.parts.history.search(Scope::Outbox, &search).await.ok()?
    };
    let mut waiting = Waiting { of: BTreeMap::new(), rows: found.rows.len() as u64, is_cut: found.next.is_some() };
    for row in &found.rows {
        for name in destinations_of(row, &console.parts.relay.routes) {
            *waiting.of.entry(name.to_owned()).or_default() += 1;
        }
    }
    Some(waiting)
}

fn destinations(
    console: &Console,
    visitor: &Visitor,
    state: &WorkerState,
    causes: &[Cause],
    waiting: Option<&Waiting>,
) -> Markup {
    let line = |destination: &checked::Destination| {
        let seen = state.dispatcher.destinations.iter().find(|seen| seen.name == destination.name);
        let slots = console.parts.rates.of(&destination.name);
        let minute = last_minute(&slots);
        let slowdown = seen.and_then(|seen| crate::flow::slowdown(&seen.flow));
        let (tone, word) = match causes::destinations::destination_state(destination, seen, state) {
            DestinationState::Paused => (Tone::Quiet, "Paused"),
            DestinationState::Down => (Tone::Bad, "Unavailable"),
            DestinationState::BreakerOpen => (Tone::Bad, "Blocked by breaker"),
            DestinationState::Throttled => (Tone::Warning, "Throttled"),
            DestinationState::Failing => (Tone::Bad, "Failing"),
            _ if causes.iter().any(|it| it.is(&[CauseKind::DestinationSilent], &destination.name)) => {
                (Tone::Warning, "No response")
            }
            _ if slowdown.is_some() => (Tone::Warning, "Slowed down"),
            _ if minute.delivered > 0 => (Tone::Good, "Delivering"),
            _ => (Tone::Good, "Ready"),
        };
        // What holds messages up is said above.
        let kinds = [
            CauseKind::DestinationPaused,
            CauseKind::DestinationUnavailable,
            CauseKind::DestinationBreakerOpen,
            CauseKind::DestinationThrottled,
            CauseKind::DestinationFailing,
            CauseKind::DestinationSilent,
        ];
        let is_named = causes.iter().any(|cause| cause.is(&kinds, &destination.name));
        let failures =
            seen.filter(|_| !is_named).and_then(|seen| causes::destinations::failures(seen, console.audience()));
        let reason = failures.map(|why| redact(&why)).or(slowdown);
        let path = |tab| list_path(tab, Some(("destination", &destination.name)));
        html! {
            tr {
                th scope="row" { (destination.name) span.kind { (destination.connector.kind()) } }
                td { (badge(tone, word)) }
                td.number data-label="Waiting" { a href=(path("unfinished")) { (waiting.and_then(|it| it.shown_for(&destination.name)).as_deref().unwrap_or("–")) } }
                td.number data-label="Last minute" { a href=(path("done")) { (number(minute.delivered)) } }
                td.chart { (chart(&slots)) }
                td.change { (super::pause::button(visitor, destination, seen)) }
            }
            @if let Some(reason) = reason { tr.reason { td colspan="6" { (reason) } } }
        }
    };
    html! {
        section {
            h2 { "Destinations" }
            @if console.parts.relay.destinations.is_empty() {
                div.empty { p { "Messages have nowhere to go yet." } p.muted { "Add a Destination, and name it in a route of the Relay." } }
            } @else {
                table.lines {
                    thead { tr { th scope="col" { "Name" } th scope="col" { "State" } th.number scope="col" { "Waiting" } th.number scope="col" { "Last minute" } th scope="col" { "Last 10 minutes" } th { } } }
                    tbody { @for destination in &console.parts.relay.destinations { (line(destination)) } }
                }
                @if waiting.is_some_and(|it| it.is_cut) {
                    p.muted.note { "More than " (number(WAITING_MAX.into())) " messages wait. Only the newest of them are counted by destination." }
                }
            }
        }
    }
}

/// One bar for each ten seconds, failures on top.
fn chart(slots: &[AttemptCounts]) -> Markup {
    const HEIGHT: u64 = 24;
    let highest = slots.iter().map(|slot| slot.delivered + slot.failed).max().unwrap_or_default();
    let first = SLOTS - slots.len().min(SLOTS);
    let bar = |index: usize, slot: &AttemptCounts| {
        let scaled = |figure: u64| if figure == 0 { 0 } else { (figure * HEIGHT / highest).max(2) };
        let (delivered, failed) = (scaled(slot.delivered), scaled(slot.failed));
        let x = (first + index) * 2;
        html! {
            @if delivered > 0 { rect x=(x) y=(HEIGHT.saturating_sub(delivered)) width="1.5" height=(delivered) {} }
            @if failed > 0 { rect.failed x=(x) y=(HEIGHT.saturating_sub(delivered + failed)) width="1.5" height=(failed) {} }
        }
    };
    let total: u64 = slots.iter().map(|slot| slot.delivered).sum();
    html! {
        svg viewBox={ "0 0 " (SLOTS * 2) " " (HEIGHT) } preserveAspectRatio="none" role="img" aria-label={ (count(total, "message")) " delivered in the last 10 minutes" } {
            line x1="0" x2=(SLOTS * 2) y1=(HEIGHT) y2=(HEIGHT) {}
            @for (index, slot) in slots.iter().enumerate() { (bar(index, slot)) }
        }
    }
}
