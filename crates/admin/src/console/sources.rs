//! The Sources in the overview, with the figures of all workers. A forwarded message counts until it is delivered.

use maud::{Markup, html};
use queuebox_api::{
    checked,
    status::{CauseKind, SourceState, SourceStatus},
};
use queuebox_core::{
    message::{Consumption, State},
    ports::{Scope, history::Search},
};
use queuebox_engine::worker::WorkerState;

use super::{
    Console,
    deliveries::forwarded_from,
    format::{counted, duration, number},
    messages::list_path,
    overview::WAITING_MAX,
    page::{Tone, badge},
};
use crate::causes::{self, Cause};

pub(super) async fn section(console: &Console, state: &WorkerState, causes: &[Cause]) -> Markup {
    let mut lines = Vec::new();
    let statuses = crate::status::sources(&console.parts, state, causes, &[]);
    for (manifest, own) in console.parts.relay.sources.iter().zip(statuses) {
        let events = causes::sources::events_of_relay(manifest, state);
        let source = SourceStatus { messages: events.counts, lag: events.lag, ..own };
        let waiting = unfinished(console, state, manifest, State::Pending).await;
        let dead = unfinished(console, state, manifest, State::Dead).await;
        lines.push(line(&source, causes, waiting.as_deref(), dead.as_deref()));
    }
    html! {
        @if !lines.is_empty() {
            section {
                h2 { "Sources" }
                table.lines {
                    thead { tr { th scope="col" { "Name" } th scope="col" { "State" } th.number scope="col" { "Last arrival" } th.number scope="col" { "At the broker" } th.number scope="col" { "Waiting" } th.number scope="col" { "Dead letters" } } }
                    tbody { @for line in lines { (line) } }
                }
            }
        }
    }
}

/// Counts the waiting or the dead messages of a Source in both tables. `None` if they were not counted.
async fn unfinished(console: &Console, state: &WorkerState, source: &checked::Source, kind: State) -> Option<String> {
    let backlog = &state.backlog;
    backlog.counted_at?;
    let own = backlog.inbox.iter().filter(|it| it.source == source.name);
    let (in_inbox, in_outbox, states) = match kind {
        State::Dead => (own.map(|it| it.dead).sum(), backlog.outbox.dead, vec![State::Dead]),
        _ => (own.map(|it| it.pending).sum(), backlog.outbox.pending, vec![State::Pending, State::Processing]),
    };
    if in_outbox == 0 || source.settings.consumption != Consumption::Push {
        return Some(counted(in_inbox));
    }
    let search = Search { states, window: WAITING_MAX, limit: WAITING_MAX, ..forwarded_from(Some(&source.name)) };
    let found = console.parts.history.search(Scope::Outbox, &search).await.ok()?;
    let rows = in_inbox + found.rows.len() as u64;
    Some(if found.next.is_some() { format!("{}+", number(rows)) } else { counted(rows) })
}

fn line(source: &SourceStatus, causes: &[Cause], waiting: Option<&str>, dead: Option<&str>) -> Markup {
    let is = |kind| causes.iter().any(|cause| cause.is(&[kind], &source.name));
    let path = |tab| list_path(tab, Some(("source", &source.name)));
    let outcomes = source.outcomes();
    let (tone, word) = match source.state {
        SourceState::Paused => (Tone::Quiet, "Paused"),
        SourceState::Up if source.rejects_all => (Tone::Bad, "Rejecting"),
        SourceState::Up if is(CauseKind::SourceSilent) => (Tone::Warning, "Silent"),
        SourceState::Up if is(CauseKind::SourceLagging) => (Tone::Warning, "Behind"),
        SourceState::Up => (Tone::Good, "Receiving"),
        SourceState::Down | SourceState::Unknown => (Tone::Bad, "Down"),
    };
    html! {
        tr {
            th scope="row" { (source.name) span.kind { (source.kind) } }
            td { (badge(tone, word)) }
            td.number data-label="Last arrival" { @if let Some(seconds) = source.last_arrival_seconds_ago { a href=(path("")) { (duration(seconds)) " ago" } } @else { "–" } }
            td.number data-label="At the broker" { @if let Some(lag) = source.lag { (number(lag)) } @else { "–" } }
            td.number data-label="Waiting" { a href=(path("unfinished")) { (waiting.unwrap_or("–")) } }
            td.number data-label="Dead letters" { a href="/console/dead-letters" { (dead.unwrap_or("–")) } }
        }
        @if !outcomes.is_empty() { tr.reason { td colspan="6" { "Since the running workers started: " (outcomes) } } }
    }
}
