//! The part of the overview that lists the customers' endpoints that fail, at any worker.

use std::{cmp::Reverse, time::Duration};

use maud::{Markup, html};
use queuebox_core::ports::endpoints::{FailingEndpoint, LIST_MAX, Recipient};

use super::{
    Console,
    format::duration,
    page::{Tone, badge},
};

const SHOWN_MAX: usize = 50;
/// The overview must appear while the database hangs.
const READ_MAX: Duration = Duration::from_secs(2);

pub(super) async fn section(console: &Console) -> Markup {
    let destinations = &console.parts.relay.destinations;
    if destinations.iter().all(|destination| destination.endpoints().is_none()) {
        return html! {};
    }
    let read = async { console.parts.history.endpoints()?.failing_after("", LIST_MAX).await };
    let Ok(Ok(mut failing)) = tokio::time::timeout(READ_MAX, read).await else {
        return html! { p.muted.note { "The failing endpoints cannot be read from the database." } };
    };
    failing.retain(|record| destinations.iter().any(|it| it.name == Recipient::parse(&record.destination).name));
    failing.sort_by_key(|record| Reverse(record.failing_for_us));
    html! {
        @if !failing.is_empty() {
            section {
                h2 { "Failing endpoints" }
                table.lines {
                    thead { tr { th scope="col" { "Endpoint" } th scope="col" { "First failure" } th.number scope="col" { "Without a success for" } } }
                    tbody { @for record in failing.iter().take(SHOWN_MAX) { (line(record)) } }
                }
                @if failing.len() > SHOWN_MAX { p.muted.note { "The table queuebox_endpoint lists the others." } }
            }
        }
    }
}

fn line(record: &FailingEndpoint) -> Markup {
    let Recipient { name: destination, endpoint: id } = Recipient::parse(&record.destination);
    html! {
        tr {
            th scope="row" { (id.unwrap_or_default()) span.kind { (destination) } }
            td { (badge(Tone::Bad, &record.first_error)) }
            td.number data-label="Without a success for" { (duration(record.failing_for_us.max(0).unsigned_abs() / 1_000_000)) }
        }
        @if record.is_announced { tr.reason { td colspan="3" { "Workers cannot set its disabled_at, so your application must disable it." } } }
    }
}
