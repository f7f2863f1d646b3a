//! Rules of `Destination.spec.batch`.

use std::time::Duration;

use queuebox_core::settings::{
    BatchElement, BatchFormat, BatchScope, BatchSettings, CloudEventsMode, HttpMethod, OnDeadLetter, OnError,
    OutboxSettings, pubsub,
};

use super::{
    Checker,
    text_payload::{self, Input},
};
use crate::{
    checked::Transform,
    spec::{BatchSpec, DestinationSpec},
};

/// After a much longer wait, the watchdog would report the message as stuck.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// Consumers of a broker do not see batches, so only speed decides their default size.
const BROKER_MESSAGES: usize = 1_000;

pub(super) fn check(checker: &Checker<'_>, destination: &DestinationSpec) -> Option<BatchSettings> {
    let (spec, defaults) = (destination.batch.as_ref()?, BatchSettings::default());
    if destination.connector.kafka.is_some() {
        return Some(for_broker(checker, spec, "kafka", BatchScope::Partition));
    }
    if let Some(topic) = &destination.connector.pubsub {
        let scope = if topic.is_ordered() { BatchScope::Key } else { BatchScope::Destination };
        let settings = for_broker(checker, spec, "pubsub", scope);
        if settings.max_messages > pubsub::MESSAGES_MAX {
            checker.error("spec.batch.maxMessages", format!("must be at most {} with pubsub", pubsub::MESSAGES_MAX));
        }
        return Some(settings);
    }
    let Some(http) = &destination.connector.http else {
        checker.error("spec.batch", "supported only with http, kafka and pubsub");
        return None;
    };
    let (events, max_wait) = (destination.cloud_events.as_ref(), spec.max_wait.map_or(defaults.max_wait, |it| it.0));
    let refuse = |is_wrong: bool, at: &str, reason: &str| {
        if is_wrong {
            checker.error(at, reason);
        }
    };
    refuse(
        http.method == Some(HttpMethod::Get),
        "spec.batch",
        "requires a body, and GET sends none; change http.method",
    );
    refuse(max_wait > WAIT_MAX, "spec.batch.maxWait", "must be at most 5s");
    refuse(destination.max_age.is_some_and(|it| it.0 <= max_wait), "spec.batch.maxWait", "must be less than maxAge");
    refuse(
        destination.header_templates.is_some() && events.is_none(),
        "spec.headerTemplates",
        "unsupported with batch, because the messages of a request have different values",
    );
    refuse(
        http.forward_query == Some(true),
        "spec.http.forwardQuery",
        "unsupported with batch, because the messages of a request have different queries",
    );
    refuse(
        http.success_statuses.is_some(),
        "spec.http.successStatuses",
        "unsupported with batch: a response about one message would mark all messages of its request as sent",
    );
    refuse(
        spec.transform.as_ref().is_some_and(|it| it.on_error == Some(OnError::Skip)),
        "spec.batch.transform.onError",
        "must be Fail or Dead, because Skip would send a body of another form",
    );
    if destination.on_dead_letter == Some(OnDeadLetter::HoldKey) {
        checker.warning(
            "spec.onDeadLetter",
            "with batch, later messages pass a dead letter if the receiver keeps a part of a request that it refuses, as \
             Elasticsearch does; remove batch for such a receiver",
        );
    }
    if let Some(events) = events {
        refuse(
            spec.transform.is_some(),
            "spec.batch.transform",
            "unsupported with cloudEvents, which defines the body",
        );
        refuse(events.mode == Some(CloudEventsMode::Binary), "spec.cloudEvents.mode", "must be Structured with batch");
        refuse(spec.format == Some(BatchFormat::JsonLines), "spec.batch.format", "must be JsonArray with cloudEvents");
        refuse(
            spec.element.is_some(),
            "spec.batch.element",
            "unsupported with cloudEvents, where each element is an event",
        );
        for name in destination.header_templates.iter().flat_map(|templates| templates.keys()) {
            let is_header = queuebox_core::cloud_events::attribute(name, "").is_none();
            refuse(
                is_header,
                &format!("spec.headerTemplates.{name}"),
                "must be an attribute such as ce-subject with batch",
            );
        }
    }
    Some(BatchSettings {
        max_messages: spec.max_messages.map_or(defaults.max_messages, |count| count as usize),
        max_bytes: spec.max_bytes.map_or(defaults.max_bytes, |size| size.0),
        max_wait,
        format: spec.format.unwrap_or_default(),
        element: if events.is_some() { BatchElement::Payload } else { spec.element.unwrap_or_default() },
        scope: BatchScope::Destination,
    })
}

/// The batches of a Destination without `batch`. Limits count requests, so a manifest that limits its traffic gets one
/// request for each message.
pub(super) fn by_default(destination: &DestinationSpec, relay_max_in_flight: u32) -> Option<BatchSettings> {
    let limits = destination.limits.unwrap_or_default();
    let is_limited = limits.max_in_flight.or(limits.requests_per_second).or(limits.requests_per_minute).is_some()
        || relay_max_in_flight < OutboxSettings::default().max_in_flight;
    (destination.connector.kafka.is_some() && !is_limited).then(|| BatchSettings {
        max_messages: BROKER_MESSAGES,
        scope: BatchScope::Partition,
        ..BatchSettings::default()
    })
}

fn for_broker(checker: &Checker<'_>, spec: &BatchSpec, broker: &str, scope: BatchScope) -> BatchSettings {
    const NO_BODY: &str = "each message stays a record of its own";
    for (field, is_set, reason) in [
        ("format", spec.format.is_some(), NO_BODY),
        ("element", spec.element.is_some(), NO_BODY),
        ("transform", spec.transform.is_some(), NO_BODY),
        ("maxWait", spec.max_wait.is_some_and(|it| !it.0.is_zero()), "a batch takes the messages that wait already"),
    ] {
        if is_set {
            checker
                .error(&format!("spec.batch.{field}"), format!("unsupported with {broker}, where {reason}; remove it"));
        }
    }
    let defaults = BatchSettings::default();
    BatchSettings {
        max_messages: spec.max_messages.map_or(BROKER_MESSAGES, |count| count as usize),
        max_bytes: spec.max_bytes.map_or(defaults.max_bytes, |size| size.0),
        scope,
        ..defaults
    }
}

/// The messages of a request differ, so its transform has no variables.
pub(super) fn transform(checker: &Checker<'_>, destination: &DestinationSpec) -> Option<Transform> {
    const AT: &str = "spec.batch.transform";
    let batch = destination.batch.as_ref()?;
    let transform = batch.transform.as_ref()?;
    let input = if batch.element == Some(BatchElement::Payload) { Input::Text } else { Input::Elements };
    text_payload::check(checker, AT, transform, input);
    Some(checker.transform_with(AT, transform, &[]))
}
