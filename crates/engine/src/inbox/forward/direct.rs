//! Forwards messages in the transaction that stores them, where the database can.
//!
//! It only saves work. What it leaves pending, or does not try, the [forwarder](super) forwards as usual.

use std::{collections::HashSet, sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuebox_core::{
    Fault,
    message::{Consumption, Forward, NewInboxRow, PushRow},
    ports::{Admitted, inbox::AdmittedAndForwarded},
};
use tokio::time::Instant;

use super::{ForwardParts, outbox_row::forwarded_headers};
use crate::{inbox::observer::InboxEvent, spans};

/// Senders wait for this statement, so a slower one is not worth it.
const SLOW: Duration = Duration::from_millis(100);
/// After a try that was refused or slow.
const PAUSE: Duration = Duration::from_secs(3);

/// See the module.
pub struct DirectForward {
    parts: ForwardParts,
    paused_until: Mutex<Instant>,
}

impl DirectForward {
    /// Next to the forwarder that has these parts.
    pub fn new(parts: ForwardParts) -> Arc<Self> {
        Arc::new(Self { parts, paused_until: Mutex::new(Instant::now()) })
    }

    /// One answer for each row. `None`: nothing was written.
    pub(crate) async fn admit(&self, rows: &[NewInboxRow]) -> Result<Option<Vec<Admitted>>, Fault> {
        let began = Instant::now();
        let Some(batch) = self.may_try(began).then(|| self.batch(rows)).flatten() else { return Ok(None) };
        let began_at_us = self.parts.ids.now_us();
        let (pushed, forwards): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let done = self.parts.inbox.admit_and_forward(rows, &forwards).await;
        if !matches!(done, Ok(Some(_))) || began.elapsed() > SLOW {
            *self.paused_until.lock() = Instant::now() + PAUSE;
        }
        let Some(AdmittedAndForwarded { answers, forwarded }) = done? else { return Ok(None) };
        if self.parts.tracer.is_some() {
            let forwarded: HashSet<_> = forwarded.iter().collect();
            for (row, forward) in pushed.iter().zip(&forwards).filter(|(row, _)| forwarded.contains(&row.id)) {
                spans::end(self.parts.span(row, forward, Some(began_at_us)), None);
            }
        }
        if !forwarded.is_empty() {
            self.parts.observer.observe(&InboxEvent::Forwarded { rows: forwarded.len() });
            self.parts.forwarded.notify_one();
        }
        let is_new_push =
            |(row, answer): &(&NewInboxRow, &Admitted)| is_pushed(row) && matches!(answer, Admitted::New(_));
        if rows.iter().zip(&answers).filter(is_new_push).count() > forwarded.len() {
            self.parts.stored.notify_one();
        }
        Ok(Some(answers))
    }

    /// A worker without lanes may be standing by for another Relay, and must forward nothing.
    fn may_try(&self, now: Instant) -> bool {
        let holding = self.parts.holding.borrow();
        holding.as_ref().is_some_and(|holding| !holding.lanes.is_empty() && now < holding.lease_until)
            && now >= *self.paused_until.lock()
            && self.parts.outages.merging_until().is_none()
            && self.parts.inbox.forwards_directly()
    }

    /// `None` unless all push rows can go: no other may overtake one that cannot.
    fn batch(&self, rows: &[NewInboxRow]) -> Option<Vec<(PushRow, Forward)>> {
        let forward = |row: &NewInboxRow| {
            let topic = row.topic.clone().filter(|_| row.delay_us == 0)?;
            let row = push_row(row);
            let (outbox_id, headers) = (self.parts.ids.next(), forwarded_headers(&row));
            let forward = Forward { inbox_id: row.id, outbox_id, topic, headers };
            Some((row, forward))
        };
        let batch: Vec<_> = rows.iter().filter(|row| is_pushed(row)).map(forward).collect::<Option<_>>()?;
        (!batch.is_empty()).then_some(batch)
    }
}

fn is_pushed(row: &NewInboxRow) -> bool {
    row.consumption == Consumption::Push && row.dead.is_none()
}

/// The row as the forwarder would read it.
fn push_row(row: &NewInboxRow) -> PushRow {
    PushRow {
        id: row.id,
        source: row.source.clone(),
        idempotency_key: row.idempotency_key.clone(),
        aggregate_id: row.aggregate_id.clone(),
        event_type: row.event_type.clone(),
        topic: row.topic.clone(),
        headers: row.headers.clone(),
        correlation_id: row.correlation_id.clone(),
        trace_parent: row.trace_parent.clone(),
        crashes: 0,
        unreadable: None,
    }
}
