//! Rows that the database refuses to forward, for those who look at the worker.

use std::collections::HashMap;

use queuebox_core::{ErrorText, Fault, Uuid, message::PushRow};
use tokio::time::Instant;

/// Each with the reason, and until when it is known.
#[derive(Debug, Default)]
pub(super) struct RefusedRows(HashMap<Uuid, (Instant, ErrorText)>);

impl RefusedRows {
    pub(super) fn add(&mut self, row: &PushRow, fault: &Fault, until: Instant) {
        let reason = fault.text().map(|why| format!("message {} of source {}: {why}", row.id, row.source));
        self.0.insert(row.id, (until, reason));
    }

    /// The row is forwarded or dead.
    pub(super) fn remove(&mut self, id: Uuid) {
        self.0.remove(&id);
    }

    /// One of them with its reason, and the number of the others.
    pub(super) fn summary(&mut self) -> Option<ErrorText> {
        let now = Instant::now();
        self.0.retain(|_, (until, _)| *until > now);
        let (_, (_, reason)) = self.0.iter().min_by_key(|(id, _)| **id)?;
        Some(match self.0.len() - 1 {
            0 => reason.clone(),
            others => reason.map(|reason| format!("{reason}; {others} more")),
        })
    }
}
