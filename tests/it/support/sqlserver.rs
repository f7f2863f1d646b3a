//! SQL Server, for [`super::database`].

use std::{
    fmt,
    sync::{Arc, Mutex},
};

use async_trait::async_trait;
use jiff::{ToSpan, civil};
use queuebox_conformance::dialect::SqlServerDialect;
use queuebox_testkit::{SqlServer, SqlServerConnection};
use serde_json::{Value, json};
use tiberius::{ColumnData, Query, Row, time::DateTime2};

use super::{Bound, database};

/// Connections that no statement uses now, of one database.
#[derive(Clone)]
pub struct Driver {
    server: SqlServer,
    database: String,
    idle: Arc<Mutex<Vec<SqlServerConnection>>>,
}

impl fmt::Debug for Driver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Driver({})", self.database)
    }
}

/// The trait has the errors of the other drivers.
fn failed(error: impl fmt::Display) -> sqlx::Error {
    sqlx::Error::Protocol(error.to_string())
}

impl Driver {
    /// The database that a URL of the test server names.
    pub async fn connect(url: &str) -> Driver {
        let server = queuebox_testkit::sqlserver().await;
        let database = url.rsplit('/').next().unwrap().split('?').next().unwrap().to_owned();
        Driver { server, database, idle: Arc::default() }
    }

    async fn connection(&self) -> Result<SqlServerConnection, sqlx::Error> {
        let idle = self.idle.lock().unwrap().pop();
        match idle {
            Some(idle) => Ok(idle),
            None => self.server.connect(&self.database).await.map_err(|error| failed(format!("{error:#}"))),
        }
    }

    /// A connection is used again only after a clean answer.
    fn put_back(&self, connection: SqlServerConnection) {
        self.idle.lock().unwrap().push(connection);
    }
}

#[async_trait]
impl database::Driver for Driver {
    async fn execute(&self, sql: &str) -> Result<u64, sqlx::Error> {
        let mut connection = self.connection().await?;
        let changed = execute(&mut connection, sql, &[]).await?;
        self.put_back(connection);
        Ok(changed)
    }

    async fn rows(&self, sql: &str) -> Result<Vec<Value>, sqlx::Error> {
        let mut connection = self.connection().await?;
        let rows = rows(&mut connection, sql, &[]).await?;
        self.put_back(connection);
        Ok(rows.iter().map(object).collect())
    }

    async fn begin(&self) -> Result<Box<dyn database::Transaction>, sqlx::Error> {
        let mut connection = self.connection().await?;
        batch(&mut connection, "BEGIN TRANSACTION").await?;
        Ok(Box::new(Transaction { connection, driver: self.clone() }))
    }

    async fn ids_with(&self, sql: &str, values: &[Bound]) -> Result<Vec<String>, sqlx::Error> {
        let mut connection = self.connection().await?;
        let rows = rows(&mut connection, sql, values).await?;
        self.put_back(connection);
        Ok(ids(&rows))
    }

    async fn close(&self) {
        self.idle.lock().unwrap().clear();
    }

    fn manifest(&self) -> Value {
        json!({ "sqlserver": { "urlFrom": { "env": "DATABASE_URL" } } })
    }
}

/// Its connection ends with it, unless it is committed or rolled back.
#[derive(Debug)]
struct Transaction {
    connection: SqlServerConnection,
    driver: Driver,
}

#[async_trait]
impl database::Transaction for Transaction {
    async fn execute(&mut self, sql: &str) -> Result<u64, sqlx::Error> {
        execute(&mut self.connection, sql, &[]).await
    }

    async fn execute_with(&mut self, sql: &str, values: &[Bound]) -> Result<u64, sqlx::Error> {
        execute(&mut self.connection, sql, values).await
    }

    async fn ids_with(&mut self, sql: &str, values: &[Bound]) -> Result<Vec<String>, sqlx::Error> {
        Ok(ids(&rows(&mut self.connection, sql, values).await?))
    }

    async fn commit(mut self: Box<Self>) -> Result<(), sqlx::Error> {
        batch(&mut self.connection, "COMMIT TRANSACTION").await?;
        self.driver.put_back(self.connection);
        Ok(())
    }

    async fn rollback(mut self: Box<Self>) -> Result<(), sqlx::Error> {
        batch(&mut self.connection, "ROLLBACK TRANSACTION").await?;
        self.driver.put_back(self.connection);
        Ok(())
    }
}

fn query<'a>(sql: &str, values: &[Bound]) -> Query<'a> {
    let mut sql = SqlServerDialect::with_unicode_texts(sql);
    // The driver sends a null without a type, which Babelfish does not know.
    for (index, _) in values.iter().enumerate().filter(|(_, value)| matches!(value, Bound::Null)) {
        sql = sql.replace(&format!("@P{}", index + 1), "NULL");
    }
    let mut query = Query::new(sql);
    for value in values {
        match value {
            Bound::Text(text) => query.bind(text.clone()),
            Bound::Number(number) => query.bind(*number),
            Bound::Null => query.bind(0),
        }
    }
    query
}

async fn execute(connection: &mut SqlServerConnection, sql: &str, values: &[Bound]) -> Result<u64, sqlx::Error> {
    Ok(query(sql, values).execute(connection).await.map_err(failed)?.total())
}

async fn rows(connection: &mut SqlServerConnection, sql: &str, values: &[Bound]) -> Result<Vec<Row>, sqlx::Error> {
    let results = query(sql, values).query(connection).await.map_err(failed)?.into_results().await.map_err(failed)?;
    Ok(results.into_iter().flatten().collect())
}

fn ids(rows: &[Row]) -> Vec<String> {
    rows.iter().map(|row| row.get::<uuid::Uuid, _>("id").unwrap().to_string()).collect()
}

/// What begins or ends a transaction must not be a procedure call, as a statement with parameters is.
async fn batch(connection: &mut SqlServerConnection, sql: &str) -> Result<(), sqlx::Error> {
    connection.simple_query(sql).await.map_err(failed)?.into_results().await.map_err(failed)?;
    Ok(())
}

/// A row by the names of its columns.
fn object(row: &Row) -> Value {
    let cell = |name: &str, cell: &ColumnData<'_>| match cell {
        ColumnData::String(Some(text)) if ["payload", "headers"].contains(&name) => serde_json::from_str(text).unwrap(),
        ColumnData::String(text) => json!(text),
        ColumnData::Guid(id) => json!(id.map(|id| id.to_string())),
        ColumnData::I32(number) => json!(number),
        ColumnData::I64(number) => json!(number),
        ColumnData::Bit(bit) => json!(bit),
        ColumnData::Binary(bytes) => json!(bytes),
        ColumnData::DateTime2(at) => json!(at.map(time)),
        other => panic!("convert {name}: {other:?}"),
    };
    Value::Object(row.cells().map(|(column, data)| (column.name().to_owned(), cell(column.name(), data))).collect())
}

fn time(at: DateTime2) -> String {
    let nanoseconds = at.time().increments() * 10_u64.pow(9 - u32::from(at.time().scale()));
    let day = civil::date(1, 1, 1) + i64::from(at.date().days()).days();
    format!("{}Z", day.at(0, 0, 0, 0) + (nanoseconds as i64).nanoseconds())
}
