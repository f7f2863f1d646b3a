//! Acts on the ticked rows of a list: first what it would do, then the doing, both by [`crate::replay`].

use std::sync::Arc;

use axum::{
    Extension, Form,
    extract::{Query, State},
    http::{HeaderMap, Uri, header},
    response::{Html, IntoResponse, Redirect, Response},
};
use maud::{Markup, html};
use queuebox_core::{
    Uuid,
    message::State as MessageState,
    ports::{Scope, history::HistoryRow},
};

use super::{
    Console, Pairs,
    access::Visitor,
    confirmation,
    consequences::{self, id_after_replay},
    format::count,
    guard::check_form,
    list::{self, Rows},
    page::{Page, Problem, Section},
    repair::{Asked, replayed_webhooks, rows_of, value},
};
use crate::replay::{self, Caller, Decision, Effects, Identity, Listed, RequestError, Verb, is_unfinished};

const PATH: &str = "/console/ticked";
/// A list has fewer rows of each table.
const IDS_MAX: usize = 200;

struct Action {
    /// Its value in forms.
    name: &'static str,
    /// `None` makes the messages due.
    verb: Option<Verb>,
    /// The words before and after the messages.
    words: (&'static str, &'static str),
    done: &'static str,
    consequence: &'static str,
    applies_to: fn(&HistoryRow) -> bool,
}

static ACTIONS: [Action; 4] = [
    Action {
        name: "replay",
        verb: Some(Verb::Replay),
        words: ("Send", " again"),
        done: "sent again",
        consequence: "Each starts again, even if it was delivered. It may arrive after later messages of its key.",
        applies_to: |row| !is_unfinished(row) && !row.is_erased() && !row.is_copied(),
    },
    Action {
        name: "try-now",
        verb: None,
        words: ("Try", " now"),
        done: "made due",
        consequence: "They no longer wait for their time, even if they are scheduled.",
        applies_to: is_unfinished,
    },
    Action {
        name: "cancel",
        verb: Some(Verb::Cancel),
        words: ("Cancel", ""),
        done: "cancelled",
        consequence: "You can send them again later. A message that is being sent may still arrive.",
        applies_to: is_unfinished,
    },
    Action {
        name: "discard",
        verb: Some(Verb::Discard),
        words: ("Discard", ""),
        done: "discarded",
        consequence: "They are deleted, and cannot be brought back.",
        applies_to: |row| row.state == MessageState::Dead,
    },
];

/// Puts the buttons that apply to its rows above a table. After Back, browsers would restore the ticks by their position,
/// which other messages may have by then. `autocomplete` forbids that, and the script restores them by their ids.
pub(super) fn form(rows: &Rows<'_>, table: &Markup) -> Markup {
    html! {
        form.ticked action=(PATH) autocomplete="off" {
            div.actions {
                label.tick.all { input type="checkbox" data-all; "All" }
                span.muted { "Ticked messages:" }
                @for action in ACTIONS.iter().filter(|it| rows.iter().any(|(_, row)| (it.applies_to)(row))) {
                    button.small type="submit" name="verb" value=(action.name) { (action.words.0) (action.words.1) "…" }
                }
            }
            (table)
        }
    }
}

/// The page that asks before these rows of the outbox leave early.
pub(super) fn try_now_path<'a>(rows: impl Iterator<Item = &'a HistoryRow>) -> String {
    rows.fold(format!("{PATH}?verb=try-now"), |path, row| format!("{path}&outbox={}", row.id))
}

fn action(pairs: &Pairs) -> Result<&'static Action, Problem> {
    ACTIONS
        .iter()
        .find(|it| value(pairs, "verb") == Some(it.name))
        .ok_or_else(|| Problem::invalid("There is no such action."))
}

/// The list on which the rows were ticked, with its tab and its filters.
fn way_back(pairs: &Pairs, headers: &HeaderMap) -> String {
    let referrer = || headers.get(header::REFERER)?.to_str().ok();
    let uri = value(pairs, "back").or_else(referrer).and_then(|text| text.parse::<Uri>().ok());
    let path = uri.as_ref().and_then(Uri::path_and_query).map(|it| it.as_str());
    let is_list = |path: &&str| ["/console/messages", "/console/endpoint"].iter().any(|list| path.starts_with(list));
    path.filter(is_list).unwrap_or("/console/messages").to_owned()
}

/// The ticked rows of a table.
async fn read(console: &Console, pairs: &Pairs, table: Scope) -> Result<Vec<HistoryRow>, Problem> {
    let ids: Option<Vec<Uuid>> =
        pairs.iter().filter(|(name, _)| name == table.as_str()).map(|(_, id)| id.parse().ok()).collect();
    let ids =
        ids.filter(|ids| ids.len() <= IDS_MAX).ok_or_else(|| Problem::invalid("These are not the ids of a list."))?;
    rows_of(console, table, &ids).await
}

/// `GET /console/ticked`: what it would do or, with `done`, what has become of the messages.
pub(super) async fn preview(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    headers: HeaderMap,
    Query(pairs): Query<Pairs>,
) -> Result<Html<String>, Problem> {
    let back = way_back(&pairs, &headers);
    let (action, done) = (action(&pairs)?, value(&pairs, "done").and_then(|done| done.parse::<u64>().ok()));
    let (outbox, inbox) = (read(&console, &pairs, Scope::Outbox).await?, read(&console, &pairs, Scope::Inbox).await?);
    let mut rows: Vec<_> =
        outbox.iter().map(|row| (Scope::Outbox, row)).chain(inbox.iter().map(|row| (Scope::Inbox, row))).collect();
    rows.retain(|(_, row)| done.is_some() || (action.applies_to)(row));
    let ticked = pairs.iter().filter(|(name, _)| name == "outbox" || name == "inbox").count() as u64;
    let skipped = ticked.saturating_sub(done.unwrap_or(rows.len() as u64));
    let command = format!("{} {}{}", action.words.0, count(rows.len() as u64, "message"), action.words.1);
    let is_harmful = matches!(action.verb, Some(Verb::Cancel | Verb::Discard));
    let mut effects = Effects::default();
    rows.iter().for_each(|(_, row)| effects.add(row, &console.parts.relay.routes));
    let content = html! {
        @if let Some(done) = done { (confirmation::heading(done, action.done, &pairs)) }
        @else if rows.is_empty() { h1 { @if ticked == 0 { "No message is ticked" } @else { "None of them can be " (action.done) } } }
        @else {
            h1 { (command) "?" }
            ul.consequences {
                @if let Some(verb @ (Verb::Replay | Verb::Discard)) = action.verb { (consequences::of_some(&console, verb, &effects).await) }
                li { (action.consequence) }
                @if action.verb == Some(Verb::Replay) {
                    @for table in [Scope::Outbox, Scope::Inbox] {
                        @if rows.iter().any(|(of, _)| *of == table) { li { (id_after_replay(table)) } }
                    }
                }
            }
            form.confirm method="post" action=(PATH) {
                input type="hidden" name="token" value=(visitor.form_token);
                input type="hidden" name="verb" value=(action.name);
                input type="hidden" name="back" value=(back);
                @for (table, row) in &rows { input type="hidden" name=(table.as_str()) value=(row.id); }
                @if let Some(verb) = action.verb { (confirmation::field(&Listed::of(Identity::of(verb), rows.iter().map(|(_, row)| *row)))) }
                button.danger[is_harmful].primary[!is_harmful] type="submit" { (command) }
            }
        }
        @if skipped > 0 && done.is_some() { p.note { "Skipped " (count(skipped, "ticked message")) " whose state has changed since the preview, or does not allow it." } }
        @else if skipped > 0 { p.note { "This skips " (count(skipped, "ticked message")) " whose state does not allow it. For a routed message, tick its copies." } }
        @if !rows.is_empty() { (list::messages(&console, &rows).await) }
        p { a href=(back) { "Back to the messages" } }
    };
    Ok(Page { is_live: done.is_some(), ..Page::new("Messages", Section::Messages, content) }.show(&console, &visitor))
}

/// `POST /console/ticked`.
pub(super) async fn act(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Form(mut pairs): Form<Pairs>,
) -> Result<Response, Problem> {
    check_form(&visitor, value(&pairs, "token"))?;
    let (action, mut done) = (action(&pairs)?, 0);
    let preview = format!("{PATH}?{}", confirmation::filters(&pairs));
    let (mut webhook_counts, mut gone) = (None, 0);
    for table in [Scope::Outbox, Scope::Inbox] {
        let rows = read(&console, &pairs, table).await?;
        done += match action.verb {
            _ if rows.is_empty() => {
                gone += pairs.iter().filter(|(name, _)| name == table.as_str()).count() as u64;
                0
            }
            Some(verb) => {
                let outcome = request(verb, table, &rows, &pairs)?.confirm(&console, &visitor, preview.clone()).await?;
                webhook_counts = outcome.webhooks.describe();
                gone += outcome.differences.changed_or_gone;
                outcome.done
            }
            None => try_now(&console, &visitor, table, &rows).await?,
        };
    }
    if let Some(counts) = webhook_counts {
        return Ok(replayed_webhooks(&console, &visitor, done, &counts, &html! {}));
    }
    pairs.retain(|(name, _)| ["verb", "outbox", "inbox", "back"].contains(&name.as_str()));
    Ok(Redirect::to(&format!("{PATH}?{}&done={done}&changedOrGone={gone}", super::query(&pairs))).into_response())
}

fn request(verb: Verb, table: Scope, rows: &[HistoryRow], form: &Pairs) -> Result<Asked, Problem> {
    let mut fields = vec![("table".to_owned(), table.as_str().to_owned())];
    fields.extend(rows.iter().map(|row| ("ids".to_owned(), row.id.to_string())));
    fields.extend(form.iter().filter(|(name, _)| name == "confirm").cloned());
    if verb == Verb::Replay {
        fields
            .push(("state".to_owned(), if table == Scope::Outbox { "dead,sent" } else { "dead,processed" }.to_owned()));
    }
    Asked::of(verb, &fields)
}

async fn try_now(console: &Console, visitor: &Visitor, table: Scope, rows: &[HistoryRow]) -> Result<u64, Problem> {
    let (caller, mut done) = (Caller(visitor.name.clone()), 0);
    for row in rows.iter().filter(|row| is_unfinished(row)) {
        match replay::decide(console.parts.history.as_ref(), table, row.id, Decision::TryNow, &caller).await {
            // A worker has taken it meanwhile.
            Err(RequestError::WrongState(_) | RequestError::NotFound(_)) => {}
            result => done += result?.changed,
        }
    }
    Ok(done)
}
