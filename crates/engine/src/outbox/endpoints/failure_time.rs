//! Counts for how long an endpoint has kept failing, which decides about `disableAfter`.
//!
//! - The count starts when a second message fails or the host is unreachable, because one message may be a bad one.
//! - The time between two failures counts only up to the longest back-off, because nothing was tried in the rest of it.

use std::time::Duration;

use foldhash::HashMap;
use queuebox_core::{
    Fault, Uuid,
    ports::endpoints::{Endpoints, FailingEndpoint, FailureTime},
};

use super::Directory;

/// Breakers and time-outs can keep attempts this far apart, however short the back-off is.
const GAP_MIN: Duration = Duration::from_secs(60);
/// However long the back-off is, `disableAfter` takes this many gaps between failures.
const GAPS_MIN: u32 = 4;
/// An endpoint that fails all the time has its count written this often in the longest gap.
const WRITES_PER_GAP: i64 = 16;

/// The counts by the `notice_id` of their records.
pub type FailureTimes = HashMap<Uuid, FailureTime>;

pub fn micros(time: Duration) -> i64 {
    i64::try_from(time.as_micros()).unwrap_or(i64::MAX)
}

impl Directory {
    /// Counts a new failure, and returns the new count. `only_message` is set if that
    /// message alone may be to blame.
    pub(super) async fn count_failure(
        &self,
        tables: &dyn Endpoints,
        stored: &FailureTimes,
        record: &FailingEndpoint,
        only_message: Option<Uuid>,
    ) -> Result<FailureTime, Fault> {
        let before = stored.get(&record.notice_id).copied().unwrap_or_default();
        let gap_max =
            micros(self.destination().settings.schedule.max.max(GAP_MIN).min(self.settings.disable_after / GAPS_MIN));
        let (mut time, age_us) = (before, record.failing_for_us.max(0));
        time.first_message = before.first_message.or(only_message);
        match before.counted_until_us {
            None if only_message.is_some() && only_message == time.first_message => {}
            None => time.counted_until_us = Some(age_us),
            Some(until) if age_us - until < gap_max / WRITES_PER_GAP => {}
            Some(until) => {
                time.counted_until_us = Some(age_us);
                time.counted_us += (age_us - until).min(gap_max);
            }
        }
        if time != before {
            tables.set_failure_time(record, time).await?;
        }
        Ok(time)
    }
}
