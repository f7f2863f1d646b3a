//! Rules of `spec.outbox`, `spec.inbox` and `spec.retention`.

use std::time::Duration;

use queuebox_core::retry::RetrySchedule;

use super::{SECOND, duration};
use crate::{
    check::{Checker, http},
    checked::{Forwarding, Inbox, Keep, OutboxSettings, Retention, TableRetention},
    spec::relay::{InboxSpec, OutboxSpec, RetentionSpec},
    value::{DurationText, format_duration, format_size},
};

pub(super) fn outbox(checker: &Checker<'_>, spec: Option<&OutboxSpec>) -> OutboxSettings {
    let empty = OutboxSpec::default();
    let spec = spec.unwrap_or(&empty);
    let default = OutboxSettings::default();
    let backoff = spec.backoff.unwrap_or_default();
    let schedule = RetrySchedule {
        initial: duration(backoff.initial, SECOND),
        max: duration(backoff.max, SECOND * 600),
        ..RetrySchedule::default()
    };
    if schedule.initial > schedule.max {
        let (initial, max) = (format_duration(schedule.initial), format_duration(schedule.max));
        checker.error("spec.outbox.backoff", format!("initial ({initial}) must not be greater than max ({max})"));
    }
    let outbox = OutboxSettings {
        on_sent: spec.on_sent.unwrap_or_default(),
        poll_interval: duration(spec.poll_interval, default.poll_interval),
        may_rest: spec.poll_interval.is_none(),
        batch_size: spec.batch_size.unwrap_or(default.batch_size),
        max_in_flight: spec.max_in_flight.unwrap_or(default.max_in_flight),
        max_in_flight_bytes: spec.max_in_flight_bytes.map_or(default.max_in_flight_bytes, |size| size.0),
        has_max_in_flight_bytes: spec.max_in_flight_bytes.is_some(),
        max_payload_bytes: spec.max_payload_size.map_or(default.max_payload_bytes, |size| size.0),
        schedule,
        max_attempts: spec.max_attempts.unwrap_or(default.max_attempts),
        has_max_attempts: spec.max_attempts.is_some(),
        max_crashes: spec.max_crashes.unwrap_or(default.max_crashes),
        lease: duration(spec.claim_timeout, default.lease),
        gauge_interval: duration(spec.pending_gauge_interval, default.gauge_interval),
    };
    if outbox.lease < SECOND * 3 {
        checker.error("spec.outbox.claimTimeout", "must be at least 3s");
    }
    if outbox.max_payload_bytes > outbox.max_in_flight_bytes {
        let (payload, all) = (format_size(outbox.max_payload_bytes), format_size(outbox.max_in_flight_bytes));
        checker.error(
            "spec.outbox.maxPayloadSize",
            format!("{payload} must not be greater than maxInFlightBytes ({all})"),
        );
    }
    outbox
}

pub(super) fn inbox(checker: &Checker<'_>, spec: Option<&InboxSpec>) -> Inbox {
    let default = InboxSpec::default();
    let spec = spec.unwrap_or(&default);
    let base_path = spec.base_path.clone().unwrap_or_else(|| "/inbox".to_owned());
    http::check_route_path(checker, "spec.inbox.basePath", &base_path);
    let forwarding = spec.forwarding.clone().unwrap_or_default();
    let inbox = Inbox {
        base_path: base_path.trim_end_matches('/').to_owned(),
        max_body_bytes: spec.max_body_size.map_or(1 << 20, |size| size.0),
        has_max_body_bytes: spec.max_body_size.is_some(),
        body_timeout: duration(spec.body_timeout, SECOND * 30),
        max_bytes_in_flight: spec.max_bytes_in_flight.map_or(64 << 20, |size| size.0),
        has_max_bytes_in_flight: spec.max_bytes_in_flight.is_some(),
        store_timeout: duration(spec.store_timeout, SECOND * 5),
        store_retry_window: duration(spec.store_retry_window, SECOND * 30),
        max_crashes: spec.max_crashes.unwrap_or(5),
        forwarding: forwarding.enabled.unwrap_or(true).then(|| Forwarding {
            poll_interval: duration(forwarding.poll_interval, Duration::from_millis(100)),
            has_poll_interval: forwarding.poll_interval.is_some(),
            batch_size: forwarding.batch_size.unwrap_or(500),
            max_attempts: forwarding.max_attempts,
        }),
        pending_gauge_interval: duration(forwarding.pending_gauge_interval, SECOND * 5),
    };
    if inbox.max_bytes_in_flight < inbox.max_body_bytes {
        let (all, body) = (format_size(inbox.max_bytes_in_flight), format_size(inbox.max_body_bytes));
        checker.error("spec.inbox.maxBytesInFlight", format!("{all} must not be less than maxBodySize ({body})"));
    }
    inbox
}

pub(super) fn retention(checker: &Checker<'_>, spec: Option<&RetentionSpec>, is_sqlserver: bool) -> Retention {
    let default = RetentionSpec::default();
    let spec = spec.unwrap_or(&default);
    let table = |name: &str, finished: Option<Keep>, dead: Option<Keep>, interval, batch_size: Option<u32>| {
        let batch_size = batch_size.unwrap_or(1_000);
        if is_sqlserver && batch_size >= 5_000 {
            let at = format!("spec.retention.{name}.batchSize");
            checker.error(&at, "must be less than 5000 on SQL Server, which would lock the whole table");
        }
        let cleanup_interval = duration(interval, SECOND * 3_600);
        finished.or(dead).map(|_| TableRetention { finished, dead, cleanup_interval, batch_size })
    };
    let by_age = |age: Option<DurationText>| age.map(|it| Keep::Age(it.0));
    let by_age_or_count = |age: Option<DurationText>, count: Option<i64>, fields: &str| {
        if age.is_some() && count.is_some() {
            let hint = format!("remove {fields}");
            checker.error_with_hint("spec.retention.outbox", "set an age or a count, not both", &hint);
        }
        count.and_then(|count| u64::try_from(count).ok()).map(Keep::Count).or(by_age(age))
    };
    let outbox = spec.outbox.as_ref().and_then(|it| {
        let finished = by_age_or_count(it.max_age, it.max_count, "maxAge or maxCount");
        let dead = by_age_or_count(it.dead_max_age, it.dead_max_count, "deadMaxAge or deadMaxCount");
        table("outbox", finished, dead, it.cleanup_interval, it.batch_size)
    });
    let inbox = spec
        .inbox
        .as_ref()
        .and_then(|it| table("inbox", by_age(it.max_age), by_age(it.dead_max_age), it.cleanup_interval, it.batch_size));
    Retention { outbox, inbox }
}
