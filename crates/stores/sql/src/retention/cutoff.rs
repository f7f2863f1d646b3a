//! Finds the time before which rows are due.

use std::collections::VecDeque;

use queuebox_core::{Fault, ports::outbox::PruneRule};

use super::{Cleaner, Cursor, rows::Count};
use crate::{
    Dialect,
    portable::{Portable, Times},
};

/// The year 9999, which every database knows.
const END_OF_TIME_US: i64 = 253_370_764_800_000_000;

/// The most rows that one statement counts. That bounds its time, and the memory in which SQLite sorts.
const COUNTED_ROWS_MAX: u64 = 250_000;

/// All rows older than `at_us` are due, and so are `ties` rows of that very time.
#[derive(Debug, Clone, Copy)]
pub struct Cutoff {
    at_us: i64,
    ties: u64,
}

impl Cutoff {
    /// No row of this time or a later one is due.
    pub fn before_us(self) -> i64 {
        self.at_us.saturating_add(i64::from(self.ties > 0))
    }

    /// Returns whether a row of this time is due, and uses up a tie for it if necessary.
    pub fn take(&mut self, time_us: i64) -> bool {
        let is_due = time_us < self.before_us();
        if is_due && time_us == self.at_us {
            self.ties -= 1;
        }
        is_due
    }
}

impl<P: Portable> Cleaner<'_, P> {
    /// `None` if no row is due.
    pub(super) async fn find_cutoff(&mut self, now_us: i64) -> Result<Option<Cutoff>, Fault> {
        match self.target.rule {
            PruneRule::OlderThan(age_ms) => {
                Ok(Some(Cutoff { at_us: now_us.saturating_sub_unsigned(age_ms.saturating_mul(1_000)), ties: 0 }))
            }
            PruneRule::Beyond(keep) if self.target.holds_key.is_some() => self.count_without_holders(keep).await,
            PruneRule::Beyond(keep) => self.count_from_newest(keep).await,
        }
    }

    async fn count_from_newest(&self, mut keep: u64) -> Result<Option<Cutoff>, Fault> {
        // PostgreSQL sorts on disk, and each further round would read the table again.
        let counts_at_once = P::DIALECT == Dialect::Postgres && !self.sql.has_index();
        let mut before_us = END_OF_TIME_US;
        loop {
            let skip = if counts_at_once { keep } else { keep.min(COUNTED_ROWS_MAX) };
            let Some(at_us) = self.store.rows(Times, self.sql.newest(before_us, skip)).await?.pop().flatten() else {
                return Ok(None);
            };
            let count = self.store.rows(Count, self.sql.count(at_us, before_us)).await?.pop().unwrap_or_default();
            if count > keep {
                return Ok(Some(Cutoff { at_us, ties: count - keep }));
            }
            keep -= count;
            before_us = at_us;
        }
    }

    /// Only the routes know which dead letters count, so all of them are read.
    async fn count_without_holders(&mut self, keep: u64) -> Result<Option<Cutoff>, Fault> {
        let mut cursor = Cursor::default();
        let mut newest = VecDeque::new();
        let mut cutoff: Option<Cutoff> = None;
        loop {
            let page = self.read_page(cursor, Some(END_OF_TIME_US)).await?;
            cursor.advance(&page);
            newest.extend(page.iter().filter(|row| !self.holds_key(row)).filter_map(|row| row.aged_at_us));
            let excess = newest.len().saturating_sub(usize::try_from(keep).unwrap_or(usize::MAX));
            for at_us in newest.drain(..excess) {
                let earlier_ties = cutoff.filter(|it| it.at_us == at_us).map_or(0, |it| it.ties);
                cutoff = Some(Cutoff { at_us, ties: earlier_ties + 1 });
            }
            if page.len() < self.page_size() {
                return Ok(cutoff);
            }
        }
    }
}
