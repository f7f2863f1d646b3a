//! Reads and writes the [records](queuebox_core::ports::records) of workers.

use queuebox_core::Fault;

use crate::portable::{Execution, Portable, Statement, TextColumns, Value};

const READ: &str = "SELECT l.worker FROM {lane} l WHERE l.scope = {?} AND l.lane = 0 AND l.worker IS NOT NULL";

const SAVE: &str = "{save_record {?} | {?}}";

pub async fn read<P: Portable>(store: &P, scope: &str) -> Result<Option<String>, Fault> {
    let statement = Statement::new::<P>(READ, [scope.into()]).run_as(Execution::Prepared);
    Ok(store.rows(TextColumns, statement).await?.pop().map(|[content]| content))
}

pub async fn save<P: Portable>(store: &P, scope: &str, content: &str) -> Result<(), Fault> {
    // MySQL's statement names the content twice.
    let values = [scope, content, content].map(Value::from);
    store.change(Statement::new::<P>(SAVE, values).run_as(Execution::Prepared)).await
}
