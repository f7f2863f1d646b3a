//! The errors of RabbitMQ, and what they mean for a message. The README of this crate has the table.

use std::time::Duration;

use queuebox_connect::{CONNECTION_LOST, NoSession};
use queuebox_core::{Class, Fault, FaultCode, amqp::Property, redact::redact, template::MissingValue};

/// Every error of this connector. Messages name the host and the object, never a credential.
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
    /// The URL is invalid. The error does not contain the URL, which may contain a password.
    #[error("invalid RabbitMQ URL: {0}")]
    Url(String),
    /// The `tls` object is invalid.
    #[error(transparent)]
    Tls(#[from] queuebox_tls::TlsError),
    /// No connection. Names the phase that failed.
    #[error("cannot connect to RabbitMQ at {peer}, while {phase}: {reason}")]
    Unreachable {
        /// Host and port.
        peer: String,
        /// The phase.
        phase: &'static str,
        /// What the system or the broker reported.
        reason: String,
    },
    /// Refused login, missing virtual host, or no permission for it.
    #[error("RabbitMQ at {peer} refuses user \"{user}\" on virtual host \"{vhost}\": {reason}")]
    Login {
        /// Host and port.
        peer: String,
        /// The user.
        user: String,
        /// The virtual host.
        vhost: String,
        /// What the broker reported.
        reason: String,
    },
    /// The broker accepts no messages from publishers (memory or disk alarm).
    #[error("RabbitMQ at {peer} has blocked publishers (a memory or disk alarm); nothing was sent")]
    Blocked {
        /// Host and port.
        peer: String,
    },
    /// The exchange of the manifest is missing or has another type.
    #[error("exchange \"{exchange}\": {reason}")]
    Exchange {
        /// Its name.
        exchange: String,
        /// What the broker reported.
        reason: String,
        /// Whether the manifest fixes the name, so that every message needs this exchange.
        declared: bool,
    },
    /// The queue of the manifest is missing, in exclusive use, or gone.
    #[error("queue \"{queue}\": {reason}")]
    Queue {
        /// Its name.
        queue: String,
        /// What happened.
        reason: String,
    },
    /// The message lacks a value of its address.
    #[error("{0}")]
    MissingValue(MissingValue),
    /// A template gave a value that this property cannot have.
    #[error("rabbitmq.properties.{}: {}", .0.as_str(), .0.requirement())]
    Property(Property),
    /// A value that is too long for AMQP.
    #[error("{what} has {bytes} bytes, but AMQP allows at most {limit}")]
    TooLong {
        /// Such as `the routing key`.
        what: String,
        /// Its size.
        bytes: usize,
        /// The limit.
        limit: usize,
    },
    /// The broker accepts no message of this size.
    #[error("the payload has {bytes} bytes, but this RabbitMQ accepts at most {limit} (max_message_size)")]
    TooLarge {
        /// Size of the payload.
        bytes: usize,
        /// As the broker reported.
        limit: usize,
    },
    /// The broker returned the message.
    #[error(
        "unroutable, returned by RabbitMQ with {code} {text}: no queue is bound to exchange \"{exchange}\" for routing key \"{routing_key}\""
    )]
    Returned {
        /// Reply code, 312 for no route.
        code: u16,
        /// Reply text.
        text: String,
        /// The exchange.
        exchange: String,
        /// The routing key.
        routing_key: String,
    },
    /// The broker could not store the message.
    #[error("RabbitMQ could not store the message in a queue of exchange \"{exchange}\" (nack); it is full or down")]
    Nacked {
        /// Where it was sent.
        exchange: String,
    },
    /// The broker closed the channel because of this message.
    #[error("RabbitMQ refuses the message for exchange \"{exchange}\": {reason}")]
    Rejected {
        /// Where it was sent.
        exchange: String,
        /// What the broker reported.
        reason: String,
    },
    /// Channel or connection ended before the confirm.
    #[error("the message was sent to exchange \"{exchange}\", but not confirmed: {reason}")]
    Lost {
        /// Where it was sent.
        exchange: String,
        /// What ended the channel.
        reason: String,
    },
    /// No confirm in time.
    #[error("the message was sent to exchange \"{exchange}\", but not confirmed within {} ms; a queue may have lost its quorum", .after.as_millis())]
    NoConfirm {
        /// Where it was sent.
        exchange: String,
        /// The time-out.
        after: Duration,
    },
    /// The channel ended before the message was handed to it, or the destination is closed.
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

/// What is said instead of an error that names an exchange, a routing key or a header, which may have come from the
/// message. The broker's own reasons repeat these.
fn summary(error: &Error) -> Option<String> {
    Some(match error {
        Error::Exchange { declared: false, .. } => {
            "the exchange of the message is missing, or has another type".to_owned()
        }
        Error::TooLong { bytes, limit, .. } => {
            format!("a part of the message has {bytes} bytes, but AMQP allows at most {limit}")
        }
        Error::Returned { code, text, .. } => {
            format!("unroutable, returned by RabbitMQ with {code} {text}: no queue is bound for its routing key")
        }
        Error::Nacked { .. } => "RabbitMQ could not store the message in a queue (nack); it is full or down".to_owned(),
        Error::Rejected { .. } => "RabbitMQ refuses the message".to_owned(),
        Error::Lost { .. } => "the message was sent, but not confirmed, because its channel has ended".to_owned(),
        Error::NoConfirm { after, .. } => {
            format!(
                "the message was sent, but not confirmed within {} ms; a queue may have lost its quorum",
                after.as_millis()
            )
        }
        Error::Secret { .. } | Error::Url(_) | Error::Tls(_) | Error::Unreachable { .. } => return None,
        Error::Login { .. } | Error::Blocked { .. } | Error::Exchange { declared: true, .. } => return None,
        Error::Queue { .. } | Error::MissingValue(_) | Error::Property(_) | Error::TooLarge { .. } => return None,
        Error::NotSent(_) | Error::Stale => return None,
    })
}

/// What an error means for the message (contract 7.5). Only an error that is certain to come before the first byte of the
/// message is [`Class::NotConnected`].
pub fn classify(error: &Error) -> Fault {
    let (class, code, trips) = match error {
        Error::Secret { .. } => (Class::NotConnected, FaultCode::Other("secret"), false),
        Error::Url(_) => (Class::NotConnected, FaultCode::Other("url"), false),
        Error::Tls(_) => (Class::NotConnected, FaultCode::Other("tls"), false),
        Error::Unreachable { .. } => (Class::NotConnected, FaultCode::Other("unreachable"), false),
        Error::Login { .. } => (Class::NotConnected, FaultCode::Login, false),
        Error::Blocked { .. } => (Class::NotConnected, FaultCode::Other("blocked"), false),
        Error::Exchange { declared: true, .. } => (Class::NotConnected, FaultCode::Other("exchange"), false),
        Error::Exchange { declared: false, .. } => (Class::Transient, FaultCode::Other("exchange"), false),
        Error::Queue { .. } => (Class::NotConnected, FaultCode::Other("queue"), false),
        Error::Stale => return Fault::stale(),
        Error::NotSent(_) => (Class::NotConnected, FaultCode::Other("not_sent"), false),
        Error::MissingValue(_) => (Class::Refused, FaultCode::Other("missing_value"), false),
        Error::Returned { .. } => (Class::Transient, FaultCode::Other("unroutable"), false),
        Error::Nacked { .. } => (Class::Transient, FaultCode::Other("nack"), true),
        Error::Rejected { .. } => (Class::Transient, FaultCode::Other("rejected"), false),
        Error::Property(_) => (Class::Refused, FaultCode::Other("property"), false),
        Error::TooLong { .. } => (Class::Refused, FaultCode::Other("too_long"), false),
        Error::TooLarge { .. } => (Class::Refused, FaultCode::Other("too_large"), false),
        Error::Lost { .. } => (Class::Ambiguous, CONNECTION_LOST, true),
        Error::NoConfirm { .. } => (Class::Ambiguous, FaultCode::Timeout, true),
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
        let text = |text: &str| text.to_owned();
        let rows: Vec<(Error, Class, &str, bool)> = vec![
            (Error::Secret { field: "passwordFrom", reason: text("r") }, Class::NotConnected, "secret", false),
            (Error::Url(text("r")), Class::NotConnected, "url", false),
            (
                Error::Tls(queuebox_tls::TlsError { field: "caFrom", reason: text("r") }),
                Class::NotConnected,
                "tls",
                false,
            ),
            (
                Error::Unreachable { peer: text("h:1"), phase: "connecting", reason: text("r") },
                Class::NotConnected,
                "unreachable",
                false,
            ),
            (
                Error::Login { peer: text("h:1"), user: text("u"), vhost: text("/"), reason: text("r") },
                Class::NotConnected,
                "login",
                false,
            ),
            (Error::Blocked { peer: text("h:1") }, Class::NotConnected, "blocked", false),
            (
                Error::Exchange { exchange: text("e"), reason: text("r"), declared: true },
                Class::NotConnected,
                "exchange",
                false,
            ),
            (
                Error::Exchange { exchange: text("e"), reason: text("r"), declared: false },
                Class::Transient,
                "exchange",
                false,
            ),
            (Error::Queue { queue: text("q"), reason: text("r") }, Class::NotConnected, "queue", false),
            (Error::NotSent(text("r")), Class::NotConnected, "not_sent", false),
            (
                Error::Returned { code: 312, text: text("NO_ROUTE"), exchange: text("e"), routing_key: text("k") },
                Class::Transient,
                "unroutable",
                false,
            ),
            (Error::Nacked { exchange: text("e") }, Class::Transient, "nack", true),
            (Error::Rejected { exchange: text("e"), reason: text("r") }, Class::Transient, "rejected", false),
            (
                Error::TooLong { what: text("the routing key"), bytes: 256, limit: 255 },
                Class::Refused,
                "too_long",
                false,
            ),
            (Error::TooLarge { bytes: 2, limit: 1 }, Class::Refused, "too_large", false),
            (Error::Lost { exchange: text("e"), reason: text("r") }, Class::Ambiguous, "connection_lost", true),
            (
                Error::NoConfirm { exchange: text("e"), after: Duration::from_secs(30) },
                Class::Ambiguous,
                "timeout",
                true,
            ),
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
