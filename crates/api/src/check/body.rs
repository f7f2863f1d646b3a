//! Rules for what a Source makes of a message: `http.split`, `http.cloudEvents`, `payloadFormat` and `storedHeaders`.

use queuebox_core::{headers::SECRET_HEADERS, settings::BodyMode};

use super::{Checker, source::Attributes};
use crate::{checked::Origins, connectors::http::HttpSourceSpec};

/// Sets the body mode of `source`, and the origins that follow from it.
pub(crate) fn mode(checker: &Checker<'_>, spec: &HttpSourceSpec, source: &mut Attributes<'_>) {
    let splits = spec.splits();
    if let Some(path) = &spec.split_path {
        checker.json_path("spec.http.splitPath", path);
        if spec.split == Some(false) {
            checker.error_with_hint("spec.http.split", "must not be false with splitPath", "remove one of them");
        }
    }
    if spec.cloud_events == Some(true) {
        if splits {
            let hint = "remove it: a batch of events is always split";
            checker.error_with_hint(split_field(source), "must not be set with cloudEvents", hint);
        }
        cloud_events(checker, spec, source);
    } else if splits {
        source.settings.body_mode = BodyMode::Split;
        if source.idempotency_key.header.is_some() {
            checker.error_with_hint(
                split_field(source),
                "the idempotency key is in a header, so all elements but the first would be duplicates",
                "remove http.idempotencyKeyHeader, and set idempotencyKeyPath to a field of each element",
            );
        }
    }
}

/// The field that makes the Source split its bodies.
fn split_field(source: &Attributes<'_>) -> &'static str {
    let has_path = source.spec.connector.http.as_ref().is_some_and(|http| http.split_path.is_some());
    if has_path { "spec.http.splitPath" } else { "spec.http.split" }
}

fn cloud_events(checker: &Checker<'_>, spec: &HttpSourceSpec, source: &mut Attributes<'_>) {
    source.settings.body_mode = BodyMode::CloudEvents;
    let keys = [
        ("spec.http.idempotencyKeyHeader", spec.idempotency_key_header.is_some()),
        ("spec.idempotencyKeyPath", source.spec.idempotency_key_path.is_some()),
        ("spec.idempotencyKeyExpression", source.spec.idempotency_key_expression.is_some()),
    ];
    for (path, _) in keys.iter().filter(|(_, is_set)| *is_set) {
        checker.error_with_hint(path, "must not be set with http.cloudEvents", "remove it: source and id are the key");
    }
    source.idempotency_key = Origins::default();
    if source.event_type == Origins::default() {
        source.event_type.header = Some("ce-type".to_owned());
        source.has_event_type = true;
    }
}

/// `payloadFormat: Bytes` excludes whatever reads the body.
pub(super) fn bytes(checker: &Checker<'_>, source: &mut Attributes<'_>) {
    let spec = source.spec;
    let readers = [
        ("spec.idempotencyKeyPath", spec.idempotency_key_path.as_ref().is_some_and(|paths| !paths.is_empty_list())),
        ("spec.aggregateIdPath", spec.aggregate_id_path.is_some()),
        ("spec.eventTypePath", spec.event_type_path.is_some()),
        ("spec.scheduledAtPath", spec.scheduled_at_path.is_some()),
        ("spec.idempotencyKeyExpression", spec.idempotency_key_expression.is_some()),
        ("spec.aggregateIdExpression", spec.aggregate_id_expression.is_some()),
        ("spec.eventTypeExpression", spec.event_type_expression.is_some()),
        ("spec.transform", spec.transform.is_some()),
        (split_field(source), source.settings.body_mode == BodyMode::Split),
        ("spec.http.cloudEvents", source.settings.body_mode == BodyMode::CloudEvents),
    ];
    for (path, _) in readers.iter().filter(|(_, is_set)| *is_set) {
        checker.error_with_hint(
            path,
            "needs JSON, but payloadFormat is Bytes",
            "remove it; keys can come from headers",
        );
    }
    if spec.idempotency_key_path.is_none() && !source.idempotency_key.paths.is_empty() {
        let problem = "the idempotency key of this sender is in the body, which is not read with Bytes";
        checker.error_with_hint("spec.payloadFormat", problem, "set http.idempotencyKeyHeader, or use Json");
    }
    source.settings.body_mode = BodyMode::Bytes;
}

/// Each entry is a name, or the beginning of names and a star.
pub(super) fn stored_headers(checker: &Checker<'_>, entries: &[String]) {
    for (index, entry) in entries.iter().enumerate() {
        let at = format!("spec.storedHeaders[{index}]");
        checker.header_name(&at, entry);
        if entry.is_empty() || entry.strip_suffix('*').unwrap_or(entry).contains('*') {
            checker.error(&at, "must be the name of a header, or its beginning and one * at the end");
        }
    }
    no_secret_is_stored(checker, entries, &SECRET_HEADERS);
}

/// No entry of `storedHeaders` names one of `secret`.
pub(crate) fn no_secret_is_stored(checker: &Checker<'_>, entries: &[String], secret: &[&str]) {
    for (index, entry) in entries.iter().enumerate() {
        if secret.iter().any(|name| name.eq_ignore_ascii_case(entry)) {
            checker.error(
                &format!("spec.storedHeaders[{index}]"),
                format!("{entry} is a secret header: it is never stored"),
            );
        }
    }
}
