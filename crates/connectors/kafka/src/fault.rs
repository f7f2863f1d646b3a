//! The errors of Kafka, and what they mean for a message (contract 7.5).
//!
//! [`KafkaFault`] says what happened. Only [`classify`] decides what that means. The README of this crate has the
//! table.

use queuebox_connect::CONNECTION_LOST;
use queuebox_core::{Class, Fault, FaultCode, redact::redact, template::MissingValue};
use rdkafka::{error::KafkaError, types::RDKafkaErrorCode};

/// An error of the Kafka connector.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KafkaFault {
    /// The message lacks a value of its address.
    #[error("{0}")]
    MissingValue(MissingValue),
    /// Kafka topics have 1 to 249 characters of `[a-zA-Z0-9._-]`.
    #[error("invalid Kafka topic {topic:?}: use 1 to 249 letters, digits, '.', '_' and '-'")]
    InvalidTopic {
        /// As rendered.
        topic: String,
    },
    /// The key does not have this form.
    #[error("kafka.keyFormat: the record key must be {0}")]
    InvalidKey(&'static str),
    /// The topic accepts no message of this size, even alone.
    #[error("the message has {size} bytes, which is too large for topic {topic:?}{}", limit_text(*.limit))]
    TooLarge {
        /// Rendered topic.
        topic: String,
        /// Key, body and headers, in bytes.
        size: u64,
        /// `max.message.bytes` of the topic, if the cluster reports it.
        limit: Option<u64>,
    },
    /// No such topic.
    #[error("topic {topic:?} does not exist on {servers}; create it")]
    TopicMissing {
        /// Rendered topic.
        topic: String,
        /// Bootstrap servers.
        servers: String,
        /// Whether the manifest names it without a placeholder.
        declared: bool,
    },
    /// The user may not write to the topic.
    #[error("no permission to write to topic {topic:?} on {servers}; grant it")]
    NotAuthorized {
        /// Rendered topic.
        topic: String,
        /// Bootstrap servers.
        servers: String,
        /// Whether the manifest names it without a placeholder.
        declared: bool,
    },
    /// The cluster refuses the login.
    #[error("{servers} refused the login: {reason}")]
    Login {
        /// Bootstrap servers.
        servers: String,
        /// As reported by the client library.
        reason: String,
    },
    /// No connection, so nothing was sent.
    #[error("cannot connect to {servers}: {reason}")]
    Unreachable {
        /// Bootstrap servers.
        servers: String,
        /// As reported by the client library.
        reason: String,
    },
    /// The client cannot be created.
    #[error("cannot create a Kafka client for {servers}: {reason}")]
    Client {
        /// Bootstrap servers.
        servers: String,
        /// The property and its error, without its value.
        reason: String,
    },
    /// The client's queue is full, so it did not accept the message.
    #[error("the client's queue for {servers} is full")]
    QueueFull {
        /// Bootstrap servers.
        servers: String,
    },
    /// The broker did not store the message, but may accept it later.
    #[error("the broker did not store the message in topic {topic:?}: {reason}")]
    Rejected {
        /// Rendered topic.
        topic: String,
        /// As reported by the client library.
        reason: String,
    },
    /// The broker will never store this message.
    #[error("the broker refuses this message for topic {topic:?}: {reason}")]
    Unstorable {
        /// Rendered topic.
        topic: String,
        /// As reported by the client library.
        reason: String,
    },
    /// The broker has responded with an error, and may have stored the message all the same.
    #[error("the broker did not confirm the message for topic {topic:?}: {reason}")]
    Failed {
        /// Rendered topic.
        topic: String,
        /// As reported by the client library.
        reason: String,
    },
    /// No response in time, after the message was handed over.
    #[error("no acknowledgement for topic {topic:?} within {waited_ms} ms")]
    TimedOut {
        /// Rendered topic.
        topic: String,
        /// The time limit.
        waited_ms: u64,
    },
    /// The connection or the client ended after the message was handed over.
    #[error("no acknowledgement for topic {topic:?}: {reason}")]
    Lost {
        /// Rendered topic.
        topic: String,
        /// As reported by the client library.
        reason: String,
    },
    /// The destination was closed.
    #[error("the destination is closed")]
    Closed,
}

fn limit_text(limit: Option<u64>) -> String {
    limit.map_or_else(String::new, |limit| format!(" (max.message.bytes = {limit})"))
}

/// What is said instead of an error that names a topic, which a template may have taken from the message.
fn summary(fault: &KafkaFault) -> Option<String> {
    use KafkaFault as F;
    Some(match fault {
        F::InvalidTopic { .. } => "the Kafka topic of the message is invalid".to_owned(),
        F::TooLarge { size, limit, .. } => {
            format!("the message has {size} bytes, which is too large for its topic{}", limit_text(*limit))
        }
        F::TopicMissing { declared: false, servers, .. } => {
            format!("the topic of the message does not exist on {servers}")
        }
        F::NotAuthorized { declared: false, servers, .. } => {
            format!("no permission to write to the topic of the message on {servers}")
        }
        F::Rejected { reason, .. } => format!("the broker did not store the message: {reason}"),
        F::Unstorable { reason, .. } => format!("the broker refuses this message: {reason}"),
        F::Failed { reason, .. } => format!("the broker did not confirm the message: {reason}"),
        F::TimedOut { waited_ms, .. } => format!("no acknowledgement within {waited_ms} ms"),
        F::Lost { reason, .. } => format!("no acknowledgement: {reason}"),
        F::TopicMissing { declared: true, .. } | F::NotAuthorized { declared: true, .. } => return None,
        F::MissingValue(_) | F::InvalidKey(_) | F::Closed => return None,
        F::Login { .. } | F::Unreachable { .. } | F::Client { .. } | F::QueueFull { .. } => return None,
    })
}

/// Decides what each error means.
pub fn classify(fault: &KafkaFault) -> Fault {
    use KafkaFault as F;
    let (class, code) = match fault {
        F::MissingValue(_) => (Class::Refused, FaultCode::Other("missing_value")),
        F::InvalidTopic { .. } => (Class::Transient, FaultCode::Other("invalid_topic")),
        F::InvalidKey(_) => (Class::Refused, FaultCode::Other("invalid_key")),
        F::TooLarge { .. } => (Class::Refused, FaultCode::Other("too_large")),
        F::TopicMissing { declared: true, .. } => (Class::NotConnected, FaultCode::Other("topic_missing")),
        F::TopicMissing { declared: false, .. } => (Class::Transient, FaultCode::Other("topic_missing")),
        F::NotAuthorized { declared: true, .. } => (Class::NotConnected, FaultCode::Other("not_authorized")),
        F::NotAuthorized { declared: false, .. } => (Class::Transient, FaultCode::Other("not_authorized")),
        F::Login { .. } => (Class::NotConnected, FaultCode::Other("login_refused")),
        F::Unreachable { .. } => (Class::NotConnected, FaultCode::Other("unreachable")),
        F::Client { .. } => (Class::NotConnected, FaultCode::Other("client_config")),
        F::QueueFull { .. } => (Class::NotConnected, FaultCode::Other("queue_full")),
        F::Rejected { .. } => (Class::Transient, FaultCode::Other("rejected")),
        F::Unstorable { .. } => (Class::Refused, FaultCode::Other("unstorable")),
        F::TimedOut { .. } => (Class::Ambiguous, FaultCode::Timeout),
        F::Failed { .. } => (Class::Ambiguous, FaultCode::Other("broker_error")),
        F::Lost { .. } => (Class::Ambiguous, CONNECTION_LOST),
        F::Closed => (Class::NotConnected, FaultCode::Other("closed")),
    };
    let mut answer = Fault::new(class, code, redact(&fault.to_string()));
    if let Some(summary) = summary(fault) {
        answer = answer.summarized(redact(&summary));
    }
    if matches!(fault, F::Rejected { .. } | F::Failed { .. } | F::TimedOut { .. } | F::Lost { .. }) {
        answer.signal = queuebox_core::Signal::FailedTogether;
    }
    answer
}

/// How a message that was handed to the client failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Undelivered {
    /// As reported by the client library.
    pub code: RDKafkaErrorCode,
    /// Whether a partition was chosen. Before that, nothing can have been sent.
    pub assigned: bool,
    /// Whether we stopped waiting while the library still holds the record.
    pub given_up: bool,
}

impl Undelivered {
    /// Our own time limit has passed.
    pub(crate) const TIMED_OUT: Self = Self { code: RDKafkaErrorCode::MessageTimedOut, assigned: true, given_up: true };

    pub(crate) fn is_too_large(self) -> bool {
        matches!(self.code, RDKafkaErrorCode::MessageSizeTooLarge | RDKafkaErrorCode::MessageBatchTooLarge)
    }

    /// Its batch was refused, or its producer has stopped.
    pub(crate) fn may_blame_other_records(self) -> bool {
        use RDKafkaErrorCode as C;
        self.blames_the_batch() || matches!(self.code, C::Fatal | C::PurgeQueue | C::PurgeInflight)
    }

    /// Other records of the same batch may be the cause, so the message is worth another attempt alone.
    pub(crate) fn blames_the_batch(self) -> bool {
        matches!(
            self.code,
            RDKafkaErrorCode::MessageSizeTooLarge
                | RDKafkaErrorCode::MessageBatchTooLarge
                | RDKafkaErrorCode::InvalidDifferentRecord
                | RDKafkaErrorCode::InvalidRecord
        )
    }

    /// The partition would have stored no other record either.
    pub(crate) fn blames_the_partition(self) -> bool {
        use RDKafkaErrorCode as C;
        let is_silent = matches!(self.code, C::MessageTimedOut | C::RequestTimedOut);
        let lacks_replicas = matches!(self.code, C::NotEnoughReplicas | C::NotEnoughReplicasAfterAppend);
        let lacks_leader = matches!(self.code, C::LeaderNotAvailable | C::NotLeaderForPartition | C::KafkaStorageError);
        self.assigned && (is_silent || lacks_replicas || lacks_leader)
    }

    /// Its request may still be on its way. A record returns to the library's queue when its connection ends.
    pub(crate) fn got_no_response(self) -> bool {
        self.doubts_the_connection()
            || (self.assigned && self.code == RDKafkaErrorCode::PurgeQueue)
            || matches!(self.code, RDKafkaErrorCode::RequestTimedOut | RDKafkaErrorCode::PurgeInflight)
    }

    /// The broker may have gone without reporting it.
    pub(crate) fn doubts_the_connection(self) -> bool {
        matches!(
            self.code,
            RDKafkaErrorCode::MessageTimedOut
                | RDKafkaErrorCode::BrokerTransportFailure
                | RDKafkaErrorCode::OperationTimedOut
                | RDKafkaErrorCode::Authentication
                | RDKafkaErrorCode::AllBrokersDown
        )
    }
}

/// What the broker, or the client on its behalf, reported about one record.
pub(crate) fn from_delivery(failed: Undelivered, about: &About<'_>) -> KafkaFault {
    use RDKafkaErrorCode as C;
    let topic = about.topic.to_owned();
    let servers = about.servers.to_owned();
    let declared = about.declared;
    let reason = failed.code.to_string();
    match failed.code {
        C::MessageSizeTooLarge | C::MessageBatchTooLarge => {
            KafkaFault::TooLarge { topic, size: about.size, limit: None }
        }
        C::UnknownTopic | C::UnknownTopicOrPartition | C::UnknownPartition | C::UnknownTopicId => {
            KafkaFault::TopicMissing { topic, servers, declared }
        }
        C::TopicAuthorizationFailed | C::ClusterAuthorizationFailed => {
            KafkaFault::NotAuthorized { topic, servers, declared }
        }
        C::InvalidRecord => KafkaFault::Unstorable { topic, reason },
        C::QueueFull => KafkaFault::QueueFull { servers },
        C::Authentication | C::SaslAuthenticationFailed if !failed.assigned => KafkaFault::Login { servers, reason },
        C::MessageTimedOut if !failed.assigned => {
            KafkaFault::Unreachable { servers, reason: "no response about the topic's partitions in time".into() }
        }
        C::MessageTimedOut => KafkaFault::TimedOut { topic, waited_ms: about.budget_ms },
        // Checked before the append, so that nothing is stored. Event Hubs throttles with `PolicyViolation`, and the
        // timestamp of a record is the time of the worker.
        C::NotEnoughReplicas
        | C::InvalidDifferentRecord
        | C::ThrottlingQuotaExceeded
        | C::InvalidRequiredAcks
        | C::InvalidTopic
        | C::PolicyViolation
        | C::InvalidTimestamp
        | C::UnsupportedForMessageFormat => KafkaFault::Rejected { topic, reason },
        // The codes of the client library are below those of the protocol.
        code if code as i32 >= C::Unknown as i32 => KafkaFault::Failed { topic, reason },
        _ => KafkaFault::Lost { topic, reason },
    }
}

/// What the message of an error names.
#[derive(Debug, Clone, Copy)]
pub(crate) struct About<'a> {
    pub topic: &'a str,
    pub servers: &'a str,
    pub declared: bool,
    pub size: u64,
    pub budget_ms: u64,
}

/// The reason without the value of a property, which may be a secret.
pub(crate) fn reason_of(error: &KafkaError) -> String {
    match error {
        KafkaError::ClientConfig(_, description, property, _) => {
            // The library repeats an invalid value in its description.
            let description = description.split(" for configuration").next().unwrap_or_default();
            let secret = ["password", "pem", "key", "secret", "token"].iter().any(|word| property.contains(word));
            if secret { format!("invalid {property}") } else { format!("{property}: {description}") }
        }
        KafkaError::ClientCreation(description) => description.clone(),
        other => other.rdkafka_error_code().map_or_else(|| other.to_string(), |code| code.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn about() -> About<'static> {
        About { topic: "orders", servers: "k:9092", declared: true, size: 30_000, budget_ms: 30_000 }
    }

    fn class_of(code: RDKafkaErrorCode, assigned: bool, declared: bool) -> Class {
        classify(&from_delivery(Undelivered { code, assigned, given_up: false }, &About { declared, ..about() })).class
    }

    #[test]
    fn the_table_of_the_readme_holds() {
        use RDKafkaErrorCode as C;
        let sent = true;
        for (code, assigned, class) in [
            (C::MessageSizeTooLarge, sent, Class::Refused),
            (C::InvalidRecord, sent, Class::Refused),
            (C::UnknownTopicOrPartition, sent, Class::NotConnected),
            (C::TopicAuthorizationFailed, sent, Class::NotConnected),
            (C::InvalidTopic, !sent, Class::Transient),
            (C::PolicyViolation, sent, Class::Transient),
            (C::NotEnoughReplicas, sent, Class::Transient),
            (C::NotEnoughReplicasAfterAppend, sent, Class::Ambiguous),
            (C::MessageTimedOut, !sent, Class::NotConnected),
            (C::MessageTimedOut, sent, Class::Ambiguous),
            (C::Authentication, !sent, Class::NotConnected),
            (C::BrokerTransportFailure, sent, Class::Ambiguous),
            (C::PurgeQueue, sent, Class::Ambiguous),
            (C::Fatal, sent, Class::Ambiguous),
            (C::QueueFull, !sent, Class::NotConnected),
        ] {
            assert_eq!(class_of(code, assigned, true), class, "{code:?}");
        }
    }

    #[test]
    fn a_missing_topic_holds_the_destination_only_when_the_manifest_names_it() {
        assert_eq!(class_of(RDKafkaErrorCode::UnknownTopic, false, true), Class::NotConnected);
        assert_eq!(class_of(RDKafkaErrorCode::UnknownTopic, false, false), Class::Transient);
    }

    #[test]
    fn a_refusal_for_size_names_size_and_limit() {
        let fault = classify(&KafkaFault::TooLarge { topic: "orders".into(), size: 30_000, limit: Some(20_000) });
        assert!(fault.detail.contains("30000") && fault.detail.contains("20000"), "{fault}");
        assert!(!fault.trips_breaker());
    }

    #[test]
    fn a_refused_property_never_shows_its_value() {
        use rdkafka::types::RDKafkaConfRes;
        let error = KafkaError::ClientConfig(
            RDKafkaConfRes::RD_KAFKA_CONF_INVALID,
            "Invalid value \"canary-7731\" for configuration property \"sasl.password\"".into(),
            "sasl.password".into(),
            "canary-7731".into(),
        );
        assert!(!reason_of(&error).contains("canary"), "{}", reason_of(&error));
    }
}
