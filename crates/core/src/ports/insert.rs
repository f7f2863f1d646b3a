//! New messages for the outbox, as an application would insert them. For `queuebox send`.

use async_trait::async_trait;
use uuid::Uuid;

use crate::Fault;

/// The columns that an application fills. All others get their defaults.
#[derive(Debug, Clone, Copy)]
pub struct NewMessage<'a> {
    /// `id`.
    pub id: Uuid,
    /// `topic`.
    pub topic: &'a str,
    /// `key`; empty = none.
    pub key: &'a str,
    /// JSON text.
    pub payload: &'a str,
    /// JSON text of an object of strings.
    pub headers: &'a str,
    /// `payload_bytes` and `content_type`, for a message that has them.
    pub binary: Option<(&'a [u8], Option<&'a str>)>,
}

/// An outbox that takes messages.
#[async_trait]
pub trait Insert: Send + Sync + 'static {
    /// Inserts and commits one message.
    async fn insert(&self, message: NewMessage<'_>) -> Result<(), Fault>;
}
