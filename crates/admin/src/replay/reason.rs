//! Decides whether two messages failed for the same reason.

use queuebox_core::{ports::history::HistoryRow, redact::redact};
use sha2::{Digest as _, Sha256};

/// Number of characters of a reason to compare.
const REASON_MAX: usize = 200;

/// Words of dates and times.
const CALENDAR: [&str; 21] = [
    "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun", "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep",
    "Oct", "Nov", "Dec", "AM", "PM",
];

/// The part that two errors of different messages have in common, if their reason is the same: the words and the first
/// status, without times, numbers, ids and e-mail addresses.
pub(super) fn reason(error: &str) -> String {
    let parts = error.split(|letter: char| !letter.is_alphanumeric() && !"-_.+%@".contains(letter));
    let words = parts.filter(|part| !part.contains('@')).flat_map(|part| part.split(['.', '+', '%']));
    let (mut kept, mut before, mut has_status) = (Vec::new(), "", false);
    for word in words.filter(|word| word.contains(char::is_alphanumeric)) {
        let is_status = !has_status && is_status(before, word);
        has_status |= is_status;
        if is_status || !(word.contains(char::is_numeric) || CALENDAR.contains(&word) || is_id(before, word)) {
            kept.push(word);
        }
        before = word;
    }
    kept.join(" ").chars().take(REASON_MAX).collect()
}

fn is_status(before: &str, word: &str) -> bool {
    matches!(before, "HTTP" | "status") && word.len() == 3 && word.bytes().all(|digit| digit.is_ascii_digit())
}

/// An id that happens to have no digit: it follows a name like `requestId`, is hexadecimal, or changes its case more often
/// than a name in a program does.
fn is_id(before: &str, word: &str) -> bool {
    let is_named =
        before.eq_ignore_ascii_case("id") || ["Id", "ID", "_id", "-id"].iter().any(|end| before.ends_with(end));
    let is_hexadecimal = |part: &str| part.bytes().all(|digit| digit.is_ascii_hexdigit());
    let (prefix, last) = word.rsplit_once('_').unwrap_or(("", word));
    let capitals = last.chars().filter(|letter| letter.is_uppercase()).count();
    let is_mixed = capitals > 0 && last.contains(char::is_lowercase);
    last.len() >= 8
        && (is_named || is_hexadecimal(last) || (is_mixed && (!prefix.is_empty() || capitals * 3 > last.len())))
}

/// The [`reason`] of a row.
pub(super) fn reason_of(row: &HistoryRow) -> String {
    reason(&redact(row.last_error.as_deref().unwrap_or_default()))
}

/// A short name for a [`reason`].
pub(super) fn fingerprint(reason: &str) -> String {
    hex::encode(&Sha256::digest(reason)[..8])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_that_differ_in_ids_and_times_are_alike() {
        let one = "attempts: HTTP 500 Internal Server Error: order 70112 (id 8d7f-11aa) failed";
        assert_eq!(reason(one), reason("attempts: HTTP 500 Internal Server Error: order 9000 (id 1b2c-77ff) failed"));
        assert_ne!(reason(one), reason("attempts: HTTP 503 Service Unavailable: order 70112 (id 8d7f-11aa) failed"));
        for [one, other] in [
            [r#"{"timestamp":"2026-12-25T03:02:36.655+00:00"}"#, r#"{"timestamp":"2027-01-02T11:59:01.002-01:00"}"#],
            ["at Thu, 31 Dec 2026 11:59 PM", "at Fri, 1 Jan 2027 0:01 AM"],
            ["customer ada@example.com not found", "customer b.o+b@mail.example not found"],
            ["order 7 has 120 items", "order 4711 has 3 items"],
            ["see req_RdByputjPMhOno", "see req_8d7fA1zzzzzzzz"],
            ["trace RdByputjPMhOno, deadbeef", "trace a1, 0123abcd"],
            [r#"{"requestId":"qwhzkrtp"}"#, r#"{"requestId":"a7hzkrtp"}"#],
        ] {
            assert_eq!(reason(&format!("HTTP 500: {one}")), reason(&format!("HTTP 500: {other}")));
        }
    }

    #[test]
    fn words_and_statuses_tell_reasons_apart() {
        for [one, other] in [
            ["HTTP 520", "HTTP 521"],
            ["status 404", "status 409"],
            ["HTTP 500: NullPointerException", "HTTP 500: IllegalStateException"],
            ["HTTP 422: unknown_customer", "HTTP 422: unknown_currency"],
            ["HTTP 422: id missing", "HTTP 422: id unknown"],
        ] {
            assert_ne!(reason(one), reason(other));
        }
    }
}
