//! The shared suite of sources. All messages have one key, because the suite expects one order.

use std::sync::Arc;

use async_trait::async_trait;
use queuebox_conformance::{
    source::{Capabilities, Outgoing, SourceHarness, Trouble},
    source_tests,
};
use queuebox_core::ports::Source;
use serde_json::{Value, json};

use crate::{Harness, source_at};

source_tests!(Harness);

#[async_trait]
impl SourceHarness for Harness {
    async fn start() -> Self {
        Self::new().await
    }

    async fn source(&self) -> Arc<dyn Source> {
        Arc::new(source_at(self.proxy.url(), &self.pubsub.subscription))
    }

    async fn publish(&self, messages: Vec<Outgoing>) {
        let message = |it: Outgoing| {
            let mut attributes: Value =
                it.headers.into_iter().map(|(name, value)| (name, String::from_utf8(value).unwrap())).collect();
            // A message without data must have an attribute.
            attributes["sender"] = json!("test");
            json!({ "data": it.body, "key": "k", "attributes": attributes })
        };
        self.pubsub.publish(Vec::from_iter(messages.into_iter().map(message))).await;
    }

    /// Attributes are always UTF-8, so control characters are the worst that they can have.
    async fn publish_not_utf8(&self, body: Vec<u8>) {
        self.publish(vec![Outgoing { body, headers: vec![("a\n".into(), vec![0, 1])], key: None }]).await;
    }

    fn origin(&self) -> (&'static str, String) {
        ("x-received-subscription", self.object_name())
    }

    async fn outstanding(&self) -> u64 {
        self.pubsub.outstanding().await
    }

    async fn trouble(&self, trouble: Trouble) {
        self.disturb(trouble);
    }

    async fn remove_object(&self) {
        self.pubsub.call("delete", Value::Null).await;
    }

    async fn make_object(&self) {
        self.pubsub.call("create", Value::Null).await;
    }

    fn object_name(&self) -> String {
        self.pubsub.subscription.clone()
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { byte_headers: false, stops_at_a_failure: true }
    }

    fn reports_backlog(&self) -> bool {
        false
    }
}
