//! `/metrics`. Whether a Source or Destination is up follows from the [`causes`], so that alerts agree with health.
//!
//! Their counters start at 0, because Prometheus sees no increase in the first sample of a series.

use queuebox_api::{
    Kind,
    status::{CauseKind, SourceState},
};

use crate::{ManagementParts, causes};

/// The causes with which a Destination takes no messages, although it should.
const DESTINATION_DOWN: [CauseKind; 4] = [
    CauseKind::DestinationUnavailable,
    CauseKind::DestinationBreakerOpen,
    CauseKind::DestinationFailing,
    CauseKind::DestinationThrottled,
];

/// The response. It does not ask the database.
pub(crate) fn text(parts: &ManagementParts) -> String {
    let (metrics, missing) = (&parts.metrics, (parts.missing)());
    let causes = causes::find(parts, &(parts.state)(), None);
    metrics.triggers_broken.set(causes.iter().map(|it| i64::from(it.kind == CauseKind::TriggerBroken)).sum());
    let has_secrets =
        |kind: Kind, name: &str| !missing.iter().any(|it| it.kind == kind && it.name == name && causes::is_needed(it));
    for source in &parts.relay.sources {
        let name = source.name.as_str();
        let is_up = causes::source_state(source, &causes).0 == SourceState::Up && has_secrets(Kind::Source, name);
        metrics.source_up.with_label_values(&[name]).set(is_up.into());
        metrics.source_gaps.with_label_values(&[name]);
        metrics.inbox_filtered.with_label_values(&[name]);
    }
    for destination in &parts.relay.destinations {
        let name = destination.name.as_str();
        let is_up = !causes.iter().any(|it| it.is(&DESTINATION_DOWN, name)) && has_secrets(Kind::Destination, name);
        metrics.destination_up.with_label_values(&[name]).set(is_up.into());
        metrics.destination_messages.with_label_values(&[name, "success"]);
        metrics.destination_messages.with_label_values(&[name, "failure"]);
        metrics.latency.with_label_values(&[name]);
        metrics.publish.with_label_values(&[destination.connector.kind()]);
    }
    metrics.encode()
}
