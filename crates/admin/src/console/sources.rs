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

pub(super) async fn section(console: &Console, state: &WorkerState, causes: &[Cause], has_database: bool) -> Markup {
    let mut lines = Vec::new();
    let statuses = crate::status::sources(&console.parts, state, causes, &[]);
    let mut all_waiting = Unfinished::new(console, state, State::Pending, has_database).await;
    let mut all_dead = Unfinished::new(console, state, State::Dead, has_database).await;
    for (manifest, own) in console.parts.relay.sources.iter().zip(statuses) {
        let events = causes::sources::events_of_relay(manifest, state);
        let source = SourceStatus { messages: events.counts, lag: events.lag, ..own };
        let waiting = all_waiting.of(manifest).await;
        let dead = all_dead.of(manifest).await;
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

/// Counts the waiting or the dead messages of each Source in both tables.
struct Unfinished<'a> {
    console: &'a Console,
    state: &'a WorkerState,
    kind: State,
    /// The forwarded rows of the outbox whose Source is not known yet, and whether there may be more. `None` if the search
    /// has failed. Usually there are none, so one search stands for those of all Sources.
    in_outbox: Option<(usize, bool)>,
}

impl<'a> Unfinished<'a> {
    async fn new(console: &'a Console, state: &'a WorkerState, kind: State, has_database: bool) -> Self {
        let mut unfinished = Self { console, state, kind, in_outbox: Some((0, false)) };
        let all = if kind == State::Dead { state.backlog.outbox.dead } else { state.backlog.outbox.pending };
        if all > 0 && console.parts.relay.sources.iter().any(|it| it.settings.consumption == Consumption::Push) {
            unfinished.in_outbox = if has_database { unfinished.search(None).await } else { None };
        }
        unfinished
    }

    async fn search(&self, source: Option<&str>) -> Option<(usize, bool)> {
        let states = if self.kind == State::Dead { vec![State::Dead] } else { vec![State::Pending, State::Processing] };
        let search = Search { states, window: WAITING_MAX, limit: WAITING_MAX, ..forwarded_from(source) };
        let found = self.console.parts.history.search(Scope::Outbox, &search).await.ok()?;
        Some((found.rows.len(), found.next.is_some()))
    }

    /// `None` if they were not counted.
    async fn of(&mut self, source: &checked::Source) -> Option<String> {
        self.state.backlog.counted_at?;
        let own = self.state.backlog.inbox.iter().filter(|it| it.source == source.name);
        let in_inbox = own.map(|it| if self.kind == State::Dead { it.dead } else { it.pending }).sum();
        if source.settings.consumption != Consumption::Push {
            return Some(counted(in_inbox));
        }
        let (left, is_cut) = self.in_outbox?;
        let forwarded = if left == 0 { 0 } else { self.search(Some(&source.name)).await?.0 };
        self.in_outbox = Some((left.saturating_sub(forwarded), is_cut));
        let rows = in_inbox + forwarded as u64;
        Some(if is_cut { format!("{}+", number(rows)) } else { counted(rows) })
    }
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
