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
        history::{Direction, HistoryCursor, HistoryFilter, HistoryRow, Search, SearchResult},
    },
};

use super::{
    Console, Pairs,
    access::Visitor,
    endpoints,
    filters::{self, Filters},
    format::{clock, short},
    key_order, list,
    page::{Page, Problem, Section, message_path, table_name},
    repair::value,
    tabs::{self, TABS, Tab},
};
use crate::replay::{Cursor, unknown_field};

/// Messages of each table that one search looks at.
const WINDOW: u32 = 10_000;
/// Messages of each table that a page shows.
const SHOWN: u32 = 50;

/// How long a page waits for the messages of a key. No index has the keys of delivered messages.
const KEY_PATIENCE: Duration = Duration::from_secs(10);

/// Instead of a cursor: there is nothing more.
const END: &str = "end";

/// The parameters besides the filters:
/// - `by` is `key` or `text` for `q`. Without it, that is a key, and a text if no message has that key. `filters` lets the
///   database look for those in all messages.
/// - `outbox` and `inbox` say where each table is gone on with.
const PARAMETERS: [&str; 5] = ["q", "by", "state", "outbox", "inbox"];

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

    /// Where a table is gone on with; `None` = it has been looked through.
    fn place(&self, table: Scope) -> Result<Option<Option<HistoryCursor>>, Problem> {
        let expired = || Problem::invalid("This page has expired.");
        Ok(match self.get(table_name(table)) {
            _ if !self.filters.may_match(table) => None,
            "" => Some(None),
            END => None,
            cursor => Some(Some(Cursor::parse(table, cursor).ok_or_else(expired)?.place())),
        })
    }

    /// How many rows the database returns. It knows neither the filters nor most tabs.
    fn limit(&self) -> u32 {
        if self.filters.is_given() || !matches!(self.tab, Tab::All | Tab::Done) { WINDOW } else { SHOWN }
    }

    /// The first rows of a result that are in the tab and match the filters.
    fn narrow(&self, found: SearchResult) -> SearchResult {
        let rows =
            found.places.into_iter().zip(found.rows).filter(|(_, row)| self.tab.has(row) && self.filters.matches(row));
        SearchResult::of(&Search { limit: SHOWN, ..Search::default() }, rows.collect(), found.next)
    }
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
    let is_new_search = !text.is_empty() && ["by", "outbox", "inbox"].iter().all(|name| asked.get(name).is_empty());
    let (endpoints, has_endpoints) =
        if is_new_search { endpoints::found(&console, &text).await } else { (html! {}, false) };
    let (mut found, mut is_key_unknown) = (None, false);
    // The way to an endpoint must not wait for a search of the whole table.
    if asked.get("by") == "key" || (is_new_search && !has_endpoints) {
        let both =
            async { tokio::try_join!(by_key(&console, &asked, Scope::Outbox), by_key(&console, &asked, Scope::Inbox)) };
        if !is_new_search {
            found = Some(both.await?);
        } else {
            // A text can still be found where a table is too large to be read.
            found = tokio::time::timeout(KEY_PATIENCE, both).await.ok().and_then(Result::ok);
            is_key_unknown = found.is_none();
            found.take_if(|(outbox, inbox)| outbox.rows.is_empty() && inbox.rows.is_empty());
        }
    }
    let is_by_key = found.is_some();
    if is_by_key && is_new_search {
        asked.pairs.push(("by".to_owned(), "key".to_owned()));
    }
    let (outbox, inbox) = match found {
        Some(found) => found,
        None => tokio::try_join!(find(&console, &asked, Scope::Outbox), find(&console, &asked, Scope::Inbox))?,
    };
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
            @for ((tab, word, title), count) in TABS.iter().zip(&counts) {
                a href=(asked.link(&[("state", word)])) aria-current=[(asked.tab == *tab).then_some("true")] { (title) " " small { (count) } }
            }
        }
        (filters::form(&console, &asked.pairs))
        @if !has_endpoints && !asked.get("endpoint").is_empty() { (endpoints::found(&console, asked.get("endpoint")).await.0) }
        @if matches!(asked.tab, Tab::Waiting | Tab::Scheduled | Tab::Retrying) { p { a.button href="/console/cancel" { "Cancel waiting messages…" } } }
        @if is_by_key { p.muted { a href=(asked.link(&[("by", "text")])) { "Look for it as a text instead" } } }
        @if has_endpoints { p.muted { a href=(asked.link(&[("by", "key")])) { "Look for it as a key instead" } } }
        @if is_key_unknown { p.muted { "The database did not look through all messages for this key in time. These are only the newest." } }
        (results(&console, &asked, &asked.narrow(outbox), &asked.narrow(inbox)).await)
    };
    let page = Page { search: &text, ..Page::new("Messages", Section::Messages, content) };
    Ok(page.show(&console, &visitor).into_response())
}

/// The messages with exactly this key, aggregate id or idempotency key, however old they are.
async fn by_key(console: &Console, asked: &Asked<'_>, table: Scope) -> Result<SearchResult, Problem> {
    let states = asked.tab.states(table);
    let Some(after) = asked.place(table)? else { return Ok(SearchResult::default()) };
    let (key, all) = (Some(asked.get("q").to_owned()), HistoryFilter { states, ..HistoryFilter::default() });
    let mut filters = vec![HistoryFilter { key: key.clone(), ..all.clone() }];
    if table == Scope::Inbox {
        // The index of idempotency keys begins with the source.
        let sources = console.parts.relay.sources.iter().map(|source| source.name.clone()).collect();
        filters.push(HistoryFilter { idempotency_key: key, sources, ..all });
    } else if let Ok(parent) = Uuid::parse_str(asked.get("q")) {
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

async fn find(console: &Console, asked: &Asked<'_>, table: Scope) -> Result<SearchResult, Problem> {
    let states = asked.tab.states(table);
    let Some(after) = asked.place(table)? else { return Ok(SearchResult::default()) };
    if asked.get("by") == "filters" && asked.get("q").is_empty() {
        let rows = console
            .parts
            .history
            .page(table, &asked.filters.in_database(states), Direction::NewestFirst, after, WINDOW + 1)
            .await?;
        let rows = rows.into_iter().map(|row| (row.cursor, row)).collect();
        return Ok(SearchResult::of(&Search { limit: WINDOW, ..Search::default() }, rows, None));
    }
    let search = Search {
        text: asked.get("q").to_owned(),
        in_payloads: console.shows_payloads(),
        states,
        after,
        window: WINDOW,
        limit: asked.limit(),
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

/// Where a table is gone on with.
fn next(table: Scope, found: &SearchResult) -> String {
    found.next.map_or_else(|| END.to_owned(), |(place, _)| Cursor::new(table, place).to_string())
}

async fn results(console: &Console, asked: &Asked<'_>, outbox: &SearchResult, inbox: &SearchResult) -> Markup {
    let rows = key_order::merge(&outbox.rows, &inbox.rows);
    let next = [next(Scope::Outbox, outbox), next(Scope::Inbox, inbox)];
    // Up to here both tables have been looked at.
    let searched_to = [outbox, inbox].iter().filter_map(|found| Some(found.next?.1)).max();
    html! {
        @if rows.is_empty() { (nothing(console, asked, searched_to.is_some())) }
        @else {
            (list::with_ways(console, &rows, true).await)
        }
        @if let Some(searched_to) = searched_to {
            p.muted.note {
                "Back to " (clock(searched_to)) " UTC. "
                a href=(asked.link(&[("outbox", &next[0]), ("inbox", &next[1])])) { "Look further back" }
                @if asked.filters.narrows_in_database() && asked.get("q").is_empty() && asked.get("by").is_empty() {
                    ", or " a href=(asked.link(&[("by", "filters")])) { "search all messages" } ", which may read the whole table."
                }
            }
        }
    }
}

fn nothing(console: &Console, asked: &Asked<'_>, has_more: bool) -> Markup {
    html! {
        div.empty {
            @if asked.pairs.is_empty() {
                p { "There are no messages yet." }
                p.muted { "Your application inserts one into the table " code { "outbox" } " together with its own data:" }
                pre { "INSERT INTO outbox (topic, key, payload)\nVALUES ('order.created', 'customer-7', '{\"order\": 7}');" }
            } @else {
                p { "No such message" @if has_more { " so far" } "." }
                @if !asked.get("q").is_empty() {
                    p.muted {
                        "You can look for the start of an id, and for any part of a key, topic, error, trace id or header"
                        @if console.shows_payloads() { ", or of a payload" }
                        "."
                    }
                }
            }
        }
    }
}
