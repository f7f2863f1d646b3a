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
    message::Consumption,
    ports::{
        Scope,
        history::{HistoryCursor, HistoryRow, Search},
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
    list,
    lookup::{Lookup, Part, Rest, Way},
    page::{Page, Problem, Section, message_path},
    repair::value,
    tabs::{self, TABS, Tab},
};
use crate::{
    explain::search::KEY_PATIENCE,
    replay::{Cursor, unknown_field},
};

/// Messages of each table that a page shows.
const SHOWN: u32 = 50;

/// How long a page waits for the messages of a key if it has found the text among the newest messages, and so has something to show.
const SHORT_KEY_PATIENCE: Duration = Duration::from_secs(2);

/// Instead of a cursor: there is nothing more.
const END: &str = "end";

/// The parameters besides the filters:
/// - `by` is `key` or `text` for `q`. Without it, that is a key, and a text if no message has that key. `filters` reads
///   all messages instead of the newest.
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
    fn parse(console: &'a Console, pairs: &Pairs) -> Result<Self, Problem> {
        let pairs = super::filled(pairs);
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
        value(&self.pairs, name).unwrap_or_default()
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
            "filters" => Way::AllMessages,
            _ => Way::Newest,
        }
    }

    /// How many rows the database returns. It knows neither the filters nor most tabs.
    fn limit(&self, way: Way, table: Scope) -> u32 {
        match way {
            _ if self.filters.is_given() => self.filters.window(),
            Way::Key => 2 * SHOWN,
            // All of these may be forwarded ones, which a list leaves out.
            Way::AllMessages if table == Scope::Inbox => WINDOW,
            // Up to half of these are originals, which a list leaves out.
            _ if matches!(self.tab, Tab::All | Tab::Done) => 2 * SHOWN,
            _ => WINDOW,
        }
    }

    /// Where this page begins in a table. `None` if the pages before have read all of it.
    fn start(&self, table: Scope) -> Result<Option<Option<HistoryCursor>>, Problem> {
        Ok(match self.get(table.as_str()) {
            END => None,
            "" => Some(None),
            text => Some(Some(
                Cursor::parse(table, text).ok_or_else(|| Problem::invalid("This page has expired."))?.place(),
            )),
        })
    }

    /// The page that cancels the waiting messages of these filters. `None` if it could not select by one of them.
    fn cancel_link(&self, console: &Console) -> Option<String> {
        let source = console.parts.relay.sources.iter().find(|it| Some(it.name.as_str()) == self.filters.source());
        // The messages of other Sources wait in the outbox.
        let is_inbox = source.is_some_and(|it| it.settings.consumption == Consumption::Pull);
        let mut pairs = Pairs::from_iter(is_inbox.then(|| ("table".to_owned(), "inbox".to_owned())));
        for (name, value) in &self.pairs {
            let name_there = match (name.as_str(), is_inbox) {
                ("q", _) | ("source", false) | ("topic" | "destination" | "endpoint", true) => return None,
                ("key", true) => "aggregateId",
                (name, _) if filters::NAMES.contains(&name) => name,
                _ => continue,
            };
            pairs.push((name_there.to_owned(), value.clone()));
        }
        Some(format!("/console/cancel?{}", super::query(&pairs)))
    }
}

/// What was found in both tables.
#[derive(Default)]
struct Found {
    outbox: Part,
    inbox: Part,
}

impl Found {
    fn is_empty(&self) -> bool {
        self.outbox.rows.is_empty() && self.inbox.rows.is_empty()
    }

    /// Leaves to the next page what is older than the last row of a table that has filled this page.
    fn keep_order_of_pages(&mut self, asked: &Asked<'_>) -> Result<(), Problem> {
        let end = |part: &Part| part.rest.filter(|_| part.rows.len() == SHOWN as usize).map(|rest| rest.read_to_us);
        let (table, part, end_us) = match (end(&self.outbox), end(&self.inbox)) {
            (Some(outbox), inbox) if Some(outbox) >= inbox => (Scope::Inbox, &mut self.inbox, outbox),
            (_, Some(inbox)) => (Scope::Outbox, &mut self.outbox, inbox),
            _ => return Ok(()),
        };
        let newer = part.rows.iter().take_while(|(_, row)| row.created_at_us >= end_us).count();
        part.truncate(newer, asked.start(table)?.flatten());
        Ok(())
    }

    /// The rows of both tables in one list by their times, which keeps the order of each table.
    fn merged(&self) -> Vec<(Scope, &HistoryRow)> {
        let mut inbox = self.inbox.rows.iter().map(|(_, row)| (Scope::Inbox, row)).peekable();
        let mut rows = Vec::new();
        for (_, row) in &self.outbox.rows {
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
    let mut asked = Asked::parse(&console, &pairs)?;
    let text = asked.get("q").to_owned();
    if let Some(path) = by_id(&console, &text).await? {
        return Ok(Redirect::to(&path).into_response());
    }
    asked.filters.follow_deliveries(&console, !text.is_empty() && asked.tab == Tab::Done).await?;
    let is_new_search = !text.is_empty() && asked.get("by").is_empty() && asked.is_first_page();
    let (endpoints, endpoint_ids) =
        if is_new_search { endpoints::found(&console, &text).await } else { (html! {}, Vec::new()) };
    let has_endpoints = !endpoint_ids.is_empty();
    let mut found = find(&console, &asked, asked.way()).await?;
    let mut is_key_unknown = false;
    // The way to an endpoint must not wait for a search of the whole table.
    if is_new_search && !has_endpoints {
        let patience = if found.is_empty() { KEY_PATIENCE } else { SHORT_KEY_PATIENCE };
        match timeout(patience, find(&console, &asked, Way::Key)).await {
            Ok(Ok(of_key)) if of_key.is_empty() => {}
            Ok(Ok(of_key)) => {
                found = of_key;
                asked.pairs.push(("by".to_owned(), "key".to_owned()));
            }
            _ => is_key_unknown = true,
        }
    }
    found.keep_order_of_pages(&asked)?;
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
        @if !has_endpoints && !asked.get("endpoint").is_empty() { (endpoints_of_filter(&console, &asked).await) }
        @if value(&pairs, "key").is_some_and(|key| key != key.trim()) && !asked.get("key").is_empty() {
            p.muted {
                "The blanks around the key were left out. To find a key that has them, "
                a href=(asked.link(&[("key", ""), ("q", asked.get("key")), ("by", "text")])) { "look for it as a text" } "."
            }
        }
        @if visitor.may_change() && Tab::Unfinished.includes(asked.tab) {
            @if let Some(link) = asked.cancel_link(&console) { p { a.button href=(link) { "Cancel waiting messages…" } } }
            @else { p.muted { "To cancel some of these messages, tick them." } }
        }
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

/// The filter takes an id, but people also know an endpoint by its tenant.
async fn endpoints_of_filter(console: &Console, asked: &Asked<'_>) -> Markup {
    let (table, mut other_ids) = endpoints::found(console, asked.get("endpoint")).await;
    other_ids.retain(|id| id != asked.get("endpoint"));
    html! {
        (table)
        @if !other_ids.is_empty() {
            p.actions { @for id in &other_ids { a.button href=(asked.link(&[("endpoint", id.as_str())])) { "Show the messages of endpoint " (short(id, 40)) } } }
        }
    }
}

async fn find(console: &Console, asked: &Asked<'_>, way: Way) -> Result<Found, Problem> {
    let is_search = !asked.get("q").is_empty();
    let outbox = find_in(console, asked, way, Scope::Outbox, is_search).await?;
    // A search may match only the received message, as one for its idempotency key does. And its outbox row may be gone.
    let is_new = outbox.rows.is_empty() && asked.is_first_page();
    let shows_forwarded = is_new && (is_search || (asked.tab == Tab::All && outbox.rest.is_none()));
    Ok(Found { inbox: find_in(console, asked, way, Scope::Inbox, shows_forwarded).await?, outbox })
}

/// Unless `shows_all`, it leaves out the rows that others stand for.
async fn find_in(
    console: &Console,
    asked: &Asked<'_>,
    way: Way,
    table: Scope,
    shows_all: bool,
) -> Result<Part, Problem> {
    let Some(after) = asked.start(table)? else { return Ok(Part::default()) };
    let search = Search {
        text: asked.get("q").to_owned(),
        in_payloads: console.shows_payloads(),
        payload_max: MemoryLimit::current().searched_max(),
        states: asked.tab.states(table),
        after,
        window: WINDOW,
        limit: asked.limit(way, table),
    };
    let lookup = Lookup { table, way, tab: asked.tab, filters: &asked.filters, search };
    let is_shown = |row: &HistoryRow| {
        let is_not_done = asked.tab == Tab::Done && asked.filters.awaits_delivery(row);
        (shows_all && !is_not_done) || !asked.filters.is_listed_elsewhere(row)
    };
    Ok(lookup.read(console, SHOWN as usize, is_shown).await?)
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
fn next(table: Scope, part: &Part) -> String {
    let after = |rest: Rest| rest.after.map(|place| Cursor::new(table, place).to_string());
    part.rest.map_or_else(|| END.to_owned(), |rest| after(rest).unwrap_or_default())
}

async fn results(console: &Console, visitor: &Visitor, asked: &Asked<'_>, found: &Found) -> Markup {
    let rows = found.merged();
    let next = [next(Scope::Outbox, &found.outbox), next(Scope::Inbox, &found.inbox)];
    // Up to here both tables have been looked at.
    let searched_to = [&found.outbox, &found.inbox].iter().filter_map(|found| Some(found.rest?.read_to_us)).max();
    let is_list = asked.get("q").is_empty() && asked.get("by").is_empty();
    let may_find_more =
        asked.way() == Way::Newest && (!is_list || asked.filters.is_given() || rows.len() < SHOWN as usize);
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
                @if may_find_more {
                    ", or " a href=(all) { "search all messages" }
                    @if is_list && asked.filters.endpoint().is_some() { " of this endpoint." } @else { ", which may read the whole table." }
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
                    @else if asked.way() == Way::Key { "No message has exactly this key." }
                    @else if asked.is_first_page() && !asked.get("endpoint").is_empty() { "No such message is for an endpoint with exactly this id." }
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
