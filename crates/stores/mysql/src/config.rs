//! How to reach the database, and what to do there: the checked configuration of the store.

use std::time::Duration;

use queuebox_core::Secret;
use queuebox_sql::{
    ForwardedAttempts, TableNames,
    connection_string::{Scheme, tls},
};

pub use queuebox_sql::server::{Target, Tls, TlsMode, UrlError};

const SCHEME: Scheme =
    Scheme { names: &["mysql", "mariadb", "mysql2", "trilogy"], text: "mysql:// or mariadb://", port: 3306 };

/// Everything the store needs to know.
#[derive(Debug, Clone)]
pub struct MysqlConfig {
    /// The database.
    pub target: Target,
    /// The URL has the parameter `schema`, which is copied from URLs for PostgreSQL and means nothing to MySQL's drivers.
    pub names_a_schema: bool,
    /// Most connections.
    pub pool_size: u32,
    /// For opening a connection, and for waiting for a free one.
    pub connect_timeout: Duration,
    /// Longest wait for the answer to one statement; the connection is given up then.
    pub statement_timeout: Duration,
    /// Own tables and columns (contract 2.6).
    pub names: TableNames,
    /// `outbox.onSent: Delete`.
    pub on_sent_delete: bool,
    /// `max_attempts` of forwarded rows.
    pub forwarded_attempts: ForwardedAttempts,
}

impl MysqlConfig {
    /// Defaults of contract 13.4 for a target.
    pub fn new(target: Target) -> Self {
        Self {
            target,
            names_a_schema: false,
            pool_size: 5,
            connect_timeout: Duration::from_secs(30),
            statement_timeout: Duration::from_secs(30),
            names: TableNames::default(),
            on_sent_delete: false,
            forwarded_attempts: ForwardedAttempts::default(),
        }
    }

    /// From `mysql://user:password@host:port/database?ssl-mode=…`, or another form of [`queuebox_sql::connection_string`]. The
    /// error names the part, never its value.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        let mut string = SCHEME.read(url)?;
        string.read_port_and_database()?;
        let drivers =
            if string.scheme.as_deref() == Some("mariadb") { tls::Drivers::Mariadb } else { tls::Drivers::Mysql };
        let mut config = Self::new(Target { tls: tls::read(&string.parameters, drivers)?, ..string.target });
        for parameter in string.parameters.iter().filter(|parameter| !parameter.value.is_empty()) {
            match parameter.key.as_str() {
                "socket" | "unixsocket" | "socketpath" | "localsocket" => {
                    // Prisma puts it in parentheses.
                    parameter.value.trim_matches(['(', ')']).clone_into(&mut config.target.host);
                }
                "schema" | "currentschema" | "searchpath" => {
                    config.names_a_schema = parameter.value != config.target.database
                }
                // In other spellings it counts seconds.
                _ if parameter.name == "connectTimeout" => {
                    match parameter.value.parse().map_err(|_| parameter.invalid())? {
                        0 => {}
                        ms => config.connect_timeout = Duration::from_millis(ms),
                    }
                }
                // Meant for another driver; nothing of ours depends on it.
                _ => {}
            }
        }
        if config.target.database.is_empty() {
            return Err(UrlError::Missing("database"));
        }
        Ok(config)
    }

    /// [`MysqlConfig::from_url`] for a URL that may change: user name and password are read again whenever a connection may be opened.
    /// Everything else stays as it was read first.
    pub fn from_url_secret(url: &Secret) -> Result<Self, UrlError> {
        let mut config = Self::from_url(&url.current().map_err(UrlError::Unreadable)?)?;
        config.target.follow(url, |url| Self::from_url(url).map(|config| config.target));
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_read() {
        let config =
            MysqlConfig::from_url("jdbc:mariadb://app:p%40ss@db.example:3307/shop?sslMode=VERIFY_IDENTITY").unwrap();
        assert_eq!((config.target.host.as_str(), config.target.port), ("db.example", 3307));
        assert_eq!((config.target.database.as_str(), &*config.target.username.current().unwrap()), ("shop", "app"));
        assert_eq!(config.target.password.as_ref().unwrap().current().unwrap().as_ref(), "p@ss");
        assert_eq!(config.target.tls.mode, TlsMode::VerifyFull);
        let local = MysqlConfig::from_url("mysql://u@h/d?socket=/run/mysqld/mysqld.sock").unwrap().target;
        assert_eq!(
            (local.host.as_str(), local.port, local.tls.mode),
            ("/run/mysqld/mysqld.sock", 3306, TlsMode::Prefer)
        );
    }

    #[test]
    fn an_authority_in_the_url_is_used() {
        let config = MysqlConfig::from_url("mysql://u@h/d?ssl-ca=/ca").unwrap();
        assert_eq!(config.target.tls.mode, TlsMode::VerifyFull);
    }

    #[test]
    fn every_form_gives_the_same_target() {
        for text in [
            "mysql://app:p%3Bw@db:3307/shop?sslaccept=accept_invalid_certs&connection_limit=5",
            "mysql2://app:p%3Bw@db/other?port=3307&database=shop&ssl_mode=required",
            "mysql+pymysql://app:p%3Bw@db:3307/shop?ssl=true&charset=utf8mb4",
            "jdbc:mysql://db:3307/shop?user=app&password=p;w&useSSL=true&useInformationSchema=true&serverTimezone=UTC",
            "Server=db;Port=3307;Database=shop;Uid=app;Pwd='p;w';SslMode=Required;AllowPublicKeyRetrieval=True",
        ] {
            let target = MysqlConfig::from_url(text).unwrap_or_else(|error| panic!("{text}: {error}")).target;
            let login = target.credentials().unwrap();
            assert_eq!(
                (format!("{}:{}/{}", target.host, target.port, target.database), target.tls.mode),
                ("db:3307/shop".into(), TlsMode::Require),
                "{text}"
            );
            assert_eq!((login.username.as_deref(), login.password.as_deref()), (Some("app"), Some("p;w")), "{text}");
        }
        for socket in ["socket=(/s)", "unix_socket=/s"] {
            assert_eq!(MysqlConfig::from_url(&format!("mysql://u@h/d?{socket}")).unwrap().target.host, "/s");
        }
        assert!(MysqlConfig::from_url("mysql://u@h/d?schema=public").unwrap().names_a_schema);
    }

    #[test]
    fn each_word_for_tls_is_honoured_or_refused() {
        let mode = |url: &str| MysqlConfig::from_url(url).map(|config| config.target.tls.mode).ok();
        for (parameters, expected) in [
            ("useSSL=true&requireSSL=true&verifyServerCertificate=true", Some(TlsMode::VerifyFull)),
            ("ssl=true&useSSL=true&requireSSL=false", Some(TlsMode::Require)),
            ("requireSSL=true", Some(TlsMode::Require)),
            ("useSSL=true&requireSSL=false", Some(TlsMode::Prefer)),
            ("requireSSL=true&useSSL=false&verifyServerCertificate=true", Some(TlsMode::Disable)),
            ("sslMode=REQUIRED&useSSL=false&verifyServerCertificate=true", Some(TlsMode::Require)),
            ("sslaccept=strict", Some(TlsMode::VerifyFull)),
            ("sslcert=/ca", Some(TlsMode::Require)),
            ("ssl={\"rejectUnauthorized\":true}", Some(TlsMode::VerifyFull)),
            ("ssl_ca=/ca&ssl_verify_identity=true", Some(TlsMode::VerifyFull)),
            ("tls=true", Some(TlsMode::VerifyFull)),
            ("tls=skip-verify", Some(TlsMode::Require)),
            ("tls=preferred&enabledTLSProtocols=TLSv1.2,TLSv1.3", Some(TlsMode::Prefer)),
            ("tls=custom", None),
            ("ssl=Amazon RDS", None),
            ("tlsVersions=TLSv1.3", None),
            ("ssl-cipher=AES256-SHA", None),
            ("sslMode=DISABLED&requireSSL=true", None),
        ] {
            assert_eq!(mode(&format!("mysql://u@h/d?{parameters}")), expected, "{parameters}");
        }
        assert_eq!(mode("jdbc:mariadb://u@h/d?useSsl=true"), Some(TlsMode::VerifyFull));
        assert_eq!(mode("jdbc:mariadb://u@h/d?useSsl=true&trustServerCertificate=true"), Some(TlsMode::Require));
        assert_eq!(mode("jdbc:mysql:replication://u@h/d"), None);
    }

    #[test]
    fn a_key_store_is_refused_before_a_connection() {
        for name in ["trustCertificateKeyStoreUrl", "sslidentity", "ssl-cert"] {
            let target = MysqlConfig::from_url(&format!("mysql://u@h/d?{name}=/dev/null")).unwrap().target;
            assert!(target.credentials().unwrap_err().contains(&format!("parameter {name} ")), "{name}");
        }
    }

    #[test]
    fn no_error_and_no_debug_text_shows_a_password() {
        for url in ["mysql://u:canary-7731@h:port/d", "postgres://u:canary-7731@h/d", "mysql://u:canary-7731@h/"] {
            let error = MysqlConfig::from_url(url).unwrap_err();
            assert!(!format!("{error} {error:?}").contains("canary"), "{error}");
        }
        let config = MysqlConfig::from_url("mysql://u:canary-7731@h/d").unwrap();
        assert!(!format!("{config:?}").contains("canary"));
    }
}
