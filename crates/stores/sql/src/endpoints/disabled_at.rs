//! Reads the column `disabled_at`, which applications keep as a time, a text or a number.

use std::time::Duration;

use jiff::{Timestamp, civil::DateTime, tz::Offset};
use queuebox_core::FaultCode;

use crate::errors::Misconfigured;

/// Larger numbers are milliseconds since 1970. As seconds they would be after the year 5000.
const SECONDS_MAX: i64 = 100_000_000_000;

/// The time since `text`. It is zero if that cannot be told, so that the endpoint's messages are kept.
pub(super) fn elapsed(text: &str, now_us: i64) -> Result<Duration, Misconfigured> {
    // Applications write these instead of NULL, the last one as the zero time of Go or MySQL.
    if matches!(text, "" | "0" | "f" | "false") || text.starts_with("000") {
        let detail = format!("disabled_at is {text:?}: make it NULL for an enabled endpoint, for example in a view");
        return Err(Misconfigured { code: FaultCode::Other("value"), detail });
    }
    let elapsed_us = unix_us(text).map_or(0, |at| now_us.saturating_sub(at));
    Ok(Duration::from_micros(elapsed_us.max(0).unsigned_abs()))
}

fn unix_us(text: &str) -> Option<i64> {
    if let Ok(number) = text.parse::<i64>() {
        // The number 1 is a flag, which tells no time.
        return (number > 1).then_some(number.saturating_mul(if number < SECONDS_MAX { 1_000_000 } else { 1_000 }));
    }
    let text = text.replace(" +", "+").replace(" -", "-");
    let in_utc = || Offset::UTC.to_timestamp(text.parse::<DateTime>().ok()?).ok();
    text.parse().ok().or_else(in_utc).map(Timestamp::as_microsecond)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_times_of_all_databases_are_read() {
        let seconds = |text| elapsed(text, 1_767_225_660_000_000).ok().map(|it| it.as_secs());
        let zoned = ["2026-01-01 01:00:00+01", "2025-12-31 19:00:00.0000000 -05:00", "2026-01-01T00:00:00.000000Z"];
        assert_eq!(zoned.map(seconds), [Some(60); 3]);
        assert_eq!(["2026-01-01 00:00:00", "2026-01-01", "1767225600", "1767225600000"].map(seconds), [Some(60); 4]);
        assert_eq!(["infinity", "2030-01-01", "1"].map(seconds), [Some(0); 3]);
        assert_eq!(["0", "", "0001-01-01 00:00:00+00"].map(seconds), [None; 3]);
    }
}
