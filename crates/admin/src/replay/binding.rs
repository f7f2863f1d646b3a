//! Keeps a confirmed request to the messages of its preview, and counts how they differ from those that match now.

use std::collections::{HashMap, HashSet};

use queuebox_core::{Uuid, ports::history::HistoryRow};

use super::preview::{Identity, Listed};

/// What has happened between a preview and its confirmation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Differences {
    /// Messages that match now, but were not shown as they are.
    pub not_shown: u64,
    /// Messages that were shown, but have changed or are gone.
    pub changed_or_gone: u64,
}

impl Differences {
    /// A sentence for users about each kind.
    pub fn sentences(self) -> Vec<String> {
        let changed_or_gone = match self.changed_or_gone {
            0 => None,
            1 => Some("Skipped 1 message that has changed or is gone since the preview.".to_owned()),
            many => Some(format!("Skipped {many} messages that have changed or are gone since the preview.")),
        };
        let not_shown = match self.not_shown {
            0 => None,
            1 => Some("Left 1 message that matches now, but was not in the preview.".to_owned()),
            many => Some(format!("Left {many} messages that match now, but were not in the preview.")),
        };
        changed_or_gone.into_iter().chain(not_shown).collect()
    }
}

/// The preview of a request that is being carried out.
pub(super) struct Binding {
    shown: Listed,
    identity: Identity,
    not_shown: u64,
    /// Messages that were shown, and of which a copy was cancelled instead.
    cancelled_originals: HashSet<Uuid>,
}

impl Binding {
    pub fn new(shown: Listed, identity: Identity) -> Self {
        Self { shown, identity, not_shown: 0, cancelled_originals: HashSet::new() }
    }

    /// Each pass meets the rows again that were not shown.
    pub fn begin_pass(&mut self) {
        self.not_shown = 0;
    }

    /// Removes the rows that were not shown.
    pub fn keep_shown(&mut self, rows: &mut Vec<HistoryRow>) {
        // No request changes an original that has copies, so no preview has one.
        rows.retain(|row| !row.is_copied());
        let matching = rows.len();
        rows.retain(|row| self.shown.covers(self.identity, row));
        self.not_shown += (matching - rows.len()) as u64;
    }

    /// Counts the `cancelled` ones of `rows` as the preview did: copies that were made since are one message together.
    pub fn count_cancelled(&mut self, rows: &[HistoryRow], cancelled: &[Uuid]) -> u64 {
        let originals: HashMap<Uuid, Uuid> =
            rows.iter().filter_map(|row| Some((row.id, self.shown.shown_original(row)?))).collect();
        let is_new = |id: &&Uuid| originals.get(*id).is_none_or(|original| self.cancelled_originals.insert(*original));
        cancelled.iter().filter(is_new).count() as u64
    }

    /// The differences after the request has dealt with `handled` messages.
    pub fn differences(&self, handled: u64, limit: u64) -> Differences {
        // The messages behind the limit are left on purpose.
        let not_shown = if self.shown.count() >= limit { 0 } else { self.not_shown };
        Differences { not_shown, changed_or_gone: self.shown.count().saturating_sub(handled) }
    }
}
