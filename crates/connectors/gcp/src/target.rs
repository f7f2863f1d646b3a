//! A topic or subscription: its URL, and what an identity needs to use it.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use queuebox_core::settings::pubsub::Resource;

const EMULATOR_VARIABLE: &str = "PUBSUB_EMULATOR_HOST";

/// A name may contain `%` and `+`, which must stay text in a URL.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// What differs between topics and subscriptions.
pub(crate) struct Access {
    pub noun: &'static str,
    pub permission: &'static str,
    pub role: &'static str,
    /// A method that needs only `permission`, and changes nothing if its request is empty.
    pub harmless_method: &'static str,
}

pub(crate) const TOPIC: Access = Access {
    noun: "topic",
    permission: "pubsub.topics.publish",
    role: "roles/pubsub.publisher",
    harmless_method: "publish",
};

pub(crate) const SUBSCRIPTION: Access = Access {
    noun: "subscription",
    permission: "pubsub.subscriptions.consume",
    role: "roles/pubsub.subscriber",
    harmless_method: "acknowledge",
};

pub(crate) struct Target {
    pub access: Access,
    pub name: String,
    pub url: String,
}

impl Target {
    pub fn new(access: Access, resource: &Resource) -> Self {
        let emulator = std::env::var(EMULATOR_VARIABLE).ok().filter(|host| !host.is_empty());
        if let (None, Some(host)) = (&resource.endpoint, &emulator) {
            tracing::warn!(resource = resource.name, host, "using an emulator, because {EMULATOR_VARIABLE} is set");
        }
        Self { access, name: resource.name.clone(), url: url(resource, emulator.as_deref()) }
    }

    /// A token is never sent without TLS.
    pub fn needs_login(&self) -> bool {
        self.url.starts_with("https://")
    }
}

impl std::fmt::Display for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Pub/Sub {} \"{}\"", self.access.noun, self.name)
    }
}

fn url(resource: &Resource, emulator: Option<&str>) -> String {
    let endpoint = match (&resource.endpoint, emulator, &resource.region) {
        (Some(endpoint), ..) => endpoint.clone(),
        (None, Some(host), _) => format!("http://{}", host.trim_start_matches("http://").trim_end_matches('/')),
        (None, None, Some(region)) => format!("https://{region}-pubsub.googleapis.com"),
        (None, None, None) => "https://pubsub.googleapis.com".to_owned(),
    };
    format!("{endpoint}/v1/{}", utf8_percent_encode(&resource.name, ENCODED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_endpoint_wins_over_the_emulator_and_that_over_the_region() {
        for (endpoint, emulator, region, expected) in [
            (Some("https://a.example"), Some("b:1"), Some("us-east1"), "https://a.example"),
            (None, Some("b:1"), Some("us-east1"), "http://b:1"),
            (None, None, Some("us-east1"), "https://us-east1-pubsub.googleapis.com"),
            (None, None, None, "https://pubsub.googleapis.com"),
        ] {
            let name = "projects/p/topics/a%2F+b".to_owned();
            let resource = Resource { name, region: region.map(Into::into), endpoint: endpoint.map(Into::into) };
            assert_eq!(url(&resource, emulator), format!("{expected}/v1/projects/p/topics/a%252F%2Bb"));
        }
    }
}
