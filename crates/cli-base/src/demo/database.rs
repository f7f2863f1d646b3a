//! The SQLite file of the demo, as its application uses it.

use std::{path::Path, time::Duration};

use anyhow::Context;
use sqlx::{
    AssertSqlSafe, Sqlite, SqlitePool, Transaction,
    sqlite::{SqliteConnectOptions, SqliteJournalMode},
};

pub(super) struct Database(SqlitePool);

impl Database {
    pub(super) async fn open(path: &Path) -> anyhow::Result<Self> {
        let options = SqliteConnectOptions::new()
            .filename(path)
            .create_if_missing(true)
            .journal_mode(SqliteJournalMode::Wal)
            .busy_timeout(Duration::from_secs(10));
        let pool = SqlitePool::connect_with(options).await;
        Ok(Self(pool.with_context(|| format!("cannot open {}", path.display()))?))
    }

    /// Runs a statement, and commits it.
    pub(super) async fn execute(&self, sql: &str, values: &[&str]) -> sqlx::Result<()> {
        self.begin_with(sql, values).await?.commit().await
    }

    /// Runs a statement and rolls it back, as an application does when its business change fails.
    pub(super) async fn roll_back(&self, sql: &str, values: &[&str]) -> sqlx::Result<()> {
        self.begin_with(sql, values).await?.rollback().await
    }

    pub(super) async fn close(&self) {
        self.0.close().await;
    }

    async fn begin_with(&self, sql: &str, values: &[&str]) -> sqlx::Result<Transaction<'static, Sqlite>> {
        let mut query = sqlx::query(AssertSqlSafe(sql));
        for value in values {
            query = query.bind(*value);
        }
        let mut transaction = self.0.begin_with("BEGIN IMMEDIATE").await?;
        query.execute(&mut *transaction).await?;
        Ok(transaction)
    }
}
