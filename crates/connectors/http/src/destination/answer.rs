//! What a response means: status, `Retry-After`, and the part of its body that helps (contract 7.5, 7.6).

use std::time::{Duration, SystemTime};

use http::{HeaderMap, StatusCode, header, response};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use queuebox_core::{Class, Fault, FaultCode, Signal, redact::redact_with, settings::StatusRule};
use url::Url;

use super::status_name;

/// Longer responses are not read to their end. Their connection is closed instead of kept.
const DRAIN_BYTES_MAX: usize = 64 * 1024;
/// Bytes read beyond the part that is kept, at most, to recognize a secret that the cut would split.
const MARGIN_BYTES_MAX: usize = 16 * 1024;

/// The first part of a body.
pub(super) struct Kept {
    pub(super) bytes: Vec<u8>,
    /// The body went on beyond `bytes`.
    pub(super) is_cut: bool,
    /// The response was read to its end, so the connection can be used again.
    pub(super) is_whole: bool,
}

impl Kept {
    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes).trim().to_owned()
    }

    /// Returns at most `bytes_max` bytes of text without `secrets`. The body must have been read with [`margin`] in
    /// addition.
    pub(super) fn redacted(&self, bytes_max: usize, secrets: &[&str]) -> String {
        let mut text = redact_with(&self.text(), secrets);
        // The cut may have split a secret, whose first part would not be recognized.
        let end = if self.is_cut { text.len().saturating_sub(margin(secrets)) } else { text.len() };
        text.truncate(text.floor_char_boundary(end.min(bytes_max)));
        // One line, so that a receiver cannot write lines of its own into a log or a list.
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

/// The longest form in which one of `secrets` can occur: with every byte escaped, as in `\u002B`.
fn margin(secrets: &[&str]) -> usize {
    secrets.iter().map(|secret| secret.len() * 6).max().unwrap_or(0).min(MARGIN_BYTES_MAX)
}

/// Reads `body` to its end, at most [`DRAIN_BYTES_MAX`] or `keep`, and keeps the first `keep` bytes. A response that breaks
/// off is not an error, since its status has arrived.
pub(super) async fn read(body: &mut Incoming, keep: usize) -> Kept {
    read_on(body, Vec::new(), keep, DRAIN_BYTES_MAX.max(keep.saturating_add(1))).await
}

/// Continues a body that began with `bytes`, until its end or until at least `enough` bytes have arrived.
pub(super) async fn read_on(body: &mut Incoming, bytes: Vec<u8>, keep: usize, enough: usize) -> Kept {
    let mut seen = bytes.len();
    let mut kept = Kept { bytes, is_cut: false, is_whole: body.is_end_stream() };
    while !kept.is_whole && seen < enough {
        match body.frame().await {
            None => kept.is_whole = true,
            Some(Err(_)) => return kept,
            Some(Ok(frame)) => {
                if let Ok(data) = frame.into_data() {
                    seen += data.len();
                    let room = keep.saturating_sub(kept.bytes.len()).min(data.len());
                    kept.bytes.extend_from_slice(&data[..room]);
                    kept.is_cut |= room < data.len();
                }
                kept.is_whole = body.is_end_stream();
            }
        }
    }
    kept
}

/// What is needed to judge a response that is not 2xx.
pub(super) struct Rule<'a> {
    pub(super) permanent: &'a [StatusRule],
    /// `None` for a secret. A redirect could repeat it in a form that is not recognized, so its target is not shown.
    pub(super) url: Option<&'a Url>,
    /// The URL has no placeholders.
    pub(super) is_url_fixed: bool,
    /// Values that must not appear in the text.
    pub(super) secrets: Vec<&'a str>,
    /// Bytes of the body to show.
    pub(super) body_bytes_max: usize,
}

impl Rule<'_> {
    /// Bytes of the body to read.
    pub(super) fn keep(&self) -> usize {
        self.body_bytes_max + margin(&self.secrets)
    }

    pub(super) fn fault(&self, head: &response::Parts, body: &Result<Kept, String>) -> Fault {
        let status = head.status;
        let code = FaultCode::Http(status.as_u16());
        let mut detail = status_name(status);
        if let Some(location) = self.location(head) {
            let location = redact_with(location.as_str(), &self.secrets);
            detail.push_str(&format!(" to {location} (redirects are never followed)"));
        } else if self.url.is_none() && status.is_redirection() {
            detail.push_str(" (redirects are never followed)");
        }
        let summary = status_name(status);
        let body = match body {
            Ok(kept) => kept.redacted(self.body_bytes_max, &self.secrets),
            Err(reason) => reason.clone(),
        };
        if !body.is_empty() {
            detail.push_str(": ");
            detail.push_str(&body);
        }
        let is_too_large = status == StatusCode::PAYLOAD_TOO_LARGE;
        if self.permanent.iter().any(|rule| rule.covers(status)) {
            // The manifest blames the message for this status, however many messages get it.
            let signal = match Signal::of_status(status.as_u16()) {
                Signal::Rejected(_) => Signal::None,
                other => other,
            };
            return Fault { is_too_large, signal, ..Fault::new(Class::Refused, code, detail).summarized(summary) };
        }
        let throttled = matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE);
        let class = if throttled { Class::Throttled } else { Class::Transient };
        let mut fault = Fault::new(class, code, detail).summarized(summary);
        if throttled {
            fault.retry_after = requested_pause(&head.headers);
        }
        Fault { is_too_large, ..fault.judged_by_status(status.as_u16(), self.is_url_fixed) }
    }

    /// Target of a redirect, without user information, query and fragment, since these may contain secrets.
    fn location(&self, head: &response::Parts) -> Option<Url> {
        let text = head.headers.get(header::LOCATION).filter(|_| head.status.is_redirection())?;
        let mut location = self.url?.join(text.to_str().ok()?).ok()?;
        location.set_query(None);
        location.set_fragment(None);
        // Both fail only for URLs that cannot have user information.
        let _ = location.set_username("");
        let _ = location.set_password(None);
        Some(location)
    }
}

/// The [`retry_after`] of a response that has just come.
pub(super) fn requested_pause(headers: &HeaderMap) -> Option<Duration> {
    retry_after(headers, jiff::Timestamp::now().try_into().ok()?)
}

/// The time that a valid `Retry-After` asks for, in seconds or as an HTTP date. Invalid and past values are
/// ignored. A date is compared with the response's own `Date` if it has one, so that our clock need not be right.
fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let date = headers.get(header::DATE).and_then(|value| value.to_str().ok());
    let now = date.and_then(|text| httpdate::parse_http_date(text).ok()).unwrap_or(now);
    headers
        .get_all(header::RETRY_AFTER)
        .iter()
        .filter_map(|value| pause(value.to_str().ok()?.trim(), now))
        .max()
        .filter(|pause| !pause.is_zero())
}

fn pause(text: &str, now: SystemTime) -> Option<Duration> {
    // The standard has only whole seconds, but Shopify sends `2.0`.
    if text.splitn(2, '.').all(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit())) {
        // A number with too many digits is still a number. The engine limits it.
        return Some(Duration::try_from_secs_f64(text.parse().ok()?).unwrap_or(Duration::from_secs(u64::MAX)));
    }
    httpdate::parse_http_date(text).ok()?.duration_since(now).ok()
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    const NOW: &str = "Sun, 06 Nov 1994 08:49:37 GMT";

    fn asked(values: &[&str]) -> Option<Duration> {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(header::RETRY_AFTER, HeaderValue::from_str(value).unwrap());
        }
        retry_after(&headers, httpdate::parse_http_date(NOW).unwrap())
    }

    /// The values of case D16.
    #[test]
    fn retry_after_values() {
        let seconds = |n| Some(Duration::from_secs(n));
        assert_eq!(asked(&["5"]), seconds(5));
        assert_eq!(asked(&["Sun, 06 Nov 1994 08:49:42 GMT"]), seconds(5));
        assert_eq!(asked(&["Sun, 06 Nov 1994 08:49:36 GMT"]), None);
        assert_eq!(asked(&["99999999999999999999"]), seconds(u64::MAX));
        assert_eq!(asked(&["3", "8"]), seconds(8));
        assert_eq!(asked(&["3", "junk"]), seconds(3));
        assert_eq!(asked(&["1.5"]), Some(Duration::from_millis(1_500)));
        for ignored in ["0", "-1", "abc", "1e9", "", "1.", "1.5.0", "+5", "0x10"] {
            assert_eq!(asked(&[ignored]), None, "{ignored}");
        }
    }

    #[test]
    fn a_date_is_compared_with_the_answers_own_clock() {
        let mut headers = HeaderMap::new();
        headers.insert(header::DATE, HeaderValue::from_static("Sun, 06 Nov 1994 09:00:00 GMT"));
        headers.insert(header::RETRY_AFTER, HeaderValue::from_static("Sun, 06 Nov 1994 09:00:07 GMT"));
        assert_eq!(retry_after(&headers, httpdate::parse_http_date(NOW).unwrap()), Some(Duration::from_secs(7)));
    }

    #[test]
    fn a_class_never_covers_the_statuses_that_ask_for_another_try() {
        for code in [408, 425, 429] {
            let status = StatusCode::from_u16(code).unwrap();
            assert!(!StatusRule::ClientErrors.covers(status));
            assert!(StatusRule::Exactly(code).covers(status));
        }
        assert!(StatusRule::ClientErrors.covers(StatusCode::NOT_FOUND));
        assert!(!StatusRule::ClientErrors.covers(StatusCode::BAD_GATEWAY));
    }
}
