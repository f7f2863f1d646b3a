//! Says how a wait ended, and why. What cannot be read from the database any more is left out.

use std::time::Duration;

use queuebox_api::{checked::Relay, value::format_duration};
use queuebox_core::{
    message::DeadCode,
    ports::{
        MessageHistory, Pauses, Scope,
        history::{Direction, HistoryFilter, HistoryRow},
    },
    redact::redact,
};

use super::{Group, rows};
use crate::explain::{Explainer, Obstacles};

/// Groups that a message names.
const NAMED_MAX: usize = 5;

fn messages(count: u64) -> String {
    format!("{count} message{}", if count == 1 { "" } else { "s" })
}

/// `dropped` is `None` if those messages could not be counted. `kept` has the codes of dead letters that count as finished.
pub(super) fn delivered(skipped: u64, dropped: Option<u64>, kept: &[DeadCode]) -> String {
    let except =
        if skipped == 0 { String::new() } else { format!(", except for {} scheduled for later", messages(skipped)) };
    let ending = |code: &DeadCode| match code {
        DeadCode::Cancelled => " or cancelled".to_owned(),
        _ => format!(" or kept as {}", code.as_str()),
    };
    let other_endings: String = kept.iter().map(ending).collect();
    let dropped = match dropped {
        Some(0) => return format!("All messages are delivered{other_endings}{except}."),
        Some(count) => messages(count),
        None => "not counted".to_owned(),
    };
    format!(
        "No message waits{except}. Dropped by a route or without a subscriber: {dropped}. \
         See `queuebox dead-letters list --state sent --destination '(dropped)'`."
    )
}

pub(super) async fn dead_letters(history: &dyn MessageHistory, dead: &[Group]) -> String {
    let count = rows(dead);
    let mut text = format!("{} {}:", messages(count), if count == 1 { "is a dead letter" } else { "are dead letters" });
    for group in largest(dead) {
        let error = example(history, group).await.and_then(|row| row.last_error);
        text += &line(group, &redact(error.as_deref().unwrap_or("no reason is stored")));
    }
    text
}

pub(super) async fn timed_out(
    history: &dyn MessageHistory,
    pauses: &dyn Pauses,
    relay: &Relay,
    timeout: Duration,
    open: &[Group],
) -> String {
    let obstacles = &Obstacles::new(relay, &pauses.pauses().await.unwrap_or_default());
    let explainer = Explainer { history, relay, obstacles };
    let mut text = format!("{} not delivered after {}:", messages(rows(open)), format_duration(timeout));
    for group in largest(open) {
        let diagnosis = explainer.row(group.0, group.1.example).await.ok().flatten();
        let reason = diagnosis.filter(|it| it.shows_a_reason()).map(|it| it.explanation());
        text += &line(group, reason.as_deref().unwrap_or("check that a worker runs, and see `queuebox explain`"));
    }
    text
}

fn largest(groups: &[Group]) -> Vec<&Group> {
    let mut groups: Vec<&Group> = groups.iter().collect();
    groups.sort_by_key(|(_, group)| (std::cmp::Reverse(group.rows), group.last));
    groups.truncate(NAMED_MAX);
    groups
}

async fn example(history: &dyn MessageHistory, (table, group): &Group) -> Option<HistoryRow> {
    let filter = HistoryFilter { ids: vec![group.example], ..HistoryFilter::default() };
    history.page(*table, &filter, Direction::OldestFirst, None, 1).await.ok()?.pop()
}

fn line((table, group): &Group, reason: &str) -> String {
    let table = if *table == Scope::Outbox { "outbox" } else { "inbox" };
    let topic = group.topic.as_ref().map(|topic| format!(" with topic {topic:?}")).unwrap_or_default();
    let such_as = if group.rows > 1 { "such as " } else { "" };
    let reason = reason.lines().next().unwrap_or_default();
    format!("\n  {} in the {table}{topic} ({such_as}{}): {reason}", group.rows, group.example)
}
