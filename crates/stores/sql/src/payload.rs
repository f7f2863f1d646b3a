//! How a payload is stored: JSON in `payload`, or bytes in `payload_bytes` with their `content_type`.
//!
//! `payload` cannot be NULL in QueueBox's tables, and two databases would rewrite a table to change that. So it holds JSON's
//! `null` beside bytes, and a received message without a payload has empty bytes and no content type.

use queuebox_core::message::{Format, NewInboxRow, OCTET_STREAM, Payload};

/// Stands for the content type of bytes that count as JSON if they are valid JSON. Those are the values without a type in a
/// binary column `payload`, and JSON that is kept in `payload_bytes` because `payload` would change its numbers.
pub const UNTYPED: &str = "?";

/// The format as far as `{payload_format}` tells it: NULL for JSON, else the content type or an empty text.
pub(crate) fn declared(cell: Option<String>) -> Format {
    cell.map_or(Format::Json, |content_type| Format::Bytes(Some(content_type).filter(|text| !text.is_empty())))
}

/// The format, once the bytes are known.
pub(crate) fn format_of(declared: Format, bytes: &[u8]) -> Format {
    let is_json =
        || std::str::from_utf8(bytes).is_ok_and(|text| serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok());
    match declared {
        Format::Bytes(None) if bytes.is_empty() => Format::Absent,
        Format::Bytes(Some(text)) if text == UNTYPED && is_json() => Format::Json,
        Format::Bytes(Some(text)) if text == UNTYPED => Format::Bytes(None),
        known => known,
    }
}

/// The format of a payload that is not empty, and too large to be read.
pub(crate) fn format_of_unread(declared: Format) -> Format {
    match declared {
        Format::Bytes(Some(text)) if text == UNTYPED => Format::Bytes(None),
        known => known,
    }
}

/// A payload and its format as the engine gets them.
pub(crate) fn checked(payload: Payload, declared: Format) -> (Payload, Format) {
    match &payload {
        Payload::Loaded(bytes) if declared == Format::Json && std::str::from_utf8(bytes).is_err() => {
            (Payload::Unreadable("the payload is not UTF-8 text".to_owned()), declared)
        }
        Payload::Loaded(bytes) => {
            let format = format_of(declared, bytes);
            (payload, format)
        }
        _ => (payload, declared),
    }
}

/// What the column `payload` of a received message gets.
pub fn json(row: &NewInboxRow) -> &[u8] {
    if row.format == Format::Json { &row.payload } else { b"null" }
}

/// What its column `payload_bytes` gets.
pub fn bytes(row: &NewInboxRow) -> Option<&[u8]> {
    (row.format != Format::Json).then_some(&row.payload)
}

/// What its column `content_type` gets. Empty bytes need one, or they would count as no payload.
pub fn content_type(row: &NewInboxRow) -> Option<&str> {
    let is_empty = row.format == Format::Bytes(None) && row.payload.is_empty();
    row.format.content_type().or(is_empty.then_some(OCTET_STREAM))
}
