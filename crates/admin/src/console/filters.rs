//! The filters of the list of messages. They have the names and the rules of those of the admin API.

use maud::{Markup, html};
use queuebox_api::checked::{Keep, Route};
use queuebox_core::{
    message::State,
    ports::{
        Scope,
        history::{EndpointFilter, HistoryFilter, HistoryRow},
    },
};

use super::{
    Console, Pairs,
    deliveries::Deliveries,
    format::clock,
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
    /// The outbox has the delivered messages since this time. With `onSent: Delete`, it has none.
    sent_since_us: Option<i64>,
    deliveries: Deliveries,
}

impl<'a> Filters<'a> {
    pub fn parse(console: &'a Console, pairs: &Pairs) -> Result<Self, Problem> {
        let own = pairs.iter().filter(|(name, _)| NAMES.contains(&name.as_str()) && name != "source");
        let fields =
            own.map(|(name, it)| (name.clone(), if name.starts_with("created") { in_utc(it) } else { it.clone() }));
        let fields = admin::fields_of(fields).map_err(|failure| Problem::invalid(failure.error))?;
        let kept_since_us = match console.parts.relay.retention.outbox.as_ref().and_then(|it| it.finished) {
            Some(Keep::Age(age)) => jiff::Timestamp::now().checked_sub(age).map_or(i64::MIN, |it| it.as_microsecond()),
            Some(Keep::Count(_)) | None => i64::MIN,
        };
        Ok(Self {
            filter: Request::parse(Scope::Outbox, Verb::List, &fields)?.filter,
            source: value(pairs, "source").map(str::to_owned),
            routes: &console.parts.relay.routes,
            sent_since_us: console.keeps_sent().then_some(kept_since_us),
            deliveries: Deliveries::default(),
        })
    }

    /// Must come before a list that may have forwarded messages of the inbox, which a search may find too.
    pub async fn follow_deliveries(&mut self, console: &Console, is_search: bool) -> Result<(), Problem> {
        if (is_search || self.sent_since_us.is_none()) && !console.parts.relay.sources.is_empty() {
            self.deliveries = Deliveries::read(console.parts.history.as_ref(), self.source()).await?;
        }
        Ok(())
    }

    /// Whether a list may have received messages whose delivery is not finished.
    pub fn lacks_deliveries(&self) -> bool {
        self.deliveries.is_cut
    }

    /// Whether a row is that of a received message whose delivery is known to be unfinished.
    pub fn awaits_delivery(&self, row: &HistoryRow) -> bool {
        self.deliveries.inbox.contains(&row.id)
    }

    pub fn source(&self) -> Option<&str> {
        self.source.as_deref()
    }

    fn matcher(&self) -> Matcher<'_> {
        Matcher { filter: &self.filter, routes: self.routes }
    }

    pub fn is_given(&self) -> bool {
        self.filter.is_given() || self.source.is_some()
    }

    /// Whether other rows of a list stand for this one: its copies, or the outbox row of a received message.
    pub fn is_listed_elsewhere(&self, row: &HistoryRow) -> bool {
        let is_in_outbox = match self.sent_since_us {
            Some(since_us) => row.finished_at_us.unwrap_or(row.created_at_us) >= since_us,
            None => self.awaits_delivery(row),
        };
        row.is_copied() || (is_forwarded(row) && is_in_outbox)
    }

    pub fn endpoint(&self) -> Option<EndpointFilter> {
        self.matcher().endpoint()
    }

    /// The number of rows that one page applies the filters to.
    pub fn window(&self) -> u32 {
        if self.filter.endpoint.is_some() { ENDPOINT_WINDOW } else { WINDOW }
    }

    /// Received messages have no destination.
    pub fn may_match(&self, table: Scope) -> bool {
        table == Scope::Outbox || (self.filter.destination.is_none() && self.filter.endpoint.is_none())
    }

    /// Whether a search of the whole table can skip rows. The database knows neither patterns nor routes.
    pub fn narrows_in_database(&self) -> bool {
        let it = self.in_database(Vec::new());
        it.key.is_some() || !it.topics.is_empty() || it.created_after_us.or(it.created_before_us).is_some()
    }

    pub fn in_database(&self, states: Vec<State>) -> HistoryFilter {
        HistoryFilter { sources: Vec::from_iter(self.source.clone()), ..self.matcher().in_database(states) }
    }

    /// Only its headers have the Source of a row of the outbox, so the caller checks that.
    pub fn matches(&self, row: &HistoryRow) -> bool {
        self.filter.created_after_us.is_none_or(|after| row.created_at_us > after)
            && self.filter.created_before_us.is_none_or(|before| row.created_at_us < before)
            && (self.source.is_none() || row.source.is_none() || self.source == row.source)
            && self.matcher().matches(row)
    }
}

pub(super) fn form(console: &Console, pairs: &Pairs) -> Markup {
    let relay = &console.parts.relay;
    html! {
        form.filters.compact action="/console/messages" {
            @if let Some(state) = value(pairs, "state") { input type="hidden" name="state" value=(state); }
            label { "Text" input type="text" name="q" value=[value(pairs, "q")]; }
            label { "Topic" input type="text" name="topic" value=[value(pairs, "topic")] placeholder="order.*"; }
            label { "Key" input type="text" name="key" value=[value(pairs, "key")]; }
            (choice("Source", "source", relay.sources.iter().map(|it| it.name.as_str()).collect(), pairs))
            (choice("Destination", "destination", relay.destinations.iter().map(|it| it.name.as_str()).collect(), pairs))
            @if console.has_endpoints() { label { "Endpoint" input type="text" name="endpoint" value=[value(pairs, "endpoint")]; } }
            @for (name, title) in [("createdAfter", "Created after (UTC)"), ("createdBefore", "Created before (UTC)")] {
                label.time { (title) input type="datetime-local" step="1" name=(name) value=[value(pairs, name).and_then(time_field)]; }
            }
            button type="submit" { "Filter" }
        }
    }
}

/// A time from an address, as a field of a form takes it.
pub(super) fn time_field(text: &str) -> Option<String> {
    let time: jiff::Timestamp = in_utc(text).parse().ok()?;
    Some(clock(time.as_microsecond()).replace(' ', "T"))
}

pub(super) fn choice<'a>(title: &str, field: &str, mut names: Vec<&'a str>, pairs: &'a Pairs) -> Markup {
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
