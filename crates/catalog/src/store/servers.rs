//! Opens the databases that have a server: PostgreSQL, MySQL and SQL Server.

use std::{str::FromStr, sync::Arc};

use queuebox_api::{SecretResolver, checked};
use queuebox_core::{Fault, FaultCode, Secret};
use queuebox_mysql::{MysqlConfig, MysqlStore};
use queuebox_postgres::{PostgresConfig, PostgresStore, WakeState, WakeUp};
use queuebox_sql::server::{Target, Tls, TlsMode, UrlError};
use queuebox_sqlserver::{SqlServerConfig, SqlServerStore};

use super::{Address, Opened, forwarded_attempts, table_names};
use crate::{
    connectors::{access_token, aws, without_gcp},
    libpq_variables,
    secret::{optional, secret},
};

const DATABASE: &str = "Relay.spec.database";

/// Why the database URL of a Relay would be refused, if it can be read here. Connects to nothing.
pub fn connection_string_problem(relay: &checked::Relay, secrets: &Arc<dyn SecretResolver>) -> Option<String> {
    let (server, fault) = match &relay.database.server {
        checked::DatabaseServer::Postgres(server) => (server, postgres(relay, server, secrets).err()?),
        checked::DatabaseServer::Mysql(server) => (server, mysql(relay, server, secrets).err()?),
        checked::DatabaseServer::SqlServer(server) => (server, sqlserver(relay, server, secrets).err()?),
        _ => return None,
    };
    let has_value = |server: &checked::Server| match &server.login {
        checked::DatabaseLogin::Url(reference) => secrets.resolve(reference).is_ok(),
        checked::DatabaseLogin::Parts { .. } | checked::DatabaseLogin::AwsIam { .. } => true,
    };
    let is_read = has_value(server) && relay.wake_up.connection.iter().all(has_value);
    (is_read && fault.code == FaultCode::UrlFrom).then_some(fault.detail)
}

/// `HOST:PORT/DATABASE` of the Relay's server, even if these come from a Secret. Connects to nothing.
pub fn database_address(relay: &checked::Relay, secrets: &Arc<dyn SecretResolver>) -> Option<String> {
    let Target { host, port, database, .. } = match &relay.database.server {
        checked::DatabaseServer::Postgres(server) => postgres(relay, server, secrets).ok()?.target,
        checked::DatabaseServer::Mysql(server) => mysql(relay, server, secrets).ok()?.target,
        checked::DatabaseServer::SqlServer(server) => sqlserver(relay, server, secrets).ok()?.target,
        _ => return None,
    };
    Some(format!("{host}:{port}/{database}"))
}

/// All addresses that a worker would connect to if it started now. Connects to nothing.
///
/// # Errors
/// A Secret or file cannot be read, or has an invalid value.
pub fn database_addresses(relay: &checked::Relay, secrets: &Arc<dyn SecretResolver>) -> Result<Vec<Address>, Fault> {
    Ok(match &relay.database.server {
        checked::DatabaseServer::Postgres(server) => postgres_addresses(&postgres(relay, server, secrets)?),
        checked::DatabaseServer::Mysql(server) => mysql_addresses(&mysql(relay, server, secrets)?),
        checked::DatabaseServer::SqlServer(server) => sqlserver_addresses(&sqlserver(relay, server, secrets)?),
        _ => Vec::new(),
    })
}

fn postgres_addresses(config: &PostgresConfig) -> Vec<Address> {
    let mut addresses = vec![Address::new(DATABASE, &config.target, config.schema.as_deref())];
    if let WakeUp::Auto(Some(direct)) = &config.wake_up {
        addresses.push(Address::new("Relay.spec.wakeUp.connection", direct, None));
    }
    addresses
}

fn mysql_addresses(config: &MysqlConfig) -> Vec<Address> {
    vec![Address::new(DATABASE, &config.target, None)]
}

fn sqlserver_addresses(config: &SqlServerConfig) -> Vec<Address> {
    vec![Address::new(DATABASE, &config.target, config.schema.as_deref())]
}

pub(super) async fn open(relay: &checked::Relay, secrets: &Arc<dyn SecretResolver>) -> Result<Opened, Fault> {
    let mut warnings = Vec::new();
    match &relay.database.server {
        checked::DatabaseServer::Postgres(server) => {
            let mut config = postgres(relay, server, secrets)?;
            let addresses = postgres_addresses(&config);
            set_token(&mut config.target, server, secrets).await?;
            if let (WakeUp::Auto(Some(target)), Some(direct)) = (&mut config.wake_up, &relay.wake_up.connection) {
                set_token(target, direct, secrets).await?;
            }
            warnings.extend(libpq_variables::warnings(&config.target, |name| std::env::var(name).ok()));
            let store = Arc::new(PostgresStore::open(config)?);
            let woken = store.clone();
            let capture = Arc::new(move || match woken.wake_state() {
                WakeState::Polling(_) => None,
                WakeState::Listening => Some(Ok(())),
                WakeState::Down(why) => Some(Err(why)),
            });
            Ok(Opened { outbox: store.clone(), store, capture, warnings, addresses })
        }
        checked::DatabaseServer::Mysql(server) => {
            let mut config = mysql(relay, server, secrets)?;
            let addresses = mysql_addresses(&config);
            set_token(&mut config.target, server, secrets).await?;
            if config.names_a_schema {
                let database = &config.target.database;
                warnings.push(format!("the database URL names a schema, but MySQL has only databases: using {database}. Remove the parameter"));
            }
            let store = Arc::new(MysqlStore::open(config)?);
            Ok(Opened { outbox: store.clone(), store, capture: Arc::new(|| None), warnings, addresses })
        }
        checked::DatabaseServer::SqlServer(server) => {
            let mut config = sqlserver(relay, server, secrets)?;
            let addresses = sqlserver_addresses(&config);
            config.has_access_token = server.token_source.is_some();
            set_token(&mut config.target, server, secrets).await?;
            let store = Arc::new(SqlServerStore::open(config)?);
            Ok(Opened { outbox: store.clone(), store, capture: Arc::new(|| None), warnings, addresses })
        }
        other => Err(Fault::misconfigured("database_kind", format!("this release does not support {}", other.kind()))),
    }
}

async fn set_token(
    target: &mut Target,
    server: &checked::Server,
    secrets: &Arc<dyn SecretResolver>,
) -> Result<(), Fault> {
    if server.has_google_login() && !cfg!(feature = "gcp") {
        return Err(Fault::misconfigured("gcp_support", format!("googleIam: {}", without_gcp::MISSING)));
    }
    if let Some(auth) = &server.token_source {
        let field = if server.has_google_login() { "googleIam" } else { "oauth2" };
        let token = Box::pin(access_token(auth, secrets)).await;
        target.password = Some(token.map_err(|reason| Fault::not_connected("token", format!("{field}: {reason}")))?);
    }
    if let checked::DatabaseLogin::AwsIam { identity, .. } = &server.login {
        target.password = Some(Box::pin(aws::database_password(identity, target)).await?);
    }
    Ok(())
}

fn deletes(relay: &checked::Relay) -> bool {
    matches!(relay.outbox.on_sent, checked::OnSent::Delete)
}

pub(crate) fn postgres(
    relay: &checked::Relay,
    server: &checked::Server,
    secrets: &Arc<dyn SecretResolver>,
) -> Result<PostgresConfig, Fault> {
    let mut config = postgres_server(server, secrets)?;
    // What the manifest does not say, the URL may have said.
    if server.schema.is_some() {
        config.schema.clone_from(&server.schema);
    }
    config.pool_size = relay.database.pool_size;
    config.connect_timeout = relay.database.connect_timeout;
    config.names = table_names(&relay.database);
    config.on_sent_delete = deletes(relay);
    config.forwarded_attempts = forwarded_attempts(relay);
    config.pooler = relay.database.pooler;
    config.allowed_anonymous_roles.clone_from(&server.allowed_anonymous_roles);
    config.wake_up = match (&relay.wake_up.connection, relay.wake_up.auto) {
        (_, false) => WakeUp::Polling,
        (None, true) => WakeUp::Auto(None),
        (Some(direct), true) => WakeUp::Auto(Some(Box::new(postgres_server(direct, secrets)?.target))),
    };
    Ok(config)
}

fn postgres_server(server: &checked::Server, secrets: &Arc<dyn SecretResolver>) -> Result<PostgresConfig, Fault> {
    let mut config = match &server.login {
        // Read again for each connection: a rotated password needs no restart.
        checked::DatabaseLogin::Url(reference) => PostgresConfig::from_url_secret(&secret(reference, secrets))
            .map_err(|error| url_fault("postgres", &error))?,
        login => PostgresConfig::new(target(login, secrets)?),
    };
    set_tls(&mut config.target.tls, server, secrets)?;
    libpq_variables::protect(&mut config.target.tls, server.tls.has_mode, |name| std::env::var(name).ok()).map_err(
        |error| {
            Fault::misconfigured(
                "environment",
                format!("an environment variable counts as a part of the database URL: {error}"),
            )
        },
    )?;
    Ok(config)
}

fn mysql(
    relay: &checked::Relay,
    server: &checked::Server,
    secrets: &Arc<dyn SecretResolver>,
) -> Result<MysqlConfig, Fault> {
    let mut config = match &server.login {
        checked::DatabaseLogin::Url(reference) => {
            MysqlConfig::from_url_secret(&secret(reference, secrets)).map_err(|error| url_fault("mysql", &error))?
        }
        login => MysqlConfig::new(target(login, secrets)?),
    };
    set_tls(&mut config.target.tls, server, secrets)?;
    config.pool_size = relay.database.pool_size;
    config.connect_timeout = relay.database.connect_timeout;
    config.names = table_names(&relay.database);
    config.on_sent_delete = deletes(relay);
    config.forwarded_attempts = forwarded_attempts(relay);
    Ok(config)
}

pub(crate) fn sqlserver(
    relay: &checked::Relay,
    server: &checked::Server,
    secrets: &Arc<dyn SecretResolver>,
) -> Result<SqlServerConfig, Fault> {
    let mut config = match &server.login {
        checked::DatabaseLogin::Url(reference) => SqlServerConfig::from_url_secret(&secret(reference, secrets))
            .map_err(|error| url_fault("sqlserver", &error))?,
        login => SqlServerConfig::new(target(login, secrets)?),
    };
    set_tls(&mut config.target.tls, server, secrets)?;
    // What the manifest does not say, the URL may have said.
    if server.schema.is_some() {
        config.schema.clone_from(&server.schema);
    }
    config.pool_size = relay.database.pool_size;
    config.connect_timeout = relay.database.connect_timeout;
    config.names = table_names(&relay.database);
    config.on_sent_delete = deletes(relay);
    config.forwarded_attempts = forwarded_attempts(relay);
    Ok(config)
}

fn url_fault(kind: &str, error: &UrlError) -> Fault {
    Fault::misconfigured(FaultCode::UrlFrom, format!("Relay.spec.database.{kind}.urlFrom: {error}"))
}

fn target(login: &checked::DatabaseLogin, secrets: &Arc<dyn SecretResolver>) -> Result<Target, Fault> {
    let (host, port, database, username, password) = match login {
        checked::DatabaseLogin::Parts { host, port, database, username, password } => {
            (read(host, secrets)?, read(port, secrets)?, read(database, secrets)?, username, password.as_ref())
        }
        checked::DatabaseLogin::AwsIam { host, port, database, username, .. } => {
            (host.clone(), *port, database.clone(), username, None)
        }
        checked::DatabaseLogin::Url(_) => return Err(Fault::misconfigured(FaultCode::UrlFrom, "a URL has no parts")),
    };
    Ok(Target {
        host,
        port,
        other_hosts: Vec::new(),
        database,
        username: match username {
            checked::Setting::Value(username) => Secret::fixed(username.as_str()),
            checked::Setting::From(reference) => secret(reference, secrets),
        },
        password: optional(password, secrets),
        tls: Tls::default(),
        is_from_url: false,
    })
}

/// What the manifest says of TLS; the rest is as the URL says.
fn set_tls(tls: &mut Tls, server: &checked::Server, secrets: &Arc<dyn SecretResolver>) -> Result<(), Fault> {
    if server.tls.has_mode || !matches!(server.login, checked::DatabaseLogin::Url(_)) {
        tls.mode = match server.tls.mode {
            TlsMode::Disable if tls.is_demanded => {
                let detail = "the database URL demands TLS, but tls.mode is Disable; remove one of them";
                return Err(Fault::misconfigured(FaultCode::UrlFrom, detail));
            }
            TlsMode::Prefer if tls.is_demanded => TlsMode::Require,
            mode => mode,
        };
    }
    let files = &server.tls.files;
    for (given, used) in [(&files.ca, &mut tls.ca), (&files.cert, &mut tls.cert), (&files.key, &mut tls.key)] {
        if let Some(reference) = given {
            *used = Some(secret(reference, secrets));
        }
    }
    Ok(())
}

/// A store reads these once. A worker stops when they [change](database_addresses).
fn read<T: Clone + FromStr>(setting: &checked::Setting<T>, secrets: &Arc<dyn SecretResolver>) -> Result<T, Fault> {
    let reference = match setting {
        checked::Setting::Value(value) => return Ok(value.clone()),
        checked::Setting::From(reference) => reference,
    };
    let fault = |reason: String| Fault::misconfigured("secret_ref", reason);
    let text = secrets.resolve(reference).map_err(|error| fault(error.to_string()))?;
    text.expose().parse().map_err(|_| fault(format!("invalid value of {reference}")))
}

#[cfg(test)]
mod tests {
    use queuebox_core::settings::Pooler;

    use super::*;
    use crate::store::tests::relay;

    #[test]
    fn the_pooler_of_a_manifest_reaches_the_store() {
        let secrets: Arc<dyn SecretResolver> = Arc::new(queuebox_api::Secrets::default());
        for (field, pooler) in [("Auto", Pooler::Auto), ("Transaction", Pooler::Transaction), ("None", Pooler::None)] {
            let relay =
                relay(&format!("{{database: {{pooler: {field}, postgres: {{host: h, database: d, username: u}}}}}}"));
            let checked::DatabaseServer::Postgres(server) = &relay.database.server else { unreachable!() };
            assert_eq!(postgres(&relay, server, &secrets).unwrap().pooler, pooler);
        }
    }

    /// The addresses of a Relay whose Secret `s` has these keys.
    fn addresses(spec: &str, keys: &[(&str, &str)]) -> Result<Vec<Address>, Fault> {
        let mut secrets = queuebox_api::Secrets::default();
        for (key, value) in keys {
            secrets.secrets.insert(("s".into(), (*key).into()), queuebox_api::Secret::new(*value));
        }
        database_addresses(&relay(spec), &(Arc::new(secrets) as Arc<dyn SecretResolver>))
    }

    #[test]
    fn the_address_in_a_url_is_its_servers_its_database_and_its_schema() {
        for (kind, url, same, others) in [
            (
                "postgres",
                "postgres://u:p@a,b/d",
                "postgresql://v:q@B:5432,a:5432/d?sslmode=require",
                &[
                    "postgres://u:p@a,c/d",
                    "postgres://u:p@a,b:1/d",
                    "postgres://u:p@a,b/e",
                    "postgres://u:p@a,b/d?schema=s",
                ][..],
            ),
            (
                "mysql",
                "mysql://u:p@a/d",
                "jdbc:mysql://a:3306/d?user=v&password=q",
                &["mysql://u:p@b/d", "mysql://u:p@a:1/d", "mysql://u:p@a/e"],
            ),
            (
                "sqlserver",
                "Server=a;Database=d;User Id=u;Password=p",
                "sqlserver://v:q@a:1433?database=d",
                &["Server=b;Database=d;User Id=u", "Server=a,1;Database=d;User Id=u", "Server=a;Database=e;User Id=u"],
            ),
        ] {
            let spec = format!("{{database: {{{kind}: {{urlFrom: {{secretKeyRef: {{name: s, key: url}}}}}}}}}}");
            let of = |url| addresses(&spec, &[("url", url)]);
            assert_eq!(of(url).unwrap(), of(same).unwrap());
            for other in others {
                assert_ne!(of(url).unwrap(), of(other).unwrap());
            }
            assert!(of("").is_err() && addresses(&spec, &[]).is_err(), "{kind}");
        }
    }

    #[test]
    fn the_address_in_the_keys_of_a_secret_is_all_but_the_login() {
        let keys = [("host", "a"), ("port", "1"), ("dbname", "d"), ("username", "u"), ("password", "p")];
        for kind in ["postgres", "mysql", "sqlserver"] {
            let spec = format!("{{database: {{{kind}: {{secretRef: {{name: s}}}}}}}}");
            let with = |key, value| addresses(&spec, &[&keys[..], &[(key, value)]].concat());
            for (key, _) in keys {
                let is_login = matches!(key, "username" | "password");
                assert_eq!(with(key, "2").unwrap() == addresses(&spec, &keys).unwrap(), is_login, "{kind} {key}");
                assert_eq!(with(key, "").is_ok_and(|it| it[0].is_complete()), is_login, "{kind} {key}");
            }
        }
    }

    #[test]
    fn the_connection_for_wake_ups_has_an_address_of_its_own() {
        let spec =
            "{database: {postgres: {host: pooler, database: d, username: u}}, wakeUp: {connection: {host: direct}}}";
        let found = addresses(spec, &[]).unwrap();
        assert_eq!(Vec::from_iter(found.iter().map(Address::to_string)), ["pooler:5432/d", "direct:5432/d"]);
    }

    #[test]
    fn a_manifest_cannot_turn_off_the_tls_that_a_url_demands() {
        for (kind, url) in [
            ("postgres", "postgres://u@h/d?sslmode=require"),
            ("mysql", "mysql://u@h/d?requireSSL=true"),
            ("sqlserver", "Server=h;Database=d;User Id=u;Encrypt=True"),
        ] {
            let mut secrets = queuebox_api::Secrets::default();
            secrets.secrets.insert(("s".into(), "url".into()), queuebox_api::Secret::new(url));
            let secrets: Arc<dyn SecretResolver> = Arc::new(secrets);
            let with = |mode: &str| {
                relay(&format!(
                    "{{database: {{{kind}: {{urlFrom: {{secretKeyRef: {{name: s, key: url}}}}, tls: {{mode: {mode}}}}}}}}}"
                ))
            };
            assert!(connection_string_problem(&with("Disable"), &secrets).unwrap().contains("demands TLS"), "{url}");
            let relay = with("Prefer");
            let target = match &relay.database.server {
                checked::DatabaseServer::Postgres(server) => postgres(&relay, server, &secrets).unwrap().target,
                checked::DatabaseServer::Mysql(server) => mysql(&relay, server, &secrets).unwrap().target,
                checked::DatabaseServer::SqlServer(server) => sqlserver(&relay, server, &secrets).unwrap().target,
                _ => unreachable!(),
            };
            assert_eq!(target.tls.mode, TlsMode::Require, "{url}");
        }
    }
}
