//! The failed attempts of a message.

use maud::{Markup, html};
use queuebox_core::redact::redact;

use super::{
    Console,
    format::{clock, number},
};
use crate::replay::Entry;

/// The section with the attempts of an entry, if it has any.
pub(super) fn section(console: &Console, title: &str, entry: &Entry) -> Markup {
    let row = &entry.entry.row;
    let gap = html! { tr { td.muted colspan="4" { "Attempts in between are not kept." } } };
    html! {
        @match entry.failed_attempts() {
            Some(attempts) if !attempts.kept.is_empty() => section {
                h2 { (title) }
                table.attempts {
                    thead { tr { @for name in ["Time", "Duration", "Status", "Response or error"] { th scope="col" { (name) } } } }
                    tbody {
                        @for (at, attempt) in attempts.kept.iter().enumerate() {
                            @if attempts.gap_before == Some(at) { (gap) }
                            tr {
                                td { (clock(attempt.at_us)) }
                                td data-label="Duration" { (number(attempt.duration_ms)) " ms" }
                                td data-label="Status" { @if let Some(status) = attempt.status { (status) } }
                                td { (redact(&attempt.error)) }
                            }
                        }
                    }
                }
            },
            None if row.source.is_none() && row.attempt > 0 => p.muted.note {
                "Only the last error is kept."
                @if let Some(lack) = console.parts.schema.lack("outbox", "failed_attempts") { " To keep all attempts: " (lack) }
            },
            _ => {},
        }
    }
}
