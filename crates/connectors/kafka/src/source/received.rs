//! A Kafka record as the intake takes it (contract 6.2, 6.3).

use std::panic::{AssertUnwindSafe, catch_unwind};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use queuebox_core::{
    headers::{RECEIVED_TOMBSTONE, RECEIVED_TOPIC},
    ports::{Received, source::TOMBSTONE},
};
use rdkafka::message::{BorrowedMessage, Header, Headers, Message};

/// What the intake gets. A record without a body (a tombstone) has an empty one, which is no JSON and so becomes a dead row
/// (contract 6.4), unless the Source stores bytes.
pub(super) fn received(record: &BorrowedMessage<'_>) -> Received {
    let is_tombstone = record.payload().is_none();
    let (headers, problem) = record.headers().map(|all| headers(all.count(), |at| all.try_get(at))).unwrap_or_default();
    let mut received = Received {
        body: Bytes::copy_from_slice(record.payload().unwrap_or_default()),
        headers,
        record_key: record.key().filter(|key| !key.is_empty()).map(key_text),
        published_at_us: record.timestamp().to_millis().filter(|ms| *ms >= 0).map(|ms| ms.saturating_mul(1000)),
        position: Some(format!("{}/{}/{}", record.topic(), record.partition(), record.offset())),
        undecodable: problem.or(is_tombstone.then(|| TOMBSTONE.to_owned())),
        ..Received::default()
    };
    received.set_origin(RECEIVED_TOPIC, record.topic());
    received.set_origin(RECEIVED_TOMBSTONE, if is_tombstone { "true" } else { "" });
    received
}

/// The headers that can be read, and why one is left out. The library panics on a name that is not UTF-8.
fn headers<'r>(
    count: usize,
    get: impl Fn(usize) -> Option<Header<'r, &'r [u8]>>,
) -> (Vec<(String, String)>, Option<String>) {
    let (mut headers, mut problem) = (Vec::with_capacity(count), None);
    for index in 0..count {
        match catch_unwind(AssertUnwindSafe(|| get(index))).ok().flatten() {
            Some(header) => headers.push((header.key.to_owned(), text(header.value.unwrap_or_default()))),
            None => problem = problem.or_else(|| Some(format!("the name of header {} is not UTF-8", index + 1))),
        }
    }
    (headers, problem)
}

/// Bytes as contract 6.3 says: as text when they are UTF-8, else `base64:` and the encoding.
fn text(bytes: &[u8]) -> String {
    std::str::from_utf8(bytes).map_or_else(|_| encoded(bytes), str::to_owned)
}

/// The bytes of a number are often valid UTF-8, but no key of the inbox may contain U+0000.
fn key_text(key: &[u8]) -> String {
    if key.contains(&0) { encoded(key) } else { text(key) }
}

fn encoded(bytes: &[u8]) -> String {
    format!("base64:{}", STANDARD.encode(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_with_an_unreadable_name_is_reported() {
        let names: [&[u8]; 3] = [b"a", b"M\xfcller", b"b"];
        // As the library reads a name.
        let get = |at: usize| Some(Header { key: std::str::from_utf8(names[at]).unwrap(), value: Some(&b"1"[..]) });
        let (read, problem) = headers(names.len(), get);
        assert_eq!(read, ["a", "b"].map(|name| (name.to_owned(), "1".to_owned())));
        assert_eq!(problem.as_deref(), Some("the name of header 2 is not UTF-8"));
    }

    #[test]
    fn bytes_that_are_no_text_are_encoded() {
        assert_eq!(text("grün".as_bytes()), "grün");
        assert_eq!(text(&[0xff, 0x00]), "base64:/wA=");
        assert_eq!(key_text(b"order-7"), "order-7");
        assert_eq!(key_text(&7_i64.to_be_bytes()), "base64:AAAAAAAAAAc=");
    }
}
