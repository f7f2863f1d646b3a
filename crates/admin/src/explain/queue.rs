//! Finds the message that the others of a key wait for, by the rules of workers and consumers.

use queuebox_api::checked::Relay;
use queuebox_core::{
    Fault, Uuid,
    message::State,
    ports::{
        Scope,
        history::HistoryRow,
        waiting::{ROWS_MAX, WaitingQuery, WaitingRow},
    },
    routing::Router,
};

use super::{Explainer, has_lease, is_pull, table_of};
use crate::replay::{destinations, holding};

/// The messages that keep an order among themselves.
#[derive(Default)]
pub(super) struct Queue {
    pub first: Option<WaitingRow>,
    /// The number of waiting messages after the first.
    pub behind: usize,
    pub is_cut: bool,
}

/// Returns the key of an outbox row that keeps an order, and its destination if each one has an order of its own.
fn queue_of<'a>(relay: &Relay, row: &'a HistoryRow) -> Option<(&'a str, Option<&'a str>)> {
    let key = row.key.as_deref().filter(|key| !key.is_empty())?;
    let names = destinations(row, &relay.routes);
    let destination = relay.destinations.iter().find(|it| names == [it.name.as_str()]);
    if destination.and_then(|it| it.endpoints()).is_some_and(|it| !it.is_ordered) {
        return None;
    }
    Some((key, row.destination.as_deref().filter(|_| relay.routes.routes_in_database())))
}

impl Explainer<'_> {
    pub(super) async fn queue(&self, message: &WaitingRow) -> Result<Queue, Fault> {
        let mut rows = match table_of(&message.row) {
            Scope::Outbox => self.outbox_queue(&message.row).await?,
            Scope::Inbox => self.inbox_queue(&message.row).await?,
        };
        let is_cut = rows.len() >= ROWS_MAX;
        // A message that is not among them has just moved, or is in no queue.
        if !is_cut && rows.iter().all(|it| it.row.id != message.row.id) {
            return Ok(Queue::default());
        }
        let first = Some(rows.remove(0));
        Ok(Queue { first, behind: rows.iter().filter(|it| it.row.state != State::Dead).count(), is_cut })
    }

    async fn outbox_queue(&self, row: &HistoryRow) -> Result<Vec<WaitingRow>, Fault> {
        let Some((key, destination)) = queue_of(self.relay, row) else { return Ok(Vec::new()) };
        let mut rows = self.history.waiting_rows(WaitingQuery::Queue { key, destination }).await?;
        rows.extend(self.dead_letters(key).await?.into_iter().filter(|dead| self.holds(&dead.row, row)));
        rows.sort_by_key(|it| it.row.sequence);
        Ok(rows)
    }

    /// A row with a lease occupies its aggregate: it runs, keeps its place for a retry, or is a dead letter that blocks.
    async fn inbox_queue(&self, row: &HistoryRow) -> Result<Vec<WaitingRow>, Fault> {
        let (Some(source), Some(id), true) = (&row.source, &row.key, is_pull(row)) else { return Ok(Vec::new()) };
        let mut rows = self.history.waiting_rows(WaitingQuery::Aggregate { source, id }).await?;
        rows.retain(|it| match it.row.state {
            State::Dead => has_lease(it),
            State::Pending => it.row.scheduled_at_us <= it.now_us,
            _ => true,
        });
        Ok(rows)
    }

    /// Reads the dead letters that could hold a key.
    async fn dead_letters(&self, key: &str) -> Result<Vec<WaitingRow>, Fault> {
        if !self.relay.holdings().any(|it| it.holds_any()) {
            return Ok(Vec::new());
        }
        let first = self.history.first_dead_letters(&[key]).await?;
        let mut rows = Vec::new();
        for ids in first.iter().map(|it| it.position.id).collect::<Vec<Uuid>>().chunks(ROWS_MAX) {
            rows.extend(self.history.waiting_rows(WaitingQuery::Ids(Scope::Outbox, ids)).await?);
        }
        Ok(rows)
    }

    /// Whether the queue of `row` ends at the dead letter `dead`.
    fn holds(&self, dead: &HistoryRow, row: &HistoryRow) -> bool {
        if dead.key != row.key || dead.sequence > row.sequence || dead.endpoint() != row.endpoint() {
            return false;
        }
        let routes = &self.relay.routes;
        let is_same_queue = |name: &str| !routes.routes_in_database() || destinations(row, routes).contains(&name);
        holding(dead, routes).into_iter().any(is_same_queue)
    }
}
