//! What a body is that is not JSON in UTF-8. The bytes decide, since senders often declare a wrong `Content-Type`.

use bytes::Bytes;
use queuebox_core::{headers, ports::Received};

use crate::json::{Limits, scan};

pub(super) const CONTENT_TYPE: &str = "Content-Type";
pub(super) const JSON: &str = "application/json";

/// Whether the sender declares this type, with any parameters.
pub(super) fn has_media_type(received: &Received, media_type: &str) -> bool {
    let declared = headers::last(&received.headers, CONTENT_TYPE).and_then(|value| value.split(';').next());
    declared.is_some_and(|declared| declared.trim().eq_ignore_ascii_case(media_type))
}

/// RFC 8259 lets a parser skip the mark, and Windows tools write it.
pub(super) fn without_byte_order_mark(body: Bytes) -> Bytes {
    if body.starts_with(b"\xef\xbb\xbf") { body.slice(3..) } else { body }
}

/// What the body is and what to send instead, or `None` if it may be JSON with a mistake. At `offset` it stops being JSON.
pub(super) fn explain(body: &[u8], offset: usize) -> Option<&'static str> {
    let (before, after) = body.split_at_checked(offset)?;
    Some(match body.trim_ascii_start() {
        [] => "the body is empty",
        [0x1f, 0x8b, ..] => "the body is compressed with gzip; send it uncompressed",
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] | [b'{' | b'[', 0, 0, 0, ..] | [0, 0, 0, b'{' | b'[', ..] => {
            "the body is UTF-32; send UTF-8"
        }
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [b'{' | b'[', 0, ..] | [0, b'{' | b'[', ..] => {
            "the body is UTF-16; send UTF-8"
        }
        [b'<', ..] => "the body is XML or HTML; send application/json",
        [b'-', b'-', ..] if is_multipart(body) => "the body is a multipart form; send application/json",
        [b'{' | b'[', ..] if std::str::from_utf8(body).is_err() => {
            "the body is in another encoding, such as ISO-8859-1; send UTF-8"
        }
        _ if std::str::from_utf8(body).is_err() => "the body is binary or in another encoding; send JSON in UTF-8",
        text if is_form(text) => "the body is a form; send application/json",
        _ if matches!(after, [b'{' | b'[', ..]) && scan(before, Limits::default(), &mut ()).is_ok() => {
            "the body contains several JSON values (NDJSON); send each by itself"
        }
        _ => return None,
    })
}

/// [`explain`] for the sender of a webhook, which may compress its body and gets no dead letter to look at.
pub(super) fn explain_to_sender(body: &[u8], offset: usize) -> String {
    if body.starts_with(&[0x1f, 0x8b]) {
        return "the body is compressed with gzip; set the header Content-Encoding: gzip".to_owned();
    }
    if let Some(format) = explain(body, offset) {
        return format.to_owned();
    }
    if offset >= body.len() {
        return "the text ends before its value is complete".to_owned();
    }
    let before = String::from_utf8_lossy(&body[..offset]);
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|character| *character != '\n').count() + 1;
    format!("unexpected text at line {line}, column {column}")
}

fn is_multipart(body: &[u8]) -> bool {
    let second_line = body.trim_ascii_start().split(|byte| *byte == b'\n').nth(1).unwrap_or_default();
    second_line.get(..8).is_some_and(|start| start.eq_ignore_ascii_case(b"content-"))
}

/// It begins with `name=`.
fn is_form(body: &[u8]) -> bool {
    let name = body.iter().take_while(|byte| byte.is_ascii_alphanumeric() || b"_-.%[]".contains(byte)).count();
    body.first().is_some_and(u8::is_ascii_alphabetic) && body.get(name) == Some(&b'=')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Unusable;

    fn explained(body: &[u8]) -> Option<&'static str> {
        let Err(Unusable::NotJson { offset }) = scan(body, Limits::default(), &mut ()) else { panic!("{body:?}") };
        explain(body, offset)
    }

    #[test]
    fn other_encodings_and_formats_are_named() {
        for (body, named) in [
            (&b""[..], "empty"),
            (b"\r\n", "empty"),
            (b"\xff\xfe{\0}\0", "UTF-16"),
            (b"{\0}\0", "UTF-16"),
            (b"\0{\0}", "UTF-16"),
            (b"\xff\xfe\0\0{\0\0\0", "UTF-32"),
            (b"{\"name\":\"Zo\xeb\"}", "ISO-8859-1"),
            (b"\x1f\x8b\x08\0", "gzip"),
            (b"\x08\x96\x01", "binary"),
            (b"<?xml version=\"1.0\"?><a/>", "XML"),
            (b"payload=%7B%7D", "a form"),
            (b"--x\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n1\r\n--x--", "multipart"),
            (b"{\"id\":1}\n{\"id\":2}\n", "NDJSON"),
        ] {
            assert!(explained(body).is_some_and(|text| text.contains(named)), "{body:?}: {:?}", explained(body));
        }
    }

    #[test]
    fn json_with_a_mistake_is_not_taken_for_something_else() {
        for body in ["{", "{\"a\":1} x", "{\"a\":1 {", "[a=1]", "{'a':'b=c'}", "--1", "no json"] {
            assert_eq!(explained(body.as_bytes()), None, "{body}");
        }
    }
}
