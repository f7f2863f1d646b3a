//! Rows that the database refuses to forward, for those who look at the worker.

use std::collections::HashMap;

use queuebox_core::{Fault, Uuid, message::PushRow};
use tokio::time::Instant;

/// Each with the reason, and until when it is known.
#[derive(Debug, Default)]
pub(super) struct RefusedRows(HashMap<Uuid, (Instant, String)>);

impl RefusedRows {
    pub(super) fn add(&mut self, row: &PushRow, fault: &Fault, until: Instant) {
        self.0.insert(row.id, (until, format!("message {} of source {}: {}", row.id, row.source, fault.detail)));
    }

    /// The row is forwarded or dead.
    pub(super) fn remove(&mut self, id: Uuid) {
        self.0.remove(&id);
    }

    /// One of them with its reason, and the number of the others.
    pub(super) fn summary(&mut self) -> Option<String> {
        let now = Instant::now();
        self.0.retain(|_, (until, _)| *until > now);
        let (_, (_, reason)) = self.0.iter().min_by_key(|(id, _)| **id)?;
        Some(match self.0.len() - 1 {
            0 => reason.clone(),
            others => format!("{reason}; {others} more"),
        })
    }
}
