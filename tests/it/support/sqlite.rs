//! SQLite, for [`super::database`].

use std::path::{Path, PathBuf};

use async_trait::async_trait;
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, Column, Row, TypeInfo, ValueRef};

use super::{Bound, PATIENCE, database, statement::bound};

#[derive(Debug)]
pub struct Driver(sqlx::SqlitePool, PathBuf);

impl Driver {
    pub async fn open(path: &Path) -> Driver {
        let options = sqlx::sqlite::SqliteConnectOptions::new()
            .filename(path)
            .create_if_missing(true)
            .journal_mode(sqlx::sqlite::SqliteJournalMode::Wal)
            .busy_timeout(PATIENCE);
        let pool = sqlx::sqlite::SqlitePoolOptions::new().max_connections(8).connect_with(options).await;
        Driver(pool.unwrap(), path.to_owned())
    }
}

#[async_trait]
impl database::Driver for Driver {
    async fn execute(&self, sql: &str) -> Result<u64, sqlx::Error> {
        Ok(sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).execute(&self.0).await?.rows_affected())
    }

    async fn rows(&self, sql: &str) -> Result<Vec<Value>, sqlx::Error> {
        let rows = sqlx::query(AssertSqlSafe(sql.to_owned())).fetch_all(&self.0).await?;
        Ok(rows.iter().map(object).collect())
    }

    async fn begin(&self) -> Result<Box<dyn database::Transaction>, sqlx::Error> {
        Ok(Box::new(Transaction(self.0.begin_with("BEGIN IMMEDIATE").await?)))
    }

    async fn close(&self) {
        self.0.close().await;
    }

    fn manifest(&self) -> Value {
        json!({ "sqlite": { "path": self.1, "busyTimeout": "20s" } })
    }

    fn lanes(&self) -> i64 {
        1
    }
}

#[derive(Debug)]
struct Transaction(sqlx::Transaction<'static, sqlx::Sqlite>);

#[async_trait]
impl database::Transaction for Transaction {
    async fn execute(&mut self, sql: &str) -> Result<u64, sqlx::Error> {
        Ok(sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).execute(&mut *self.0).await?.rows_affected())
    }

    async fn execute_with(&mut self, sql: &str, values: &[Bound]) -> Result<u64, sqlx::Error> {
        Ok(bound!(sql, values).execute(&mut *self.0).await?.rows_affected())
    }

    async fn ids_with(&mut self, sql: &str, values: &[Bound]) -> Result<Vec<String>, sqlx::Error> {
        let rows = bound!(sql, values).fetch_all(&mut *self.0).await?;
        Ok(rows.iter().map(|row| row.get("id")).collect())
    }

    async fn commit(self: Box<Self>) -> Result<(), sqlx::Error> {
        self.0.commit().await
    }

    async fn rollback(self: Box<Self>) -> Result<(), sqlx::Error> {
        self.0.rollback().await
    }
}

/// A row by the names of its columns; JSON is stored as text.
fn object(row: &sqlx::sqlite::SqliteRow) -> Value {
    let cell = |column: &sqlx::sqlite::SqliteColumn| {
        let index = column.ordinal();
        let raw = row.try_get_raw(index).unwrap();
        if raw.is_null() {
            return Value::Null;
        }
        match raw.type_info().name() {
            "INTEGER" => json!(row.get::<i64, _>(index)),
            "REAL" => json!(row.get::<f64, _>(index)),
            "BLOB" => json!(row.get::<Vec<u8>, _>(index)),
            _ => {
                let text: String = row.get(index);
                let is_json = ["payload", "headers"].contains(&column.name());
                if is_json { serde_json::from_str(&text).unwrap() } else { Value::String(text) }
            }
        }
    };
    Value::Object(row.columns().iter().map(|column| (column.name().to_owned(), cell(column))).collect())
}
