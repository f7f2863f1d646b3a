//! Tables with a line for each message.

use maud::{Markup, html};
use queuebox_core::{
    message::State,
    ports::{Scope, history::HistoryRow},
};

use super::{
    Console,
    endpoints::Names,
    format::{short, when},
    page::{message_path, name, reason, state_badge},
    ticked,
};
use crate::replay::destinations;

pub(super) type Rows<'a> = [(Scope, &'a HistoryRow)];

/// A list that is only read.
pub(super) async fn messages(console: &Console, rows: &Rows<'_>) -> Markup {
    with_ways(console, rows, false).await
}

/// A list that says where each message comes from or goes.
pub(super) async fn with_ways(console: &Console, rows: &Rows<'_>, has_ticks: bool) -> Markup {
    let columns = rows.iter().filter_map(|(_, row)| row.destination.clone()).collect();
    let names = Names::of(console, columns).await;
    table(rows, has_ticks, |row| {
        let to = if row.is_dropped() { Vec::new() } else { destinations(row, &console.parts.relay.routes) };
        html! {
            span.kind {
                @if let Some(source) = &row.source { "from " (source) }
                @else if let Some(first) = to.first() {
                    "to " (to.join(", "))
                    @if let Some(id) = row.endpoint() { ": " (names.link(first, id)) }
                }
            }
            (error(row))
        }
    })
}

/// Why a message waits or is dead.
pub(super) fn error(row: &HistoryRow) -> Markup {
    html! { @if let (Some(error), State::Dead | State::Pending) = (&row.last_error, row.state) { span.why { (reason(&short(error, 160))) } } }
}

/// `details` follow the name of each message.
pub(super) fn table(rows: &Rows<'_>, has_ticks: bool, details: impl Fn(&HistoryRow) -> Markup) -> Markup {
    let table = html! {
        table.messages {
            thead { tr { @for title in ["State", "Message", "Key", "Created"] { th scope="col" { (title) } } } }
            tbody {
                @for (table, row) in rows {
                    tr {
                        td {
                            @if has_ticks { label.tick { input type="checkbox" name=(table.as_str()) value=(row.id) aria-label={ "Tick message " (row.id) }; (state_badge(row)) } }
                            @else { (state_badge(row)) }
                        }
                        td { a.message href=(message_path(*table, row.id)) { (short(name(row), 80)) } " " (details(row)) }
                        td data-label="Key" { @if let Some(key) = &row.key { code { (short(key, 40)) } } }
                        td data-label="Created" { (when(row.created_at_us)) }
                    }
                }
            }
        }
    };
    if has_ticks { ticked::form(rows, &table) } else { table }
}
