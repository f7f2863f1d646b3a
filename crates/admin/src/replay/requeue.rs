//! Moves outbox rows back to `pending` (contract 11, rule 8).
//!
//! A finished row may have got a route with several destinations since. Left to a worker, it would go to all of them, and
//! look like a message that was never sent. So it is expanded first, and then the chosen children are moved.
//!
//! A row whose route leads elsewhere now loses its destination first. It then holds its key at every destination until a worker has
//! routed it. A child gets its new destination first, for the same reason.

use std::collections::{BTreeMap, HashMap, HashSet};

use queuebox_core::{
    Fault, Uuid,
    message::{DROPPED, DeadCode, State},
    ports::{
        MessageHistory, Scope,
        endpoints::{Recipient, endpoint_of},
        history::{Expansion, HistoryRow},
    },
    routing::Router,
};
use queuebox_engine::outbox::copies::{self, SentBefore};

use super::{
    BATCH,
    matching::Matcher,
    routing::{Rerouting, is_conditional, without_evaluation},
};

/// The writes of one replay.
pub(super) struct Requeue<'a> {
    history: &'a dyn MessageHistory,
    matcher: Matcher<'a>,
    /// Gets the rows instead of the destination of the filter.
    to: Option<&'a str>,
    /// Rows that this replay expanded, with their `sequence`. Their children may appear on its next page.
    expanded: HashMap<Uuid, Option<i64>>,
}

impl<'a> Requeue<'a> {
    pub fn new(history: &'a dyn MessageHistory, matcher: Matcher<'a>, to: Option<&'a str>) -> Self {
        Self { history, matcher, to, expanded: HashMap::new() }
    }

    /// Moves those of `rows` that are still in one of `states`, and adds their number to `done`.
    pub async fn run(
        &mut self,
        rows: &[HistoryRow],
        rerouting: &Rerouting<'_>,
        states: &[State],
        done: &mut u64,
    ) -> Result<(), Fault> {
        let first = rows.first().and_then(|row| row.sequence);
        self.expanded.retain(|_, sequence| *sequence >= first);
        let is_new = |row: &&HistoryRow| row.parent_id.is_none_or(|parent| !self.expanded.contains_key(&parent));
        let planned = |row| (row, self.expansion(row, rerouting.routed_to(row)));
        let rows: Vec<_> = rows.iter().filter(is_new).map(planned).collect();
        let children_max = rows.iter().filter_map(|(_, it)| Some(it.as_ref()?.children.len())).max().unwrap_or(1);
        for some in rows.chunks((BATCH as usize / children_max).max(1)) {
            *done += self.move_together(some, states).await?;
        }
        Ok(())
    }

    /// Whole rows and children become pending in one transaction, or the first kind would overtake the other.
    async fn move_together(
        &mut self,
        rows: &[(&HistoryRow, Option<Expansion>)],
        states: &[State],
    ) -> Result<u64, Fault> {
        let expansions: Vec<Expansion> = rows.iter().filter_map(|(_, expansion)| expansion.clone()).collect();
        if !expansions.is_empty() {
            self.history.expand(&expansions).await?;
        }
        let wanted = self.to.or(self.matcher.target());
        let mut redirected: BTreeMap<String, Vec<Uuid>> = BTreeMap::new();
        // Each id that moves comes with that of its row, because they are counted as the dry run counts them.
        let (mut chosen, mut outdated) = (Vec::new(), Vec::new());
        for (row, expansion) in rows {
            if let Some(Expansion { children, .. }) = expansion {
                self.expanded.insert(row.id, row.sequence);
                let children = children.iter().filter(|child| wanted.is_none_or(|name| name == child.destination));
                chosen.extend(children.map(|child| (child.id, row.id)));
            } else {
                chosen.push((row.id, row.id));
                outdated.extend(self.is_outdated(row).then_some(row.id));
                if let Some(column) = row.destination.as_deref().filter(|_| row.parent_id.is_some()) {
                    let to = self.to.unwrap_or_else(|| self.matcher.routes.current_name(column));
                    let to = Recipient::new(to, endpoint_of(Some(column))).column();
                    if to != column {
                        redirected.entry(to).or_default().push(row.id);
                    }
                }
            }
        }
        self.history.set_destinations(&outdated, None).await?;
        for (to, children) in redirected {
            self.history.set_destinations(&children, Some(&to)).await?;
        }
        let ids: Vec<Uuid> = chosen.iter().map(|(id, _)| *id).collect();
        let moved: HashSet<Uuid> = self.history.requeue(Scope::Outbox, &ids, states).await?.into_iter().collect();
        chosen.retain(|(id, _)| moved.contains(id));
        chosen.dedup_by_key(|(_, row)| *row);
        Ok(chosen.len() as u64)
    }

    /// Whether a worker would replace the destination that is written in the row.
    fn is_outdated(&self, row: &HistoryRow) -> bool {
        let is_routed = row.parent_id.is_none() && row.destination.is_some() && !is_for_one_endpoint(row);
        is_routed && without_evaluation(row, self.matcher.routes) != row.destination.as_slice()
    }

    /// The destinations of a row, with `to` instead of that of the filter. The others of its route keep their copies.
    fn redirect(&self, routed_to: &[String]) -> Vec<String> {
        let Some((from, to)) = self.matcher.destination().zip(self.to) else { return routed_to.to_vec() };
        let is_own_route = routed_to.iter().any(|name| name == from);
        let others = routed_to.iter().filter(|name| is_own_route && *name != from && *name != to);
        others.cloned().chain([to.to_owned()]).collect()
    }

    /// `None`: the row can move as it is.
    fn expansion(&self, row: &HistoryRow, routed_to: &[String]) -> Option<Expansion> {
        // A message that the application has addressed to one endpoint goes nowhere else.
        if is_for_one_endpoint(row) {
            return None;
        }
        let destinations = &self.redirect(routed_to)[..];
        let is_unrouted = match row.destination.as_deref() {
            None => matches!(row.code(), Some(DeadCode::NoRoute | DeadCode::Condition)),
            Some(to) => to == DROPPED,
        };
        let never_had_a_route = is_unrouted && row.attempt == 0;
        // A worker would keep the destination that the row has, although the conditions now choose another.
        let kept = without_evaluation(row, self.matcher.routes);
        let is_kept_wrongly = is_conditional(row, self.matcher.routes) && !kept.is_empty() && kept != destinations;
        let is_redirected = is_kept_wrongly || destinations != routed_to;
        let is_for_all = self.to.or(self.matcher.target()).is_none();
        if row.parent_id.is_some() || (destinations.len() < 2 && !is_redirected) || (never_had_a_route && is_for_all) {
            return None;
        }
        let sent = if never_had_a_route { SentBefore::Perhaps } else { SentBefore::Yes };
        let children = copies::children(row.id, destinations, sent);
        // Children get the state of their row, so those for other destinations would look delivered.
        let went_to = row.destination.as_deref().filter(|_| row.state == State::Sent);
        let others = children
            .iter()
            .filter(|it| went_to.is_some_and(|to| self.matcher.routes.current_name(to) != it.destination));
        Some(Expansion { id: row.id, not_routed: others.map(|it| it.id).collect(), children })
    }
}

/// Whether the `destination` of a row names an endpoint, or was meant to.
fn is_for_one_endpoint(row: &HistoryRow) -> bool {
    row.endpoint().is_some() || row.code() == Some(DeadCode::NoEndpoint)
}
