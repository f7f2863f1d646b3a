//! Finds rows that come due by time: retries, scheduled and replayed rows.
//!
//! The scan goes by `scheduled_at`, and moves on whether rows could be taken or not. Having reached the present
//! it goes back a little, because a time may be written by a transaction that commits later.

use std::time::Duration;

use queuebox_core::ports::outbox::{DuePlace, DueScan, FoundRow};
use tokio::time::Instant;

use super::commits::LATE;
use crate::outbox::trail::Trail;

/// A transaction may write a time that is this much older than its first write.
const MARGIN: Duration = Duration::from_secs(5);

pub struct DueRows {
    after: Option<DuePlace>,
    trail: Trail<Option<DuePlace>>,
    /// The scan goes back at least to where it was then.
    kept: Option<Instant>,
    /// When the next row is due, as far as is known.
    pub next: Option<Instant>,
}

impl DueRows {
    pub fn new(now: Instant) -> Self {
        Self { after: None, trail: Trail::new(None, LATE, now), kept: None, next: Some(now) }
    }

    /// A row will be due.
    pub fn expect(&mut self, in_us: i64, now: Instant) {
        let at = now + Duration::from_micros(u64::try_from(in_us).unwrap_or(0));
        self.next = Some(self.next.map_or(at, |next| next.min(at)));
    }

    /// Lets the scans go back far enough for transactions that have been writing `since` then. Returns whether they do.
    pub fn reach_back(&mut self, since: Option<Instant>) -> bool {
        self.kept = since.and_then(|since| since.checked_sub(MARGIN));
        self.kept.is_some_and(|kept| self.trail.earlier().is_none() || self.trail.earlier_at() <= kept)
    }

    pub fn next_scan(&mut self, in_any_case: bool, limit: u32, now: Instant) -> Option<DueScan> {
        let is_due = self.next.take_if(|next| *next <= now).is_some();
        (is_due || in_any_case).then_some(DueScan { after: self.after, limit })
    }

    /// Returns whether there are more due rows. `until` is how far the store has looked, if it says so.
    pub fn scanned(
        &mut self,
        scan: DueScan,
        rows: &[FoundRow],
        until: Option<DuePlace>,
        next_in_us: Option<i64>,
        now: Instant,
    ) -> bool {
        let last = rows.last().map(|row| DuePlace { scheduled_at: row.version.scheduled_at, id: row.position.id });
        let has_more = rows.len() >= scan.limit as usize;
        self.after = until.or(last).or(self.after);
        if !has_more {
            self.trail.record_keeping(self.after, now, self.kept.unwrap_or(now));
            self.after = self.trail.earlier();
        }
        if let Some(in_us) = if has_more { Some(0) } else { next_in_us } {
            self.expect(in_us, now);
        }
        has_more
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_without_rows_moves_on_but_stays_behind_late_commits() {
        let start = Instant::now();
        let mut due = DueRows::new(start);
        for second in 1..=60 {
            let now = start + Duration::from_secs(second);
            let scan = due.next_scan(true, 10, now).unwrap();
            let until = DuePlace { scheduled_at: second.cast_signed(), id: queuebox_core::Uuid::nil() };
            assert!(!due.scanned(scan, &[], Some(until), None, now));
        }
        assert_eq!(due.after.map(|place| place.scheduled_at), Some(60 - LATE.as_secs().cast_signed()));
    }
}
