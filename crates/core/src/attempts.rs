//! The failed attempts of a message, as the column `failed_attempts` has them: one line of JSON each, oldest first.
//!
//! A delivery to an endpoint adds a line without `error`, so that the column is its whole delivery log.
//!
//! Stores only append lines. A long column loses a part of its middle, which leaves lines that are not JSON. Lines are
//! ASCII, so that every database can store and cut them, whatever its encoding.

use serde::{Deserialize, Serialize};

use crate::{Fault, redact::redact};

/// Characters of a line at most, with its line break.
pub const LINE_MAX: usize = 1_000;
/// Characters of an error that are kept at most.
const EXCERPT_MAX: usize = 400;
/// What a line needs besides its error, at most.
const FRAME_MAX: usize = 100;
/// With lines of this length, the column has room for all attempts at an endpoint in three days.
const ENDPOINT_LINE_MAX: usize = 330;

/// One attempt to deliver a message that failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedAttempt {
    /// When it began, by the worker's clock, in microseconds since 1970.
    pub at_us: i64,
    /// How long it took.
    pub duration_ms: u64,
    /// The status of an HTTP response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The beginning of the error, redacted.
    pub error: String,
}

impl FailedAttempt {
    /// The attempt that ended with `fault`.
    pub fn new(at_us: i64, duration_ms: u64, fault: &Fault) -> Self {
        Self { at_us, duration_ms, status: fault.status, error: excerpt(&redact(fault.whole()), LINE_MAX) }
    }

    /// The same for a delivery log, which customers read. It leaves out our own failures, and the advice.
    /// Those name our settings, and stay in `last_error`.
    pub fn at_endpoint(at_us: i64, duration_ms: u64, fault: &Fault) -> Self {
        let error =
            if fault.is_of_receiver() { fault.what_happened() } else { "the sender could not prepare the request" };
        Self { at_us, duration_ms, status: fault.status, error: excerpt(&redact(error), ENDPOINT_LINE_MAX) }
    }

    /// What a store appends to the column.
    pub fn line(&self) -> String {
        let mut line = String::new();
        for character in serde_json::to_string(self).unwrap_or_default().chars() {
            if character.is_ascii() {
                line.push(character);
            } else {
                line.extend(character.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
            }
        }
        line + "\n"
    }
}

/// The line of an attempt that succeeded.
pub fn success_line(at_us: i64, duration_ms: u64, status: u16) -> String {
    format!("{{\"at_us\":{at_us},\"duration_ms\":{duration_ms},\"status\":{status}}}\n")
}

/// As much of an error as fits into a line.
fn excerpt(error: &str, line_max: usize) -> String {
    let mut length = FRAME_MAX;
    let is_beyond = |(number, (_, character)): &(usize, (usize, char))| {
        length += match character {
            '"' | '\\' => 2,
            ' '..='~' => 1,
            _ => 6 * character.len_utf16(),
        };
        *number >= EXCERPT_MAX || length + 6 > line_max
    };
    let end = error.char_indices().enumerate().find(is_beyond);
    end.map_or_else(|| error.to_owned(), |(_, (end, _))| format!("{}…", &error[..end]))
}

/// The attempts that a column has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FailedAttempts {
    /// Oldest first.
    pub kept: Vec<FailedAttempt>,
    /// Attempts were dropped before this one of `kept`.
    pub gap_before: Option<usize>,
}

impl FailedAttempts {
    /// Reads the column.
    pub fn parse(column: &str) -> Self {
        let mut all = Self::default();
        for line in column.lines() {
            match serde_json::from_str(line) {
                Ok(attempt) => all.kept.push(attempt),
                Err(_) if serde_json::from_str::<serde_json::Value>(line).is_ok_and(|success| success.is_object()) => {}
                Err(_) => all.gap_before = Some(all.kept.len()),
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use crate::FaultCode;

    use super::*;

    #[test]
    fn a_line_is_short_ascii_and_reads_back() {
        for text in ["a", "\"", "é", "🙂", "\0", "\n"] {
            let fault = Fault::transient(FaultCode::Http(503), format!("HTTP 503: {}", text.repeat(5_000)));
            let attempt = FailedAttempt::new(i64::MIN, u64::MAX, &fault);
            let line = attempt.line();
            assert!(line.is_ascii() && line.len() <= LINE_MAX, "{line}");
            assert_eq!(attempt.status, Some(503));
            assert_eq!(FailedAttempts::parse(&line), FailedAttempts { kept: vec![attempt], gap_before: None });
        }
    }

    #[test]
    fn a_delivery_log_has_room_for_three_days_and_none_of_our_settings() {
        let logged = |fault: Fault| FailedAttempt::at_endpoint(i64::MAX, 30_000, &fault);
        assert!(logged(Fault::transient(FaultCode::Http(500), "ошибка".repeat(99))).line().len() * 24 < 8_000);
        let refused = Fault::transient("tls", "refused; twice").with_advice("check tls.certFrom").with_advice("or not");
        assert_eq!(refused.detail, "refused; twice; check tls.certFrom; or not");
        assert_eq!(logged(refused.tripping()).error, "refused; twice");
        assert!(!logged(Fault::transient(FaultCode::Transform, "canary")).error.contains("canary"));
    }

    #[test]
    fn an_error_is_redacted() {
        let fault = Fault::transient(FaultCode::Connect, "cannot reach https://app:canary-7731@example.com/");
        let attempt = FailedAttempt::new(0, 0, &fault);
        assert!(attempt.status.is_none() && attempt.error.starts_with("cannot reach"));
        assert!(!attempt.line().contains("canary"));
    }
}
