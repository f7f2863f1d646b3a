//! The conditions of a [`HistoryFilter`].

use queuebox_core::{
    Uuid,
    message::State,
    ports::{Scope, history::HistoryFilter},
};

use super::{column, endpoint_filter};
use crate::{
    Dialect,
    portable::{Portable, Statement, Value},
};

/// Appends the conditions that apply to a table, each with `AND`. `created` stands for `created_at`.
pub(super) fn push<P: Portable>(statement: &mut Statement, table: Scope, filter: &HistoryFilter, created: &str) {
    let endpoint = filter.endpoint.as_ref().filter(|_| table == Scope::Outbox);
    let mut and = |condition: String, values: Vec<Value>| statement.push::<P>(&format!("\n   AND {condition}"), values);
    for (name, texts) in wanted_texts(table, filter).into_iter().filter(|(_, texts)| !texts.is_empty()) {
        let condition = format!("{{key {}}} IN ({})", column(table, name), vec!["{?}"; texts.len()].join(", "));
        and(condition, texts.into_iter().map(Value::from).collect());
    }
    // The condition for an endpoint includes the states.
    if endpoint.is_none() && !filter.states.is_empty() {
        and(has_state(table, &filter.states), Vec::new());
    }
    if let Some(parent) = filter.parent_id.filter(|_| table == Scope::Outbox) {
        and("o.{o.parent_id} = {?}".to_owned(), vec![Value::Id(parent)]);
    }
    if let Some(code) = &filter.code {
        let start = format!("{code}:");
        let condition = format!("SUBSTRING({}, 1, {}) = {{?}}", column(table, "last_error"), start.chars().count());
        and(condition, vec![Value::Text(start)]);
    }
    if !filter.ids.is_empty() {
        let (list, values) = among_ids(P::DIALECT, &filter.ids);
        and(format!("{} {list}", column(table, "id")), values);
    }
    if let Some(us) = filter.created_after_us {
        // A column may be more precise than a microsecond.
        and(format!("{created} >= {{?}}"), vec![Value::Time(us.saturating_add(1))]);
    }
    if let Some(us) = filter.created_before_us {
        and(format!("{created} < {{?}}"), vec![Value::Time(us)]);
    }
    if let Some(endpoint) = endpoint {
        let (condition, values) = endpoint_filter::condition(P::DIALECT, endpoint, filter);
        and(condition, values);
    }
}

/// Lists columns with the texts of which they must hold one. An empty list is no condition.
fn wanted_texts(table: Scope, filter: &HistoryFilter) -> Vec<(&'static str, Vec<&str>)> {
    let key = Vec::from_iter(filter.key.as_deref());
    match table {
        Scope::Outbox => vec![("topic", filter.topics.iter().map(String::as_str).collect()), ("key", key)],
        Scope::Inbox => vec![
            ("source", filter.sources.iter().map(String::as_str).collect()),
            ("idempotency_key", Vec::from_iter(filter.idempotency_key.as_deref())),
            ("event_type", Vec::from_iter(filter.event_type.as_deref())),
            ("consumption", Vec::from_iter(filter.consumption.map(|consumption| consumption.as_str()))),
            ("aggregate_id", key),
        ],
    }
}

/// The states are no parameters, because servers use a partial index only for a constant.
pub(super) fn has_state(table: Scope, states: &[State]) -> String {
    let words = Vec::from_iter(states.iter().map(|state| format!("{{word {}}}", state.as_str())));
    match words.as_slice() {
        [only] => format!("{} = {only}", column(table, "state")),
        _ => format!("{} IN ({})", column(table, "state"), words.join(", ")),
    }
}

/// Returns what follows a column that must hold one of `ids`, and its values.
pub(super) fn among_ids(dialect: Dialect, ids: &[Uuid]) -> (String, Vec<Value>) {
    let list = match dialect {
        Dialect::Postgres => "= ANY ({?}::uuid[])",
        Dialect::Sqlite => "IN (SELECT value FROM json_each({?}))",
        Dialect::SqlServer => "IN {addresses}",
        // The sessions have semi-joins turned off, so a subquery would read the whole table.
        Dialect::Mysql => {
            return (
                format!("IN ({})", vec!["{?}"; ids.len()].join(", ")),
                ids.iter().copied().map(Value::Id).collect(),
            );
        }
    };
    (list.to_owned(), vec![Value::Texts(ids.iter().map(Uuid::to_string).collect())])
}
