//! Rows that an earlier owner of their lane has routed by other routes.
//!
//! Such a row is missing from the queue of its new destination until the router has rewritten it. So:
//!
//! > The queues of a gained lane end where scans have checked it without a gap, and before its first outdated row.
//!
//! The scan that moves this end also finds the rows that it passes, and rewriting a row starts a scan from there.

use queuebox_core::{
    Lane, LaneSet,
    message::{OutboxRow, Position},
    ports::outbox::{FoundRow, Polled, Scan},
};

use super::Queues;
use crate::outbox::scheduler::position::{START, before};

/// For each lane, the position up to which it is checked. `None` = to its end.
pub struct Checked([Option<Position>; 64]);

impl Checked {
    pub const ALL: Self = Self([None; 64]);

    /// Nothing is known of the rows of these lanes, unless their last owner has `checked` them with the same routes.
    pub fn gain(&mut self, lanes: LaneSet, checked: LaneSet) {
        lanes.iter().for_each(|lane| self.0[usize::from(lane)] = (!checked.contains(lane)).then_some(START));
    }

    fn covers(&self, lane: Lane, row: Position) -> bool {
        self.0[usize::from(lane)].is_none_or(|until| row <= until)
    }

    /// Ends a queue where its lane is checked. Returns whether that removed rows.
    pub fn shorten(&self, queue: &mut Vec<OutboxRow>) -> bool {
        let before = queue.len();
        queue.truncate(queue.partition_point(|row| self.covers(row.lane, row.position())));
        queue.len() < before
    }
}

impl Queues {
    pub fn checked_lanes(&self) -> LaneSet {
        self.lanes.iter().filter(|lane| self.checked.0[usize::from(*lane)].is_none()).collect()
    }

    /// Moves on the lanes whose check this scan continues.
    pub fn check_routed_rows(
        &mut self,
        scan: Option<Scan>,
        polled: &Polled,
        last: Option<Position>,
        mut is_outdated: impl FnMut(&FoundRow) -> bool,
    ) {
        let Some(scan) = scan else { return };
        let continues = |lane: &Lane| self.checked.0[usize::from(*lane)].is_some_and(|until| scan.after <= until);
        let mut lanes: LaneSet = scan.lanes.iter().filter(continues).collect();
        for row in &polled.scanned {
            if lanes.contains(row.lane) && is_outdated(row) {
                lanes.remove(row.lane);
                self.checked.0[usize::from(row.lane)] = Some(before(row.position));
            }
        }
        for lane in lanes.iter() {
            let until = &mut self.checked.0[usize::from(lane)];
            *until = last.max(*until).filter(|_| !polled.scan_ended);
        }
    }
}
