//! The connector against Google's emulator, and against scripted responses for what that never says. All endpoints begin
//! with `http://`, so nothing looks for credentials.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "helpers of tests")]

mod destination;
mod outcomes;
mod source;

use std::time::Duration;

use queuebox_conformance::{
    destination::{TIMEOUT, Trouble},
    source::UNACKNOWLEDGED_MAX,
};
use queuebox_core::settings::pubsub::{DestinationSettings, Resource, SourceSettings};
use queuebox_gcp::{DestinationConfig, PubSubDestination, PubSubSource};
use queuebox_testkit::{Answer, Proxy, ProxyMode, PubSub, Recorder, pubsub};
use serde_json::json;

/// Serves both shared suites.
struct Harness {
    pubsub: PubSub,
    proxy: Proxy,
    refuses_logins: Recorder,
}

impl Harness {
    async fn new() -> Self {
        let (pubsub, refuses_logins) = (pubsub().await, Recorder::start().await);
        refuses_logins.answer_always(error(401, "UNAUTHENTICATED"));
        Self { proxy: Proxy::to(pubsub.port()).await, pubsub, refuses_logins }
    }

    fn disturb(&self, trouble: Trouble) {
        self.proxy.set(match trouble {
            Trouble::None | Trouble::Cut => ProxyMode::Pass,
            Trouble::Away => ProxyMode::Refuse,
            Trouble::Silent => ProxyMode::Stall,
            Trouble::Deaf => ProxyMode::HoldReplies,
        });
        if matches!(trouble, Trouble::Cut | Trouble::Away) {
            self.proxy.cut();
        }
    }
}

fn error(status: u16, code: &str) -> Answer {
    Answer::status(status).body(json!({ "error": { "status": code, "message": "scripted" } }).to_string())
}

fn resource(endpoint: String, name: &str) -> Resource {
    Resource { name: name.to_owned(), region: None, endpoint: Some(endpoint) }
}

fn destination_at(endpoint: String, topic: &str) -> PubSubDestination {
    let topic = resource(endpoint, topic);
    // The emulator needs seconds for the hundreds of connections that some tests open at once.
    let settings = DestinationSettings { topic, is_ordered: true, message_attributes: None, timeout: TIMEOUT * 3 };
    PubSubDestination::new(DestinationConfig { headers: Vec::new(), omitted_headers: Default::default(), settings })
}

fn source_at(endpoint: String, subscription: &str) -> PubSubSource {
    PubSubSource::new(SourceSettings {
        subscription: resource(endpoint, subscription),
        batch_size: UNACKNOWLEDGED_MAX,
        concurrency: 1,
        ack_deadline: Duration::from_secs(10),
    })
}
