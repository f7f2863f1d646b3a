//! A named exit.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use uuid::Uuid;

use super::endpoints::Endpoint;
use crate::{Fault, Lane, LaneSet, message::Format, tables::Attributes, template::Template};

/// One message on its way out. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Delivery {
    /// `outbox.id`, or `parent_id` if the receiver may know the message by that. The same on every attempt;
    /// on the wire `X-Message-Id`.
    pub id: Uuid,
    /// The row's topic.
    pub topic: String,
    /// The row's key, never empty.
    pub key: Option<String>,
    /// The lane of the row.
    pub lane: Lane,
    /// Further columns of the outbox, such as `aggregate_type`.
    pub attributes: Attributes,
    /// The body, after the transforms.
    pub payload: Bytes,
    /// What the body is; [`Format::sent_as`] gives its content type.
    pub format: Format,
    /// The payload that templates read, if the body is an envelope around it. Empty if it is not JSON.
    pub data: Option<Bytes>,
    /// The row's headers, in order, names as written. A `traceparent` from the column stands here already.
    pub headers: Vec<(String, String)>,
    /// Failed attempts before this one; on the wire `X-Attempt`.
    pub attempt: i32,
    /// The row's `created_at`, in microseconds since 1970.
    pub created_at_us: i64,
    /// `scheduled_at` as read, in ticks that only the store understands. Attempts and replays change it; a crash between publish and mark
    /// does not, so the publish that follows has the same one.
    pub scheduled_at: i64,
    /// The route's `routingKey`, if it has one; wins over the destination's.
    pub routing_key: Option<Arc<Template>>,
    /// The publish must end within this time: the worker's lease ends then.
    pub time_left: Duration,
    /// The same for all messages of a request. `None` for a message that has no row.
    pub freshness: Option<Arc<dyn Freshness>>,
}

/// Knows whether the messages of a request are still what their rows say.
#[async_trait]
pub trait Freshness: std::fmt::Debug + Send + Sync {
    /// Whether the rows were read so recently that they can be trusted.
    fn is_fresh(&self) -> bool;

    /// Reads the rows again, and returns whether the request may still be sent.
    async fn refresh(&self) -> bool;
}

impl Delivery {
    /// Whether the request with this message may still be sent. A connector asks after its last wait, such as for a token
    /// or a connection, because the message may have been cancelled or erased meanwhile.
    pub async fn may_leave(&self) -> bool {
        match &self.freshness {
            Some(freshness) => freshness.is_fresh() || freshness.refresh().await,
            None => true,
        }
    }

    /// Refuses a message that is not JSON if a template of its address or key has a placeholder for the payload.
    ///
    /// # Errors
    /// The reason for the dead letter.
    pub fn demand_json_if(&self, reads_payload: impl FnOnce() -> bool) -> Result<(), Fault> {
        const READER: &str = "the placeholder {{ payload.<name> }}";
        let problem = match &self.data {
            Some(data) => data.is_empty().then(|| format!("{READER} needs JSON, but the payload is binary or missing")),
            None => self.format.demand_json(READER).err(),
        };
        problem.filter(|_| reads_payload()).map_or(Ok(()), |problem| Err(Fault::refused("not_json", problem)))
    }
}

/// What a connector would send for a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outgoing {
    /// Where it would go, such as a URL, or a topic and a key. It has neither the server of a broker nor a secret URL.
    pub address: String,
    /// The body, if the message is sent alone.
    pub body: Bytes,
}

/// See [`Destination::unrouted`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Unrouted {
    pub total: u64,
    /// Those since the last message that has reached a queue.
    pub in_a_row: u64,
    /// Some message has reached a queue.
    pub has_routed: bool,
}

impl Unrouted {
    /// Fewer messages in a row may just have topics without a subscriber.
    const IN_A_ROW_MIN: u64 = 10;

    /// Whether all messages seem to go nowhere.
    pub fn affects_all(&self) -> bool {
        self.in_a_row >= if self.has_routed { Self::IN_A_ROW_MIN } else { 1 }
    }
}

/// Something that takes messages.
///
/// Laws (tested by `queuebox_conformance::destination`):
/// - `Ok` only after the receiver took responsibility (2xx, confirm, acknowledgement).
/// - [`crate::Class::NotConnected`] only when the message was certainly not sent.
/// - [`crate::Class::Ambiguous`] whenever it may have arrived.
/// - A failure that cannot be the fault of the message is `NotConnected` or has [`Fault::is_outage`].
/// - Ends within the destination's time-out and `time_left`, whatever the server does, and names the phase in which it ended.
/// - Many calls run at the same time; each has its own outcome. Dropping the future gives up waiting and leaks nothing.
/// - Once it is connected, it asks [`Delivery::may_leave`]. If not, it sends nothing and fails with [`Fault::stale`].
/// - No secret in a fault's text.
#[async_trait]
pub trait Destination: Send + Sync + 'static {
    /// `http`, `rabbitmq`, `kafka`, `nats`: the metric label `destination_type`.
    fn kind(&self) -> &'static str;

    /// Publishes one message.
    async fn publish(&self, delivery: Delivery) -> Result<(), Fault>;

    /// Publishes several messages in one request, which succeeds or fails as a whole.
    async fn publish_batch(&self, _deliveries: Vec<Delivery>) -> Result<(), Fault> {
        Err(Fault::refused("batch", "this destination takes one message at a time"))
    }

    /// Publishes *runs*, which are lists of messages that must stay in order. None of them is empty. It sends the first
    /// message of a run, and as many further ones as can follow without a risk to their order.
    ///
    /// Returns for each run how many of its first messages are delivered. Further ones may have arrived too, but none after
    /// a gap. Zero means that the first message has failed. The result leaves out the last runs if they were not tried.
    ///
    /// # Errors
    /// The failure of the first message of the first run, if no message is delivered.
    async fn publish_runs(&self, runs: &[&[Delivery]]) -> Result<Vec<usize>, Fault> {
        self.publish(runs[0][0].clone()).await.map(|()| vec![1])
    }

    /// Names the broker's topic of a message, if that depends on the message. Consumers see no order between topics, so
    /// the messages of a key may be in one run for each.
    fn topic_of(&self, _delivery: &Delivery) -> Option<String> {
        None
    }

    /// Returns a number that is the same for all messages of a partition. Messages with different numbers do not share a
    /// request, so that a partition that is down holds only its own keys. The engine asks before any transform has run.
    fn partition_of(&self, _delivery: &Delivery) -> u64 {
        0
    }

    /// Publishes one message to a customer's endpoint, and returns the status of the response. No failure of the
    /// endpoint is `NotConnected`, because that would hold the other endpoints.
    async fn publish_to(&self, _endpoint: &Endpoint, _delivery: Delivery) -> Result<u16, Fault> {
        Err(Fault::refused("endpoint", "this destination has no endpoints"))
    }

    /// Builds a message as a publish does, but connects to nothing and reads no secret of the manifest.
    ///
    /// # Errors
    /// Why the publish would fail before anything is sent.
    async fn preview(&self, _endpoint: Option<&Endpoint>, delivery: &Delivery) -> Result<Outgoing, Fault> {
        Ok(Outgoing { address: String::new(), body: delivery.payload.clone() })
    }

    /// Whether the host of an endpoint's URL can be reached. It sends no request. `None` if the URL is not allowed.
    async fn reaches(&self, _url: &str) -> Option<bool> {
        None
    }

    /// Lets the next publish open a new connection, so that a changed address is noticed.
    fn drop_idle_connections(&self) {}

    /// Names the queue, stream or partition that a message goes to, if such parts can fail on their own. The engine asks
    /// only while a part has an outage.
    fn part_of(&self, _delivery: &Delivery) -> Option<String> {
        None
    }

    /// The lanes with a key whose failed request may still arrive, until a later success of that key prevents it. Another
    /// worker's success would not, so these lanes should stay with this one.
    fn lanes_in_doubt(&self) -> LaneSet {
        LaneSet::EMPTY
    }

    /// Is the server reachable, with everything that the manifest names (exchange, topic, stream)? Connects if need be. HTTP answers
    /// `Ok` without asking anybody.
    async fn probe(&self) -> Result<(), Fault>;

    /// For `queuebox doctor`: like [`Destination::probe`], but it creates nothing. `Some` is a remark, such as what a
    /// worker will create.
    async fn examine(&self) -> Result<Option<String>, Fault> {
        self.probe().await.map(|()| None)
    }

    /// For `queuebox doctor`: a setting at the broker that is a risk for this destination, and what to do about it.
    async fn warning(&self) -> Option<String> {
        None
    }

    /// The messages that count as delivered although the broker had no queue for them. `None` if such messages fail.
    fn unrouted(&self) -> Option<Unrouted> {
        None
    }

    /// Closes connections; publishes in flight end first.
    async fn close(&self) {}
}
