//! Keeps evaluations within the memory limit of the process.
//!
//! The size of a parsed input is known, so large inputs take turns. What an expression builds is not, so the process is
//! watched while one runs.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio_util::sync::CancellationToken;

use super::time::Stopwatch;
use crate::memory::{self, GROWS, MemoryLimit};

/// What the library needs for a value in its container, for a member besides its name and value,
/// and for the headers of a string, an array and an object. In bytes.
pub(super) const VALUE: u64 = 32;
pub(super) const MEMBER: u64 = 56;
pub(super) const STRING: u64 = 24;
pub(super) const ARRAY: u64 = 128;
pub(super) const OBJECT: u64 = 144;
/// An object with one member, whose name begins with a mark.
pub(super) const LONG_NUMBER: u64 = OBJECT + MEMBER + VALUE + ARRAY + 40;

/// By these sizes no JSON text needs more for each of its bytes. `[[[]]]` comes closest.
const PER_BYTE_MAX: u64 = (VALUE + ARRAY) / 2;

/// [`MemoryLimit::input_max`] is handed out in this number of parts.
const PARTS: u32 = 64;

static INPUTS: Semaphore = Semaphore::const_new(PARTS as usize);

/// An evaluation allocates a few megabytes in this time.
const LOOK_EVERY: Duration = Duration::from_millis(2);

/// An evaluation that ends earlier has not filled the memory.
const SHORT: Duration = Duration::from_millis(10);

/// Waits until an input of `bytes` may be parsed. A small one never waits, so a slow expression cannot hold it up.
pub(super) async fn reserve(bytes: usize, limit: MemoryLimit) -> Option<SemaphorePermit<'static>> {
    let parts = (bytes as u64).saturating_mul(PER_BYTE_MAX) / (limit.input_max() / u64::from(PARTS));
    match u32::try_from(parts).unwrap_or(PARTS).min(PARTS) {
        0 => None,
        parts => INPUTS.acquire_many(parts).await.ok(),
    }
}

/// Resolves when the evaluation that begins now has to end because the process runs out of memory.
pub(super) async fn runs_out(limit: MemoryLimit) {
    let (mut stopwatch, mut first) = (None, None);
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let Some(now) = memory::in_use() else { return std::future::pending().await };
        let first = *first.get_or_insert(now);
        let is_over = must_end(limit, first, now, stopwatch.get_or_insert_with(Stopwatch::start).elapsed());
        if (is_over || now.saturating_sub(first) > limit.0 / 16) && GROWS.try_with(CancellationToken::cancel).is_ok() {
            // The caller hears of it before the evaluation can end.
            tokio::task::yield_now().await;
        }
        if is_over {
            return;
        }
    }
}

/// The allocator keeps freed memory for a while. An evaluation that takes it does not grow the process, so close to the
/// limit each long one ends.
fn must_end(MemoryLimit(limit): MemoryLimit, first: u64, now: u64, age: Duration) -> bool {
    (now > limit / 4 * 3 && now > first + (1 << 20)) || (now > limit / 8 * 7 && age > SHORT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_process_ends_only_evaluations_that_may_have_filled_it() {
        let ends = |first: u64, now: u64, ms| {
            must_end(MemoryLimit(256 << 20), first << 20, now << 20, Duration::from_millis(ms))
        };
        assert!(!ends(20, 190, 90) && ends(20, 194, 90));
        assert!(!ends(200, 200, 90), "it has not grown");
        assert!(!ends(230, 230, 4) && ends(230, 230, 12));
    }
}
