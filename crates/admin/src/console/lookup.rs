//! The ways in which the list of messages and its counts read a table.

use std::cmp::Reverse;

use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{
        Scope,
        history::{Direction, EndpointFilter, HistoryFilter, HistoryRow, Search, SearchResult},
    },
};

use super::{Console, filters::Filters};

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
            rows.extend(last_in_order(console, Scope::Outbox, &filter, search).await?);
        }
    }
    rows.sort_by_key(|row| Reverse((row.sequence, row.id)));
    // A row may have changed its state between two statements.
    rows.dedup_by_key(|row| row.id);
    Ok(by_sequence(search, rows))
}

/// The messages with exactly the text as their key, aggregate id or idempotency key, however old they are.
///
/// They come in the order of their delivery. Their times don't show that order, because the rows of a transaction share the
/// time at which it began.
pub(super) async fn of_key(console: &Console, table: Scope, search: &Search) -> Result<SearchResult, Fault> {
    let key = Some(search.text.clone());
    let all = HistoryFilter { states: search.states.clone(), ..HistoryFilter::default() };
    let mut filters = vec![HistoryFilter { key: key.clone(), ..all.clone() }];
    if table == Scope::Inbox {
        // The index of idempotency keys begins with the source.
        let sources = console.parts.relay.sources.iter().map(|source| source.name.clone()).collect();
        filters.push(HistoryFilter { idempotency_key: key, sources, ..all });
    } else if let Ok(parent) = Uuid::parse_str(&search.text) {
        // Copies can outlive the row whose id the application knows.
        filters.push(HistoryFilter { parent_id: Some(parent), ..all });
    }
    let mut rows = Vec::<HistoryRow>::new();
    for filter in &filters {
        let mut page = last_in_order(console, table, filter, search).await?;
        page.retain(|row| rows.iter().all(|known| known.id != row.id));
        rows.extend(page);
    }
    // The copies of a message keep the order that the database gives to their ids.
    rows.sort_by_key(|row| Reverse(row.place_by_sequence().created_at));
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

/// Reads one row more than the limit, which shows whether there are more.
async fn last_in_order(
    console: &Console,
    table: Scope,
    filter: &HistoryFilter,
    search: &Search,
) -> Result<Vec<HistoryRow>, Fault> {
    console.parts.history.page(table, filter, Direction::HighestSequenceFirst, search.after, search.limit + 1).await
}

fn by_sequence(search: &Search, rows: Vec<HistoryRow>) -> SearchResult {
    SearchResult::of(search, rows.into_iter().map(|row| (row.place_by_sequence(), row)).collect(), None)
}
