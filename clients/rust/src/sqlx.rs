//! The databases of `sqlx`.

use sqlx::{AssertSqlSafe, Execute, Executor, Row};

use crate::{
    BoxError, Dialect, TestDatabase, Tx,
    database::{ClaimedMessage, InboxDatabase, Isolation, OutboxConnection, Statement, Value},
    naming::IS_STRICT,
    redact::describe_error,
    silence::{HeldConnection, close_if_dropped},
};

/// Makes what an executor takes. PostgreSQL gets a statement without values unprepared.
macro_rules! query {
    ($database:ty, $statement:expr) => {{
        let Statement { sql, values } = $statement;
        let is_text = values.is_empty() && <sqlx::Pool<$database>>::DIALECT == Dialect::PostgreSql;
        let mut query = sqlx::query::<$database>("");
        for value in values {
            query = match value {
                Value::Text(text) => query.bind(text),
                Value::Integer(number) => query.bind(number),
            };
        }
        (AssertSqlSafe(sql), query.take_arguments()?.filter(|_| !is_text))
    }};
}

/// Calls a method of an executor on a connection of the pool, which is closed if the call is dropped.
macro_rules! on_held {
    ($pool:expr, $method:ident, $query:expr) => {{
        let mut held = HeldConnection::acquire($pool, Self::DIALECT).await?;
        let outcome = Executor::$method(&mut *held.connection, $query).await;
        held.release();
        outcome?
    }};
}

macro_rules! messages {
    ($rows:expr) => {{
        let rows = $rows.iter().map(|row| {
            Ok(ClaimedMessage {
                id: row.try_get("id")?,
                source: row.try_get("source")?,
                idempotency_key: row.try_get("idempotency_key")?,
                aggregate_id: row.try_get("aggregate_id")?,
                event_type: row.try_get("event_type")?,
                payload: row.try_get("payload")?,
                headers: row.try_get("headers")?,
                correlation_id: row.try_get("correlation_id")?,
                trace_parent: row.try_get("trace_parent")?,
                created_at: row.try_get("created_at")?,
                attempt: row.try_get("attempt")?,
                crashes: row.try_get("crashes")?,
                claim_token: row.try_get("claim_token")?,
            })
        });
        rows.collect()
    }};
}

/// After this time, the transactions that are to be ended probably have all connections of the pool.
const POOL_PATIENCE: std::time::Duration = std::time::Duration::from_secs(1);

/// After a deadlock, a lock that was not granted in time, or a row that changed since it was read, MySQL may have rolled back.
const MYSQL_CONFLICTS: [i64; 3] = [1213, 1205, 1020];

fn is_mysql_conflict(error: &BoxError) -> bool {
    let text = describe_error(&**error);
    MYSQL_CONFLICTS.iter().any(|code| text.contains(&format!("{code} (")))
}

fn begin(dialect: Dialect, isolation: Option<Isolation>) -> String {
    let level = match isolation {
        // With its default level, MariaDB refuses to change a row whose lease was renewed after the transaction began.
        None | Some(Isolation::ReadCommitted) => "READ COMMITTED",
        Some(Isolation::RepeatableRead) => "REPEATABLE READ",
        Some(Isolation::Serializable) => "SERIALIZABLE",
    };
    match dialect {
        Dialect::PostgreSql if isolation.is_none() => "BEGIN".to_owned(),
        Dialect::PostgreSql => format!("BEGIN ISOLATION LEVEL {level}"),
        Dialect::MySql => format!("SET TRANSACTION ISOLATION LEVEL {level}; BEGIN"),
        Dialect::Sqlite => "BEGIN IMMEDIATE".to_owned(),
    }
}

/// Adds a mark that only lives as long as the transaction.
fn begin_marked(dialect: Dialect, isolation: Option<Isolation>) -> String {
    let mark = match dialect {
        // After a savepoint, a handler could not run SET TRANSACTION.
        Dialect::PostgreSql => "SET LOCAL queuebox.handler = 'on'",
        _ => "SAVEPOINT queuebox_handler",
    };
    format!("{}; {mark}", begin(dialect, isolation))
}

/// sqlx hides the process id that a pooler makes up, so this opens a connection with a harmless setting. A pooler refuses it,
/// drops it, or sets it later.
#[cfg(feature = "sqlx-postgres")]
async fn is_direct(pool: &sqlx::PgPool) -> Result<bool, BoxError> {
    use sqlx::{ConnectOptions, Connection};

    const PROTOCOL_VIOLATION: &str = "08P01";
    const IS_DIRECT: &str = "SELECT 1 FROM pg_settings WHERE name = 'cursor_tuple_fraction' AND source = 'client'";

    let options = (*pool.connect_options()).clone().options([("cursor_tuple_fraction", "0.1")]);
    let mut own = match options.connect().await {
        Err(sqlx::Error::Database(error)) if error.code().as_deref() == Some(PROTOCOL_VIOLATION) => return Ok(false),
        connected => connected?,
    };
    let rows = own.fetch_all(IS_DIRECT).await?;
    own.close().await?;
    Ok(!rows.is_empty())
}

/// Listens on a connection of its own, since the handlers may need all of the pool.
#[cfg(feature = "sqlx-postgres")]
async fn listen(pool: &sqlx::PgPool, source: &str, wake: &(dyn Fn() + Sync)) -> Result<(), BoxError> {
    use sqlx::postgres::{PgListener, PgPoolOptions};
    use tokio::time::timeout;

    use crate::{error::NoResponse, silence::close};

    /// After this time without a notification it listens again, because nothing else would show a silent connection.
    const LISTENER_PATIENCE: std::time::Duration = std::time::Duration::from_secs(15);

    // Behind a pooler, the notifications would pile up in other clients.
    if !timeout(LISTENER_PATIENCE, is_direct(pool)).await?? {
        tracing::info!(source, "cannot listen for messages behind a pooler, polling goes on");
        return Ok(());
    }
    let own = PgPoolOptions::new().max_connections(1).connect_lazy_with((*pool.connect_options()).clone());
    let mut listener = PgListener::connect_with(&own).await?;
    timeout(LISTENER_PATIENCE, listener.listen("queuebox_inbox")).await??;
    wake();
    loop {
        if let Ok(received) = timeout(LISTENER_PATIENCE, listener.try_recv()).await {
            // `None` is a lost connection, during which a message may have arrived.
            if received?.is_none_or(|notification| notification.payload() == source) {
                wake();
            }
        } else if let Ok(outcome) = timeout(LISTENER_PATIENCE, listener.execute("LISTEN queuebox_inbox")).await {
            outcome?;
        } else {
            close(listener);
            return Err(NoResponse.into());
        }
    }
}

/// Each driver has types of its own, which generic code could only name with a page of bounds.
macro_rules! database {
    ($feature:literal, $dialect:expr, $database:ident, $connection:ident, $tx:ident $(, $listen:ident)?) => {
        /// The open transaction of a handler, for `sqlx`: `query.execute(&mut *tx)`.
        #[cfg(feature = $feature)]
        pub type $tx = Tx<sqlx::Transaction<'static, sqlx::$database>>;

        #[cfg(feature = $feature)]
        impl InboxDatabase for sqlx::Pool<sqlx::$database> {
            type Transaction = sqlx::Transaction<'static, sqlx::$database>;

            const DIALECT: Dialect = $dialect;
            const APPLIES_ISOLATION: bool = true;
            const KEEPS_SNAPSHOT: bool = false;

            fn max_concurrency(&self) -> usize {
                // The worker needs one connection more than its handlers.
                if Self::HAS_ONE_WRITER { 1 } else { self.options().get_max_connections().saturating_sub(1) as usize }
            }

            fn pool_id(&self) -> Option<usize> {
                Some(std::ptr::from_ref(self.options()).addr())
            }

            async fn claim(&self, statements: Vec<Statement>) -> Result<Vec<ClaimedMessage>, BoxError> {
                let mut rows = Vec::new();
                if statements.len() > 1 {
                    let mut tx = self.begin_with(AssertSqlSafe(begin($dialect, None))).await?;
                    for statement in statements {
                        rows = tx.fetch_all(query!(sqlx::$database, statement)).await?;
                    }
                    tx.commit().await?;
                } else {
                    for statement in statements {
                        rows = on_held!(self, fetch_all, query!(sqlx::$database, statement));
                    }
                }
                messages!(rows)
            }

            async fn claim_named(
                &self,
                statements: Vec<Statement>,
                name: String,
                unname: String,
            ) -> Result<Vec<ClaimedMessage>, BoxError> {
                let mut held = HeldConnection::acquire(self, Self::DIALECT).await?;
                let connection = &mut *held.connection;
                // Galera has no named locks, which the first handler logs.
                let is_named = Executor::execute(&mut *connection, AssertSqlSafe(name)).await.is_ok();
                Executor::execute(&mut *connection, AssertSqlSafe(begin($dialect, None))).await?;
                let mut rows = Vec::new();
                for statement in statements {
                    rows = connection.fetch_all(query!(sqlx::$database, statement)).await?;
                }
                let end = if is_named { format!("COMMIT; {unname}") } else { "COMMIT".to_owned() };
                Executor::execute(connection, AssertSqlSafe(end)).await?;
                held.release();
                messages!(rows)
            }

            async fn lost_sessions(&self, evict: Statement) -> Result<Vec<String>, BoxError> {
                self.query_texts(evict).await
            }

            async fn run_script(&self, tx: &mut Self::Transaction, script: String) -> Result<bool, BoxError> {
                Executor::execute(&mut **tx, AssertSqlSafe(script)).await?;
                Ok(true)
            }

            async fn kill(&self, statement: Statement) -> Result<(), BoxError> {
                let sql = AssertSqlSafe(statement.sql);
                if let Ok(held) = tokio::time::timeout(POOL_PATIENCE, HeldConnection::acquire(self, Self::DIALECT)).await {
                    let mut held = held?;
                    let outcome = Executor::execute(&mut *held.connection, sql).await;
                    held.release();
                    return Ok(outcome.map(drop)?);
                }
                let mut own = sqlx::ConnectOptions::connect(&*self.connect_options()).await?;
                Executor::execute(&mut own, sql).await?;
                Ok(sqlx::Connection::close(own).await?)
            }

            async fn execute(&self, statement: Statement) -> Result<u64, BoxError> {
                Ok(on_held!(self, execute, query!(sqlx::$database, statement)).rows_affected())
            }

            async fn has_strict_default(&self) -> Result<bool, BoxError> {
                Ok(Self::DIALECT == Dialect::PostgreSql && !on_held!(self, fetch_all, IS_STRICT).is_empty())
            }

            async fn begin(&self) -> Result<Self::Transaction, BoxError> {
                let sql = AssertSqlSafe(begin_marked($dialect, None));
                Ok(close_if_dropped(Self::DIALECT, self.begin_with(sql)).await?)
            }

            async fn begin_at(&self, isolation: Isolation) -> Result<Self::Transaction, BoxError> {
                let sql = AssertSqlSafe(begin_marked($dialect, Some(isolation)));
                Ok(close_if_dropped(Self::DIALECT, self.begin_with(sql)).await?)
            }

            async fn has_ended(
                &self,
                tx: &mut Self::Transaction,
                failure: Option<&BoxError>,
            ) -> Result<bool, BoxError> {
                if Self::DIALECT == Dialect::PostgreSql {
                    let check = "SELECT 1 WHERE current_setting('queuebox.handler', true) = 'on'";
                    return Ok(Executor::fetch_optional(&mut **tx, check).await?.is_none());
                }
                if let (Dialect::MySql, Some(failure)) = (Self::DIALECT, failure) {
                    // The server knows the error of the last statement, also if the handler has replaced it by its own.
                    let errors = Executor::fetch_all(&mut **tx, "SHOW ERRORS").await.unwrap_or_default();
                    let mut codes = errors.iter().filter_map(|row| row.try_get_unchecked::<i64, _>(1).ok());
                    if is_mysql_conflict(failure) || codes.any(|code| MYSQL_CONFLICTS.contains(&code)) {
                        return Ok(false);
                    }
                }
                match Executor::execute(&mut **tx, "RELEASE SAVEPOINT queuebox_handler").await {
                    Ok(_) => Ok(false),
                    Err(sqlx::Error::Database(error)) if error.message().contains("queuebox_handler") => {
                        // sqlx still counts the transaction as open. Its rollback must find one, or the connection is useless.
                        Executor::execute(&mut **tx, "SAVEPOINT queuebox_handler").await?;
                        Ok(true)
                    }
                    Err(error) => Err(error.into()),
                }
            }

            async fn execute_in(&self, tx: &mut Self::Transaction, statement: Statement) -> Result<u64, BoxError> {
                Ok(Executor::execute(&mut **tx, query!(sqlx::$database, statement)).await?.rows_affected())
            }

            $(async fn listen(&self, source: &str, wake: &(dyn Fn() + Sync)) -> Result<(), BoxError> {
                $listen(self, source, wake).await
            }

            async fn is_behind_pooler(&self) -> bool {
                // What works behind a pooler works everywhere.
                !is_direct(self).await.unwrap_or(false)
            })?

            async fn close_statements(&self, tx: &mut Self::Transaction) -> Result<(), BoxError> {
                Ok(sqlx::Connection::clear_cached_statements(&mut **tx).await?)
            }

            async fn prepare_kill(&self, tx: &mut Self::Transaction) -> Result<Option<Statement>, BoxError> {
                let sql = match Self::DIALECT {
                    Dialect::PostgreSql => {
                        // After a query for the process id, a handler could not choose its isolation level.
                        let named = format!("application_name = 'queuebox handler {}'", uuid::Uuid::now_v7());
                        Executor::execute(&mut **tx, AssertSqlSafe(format!("SET LOCAL {named}"))).await?;
                        format!("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE {named}")
                    }
                    Dialect::MySql => {
                        let row = Executor::fetch_one(&mut **tx, "SELECT CAST(CONNECTION_ID() AS SIGNED)").await?;
                        format!("KILL {}", row.try_get::<i64, _>(0)?)
                    }
                    Dialect::Sqlite => return Ok(None),
                };
                Ok(Some(Statement { sql, values: Vec::new() }))
            }

            fn close_idle(&self) {
                // A database of SQLite may live only as long as its connection.
                let idle = if Self::DIALECT == Dialect::Sqlite { 0 } else { self.num_idle() };
                for connection in (0..idle).filter_map(|_| self.try_acquire()) {
                    drop(connection.detach());
                }
            }

            async fn commit(&self, tx: Self::Transaction) -> Result<(), BoxError> {
                Ok(close_if_dropped(Self::DIALECT, tx.commit()).await?)
            }

            async fn rollback(&self, tx: Self::Transaction) -> Result<(), BoxError> {
                Ok(close_if_dropped(Self::DIALECT, tx.rollback()).await?)
            }
        }

        #[cfg(feature = $feature)]
        impl TestDatabase for sqlx::Pool<sqlx::$database> {
            async fn query_texts(&self, statement: Statement) -> Result<Vec<String>, BoxError> {
                let rows = on_held!(self, fetch_all, query!(sqlx::$database, statement));
                rows.iter().map(|row| Ok(row.try_get(0)?)).collect()
            }
        }

        #[cfg(feature = $feature)]
        impl OutboxConnection for sqlx::$connection {
            const DIALECT: Dialect = $dialect;

            async fn execute(&mut self, statement: Statement) -> Result<(), BoxError> {
                Executor::execute(self, query!(sqlx::$database, statement)).await?;
                Ok(())
            }
        }
    };
}

database!("sqlx-postgres", Dialect::PostgreSql, Postgres, PgConnection, PgTx, listen);
database!("sqlx-mysql", Dialect::MySql, MySql, MySqlConnection, MySqlTx);
database!("sqlx-sqlite", Dialect::Sqlite, Sqlite, SqliteConnection, SqliteTx);
