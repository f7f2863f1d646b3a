//! PostgreSQL: one database per test on a shared server, or a server of its own.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::address::Address;
use crate::child::{Launch, Signal};
use crate::packages::{conda_server, give_away, postgres_bin, postgres_client, run, run_env, unprivileged};
use crate::shared::{Peer, Server, blocking, process_methods, process_wide};

/// The superuser of the test servers.
pub(crate) const USER: &str = "queuebox";
/// Its password; a password, so that logins run as they do elsewhere, and one that the scan of a run finds wherever it is shown.
pub(crate) const PASSWORD: &str = "canary-7731-postgres";
/// [`PASSWORD`] as the server stores it, hashed once instead of 4,096 times: that is 150 ms of each login in a debug build.
const HASHED_PASSWORD: &str = "SCRAM-SHA-256$1:cXVldWVib3gtdGVzdGtpdA==$\
    hd1ZMqYXUBQOWpGP50NV57DvB01XV4ZOyMGaxpq1GHw=:NTSLkq3ZmTg4x9YU6UrRmBmCE07dDDquBdQcKa6OQpw=";

/// A running PostgreSQL server. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Postgres {
    pub(crate) server: Arc<Server<State>>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct State {
    port: u16,
    user: String,
    password: String,
}

impl Peer for State {
    const NAME: &'static str = "postgres";

    fn prepare(folder: &Path) -> Result<(Launch, Self)> {
        prepare(&postgres_bin()?, folder)
    }

    fn at(address: &Address) -> Result<Self> {
        Ok(State { port: address.port, user: address.user.clone(), password: address.password.clone() })
    }

    fn ready(&self) -> Result<()> {
        psql(self, "postgres", "SELECT 1").map(drop)
    }
}

fn prepare(bin: &Path, folder: &Path) -> Result<(Launch, State)> {
    let data = folder.join("data");
    std::fs::create_dir_all(&data)?;
    let password = folder.join("password");
    std::fs::write(&password, HASHED_PASSWORD)?;
    give_away(&data)?;
    init_database(bin, &data, &password)?;
    let port = crate::free_port();
    let mut args = vec!["-D".to_string(), data.to_string_lossy().into_owned()];
    for (name, value) in settings(port) {
        args.extend(["-c".into(), format!("{name}={value}")]);
    }
    let launch = Launch {
        program: bin.join("postgres"),
        args,
        env: Vec::new(),
        unprivileged: true,
        before: String::new(),
        stop: Signal::Int,
    };
    Ok((launch, State { port, user: USER.into(), password: PASSWORD.into() }))
}

fn init_database(bin: &Path, data: &Path, password: &Path) -> Result<()> {
    let initdb = bin.join("initdb").to_string_lossy().into_owned();
    let mut words = unprivileged();
    words.extend([initdb, "-D".into(), data.to_string_lossy().into_owned(), "-U".into(), USER.into()]);
    words.extend(["--pwfile".into(), password.to_string_lossy().into_owned(), "--auth=scram-sha-256".into()]);
    words.extend(["--no-sync", "--encoding=UTF8", "--locale=C.UTF-8"].map(String::from));
    let args: Vec<&str> = words[1..].iter().map(String::as_str).collect();
    run(&words[0], &args).map(drop).context("cannot lay down a database cluster")
}

fn settings(port: u16) -> Vec<(&'static str, String)> {
    vec![
        ("port", port.to_string()),
        ("listen_addresses", "127.0.0.1".into()),
        ("unix_socket_directories", String::new()),
        ("max_connections", "400".into()),
        ("shared_buffers", "128MB".into()),
        // Tests kill processes, not machines: what was written to the kernel survives.
        ("fsync", "off".into()),
        ("synchronous_commit", "on".into()),
        // A kill can leave a page half written, and recovery then needs its copy.
        ("full_page_writes", "on".into()),
        // Within this time it starts a process for each database, and tests leave hundreds behind.
        ("autovacuum_naptime", "1h".into()),
        ("max_prepared_transactions", "20".into()),
        ("max_wal_size", "1GB".into()),
        ("log_min_duration_statement", "-1".into()),
        ("log_line_prefix", "%m [%p] %d ".into()),
    ]
}

fn psql(server: &State, database: &str, sql: &str) -> Result<String> {
    let program = postgres_client()?;
    let port = server.port.to_string();
    let args = ["-X", "-q", "-A", "-t", "-v", "ON_ERROR_STOP=1", "-h", "127.0.0.1", "-p", &port, "-U", &server.user];
    let args = [&args[..], &["-d", database, "-c", sql]].concat();
    let env = [
        ("PGPASSWORD", server.password.as_str()),
        ("PGCONNECT_TIMEOUT", "5"),
        ("PGOPTIONS", "--client-min-messages=warning"),
    ];
    run_env(&program.to_string_lossy(), &args, &env)
}

/// The PostgreSQL server that all tests share. Each test takes its own [`Postgres::fresh_database`].
pub async fn postgres() -> Postgres {
    try_postgres().await.unwrap_or_else(|error| panic!("{error:#}"))
}

/// [`postgres`] with an error instead of a panic.
pub async fn try_postgres() -> Result<Postgres> {
    crate::init();
    Ok(Postgres { server: Server::shared(process_wide!(State).await?) })
}

/// A PostgreSQL server of this test alone, which it may stop, kill and freeze.
pub async fn private_postgres() -> Postgres {
    private_postgres_with(&[]).await
}

/// [`private_postgres`] with settings as in `postgresql.conf`, for instance `("fsync", "on")`.
///
/// Two are more than settings: `pg_hba` replaces the rules for logins, and the file of `ssl_key_file` is copied to where
/// the server accepts it.
pub async fn private_postgres_with(settings: &[(&str, &str)]) -> Postgres {
    try_private_postgres_with(settings).await.unwrap_or_else(|error| panic!("{error:#}"))
}

/// [`private_postgres`] in a version that `./dev packages postgres-VERSION` installs.
pub async fn private_postgres_version(version: &'static str) -> Postgres {
    crate::init();
    let server = blocking(move || {
        Server::private_from(|folder| prepare(&conda_server("postgres", version)?.join("bin"), folder))
    });
    Postgres { server: server.await.unwrap_or_else(|error| panic!("{error:#}")) }
}

/// [`private_postgres`] with this part of its data directory on a disk that can be full: `base` (tables and indexes) or `pg_wal`.
pub async fn private_postgres_on(disk: &crate::Disk, part: &'static str) -> Postgres {
    crate::init();
    let disk = disk.clone();
    let server = blocking(move || {
        Server::private(|folder, launch, _| {
            launch.env.extend(disk.environment(&folder.join("data").join(part)));
            Ok(())
        })
    });
    Postgres { server: server.await.unwrap_or_else(|error| panic!("{error:#}")) }
}

/// [`private_postgres_with`] with an error instead of a panic.
pub async fn try_private_postgres_with(settings: &[(&str, &str)]) -> Result<Postgres> {
    crate::init();
    let settings: Vec<(String, String)> = settings.iter().map(|(n, v)| (n.to_string(), v.to_string())).collect();
    let server = blocking(move || Server::private(|folder, launch, _| adjust(folder, launch, settings)));
    Ok(Postgres { server: server.await? })
}

fn adjust(folder: &Path, launch: &mut Launch, settings: Vec<(String, String)>) -> Result<()> {
    use std::os::unix::fs::PermissionsExt;
    let data = folder.join("data");
    for (name, mut value) in settings {
        if name == "pg_hba" {
            std::fs::write(data.join("pg_hba.conf"), value)?;
            continue;
        }
        if name == "ssl_key_file" {
            // The server refuses a key that others can read.
            let own = data.join("server.key");
            std::fs::copy(&value, &own)?;
            std::fs::set_permissions(&own, std::fs::Permissions::from_mode(0o600))?;
            value = own.to_string_lossy().into_owned();
        }
        launch.args.extend(["-c".into(), format!("{name}={value}")]);
    }
    give_away(&data)
}

process_methods!(Postgres);

impl Postgres {
    /// The port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.server.peer.port
    }

    /// The superuser's name.
    pub fn user(&self) -> &str {
        &self.server.peer.user
    }

    /// The superuser's password.
    pub fn password(&self) -> &str {
        &self.server.peer.password
    }

    /// URL of the maintenance database `postgres`, as superuser.
    pub fn url(&self) -> String {
        self.url_of("postgres")
    }

    /// URL of a database of this server, as superuser.
    pub fn url_of(&self, database: &str) -> String {
        self.url_through(self.port(), database)
    }

    /// URL of a database behind another port of 127.0.0.1, for instance that of a [`crate::Proxy`].
    pub fn url_through(&self, port: u16, database: &str) -> String {
        format!("postgres://{}:{}@127.0.0.1:{port}/{database}", self.user(), self.password())
    }

    /// Makes an empty database that no other test uses and returns its URL. It goes with the server.
    pub async fn fresh_database(&self) -> String {
        self.url_of(&self.fresh_database_name().await)
    }

    /// [`Postgres::fresh_database`], by name.
    pub async fn fresh_database_name(&self) -> String {
        let name = crate::unique("qb_");
        self.psql("postgres", &format!("CREATE DATABASE {name} TEMPLATE template0")).await;
        name
    }

    /// Runs SQL without the driver under test and returns the rows: a line each, fields separated by `|`.
    /// Panics when the statement fails.
    pub async fn psql(&self, database: &str, sql: &str) -> String {
        self.try_psql(database, sql).await.unwrap_or_else(|error| panic!("{error:#}"))
    }

    /// [`Postgres::psql`] for statements that may fail.
    pub async fn try_psql(&self, database: &str, sql: &str) -> Result<String> {
        let (server, database, sql) = (self.server.peer.clone(), database.to_string(), sql.to_string());
        Ok(blocking(move || psql(&server, &database, &sql)).await?.trim_end().to_string())
    }
}
