//! Inserts a message as an application would.

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    ports::insert::{Insert, NewMessage},
};
use queuebox_sql::Condition;

use crate::{PostgresStore, db::Args};

const INSERT: &str = queuebox_sql::insert_message!(
    "$1, $2::text{as_topic}, NULLIF($3::text, ''){as_key}, {optional binary_payload | $4 | $4::text::json}, $5::text::json"
);
const INSERT_BYTES: &str = queuebox_sql::insert_message!(
    "$1, $2::text{as_topic}, NULLIF($3::text, ''){as_key}, {optional binary_payload | $4 | $4::text::json}, $5::text::json",
    "$6, $7"
);

#[async_trait]
impl Insert for PostgresStore {
    async fn insert(&self, message: NewMessage<'_>) -> Result<(), Fault> {
        let NewMessage { id, topic, key, payload, headers, binary } = message;
        let args = Args::new().bind(id).bind(topic).bind(key);
        let is_binary = self.tables.get().optional.has(Condition::BinaryPayload);
        let args = if is_binary { args.bind(payload.as_bytes()) } else { args.bind(payload) }.bind(headers);
        let (sql, args) = match binary {
            None => (INSERT, args),
            Some((bytes, content_type)) => (INSERT_BYTES, args.bind(bytes).bind(content_type)),
        };
        self.db.rows(&self.sql(sql), args).await?;
        Ok(())
    }
}
