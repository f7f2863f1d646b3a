//! Stops waiting rows.

use std::time::Duration;

use queuebox_core::{
    Fault, Uuid,
    message::{DeadCode, State},
    ports::{
        MessageHistory, Scope,
        history::{Expansion, HistoryRow},
        outbox::FRESH_FOR,
    },
};
use queuebox_engine::outbox::copies::{self, SentBefore};

use super::{BATCH, Caller};

/// How often a statement is tried. It may lose a deadlock against a worker.
const TRIES: u32 = 5;

/// What a cancellation could not stop, although it matches the filter or may do so later.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NotStopped {
    /// Messages that had failed before. They keep their errors, and an ordinary replay sends them.
    pub dead_letters: u64,
    /// Waiting messages of any tenant that may still get a copy for the endpoint of the filter.
    pub without_copies: u64,
}

impl NotStopped {
    /// What users of a Relay with endpoints are told in any case. To count these rows, all finished ones would have to be read.
    pub const WITHOUT_SUBSCRIBER: &str =
        "Messages that have found no subscriber stay as they are, so a replay of dropped messages would send them.";

    /// What users are told, with the way to stop each kind.
    pub fn warnings(self) -> Vec<String> {
        let kinds = [
            (self.dead_letters, "dead letter", "that a replay would send. Discard dead letters with the same filters"),
            (
                self.without_copies,
                "waiting message",
                "without copies, which this endpoint may still get. Cancel without the endpoint, or disable it",
            ),
        ];
        let warning = |(number, noun, advice): (u64, &str, &str)| {
            let plural = if number == 1 { "" } else { "s" };
            (number > 0).then(|| format!("Not stopped: {number} {noun}{plural} {advice}."))
        };
        kinds.into_iter().filter_map(warning).collect()
    }
}

/// Whether a row is a dead letter that a cancellation leaves alone. It does take what a disabled endpoint has missed.
pub(super) fn has_failed(row: &HistoryRow) -> bool {
    row.state == State::Dead && row.code() != Some(DeadCode::EndpointDisabled)
}

/// Waits until workers no longer trust what they read before a change. The extra second is for a read that was in progress.
pub(crate) async fn outlast_reads() {
    tokio::time::sleep(FRESH_FOR + Duration::from_secs(1)).await;
}

/// Cancels the rows that still wait, and returns their ids.
pub(super) async fn cancel_rows(
    history: &dyn MessageHistory,
    table: Scope,
    ids: &[Uuid],
    deletes: bool,
    caller: &Caller,
) -> Result<Vec<Uuid>, Fault> {
    let mut tried = 1;
    let cancelled = loop {
        match history.cancel(table, ids, &caller.0).await {
            Err(fault) if fault.class == queuebox_core::Class::Transient && tried < TRIES => tried += 1,
            result => break result?,
        }
    };
    if deletes && !cancelled.is_empty() {
        history.discard(table, &cancelled).await?;
    }
    Ok(cancelled)
}

/// The ids that stop these rows at one destination. Each row comes with the destinations of its route. If it has no copies
/// for them yet, it gets those now, so that the other destinations keep theirs.
pub(super) async fn copies_for(
    history: &dyn MessageHistory,
    destination: &str,
    rows: Vec<(&HistoryRow, &[String])>,
) -> Result<Vec<Uuid>, Fault> {
    let (mut ids, mut expansions) = (Vec::new(), Vec::new());
    for (row, routed_to) in rows {
        if row.parent_id.is_some() || row.endpoint().is_some() || routed_to.len() < 2 {
            ids.push(row.id);
            continue;
        }
        let was_tried = row.attempt > 0 || row.crashes > 0 || row.destination.is_some();
        let sent = SentBefore::of(was_tried, row.scheduled_at_us > row.created_at_us);
        let children = copies::children(row.id, routed_to, sent);
        ids.extend(children.iter().filter(|child| child.destination == destination).map(|child| child.id));
        expansions.push(Expansion { id: row.id, children, not_routed: Vec::new() });
    }
    let children_max = expansions.iter().map(|it| it.children.len()).max().unwrap_or(1);
    for some in expansions.chunks((BATCH as usize / children_max).max(1)) {
        history.expand(some).await?;
    }
    Ok(ids)
}
