//! Connections: how they are opened, and what is set on them. [`queuebox_sql::sqlx_pool`] decides which may be used again.
//!
//! Behind a pooler in transaction mode nothing is set on a connection, and each statement has its own transaction. Statements are
//! prepared only if the [pooler](crate::pooler) tracks them.

use std::{sync::Arc, time::Duration};

use queuebox_sql::{
    hanging::Hanging,
    server::Credentials,
    sqlx_pool::{Link, REASON_AFTER, SqlxPool, probe},
    statement,
    tls_bridge::Protocol,
};
use sqlx::{
    ConnectOptions, Connection, Executor, PgConnection, Postgres, Row,
    postgres::{PgArguments, PgConnectOptions, PgPoolOptions, PgRow, PgSslMode},
};
use tokio::{sync::OnceCell, time::Instant};

use crate::{
    config::{Pooler, PostgresConfig, Target, TlsMode},
    error::Error,
    hosts::{Hosts, SEARCH_PAUSE},
    pooler::Tracking,
    sessions::SESSIONS,
};

/// Set on direct connections; a pooler that drops or refuses it has told what it is.
const MARK: &str = "queuebox.direct";

/// A worker that is cut off in the middle of a transaction must not go on holding its locks: whoever takes over waits for them.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = '5s'";

/// Makes a session fail instead of waiting for a lock or running for long. It returns no row if a pooler has dropped the
/// [`MARK`]: there the settings would reach the sessions of others.
const IMPATIENT: &str = "SELECT set_config('lock_timeout', '50ms', false), set_config('statement_timeout', '1s', false)
                          WHERE current_setting('queuebox.direct', true) = 'on'";
/// The same for one transaction.
const IMPATIENT_LOCAL: &str = "SET LOCAL lock_timeout = '50ms'; SET LOCAL statement_timeout = '1s'";
/// Undoes [`IMPATIENT`].
const PATIENT: &str = "RESET lock_timeout; RESET statement_timeout";

/// What stands between us and the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Nothing: statements are prepared once, planner settings are ours.
    Direct,
    /// A pooler in transaction mode.
    Pooled,
}

/// The pool and what is known about it.
pub struct Db {
    pool: SqlxPool<Postgres>,
    config: Arc<PostgresConfig>,
    mode: OnceCell<Mode>,
    tracking: Arc<Tracking>,
    pub hosts: Arc<Hosts>,
}

impl Db {
    /// Opens nothing yet.
    pub fn new(config: Arc<PostgresConfig>) -> Self {
        let options = PgPoolOptions::new().max_connections(config.pool_size).acquire_timeout(config.connect_timeout);
        let connect = PgConnectOptions::new_without_pgpass();
        let pool = SqlxPool::<Postgres>::new(
            options,
            connect,
            config.statement_timeout,
            |conn| Box::pin(writable(conn)),
            SESSIONS,
        );
        Self { pool, hosts: Hosts::new(&config.target), config, mode: OnceCell::new(), tracking: Arc::default() }
    }

    /// Open connections, idle ones, callers that wait.
    pub fn gauges(&self) -> (u32, u32, u32) {
        self.pool.gauges()
    }

    /// Statements that hang on the server.
    pub fn hanging(&self) -> &Hanging<Postgres> {
        &self.pool.hanging
    }

    /// Closes every connection.
    pub async fn close(&self) {
        self.pool.close().await;
    }

    /// What stands between us and the server; connects once to find out.
    pub async fn mode(&self) -> Result<Mode, Error> {
        self.mode.get_or_try_init(|| self.find_mode()).await.copied()
    }

    async fn find_mode(&self) -> Result<Mode, Error> {
        self.hosts.search(Some(Instant::now())).await;
        let mode = match self.config.pooler {
            Pooler::Transaction => Mode::Pooled,
            Pooler::None => Mode::Direct,
            Pooler::Auto => self.look_for_pooler().await?,
        };
        self.refresh_secrets(mode)?;
        Ok(mode)
    }

    async fn look_for_pooler(&self) -> Result<Mode, Error> {
        let mut conn = match self.connect(Mode::Direct).await {
            Err(error) if may_refuse_settings(&error) => {
                self.connect(Mode::Pooled).await?.close().await.ok();
                // Once more: the refusal may have had another cause, which has passed.
                match self.connect(Mode::Direct).await {
                    Err(error) if may_refuse_settings(&error) => return Ok(Mode::Pooled),
                    conn => conn?,
                }
            }
            conn => conn?,
        };
        let row = conn.fetch_one("SELECT current_setting('queuebox.direct', true)").await?;
        let kept: Option<String> = row.try_get(0)?;
        conn.close().await.ok();
        Ok(if kept.as_deref() == Some("on") { Mode::Direct } else { Mode::Pooled })
    }

    /// A connection outside the pool.
    async fn connect(&self, mode: Mode) -> Result<PgConnection, Error> {
        self.hosts.current().connect(Protocol::Postgres, |_| self.connect_once(mode)).await
    }

    async fn connect_once(&self, mode: Mode) -> Result<PgConnection, Error> {
        let options = options(self.hosts.current(), mode, self.config.statement_timeout)?;
        let opened = tokio::time::timeout(self.config.connect_timeout, Box::pin(options.connect())).await;
        opened.map_err(|_| Error::Timeout(self.config.connect_timeout))?.map_err(|error| self.connect_error(error))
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
        let mut conn = self.any_conn(false, reason_after).await?;
        conn.reset_settings().await?;
        Ok(conn)
    }

    /// It may be [`IMPATIENT`] or not, whichever is preferred.
    async fn any_conn(&self, impatient: bool, reason_after: Option<Duration>) -> Result<Conn, Error> {
        let mode = self.mode().await?;
        if self.hosts.are_several() {
            return Box::pin(self.conn_of_primary(mode, impatient, reason_after)).await;
        }
        self.pooled_conn(mode, impatient, reason_after).await
    }

    /// Looks for the primary after a failure, and while the pool cannot connect.
    async fn conn_of_primary(
        &self,
        mode: Mode,
        impatient: bool,
        reason_after: Option<Duration>,
    ) -> Result<Conn, Error> {
        if self.hosts.search(self.pool.last_failure()).await {
            self.refresh_secrets(mode)?;
        }
        loop {
            let host = self.hosts.current();
            let moved = async {
                while std::ptr::eq(host, self.hosts.current()) {
                    tokio::time::sleep(SEARCH_PAUSE).await;
                    self.hosts.search(Some(Instant::now())).await;
                }
            };
            tokio::select! {
                conn = self.pooled_conn(mode, impatient, reason_after) => {
                    return conn.inspect_err(|_| self.pool.revalidate_idle());
                }
                () = moved => self.refresh_secrets(mode)?,
            }
        }
    }

    async fn pooled_conn(&self, mode: Mode, impatient: bool, reason_after: Option<Duration>) -> Result<Conn, Error> {
        let (refresh, reason) = (|| self.refresh_secrets(mode), || self.reason(mode));
        let get = |is_new_way| async move {
            if is_new_way {
                refresh()?;
            }
            self.pool.get(impatient, reason_after, refresh, reason, |error| self.connect_error(error)).await
        };
        let link = self.hosts.current().connect(Protocol::Postgres, get).await?;
        Ok(Conn { link, mode, tracking: self.tracking.clone() })
    }

    /// Adds the address and a hint to a connection error.
    fn connect_error(&self, error: sqlx::Error) -> Error {
        let Target { host, port, database, username, .. } = self.hosts.current();
        let username = username.current().unwrap_or_default();
        Error::Connect {
            place: format!("{host}:{port}/{database}"),
            advice: match queuebox_sql::errors::code(&error).as_deref() {
                Some("08P01" | "0A000" | "XX000") if self.config.pooler == Pooler::None => {
                    "; if a connection pooler is in the way, remove Relay.spec.database.pooler".to_owned()
                }
                _ => advice(&error, self.hosts.current(), &username) + self.hosts.advice().as_str(),
            },
            error: Box::new(error),
        }
    }

    /// Why no connection can be opened; `None` = one can.
    async fn reason(&self, mode: Mode) -> Option<Error> {
        let options = match options(self.hosts.current(), mode, self.config.statement_timeout) {
            Ok(options) => options,
            Err(error) => return Some(error),
        };
        probe::<Postgres>(options).await.map(|error| self.connect_error(error))
    }

    /// Also when no secret has changed: options keep the files of `PGSSLCERT` and its like as they first read them.
    fn refresh_secrets(&self, mode: Mode) -> Result<(), Error> {
        self.pool.set_connect_options(options(self.hosts.current(), mode, self.config.statement_timeout)?);
        Ok(())
    }

    /// Runs one statement in a transaction of its own.
    pub async fn rows(&self, sql: &Arc<str>, args: Args) -> Result<Vec<PgRow>, Error> {
        let mut conn = self.conn().await?;
        if conn.mode == Mode::Direct {
            let rows = conn.rows(sql, args).await?;
            self.pool.keep_warm(conn.link);
            return Ok(rows);
        }
        conn.begin().await?;
        conn.last_rows(sql, args).await
    }

    /// The same, but it fails instead of waiting for a lock or running for long. A direct connection keeps the settings for
    /// that until it is needed for something else, which saves two of three round trips.
    pub async fn rows_at_once(&self, sql: &Arc<str>, args: Args) -> Result<Vec<PgRow>, Error> {
        let mut conn = self.any_conn(true, None).await?;
        if conn.mode == Mode::Direct && !conn.link.has_settings {
            conn.link.has_settings = true;
            conn.link.has_settings = !conn.rows(&IMPATIENT.into(), Args::new()).await?.is_empty();
        }
        if !conn.link.has_settings {
            conn.begin_with(Some(IMPATIENT_LOCAL)).await?;
            return conn.last_rows(sql, args).await;
        }
        let rows = conn.rows(sql, args).await;
        if let Some(link) = self.pool.keep_warm(conn.link).filter(|link| !link.is_dirty()) {
            // If that fails, the connection is closed.
            let _ = Conn { link, ..conn }.reset_settings().await;
        }
        rows
    }

    /// Runs one statement that is planned for its very values, with every kind of scan allowed: lists and other work off the hot
    /// path, whose conditions differ from call to call.
    pub async fn rows_planned(&self, sql: &Arc<str>, args: Args) -> Result<Vec<PgRow>, Error> {
        let mut conn = self.begin().await?;
        if conn.prepares() {
            conn.batch(PLANNED).await?;
        }
        conn.last_rows(sql, args).await
    }

    /// Like [`Db::rows`], but its locks are gone when it fails. The server reports an error before it releases them, so the
    /// caller's next statement could meet them on another connection.
    pub async fn rows_or_rollback(&self, sql: &Arc<str>, args: Args) -> Result<Vec<PgRow>, Error> {
        self.begin().await?.last_rows(sql, args).await
    }

    /// Runs one statement that reads a whole table. Only a sequential scan leaves the pages of other tables in the cache, and
    /// it cannot be divided, so it gets more time than other statements.
    pub async fn rows_of_full_scan(&self, sql: &Arc<str>, args: Args) -> Result<Vec<PgRow>, Error> {
        let mut conn = self.conn().await?;
        conn.begin_with(Some(FULL_SCAN)).await?;
        conn.link.timeout = Duration::from_secs(3_600);
        conn.last_rows(sql, args).await
    }

    /// A transaction, READ COMMITTED.
    pub async fn begin(&self) -> Result<Conn, Error> {
        let mut conn = self.conn().await?;
        conn.begin().await?;
        Ok(conn)
    }

    /// Keeps a connection at hand. One that is dropped takes a moment to return, and the next statement would open another.
    pub fn keep_warm(&self, conn: Conn) {
        if conn.mode == Mode::Direct {
            self.pool.keep_warm(conn.link);
        }
    }

    /// The server behind the pool is not what it was: idle connections are looked at before they are used again.
    pub fn revalidate_idle(&self) {
        self.pool.revalidate_idle();
    }
}

/// Whether a refused connection may be due to the settings that it asked for. Poolers have no common code for that: PgBouncer says
/// 08P01, RDS Proxy 0A000, Neon XX000. A wrong login or database, and a server that is full or starting, are not tried again.
fn may_refuse_settings(error: &Error) -> bool {
    error.code().is_some_and(|code| !["28", "3D", "53", "57"].iter().any(|class| code.starts_with(class)))
}

/// The statement or the field that lets the next try succeed.
fn advice(error: &sqlx::Error, target: &Target, username: &str) -> String {
    let database = &target.database;
    let fields = "Relay.spec.database.postgres";
    match queuebox_sql::errors::code(error).as_deref() {
        Some("3D000") => format!(
            "; create it (CREATE DATABASE \"{database}\"), or correct {}",
            target.setting(fields, "its name", "database")
        ),
        Some("53300") => queuebox_sql::errors::FULL.to_owned(),
        Some("28P01") => target.login_advice(fields),
        Some("28000") => format!(
            "; create the role (CREATE ROLE \"{username}\" LOGIN PASSWORD '…'), allow it in pg_hba.conf, or correct {}",
            target.setting(fields, "the login", "username")
        ),
        Some("42501") => format!("; GRANT CONNECT ON DATABASE \"{database}\" TO \"{username}\""),
        Some(_) => String::new(),
        None if matches!(error, sqlx::Error::Tls(_)) || error.to_string().contains("invalid peer certificate") => {
            format!(
                "; check {fields}.tls, sslmode and PGSSLMODE; a certificate that names no host needs the mode VerifyCAOnly"
            )
        }
        None => target.address_advice(fields),
    }
}

/// Whether the server accepts writes. Sent as one message, so it needs no transaction behind a pooler.
pub async fn writable(conn: &mut PgConnection) -> Result<bool, sqlx::Error> {
    let row = conn.fetch_one(sqlx::raw_sql("SELECT current_setting('transaction_read_only')")).await?;
    Ok(row.try_get::<String, _>(0)? == "off")
}

/// A connection of the pool.
pub struct Conn {
    link: Link<Postgres>,
    mode: Mode,
    tracking: Arc<Tracking>,
}

impl Conn {
    fn prepares(&self) -> bool {
        self.mode == Mode::Direct || self.link.connection().is_some_and(|conn| conn.cached_statements_size() > 0)
    }

    /// Whether the server accepts writes.
    pub async fn writable(&mut self) -> Result<bool, Error> {
        let answer = tokio::time::timeout(self.link.timeout, writable(self.link.start())).await;
        self.link.record(answer)
    }

    /// Runs one statement and returns its rows. Behind a pooler only in a transaction: outside, the pooler may change the connection
    /// to the server between preparing the statement and running it.
    pub async fn rows(&mut self, sql: &Arc<str>, args: Args) -> Result<Vec<PgRow>, Error> {
        let args = args.finish()?;
        let persistent = self.prepares();
        let query = sqlx::query_with(statement(sql.clone()), args).persistent(persistent);
        let answer = tokio::time::timeout(self.link.timeout, query.fetch_all(self.link.start())).await;
        self.link.record(answer).inspect_err(|error: &Error| {
            if persistent && self.mode == Mode::Pooled && self.tracking.ends_with(error.code().as_deref()) {
                self.discard();
            }
        })
    }

    async fn reset_settings(&mut self) -> Result<(), Error> {
        if self.link.has_settings {
            Box::pin(self.batch(PATIENT)).await?;
            self.link.has_settings = false;
        }
        Ok(())
    }

    /// Runs the last statement of a transaction, and ends it.
    async fn last_rows(&mut self, sql: &Arc<str>, args: Args) -> Result<Vec<PgRow>, Error> {
        match self.rows(sql, args).await {
            Ok(rows) => self.commit().await.map(|()| rows),
            Err(error) => {
                self.rollback().await;
                Err(error)
            }
        }
    }

    /// Runs statements without parameters, as they stand.
    pub async fn batch(&mut self, sql: &str) -> Result<(), Error> {
        let query = sqlx::raw_sql(statement(sql));
        let answer = tokio::time::timeout(self.link.timeout, self.link.start().execute(query)).await;
        self.link.record(answer).map(drop)
    }

    /// The same without a bound on the time: migrations of large tables.
    pub async fn batch_unbounded(&mut self, sql: &str) -> Result<(), Error> {
        let answer = self.link.start().execute(sqlx::raw_sql(statement(sql))).await;
        self.link.record(Ok(answer)).map(drop)
    }

    /// See [`Link::discard`].
    pub fn discard(&mut self) {
        self.link.discard();
    }

    /// Begins a transaction.
    pub async fn begin(&mut self) -> Result<(), Error> {
        self.begin_with(None).await
    }

    async fn begin_with(&mut self, settings: Option<&str>) -> Result<(), Error> {
        self.link.in_transaction = true;
        if !self.prepares() && self.tracking.is_possible() {
            Box::pin(self.test_tracking()).await?;
        }
        let plans = (self.mode == Mode::Pooled && self.prepares()).then_some(GENERIC);
        self.batch(&[Some(BEGIN), plans, settings].into_iter().flatten().collect::<Vec<_>>().join("; ")).await
    }

    async fn test_tracking(&mut self) -> Result<(), Error> {
        self.batch(BEGIN).await?;
        let answer = tokio::time::timeout(self.link.timeout, self.tracking.test(self.link.start())).await;
        let tested: Result<(), Error> = self.link.record(answer);
        tested?;
        self.batch("ROLLBACK").await
    }

    /// Commits it.
    pub async fn commit(&mut self) -> Result<(), Error> {
        self.batch("COMMIT").await?;
        self.link.in_transaction = false;
        Ok(())
    }

    /// Rolls back; a connection that cannot do that is closed.
    pub async fn rollback(&mut self) {
        if !self.link.is_dirty() && self.batch("ROLLBACK").await.is_ok() {
            self.link.in_transaction = false;
        }
    }
}

/// Parameters of a statement, in order.
#[derive(Default)]
pub struct Args {
    inner: PgArguments,
    failed: Option<sqlx::error::BoxDynError>,
}

impl Args {
    /// None yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// None yet, with room for this many bytes. A buffer that has to grow after a large payload doubles.
    pub fn with_capacity(bytes: usize) -> Self {
        let mut args = Self::default();
        sqlx::Arguments::reserve(&mut args.inner, 0, bytes);
        args
    }

    /// The next one.
    #[must_use]
    pub fn bind<'q, T: sqlx::Encode<'q, Postgres> + sqlx::Type<Postgres>>(mut self, value: T) -> Self {
        if let Err(error) = sqlx::Arguments::add(&mut self.inner, value) {
            self.failed.get_or_insert(error);
        }
        self
    }

    fn finish(self) -> Result<PgArguments, Error> {
        match self.failed {
            None => Ok(self.inner),
            Some(error) => Err(sqlx::Error::Encode(error).into()),
        }
    }
}

/// Options of a new connection. Time zone UTC is the driver's own start-up parameter, which poolers keep track of.
pub fn options(target: &Target, mode: Mode, statement_timeout: Duration) -> Result<PgConnectOptions, Error> {
    let Credentials { username, password, ca, cert, key } = target.credentials().map_err(Error::Secret)?;
    let bridge = target.bridge();
    let mut options = PgConnectOptions::new_without_pgpass()
        .host(&target.host)
        .port(target.port)
        .database(&target.database)
        .username(username.as_deref().unwrap_or_default())
        .application_name("queuebox")
        .extra_float_digits(None)
        .ssl_mode(match target.tls.mode {
            TlsMode::Disable => PgSslMode::Disable,
            TlsMode::Prefer => PgSslMode::Prefer,
            TlsMode::Require => PgSslMode::Require,
            // The bridge verifies the server.
            TlsMode::VerifyCaOnly if bridge.is_some() => PgSslMode::Require,
            TlsMode::VerifyCa | TlsMode::VerifyCaOnly | TlsMode::VerifyFull => PgSslMode::VerifyFull,
        })
        // The variants of the poll alone are some dozens.
        .statement_cache_capacity(200)
        .disable_statement_logging();
    options = options.password(password.as_deref().unwrap_or_default());
    if let Some(ca) = ca {
        options = options.ssl_root_cert_from_pem(ca.as_bytes().to_vec());
    }
    if let Some(directory) = bridge.as_deref().and_then(std::path::Path::parent) {
        options = options.socket(directory);
    } else if let (Some(cert), Some(key)) = (cert, key) {
        options = options.ssl_client_cert_from_pem(cert.as_bytes()).ssl_client_key_from_pem(key.as_bytes());
    }
    if mode == Mode::Direct {
        // We close a connection that does not answer, but its server process would go on waiting for its lock, and be joined by
        // another one at each try.
        options = options.options(SETTINGS).options([("statement_timeout", statement_timeout.as_millis())]);
    }
    Ok(options)
}

/// Settings of direct connections.
///
/// Planning the poll costs about a millisecond, running it a few: so plans are generic and kept. A generic plan that was made
/// while the table was empty would be a sequential scan, and stay one until the next ANALYZE, perhaps behind a million rows; so
/// scans that do not follow an index in its order are never preferred, nor sorts of a whole range where an incremental one can
/// stop at its limit. JIT would be tempted by the costs that this gives.
///
/// A connection whose other end is gone without a word ends within half a minute, and with it the locks of what it ran.
const SETTINGS: [(&str, &str); 12] = [
    (MARK, "on"),
    ("default_transaction_isolation", "read committed"),
    ("plan_cache_mode", "force_generic_plan"),
    ("enable_seqscan", "off"),
    ("enable_bitmapscan", "off"),
    ("enable_sort", "off"),
    ("jit", "off"),
    ("max_parallel_workers_per_gather", "0"),
    ("tcp_keepalives_idle", "10"),
    ("tcp_keepalives_interval", "5"),
    ("tcp_keepalives_count", "3"),
    ("tcp_user_timeout", "25000"),
];

/// The planner's part of [`SETTINGS`] for one transaction.
const GENERIC: &str = "SET LOCAL plan_cache_mode = force_generic_plan; SET LOCAL enable_seqscan = off; \
                       SET LOCAL enable_bitmapscan = off; SET LOCAL enable_sort = off; SET LOCAL jit = off; \
                       SET LOCAL max_parallel_workers_per_gather = 0";

const FULL_SCAN: &str = "SET LOCAL enable_seqscan = on; SET LOCAL enable_sort = off; SET LOCAL jit = off; \
                         SET LOCAL statement_timeout = '1h'; SET LOCAL lock_timeout = '10s'";

/// Undoes [`SETTINGS`] for one transaction.
const PLANNED: &str = "SET LOCAL plan_cache_mode = force_custom_plan; SET LOCAL enable_seqscan = on; \
                       SET LOCAL enable_bitmapscan = on; SET LOCAL enable_sort = on";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PostgresConfig;

    #[test]
    fn verify_ca_verifies_the_host_name() {
        let config = PostgresConfig::from_url("postgres://u@h/d?sslmode=verify-ca").unwrap();
        let options = options(&config.target, Mode::Direct, Duration::from_secs(1)).unwrap();
        assert!(matches!(options.get_ssl_mode(), PgSslMode::VerifyFull));
    }
}
