//! How to reach the database, and what to do there: the checked configuration of the store.
//!
//! Invariant: no secret is kept in a form that can be printed. Secrets are [`Secret`]s, read again whenever a connection may
//! be opened, so that a rotated password or certificate is used without a restart.

use std::time::Duration;

use queuebox_core::Secret;
pub use queuebox_core::settings::Pooler;
use queuebox_sql::{
    ForwardedAttempts, TableNames,
    connection_string::{Parameter, Scheme, tls},
};

pub use queuebox_sql::server::{Target, Tls, TlsMode, UrlError};

const SCHEME: Scheme =
    Scheme { names: &["postgres", "postgresql", "postgis"], text: "postgres:// or postgresql://", port: 5432 };

/// `wakeUp` (contract 5.5).
#[derive(Debug, Clone)]
pub enum WakeUp {
    /// LISTEN, on a connection of its own: to the target given here, or to the database's.
    Auto(Option<Box<Target>>),
    /// Never LISTEN.
    Polling,
}

/// Everything the store needs to know.
#[derive(Debug, Clone)]
pub struct PostgresConfig {
    /// The database.
    pub target: Target,
    /// Schema of all tables; `None` = the search path.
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
    /// Wake-up.
    pub wake_up: WakeUp,
    /// A pooler in the way.
    pub pooler: Pooler,
    /// `allowedAnonymousRoles`.
    pub allowed_anonymous_roles: Vec<String>,
}

impl PostgresConfig {
    /// Defaults of contract 13.4 for a target.
    pub fn new(target: Target) -> Self {
        Self {
            target,
            schema: None,
            pool_size: 5,
            connect_timeout: Duration::from_secs(30),
            statement_timeout: Duration::from_secs(30),
            names: TableNames::default(),
            on_sent_delete: false,
            forwarded_attempts: ForwardedAttempts::default(),
            wake_up: WakeUp::Auto(None),
            pooler: Pooler::Auto,
            allowed_anonymous_roles: Vec::new(),
        }
    }

    /// From `postgres://user:password@host:port/database?sslmode=…`, or another form of [`queuebox_sql::connection_string`]. The
    /// error names the part, never its value.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        let mut string = SCHEME.read_with_hosts(url)?;
        if string.target.database.is_empty() {
            // As libpq does. The name is at hand, since it was read from the URL.
            string.target.database = string.target.username.current().map(|name| name.to_string()).unwrap_or_default();
        }
        string.read_port_and_database()?;
        let mut config =
            Self::new(Target { tls: tls::read(&string.parameters, tls::Drivers::Postgres)?, ..string.target });
        for parameter in string.parameters.iter().filter(|parameter| !parameter.value.is_empty()) {
            config.read_parameter(parameter)?;
        }
        Ok(config)
    }

    fn read_parameter(&mut self, parameter: &Parameter) -> Result<(), UrlError> {
        let value = parameter.value.as_str();
        match parameter.key.as_str() {
            "schema" => self.schema = Some(value.to_owned()),
            "currentschema" => self.schema = first_schema(value, str::to_owned),
            "searchpath" => self.schema = first_schema(value, str::to_ascii_lowercase),
            "options" => {
                if let Some(path) = search_path(value) {
                    self.schema = first_schema(&path, str::to_ascii_lowercase);
                }
            }
            "hostaddr" if value.contains(',') => {
                return Err(parameter.unsupported("list the addresses in host instead"));
            }
            "hostaddr" if ["localhost", value].contains(&self.target.host.as_str()) => {
                value.clone_into(&mut self.target.host)
            }
            "hostaddr" => return Err(parameter.unsupported("QueueBox connects to the host; remove one of them")),
            "service" => {
                return Err(parameter.unsupported("QueueBox reads no service file; set host and database instead"));
            }
            "connecttimeout" => {
                self.connect_timeout = Duration::from_secs(value.parse().map_err(|_| parameter.invalid())?)
            }
            // Meant for another driver; nothing of ours depends on it.
            _ => {}
        }
        Ok(())
    }

    /// [`PostgresConfig::from_url`] for a URL that may change: user name and password are read again whenever a connection may be opened.
    /// Everything else stays as it was read first.
    pub fn from_url_secret(url: &Secret) -> Result<Self, UrlError> {
        let mut config = Self::from_url(&url.current().map_err(UrlError::Unreadable)?)?;
        config.target.follow(url, |url| Self::from_url(url).map(|config| config.target));
        Ok(config)
    }
}

/// The value that `options`, such as `-c search_path=app`, gives to the search path.
fn search_path(options: &str) -> Option<String> {
    let options = options.replace("\\ ", "");
    let settings = options.split_whitespace().filter_map(|option| option.split_once('='));
    let mut paths = settings.filter(|(name, _)| name.to_ascii_lowercase().replace('-', "_").ends_with("search_path"));
    paths.next_back().map(|(_, path)| path.to_owned())
}

/// The schema in which a search path creates tables, or `None` for the server's default. `fold` is for a name without quotes.
fn first_schema(path: &str, fold: fn(&str) -> String) -> Option<String> {
    let names = path.split(',').map(str::trim).filter(|name| !name.is_empty());
    let names: Vec<String> = names
        .map(|name| {
            name.strip_prefix('"').and_then(|it| it.strip_suffix('"')).map_or_else(|| fold(name), str::to_owned)
        })
        .collect();
    if names == ["$user", "public"] { None } else { names.into_iter().find(|name| name != "$user") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_read() {
        let config = PostgresConfig::from_url(
            "jdbc:postgresql://app:p%40ss%3A%2F@db.example:6432/shop?sslmode=verify-full&currentSchema=q",
        )
        .unwrap();
        assert_eq!((config.target.host.as_str(), config.target.port), ("db.example", 6432));
        assert_eq!((config.target.database.as_str(), &*config.target.username.current().unwrap()), ("shop", "app"));
        assert_eq!(config.target.password.as_ref().unwrap().current().unwrap().as_ref(), "p@ss:/");
        assert_eq!((config.target.tls.mode, config.schema.as_deref()), (TlsMode::VerifyFull, Some("q")));
        let jdbc = PostgresConfig::from_url("jdbc:postgresql://h/d?user=u&password=a%26b").unwrap();
        assert_eq!((&*jdbc.target.username.current().unwrap(), jdbc.target.port), ("u", 5432));
        assert_eq!(jdbc.target.password.unwrap().current().unwrap().as_ref(), "a&b");
    }

    #[test]
    fn every_form_gives_the_same_hosts() {
        for text in [
            "postgres://u:p,w@a:1,b,[::1]:3/d?target_session_attrs=read-write",
            "jdbc:postgresql://a:1,b,[::1]:3/d?user=u&targetServerType=primary",
            "postgres://u@/d?host=a,b,::1&port=1,,3",
            "host=a,b,::1 port=1,5432,3 user=u dbname=d",
            "Host=a,b:5432,[::1]:3;Port=1;Username=u;Database=d",
        ] {
            let target = PostgresConfig::from_url(text).unwrap_or_else(|error| panic!("{text}: {error}")).target;
            assert_eq!(format!("{}:{}/{}", target.host, target.port, target.database), "a:1/d", "{text}");
            assert_eq!(target.other_hosts, [("b".to_owned(), 5432), ("::1".to_owned(), 3)], "{text}");
        }
    }

    #[test]
    fn an_authority_in_the_url_is_used() {
        let mode = |parameters: &str| {
            PostgresConfig::from_url(&format!("postgres://u@h/d?{parameters}")).unwrap().target.tls.mode
        };
        assert_eq!(mode("sslrootcert=/ca"), TlsMode::VerifyFull);
        assert_eq!(mode("sslrootcert=/ca&sslmode=require"), TlsMode::VerifyFull);
        assert_eq!(mode("sslmode=require"), TlsMode::Require);
        assert_eq!(mode(""), TlsMode::Prefer);
    }

    #[test]
    fn every_form_gives_the_same_target() {
        for text in [
            "postgresql://app:p%3Bw@db:6432/shop?sslmode=require&schema=q&connection_limit=5&pgbouncer=true",
            "\"postgres://app:p%3Bw@db:6432/shop?sslmode=require&search_path=Q,public\"\r\n",
            "postgresql+psycopg2://app:p%3Bw@db:6432/shop?sslmode=require&options=-csearch_path%3Dq",
            "postgresql+asyncpg://app:p%3Bw@/?host=db&port=6432&dbname=shop&ssl=require&options=-c%20jit=off%20--search-path=q",
            "jdbc:postgresql://db:6432/shop?user=app&password=p;w&ssl=true&sslmode=require&currentSchema=q,public",
            "host=db port=6432 dbname=shop user=app password=p;w sslmode=require options='-c search_path=q' TimeZone=UTC",
            "Host=db;Port=6432;Database=shop;Username=app;Password='p;w';SSL Mode=Require;Search Path=q;Maximum Pool Size=9",
            "Server=db:6432; Database=shop; User Id=app; Password=\"p;w\"; SslMode=Require; SearchPath=q;",
        ] {
            let config = PostgresConfig::from_url(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            let (target, login) = (&config.target, config.target.credentials().unwrap());
            assert_eq!((target.host.as_str(), target.port, target.database.as_str()), ("db", 6432, "shop"), "{text}");
            assert_eq!(config.schema.as_deref(), Some("q"), "{text}");
            assert_eq!((login.username.as_deref(), login.password.as_deref()), (Some("app"), Some("p;w")), "{text}");
            assert_eq!(config.target.tls.mode, TlsMode::Require, "{text}");
        }
        let host = |text: &str| PostgresConfig::from_url(text).unwrap().target.host;
        assert_eq!(host("postgresql://u@/d?host=/run/postgresql"), "/run/postgresql");
        assert_eq!(host("hostaddr=::1 user=u"), "::1");
        assert_eq!((host("host=::1 user=u"), host("Host=[::1]:5432;Username=u")), ("::1".into(), "::1".into()));
    }

    #[test]
    fn each_word_for_tls_is_honoured() {
        for (parameters, mode) in [
            ("ssl=true", TlsMode::VerifyFull),
            ("ssl=1", TlsMode::VerifyFull),
            ("ssl", TlsMode::VerifyFull),
            ("ssl=false", TlsMode::Prefer),
            ("ssl=true&sslmode=prefer", TlsMode::Require),
            ("ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory", TlsMode::Require),
            ("requiressl=1", TlsMode::Require),
            ("sslMode=require", TlsMode::Require),
            ("sslmode=no-verify", TlsMode::Require),
            ("sslmode=require&channel_binding=require", TlsMode::VerifyFull),
            ("sslmode=require&sslcert=/ca", TlsMode::Require),
            ("sslaccept=strict&sslcert=/ca", TlsMode::VerifyFull),
            ("sslrootcert=system", TlsMode::VerifyFull),
            ("sslmode=disable&gssencmode=disable&channel_binding=prefer&sslcompression=0", TlsMode::Disable),
            ("sslmode=verify-ca&ssl_min_protocol_version=TLSv1.2", TlsMode::VerifyCa),
        ] {
            let tls = PostgresConfig::from_url(&format!("postgres://u@h/d?{parameters}")).unwrap().target.tls;
            assert_eq!((tls.mode, tls.ca.is_some()), (mode, parameters.contains("/ca")), "{parameters}");
        }
    }

    #[test]
    fn what_cannot_be_honoured_is_refused_with_its_cause() {
        for (text, cause) in [
            ("postgres://u@h/d?sslmod=require", "parameter sslmod "),
            ("postgres://u@h/d?a=b&amp;sslmode=require", "with &"),
            ("postgres://u@h/d?application_name=a?sslmode=require", "with &"),
            ("postgres://u@h/d?application_name=a#1&sslmode=require", "after a #"),
            ("postgres://u@h/d?sslmode=disable&ssl=true", "another parameter turns off"),
            ("postgres://u@h/d?sslcrl=/crl", "revoked"),
            ("postgres://u@h/d?gssencmode=require", "parameter gssencmode "),
            ("postgres://u@h/d?ssl_min_protocol_version=TLSv1.3", "on the server"),
            ("postgres://u@h/d?service=shop", "service file"),
            ("postgres://u@h/d?port=x", "parameter port "),
            ("postgres://u@a:1,b:x/d", "several hosts"),
            ("host=a,b port=1,2,3 user=u", "one for each"),
            ("Host=a:1;Port=2;Username=u", "another port"),
            ("Host=h;Username=u;Password=a;canary-ssl=b", "after the password"),
            ("DATABASE_URL=postgres://u:canary@h/d", "before the URL"),
            ("canary", "must begin with postgres://"),
        ] {
            let error = PostgresConfig::from_url(text).unwrap_err().to_string();
            assert!(error.contains(cause) && !error.contains("canary"), "{text}: {error}");
        }
    }

    #[test]
    fn a_url_that_changes_gives_the_new_login() {
        let url = std::sync::Arc::new(std::sync::Mutex::new("postgres://u:old@h/d".to_owned()));
        let source = url.clone();
        let secret = Secret::from_fn(move || Ok(source.lock().unwrap().as_str().into()));
        let config = PostgresConfig::from_url_secret(&secret).unwrap();
        let password = || config.target.password.as_ref().unwrap().current().unwrap();
        assert_eq!(password().as_ref(), "old");
        *url.lock().unwrap() = "postgres://v:new@h/d".to_owned();
        assert_eq!(password().as_ref(), "new");
        assert_eq!(config.target.username.current().unwrap().as_ref(), "v");
    }

    #[test]
    fn no_error_and_no_debug_text_shows_a_password() {
        for url in
            ["postgres://u:canary-7731@h:port/d", "mysql://u:canary-7731@h/d", "postgres://u:canary-7731@h/d?sslmode=x"]
        {
            let error = PostgresConfig::from_url(url).unwrap_err();
            assert!(!format!("{error} {error:?}").contains("canary"), "{error}");
        }
        let config = PostgresConfig::from_url("postgres://u:canary-7731@h/d").unwrap();
        assert!(!format!("{config:?}").contains("canary"));
    }
}
