//! From a received message to the row that stands for it.

use std::borrow::Cow;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use queuebox_core::{
    headers,
    message::{Consumption, DeadCode, Format, NewInboxRow},
    ports::{Admission, Received, source::Refusal},
    settings::{BodyMode, RepeatRule},
    template::{Template, TemplateContext},
};
use serde_json::{Map, Value};

use super::{
    Mode, SourceIntake, body_format,
    candidate::{Candidate, FormerKey, Role},
    config::SourceConfig,
    evidence::{BODY_DIGEST, Evidence},
    form,
    key_conflict::extended,
};
use crate::{
    inbox::{
        attributes::{self, Attributes, KEY_CHARACTERS_MAX, KeyOrigin, digest, key_problem},
        fallback_key::message_id,
        observer::{Arrival, InboxEvent, Rejection},
    },
    json::{self, Unusable},
    transform::{self, Staged},
};

/// What is to be done with a message.
pub(super) enum Prepared {
    /// It leaves no row.
    Answered(Admission),
    /// It is stored, perhaps dead.
    Row(Box<Candidate>),
    /// It is stored in parts, as dead letters.
    TooLarge(Box<Received>),
}

impl SourceIntake {
    /// Steps 6 to 9 of contract 6.1.
    pub(super) async fn prepare(&self, received: Received) -> Prepared {
        if self.is_filtered(&received) {
            return Prepared::Answered(Admission::Filtered);
        }
        self.prepare_unfiltered(Cow::Owned(received)).await
    }

    /// Whether the filter ignores the message, which is then counted.
    pub(super) fn is_filtered(&self, received: &Received) -> bool {
        let config = self.config();
        let is_filtered = !config.settings.filter.takes(&received.headers);
        if is_filtered {
            tracing::debug!(source = config.name, "filter ignored a message");
            self.count(&InboxEvent::Filtered { source: &config.name });
            self.writer.arrived(Arrival::Filtered);
        }
        is_filtered
    }

    /// Steps 7 to 9. A webhook is only borrowed, because it is kept as it came if it is refused.
    pub(super) async fn prepare_unfiltered(&self, mut received: Cow<'_, Received>) -> Prepared {
        let config = self.config();
        if self.is_too_large(&received) {
            return Prepared::TooLarge(Box::new(received.into_owned()));
        }
        if config.settings.body_mode == BodyMode::Bytes {
            return Box::pin(self.prepare_bytes(received.into_owned())).await;
        }
        let body = body_format::without_byte_order_mark(received.body.clone());
        if body.len() < received.body.len() {
            received.to_mut().body = body;
        }
        let undecodable = received.undecodable.clone();
        let (code, prepared) = match self.reader.read(config, &received).await {
            Ok(attributes) => (DeadCode::Undecodable, self.with_attributes(&received, attributes).await),
            Err(Unusable::NotJson { .. }) if !config.kind.is_broker() && form::is_form(&received) => {
                return Box::pin(self.prepare_form(received.into_owned())).await;
            }
            Err(problem) => (DeadCode::NotJson, self.prepare_unusable(received.into_owned(), &problem).await),
        };
        match (prepared, undecodable) {
            // A row that is dead already keeps its code, which tells a replay what its payload is.
            (Prepared::Row(candidate), Some(reason)) if candidate.row.dead.is_none() || code == DeadCode::NotJson => {
                dead(candidate, code, &reason)
            }
            (prepared, _) => prepared,
        }
    }

    async fn prepare_form(&self, mut received: Received) -> Prepared {
        received.body = match form::to_json(&received.body) {
            Ok(json) => json,
            Err(reason) => return self.refuse(Refusal::NotJson, Rejection::ExtractionFailed, reason),
        };
        headers::set(&mut received.headers, body_format::CONTENT_TYPE, body_format::JSON);
        match self.reader.read(self.config(), &received).await {
            Ok(attributes) => self.with_attributes(&received, attributes).await,
            Err(problem) => self.prepare_unusable(received, &problem).await,
        }
    }

    async fn prepare_unusable(&self, received: Received, problem: &Unusable) -> Prepared {
        match (self.writer.mode, problem) {
            (Mode::Receiving, _) | (_, Unusable::NotJson { .. }) => self.unusable(received, problem),
            (Mode::Replaying { takes_unstorable: true }, _) => Box::pin(self.prepare_unstorable(received)).await,
            (Mode::Replaying { .. }, _) => {
                self.bad_attribute(format!("{problem}, or replay it with --include-rejected"))
            }
        }
    }

    pub(super) async fn with_attributes(&self, received: &Received, mut attributes: Attributes) -> Prepared {
        let config = self.config();
        if let Some(reason) = attributes.unfinished.take() {
            return self.unfinished(received, attributes, reason);
        }
        let Some(key) = attributes.idempotency_key.take() else { return self.bad_attribute(no_key(config)) };
        let bad_key = first_problem(config, &key, &attributes);
        if let Some(problem) = bad_key {
            if !config.kind.is_broker() {
                return self.refuse(Refusal::BadAttribute, Rejection::ExtractionFailed, problem);
            }
            let key = usable_key(config, key);
            let row = self.row(received, key, fitting(config, attributes), received.body.clone());
            return dead(row, DeadCode::BadKey, &problem);
        }
        let mut candidate = self.row(received, key, attributes, received.body.clone());
        let Some(transform) = &config.transform else { return Prepared::Row(candidate) };
        match transform.run(received.body.clone(), self.variables(&candidate.row, received)).await {
            Staged::Output(output, error) => {
                if let Some(error) = error.filter(|_| self.warnings.may("transform")) {
                    tracing::warn!(source = config.name, error = %error.text(), "transform failed, storing the original body");
                }
                candidate.row.payload = output;
                Prepared::Row(candidate)
            }
            Staged::Failed(error) | Staged::Dead(error) if !config.kind.is_broker() => {
                let kind = if error.is_too_slow() { Refusal::TimedOut } else { Refusal::Transform };
                self.refuse(kind, Rejection::TransformFailed, error.to_string())
            }
            Staged::Failed(error) | Staged::Dead(error) => dead(candidate, DeadCode::Rejected, &error.to_string()),
        }
    }

    /// Refuses a webhook whose attributes are in doubt, or makes a dead letter of such a broker message.
    fn unfinished(&self, received: &Received, attributes: Attributes, reason: String) -> Prepared {
        let config = self.config();
        if !config.kind.is_broker() {
            return self.refuse(Refusal::TimedOut, Rejection::ExtractionFailed, reason);
        }
        let candidate = self.row_without_key(received, attributes, received.body.clone());
        let cure = "correct that, and have the message sent again, because a replay would lack its keys";
        dead(candidate, DeadCode::Rejected, &format!("{reason}; {cure}"))
    }

    fn unusable(&self, received: Received, problem: &Unusable) -> Prepared {
        let config = self.config();
        if !config.kind.is_broker() {
            let (kind, reason) = match problem {
                Unusable::NotJson { offset } => {
                    (Refusal::NotJson, format!("Invalid JSON: {}", body_format::mistake(&received, *offset)))
                }
                Unusable::Exponents { .. } => (Refusal::TooLarge, problem.to_string()),
                _ => (Refusal::BadAttribute, problem.to_string()),
            };
            return self.refuse(kind, Rejection::ExtractionFailed, reason);
        }
        if self.is_too_large_to_wrap(&received) {
            return Prepared::TooLarge(Box::new(received));
        }
        let mut attributes = self.reader.without_body(config, &received);
        let key = attributes.idempotency_key.take().unwrap_or_else(|| digest(&received.body));
        let row = self.row(&received, usable_key(config, key), fitting(config, attributes), wrapped(&received.body));
        let reason = match problem {
            Unusable::NotJson { offset } => format!("invalid JSON: {}", body_format::mistake(&received, *offset)),
            _ => problem.to_string(),
        };
        dead(row, DeadCode::NotJson, &reason)
    }

    /// The dead letter of a broker message that no expression may see.
    pub(super) fn rejected_unread(&self, mut received: Received, reason: &str) -> Prepared {
        let config = self.config();
        received.body = body_format::without_byte_order_mark(received.body);
        if let Err(problem) = json::scan(&received.body, config.limits.json, &mut ()) {
            return self.unusable(received, &problem);
        }
        dead(self.unread_row(&received, received.body.clone()), DeadCode::Rejected, reason)
    }

    /// The row of a message whose body is not read.
    fn unread_row(&self, received: &Received, payload: Bytes) -> Box<Candidate> {
        self.row_without_key(received, self.reader.without_body(self.config(), received), payload)
    }

    /// The row of a message whose key is not known.
    fn row_without_key(&self, received: &Received, attributes: Attributes, payload: Bytes) -> Box<Candidate> {
        let config = self.config();
        let has_identity = message_id(config.kind, received).is_some() || received.position.is_some();
        let merges_bodies = !config.kind.is_broker() || config.settings.repeat_rule == RepeatRule::Body;
        let key_origin = if has_identity || merges_bodies { KeyOrigin::Trusted } else { KeyOrigin::Digest };
        let attributes = Attributes { key_origin, ..fitting(config, attributes) };
        self.row(received, unread_key(config, received), attributes, payload)
    }

    /// The dead letter of an element of a batch. Its key comes from its bytes, so that a corrected one is no duplicate.
    pub(super) fn invalid_element(&self, element: &Received, reason: &str) -> Candidate {
        let config = self.config();
        let (code, payload) = match json::scan(&element.body, config.limits.json, &mut ()) {
            Ok(()) => (DeadCode::Rejected, element.body.clone()),
            Err(_) => (DeadCode::NotJson, wrapped(&element.body)),
        };
        let mut candidate = *self.unread_row(element, payload);
        candidate.row.dead = Some(code.because(reason));
        candidate
    }

    pub(super) fn bad_attribute(&self, reason: String) -> Prepared {
        self.refuse(Refusal::BadAttribute, Rejection::ExtractionFailed, reason)
    }

    fn refuse(&self, kind: Refusal, rejection: Rejection, reason: String) -> Prepared {
        self.count(&InboxEvent::Rejected(rejection));
        Prepared::Answered(Admission::Refused { kind, reason })
    }

    pub(super) fn row(
        &self,
        received: &Received,
        key: String,
        attributes: Attributes,
        payload: Bytes,
    ) -> Box<Candidate> {
        let config = self.config();
        let ids = &self.parts.ids;
        let mut headers = attributes::stored_headers(received);
        let stored = super::stored_headers::StoredHeaders::of(config, received);
        headers.retain(|(name, _)| !name.eq_ignore_ascii_case(BODY_DIGEST) && stored.has(name));
        let evidence = Evidence::of(config, received, &key, attributes.key_origin);
        headers.extend(evidence.iter().map(|evidence| (BODY_DIGEST.to_owned(), evidence.digests())));
        let former_keys = attributes.former_key.map(|key| former_keys(config, received, key)).unwrap_or_default();
        let row = NewInboxRow {
            id: ids.next(),
            source: config.name.clone(),
            idempotency_key: key,
            topic: stored_topic(config, attributes.event_type.as_deref()),
            aggregate_id: attributes.aggregate_id,
            event_type: attributes.event_type,
            payload,
            format: Format::Json,
            headers: json::object_of_strings(&headers),
            correlation_id: Some(attributes::correlation_id(config.kind, received, ids)),
            consumption: config.settings.consumption,
            trace_parent: attributes::trace_parent(received),
            delay_us: i64::try_from(config.settings.initial_delay.as_micros()).unwrap_or(i64::MAX),
            published_at_us: attributes.published_at_us,
            dead: None,
        };
        let has_random_key = !config.kind.is_broker() && config.settings.repeat_rule == RepeatRule::Redelivery;
        let content = has_random_key.then(|| attributes::content_digest(config, received));
        Box::new(Candidate { row, evidence, former_keys, content, role: Role::Message, outcome: None })
    }

    /// The variables of the source stage (contract 9).
    fn variables(&self, row: &NewInboxRow, received: &Received) -> crate::expression::Variables {
        let headers: Map<String, Value> =
            attributes::stored_headers(received).into_iter().map(|(name, value)| (name, Value::from(value))).collect();
        let event_type = row.event_type.as_deref();
        transform::variables(row.id, event_type.unwrap_or_default(), 0, self.parts.ids.now_us())
            .with("source", row.source.as_str())
            .with("headers", headers)
            .with("idempotencyKey", row.idempotency_key.as_str())
            .with("eventType", event_type.map_or(Value::Null, Value::from))
    }
}

/// A former key, and the key of the dead letter that the message became if another one had it.
fn former_keys(config: &SourceConfig, received: &Received, (key, origin): (String, KeyOrigin)) -> Vec<FormerKey> {
    let key = usable_key(config, key);
    let evidence = Evidence::of(config, received, &key, origin);
    let of_dead_letter =
        evidence.as_ref().map(|evidence| FormerKey { key: extended(&key, &evidence.content), evidence: None });
    of_dead_letter.into_iter().chain([FormerKey { key, evidence }]).collect()
}

pub(super) fn dead(mut candidate: Box<Candidate>, code: DeadCode, reason: &str) -> Prepared {
    candidate.row.dead = Some(code.because(reason));
    Prepared::Row(candidate)
}

/// The key of a broker message whose body is not read. Only equal bodies without an id or a position share it.
pub(super) fn unread_key(config: &SourceConfig, received: &Received) -> String {
    let id = message_id(config.kind, received).unwrap_or_default();
    let position = received.position.as_deref().unwrap_or_default();
    digest(format!("{id} {position} {}", digest(&received.body)).as_bytes())
}

fn first_problem(config: &SourceConfig, key: &str, attributes: &Attributes) -> Option<String> {
    let rule = config.limits.keys;
    let other = |name: &str, value: &Option<String>| value.as_deref().and_then(|value| key_problem(name, value, rule));
    key_problem("the idempotency key", key, rule)
        .or_else(|| other("the aggregate id", &attributes.aggregate_id))
        .or_else(|| other("the event type", &attributes.event_type))
}

/// The key itself, or the digest that stands for one that cannot be stored.
fn usable_key(config: &SourceConfig, key: String) -> String {
    match key_problem("", &key, config.limits.keys) {
        None => key,
        Some(_) => digest(key.as_bytes()),
    }
}

/// The same attributes without those that cannot be stored.
pub(super) fn fitting(config: &SourceConfig, attributes: Attributes) -> Attributes {
    let fits = |value: &String| key_problem("", value, config.limits.keys).is_none();
    Attributes {
        aggregate_id: attributes.aggregate_id.filter(fits),
        event_type: attributes.event_type.filter(fits),
        ..attributes
    }
}

/// The topic as it is stored: `None` for pull rows, and for one that the relay will find fault with (contract 8).
fn stored_topic(config: &SourceConfig, event_type: Option<&str>) -> Option<String> {
    if config.settings.consumption == Consumption::Pull {
        return None;
    }
    let topic = render_topic(&config.topic, &config.name, event_type);
    let fits = !topic.is_empty() && topic.chars().count() <= KEY_CHARACTERS_MAX && !topic.contains('\0');
    fits.then_some(topic)
}

/// A source's template, rendered and trimmed. Its topic is no address, and a route can take one that lacks the event type.
pub(crate) fn render_topic(template: &Template, source: &str, event_type: Option<&str>) -> String {
    let context = TemplateContext { source, event_type: event_type.or(Some("")), ..TemplateContext::default() };
    template.render_complete(&context).unwrap_or_default().trim().to_owned()
}

/// A body that cannot be stored as it is (contract 6.4).
pub(super) fn wrapped(body: &[u8]) -> Bytes {
    match std::str::from_utf8(body) {
        Ok(text) if !text.contains('\0') => json::object_of_strings(&[("raw".to_owned(), text.to_owned())]).into(),
        _ => in_base64(body),
    }
}

/// The form of [`wrapped`] that holds any bytes.
pub(super) fn in_base64(body: &[u8]) -> Bytes {
    format!(r#"{{"rawBase64":"{}"}}"#, BASE64.encode(body)).into()
}

/// Names the places where a key was looked for.
pub(super) fn no_key(config: &SourceConfig) -> String {
    let origins = &config.idempotency_key;
    let mut places = Vec::new();
    places.extend(origins.header.iter().map(|name| format!("header {name}")));
    places.extend(origins.expression.iter().map(|_| "idempotencyKeyExpression".to_owned()));
    places.extend(origins.paths.iter().map(|path| format!("path {}", path.as_str())));
    format!("No idempotency key found in {}", places.join(", "))
}
