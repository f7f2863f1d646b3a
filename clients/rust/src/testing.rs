//! Inbox and outbox for the tests of an application.

use std::{collections::BTreeMap, future::Future};

use uuid::Uuid;

use crate::{BoxError, Dialect, InboxDatabase, Statement, Value};

/// A database that [`TestTables`] can read. Features of this crate implement it for the pools of `sqlx`.
pub trait TestDatabase: InboxDatabase {
    /// Runs a query with one column of text, and returns its rows.
    fn query_texts(&self, statement: Statement) -> impl Future<Output = Result<Vec<String>, BoxError>> + Send;
}

/// A message as a Source would store it. The default of `idempotency_key` is a new one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub struct ReceivedMessage {
    pub source: String,
    pub payload: serde_json::Value,
    pub idempotency_key: Option<String>,
    pub aggregate_id: Option<String>,
    pub event_type: Option<String>,
    pub headers: BTreeMap<String, String>,
}

/// The content of a message in the outbox. A tombstone has empty bytes and no content type.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub struct PublishedMessage {
    pub topic: String,
    pub key: Option<String>,
    pub payload: serde_json::Value,
    pub headers: BTreeMap<String, String>,
    pub bytes: Option<Vec<u8>>,
    pub content_type: Option<String>,
}

/// Inbox and outbox for the tests of your application, without QueueBox itself. Use it only on a test database.
#[derive(Debug, Clone)]
pub struct TestTables<D> {
    database: D,
    /// The quoted schema with a dot, or nothing.
    prefix: String,
}

impl<D: TestDatabase> TestTables<D> {
    /// Creates the schema and the tables, unless they exist. Without a schema, it uses that of the connection.
    ///
    /// # Errors
    /// When the schema is invalid or one of SQLite, or a statement fails.
    pub async fn create(database: D, schema: Option<&str>) -> Result<Self, BoxError> {
        let file = match D::DIALECT {
            Dialect::PostgreSql => include_str!("../sql/testing/postgresql.sql"),
            Dialect::MySql => include_str!("../sql/testing/mysql.sql"),
            Dialect::Sqlite if schema.is_none() => include_str!("../sql/testing/sqlite.sql"),
            Dialect::Sqlite => return Err("schema: not supported for tests on SQLite: remove it".into()),
        };
        let tables = Self { database, prefix: D::DIALECT.table(schema, "")? };
        if let Some(schema) = tables.prefix.strip_suffix('.') {
            tables.run(&format!("CREATE SCHEMA IF NOT EXISTS {schema}"), Vec::new()).await?;
        }
        for sql in file.split(";\n") {
            tables.run(sql, Vec::new()).await?;
        }
        Ok(tables)
    }

    /// Deletes all messages of inbox and outbox.
    ///
    /// # Errors
    /// When a statement fails.
    pub async fn clear(&self) -> Result<(), BoxError> {
        self.run("DELETE FROM inbox", Vec::new()).await?;
        self.run("DELETE FROM outbox", Vec::new()).await
    }

    /// Inserts a message. The worker's `handle_due` then runs your handler.
    ///
    /// # Errors
    /// When the source is empty, or the database refuses the message.
    pub async fn receive(&self, message: ReceivedMessage) -> Result<(), BoxError> {
        if message.source.is_empty() {
            return Err("source: required".into());
        }
        let [source, key, aggregate, kind, payload, headers] = [1, 2, 3, 4, 5, 6].map(|n| D::DIALECT.parameter(n));
        let cast = if D::DIALECT == Dialect::PostgreSql { "::jsonb" } else { "" };
        let sql = format!(
            "INSERT INTO inbox (consumption, source, idempotency_key, aggregate_id, event_type, payload, headers) \
             VALUES ('pull', {source}, {key}, NULLIF({aggregate}, ''), NULLIF({kind}, ''), {payload}{cast}, {headers}{cast})"
        );
        let values = [
            message.source,
            message.idempotency_key.unwrap_or_else(|| Uuid::now_v7().to_string()),
            message.aggregate_id.unwrap_or_default(),
            message.event_type.unwrap_or_default(),
            message.payload.to_string(),
            serde_json::to_string(&message.headers)?,
        ];
        self.run(&sql, values.map(Value::Text).into()).await
    }

    /// Lists the outbox in order.
    ///
    /// # Errors
    /// When the query fails.
    pub async fn published(&self) -> Result<Vec<PublishedMessage>, BoxError> {
        let row = match D::DIALECT {
            Dialect::PostgreSql => {
                "json_build_array(topic, key, payload, headers, content_type, encode(payload_bytes, 'hex'))::text"
            }
            Dialect::MySql => {
                // MariaDB refuses to mix the collations of these columns.
                "CONVERT(JSON_ARRAY(topic COLLATE utf8mb4_bin, `key`, JSON_EXTRACT(payload, '$'), \
                 JSON_EXTRACT(headers, '$'), content_type, HEX(payload_bytes)) USING utf8mb4)"
            }
            Dialect::Sqlite => {
                "json_array(topic, key, json(payload), json(headers), content_type, \
                 CASE WHEN payload_bytes IS NOT NULL THEN hex(payload_bytes) END)"
            }
        };
        let select = self.statement(&format!("SELECT {row} FROM outbox ORDER BY sequence"), Vec::new());
        self.database.query_texts(select).await?.iter().map(|row| decode(row)).collect()
    }

    async fn run(&self, sql: &str, values: Vec<Value>) -> Result<(), BoxError> {
        self.database.execute(self.statement(sql, values)).await.map(drop)
    }

    /// Puts the schema in front of the tables and of the outbox's sequence.
    fn statement(&self, sql: &str, values: Vec<Value>) -> Statement {
        let mut sql = sql.to_owned();
        for (before, name) in [(' ', "inbox"), (' ', "outbox"), ('\'', "outbox")] {
            sql = sql.replace(&format!("{before}{name}"), &format!("{before}{}{name}", self.prefix));
        }
        Statement { sql, values }
    }
}

fn decode(row: &str) -> Result<PublishedMessage, BoxError> {
    let (topic, key, payload, headers, content_type, hex): (_, _, _, _, _, Option<String>) = serde_json::from_str(row)?;
    let bytes = hex.map(|hex| (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16)).collect());
    let content_type = Option::<String>::filter(content_type, |it| it != crate::outbox::TOMBSTONE);
    Ok(PublishedMessage { topic, key, payload, headers, bytes: bytes.transpose()?, content_type })
}
