//! Errors of the stores: what they mean for the engine, and their text for users, without the values of a row and without secrets.

use std::{fmt, time::Duration};

use queuebox_core::{Class, Fault, FaultCode, redact::redact};

use crate::{NameError, PlanError};

/// What a store knows about the errors of its server.
pub trait Driver: fmt::Debug {
    /// An error of the driver or the server.
    type Error: fmt::Debug;
    /// The server's code for an error.
    type Code;

    /// The server, as users know it.
    const NAME: &str;
    /// Its field in `Relay.spec.database`.
    const FIELD: &str;
    /// Says that the server is read-only, and why it may be.
    const READ_ONLY: &str;
    /// Says which rights a worker needs.
    const RIGHTS: &str;

    /// The code, if the server has responded.
    fn code(error: &Self::Error) -> Option<Self::Code>;

    /// One line for users.
    fn text(error: &Self::Error) -> String;

    /// What is said instead, if that line may quote a row or the words of a trigger.
    fn summary(error: &Self::Error) -> Option<String>;

    /// What it means, and a stable name for that. Decided by the code alone, never by text.
    fn classify(error: &Self::Error) -> (Class, FaultCode);

    /// The connection must not go back to the pool.
    fn ends_connection(error: &Self::Error) -> bool;

    /// The server rolled back so that others could go on, or gave up waiting for a lock: the same again may succeed at once.
    fn is_conflict(_error: &Self::Error) -> bool {
        false
    }
}

/// A failure of a store whose database is a server.
#[derive(Debug)]
pub enum Error<D: Driver> {
    /// The driver's or the server's.
    Sql(D::Error),
    /// No connection: where to, and what fixes it.
    Connect {
        /// `host:port/database`.
        place: String,
        /// Begins with a semicolon, or is empty.
        advice: String,
        /// The driver's or the server's.
        error: Box<D::Error>,
    },
    /// Every connection was in use.
    Busy,
    /// The store was closed.
    Closed,
    /// No response in time; the connection was closed.
    Timeout(Duration),
    /// The server accepts no writes.
    ReadOnly,
    /// The worker's row has another token, its lease has ended, or it is gone.
    Fenced,
    /// Another process changed a row of this transaction, which was rolled back. The store tries again without that row.
    Moved,
    /// A value that the database cannot hold.
    Value(String),
    /// A response of another form than the statement should give.
    Answer(String),
    /// A password or certificate cannot be read; names the field and the reference.
    Secret(String),
    /// Names of tables or columns.
    Names(Vec<NameError>),
    /// The history of migrations.
    Plan(PlanError),
    /// The tables cannot be in the place that the manifest names.
    Place {
        /// Stable.
        code: FaultCode,
        /// What is wrong.
        what: String,
        /// What fixes it.
        advice: String,
    },
    /// The server works, but not as the manifest says.
    Misconfigured {
        /// Stable.
        code: FaultCode,
        /// What is wrong and what fixes it.
        detail: String,
    },
}

/// The advice after a server has refused a connection because it has too many.
pub const FULL: &str = "; raise that limit, or end other connections. Each worker takes up to database.poolSize + 1";

const BUSY: &str = "no connection in time, because all are in use; increase database.poolSize";

impl<D: Driver> Error<D> {
    fn cause(&self) -> Option<&D::Error> {
        match self {
            Self::Sql(error) => Some(error),
            Self::Connect { error, .. } => Some(error),
            _ => None,
        }
    }

    /// The server's code, if it has responded.
    pub fn code(&self) -> Option<D::Code> {
        self.cause().and_then(D::code)
    }

    /// The fault lies in a value or in a trigger of one row: the other rows of the batch may be tried without it.
    pub fn is_of_one_row(&self) -> bool {
        matches!(self.class(), (Class::Refused, _) | (_, FaultCode::Raised))
    }

    /// The server lacks connections, memory or space.
    pub fn lacks_resources(&self) -> bool {
        self.class().1 == FaultCode::Resources
    }

    /// The server has refused the login.
    pub fn is_of_login(&self) -> bool {
        self.class().1 == FaultCode::Login
    }

    /// A unique constraint refused a row.
    pub fn is_duplicate(&self) -> bool {
        self.class().1 == FaultCode::UniqueViolation
    }

    /// See [`Driver::is_conflict`].
    pub fn is_conflict(&self) -> bool {
        self.cause().is_some_and(D::is_conflict)
    }

    /// The connection must not go back to the pool.
    pub fn ends_connection(&self) -> bool {
        match self {
            Self::Sql(error) => D::ends_connection(error),
            other => matches!(other, Self::Timeout(_) | Self::ReadOnly),
        }
    }

    fn class(&self) -> (Class, FaultCode) {
        match self {
            Self::Sql(error) => D::classify(error),
            Self::Connect { error, .. } => D::classify(error),
            Self::Busy => (Class::Transient, FaultCode::Other("pool")),
            Self::Closed => (Class::Transient, FaultCode::Other("closed")),
            Self::Timeout(_) => (Class::Transient, FaultCode::Timeout),
            Self::ReadOnly => (Class::Transient, FaultCode::ReadOnly),
            Self::Fenced => (Class::Fenced, FaultCode::Other("fenced")),
            Self::Moved => (Class::Transient, FaultCode::Other("moved")),
            Self::Value(_) => (Class::Refused, FaultCode::Other("value")),
            Self::Answer(_) => (Class::Misconfigured, FaultCode::Schema),
            Self::Secret(_) => (Class::Misconfigured, FaultCode::Other("secret")),
            Self::Names(_) => (Class::Misconfigured, FaultCode::Other("names")),
            Self::Plan(_) => (Class::Misconfigured, FaultCode::Other("migrations")),
            Self::Misconfigured { code, .. } | Self::Place { code, .. } => (Class::Misconfigured, *code),
        }
    }
}

impl<D: Driver> fmt::Display for Error<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let server = D::NAME;
        match self {
            Self::Sql(error) => write!(f, "{server}: {}", D::text(error)),
            Self::Connect { place, advice, error } => write!(f, "{server} at {place}: {}{advice}", D::text(error)),
            Self::Busy => f.write_str(BUSY),
            Self::Closed => f.write_str("the store is closed"),
            Self::Timeout(time) => {
                write!(f, "no response from {server} within {}s; the connection was closed", time.as_secs())
            }
            Self::ReadOnly => write!(f, "{}; the connection was closed", D::READ_ONLY),
            Self::Fenced => f.write_str("the lease of this worker has expired; nothing was written"),
            Self::Moved => f.write_str("another process has changed a row; nothing was written"),
            Self::Answer(what) => write!(f, "unexpected response from {server}: {what}"),
            Self::Secret(what) => write!(f, "Relay.spec.database.{}.{what}", D::FIELD),
            Self::Names(all) => f.write_str(&all.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")),
            Self::Plan(error) => write!(f, "{error}"),
            Self::Place { what, advice, .. } => write!(f, "{what}; {advice}"),
            Self::Value(detail) | Self::Misconfigured { detail, .. } => f.write_str(detail),
        }
    }
}

impl<D: Driver> std::error::Error for Error<D> {}

impl<D: Driver<Error = sqlx::Error>> From<sqlx::Error> for Error<D> {
    fn from(error: sqlx::Error) -> Self {
        Self::Sql(error)
    }
}

impl<D: Driver> From<PlanError> for Error<D> {
    fn from(error: PlanError) -> Self {
        Self::Plan(error)
    }
}

impl<D: Driver> From<Misconfigured> for Error<D> {
    fn from(Misconfigured { code, detail }: Misconfigured) -> Self {
        Self::Misconfigured { code, detail }
    }
}

impl<D: Driver> From<Error<D>> for Fault {
    fn from(error: Error<D>) -> Self {
        classify(&error)
    }
}

/// What a failure means for the engine.
pub fn classify<D: Driver>(error: &Error<D>) -> Fault {
    let (class, code) = error.class();
    let text = match error {
        // Our own sentences hold no secret, and a list of statements must not be cut.
        Error::Misconfigured { .. } | Error::Place { .. } | Error::Names(_) | Error::Plan(_) => error.to_string(),
        _ if code == FaultCode::Permission => redact(&format!("{error}; {}", D::RIGHTS)),
        _ => redact(&error.to_string()),
    };
    let summary = if let Error::Sql(error) = error { D::summary(error) } else { None };
    with_summary(Fault::new(class, code, text), summary.map(|summary| format!("{}: {}", D::NAME, redact(&summary))))
}

/// Gives a fault its summary, if it needs one. A refused update leaves no row with the whole text, so the debug log has it.
pub fn with_summary(fault: Fault, summary: Option<String>) -> Fault {
    let Some(summary) = summary else { return fault };
    tracing::debug!("the database has refused a statement: {fault}");
    fault.summarized(summary)
}

/// The summary of an error that a trigger has raised.
pub const RAISED: &str = "a trigger has raised an error";

/// The beginning of a server's text, if it goes on with a quotation. Servers put the values of a row into quotes.
pub fn before_quotes(text: &str) -> Option<String> {
    text.split_once(['\'', '"']).map(|(start, _)| format!("{start}…"))
}

/// What an error of sqlx means that is not the server's.
pub fn by_driver(error: &sqlx::Error) -> (Class, FaultCode) {
    match error {
        sqlx::Error::PoolTimedOut => (Class::Transient, FaultCode::Other("pool")),
        sqlx::Error::PoolClosed => (Class::Transient, FaultCode::Other("closed")),
        sqlx::Error::Tls(_) | sqlx::Error::Configuration(_) => (Class::Misconfigured, FaultCode::Connection),
        sqlx::Error::Encode(_) => (Class::Refused, FaultCode::Other("value")),
        sqlx::Error::ColumnDecode { .. } | sqlx::Error::Decode(_) | sqlx::Error::ColumnIndexOutOfBounds { .. } => {
            (Class::Misconfigured, FaultCode::Schema)
        }
        _ => (Class::Transient, FaultCode::Connection),
    }
}

/// One line about an error of the driver. The server's `DETAIL` is left out: it quotes the row, which does not belong
/// into a log. Redacted and cut as contract 10.3 says.
pub fn text(error: &sqlx::Error) -> String {
    let text = match error {
        sqlx::Error::Database(answer) => match answer.code() {
            Some(code) => format!("{} ({code})", answer.message()),
            None => answer.message().to_owned(),
        },
        sqlx::Error::PoolTimedOut => "no connection could be opened in time".to_owned(),
        sqlx::Error::Io(cause) => format!("the connection failed: {cause}"),
        sqlx::Error::Tls(cause) => format!("TLS failed: {cause}"),
        // The driver quotes the line of a private key that it cannot read.
        sqlx::Error::Configuration(_) => {
            "the driver cannot use the connection's settings; tls.keyFrom must be a private key in PEM form, \
                                          whose lines end with line ends, not with the letters \\n"
                .to_owned()
        }
        other => other.to_string(),
    };
    redact(&text)
}

/// The five-character SQLSTATE, or the code of the database, if the server answered.
pub fn code(error: &sqlx::Error) -> Option<String> {
    error.as_database_error().and_then(|answer| answer.code()).map(|code| code.into_owned())
}

/// The connection itself is of no more use: it broke, or what it would say next is unknown.
pub fn is_broken(error: &sqlx::Error) -> bool {
    matches!(error, sqlx::Error::Io(_) | sqlx::Error::Tls(_) | sqlx::Error::Protocol(_) | sqlx::Error::WorkerCrashed)
}

/// The database works, but not as the manifest says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Misconfigured {
    /// Stable.
    pub code: FaultCode,
    /// What is wrong and what fixes it.
    pub detail: String,
}

impl From<Misconfigured> for Fault {
    fn from(Misconfigured { code, detail }: Misconfigured) -> Self {
        Self::misconfigured(code, detail)
    }
}

/// The insert of a received message had no effect, and no row has its key. Trying again is safe.
pub fn insert_skipped() -> Fault {
    let detail = "the inbox did not store a message and reported no error; look for a trigger or rule that skips inserts or \
         deletes new rows";
    Fault::transient("insert_skipped", detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_not_quoted() {
        let error = sqlx::Error::Configuration("illegal section start: [45, 45, 45]".into());
        assert!(!text(&error).contains("45"), "{}", text(&error));
    }
}
