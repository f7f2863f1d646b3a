//! Shared by source and destination: properties of the client library, its log, and secrets that change.

use std::{
    collections::hash_map::DefaultHasher,
    hash::{Hash, Hasher},
};

use queuebox_core::{Secret, redact::redact};
use rdkafka::config::{ClientConfig, RDKafkaLogLevel};

use crate::{
    config::{Cluster, Sasl},
    fault::KafkaFault,
};

/// Detects whether secrets have changed since a client was created with them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fingerprint(u64);

/// The empty configuration from which every Kafka client of a process must start.
///
/// By default OpenSSL frees its memory when the process exits, while threads of the client library still use it. Only
/// the first use of OpenSSL can turn that off.
#[expect(clippy::disallowed_methods, reason = "this is the function that the lint asks for")]
pub fn client_config() -> ClientConfig {
    openssl_sys::init();
    ClientConfig::new()
}

/// Properties of a client for `cluster`, with the current secrets.
pub(crate) fn properties(cluster: &Cluster) -> Result<(ClientConfig, Fingerprint), KafkaFault> {
    let mut config = client_config();
    config.set_log_level(RDKafkaLogLevel::Info);
    let mut hasher = DefaultHasher::new();
    for (property, value) in [
        ("bootstrap.servers", cluster.bootstrap_servers.as_str()),
        ("client.id", "queuebox"),
        ("security.protocol", protocol(cluster)),
        ("socket.keepalive.enable", "true"),
        // A connection without responses is closed, so that a frozen broker is noticed.
        ("socket.timeout.ms", "20000"),
        ("socket.connection.setup.timeout.ms", "10000"),
        // Contract 7.5: reconnect from 1 s, with the library's own jitter; 10 s keeps a recovered broker in use within 15 s.
        ("reconnect.backoff.ms", "1000"),
        ("reconnect.backoff.max.ms", "10000"),
        ("log.connection.close", "false"),
    ] {
        config.set(property, value);
    }
    for (property, secret) in secrets(cluster) {
        let value = secret.current().map_err(|reason| KafkaFault::Client {
            servers: cluster.bootstrap_servers.clone(),
            // The property comes last: followed by a colon, its name would make the redaction treat the reason as a
            // secret.
            reason: format!("{reason}; it is needed for {property}"),
        })?;
        value.hash(&mut hasher);
        if value.contains('\0') {
            let reason = format!("{property} contains a NUL character");
            return Err(KafkaFault::Client { servers: cluster.bootstrap_servers.clone(), reason });
        }
        config.set(property, &*value);
    }
    match &cluster.sasl {
        Some(Sasl::Password { mechanism, username, .. }) => {
            config.set("sasl.mechanisms", mechanism).set("sasl.username", username);
        }
        Some(Sasl::Token(_)) => _ = config.set("sasl.mechanisms", "OAUTHBEARER"),
        None => {}
    }
    Ok((config, Fingerprint(hasher.finish())))
}

fn protocol(cluster: &Cluster) -> &'static str {
    match (&cluster.sasl, &cluster.tls) {
        (None, None) => "plaintext",
        (None, Some(_)) => "ssl",
        (Some(_), None) => "sasl_plaintext",
        (Some(_), Some(_)) => "sasl_ssl",
    }
}

/// The secrets of the connection, each with its property.
fn secrets(cluster: &Cluster) -> Vec<(&'static str, &Secret)> {
    let mut used = Vec::new();
    if let Some(Sasl::Password { password, .. }) = &cluster.sasl {
        used.push(("sasl.password", password));
    }
    if let Some(tls) = &cluster.tls {
        let pem = [("ssl.ca.pem", &tls.ca), ("ssl.certificate.pem", &tls.cert), ("ssl.key.pem", &tls.key)];
        used.extend(pem.into_iter().filter_map(|(property, secret)| Some((property, secret.as_ref()?))));
    }
    used
}

/// The fingerprint of the current secrets, or `None` while one cannot be read.
pub(crate) fn fingerprint(cluster: &Cluster) -> Option<Fingerprint> {
    let mut hasher = DefaultHasher::new();
    for (_, secret) in secrets(cluster) {
        secret.current().ok()?.hash(&mut hasher);
    }
    Some(Fingerprint(hasher.finish()))
}

/// Sets the properties that only tests and measurements use.
pub(crate) fn overrides(config: &mut ClientConfig, cluster: &Cluster) {
    for (property, value) in &cluster.properties {
        config.set(property, value);
    }
}

/// One line of the client library's log. Most of its errors are reconnects, each of which it repeats. The owner of the
/// client logs the resulting state once.
pub(crate) fn log(level: RDKafkaLogLevel, facility: &str, text: &str) {
    let text = redact(text);
    match level {
        RDKafkaLogLevel::Emerg | RDKafkaLogLevel::Alert | RDKafkaLogLevel::Critical => {
            tracing::error!(target: "librdkafka", facility, "{text}");
        }
        _ => tracing::debug!(target: "librdkafka", facility, "{text}"),
    }
}

/// Drops `T` on a separate thread. The client library waits for its own threads then, which must not block the runtime.
#[derive(Debug)]
pub(crate) struct DropElsewhere<T: Send + 'static>(Option<T>);

impl<T: Send + 'static> DropElsewhere<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(Some(value))
    }

    pub(crate) fn get(&self) -> Option<&T> {
        self.0.as_ref()
    }
}

impl<T: Send + 'static> Drop for DropElsewhere<T> {
    fn drop(&mut self) {
        let value = self.0.take();
        // If no thread can be created, the closure and its value are dropped here.
        let _ = std::thread::Builder::new().name("kafka-close".into()).spawn(move || drop(value));
    }
}
