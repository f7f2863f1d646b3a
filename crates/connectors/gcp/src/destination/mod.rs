//! A Pub/Sub topic as a destination.
//!
//! A request may have only one ordering key, and Pub/Sub takes all of its messages or none. So the messages of a key that
//! share a request keep their order.

mod message;

use std::sync::Arc;

use async_trait::async_trait;
use queuebox_connect::{Caller, Reconnecting};
use queuebox_core::{
    Class, Fault, OmittedHeaders,
    ports::{Delivery, Destination, destination::Outgoing, endpoints::Endpoint},
    settings::pubsub::DestinationSettings,
};
use serde::{Deserialize, de::IgnoredAny};
use tokio::time::Instant;

use self::message::{Request, ordering_key};
use crate::{
    client::{Client, RESPONSE_MAX},
    fault::{Error, Kind},
    target::{TOPIC, Target},
};

#[derive(Debug, Clone)]
pub struct DestinationConfig {
    /// The manifest's `headers`.
    pub headers: Vec<(String, String)>,
    pub omitted_headers: OmittedHeaders,
    pub settings: DestinationSettings,
}

pub struct PubSubDestination {
    config: DestinationConfig,
    topic: Arc<Target>,
    clients: Reconnecting<Client, Error>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Published {
    message_ids: Vec<IgnoredAny>,
}

impl PubSubDestination {
    /// Creates a destination that connects when it is first needed.
    pub fn new(config: DestinationConfig) -> Self {
        let topic = Arc::new(Target::new(TOPIC, &config.settings.topic));
        Self { config, topic, clients: Reconnecting::default() }
    }

    async fn client(&self, caller: Caller, deadline: Instant) -> Result<Arc<Client>, Fault> {
        let topic = self.topic.clone();
        let client = self.clients.session(caller, deadline, |_| Box::pin(Client::open(topic))).await;
        client.map_err(|error| error.fault(&self.topic))
    }

    fn deadline(&self, delivery: &Delivery) -> Instant {
        Instant::now() + self.config.settings.timeout.min(delivery.time_left)
    }

    fn request<'a>(&self, deliveries: impl IntoIterator<Item = &'a Delivery>) -> Result<Request, Fault> {
        let mut request = Request::default();
        for delivery in deliveries {
            request.push(&self.config, delivery).map_err(|error| error.fault(&self.topic))?;
        }
        Ok(request)
    }

    async fn send(&self, request: Request, first: &Delivery, deadline: Instant) -> Result<(), Fault> {
        let fault = |error: Error| error.fault(&self.topic);
        let client = self.client(Caller::Publish, deadline).await?;
        let login = client.login(deadline).await.map_err(fault)?;
        if !first.may_leave().await {
            return Err(Fault::stale());
        }
        let count = request.count();
        let published: Published = client.post("publish", login, request.into_body(), deadline).await.map_err(fault)?;
        match published.message_ids.len() {
            ids if ids == count => Ok(()),
            ids => Err(fault(Error::new(Kind::Unknown, format!("the response has {ids} ids for {count} messages")))),
        }
    }
}

#[async_trait]
impl Destination for PubSubDestination {
    fn kind(&self) -> &'static str {
        "pubsub"
    }

    async fn preview(&self, _: Option<&Endpoint>, delivery: &Delivery) -> Result<Outgoing, Fault> {
        self.request([delivery])?;
        let address = ordering_key(&self.config, delivery).map(|key| format!("ordering key {key}"));
        Ok(Outgoing { address: address.unwrap_or_default(), body: delivery.payload.clone() })
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        self.send(self.request([&delivery])?, &delivery, self.deadline(&delivery)).await
    }

    /// The engine mixes keys only if the destination is not ordered.
    async fn publish_batch(&self, deliveries: Vec<Delivery>) -> Result<(), Fault> {
        let Some(first) = deliveries.first() else { return Ok(()) };
        self.send(self.request(&deliveries)?, first, self.deadline(first)).await
    }

    /// A request has one ordering key, so it takes only the first run.
    async fn publish_runs(&self, runs: &[&[Delivery]]) -> Result<Vec<usize>, Fault> {
        let (first, mut next) = (&runs[0][0], &runs[0][1..]);
        let deadline = self.deadline(first);
        loop {
            let mut request = self.request([first])?;
            for delivery in next {
                // A message that is left out begins the next run, where a failure is its own.
                if delivery.key != first.key || request.push(&self.config, delivery).is_err() {
                    break;
                }
            }
            let count = request.count();
            match self.send(request, first, deadline).await {
                // Pub/Sub does not say which message it refuses, as when one does not match the topic's schema.
                Err(fault) if fault.class == Class::Refused && count > 1 => next = &next[..count / 2 - 1],
                result => return result.map(|()| vec![count]),
            }
        }
    }

    async fn probe(&self) -> Result<(), Fault> {
        self.client(Caller::Probe, Instant::now() + 2 * RESPONSE_MAX).await.map(drop)
    }

    async fn examine(&self) -> Result<Option<String>, Fault> {
        Client::examine(self.topic.clone()).await.map(Some).map_err(|error| error.fault(&self.topic))
    }

    async fn close(&self) {
        self.clients.close();
    }
}
