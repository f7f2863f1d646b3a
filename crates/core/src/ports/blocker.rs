//! What statements wait for in the database.

use std::{fmt, time::Duration};

/// Whose way may be blocked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Waiter {
    /// The statements of a worker.
    Worker,
    /// A migration, which also waits for transactions that only read.
    Migration,
}

/// What is in the way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Blocker {
    /// Another connection. The login may not see all of it.
    Connection {
        /// The server's id for it.
        id: String,
        /// The name that its program gave itself.
        application: Option<String>,
        /// The age of its transaction.
        age: Option<Duration>,
    },
    /// A lock whose holder the login cannot see.
    UnknownConnection,
    /// Commits wait for a synchronous standby.
    Standby,
}

impl fmt::Display for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connection { id, application, age } => {
                write!(f, "a lock of connection {id}")?;
                application.iter().try_for_each(|name| write!(f, " (application {name:?})"))?;
                age.iter().try_for_each(|age| write!(f, ", whose transaction has been open for {}s", age.as_secs()))
            }
            Self::UnknownConnection => f.write_str("a lock whose holder this user cannot see"),
            Self::Standby => f.write_str("a synchronous standby that confirms no commit"),
        }
    }
}
