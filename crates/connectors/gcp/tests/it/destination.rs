//! The shared suite of destinations.

use std::{collections::HashMap, sync::Arc};

use async_trait::async_trait;
use queuebox_conformance::{
    destination::{Arrived, DestinationHarness, Trouble, Which},
    destination_tests,
};
use queuebox_core::ports::Destination;
use serde_json::Value;

use crate::{Harness, destination_at};

destination_tests!(Harness, broker with objects);

#[async_trait]
impl DestinationHarness for Harness {
    async fn start() -> Self {
        Self::new().await
    }

    async fn destination(&self, which: Which) -> Arc<dyn Destination> {
        Arc::new(match which {
            Which::Working => destination_at(self.proxy.url(), &self.pubsub.topic),
            Which::MissingObject => destination_at(self.proxy.url(), "projects/test/topics/missing"),
            Which::WrongSecret => destination_at(self.refuses_logins.url(), &self.pubsub.topic),
        })
    }

    async fn arrived(&self) -> Vec<Arrived> {
        let arrived = |message: &Value| {
            let attributes = message["attributes"].as_object().unwrap().iter();
            let headers: HashMap<_, _> =
                attributes.map(|(name, value)| (name.to_lowercase(), value.as_str().unwrap().to_owned())).collect();
            Arrived {
                id: headers["x-message-id"].parse().ok(),
                key: message["key"].as_str().map(Into::into),
                body: message["data"].as_str().unwrap().into(),
                headers,
            }
        };
        self.pubsub.read().await.iter().map(arrived).collect()
    }

    async fn trouble(&self, trouble: Trouble) {
        self.disturb(trouble);
    }

    fn too_large(&self) -> usize {
        7_500_000
    }
}
