//! MySQL and MariaDB: one database per test on a shared server, or a server of its own.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::address::Address;
use crate::child::{Launch, Signal};
use crate::packages::{
    conda_server, give_away, is_root, mariadb_server, mysql_client, on_path, run, run_env, unprivileged,
};
use crate::shared::{Peer, Server, blocking, process_methods, process_wide};

/// The user of the test servers, who may do everything.
const USER: &str = "queuebox";
/// Its password, which the scan of a run finds wherever it is shown.
const PASSWORD: &str = "canary-7731-mysql";

/// The version of MySQL, unless a test asks for another one.
const VERSION: &str = "8.4";

/// Tests kill processes, not machines: what was written to the kernel survives.
const NO_SYNC: [&str; 2] = ["--innodb-flush-log-at-trx-commit=2", "--innodb-flush-method=nosync"];

/// This is only for servers that no test kills. A kill can leave a page half written, and recovery then needs its copy.
const NO_DOUBLEWRITE: &str = "--innodb-doublewrite=0";

/// A running MariaDB or MySQL server. Cheap to clone.
#[derive(Debug, Clone)]
pub struct MySql {
    server: Arc<Server<State>>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct State {
    port: u16,
    user: String,
    password: String,
}

impl Peer for State {
    const NAME: &'static str = "mysql";

    fn prepare(folder: &Path) -> Result<(Launch, Self)> {
        let (mut launch, state) = prepare_mysql(VERSION, folder)?;
        // Hundreds of tests create tables and triggers here.
        launch.args.extend(["--skip-log-bin", "--innodb-file-per-table=0", NO_DOUBLEWRITE].map(String::from));
        Ok((launch, state))
    }

    fn at(address: &Address) -> Result<Self> {
        Ok(State { port: address.port, user: address.user.clone(), password: address.password.clone() })
    }

    fn ready(&self) -> Result<()> {
        query(self, "information_schema", "SELECT 1").map(drop)
    }
}

fn prepare_mysql(version: &str, folder: &Path) -> Result<(Launch, State)> {
    let program = conda_server("mysql", version)?.join("bin/mysqld");
    let (data, users, options) = (folder.join("data"), folder.join("users.sql"), folder.join("my.cnf"));
    std::fs::write(&users, format!("{}DROP USER root@localhost;\n", user_sql()))?;
    std::fs::write(&options, "[mysqld]\n")?;
    let mut args = vec![format!("--defaults-file={}", options.display()), format!("--datadir={}", data.display())];
    args.push("--loose-innodb-redo-log-capacity=32M".to_owned());
    // It takes time and memory at each start, and most tests start this version.
    args.extend((version == VERSION).then(|| "--performance-schema=0".to_owned()));
    // No other user can read the programs in root's cache.
    args.extend(is_root().then(|| "--user=root".to_owned()));
    let init_file = format!("--init-file={}", users.display());
    let initialize =
        args.iter().map(String::as_str).chain(NO_SYNC).chain([NO_DOUBLEWRITE, "--initialize-insecure", &init_file]);
    run(&program.to_string_lossy(), &initialize.collect::<Vec<_>>())
        .context("cannot create the system tables of MySQL")?;
    let port = crate::free_port();
    args.extend(settings(&data, port));
    args.extend(["--mysqlx=0", "--sync-binlog=0"].map(String::from));
    let launch = Launch {
        program,
        args,
        env: vec![machine_zone()],
        unprivileged: false,
        before: String::new(),
        stop: Signal::Term,
    };
    Ok((launch, State { port, user: USER.into(), password: PASSWORD.into() }))
}

fn prepare_mariadb(folder: &Path) -> Result<(Launch, State)> {
    let program = mariadb_server()?;
    let data = folder.join("data");
    std::fs::create_dir_all(&data)?;
    // A server that starts removes the temporary tables of all others in its directory.
    let temporary = folder.join("tmp");
    std::fs::create_dir_all(&temporary)?;
    give_away(&data)?;
    give_away(&temporary)?;
    let temporary = temporary.to_string_lossy().into_owned();
    init_database(&data, &temporary)?;
    // Runs at each start of the server. The installation leaves users without a password, who go.
    let users = folder.join("users.sql");
    std::fs::write(&users, format!("{}DROP USER IF EXISTS root@localhost, root@127.0.0.1, root@'::1';\n", user_sql()))?;
    let port = crate::free_port();
    let launch = Launch {
        program,
        args: [vec!["--no-defaults".to_owned(), format!("--init-file={}", users.display())], settings(&data, port)]
            .concat(),
        env: vec![("TMPDIR".to_owned(), temporary), machine_zone()],
        unprivileged: true,
        before: String::new(),
        stop: Signal::Term,
    };
    Ok((launch, State { port, user: USER.into(), password: PASSWORD.into() }))
}

fn init_database(data: &Path, temporary: &str) -> Result<()> {
    let mut words = unprivileged();
    words.push(on_path("mariadb-install-db")?.to_string_lossy().into_owned());
    words.extend(["--no-defaults".into(), format!("--datadir={}", data.display())]);
    words.extend(["--auth-root-authentication-method=normal", "--skip-test-db"].map(String::from));
    words.extend(["--skip-name-resolve", "--innodb-flush-method=nosync"].map(String::from));
    let args: Vec<&str> = words[1..].iter().map(String::as_str).collect();
    run_env(&words[0], &args, &[("TMPDIR", temporary)]).map(drop).context("cannot create the system tables of MariaDB")
}

/// Some times of the catalog are in this zone, and not in that of the server or the session.
fn machine_zone() -> (String, String) {
    ("TZ".to_owned(), "EST5".to_owned())
}

fn user_sql() -> String {
    format!(
        "CREATE USER IF NOT EXISTS '{USER}'@'%' IDENTIFIED BY '{PASSWORD}';\n\
         GRANT ALL PRIVILEGES ON *.* TO '{USER}'@'%' WITH GRANT OPTION;\n"
    )
}

fn settings(data: &Path, port: u16) -> Vec<String> {
    let data = data.display();
    let mut args = vec![
        format!("--datadir={data}"),
        format!("--socket={data}/socket"),
        format!("--pid-file={data}/pid"),
        format!("--port={port}"),
    ];
    let fixed = [
        "--bind-address=127.0.0.1",
        "--skip-name-resolve",
        "--max-connections=400",
        "--innodb-buffer-pool-size=128M",
        // A session that does not set its own zone shows itself.
        "--default-time-zone=+05:30",
    ];
    args.extend(fixed.into_iter().chain(NO_SYNC).map(String::from));
    args
}

/// Rows as lines, fields separated by `|`.
fn query(server: &State, database: &str, sql: &str) -> Result<String> {
    let program = mysql_client()?;
    let (port, user) = (server.port.to_string(), format!("--user={}", server.user));
    let args = ["--no-defaults", "--host=127.0.0.1", "--protocol=tcp", "--port", &port, &user, "--connect-timeout=5"];
    let more = ["--batch", "--raw", "--skip-column-names", "--default-character-set=utf8mb4", "-e", sql, database];
    // It verifies no certificate, and reading those of the system takes three times as long as the rest.
    let env = [("MYSQL_PWD", server.password.as_str()), ("SSL_CERT_FILE", "/dev/null")];
    Ok(run_env(&program.to_string_lossy(), &[&args[..], &more].concat(), &env)?.replace('\t', "|"))
}

/// The MySQL server that all tests share, or what `QUEUEBOX_TEST_MYSQL_URL` names. Each test takes its own
/// [`MySql::fresh_database`].
pub async fn mysql() -> MySql {
    try_mysql().await.unwrap_or_else(|error| panic!("{error:#}"))
}

/// [`mysql`] with an error instead of a panic.
pub async fn try_mysql() -> Result<MySql> {
    crate::init();
    Ok(MySql { server: Server::shared(process_wide!(State).await?) })
}

/// The MariaDB server that all tests share, or what `QUEUEBOX_TEST_MARIADB_URL` names.
pub async fn mariadb() -> MySql {
    crate::init();
    let lease = process_wide!(State, "mariadb", prepare_mariadb).await;
    MySql { server: Server::shared(lease.unwrap_or_else(|error| panic!("{error:#}"))) }
}

/// A MySQL server of this test alone, which it may stop, kill and freeze. It reads `my.cnf` in its [`MySql::folder`] at each start.
pub async fn private_mysql() -> MySql {
    private_mysql_version(VERSION).await
}

/// [`private_mysql`] in a version that `./dev packages mysql-VERSION` installs.
pub async fn private_mysql_version(version: &'static str) -> MySql {
    private(move |folder| prepare_mysql(version, folder)).await
}

/// A MariaDB server of this test alone.
pub async fn private_mariadb() -> MySql {
    private(prepare_mariadb).await
}

/// A Galera cluster of this test alone, with one member. Debian's MariaDB comes with the library.
pub async fn private_galera() -> MySql {
    private(|folder| {
        let (mut launch, state) = prepare_mariadb(folder)?;
        let address = format!("127.0.0.1:{}", crate::free_port());
        let fixed = [
            "--wsrep-on",
            "--wsrep-provider=/usr/lib/galera/libgalera_smm.so",
            "--wsrep-cluster-address=gcomm://",
            "--binlog-format=ROW",
        ];
        launch.args.extend(fixed.map(String::from));
        launch.args.push(format!("--wsrep-node-address={address}"));
        launch.args.push(format!("--wsrep-provider-options=gmcast.listen_addr=tcp://{address};gcache.size=16M"));
        Ok((launch, state))
    })
    .await
}

async fn private(prepare: impl FnOnce(&Path) -> Result<(Launch, State)> + Send + 'static) -> MySql {
    crate::init();
    let server = blocking(move || Server::private_from(prepare));
    MySql { server: server.await.unwrap_or_else(|error| panic!("{error:#}")) }
}

process_methods!(MySql);

impl MySql {
    /// The port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.server.peer.port
    }

    /// The name of a user who may do everything.
    pub fn user(&self) -> &str {
        &self.server.peer.user
    }

    /// That user's password.
    pub fn password(&self) -> &str {
        &self.server.peer.password
    }

    /// URL of a database of this server.
    pub fn url_of(&self, database: &str) -> String {
        self.url_through(self.port(), database)
    }

    /// URL of a database behind another port of 127.0.0.1, for instance that of a [`crate::Proxy`].
    pub fn url_through(&self, port: u16, database: &str) -> String {
        format!("mysql://{}:{}@127.0.0.1:{port}/{database}", self.user(), self.password())
    }

    /// Makes an empty database that no other test uses and returns its URL. It goes with the server.
    pub async fn fresh_database(&self) -> String {
        self.url_of(&self.fresh_database_name().await)
    }

    /// [`MySql::fresh_database`], by name.
    pub async fn fresh_database_name(&self) -> String {
        let name = crate::unique("qb_");
        self.sql("information_schema", &format!("CREATE DATABASE {name}")).await;
        name
    }

    /// Whether it is MariaDB; otherwise it is MySQL.
    pub async fn is_mariadb(&self) -> bool {
        self.sql("information_schema", "SELECT version() LIKE '%MariaDB%'").await == "1"
    }

    /// Runs SQL beside any driver under test and returns the rows: a line each, fields separated by `|`.
    /// Panics when a statement fails.
    pub async fn sql(&self, database: &str, sql: &str) -> String {
        self.try_sql(database, sql).await.unwrap_or_else(|error| panic!("{error:#}"))
    }

    /// [`MySql::sql`] for statements that may fail.
    pub async fn try_sql(&self, database: &str, sql: &str) -> Result<String> {
        let (server, database, sql) = (self.server.peer.clone(), database.to_owned(), sql.to_owned());
        Ok(blocking(move || query(&server, &database, &sql)).await?.trim_end().to_owned())
    }
}
