//! The ways in which the list of messages and its counts read a table.

use std::cmp::Reverse;

use queuebox_core::{
    Fault,
    message::State,
    ports::{
        Scope,
        history::{Direction, EndpointFilter, HistoryFilter, Search, SearchResult},
    },
};

use super::{Console, filters::Filters};
use crate::explain::search::{by_sequence, last_in_order};

/// The rows of a bounded part of the table: its newest ones, or those of the endpoint that the filters name.
/// The caller applies the filters.
pub(super) async fn newest(
    console: &Console,
    table: Scope,
    filters: &Filters<'_>,
    search: &Search,
) -> Result<SearchResult, Fault> {
    match filters.endpoint().filter(|_| search.text.is_empty()) {
        Some(endpoint) => of_endpoint(console, &endpoint, search).await,
        None => console.parts.history.search(table, search).await,
    }
}

/// Each state and each name of a Destination is read alone, because only then an index has its rows in this order.
async fn of_endpoint(console: &Console, endpoint: &EndpointFilter, search: &Search) -> Result<SearchResult, Fault> {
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
            rows.extend(last_in_order(console.parts.history.as_ref(), Scope::Outbox, &filter, search).await?);
        }
    }
    rows.sort_by_key(|row| Reverse((row.sequence, row.id)));
    // A row may have changed its state between two statements.
    rows.dedup_by_key(|row| row.id);
    Ok(by_sequence(search, rows))
}

/// The newest rows that the database finds for the filters, even if it must read the whole table.
pub(super) async fn among_all(
    console: &Console,
    table: Scope,
    filters: &Filters<'_>,
    search: &Search,
) -> Result<SearchResult, Fault> {
    let filter = filters.in_database(search.states.clone());
    let rows = console.parts.history.page(table, &filter, Direction::NewestFirst, search.after, search.limit + 1);
    Ok(SearchResult::of(search, rows.await?.into_iter().map(|row| (row.cursor, row)).collect(), None))
}
