//! Tells a repeat from another message with the same default key (contract 6.2).
//!
//! `$.id` is the key of broker messages unless a Source says otherwise, but it often names an order and not the event.
//! So with this key, only a message with the same body is a duplicate. Any other is stored as a dead letter, under a key
//! that contains the digest of its body. When the broker delivers it again, it is a duplicate of that dead letter.
//!
//! A row keeps the digest of its body as received in a header, because a transform, the database or the application may
//! change the payload. When in doubt there is a conflict: a dead letter too many loses nothing.

use queuebox_core::{
    headers,
    message::{DeadCode, NewInboxRow},
    ports::inbox::StoredMessage,
};
use serde_json::{Number, Value};

use crate::attributes::{KEY_CHARACTERS_MAX, digest};

/// The stored header with the digest of the body. It is not forwarded.
pub(crate) const BODY_DIGEST: &str = queuebox_core::ports::erasure::BODY_DIGEST;

/// Larger payloads are compared by their bytes only: a parsed one takes many times its size.
const PARSED_BYTES_MAX: usize = 256 << 10;

/// The digest of the body of a row with a default key. `None` for other rows, and for the dead letter of a conflict.
pub(super) fn digest_to_compare(row: &NewInboxRow) -> Option<String> {
    body_digest(&row.headers).filter(|digest| !row.idempotency_key.ends_with(digest))
}

fn body_digest(column: &str) -> Option<String> {
    headers::last(&headers::parse(column).ok()?, BODY_DIGEST).map(str::to_owned)
}

/// Whether `row`, whose body has `digest`, repeats `stored`.
pub(super) fn is_repeat(row: &NewInboxRow, digest: &str, stored: &StoredMessage, has_transform: bool) -> bool {
    match body_digest(&stored.headers) {
        Some(stored) if stored == digest => true,
        // The transform may have removed the difference.
        Some(_) if has_transform => false,
        _ if row.payload.len().max(stored.payload.len()) > PARSED_BYTES_MAX => row.payload == stored.payload,
        // The sender may have written the same value in another way, or the row has no digest.
        _ => match (serde_json::from_slice(&row.payload), serde_json::from_str(&stored.payload)) {
            (Ok(ours), Ok(stored)) => is_same(&ours, &stored),
            _ => false,
        },
    }
}

/// The dead letter for a row whose key belongs to `stored`.
pub(super) fn dead_letter(mut row: NewInboxRow, body_digest: &str, stored: Option<&StoredMessage>) -> NewInboxRow {
    let key = row.idempotency_key;
    // Counted in the unit of the strictest database.
    let fits = key.encode_utf16().count() + 1 + body_digest.len() <= KEY_CHARACTERS_MAX;
    row.idempotency_key = format!("{}:{body_digest}", if fits { key } else { digest(key.as_bytes()) });
    let other = stored.map_or_else(|| "a deleted message".to_owned(), |stored| format!("message {}", stored.id));
    // A body that the transform rejected keeps that code, so that a replay does not send it unasked.
    row.dead.get_or_insert_with(|| {
        DeadCode::KeyConflict.because(&format!(
            "{other} has the same $.id and another body: set idempotencyKeyPath to a value that differs for every \
             event, or to [] for the id of the broker, and replay this message"
        ))
    });
    row
}

/// Equal as JSON, however a database orders members and writes numbers.
fn is_same(one: &Value, two: &Value) -> bool {
    match (one, two) {
        (Value::Number(one), Value::Number(two)) => is_same_number(one, two),
        (Value::Array(one), Value::Array(two)) => {
            one.len() == two.len() && one.iter().zip(two).all(|(one, two)| is_same(one, two))
        }
        (Value::Object(one), Value::Object(two)) => {
            one.len() == two.len() && one.iter().all(|(name, one)| two.get(name).is_some_and(|two| is_same(one, two)))
        }
        _ => one == two,
    }
}

/// `1.50` is `1.5`. Numbers with more digits than a double has must be written alike.
fn is_same_number(one: &Number, two: &Number) -> bool {
    let exact = |number: &Number| number.as_f64().filter(|_| crate::json::survives_double(&number.to_string()));
    one == two || exact(one).is_some_and(|one| Some(one) == exact(two))
}
