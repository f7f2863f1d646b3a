//! Says for each table whether it grows without end.

use queuebox_api::checked::{Relay, TableRetention};
use queuebox_core::{
    ports::schema::{Finding, Level},
    settings::OnSent,
};

use super::finding;

fn deletes_finished(retention: Option<&TableRetention>) -> bool {
    retention.is_some_and(|it| it.finished.is_some())
}

pub fn judge(relay: &Relay) -> Finding {
    let mut details = Vec::new();
    let mut missing = Vec::new();
    if relay.outbox.on_sent == OnSent::Delete {
        details.push("delivered messages are deleted at once");
    } else if deletes_finished(relay.retention.outbox.as_ref()) {
        details.push("old messages of the outbox are deleted");
    } else {
        details.push("the outbox grows without end");
        missing.push("outbox: {maxAge: 7d, deadMaxAge: 90d}");
    }
    if deletes_finished(relay.retention.inbox.as_ref()) {
        details.push("old messages of the inbox are deleted");
    } else if !relay.sources.is_empty() {
        details.push("the inbox grows without end");
        missing.push("inbox: {maxAge: 30d, deadMaxAge: 90d}");
    }
    if missing.is_empty() {
        return finding("retention", Level::Ok, &details.join("; "), None);
    }
    let fix = format!("set Relay.spec.retention, such as {{{}}}", missing.join(", "));
    finding("retention", Level::Warning, &details.join("; "), Some(&fix))
}
