//! Where is my message? One field for everything that people know of it, over both tables.

use std::{sync::Arc, time::Duration};

use axum::{
    Extension,
    extract::{Query, State},
    response::{IntoResponse, Redirect, Response},
};
use maud::{Markup, html};
use queuebox_core::{
    Uuid,
    message::State as MessageState,
    ports::{
        Scope,
        history::{Direction, HistoryCursor, HistoryFilter, HistoryRow, Search, SearchResult},
    },
};
use serde::Deserialize;

use super::{
    Console,
    access::Visitor,
    format::{clock, number, short},
    key_order,
    page::{Page, Problem, Section, message_path, messages},
};
use crate::replay::Cursor;

/// Messages of each table that one search looks at.
const WINDOW: u32 = 10_000;
/// Messages of each table that a page shows.
const SHOWN: u32 = 50;

/// How long a page waits for the messages of a key. No index has the keys of delivered messages.
const KEY_PATIENCE: Duration = Duration::from_secs(10);

/// Instead of a cursor: there is nothing more.
const END: &str = "end";

/// What is asked for.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Asked {
    q: String,
    state: String,
    /// `key` or `text`; empty = as a key, and as a text if no message has that key.
    by: String,
    /// Where each table is gone on with; `end` = it has been looked through.
    outbox: String,
    inbox: String,
}

impl Asked {
    /// Where a table is gone on with; `None` = it has been looked through.
    fn place(&self, table: Scope) -> Result<Option<Option<HistoryCursor>>, Problem> {
        let expired = || Problem::invalid("This page has expired.");
        Ok(match self.cursor(table) {
            "" => Some(None),
            END => None,
            cursor => Some(Some(Cursor::parse(table, cursor).ok_or_else(expired)?.place())),
        })
    }

    fn cursor(&self, table: Scope) -> &str {
        if table == Scope::Outbox { &self.outbox } else { &self.inbox }
    }

    fn states(&self, table: Scope) -> Option<Vec<MessageState>> {
        let done = if table == Scope::Outbox { MessageState::Sent } else { MessageState::Processed };
        match self.state.as_str() {
            "" => Some(Vec::new()),
            "waiting" => Some(vec![MessageState::Pending, MessageState::Processing]),
            "dead" => Some(vec![MessageState::Dead]),
            "done" => Some(vec![done]),
            _ => None,
        }
    }
}

/// `GET /console/messages`.
pub(super) async fn show(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Query(mut asked): Query<Asked>,
) -> Result<Response, Problem> {
    if asked.q.contains('\0') {
        return Err(Problem::invalid("A search must not contain the character U+0000."));
    }
    let text = asked.q.trim().to_owned();
    if let Some(path) = by_id(&console, &text).await? {
        return Ok(Redirect::to(&path).into_response());
    }
    let is_first = asked.outbox.is_empty() && asked.inbox.is_empty();
    let (mut found, mut is_key_unknown) = (None, false);
    if asked.by == "key" || (asked.by.is_empty() && is_first && !text.is_empty()) {
        let both =
            async { tokio::try_join!(by_key(&console, &asked, Scope::Outbox), by_key(&console, &asked, Scope::Inbox)) };
        if asked.by == "key" {
            found = Some(both.await?);
        } else {
            // A text can still be found where a table is too large to be read.
            found = tokio::time::timeout(KEY_PATIENCE, both).await.ok().and_then(Result::ok);
            is_key_unknown = found.is_none();
            found.take_if(|(outbox, inbox)| outbox.rows.is_empty() && inbox.rows.is_empty());
        }
    }
    if found.is_some() {
        asked.by = "key".to_owned();
    }
    let (outbox, inbox) = match found {
        Some(found) => found,
        None => tokio::try_join!(find(&console, &asked, Scope::Outbox), find(&console, &asked, Scope::Inbox))?,
    };
    let as_text = Asked { q: text.clone(), by: "text".to_owned(), ..Asked::default() };
    let content = html! {
        h1 {
            @if text.is_empty() { "Messages" }
            @else { "Messages with " @if asked.by == "key" { "the key " } "“" (short(&text, 60)) "”" }
        }
        (states(&asked))
        @if asked.state == "waiting" { p { a.button href="/console/cancel" { "Cancel waiting messages…" } } }
        @if asked.by == "key" { p.muted { a href=(link(&as_text, &asked.state, ["", ""])) { "Look for it as a text instead" } } }
        @if is_key_unknown { p.muted { "The database did not look through all messages for this key in time. These are only the newest." } }
        (results(&console, &asked, &outbox, &inbox))
    };
    let page = Page { search: &text, ..Page::new("Messages", Section::Messages, content) };
    Ok(page.show(&console, &visitor).into_response())
}

/// The messages with exactly this key, aggregate id or idempotency key, however old they are.
async fn by_key(console: &Console, asked: &Asked, table: Scope) -> Result<SearchResult, Problem> {
    let states = asked.states(table).ok_or_else(|| Problem::invalid("There is no such state."))?;
    let Some(after) = asked.place(table)? else { return Ok(SearchResult::default()) };
    let (key, all) = (Some(asked.q.trim().to_owned()), HistoryFilter { states, ..HistoryFilter::default() });
    let mut filters = vec![HistoryFilter { key: key.clone(), ..all.clone() }];
    if table == Scope::Inbox {
        // The index of idempotency keys begins with the source.
        let sources = console.parts.relay.sources.iter().map(|source| source.name.clone()).collect();
        filters.push(HistoryFilter { idempotency_key: key, sources, ..all });
    } else if let Ok(parent) = Uuid::parse_str(asked.q.trim()) {
        // Copies can outlive the row whose id the application knows.
        filters.push(HistoryFilter { parent_id: Some(parent), ..all });
    }
    let (history, mut rows) = (console.parts.history.as_ref(), Vec::<HistoryRow>::new());
    for filter in filters {
        let mut page = match table {
            Scope::Outbox => key_order::last_rows(history, filter, after.map(|place| place.id), SHOWN + 1).await?,
            Scope::Inbox => history.page(table, &filter, Direction::NewestFirst, after, SHOWN + 1).await?,
        };
        page.retain(|row| rows.iter().all(|known| known.id != row.id));
        rows.extend(page);
    }
    if table == Scope::Inbox {
        rows.sort_by_key(|row| std::cmp::Reverse(row.cursor.created_at));
    }
    let rows = rows.into_iter().map(|row| (row.cursor, row)).collect();
    Ok(SearchResult::of(&Search { limit: SHOWN, ..Search::default() }, rows, None))
}

async fn find(console: &Console, asked: &Asked, table: Scope) -> Result<SearchResult, Problem> {
    let states = asked.states(table).ok_or_else(|| Problem::invalid("There is no such state."))?;
    let Some(after) = asked.place(table)? else { return Ok(SearchResult::default()) };
    let search = Search {
        text: asked.q.trim().to_owned(),
        in_payloads: console.shows_payloads(),
        states,
        after,
        window: WINDOW,
        limit: SHOWN,
    };
    Ok(console.parts.history.search(table, &search).await?)
}

/// The page of the message with this id.
async fn by_id(console: &Console, text: &str) -> Result<Option<String>, Problem> {
    let Ok(id) = Uuid::parse_str(text) else { return Ok(None) };
    for table in [Scope::Outbox, Scope::Inbox] {
        if console.parts.history.entry(table, id).await?.is_some() {
            return Ok(Some(message_path(table, id)));
        }
    }
    Ok(None)
}

fn link(asked: &Asked, state: &str, cursors: [&str; 2]) -> String {
    let all =
        [("q", asked.q.trim()), ("by", &asked.by), ("state", state), ("outbox", cursors[0]), ("inbox", cursors[1])];
    let given = all.iter().filter(|(_, value)| !value.is_empty());
    let pairs = given.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    format!("/console/messages?{}", super::query(&pairs))
}

/// Where a table is gone on with.
fn next(table: Scope, found: &SearchResult) -> String {
    found.next.map_or_else(|| END.to_owned(), |(place, _)| Cursor::new(table, place).to_string())
}

fn states(asked: &Asked) -> Markup {
    let all = [("", "All"), ("waiting", "Waiting"), ("dead", "Dead letters"), ("done", "Done")];
    html! {
        nav.tabs aria-label="State" {
            @for (state, name) in all {
                a href=(link(asked, state, ["", ""])) aria-current=[(asked.state == state).then_some("true")] { (name) }
            }
        }
    }
}

fn results(console: &Console, asked: &Asked, outbox: &SearchResult, inbox: &SearchResult) -> Markup {
    let rows = key_order::merge(&outbox.rows, &inbox.rows);
    let next = [next(Scope::Outbox, outbox), next(Scope::Inbox, inbox)];
    // Up to here both tables have been looked at.
    let searched_to = [outbox, inbox].iter().filter_map(|found| Some(found.next?.1)).max();
    html! {
        @if rows.is_empty() { (nothing(console, asked, searched_to.is_some())) }
        @else {
            (messages(console, &rows))
        }
        @if let Some(searched_to) = searched_to {
            p.muted.note {
                "Back to " (clock(searched_to)) " UTC. "
                a href=(link(asked, &asked.state, [&next[0], &next[1]])) { "Look further back" }
            }
        }
    }
}

fn nothing(console: &Console, asked: &Asked, has_more: bool) -> Markup {
    let is_plain =
        asked.q.trim().is_empty() && [&asked.state, &asked.outbox, &asked.inbox].iter().all(|given| given.is_empty());
    html! {
        div.empty {
            @if is_plain {
                p { "There are no messages yet." }
                p.muted { "Your application inserts one into the table " code { "outbox" } " together with its own data:" }
                pre { "INSERT INTO outbox (topic, key, payload)\nVALUES ('order.created', 'customer-7', '{\"order\": 7}');" }
            } @else {
                p { "No such message" @if has_more { " among the newest " (number(WINDOW.into())) } "." }
                p.muted {
                    "You can look for the start of an id, and for any part of a key, topic, error, trace id or header"
                    @if console.shows_payloads() { ", or of a payload" }
                    "."
                }
            }
        }
    }
}
