//! The [`Cleanup`] of all stores. A pass finds its cutoff, reads the older rows page by page, and deletes them in batches.
//!
//! Most rows come from an index by age. Sent rows on PostgreSQL and SQLite have none. There a full scan notes the oldest
//! row of each segment of the table, and passes read only the segments in which something has come due.
//!
//! Whatever is remembered may be outdated, so each delete repeats the state and the age.

mod cutoff;
mod rows;
mod statements;

use std::collections::{BTreeMap, HashSet};

use async_trait::async_trait;
use queuebox_core::{
    Fault, Uuid,
    ports::{
        Scope,
        cleanup::{Cleanup, CleanupTarget, Skipped, Step},
        outbox::PruneRule,
    },
};

pub use self::statements::{Cursor, Statements};
use self::{
    cutoff::Cutoff,
    rows::{Addresses, Candidate, Candidates, Segments},
};
use crate::{
    Dialect,
    history::is_finished,
    portable::{Portable, now_us},
};

/// A full scan is repeated after a day, for rows that were imported with an old time, or moved by `VACUUM FULL`.
const FULL_SCAN_EVERY_US: i64 = 86_400_000_000;

/// Small batches share one page of this many rows.
const PAGE_MIN: usize = 1_000;

/// See the [module](self).
pub struct Cleaner<'a, P> {
    store: &'a P,
    target: CleanupTarget,
    sql: Statements<P>,
    /// When the last full scan began. A small table gets one in every pass, and no time here.
    scanned_at_us: Option<i64>,
    /// The time of the oldest row in each segment.
    segments: BTreeMap<i64, Option<i64>>,
    pass: Option<Pass>,
}

struct Pass {
    began_at_us: i64,
    cutoff: Cutoff,
    /// The first bound of `cutoff`, which each delete repeats.
    before_us: i64,
    /// It also reads the young dead letters of the inbox, to date them.
    reads_all: bool,
    rows_read: usize,
    cursor: Cursor,
    /// The segment or the index has another page.
    has_more: bool,
    /// What is left of the current page, the next batch last.
    batches: Vec<Vec<Candidate>>,
}

/// The outcome of deleting a batch, by the addresses of its rows.
struct Deleted {
    count: u64,
    chosen: HashSet<String>,
    remaining: HashSet<String>,
}

impl Cursor {
    fn advance(&mut self, page: &[Candidate]) {
        let last_us = page.iter().rev().find_map(|row| row.sorted_at_us);
        if self.segment.is_none() && last_us > self.from_us {
            *self = Self { from_us: last_us, ..Self::default() };
        }
        self.skip += page.iter().filter(|row| self.skips(row)).count() as u64;
    }

    /// Notes that later pages will not find this row of the last page.
    fn forget(&mut self, row: &Candidate) {
        self.skip = self.skip.saturating_sub(u64::from(self.skips(row)));
    }

    fn skips(&self, row: &Candidate) -> bool {
        row.sorted_at_us.is_none() || row.sorted_at_us >= self.from_us
    }
}

#[async_trait]
impl<P: Portable> Cleanup for Cleaner<'_, P> {
    async fn step(&mut self) -> Result<Step, Fault> {
        let Some(mut pass) = self.pass.take() else {
            self.pass = self.begin_pass().await?;
            return Ok(Step { is_last: self.pass.is_none(), ..Step::default() });
        };
        let step = match pass.batches.pop() {
            Some(batch) => self.delete_or_split(&mut pass, batch).await,
            None if pass.has_more => self.plan_batches(&mut pass).await.map(|()| Step::default()),
            None => self.end_range(&mut pass).await.map(|()| Step { is_last: !pass.has_more, ..Step::default() }),
        };
        if !step.as_ref().is_ok_and(|step| step.is_last) {
            self.pass = Some(pass);
        }
        step
    }

    fn abandon_pass(&mut self) {
        self.pass = None;
    }
}

impl<'a, P: Portable> Cleaner<'a, P> {
    pub fn new(store: &'a P, target: CleanupTarget) -> Self {
        let sql = Statements::new(target.table, target.state);
        Self { store, target, sql, scanned_at_us: None, segments: BTreeMap::new(), pass: None }
    }

    async fn begin_pass(&mut self) -> Result<Option<Pass>, Fault> {
        let CleanupTarget { table, state, rule, .. } = self.target;
        if !is_finished(table, state) || matches!((table, rule), (Scope::Inbox, PruneRule::Beyond(_))) {
            return Ok(None);
        }
        let began_at_us = now_us(self.store).await?;
        let Some(cutoff) = self.find_cutoff(began_at_us).await? else { return Ok(None) };
        let before_us = cutoff.before_us();
        // Rows that have finished since the last scan cannot be due before the cutoff has reached that scan.
        let needs_scan = self.scanned_at_us.is_none_or(|at| at < before_us.max(began_at_us - FULL_SCAN_EVERY_US));
        if needs_scan && !self.sql.has_index() {
            self.segments = self.store.rows(Segments, self.sql.segments()).await?.into_iter().collect();
            self.scanned_at_us = self.segments.keys().any(|number| *number != 0).then_some(began_at_us);
        }
        let segment = self.next_due_segment(i64::MIN, before_us);
        Ok(Some(Pass {
            began_at_us,
            cutoff,
            before_us,
            reads_all: needs_scan && self.sql.needs_dates(),
            rows_read: 0,
            cursor: Cursor { segment, ..Cursor::default() },
            has_more: segment.is_some() || self.sql.has_index(),
            batches: Vec::new(),
        }))
    }

    fn next_due_segment(&self, first: i64, before_us: i64) -> Option<i64> {
        let mut segments = self.segments.range(first..);
        segments.find(|(_, oldest_us)| oldest_us.is_some_and(|at| at < before_us)).map(|(number, _)| *number)
    }

    /// Notes what the index or a segment has shown, and moves on to the next segment.
    async fn end_range(&mut self, pass: &mut Pass) -> Result<(), Fault> {
        if pass.reads_all {
            self.scanned_at_us = (pass.rows_read >= PAGE_MIN).then_some(pass.began_at_us);
        }
        if let Some(number) = pass.cursor.segment {
            self.segments.extend(self.store.rows(Segments, self.sql.segment(number)).await?);
            let segment = self.next_due_segment(number + 1, pass.cutoff.before_us());
            pass.cursor = Cursor { segment, ..Cursor::default() };
            pass.has_more = segment.is_some();
        }
        Ok(())
    }

    fn batch_size(&self) -> usize {
        // From 5,000 locks on, SQL Server may lock the whole table instead.
        let most = if P::DIALECT == Dialect::SqlServer { 2_000 } else { u32::MAX };
        self.target.batch_size.clamp(1, most) as usize
    }

    fn page_size(&self) -> usize {
        self.batch_size().max(PAGE_MIN)
    }

    async fn read_page(&self, cursor: Cursor, before_us: Option<i64>) -> Result<Vec<Candidate>, Fault> {
        let with_route = self.target.holds_key.is_some();
        let statement = self.sql.page(cursor, before_us, self.page_size() as u64, with_route);
        self.store.rows(Candidates { with_route }, statement).await
    }

    fn holds_key(&mut self, row: &Candidate) -> bool {
        self.target.holds_key.as_mut().zip(row.routed.as_ref()).is_some_and(|(holds_key, routed)| holds_key(routed))
    }

    /// Reads the next page, and divides its due rows into batches.
    async fn plan_batches(&mut self, pass: &mut Pass) -> Result<(), Fault> {
        let page = self.read_page(pass.cursor, (!pass.reads_all).then_some(pass.cutoff.before_us())).await?;
        if self.sql.needs_dates() {
            let undated: Vec<Uuid> =
                page.iter().filter(|row| row.aged_at_us.is_none()).filter_map(|row| row.id).collect();
            for ids in undated.chunks(PAGE_MIN) {
                self.store.change(Statements::<P>::date(ids)).await?;
            }
        }
        pass.cursor.advance(&page);
        pass.rows_read += page.len();
        pass.has_more = page.len() >= self.page_size();
        let mut due = Vec::new();
        for row in page {
            if self.holds_key(&row) || row.address.is_none() {
                continue;
            }
            // The database has compared a time that cannot be read here.
            if row.aged_at_us.map_or(!self.sql.needs_dates(), |at| pass.cutoff.take(at)) {
                due.push(row);
            } else if pass.cursor.segment.is_some() && row.aged_at_us < Some(pass.before_us) {
                // The ties are used up, so later pages leave out all rows of that time.
                pass.cursor.forget(&row);
            }
        }
        while !due.is_empty() {
            pass.batches.push(due.split_off((due.len() - 1) / self.batch_size() * self.batch_size()));
        }
        Ok(())
    }

    /// A batch that the database refuses is halved, until the row that is to blame is alone.
    async fn delete_or_split(&self, pass: &mut Pass, mut batch: Vec<Candidate>) -> Result<Step, Fault> {
        let skipped =
            |row: &Candidate, reason: &str| Skipped { id: row.id.unwrap_or_default(), reason: reason.to_owned() };
        let mut step = Step::default();
        match self.delete(&batch, pass.before_us).await {
            Ok(deleted) => {
                step.deleted = deleted.count;
                for row in &batch {
                    let is_in =
                        |addresses: &HashSet<String>| row.address.as_ref().is_some_and(|it| addresses.contains(it));
                    // Each batch deletes something or is skipped as a whole, so the pass ends whatever the database does.
                    if deleted.count > 0 && !is_in(&deleted.remaining) {
                        pass.cursor.forget(row);
                    } else if is_in(&deleted.chosen) && is_in(&deleted.remaining) {
                        step.skipped.push(skipped(row, "a trigger or policy keeps it"));
                    }
                }
            }
            Err(fault) => {
                // The rows are to blame only if the same statements work without them.
                if let Err(outage) = self.delete(&[], pass.before_us).await {
                    pass.batches.push(batch);
                    return Err(outage);
                }
                match batch.as_slice() {
                    [row] => step.skipped.push(skipped(row, &fault.detail)),
                    _ => pass.batches.extend([batch.split_off(batch.len() / 2), batch]),
                }
            }
        }
        Ok(step)
    }

    async fn delete(&self, batch: &[Candidate], before_us: i64) -> Result<Deleted, Fault> {
        let addresses: Vec<String> = batch.iter().filter_map(|row| row.address.clone()).collect();
        let chosen = self.store.rows(Addresses, self.sql.choose(addresses.clone(), before_us)).await?;
        let count = self.store.count_changed(self.sql.delete(chosen.clone(), before_us)).await?;
        let mut remaining = HashSet::new();
        // SQL Server also counts the rows that a trigger keeps.
        if count < batch.len() as u64 || P::DIALECT == Dialect::SqlServer {
            remaining.extend(self.store.rows(Addresses, self.sql.remaining(addresses, before_us)).await?);
        }
        Ok(Deleted { count, chosen: chosen.into_iter().collect(), remaining })
    }
}
