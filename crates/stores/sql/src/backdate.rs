//! Moves messages that were stored late to the place of their arrival.

use std::time::Instant;

use queuebox_core::Fault;

use crate::{
    portable::{Portable, Statement, Value, now_us},
    template::fill,
};

/// Each key takes five parameters, and SQL Server allows 2,100.
const KEYS_MAX: usize = 200;

/// The CASE leaves the planner no other index than that of the keys.
const BACKDATE: &str = "
UPDATE {inbox} SET {i.scheduled_at} = {due_at}
 WHERE CASE WHEN {i.state} = {word pending} AND {i.attempt} = 0 AND {i.scheduled_at} > {due_at} THEN 1 END = 1
   AND {i.source} = {?} AND {i.idempotency_key} IN ({keys})";

/// Implements [`Inbox::backdate`](queuebox_core::ports::Inbox::backdate).
pub async fn backdate<P: Portable>(store: &P, source: &str, due_in_us: &[(&str, i64)]) -> Result<(), Fault> {
    let called = Instant::now();
    // A message must never be dated before its arrival, or it could pass one that was confirmed just before. So the wait
    // for the clock counts in favour of a later time. The first read keeps the wait for a connection out of that.
    now_us(store).await?;
    let waited_us = i64::try_from(called.elapsed().as_micros()).unwrap_or_default();
    let called_at_us = now_us(store).await? - waited_us;
    for some in due_in_us.chunks(KEYS_MAX) {
        store.change(statement::<P>(source, called_at_us, some)).await?;
    }
    Ok(())
}

/// Returns the statement for messages whose times count from `now_us`.
pub fn statement<P: Portable>(source: &str, now_us: i64, due_in_us: &[(&str, i64)]) -> Statement {
    let due_at = format!("CASE {{i.idempotency_key}}{} END", " WHEN {?} THEN {?}".repeat(due_in_us.len()));
    let text = fill(BACKDATE, &[("due_at", &due_at), ("keys", &vec!["{?}"; due_in_us.len()].join(", "))]);
    let times = due_in_us.iter().flat_map(|(key, us)| [Value::from(*key), Value::Time(now_us.saturating_add(*us))]);
    let keys = due_in_us.iter().map(|(key, _)| Value::from(*key));
    Statement::new::<P>(&text, times.clone().chain(times).chain([source.into()]).chain(keys))
}
