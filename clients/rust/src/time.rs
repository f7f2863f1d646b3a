//! Points in time as databases write them: `2030-01-02T03:04:05.678000Z`.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The last second of the year 9999, which is the latest time that every database has.
const LATEST: Duration = Duration::from_secs(253_402_300_799);

/// Reads the text of a time after 1970, with or without a fraction.
pub(crate) fn parse(text: &str) -> Option<SystemTime> {
    humantime::parse_rfc3339(text).ok()
}

/// Writes a time with six decimals. One outside of the years 1970 to 9999 becomes the nearest within them.
pub(crate) fn format(time: SystemTime) -> String {
    humantime::format_rfc3339_micros(time.clamp(UNIX_EPOCH, UNIX_EPOCH + LATEST)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_and_written() {
        for (text, seconds) in [
            ("1970-01-01T00:00:00.000000Z", 0),
            ("2000-02-29T23:59:59.000000Z", 951_868_799),
            ("2000-03-01T00:00:00.000000Z", 951_868_800),
            ("2030-12-31T03:04:05.000000Z", 1_924_916_645),
            ("2100-03-01T00:00:00.000000Z", 4_107_542_400),
        ] {
            let time = UNIX_EPOCH + Duration::from_secs(seconds);
            assert_eq!(format(time), text);
            assert_eq!(parse(text), Some(time));
        }
        assert_eq!(format(UNIX_EPOCH - LATEST), "1970-01-01T00:00:00.000000Z");
        assert_eq!(format(UNIX_EPOCH + 2 * LATEST), "9999-12-31T23:59:59.000000Z");
        let fraction = "2030-01-02T03:04:05.678901Z";
        assert_eq!(parse(fraction).map(format).as_deref(), Some(fraction));
        assert_eq!(parse("2030-01-02T03:04:05Z"), parse("2030-01-02T03:04:05.000Z"));
        assert_eq!(parse("soon"), None);
    }
}
