//! `spec.database` and `spec.wakeUp`: the connections to the database, and the names of its tables.

use std::collections::BTreeMap;

use queuebox_core::settings::{Pooler, TlsMode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::ColumnMappingSpec;
use crate::{
    connectors::aws::AwsIamSpec,
    crd::{DATABASES, Rules, exactly_one, rule, together},
    spec::{
        auth::OAuth2Spec,
        common::{CaRef, NameRef, SecretRef},
    },
    value::{DurationText, POSITIVE_DURATION_PATTERN},
};

/// The database: exactly one of postgres, sqlserver, mysql and sqlite.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = exactly_one(&DATABASES)
    .and(rule("!has(self.sqlserver) || !has(self.sqlserver.awsIam)", "awsIam is supported only on PostgreSQL and MySQL"))
    .and(rule("!has(self.sqlserver) || !has(self.sqlserver.googleIam) || !self.sqlserver.googleIam",
        "googleIam is supported only on PostgreSQL and MySQL"))))]
pub struct DatabaseSpec {
    /// PostgreSQL 14 and later.
    pub postgres: Option<ServerSpec>,
    /// SQL Server 2019 and later.
    pub sqlserver: Option<ServerSpec>,
    /// MySQL 8.0.17 and later, MariaDB 10.6 and later.
    pub mysql: Option<ServerSpec>,
    /// A SQLite file. Only for local runs.
    pub sqlite: Option<SqliteSpec>,
    /// The database whose tables this change leaves, as DATABASE or HOST/DATABASE. It lets the rollout pass. Waiting
    /// messages stay there.
    #[schemars(length(min = 1, max = 1024))]
    pub moved_from: Option<String>,
    /// Who updates the tables to the newest version: the workers when they start (Auto), or you (Manual). Default Auto.
    pub migrate: Option<MigrateMode>,
    /// Whether PostgreSQL is behind a connection pooler in transaction mode: Transaction, None or Auto, which finds out
    /// at the first connection. Default Auto.
    pub pooler: Option<Pooler>,
    /// Largest number of connections per worker. Default 5.
    #[schemars(range(min = 3, max = 1000))]
    pub pool_size: Option<u32>,
    /// Longest time to open a connection. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub connect_timeout: Option<DurationText>,
    /// How long a starting worker waits for the database. Default 60s. In a cluster it waits without a limit.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub startup_timeout: Option<DurationText>,
    /// Name of the outbox table. Default outbox.
    #[schemars(length(min = 1, max = 63), regex(pattern = "^[A-Za-z_][A-Za-z0-9_]*$"))]
    pub outbox_table_name: Option<String>,
    /// Name of the inbox table. Default inbox.
    #[schemars(length(min = 1, max = 63), regex(pattern = "^[A-Za-z_][A-Za-z0-9_]*$"))]
    pub inbox_table_name: Option<String>,
    /// Names of columns that differ from the defaults.
    pub column_mapping: Option<ColumnMappingSpec>,
    /// Columns of the outbox that are sent as headers, by the name of the header.
    #[schemars(extend("maxProperties" = 32))]
    pub header_columns: Option<BTreeMap<String, String>>,
}

/// Who updates the tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum MigrateMode {
    /// The workers, when they start.
    #[default]
    Auto,
    /// You, with `queuebox migrate` or the statements that it prints.
    Manual,
}

/// A database server: host, database and username, or only secretRef or urlFrom.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = server_rule()))]
pub struct ServerSpec {
    /// URL with credentials. It replaces host, port, database, username and password.
    pub url_from: Option<SecretRef>,
    /// Secret with the keys username and password. Its keys host, port and dbname are used where the manifest does not
    /// set these fields.
    pub secret_ref: Option<NameRef>,
    /// Host name or IP address.
    #[schemars(length(min = 1, max = 255))]
    pub host: Option<String>,
    /// Port. Default 5432 for postgres, 1433 for sqlserver, 3306 for mysql.
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<u16>,
    /// Name of the database.
    #[schemars(length(min = 1, max = 255))]
    pub database: Option<String>,
    /// User name.
    #[schemars(length(min = 1, max = 255))]
    pub username: Option<String>,
    /// User name that changes, such as one that Vault creates.
    pub username_from: Option<SecretRef>,
    /// Password.
    pub password_from: Option<SecretRef>,
    /// Logs in to Amazon RDS or Aurora with the AWS identity of the worker, instead of a password. Not for sqlserver.
    pub aws_iam: Option<AwsIamSpec>,
    /// Logs in to Cloud SQL with the Google identity of the worker, instead of a password. Not for sqlserver.
    /// Default false.
    pub google_iam: Option<bool>,
    /// Logs in with an OAuth 2 access token instead of a password, as Microsoft Entra ID gives it out.
    pub oauth2: Option<OAuth2Spec>,
    /// Schema of the tables. Default: the search path of the user, dbo for sqlserver. MySQL has none.
    #[schemars(length(min = 1, max = 63), regex(pattern = "^[A-Za-z0-9_][A-Za-z0-9_-]*$"))]
    pub schema: Option<String>,
    /// Only for postgres: anonymous roles that may use the tables, of public, anon, anonymous, web_anon and authenticated.
    /// A worker refuses to start if another of them can. This grants no right.
    #[schemars(length(max = 5), inner(length(max = 63)))]
    pub allowed_anonymous_roles: Option<Vec<String>>,
    /// Encryption of the connection.
    pub tls: Option<DatabaseTlsSpec>,
}

fn server_rule() -> Rules {
    let has =
        |fields: &[&str]| fields.iter().map(|field| format!("has(self.{field})")).collect::<Vec<_>>().join(" || ");
    let (place, user) = (["host", "port", "database"], ["username", "usernameFrom", "passwordFrom"]);
    rule(
        &format!(
            "has(self.urlFrom) ? !({} || {} || has(self.secretRef)) : has(self.secretRef) ? !({}) : has(self.host) && \
             has(self.database) && (has(self.oauth2) || has(self.username) != has(self.usernameFrom))",
            has(&place),
            has(&user),
            has(&user)
        ),
        "set host, database and username or usernameFrom, or only secretRef or urlFrom",
    )
    .and(rule(
        &format!("!has(self.awsIam) || !({})", has(&["passwordFrom", "secretRef", "urlFrom"])),
        "awsIam replaces the password; set host, database and username, and no passwordFrom, secretRef or urlFrom",
    ))
    .and(rule(
        &format!("!has(self.oauth2) || !({})", has(&["passwordFrom", "secretRef", "urlFrom", "awsIam"])),
        "oauth2 replaces the password; set no passwordFrom, secretRef, urlFrom or awsIam",
    ))
    .and(rule(
        &format!(
            "!has(self.googleIam) || !self.googleIam || !({})",
            has(&["passwordFrom", "secretRef", "urlFrom", "awsIam", "oauth2"])
        ),
        "googleIam replaces the password; set no passwordFrom, secretRef, urlFrom, awsIam or oauth2",
    ))
}

/// Encryption of a connection to a database.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = together("certFrom", "keyFrom")))]
pub struct DatabaseTlsSpec {
    /// How strictly the server is verified. Default VerifyFull if caFrom, awsIam or googleIam is set and for sqlserver, otherwise Prefer.
    /// VerifyCAOnly accepts any host name, but only certificates from caFrom.
    pub mode: Option<TlsMode>,
    /// CA certificates that are trusted, instead of those of the system.
    pub ca_from: Option<CaRef>,
    /// Client certificate.
    pub cert_from: Option<SecretRef>,
    /// Private key of the client certificate.
    pub key_from: Option<SecretRef>,
}

/// A SQLite file.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct SqliteSpec {
    /// Path of the file.
    #[schemars(length(min = 1))]
    pub path: String,
    /// How long a statement waits while another process writes. Default 5s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub busy_timeout: Option<DurationText>,
}

/// How idle workers notice new messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[schemars(description = "")]
pub enum WakeUpMode {
    /// Through a notification of the database if it supports that, otherwise by polling.
    #[default]
    Auto,
    /// Only by polling.
    Polling,
}

/// How idle workers notice new messages.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct WakeUpSpec {
    /// Auto uses notifications of the database if it supports them, Polling never does. Default Auto.
    pub mode: Option<WakeUpMode>,
    /// A direct connection for notifications, if the database is behind a connection pooler such as PgBouncer.
    pub connection: Option<WakeUpConnectionSpec>,
}

/// A direct connection. Fields that are not set are those of spec.database.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct WakeUpConnectionSpec {
    /// Host name or IP address.
    #[schemars(length(min = 1, max = 255))]
    pub host: Option<String>,
    /// Port.
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<u16>,
    /// Name of the database.
    #[schemars(length(min = 1, max = 255))]
    pub database: Option<String>,
    /// User name.
    #[schemars(length(min = 1, max = 255))]
    pub username: Option<String>,
    /// Password.
    pub password_from: Option<SecretRef>,
    /// Encryption of the connection.
    pub tls: Option<DatabaseTlsSpec>,
}
