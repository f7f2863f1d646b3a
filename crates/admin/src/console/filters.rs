//! The filters of the list of messages. They have the names and the rules of those of the admin API.

use maud::{Markup, html};
use queuebox_api::checked::Route;
use queuebox_core::{
    message::State,
    ports::{
        Scope,
        history::{EndpointFilter, HistoryFilter, HistoryRow},
    },
    settings::OnSent,
};

use super::{
    Console, Pairs,
    deliveries::Deliveries,
    page::Problem,
    repair::{in_utc, value},
};
use crate::{
    admin,
    explain::follow::is_forwarded,
    replay::{Filter, Matcher, Request, Verb},
};

pub(super) const NAMES: [&str; 7] =
    ["topic", "key", "source", "destination", "endpoint", "createdAfter", "createdBefore"];

/// Rows of each table that one search looks at.
pub(super) const WINDOW: u32 = 10_000;
/// The rows of an endpoint lie all over the table, so each costs more to read.
const ENDPOINT_WINDOW: u32 = 1_000;

pub(super) struct Filters<'a> {
    filter: Filter,
    /// The other filters are those of the outbox.
    source: Option<String>,
    routes: &'a [Route],
    keeps_sent: bool,
    pub deliveries: Deliveries,
}

impl<'a> Filters<'a> {
    pub fn parse(console: &'a Console, pairs: &Pairs) -> Result<Self, Problem> {
        let own = pairs.iter().filter(|(name, _)| NAMES.contains(&name.as_str()) && name != "source");
        let fields =
            own.map(|(name, it)| (name.clone(), if name.starts_with("created") { in_utc(it) } else { it.clone() }));
        let fields = admin::fields_of(fields).map_err(|failure| Problem::invalid(failure.error))?;
        Ok(Self {
            filter: Request::parse(Scope::Outbox, Verb::List, &fields)?.filter,
            source: value(pairs, "source").map(str::to_owned),
            routes: &console.parts.relay.routes,
            keeps_sent: console.parts.relay.outbox.on_sent != OnSent::Delete,
            deliveries: Deliveries::default(),
        })
    }

    /// Must come before a list that may have forwarded messages of the inbox, which a search may find too.
    pub async fn follow_deliveries(&mut self, console: &Console, is_search: bool) -> Result<(), Problem> {
        let has_sources = !console.parts.relay.sources.is_empty();
        if self.source.is_some() || (has_sources && (is_search || !self.keeps_sent)) {
            self.deliveries = Deliveries::read(console.parts.history.as_ref(), self.source.as_deref()).await?;
        }
        Ok(())
    }

    /// Whether a list may lack unfinished deliveries, and have their received messages instead.
    pub fn lacks_deliveries(&self) -> bool {
        self.deliveries.is_cut && (self.source.is_some() || !self.keeps_sent)
    }

    fn matcher(&self) -> Matcher<'_> {
        Matcher { filter: &self.filter, routes: self.routes }
    }

    pub fn is_given(&self) -> bool {
        self.filter.is_given() || self.source.is_some()
    }

    /// Whether other rows of a list stand for this one: its copies, or the outbox row of a received message.
    pub fn is_listed_elsewhere(&self, row: &HistoryRow) -> bool {
        row.is_copied() || (is_forwarded(row) && self.keeps_sent && self.source.is_none())
    }

    pub fn endpoint(&self) -> Option<EndpointFilter> {
        self.matcher().endpoint()
    }

    /// The number of rows that one page applies the filters to.
    pub fn window(&self) -> u32 {
        if self.filter.endpoint.is_some() { ENDPOINT_WINDOW } else { WINDOW }
    }

    /// Received messages have no destination. The others have a source only if they were forwarded.
    pub fn may_match(&self, table: Scope) -> bool {
        match table {
            Scope::Outbox => self.source.is_none() || !self.deliveries.outbox.is_empty(),
            Scope::Inbox => self.filter.destination.is_none() && self.filter.endpoint.is_none(),
        }
    }

    /// Whether a search of the whole table can skip rows. The database knows neither patterns nor routes.
    pub fn narrows_in_database(&self) -> bool {
        let it = self.in_database(Vec::new());
        it.key.is_some() || !it.topics.is_empty() || it.created_after_us.or(it.created_before_us).is_some()
    }

    pub fn in_database(&self, states: Vec<State>) -> HistoryFilter {
        HistoryFilter { sources: Vec::from_iter(self.source.clone()), ..self.matcher().in_database(states) }
    }

    pub fn matches(&self, row: &HistoryRow) -> bool {
        self.filter.created_after_us.is_none_or(|after| row.created_at_us > after)
            && self.filter.created_before_us.is_none_or(|before| row.created_at_us < before)
            && (self.source.is_none() || self.source == row.source || self.deliveries.outbox.contains(&row.id))
            && !(is_forwarded(row) && self.deliveries.inbox.contains(&row.id))
            && self.matcher().matches(row)
    }
}

pub(super) fn form(console: &Console, pairs: &Pairs) -> Markup {
    let relay = &console.parts.relay;
    html! {
        form.filters.compact action="/console/messages" {
            @for name in ["q", "state"] { @if let Some(value) = value(pairs, name) { input type="hidden" name=(name) value=(value); } }
            label { "Topic" input type="text" name="topic" value=[value(pairs, "topic")] placeholder="order.*"; }
            label { "Key" input type="text" name="key" value=[value(pairs, "key")]; }
            (choice("Source", "source", relay.sources.iter().map(|it| it.name.as_str()).collect(), pairs))
            (choice("Destination", "destination", relay.destinations.iter().map(|it| it.name.as_str()).collect(), pairs))
            @if console.has_endpoints() { label { "Endpoint" input type="text" name="endpoint" value=[value(pairs, "endpoint")]; } }
            @for (name, title) in [("createdAfter", "Created after (UTC)"), ("createdBefore", "Created before (UTC)")] {
                label.time { (title) input type="datetime-local" name=(name) value=[value(pairs, name).map(|it| it.trim_end_matches('Z'))]; }
            }
            button type="submit" { "Filter" }
        }
    }
}

fn choice<'a>(title: &str, field: &str, mut names: Vec<&'a str>, pairs: &'a Pairs) -> Markup {
    let chosen = value(pairs, field);
    names.extend(chosen.filter(|name| !names.contains(name)));
    html! {
        @if !names.is_empty() {
            label { (title) select name=(field) {
                option value="" { "All" }
                @for name in names { option value=(name) selected[chosen == Some(name)] { (name) } }
            } }
        }
    }
}
