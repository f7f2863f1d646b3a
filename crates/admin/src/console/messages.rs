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
    ports::{
        Scope,
        history::{HistoryRow, Search, SearchResult},
    },
};
use queuebox_engine::memory::MemoryLimit;
use tokio::time::timeout;

use super::{
    Console, Pairs,
    access::Visitor,
    deliveries::FOLLOWED_MAX,
    endpoints,
    filters::{self, Filters, WINDOW},
    format::{clock, short},
    list, lookup,
    page::{Page, Problem, Section, message_path},
    repair::value,
    tabs::{self, TABS, Tab},
};
use crate::{
    explain::search::{KEY_PATIENCE, of_key},
    replay::{Cursor, unknown_field},
};

/// Messages of each table that a page shows.
const SHOWN: u32 = 50;

/// How long a page waits for the messages of a key if it has found the text among the newest messages, and so has something to show.
const SHORT_KEY_PATIENCE: Duration = Duration::from_secs(2);

/// Instead of a cursor: there is nothing more.
const END: &str = "end";

/// The parameters besides the filters:
/// - `by` is `key` or `text` for `q`. Without it, that is a key, and a text if no message has that key. `filters` lets the
///   database look for those in all messages.
/// - `outbox` and `inbox` say where each table is gone on with.
const PARAMETERS: [&str; 5] = ["q", "by", "state", "outbox", "inbox"];

/// Where a page looks for its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    Newest,
    Key,
    AllMessages,
}

/// What is asked for.
struct Asked<'a> {
    /// The parameters that are not empty.
    pairs: Pairs,
    tab: Tab,
    filters: Filters<'a>,
}

impl<'a> Asked<'a> {
    fn parse(console: &'a Console, mut pairs: Pairs) -> Result<Self, Problem> {
        pairs.retain(|(_, value)| !value.trim().is_empty());
        let known = [&PARAMETERS[..], &filters::NAMES].concat();
        if let Some((name, _)) = pairs.iter().find(|(name, _)| !known.contains(&name.as_str())) {
            return Err(Problem::invalid(unknown_field(name, &known)));
        }
        if pairs.iter().any(|(_, value)| value.contains('\0')) {
            return Err(Problem::invalid("A search must not contain the character U+0000."));
        }
        let tab = Tab::parse(value(&pairs, "state").unwrap_or_default())?;
        Ok(Self { tab, filters: Filters::parse(console, &pairs)?, pairs })
    }

    fn get(&self, name: &str) -> &str {
        value(&self.pairs, name).unwrap_or_default().trim()
    }

    /// The first page with these changes.
    fn link(&self, changes: &[(&str, &str)]) -> String {
        let mut pairs = self.pairs.clone();
        pairs.retain(|(name, _)| name != "outbox" && name != "inbox" && changes.iter().all(|it| it.0 != name));
        pairs.extend(changes.iter().filter(|it| !it.1.is_empty()).map(|it| (it.0.to_owned(), it.1.to_owned())));
        format!("/console/messages?{}", super::query(&pairs))
    }

    fn is_first_page(&self) -> bool {
        self.get("outbox").is_empty() && self.get("inbox").is_empty()
    }

    fn way(&self) -> Way {
        match self.get("by") {
            "key" => Way::Key,
            "filters" if self.get("q").is_empty() => Way::AllMessages,
            _ => Way::Newest,
        }
    }

    /// How many rows the database returns. It knows neither the filters nor most tabs.
    fn limit(&self, way: Way) -> u32 {
        match way {
            Way::Key => SHOWN,
            _ if self.filters.is_given() => self.filters.window(),
            // Up to half of these are originals, which a list leaves out.
            _ if matches!(self.tab, Tab::All | Tab::Done) => 2 * SHOWN,
            _ => WINDOW,
        }
    }

    /// The first rows of a result that are in the tab and match the filters. Unless `shows_all`, it leaves out the rows
    /// that others stand for.
    fn narrow(&self, found: SearchResult, shows_all: bool) -> SearchResult {
        let is_shown = |row: &HistoryRow| {
            self.tab.has(row) && self.filters.matches(row) && (shows_all || !self.filters.is_listed_elsewhere(row))
        };
        let rows = found.places.into_iter().zip(found.rows).filter(|(_, row)| is_shown(row));
        let first = SearchResult::of(&Search { limit: SHOWN, ..Search::default() }, rows.collect(), found.next);
        SearchResult { is_unordered: found.is_unordered, ..first }
    }
}

/// What was found in both tables.
struct Found {
    outbox: SearchResult,
    inbox: SearchResult,
}

impl Found {
    fn is_empty(&self) -> bool {
        self.outbox.rows.is_empty() && self.inbox.rows.is_empty()
    }

    /// The rows of both tables in one list by their times, which keeps the order of each table.
    fn merged(&self) -> Vec<(Scope, &HistoryRow)> {
        let (mut inbox, mut rows) = (self.inbox.rows.iter().map(|row| (Scope::Inbox, row)).peekable(), Vec::new());
        for row in &self.outbox.rows {
            rows.extend(std::iter::from_fn(|| inbox.next_if(|(_, other)| other.created_at_us > row.created_at_us)));
            rows.push((Scope::Outbox, row));
        }
        rows.extend(inbox);
        rows
    }
}

/// The address of a tab of the list, with up to one filter.
pub(super) fn list_path(tab: &str, filter: Option<(&str, &str)>) -> String {
    let pairs = [("state", tab)].into_iter().chain(filter).map(|(name, it)| (name.to_owned(), it.to_owned()));
    format!("/console/messages?{}", super::query(&pairs.collect()))
}

/// `GET /console/messages`.
pub(super) async fn show(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Query(pairs): Query<Pairs>,
) -> Result<Response, Problem> {
    let mut asked = Asked::parse(&console, pairs)?;
    let text = asked.get("q").to_owned();
    if let Some(path) = by_id(&console, &text).await? {
        return Ok(Redirect::to(&path).into_response());
    }
    asked.filters.follow_deliveries(&console, !text.is_empty()).await?;
    let is_new_search = !text.is_empty() && asked.get("by").is_empty() && asked.is_first_page();
    let (endpoints, has_endpoints) =
        if is_new_search { endpoints::found(&console, &text).await } else { (html! {}, false) };
    let mut found = find(&console, &asked, asked.way()).await?;
    let mut is_key_unknown = false;
    // The way to an endpoint must not wait for a search of the whole table.
    if is_new_search && !has_endpoints {
        let patience = if found.is_empty() { KEY_PATIENCE } else { SHORT_KEY_PATIENCE };
        let in_time = |table| timeout(patience, find_in(&console, &asked, Way::Key, table));
        let (outbox, inbox) = tokio::join!(in_time(Scope::Outbox), in_time(Scope::Inbox));
        let (outbox, inbox) = (outbox.ok().and_then(Result::ok), inbox.ok().and_then(Result::ok));
        is_key_unknown = outbox.is_none() || inbox.is_none();
        let of_key = Found { outbox: outbox.unwrap_or_default(), inbox: inbox.unwrap_or_default() };
        if !of_key.is_empty() {
            found = of_key;
            asked.pairs.push(("by".to_owned(), "key".to_owned()));
        }
    }
    // A search may match only the received message, as one for its idempotency key does.
    let inbox = asked.narrow(found.inbox, !text.is_empty() && found.outbox.rows.is_empty());
    let found = Found { outbox: asked.narrow(found.outbox, !text.is_empty()), inbox };
    let is_by_key = asked.way() == Way::Key;
    // A count of the newest rows would not fit to what a search has found.
    let is_list = text.is_empty() && asked.get("by").is_empty();
    let counts = if is_list { tabs::counts(&console, &asked.filters).await? } else { Default::default() };
    let content = html! {
        h1 {
            @if text.is_empty() { "Messages" }
            @else { @if has_endpoints { "Endpoints and messages" } @else { "Messages" } " with " @if is_by_key { "the key " } "“" (short(&text, 60)) "”" }
        }
        (endpoints)
        nav.tabs aria-label="State" {
            @for ((tab, word, title), count) in TABS.iter().zip(&counts.tabs) {
                a href=(asked.link(&[("state", word)])) aria-current=[asked.tab.includes(*tab).then_some("true")] { (title) " " small { (count) } }
            }
        }
        (filters::form(&console, &asked.pairs))
        @if !has_endpoints && !asked.get("endpoint").is_empty() { (endpoints::found(&console, asked.get("endpoint")).await.0) }
        @if visitor.may_change() && Tab::Unfinished.includes(asked.tab) { p { a.button href="/console/cancel" { "Cancel waiting messages…" } } }
        @if is_by_key { p.muted { a href=(asked.link(&[("by", "text")])) { "Look for it as a text instead" } } }
        @if has_endpoints { p.muted { a href=(asked.link(&[("by", "key")])) { "Look for it as a key instead" } } }
        @if is_key_unknown {
            p.muted {
                "Not all messages were searched, because reading a whole table takes longer. "
                a href=(asked.link(&[("by", "key")])) { "Search all messages for this key" }
            }
        }
        (results(&console, &visitor, &asked, &found).await)
    };
    let page =
        Page { search: &text, dead_letters: counts.dead_letters, ..Page::new("Messages", Section::Messages, content) };
    Ok(page.show(&console, &visitor).into_response())
}

async fn find(console: &Console, asked: &Asked<'_>, way: Way) -> Result<Found, Problem> {
    let (outbox, inbox) =
        tokio::try_join!(find_in(console, asked, way, Scope::Outbox), find_in(console, asked, way, Scope::Inbox))?;
    Ok(Found { outbox, inbox })
}

async fn find_in(console: &Console, asked: &Asked<'_>, way: Way, table: Scope) -> Result<SearchResult, Problem> {
    let after = match asked.get(table.as_str()) {
        place if place == END || !asked.filters.may_match(table) => return Ok(SearchResult::default()),
        "" => None,
        cursor => Some(Cursor::parse(table, cursor).ok_or_else(|| Problem::invalid("This page has expired."))?.place()),
    };
    let search = Search {
        text: asked.get("q").to_owned(),
        in_payloads: console.shows_payloads(),
        payload_max: MemoryLimit::current().searched_max(),
        states: asked.tab.states(table),
        after,
        window: WINDOW,
        limit: asked.limit(way),
    };
    Ok(match way {
        Way::Newest => lookup::newest(console, table, &asked.filters, &search).await?,
        Way::Key => of_key(console.parts.history.as_ref(), &console.parts.relay, table, &search).await?,
        Way::AllMessages => lookup::among_all(console, table, &asked.filters, &search).await?,
    })
}

/// The page of the message with this id.
async fn by_id(console: &Console, text: &str) -> Result<Option<String>, Problem> {
    let Ok(id) = Uuid::parse_str(text) else { return Ok(None) };
    for table in [Scope::Outbox, Scope::Inbox] {
        if console.parts.history.entry(table, id, 0).await?.is_some() {
            return Ok(Some(message_path(table, id)));
        }
    }
    Ok(None)
}

/// Where a table is gone on with.
fn next(table: Scope, found: &SearchResult) -> String {
    found.next.map_or_else(|| END.to_owned(), |(place, _)| Cursor::new(table, place).to_string())
}

async fn results(console: &Console, visitor: &Visitor, asked: &Asked<'_>, found: &Found) -> Markup {
    let rows = found.merged();
    let next = [next(Scope::Outbox, &found.outbox), next(Scope::Inbox, &found.inbox)];
    // Up to here both tables have been looked at.
    let searched_to = [&found.outbox, &found.inbox].iter().filter_map(|found| Some(found.next?.1)).max();
    let is_list = asked.get("q").is_empty() && asked.get("by").is_empty();
    // Behind a large backlog, the newest rows have no delivered ones among them.
    let may_find_more = asked.filters.narrows_in_database() || (asked.tab == Tab::Done && rows.is_empty());
    let all = asked.link(&[("by", "filters")]);
    html! {
        @if found.outbox.is_unordered {
            p.muted {
                "These may not be the newest messages, because this large outbox has ids that don't begin with the time."
                @if is_list { " " a href=(all) { "Sort all messages by time" } ", which reads the whole table." }
            }
        }
        @if asked.filters.lacks_deliveries() {
            p.muted {
                "Many messages wait or are dead letters. Those beyond the newest " (FOLLOWED_MAX) " may be listed as Forwarded. "
                "Open one to see its delivery."
            }
        }
        @if rows.is_empty() { (nothing(console, asked, searched_to.is_some())) }
        @else {
            (list::with_ways(console, &rows, visitor.may_change()).await)
        }
        @if let Some(searched_to) = searched_to {
            p.muted.note {
                @if !found.outbox.is_unordered { "Read back to " (clock(searched_to)) " UTC. " }
                a href=(asked.link(&[("outbox", &next[0]), ("inbox", &next[1])])) { "Look further back" }
                @if is_list && may_find_more {
                    ", or " a href=(all) { "search all messages" }
                    @if asked.filters.endpoint().is_some() { " of this endpoint." } @else { ", which may read the whole table." }
                }
            }
        }
    }
}

fn nothing(console: &Console, asked: &Asked<'_>, has_more: bool) -> Markup {
    html! {
        div.empty {
            @if asked.pairs.is_empty() && !has_more {
                p { "There are no messages yet." }
                p.muted { "Your application inserts one into the table " code { "outbox" } " together with its own data:" }
                pre { "INSERT INTO outbox (topic, key, payload)\nVALUES ('order.created', 'customer-7', '{\"order\": 7}');" }
            } @else {
                p {
                    @if has_more { "Nothing matches among the messages that this page has read. It has not read all of them." }
                    @else if asked.is_first_page() { "No such message." }
                    @else { "No further message matches." }
                }
                @if !asked.get("q").is_empty() {
                    p.muted {
                        "You can look for the start of an id, and for any part of a key, topic, error, trace id or header"
                        @if console.shows_payloads() {
                            ", or of a payload. Payloads above " (MemoryLimit::current().searched_max() >> 20) " MiB may be skipped"
                        }
                        "."
                    }
                }
            }
        }
    }
}
