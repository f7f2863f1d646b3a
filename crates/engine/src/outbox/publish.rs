//! One attempt to deliver the messages of a request: parses their headers, runs the transforms, and hands them to the connector.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures::FutureExt;
use queuebox_core::{
    Class, ErrorText, Fault, FaultCode, cloud_events, headers,
    message::{DeadCode, Format, OutboxRow, Payload, TOMBSTONE_TYPE},
    ports::{Delivery, destination::Freshness, outbox::FRESH_FOR},
    settings::{BatchScope, HeaderPrecedence},
    standard_headers::is_stale_digest,
    template::{Template, TemplateContext},
};
use tokio::time::Instant;

use super::{
    copies,
    endpoints::Directory,
    growth::GrowthBudget,
    routing,
    runs::{Fate, Runs},
    scheduler::{Failure, Loaded, Published},
};
use crate::{
    condition,
    config::{DestinationConfig, RelayConfig, Route},
    expression::EvaluationError,
    memory::MemoryLimit,
    metrics::Metrics,
    spans::{self, Begin, Span, Step, Tracer},
    transform::{self, OnError, Staged},
};

/// A ceiling for connectors. The time-out of the destination or the end of the lease comes first.
const PUBLISH_MAX: Duration = Duration::from_secs(15 * 60);
/// A request takes no further message once one of its messages has been expired for this long. Under overload the first
/// one is always about to expire, and would otherwise be sent alone.
const EXPIRY_GRACE: Duration = Duration::from_millis(250);

/// How far a request has got.
struct Progress {
    /// One for each message of the request.
    fates: Vec<Fate>,
    spans: Vec<Box<dyn Span>>,
    is_too_slow: bool,
}

/// Publishes to one destination.
pub struct Publisher {
    pub name: String,
    pub destination: DestinationConfig,
    pub relay: Arc<RelayConfig>,
    pub directory: Option<Arc<Directory>>,
    /// A route with a condition leads to this destination.
    pub has_conditions: bool,
    /// When the worker got its routes, in microseconds since 1970.
    pub started_at_us: i64,
    pub metrics: Arc<Metrics>,
    pub tracer: Tracer,
    pub growth: GrowthBudget,
}

impl Publisher {
    /// Checks whether the server is reachable.
    pub async fn probe(&self) -> Result<(), Fault> {
        if let Some(directory) = &self.directory {
            directory.probe().await?;
        }
        AssertUnwindSafe(self.destination.port.probe()).catch_unwind().await.unwrap_or_else(|_| Err(panicked()))
    }

    /// Sends the first message, and as many of the others as can be prepared while their read is fresh.
    pub async fn publish(
        &self,
        messages: Vec<Loaded>,
        fresh_until: Instant,
        freshness: Arc<dyn Freshness>,
    ) -> Published {
        let all = Vec::from_iter(messages.iter().map(|it| it.row.id));
        let mut progress = Progress { fates: vec![Fate::Unsent; all.len()], spans: Vec::new(), is_too_slow: false };
        progress.fates[0] = Fate::Attempted;
        let max_attempts =
            messages[0].row.max_attempts.or(self.destination.endpoints.as_ref().map(|it| it.max_attempts));
        let attempt =
            AssertUnwindSafe(self.attempt(messages, fresh_until, freshness, &mut progress)).catch_unwind().await;
        let result = attempt.unwrap_or_else(|_| Err(Failure::Attempt(panicked())));
        for (span, fate) in progress.spans.into_iter().map(Some).zip(&progress.fates) {
            match &result {
                _ if *fate != Fate::Attempted => spans::end(span, Some("left for a later batch")),
                Ok(_) => spans::end(span, None),
                Err(Failure::Attempt(fault)) => spans::end(span, Some(&fault.label())),
                Err(Failure::Dead(code, _)) => spans::end(span, Some(code.as_str())),
                Err(Failure::Stale) => spans::end(span, Some("read again before it is sent")),
                Err(Failure::NoMemory) => spans::end(span, Some("postponed for lack of memory")),
            }
        }
        let with_fate = |wanted: Fate| {
            all.iter().zip(&progress.fates).filter(|(_, fate)| **fate == wanted).map(|(id, _)| *id).collect()
        };
        Published {
            first: all[0],
            ids: with_fate(Fate::Attempted),
            failed: with_fate(Fate::Failed),
            unsent: with_fate(Fate::Unsent),
            is_too_slow: progress.is_too_slow,
            max_attempts,
            result,
        }
    }

    /// The row only tells its destination. If several routes with conditions lead there, they are tested again to find the
    /// transform and the routing key.
    async fn among_conditions(&self, row: &OutboxRow, first: usize) -> Result<usize, Failure> {
        let mut routes = routing::conditions(&self.relay, &row.topic, Some(&self.name));
        let changes = |route: &Route| route.transform.is_some() || route.routing_key.is_some();
        if !routes.iter().any(|(route, _)| changes(&self.relay.routes[*route])) {
            return Ok(first);
        }
        let last = routes.pop().map_or(first, |(route, _)| route);
        let found = condition::first_match(&routes, &row.into()).await;
        Ok(found
            .map_err(|why| Failure::Dead(DeadCode::Condition, ErrorText::quoting("it has failed", why)))?
            .unwrap_or(last))
    }

    /// Whether a route with a condition drops a row that earlier routes may have sent here. If the conditions cannot
    /// tell, the earlier decision stands.
    async fn is_dropped_now(&self, row: &OutboxRow) -> bool {
        let drops = |route: usize| self.relay.routes[route].destinations.is_empty();
        let mut routes = routing::conditions(&self.relay, &row.topic, None);
        routes.truncate(routes.iter().rposition(|(route, _)| drops(*route)).map_or(0, |last| last + 1));
        !routes.is_empty()
            && routes.iter().filter_map(|(_, when)| when.as_ref()).all(condition::Condition::is_repeatable)
            && condition::first_match(&routes, &row.into()).await.is_ok_and(|route| route.is_some_and(drops))
    }

    async fn delivery(&self, row: Box<OutboxRow>, mut route: usize) -> Result<Delivery, Failure> {
        if row.destination.is_some()
            && row.created_at_us < self.started_at_us
            && self.relay.routes.iter().any(|route| route.destinations.is_empty())
            && Box::pin(self.is_dropped_now(&row)).await
        {
            return Err(Failure::Dead(DeadCode::Cancelled, routing::DROPPED_LATER.into()));
        }
        if self.has_conditions {
            route = Box::pin(self.among_conditions(&row, route)).await?;
        }
        if !self.relay.bounds.transform_time.is_zero() {
            Box::pin(tokio::time::sleep(self.relay.bounds.transform_time)).await;
        }
        self.prepare(row, &self.relay.routes[route]).await
    }

    async fn attempt_at_endpoint(
        &self,
        directory: &Directory,
        Loaded { row, route, bytes, .. }: Loaded,
        freshness: Arc<dyn Freshness>,
    ) -> Result<u16, Failure> {
        // A transform may be slow, so the endpoint is looked up after it.
        let delivery = Delivery { freshness: Some(freshness), ..self.delivery(row.clone(), route).await? };
        let _grown = self.growth.reserve(&delivery, bytes)?;
        let (endpoint, began) = (directory.endpoint_for(&row).await?, Instant::now());
        let outcome = self.destination.port.publish_to(&endpoint, delivery).await;
        let mut outcome = directory.blame(&endpoint, outcome).await;
        directory.record(&endpoint, &row, &mut outcome);
        self.counted(outcome, began)
    }

    fn counted<T>(&self, outcome: Result<T, Fault>, began: Instant) -> Result<T, Failure> {
        if outcome.as_ref().is_err_and(|fault| fault.code == FaultCode::Stale) {
            return Err(Failure::Stale);
        }
        let kind = self.destination.port.kind();
        self.metrics.publish_took(kind, began.elapsed());
        if let Some(class) = status_class(kind, &outcome) {
            self.metrics.http_responses.with_label_values(&[class]).inc();
        }
        outcome.map_err(|fault| {
            // The connector runs `batch.transform`.
            if fault.code == FaultCode::Transform {
                let on_error = if fault.class == Class::Refused { OnError::Dead } else { OnError::Fail };
                self.metrics.transform_failed(on_error.as_str());
                if on_error == OnError::Dead && !fault.is_too_large {
                    return Failure::Dead(DeadCode::Transform, fault.text());
                }
            }
            Failure::Attempt(fault)
        })
    }

    async fn attempt(
        &self,
        mut messages: Vec<Loaded>,
        mut send_by: Instant,
        freshness: Arc<dyn Freshness>,
        progress: &mut Progress,
    ) -> Result<Option<u16>, Failure> {
        if let Some(directory) = &self.directory
            && messages.len() == 1
        {
            progress.spans.extend(self.span(&mut messages[0].row));
            return Box::pin(self.attempt_at_endpoint(directory, messages.remove(0), freshness)).await.map(Some);
        }
        let (mut deliveries, mut bytes) = (Vec::with_capacity(messages.len()), 0);
        let (batch, mut grown) = (self.destination.batch.as_ref().map(|batch| (batch, Instant::now())), Vec::new());
        for Loaded { mut row, route, bytes: bytes_read, expires_at, .. } in messages {
            send_by = send_by.min(expires_at.map_or(send_by, |at| at + EXPIRY_GRACE));
            if let Some((batch, began)) = batch.filter(|_| !deliveries.is_empty()) {
                if Instant::now() > send_by {
                    progress.is_too_slow = began.elapsed() >= FRESH_FOR / 2;
                    break;
                }
                // Transforms can make payloads much larger than the scheduler has seen them.
                if bytes > batch.settings.max_bytes && deliveries.len() > 1 {
                    return Err(Failure::Attempt(Fault::batch_too_large()));
                } else if bytes > batch.settings.max_bytes {
                    break;
                }
            }
            progress.fates[deliveries.len()] = Fate::Attempted;
            progress.spans.extend(self.span(&mut row));
            let delivery = self.delivery(row, route).await?;
            match self.growth.reserve(&delivery, bytes_read) {
                Ok(permit) => grown.extend(permit),
                Err(failure) if deliveries.is_empty() => return Err(failure),
                Err(_) => {
                    progress.fates[deliveries.len()] = Fate::Unsent;
                    break;
                }
            }
            bytes += delivery.payload.len() as u64;
            deliveries.push(Delivery { freshness: Some(freshness.clone()), ..delivery });
        }
        if deliveries.len() > 1 && batch.is_some_and(|(batch, _)| batch.settings.scope != BatchScope::Destination) {
            let runs = Runs::new(deliveries, &self.destination);
            return self.publish_runs(runs, send_by, &mut progress.fates).await.map(|()| None);
        }
        let (port, began) = (&self.destination.port, Instant::now());
        let publish =
            if deliveries.len() == 1 { port.publish(deliveries.remove(0)) } else { port.publish_batch(deliveries) };
        self.counted(publish.await, began).map(|()| None)
    }

    /// Hands runs to the connector, until they have ended or their read is stale. The request fails only if no message is
    /// delivered, and then with the failure of its first message.
    async fn publish_runs(&self, mut runs: Runs, send_by: Instant, fates: &mut [Fate]) -> Result<(), Failure> {
        fates[1..].fill(Fate::Unsent);
        let mut has_delivered = false;
        while let Some(rests) = runs.rests().filter(|_| !has_delivered || Instant::now() <= send_by) {
            let began = Instant::now();
            match self.counted(self.destination.port.publish_runs(&rests).await, began) {
                Ok(delivered) => runs.advance(&delivered, fates),
                Err(failure) => {
                    if matches!(&failure, Failure::Attempt(fault) if fault.class != Class::NotConnected) {
                        runs.fail(fates);
                    }
                    if has_delivered {
                        break;
                    }
                    fates[0] = Fate::Attempted;
                    return Err(failure);
                }
            }
            has_delivered = true;
        }
        Ok(())
    }

    /// Begins the span of an attempt, whose context goes out with the message.
    fn span(&self, row: &mut OutboxRow) -> Option<Box<dyn Span>> {
        let tracer = self.tracer.as_ref()?;
        let headers = headers::parse(&row.headers).unwrap_or_default();
        let span = tracer.begin(Begin {
            step: Step::Deliver,
            peer: &self.name,
            kind: self.destination.port.kind(),
            parent: row
                .trace_parent
                .as_deref()
                .and_then(trace_context)
                .or_else(|| headers::last(&headers, "traceparent")),
            message_id: row.id,
            topic: Some(&row.topic),
            attempt: row.attempt,
            began_at_us: None,
        });
        row.trace_parent = Some(span.context());
        Some(span)
    }

    pub(super) async fn prepare(&self, row: Box<OutboxRow>, route: &Route) -> Result<Delivery, Failure> {
        let (id, scheduled_at) = (copies::message_id(row.id, row.parent_id), copies::scheduled_at(&row));
        let (mut format, payload) = (row.format, row.payload);
        let is_empty = matches!(&payload, Payload::Loaded(bytes) if bytes.is_empty());
        let mut payload = match payload {
            Payload::Loaded(bytes) => bytes,
            // Only Kafka gives NULL a meaning. Elsewhere it is more likely a mistake than an empty message.
            Payload::Null if self.destination.port.kind() == "kafka" => {
                format = Format::Absent;
                bytes::Bytes::new()
            }
            Payload::Null => {
                return Err(Failure::Dead(
                    DeadCode::Refused,
                    queuebox_core::message::unreadable("the payload is NULL").into(),
                ));
            }
            Payload::Unreadable(reason) => {
                return Err(Failure::Dead(DeadCode::Refused, queuebox_core::message::unreadable(&reason).into()));
            }
            Payload::TooLarge(size) => {
                return Err(Failure::Dead(DeadCode::Refused, too_large(&self.relay, size).into()));
            }
        };
        let mut headers = headers::parse(&row.headers).map_err(Failure::Attempt)?;
        if is_empty {
            format = self.format_of_empty(format, &headers);
        }
        let own = &self.destination.header_names;
        if !own.is_empty()
            && HeaderPrecedence::of(self.destination.header_precedence, &headers) == HeaderPrecedence::Destination
        {
            headers.retain(|(name, _)| !own.iter().any(|it| it.eq_ignore_ascii_case(name)));
        }
        if let Some(parent) = row.parent_id {
            headers::set(&mut headers, headers::ORIGINAL_ID, parent.to_string());
        }
        if let Some(trace) = row.trace_parent.as_deref().and_then(trace_context) {
            headers::set(&mut headers, "traceparent", trace);
        }
        let named = || self.destination.settings.header_templates.iter().map(|(name, _)| name);
        let has_digest = headers.iter().any(|(name, _)| is_stale_digest(name, named()));
        let received_body =
            (has_digest && headers::last(&headers, headers::INBOX_ID).is_some()).then(|| payload.clone());
        for stage in [&route.transform, &self.destination.transform].into_iter().flatten() {
            let not_json = |why| Failure::Dead(DeadCode::Transform, ErrorText::quoting("the payload is not JSON", why));
            format.demand_json("the transform").map_err(not_json)?;
            let variables = transform::variables(id, &row.topic, row.attempt, row.created_at_us)
                .with_key(row.key.as_deref())
                .with_headers(&headers);
            // Boxed: most messages have no transform, and each would carry the room for one.
            let staged = Box::pin(stage.run(payload, variables)).await;
            if !matches!(staged, Staged::Output(_, None)) {
                self.metrics.transform_failed(stage.on_error.as_str());
            }
            let why = |error: EvaluationError| error.text().map(|text| format!("transform failed: {text}"));
            payload = match staged {
                Staged::Output(output, _) => output,
                Staged::Failed(error) => {
                    let why = why(error);
                    let fault = Fault::transient(FaultCode::Transform, why.whole()).summarized(why.summary());
                    return Err(Failure::Attempt(fault));
                }
                Staged::Dead(error) => return Err(Failure::Dead(DeadCode::Transform, why(error))),
            };
        }
        let mut delivery = Delivery {
            id,
            topic: row.topic,
            key: row.key,
            lane: row.lane,
            attributes: row.attributes,
            payload,
            format,
            data: None,
            headers,
            attempt: row.attempt,
            created_at_us: row.created_at_us,
            scheduled_at,
            routing_key: route.routing_key.clone(),
            time_left: PUBLISH_MAX,
            freshness: None,
        };
        add_headers(&mut delivery, &self.destination.settings.header_templates).map_err(Failure::Attempt)?;
        // The template of the event's type may still read the other headers, so those go last.
        self.hide_from_customers(&mut delivery, |name| cloud_events::attribute(name, "").is_some());
        if let Some(events) = &self.destination.cloud_events {
            events.apply(&mut delivery).map_err(Failure::Attempt)?;
        }
        self.hide_from_customers(&mut delivery, |name| cloud_events::attribute(name, "").is_none());
        if received_body.is_some_and(|original| original != delivery.payload) {
            delivery.headers.retain(|(name, _)| !is_stale_digest(name, named()));
        }
        Ok(delivery)
    }

    /// Decides whether zero bytes are a tombstone. Protobuf writes a message with only default values as zero bytes, so a
    /// content type in any of the headers makes them a message. For a received message, the inbox has decided that.
    fn format_of_empty(&self, stored: Format, headers: &[(String, String)]) -> Format {
        let templates = &self.destination.settings.header_templates;
        let mut names = headers.iter().map(|(name, _)| name).chain(templates.iter().map(|(name, _)| name));
        let is_type = |name: &String| name.eq_ignore_ascii_case("content-type");
        let has_type = names.any(is_type) || self.destination.header_names.iter().any(is_type);
        match stored {
            _ if headers::last(headers, headers::INBOX_ID).is_some() => stored,
            Format::Absent if has_type => Format::Bytes(None),
            _ if stored.content_type() == Some(TOMBSTONE_TYPE) => Format::Absent,
            _ => stored,
        }
    }

    /// Removes the matching headers on the way to an endpoint, except those of `headerTemplates`.
    fn hide_from_customers(&self, delivery: &mut Delivery, matches: fn(&str) -> bool) {
        if self.destination.endpoints.is_some() {
            let is_named = |name: &str| self.destination.settings.header_templates.iter().any(|(it, _)| it == name);
            delivery.headers.retain(|(name, _)| !matches(name) || is_named(name));
        }
    }
}

/// `headerTemplates`. Each reads the headers as the message has them, not the results of the others.
fn add_headers(delivery: &mut Delivery, templates: &[(String, Template)]) -> Result<(), Fault> {
    let values: Vec<_> = templates.iter().map(|(_, template)| template.render_complete(&(&*delivery).into())).collect();
    for ((name, template), value) in templates.iter().zip(values) {
        delivery.demand_json_if(|| template.needs_payload())?;
        if value.as_ref().is_some_and(|value| value.contains(|it: char| it.is_control() && it != '\t')) {
            let detail = format!("headerTemplates.{name}: a value contains a control character, such as a line break");
            return Err(Fault::refused("header", detail));
        }
        delivery.headers.retain(|(own, _)| !own.eq_ignore_ascii_case(name));
        delivery.headers.extend(value.map(|value| (name.clone(), value)));
    }
    Ok(())
}

/// The text of a template before any transform, unless a value is missing.
pub fn render(template: &Template, row: &OutboxRow) -> Option<String> {
    render_with(template, row, Template::render_complete)
}

/// The same by another method of templates.
pub fn render_with(
    template: &Template,
    row: &OutboxRow,
    method: fn(&Template, &TemplateContext<'_>) -> Option<String>,
) -> Option<String> {
    let headers = if template.needs_headers() { headers::parse(&row.headers).ok()? } else { Vec::new() };
    method(
        template,
        &TemplateContext {
            id: copies::message_id(row.id, row.parent_id),
            created_at_us: row.created_at_us,
            topic: &row.topic,
            key: row.key.as_deref(),
            aggregate_type: row.attributes.get("aggregate_type"),
            payload: if let Payload::Loaded(bytes) = &row.payload { bytes } else { &[] },
            headers: &headers,
            ..TemplateContext::default()
        },
    )
}

/// Asks the connector to which queue, stream or partition a row goes. Transforms do not run for that.
pub fn part_of(destination: &DestinationConfig, row: &OutboxRow, route: &Route) -> Option<String> {
    destination.port.part_of(&untransformed(row, route)?)
}

/// Asks the connector for the number of a row's partition. Transforms do not run for that.
pub fn partition_of(destination: &DestinationConfig, row: &OutboxRow, route: &Route) -> Option<u64> {
    Some(destination.port.partition_of(&untransformed(row, route)?))
}

fn untransformed(row: &OutboxRow, route: &Route) -> Option<Delivery> {
    Some(Delivery {
        id: copies::message_id(row.id, row.parent_id),
        topic: row.topic.clone(),
        key: row.key.clone(),
        lane: row.lane,
        attributes: row.attributes.clone(),
        payload: if let Payload::Loaded(bytes) = &row.payload { bytes.clone() } else { bytes::Bytes::new() },
        format: row.format.clone(),
        data: None,
        headers: headers::parse(&row.headers).ok()?,
        attempt: row.attempt,
        created_at_us: row.created_at_us,
        scheduled_at: row.scheduled_at,
        routing_key: route.routing_key.clone(),
        time_left: PUBLISH_MAX,
        freshness: None,
    })
}

/// A bug in a connector or a transform. The message may have arrived before it.
fn panicked() -> Fault {
    Fault::ambiguous("panic", "QueueBox panicked during this delivery; please report it with the log of the worker")
}

/// Class of the status that an HTTP receiver answered with; `None` without an answer. All successful statuses count as 2xx.
fn status_class<T>(kind: &str, outcome: &Result<T, Fault>) -> Option<&'static str> {
    if kind != "http" {
        return None;
    }
    let Some(fault) = outcome.as_ref().err().filter(|fault| fault.code != FaultCode::SuccessWhen) else {
        return Some("2xx");
    };
    Some(match fault.status? / 100 {
        1 => "1xx",
        2 => "2xx",
        3 => "3xx",
        4 => "4xx",
        5 => "5xx",
        _ => "other",
    })
}

/// Returns the header `traceparent` for the column `trace_parent`. Debezium's tables have lines of Java properties there,
/// which no header can hold.
fn trace_context(column: &str) -> Option<&str> {
    let context = column.lines().find_map(|line| line.strip_prefix("traceparent=")).unwrap_or(column);
    Some(context).filter(|context| !context.contains(char::is_control))
}

/// Why a payload of this size is refused.
pub(super) fn too_large(relay: &RelayConfig, size: u64) -> String {
    let max = relay.outbox.max_payload_bytes;
    let advice = if max == MemoryLimit::current().payload_max() {
        "the memory limit of the worker allows no more; raise that, or send a reference instead of the data"
    } else {
        "increase it, or send a reference instead of the data"
    };
    format!("the payload has {size} bytes, but outbox.maxPayloadSize is {max}: {advice}")
}
