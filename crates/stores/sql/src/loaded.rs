//! Keeps a poll within its bound on bytes, for servers that cannot sum up payloads in the statement that reads them.
//!
//! Small payloads come with their rows. The others are fetched by a second statement, once it is known that they fit.

use std::collections::HashMap;

use queuebox_core::{
    Uuid,
    message::{OutboxRow, Payload},
    ports::outbox::{Polled, Read},
};

use crate::payload::checked;

/// A row that was read.
pub struct Loaded {
    /// The queue that it belongs to; `None` for a row that was asked for by its id.
    pub queue: Option<usize>,
    /// Its payload is [`Payload::TooLarge`] if it did not come along.
    pub row: OutboxRow,
    /// Bytes of its payload.
    pub size: u64,
}

impl Loaded {
    /// Whether its payload has yet to be fetched.
    pub fn lacks_payload(&self, read: &Read) -> bool {
        matches!(self.row.payload, Payload::TooLarge(_)) && self.size <= read.payload_max
    }
}

/// Drops the rows behind the bound on bytes, and says whether there were any.
pub fn cut(rows: &mut Vec<Loaded>, read: &Read) -> bool {
    let (found, mut bytes) = (rows.len(), 0_u64);
    rows.retain(|loaded| {
        let fits = bytes < read.bytes_max.max(1);
        let payload = if loaded.size > read.payload_max { 0 } else { loaded.size };
        bytes = bytes.saturating_add(payload + loaded.row.headers.len() as u64);
        fits
    });
    rows.len() < found
}

/// Puts the rows into `polled`, with the payloads that were fetched for them.
pub fn hand_out(rows: Vec<Loaded>, payloads: &HashMap<Uuid, Payload>, read: &Read, polled: &mut Polled) {
    for mut loaded in rows {
        if loaded.lacks_payload(read) {
            let Some(payload) = payloads.get(&loaded.row.id) else {
                // Another process has finished the row a moment ago. It may have copies now, which later rows must not overtake.
                polled.is_cut = true;
                return;
            };
            (loaded.row.payload, loaded.row.format) = checked(payload.clone(), loaded.row.format);
        }
        match loaded.queue.and_then(|queue| polled.queues.get_mut(queue)) {
            Some(queue) => queue.push(loaded.row),
            None => polled.rows.push(loaded.row),
        }
    }
}
