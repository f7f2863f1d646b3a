//! The codes of faults. Their names appear in logs, traces and stored errors, so a name never changes.

use std::{borrow::Cow, fmt};

/// The kind of a [`Fault`](super::Fault). Each kind on which some code decides has a variant of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultCode {
    /// The server has refused the login.
    Login,
    /// The user of the database lacks a right.
    Permission,
    /// A table or column is missing, or has another form than expected.
    Schema,
    /// The tables lack something, and the text has the statements that add it.
    IncompleteSchema,
    /// The history of migrations in a SQLite file does not fit this release.
    Migrations,
    /// An automatic migration waits for a user, and the text says why.
    NeedsUser,
    /// A table has the name of one of ours, but is the application's.
    ForeignTable,
    /// The inbox belongs to another Relay.
    SharedInbox,
    /// The table of endpoints exists, but its rows would be misread or missed.
    EndpointTable,
    /// The running workers use other tables.
    OtherTables,
    /// The running workers have not returned from an outage yet.
    AwaitsOthers,
    /// The URL of the database cannot be used.
    UrlFrom,
    /// A trigger has raised an error.
    Raised,
    /// A unique constraint has refused a row.
    UniqueViolation,
    /// MySQL cannot compare a value in its column's collation.
    Collation,
    /// Another process is writing to the SQLite file.
    Busy,
    /// A statement has given up waiting for a lock.
    Lock,
    /// The database accepts no writes.
    ReadOnly,
    /// The database server lacks memory, space or connections.
    Resources,
    /// The disk of the SQLite file is full.
    DiskFull,
    /// The connection to the database has failed.
    Connection,
    /// A connection pooler does not support what was asked.
    PoolMode,
    /// There was no response in time.
    Timeout,
    /// A host name cannot be resolved.
    Resolve,
    /// A host has refused the connection, or there is no route to it.
    Connect,
    /// There was no connection in time.
    ConnectTimeout,
    /// The proxy has opened no tunnel.
    Proxy,
    /// The proxy has refused our login.
    ProxyLogin,
    /// The settings forbid all addresses of a host.
    PrivateAddress,
    /// The URL of an endpoint is invalid, or the settings forbid it.
    EndpointUrl,
    /// A response has a successful status, but fails `successWhen`.
    SuccessWhen,
    /// A transform has failed.
    Transform,
    /// The condition of a route has failed.
    Condition,
    /// The message was not sent, because its row may have changed since it was read.
    Stale,
    /// An HTTP receiver has responded with this status, which is no success.
    Http(u16),
    /// A kind that is only shown to users, under this name.
    Other(&'static str),
}

impl FaultCode {
    /// The HTTP status or the code.
    pub fn label(self) -> String {
        match self {
            Self::Http(status) => format!("HTTP {status}"),
            code => code.to_string(),
        }
    }

    /// The name that users see. Some kinds share one.
    pub fn name(self) -> Cow<'static, str> {
        Cow::Borrowed(match self {
            Self::Login => "login",
            Self::Permission => "permission",
            Self::Schema | Self::IncompleteSchema => "schema",
            Self::Migrations => "migrate",
            Self::NeedsUser => "needs_user",
            Self::ForeignTable => "foreign_table",
            Self::SharedInbox => "shared_inbox",
            Self::EndpointTable => "endpoint_table",
            Self::OtherTables => "other_tables",
            Self::AwaitsOthers => "awaits_others",
            Self::UrlFrom => "url_from",
            Self::Raised => "raised",
            Self::UniqueViolation => "unique_violation",
            Self::Collation => "server",
            Self::Busy => "busy",
            Self::Lock => "lock",
            Self::ReadOnly => "read_only",
            Self::Resources => "resources",
            Self::DiskFull => "disk_full",
            Self::Connection => "connection",
            Self::PoolMode => "pool_mode",
            Self::Timeout => "timeout",
            Self::Resolve => "resolve",
            Self::Connect => "connect",
            Self::ConnectTimeout => "connect_timeout",
            Self::Proxy | Self::ProxyLogin => "proxy",
            Self::PrivateAddress => "private_address",
            Self::EndpointUrl => "endpoint_url",
            Self::SuccessWhen => "success_when",
            Self::Transform => "transform",
            Self::Condition => "condition",
            Self::Stale => "stale",
            Self::Http(status) => return Cow::Owned(format!("http_{status}")),
            Self::Other(name) => name,
        })
    }
}

impl From<&'static str> for FaultCode {
    fn from(name: &'static str) -> Self {
        Self::Other(name)
    }
}

impl fmt::Display for FaultCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name())
    }
}
