//! What is read out of a received message: keys, event type, correlation, trace context, publish time, stored headers
//! (contract 6.2, 6.3, 6.5).
//!
//! Invariants:
//! - The first origin that gives a value wins, in the order of the table for the kind of source.
//! - An expression that is ended for lack of time or memory may have had a value, so its message is not stored as usual.
//! - Values come from the original body and headers, never from what a transform made of them.
//! - Nothing is cut or changed to fit: a value that does not fit is an error of the message.

use std::{collections::HashMap, ops::Range, sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use parking_lot::Mutex;
use queuebox_core::{headers, ports::Received, settings::RepeatRule};
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use crate::{
    expression::{Bounds, EvaluationError, Expression},
    ids::Ids,
    inbox::{
        fallback_key::{fallback_key, former_key},
        intake::{
            config::{KeyRule, Origins, SourceConfig, SourceKind},
            delivery,
        },
        observer::{InboxEvent, InboxObserver},
        publish_time,
    },
    json::{self, Path, Unusable},
};

/// Longest key, aggregate, event type and topic, in characters.
pub const KEY_CHARACTERS_MAX: usize = 255;

/// Longest correlation id, in characters.
const CORRELATION_CHARACTERS_MAX: usize = 128;

/// What the digest of something begins with when it stands for a key.
pub(crate) const DIGEST: &str = "sha256:";

/// One kind of warning of one source comes at most this often.
const WARNING_EVERY: Duration = Duration::from_secs(60);

/// The values of one message, not yet checked for their length.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Attributes {
    /// `None`: HTTP without a key.
    pub(crate) idempotency_key: Option<String>,
    pub(crate) key_origin: KeyOrigin,
    /// The key that an earlier release gave the message, if that was another one.
    pub(crate) former_key: Option<(String, KeyOrigin)>,
    /// Why the expression for the key gave no value.
    pub(crate) key_error: Option<EvaluationError>,
    /// The field and the error of an expression that was ended before it had a result.
    pub(crate) unfinished: Option<String>,
    pub(crate) aggregate_id: Option<String>,
    pub(crate) event_type: Option<String>,
    pub(crate) published_at_us: Option<i64>,
}

/// Where an idempotency key comes from. That decides what proves a message with a known key to be a repeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum KeyOrigin {
    /// The manifest or a known sender guarantees the key, or QueueBox has made it.
    #[default]
    Trusted,
    /// A header, a field or an id of the message.
    Named,
    /// The position in a topic or stream. It repeats when that is created again.
    Position,
    /// The digest of the body of a broker message that has no other key.
    Digest,
}

/// Reads the attributes of one source's messages.
pub(crate) struct Reader {
    /// The paths of all attributes, so that one pass over the body finds them all.
    paths: Vec<Path>,
    key_paths: Range<usize>,
    former_key_paths: Range<usize>,
    aggregate_paths: Range<usize>,
    event_paths: Range<usize>,
    time_paths: Range<usize>,
    warnings: Arc<Warnings>,
    /// The paths and expressions of the manifest that have never found a value, by the name of their field.
    unmatched: Mutex<Vec<&'static str>>,
    ids: Arc<Ids>,
    observer: Arc<dyn InboxObserver>,
}

impl Reader {
    pub(crate) fn new(config: &SourceConfig, ids: Arc<Ids>, observer: Arc<dyn InboxObserver>) -> Self {
        let mut paths = Vec::new();
        let mut add = |more: &[Path]| {
            let start = paths.len();
            paths.extend_from_slice(more);
            start..paths.len()
        };
        let key_paths = add(&config.idempotency_key.paths);
        let former_key_paths =
            add(Path::parse("$.id").ok().filter(|_| config.settings.had_default_key_path).as_slice());
        let aggregate_paths = add(&config.aggregate_id.paths);
        let event_paths = add(&config.event_type.paths);
        let time_paths = add(config.published_at.as_ref().map_or(&[], |time| &time.paths));
        let fields = [
            ("idempotencyKeyPath", !key_paths.is_empty() && !config.settings.key_from_digest),
            ("aggregateIdPath", !aggregate_paths.is_empty()),
            ("eventTypePath", !event_paths.is_empty()),
            ("scheduledAtPath", !time_paths.is_empty()),
            ("http.splitPath", config.split_path.is_some()),
            ("idempotencyKeyExpression", config.idempotency_key.expression.is_some()),
            ("aggregateIdExpression", config.aggregate_id.expression.is_some()),
            ("eventTypeExpression", config.event_type.expression.is_some()),
        ];
        let unmatched = Mutex::new(fields.into_iter().filter_map(|(field, is_set)| is_set.then_some(field)).collect());
        let warnings = Arc::default();
        Self {
            paths,
            key_paths,
            former_key_paths,
            aggregate_paths,
            event_paths,
            time_paths,
            warnings,
            unmatched,
            ids,
            observer,
        }
    }

    /// A reader for messages that this one has seen. It does not count their paths, and repeats no warning.
    pub(crate) fn uncounted(&self, config: &SourceConfig) -> Self {
        Self { warnings: self.warnings.clone(), ..Self::new(config, self.ids.clone(), Arc::new(())) }
    }

    /// Checks the body and reads the attributes from it and from the headers.
    ///
    /// # Errors
    /// The body cannot be used.
    pub(crate) async fn read(&self, config: &SourceConfig, received: &Received) -> Result<Attributes, Unusable> {
        self.read_within(config, received, config.limits.json).await
    }

    /// Reads the attributes from a body that need only meet `limits`, and not those of the database.
    pub(crate) async fn read_within(
        &self,
        config: &SourceConfig,
        received: &Received,
        limits: json::Limits,
    ) -> Result<Attributes, Unusable> {
        let mut found = json::values_at(&received.body, limits, &self.paths)?;
        let default_id = found[self.former_key_paths.clone()].iter_mut().find_map(Option::take);
        let mut first = |field: &'static str, range: &Range<usize>| {
            let value = found[range.clone()].iter_mut().find_map(Option::take);
            self.report(config, field, value.is_some());
            value
        };
        let key = first("idempotencyKeyPath", &self.key_paths);
        let aggregate = first("aggregateIdPath", &self.aggregate_paths);
        let event = first("eventTypePath", &self.event_paths);
        let time = first("scheduledAtPath", &self.time_paths);
        let header = |origins: &Origins| header(received, origins);
        let header_first = !config.kind.is_broker();

        let mut unfinished = None;
        let before_path = match (header(&config.idempotency_key), &config.idempotency_key.expression) {
            (None, Some(expression)) => {
                self.by_expression(config, received, "idempotencyKeyExpression", expression, &mut unfinished).await
            }
            (in_header, _) => Ok(in_header),
        };
        let key_error = before_path.as_ref().err().cloned();
        let before_path = before_path.ok().flatten();
        let is_computed = before_path.is_some() && header(&config.idempotency_key).is_none();
        let mut with_key = self.key(config, received, before_path.or_else(|| key.clone()), default_id.clone());
        // Up to 0.3, the expression failed for such a body, which then got the key of the next origin.
        if is_computed && config.kind.is_broker() && json::has_long_number(&received.body) {
            let next = self.key(config, received, key, default_id);
            let former = next.former_key.or_else(|| Some((next.idempotency_key?, next.key_origin)));
            with_key.former_key = former.filter(|(key, _)| with_key.idempotency_key.as_ref() != Some(key));
        }

        let aggregate_id = match header(&config.aggregate_id).filter(|_| header_first) {
            Some(value) => Some(value),
            None => {
                self.expression_value(config, received, "aggregateIdExpression", &config.aggregate_id, &mut unfinished)
                    .await
            }
        };
        let aggregate_id = whole_aggregate_id(config, received, aggregate_id.or(aggregate));

        let event_type = match header(&config.event_type).filter(|_| header_first) {
            Some(value) => Some(value),
            None => {
                self.expression_value(config, received, "eventTypeExpression", &config.event_type, &mut unfinished)
                    .await
            }
        };
        let event_type = event_type.or(event).or_else(|| header(&config.event_type));

        let published_at_us = self.published_at_us(config, received, time);
        Ok(Attributes { key_error, unfinished, aggregate_id, event_type, published_at_us, ..with_key })
    }

    /// The attributes that make the key of a message. `found` is the key in its header or body.
    fn key(
        &self,
        config: &SourceConfig,
        received: &Received,
        found: Option<String>,
        default_id: Option<String>,
    ) -> Attributes {
        let rule = config.settings.repeat_rule;
        let (key, former) = match (rule, found) {
            (RepeatRule::Body, _) => (Some((content_digest(config, received), KeyOrigin::Trusted)), None),
            (RepeatRule::Redelivery, _) => {
                let id = delivery::id(config.kind, received).unwrap_or_else(|| self.ids.next().to_string());
                (Some((id, KeyOrigin::Trusted)), None)
            }
            (_, Some(key)) => (Some((key, KeyOrigin::Named)), None),
            (_, None) => (fallback_key(config, received), former_key(config, received, default_id)),
        };
        // A digest only stands in for a missing key, so it is not trusted unless the manifest chooses it.
        let is_trusted =
            |origin| rule == RepeatRule::Key && (origin != KeyOrigin::Digest || config.settings.withholds_equal_bodies);
        let by_rule = |(key, origin)| (key, if is_trusted(origin) { KeyOrigin::Trusted } else { origin });
        let (idempotency_key, origin) = key.map(by_rule).unzip();
        Attributes {
            idempotency_key,
            key_origin: origin.unwrap_or_default(),
            former_key: former.map(by_rule),
            ..Attributes::default()
        }
    }

    /// Reports whether a field of the manifest has found a value, until it has found its first one.
    pub(crate) fn report(&self, config: &SourceConfig, field: &'static str, matched: bool) {
        let mut unmatched = self.unmatched.lock();
        let Some(place) = unmatched.iter().position(|it| *it == field) else { return };
        if matched {
            unmatched.swap_remove(place);
        }
        self.observer.observe(&InboxEvent::PathRead { source: &config.name, field, matched });
    }

    /// The attributes of a message whose body cannot be used: headers and the broker's own values only.
    pub(crate) fn without_body(&self, config: &SourceConfig, received: &Received) -> Attributes {
        Attributes {
            aggregate_id: whole_aggregate_id(config, received, None),
            event_type: header(received, &config.event_type),
            ..self.key(config, received, header(received, &config.idempotency_key), None)
        }
    }

    /// The attributes of a message that is stored as bytes.
    pub(crate) fn read_headers(&self, config: &SourceConfig, received: &Received) -> Attributes {
        Attributes {
            published_at_us: self.published_at_us(config, received, None),
            ..self.without_body(config, received)
        }
    }

    /// The value of the expression of `origins`, if they have one and it finds one.
    async fn expression_value(
        &self,
        config: &SourceConfig,
        received: &Received,
        field: &'static str,
        origins: &Origins,
        unfinished: &mut Option<String>,
    ) -> Option<String> {
        self.by_expression(config, received, field, origins.expression.as_ref()?, unfinished).await.ok().flatten()
    }

    /// Evaluates an expression, and logs a warning if it fails. If it does not finish, it says so in `unfinished` instead.
    async fn by_expression(
        &self,
        config: &SourceConfig,
        received: &Received,
        field: &'static str,
        expression: &Expression,
        unfinished: &mut Option<String>,
    ) -> Result<Option<String>, EvaluationError> {
        let bounds = Bounds { json: config.limits.json, ..config.expression_bounds };
        let result = expression.attribute(received.body.clone(), bounds).await;
        self.report(config, field, matches!(result, Ok(Some(_))));
        match &result {
            Err(error) if error.is_unfinished() => {
                unfinished.get_or_insert_with(|| format!("{field}: {error}"));
            }
            Err(error) if self.warnings.may(field) => {
                tracing::warn!(source = config.name, field, error = %error.text(), "expression failed, trying the next one");
            }
            _ => {}
        }
        result
    }

    /// Header → path → the broker's own time; `None` = the time received.
    fn published_at_us(&self, config: &SourceConfig, received: &Received, at_path: Option<String>) -> Option<i64> {
        let origins = config.published_at.as_ref()?;
        let given = origins.header.as_deref().and_then(|name| headers::last(&received.headers, name));
        let Some(text) = given.map(str::to_owned).or(at_path) else { return received.published_at_us };
        let time = publish_time::parse(&text);
        if time.is_none() && self.warnings.may("scheduledAt") {
            tracing::warn!(source = config.name, "invalid publish time, using the time received");
            tracing::debug!(source = config.name, "the invalid publish time: {text:.60}");
        }
        time
    }
}

fn header(received: &Received, origins: &Origins) -> Option<String> {
    origins.header.as_deref().and_then(|name| headers::last(&received.headers, name)).map(str::to_owned)
}

/// The aggregate id with its prefix. Unless it is `found`, it comes from the header or the broker.
fn whole_aggregate_id(config: &SourceConfig, received: &Received, found: Option<String>) -> Option<String> {
    let mut id = found.or_else(|| header(received, &config.aggregate_id)).or_else(|| record_key(config, received))?;
    // An empty id means that the message has no order.
    if !id.is_empty() {
        id.insert_str(0, &config.settings.aggregate_id_prefix);
    }
    Some(id)
}

pub(super) fn not_blank(text: &Option<String>) -> Option<String> {
    text.clone().filter(|text| !text.trim().is_empty())
}

pub(super) fn record_key(config: &SourceConfig, received: &Received) -> Option<String> {
    if config.kind.has_record_keys() { not_blank(&received.record_key) } else { None }
}

/// The query of a webhook, if its Source has `storeQuery`. It is then a part of the message, like the body.
pub(crate) fn query<'a>(config: &SourceConfig, received: &'a Received) -> Option<&'a str> {
    if config.kind.is_broker() { None } else { headers::last(&received.headers, headers::RECEIVED_QUERY) }
}

/// The digest of the body, together with the [`query`] if there is one.
pub(crate) fn content_digest(config: &SourceConfig, received: &Received) -> String {
    let of_body = digest(&received.body);
    match query(config, received) {
        Some(query) => digest(format!("{of_body}?{query}").as_bytes()),
        None => of_body,
    }
}

/// `sha256:` and the lower-case hex digest.
pub(crate) fn digest(bytes: &[u8]) -> String {
    const HEX: &[u8; 16] = b"0123456789abcdef";
    let mut text = String::with_capacity(DIGEST.len() + 64);
    text.push_str(DIGEST);
    for byte in Sha256::digest(bytes) {
        text.push(char::from(HEX[usize::from(byte >> 4)]));
        text.push(char::from(HEX[usize::from(byte & 15)]));
    }
    text
}

/// Why `value` cannot be a key on this database; `name` begins the sentence.
pub(crate) fn key_problem(name: &str, value: &str, rule: KeyRule) -> Option<String> {
    let (length, unit) = match rule {
        KeyRule::Characters => (value.chars().count(), "characters"),
        KeyRule::Utf16NoTrailingBlank => (value.encode_utf16().count(), "UTF-16 units"),
    };
    if length > KEY_CHARACTERS_MAX {
        return Some(format!("{name} must have at most {KEY_CHARACTERS_MAX} {unit}, found {length}"));
    }
    if value.contains('\0') {
        return Some(format!("{name} must not contain the character U+0000"));
    }
    if rule == KeyRule::Utf16NoTrailingBlank && value.ends_with(' ') {
        return Some(format!("{name} must not end with a space, which this database ignores"));
    }
    None
}

/// Given or new (contract 6.2).
pub(crate) fn correlation_id(kind: SourceKind, received: &Received, ids: &Ids) -> String {
    let header = || headers::last(&received.headers, "X-Correlation-Id").and_then(clean_correlation_id);
    let given = || received.correlation_id.as_deref().and_then(clean_correlation_id);
    // HTTP has answered with it already.
    let found = if kind.is_broker() { header().or_else(given) } else { given().or_else(header) };
    found.unwrap_or_else(|| ids.next().to_string())
}

fn clean_correlation_id(text: &str) -> Option<String> {
    let text: String = text.trim().chars().filter(|c| !c.is_control()).take(CORRELATION_CHARACTERS_MAX).collect();
    Some(text).filter(|text| !text.trim().is_empty())
}

/// The trace context, if it has the form of W3C's: anything else is of no use to a tracer, and the column is narrow.
pub(crate) fn trace_parent(received: &Received) -> Option<String> {
    let text = headers::last(&received.headers, "traceparent")?;
    let parts: Vec<&str> = text.split('-').collect();
    let lengths_fit = parts.len() >= 4 && [2, 32, 16, 2].iter().zip(&parts).all(|(length, part)| part.len() == *length);
    let is_hex = text.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit());
    (text.len() <= 64 && lengths_fit && is_hex).then(|| text.to_ascii_lowercase())
}

/// One value per name, the last one, names compared in any case, without credentials of the sender. A value that no database stores is
/// kept as its base64.
pub(crate) fn stored_headers(received: &Received) -> Vec<(String, String)> {
    let names: Vec<String> = received.headers.iter().map(|(name, _)| name.replace('\0', "\u{fffd}")).collect();
    let given = names.iter().map(String::as_str).zip(received.headers.iter().map(|(_, value)| value));
    let open =
        given.filter(|(name, _)| !headers::SECRET_HEADERS.iter().any(|secret| name.eq_ignore_ascii_case(secret)));
    let stored = headers::merge(open).into_iter().map(|(name, value)| {
        let value = if value.contains('\0') { format!("base64:{}", BASE64.encode(value)) } else { value.clone() };
        (name.to_owned(), value)
    });
    stored.collect()
}

/// Keeps the log quiet: one warning of a kind a minute.
#[derive(Debug, Default)]
pub(crate) struct Warnings(Mutex<HashMap<&'static str, Instant>>);

impl Warnings {
    /// May a warning of this kind be logged now?
    pub(crate) fn may(&self, kind: &'static str) -> bool {
        let mut last = self.0.lock();
        let now = Instant::now();
        let due = last.get(kind).is_none_or(|last| now.duration_since(*last) >= WARNING_EVERY);
        if due {
            last.insert(kind, now);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_are_of_the_bytes() {
        assert_eq!(digest(b""), "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855");
    }

    #[test]
    fn keys_have_255_characters_at_most() {
        let (fits, long) = ("é".repeat(255), "é".repeat(256));
        assert_eq!(key_problem("the key", &fits, KeyRule::Characters), None);
        assert!(key_problem("the key", &long, KeyRule::Characters).unwrap().contains("255 characters, found 256"));
        assert_eq!(key_problem("the key", &"😀".repeat(255), KeyRule::Characters), None);
        assert!(
            key_problem("the key", &"😀".repeat(128), KeyRule::Utf16NoTrailingBlank).unwrap().contains("found 256")
        );
        assert!(key_problem("the key", "a\0", KeyRule::Characters).is_some());
        assert_eq!(key_problem("the key", "a ", KeyRule::Characters), None);
        assert!(key_problem("the key", "a ", KeyRule::Utf16NoTrailingBlank).is_some());
    }

    fn with_headers(pairs: &[(&str, &str)]) -> Received {
        let headers = pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Received { headers, ..Received::default() }
    }

    #[test]
    fn only_trace_contexts_are_stored() {
        let good = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        assert_eq!(trace_parent(&with_headers(&[("TraceParent", good)])).as_deref(), Some(good));
        let future = format!("cc-{}-ext", &good[3..]);
        for junk in ["", "1", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331", future.as_str(), &"0".repeat(200)]
        {
            assert_eq!(trace_parent(&with_headers(&[("traceparent", junk)])), None, "{junk}");
        }
    }

    /// conformance 25
    #[test]
    fn stored_headers_are_complete() {
        let received = with_headers(&[("A", "1"), ("b", "x"), ("a", "2"), ("n", "a\0b"), ("authorization", "s")]);
        let stored = stored_headers(&received);
        let expected = [("a", "2"), ("b", "x"), ("n", "base64:YQBi")].map(|(n, v)| (n.to_owned(), v.to_owned()));
        assert_eq!(stored, expected);
    }

    #[tokio::test(start_paused = true)]
    async fn correlation_ids_are_clean() {
        let ids = Ids::new(1, 0);
        let given = with_headers(&[("x-correlation-id", " a\u{7}b\t ")]);
        assert_eq!(correlation_id(SourceKind::Kafka, &given, &ids), "ab");
        let long = with_headers(&[("x-correlation-id", &"é".repeat(200))]);
        assert_eq!(correlation_id(SourceKind::Nats, &long, &ids).chars().count(), 128);
        let property = Received { correlation_id: Some("p".into()), ..with_headers(&[("X-Correlation-Id", "\u{1}")]) };
        assert_eq!(correlation_id(SourceKind::RabbitMq, &property, &ids), "p");
        let both = Received { correlation_id: Some("p".into()), ..with_headers(&[("X-Correlation-Id", "h")]) };
        assert_eq!(correlation_id(SourceKind::RabbitMq, &both, &ids), "h");
        assert_eq!(correlation_id(SourceKind::Http, &Received::default(), &ids).len(), 36);
    }

    #[tokio::test(start_paused = true)]
    async fn one_warning_a_minute() {
        let warnings = Warnings::default();
        assert!(warnings.may("a") && !warnings.may("a") && warnings.may("b"));
        tokio::time::advance(WARNING_EVERY).await;
        assert!(warnings.may("a"));
    }
}
