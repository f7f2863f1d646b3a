//! A message as the JetStream API returns it, in JSON. That way it can be read whatever its headers are.

use base64::{Engine, engine::general_purpose::STANDARD};
use queuebox_core::{headers, ports::Received};
use serde_json::Value;

/// A message of a stream.
pub(super) struct Raw {
    pub(super) sequence: u64,
    pub(super) subject: String,
    /// With `undecodable` if the client library cannot parse it as a delivery.
    pub(super) received: Received,
}

impl Raw {
    /// Reads the member `message` of a response to `STREAM.MSG.GET`.
    pub(super) fn parse(stream: &str, message: &Value) -> Option<Self> {
        let bytes = |name: &str| STANDARD.decode(message[name].as_str().unwrap_or_default()).ok();
        let (sequence, subject) = (message["seq"].as_u64()?, message["subject"].as_str()?.to_owned());
        let (headers, problem) = parse_headers(&bytes("hdrs")?);
        // The server has replaced the bytes that are not UTF-8.
        let in_subject = subject.contains('\u{fffd}').then(|| "the subject is not UTF-8".to_owned());
        let has_space = subject.contains(char::is_whitespace) && !headers.is_empty();
        let in_subject = in_subject.or_else(|| has_space.then(|| "the subject contains whitespace".to_owned()));
        let time = message["time"].as_str().and_then(|time| time.parse::<jiff::Timestamp>().ok());
        let mut received = Received {
            body: bytes("data")?.into(),
            message_id: headers::last(&headers, "Nats-Msg-Id").map(str::to_owned),
            headers,
            published_at_us: time.map(jiff::Timestamp::as_microsecond),
            position: Some(format!("{stream}/{sequence}")),
            undecodable: problem
                .or(in_subject)
                .map(|problem| format!("message {sequence} of stream {stream}: {problem}")),
            ..Received::default()
        };
        received.set_origin(headers::RECEIVED_SUBJECT, &subject);
        Some(Self { sequence, subject, received })
    }
}

/// The headers that can be read, and the first thing that the client library would reject. So lines and white space
/// are what they are to that library. A value that is not UTF-8, or has a carriage return, becomes `base64:…`. A header
/// with an invalid name is left out, since it could not be sent on.
fn parse_headers(block: &[u8]) -> (Vec<(String, String)>, Option<String>) {
    let mut lines = block.split_inclusive(|byte| *byte == b'\n').map(without_line_end).peekable();
    let has_other_version = lines.next().is_some_and(|line| String::from_utf8_lossy(line).trim_end() != "NATS/1.0");
    let mut problem = has_other_version.then(|| "its headers do not begin with the line NATS/1.0".to_owned());
    let mut headers = Vec::new();
    while let Some(line) = lines.find(|line| !line.is_empty()) {
        let mut folded = Vec::new();
        while let Some(more) = lines.next_if(|next| String::from_utf8_lossy(next).starts_with(char::is_whitespace)) {
            folded.extend_from_slice(more);
        }
        let colon = line.iter().position(|byte| *byte == b':');
        let Some((name, value)) =
            colon.map(|at| line.split_at(at)).filter(|(name, _)| name.iter().all(u8::is_ascii_graphic))
        else {
            let name = &line[..colon.unwrap_or_default().min(60)];
            problem.get_or_insert_with(|| {
                format!("a header was left out for its invalid name \"{}\"", name.escape_ascii())
            });
            continue;
        };
        let (name, value) = (String::from_utf8_lossy(name).into_owned(), &value[1..]);
        let value = parse_value(value, &folded).unwrap_or_else(|reason| {
            problem.get_or_insert_with(|| format!("the header {name} {reason}"));
            format!("base64:{}", STANDARD.encode([value, &folded].concat().trim_ascii()))
        });
        headers.push((name, value));
    }
    (headers, problem)
}

fn without_line_end(line: &[u8]) -> &[u8] {
    line.strip_suffix(b"\r\n").or_else(|| line.strip_suffix(b"\n")).unwrap_or(line)
}

/// Joins the start of a value and its further lines, or says what is wrong with them.
fn parse_value(start: &[u8], folded: &[u8]) -> Result<String, &'static str> {
    let (Ok(start), Ok(folded)) = (str::from_utf8(start), str::from_utf8(folded)) else { return Err("is not UTF-8") };
    Ok([start.trim_start(), folded].concat().trim_end().replace('\r', " "))
}

/// Whether `subject` matches `filter`, which may have the wildcards `*` and `>`.
pub(super) fn matches(filter: &str, subject: &str) -> bool {
    let mut tokens = subject.split('.');
    for wanted in filter.split('.') {
        match tokens.next() {
            Some(_) if wanted == ">" => return true,
            Some(token) if wanted == "*" || wanted == token => {}
            _ => return false,
        }
    }
    tokens.next().is_none()
}

#[cfg(test)]
mod property_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_headers_that_the_client_library_rejects_are_a_problem() {
        for fine in ["", "NATS/1.0\r\n\r\n", "NATS/1.0\r\nA: ü\r\n folded\r\nB:\r\n\r\n"] {
            assert_eq!(parse_headers(fine.as_bytes()).1, None, "{fine}");
        }
        for odd in ["HTTP/1.1\r\nA: 1\r\n", "NATS/1.0 503\r\nA: 1\r\n", "NATS/1.0\r\nno colon\r\nA: 1\r\n"] {
            let (headers, problem) = parse_headers(odd.as_bytes());
            assert!(problem.is_some(), "{odd}");
            assert_eq!(headers, [("A".to_owned(), "1".to_owned())]);
        }
    }

    #[test]
    fn filters_match_whole_tokens() {
        assert!(matches(">", "a") && matches("a.*.c", "a.b.c") && matches("a.>", "a.b.c") && matches("a", "a"));
        assert!(!matches("a.>", "a") && !matches("a.*", "a.b.c") && !matches("a", "ab") && !matches("a.b", "a"));
    }
}
