use std::{
    collections::BTreeMap,
    time::{SystemTime, UNIX_EPOCH},
};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{BoxError, database::ClaimedMessage, time};

/// A message that QueueBox received. `source` and `idempotency_key` identify it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Message {
    /// The id that QueueBox gave it, a UUID.
    pub id: String,
    /// The name of the Source that received it.
    pub source: String,
    /// What the sender calls it.
    pub idempotency_key: String,
    /// What it is about. Messages with the same one are handled one at a time.
    pub aggregate_id: Option<String>,
    /// What happened.
    pub event_type: Option<String>,
    /// The payload, which is JSON. [`Message::json`] reads it.
    pub payload: String,
    /// The headers that it was received with.
    pub headers: BTreeMap<String, String>,
    /// Connects it with other messages.
    pub correlation_id: Option<String>,
    /// The W3C trace context.
    pub trace_parent: Option<String>,
    /// When it was received.
    pub created_at: SystemTime,
    /// Failed attempts so far.
    pub attempt: u32,
}

impl Message {
    /// The value of a header. Unlike a key of `headers`, the name matches in any letter case.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(stored, _)| stored.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    /// Reads the payload.
    ///
    /// # Errors
    /// When the payload does not fit `T`.
    pub fn json<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        serde_json::from_str(&self.payload)
    }

    /// Reads the payload of a message whose Source has `payloadFormat: Bytes`. Returns the bytes, which a Kafka tombstone
    /// lacks, and their content type.
    ///
    /// # Errors
    /// When the Source stores JSON.
    pub fn bytes(&self) -> Result<(Option<Vec<u8>>, Option<String>), BoxError> {
        let stored: Value = self.json()?;
        let bytes = match stored.get("payloadBase64") {
            Some(Value::String(text)) => Some(BASE64.decode(text)?),
            Some(Value::Null) => None,
            _ => return Err("the payload is JSON: set payloadFormat of the Source to Bytes".into()),
        };
        Ok((bytes, stored["contentType"].as_str().map(str::to_owned)))
    }

    pub(crate) fn read(row: ClaimedMessage) -> Result<Self, BoxError> {
        let headers: BTreeMap<String, Value> =
            serde_json::from_str(&row.headers).map_err(|error| format!("headers: {error}"))?;
        let headers = headers.into_iter().filter_map(|(name, value)| match value {
            Value::Null => None,
            Value::String(text) => Some((name, text)),
            other => Some((name, other.to_string())),
        });
        let created_at =
            time::parse(&row.created_at).ok_or_else(|| format!("created_at: invalid time {:?}", row.created_at))?;
        Ok(Self {
            headers: headers.collect(),
            created_at,
            attempt: row.attempt.try_into().unwrap_or(u32::MAX),
            id: row.id,
            source: row.source,
            idempotency_key: row.idempotency_key,
            aggregate_id: row.aggregate_id,
            event_type: row.event_type,
            payload: row.payload,
            correlation_id: row.correlation_id,
            trace_parent: row.trace_parent,
        })
    }
}

/// A message without content, for tests of your handler.
impl Default for Message {
    fn default() -> Self {
        Self {
            id: String::new(),
            source: String::new(),
            idempotency_key: String::new(),
            aggregate_id: None,
            event_type: None,
            payload: "null".to_owned(),
            headers: BTreeMap::new(),
            correlation_id: None,
            trace_parent: None,
            created_at: UNIX_EPOCH,
            attempt: 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_decoded_and_json_is_no_bytes() {
        let read = |payload: &str| Message { payload: payload.to_owned(), ..Message::default() }.bytes().ok();
        let avro = r#"{"contentType": "avro/binary", "payloadBase64": "CAD/"}"#;
        assert_eq!(read(avro), Some((Some(vec![8, 0, 255]), Some("avro/binary".to_owned()))));
        assert_eq!(read(r#"{"contentType": null, "payloadBase64": null}"#), Some((None, None)));
        assert_eq!(read(r#"{"order": 7}"#), None);
    }
}
