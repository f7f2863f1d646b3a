//! Inserts a message as an application would.

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    ports::insert::{Insert, NewMessage},
};
use queuebox_sql::Condition;

use crate::{SqlServerStore, values::Args};

const INSERT: &str = queuebox_sql::insert_message!("?1, ?2, CASE WHEN DATALENGTH(?3) > 0 THEN ?3 END, ?4, ?5");
const INSERT_BYTES: &str =
    queuebox_sql::insert_message!("?1, ?2, CASE WHEN DATALENGTH(?3) > 0 THEN ?3 END, ?4, ?5", "?6, NULLIF(?7, N'')");

#[async_trait]
impl Insert for SqlServerStore {
    async fn insert(&self, message: NewMessage<'_>) -> Result<(), Fault> {
        let NewMessage { id, topic, key, payload, headers, binary } = message;
        let args = Args::new().uuid(id).text(topic).text(key);
        let is_binary = self.templates.tables.get().optional.has(Condition::BinaryPayload);
        let args = if is_binary { args.binary(payload.as_bytes()) } else { args.text(payload) }.text(headers);
        let (sql, args) = match binary {
            None => (INSERT, args),
            Some((bytes, content_type)) => (INSERT_BYTES, args.binary(bytes).text(content_type.unwrap_or_default())),
        };
        self.db.results(&self.sql(sql), args).await?;
        Ok(())
    }
}
