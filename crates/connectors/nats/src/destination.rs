//! NATS as a destination: one JetStream acknowledgement per message (contract 7.3 to 7.5).

use std::{borrow::Cow, sync::Arc, time::Duration};

use async_nats::{
    HeaderMap,
    client::FlushError,
    jetstream::{
        self, ErrorCode,
        context::{PublishError, PublishErrorKind},
        message::PublishMessage,
    },
};
use async_trait::async_trait;
use queuebox_connect::{Caller, MessageIds, Reconnecting, Session, locate_outage};
use queuebox_core::{
    Fault, headers,
    message::Format,
    ports::{Delivery, Destination, destination::Outgoing, endpoints::Endpoint},
    standard_headers::Protocol,
    template::{Address, TemplateContext},
};
use tokio::time::{Instant, timeout_at};

use crate::{
    config::{CONNECT_TIMEOUT, DestinationConfig},
    fault::{Error, classify},
    link::Link,
    look_up::{self, Found, NO_LEADER},
    permission::Denied,
};

/// Time limit for asking whether the stream exists, after a publish got no acknowledgement.
const LOOK_UP_MAX: Duration = Duration::from_millis(500);
/// The same after the server has said that nothing receives the subject.
const NO_RESPONDERS_LOOK_UP_MAX: Duration = Duration::from_secs(5);

/// NATS as a destination.
pub struct NatsDestination {
    config: Arc<DestinationConfig>,
    links: Reconnecting<Link, Error>,
    message_ids: MessageIds,
}

impl Session for Link {
    fn is_usable(&self) -> bool {
        self.is_up()
    }
}

impl NatsDestination {
    /// Creates a destination that connects when it is first needed.
    pub fn new(config: DestinationConfig) -> Self {
        Self { config: Arc::new(config), links: Reconnecting::default(), message_ids: MessageIds::default() }
    }

    async fn deliver(&self, delivery: &Delivery, message_id: Option<&str>) -> Result<(), Error> {
        let config = &self.config;
        let given = config.settings.timeout.min(delivery.time_left);
        let began = Instant::now();
        let deadline = began + given;
        let message = prepare(config, delivery, message_id)?;
        let link = self.link(Caller::Publish, deadline).await?;
        if !delivery.may_leave().await {
            return Err(Error::Stale);
        }
        message.check_size(link.client.max_payload())?;
        if !config.settings.jetstream {
            return message.write(&link, deadline, given).await;
        }
        let Err(error) = message.publish(&link, deadline, given).await else { return Ok(()) };
        let until = began + delivery.time_left.min(given + LOOK_UP_MAX);
        Err(Box::pin(self.real_cause(&link, &error, until)).await.unwrap_or(error))
    }

    /// The cause of a failed publish, if a look-up of its stream shows another one than `error`.
    async fn real_cause(&self, link: &Link, error: &Error, until: Instant) -> Option<Error> {
        match error {
            Error::NoStream { subject, .. } => {
                let until = until.min(Instant::now() + NO_RESPONDERS_LOOK_UP_MAX);
                let reason = match look_up::stream_of(link, subject, until).await {
                    Found::Stream(name) => format!("stream \"{name}\": {NO_LEADER}"),
                    Found::Unavailable(reason) => reason,
                    Found::NoStream | Found::Forbidden(_) => return None,
                };
                Some(Error::NoLeader { subject: subject.clone(), reason })
            }
            // With a core subscriber on the subject, the server does not report that the stream is missing.
            Error::NoAck { subject, .. } if link.own_domain(&self.config.connection).is_none() => {
                let is_missing = matches!(look_up::stream_of(link, subject, until).await, Found::NoStream);
                let is_fixed = self.config.settings.subject.fixed().is_some();
                is_missing.then(|| Error::NoStream { subject: subject.clone(), is_fixed })
            }
            _ => None,
        }
    }

    /// Connects, and looks for the stream of the manifest's subject. For a template, it shows only that JetStream responds.
    async fn check(&self, demands_leader: bool) -> Result<Option<String>, Error> {
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        let (link, fixed) = (self.link(Caller::Probe, deadline).await?, self.config.settings.subject.fixed());
        if !self.config.settings.jetstream {
            return Ok(Some("core NATS confirms nothing, so the subject was not checked".to_owned()));
        }
        if fixed.is_none() && !demands_leader {
            return Ok(None);
        }
        let (subject, deadline) = (fixed.unwrap_or(">").to_owned(), Instant::now() + NO_RESPONDERS_LOOK_UP_MAX);
        let unchecked = |denied| Ok(Some(format!("the stream was not checked: for that, {denied}")));
        let problem = match look_up::stream_of(&link, &subject, deadline).await {
            Found::NoStream if fixed.is_some() => {
                let domain =
                    link.own_domain(&self.config.connection).ok_or(Error::NoStream { subject, is_fixed: true })?;
                return Ok(Some(format!(
                    "no stream of JetStream domain \"{domain}\" has the subject; if its stream is in another domain, set nats.domain"
                )));
            }
            Found::Stream(name) if demands_leader && fixed.is_some() => {
                match look_up::problem_of(&link, &name, deadline).await {
                    Ok(problem) => problem,
                    Err(denied) => return unchecked(denied),
                }
            }
            // A leaf node without JetStream passes messages on to streams that it cannot look up.
            Found::Unavailable(reason) if !link.client.server_info().jetstream => return Ok(Some(reason)),
            Found::Unavailable(reason) if demands_leader => Some(reason),
            Found::Forbidden(Denied::Subscribe) => return Err(Error::Deaf),
            Found::Forbidden(denied) => return unchecked(denied),
            _ if fixed.is_none() => {
                return Ok(Some("the subject depends on the message, so it was not checked".to_owned()));
            }
            _ => None,
        };
        problem.map_or(Ok(None), |reason| Err(Error::NoLeader { subject, reason }))
    }

    async fn link(&self, caller: Caller, deadline: Instant) -> Result<Arc<Link>, Error> {
        let config = self.config.clone();
        let open = move |_| async move { Link::open(&config.connection, config.settings.timeout).await };
        self.links.session(caller, deadline, open).await
    }
}

#[async_trait]
impl Destination for NatsDestination {
    fn kind(&self) -> &'static str {
        "nats"
    }

    fn part_of(&self, delivery: &Delivery) -> Option<String> {
        Some(self.config.settings.subject.render(&TemplateContext::from(delivery)).unwrap_or_default())
    }

    async fn preview(&self, _: Option<&Endpoint>, delivery: &Delivery) -> Result<Outgoing, Fault> {
        delivery.demand_json_if(|| self.config.settings.subject.needs_payload())?;
        let message = prepare(&self.config, delivery, None).map_err(|error| classify(&error))?;
        Ok(Outgoing { address: format!("subject {}", message.subject), body: message.payload })
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        delivery.demand_json_if(|| self.config.settings.subject.needs_payload())?;
        let id = self.config.settings.jetstream.then(|| self.message_ids.next(&delivery));
        let result = self.deliver(&delivery, id.as_ref().map(|id| id.text.as_str())).await;
        let result = result.map_err(|error| locate_outage(self, &delivery, classify(&error)));
        if let Some(id) = id {
            self.message_ids.learn(&delivery, id, result.as_ref().err());
        }
        result
    }

    /// Checks that the connection and the login work, and that a stream has the subject of the manifest. Pings detect a
    /// silent server within 15 seconds. It demands no leader, because a stream can work while look-ups do not.
    async fn probe(&self) -> Result<(), Fault> {
        self.check(false).await.map(drop).map_err(|error| classify(&error))
    }

    async fn examine(&self) -> Result<Option<String>, Fault> {
        self.check(true).await.map_err(|error| classify(&error))
    }

    /// No error, because the subject may be imported from an account whose streams the user cannot look up.
    async fn warning(&self) -> Option<String> {
        let settings = &self.config.settings;
        if !settings.jetstream || settings.subject.fixed().is_some() {
            return None;
        }
        let (subjects, deadline) = (wildcard(&settings.subject), Instant::now() + NO_RESPONDERS_LOOK_UP_MAX);
        let link = self.link(Caller::Probe, deadline).await.ok()?;
        let Found::NoStream = look_up::stream_of(&link, &subjects, deadline).await else { return None };
        let or_domain = if link.own_domain(&self.config.connection).is_some() { ", or set nats.domain" } else { "" };
        Some(format!("no stream has a subject that matches \"{subjects}\"; create one{or_domain}"))
    }

    async fn close(&self) {
        if let Some(link) = self.links.close() {
            let _ = timeout_at(Instant::now() + self.config.settings.timeout, link.context.wait_for_acks()).await;
            link.close().await;
        }
    }
}

/// Matches every subject that `address` can produce.
fn wildcard(address: &Address) -> String {
    let Address::Template(template) = address else { return ">".to_owned() };
    let fixed_tokens = template.as_str().split('.').take_while(|token| !token.contains('{'));
    fixed_tokens.chain([">"]).collect::<Vec<_>>().join(".")
}

/// The NATS form of a delivery.
struct Message {
    subject: String,
    /// Whether the manifest names the subject.
    is_fixed: bool,
    headers: HeaderMap,
    header_bytes: usize,
    payload: bytes::Bytes,
}

fn prepare(config: &DestinationConfig, delivery: &Delivery, message_id: Option<&str>) -> Result<Message, Error> {
    let subject = config.settings.subject.render(&TemplateContext::from(delivery)).map_err(Error::MissingValue)?;
    check_subject(&subject, &config.settings.subject)?;
    let (headers, header_bytes) = header_map(config, delivery, message_id)?;
    Ok(Message {
        subject,
        is_fixed: config.settings.subject.fixed().is_some(),
        headers,
        header_bytes,
        payload: delivery.payload.clone(),
    })
}

/// The rules for subjects: no whitespace, no control characters, no empty part, no wildcard. Subjects of the server,
/// such as its API to delete streams, are allowed only if the manifest begins with them, since senders may control the
/// values of a template.
fn check_subject(subject: &str, address: &Address) -> Result<(), Error> {
    let first = subject.split('.').next().unwrap_or_default();
    let is_of_server = first.starts_with('$') || first.starts_with("_INBOX");
    let is_written = matches!(address, Address::Template(template) if template.as_str().starts_with(first));
    let reason = if subject.contains(|c: char| c.is_whitespace() || c.is_control()) {
        "it contains whitespace or a control character"
    } else if subject.split('.').any(str::is_empty) {
        "it has an empty part between dots"
    } else if subject.split('.').any(|part| part == "*" || part == ">") {
        "it contains a wildcard"
    } else if is_of_server && !is_written {
        "it is reserved for the server; to use it, begin nats.subject with it"
    } else {
        return Ok(());
    };
    Err(Error::Uncarriable { what: format!("the subject \"{}\"", subject.escape_debug()), reason: reason.to_owned() })
}

/// The destination's headers, the row's, then the standard ones. A later one replaces an earlier one of the same name
/// in any case. Also returns their size on the wire.
fn header_map(
    config: &DestinationConfig,
    delivery: &Delivery,
    message_id: Option<&str>,
) -> Result<(HeaderMap, usize), Error> {
    let given = config
        .headers
        .iter()
        .chain(config.omitted_headers.filter(&delivery.headers))
        .filter(|(name, _)| !is_kept_back(name));
    let given =
        given.filter(|(name, _)| delivery.format != Format::Absent || !name.eq_ignore_ascii_case("content-type"));
    let given = given.map(|(name, value)| (name.as_str(), Cow::from(value)));
    let content_type = delivery.format.content_type().map(|value| ("Content-Type", value.into()));
    let content_type = content_type.filter(|(name, _)| !config.omitted_headers.contains(name));
    let standard = Protocol::Nats.values(delivery, &config.omitted_headers);
    let message_id = message_id.map(|id| ("Nats-Msg-Id", id.into()));
    let all = headers::merge(given.chain(content_type).chain(standard).chain(message_id));
    let mut map = HeaderMap::new();
    // "NATS/1.0", the line ends and the separators.
    let mut bytes = 12;
    for (name, value) in all {
        let what = || format!("header \"{}\"", name.escape_debug());
        let parsed: async_nats::HeaderName = name
            .parse()
            .map_err(|_| Error::Uncarriable { what: what(), reason: "its name must be printable ASCII".to_owned() })?;
        let text: async_nats::HeaderValue = value
            .parse()
            .map_err(|_| Error::Uncarriable { what: what(), reason: "its value contains a line break".to_owned() })?;
        bytes += name.len() + value.len() + 4;
        map.insert(parsed, text);
    }
    Ok((map, bytes))
}

/// Headers about one HTTP connection, and the server's own.
fn is_kept_back(name: &str) -> bool {
    headers::is_hop_by_hop(name) || headers::has_prefix(name, "nats-")
}

impl Message {
    fn bytes(&self) -> usize {
        self.payload.len() + self.header_bytes
    }

    /// The server closes the connection because of a larger message, so such a message is never sent.
    fn check_size(&self, max_payload: usize) -> Result<(), Error> {
        if self.bytes() > max_payload {
            return Err(self.too_large(format!("the server accepts at most {max_payload} (max_payload)")));
        }
        Ok(())
    }

    fn too_large(&self, limit: String) -> Error {
        Error::TooLarge { bytes: self.bytes(), header_bytes: self.header_bytes, limit }
    }

    /// Waits for the acknowledgement of the stream.
    async fn publish(mut self, link: &Link, deadline: Instant, given: Duration) -> Result<(), Error> {
        let headers = std::mem::take(&mut self.headers);
        let outbound = PublishMessage::build().payload(self.payload.clone()).headers(headers);
        let handing_over = link.context.send_publish(self.subject.clone(), outbound);
        let acknowledgement = match timeout_at(deadline, handing_over).await {
            Ok(Ok(acknowledgement)) => acknowledgement,
            Ok(Err(error)) => return Err(self.not_sent(&error)),
            Err(_) => return Err(Error::NotSent("the connection accepted no message in time".to_owned())),
        };
        tokio::select! {
            biased;
            answer = timeout_at(deadline, acknowledgement.into_future()) => match answer {
                Ok(Ok(_)) => Ok(()),
                Ok(Err(error)) => Err(self.not_acknowledged(link, &error, given)),
                Err(_) => Err(self.too_late(link, given)),
            },
            () = link.lost() => Err(if link.is_deaf() { Error::Deaf } else { self.lost("the connection was lost") }),
        }
    }

    /// Without JetStream: waits until the message is written, and [not denied](crate::subjects).
    async fn write(mut self, link: &Link, deadline: Instant, given: Duration) -> Result<(), Error> {
        let (headers, mark) = (std::mem::take(&mut self.headers), link.subjects().mark());
        let handing_over = link.client.publish_with_headers(self.subject.clone(), headers, self.payload.clone());
        match timeout_at(deadline, handing_over).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => return Err(Error::NotSent(error.to_string())),
            Err(_) => return Err(Error::NotSent("the connection accepted no message in time".to_owned())),
        }
        let is_allowed = async {
            link.client.flush().await?;
            Ok::<_, FlushError>(link.subjects().allows(&self.subject, mark, link.denial_wait.min(given / 2)).await)
        };
        tokio::select! {
            biased;
            is_allowed = timeout_at(deadline, is_allowed) => match is_allowed {
                Ok(Ok(true)) => Ok(()),
                Ok(Ok(false)) => {
                    let reason = Denied::Publish(self.subject.clone()).to_string();
                    Err(Error::Forbidden { subject: self.subject, reason })
                }
                Ok(Err(error)) => Err(self.lost(&error.to_string())),
                Err(_) => Err(Error::NoAck { subject: self.subject, after: given }),
            },
            () = link.lost() => Err(self.lost("the connection was lost")),
        }
    }

    fn not_sent(self, error: &PublishError) -> Error {
        match error.kind() {
            PublishErrorKind::MaxPayloadExceeded => self.too_large(error.to_string()),
            _ => Error::NotSent(error.to_string()),
        }
    }

    fn not_acknowledged(self, link: &Link, error: &PublishError, given: Duration) -> Error {
        match error.kind() {
            PublishErrorKind::StreamNotFound => Error::NoStream { subject: self.subject, is_fixed: self.is_fixed },
            PublishErrorKind::TimedOut => self.too_late(link, given),
            PublishErrorKind::BrokenPipe => self.lost("the connection was lost"),
            _ => match jetstream_error(error) {
                Some(refusal) => self.refused(refusal),
                None => self.lost(&format!("invalid acknowledgement: {error}")),
            },
        }
    }

    fn refused(self, refusal: &jetstream::Error) -> Error {
        match refusal.error_code() {
            ErrorCode::STREAM_MESSAGE_EXCEEDS_MAXIMUM => {
                self.too_large(format!("more than the max_msg_size of the stream of subject \"{}\"", self.subject))
            }
            ErrorCode::STREAM_HEADER_EXCEEDS_MAXIMUM => {
                self.too_large("a stream accepts at most 64 KiB of headers".to_owned())
            }
            // The limit of one message has the same number as a full stream. The second spelling is the server's.
            ErrorCode::STREAM_STORE_FAILED
                if ["too large", "to large"].iter().any(|words| refusal.to_string().contains(words)) =>
            {
                self.too_large("more than the storage of the stream takes".to_owned())
            }
            _ => Error::Nacked { subject: self.subject, reason: refusal.to_string() },
        }
    }

    /// The server reports a forbidden publish separately, if at all.
    fn too_late(self, link: &Link, given: Duration) -> Error {
        match link.forbidden(&self.subject) {
            Some(reason) => Error::Forbidden { subject: self.subject, reason },
            None => Error::NoAck { subject: self.subject, after: given },
        }
    }

    fn lost(self, reason: &str) -> Error {
        Error::Lost { subject: self.subject, reason: reason.to_owned() }
    }
}

fn jetstream_error(error: &PublishError) -> Option<&jetstream::Error> {
    std::error::Error::source(error)?.downcast_ref()
}

#[cfg(test)]
mod tests;
