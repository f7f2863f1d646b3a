//! What scenarios share: a database, manifests, the running program, a receiver.
//!
//! A [`World`] is one Relay with its database, one receiver, and as many workers as the scenario starts.

use std::time::Duration;

use serde_json::Value;

mod database;
mod rows;
mod statement;
mod worker;
mod world;

pub use database::{Db, Kind, OutboxRow, Tx};
pub use queuebox_sql_client::Bound;
pub use statement::Statement;
pub use worker::{Answered, Worker};
pub use world::World;

/// Time limit for everything that tests wait for. Nothing should take so long, so that no test fails on a loaded
/// machine.
pub const PATIENCE: Duration = Duration::from_secs(90);

/// Makes of `async fn name(kind: Kind)` a module `name` with a test for each of the databases.
macro_rules! on_databases {
    ($name:ident: $($test:ident = $kind:ident),+) => {
        mod $name {$(
            #[tokio::test]
            async fn $test() {
                super::$name(crate::support::Kind::$kind).await;
            }
        )+}
    };
}
pub(crate) use on_databases;

/// Tests on SQLite, PostgreSQL and MySQL: for behaviour that rests on SQL.
macro_rules! on_every_database {
    ($($name:ident),+ $(,)?) => {$(
        crate::support::on_databases!($name: on_sqlite = Sqlite, on_postgres = Postgres, on_mysql = Mysql);
    )+};
}
pub(crate) use on_every_database;

/// Tests on PostgreSQL and MySQL: for everything else.
macro_rules! on_servers {
    ($($name:ident),+ $(,)?) => {$(
        crate::support::on_databases!($name: on_postgres = Postgres, on_mysql = Mysql);
    )+};
}
pub(crate) use on_servers;

/// One test, on MySQL: for what takes long and is the same on every database.
macro_rules! on_mysql {
    ($($name:ident),+ $(,)?) => {$(
        crate::support::on_databases!($name: on_mysql = Mysql);
    )+};
}
pub(crate) use on_mysql;

/// Tests of what only PostgreSQL has.
macro_rules! on_postgres {
    ($($name:ident),+ $(,)?) => {$(
        crate::support::on_databases!($name: on_postgres = Postgres);
    )+};
}
pub(crate) use on_postgres;

/// Makes of `async fn name(kind: Kind)` a test in the module `on_sqlserver`. The suite of the stores covers the rest there.
macro_rules! on_sqlserver {
    ($($name:ident),+ $(,)?) => {
        mod on_sqlserver {
            use crate::support::Kind;

            $(
                #[tokio::test]
                #[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
                async fn $name() {
                    super::$name(Kind::SqlServer).await;
                }
            )+
        }
    };
}
pub(crate) use on_sqlserver;

/// Text of a column; panics when it is null or no text.
pub fn text<'a>(row: &'a Value, column: &str) -> &'a str {
    row[column].as_str().unwrap_or_else(|| panic!("{column} of {row:#}"))
}

/// Number in a column.
pub fn number(row: &Value, column: &str) -> i64 {
    row[column].as_i64().unwrap_or_else(|| panic!("{column} of {row:#}"))
}

/// Time in a column, of either database.
pub fn time(row: &Value, column: &str) -> jiff::Timestamp {
    text(row, column).parse().unwrap_or_else(|error| panic!("{error}: {column} of {row:#}"))
}

/// A text as an SQL literal.
pub fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// The start of a query over the table `s`, whose column `n` counts from `first` to `last`.
pub fn numbers(first: i64, last: i64) -> String {
    format!("WITH RECURSIVE s(n) AS (SELECT {first} UNION ALL SELECT n + 1 FROM s WHERE n < {last}) SELECT")
}

/// Puts `patch` over `base`: objects are merged, a `null` takes a field away.
pub fn merge(base: &mut Value, patch: Value) {
    match (base, patch) {
        (Value::Object(base), Value::Object(patch)) => {
            for (name, value) in patch {
                if value.is_null() {
                    base.remove(&name);
                } else {
                    merge(base.entry(name).or_insert(Value::Null), value);
                }
            }
        }
        (base, patch) => *base = patch,
    }
}
