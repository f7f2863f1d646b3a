//! What the errors of MySQL mean. The README has the table.

use queuebox_core::{Class, FaultCode};
use queuebox_sql::errors;
pub use queuebox_sql::errors::classify;
use sqlx::mysql::MySqlDatabaseError;

/// A failure of this store.
pub type Error = errors::Error<Mysql>;

/// The errors of MySQL.
#[derive(Debug)]
pub struct Mysql;

impl errors::Driver for Mysql {
    type Error = sqlx::Error;
    type Code = u16;

    const NAME: &str = "MySQL";
    const FIELD: &str = "mysql";
    const READ_ONLY: &str = "the database server is read-only (a replica, or read_only or innodb_read_only is on)";
    const RIGHTS: &str = "the user lacks a right. `queuebox migrate --print-grants USER` prints what a worker needs; \
                          to make the tables itself it needs CREATE, ALTER, INDEX and REFERENCES on the database";

    fn code(error: &sqlx::Error) -> Option<u16> {
        number(error)
    }

    /// The server's SQLSTATE says little, so its error number stands in the text.
    fn text(error: &sqlx::Error) -> String {
        number(error).map_or_else(|| errors::text(error), |number| format!("error {number}: {}", errors::text(error)))
    }

    fn summary(error: &sqlx::Error) -> Option<String> {
        let number = number(error)?;
        // A trigger can choose its number, but then keeps the state of user-defined errors.
        let is_raised = number == 1644 || errors::code(error).is_some_and(|state| state.starts_with("45"));
        match by_number(number).1 {
            _ if is_raised => Some(format!("error {number}: {}", errors::RAISED)),
            // These name only a column.
            _ if matches!(number, 1264 | 1265 | 1406) => None,
            FaultCode::UniqueViolation | FaultCode::Collation | FaultCode::Other("value" | "server") => {
                errors::before_quotes(&Self::text(error))
            }
            _ => None,
        }
    }

    fn classify(error: &sqlx::Error) -> (Class, FaultCode) {
        number(error).map_or_else(|| errors::by_driver(error), by_number)
    }

    fn ends_connection(error: &sqlx::Error) -> bool {
        match number(error) {
            // The server forgot a prepared statement, or a proxy mixed connections up.
            Some(1243 | 1615) => true,
            Some(number) => matches!(by_number(number).1, FaultCode::ReadOnly | FaultCode::Connection),
            None => !matches!(error, sqlx::Error::PoolTimedOut | sqlx::Error::PoolClosed),
        }
    }

    fn is_conflict(error: &sqlx::Error) -> bool {
        matches!(number(error), Some(1205 | 1213))
    }
}

/// The server's error number, if it answered.
pub fn number(error: &sqlx::Error) -> Option<u16> {
    Some(error.as_database_error()?.try_downcast_ref::<MySqlDatabaseError>()?.number())
}

/// Numbers are those of both servers; what they use differently is not here.
fn by_number(number: u16) -> (Class, FaultCode) {
    match number {
        1213 => (Class::Transient, FaultCode::Other("deadlock")),
        1205 | 3572 => (Class::Transient, FaultCode::Lock),
        // 1015, 1036, 1874: `innodb_read_only`.
        1015 | 1036 | 1290 | 1792 | 1836 | 1874 => (Class::Transient, FaultCode::ReadOnly),
        // A Galera node that has left its cluster. A new connection may lead to another one.
        1047 => (Class::Transient, FaultCode::Connection),
        1053 | 1077 | 1079 | 1080 | 1152 | 1158..=1161 | 1184 | 1317 | 1927 | 4031 => {
            (Class::Transient, FaultCode::Connection)
        }
        1021 | 1037 | 1038 | 1040 | 1041 | 1114 | 1135 | 1203 | 1226 | 1461 => (Class::Transient, FaultCode::Resources),
        1045 | 1130 | 1251 | 1524 | 1698 | 1820 | 1862 | 3118 => (Class::Misconfigured, FaultCode::Login),
        1049 => (Class::Misconfigured, FaultCode::Other("database")),
        1044 | 1142 | 1143 | 1227 | 1370 => (Class::Misconfigured, FaultCode::Permission),
        1054 | 1064 | 1072 | 1091 | 1146 | 1176 | 1305 => (Class::Misconfigured, FaultCode::Schema),
        // Statements are logged as text, and READ COMMITTED needs rows.
        1665 => (Class::Misconfigured, FaultCode::Other("binlog_format")),
        1062 | 1586 => (Class::Refused, FaultCode::UniqueViolation),
        1048 | 1216 | 1217 | 1364 | 1451 | 1452 | 3819 | 4025 => (Class::Refused, FaultCode::Other("constraint")),
        1153 | 1301 => (Class::Refused, FaultCode::Other("limit")),
        1264 | 1265 | 1292 | 1300 | 1366 | 1406 | 1411 | 1441 | 3140 | 3141 | 3157 | 4038 => {
            (Class::Refused, FaultCode::Other("value"))
        }
        1267 | 1270 | 1271 | 3988 => (Class::Transient, FaultCode::Collation),
        // A trigger raised: it may be taken away again, so the row is not refused for good.
        1644 => (Class::Transient, FaultCode::Raised),
        _ => (Class::Transient, FaultCode::Other("server")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The table of the README.
    const TABLE: &[(u16, Class, &str)] = &[
        (1040, Class::Transient, "resources"),
        (1045, Class::Misconfigured, "login"),
        (1047, Class::Transient, "connection"),
        (1049, Class::Misconfigured, "database"),
        (1053, Class::Transient, "connection"),
        (1062, Class::Refused, "unique_violation"),
        (1142, Class::Misconfigured, "permission"),
        (1146, Class::Misconfigured, "schema"),
        (1153, Class::Refused, "limit"),
        (1205, Class::Transient, "lock"),
        (1213, Class::Transient, "deadlock"),
        (1290, Class::Transient, "read_only"),
        (1364, Class::Refused, "constraint"),
        (1406, Class::Refused, "value"),
        (1644, Class::Transient, "raised"),
        (1665, Class::Misconfigured, "binlog_format"),
        (1105, Class::Transient, "server"),
    ];

    #[test]
    fn the_table_holds_and_is_in_the_readme() {
        let readme = include_str!("../README.md");
        for (number, class, code) in TABLE {
            let found = by_number(*number);
            assert_eq!((found.0, &*found.1.name()), (*class, *code), "{number}");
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
