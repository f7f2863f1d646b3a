//! What pages and replays of finished rows ask of a table. A store writes each condition in its own dialect.

use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{
        Scope,
        history::{Direction, HistoryFilter, Place},
    },
};

use crate::{
    portable::{Portable, Statement, Value},
    rows::Cells,
};

/// The most rows of a selection, where the driver holds each of them as an object.
pub const SELECTED_ROWS_MAX: u32 = 50_000;

/// The fragment `{with_attempt LINE | LINE_BREAK}`: `failed_attempts` of the row `o` with one more line, which may be empty.
///
/// A column of more than 8,000 characters first loses more than a [line](queuebox_core::attempts::LINE_MAX) behind its first 2,000.
/// So the first attempts stay, which often name the cause, and the last ones. It is one line, to be followed by `--if`.
pub const WITH_ATTEMPT: &str = "CASE WHEN {1} = '' THEN o.{o.failed_attempts} \
    WHEN SUBSTRING(o.{o.failed_attempts}, 8001, 1000) <> '' \
    THEN CONCAT(SUBSTRING(o.{o.failed_attempts}, 1, 2000), {2}, '...', {2}, SUBSTRING(o.{o.failed_attempts}, 3006, 6000), {1}) \
    ELSE CONCAT(COALESCE(o.{o.failed_attempts}, ''), {1}) END";

/// The columns of [`history_row`](crate::rows::history_row), for the outbox `o`.
pub(crate) const OUTBOX_ROW: &str = "
       o.{o.id}, o.{o.state}, {readable o.{o.topic}}, {readable o.{o.key}}, o.{o.destination}, o.{o.parent_id},
       {as_number o.{o.sequence}}, {as_int o.{o.max_attempts}}, NULL, NULL, NULL, NULL,
       {as_int o.{o.attempt}}, {as_int o.{o.crashes}}, o.{o.last_error}, {as_time o.{o.created_at}}, {as_time o.{o.scheduled_at}},
       CASE WHEN o.{o.state} IN ({word sent}, {word dead}) THEN {as_time o.{o.updated_at}} END";

/// The same for the inbox `i`.
pub(crate) const INBOX_ROW: &str = "
       i.{i.id}, i.{i.state}, i.{i.topic}, i.{i.aggregate_id}, NULL, NULL, NULL, NULL,
       i.{i.source}, i.{i.idempotency_key}, i.{i.event_type}, i.{i.consumption},
       {as_int i.{i.attempt}}, {as_int i.{i.crashes}}, i.{i.last_error}, {as_time i.{i.created_at}}, {as_time i.{i.scheduled_at}},
       {as_time i.{i.processed_at}}";

/// What a column must hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition<'a> {
    /// This text.
    Text(&'a str),
    /// One of these texts.
    Texts(&'a [String]),
    /// A text that begins like this.
    Prefix(String),
    /// This id.
    Id(Uuid),
    /// One of these ids.
    Ids(&'a [Uuid]),
    /// One of these states.
    States(&'a [State]),
    /// A later time, in microseconds since 1970.
    After(i64),
    /// An earlier time.
    Before(i64),
}

/// The conditions of a filter that apply to a table, each with its column. That for an endpoint is
/// [separate](crate::endpoint_filter), and includes the states.
pub fn conditions(table: Scope, filter: &HistoryFilter) -> Vec<(&'static str, Condition<'_>)> {
    let own = match table {
        Scope::Outbox => vec![
            ("topic", list(&filter.topics).map(Condition::Texts)),
            ("parent_id", filter.parent_id.map(Condition::Id)),
        ],
        Scope::Inbox => vec![
            ("source", list(&filter.sources).map(Condition::Texts)),
            ("idempotency_key", filter.idempotency_key.as_deref().map(Condition::Text)),
            ("event_type", filter.event_type.as_deref().map(Condition::Text)),
            ("consumption", filter.consumption.map(|consumption| Condition::Text(consumption.as_str()))),
        ],
    };
    let has_endpoint = table == Scope::Outbox && filter.endpoint.is_some();
    let common = [
        ("state", list(&filter.states).filter(|_| !has_endpoint).map(Condition::States)),
        (if table == Scope::Outbox { "key" } else { "aggregate_id" }, filter.key.as_deref().map(Condition::Text)),
        ("last_error", filter.code.as_ref().map(|code| Condition::Prefix(format!("{code}:")))),
        ("id", list(&filter.ids).map(Condition::Ids)),
        ("created_at", filter.created_after_us.map(Condition::After)),
        ("created_at", filter.created_before_us.map(Condition::Before)),
    ];
    own.into_iter().chain(common).filter_map(|(column, condition)| Some((column, condition?))).collect()
}

/// An empty list is no condition.
fn list<T>(values: &[T]) -> Option<&[T]> {
    (!values.is_empty()).then_some(values)
}

/// A column as a template, in a statement that calls the outbox `o` and the inbox `i`.
pub fn column(table: Scope, name: &str) -> String {
    let alias = if table == Scope::Outbox { 'o' } else { 'i' };
    format!("{alias}.{{{alias}.{name}}}")
}

/// How the rows behind a cursor compare with it, and the order of a page.
pub fn order(direction: Direction) -> (&'static str, &'static str) {
    match direction {
        Direction::NewestFirst | Direction::HighestSequenceFirst => ("<", "DESC"),
        Direction::OldestFirst => (">", "ASC"),
    }
}

/// Whether a page and its cursor follow `sequence` instead of `created_at`. The inbox has no such column.
pub fn is_by_sequence(table: Scope, direction: Direction) -> bool {
    table == Scope::Outbox && direction == Direction::HighestSequenceFirst
}

/// Whether rows of a table are finished in this state.
pub fn is_finished(table: Scope, state: State) -> bool {
    matches!((table, state), (_, State::Dead) | (Scope::Outbox, State::Sent) | (Scope::Inbox, State::Processed))
}

/// The finished ones of `states`, for a statement that takes exactly two; `None` if there is none.
pub fn finished_states(table: Scope, states: &[State]) -> Option<(&'static str, &'static str)> {
    let mut finished = states.iter().filter(|state| is_finished(table, **state)).map(|state| state.as_str());
    let first = finished.next()?;
    Some((first, finished.next().unwrap_or(first)))
}

/// The column that has the [number of a place](Place::number).
pub fn place_column(table: Scope) -> String {
    column(table, if table == Scope::Outbox { "sequence" } else { "created_at" })
}

/// Decodes the [`place_column`] and the id.
///
/// # Errors
/// A value has another type.
pub fn place<C: Cells>(table: Scope, cells: &mut C) -> Result<Place, C::Error> {
    let number = if table == Scope::Outbox { cells.bigint()? } else { cells.time()? };
    Ok(Place { number: number.unwrap_or_default(), id: cells.optional_id()?.unwrap_or_default() })
}

/// Implements [`MessageHistory::set_destinations`](queuebox_core::ports::MessageHistory::set_destinations).
///
/// # Errors
/// The database failed.
pub async fn set_destinations<P: Portable>(store: &P, ids: &[Uuid], to: Option<&str>) -> Result<(), Fault> {
    // The CASE leaves the planner no other index than that of the ids.
    const CLEAR: &str = "UPDATE {outbox} SET {o.destination} = NULL
 WHERE CASE WHEN {o.parent_id} IS NULL AND {o.state} IN ({word sent}, {word dead}) THEN 1 END = 1 AND {o.id}";
    const REPLACE: &str = "UPDATE {outbox} SET {o.destination} = {?}
 WHERE CASE WHEN {o.parent_id} IS NOT NULL AND {o.state} IN ({word sent}, {word dead}) THEN 1 END = 1 AND {o.id}";
    if ids.is_empty() {
        return Ok(());
    }
    let (mut statement, list) = (Statement::default(), vec!["{?}"; ids.len()].join(", "));
    statement.push::<P>(if to.is_some() { REPLACE } else { CLEAR }, to.map(|name| Value::Text(name.to_owned())));
    statement.push::<P>(&format!(" IN ({list})"), ids.iter().copied().map(Value::Id));
    store.change(statement).await
}
