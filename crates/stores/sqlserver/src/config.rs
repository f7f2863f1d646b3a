//! How to reach the database, and what to do there: the checked configuration of the store.

use std::{fmt::Write as _, time::Duration};

use queuebox_core::Secret;
use queuebox_sql::{
    ForwardedAttempts, TableNames,
    connection_string::{Parameter, Scheme, is_url, unquoted},
    server::file,
};

pub use queuebox_sql::server::{Target, Tls, TlsMode, UrlError};

use crate::parameters::{self, INSTANCE, unsupported};

/// Port 0: the URL names none.
const SCHEME: Scheme = Scheme { names: &["sqlserver", "mssql"], text: "sqlserver:// or mssql://", port: 0 };
const PORT: u16 = 1433;

/// Everything the store needs to know.
#[derive(Debug, Clone)]
pub struct SqlServerConfig {
    /// The database.
    pub target: Target,
    /// `encrypt=strict`: the connection begins with the TLS handshake (TDS 8.0).
    pub is_strict: bool,
    /// The password is an access token of Microsoft Entra ID.
    pub has_access_token: bool,
    /// `hostNameInCertificate`; `None` = the host.
    pub certificate_name: Option<String>,
    /// Schema of the tables; `None` = `dbo`.
    pub schema: Option<String>,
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

impl SqlServerConfig {
    /// Defaults of contract 13.4 for a target.
    pub fn new(target: Target) -> Self {
        Self {
            target,
            is_strict: false,
            has_access_token: false,
            certificate_name: None,
            schema: None,
            pool_size: 5,
            connect_timeout: Duration::from_secs(30),
            statement_timeout: Duration::from_secs(30),
            names: TableNames::default(),
            on_sent_delete: false,
            forwarded_attempts: ForwardedAttempts::default(),
        }
    }

    /// From `sqlserver://user:password@host:port/database?…`, or from the URL of a JDBC driver,
    /// `jdbc:sqlserver://host:port;databaseName=…;user=…`, or a string of ADO.NET or ODBC. The error names the part, never its value.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        let url = unquoted(url);
        let is_url = is_url(url);
        let url = if is_url { from_jdbc(url) } else { url.to_owned() };
        let server = url.split('?').next().unwrap_or_default();
        if is_url && server.rsplit('@').next().is_some_and(|host| host.contains('\\')) {
            return Err(unsupported(r"host\instance", INSTANCE));
        }
        let string = SCHEME.read(&url)?;
        let mut config = Self::new(string.target);
        let (path, mut instance) = (config.target.database.clone(), None);
        let (mut encrypt, mut trusts) = (None, false);
        if let Some((host, _)) = config.target.host.split_once('\\') {
            (config.target.host, instance) = (host.to_owned(), Some(r"host\instance".to_owned()));
        }
        for parameter in &string.parameters {
            let (name, value) = (parameter.name.clone(), parameter.value.clone());
            match parameter.key.as_str() {
                "database" | "databasename" | "initialcatalog" => {
                    // Microsoft's driver for Go has the instance in the path.
                    if !path.is_empty() && path != value {
                        instance = Some("host/instance".to_owned());
                    }
                    config.target.database = value;
                }
                "instancename" if value.eq_ignore_ascii_case("MSSQLSERVER") => {}
                "instancename" => instance = Some(name),
                "port" | "portnumber" => {
                    let port = value.parse().map_err(|_| UrlError::Parameter(name.clone()))?;
                    if ![0, port].contains(&config.target.port) {
                        return Err(unsupported(&name, "the URL has another port as well; remove one of them"));
                    }
                    config.target.port = port;
                }
                "encrypt" => {
                    encrypt = Some(tls_mode(parameter)?);
                    config.is_strict = value.eq_ignore_ascii_case("strict");
                }
                "trustservercertificate" => trusts = parameter.is_on()?,
                "servercertificate" => config.target.tls.ca = Some(file(&value)),
                // Azure's URLs have `*.database.windows.net` here, which their host matches.
                "hostnameincertificate" if value.is_empty() || value.starts_with("*.") => {}
                "hostnameincertificate" => config.certificate_name = Some(value),
                "schema" => config.schema = Some(value),
                "logintimeout" => match value.parse().map_err(|_| UrlError::Parameter(name))? {
                    0 => {}
                    seconds => config.connect_timeout = Duration::from_secs(seconds),
                },
                _ => parameters::check(parameter)?,
            }
        }
        // With a port, the vendor's drivers connect to it as well, whatever the instance is called.
        if config.target.port == 0 {
            if let Some(name) = instance {
                return Err(unsupported(&name, INSTANCE));
            }
            config.target.port = PORT;
        }
        config.target.tls.mode = match encrypt {
            // Whoever trusts every certificate is safe from listeners only, and those see nothing where the server can encrypt.
            None if trusts && is_url => TlsMode::Prefer,
            None | Some(TlsMode::VerifyFull) if trusts => TlsMode::Require,
            mode => mode.unwrap_or(TlsMode::VerifyFull),
        };
        config.target.tls.is_demanded = encrypt == Some(TlsMode::VerifyFull);
        if config.target.database.is_empty() {
            return Err(UrlError::Missing("database"));
        }
        Ok(config)
    }

    /// [`SqlServerConfig::from_url`] for a URL that may change: user name and password are read again whenever a connection is opened.
    /// Everything else stays as it was read first.
    pub fn from_url_secret(url: &Secret) -> Result<Self, UrlError> {
        let mut config = Self::from_url(&url.current().map_err(UrlError::Unreadable)?)?;
        config.target.follow(url, |url| Self::from_url(url).map(|config| config.target));
        Ok(config)
    }
}

/// The words of the vendor's drivers.
fn tls_mode(parameter: &Parameter) -> Result<TlsMode, UrlError> {
    Ok(match parameter.word().as_str() {
        "true" | "yes" | "mandatory" | "strict" => TlsMode::VerifyFull,
        // There it means that only the login is encrypted.
        "false" | "no" | "optional" => TlsMode::Prefer,
        "disable" => TlsMode::Disable,
        _ => return Err(parameter.invalid()),
    })
}

/// `…://host:port;name=value;…` with a query in place of the properties; every other text as it is.
fn from_jdbc(url: &str) -> String {
    let Some((server, properties)) = url.split_once(';').filter(|(server, _)| !server.contains(['@', '?'])) else {
        return url.to_owned();
    };
    let mut query = String::new();
    let mut rest = properties;
    while !rest.is_empty() {
        // A semicolon elsewhere, such as in a password before the host.
        let Some((name, value)) = rest.split_once('=') else { return url.to_owned() };
        let (value, next) = braced(value).unwrap_or_else(|| {
            let (value, next) = value.split_once(';').unwrap_or((value, ""));
            (value.to_owned(), next)
        });
        let name = match name.trim().to_ascii_lowercase().as_str() {
            "user" | "username" | "uid" => "user",
            "password" | "pwd" => "password",
            "server" | "servername" => "host",
            _ => name.trim(),
        };
        let _ = write!(query, "{}={}&", encode(name), encode(&value));
        rest = next;
    }
    format!("{server}?{}", query.trim_end_matches('&'))
}

/// Splits `{value};rest`. In the value, two closing braces stand for one.
fn braced(text: &str) -> Option<(String, &str)> {
    let (mut value, mut rest) = (String::new(), text.strip_prefix('{')?);
    loop {
        let (part, after) = rest.split_once('}')?;
        value.push_str(part);
        let Some(after) = after.strip_prefix('}') else { return Some((value, after.trim_start_matches(';'))) };
        value.push('}');
        rest = after;
    }
}

fn encode(text: &str) -> String {
    text.bytes().fold(String::new(), |mut encoded, byte| {
        let _ = write!(encoded, "%{byte:02X}");
        encoded
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_read() {
        let config = SqlServerConfig::from_url("sqlserver://app:p%40ss@db.example:1434/shop?encrypt=true").unwrap();
        assert_eq!((config.target.host.as_str(), config.target.port), ("db.example", 1434));
        assert_eq!((config.target.database.as_str(), &*config.target.username.current().unwrap()), ("shop", "app"));
        assert_eq!(config.target.password.as_ref().unwrap().current().unwrap().as_ref(), "p@ss");
        assert_eq!(config.target.tls.mode, TlsMode::VerifyFull);
    }

    #[test]
    fn a_doubled_brace_is_a_part_of_the_value() {
        let config =
            SqlServerConfig::from_url("sqlserver://h;user=a;password={p}};w}}};databaseName=d;user={u}").unwrap();
        assert_eq!(&*config.target.password.unwrap().current().unwrap(), "p};w}");
        assert_eq!((&*config.target.username.current().unwrap(), config.target.database.as_str()), ("u", "d"));
    }

    #[test]
    fn urls_of_the_jdbc_driver_are_read() {
        let url = "jdbc:sqlserver://db.example:1434;databaseName=shop;userName=app;password={a;b=&%};encrypt=false;";
        let config = SqlServerConfig::from_url(url).unwrap();
        assert_eq!((config.target.host.as_str(), config.target.port), ("db.example", 1434));
        assert_eq!((config.target.database.as_str(), &*config.target.username.current().unwrap()), ("shop", "app"));
        assert_eq!(config.target.password.as_ref().unwrap().current().unwrap().as_ref(), "a;b=&%");
        assert_eq!(config.target.tls.mode, TlsMode::Prefer);
        let config = SqlServerConfig::from_url("sqlserver://u:a;b@h/d").unwrap();
        assert_eq!(config.target.password.as_ref().unwrap().current().unwrap().as_ref(), "a;b");
    }

    #[test]
    fn strings_of_ado_net_and_odbc_are_read() {
        for text in [
            "Server=tcp:db,1434;Initial Catalog=shop;Persist Security Info=False;User ID=app;Password=\"p;w\";\
             MultipleActiveResultSets=False;Encrypt=True;TrustServerCertificate=True;Connection Timeout=30;",
            r"Data Source=db\SQLEXPRESS, 1434;Database=shop;User Id=app;Password='p;w';Trust Server Certificate=true;Authentication=Sql Password",
            "Driver={ODBC Driver 18 for SQL Server};Server=db,1434;Database=shop;Uid=app;Pwd={p;w};TrustServerCertificate=yes",
            "'mssql+pyodbc://app:p%3Bw@db:1434/shop?Encrypt=yes&TrustServerCertificate=yes'",
        ] {
            let target = SqlServerConfig::from_url(text).unwrap_or_else(|error| panic!("{text}: {error}")).target;
            let login = target.credentials().unwrap();
            assert_eq!(
                (format!("{}:{}/{}", target.host, target.port, target.database), target.tls.mode),
                ("db:1434/shop".into(), TlsMode::Require),
                "{text}"
            );
            assert_eq!((login.username.as_deref(), login.password.as_deref()), (Some("app"), Some("p;w")), "{text}");
        }
        for (text, cause) in [
            (r"Server=db\SQLEXPRESS;Database=d;User Id=u", "port of the instance"),
            ("Server=db;Database=d;Integrated Security=true", "a name and a password"),
            ("Server=db;Database=d;User Id=u;Encrpyt=true", "parameter Encrpyt "),
        ] {
            assert!(SqlServerConfig::from_url(text).unwrap_err().to_string().contains(cause), "{text}");
        }
    }

    #[test]
    fn certificates_are_verified_unless_the_url_says_otherwise() {
        let mode = |parameters: &str| {
            SqlServerConfig::from_url(&format!("mssql://u@h/d?{parameters}")).unwrap().target.tls.mode
        };
        assert_eq!((mode(""), mode("serverCertificate=/ca")), (TlsMode::VerifyFull, TlsMode::VerifyFull));
        assert_eq!(mode("trustServerCertificate=true"), TlsMode::Prefer);
        assert_eq!(mode("encrypt=true&trustServerCertificate=true"), TlsMode::Require);
        assert!(SqlServerConfig::from_url("mssql://u@h/d?encrypt=perhaps").is_err());
    }

    #[test]
    fn options_that_only_tune_another_driver_are_accepted() {
        for url in [
            // As the Azure portal shows it.
            "jdbc:sqlserver://s.database.windows.net:1433;database=d;user=u@s;password={p};encrypt=true;\
             trustServerCertificate=false;hostNameInCertificate=*.database.windows.net;loginTimeout=30;",
            "jdbc:sqlserver://h;databaseName=d;user=u;applicationName=shop;sendStringParametersAsUnicode=false;\
             multiSubnetFailover=true;authentication=SqlPassword;integratedSecurity=false;applicationIntent=ReadWrite",
            "sqlserver://u:p@h?database=d&connection+timeout=30&app+name=shop",
            "mssql://u:p@h/d?driver=ODBC+Driver+18+for+SQL+Server&MARS_Connection=yes",
            "sqlserver://h;database=d;user=u;instanceName=MSSQLSERVER;connectionLimit=5",
        ] {
            let config = SqlServerConfig::from_url(url).unwrap_or_else(|error| panic!("{url}: {error}"));
            let Target { port, database, tls, .. } = &config.target;
            assert_eq!((*port, database.as_str(), tls.mode), (1433, "d", TlsMode::VerifyFull), "{url}");
            assert_eq!(config.certificate_name, None, "{url}");
        }
    }

    #[test]
    fn unsupported_options_are_refused_by_name() {
        for option in [
            "instanceName=SQLEXPRESS",
            "authentication=ActiveDirectoryPassword",
            "integratedSecurity=true",
            "applicationIntent=ReadOnly",
            "failoverPartner=other",
            "trustStore=/keys.jks",
            "columnEncryptionSetting=Enabled",
            "sslProtocol=TLSv1.3",
            "encrpyt=true",
        ] {
            let (name, value) = option.split_once('=').unwrap();
            for url in [format!("jdbc:sqlserver://h;database=d;user=u;{option}"), format!("mssql://u@h/d?{option}")] {
                let error = SqlServerConfig::from_url(&url).unwrap_err().to_string();
                assert!(error.contains(&format!("parameter {name} ")) && !error.contains(value), "{error}");
            }
        }
    }

    #[test]
    fn a_named_instance_needs_its_port() {
        let port = |url: &str| SqlServerConfig::from_url(url).map(|config| config.target.port);
        for url in [r"jdbc:sqlserver://h\SQLEXPRESS;database=d;user=u", "sqlserver://u@h/SQLEXPRESS?database=d"] {
            assert!(port(url).unwrap_err().to_string().contains("port of the instance"), "{url}");
        }
        assert_eq!(port("jdbc:sqlserver://h;instanceName=SQLEXPRESS;portNumber=1500;database=d;user=u"), Ok(1500));
        assert_eq!(port("sqlserver://u@h:1500/SQLEXPRESS?database=d"), Ok(1500));
        assert!(port("sqlserver://u@h:1433/d?portNumber=1500").unwrap_err().to_string().contains("portNumber"));
    }

    #[test]
    fn no_error_and_no_debug_text_shows_a_password() {
        for url in [
            "sqlserver://u:canary-7731@h:port/d",
            "postgres://u:canary-7731@h/d",
            "sqlserver://u:canary-7731@h/",
            "sqlserver://h:x;user=u;password=canary-7731",
            "sqlserver://h;database=d;user=u;password=a;canary-7731=b",
            "sqlserver://u@h/d?password=a&canary-7731",
        ] {
            let error = SqlServerConfig::from_url(url).unwrap_err();
            assert!(!format!("{error} {error:?}").contains("canary"), "{error}");
        }
        let config = SqlServerConfig::from_url("sqlserver://u:canary-7731@h/d").unwrap();
        assert!(!format!("{config:?}").contains("canary"));
    }
}
