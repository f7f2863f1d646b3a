//! Reads pages of rows, single rows with their content, and the ids for a replay.

use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{
        Scope,
        history::{
            Direction, HistoryCursor, HistoryEntry, HistoryFilter, HistoryRow, Place, SMALL_ENTRY, Select, Selected,
            headers_max, listed_error_max,
        },
    },
};

use super::{HistoryStore, column, filter, name_and_alias, replay::HAS_NO_CHILD};
use crate::{
    Dialect,
    portable::{Decoder, Execution, Portable, Statement, Value, in_dialect},
    refresh::find_new_columns,
    rows::{Cells, history_entry, history_row},
    template::fill,
};

/// The most rows of a selection, where the driver holds each of them as an object.
const SELECTED_ROWS_MAX: u32 = 50_000;

/// The columns of [`history_row`], for the outbox `o`.
const OUTBOX_ROW: &str = "
       o.{o.id}, o.{o.state}, {readable {cut o.{o.topic}}}, {readable {cut o.{o.key}}}, {cut o.{o.destination}}, o.{o.parent_id},
       {as_number o.{o.sequence}}, {as_int o.{o.max_attempts}}, NULL, NULL, NULL, NULL,
       {as_int o.{o.attempt}}, {as_int o.{o.crashes}}, {first {error_max} o.{o.last_error}}, {as_time o.{o.created_at}}, {as_time o.{o.scheduled_at}},
       CASE WHEN o.{o.state} IN ({word sent}, {word dead}) THEN {as_time o.{o.updated_at}} END";

/// The same for the inbox `i`.
const INBOX_ROW: &str = "
       i.{i.id}, i.{i.state}, {cut i.{i.topic}}, {cut i.{i.aggregate_id}}, NULL, NULL, NULL, NULL,
       {cut i.{i.source}}, {cut i.{i.idempotency_key}}, {cut i.{i.event_type}}, i.{i.consumption},
       {as_int i.{i.attempt}}, {as_int i.{i.crashes}}, {first {error_max} i.{i.last_error}}, {as_time i.{i.created_at}}, {as_time i.{i.scheduled_at}},
       {as_time i.{i.processed_at}}";

/// The first further columns of [`history_entry`], for the table `{t}`. The parameters are the largest payload, twice, and
/// the largest headers.
const CONTENT: &str = "
       COALESCE({binary_size {payload_bytes {t}}}, {document_size {payload_text {t}}}), {document_size {t}.{{t}.headers}},
       {readable {payload_format {t}}},
       CASE WHEN {binary_size {payload_bytes {t}}} <= {?} THEN {binary {payload_bytes {t}}} END,
       CASE WHEN {document_size {payload_text {t}}} <= {?} THEN {document {payload_text {t}}} END,
       CASE WHEN {document_size {t}.{{t}.headers}} <= {?} THEN {document {t}.{{t}.headers}} END,
       {readable {cut {t}.{{t}.trace_parent}}},";

/// The last ones. Headers that are too large to be sent, even as UTF-16, get no columns.
const OUTBOX_DETAILS: &str = "
       COALESCE({document {cut o.{o.failed_attempts}}}, ''), --if o.failed_attempts
       NULL, --unless o.failed_attempts
       {attributes {readable {cut o.{o.*}}}},
       CASE WHEN COALESCE({document_size o.{o.headers}}, 0) <= 2097152 THEN {document ({copied_headers o})} END --if header_columns
       NULL --unless header_columns
";

const INBOX_DETAILS: &str = "
       NULL, {attributes NULL}, NULL
";

/// Returns the columns of [`history_row`] as a template for this store, for a statement that reads this many rows.
pub fn row_columns<P: Portable>(table: Scope, rows: u32) -> String {
    let columns = if table == Scope::Outbox { OUTBOX_ROW } else { INBOX_ROW };
    in_dialect::<P>(&fill(columns, &[("error_max", &listed_error_max(rows).to_string())]))
}

/// The rows that a filter matches, in the order of a number and their id.
struct Listing<'a> {
    table: Scope,
    filter: &'a HistoryFilter,
    /// Otherwise the number is `created_at`.
    is_by_sequence: bool,
    number: String,
    index_hint: &'static str,
}

impl<'a> Listing<'a> {
    fn new(store: &impl HistoryStore, table: Scope, filter: &'a HistoryFilter, is_by_sequence: bool) -> Self {
        let (number, index_hint) = match store.index_by_time(table, filter) {
            _ if is_by_sequence => (column(table, "sequence"), ""),
            Some(index) => (index.column.to_owned(), index.hint),
            None => (column(table, "created_at"), ""),
        };
        Self { table, filter, is_by_sequence, number, index_hint }
    }

    /// Returns the statement up to its order. The rows compare with the place `after` as `than` says.
    fn statement<P: Portable>(&self, columns: &str, than: char, after: Option<Place>) -> Statement {
        let Self { table, filter, number, index_hint, .. } = self;
        let (name, alias) = name_and_alias(*table);
        let lock_hint = if filter.includes_locked { "" } else { "{committed}" };
        // The column of such an index is NULL for the rows that it is not meant for.
        let is_listed = if index_hint.is_empty() { "1 = 1".to_owned() } else { format!("{number} IS NOT NULL") };
        let index_hint = if filter.ids.is_empty() { (*index_hint).to_owned() } else { format!("{{by_ids {alias}}}") };
        let start = format!("SELECT {columns}\n  FROM {name} {alias} {index_hint}{lock_hint}\n WHERE {is_listed}");
        let mut statement = Statement::new::<P>(&start, []);
        let created = if self.is_by_sequence { &column(*table, "created_at") } else { number };
        filter::push::<P>(&mut statement, *table, filter, created);
        let Some(after) = after else { return statement };

        let id = column(*table, "id");
        let last = if self.is_by_sequence { Value::Number(after.number) } else { Value::StoredTime(after.number) };
        if matches!(P::DIALECT, Dialect::Postgres | Dialect::Sqlite) {
            statement
                .push::<P>(&format!("\n   AND ({number}, {id}) {than} ({{?}}, {{?}})"), [last, Value::Id(after.id)]);
        } else {
            let is_behind = format!(
                "\n   AND {number} {than}= {{?}} AND ({number} {than} {{?}} OR {number} = {{?}} AND {id} {than} {{?}})"
            );
            statement.push::<P>(&is_behind, [last.clone(), last.clone(), last, Value::Id(after.id)]);
        }
        statement
    }
}

/// Implements [`MessageHistory::page`](queuebox_core::ports::MessageHistory::page).
pub async fn page<S: HistoryStore>(
    store: &S,
    table: Scope,
    filter: &HistoryFilter,
    direction: Direction,
    after: Option<HistoryCursor>,
    limit: u32,
) -> Result<Vec<HistoryRow>, Fault> {
    // SQL Server refuses a page of no rows.
    if limit == 0 {
        return Ok(Vec::new());
    }
    let is_by_sequence = table == Scope::Outbox && direction == Direction::HighestSequenceFirst;
    let listing = Listing::new(store, table, filter, is_by_sequence);
    let (than, order) = if direction == Direction::OldestFirst { ('>', "ASC") } else { ('<', "DESC") };
    let after = after.map(|cursor| Place { number: cursor.created_at, id: cursor.id });
    let mut statement = listing.statement::<S>(&row_columns::<S>(table, limit), than, after);
    // MySQL takes the order from the index of the delivery log only without the id. That index has no ties, because a
    // message has one copy for an endpoint.
    let is_one_log = is_by_sequence
        && filter.states == [State::Sent]
        && filter.endpoint.as_ref().is_some_and(|endpoint| endpoint.columns.len() == 1);
    let by_id = if is_one_log { String::new() } else { format!(", {} {order}", column(table, "id")) };
    statement.push::<S>(&format!("\n ORDER BY {} {order}{by_id} {{limit {limit}}}", listing.number), []);
    store.rows(Rows, statement).await
}

/// Implements [`MessageHistory::entry`](queuebox_core::ports::MessageHistory::entry).
pub async fn entry<S: HistoryStore>(
    store: &S,
    table: Scope,
    id: Uuid,
    payload_max: u64,
) -> Result<Option<HistoryEntry>, Fault> {
    find_new_columns(store).await?;
    let mut statement = select_entries::<S>(table, payload_max, "");
    statement.push::<S>(&format!("{} = {{?}}", column(table, "id")), [Value::Id(id)]);
    Ok(store.rows(Entries { payload_max }, statement.run_as(Execution::Prepared)).await?.pop())
}

/// Implements [`MessageHistory::small_entries`](queuebox_core::ports::MessageHistory::small_entries).
pub async fn small_entries<S: HistoryStore>(
    store: &S,
    table: Scope,
    ids: &[Uuid],
    payload_max: u64,
) -> Result<Vec<HistoryEntry>, Fault> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    find_new_columns(store).await?;
    let (_, alias) = name_and_alias(table);
    let mut statement = select_entries::<S>(table, payload_max, &format!("{{by_ids {alias}}}"));
    let (id, headers, (list, values)) =
        (column(table, "id"), column(table, "headers"), filter::among_ids(S::DIALECT, ids));
    statement.push::<S>(&format!("{id} {list} AND COALESCE({{document_size {headers}}}, 0) <= {SMALL_ENTRY}"), values);
    store.rows(Entries { payload_max }, statement).await
}

/// Returns the statement for entries, up to its condition.
fn select_entries<S: HistoryStore>(table: Scope, payload_max: u64, index_hint: &str) -> Statement {
    let (name, alias) = name_and_alias(table);
    let row = row_columns::<S>(table, 1);
    let details = if table == Scope::Outbox { OUTBOX_DETAILS } else { INBOX_DETAILS };
    let content = fill(CONTENT, &[("t", alias)]);
    let text = format!("SELECT {row},{content}{details}  FROM {name} {alias} {index_hint}{{committed}} WHERE ");
    let number = |bytes: u64| Value::Number(i64::try_from(bytes).unwrap_or(i64::MAX));
    Statement::new::<S>(&text, [number(payload_max), number(payload_max), number(headers_max(payload_max))])
}

/// Returns the query for up to `limit` [places](place) of rows, in the order of their first delivery.
pub fn selection<S: HistoryStore>(store: &S, table: Scope, asked: &Select, limit: u32) -> Statement {
    let is_outbox = table == Scope::Outbox;
    let listing = Listing::new(store, table, &asked.filter, is_outbox);
    let (number, id) = (&listing.number, column(table, "id"));
    let cast = if is_outbox { "as_number" } else { "as_time" };
    let mut statement = listing.statement::<S>(&format!("{{{cast} {number}}}, {id}"), '>', asked.after);
    // No parent is dead, and the search for children may read their whole index.
    if is_outbox && asked.without_parents && asked.filter.states != [State::Dead] {
        statement.push::<S>(&format!("\n   AND {HAS_NO_CHILD}"), []);
    }
    statement.push::<S>(&format!("\n ORDER BY {number}, {id} {{limit {limit}}}"), []);
    statement
}

/// Runs a [`selection`] of no more rows than any driver can hold.
pub async fn select<S: HistoryStore>(store: &S, table: Scope, asked: &Select) -> Result<Selected, Fault> {
    let limit = asked.limit.min(SELECTED_ROWS_MAX);
    let mut selected = Selected::default();
    for place in store.rows(Places(table), selection(store, table, asked, limit)).await? {
        selected.push(place, limit);
    }
    Ok(selected)
}

/// Decodes a row of a [`selection`].
pub fn place<C: Cells>(table: Scope, cells: &mut C) -> Result<Place, C::Error> {
    let number = if table == Scope::Outbox { cells.bigint()? } else { cells.time()? };
    Ok(Place { number: number.unwrap_or_default(), id: cells.optional_id()?.unwrap_or_default() })
}

struct Rows;

impl Decoder for Rows {
    type Row = HistoryRow;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        history_row(cells)
    }
}

struct Entries {
    payload_max: u64,
}

impl Decoder for Entries {
    type Row = HistoryEntry;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        history_entry(cells, self.payload_max)
    }
}

struct Places(Scope);

impl Decoder for Places {
    type Row = Place;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        place(self.0, cells)
    }
}
