//! The ways in which the list of messages and its counts read a table.
//!
//! > A [`Part`] has every row that matches between its start and its [`Rest`].

use std::{cmp::Reverse, time::Duration};

use queuebox_core::{
    Fault,
    message::State,
    ports::{
        MessageHistory, Scope,
        history::{Direction, EndpointFilter, HistoryCursor, HistoryFilter, HistoryRow, Search, SearchResult},
    },
};
use tokio::time::Instant;

use super::{Console, deliveries, filters::Filters, tabs::Tab};
use crate::{
    explain::search::{by_sequence, last_in_order, of_key},
    replay::RequestError,
};

/// A search of all messages returns what it has after this time, because proxies end longer requests.
const SEARCH_MAX: Duration = Duration::from_secs(50);

/// Where a page looks for its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    /// In a bounded part of the table: its newest rows, or those of the endpoint that the filters name.
    Newest,
    /// Among the messages that have the text as their key.
    Key,
    AllMessages,
}

/// What to read of one table.
pub(super) struct Lookup<'a> {
    pub table: Scope,
    pub way: Way,
    pub tab: Tab,
    pub filters: &'a Filters<'a>,
    /// The text, the start, and the size of one statement.
    pub search: Search,
}

/// The rows that a page has found in one table, newest first.
#[derive(Default)]
pub(super) struct Part {
    /// Each with the place behind it.
    pub rows: Vec<(HistoryCursor, HistoryRow)>,
    /// `None` if the table has no further rows.
    pub rest: Option<Rest>,
    /// The rows that were not read may be newer than these.
    pub is_unordered: bool,
}

/// The rows that a page has not looked at.
#[derive(Clone, Copy)]
pub(super) struct Rest {
    /// They are behind this place, or begin with the newest row.
    pub after: Option<HistoryCursor>,
    /// The time of the last row before them.
    pub read_to_us: i64,
}

impl Part {
    /// Leaves all but the first `kept` rows to the next page. This part has begun behind `start`.
    pub fn truncate(&mut self, kept: usize, start: Option<HistoryCursor>) {
        let Some((_, first_left)) = self.rows.get(kept) else { return };
        let last = self.rows[..kept].last();
        let read_to_us = last.map_or(first_left.created_at_us, |(_, row)| row.created_at_us);
        self.rest = Some(Rest { after: last.map(|(place, _)| *place).or(start), read_to_us });
        self.rows.truncate(kept);
    }
}

impl Lookup<'_> {
    /// Finds up to `wanted` rows that are in the tab, match the filters, and pass `is_shown`.
    pub async fn read(
        mut self,
        console: &Console,
        wanted: usize,
        is_shown: impl Fn(&HistoryRow) -> bool,
    ) -> Result<Part, RequestError> {
        let (mut part, began) = (Part::default(), Instant::now());
        if !self.filters.may_match(self.table) {
            return Ok(part);
        }
        loop {
            let (found, source_to_check) = self.next_rows(console).await?;
            let mut rows = Vec::from_iter(found.places.into_iter().zip(found.rows));
            rows.retain(|(_, row)| self.tab.has(row) && self.filters.matches(row) && is_shown(row));
            if let Some(source) = source_to_check {
                deliveries::keep_those_from(console.parts.history.as_ref(), source, &mut rows).await?;
            }
            part.rows.extend(rows);
            part.is_unordered = found.is_unordered;
            part.rest = found.next.map(|(place, read_to_us)| Rest { after: Some(place), read_to_us });
            let goes_on = self.way != Way::Newest && part.rows.len() <= wanted && began.elapsed() < SEARCH_MAX;
            let Some(rest) = part.rest.filter(|_| goes_on) else { break };
            self.search.after = rest.after;
        }
        part.truncate(wanted, None);
        part.is_unordered &= self.way == Way::Newest || part.rest.is_some();
        Ok(part)
    }

    /// Runs the statements for the next rows. Also returns the filter's Source if those rows may be from another one.
    async fn next_rows(&self, console: &Console) -> Result<(SearchResult, Option<&str>), RequestError> {
        let Self { table, way, filters, search, .. } = self;
        let (history, has_text) = (console.parts.history.as_ref(), !search.text.is_empty());
        let source = filters.source().filter(|_| *table == Scope::Outbox);
        // A statement for a filter may sort the whole table, so it is not repeated for rows that the database can't select.
        let is_for_database = filters.narrows_in_database() || !(filters.is_given() || self.tab.is_part_of_a_state());
        let found = match (way, filters.endpoint(), source) {
            (Way::Key, ..) => of_key(history, &console.parts.relay, *table, search).await?,
            _ if has_text => history.search(*table, search).await?,
            (_, Some(endpoint), _) => of_endpoint(history, &endpoint, search).await?,
            (Way::AllMessages, ..) if is_for_database => among_all(history, *table, filters, search).await?,
            (.., Some(source)) => {
                let text = deliveries::forwarded_from(Some(source)).text;
                let search = Search { text, in_payloads: false, ..search.clone() };
                return Ok((history.search(*table, &search).await?, None));
            }
            _ => history.search(*table, search).await?,
        };
        Ok((found, source))
    }
}

/// Each state and each name of a Destination is read alone, because only then an index has its rows in this order.
async fn of_endpoint(
    history: &dyn MessageHistory,
    endpoint: &EndpointFilter,
    search: &Search,
) -> Result<SearchResult, Fault> {
    let all = [State::Pending, State::Processing, State::Dead, State::Sent];
    let mut rows = Vec::new();
    for &state in if search.states.is_empty() { &all } else { search.states.as_slice() } {
        let parts = if state == State::Sent && !endpoint.columns.is_empty() {
            let alone = |column: &String| EndpointFilter { columns: vec![column.clone()], ..endpoint.clone() };
            endpoint.columns.iter().map(alone).collect()
        } else {
            vec![endpoint.clone()]
        };
        for part in parts {
            let filter = HistoryFilter { states: vec![state], endpoint: Some(part), ..HistoryFilter::default() };
            rows.extend(last_in_order(history, Scope::Outbox, &filter, search).await?);
        }
    }
    rows.sort_by_key(|row| Reverse((row.sequence, row.id)));
    // A row may have changed its state between two statements.
    rows.dedup_by_key(|row| row.id);
    Ok(by_sequence(search, rows))
}

/// The newest rows that the database finds for the filters, even if it must read the whole table.
async fn among_all(
    history: &dyn MessageHistory,
    table: Scope,
    filters: &Filters<'_>,
    search: &Search,
) -> Result<SearchResult, Fault> {
    let filter = filters.in_database(search.states.clone());
    let rows = history.page(table, &filter, Direction::NewestFirst, search.after, search.limit + 1).await?;
    Ok(SearchResult::of(search, rows.into_iter().map(|row| (row.cursor, row)).collect(), None))
}
