//! Decides which rows a filter selects. The database checks a part of it. Its result is then checked again with the
//! whole filter, since the database knows neither patterns nor routes, and some databases ignore case.

use std::collections::BTreeSet;

use queuebox_api::checked::Route;
use queuebox_core::{
    Fault,
    message::{DROPPED, State},
    pattern::Pattern,
    ports::{
        MessageHistory,
        endpoints::Recipient,
        history::{EndpointFilter, HistoryFilter, HistoryRow},
    },
    routing::Router,
};

pub(super) use super::routing::destinations;
use super::{
    Filter,
    reason::{fingerprint, reason_of},
    routing::{Rerouting, reachable},
};

/// In a filter, this stands for the rows that have no destination and no route.
pub(crate) const NO_DESTINATION: &str = "(none)";

/// A filter, and the routes that its `destination` needs.
#[derive(Clone, Copy)]
pub(crate) struct Matcher<'a> {
    pub filter: &'a Filter,
    pub routes: &'a [Route],
}

impl Matcher<'_> {
    /// The current name of the filter's destination.
    pub fn destination(&self) -> Option<&str> {
        self.filter.destination.as_deref().map(|name| self.routes.current_name(name))
    }

    /// The only destination to which a replay sends. Messages without one go wherever their routes lead now.
    pub fn target(&self) -> Option<&str> {
        self.destination().filter(|name| ![DROPPED, NO_DESTINATION].contains(name))
    }

    /// The part that the database can check. Never narrower than the filter.
    pub fn in_database(&self, states: Vec<State>) -> HistoryFilter {
        let filter = self.filter;
        let literal = |pattern: &Pattern| (!pattern.as_str().contains('*')).then(|| pattern.as_str().to_owned());
        let topics = match filter.topic.as_ref().and_then(literal) {
            Some(topic) => vec![topic],
            // Patterns can only be checked here. An empty list asks for every topic.
            None => filter.topics.iter().map(literal).collect::<Option<Vec<_>>>().unwrap_or_default(),
        };
        // Ids are found faster, and may name an original, which the delivery log lacks.
        let mut endpoint = self.endpoint().filter(|_| filter.ids.is_empty());
        if let Some(endpoint) = endpoint.as_mut().filter(|_| self.target().is_none()) {
            // Its copies may also have the name of a Destination that was removed.
            endpoint.columns.clear();
        }
        HistoryFilter {
            states,
            ids: filter.ids.clone(),
            topics,
            key: filter.key.clone(),
            sources: filter.source.clone().map_or_else(|| filter.sources.clone(), |source| vec![source]),
            event_type: filter.event_type.clone(),
            consumption: filter.consumption,
            code: filter.code.or(filter.code_of_error).map(|code| code.as_str().to_owned()),
            created_after_us: filter.created_after_us,
            created_before_us: filter.created_before_us,
            parent_id: None,
            endpoint,
            includes_locked: false,
            idempotency_key: None,
        }
    }

    /// The filter's endpoint at its destination, or else at each Destination with endpoints, also under their former names.
    pub fn endpoint(&self) -> Option<EndpointFilter> {
        let ids = Vec::from_iter(crate::endpoint_id::spellings(self.filter.endpoint.as_deref()?));
        let mut names: BTreeSet<&str> = match self.target() {
            Some(name) => [name].into(),
            None => self.routes.iter().flat_map(|route| &route.with_endpoints).map(String::as_str).collect(),
        };
        for (former, current) in self.routes.iter().flat_map(|route| &route.former_names) {
            if names.contains(current.as_str()) {
                names.insert(former);
            }
        }
        let columns = names.iter().flat_map(|name| ids.iter().map(|id| Recipient::new(name, Some(id)).column()));
        Some(EndpointFilter { columns: columns.collect(), ids, includes_uncopied: false })
    }

    /// Whether the database may return rows that the filter does not select.
    pub fn is_wider_in_database(&self) -> bool {
        let filter = self.filter;
        let is_pattern = |pattern: &Pattern| pattern.as_str().contains('*');
        filter.topic.as_ref().is_some_and(|topic| is_pattern(topic) || !filter.topics.is_empty())
            || filter.topics.iter().any(is_pattern)
            || filter.states.contains(&State::Sent)
            || filter.destination.is_some()
            || filter.endpoint.is_some()
            || filter.error.is_some()
            || filter.reason.is_some()
            || (filter.source.is_some() && !filter.sources.is_empty())
    }

    /// Whether the filter selects this row. The database has already checked its state, times and ids.
    pub fn matches(&self, row: &HistoryRow) -> bool {
        let has = |name: &str| match name {
            NO_DESTINATION => destinations(row, self.routes).is_empty(),
            DROPPED if row.is_dropped() => true,
            _ => destinations(row, self.routes).contains(&name),
        };
        self.matches_columns(row) && self.destination().is_none_or(has)
    }

    /// Whether a list shows this row. That includes the rows that a replay would send to the filter's destination.
    /// As in a replay, copies stand for their original, unless the filter has its id.
    pub(super) async fn matches_list(
        &self,
        history: &dyn MessageHistory,
        rerouting: &mut Rerouting<'_>,
        row: &HistoryRow,
    ) -> Result<bool, Fault> {
        if row.is_copied() {
            return Ok(self.filter.ids.contains(&row.id) && self.matches(row));
        }
        let matches = self.matches(row);
        let can_be_rerouted = self.target().is_some() && row.ending().is_some() && !row.is_erased();
        if matches || !can_be_rerouted || !self.matches_columns(row) {
            return Ok(matches);
        }
        rerouting.evaluate(history, std::slice::from_ref(row)).await?;
        Ok(self.matches_replay(row, rerouting.routed_to(row)))
    }

    /// Whether a replay selects this row. Unless it is a child, it goes where its route leads now, whatever its column says.
    /// A dead letter of one destination is not that of another, unless its route no longer leads to the first.
    pub fn matches_replay(&self, row: &HistoryRow, routed_to: &[String]) -> bool {
        let Some(name) = self.target().filter(|_| row.parent_id.is_none() && row.endpoint().is_none()) else {
            return self.matches(row);
        };
        let leads_to = |name: &str| routed_to.iter().any(|to| to == self.routes.current_name(name));
        let is_bound = row.state != State::Sent && row.destination.as_deref().is_some_and(leads_to);
        leads_to(name) && if is_bound { self.matches(row) } else { self.matches_columns(row) }
    }

    /// Whether the filter selects a row that waits. Unless it is a child, it goes where its route leads now.
    pub fn matches_waiting(&self, row: &HistoryRow, routed_to: &[String]) -> bool {
        match self.destination().filter(|_| row.parent_id.is_none() && row.endpoint().is_none()) {
            Some(name) => routed_to.iter().any(|to| to == name) && self.matches_columns(row),
            None => self.matches(row),
        }
    }

    /// Whether a waiting row may still get a copy that the filter selects by its endpoint.
    pub fn may_match_once_copied(&self, row: &HistoryRow) -> bool {
        let has_endpoints =
            |name: &str| self.routes.has_endpoints_at(name) && self.destination().is_none_or(|wanted| wanted == name);
        self.filter.endpoint.is_some()
            && row.endpoint().is_none()
            && row.ending().is_none()
            && self.matches_message(row)
            && reachable(row, self.routes).into_iter().any(has_endpoints)
    }

    /// All conditions except the destination.
    pub fn matches_columns(&self, row: &HistoryRow) -> bool {
        self.matches_message(row) && crate::endpoint_id::matches(self.filter.endpoint.as_deref(), row.endpoint())
    }

    /// All conditions except the destination and the endpoint.
    fn matches_message(&self, row: &HistoryRow) -> bool {
        let filter = self.filter;
        let topic = |pattern: &Pattern| row.topic.as_deref().is_some_and(|topic| pattern.matches(topic));
        let same = |wanted: &Option<String>, found: &Option<String>| wanted.is_none() || wanted == found;
        filter.topic.as_ref().is_none_or(topic)
            && (filter.topics.is_empty() || filter.topics.iter().any(topic))
            && same(&filter.key, &row.key)
            && same(&filter.source, &row.source)
            && (filter.sources.is_empty() || row.source.as_ref().is_some_and(|source| filter.sources.contains(source)))
            && same(&filter.event_type, &row.event_type)
            && filter.consumption.is_none_or(|consumption| row.consumption == Some(consumption))
            && filter.code.is_none_or(|code| row.code() == Some(code))
            && filter.error.as_deref().is_none_or(|error| reason_of(row) == error)
            && filter.reason.as_deref().is_none_or(|reason| fingerprint(&reason_of(row)) == reason)
    }
}
