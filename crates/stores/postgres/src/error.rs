//! What the errors of PostgreSQL mean. The README has the table.

use queuebox_core::{Class, FaultCode};
use queuebox_sql::errors;
pub use queuebox_sql::errors::classify;

/// A failure of this store.
pub type Error = errors::Error<Postgres>;

/// The errors of PostgreSQL.
#[derive(Debug)]
pub struct Postgres;

impl errors::Driver for Postgres {
    type Error = sqlx::Error;
    type Code = String;

    const NAME: &str = "PostgreSQL";
    const FIELD: &str = "postgres";
    const READ_ONLY: &str = "the PostgreSQL server is read-only (a standby, or default_transaction_read_only is on)";
    const RIGHTS: &str = "the role lacks a right. `queuebox migrate --print-grants ROLE` prints what a worker needs; \
                          to make the tables itself it needs GRANT CREATE ON SCHEMA";

    fn code(error: &sqlx::Error) -> Option<String> {
        errors::code(error)
    }

    fn text(error: &sqlx::Error) -> String {
        errors::text(error)
    }

    /// The server's own messages name objects. Only those about a value quote it, and a function can say anything.
    fn summary(error: &sqlx::Error) -> Option<String> {
        let answer = error.as_database_error()?.try_downcast_ref::<sqlx::postgres::PgDatabaseError>()?;
        let code = answer.code();
        let function =
            answer.r#where().and_then(|context| context.lines().rfind(|it| it.starts_with("PL/pgSQL function ")));
        // Such blocks are those of our migrations.
        let function = function.filter(|line| !line.starts_with("PL/pgSQL function inline_code_block "));
        // A function may build a statement from values.
        let is_of_statement = code.starts_with("42") && code != "42501";
        let what = match code.get(..2) {
            Some("22") => "a value is not valid",
            _ if function.is_some() && answer.routine() == Some("exec_stmt_raise") => errors::RAISED,
            _ if function.is_some() && is_of_statement => "a statement is not valid",
            Some("P0") if function.is_some() => errors::RAISED,
            // Functions in other languages.
            Some("38" | "39") => errors::RAISED,
            _ => return None,
        };
        Some(format!("{what} ({code}){}", function.map(|line| format!(" in {line}")).unwrap_or_default()))
    }

    fn classify(error: &sqlx::Error) -> (Class, FaultCode) {
        errors::code(error).map_or_else(|| errors::by_driver(error), |code| by_sqlstate(&code))
    }

    fn ends_connection(error: &sqlx::Error) -> bool {
        match errors::code(error) {
            // 0A000: a cached plan that no longer fits its table.
            Some(code) => {
                code == "0A000"
                    || matches!(by_sqlstate(&code).1, FaultCode::Connection | FaultCode::ReadOnly | FaultCode::PoolMode)
            }
            None => !matches!(error, sqlx::Error::PoolTimedOut | sqlx::Error::PoolClosed),
        }
    }
}

fn by_sqlstate(code: &str) -> (Class, FaultCode) {
    match code {
        "25006" => (Class::Transient, FaultCode::ReadOnly),
        "40P01" => (Class::Transient, FaultCode::Other("deadlock")),
        "55P03" => (Class::Transient, FaultCode::Lock),
        "57P01" | "57P02" | "57P03" | "57P05" | "25P03" | "25P04" => (Class::Transient, FaultCode::Connection),
        "23505" => (Class::Refused, FaultCode::UniqueViolation),
        "26000" | "42P05" => (Class::Misconfigured, FaultCode::PoolMode),
        "42501" => (Class::Misconfigured, FaultCode::Permission),
        "42P10" => (Class::Misconfigured, FaultCode::Other("unique_constraint")),
        "3D000" => (Class::Misconfigured, FaultCode::Other("database")),
        _ => match &code[..2] {
            "08" => (Class::Transient, FaultCode::Connection),
            "22" => (Class::Refused, FaultCode::Other("value")),
            "23" => (Class::Refused, FaultCode::Other("constraint")),
            "54" => (Class::Refused, FaultCode::Other("limit")),
            "28" => (Class::Misconfigured, FaultCode::Login),
            "3F" | "42" => (Class::Misconfigured, FaultCode::Schema),
            "40" => (Class::Transient, FaultCode::Other("serialization")),
            "53" => (Class::Transient, FaultCode::Resources),
            // A trigger raised: it may be taken away again, so the row is not refused for good.
            "P0" => (Class::Transient, FaultCode::Raised),
            _ => (Class::Transient, FaultCode::Other("server")),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The table of the README.
    const TABLE: &[(&str, Class, &str)] = &[
        ("08006", Class::Transient, "connection"),
        ("22001", Class::Refused, "value"),
        ("22P05", Class::Refused, "value"),
        ("23502", Class::Refused, "constraint"),
        ("23505", Class::Refused, "unique_violation"),
        ("25006", Class::Transient, "read_only"),
        ("26000", Class::Misconfigured, "pool_mode"),
        ("28P01", Class::Misconfigured, "login"),
        ("3D000", Class::Misconfigured, "database"),
        ("40001", Class::Transient, "serialization"),
        ("40P01", Class::Transient, "deadlock"),
        ("42501", Class::Misconfigured, "permission"),
        ("42703", Class::Misconfigured, "schema"),
        ("42P01", Class::Misconfigured, "schema"),
        ("42P10", Class::Misconfigured, "unique_constraint"),
        ("53100", Class::Transient, "resources"),
        ("54000", Class::Refused, "limit"),
        ("55P03", Class::Transient, "lock"),
        ("57014", Class::Transient, "server"),
        ("57P01", Class::Transient, "connection"),
        ("P0001", Class::Transient, "raised"),
        ("XX000", Class::Transient, "server"),
    ];

    #[test]
    fn the_table_holds_and_is_in_the_readme() {
        let readme = include_str!("../README.md");
        for (sqlstate, class, code) in TABLE {
            let found = by_sqlstate(sqlstate);
            assert_eq!((found.0, &*found.1.name()), (*class, *code), "{sqlstate}");
            let said = format!("| `{code}` | {class:?} |");
            assert!(readme.lines().any(|line| line.contains(&said)), "the README has no row with {said}");
        }
    }

    #[test]
    fn own_failures_have_their_class() {
        assert!(classify(&Error::Fenced).is_fenced());
        assert_eq!(classify(&Error::ReadOnly).class, Class::Transient);
        assert!(Error::ReadOnly.ends_connection() && !Error::Fenced.ends_connection());
        assert_eq!(classify(&Error::Sql(sqlx::Error::PoolTimedOut)).code.name(), "pool");
    }

    #[test]
    fn an_error_with_its_own_advice_gets_no_second_one() {
        let error = Error::Misconfigured { code: FaultCode::Permission, detail: "run these statements".to_owned() };
        assert_eq!(classify(&error).detail, error.to_string());
    }
}
