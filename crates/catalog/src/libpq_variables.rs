//! Environment variables of libpq that QueueBox does not read.
//!
//! They give a warning, and are neither honoured nor refused: either could stop an installation that runs with them.

use std::{os::unix::process::CommandExt, process::Command};

use queuebox_sql::server::{Target, TlsMode};

const SERVICE: &str = "QueueBox reads no service file";
const UNSUPPORTED: &str = "QueueBox does not support it";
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

/// A warning for each variable with which libpq would connect otherwise than `target` says. None shows a value.
pub(crate) fn warnings(target: &Target, variable: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let is_set = |name: &str| variable(name).is_some_and(|value| !value.is_empty());
    let is = |name: &str, values: &[&str]| variable(name).is_some_and(|value| values.contains(&value.as_str()));
    let differs = |name: &str, used: &str| is_set(name) && !is(name, &[used]);
    let encrypts = !matches!(target.tls.mode, TlsMode::Disable | TlsMode::Prefer);
    let verifies = encrypts && target.tls.mode != TlsMode::Require;
    // As in libpq, a variable only replaces a default.
    let has_default_host = target.host == "localhost";
    let has_default_database = target.username.current().is_ok_and(|name| *name == *target.database);
    let set = |field: &str| format!("set database.postgres.{field}, or say it in the URL");
    let variables = [
        ("PGSSLMODE", !encrypts && is("PGSSLMODE", &["require"]), set("tls.mode to Require")),
        ("PGSSLMODE", !verifies && is("PGSSLMODE", &["verify-ca", "verify-full"]), set("tls.mode to VerifyFull")),
        ("PGREQUIRESSL", !encrypts && is("PGREQUIRESSL", &["1"]), set("tls.mode to Require")),
        ("PGCHANNELBINDING", !verifies && is("PGCHANNELBINDING", &["require"]), set("tls.mode to VerifyFull")),
        ("PGSSLROOTCERT", !verifies && is_set("PGSSLROOTCERT"), set("tls.mode to VerifyFull")),
        ("PGSSLCRL", is_set("PGSSLCRL"), UNSUPPORTED.to_owned()),
        ("PGSSLCRLDIR", is_set("PGSSLCRLDIR"), UNSUPPORTED.to_owned()),
        ("PGSSLMINPROTOCOLVERSION", is("PGSSLMINPROTOCOLVERSION", &["TLSv1.3"]), UNSUPPORTED.to_owned()),
        ("PGGSSENCMODE", is("PGGSSENCMODE", &["require"]), UNSUPPORTED.to_owned()),
        ("PGREQUIREAUTH", is_set("PGREQUIREAUTH"), UNSUPPORTED.to_owned()),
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
    fn only_a_variable_that_would_change_the_connection_is_named() {
        for (url, name, value, hint) in [
            ("u@h/d", "PGSSLMODE", "require", Some("tls.mode to Require")),
            ("u@h/d?sslmode=require", "PGSSLMODE", "verify-full", Some("tls.mode to VerifyFull")),
            ("u@h/d?sslmode=verify-ca", "PGSSLMODE", "verify-full", None),
            ("u@h/d", "PGSSLMODE", "prefer", None),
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
