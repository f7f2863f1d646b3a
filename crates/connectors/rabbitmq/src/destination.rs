//! RabbitMQ as a destination, with one confirm per message (contract 7.3 to 7.5).
//!
//! A session is one connection with one channel in confirm mode. One task opens it for all publishes and probes that
//! need it. It is dropped when its channel ends. The connection is kept if it is still up.

mod properties;
mod returns;

use std::{
    collections::HashSet,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use async_trait::async_trait;
use lapin::{
    BasicProperties, ExchangeKind,
    options::{ConfirmSelectOptions, ExchangeDeclareOptions},
    types::{AMQPValue, FieldTable, ShortString},
};
use queuebox_connect::{Caller, Reconnecting, locate_outage};
use queuebox_core::{
    Class, Fault, headers,
    message::Format,
    ports::{
        Delivery, Destination,
        destination::{Outgoing, Unrouted},
        endpoints::Endpoint,
    },
    standard_headers::{Protocol, Value},
    template::TemplateContext,
};
use tokio::{
    sync::{Mutex, oneshot},
    time::{Instant, timeout, timeout_at},
};

use crate::{
    config::{CONNECT_TIMEOUT, DeliveryMode, DestinationConfig, ExchangeType},
    confirm_channel::{ConfirmChannel, Publish, Verdict},
    fault::{Error, classify},
    link::{Link, NOT_FOUND, PRECONDITION_FAILED},
};

/// Longest short string of AMQP: names, routing keys, header names.
const SHORT_STRING_BYTES: usize = 255;

/// Maximum number of declared names to remember in one session. Templates may produce more; those are declared again.
const DECLARED_MAX: usize = 10_000;

/// A RabbitMQ exchange as a destination.
pub struct RabbitDestination {
    config: Arc<DestinationConfig>,
    sessions: Reconnecting<Session, Error>,
    /// Largest payload in bytes, as the broker reported it. `usize::MAX` until then.
    size_max: Arc<AtomicUsize>,
    /// Only with `mandatory: false`.
    returns: Option<parking_lot::Mutex<returns::Returns>>,
}

impl RabbitDestination {
    /// Creates a destination that connects when it is first needed.
    pub fn new(config: DestinationConfig) -> Self {
        let size_max = Arc::new(AtomicUsize::new(usize::MAX));
        let returns = (!config.settings.mandatory).then(Default::default);
        Self { config: Arc::new(config), sessions: Reconnecting::default(), size_max, returns }
    }

    async fn deliver(&self, delivery: &Delivery) -> Result<(), Error> {
        let given = self.config.settings.timeout.min(delivery.time_left);
        let deadline = Instant::now() + given;
        let message = self.prepare(delivery)?;
        let mut offered = None;
        let mut is_suspect = false;
        let error = loop {
            let answer = if is_suspect {
                self.offer_alone(delivery, &message, deadline).await
            } else {
                self.offer(delivery, &message, deadline).await
            };
            match answer {
                // Another message was too large, and the broker closed the channel because of it. That message is known
                // by now, and this one is innocent. It may have arrived, so this may be a duplicate.
                Ok(Some(Some(Ok(Verdict::Collateral(reason))))) => offered = Some(reason),
                Ok(Some(Some(Ok(Verdict::Suspect(reason))))) if !is_suspect => {
                    offered = Some(reason);
                    is_suspect = true;
                }
                Ok(Some(Some(Ok(Verdict::NotOffered))) | None) => {}
                Ok(Some(answer)) => return message.outcome(answer, given),
                Err(error) => break error,
            }
            if Instant::now() >= deadline {
                break Error::NotSent("the channel was closed".to_owned());
            }
        };
        // Once the message was on a channel, it may have arrived.
        match offered {
            Some(reason) if classify(&error).class == Class::NotConnected => {
                Err(Error::Lost { exchange: message.exchange.to_string(), reason: format!("{reason}; then {error}") })
            }
            _ => Err(error),
        }
    }

    /// Hands the message to a channel and waits for the result. `None`: the channel ended before it had the message,
    /// and there may be another one.
    async fn offer(&self, delivery: &Delivery, message: &Message, deadline: Instant) -> Result<Option<Answer>, Error> {
        self.check_size(delivery)?;
        let session = self.session(Caller::Publish, deadline).await?;
        if session.link.is_blocked() {
            return Err(Error::Blocked { peer: session.link.peer.clone() });
        }
        message.check_headers(session.link.frame_max())?;
        session.require(&self.config, &message.exchange, deadline).await?;
        if !delivery.may_leave().await {
            return Err(Error::Stale);
        }
        let (verdict, answer) = oneshot::channel();
        match timeout_at(deadline, session.pipe.send(message.publish(delivery, verdict))).await {
            Ok(Ok(())) => Ok(Some(timeout_at(deadline, answer).await.ok())),
            Ok(Err(_)) => Ok(None),
            Err(_) => Err(Error::NotSent("the channel accepted no message in time".to_owned())),
        }
    }

    /// The broker closed a channel because of one of its messages, and does not say which. Each of them is now sent
    /// alone, so that only the one at fault fails.
    async fn offer_alone(
        &self,
        delivery: &Delivery,
        message: &Message,
        deadline: Instant,
    ) -> Result<Option<Answer>, Error> {
        let session = self.session(Caller::Publish, deadline).await?;
        session.require(&self.config, &message.exchange, deadline).await?;
        let Ok(mut alone) = timeout_at(deadline, session.alone.lock()).await else {
            return Err(Error::NotSent("other messages are being sent one by one".to_owned()));
        };
        let pipe = match alone.take().filter(|pipe| !pipe.is_closed()) {
            Some(pipe) => pipe,
            None => open_confirm_channel(&session.link, self.size_max.clone()).await?,
        };
        if !delivery.may_leave().await {
            return Err(Error::Stale);
        }
        let (verdict, answer) = oneshot::channel();
        if !matches!(timeout_at(deadline, pipe.send(message.publish(delivery, verdict))).await, Ok(Ok(()))) {
            return Ok(None);
        }
        let answer = timeout_at(deadline, answer).await.ok();
        // What is still unconfirmed would be blamed together with the next message.
        if answer.is_some() {
            *alone = Some(pipe);
        }
        Ok(Some(answer))
    }

    async fn session(&self, caller: Caller, deadline: Instant) -> Result<Arc<Session>, Error> {
        let (config, size_max) = (self.config.clone(), self.size_max.clone());
        let open = move |former| async move { Session::open(&config, former, size_max).await };
        self.sessions.session(caller, deadline, open).await
    }

    /// The exchange, when it is the same for every row and not the default exchange, which cannot be declared.
    fn fixed_exchange(&self) -> Option<Result<ShortString, Error>> {
        self.config
            .settings
            .exchange
            .fixed()
            .filter(|exchange| !exchange.is_empty())
            .map(|exchange| short("the exchange", exchange))
    }

    fn check_size(&self, delivery: &Delivery) -> Result<(), Error> {
        let (bytes, limit) = (delivery.payload.len(), self.size_max.load(Relaxed));
        if bytes > limit { Err(Error::TooLarge { bytes, limit }) } else { Ok(()) }
    }

    fn reads_payload(&self, delivery: &Delivery) -> bool {
        let routing_key = delivery.routing_key.as_deref().unwrap_or(&self.config.settings.routing_key);
        self.config.settings.exchange.needs_payload()
            || routing_key.needs_payload()
            || self.config.settings.properties.iter().any(|(_, template)| template.needs_payload())
    }

    fn prepare(&self, delivery: &Delivery) -> Result<Message, Error> {
        let context = TemplateContext::from(delivery);
        let exchange = self.config.settings.exchange.render(&context).map_err(Error::MissingValue)?;
        let routing_key = delivery.routing_key.as_deref().unwrap_or(&self.config.settings.routing_key);
        let routing_key = routing_key.render_key(&context).map_err(Error::MissingValue)?;
        let exchange = short("the exchange", &exchange)?;
        let routing_key = short("the routing key", &routing_key)?;
        let (headers, mut header_bytes) = header_table(&self.config, delivery)?;
        let mode = match self.config.settings.delivery_mode {
            DeliveryMode::Persistent => 2,
            DeliveryMode::Transient => 1,
        };
        let configured = match delivery.format {
            Format::Json => Some(self.config.content_type.as_str()),
            _ => queuebox_core::headers::last(&self.config.headers, "content-type"),
        };
        let mut properties = BasicProperties::default()
            .with_message_id(short("the message id", &delivery.id.to_string())?)
            .with_delivery_mode(mode)
            .with_headers(headers);
        if let Some(content_type) = delivery.format.sent_as(configured) {
            properties = properties.with_content_type(short("the content type", content_type)?);
        }
        for (property, template) in &self.config.settings.properties {
            let Some(text) = template.render_complete(&context).filter(|text| !text.is_empty()) else { continue };
            properties = properties::set(properties, *property, &text).ok_or(Error::Property(*property))?;
            // The properties share their frame with the headers.
            header_bytes += 1 + text.len();
        }
        Ok(Message { exchange, routing_key, properties, header_bytes })
    }
}

#[async_trait]
impl Destination for RabbitDestination {
    fn kind(&self) -> &'static str {
        "rabbitmq"
    }

    async fn preview(&self, _: Option<&Endpoint>, delivery: &Delivery) -> Result<Outgoing, Fault> {
        delivery.demand_json_if(|| self.reads_payload(delivery))?;
        let message = self.prepare(delivery).map_err(|error| classify(&error))?;
        let mut address =
            format!("exchange {:?}, routing key {:?}", message.exchange.as_str(), message.routing_key.as_str());
        if !self.config.settings.mandatory {
            address.push_str(", not mandatory");
        }
        Ok(Outgoing { address, body: delivery.payload.clone() })
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        delivery.demand_json_if(|| self.reads_payload(&delivery))?;
        let mut outcome = self.deliver(&delivery).await;
        if let Some(returns) = &self.returns {
            outcome = returns.lock().accept(outcome);
        }
        outcome.map_err(|error| locate_outage(self, &delivery, classify(&error)))
    }

    fn unrouted(&self) -> Option<Unrouted> {
        self.returns.as_ref().map(|returns| returns.lock().counts)
    }

    /// A publisher cannot see queues, so the exchange and the routing key stand for them.
    fn part_of(&self, delivery: &Delivery) -> Option<String> {
        let routing_key = delivery.routing_key.as_deref().unwrap_or(&self.config.settings.routing_key);
        let context = TemplateContext::from(delivery);
        let exchange = self.config.settings.exchange.render(&context).ok();
        Some(format!("{exchange:?} {}", routing_key.render_key(&context).unwrap_or_default()))
    }

    /// One round trip to the broker: declares the exchange, or opens a channel where its name differs from row to row.
    async fn probe(&self) -> Result<(), Fault> {
        let check = async {
            let session = self.session(Caller::Probe, Instant::now() + CONNECT_TIMEOUT).await?;
            if session.link.is_blocked() {
                return Err(Error::Blocked { peer: session.link.peer.clone() });
            }
            let result = match self.fixed_exchange() {
                Some(exchange) => session.declare(&self.config, &exchange?, CONNECT_TIMEOUT).await,
                None => session.greet().await,
            };
            if let Err(Error::Unreachable { .. }) = result {
                session.link.abandon();
            }
            result
        };
        check.await.map_err(|error| classify(&error))
    }

    async fn examine(&self) -> Result<Option<String>, Fault> {
        let is_missing = async |exchange: &ShortString| {
            let session = self.session(Caller::Probe, Instant::now() + CONNECT_TIMEOUT).await?;
            let refusal = session.ask(&self.config, exchange, true, CONNECT_TIMEOUT).await?;
            Ok::<_, Error>(matches!(refusal, Some((NOT_FOUND, _))))
        };
        if let Some(Ok(exchange)) = self.fixed_exchange().filter(|_| self.config.settings.declare_exchange)
            && is_missing(&exchange).await.map_err(|error| classify(&error))?
        {
            return Ok(Some(format!("exchange \"{exchange}\" does not exist yet; a worker declares it")));
        }
        self.probe().await.map(|()| None)
    }

    async fn close(&self) {
        if let Some(session) = self.sessions.close() {
            session.drain(self.config.settings.timeout).await;
            session.link.close().await;
        }
    }
}

/// `None`: no response in time. An error: the channel's task has ended.
type Answer = Option<Result<Verdict, oneshot::error::RecvError>>;

/// The AMQP form of a delivery.
struct Message {
    exchange: ShortString,
    routing_key: ShortString,
    properties: BasicProperties,
    header_bytes: usize,
}

impl Message {
    /// All properties must fit into one frame. If they don't, the broker closes the connection.
    fn check_headers(&self, frame_max: usize) -> Result<(), Error> {
        // Frame, content header and the other properties need less than this.
        let limit = frame_max.saturating_sub(256);
        if frame_max > 0 && self.header_bytes > limit {
            return Err(Error::TooLong { what: "the header table".to_owned(), bytes: self.header_bytes, limit });
        }
        Ok(())
    }

    fn publish(&self, delivery: &Delivery, verdict: oneshot::Sender<Verdict>) -> Publish {
        Publish {
            id: delivery.id,
            exchange: self.exchange.clone(),
            routing_key: self.routing_key.clone(),
            properties: self.properties.clone(),
            body: delivery.payload.clone(),
            verdict,
        }
    }

    fn outcome(self, answer: Answer, given: Duration) -> Result<(), Error> {
        let exchange = self.exchange.to_string();
        match answer {
            Some(Ok(Verdict::Confirmed)) => Ok(()),
            Some(Ok(Verdict::Nacked)) => Err(Error::Nacked { exchange }),
            Some(Ok(Verdict::Returned { code, text })) => {
                Err(Error::Returned { code, text, exchange, routing_key: self.routing_key.to_string() })
            }
            Some(Ok(Verdict::TooLarge { bytes, limit })) => Err(Error::TooLarge { bytes, limit }),
            Some(Ok(Verdict::Suspect(reason))) => Err(Error::Rejected { exchange, reason }),
            Some(Ok(Verdict::NotOffered)) => Err(Error::NotSent("the channel was closed".to_owned())),
            Some(Ok(Verdict::Lost(reason) | Verdict::Collateral(reason))) => Err(Error::Lost { exchange, reason }),
            Some(Err(_)) => Err(Error::Lost { exchange, reason: "the channel was closed".to_owned() }),
            None => Err(Error::NoConfirm { exchange, after: given }),
        }
    }
}

/// The address, when it is the same for every row.
fn short(what: &str, text: &str) -> Result<ShortString, Error> {
    ShortString::try_new(text).map_err(|_| Error::TooLong {
        what: what.to_owned(),
        bytes: text.len(),
        limit: SHORT_STRING_BYTES,
    })
}

/// The destination's headers, the row's, then the standard ones. A later one replaces an earlier one of the same name
/// in any case. Also returns their size in a frame.
fn header_table(config: &DestinationConfig, delivery: &Delivery) -> Result<(FieldTable, usize), Error> {
    let text = |text: &str| AMQPValue::LongString(text.into());
    let given = config
        .headers
        .iter()
        .chain(config.omitted_headers.filter(&delivery.headers))
        .filter(|(name, _)| !is_kept_back(name));
    let given = given.map(|(name, value)| (name.as_str(), text(value)));
    let standard = Protocol::RabbitMq.values(delivery, &config.omitted_headers).map(|(name, value)| match value {
        Value::Text(value) => (name, text(&value)),
        Value::Number(value) => (name, AMQPValue::LongInt(value)),
    });
    let mut table = FieldTable::default();
    let mut bytes = 0;
    for (name, value) in headers::merge(given.chain(standard)) {
        bytes += 6 + name.len() + if let AMQPValue::LongString(text) = &value { text.len() } else { 4 };
        table.insert(short("a header name", name)?, value);
    }
    Ok((table, bytes))
}

/// Headers about one HTTP connection, and those to which the broker gives another type than text. It closes the channel
/// for such a `CC` or `BCC`, and consumers count their retries with the others.
fn is_kept_back(name: &str) -> bool {
    headers::is_hop_by_hop(name)
        || ["cc", "bcc", "x-death", "x-delivery-count"].iter().any(|it| name.eq_ignore_ascii_case(it))
}

/// One connection, one channel in confirm mode, and the exchanges that are known to exist.
struct Session {
    link: Arc<Link>,
    pipe: ConfirmChannel,
    exchanges: parking_lot::Mutex<HashSet<ShortString>>,
    declaring: Mutex<()>,
    /// For messages that are sent one by one, see [`RabbitDestination::offer_alone`].
    alone: Mutex<Option<ConfirmChannel>>,
}

impl queuebox_connect::Session for Session {
    fn is_usable(&self) -> bool {
        self.link.is_up() && !self.pipe.is_closed()
    }
}

/// A channel in confirm mode.
async fn open_confirm_channel(link: &Link, size_max: Arc<AtomicUsize>) -> Result<ConfirmChannel, Error> {
    let start = async {
        let channel = link.channel(CONNECT_TIMEOUT).await?;
        link.within(CONNECT_TIMEOUT, channel.confirm_select(ConfirmSelectOptions::default())).await?;
        Ok(channel)
    };
    let channel = start.await.map_err(|reason| {
        link.abandon();
        Error::Unreachable { peer: link.peer.clone(), phase: "opening a channel", reason }
    })?;
    Ok(ConfirmChannel::start(channel, Arc::new(move |limit| size_max.store(limit, Relaxed))))
}

impl Session {
    /// Keeps the connection of the previous session if only its channel ended.
    async fn open(
        config: &DestinationConfig,
        former: Option<Arc<Self>>,
        size_max: Arc<AtomicUsize>,
    ) -> Result<Self, Error> {
        let known = former.map(|former| former.link.clone()).filter(|link| link.is_up());
        // The broker may also close the connection, because of messages that were on their way when it closed the
        // channel.
        let kept = match known {
            Some(link) => open_confirm_channel(&link, size_max.clone()).await.ok().map(|pipe| (link, pipe)),
            None => None,
        };
        let (link, pipe) = match kept {
            Some(kept) => kept,
            None => {
                // Another broker may have another limit, or this one a new limit.
                size_max.store(usize::MAX, Relaxed);
                let link = Arc::new(Link::open(&config.connection).await?);
                let pipe = open_confirm_channel(&link, size_max).await?;
                (link, pipe)
            }
        };
        let (exchanges, declaring, alone) = (parking_lot::Mutex::default(), Mutex::new(()), Mutex::new(None));
        Ok(Self { link, pipe, exchanges, declaring, alone })
    }

    /// Makes sure that the exchange exists, once per session.
    async fn require(
        &self,
        config: &DestinationConfig,
        exchange: &ShortString,
        deadline: Instant,
    ) -> Result<(), Error> {
        if exchange.as_str().is_empty() || self.knows(exchange) {
            return Ok(());
        }
        let Ok(_one_at_a_time) = timeout_at(deadline, self.declaring.lock()).await else {
            return Err(Error::NotSent("the exchange is still being declared".to_owned()));
        };
        if self.knows(exchange) {
            return Ok(());
        }
        let limit = deadline.saturating_duration_since(Instant::now()).min(CONNECT_TIMEOUT);
        self.declare(config, exchange, limit).await
    }

    fn knows(&self, exchange: &ShortString) -> bool {
        self.exchanges.lock().contains(exchange)
    }

    /// Declares the exchange, or only looks it up if it must exist or was there before.
    async fn declare(&self, config: &DestinationConfig, exchange: &ShortString, limit: Duration) -> Result<(), Error> {
        let is_passive = !config.settings.declare_exchange || self.knows(exchange);
        let mut refusal = self.ask(config, exchange, is_passive, limit).await?;
        if is_passive && config.settings.declare_exchange && matches!(refusal, Some((NOT_FOUND, _))) {
            refusal = self.ask(config, exchange, false, limit).await?;
        }
        // It exists with arguments, such as an alternate exchange. The broker compares the type first.
        let exists = |code: u16, reason: &str| {
            code == PRECONDITION_FAILED && reason.contains("inequivalent arg") && !reason.contains("arg 'type'")
        };
        let mut exchanges = self.exchanges.lock();
        if let Some((_, reason)) = refusal.filter(|(code, reason)| !exists(*code, reason)) {
            exchanges.remove(exchange);
            let declared = config.settings.exchange.fixed().is_some();
            return Err(Error::Exchange { exchange: exchange.to_string(), reason, declared });
        }
        if exchanges.len() >= DECLARED_MAX {
            exchanges.clear();
        }
        exchanges.insert(exchange.clone());
        Ok(())
    }

    /// Declares on a separate channel: if the broker refuses, it closes the channel, and unconfirmed messages with it.
    /// Returns the code and the text of a refusal.
    async fn ask(
        &self,
        config: &DestinationConfig,
        exchange: &ShortString,
        passive: bool,
        limit: Duration,
    ) -> Result<Option<(u16, String)>, Error> {
        let unreachable =
            |reason| Error::Unreachable { peer: self.link.peer.clone(), phase: "declaring the exchange", reason };
        let channel = self.link.channel(limit).await.map_err(unreachable)?;
        let kind = match config.settings.exchange_type {
            ExchangeType::Topic => ExchangeKind::Topic,
            ExchangeType::Direct => ExchangeKind::Direct,
            ExchangeType::Fanout => ExchangeKind::Fanout,
            ExchangeType::Headers => ExchangeKind::Headers,
        };
        let options = ExchangeDeclareOptions { durable: true, passive, ..ExchangeDeclareOptions::default() };
        let declaring = channel.exchange_declare(exchange.clone(), kind, options, FieldTable::default());
        match timeout(limit, declaring).await {
            Ok(Ok(())) => Ok(None),
            Ok(Err(error)) => match crate::link::reply_code(&error) {
                Some(code) => Ok(Some((code, crate::link::words(&error)))),
                None => Err(unreachable(crate::link::words(&error))),
            },
            Err(_) => Err(unreachable(format!("no response within {} ms", limit.as_millis()))),
        }
    }

    /// One round trip.
    async fn greet(&self) -> Result<(), Error> {
        let opened = self.link.channel(CONNECT_TIMEOUT).await;
        opened.map(drop).map_err(|reason| Error::Unreachable {
            peer: self.link.peer.clone(),
            phase: "opening a channel",
            reason,
        })
    }

    /// Waits for the outstanding confirms.
    async fn drain(&self, limit: Duration) {
        let _ = timeout(limit, self.pipe.finish()).await;
    }
}

#[cfg(test)]
mod tests;
