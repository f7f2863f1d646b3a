//! How much of the database's time a worker spends on rows that merely wait.
//!
//! The scheduler's sweep, the counts and the survey all read such rows again and again. Each of them rests in proportion to what it
//! took, so together they need about 1 % of one connection's time, however large the tables are.

use std::time::Duration;

/// Reading this many rows is cheap enough to need no rest, so a healthy table is always checked quickly.
pub const FREE_ROWS: u64 = 5_000;

/// Reading few rows takes this long only if it passes many dead rows, or if the database is overloaded.
const SLOW: Duration = Duration::from_millis(250);

/// Each of the three gets one part in this many.
const PARTS: u32 = 300;

/// Whether work that found `rows` needs a rest.
pub fn is_expensive(rows: u64, took: Duration) -> bool {
    rows > FREE_ROWS || took > SLOW
}

/// The rest after a piece of such work. It is at most `longest`, so that the work goes on when the database is slow.
pub fn rest_after(took: Duration, longest: Duration) -> Duration {
    took.saturating_mul(PARTS).min(longest)
}
