//! Says what a replay or a discard would do, and what it would leave. Each message that it leaves has a way to be sent.

use maud::{Markup, html};
use queuebox_core::ports::Scope;

use super::{
    Console, Pairs,
    endpoints::Names,
    format::count,
    page::{message_path, prose},
    query,
};
use crate::{
    causes,
    replay::{Effects, Outcome, Verb},
};

/// Says whether the other side can recognize a replayed message as a repeat.
pub(super) fn id_after_replay(table: Scope) -> &'static str {
    match table {
        Scope::Outbox => "Receivers get a message of the outbox under the same id. A scheduled one waits for its time.",
        Scope::Inbox => {
            "Handlers get a received message under the same id. Receivers get a forwarded one under a new id."
        }
    }
}

/// The items of a list of consequences that hold for only some of the messages.
pub(super) async fn of_some(console: &Console, verb: Verb, effects: &Effects) -> Markup {
    if verb == Verb::Discard {
        return html! {
            @if effects.holding > 0 {
                li.warning { "Later messages wait for " (count(effects.holding, "of these dead letter")) ". They are sent at once, without them." }
            }
        };
    }
    let names = Names::of(console, effects.endpoints.iter().cloned().collect()).await;
    html! {
        @for endpoint in names.disabled() {
            li.warning { (names.link(&endpoint.destination, &endpoint.id)) " is disabled, so its messages become dead letters again. Enable it first." }
        }
        @if effects.rerouted > 0 {
            li { "This includes " (count(effects.rerouted, "message")) " of another destination, whose route leads to this one now." }
        }
    }
}

/// Warns if this destination is down.
pub(super) async fn of_outage(console: &Console, destination: &str) -> Markup {
    let (_, causes) = causes::now(&console.parts, &console.database, console.audience()).await;
    let component = format!("destination.{destination}");
    html! {
        @if let Some(cause) = causes.iter().find(|cause| cause.components.contains(&component)) {
            li.warning { "The cause is still there. " (prose(&cause.message())) "." }
        }
    }
}

/// The messages that match the filters in `pairs`, but that a replay would leave.
pub(super) fn left(table: Scope, outcome: &Outcome, pairs: &Pairs) -> Markup {
    let with = |changes: &[(&str, &str)]| {
        let mut pairs = pairs.clone();
        pairs.retain(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
        pairs.extend(changes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        format!("/console/dead-letters/replay?{}", query(&pairs))
    };
    let stopped = if table == Scope::Outbox { "cancelled or expired message" } else { "cancelled or doubtful message" };
    html! {
        @if outcome.left_rejected > 0 {
            p.note {
                (count(outcome.left_rejected, "message")) " more have a body that was never accepted. They would go out as they were received: "
                a href=(with(&[("includeRejected", "true")])) { "include them" } "."
            }
        }
        @if outcome.maybe_saved > 0 {
            p.note { "This skips " (count(outcome.maybe_saved, "message")) " whose handler may have saved its writes. Check each, and send it from its own page:" }
            ul.named { @for id in &outcome.maybe_saved_sample { li { a href=(message_path(table, *id)) { "Message " (id) } } } }
        }
        @if outcome.skipped > 0 {
            p.note { "This skips " (count(outcome.skipped, stopped)) ". To send those, choose their group among " a href="/console/dead-letters" { "the dead letters" } "." }
        }
        @if let Some(held_keys) = &outcome.held_keys {
            p.note { (held_keys.describe()) " To free a key, discard its expired messages, or send them late." }
        }
        @if outcome.without_route > 0 {
            p.note {
                "This skips " (count(outcome.without_route, "message")) " whose route does not lead to this destination."
                @if outcome.redirections.is_empty() { " Add a route for their topic first." }
            }
            div.actions {
                @for (from, to) in &outcome.redirections {
                    a.button href=(with(&[("destination", from), ("to", to)])) { "Send to " (to) " instead of " (from) "…" }
                }
            }
        }
    }
}
