//! Reads and writes the [records](queuebox_core::ports::records) of workers.

use queuebox_core::{Fault, ports::Record};

use crate::portable::{Execution, Portable, Statement, TextColumns, Value};

const READ: &str = "SELECT l.worker FROM {lane} l WHERE l.scope = {?} AND l.lane = 0 AND l.worker IS NOT NULL";

const STREAMS: &str =
    "SELECT l.scope, l.worker FROM {lane} l WHERE l.scope LIKE '% (stream) %' AND l.lane = 0 AND l.worker IS NOT NULL";

const SAVE: &str = "{save_record {?} | {?}}";

pub async fn read<P: Portable>(store: &P, scope: &str) -> Result<Option<String>, Fault> {
    let statement = Statement::new::<P>(READ, [scope.into()]).run_as(Execution::Prepared);
    Ok(store.rows(TextColumns, statement).await?.pop().map(|[content]| content))
}

pub async fn stream_readers<P: Portable>(store: &P, inbox: &str, stream: &str) -> Result<Vec<String>, Fault> {
    let prefix = Record::Stream { source: "" }.scope(inbox);
    let rows: Vec<[String; 2]> = store.rows(TextColumns, Statement::new::<P>(STREAMS, [])).await?;
    // A database may compare texts without their case.
    let of_stream = rows.iter().filter(|[_, content]| content == stream);
    Ok(of_stream.filter_map(|[scope, _]| scope.strip_prefix(&prefix)).map(str::to_owned).collect())
}

pub async fn save<P: Portable>(store: &P, scope: &str, content: &str) -> Result<(), Fault> {
    // MySQL's statement names the content twice.
    let values = [scope, content, content].map(Value::from);
    store.change(Statement::new::<P>(SAVE, values).run_as(Execution::Prepared)).await
}
