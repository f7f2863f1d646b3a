//! Columns for binary payloads that were added while the worker runs.
//!
//! A store that has not found them reads only the `null` next to the bytes. So that payload is sent only after another check
//! of the tables.

use queuebox_core::{
    Fault,
    message::{OutboxRow, Payload},
    ports::{
        Fence, Store,
        outbox::{Polled, Read, Settle},
    },
};

/// A poll of the store that never returns `null` for a binary payload.
pub async fn poll(store: &dyn Store, fence: &Fence, settles: &[Settle], read: &Read) -> Result<Polled, Fault> {
    let lacks_bytes = || store.lack("outbox", "payload_bytes").is_some();
    let reads_bytes = !lacks_bytes();
    let first = store.poll(fence, settles, Some(read)).await?;
    if reads_bytes || !first.queues.iter().flatten().chain(&first.rows).any(is_null) {
        return Ok(first);
    }
    store.check().await?;
    if lacks_bytes() {
        return Ok(first);
    }
    Ok(Polled { lost: first.lost, ..store.poll(fence, &[], Some(read)).await? })
}

fn is_null(row: &OutboxRow) -> bool {
    matches!(&row.payload, Payload::Loaded(json) if json.trim_ascii() == b"null")
}
