//! `/metrics`. Whether a Source or Destination is up follows from the [`causes`], so that alerts agree with health.
//!
//! Their counters start at 0, because Prometheus sees no increase in the first sample of a series.

use queuebox_api::{
    Kind, checked,
    status::{CauseKind, SourceState},
};
use queuebox_engine::{
    inbox::{observer::Arrival, source_activity::SourceActivity},
    metrics::Metrics,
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
    let state = (parts.state)();
    let causes = causes::find(parts, &state, None, crate::audience::Audience::Anyone);
    metrics.triggers_broken.set(causes.iter().map(|it| i64::from(it.kind == CauseKind::TriggerBroken)).sum());
    metrics.cause.reset();
    for cause in causes.iter().filter(|it| it.is_timed) {
        metrics
            .cause
            .with_label_values(&[&format!("{:?}", cause.kind), cause.name.as_deref().unwrap_or_default()])
            .set(1);
    }
    let has_secrets =
        |kind: Kind, name: &str| !missing.iter().any(|it| it.kind == kind && it.name == name && it.is_needed());
    for source in &parts.relay.sources {
        let name = source.name.as_str();
        let is_up = causes::source_state(source, &causes).0 == SourceState::Up && has_secrets(Kind::Source, name);
        metrics.source_up.with_label_values(&[name]).set(is_up.into());
        metrics.source_gaps.with_label_values(&[name]);
        metrics.source_handshakes.with_label_values(&[name]);
        metrics.inbox_filtered.with_label_values(&[name]);
        set_activity(metrics, source, state.sources.get(name).unwrap_or(&SourceActivity::default()));
    }
    for destination in &parts.relay.destinations {
        let name = destination.name.as_str();
        let is_up = !causes.iter().any(|it| it.is(&DESTINATION_DOWN, name)) && has_secrets(Kind::Destination, name);
        metrics.destination_up.with_label_values(&[name]).set(is_up.into());
        metrics.destination_messages.with_label_values(&[name, "success"]);
        metrics.destination_messages.with_label_values(&[name, "failure"]);
        set_unrouted(metrics, name, state.unrouted.get(name).map_or(0, |it| it.total));
        metrics.latency.with_label_values(&[name]);
        metrics.publish.with_label_values(&[destination.connector.kind()]);
    }
    metrics.encode()
}

/// Raises the counter to the connector's own count.
fn set_unrouted(metrics: &Metrics, destination: &str, total: u64) {
    // Two scrapes at once would both add the difference.
    static RAISING: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    let _raising = RAISING.lock();
    let counter = metrics.unrouted.with_label_values(&[destination]);
    counter.inc_by(total.saturating_sub(counter.get()));
}

fn set_activity(metrics: &Metrics, source: &checked::Source, activity: &SourceActivity) {
    let name = source.name.as_str();
    for outcome in Arrival::ALL {
        metrics.source_messages.with_label_values(&[name, outcome.as_str()]);
    }
    let last_arrival = activity.history.last_arrival.map_or(0, jiff::Timestamp::as_second);
    metrics.source_last_arrival.with_label_values(&[name]).set(last_arrival);
    metrics.source_silence.with_label_values(&[name]).set(activity.silence().as_secs_f64());
    if let Some(max) = source.max_silence.filter(|_| !source.paused) {
        metrics.source_max_silence.with_label_values(&[name]).set(max.as_secs_f64());
    }
    let lag = if source.connector.kind() == "http" { Some(0) } else { activity.events.lag };
    match lag {
        Some(lag) => metrics.source_lag.with_label_values(&[name]).set(lag.try_into().unwrap_or(i64::MAX)),
        None => _ = metrics.source_lag.remove_label_values(&[name]),
    }
}
