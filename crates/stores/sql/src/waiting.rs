//! The statements of [`queuebox_core::ports::waiting`].

use std::iter::repeat;

use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{
        Scope,
        endpoints::{Recipient, endpoint_of},
        waiting::{ROWS_MAX, WaitingQuery, WaitingRow},
    },
};

use crate::{
    history::row_columns,
    portable::{Decoder, Portable, Statement, Value},
    rows::{Cells, history_row},
    template::fill,
};

const OUTBOX: &str = "SELECT {outbox_row}, {as_time {now}},
       {as_time o.{o.first_due_at}}, --if o.first_due_at
       NULL, --unless o.first_due_at
       CASE WHEN o.{o.claim_token} IS NOT NULL THEN {as_time o.{o.claimed_at}} END, {as_time o.{o.lease_expires_at}}
  FROM {outbox} o";

const INBOX: &str = "SELECT {inbox_row}, {as_time {now}}, NULL,
       CASE WHEN i.{i.claim_token} IS NOT NULL THEN {as_time i.{i.claimed_at}} END, {as_time i.{i.lease_expires_at}}
  FROM {inbox} i";

const NEWEST: &str = "{outbox_rows} {through idx_outbox_pending}
 WHERE o.{o.state} = {word pending} ORDER BY o.{o.sequence} DESC {limit {max}}";

const OF_KEY: &str = "{outbox_rows} {index} WHERE o.{o.state} = {word {state}} AND {of_key}";
const IS_IN_QUEUE: &str =
    " AND (o.{o.attempt} > 0 OR o.{o.crashes} > 0 OR {due_at o} <= {now} OR {due_at o} <= o.{o.created_at})";
const HAS_DESTINATION: &str = " AND (o.{o.destination} IS NULL OR o.{o.destination} IN ({?}, {?}))";

const OF_AGGREGATE: &str = "{inbox_rows} {unlocked}
 WHERE i.{i.state} = {word {state}} AND i.{i.source} = {?} AND i.{i.aggregate_id} = {?}
 ORDER BY i.{i.scheduled_at}, i.{i.created_at}, i.{i.id} {limit {max}}";

const UNDELIVERED: [State; 3] = [State::Dead, State::Processing, State::Pending];

/// Implements [`MessageHistory::waiting_rows`](queuebox_core::ports::MessageHistory::waiting_rows).
///
/// # Errors
/// The database failed.
pub async fn read<P: Portable>(store: &P, query: WaitingQuery<'_>) -> Result<Vec<WaitingRow>, Fault> {
    let mut rows = Vec::new();
    match query {
        WaitingQuery::Ids(table, ids) => {
            if let Some(statement) = by_ids::<P>(table, ids) {
                rows = store.rows(Rows, statement).await?;
            }
        }
        WaitingQuery::Newest => rows = store.rows(Rows, Statement::new::<P>(&filled::<P>(NEWEST), [])).await?,
        WaitingQuery::Queue { key, destination } => {
            let copies = match destination {
                Some(column) => endpoint_of(destination).map(|_| Range::Own(column)),
                None => Some(Range::AllEndpoints),
            };
            for state in [State::Processing, State::Pending] {
                rows.extend(in_key_order(store, state, copies, || of_queue::<P>(key, destination, state)).await?);
            }
        }
        WaitingQuery::Key(key) => {
            for state in UNDELIVERED {
                rows.extend(in_key_order(store, state, Some(Range::AllEndpoints), || of_key::<P>(key, state)).await?);
            }
        }
        WaitingQuery::Aggregate { source, id } => {
            for state in UNDELIVERED {
                rows.extend(store.rows(Rows, of_aggregate::<P>(source, id, state)).await?);
            }
        }
    }
    if let WaitingQuery::Queue { key, .. } | WaitingQuery::Key(key) = query {
        // The column of an application may take different keys for equal.
        rows.retain(|it| it.row.key.as_deref() == Some(key));
    }
    Ok(rows)
}

fn filled<P: Portable>(template: &str) -> String {
    let parts = [
        ("outbox_rows", OUTBOX),
        ("inbox_rows", INBOX),
        ("outbox_row", &row_columns::<P>(Scope::Outbox, ROWS_MAX as u32)),
        ("inbox_row", &row_columns::<P>(Scope::Inbox, ROWS_MAX as u32)),
        ("max", &ROWS_MAX.to_string()),
    ];
    fill(template, &parts)
}

fn by_ids<P: Portable>(table: Scope, ids: &[Uuid]) -> Option<Statement> {
    let template = match table {
        Scope::Outbox => "{outbox_rows} {unlocked} WHERE o.{o.id}",
        Scope::Inbox => "{inbox_rows} {unlocked} WHERE i.{i.id}",
    };
    (!ids.is_empty()).then(|| Statement::by_ids::<P>(&filled::<P>(template), [], ids))
}

fn of_key<P: Portable>(key: &str, state: State) -> Statement {
    let index = if state == State::Pending { "{through idx_outbox_key}" } else { "{unlocked}" };
    let template = fill(&filled::<P>(OF_KEY), &[("index", index), ("state", state.as_str())]);
    Statement::new::<P>(&template, repeat(Value::from(key)))
}

fn of_queue<P: Portable>(key: &str, destination: Option<&str>, state: State) -> Statement {
    let mut statement = of_key::<P>(key, state);
    statement.push::<P>(IS_IN_QUEUE, []);
    if let Some(column) = destination {
        statement.push::<P>(HAS_DESTINATION, [column, Recipient::parse(column).name].map(Value::from));
    }
    statement
}

/// The part of a key's rows that one search in the index of keys covers.
#[derive(Clone, Copy)]
enum Range<'a> {
    Whole,
    Shared,
    /// The copies with this `destination`.
    Own(&'a str),
    AllEndpoints,
}

/// Returns the first rows in `state` that `selection` selects. `copies` says which copies for endpoints can be among them.
async fn in_key_order<P: Portable>(
    store: &P,
    state: State,
    copies: Option<Range<'_>>,
    selection: impl Fn() -> Statement,
) -> Result<Vec<WaitingRow>, Fault> {
    let has_ranges = state == State::Pending && store.has_key_ranges();
    let ranges = if has_ranges { [Some(Range::Shared), copies] } else { [Some(Range::Whole), None] };
    let mut rows = Vec::new();
    for range in ranges.into_iter().flatten() {
        let mut statement = selection();
        match range {
            Range::Whole => {}
            Range::Shared => statement.push::<P>(" AND {in_shared_range}", []),
            Range::Own(destination) => statement.push::<P>(" AND {in_own_range}", [destination.into()]),
            Range::AllEndpoints => statement.push::<P>(" AND {in_endpoint_range}", []),
        }
        statement.push::<P>(&filled::<P>(" ORDER BY {key_order} {limit {max}}"), []);
        rows.extend(store.rows(Rows, statement).await?);
    }
    rows.sort_by_key(|it| it.row.sequence);
    rows.truncate(ROWS_MAX);
    Ok(rows)
}

fn of_aggregate<P: Portable>(source: &str, id: &str, state: State) -> Statement {
    Statement::new::<P>(&fill(&filled::<P>(OF_AGGREGATE), &[("state", state.as_str())]), [source, id].map(Value::from))
}

struct Rows;

impl Decoder for Rows {
    type Row = WaitingRow;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<WaitingRow, C::Error> {
        let row = history_row(cells)?;
        let mut time = || cells.time().map(|time| time.map(C::unix_us));
        let now_us = time()?.unwrap_or_default();
        let saved_due_us = time()?.unwrap_or(row.created_at_us);
        let was_tried = row.attempt > 0 || row.crashes > 0;
        let first_due_us = if was_tried { saved_due_us } else { row.scheduled_at_us }.max(row.created_at_us);
        Ok(WaitingRow { row, now_us, first_due_us, claimed_at_us: time()?, lease_ends_us: time()? })
    }
}
