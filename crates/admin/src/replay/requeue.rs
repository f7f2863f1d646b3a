//! Moves outbox rows back to `pending` (contract 11, rule 8).
//!
//! A finished row may have got a route with several destinations since. Left to a worker, it would go to all of them, and
//! look like a message that was never sent. So it is expanded first, and then the chosen children are moved.

use std::collections::HashSet;

use queuebox_core::{
    Fault, Uuid,
    message::{DROPPED, DeadCode, State},
    ports::{
        MessageHistory, Scope,
        history::{Expansion, HistoryRow},
    },
};
use queuebox_engine::outbox::copies::{self, SentBefore};

use super::{
    BATCH,
    matching::{Matcher, code_of},
    routing::{Rerouting, is_conditional, without_evaluation},
};

/// The writes of one replay.
pub(super) struct Requeue<'a> {
    history: &'a dyn MessageHistory,
    matcher: Matcher<'a>,
    /// Rows that this replay expanded. Their children may appear on its later pages.
    expanded: HashSet<Uuid>,
}

impl<'a> Requeue<'a> {
    pub fn new(history: &'a dyn MessageHistory, matcher: Matcher<'a>) -> Self {
        Self { history, matcher, expanded: HashSet::new() }
    }

    /// Moves those of `rows` that are still in one of `states`, and adds their number to `done`.
    pub async fn run(
        &mut self,
        rows: &[HistoryRow],
        rerouting: &Rerouting<'_>,
        states: &[State],
        done: &mut u64,
    ) -> Result<(), Fault> {
        let (mut whole, mut expansions) = (Vec::new(), Vec::new());
        for row in rows.iter().filter(|row| row.parent_id.is_none_or(|parent| !self.expanded.contains(&parent))) {
            match self.expansion(row, rerouting.routed_to(row)) {
                Some(expansion) => expansions.push(expansion),
                None => whole.push(row.id),
            }
        }
        if !whole.is_empty() {
            *done += self.history.requeue(Scope::Outbox, &whole, states).await?.len() as u64;
        }
        let children_max = expansions.iter().map(|expansion| expansion.children.len()).max().unwrap_or(1);
        for some in expansions.chunks((BATCH as usize / children_max).max(1)) {
            *done += self.expand_and_move(some, states).await?;
        }
        Ok(())
    }

    async fn expand_and_move(&mut self, expansions: &[Expansion], states: &[State]) -> Result<u64, Fault> {
        self.expanded.extend(self.history.expand_finished(expansions).await?);
        let wanted = self.matcher.filter.destination.as_ref();
        let children = expansions.iter().filter(|row| self.expanded.contains(&row.id)).flat_map(|row| &row.children);
        let chosen = children.filter(|child| wanted.is_none_or(|name| *name == child.destination));
        let chosen: Vec<Uuid> = chosen.map(|child| child.id).collect();
        if chosen.is_empty() {
            return Ok(0);
        }
        let moved: HashSet<Uuid> = self.history.requeue(Scope::Outbox, &chosen, states).await?.into_iter().collect();
        // Counted as the dry run counts them.
        let has_moved = |row: &&Expansion| row.children.iter().any(|child| moved.contains(&child.id));
        Ok(expansions.iter().filter(has_moved).count() as u64)
    }

    /// `None`: the row can move as it is.
    fn expansion(&self, row: &HistoryRow, destinations: &[String]) -> Option<Expansion> {
        let is_unrouted = match row.destination.as_deref() {
            None => matches!(code_of(row), Some(DeadCode::NoRoute | DeadCode::Condition)),
            Some(to) => to == DROPPED,
        };
        let never_had_a_route = is_unrouted && row.attempt == 0;
        // A worker would keep the destination that the row has, although the conditions now choose another.
        let kept = without_evaluation(row, self.matcher.routes);
        let is_redirected = is_conditional(row, self.matcher.routes) && !kept.is_empty() && kept != destinations;
        let is_for_all = self.matcher.filter.destination.is_none();
        if row.parent_id.is_some() || (destinations.len() < 2 && !is_redirected) || (never_had_a_route && is_for_all) {
            return None;
        }
        let sent = if never_had_a_route { SentBefore::Perhaps } else { SentBefore::Yes };
        Some(Expansion { id: row.id, children: copies::children(destinations, sent, || Uuid::new_v4().into_bytes()) })
    }
}
