//! Reads a request body within three limits: its size, its time, and the bytes of all bodies together.

use std::time::Duration;

use bytes::Bytes;
use http::{header, request::Parts};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};

use super::{
    answer::Answer,
    budget::{ByteBudget, Taken},
    header_case::HeaderCase,
};

/// How much of a refused body is still read, so that its sender receives the response instead of a connection
/// reset.
const DRAIN_BYTES_MAX: usize = 1 << 20;
/// A body that has announced at most this length is read to its end.
const DRAIN_LENGTH_MAX: u64 = 64 << 20;
const DRAIN_TIME_MAX: Duration = Duration::from_secs(2);

/// A complete body. Its bytes count towards the limit until it is dropped.
pub(super) struct Held {
    pub(super) bytes: Bytes,
    pub(super) taken: Taken,
}

impl Held {
    pub(super) fn bytes(&self) -> &Bytes {
        debug_assert!(self.taken.bytes >= self.bytes.len(), "every byte is accounted for");
        &self.bytes
    }
}

/// Reads `body` to its end, or returns the response that refuses it.
pub(super) async fn read(
    body: &mut Incoming,
    limit: usize,
    within: Duration,
    budget: &ByteBudget,
) -> Result<Held, Answer> {
    tokio::time::timeout(within, collect(body, limit, Taken::of(budget))).await.unwrap_or(Err(Answer::TimedOut))
}

async fn collect(body: &mut Incoming, limit: usize, mut taken: Taken) -> Result<Held, Answer> {
    let mut first = Bytes::new();
    let mut rest = Vec::new();
    let length_max = body.size_hint().upper().and_then(|length| usize::try_from(length).ok()).unwrap_or(limit);
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| {
            tracing::debug!(error = %crate::client::chain(&error), "request body broke off");
            Answer::BadRequest("Request body is malformed".to_owned())
        })?;
        let Ok(data) = frame.into_data() else { continue };
        if taken.bytes + data.len() > limit {
            return Err(Answer::TooLarge(limit));
        }
        if !taken.grow(data.len()) {
            return Err(Answer::TooManyBytes);
        }
        if first.is_empty() && rest.is_empty() {
            // Most bodies arrive in one piece and are never copied.
            first = data;
        } else {
            if rest.is_empty() {
                rest.extend_from_slice(&std::mem::take(&mut first));
            }
            append(&mut rest, &data, length_max);
        }
    }
    let bytes = if rest.is_empty() { first } else { Bytes::from(rest) };
    Ok(Held { bytes, taken })
}

/// Adds to a body. Its capacity doubles as usual, but not beyond the length that it can reach.
pub(super) fn append(body: &mut Vec<u8>, data: &[u8], length_max: usize) {
    let length = body.len() + data.len();
    if length > body.capacity() {
        let capacity = (body.capacity() * 2).min(length_max).max(length);
        body.reserve_exact(capacity - body.len());
    }
    body.extend_from_slice(data);
}

/// Reads the rest of a refused body, within limits, while the response is sent. The request has not ended before
/// that: a stop waits for the response, and what arrives does not belong to a new request.
pub(super) fn drain_in_background(head: &Parts, mut body: Incoming, spelling: HeaderCase) {
    // A client that waits for "100 Continue" sends nothing after a refusal.
    if body.is_end_stream() || head.headers.contains_key(header::EXPECT) {
        return;
    }
    tokio::spawn(tokio::time::timeout(DRAIN_TIME_MAX, async move {
        let ends_soon = body.size_hint().upper().is_some_and(|length| length <= DRAIN_LENGTH_MAX);
        let mut drained = 0;
        while let Some(Ok(frame)) = body.frame().await {
            drained += frame.data_ref().map_or(0, Bytes::len);
            if drained > DRAIN_BYTES_MAX && !ends_soon {
                break;
            }
        }
        drop(spelling);
    }));
}
