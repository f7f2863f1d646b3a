//! Spares the next owner of a lane the check for rows that other routes have written, which reads all waiting rows.
//!
//! > A lane that was checked in one term is checked in the next, if its new owner has the same routes.
//!
//! Each move of a lane raises its term by one. So a worker with other routes leaves a gap.

use queuebox_core::{
    LaneSet,
    ports::lanes::{IN_RECOVERY, LaneOwnership},
};

use crate::worker::peers::CheckedTerms;

/// Joins what the workers with the same routes know. `own` has the lanes that the worker `name` has checked itself.
/// Also returns the lanes that need no check if this worker starts on them now.
pub fn update(ownership: &LaneOwnership, name: &str, own: LaneSet, known: &[&CheckedTerms]) -> (CheckedTerms, LaneSet) {
    let (mut terms, mut lanes) = (CheckedTerms::new(), LaneSet::EMPTY);
    for row in &ownership.lanes {
        // Terms go back when a backup is restored.
        let last =
            known.iter().filter_map(|terms| terms.get(&row.lane).copied()).filter(|term| *term <= row.term).max();
        let is_ours = row.worker.as_deref() == Some(name);
        let keeps_rows = is_ours || row.worker.as_deref().is_none_or(|owner| owner == IN_RECOVERY);
        let is_checked = (is_ours && own.contains(row.lane)) || (keeps_rows && last == Some(row.term - 1));
        let last = if is_checked { Some(row.term) } else { last };
        terms.extend(last.map(|term| (row.lane, term)));
        if last == Some(row.term) {
            lanes.insert(row.lane);
        }
    }
    (terms, lanes)
}
