//! Connections: how they are opened, what is set on them, and how statements are run.
//!
//! Invariants
//! - A connection on which anything but a clean answer of the server happened (broken, timed out, read-only, a future that was
//!   dropped in the middle) is closed, never pooled.
//! - A transaction is one text: it begins, works and commits in a single round trip, so no lock ever waits for the network.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use queuebox_core::{Fault, FaultCode};
use queuebox_sql::{
    pool::{Connector, Pool, PoolError, Pooled},
    server::Credentials,
};
use tiberius::{AuthMethod, Client, Config, EncryptionLevel, Query, Row, error::Error as Driver};
use tokio::{net::TcpStream, time::timeout};
use tokio_util::compat::{Compat, TokioAsyncWriteCompatExt};

use crate::{
    config::{SqlServerConfig, Target, TlsMode},
    error::{Error, classify},
    parameters::INSTANCE,
    session_limit::SessionLimit,
    values::{Args, RowReader},
};

/// A statement that lost a conflict over locks is run this often in all.
const TRIES: u32 = 5;
/// Of several addresses of a server each gets so much time, the last one all that is left.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(3);
/// The cloud service names another address once.
const REDIRECTS: usize = 2;

/// A connection without the pool.
pub type Connection = Client<Compat<TcpStream>>;

/// The result sets of a text, in order.
pub type Results = Vec<Vec<Row>>;

/// The pool and what statements need to know.
pub struct Db {
    pool: Pool<Server>,
    connect_timeout: Duration,
    timeout: Duration,
}

impl Db {
    /// Opens nothing yet.
    pub fn new(config: Arc<SqlServerConfig>) -> Self {
        let (size, connect_timeout, timeout) = (config.pool_size, config.connect_timeout, config.statement_timeout);
        let pool = Pool::new(Server { config, limit: Some(SessionLimit::new(size)) }, size, connect_timeout);
        Self { pool, connect_timeout, timeout }
    }

    /// Open connections, idle ones, callers that wait.
    pub fn gauges(&self) -> (u32, u32, u32) {
        self.pool.gauges()
    }

    /// Closes every connection.
    pub fn close(&self) {
        self.pool.close();
    }

    /// The server behind the pool is not what it was: idle connections are looked at before they are used again.
    pub fn doubt(&self) {
        self.pool.doubt();
    }

    /// A connection of the pool.
    pub async fn conn(&self) -> Result<Conn, Error> {
        let inner = self.pool.get().await.map_err(|error| no_connection(error, self.connect_timeout))?;
        Ok(Conn { inner, timeout: self.timeout })
    }

    /// A connection, or soon the reason why there is none.
    pub async fn conn_or_reason(&self) -> Result<Conn, Error> {
        let inner = self.pool.get_or_reason().await.map_err(|error| no_connection(error, self.connect_timeout))?;
        Ok(Conn { inner, timeout: self.timeout })
    }

    /// Runs a text with all that belongs to it. After a deadlock or a lock that others held for too long it is run again.
    pub async fn results(&self, sql: &str, args: Args) -> Result<Results, Error> {
        let mut tried = 1;
        loop {
            match self.conn().await?.results(sql, &args).await {
                Err(error) if error.is_conflict() && tried < TRIES => tried += 1,
                results => return results,
            }
        }
    }

    /// The same for a text that gives one result set.
    pub async fn rows(&self, sql: &str, args: Args) -> Result<Vec<Row>, Error> {
        Ok(self.results(sql, args).await?.pop().unwrap_or_default())
    }

    /// The same for a text that gives one row.
    pub async fn row(&self, sql: &str, args: Args) -> Result<RowReader, Error> {
        let row = self.rows(sql, args).await?.into_iter().next();
        row.map(RowReader::of).ok_or_else(|| Error::Answer("no row".to_owned()))
    }
}

fn no_connection(error: PoolError<Error>, connect_timeout: Duration) -> Error {
    match error {
        PoolError::TimedOut => Error::Busy,
        PoolError::Closed => Error::Closed,
        PoolError::Silent => Error::Timeout(connect_timeout),
        PoolError::Connect(error) => error,
    }
}

/// A connection that goes back to the pool only when the last thing on it was a clean answer.
pub struct Conn {
    inner: Pooled<Server>,
    timeout: Duration,
}

impl Conn {
    /// Whether the server accepts writes.
    pub async fn is_writable(&mut self) -> Result<bool, Error> {
        self.inner.set_clean(false);
        let answer = timeout(self.timeout, is_writable(&mut self.inner)).await;
        self.judge(answer, false).await
    }

    /// Runs a text with its parameters.
    pub async fn results(&mut self, sql: &str, args: &Args) -> Result<Results, Error> {
        let mut query = Query::new(sql);
        query.bind_iter(args.values());
        self.inner.set_clean(false);
        let run = async { query.query(&mut self.inner).await?.into_results().await };
        let answer = timeout(self.timeout, run).await;
        self.judge(answer, sql.contains("BEGIN TRANSACTION")).await
    }

    /// Runs a text without parameters. What it sets stays set on the connection.
    pub async fn batch(&mut self, sql: &str) -> Result<(), Error> {
        self.inner.set_clean(false);
        let run = async { self.inner.simple_query(sql).await?.into_results().await };
        let answer = timeout(self.timeout, run).await;
        self.judge(answer, sql.contains("BEGIN TRANSACTION")).await.map(drop)
    }

    /// Statements on this connection may take as long as they need from here on: migrations of large tables. It is closed afterwards.
    pub fn lift_limits(&mut self) {
        self.timeout = Duration::from_secs(7 * 86_400);
    }

    /// Closes the connection, with all that it holds.
    pub fn close(mut self) {
        self.inner.set_clean(false);
    }

    /// Closes the connection instead of pooling it, and doubts the others.
    pub fn give_up(&mut self) {
        self.inner.set_clean(false);
        self.inner.doubt_others();
    }

    async fn judge<T>(
        &mut self,
        answer: Result<Result<T, Driver>, tokio::time::error::Elapsed>,
        is_transaction: bool,
    ) -> Result<T, Error> {
        let error = match answer {
            Ok(Ok(answer)) => {
                self.inner.set_clean(true);
                return Ok(answer);
            }
            Ok(Err(error)) => Error::Sql(error),
            Err(_) => Error::Timeout(self.timeout),
        };
        if error.ends_connection() {
            self.give_up();
        } else if is_transaction {
            // The error has rolled it back already, as far as one can know.
            let run = async {
                self.inner.simple_query("IF @@TRANCOUNT > 0 ROLLBACK TRANSACTION").await?.into_results().await
            };
            let is_clean = matches!(timeout(self.timeout, run).await, Ok(Ok(_)));
            self.inner.set_clean(is_clean);
        } else {
            self.inner.set_clean(true);
        }
        Err(if classify(&error).is_fenced() { Error::Fenced } else { error })
    }
}

async fn is_writable(connection: &mut Connection) -> Result<bool, Driver> {
    let sql = "SELECT CONVERT(NVARCHAR(30), DATABASEPROPERTYEX(DB_NAME(), 'Updateability'))";
    let row = connection.simple_query(sql).await?.into_row().await?;
    Ok(row.and_then(|row| row.get::<&str, _>(0).map(|word| word != "READ_ONLY")).unwrap_or(true))
}

/// Opens a connection beside the store, for programs that write to the same database as an application does.
///
/// # Errors
/// The server cannot be reached, or refuses the login.
pub async fn connect(config: SqlServerConfig) -> Result<Connection, Fault> {
    let mut connection = Server { config: Arc::new(config), limit: None }.open().await?;
    // What an application has: above all, changed rows are counted.
    let defaults = "SET NOCOUNT, XACT_ABORT OFF; SET LOCK_TIMEOUT -1; SET DEADLOCK_PRIORITY NORMAL";
    let set = async { connection.simple_query(defaults).await?.into_results().await };
    set.await.map_err(Error::Sql)?;
    Ok(connection)
}

/// Opens connections.
struct Server {
    limit: Option<SessionLimit>,
    config: Arc<SqlServerConfig>,
}

impl Connector for Server {
    type Connection = Connection;
    type Error = Error;

    async fn open(&self) -> Result<Connection, Error> {
        let target = &self.config.target;
        let credentials = target.credentials().map_err(Error::Secret)?;
        if credentials.cert.is_some() || credentials.key.is_some() {
            return Err(Error::Secret(
                "tls.certFrom: SQL Server takes no certificates of clients; remove it and keyFrom".to_owned(),
            ));
        }
        if target.host.contains('\\') {
            let detail = format!("Relay.spec.database.sqlserver.host must not contain a backslash: {INSTANCE}");
            return Err(Error::Misconfigured { code: FaultCode::Connection, detail });
        }
        let connected = Box::pin(self.log_in(&credentials)).await.map_err(|error| {
            let username = credentials.username.as_deref().unwrap_or_default();
            let mut advice = advice(&error, target, username);
            if self.config.is_strict && error.code().is_none() {
                advice.push_str(
                    " (encrypt=strict needs SQL Server 2022 or Azure SQL; set encrypt=true for older servers)",
                );
            }
            Error::Connect {
                place: format!("{}:{}/{}", target.host, target.port, target.database),
                advice,
                error: Box::new(error),
            }
        });
        let mut connection = connected.inspect_err(|error| target.report_failure(error))?;
        if let Some(limit) = &self.limit
            && !Box::pin(limit.admits(&mut connection)).await.map_err(Error::Sql)?
        {
            let reason =
                "too many earlier sessions of this worker hang on the server; look for a standby that does not respond";
            return Err(Error::Sql(std::io::Error::other(reason).into()));
        }
        Ok(connection)
    }

    async fn is_usable(&self, connection: &mut Connection) -> bool {
        is_writable(connection).await.unwrap_or(false)
    }

    fn may_pass(&self, error: &Error) -> bool {
        crate::error::may_pass(error)
    }
}

impl Server {
    async fn log_in(&self, credentials: &Credentials) -> Result<Connection, Driver> {
        let encryption = match self.config.target.tls.mode {
            TlsMode::Disable => EncryptionLevel::NotSupported,
            _ if self.config.is_strict => EncryptionLevel::Strict,
            TlsMode::Prefer | TlsMode::Require | TlsMode::VerifyCa | TlsMode::VerifyCaOnly | TlsMode::VerifyFull => {
                EncryptionLevel::Required
            }
        };
        let mut connection = match self.connect(credentials, encryption).await {
            // The server cannot encrypt.
            Err(Driver::Protocol(_)) if self.config.target.tls.mode == TlsMode::Prefer && !self.config.is_strict => {
                self.connect(credentials, EncryptionLevel::NotSupported).await?
            }
            connection => connection?,
        };
        connection.simple_query(settings(self.config.statement_timeout)).await?.into_results().await?;
        Ok(connection)
    }

    async fn connect(&self, credentials: &Credentials, encryption: EncryptionLevel) -> Result<Connection, Driver> {
        let (mut host, mut port) = (self.config.target.host.clone(), self.config.target.port);
        let mut redirects = 0;
        loop {
            // A redirect may be to `machine\instance`. Only the login names the instance.
            let machine = host.split('\\').next().unwrap_or_default();
            let tcp = connect_tcp(machine, port).await?;
            let mut options = options(&self.config, credentials, encryption, &host, port);
            let named = self.config.certificate_name.as_deref().filter(|_| redirects == 0);
            options.hostname_in_certificate(named.unwrap_or(machine));
            match Client::connect(options, tcp.compat_write()).await {
                Err(Driver::Routing { host: other, port: on }) if redirects < REDIRECTS => {
                    (host, port) = (other, on);
                    redirects += 1;
                }
                connection => return connection,
            }
        }
    }
}

/// One address after the other; one that is dead does not use up the time of the others.
async fn connect_tcp(host: &str, port: u16) -> Result<TcpStream, std::io::Error> {
    let addresses: Vec<SocketAddr> = tokio::net::lookup_host((host, port)).await?.collect();
    let mut last = std::io::Error::new(std::io::ErrorKind::NotFound, "the host has no address");
    for (place, address) in addresses.iter().enumerate() {
        let connecting = TcpStream::connect(address);
        let connected = if place + 1 == addresses.len() {
            connecting.await
        } else {
            timeout(ADDRESS_TIMEOUT, connecting).await.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()))
        };
        match connected {
            Ok(stream) => {
                stream.set_nodelay(true)?;
                return Ok(stream);
            }
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Options of a new connection.
fn options(
    config: &SqlServerConfig,
    credentials: &Credentials,
    encryption: EncryptionLevel,
    host: &str,
    port: u16,
) -> Config {
    let Target { database, tls, .. } = &config.target;
    let mut options = Config::new();
    options.host(host);
    options.port(port);
    options.database(database);
    options.application_name("queuebox");
    let password = credentials.password.as_deref().unwrap_or_default();
    options.authentication(if config.has_access_token {
        AuthMethod::aad_token(password)
    } else {
        AuthMethod::sql_server(credentials.username.as_deref().unwrap_or_default(), password)
    });
    options.encryption(encryption);
    // NVARCHAR may hold half a surrogate pair. It becomes U+FFFD, instead of failing every result that has this row.
    options.lossy_utf16_decoding(true);
    match (tls.mode, &credentials.ca) {
        (TlsMode::Disable | TlsMode::Prefer | TlsMode::Require, _) => options.trust_cert(),
        (TlsMode::VerifyCa | TlsMode::VerifyCaOnly | TlsMode::VerifyFull, Some(ca)) => {
            options.trust_cert_ca_bundle(ca.as_bytes())
        }
        (TlsMode::VerifyCa | TlsMode::VerifyCaOnly | TlsMode::VerifyFull, None) => {}
    }
    // Ours are around it.
    options.handshake_timeout(None);
    options.command_timeout(None);
    options
}

/// Set on each connection, whatever the server's defaults are.
///
/// Filtered indexes need the first line on each connection that writes. After an error nothing of a transaction stays. A statement that waits for a
/// lock goes on waiting in the server when we have closed its connection, so the server has the shorter limit. Of two that
/// wait for each other, the application's goes on.
fn settings(statement_timeout: Duration) -> String {
    format!(
        "SET ANSI_NULLS, ANSI_PADDING, ANSI_WARNINGS, ARITHABORT, CONCAT_NULL_YIELDS_NULL, QUOTED_IDENTIFIER ON; \
         SET NUMERIC_ROUNDABORT OFF; SET NOCOUNT, XACT_ABORT ON; SET DEADLOCK_PRIORITY LOW; SET LOCK_TIMEOUT {}; \
         SET TRANSACTION ISOLATION LEVEL READ COMMITTED",
        (statement_timeout / 3).as_millis().clamp(1, 2_000),
    )
}

/// The statement or the field that lets the next try succeed.
fn advice(error: &Driver, target: &Target, username: &str) -> String {
    let database = &target.database;
    let fields = "Relay.spec.database.sqlserver";
    match error.code() {
        Some(911 | 4060) => {
            format!(
                "; create it (CREATE DATABASE [{database}]) and let the user in (CREATE USER [{username}]), or correct {}",
                target.setting(fields, "its name", "database")
            )
        }
        Some(18456) => target.login_advice(fields),
        Some(18450..=18452) => {
            "; QueueBox logs in with user and password; allow it on the server (mixed authentication mode)".to_owned()
        }
        Some(18470) => format!("; ALTER LOGIN [{username}] ENABLE"),
        Some(18486..=18488) => format!("; ALTER LOGIN [{username}] WITH PASSWORD = '…' UNLOCK"),
        Some(40615) => "; add this machine's address to the server's firewall rules".to_owned(),
        Some(_) => String::new(),
        None => match error {
            Driver::Tls(_) => {
                format!(
                    "; set {fields}.tls.caFrom to the authority of its certificate, or tls.mode to Require to trust any"
                )
            }
            Driver::Protocol(_) => {
                format!("; look at {fields}.tls.mode: one side demands encryption that the other one does not offer")
            }
            _ => target.address_advice(fields),
        },
    }
}
