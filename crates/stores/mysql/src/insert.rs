//! Inserts a message as an application would.

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    ports::insert::{Insert, NewMessage},
};

use crate::{MysqlStore, db::Args};

const INSERT: &str = queuebox_sql::insert_message!("?, ?, ?, ?, ?");
const INSERT_BYTES: &str = queuebox_sql::insert_message!("?, ?, ?, ?, ?", "?, ?");

#[async_trait]
impl Insert for MysqlStore {
    async fn insert(&self, message: NewMessage<'_>) -> Result<(), Fault> {
        let NewMessage { id, topic, key, payload, headers, binary } = message;
        let key = Some(key).filter(|key| !key.is_empty());
        let args = Args::new().uuid(id).bind(topic).bind(key).bind(payload).bind(headers);
        let (sql, args) = match binary {
            None => (INSERT, args),
            Some((bytes, content_type)) => (INSERT_BYTES, args.bind(bytes).bind(content_type)),
        };
        self.db.write(&self.sql(sql), args).await?;
        Ok(())
    }
}
