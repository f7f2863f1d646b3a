//! One connection, with its parameters and its rows.

use std::{pin::Pin, time::Duration};

use anyhow::{Context as _, Result, anyhow, bail};
use queuebox_sqlserver::SqlServerConfig;
use sqlx::{
    AssertSqlSafe, Connection as _, Executor as _, MySqlConnection, PgConnection, Row as _, SqliteConnection,
    postgres::PgConnectOptions,
    sqlite::{SqliteConnectOptions, SqliteJournalMode},
};
use tiberius::ColumnData;

use crate::Kind;

/// How long a statement waits for another writer of a SQLite file.
const BUSY_TIMEOUT: Duration = Duration::from_secs(90);

type Call<'a, T> = Pin<Box<dyn Future<Output = Result<T>> + Send + 'a>>;

/// A connection of the database's own driver.
#[derive(Debug)]
pub enum Connection {
    Postgres(PgConnection),
    Mysql(MySqlConnection),
    Sqlite(SqliteConnection),
    SqlServer(Box<queuebox_sqlserver::Connection>),
}

/// A row as its driver returns it.
pub enum Row {
    Postgres(sqlx::postgres::PgRow),
    Mysql(sqlx::mysql::MySqlRow),
    Sqlite(sqlx::sqlite::SqliteRow),
    SqlServer(tiberius::Row),
}

/// A value that is bound to a parameter.
#[derive(Debug, Clone)]
pub enum Bound {
    Text(String),
    Number(i64),
    /// The NULL of a text.
    Null,
}

impl From<&str> for Bound {
    fn from(text: &str) -> Bound {
        Bound::Text(text.to_owned())
    }
}

impl From<i64> for Bound {
    fn from(number: i64) -> Bound {
        Bound::Number(number)
    }
}

/// Calls a method of sqlx. Without values the text is sent as it is, so it may have several statements.
macro_rules! call {
    ($connection:ident.$method:ident($sql:ident, $values:ident, $is_kept:expr)) => {
        if $values.is_empty() {
            $connection.$method(AssertSqlSafe($sql)).await?
        } else {
            let query = $values.iter().fold(sqlx::query(AssertSqlSafe($sql)), |query, value| match value {
                Bound::Text(text) => query.bind(text.as_str()),
                Bound::Number(number) => query.bind(*number),
                Bound::Null => query.bind(None::<&str>),
            });
            $connection.$method(query.persistent($is_kept)).await?
        }
    };
}

/// Reads a URL of PostgreSQL. The result lacks the driver's start-up parameter that PgBouncer refuses by default.
pub fn postgres_options(url: &str) -> Result<PgConnectOptions> {
    Ok(url.parse::<PgConnectOptions>()?.extra_float_digits(None))
}

impl Connection {
    /// Opens `sqlite:PATH`, `postgres://…`, `mysql://…` or `sqlserver://…`. A missing SQLite file is created.
    pub fn open(url: &str) -> Call<'_, Self> {
        Box::pin(async move {
            Ok(match Kind::of(url).context("unknown kind of database")? {
                Kind::Postgres => Self::Postgres(PgConnection::connect_with(&postgres_options(url)?).await?),
                Kind::Mysql => Self::Mysql(MySqlConnection::connect(url).await?),
                Kind::SqlServer => {
                    let connected = queuebox_sqlserver::connect(SqlServerConfig::from_url(url)?).await;
                    Self::SqlServer(Box::new(connected.map_err(|fault| anyhow!("{}", fault.detail))?))
                }
                Kind::Sqlite => {
                    let options = SqliteConnectOptions::new()
                        .filename(url.trim_start_matches("sqlite:"))
                        .create_if_missing(true)
                        .journal_mode(SqliteJournalMode::Wal)
                        .busy_timeout(BUSY_TIMEOUT);
                    Self::Sqlite(SqliteConnection::connect_with(&options).await?)
                }
            })
        })
    }

    /// Runs statements without parameters. On SQL Server, only this can begin or end a transaction.
    pub async fn run(&mut self, sql: &str) -> Result<()> {
        self.rows(sql, &[]).await.map(drop)
    }

    /// Returns the number of changed rows. Nothing stays prepared, so it works in a transaction behind a pooler.
    pub fn execute<'a>(&'a mut self, sql: &'a str, values: &'a [Bound]) -> Call<'a, u64> {
        Box::pin(async move {
            Ok(match self {
                Self::Postgres(it) => call!(it.execute(sql, values, false)).rows_affected(),
                Self::Mysql(it) => call!(it.execute(sql, values, false)).rows_affected(),
                Self::Sqlite(it) => call!(it.execute(sql, values, false)).rows_affected(),
                Self::SqlServer(it) => for_sqlserver(sql, values).execute(it).await?.total(),
            })
        })
    }

    /// Returns the rows of all results. A statement with values stays prepared.
    pub fn rows<'a>(&'a mut self, sql: &'a str, values: &'a [Bound]) -> Call<'a, Vec<Row>> {
        Box::pin(async move {
            Ok(match self {
                Self::Postgres(it) => call!(it.fetch_all(sql, values, true)).into_iter().map(Row::Postgres).collect(),
                Self::Mysql(it) => call!(it.fetch_all(sql, values, true)).into_iter().map(Row::Mysql).collect(),
                Self::Sqlite(it) => call!(it.fetch_all(sql, values, true)).into_iter().map(Row::Sqlite).collect(),
                Self::SqlServer(it) => {
                    let results = match values {
                        [] => it.simple_query(sql).await?,
                        _ => for_sqlserver(sql, values).query(it).await?,
                    };
                    results.into_results().await?.into_iter().flatten().map(Row::SqlServer).collect()
                }
            })
        })
    }

    /// Returns the number in the first column of the first row.
    pub async fn number(&mut self, sql: &str) -> Result<i64> {
        Ok(match self.rows(sql, &[]).await?.first().context("no row")? {
            Row::Postgres(row) => row.try_get(0)?,
            Row::Mysql(row) => row.try_get_unchecked(0)?,
            Row::Sqlite(row) => row.try_get(0)?,
            Row::SqlServer(row) => match row.cells().next() {
                Some((_, ColumnData::I32(number))) => number.unwrap_or(0).into(),
                Some((_, ColumnData::I64(number))) => number.unwrap_or(0),
                other => bail!("not a number: {other:?}"),
            },
        })
    }

    /// Ends the connection in order. A SQLite file is free afterwards.
    pub async fn close(self) {
        let _ = match self {
            Self::Postgres(it) => Box::pin(it.close()).await,
            Self::Mysql(it) => Box::pin(it.close()).await,
            Self::Sqlite(it) => Box::pin(it.close()).await,
            Self::SqlServer(_) => Ok(()),
        };
    }
}

fn for_sqlserver<'a>(sql: &str, values: &'a [Bound]) -> tiberius::Query<'a> {
    let mut sql = sql.to_owned();
    // The driver sends a null without a type, which Babelfish does not know.
    for (index, _) in values.iter().enumerate().filter(|(_, value)| matches!(value, Bound::Null)) {
        sql = sql.replace(&format!("@P{}", index + 1), "NULL");
    }
    let mut query = tiberius::Query::new(sql);
    for value in values {
        match value {
            Bound::Text(text) => query.bind(text.as_str()),
            Bound::Number(number) => query.bind(*number),
            Bound::Null => query.bind(0),
        }
    }
    query
}

/// Whether a statement has lost a deadlock, and may run again.
pub fn is_deadlock(error: &anyhow::Error) -> bool {
    if let Some(sqlx::Error::Database(error)) = error.downcast_ref() {
        // The first code is MySQL's, and the second is PostgreSQL's.
        return matches!(error.code().as_deref(), Some("40001" | "40P01"));
    }
    error.downcast_ref().is_some_and(tiberius::error::Error::is_deadlock)
}
