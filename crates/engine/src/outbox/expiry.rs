//! `maxAge`: a message that has been due for too long becomes a dead letter.
//!
//! The scheduler looks at the age before each attempt, so no expired message starts. Messages also expire while they have no
//! turn, for example during a pause. The worker's survey looks for those in the table.

use std::time::Duration;

use queuebox_core::{
    Fault, Uuid,
    message::DeadCode,
    ports::{
        Store,
        outbox::{FRESH_FOR, Polled},
    },
};

/// Ids of a statement.
pub const PAGE: u32 = 1_000;

/// The time until a row expires. A row without an `age_us` was never tried, so it still has its first due time.
pub fn time_left(max_age: Duration, age_us: Option<i64>, due_in_us: i64) -> Duration {
    max_age.saturating_sub(duration(age_us.unwrap_or(due_in_us.saturating_neg())))
}

/// The `last_error` of an expired row.
pub fn error() -> String {
    DeadCode::Expired.because("not delivered within maxAge of its Destination")
}

/// Microseconds, or zero if they are negative.
pub fn duration(us: i64) -> Duration {
    Duration::from_micros(us.max(0).unsigned_abs())
}

/// Fills [`Polled::ages`]. That costs a statement only if the poll has read retries, or rows that seem about to expire.
/// Those may have been created after their due time. All others are read again before they reach `shortest_max_age`.
pub async fn add_ages(store: &dyn Store, mut polled: Polled, shortest_max_age: Duration) -> Result<Polled, Fault> {
    let seems_old = |due_in_us| time_left(shortest_max_age, None, due_in_us) <= FRESH_FOR * 2;
    let rows = polled.queues.iter().flatten().chain(&polled.rows).chain(&polled.fronts);
    let ids: Vec<Uuid> =
        rows.filter(|row| row.attempt > 0 || row.crashes > 0 || seems_old(row.due_in_us)).map(|row| row.id).collect();
    for some in ids.chunks(PAGE as usize) {
        polled.ages.extend(store.ages(some).await?);
    }
    Ok(polled)
}
