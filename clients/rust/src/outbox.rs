use std::{collections::BTreeMap, time::SystemTime};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use serde::Serialize;
use uuid::Uuid;

use crate::{
    Dialect, PublishError,
    database::{OutboxConnection, Statement, Value},
    finite,
};

/// The `content_type` of a tombstone.
pub(crate) const TOMBSTONE: &str = "tombstone";

/// A message for the outbox.
///
/// ```
/// # use queuebox_inbox::OutboxMessage;
/// let message = OutboxMessage::new("order.created", serde_json::json!({"order": 7})).key("customer-7");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "`publish` writes it"]
pub struct OutboxMessage<P> {
    topic: String,
    payload: P,
    bytes: Option<Vec<u8>>,
    content_type: Option<String>,
    key: Option<String>,
    headers: BTreeMap<String, String>,
    scheduled_at: Option<SystemTime>,
    max_attempts: Option<u32>,
    id: Option<String>,
    trace_parent: Option<String>,
    schema: Option<String>,
}

impl OutboxMessage<()> {
    /// A message whose payload is sent unchanged, with a content type such as `application/x-protobuf`.
    pub fn bytes(topic: impl Into<String>, payload: impl Into<Vec<u8>>, content_type: impl Into<String>) -> Self {
        // Empty bytes without a content type would be a tombstone.
        let content_type = Some(content_type.into()).filter(|text| !text.is_empty());
        let content_type = content_type.unwrap_or_else(|| "application/octet-stream".to_owned());
        Self { bytes: Some(payload.into()), content_type: Some(content_type), ..Self::new(topic, ()) }
    }

    /// A message without a payload, which deletes its key from a compacted Kafka topic.
    pub fn tombstone(topic: impl Into<String>) -> Self {
        Self { bytes: Some(Vec::new()), ..Self::new(topic, ()) }
    }
}

impl<P: Serialize> OutboxMessage<P> {
    /// A message with a topic of up to 255 characters, which routes match. The payload is written as JSON.
    pub fn new(topic: impl Into<String>, payload: P) -> Self {
        Self {
            topic: topic.into(),
            payload,
            bytes: None,
            content_type: None,
            key: None,
            headers: BTreeMap::new(),
            scheduled_at: None,
            max_attempts: None,
            id: None,
            trace_parent: None,
            schema: None,
        }
    }

    /// Messages with the same key are delivered in order.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Adds a header.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.headers.insert(name.into(), value.into());
        self
    }

    /// Delivers it not before this time.
    pub fn scheduled_at(mut self, time: SystemTime) -> Self {
        self.scheduled_at = Some(time);
        self
    }

    /// Gives up after this number of failed attempts.
    pub fn max_attempts(mut self, attempts: u32) -> Self {
        self.max_attempts = Some(attempts);
        self
    }

    /// Sets the UUID that receivers get as `X-Message-Id`. Default a new one.
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.id = Some(id.into());
        self
    }

    /// Sets the W3C trace context.
    pub fn trace_parent(mut self, trace_parent: impl Into<String>) -> Self {
        self.trace_parent = Some(trace_parent.into());
        self
    }

    /// Sets the schema of the outbox; on MySQL its database. Default: that of the connection.
    pub fn schema(mut self, schema: impl Into<String>) -> Self {
        self.schema = Some(schema.into());
        self
    }

    /// The statement, and the id of the message.
    fn insert(self, dialect: Dialect) -> Result<(Statement, String), PublishError> {
        // An application may only insert, so it cannot ask the database for the id.
        let id = self.id.unwrap_or_else(|| Uuid::now_v7().to_string());
        if self.topic.is_empty() {
            return Err(PublishError::NoTopic);
        }
        let outbox = dialect.table(self.schema.as_deref(), "outbox").map_err(PublishError::Schema)?;
        let json = |value: serde_json::Result<String>| value.map(Value::Text).map_err(PublishError::Payload);
        let headers = (!self.headers.is_empty()).then(|| json(serde_json::to_string(&self.headers))).transpose()?;
        let content_type = self.bytes.is_some().then(|| self.content_type.unwrap_or_else(|| TOMBSTONE.to_owned()));
        // A column, its type on PostgreSQL, and its value.
        let columns = [
            ("topic", "text", Some(Value::Text(self.topic))),
            ("payload", "jsonb", Some(json(finite::to_json(&self.payload))?)),
            ("key", "text", self.key.map(Value::Text)),
            ("headers", "jsonb", headers),
            ("scheduled_at", "timestamptz", self.scheduled_at.map(|time| Value::Text(dialect.time(time)))),
            ("max_attempts", "bigint", self.max_attempts.map(|attempts| Value::Integer(attempts.into()))),
            ("id", "uuid", Some(Value::Text(id.clone()))),
            ("trace_parent", "text", self.trace_parent.map(Value::Text)),
            ("content_type", "text", content_type.map(Value::Text)),
            ("payload_bytes", "bytea", self.bytes.as_deref().map(hex).map(Value::Text)),
        ];
        let (mut names, mut places, mut values) = (Vec::new(), Vec::new(), Vec::new());
        for (name, kind, value) in columns {
            let Some(mut value) = value else { continue };
            let mut place = dialect.parameter(values.len() + 1);
            // On MySQL, text beyond ASCII would depend on the connection's character set.
            match &mut value {
                Value::Text(text) if dialect == Dialect::MySql && !text.is_ascii() => {
                    *text = BASE64.encode(&text);
                    place = format!("CONVERT(FROM_BASE64({place}) USING utf8mb4)");
                }
                _ => {}
            }
            values.push(value);
            places.push(match (dialect, kind) {
                (Dialect::PostgreSql, "bytea") => format!("decode({place}, 'hex')"),
                (Dialect::PostgreSql, _) => format!("CAST({place} AS {kind})"),
                (_, "bytea") => format!("unhex({place})"),
                _ => place,
            });
            // MySQL reserves the name "key".
            names.push(if dialect == Dialect::MySql { format!("`{name}`") } else { name.to_owned() });
        }
        let (names, places) = (names.join(", "), places.join(", "));
        Ok((Statement { sql: format!("INSERT INTO {outbox} ({names}) VALUES ({places})"), values }, id))
    }
}

/// Drivers only have to bind texts and integers.
fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
}

/// Writes a message to the outbox in your open transaction and returns its id. QueueBox delivers it after you have committed.
///
/// ```no_run
/// # #[cfg(feature = "sqlx-postgres")]
/// # async fn place(pool: sqlx::PgPool) -> Result<(), Box<dyn std::error::Error>> {
/// use queuebox_inbox::{OutboxMessage, publish};
///
/// let mut tx = pool.begin().await?;
/// sqlx::query("UPDATE orders SET status = 'placed' WHERE id = 7").execute(&mut *tx).await?;
/// publish(&mut *tx, OutboxMessage::new("order.created", serde_json::json!({"order": 7}))).await?;
/// tx.commit().await?;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// When the topic is empty, the schema is invalid, the payload cannot be written as JSON, as with NaN in it, or the database
/// refuses the message.
pub async fn publish<C, P>(connection: &mut C, message: OutboxMessage<P>) -> Result<String, PublishError>
where
    C: OutboxConnection + ?Sized,
    P: Serialize,
{
    let (insert, id) = message.insert(C::DIALECT)?;
    connection.execute(insert).await.map_err(PublishError::Database)?;
    Ok(id)
}
