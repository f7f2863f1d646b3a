//! Inserts a message as an application would.

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    ports::insert::{Insert, NewMessage},
};

use crate::{SqliteStore, classify};

const INSERT: &str = queuebox_sql::insert_message!("?1, ?2, NULLIF(?3, ''), ?4, ?5");
const INSERT_BYTES: &str = queuebox_sql::insert_message!("?1, ?2, NULLIF(?3, ''), ?4, ?5", "?6, ?7");

#[async_trait]
impl Insert for SqliteStore {
    async fn insert(&self, message: NewMessage<'_>) -> Result<(), Fault> {
        let NewMessage { id, topic, key, payload, headers, binary } = message;
        let mut session = self.write(None).await?;
        let sql = self.sql(if binary.is_some() { INSERT_BYTES } else { INSERT });
        let mut query = sqlx::query(sql).bind(id.to_string()).bind(topic).bind(key).bind(payload).bind(headers);
        if let Some((bytes, content_type)) = binary {
            query = query.bind(bytes).bind(content_type);
        }
        query.execute(session.connection()).await.map_err(|error| classify(&error))?;
        session.commit().await
    }
}
