//! Changes a row that the database has refused, until it is a dead letter that the database takes.
//!
//! The database does not say which value it refuses. So the row gives up one thing after the other, and after the last
//! step it has only ASCII, which every encoding holds. No step loses a byte of the body.

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use queuebox_core::{
    Fault, headers,
    message::{DeadCode, Format, NewInboxRow},
};

use super::{
    prepare::{in_base64, wrapped},
    refused::body_of,
};
use crate::{
    inbox::attributes::{DIGEST, digest},
    json,
};

/// Takes the first step that changes the row. Returns false if none does, so that the row is not the cause of `fault`.
pub(super) fn reduce(row: &mut NewInboxRow, fault: &Fault) -> bool {
    wrap_payload(row, fault) || encode_payload(row) || encode_texts(row) || remove_keys(row, fault)
}

fn code(row: &NewInboxRow) -> Option<DeadCode> {
    row.dead.as_deref().and_then(DeadCode::of)
}

/// Whether the payload may have a character that an encoding lacks. PostgreSQL resolves the escapes of JSON.
fn may_exceed_ascii(row: &NewInboxRow) -> bool {
    row.format == Format::Json && (!row.payload.is_ascii() || row.payload.windows(2).any(|pair| pair == br"\u"))
}

/// Makes the payload a string in an object. The code `not_json` tells a replay so. A dead letter of another kind keeps its
/// code and its payload if it can.
fn wrap_payload(row: &mut NewInboxRow, fault: &Fault) -> bool {
    let reason = match (code(row), &row.dead) {
        (_, None) => fault.whole().to_owned(),
        (Some(DeadCode::NotJson | DeadCode::RefusedWebhook), _) => return false,
        (_, Some(earlier)) if may_exceed_ascii(row) => {
            format!("{}; it was a dead letter already: {earlier}", fault.whole())
        }
        (_, Some(_)) => return false,
    };
    row.payload = wrapped(&row.payload);
    row.format = Format::Json;
    row.dead = Some(DeadCode::NotJson.because(&reason));
    true
}

/// Replaces the string of a wrapped payload by its base64.
fn encode_payload(row: &mut NewInboxRow) -> bool {
    let needs_encoding = may_exceed_ascii(row);
    if needs_encoding {
        row.payload = in_base64(&body_of(&row.payload));
    }
    needs_encoding
}

/// Leaves only ASCII in the headers and the error.
fn encode_texts(row: &mut NewInboxRow) -> bool {
    if row.headers.is_ascii() && row.dead.as_deref().is_none_or(str::is_ascii) {
        return false;
    }
    let encoded = |text: String| if text.is_ascii() { text } else { format!("base64:{}", BASE64.encode(text)) };
    let stored = headers::parse(&row.headers).unwrap_or_default();
    let stored: Vec<_> = stored.into_iter().map(|(name, value)| (encoded(name), encoded(value))).collect();
    row.headers = json::object_of_strings(&stored);
    row.dead = row.dead.as_deref().map(ascii);
    true
}

/// Removes the attributes that are not ASCII. If there are none, it removes all, because a constraint may refuse any. The
/// idempotency key is replaced by its digest instead.
fn remove_keys(row: &mut NewInboxRow, fault: &Fault) -> bool {
    let is_request = code(row) == Some(DeadCode::RefusedWebhook);
    let columns =
        [&mut row.aggregate_id, &mut row.event_type, &mut row.topic, &mut row.correlation_id, &mut row.trace_parent];
    let is_all_ascii =
        row.idempotency_key.is_ascii() && columns.iter().all(|it| it.as_deref().is_none_or(str::is_ascii));
    let is_suspect = |text: &str| is_all_ascii || !text.is_ascii();
    let mut is_changed = false;
    for column in columns {
        is_changed |= column.take_if(|text| is_suspect(text)).is_some();
    }
    // The key of a refused webhook is a digest already, and a replay needs its code.
    if is_request {
        return is_changed;
    }
    let is_digest = row.idempotency_key.starts_with(DIGEST) && row.idempotency_key.is_ascii();
    if !is_digest && is_suspect(&row.idempotency_key) {
        row.idempotency_key = digest(row.idempotency_key.as_bytes());
        is_changed = true;
    }
    if is_changed {
        row.dead = Some(ascii(&DeadCode::BadKey.because(fault.whole())));
    }
    is_changed
}

fn ascii(text: &str) -> String {
    text.replace(|character: char| !character.is_ascii(), "?")
}
