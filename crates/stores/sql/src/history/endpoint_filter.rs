//! The condition for an [`EndpointFilter`], the same on all databases.
//!
//! No index has all rows of an endpoint. That of the delivery log has only copies, and the application may address a message to
//! the endpoint itself. Such a message is `sent` only once it has a copy. So `sent` rows are found through the delivery log,
//! and all others through the index of their state.

use queuebox_core::{
    message::State,
    ports::history::{EndpointFilter, HistoryFilter},
};

use crate::{Dialect, portable::Value};

const STATES: [State; 4] = [State::Pending, State::Processing, State::Dead, State::Sent];

/// Returns the condition for an endpoint and the states of `filter`, and its values.
pub(super) fn condition(dialect: Dialect, endpoint: &EndpointFilter, filter: &HistoryFilter) -> (String, Vec<Value>) {
    let mut values = Vec::new();
    let mut bind = |text: String| {
        values.push(Value::Text(text));
        "{?}".to_owned()
    };
    let states = if filter.states.is_empty() { &STATES[..] } else { &filter.states[..] };
    let each: Vec<String> = states.iter().map(|state| in_state(dialect, endpoint, *state, &mut bind)).collect();
    let template = if let [only] = each.as_slice() {
        only.clone()
    } else {
        // With OR instead of a union, not every database would use an index for each state.
        let hint = if filter.includes_locked { "" } else { "{unlocked}" };
        let select = |rows: &String| format!("SELECT o.{{o.id}} AS id FROM {{outbox}} o {hint} WHERE {rows}");
        let union = each.iter().map(select).collect::<Vec<_>>().join("\n UNION ALL ");
        // MySQL's sessions have semi-joins turned off, so the server would compare each row of the table with the union.
        let as_join = if dialect == Dialect::Mysql { "/*+ SEMIJOIN() */ " } else { "" };
        format!("o.{{o.id}} IN (SELECT {as_join}e.id FROM ({union}) e)")
    };
    (template, values)
}

/// The condition for the endpoint's rows in one state. `bind` returns the parameter for a value.
fn in_state(
    dialect: Dialect,
    endpoint: &EndpointFilter,
    state: State,
    bind: &mut impl FnMut(String) -> String,
) -> String {
    let mut alternatives = Vec::new();
    if state == State::Sent && !endpoint.columns.is_empty() {
        let columns: Vec<String> = endpoint.columns.iter().cloned().map(bind).collect();
        alternatives.push(format!("o.{{o.destination}} IN ({})", columns.join(", ")));
    } else {
        alternatives.extend(endpoint.ids.iter().map(|id| format!("o.{{o.destination}} LIKE {}", bind(pattern(id)))));
    }
    if endpoint.includes_uncopied && matches!(state, State::Pending | State::Processing) {
        alternatives.push("o.{o.destination} IS NULL OR o.{o.destination} NOT LIKE '%/%'".to_owned());
    }
    let mut has_state = format!("o.{{o.state}} = {{word {}}}", state.as_str());
    if state == State::Sent {
        has_state.push_str(" AND o.{o.parent_id} IS NOT NULL");
        if dialect == Dialect::Mysql {
            // The `CASE` leaves the planner no other index than that of the delivery log.
            has_state = format!("CASE WHEN {has_state} THEN 1 END = 1");
        }
    }
    format!("{has_state} AND ({})", alternatives.join(" OR "))
}

/// Matches each `destination` that ends with this id. Databases differ in how they escape a character, so the characters
/// that have a meaning in a pattern become wildcards.
fn pattern(id: &str) -> String {
    format!("%/{}", id.replace(['\\', '[', '%'], "_"))
}
