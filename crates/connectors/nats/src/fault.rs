//! The errors of NATS, and what they mean for a message. The README of this crate has the table.

use std::time::Duration;

use queuebox_connect::{CONNECTION_LOST, NoSession};
use queuebox_core::{Class, Fault, FaultCode, redact::redact, template::MissingValue};

use crate::permission::Denied;

/// Every error of this connector. Messages name the server and the object, never a credential.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A referenced secret cannot be read.
    #[error("{field}: {reason}")]
    Secret {
        /// The field that refers to it.
        field: &'static str,
        /// The error of the reference.
        reason: String,
    },
    /// `servers` is invalid. The error does not contain its value, which may contain a password.
    #[error("servers: {0}")]
    Servers(String),
    /// The `tls` object is invalid.
    #[error(transparent)]
    Tls(#[from] queuebox_tls::TlsError),
    /// No connection.
    #[error("cannot connect to NATS at {peer}: {reason}")]
    Unreachable {
        /// Host and port, of the last server tried.
        peer: String,
        /// What the system or the server reported.
        reason: String,
    },
    /// The server refuses the login.
    #[error("NATS at {peer} refused the login of {user}: {reason}")]
    Login {
        /// Host and port.
        peer: String,
        /// The user.
        user: String,
        /// What the server reported.
        reason: String,
    },
    /// The stream of a source is missing, or has no suitable durable.
    #[error("stream \"{stream}\", durable \"{durable}\": {reason}")]
    Consumer {
        /// Name of the stream.
        stream: String,
        /// Name of the durable.
        durable: String,
        /// What happened.
        reason: String,
    },
    /// The message lacks a value of its address.
    #[error("{0}")]
    MissingValue(MissingValue),
    /// A value that NATS does not allow.
    #[error("NATS does not allow {what}: {reason}")]
    Uncarriable {
        /// Such as `the subject`.
        what: String,
        /// Why.
        reason: String,
    },
    /// The message exceeds a limit.
    #[error("the message has {bytes} bytes ({header_bytes} of them headers), {limit}")]
    TooLarge {
        /// Payload and headers as written.
        bytes: usize,
        /// Headers as written.
        header_bytes: usize,
        /// The limit and where it comes from.
        limit: String,
    },
    /// No stream has this subject.
    #[error("no stream has subject \"{subject}\" (or JetStream is off for this account)")]
    NoStream {
        /// Where it was sent.
        subject: String,
        /// Whether the manifest names the subject, so that every message would fail.
        is_fixed: bool,
    },
    /// The stream, or JetStream as a whole, has no leader. For `doctor`, also a stream that confirms no message.
    #[error("cannot deliver messages of subject \"{subject}\": {reason}")]
    NoLeader {
        /// Where it was sent.
        subject: String,
        /// What a look-up has shown.
        reason: String,
    },
    /// The user may not publish there.
    #[error("publishing to subject \"{subject}\" is forbidden: {reason}")]
    Forbidden {
        /// Where it was sent.
        subject: String,
        /// What the server reported.
        reason: String,
    },
    /// The user may not receive responses, so the stream cannot confirm a message.
    #[error("{}", Denied::Subscribe)]
    Deaf,
    /// The stream refused the message.
    #[error("the stream of subject \"{subject}\" refused the message: {reason}")]
    Nacked {
        /// Where it was sent.
        subject: String,
        /// What the server reported.
        reason: String,
    },
    /// The connection ended before the acknowledgement.
    #[error("the message was sent to subject \"{subject}\", but not acknowledged: {reason}")]
    Lost {
        /// Where it was sent.
        subject: String,
        /// What happened.
        reason: String,
    },
    /// No acknowledgement in time.
    #[error("the message was sent to subject \"{subject}\", but not acknowledged within {} ms", .after.as_millis())]
    NoAck {
        /// Where it was sent.
        subject: String,
        /// The time-out.
        after: Duration,
    },
    /// The connection ended before the message was handed to it, or the destination is closed.
    #[error("not sent: {0}")]
    NotSent(String),
    /// The row of the message may have changed while it waited for the connection.
    #[error("{}", Fault::stale())]
    Stale,
}

impl From<NoSession> for Error {
    fn from(reason: NoSession) -> Self {
        Self::NotSent(reason.to_string())
    }
}

/// What is said instead of an error that names a subject or a header, which may have come from the message.
fn summary(error: &Error) -> Option<String> {
    Some(match error {
        Error::Uncarriable { .. } => "NATS does not allow the subject or a header of the message".to_owned(),
        Error::NoStream { is_fixed: false, .. } => {
            "no stream has the subject of the message (or JetStream is off for this account)".to_owned()
        }
        Error::NoLeader { reason, .. } => format!("cannot deliver messages: {reason}"),
        Error::Forbidden { .. } => "publishing to the subject of the message is forbidden".to_owned(),
        Error::Nacked { reason, .. } => format!("the stream refused the message: {reason}"),
        Error::Lost { reason, .. } => format!("the message was sent, but not acknowledged: {reason}"),
        Error::NoAck { after, .. } => {
            format!("the message was sent, but not acknowledged within {} ms", after.as_millis())
        }
        Error::Secret { .. } | Error::Servers(_) | Error::Tls(_) | Error::Unreachable { .. } => return None,
        Error::Login { .. } | Error::Consumer { .. } | Error::NoStream { is_fixed: true, .. } => return None,
        Error::MissingValue(_) | Error::TooLarge { .. } | Error::Deaf | Error::NotSent(_) | Error::Stale => {
            return None;
        }
    })
}

/// What an error means for the message (contract 7.5). Only errors that certainly happen before the first byte of the
/// message is sent are [`Class::NotConnected`].
pub fn classify(error: &Error) -> Fault {
    let (class, code, trips) = match error {
        Error::Secret { .. } => (Class::NotConnected, FaultCode::Other("secret"), false),
        Error::Servers(_) => (Class::NotConnected, FaultCode::Other("servers"), false),
        Error::Tls(_) => (Class::NotConnected, FaultCode::Other("tls"), false),
        Error::Unreachable { .. } => (Class::NotConnected, FaultCode::Other("unreachable"), false),
        Error::Login { .. } => (Class::NotConnected, FaultCode::Login, false),
        Error::Consumer { .. } => (Class::NotConnected, FaultCode::Other("consumer"), false),
        Error::Stale => return Fault::stale(),
        Error::NotSent(_) => (Class::NotConnected, FaultCode::Other("not_sent"), false),
        Error::MissingValue(_) => (Class::Refused, FaultCode::Other("missing_value"), false),
        Error::NoStream { is_fixed: true, .. } => (Class::NotConnected, FaultCode::Other("no_stream"), false),
        Error::NoStream { is_fixed: false, .. } => (Class::Transient, FaultCode::Other("no_stream"), false),
        Error::NoLeader { .. } => (Class::Transient, FaultCode::Other("no_leader"), true),
        Error::Forbidden { .. } => (Class::Transient, FaultCode::Other("forbidden"), false),
        Error::Deaf => (Class::Ambiguous, FaultCode::Other("forbidden"), true),
        Error::Nacked { .. } => (Class::Transient, FaultCode::Other("nack"), true),
        Error::Uncarriable { .. } => (Class::Refused, FaultCode::Other("uncarriable"), false),
        Error::TooLarge { .. } => (Class::Refused, FaultCode::Other("too_large"), false),
        Error::Lost { .. } => (Class::Ambiguous, CONNECTION_LOST, true),
        Error::NoAck { .. } => (Class::Ambiguous, FaultCode::Timeout, true),
    };
    let mut fault = Fault::new(class, code, redact(&error.to_string()));
    if let Some(summary) = summary(error) {
        fault = fault.summarized(redact(&summary));
    }
    if trips { fault.tripping() } else { fault }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_of_the_readme_is_what_classify_does() {
        let s = || "s".to_owned();
        let rows = [
            (Error::Secret { field: "passwordFrom", reason: s() }, Class::NotConnected, "secret", false),
            (Error::Servers(s()), Class::NotConnected, "servers", false),
            (Error::Tls(queuebox_tls::TlsError { field: "caFrom", reason: s() }), Class::NotConnected, "tls", false),
            (Error::Unreachable { peer: s(), reason: s() }, Class::NotConnected, "unreachable", false),
            (Error::Login { peer: s(), user: s(), reason: s() }, Class::NotConnected, "login", false),
            (Error::Consumer { stream: s(), durable: s(), reason: s() }, Class::NotConnected, "consumer", false),
            (Error::NotSent(s()), Class::NotConnected, "not_sent", false),
            (Error::NoStream { subject: s(), is_fixed: true }, Class::NotConnected, "no_stream", false),
            (Error::NoStream { subject: s(), is_fixed: false }, Class::Transient, "no_stream", false),
            (Error::Forbidden { subject: s(), reason: s() }, Class::Transient, "forbidden", false),
            (Error::Deaf, Class::Ambiguous, "forbidden", true),
            (Error::NoLeader { subject: s(), reason: s() }, Class::Transient, "no_leader", true),
            (Error::Nacked { subject: s(), reason: s() }, Class::Transient, "nack", true),
            (Error::Uncarriable { what: s(), reason: s() }, Class::Refused, "uncarriable", false),
            (Error::TooLarge { bytes: 2, header_bytes: 1, limit: s() }, Class::Refused, "too_large", false),
            (Error::Lost { subject: s(), reason: s() }, Class::Ambiguous, "connection_lost", true),
            (Error::NoAck { subject: s(), after: Duration::from_secs(30) }, Class::Ambiguous, "timeout", true),
        ];
        let readme = include_str!("../README.md");
        for (error, class, code, trips) in rows {
            let fault = classify(&error);
            assert_eq!(
                (fault.class, fault.code.name().as_ref(), fault.trips_breaker()),
                (class, code, trips),
                "{error:?}"
            );
            let row = format!("| `{code}` | {class:?} | {} |", if trips { "yes" } else { "no" });
            assert!(readme.contains(&row), "the README lacks: {row}");
        }
    }
}
