//! Keeps a verified webhook that its Source refuses, so that a [replay](super::replay) can receive it again.
//!
//! The dead letter holds the request, and not a message: its body byte for byte, and the headers that the Source needs.
//! Its key is never that of the event, so a retry of the sender is no duplicate of it.

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use queuebox_core::{
    message::DeadCode,
    ports::{Admission, Received, source::Refusal},
    redact::redact,
    settings::{BodyMode, RepeatRule},
};

use super::{
    SourceConfig, SourceIntake,
    body_format::{CONTENT_TYPE, without_byte_order_mark},
    candidate::{Candidate, Role},
    cloud_event, form,
    prepare::{fitting, in_base64, no_key, wrapped},
    stored_headers::StoredHeaders,
    webhook::Receipt,
};
use crate::{
    inbox::{
        attributes::{Attributes, KeyOrigin, content_digest, digest, key_problem, stored_headers},
        observer::Arrival,
    },
    json,
};

impl SourceIntake {
    /// Stores the dead letter of a request that is refused for `reason`, or counts that it is not kept.
    pub(super) async fn keep_refused(&self, request: &Received, kind: Refusal, reason: &str, receipt: Receipt) {
        if self.config.settings.keeps_refused && !self.is_too_large_to_wrap(request) {
            let attributes = self.identify(request).await;
            let dead_letter = self.dead_letter_of(request, attributes, kind, reason);
            if !matches!(self.late.store(vec![dead_letter], receipt).await[..], [Admission::Refused { .. }]) {
                return;
            }
        }
        let reason = queuebox_core::ErrorText::quoting(summary(&self.config, kind, reason), redact(reason));
        self.writer.report_refusal(&reason, false);
        self.writer.arrived(Arrival::Refused);
    }

    /// Reads what can be read of a request. With its aggregate id, `queuebox erase` finds the dead letter.
    pub(super) async fn identify(&self, request: &Received) -> Attributes {
        if self.config.settings.body_mode == BodyMode::Bytes {
            return self.reader.without_body(&self.config, request);
        }
        let whole = Received { body: without_byte_order_mark(request.body.clone()), ..request.clone() };
        // The paths of the Source are those of an element. In the object around them, they would find other values.
        if self.config.split_path.as_ref().is_some_and(|path| path.array_in(&whole.body).is_some()) {
            return self.reader.without_body(&self.config, request);
        }
        let unpacked = match self.config.settings.body_mode {
            BodyMode::CloudEvents if cloud_event::is_binary(&whole) => cloud_event::binary(whole.clone()).ok(),
            BodyMode::CloudEvents => cloud_event::structured(whole.clone()).ok(),
            _ if form::is_form(&whole) && !crate::json::is_json(&whole.body) => {
                form::to_json(&whole.body).ok().map(|body| Received { body, ..whole.clone() })
            }
            _ => None,
        };
        let message = unpacked.unwrap_or(whole);
        let read = self.unless_crashing(&request.body, self.read_leniently(&message)).await;
        read.unwrap_or_else(|_| self.reader.without_body(&self.config, &message))
    }

    fn dead_letter_of(&self, request: &Received, attributes: Attributes, kind: Refusal, reason: &str) -> Candidate {
        let error = redact(&match &attributes.key_error {
            Some(error) if !error.is_unfinished() => format!("{reason} (idempotencyKeyExpression failed: {error})"),
            _ => reason.to_owned(),
        });
        // Two events may have the same body, and differ in the header with their key.
        let content = content_digest(&self.config, request);
        let event = if self.config.settings.repeat_rule == RepeatRule::Redelivery {
            // The key is random, and would keep each repeat.
            let [event_type, aggregate] =
                [&attributes.event_type, &attributes.aggregate_id].map(|it| it.as_deref().unwrap_or_default());
            format!("{content} {event_type} {aggregate}")
        } else {
            format!("{content} {}", attributes.idempotency_key.as_deref().unwrap_or_default())
        };
        let key = format!("refused:{}", digest(event.as_bytes()));
        let event_key =
            attributes.idempotency_key.clone().filter(|key| key_problem("", key, self.config.limits.keys).is_none());
        let attributes = Attributes { key_origin: KeyOrigin::Trusted, ..fitting(&self.config, attributes) };
        let mut headers = stored_headers(request);
        let stored = StoredHeaders::of(&self.config, request);
        headers.retain(|(name, _)| stored.has(name) || is_read(&self.config, name));
        // As JSON text, a control character takes six bytes.
        let is_text = request.body.iter().all(|byte| !byte.is_ascii_control() || b"\t\n\r".contains(byte));
        let payload = if is_text { wrapped(&request.body) } else { in_base64(&request.body) };

        let mut candidate = *self.row(request, key, attributes, payload);
        candidate.row.headers = json::object_of_strings(&headers);
        candidate.row.dead = Some(DeadCode::RefusedWebhook.because(&error));
        candidate.role =
            Role::RefusedWebhook { reason: without_content(&self.config, kind, reason, &error), event_key };
        candidate
    }
}

/// Why a request was refused, without any of its content. Its sender was told `reason`.
fn summary(config: &SourceConfig, kind: Refusal, reason: &str) -> String {
    redact(match kind {
        Refusal::NotJson | Refusal::TooLarge | Refusal::TimedOut => reason,
        Refusal::BadAttribute if reason == no_key(config) => reason,
        Refusal::BadAttribute => "A value is missing or cannot be stored",
        Refusal::Transform => "The transform failed",
    })
}

/// What the status of the worker says about a dead letter with this `error`, whose sender was told `reason`. It quotes
/// nothing of the request, because `queuebox erase` reaches only the tables.
fn without_content(config: &SourceConfig, kind: Refusal, reason: &str, error: &str) -> String {
    let summary = summary(config, kind, reason);
    if summary == error {
        return summary;
    }
    format!("{summary}; `queuebox dead-letters list --table inbox --source {}` shows the error", config.name)
}

/// Whether the Source reads a header, so that a replay needs it even if `storedHeaders` leaves it out.
fn is_read(config: &SourceConfig, name: &str) -> bool {
    let attributes = [&config.idempotency_key, &config.aggregate_id, &config.event_type];
    let mut names = vec![CONTENT_TYPE];
    names.extend(attributes.iter().filter_map(|origins| origins.header.as_deref()));
    names.extend(config.published_at.iter().filter_map(|origins| origins.header.as_deref()));
    names.extend(
        config.settings.filter.require.iter().chain(&config.settings.filter.exclude).map(|rule| rule.header.as_str()),
    );
    names.iter().any(|read| read.eq_ignore_ascii_case(name))
        || config.transform.as_ref().is_some_and(|transform| transform.expression.source().contains(name))
}

/// The body in the payload of a dead letter. A payload that a user has corrected may be the body itself.
pub(super) fn body_of(payload: &Bytes) -> Bytes {
    let mut members: BTreeMap<String, String> = serde_json::from_slice(payload).unwrap_or_default();
    let body = match members.pop_first().filter(|_| members.is_empty()) {
        Some((name, text)) if name == "raw" => Some(text.into_bytes()),
        Some((name, text)) if name == "rawBase64" => BASE64.decode(text).ok(),
        _ => None,
    };
    body.map_or_else(|| payload.clone(), Bytes::from)
}
