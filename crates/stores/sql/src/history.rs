//! What pages and replays of finished rows ask of a table. A store writes each condition in its own dialect.

use queuebox_core::{
    Uuid,
    message::State,
    ports::{
        Scope,
        history::{Direction, HistoryFilter},
    },
};

/// The fragment `{with_attempt LINE | LINE_BREAK}`: `failed_attempts` of the row `o` with one more line, which may be empty.
///
/// A column of more than 8,000 characters first loses more than a [line](queuebox_core::attempts::LINE_MAX) behind its first 2,000.
/// So the first attempts stay, which often name the cause, and the last ones. It is one line, to be followed by `--if`.
pub const WITH_ATTEMPT: &str = "CASE WHEN {1} = '' THEN o.{o.failed_attempts} \
    WHEN SUBSTRING(o.{o.failed_attempts}, 8001, 1000) <> '' \
    THEN CONCAT(SUBSTRING(o.{o.failed_attempts}, 1, 2000), {2}, '...', {2}, SUBSTRING(o.{o.failed_attempts}, 3006, 6000), {1}) \
    ELSE CONCAT(COALESCE(o.{o.failed_attempts}, ''), {1}) END";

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

/// The conditions of a filter that apply to a table, each with its column.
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
    let common = [
        ("state", list(&filter.states).map(Condition::States)),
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
        Direction::NewestFirst => ("<", "DESC"),
        Direction::OldestFirst => (">", "ASC"),
    }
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
