//! Chooses the headers of a received message that its row keeps, and that are forwarded with it.

use queuebox_core::{
    headers::{self, is_credential},
    ports::Received,
    settings::BodyMode,
    standard_headers::is_stale_digest,
};

use super::{SourceConfig, cloud_event};

/// The choice for one message.
pub(super) struct StoredHeaders<'a> {
    config: &'a SourceConfig,
    /// The row has the bytes that the sender has sent.
    keeps_bytes: bool,
    /// The headers that `Connection` declares to be only about that connection.
    of_connection: Vec<&'a str>,
}

impl<'a> StoredHeaders<'a> {
    pub fn of(config: &'a SourceConfig, received: &'a Received) -> Self {
        let lists = received.headers.iter().filter(|(name, _)| name.eq_ignore_ascii_case("connection"));
        Self {
            config,
            keeps_bytes: config.settings.body_mode == BodyMode::Bytes && !received.was_compressed,
            of_connection: lists.flat_map(|(_, names)| names.split(',').map(str::trim)).collect(),
        }
    }

    /// Whether the row keeps this header. A stored query and the attributes of a CloudEvent are part of the message.
    pub fn has(&self, name: &str) -> bool {
        let settings = &self.config.settings;
        if !self.config.kind.is_broker() {
            if name == headers::RECEIVED_QUERY {
                return true;
            }
            if self.needs_its_full_name(name) {
                return settings.stored_headers.iter().flatten().any(|entry| entry.eq_ignore_ascii_case(name));
            }
        }
        let Some(entries) = &settings.stored_headers else { return true };
        let matches = |entry: &String| match entry.strip_suffix('*') {
            Some(prefix) => headers::has_prefix(name, prefix),
            None => name.eq_ignore_ascii_case(entry),
        };
        entries.iter().any(matches) || self.is_attribute(name)
    }

    fn is_attribute(&self, name: &str) -> bool {
        self.config.settings.body_mode == BodyMode::CloudEvents && headers::has_prefix(name, cloud_event::PREFIX)
    }

    /// Whether this header of a webhook is about its request, so that it would be wrong or dangerous for the message.
    fn needs_its_full_name(&self, name: &str) -> bool {
        // A receiver would take all elements but one for repeats.
        let is_key_of_batch =
            self.config.settings.body_mode == BodyMode::Split && name.eq_ignore_ascii_case("idempotency-key");
        (is_credential(name) && !self.is_attribute(name))
            || is_key_of_batch
            || self.of_connection.iter().any(|it| it.eq_ignore_ascii_case(name))
            || (!self.keeps_bytes && is_stale_digest(name, std::iter::empty()))
    }
}
