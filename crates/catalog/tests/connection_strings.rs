//! Generated connection strings of every form, for every database server.
#![cfg(feature = "database-servers")]
#![allow(clippy::unwrap_used, reason = "helpers of tests are tests")]

use proptest::{collection::vec, prelude::*, sample::select, test_runner::RngSeed};
use queuebox_sql::server::{Target, TlsMode, UrlError};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Database {
    Postgres,
    Mysql,
    SqlServer,
}

impl Database {
    fn read(self, text: &str) -> Result<Target, UrlError> {
        match self {
            Self::Postgres => queuebox_postgres::PostgresConfig::from_url(text).map(|config| config.target),
            Self::Mysql => queuebox_mysql::MysqlConfig::from_url(text).map(|config| config.target),
            Self::SqlServer => queuebox_sqlserver::SqlServerConfig::from_url(text).map(|config| config.target),
        }
    }

    fn scheme(self) -> &'static str {
        match self {
            Self::Postgres => "postgresql",
            Self::Mysql => "mysql",
            Self::SqlServer => "sqlserver",
        }
    }

    /// The parameter that demands a verified certificate.
    fn verification(self) -> (&'static str, &'static str) {
        match self {
            Self::Postgres => ("sslmode", "verify-full"),
            Self::Mysql => ("sslMode", "VERIFY_IDENTITY"),
            Self::SqlServer => ("encrypt", "true"),
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum Form {
    Url,
    Jdbc,
    Libpq,
    AdoNet { quote: &'static str },
    Odbc,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Parts {
    host: String,
    port: u16,
    database: String,
    user: String,
    password: String,
}

impl Parts {
    fn of(target: Target) -> Self {
        let login = target.credentials().unwrap();
        let [user, password] = [login.username, login.password].map(|text| text.unwrap_or_default().to_string());
        Self { host: target.host, port: target.port, database: target.database, user, password }
    }

    /// The string as the drivers of `form` document it. `first` chooses the parameter that it begins with.
    fn written(&self, database: Database, form: Form, first: usize) -> String {
        let port = self.port.to_string();
        let (host, scheme) = (&*self.host, database.scheme());
        let server = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let (name, tls) = (("database", &*self.database), database.verification());
        let (user, password) = (("user", &*self.user), ("password", &*self.password));
        let all = [("host", host), ("port", &*port), name, user, password, tls];
        let list = |pairs: &[(&str, &str)], separator: &str, escape: &dyn Fn(&str) -> String| {
            let mut pairs = Vec::from_iter(pairs.iter().map(|(name, value)| format!("{name}={}", escape(value))));
            let count = pairs.len();
            pairs.rotate_left(first % count);
            pairs.join(separator)
        };
        match form {
            Form::Url => {
                let [user, password, name] = [user, password, name].map(|(_, value)| percent_encoded(value));
                format!("{scheme}://{user}:{password}@{server}/{name}?{}={}", tls.0, tls.1)
            }
            Form::Jdbc if database == Database::SqlServer => {
                format!("jdbc:{scheme}://{server};{}", list(&[name, user, password, tls], ";", &in_braces))
            }
            Form::Jdbc => {
                let query = list(&[user, password, tls], "&", &percent_encoded);
                format!("jdbc:{scheme}://{server}/{}?{query}", percent_encoded(name.1))
            }
            Form::Libpq => list(&all, " ", &|value| format!("'{}'", value.replace('\\', r"\\").replace('\'', r"\'"))),
            Form::AdoNet { quote } => {
                list(&all, ";", &|value| format!("{quote}{}{quote}", value.replace(quote, &quote.repeat(2))))
            }
            Form::Odbc => list(&[&all[..], &[("driver", "ODBC Driver 18")]].concat(), ";", &in_braces),
        }
    }
}

fn percent_encoded(text: &str) -> String {
    let encode = |byte: u8| match byte {
        _ if byte.is_ascii_alphanumeric() => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(encode).collect()
}

fn in_braces(text: &str) -> String {
    format!("{{{}}}", text.replace('}', "}}"))
}

fn database_and_form() -> impl Strategy<Value = (Database, Form)> {
    let common = [Form::Url, Form::Jdbc, Form::AdoNet { quote: "\"" }, Form::AdoNet { quote: "'" }, Form::Odbc];
    let databases = [Database::Postgres, Database::Mysql, Database::SqlServer];
    let pairs = databases.into_iter().flat_map(|database| common.map(|form| (database, form)));
    select(Vec::from_iter(pairs.chain([(Database::Postgres, Form::Libpq); 3])))
}

/// Text with much of what has a meaning in one of the forms.
fn awkward_text() -> impl Strategy<Value = String> {
    let words = select(&[" a=", ";sslmode=disable", ";driver=", "?port=1", "%41", "''", "}}"][..]);
    let word = prop_oneof![4 => r#"[a ;=&?#@:/\\'"{}%+,ü]"#, 1 => words.prop_map(str::to_owned)];
    vec(word, 1..6).prop_map(|words| words.concat())
}

fn parts() -> impl Strategy<Value = Parts> {
    let host = select(&["db", "db-1.example", "192.0.2.1", "2001:db8::1"][..]).prop_map(str::to_owned);
    let password = (awkward_text(), "(://)?").prop_map(|(start, end)| start + &end);
    (host, 1..=u16::MAX, r#"[a ;=&?#@/'"}%ü]{1,4}"#, awkward_text(), password)
        .prop_map(|(host, port, database, user, password)| Parts { host, port, database, user, password })
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::with_cases(2000)
    })]

    #[test]
    fn every_form_keeps_its_parts_in_any_order(
        (database, form) in database_and_form(),
        parts in parts(),
        first in 0..7usize,
    ) {
        let text = parts.written(database, form, first);
        // With a backslash before a quote, a string of ADO.NET can also be one of libpq.
        prop_assume!(!(matches!(form, Form::AdoNet { quote: "'" }) && text.contains(r"\'")));
        let read = database.read(&text).map(|target| (target.tls.mode, Parts::of(target)));
        prop_assert_eq!(read, Ok((TlsMode::VerifyFull, parts)), "{}", text);
    }

    #[test]
    fn no_error_shows_a_password_that_was_not_escaped(
        (database, form) in database_and_form(),
        (before, after) in (awkward_text(), awkward_text()),
        first in 0..7usize,
    ) {
        let [host, name, user, password] = ["db", "shop", "app", "PASSWORD"].map(str::to_owned);
        let text = Parts { host, port: 1, database: name, user, password }.written(database, form, first);
        let text = text.replace("PASSWORD", &format!("{before}canary{after}"));
        if let Err(error) = database.read(&text) {
            prop_assert!(!error.to_string().contains("canary"), "{}: {}", text, error);
        }
    }

    #[test]
    fn a_list_of_hosts_keeps_its_order_and_ports(hosts in vec(("[a-z]{1,3}|2001:db8::[1-9]", 1..=u16::MAX), 2..5)) {
        let join = |write: fn(&(String, u16)) -> String| Vec::from_iter(hosts.iter().map(write)).join(",");
        let servers = join(|(host, port)| {
            if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
        });
        for text in [
            format!("postgresql://app@{servers}/shop"),
            format!("Host={servers};Username=app"),
            format!("host={} port={} user=app", join(|(host, _)| host.clone()), join(|(_, port)| port.to_string())),
        ] {
            let read = Database::Postgres.read(&text).map(|it| [vec![(it.host, it.port)], it.other_hosts].concat());
            prop_assert_eq!(read.as_ref(), Ok(&hosts), "{}", text);
        }
    }
}
