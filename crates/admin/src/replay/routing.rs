//! Where a row goes, by the rules of the workers. Conditions need each payload, so only [`Rerouting`] evaluates them.

use std::collections::HashMap;

use queuebox_api::checked::{Route, current_name};
use queuebox_core::{
    Fault, Uuid,
    message::DeadCode,
    ports::{MessageHistory, Scope, history::HistoryRow},
};
use queuebox_engine::{
    condition::{Condition, Subject, first_match},
    memory::MemoryLimit,
};

use super::Entry;

/// The routes that match a topic, with their indexes, up to the first without a condition.
pub fn candidates<'a>(routes: &'a [Route], topic: Option<&str>) -> impl Iterator<Item = (usize, &'a Route)> {
    let mut is_open = true;
    let matches = move |route: &Route| topic.is_some_and(|topic| route.topics.iter().any(|it| it.matches(topic)));
    let matching = routes.iter().enumerate().filter(move |(_, route)| matches(route));
    matching.take_while(move |(_, route)| std::mem::replace(&mut is_open, route.when.is_some()))
}

/// Whether the route of a row depends on a condition.
pub(crate) fn is_conditional(row: &HistoryRow, routes: &[Route]) -> bool {
    candidates(routes, row.topic.as_deref()).any(|(_, route)| route.when.is_some())
}

/// The destination of a row: its column, or for a row without one the first matching route (contract 11, rule 3).
/// None while a condition has not been evaluated.
pub(crate) fn destinations<'a>(row: &'a HistoryRow, routes: &'a [Route]) -> Vec<&'a str> {
    match &row.destination {
        Some(column) => vec![current_name(routes, column)],
        None => without_evaluation(row, routes).iter().map(String::as_str).collect(),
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
    row.code() == Some(DeadCode::Expired)
        && row.key.as_ref().is_some_and(|key| !key.is_empty())
        && may_reach(row, routes, |route, name| route.holding_keys.contains(name))
}

/// Whether a worker could send a row to a destination that passes `test`, whatever the conditions say.
pub(crate) fn may_reach(row: &HistoryRow, routes: &[Route], test: impl Fn(&Route, &String) -> bool) -> bool {
    let passes = |name: &String| routes.iter().any(|route| test(route, name));
    if let Some(column) = row.destination.as_deref().filter(|_| row.parent_id.is_some() || row.endpoint().is_some()) {
        return passes(&current_name(routes, column).to_owned());
    }
    match without_evaluation(row, routes) {
        [] => candidates(routes, row.topic.as_deref()).flat_map(|(_, route)| &route.destinations).any(passes),
        names => names.iter().any(passes),
    }
}

/// Whether workers would deliver a copy of this row for `destination`. Any route for its topic may name it.
/// The copy for an endpoint goes nowhere else.
pub(super) fn can_have_copy(row: &HistoryRow, routes: &[Route], destination: &String) -> bool {
    let mut topics = routes.iter().filter(|route| route.destinations.contains(destination)).flat_map(|it| &it.topics);
    row.endpoint().is_none() && row.topic.as_deref().is_some_and(|topic| topics.any(|pattern| pattern.matches(topic)))
}

/// Where a worker sends a row that is not a child, if it need not evaluate a condition for that.
pub(super) fn without_evaluation<'a>(row: &HistoryRow, routes: &'a [Route]) -> &'a [String] {
    let column = row.destination.as_deref().map(|name| current_name(routes, name));
    let mut routes = candidates(routes, row.topic.as_deref()).enumerate();
    let found = routes.find(|(place, (_, route))| {
        (*place == 0 && route.when.is_none()) || column.is_some_and(|name| route.destinations == [name])
    });
    found.map_or(&[], |(_, (_, route))| &route.destinations)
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
            let compiled = |(index, route): (usize, &Route)| {
                let compile = || Condition::compile(route.when.as_deref()?).ok();
                (index, self.conditions.entry(index).or_insert_with(compile).clone())
            };
            let conditions: Vec<_> = candidates(routes, row.topic.as_deref()).map(compiled).collect();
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
