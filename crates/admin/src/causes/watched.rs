//! Causes that no failing operation reveals: what the worker's watchers have found.

use std::time::Duration;

use queuebox_api::{checked, status::CauseKind};
use queuebox_core::ports::{
    Scope,
    schema::{Hazard, HazardKind},
};
use queuebox_engine::{
    lease::{CountedLimit, ExceededLimit},
    source_events::{Recent, Rejections},
    worker::WorkerState,
};
use tokio::time::Instant;

use super::{Cause, words};

/// A statement that takes this long is not just slow.
const UNANSWERED: Duration = Duration::from_secs(15);

pub(super) fn exceeded_limit(ExceededLimit { destination, limit, detail }: &ExceededLimit) -> Cause {
    let what = format!("Too many workers for Destination {destination}");
    let kind = match limit {
        CountedLimit::MaxInFlight => CauseKind::MaxInFlightExceeded,
        CountedLimit::Burst => CauseKind::BurstExceeded,
    };
    Cause::new(kind, what, detail).about(destination).counted()
}

pub(super) fn hazard(hazard: &Hazard) -> Cause {
    let (kind, what) = match hazard.kind {
        HazardKind::RowsHidden => (CauseKind::RowsHidden, "Rows hidden from the worker"),
        HazardKind::RowsDeleted => (CauseKind::RowsDeleted, "Rows deleted before their delivery"),
        HazardKind::SharedInbox => (CauseKind::SharedInbox, "Inbox shared with another Relay"),
        HazardKind::OtherTables => (CauseKind::OtherTables, "Second set of tables found"),
        HazardKind::SequenceUnordered => (CauseKind::SequenceUnordered, "Order of messages at risk"),
        HazardKind::LocalTimes => (CauseKind::LocalTimes, "Messages may leave early or late"),
        HazardKind::SequenceBehind => (CauseKind::SequenceBehind, "Sequence behind waiting messages"),
        HazardKind::TriggerBroken => (CauseKind::TriggerBroken, "Trigger broken"),
        HazardKind::DatabaseFull => (CauseKind::DatabaseFull, "Database refusing new connections"),
        HazardKind::TriggerUnchecked => (CauseKind::TriggerUnchecked, "Trigger not checked"),
        HazardKind::TriggerOutdated => (CauseKind::TriggerOutdated, "Trigger outdated"),
        HazardKind::NumbersRounded => (CauseKind::NumbersRounded, "Long numbers are rounded"),
    };
    let cause = Cause::new(kind, what, format!("{}; {}", hazard.detail, hazard.fix));
    if hazard.is_blocking { cause.down(&["outbox-poller"]) } else { cause.counted() }
}

/// Every rollout of new routes has this for a moment, so it makes no worker unhealthy.
pub(super) fn routes_outdated(state: &WorkerState) -> Option<Cause> {
    let own = state.lease.fence.as_ref().filter(|_| state.dispatcher.has_outdated_routes).map(|it| &it.worker);
    let worker = own.or(state.lease.health.outdated_elsewhere.as_ref())?;
    let why = format!(
        "worker {worker} has older routes than another, so messages that it would drop or cannot route block \
         their keys; give it the same manifests, or stop it"
    );
    Some(Cause::new(CauseKind::RoutesOutdated, "Routes outdated", why))
}

/// A quiet Relay has this after every rollout, so it makes no worker unhealthy.
pub(super) fn rollout_unproven(name: &str, state: &WorkerState) -> Cause {
    let fails = state.dispatcher.destinations.iter().any(|it| it.name == name && it.failing.is_some());
    let why = if fails && state.lease.health.delivered_before.contains(name) {
        "every attempt has failed, and the workers before it were delivering; revert the change"
    } else {
        "no message has reached it yet"
    };
    Cause::new(CauseKind::RolloutUnproven, format!("Destination {name} unproven since the rollout"), why)
        .about(name)
        .counted()
}

pub(super) fn database_blocked(state: &WorkerState) -> Option<Cause> {
    let why = format!("statements wait for {}", state.waits.blocker.as_ref()?);
    Some(Cause::new(CauseKind::DatabaseBlocked, "Database blocked", why).down(&["outbox-poller"]))
}

pub(super) fn counts_outdated(state: &WorkerState) -> Option<Cause> {
    let why = "the database does not respond to the count, so messages may wait unseen; look for a lock or an overload";
    Some(Cause::new(CauseKind::CountsOutdated, "Backlog not counted", why).since(Some(state.waits.uncounted_since?)))
}

/// It holds no message back, so it must not count as the reason for a late one.
pub(super) fn migration_pending(state: &WorkerState) -> Option<Cause> {
    let why = format!("{}; the worker uses the tables as they are", state.migration.as_ref()?);
    Some(Cause::new(CauseKind::MigrationPending, "Migration pending", why).counted())
}

/// The reasons stay the same while the stall lasts, because the operator copies them into a condition.
pub(super) fn outbox_stalled(state: &WorkerState) -> Option<Cause> {
    let (why, since) = if state.dispatcher.unanswered >= UNANSWERED {
        let why = "the database has not answered a statement; another transaction may hold a lock on the outbox";
        (why.to_owned(), Instant::now().checked_sub(state.dispatcher.unanswered))
    } else {
        let stall = state.outbox_stall.as_ref()?;
        let to = stall.destination.as_ref().map(|name| format!(" to {name}")).unwrap_or_default();
        let why = format!(
            "message {}{to} is due and has no reason to wait, but it stays pending; look at its row, and run \
             `queuebox doctor`",
            stall.message
        );
        (why, Some(stall.since))
    };
    let cause = Cause::new(CauseKind::OutboxStalled, "Delivery stalled", why).since(since).down(&["outbox-poller"]);
    Some(cause.naming(Scope::Outbox, state.outbox_stall.as_ref().map(|stall| stall.message)))
}

pub(super) fn forwarding_stalled(state: &WorkerState) -> Option<Cause> {
    let why = "the oldest due message stays pending; a trigger may undo its update, or another transaction may hold a \
               lock on the inbox or the outbox";
    let cause = Cause::new(CauseKind::ForwardingStalled, "Forwarding of the inbox stalled", why);
    Some(cause.since(Some(state.forward_stall?)).down(&["inbox-relay"]))
}

pub(super) fn source_stalled(source: &checked::Source, state: &WorkerState) -> Option<Cause> {
    let (name, stall) = (&source.name, state.source_stalls.get(&source.name)?);
    let why = match &state.storing {
        Some(problem) => format!("messages wait at the broker, and the inbox takes none: {}", problem.reason),
        None => "messages wait at the broker, but none is stored; look at the consumer there".to_owned(),
    };
    let cause = Cause::new(CauseKind::SourceStalled, format!("Source {name} stalled"), why).about(name);
    Some(cause.since(Some(stall.since)).down(&[&format!("{}.{name}", source.connector.kind())]))
}

/// Anyone can send a wrong request, so this never makes a worker unhealthy. Failed inserts have causes of their own:
/// one while they fail, and one for the webhooks that were given up.
pub(super) fn webhooks_rejected(rejections: &Rejections) -> Option<Cause> {
    let Rejections { source, status, reasons: Recent { count, last: reason, last_at } } = rejections;
    let webhooks = if *count == 1 { "1 webhook".to_owned() } else { format!("{count} webhooks") };
    let of = source.as_ref().map(|name| format!(" of Source {name}")).unwrap_or_default();
    let what = format!("{webhooks}{of} rejected with {status}, the last one {} ago", words(last_at.elapsed()));
    let cause = Cause::new(CauseKind::WebhooksRejected, what, reason).counted();
    (*status != 500).then(|| Cause { name: source.clone(), ..cause })
}

pub(super) fn unrouted(name: &str, in_a_row: u64) -> Cause {
    let why = format!(
        "RabbitMQ has dropped the last {in_a_row}, and they count as sent because mandatory is false; check the exchange and \
         its bindings, then replay that period with `queuebox dead-letters replay --state sent`"
    );
    Cause::new(CauseKind::MessagesUnrouted, format!("Messages of Destination {name} reach no queue"), why)
        .about(name)
        .counted()
}
