//! A database of a test, as an application sees it.

use std::{collections::BTreeMap, path::Path};

use queuebox_conformance::dialect::{Dialect, MysqlDialect, PostgresDialect, SqlServerDialect, SqliteDialect};
use queuebox_sql_client::{Pool, PoolOptions, Transaction, is_deadlock};
use queuebox_testkit as testkit;
use serde_json::{Value, json};

use super::{PATIENCE, quoted, rows, text};

/// The databases of these scenarios.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Sqlite,
    Postgres,
    Mysql,
    /// Where one is given.
    SqlServer,
}

impl Kind {
    /// How its SQL is written.
    pub fn dialect(self) -> &'static dyn Dialect {
        match self {
            Kind::Sqlite => &SqliteDialect,
            Kind::Postgres => &PostgresDialect,
            Kind::Mysql => &MysqlDialect,
            Kind::SqlServer => &SqlServerDialect,
        }
    }

    /// Adapts the SQL that scenarios write for all databases.
    pub(super) fn adapt(self, sql: &str) -> String {
        if self == Kind::SqlServer { SqlServerDialect::with_unicode_texts(sql) } else { sql.to_owned() }
    }
}

/// The scenarios write one SQL for all databases: names in double quotes, backslashes that mean themselves. The rest is what the pull
/// statements ask for.
const SESSION: &str = "SET SESSION sql_mode = CONCAT(@@sql_mode, ',ANSI_QUOTES,NO_BACKSLASH_ESCAPES') \
                       /*!80000 , cte_max_recursion_depth = 10000000 */; \
                       SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED";

/// A database of its own, as an application sees it.
#[derive(Debug, Clone)]
pub struct Db {
    pub kind: Kind,
    /// URL or path.
    pub address: String,
    pub(super) pool: Pool,
}

impl Db {
    /// A fresh, empty database; a SQLite file lies in `folder`.
    pub async fn fresh(kind: Kind, folder: &Path) -> Db {
        testkit::init();
        match kind {
            Kind::Postgres => Db::postgres(testkit::postgres().await.fresh_database().await).await,
            Kind::Mysql => Db::mysql(testkit::mysql().await.fresh_database().await).await,
            Kind::SqlServer => {
                let server = testkit::sqlserver().await;
                let name = server.fresh_database_name().await;
                // As the guide says.
                let set = format!(
                    "IF EXISTS (SELECT 1 FROM sys.databases WHERE name = N'{name}' AND is_read_committed_snapshot_on = 0)
                     EXEC ('ALTER DATABASE {name} SET READ_COMMITTED_SNAPSHOT ON')"
                );
                server.sql("master", &set).await;
                Db::sqlserver(server.url_of(&name)).await
            }
            Kind::Sqlite => Db::sqlite(&folder.join("queuebox.db")).await,
        }
    }

    /// The PostgreSQL database of this URL.
    pub async fn postgres(url: String) -> Db {
        Db::open(Kind::Postgres, url).await
    }

    /// The MySQL or MariaDB database of this URL.
    pub async fn mysql(url: String) -> Db {
        Db::open(Kind::Mysql, url).await
    }

    /// The database of this URL on the SQL Server of the tests.
    pub async fn sqlserver(url: String) -> Db {
        Db::open(Kind::SqlServer, url).await
    }

    /// The SQLite database in this file.
    pub async fn sqlite(path: &Path) -> Db {
        Db::open(Kind::Sqlite, path.display().to_string()).await
    }

    /// More connections to the same database, which outlive [`Db::close`].
    pub async fn again(&self) -> Db {
        Db::open(self.kind, self.address.clone()).await
    }

    async fn open(kind: Kind, address: String) -> Db {
        let url = if kind == Kind::Sqlite { format!("sqlite:{address}") } else { address.clone() };
        let pool = Pool::open(&url, PoolOptions { mysql_session: Some(SESSION), patience: PATIENCE }).await.unwrap();
        Db { kind, address, pool }
    }

    /// What a Relay on this database has as `spec.database`.
    pub fn manifest(&self) -> Value {
        let server = json!({ "urlFrom": { "env": "DATABASE_URL" } });
        match self.kind {
            Kind::Postgres => json!({ "postgres": server }),
            Kind::Mysql => json!({ "mysql": server }),
            Kind::SqlServer => json!({ "sqlserver": server }),
            Kind::Sqlite => json!({ "sqlite": { "path": self.address, "busyTimeout": "20s" } }),
        }
    }

    /// Lanes of each table.
    pub fn lanes(&self) -> i64 {
        if self.kind == Kind::Sqlite { 1 } else { 64 }
    }

    /// Runs statements; panics with the text when one fails. Returns the changed rows.
    pub async fn execute(&self, sql: &str) -> u64 {
        self.try_execute(sql).await.unwrap_or_else(|error| panic!("{error}\n{sql}"))
    }

    /// [`Db::execute`] with the error of the database.
    pub async fn try_execute(&self, sql: &str) -> anyhow::Result<u64> {
        loop {
            match self.pool.execute(&self.kind.adapt(sql), &[]).await {
                // A worker may lock an index and its row in the other order. As any application, this one tries again.
                Err(error) if self.kind == Kind::Mysql && is_deadlock(&error) && !sql.contains(';') => {}
                done => return done,
            }
        }
    }

    /// Runs a script in a new session as a client that goes on after an error, and returns the errors.
    pub async fn execute_past_errors(&self, script: &str) -> Vec<String> {
        let db = self.again().await;
        let mut session = db.pool.begin().await.unwrap();
        // The transaction only reserves a connection.
        session.connection.execute("COMMIT", &[]).await.unwrap();
        let mut errors = Vec::new();
        for statement in script.split_inclusive(";\n") {
            errors.extend(session.connection.execute(statement, &[]).await.err().map(|error| format!("{error:#}")));
        }
        session.rollback().await.ok();
        db.close().await;
        errors
    }

    /// Rows of a query as objects by column name.
    pub async fn rows(&self, sql: &str) -> Vec<Value> {
        let sql = match self.kind {
            Kind::Postgres => format!("SELECT row_to_json(q)::text FROM ({sql}) q"),
            kind => kind.adapt(sql),
        };
        let rows = self.pool.rows(&sql, &[]).await.unwrap_or_else(|error| panic!("{error}\n{sql}"));
        rows.iter().map(rows::object).collect()
    }

    /// The only row of a query.
    pub async fn row(&self, sql: &str) -> Value {
        let mut rows = self.rows(sql).await;
        assert_eq!(rows.len(), 1, "{sql} gave {rows:#?}");
        rows.remove(0)
    }

    /// The number that a query with one column gives.
    pub async fn count(&self, sql: &str) -> i64 {
        let row = self.row(sql).await;
        let value = row.as_object().unwrap().values().next().unwrap();
        value.as_i64().unwrap_or_else(|| panic!("{sql} gave {value}"))
    }

    /// Rows per state of `outbox` or `inbox`.
    pub async fn states(&self, table: &str) -> BTreeMap<String, i64> {
        let rows = self.rows(&format!("SELECT state, count(*) AS n FROM {table} GROUP BY state")).await;
        rows.iter().map(|row| (text(row, "state").to_owned(), row["n"].as_i64().unwrap())).collect()
    }

    /// Waits until the rows of `table` have just these states.
    pub async fn wait_states(&self, table: &str, wanted: &[(&str, i64)]) {
        let wanted: BTreeMap<String, i64> = wanted.iter().map(|(state, n)| ((*state).to_owned(), *n)).collect();
        testkit::eventually_ok(&format!("{table} has {wanted:?}"), PATIENCE, || async {
            let states = self.states(table).await;
            if states == wanted { Ok(()) } else { Err(format!("it has {states:?}")) }
        })
        .await;
    }

    /// Waits until `row(sql)` satisfies `enough`, and returns it.
    pub async fn wait_row(&self, sql: &str, enough: impl Fn(&Value) -> bool) -> Value {
        testkit::eventually(sql, PATIENCE, || async {
            let mut rows = self.rows(sql).await;
            (rows.len() == 1 && enough(&rows[0])).then(|| rows.remove(0))
        })
        .await
    }

    /// The outbox row with this id.
    pub async fn outbox(&self, id: &str) -> Value {
        self.row(&format!("SELECT * FROM outbox WHERE id = '{id}'")).await
    }

    /// Waits until the outbox row with this id has this state, and returns it.
    pub async fn wait_outbox(&self, id: &str, state: &str) -> Value {
        self.wait_row(&format!("SELECT * FROM outbox WHERE id = '{id}'"), |row| text(row, "state") == state).await
    }

    /// Inserts an outbox row in a transaction of its own, as an application does. Returns its id.
    pub async fn insert(&self, row: OutboxRow) -> String {
        self.execute(&row.sql()).await;
        row.id
    }

    /// Inserts rows in one transaction, in this order. Returns their ids.
    pub async fn insert_all(&self, rows: impl IntoIterator<Item = OutboxRow>) -> Vec<String> {
        let mut tx = self.begin().await;
        let mut ids = Vec::new();
        for row in rows {
            tx.execute(&row.sql()).await;
            ids.push(row.id);
        }
        tx.commit().await;
        ids
    }

    /// A transaction that will write.
    pub async fn begin(&self) -> Tx {
        Tx(self.pool.begin().await.unwrap(), self.kind)
    }

    /// SQL for now plus so many seconds, which may be negative.
    pub fn in_seconds(&self, seconds: i64) -> String {
        self.kind.dialect().now_plus(seconds * 1_000_000)
    }

    /// Closes the connections of the test.
    pub async fn close(&self) {
        self.pool.close().await;
    }
}

/// An open transaction; it is rolled back when dropped.
#[derive(Debug)]
pub struct Tx(pub(super) Transaction, Kind);

impl Tx {
    pub async fn execute(&mut self, sql: &str) -> u64 {
        self.0.connection.execute(&self.1.adapt(sql), &[]).await.unwrap_or_else(|error| panic!("{error}\n{sql}"))
    }

    /// Inserts a row and returns its id.
    pub async fn insert(&mut self, row: OutboxRow) -> String {
        self.execute(&row.sql()).await;
        row.id
    }

    pub async fn commit(self) {
        self.0.commit().await.unwrap();
    }

    pub async fn rollback(self) {
        self.0.rollback().await.unwrap();
    }
}

/// An outbox row that an application inserts; columns that are not set are left to their defaults.
#[derive(Debug, Clone)]
pub struct OutboxRow {
    /// Id, chosen here so that the test knows it.
    pub id: String,
    columns: Vec<(&'static str, String)>,
}

impl OutboxRow {
    /// A row without a key, with payload `{"n":n}`.
    pub fn new(topic: &str, n: i64) -> OutboxRow {
        OutboxRow { id: uuid::Uuid::new_v4().to_string(), columns: Vec::new() }
            .set("topic", &quoted(topic))
            .payload(&json!({ "n": n }).to_string())
    }

    /// With this key.
    pub fn key(self, key: &str) -> Self {
        self.set("key", &quoted(key))
    }

    /// With this payload, as JSON text.
    pub fn payload(self, json: &str) -> Self {
        self.set("payload", &quoted(json))
    }

    /// With these headers.
    pub fn headers(self, headers: Value) -> Self {
        self.set("headers", &quoted(&headers.to_string()))
    }

    /// With this ceiling of attempts.
    pub fn max_attempts(self, n: i64) -> Self {
        self.set("max_attempts", &n.to_string())
    }

    /// With any column as an SQL expression.
    pub fn set(mut self, column: &'static str, sql: &str) -> Self {
        self.columns.retain(|(name, _)| *name != column);
        self.columns.push((column, sql.to_owned()));
        self
    }

    /// The INSERT.
    pub fn sql(&self) -> String {
        let names: String = self.columns.iter().map(|(name, _)| format!(", \"{name}\"")).collect();
        let values: String = self.columns.iter().map(|(_, value)| format!(", {value}")).collect();
        format!("INSERT INTO outbox (id{names}) VALUES ('{}'{values})", self.id)
    }
}
