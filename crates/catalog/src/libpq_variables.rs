//! Environment variables of libpq.
//!
//! Those that protect the connection count as parameters of the URL, so each is honoured or refused. Those that name a
//! place or a password are not read, and give a warning.

use std::{os::unix::process::CommandExt, process::Command};

use queuebox_sql::{
    connection_string::{Parameter, tls},
    server::{Target, Tls, TlsMode, UrlError},
};

const SERVICE: &str = "QueueBox reads no service file";
/// The driver reads `PGSSLCERT` and `PGSSLKEY` itself.
const PROTECTING: [&str; 12] = [
    "PGSSLMODE",
    "PGREQUIRESSL",
    "PGSSLROOTCERT",
    "PGCHANNELBINDING",
    "PGSSLNEGOTIATION",
    "PGSSLCERTMODE",
    "PGSSLCRL",
    "PGSSLCRLDIR",
    "PGSSLMINPROTOCOLVERSION",
    "PGGSSENCMODE",
    "PGREQUIREAUTH",
    "PGREQUIREPEER",
];
const HOSTADDR: &str = "PGHOSTADDR";
/// Keeps the value of [`HOSTADDR`] for its warning.
const HIDDEN_HOSTADDR: &str = "QUEUEBOX_IGNORED_PGHOSTADDR";

/// If `PGHOSTADDR` is set, replaces this process by one without it. Call it before the program does anything else.
///
/// sqlx would connect to that address instead of the manifest's host, and has no option against it. Only unsafe code can
/// change the environment of a running process.
///
/// # Errors
/// The program cannot be started again.
pub fn restart_without_hostaddr() -> std::io::Result<()> {
    let Some(address) = std::env::var_os(HOSTADDR) else { return Ok(()) };
    let mut program = Command::new(std::env::current_exe()?);
    Err(program.args(std::env::args_os().skip(1)).env_remove(HOSTADDR).env(HIDDEN_HOSTADDR, address).exec())
}

/// Adds what the variables demand to `settings`. As in libpq, a mode and an authority of the URL or the manifest win.
/// `has_mode` says that the manifest names even the mode `Prefer`.
pub(crate) fn protect(
    settings: &mut Tls,
    has_mode: bool,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<(), UrlError> {
    let own_mode = match settings.mode {
        TlsMode::Prefer if !has_mode => None,
        TlsMode::Disable => Some("disable"),
        TlsMode::Prefer => Some("prefer"),
        TlsMode::Require => Some("require"),
        TlsMode::VerifyCa | TlsMode::VerifyCaOnly | TlsMode::VerifyFull => Some("verify-full"),
    };
    let parameter = |name: &str| {
        let value = match (name, own_mode) {
            ("PGSSLMODE", Some(mode)) => mode.to_owned(),
            ("PGREQUIRESSL", Some(_)) => return None,
            ("PGSSLROOTCERT", _) if settings.ca.is_some() => return None,
            _ => variable(name).filter(|value| !value.is_empty())?,
        };
        let key = name.trim_start_matches("PG").to_ascii_lowercase();
        Some(Parameter { name: name.to_owned(), key, value, follows_password: false })
    };
    let demanded = tls::read(&Vec::from_iter(PROTECTING.into_iter().filter_map(parameter)), tls::Drivers::Postgres)?;
    if own_mode != Some("verify-full") {
        settings.mode = demanded.mode;
    }
    settings.is_demanded |= demanded.is_demanded;
    settings.ca = settings.ca.take().or(demanded.ca);
    Ok(())
}

/// A warning for each variable with which libpq would connect otherwise than `target` says. None shows a value.
pub(crate) fn warnings(target: &Target, variable: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let is_set = |name: &str| variable(name).is_some_and(|value| !value.is_empty());
    let is = |name: &str, values: &[&str]| variable(name).is_some_and(|value| values.contains(&value.as_str()));
    let differs = |name: &str, used: &str| is_set(name) && !is(name, &[used]);
    // As in libpq, a variable only replaces a default.
    let has_default_host = target.host == "localhost";
    let has_default_database = target.username.current().is_ok_and(|name| *name == *target.database);
    let set = |field: &str| format!("set database.postgres.{field}, or say it in the URL");
    let variables = [
        ("PGSERVICE", is_set("PGSERVICE"), SERVICE.to_owned()),
        ("PGHOST", has_default_host && differs("PGHOST", &target.host), set("host")),
        (HOSTADDR, differs(HIDDEN_HOSTADDR, &target.host), set("host")),
        ("PGPORT", target.port == 5432 && differs("PGPORT", "5432"), set("port")),
        ("PGDATABASE", has_default_database && differs("PGDATABASE", &target.database), set("database")),
        ("PGPASSWORD", target.password.is_none() && is_set("PGPASSWORD"), set("passwordFrom")),
        ("PGPASSFILE", target.password.is_none() && is_set("PGPASSFILE"), set("passwordFrom")),
    ];
    let ignored = variables.into_iter().filter(|(_, is_ignored, _)| *is_ignored);
    ignored.map(|(name, _, hint)| format!("the environment variable {name} has no effect: {hint}")).collect()
}

#[cfg(test)]
#[cfg(feature = "database-servers")]
mod tests {
    use queuebox_postgres::PostgresConfig;

    use super::*;

    #[test]
    fn a_variable_that_protects_the_connection_is_honoured_or_refused() {
        for (query, name, value, mode) in [
            ("", "PGSSLMODE", "verify-full", Some(TlsMode::VerifyFull)),
            ("", "PGSSLMODE", "require", Some(TlsMode::Require)),
            ("", "PGSSLMODE", "", Some(TlsMode::Prefer)),
            ("", "PGSSLMODE", "verify", None),
            ("", "PGREQUIRESSL", "1", Some(TlsMode::Require)),
            ("", "PGCHANNELBINDING", "require", Some(TlsMode::VerifyFull)),
            ("", "PGSSLCRL", "/crl.pem", None),
            ("", "PGSSLMINPROTOCOLVERSION", "TLSv1.3", None),
            ("", "PGGSSENCMODE", "require", None),
            ("", "PGGSSENCMODE", "disable", Some(TlsMode::Prefer)),
            ("?sslmode=disable", "PGSSLMODE", "require", Some(TlsMode::Disable)),
            ("?sslmode=disable", "PGCHANNELBINDING", "require", None),
            ("?sslmode=require", "PGSSLROOTCERT", "/ca.pem", Some(TlsMode::VerifyFull)),
            ("?sslmode=verify-ca", "PGSSLMODE", "disable", Some(TlsMode::VerifyCa)),
        ] {
            let mut tls = PostgresConfig::from_url(&format!("postgres://u@h/d{query}")).unwrap().target.tls;
            let result = protect(&mut tls, false, |asked| (asked == name).then(|| value.to_owned()));
            assert!(result.as_ref().err().is_none_or(|error| error.to_string().contains(name)), "{result:?}");
            assert_eq!(result.ok().map(|()| tls.mode), mode, "{query} {name}={value}");
        }
    }

    #[test]
    fn only_a_variable_that_would_change_the_connection_is_named() {
        for (url, name, value, hint) in [
            ("u@h/d", "PGPORT", "6432", Some("postgres.port")),
            ("u@h:6432/d", "PGPORT", "5432", None),
            ("u@/d", "PGHOST", "db", Some("postgres.host")),
            ("u@h", "PGDATABASE", "shop", Some("postgres.database")),
            ("u@h/d", "PGPASSWORD", "canary", Some("passwordFrom")),
            ("u:p@h/d", "PGPASSWORD", "canary", None),
        ] {
            let target = PostgresConfig::from_url(&format!("postgres://{url}")).unwrap().target;
            let found = warnings(&target, |asked| (asked == name).then(|| value.to_owned()));
            assert_eq!(found.len(), usize::from(hint.is_some()), "{url} {name}: {found:?}");
            let says = |text: &String| text.contains(name) && text.contains(hint.unwrap()) && !text.contains("canary");
            assert!(found.iter().all(says), "{found:?}");
        }
    }
}
