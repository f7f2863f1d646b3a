//! Decodes the counts of waiting and dead rows, which health and metrics show.

use queuebox_core::ports::{inbox::SourceBacklog, outbox::OutboxBacklog};

use crate::rows::{Cells, consumption};

/// How many rows of the inbox a count up to `bound` reads. No index knows sources, so all of them share these rows.
pub fn inbox_rows(bound: u64) -> i64 {
    i64::try_from(bound).unwrap_or(i64::MAX).saturating_mul(16)
}

/// Columns: the number of waiting rows, the present time, their earliest `created_at` and due time, the number of dead rows.
pub fn of_outbox<C: Cells>(cells: &mut C) -> Result<OutboxBacklog, C::Error> {
    let pending = count(cells)?;
    let now = time(cells)?;
    let created = time(cells)?;
    let due = time(cells)?;
    Ok(OutboxBacklog {
        pending,
        dead: count(cells)?,
        oldest_pending_age_us: between(created, now),
        oldest_due_age_us: between(due, now),
        next_due_in_us: between(now, due),
    })
}

/// Columns: `source`, `consumption`, the numbers of waiting and of dead rows, the earliest `created_at`, the present time.
pub fn of_source<C: Cells>(cells: &mut C, bound: u64) -> Result<SourceBacklog, C::Error> {
    Ok(SourceBacklog {
        source: cells.text()?.unwrap_or_default(),
        consumption: consumption(&cells.text()?.unwrap_or_default()),
        pending: count(cells)?.min(bound),
        dead: count(cells)?.min(bound),
        oldest_pending_age_us: between(time(cells)?, time(cells)?),
    })
}

fn count<C: Cells>(cells: &mut C) -> Result<u64, C::Error> {
    Ok(cells.bigint()?.map_or(0, i64::unsigned_abs))
}

fn time<C: Cells>(cells: &mut C) -> Result<Option<i64>, C::Error> {
    Ok(cells.time()?.map(C::unix_us))
}

/// The microseconds from one time to a later one, and otherwise 0.
fn between(from: Option<i64>, to: Option<i64>) -> i64 {
    from.zip(to).map_or(0, |(from, to)| to.saturating_sub(from).max(0))
}
