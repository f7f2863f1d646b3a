//! Where the rows of a queue lie in the [index of keys](crate::tables::outbox::KEY).
//!
//! Each endpoint has a range for its copies there, and all other rows of the key share one. So the queue of an endpoint is
//! read with two searches, and neither passes the copies for other endpoints.

use queuebox_core::ports::outbox::KeyQueue;
use serde_json::{Value, json};

/// The note on an outbox that no migration reaches.
pub const LACK: &str =
    "the outbox has the index of keys from before version 21, so a key with many endpoints is delivered slowly";

/// One search for the front of a queue. The queue is the first rows of all its searches.
#[derive(Debug, Clone, Copy)]
pub struct Search<'q> {
    /// The place of the queue in its read.
    pub place: usize,
    /// The queue.
    pub queue: &'q KeyQueue,
    /// The `destination` of the copies in the range. It is empty for the shared range.
    pub range: &'q str,
}

impl Search<'_> {
    /// `[key, destination, destination of the endpoint, range, place]`, for a statement that makes many searches.
    pub fn to_json(&self) -> Value {
        let Self { place, queue, range } = self;
        json!([&*queue.key, queue.destination.as_deref(), queue.destination_of_endpoint(), range, place])
    }
}

/// Lists the searches of these queues. The shared range comes first, so a row that is copied between two searches is not missed.
pub fn searches(queues: &[KeyQueue], has_ranges: bool) -> impl Iterator<Item = Search<'_>> {
    queues.iter().enumerate().flat_map(move |(place, queue)| {
        let own = queue.destination_of_endpoint().and(queue.destination.as_deref()).filter(|_| has_ranges);
        [""].into_iter().chain(own).map(move |range| Search { place, queue, range })
    })
}
