//! Asks the [`Router`] about stored rows. Conditions need each payload, so only [`Rerouting`] evaluates them.

use std::collections::HashMap;

use queuebox_api::checked::Route;
use queuebox_core::{
    Fault, Uuid,
    message::DeadCode,
    ports::{MessageHistory, Scope, history::HistoryRow},
    routing::{Router, Rule, Way},
};
use queuebox_engine::{
    condition::{Condition, Subject, first_match},
    memory::MemoryLimit,
};

use super::Entry;

fn topic(row: &HistoryRow) -> &str {
    row.topic.as_deref().unwrap_or_default()
}

/// Whether the route of a row depends on a condition.
pub(crate) fn is_conditional(row: &HistoryRow, routes: &[Route]) -> bool {
    routes.candidates(topic(row), None).any(|rule| rule.has_condition)
}

/// Where a row went, or where a worker will send it (contract 11, rule 3). Empty until a condition has been evaluated.
pub(crate) fn destinations<'a>(row: &'a HistoryRow, routes: &'a [Route]) -> Vec<&'a str> {
    let follows_routes = row.ending().is_none() && row.parent_id.is_none() && row.endpoint().is_none();
    match &row.destination {
        Some(column) if !follows_routes => vec![routes.current_name(column)],
        _ => without_evaluation(row, routes).iter().map(String::as_str).collect(),
    }
}

/// Whether a dead letter was stopped on purpose, and needs no user. An expired message that holds its key does need one.
pub(crate) fn is_stopped(row: &HistoryRow, routes: &[Route]) -> bool {
    has_stopped_code(row) && !is_expired_holder(row, routes)
}

/// Whether a replay takes a dead letter only if it names its code or id.
pub(super) fn has_stopped_code(row: &HistoryRow) -> bool {
    row.code().is_some_and(|code| DeadCode::STOPPED.contains(&code))
}

/// Whether a dead letter has expired, and later messages of its key wait for it.
pub(super) fn is_expired_holder(row: &HistoryRow, routes: &[Route]) -> bool {
    let has_key = row.key.as_ref().is_some_and(|key| !key.is_empty());
    row.code() == Some(DeadCode::Expired) && has_key && !holding(row, routes).is_empty()
}

/// The destinations at which a dead letter holds its key.
pub(crate) fn holding<'a>(row: &'a HistoryRow, routes: &'a [Route]) -> Vec<&'a str> {
    routes.holding(topic(row), row.destination.as_deref(), row.parent_id.is_some())
}

/// The destinations to which a worker could send a row, whatever the conditions say.
pub(super) fn reachable<'a>(row: &'a HistoryRow, routes: &'a [Route]) -> Vec<&'a str> {
    routes.reachable(topic(row), row.destination.as_deref(), row.parent_id.is_some())
}

/// Whether workers would deliver a copy of this row for `destination`. Any route for its topic may name it.
/// The copy for an endpoint goes nowhere else.
pub(super) fn can_have_copy(row: &HistoryRow, routes: &[Route], destination: &str) -> bool {
    row.endpoint().is_none() && routes.candidates(topic(row), Some(destination)).next().is_some()
}

/// Whether a row is a copy for a destination that no route for its topic names.
pub(super) fn is_stranded_copy(row: &HistoryRow, routes: &[Route]) -> bool {
    let way = routes.way(topic(row), row.destination.as_deref(), true);
    row.parent_id.is_some() && matches!(way, Way::Stranded | Way::Nowhere)
}

/// The destination of a row, together with each one to which a replay could send it instead.
pub(super) fn redirections<'a>(row: &'a HistoryRow, routes: &'a [Route]) -> impl Iterator<Item = (String, String)> {
    let from = row.destination.as_deref().filter(|_| row.endpoint().is_none()).map(|name| routes.current_name(name));
    let all = routes.candidates(topic(row), None).flat_map(|rule| rule.destinations);
    all.filter_map(move |to| from.filter(|from| from != to).map(|from| (from.to_owned(), to.clone())))
}

/// Where a worker sends a row that is not a child, if it need not evaluate a condition for that.
pub(super) fn without_evaluation<'a>(row: &HistoryRow, routes: &'a [Route]) -> &'a [String] {
    routes.decided_route(topic(row), row.destination.as_deref()).map_or(&[], |rule| rule.destinations)
}

/// The routes of the rows of one page of a replay.
pub(super) struct Rerouting<'a> {
    routes: &'a [Route],
    /// By the index of their route. Compiled when they are first needed.
    conditions: HashMap<usize, Option<Condition>>,
    decided: HashMap<Uuid, &'a [String]>,
}

impl<'a> Rerouting<'a> {
    pub fn new(routes: &'a [Route]) -> Self {
        Self { routes, conditions: HashMap::new(), decided: HashMap::new() }
    }

    /// Evaluates the conditions for the next page of the outbox. A row for which they fail or find no destination is left
    /// to the worker.
    pub async fn evaluate(&mut self, history: &dyn MessageHistory, rows: &[HistoryRow]) -> Result<(), Fault> {
        self.decided.clear();
        let routes = self.routes;
        for row in rows {
            if row.parent_id.is_some() || !is_conditional(row, routes) {
                continue;
            }
            let entry = Entry::read(history, Scope::Outbox, row.id, MemoryLimit::current().payload_max()).await?;
            let Some(entry) = entry else { continue };
            let subject = Subject::from(&entry.entry.into_message());
            let compiled = |Rule { index, .. }| {
                let compile = || Condition::compile(routes[index].when.as_deref()?).ok();
                (index, self.conditions.entry(index).or_insert_with(compile).clone())
            };
            let conditions: Vec<_> = routes.candidates(topic(row), None).map(compiled).collect();
            if let Ok(Some(route)) = first_match(&conditions, &subject).await
                && !routes[route].destinations.is_empty()
            {
                self.decided.insert(row.id, &routes[route].destinations);
            }
        }
        Ok(())
    }

    /// Where a row of the page goes if it is replayed.
    pub fn routed_to(&self, row: &HistoryRow) -> &'a [String] {
        self.decided.get(&row.id).copied().unwrap_or_else(|| without_evaluation(row, self.routes))
    }
}
