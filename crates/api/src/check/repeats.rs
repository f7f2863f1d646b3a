//! Rules for how a Source tells a repeat from a new message.

use queuebox_core::settings::RepeatRule;

use super::{Checker, source::Attributes};
use crate::{
    checked::Origins,
    spec::{SourceSpec, source::IdempotencyKeyFrom},
};

const IGNORE_HEADER: &str = "spec.ignoreIdempotencyKeyHeader";

/// Returns the rule of a Source, and removes the origins of the key that it does not use.
pub(super) fn rule(checker: &Checker<'_>, source: &mut Attributes<'_>) -> RepeatRule {
    let spec = source.spec;
    if let Some(from) = spec.idempotency_key_from {
        for path in key_settings(spec).chain(source.key_header_field.as_deref()) {
            checker.error_with_hint(path, "must not be set with idempotencyKeyFrom", "remove one of them");
        }
        source.idempotency_key = Origins::default();
        return match from {
            IdempotencyKeyFrom::Digest => RepeatRule::Body,
            IdempotencyKeyFrom::None => RepeatRule::Redelivery,
        };
    }
    if spec.ignore_idempotency_key_header == Some(true) {
        if spec.connector.http.is_some() {
            checker.error_with_hint(IGNORE_HEADER, "applies only to brokers", "remove it");
        }
        if let Some(path) = &source.key_header_field {
            checker.error_with_hint(path, "must not be set with ignoreIdempotencyKeyHeader", "remove one of them");
        }
        source.idempotency_key.header = None;
    }
    if spec.trust_idempotency_key.unwrap_or(source.has_guaranteed_key) {
        RepeatRule::Key
    } else {
        RepeatRule::KeyAndBody
    }
}

/// The paths of the fields about the key that the manifest sets.
fn key_settings(spec: &SourceSpec) -> impl Iterator<Item = &str> {
    let http = spec.connector.http.as_ref();
    let kafka = spec.connector.kafka.as_ref();
    let nats = spec.connector.nats.as_ref();
    let fields = [
        ("spec.idempotencyKeyPath", spec.idempotency_key_path.is_some()),
        ("spec.idempotencyKeyExpression", spec.idempotency_key_expression.is_some()),
        ("spec.trustIdempotencyKey", spec.trust_idempotency_key.is_some()),
        (IGNORE_HEADER, spec.ignore_idempotency_key_header.is_some()),
        ("spec.http.idempotencyKeyHeader", http.is_some_and(|it| it.idempotency_key_header.is_some())),
        ("spec.http.cloudEvents", http.is_some_and(|it| it.cloud_events == Some(true))),
        ("spec.kafka.idempotencyFromRecordKey", kafka.is_some_and(|it| it.idempotency_from_record_key == Some(true))),
        ("spec.kafka.idempotencyKeyFallback", kafka.is_some_and(|it| it.idempotency_key_fallback.is_some())),
        ("spec.nats.idempotencyKeyFallback", nats.is_some_and(|it| it.idempotency_key_fallback.is_some())),
    ];
    fields.into_iter().filter_map(|(path, is_set)| is_set.then_some(path))
}
