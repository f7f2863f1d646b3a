//! `/status`: how many messages wait, for how long, and the state of each source and destination. Users and the
//! operator read it. It contains no secret, payload or key (contract 12.1).

use queuebox_api::{
    Kind,
    checked::{self, UsedReference},
    status::{
        Backlog, Breaker, CauseKind, DatabaseStatus, DestinationState, DestinationStatus, ForwardStatus, InboxBacklog,
        Lanes, OutboxBacklog, PullBacklog, PullState, RelayName, SourceStatus, Startable, TablesOwner, WorkerStatus,
    },
};
use queuebox_core::{FaultCode, redact::redact};
use queuebox_engine::{inbox::observer::Arrival, worker::WorkerState};

use crate::{
    ManagementParts,
    audience::Audience,
    causes::{
        self, Cause,
        destinations::{destination_state, held_because, worst_trouble},
    },
    database_check::DatabaseCheck,
};

/// The whole response. `count`: count the backlog first.
pub(crate) async fn status(
    parts: &ManagementParts,
    database: &DatabaseCheck,
    count: bool,
    audience: Audience,
) -> WorkerStatus {
    let unreachable = database.run().await.err();
    if count && unreachable.is_none() {
        (parts.count_backlog)().await;
        parts.late.refresh(&(parts.state)()).await;
    }
    let state = (parts.state)();
    let mut causes = causes::find(parts, &state, unreachable.as_ref(), audience);
    parts.cause_log.date(&mut causes);
    let is_of_database = |kind| matches!(kind, CauseKind::DatabaseUnavailable | CauseKind::DatabaseFailing);
    let failing = causes.iter().find(|cause| is_of_database(cause.kind));
    let fault = unreachable.as_ref().or(state.lease.failing.as_ref());
    let relay = &parts.relay;
    let schema = parts.schema_report.get();
    // The notes of the start would still ask for a migration that has run since.
    let is_migrated = parts.schema.version() > schema.map(|report| report.version);
    let missing = (parts.missing)();
    WorkerStatus {
        version: parts.version.to_owned(),
        config: Some(parts.config.clone()),
        causes: causes.iter().map(cause).collect(),
        readiness: *parts.readiness.borrow(),
        relay: Some(RelayName { namespace: relay.namespace.clone(), name: relay.name.clone(), uid: relay.uid() }),
        worker: state.lease.fence.as_ref().map(|fence| fence.worker.clone()),
        workers: state.lease.workers,
        stand_by: state.lease.stand_by.as_deref().map(redact),
        tables_owner: state.lease.other_relay.as_deref().map(TablesOwner::from_identity),
        database: DatabaseStatus {
            kind: relay.database.server.kind().to_owned(),
            address: causes::address(&relay.database.server),
            schema_version: parts.schema.version().or(schema.map(|report| report.version)),
            notes: schema.map(|report| report.notes.iter().filter(|_| !is_migrated).map(|note| redact(note)).collect()),
            failing: failing.map(|cause| cause.why.clone()),
            failing_for_seconds: failing.and_then(Cause::lasted).map_or(0.0, rounded),
            other_tables: false,
            login_refused: fault.is_some_and(|fault| fault.code == FaultCode::Login),
            missing: missing_of(&missing, Kind::Relay, &relay.name),
        },
        no_route_per_minute: signed(state.dispatcher.no_route_per_minute),
        lanes: Lanes { outbox: state.lease.lanes.0, inbox: state.lease.lanes.1 },
        backlog: backlog(&state, audience),
        missing: missing.iter().map(|it| it.reference.to_string()).collect(),
        forward: state.forward.as_ref().map(|forward| ForwardStatus {
            failing: forward.failure.as_ref().map(|error| redact(audience.read(error))),
            unknown_sources: forward.unknown_sources.iter().cloned().collect(),
        }),
        sources: sources(parts, &state, &causes, &missing),
        destinations: destinations(parts, &state, &missing, audience),
    }
}

pub(crate) fn cause(cause: &Cause) -> queuebox_api::status::Cause {
    queuebox_api::status::Cause {
        kind: cause.kind,
        name: cause.name.clone(),
        message: cause.message(),
        reason: cause.why.clone(),
        for_seconds: cause.lasted().map(rounded),
        components: cause.components.clone(),
        messages: cause.messages.clone(),
        blames: Vec::new(),
    }
}

/// References of one object that have no value.
fn missing_of(missing: &[UsedReference], kind: Kind, name: &str) -> Vec<String> {
    let own = missing.iter().filter(|used| used.kind == kind && used.name == name);
    own.map(|used| used.reference.to_string()).collect()
}

fn backlog(state: &WorkerState, audience: Audience) -> Option<Backlog> {
    let (backlog, startable) = (&state.backlog, &state.startable);
    let inbox = backlog.inbox.iter().map(|source| InboxBacklog {
        source: source.source.clone(),
        consumption: source.consumption.as_str().to_owned(),
        pending: signed(source.pending),
        dead: signed(source.dead),
        oldest_pending_age_seconds: seconds(source.oldest_pending_age_us),
    });
    let pull = backlog.pull.iter().map(|(source, backlog)| {
        let states = backlog.states().map(|(state, messages)| PullState {
            state: state.to_owned(),
            messages: signed(messages.count),
            oldest_age_seconds: seconds(messages.oldest_age_us),
        });
        PullBacklog {
            source: source.clone(),
            states: states.into(),
            last_error: causes::handlers::last_error(backlog, audience),
        }
    });
    Some(Backlog {
        outbox: OutboxBacklog {
            pending: signed(backlog.outbox.pending),
            held: Some(signed(backlog.held.messages)).filter(|held| *held > 0),
            for_failing_endpoints: Some(signed(backlog.held.for_failing_endpoints)).filter(|count| *count > 0),
            dead: signed(backlog.outbox.dead),
            oldest_pending_age_seconds: seconds(backlog.outbox.oldest_pending_age_us),
            oldest_due_age_seconds: seconds(backlog.outbox.oldest_due_age_us),
            next_due_in_seconds: Some(backlog.outbox.next_due_in_us).filter(|us| *us > 0).map(seconds),
            late_lanes: Some(state.dispatcher.late_lanes).filter(|lanes| *lanes > 0),
            startable: Some(Startable {
                rows: signed(startable.rows),
                lanes: startable.lanes,
                oldest_age_seconds: rounded(startable.oldest_age),
                more: startable.more,
            }),
        },
        inbox: inbox.collect(),
        pull: pull.collect(),
        counted_seconds_ago: rounded(backlog.counted_at?.elapsed()),
    })
}

pub(crate) fn sources(
    parts: &ManagementParts,
    worker: &WorkerState,
    causes: &[Cause],
    missing: &[UsedReference],
) -> Vec<SourceStatus> {
    let known = (parts.sources)();
    let view = |source: &checked::Source| {
        let (state, why) = causes::source_state(source, causes);
        let note = || known.iter().find(|status| status.name == source.name)?.detail.as_deref();
        let activity = worker.sources.get(&source.name).cloned().unwrap_or_default();
        let count = |outcome: Arrival| activity.events.counts.get(outcome.as_str()).copied().unwrap_or_default();
        SourceStatus {
            name: source.name.clone(),
            kind: source.connector.kind().to_owned(),
            consumption: source.settings.consumption.as_str().to_owned(),
            state,
            detail: why.or_else(note).filter(|_| !source.paused).map(redact),
            missing: missing_of(missing, Kind::Source, &source.name),
            messages: Arrival::ALL.map(|outcome| (outcome.as_str().to_owned(), count(outcome))).into(),
            last_arrival_seconds_ago: activity.history.last_arrival.map(|_| activity.silence().as_secs()),
            lag: activity.events.lag,
            rejects_all: causes::sources::rejects_all(source, worker),
        }
    };
    parts.relay.sources.iter().map(view).collect()
}

fn destinations(
    parts: &ManagementParts,
    state: &WorkerState,
    missing: &[UsedReference],
    audience: Audience,
) -> Vec<DestinationStatus> {
    let view = |destination: &checked::Destination| {
        let found = state.dispatcher.destinations.iter().find(|found| found.name == destination.name);
        let failing = found.and_then(|found| found.failing);
        let elsewhere = found.and_then(|it| worst_trouble(it, state)?.elsewhere);
        let held = elsewhere.or_else(|| held_because(found?, audience));
        let held = held.as_deref().map(redact);
        let last_error = found.and_then(|found| Some(audience.read(&found.last_failure.as_ref()?.0).to_owned()));
        let delivered_before = state.lease.health.delivered_before.contains(&destination.name);
        let unproven = state.lease.health.unproven.contains(&destination.name);
        let state = destination_state(destination, found, state);
        let is_held = matches!(state, DestinationState::Down | DestinationState::Throttled | DestinationState::Paused);
        DestinationStatus {
            name: destination.name.clone(),
            kind: destination.connector.kind().to_owned(),
            state,
            // The same text for as long as nothing changes: the operator copies it into a condition.
            detail: if is_held { held } else { last_error.clone().or(held) },
            last_error,
            failures: failing.map_or(0, |(failures, _)| failures.into()),
            failing_for_seconds: failing.map_or(0.0, |(_, since)| rounded(since.elapsed())),
            missing: missing_of(missing, Kind::Destination, &destination.name),
            queued: found.map_or(0, |found| found.queued),
            in_flight: found.map_or(0, |found| found.in_flight),
            breaker: match found.map_or(0, |found| found.breaker) {
                0 => Breaker::Closed,
                1 => Breaker::HalfOpen,
                _ => Breaker::Open,
            },
            limited_by: found.and_then(|found| found.limited_by).map(|limit| limit.field().to_owned()),
            window: found.map(|found| crate::flow::window(&found.flow)).unwrap_or_default(),
            recent: parts.rates.recent(&destination.name, &parts.metrics),
            unproven,
            delivered_before,
        }
    };
    parts.relay.destinations.iter().map(view).collect()
}

fn signed(count: impl TryInto<i64>) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}

/// Seconds with three decimals.
fn rounded(duration: std::time::Duration) -> f64 {
    seconds(i64::try_from(duration.as_micros()).unwrap_or(i64::MAX))
}

/// Microseconds as seconds, with three decimals.
fn seconds(us: i64) -> f64 {
    #[allow(clippy::cast_precision_loss, reason = "ages far below 2^53 ms")]
    let ms = (us / 1_000) as f64;
    ms / 1_000.0
}
