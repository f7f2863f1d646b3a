//! Destinations that users pause (contract 7.7).
//!
//! Every database reads the constants `'1'` and `'0'` as truth values.

use queuebox_core::{
    Fault,
    ports::pauses::{Pause, shortened},
};

use crate::{
    portable::{Decoder, Execution, Portable, Statement, Value},
    rows::Cells,
    template::fill,
};

const READ: &str = "
SELECT p.destination, p.paused, p.changed_by, {as_time p.changed_at} FROM {pause} p WHERE p.scope = {?} ORDER BY p.destination";

const CHANGE: &str = "
UPDATE {pause} SET paused = {paused}, changed_by = {?}, changed_at = {now}
 WHERE scope = {?} AND destination = {?} AND paused <> {paused}";

const ADD: &str =
    "INSERT INTO {pause} (changed_by, scope, destination, paused, changed_at) VALUES ({?}, {?}, {?}, '1', {now})";

/// Implements [`Pauses::pauses`](queuebox_core::ports::pauses::Pauses::pauses) for the table named `outbox`.
pub async fn read<P: Portable>(store: &P, outbox: &str) -> Result<Vec<Pause>, Fault> {
    store.rows(PauseRows, Statement::new::<P>(READ, [outbox.into()]).run_as(Execution::Prepared)).await
}

/// Implements [`Pauses::set_paused`](queuebox_core::ports::pauses::Pauses::set_paused).
pub async fn set<P: Portable>(
    store: &P,
    outbox: &str,
    destination: &str,
    is_paused: bool,
    changed_by: &str,
) -> Result<bool, Fault> {
    let values = || [shortened(changed_by), outbox, destination].map(Value::from);
    let has_row = |pauses: Vec<Pause>| pauses.iter().any(|pause| pause.destination == destination);
    if is_paused && !has_row(read(store, outbox).await?) {
        let Err(fault) = store.change(Statement::new::<P>(ADD, values())).await else { return Ok(true) };
        // Another user may have paused it at the same moment.
        if !has_row(read(store, outbox).await?) {
            return Err(fault);
        }
    }
    let change = fill(CHANGE, &[("paused", if is_paused { "'1'" } else { "'0'" })]);
    Ok(store.count_changed(Statement::new::<P>(&change, values())).await? > 0)
}

struct PauseRows;

impl Decoder for PauseRows {
    type Row = Pause;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Pause, C::Error> {
        Ok(Pause {
            destination: cells.text()?.unwrap_or_default(),
            is_paused: cells.flag()?,
            changed_by: cells.text()?.unwrap_or_default(),
            changed_at_us: cells.time()?.map_or(0, C::unix_us),
        })
    }
}
