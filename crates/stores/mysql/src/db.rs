//! Connections: how they are opened, and what is set on them. [`queuebox_sql::sqlx_pool`] decides which may be used again.

use std::{path::PathBuf, sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuebox_core::{FaultCode, Uuid};
use queuebox_sql::{
    hanging::Hanging,
    server::Credentials,
    sqlx_pool::{Link, REASON_AFTER, SqlxPool, probe},
    statement,
    tls_bridge::Protocol,
};
use sqlx::{
    ConnectOptions, Executor, MySql, MySqlConnection, Row,
    mysql::{MySqlArguments, MySqlConnectOptions, MySqlPoolOptions, MySqlQueryResult, MySqlRow, MySqlSslMode},
};

use crate::{
    config::{MysqlConfig, Target, TlsMode},
    error::{Error, number},
    sessions::SESSIONS,
    template::IS_READ_ONLY,
};

/// A transaction that lost a conflict over locks is run this often in all.
const TRIES: u32 = 5;

/// A worker that is cut off in the middle of a transaction must not go on holding its locks: the next owner of its lanes waits for them.
/// MySQL has no limit for idle transactions, so the connection's own limits are short while one is open.
const BEGIN: &str = "START TRANSACTION; SET SESSION wait_timeout = 5, net_read_timeout = 5, net_write_timeout = 5";
const DEFAULT_LIMITS: &str =
    "SET SESSION wait_timeout = DEFAULT, net_read_timeout = DEFAULT, net_write_timeout = DEFAULT";

/// Runs the work in a transaction and commits it. A deadlock or a lock that others held for too long is nobody's fault: the whole
/// transaction is run again. (A macro, since futures of async closures that borrow are not known to be `Send`.)
macro_rules! transaction {
    ($db:expr, |$tx:ident| $work:expr) => {{
        let mut tried = 1;
        loop {
            let mut conn = match $db.begin().await {
                Ok(conn) => conn,
                Err(error) => break Err(error),
            };
            let done = {
                let $tx = &mut conn;
                $work.await
            };
            match $db.end(conn, done, tried).await {
                Some(done) => break done,
                None => tried += 1,
            }
        }
    }};
}

pub(crate) use transaction;

/// The pool and what is known about it.
pub struct Db {
    pool: SqlxPool<MySql>,
    config: Arc<MysqlConfig>,
    /// The secrets and the bridge that were used last.
    secrets: Mutex<Option<(Credentials, Option<PathBuf>)>>,
}

impl Db {
    /// Opens nothing yet.
    pub fn new(config: Arc<MysqlConfig>) -> Self {
        let settings = settings(config.statement_timeout);
        let options = MySqlPoolOptions::new()
            .max_connections(config.pool_size)
            .acquire_timeout(config.connect_timeout)
            .after_connect(move |conn, _| {
                let settings = settings.clone();
                Box::pin(async move { conn.execute(sqlx::raw_sql(statement(settings))).await.map(drop) })
            });
        let connect = MySqlConnectOptions::new();
        let pool = SqlxPool::<MySql>::new(
            options,
            connect,
            config.statement_timeout,
            |conn| Box::pin(writable(conn)),
            SESSIONS,
        );
        Self { pool, config, secrets: Mutex::new(None) }
    }

    /// Open connections, idle ones, callers that wait.
    pub fn gauges(&self) -> (u32, u32, u32) {
        self.pool.gauges()
    }

    /// Statements that hang on the server.
    pub fn hanging(&self) -> &Hanging<MySql> {
        &self.pool.hanging
    }

    /// Closes every connection.
    pub async fn close(&self) {
        self.pool.close().await;
    }

    /// A connection of the pool.
    pub async fn conn(&self) -> Result<Conn, Error> {
        self.conn_before(None).await
    }

    /// A connection, or soon the reason why there is none.
    pub async fn conn_or_reason(&self) -> Result<Conn, Error> {
        self.conn_before(Some(REASON_AFTER)).await
    }

    async fn conn_before(&self, reason_after: Option<Duration>) -> Result<Conn, Error> {
        let (refresh, reason) = (|| self.refresh_secrets(), || self.reason());
        let get = |is_new_way| async move {
            if is_new_way {
                *self.secrets.lock() = None;
                refresh()?;
            }
            self.pool.get(false, reason_after, refresh, reason, |error| self.connect_error(error)).await
        };
        let link = self.config.target.connect(Protocol::Mysql, get).await?;
        Ok(Conn { link })
    }

    /// Adds the address and a hint to a connection error.
    fn connect_error(&self, error: sqlx::Error) -> Error {
        let target = &self.config.target;
        let place = format!("{}:{}/{}", target.host, target.port, target.database);
        // The driver has no error of its own for this.
        if matches!(&error, sqlx::Error::Configuration(cause) if cause.to_string().contains("mysql-rsa")) {
            return Error::Misconfigured {
                code: FaultCode::Login,
                detail: format!("MySQL at {place}: this user needs TLS; {USE_TLS}"),
            };
        }
        Error::Connect { place, advice: advice(&error, target), error: Box::new(error) }
    }

    /// Why no connection can be opened; `None` = one can.
    async fn reason(&self) -> Option<Error> {
        let options = match self.config.target.credentials() {
            Ok(credentials) => options(&self.config.target, &credentials),
            Err(error) => return Some(Error::Secret(error)),
        };
        probe::<MySql>(options).await.map(|error| self.connect_error(error))
    }

    fn refresh_secrets(&self) -> Result<(), Error> {
        let now = (self.config.target.credentials().map_err(Error::Secret)?, self.config.target.bridge());
        let mut used = self.secrets.lock();
        if used.as_ref() != Some(&now) {
            self.pool.set_connect_options(options(&self.config.target, &now.0));
            *used = Some(now);
        }
        Ok(())
    }

    /// Runs one statement, committed by itself, and returns its rows.
    pub async fn rows(&self, sql: &Arc<str>, args: Args) -> Result<Vec<MySqlRow>, Error> {
        let mut conn = self.conn().await?;
        let rows = conn.rows(sql, args).await?;
        self.pool.keep_warm(conn.link);
        Ok(rows)
    }

    /// The same for a text that is not run again: lists of varying length.
    pub async fn rows_once(&self, sql: &str, args: Args) -> Result<Vec<MySqlRow>, Error> {
        let mut conn = self.conn().await?;
        let rows = conn.rows_once(sql, args).await?;
        self.pool.keep_warm(conn.link);
        Ok(rows)
    }

    /// Runs one statement, committed by itself, and returns how many rows it found to change. After a deadlock or a lock that others held
    /// for too long it is run again.
    pub async fn write(&self, sql: &Arc<str>, args: Args) -> Result<MySqlQueryResult, Error> {
        let mut tried = 1;
        loop {
            let mut conn = self.conn().await?;
            let written = conn.write(sql, args.clone()).await;
            self.pool.keep_warm(conn.link);
            match written {
                Err(error) if error.is_conflict() && tried < TRIES => tried += 1,
                written => return written,
            }
        }
    }

    /// A transaction, READ COMMITTED.
    pub async fn begin(&self) -> Result<Conn, Error> {
        let mut conn = self.conn().await?;
        conn.begin().await?;
        Ok(conn)
    }

    /// Commits what was done, or takes it back. `None`: do the same again, for the `tried + 1`th time.
    pub async fn end<T>(&self, mut conn: Conn, done: Result<T, Error>, tried: u32) -> Option<Result<T, Error>> {
        let done = match done {
            Ok(value) => conn.commit().await.map(|()| value),
            Err(error) => Err(error),
        };
        match done {
            Ok(value) => {
                self.pool.keep_warm(conn.link);
                Some(Ok(value))
            }
            Err(error) => {
                conn.rollback().await;
                (!error.is_conflict() || tried == TRIES).then_some(Err(error))
            }
        }
    }

    /// The server behind the pool is not what it was: idle connections are looked at before they are used again.
    pub fn revalidate_idle(&self) {
        self.pool.revalidate_idle();
    }
}

/// What helps a login that MySQL accepts over TLS only.
pub const USE_TLS: &str = "turn on TLS in the server, and set Relay.spec.database.mysql.tls.mode to Prefer or higher";

/// The statement or the field that lets the next try succeed.
fn advice(error: &sqlx::Error, target: &Target) -> String {
    let fields = "Relay.spec.database.mysql";
    let (database, username) = (&target.database, target.username.current().unwrap_or_default());
    let is_plain_socket = target.host.starts_with('/') && target.tls.mode == TlsMode::Disable;
    match number(error) {
        Some(1040 | 1203 | 1226) => queuebox_sql::errors::FULL.to_owned(),
        Some(1049) => format!(
            "; create it (CREATE DATABASE `{database}`), or correct {}",
            target.setting(fields, "its name", "database")
        ),
        Some(1045) if is_plain_socket => {
            format!("{}. If that is right, this user needs TLS: {USE_TLS}", target.login_advice(fields))
        }
        Some(1045 | 1698) => target.login_advice(fields),
        Some(1044) => format!("; GRANT ALL ON `{database}`.* TO '{username}'"),
        Some(1130) => format!("; let the user in from here (CREATE USER '{username}'@'%' IDENTIFIED BY '…')"),
        Some(_) => String::new(),
        None if error.to_string().contains("mysql_cleartext_plugin") => {
            format!("; this user sends the password as it is: set {fields}.tls.mode to VerifyFull or Require")
        }
        // The driver reports a failed handshake as an error of the connection.
        None if error.to_string().contains("invalid peer certificate") => {
            format!(
                "; set {fields}.tls.caFrom to the authority of the server's certificate, which must name this host unless tls.mode is VerifyCAOnly"
            )
        }
        None if matches!(error, sqlx::Error::Tls(_)) => format!("; look at {fields}.tls"),
        None => target.address_advice(fields),
    }
}

/// Whether the server accepts writes.
async fn writable(conn: &mut MySqlConnection) -> Result<bool, sqlx::Error> {
    let row = conn.fetch_one(statement(format!("SELECT {IS_READ_ONLY}"))).await?;
    Ok(row.try_get_unchecked::<i64, _>(0)? == 0)
}

/// A connection of the pool.
pub struct Conn {
    link: Link<MySql>,
}

impl Conn {
    /// Whether the server accepts writes.
    pub async fn writable(&mut self) -> Result<bool, Error> {
        let answer = tokio::time::timeout(self.link.timeout, writable(self.link.start())).await;
        self.link.record(answer)
    }

    /// Runs one statement and returns its rows.
    pub async fn rows(&mut self, sql: &Arc<str>, args: Args) -> Result<Vec<MySqlRow>, Error> {
        self.read(sql.clone(), args, true).await
    }

    /// The same for a text that is not run again, so that it does not push others out of the cache of prepared statements.
    pub async fn rows_once(&mut self, sql: &str, args: Args) -> Result<Vec<MySqlRow>, Error> {
        self.read(sql.into(), args, false).await
    }

    async fn read(&mut self, sql: Arc<str>, args: Args, is_kept: bool) -> Result<Vec<MySqlRow>, Error> {
        let query = sqlx::query_with(statement(sql), args.finish()?).persistent(is_kept);
        let answer = tokio::time::timeout(self.link.timeout, query.fetch_all(self.link.start())).await;
        self.link.record(answer)
    }

    /// Runs one statement and returns how many rows it found to change, be they changed or not.
    pub async fn write(&mut self, sql: &Arc<str>, args: Args) -> Result<MySqlQueryResult, Error> {
        let query = sqlx::query_with(statement(sql.clone()), args.finish()?);
        let answer = tokio::time::timeout(self.link.timeout, query.execute(self.link.start())).await;
        self.link.record(answer)
    }

    /// Runs a statement without parameters, as it stands.
    pub async fn batch(&mut self, sql: &str) -> Result<(), Error> {
        let query = sqlx::raw_sql(statement(sql));
        let answer = tokio::time::timeout(self.link.timeout, self.link.start().execute(query)).await;
        self.link.record(answer).map(drop)
    }

    /// Statements on this connection may take as long as they need from here on, but not wait for a table: migrations. It is closed
    /// afterwards.
    pub async fn lift_limits(&mut self) -> Result<(), Error> {
        self.batch("SET SESSION lock_wait_timeout = 1 /*M!100100 , max_statement_time = 0 */").await?;
        self.link.timeout = Duration::from_secs(7 * 86_400);
        self.link.in_transaction = true;
        Ok(())
    }

    /// See [`Link::discard`].
    pub fn discard(&mut self) {
        self.link.discard();
    }

    /// Begins a transaction.
    pub async fn begin(&mut self) -> Result<(), Error> {
        self.link.in_transaction = true;
        self.batch(BEGIN).await
    }

    /// Commits it.
    pub async fn commit(&mut self) -> Result<(), Error> {
        self.batch(&format!("COMMIT; {DEFAULT_LIMITS}")).await?;
        self.link.in_transaction = false;
        Ok(())
    }

    /// Rolls back; a connection that cannot do that is closed.
    pub async fn rollback(&mut self) {
        if !self.link.is_dirty() && self.batch(&format!("ROLLBACK; {DEFAULT_LIMITS}")).await.is_ok() {
            self.link.in_transaction = false;
        }
    }
}

/// Parameters of a statement, in order.
#[derive(Default, Clone)]
pub struct Args {
    inner: MySqlArguments,
    failed: Option<String>,
}

impl Args {
    /// None yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// The next one.
    #[must_use]
    pub fn bind<'q, T: sqlx::Encode<'q, MySql> + sqlx::Type<MySql>>(mut self, value: T) -> Self {
        if let Err(error) = sqlx::Arguments::add(&mut self.inner, value) {
            self.failed.get_or_insert(error.to_string());
        }
        self
    }

    /// The next one, an id. The driver's own form of a UUID is binary.
    #[must_use]
    pub fn uuid(self, id: Uuid) -> Self {
        self.bind(id.to_string())
    }

    fn finish(self) -> Result<MySqlArguments, Error> {
        match self.failed {
            None => Ok(self.inner),
            Some(error) => Err(sqlx::Error::Encode(error.into()).into()),
        }
    }
}

/// Options of a new connection.
fn options(target: &Target, credentials: &Credentials) -> MySqlConnectOptions {
    let Credentials { username, password, ca, cert, key } = credentials;
    let bridge = target.bridge();
    let mut options = MySqlConnectOptions::new()
        .port(target.port)
        .database(&target.database)
        .username(username.as_deref().unwrap_or_default())
        .ssl_mode(match target.tls.mode {
            TlsMode::Disable => MySqlSslMode::Disabled,
            TlsMode::Prefer => MySqlSslMode::Preferred,
            TlsMode::Require => MySqlSslMode::Required,
            // The bridge verifies the server.
            TlsMode::VerifyCaOnly if bridge.is_some() => MySqlSslMode::Required,
            TlsMode::VerifyCa | TlsMode::VerifyCaOnly | TlsMode::VerifyFull => MySqlSslMode::VerifyIdentity,
        })
        // Tokens of RDS and Entra ID, and LDAP: the password is sent as it is, so only where TLS is certain.
        .enable_cleartext_plugin(!matches!(target.tls.mode, TlsMode::Disable | TlsMode::Prefer))
        // Set by `settings`, in one round trip with the rest.
        .pipes_as_concat(false)
        .no_engine_substitution(false)
        .timezone(None)
        .statement_cache_capacity(200)
        .disable_statement_logging();
    options = if target.host.starts_with('/') { options.socket(&target.host) } else { options.host(&target.host) };
    if let Some(password) = password.as_deref().filter(|password| !password.is_empty()) {
        options = options.password(password);
    }
    if let Some(ca) = ca {
        options = options.ssl_ca_from_pem(ca.as_bytes().to_vec());
    }
    if let Some(socket) = bridge {
        options = options.socket(socket);
    } else if let (Some(cert), Some(key)) = (cert, key) {
        options = options.ssl_client_cert_from_pem(cert.as_bytes()).ssl_client_key_from_pem(key.as_bytes());
    }
    options
}

/// Set on each connection, whatever the server's defaults are. The driver cannot send connection attributes, so a variable has our name.
///
/// A statement that waits for a lock goes on waiting in the server when we have closed its connection, so the server has the shorter
/// limits. MariaDB's cache for subqueries makes a table for each of them, which costs several times what the search of an index does. What stands in
/// `/*M!` is read by MariaDB only, what stands in `/*!80000` by MySQL only. With `semijoin`, MySQL reads the whole table for a `NOT EXISTS`,
/// and with `exists_to_in` MariaDB reads all copies.
fn settings(statement_timeout: Duration) -> String {
    let seconds = statement_timeout.as_secs().max(1);
    format!(
        "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; \
         SET SESSION autocommit = 1, time_zone = '+00:00', @program_name = 'queuebox', \
         sql_safe_updates = 0, sql_select_limit = 18446744073709551615, sql_big_selects = 1, \
         sql_mode = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION', \
         innodb_lock_wait_timeout = {}, lock_wait_timeout = {seconds} \
         /*M!100100 , max_statement_time = {seconds}, optimizer_switch = 'subquery_cache=off,exists_to_in=off' */ \
         /*!80000 , max_execution_time = {}, optimizer_switch = 'semijoin=off' */",
        (seconds / 3).clamp(1, 2),
        seconds * 1_000,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verify_ca_verifies_the_host_name() {
        let config = MysqlConfig::from_url("mysql://u@h/d?ssl-mode=VERIFY_CA").unwrap();
        let options = options(&config.target, &config.target.credentials().unwrap());
        assert!(matches!(options.get_ssl_mode(), MySqlSslMode::VerifyIdentity));
    }
}
