//! Retention for tables whose finished rows all have an index by age. Each call is one short step of a pass.
//!
//! No statement reads more than a page of that index, or a batch; none grows with the table. Rows that another process has locked
//! are skipped, and go with a later pass.

use queuebox_core::{
    Fault, FaultCode, Uuid,
    message::State,
    ports::{Scope, history::Pruned, outbox::PruneRule},
};

use crate::{CleanupProgress, errors::Misconfigured, history::is_finished};

/// Rows that one statement passes while it counts.
const PAGE_ROWS: u64 = 5_000;

/// Whether a rule can apply to these rows. A manifest limits the inbox by age only.
pub fn applies(table: Scope, state: State, rule: PruneRule) -> bool {
    is_finished(table, state) && (table == Scope::Outbox || matches!(rule, PruneRule::OlderThan(_)))
}

/// Fails a step in which a trigger or a policy has kept rows without an error. Later steps would choose the same rows again.
pub fn demand_deleted(chosen: u64, deleted: u64) -> Result<(), Misconfigured> {
    if deleted >= chosen {
        return Ok(());
    }
    Err(Misconfigured {
        code: FaultCode::Other("not_deleted"),
        detail: format!("the database deleted only {deleted} of {chosen} rows"),
    })
}

/// A row in the order of its age.
#[derive(Debug, Clone, Copy)]
pub struct Cursor {
    /// In the store's own unit.
    pub time: i64,
    /// Its `sequence`.
    pub sequence: i64,
    /// Its `id`.
    pub id: Uuid,
}

impl Cursor {
    fn last_at(time: i64) -> Self {
        Self { time, sequence: i64::MAX, id: Uuid::max() }
    }
}

/// Where the cleanup of one table and state stands.
#[derive(Debug, Clone, Copy)]
pub enum Pass {
    /// Rows are counted from the newest: this number of them may still stay, before this one.
    Count(u64, Cursor),
    /// Rows up to this one are deleted, from this time on.
    Delete(Cursor, i64),
}

/// The statements of a store.
pub trait IndexByAge: Sync {
    /// The earliest time that a statement takes.
    const FIRST: i64;
    /// The latest one.
    const LAST: i64;

    /// The time that long ago, by the database's clock.
    fn time_ago(&self, age_us: i64) -> impl Future<Output = Result<i64, Fault>> + Send;

    /// The outbox row in `state` that comes next before `before`, after `offset` others.
    fn row_before(
        &self,
        state: State,
        before: Cursor,
        offset: u64,
    ) -> impl Future<Output = Result<Option<Cursor>, Fault>> + Send;

    /// Deletes the `batch` oldest rows from the time `floor` up to `cutoff`. Returns their number, and the latest of their times and
    /// `floor`. A parent with open children stays.
    fn delete_oldest(
        &self,
        table: Scope,
        state: State,
        cutoff: Cursor,
        floor: i64,
        batch: u32,
    ) -> impl Future<Output = Result<(u64, i64), Fault>> + Send;
}

/// One step of the cleanup of a table and state under `rule`.
pub async fn prune<S: IndexByAge>(
    store: &S,
    passes: &CleanupProgress<Pass>,
    table: Scope,
    state: State,
    rule: PruneRule,
    batch: u32,
) -> Result<Pruned, Fault> {
    let of = (table, state, rule);
    let pass = match (passes.take(of), rule) {
        _ if !applies(table, state, rule) => return Ok(Pruned::default()),
        (Some(pass), _) => pass,
        (None, PruneRule::OlderThan(age_ms)) => {
            let time = store.time_ago(i64::try_from(age_ms.saturating_mul(1_000)).unwrap_or(i64::MAX)).await?;
            // Rows that finished at that very moment are not older.
            Pass::Delete(Cursor::last_at(time.max(S::FIRST).saturating_sub(1)), S::FIRST)
        }
        (None, PruneRule::Beyond(keep)) => Pass::Count(keep, Cursor::last_at(S::LAST)),
    };
    let step = match pass {
        Pass::Count(keep, before) if keep <= PAGE_ROWS => {
            store.row_before(state, before, keep).await.map(|row| (0, row.map(|row| Pass::Delete(row, S::FIRST))))
        }
        Pass::Count(keep, before) => {
            let row = store.row_before(state, before, PAGE_ROWS - 1).await;
            row.map(|row| (0, row.map(|row| Pass::Count(keep - PAGE_ROWS, row))))
        }
        Pass::Delete(cutoff, floor) => {
            let deleted = store.delete_oldest(table, state, cutoff, floor, batch).await;
            deleted.map(|(rows, floor)| (rows, (rows >= u64::from(batch)).then_some(Pass::Delete(cutoff, floor))))
        }
    };
    // After a failure the step is taken again.
    let (rows, next) = step.inspect_err(|_| passes.put(of, pass))?;
    if let Some(next) = next {
        passes.put(of, next);
    }
    Ok(Pruned { rows, more: next.is_some() })
}
