//! The declared type of a body, and the words for one that is not JSON.

use bytes::Bytes;
use queuebox_core::{headers, ports::Received};

pub(super) const CONTENT_TYPE: &str = "Content-Type";
pub(super) const JSON: &str = "application/json";

/// RFC 6838 allows 127 characters for each half of a type, but no type in use comes close.
const MEDIA_TYPE_MAX: usize = 100;

/// The declared type without its parameters.
fn media_type(received: &Received) -> Option<&str> {
    headers::last(&received.headers, CONTENT_TYPE)?.split(';').next().map(str::trim)
}

/// Whether the sender declares this type, with any parameters.
pub(super) fn has_media_type(received: &Received, wanted: &str) -> bool {
    media_type(received).is_some_and(|declared| declared.eq_ignore_ascii_case(wanted))
}

/// RFC 8259 lets a parser skip the mark, and Windows tools write it.
pub(super) fn without_byte_order_mark(body: Bytes) -> Bytes {
    if body.starts_with(b"\xef\xbb\xbf") { body.slice(3..) } else { body }
}

/// Names the declared type of a body that is not JSON, as the end of an error. It is empty for a sender that claims JSON.
fn declaration(received: &Received) -> String {
    let is_type = |text: &&str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"/+-.".contains(&byte);
        text.len() <= MEDIA_TYPE_MAX && text.contains('/') && text.bytes().all(is_allowed)
    };
    let other = media_type(received).filter(is_type).filter(|declared| !declared.eq_ignore_ascii_case(JSON));
    other.map(|declared| format!(" (its Content-Type is {declared})")).unwrap_or_default()
}

/// Says why a body is not JSON. It stops being JSON at `offset`.
pub(super) fn mistake(received: &Received, offset: usize) -> String {
    place(&received.body, offset) + &declaration(received)
}

fn place(body: &[u8], offset: usize) -> String {
    if std::str::from_utf8(body).is_err() {
        return "the body is not UTF-8".to_owned();
    }
    if offset >= body.len() {
        return "the text ends before its value is complete".to_owned();
    }
    let before = String::from_utf8_lossy(&body[..offset]);
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|character| *character != '\n').count() + 1;
    format!("unexpected text at line {line}, column {column}")
}
