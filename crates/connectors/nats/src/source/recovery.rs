//! After a pull has failed: looks for a message that the client library cannot parse.
//!
//! The library ends the connection at such a message, and does not say why. So the unacknowledged messages are read
//! again through the JetStream API. One that cannot be parsed is stored as a dead letter and acknowledged. The others
//! are given back, so that they come at once and in order, not after `ackWait`.

use std::time::Duration;

use async_nats::jetstream::{AckKind, consumer::Info};
use queuebox_core::ports::{Admission, Intake};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::raw::{self, Raw};
use crate::link::Link;

/// Maximum number of messages that are read in addition to one for each unacknowledged message.
const ACKNOWLEDGED_MAX: usize = 1000;

/// Time limit for reading one message. The server does not respond to a request that is forbidden.
const READ_MAX: Duration = Duration::from_secs(3);

/// What the search found.
pub(super) enum Found {
    /// All messages can be parsed, so the pull failed for another reason.
    Nothing,
    /// At least one message is a dead letter now.
    Undecodable,
    /// The messages could not be read, for this reason.
    Unknown(String),
}

/// Searches from the oldest unacknowledged message of the durable on.
///
/// # Errors
/// A message could not be stored, or the connection failed.
pub(super) async fn search(link: &Link, durable: &Info, intake: &dyn Intake) -> Result<Found, String> {
    let filters = super::durable::filters(&durable.config);
    let subjects = if let [only] = filters[..] { only } else { ">" };
    let (mut neighbours, mut found) = (Vec::new(), Found::Nothing);
    let mut next = durable.ack_floor.stream_sequence + 1;
    for _ in 0..durable.num_ack_pending + ACKNOWLEDGED_MAX {
        let message = match read(link, &durable.stream_name, next, subjects).await {
            Ok(Some(message)) if message.sequence <= durable.delivered.stream_sequence => message,
            Ok(_) => break,
            Err(reason) => return Ok(Found::Unknown(reason)),
        };
        next = message.sequence + 1;
        if !filters.is_empty() && !filters.iter().any(|filter| raw::matches(filter, &message.subject)) {
            continue;
        }
        if message.received.undecodable.is_none() {
            neighbours.push(message.sequence);
            continue;
        }
        match intake.admit(vec![message.received]).await.pop() {
            Some(Admission::Stored(_) | Admission::Duplicate | Admission::Filtered) => {}
            Some(Admission::Failed(fault)) => {
                return Err(format!("cannot store message {}: {fault}", message.sequence));
            }
            _ => return Err(format!("cannot store message {}", message.sequence)),
        }
        acknowledge(link, durable, message.sequence, AckKind::Ack).await?;
        found = Found::Undecodable;
    }
    if let Found::Undecodable = found {
        // The server ignores this for a message that is acknowledged.
        for sequence in neighbours {
            acknowledge(link, durable, sequence, AckKind::Nak(None)).await?;
        }
    }
    Ok(found)
}

/// The first message from `sequence` on.
async fn read(link: &Link, stream: &str, sequence: u64, subjects: &str) -> Result<Option<Raw>, String> {
    let (subject, request) = (format!("STREAM.MSG.GET.{stream}"), json!({"seq": sequence, "next_by_subj": subjects}));
    let response: Value = timeout(READ_MAX, link.context.request(subject, &request))
        .await
        .map_err(|_| "no response".to_owned())?
        .map_err(|error| error.to_string())?;
    match &response["error"] {
        Value::Null => Raw::parse(stream, &response["message"]).map(Some).ok_or_else(|| "invalid response".to_owned()),
        error if error["code"] == 404 => Ok(None),
        error => Err(error["description"].to_string()),
    }
}

/// Responds to a delivery without having it. The server finds it by its sequence in the stream, and confirms, so that the
/// next pull comes after it.
async fn acknowledge(link: &Link, durable: &Info, sequence: u64, kind: AckKind) -> Result<(), String> {
    link.client.request(ack_subject(durable, sequence), kind.into()).await.map(drop).map_err(|error| error.to_string())
}

/// Where the server takes the response to the delivery of this sequence of the stream.
pub(super) fn ack_subject(Info { stream_name, name, delivered, .. }: &Info, sequence: u64) -> String {
    format!("$JS.ACK.{stream_name}.{name}.1.{sequence}.{}.0.0", delivered.consumer_sequence)
}
