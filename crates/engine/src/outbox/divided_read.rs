//! Finds the row that makes a read fail, and makes a dead letter of it.
//!
//! A database may be unable to hand out a row that it has stored, such as JSON whose text would exceed its limit. The
//! read is halved until that row is alone, as a refused write is. A row is blamed only if it fails alone, while the same
//! statement works without it.

use queuebox_core::{
    Class, Fault, Uuid,
    message::{DeadCode, State, unreadable},
    ports::{
        Fence, Scope, Store,
        history::Edit,
        outbox::{KeyQueue, Polled, Read, Settle},
        waiting::WaitingQuery,
    },
    redact::redact,
};

/// A poll of the store. If it has ended a row, its read comes back as cut, so that the caller asks again.
pub async fn poll(store: &dyn Store, fence: &Fence, settles: &[Settle], read: &Read) -> Result<Polled, Fault> {
    match store.poll(fence, settles, Some(read)).await {
        // The row is found when its queue is read.
        Err(fault) if fault.class == Class::Refused && read.fronts_after.is_some() => {
            Box::pin(poll(store, fence, settles, &Read { fronts_after: None, ..read.clone() })).await
        }
        Err(fault) if fault.class == Class::Refused && !(read.queues.is_empty() && read.rows.is_empty()) => {
            Box::pin(Division { store, fence, read }.poll_again(settles, fault)).await
        }
        polled => polled,
    }
}

struct Division<'a> {
    store: &'a dyn Store,
    fence: &'a Fence,
    read: &'a Read,
}

impl Division<'_> {
    async fn poll_again(&self, settles: &[Settle], fault: Fault) -> Result<Polled, Fault> {
        // If an outcome is to blame, this fails, and the scheduler divides the outcomes.
        let lost = self.store.poll(self.fence, settles, None).await?.lost;
        let Some((id, refusal)) = self.unreadable_row().await? else { return Err(fault) };
        let error = redact(&DeadCode::Refused.because(&unreadable(refusal.whole())));
        if self.store.edit(Scope::Outbox, id, Edit::GiveUp { error: &error }).await? {
            tracing::error!(%id, reason = %refusal, "cannot read an outbox message; it is a dead letter");
        }
        // Further rows may be unreadable too, so this poll only scans.
        let scans = Read { queues: Vec::new(), queues_from: Vec::new(), rows: Vec::new(), ..self.read.clone() };
        let polled = self.store.poll(self.fence, &[], Some(&scans)).await?;
        Ok(Polled { lost, queues: vec![Vec::new(); self.read.queues.len()], is_cut: true, ..polled })
    }

    async fn unreadable_row(&self) -> Result<Option<(Uuid, Fault)>, Fault> {
        let of_rows = |ids: &[Uuid]| Read { rows: ids.to_vec(), ..self.empty() };
        let of_queues = |queues: &[KeyQueue]| Read { queues: queues.to_vec(), ..self.empty() };
        if self.refusal(&of_rows(&[Uuid::nil()])).await?.is_some() {
            return Ok(None);
        }
        if let Some(found) = self.first_refused(&self.read.rows, of_rows).await? {
            return Ok(Some(found));
        }
        let Some((queue, _)) = self.first_refused(&self.read.queues, of_queues).await? else { return Ok(None) };
        self.first_refused(&self.front_of(&queue).await?, of_rows).await
    }

    /// A read with the same bounds that asks for nothing.
    fn empty(&self) -> Read {
        let Read { lanes, queue_limit, queues_until, bytes_max, payload_max, .. } = *self.read;
        Read { lanes, queue_limit, queues_until, bytes_max, payload_max, ..Read::default() }
    }

    async fn front_of(&self, queue: &KeyQueue) -> Result<Vec<Uuid>, Fault> {
        let query = WaitingQuery::Queue { key: &queue.key, destination: queue.destination.as_deref() };
        let rows = self.store.waiting_rows(query).await?;
        let pending = rows.iter().filter(|it| it.row.state == State::Pending);
        Ok(pending.map(|it| it.row.id).take(self.read.queue_limit as usize).collect())
    }

    /// Halves `parts` down to the first one whose read is refused.
    async fn first_refused<T: Clone>(
        &self,
        mut parts: &[T],
        read_of: impl Fn(&[T]) -> Read,
    ) -> Result<Option<(T, Fault)>, Fault> {
        while !parts.is_empty() {
            let (first, second) = parts.split_at(parts.len().div_ceil(2));
            parts = match (self.refusal(&read_of(first)).await?, first) {
                (Some(refusal), [part]) => return Ok(Some((part.clone(), refusal))),
                (Some(_), _) => first,
                (None, _) => second,
            };
        }
        Ok(None)
    }

    /// Runs a read, and returns the database's refusal if there is one.
    async fn refusal(&self, read: &Read) -> Result<Option<Fault>, Fault> {
        match self.store.poll(self.fence, &[], Some(read)).await {
            Ok(_) => Ok(None),
            Err(fault) if fault.class == Class::Refused => Ok(Some(fault)),
            Err(fault) => Err(fault),
        }
    }
}
