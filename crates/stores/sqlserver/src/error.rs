//! What the errors of SQL Server mean. The README has the table.

use queuebox_core::{Class, FaultCode, redact::redact};
use queuebox_sql::errors;
pub use queuebox_sql::errors::classify;
use tiberius::error::Error as Driver;

/// What statements of ours throw when the worker's lease has ended. A pull claim throws 51000 (contract 5.3).
pub(crate) const FENCED: u32 = 51_001;

/// Every error of Babelfish that it has no number of SQL Server for.
const BABELFISH: u32 = 33_557_097;

/// A failure of this store.
pub type Error = errors::Error<SqlServer>;

/// The errors of SQL Server.
#[derive(Debug)]
pub struct SqlServer;

impl errors::Driver for SqlServer {
    type Error = Driver;
    type Code = u32;

    const NAME: &str = "SQL Server";
    const FIELD: &str = "sqlserver";
    const READ_ONLY: &str = "the database is read-only (a secondary replica, or set to READ_ONLY)";
    const RIGHTS: &str = "the user lacks a right. `queuebox migrate --print-grants USER` prints what a worker needs; \
                          to make the tables itself it needs CREATE TABLE on the database and ALTER on the schema";

    fn code(error: &Driver) -> Option<u32> {
        error.code()
    }

    /// One line, without the values of a row, which some messages end with.
    fn text(error: &Driver) -> String {
        let text = match error {
            Driver::Server(answer) => {
                let message = answer.message();
                let values = [" The duplicate key value is", " Truncated value:", " Column contains"];
                let end = values.iter().filter_map(|value| message.find(value)).min().unwrap_or(message.len());
                format!("error {}: {}", answer.code(), &message[..end])
            }
            Driver::Io { message, .. } => format!("the connection failed: {message}"),
            // The driver's advice is for those who write programs.
            Driver::Tls(reason) => {
                format!("TLS failed: {}", reason.split(" To connect anyway").next().unwrap_or_default())
            }
            other => other.to_string(),
        };
        redact(&text)
    }

    fn summary(error: &Driver) -> Option<String> {
        let number = error.code()?;
        match Self::classify(error).1 {
            FaultCode::Raised => Some(format!("error {number}: {}", errors::RAISED)),
            FaultCode::Other("value") => Some(format!("error {number}: a value is not valid")),
            FaultCode::Other("server") if number == BABELFISH => Some(format!("error {number}")),
            FaultCode::Other("server") => errors::before_quotes(&Self::text(error)),
            _ => None,
        }
    }

    fn classify(error: &Driver) -> (Class, FaultCode) {
        if babelfish_says(error, "invalid input syntax for type") || babelfish_says(error, "is out of range for type") {
            return (Class::Refused, FaultCode::Other("value"));
        }
        error.code().map_or_else(|| by_driver(error), by_number)
    }

    fn ends_connection(error: &Driver) -> bool {
        let Driver::Server(answer) = error else { return true };
        // From this severity on the server closes the connection itself.
        answer.class() >= 20 || matches!(by_number(answer.code()).1, FaultCode::ReadOnly | FaultCode::Connection)
    }

    fn is_conflict(error: &Driver) -> bool {
        // 601: a read without locks met a row that was being moved.
        matches!(error.code(), Some(601 | 1205 | 1222)) || babelfish_says(error, "lock timeout")
    }
}

/// Babelfish has one number for most errors, so only their text tells them apart.
fn babelfish_says(error: &Driver, words: &str) -> bool {
    matches!(error, Driver::Server(answer) if answer.code() == BABELFISH && answer.message().contains(words))
}

/// A server that is starting, failing over or not there yet: the next try to connect may succeed within seconds.
pub(crate) fn may_pass(error: &Error) -> bool {
    // A database that cannot be opened may not exist. Commands say so at once, and workers try again by themselves.
    matches!(error, Error::Connect { .. }) && classify(error).class == Class::Transient && error.code() != Some(4060)
}

fn by_driver(error: &Driver) -> (Class, FaultCode) {
    match error {
        Driver::Tls(_) => (Class::Misconfigured, FaultCode::Connection),
        Driver::Conversion(_) | Driver::Encoding(_) | Driver::Utf8 | Driver::Utf16 => {
            (Class::Misconfigured, FaultCode::Schema)
        }
        _ => (Class::Transient, FaultCode::Connection),
    }
}

/// Numbers above 40000 and below 50000 are those of the cloud service.
fn by_number(number: u32) -> (Class, FaultCode) {
    match number {
        FENCED => (Class::Fenced, FaultCode::Other("fenced")),
        1205 => (Class::Transient, FaultCode::Other("deadlock")),
        1222 => (Class::Transient, FaultCode::Lock),
        978 | 3906 | 3908 => (Class::Transient, FaultCode::ReadOnly),
        // Being started, stopped, restored, or moved to another replica.
        596
        | 921
        | 922
        | 927
        | 942
        | 952
        | 976
        | 983
        | 6001..=6006
        | 17142
        | 17147..=17149
        | 18401
        | 40143
        | 40166
        | 40197
        | 40540
        | 40613 => (Class::Transient, FaultCode::Connection),
        701
        | 802
        | 845
        | 1101
        | 1105
        | 1204
        | 8645
        | 8651
        | 9002
        | 10928
        | 10929
        | 17809
        | 40501
        | 40544
        | 49918..=49920 => (Class::Transient, FaultCode::Resources),
        18450..=18452 | 18456 | 18461 | 18470 | 18486..=18488 | 40531 | 40532 | 40615 => {
            (Class::Misconfigured, FaultCode::Login)
        }
        911 => (Class::Misconfigured, FaultCode::Other("database")),
        // Also the answer for a database that is being recovered, or moved by the cloud service.
        4060 => (Class::Transient, FaultCode::Other("database")),
        229 | 230 | 262 | 297 | 300 | 916 | 1088 | 2760 | 4902 | 15151 | 15247 => {
            (Class::Misconfigured, FaultCode::Permission)
        }
        // 468: collations; 1934: settings of the connection; 8622: an index that is named is not of use.
        102 | 156 | 207 | 208 | 213 | 308 | 468 | 1934 | 2812 | 8622 | 8655 => {
            (Class::Misconfigured, FaultCode::Schema)
        }
        2601 | 2627 => (Class::Refused, FaultCode::UniqueViolation),
        515 | 547 => (Class::Refused, FaultCode::Other("constraint")),
        511 | 1946 => (Class::Refused, FaultCode::Other("limit")),
        220 | 241 | 242 | 244 | 245 | 248 | 2628 | 8114 | 8115 | 8152 | 8169 | 13609 => {
            (Class::Refused, FaultCode::Other("value"))
        }
        // A trigger raised: it may be taken away again, so the row is not refused for good. 3609: it also rolled back.
        BABELFISH => (Class::Transient, FaultCode::Other("server")),
        3609 | 50000.. => (Class::Transient, FaultCode::Raised),
        _ => (Class::Transient, FaultCode::Other("server")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The table of the README.
    const TABLE: &[(u32, Class, &str)] = &[
        (1205, Class::Transient, "deadlock"),
        (1222, Class::Transient, "lock"),
        (3906, Class::Transient, "read_only"),
        (40613, Class::Transient, "connection"),
        (1105, Class::Transient, "resources"),
        (50000, Class::Transient, "raised"),
        (8623, Class::Transient, "server"),
        (18456, Class::Misconfigured, "login"),
        (911, Class::Misconfigured, "database"),
        (4060, Class::Transient, "database"),
        (229, Class::Misconfigured, "permission"),
        (208, Class::Misconfigured, "schema"),
        (2627, Class::Refused, "unique_violation"),
        (547, Class::Refused, "constraint"),
        (1946, Class::Refused, "limit"),
        (2628, Class::Refused, "value"),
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
        assert_eq!(classify(&Error::Busy).code.name(), "pool");
    }

    #[test]
    fn only_what_passes_is_waited_for() {
        let connect = |error| Error::Connect { place: String::new(), advice: String::new(), error: Box::new(error) };
        let kind = std::io::ErrorKind::ConnectionRefused;
        assert!(may_pass(&connect(Driver::Io { kind, message: "refused".to_owned() })));
        assert!(!may_pass(&connect(Driver::Tls("unknown issuer".to_owned()))));
    }

    #[test]
    fn an_error_with_its_own_advice_gets_no_second_one() {
        let error = Error::Misconfigured { code: FaultCode::Permission, detail: "run these statements".to_owned() };
        assert_eq!(classify(&error).detail, error.to_string());
    }
}
