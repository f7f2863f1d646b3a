//! Finds what keeps messages from moving. `/status`, `/health/ready`, the command line and the log all use this, so
//! they agree.

pub(crate) mod destinations;
pub(crate) mod handlers;
mod held;
pub(crate) mod late;
mod lookups;
pub(crate) mod sources;
#[cfg(test)]
mod tests;
mod watched;

use std::time::Duration;

use queuebox_api::{
    Kind,
    checked::{self, UsedReference},
    status::{CauseKind, NamedMessage, SourceState},
};
use queuebox_core::{Fault, Uuid, message::Consumption, ports::Scope, redact::redact};
use queuebox_engine::{
    late::LATE,
    lease::LeaseState,
    worker::{COUNT_BOUND, WorkerState},
};
use tokio::time::Instant;

use crate::{ManagementParts, Readiness, SourceStatus, audience::Audience, database_check::DatabaseCheck};

/// Something that keeps messages from moving.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cause {
    /// What code decides by. The words are only shown.
    pub kind: CauseKind,
    /// The Source or Destination that it is about.
    pub name: Option<String>,
    /// What is wrong. The words stay the same for as long as it lasts.
    pub what: String,
    /// Since when. `None`: since it was first seen.
    pub since: Option<Instant>,
    /// Whether it begins and ends. Others are counts.
    pub is_timed: bool,
    /// The reason, or what to do.
    pub why: String,
    /// The components of `/health/ready` that are down because of it.
    pub components: Vec<String>,
    /// Some of the messages behind it.
    pub messages: Vec<NamedMessage>,
}

impl Cause {
    pub fn new(kind: CauseKind, what: impl Into<String>, why: impl AsRef<str>) -> Self {
        let (what, why) = (what.into(), redact(why.as_ref()).trim_end_matches(['.', '?']).to_owned());
        Self { kind, name: None, what, since: None, is_timed: true, why, components: Vec::new(), messages: Vec::new() }
    }

    pub fn about(self, name: &str) -> Self {
        Self { name: Some(name.to_owned()), ..self }
    }

    /// Whether it is of one of these kinds, and about this Source or Destination.
    pub fn is(&self, kinds: &[CauseKind], name: &str) -> bool {
        kinds.contains(&self.kind) && self.name.as_deref() == Some(name)
    }

    fn since(self, since: Option<Instant>) -> Self {
        Self { since, ..self }
    }

    fn naming(self, table: Scope, ids: impl IntoIterator<Item = Uuid>) -> Self {
        let named =
            |id: Uuid| NamedMessage { table: table.as_str().to_owned(), id: id.to_string(), ..NamedMessage::default() };
        Self { messages: ids.into_iter().map(named).collect(), ..self }
    }

    fn counted(self) -> Self {
        Self { is_timed: false, ..self }
    }

    fn down(self, components: &[&str]) -> Self {
        Self { components: components.iter().map(|name| (*name).to_owned()).collect(), ..self }
    }

    /// How long it has lasted.
    pub fn lasted(&self) -> Option<Duration> {
        self.since.filter(|_| self.is_timed).map(|since| since.elapsed())
    }

    /// One sentence for users.
    pub fn message(&self) -> String {
        match self.lasted().map(words) {
            Some(lasted) => format!("{} for {lasted}: {}", self.what, self.why),
            None => format!("{}: {}", self.what, self.why),
        }
    }
}

/// A duration in whole seconds, such as `3m 20s`.
pub(crate) fn words(duration: Duration) -> String {
    format!("{:#}", jiff::SignedDuration::from_secs(i64::try_from(duration.as_secs()).unwrap_or(i64::MAX)))
}

/// A snapshot of the worker, and what keeps messages from moving now.
pub(crate) async fn now(
    parts: &ManagementParts,
    database: &DatabaseCheck,
    audience: Audience,
) -> (WorkerState, Vec<Cause>) {
    let unreachable = database.run().await.err();
    let state = (parts.state)();
    let mut causes = find(parts, &state, unreachable.as_ref(), audience);
    parts.cause_log.date(&mut causes);
    (state, causes)
}

/// Everything that keeps messages from moving, causes before their effects. `unreachable`: why the database does not
/// respond, if it was asked.
pub(crate) fn find(
    parts: &ManagementParts,
    state: &WorkerState,
    unreachable: Option<&Fault>,
    audience: Audience,
) -> Vec<Cause> {
    let mut found = Vec::new();
    match *parts.readiness.borrow() {
        Readiness::Ready | Readiness::Unknown => {}
        Readiness::Starting => {
            found.push(
                Cause::new(CauseKind::WorkerStarting, "Worker starting", "it is not ready yet").down(&["process"]),
            );
        }
        Readiness::Stopping => {
            found.push(
                Cause::new(CauseKind::WorkerStopping, "Worker stopping", "another one takes over").down(&["process"]),
            );
        }
    }
    found.extend(watched::database_blocked(state));
    let database = database(&parts.relay.database, state, unreachable, audience);
    // Otherwise everything stalls, and the database's cause says why.
    let has_database = database.is_none();
    found.extend(database.or_else(|| storing(&parts.relay, state, audience)));
    found.extend(state.hazards.iter().map(watched::hazard));
    found.extend(watched::counts_outdated(state).filter(|_| has_database));
    found.extend(watched::migration_pending(state));
    found.extend(missing(&(parts.missing)()));
    found.extend(lanes(&state.lease));
    let known = (parts.sources)();
    for source in &parts.relay.sources {
        let stalled = || watched::source_stalled(source, state).filter(|_| has_database);
        found.extend(self::source(source, &known).or_else(stalled));
    }
    for destination in &parts.relay.destinations {
        let seen = state.dispatcher.destinations.iter().find(|seen| seen.name == destination.name);
        found.extend(
            seen.filter(|_| !destination.settings.paused).and_then(|it| destinations::cause(it, state, audience)),
        );
        found.extend(seen.filter(|_| destination.endpoints().is_none()).into_iter().flat_map(crate::flow::causes));
        found.extend(destinations::paused(destination, seen, audience));
    }
    if let (Some(refused), None) = (&state.dispatcher.refused, &state.dispatcher.failing) {
        found.push(Cause::new(
            CauseKind::OutboxRowsRefused,
            "Database refusing to update outbox messages",
            audience.read(refused),
        ));
    }
    found.extend(state.dispatcher.lookups.iter().flat_map(lookups::causes));
    found.extend(watched::routes_outdated(state));
    found.extend(watched::outbox_stalled(state).filter(|_| has_database));
    found.extend(failing_endpoints(state));
    if has_database {
        late::add(&mut found, &parts.relay, state, &parts.late.get(audience));
    }
    found.extend(state.lease.health.unproven.iter().map(|name| watched::rollout_unproven(name, state)));
    found.extend(state.lease.exceeded_limits.iter().map(watched::exceeded_limit));
    found.extend(held::keys_held(&state.backlog));
    found.extend(inbox(&parts.relay, state, audience));
    // Without the database none of this works, and its own cause says so.
    if unreachable.is_none() {
        if let Some(failure) = state.forward.as_ref().and_then(|forward| Some(audience.read(forward.failure.as_ref()?)))
        {
            found.push(
                Cause::new(CauseKind::ForwardingFailing, "Forwarding of the inbox failing", failure)
                    .down(&["inbox-relay"]),
            );
        }
        if let Some(refused) = state.forward.as_ref().and_then(|forward| Some(audience.read(forward.refused.as_ref()?)))
        {
            found.push(Cause::new(CauseKind::InboxRowsRefused, "Database refusing to forward inbox messages", refused));
        }
        found.extend(watched::forwarding_stalled(state).filter(|_| has_database));
        for failure in &state.retention_failures {
            let cause = |what: &str| Cause::new(CauseKind::RetentionFailing, what, &failure.detail);
            found.push(match failure.has_stopped {
                true => cause("Clean-up of finished messages failing").down(&["retention-service"]),
                false => cause("Clean-up skipping messages"),
            });
        }
    }
    found.extend(state.rejections.iter().filter_map(watched::webhooks_rejected));
    found.extend(parts.relay.sources.iter().flat_map(|source| sources::causes(source, state, audience)));
    found.extend(
        state.unrouted.iter().filter(|(_, it)| it.affects_all()).map(|(name, it)| watched::unrouted(name, it.in_a_row)),
    );
    found.extend((parts.deleted)().into_iter().map(deleted));
    found.extend(dead_letters(state));
    found
}

/// The address without credentials, or `None` if it is secret.
pub(crate) fn address(server: &checked::DatabaseServer) -> Option<String> {
    match server {
        checked::DatabaseServer::Sqlite { path, .. } => Some(path.clone()),
        checked::DatabaseServer::Postgres(server)
        | checked::DatabaseServer::Mysql(server)
        | checked::DatabaseServer::SqlServer(server) => match &server.login {
            checked::DatabaseLogin::Parts { host, port, database, .. } => {
                Some(format!("{}:{}/{}", host.value()?, port.value()?, database.value()?))
            }
            checked::DatabaseLogin::AwsIam { host, port, database, .. } => Some(format!("{host}:{port}/{database}")),
            checked::DatabaseLogin::Url(_) => None,
        },
        _ => None,
    }
}

fn database(
    database: &checked::Database,
    state: &WorkerState,
    unreachable: Option<&Fault>,
    audience: Audience,
) -> Option<Cause> {
    let address = address(&database.server).map(|address| format!(" {address}")).unwrap_or_default();
    let name = format!("Database {}{address}", database.server.kind());
    if let Some(Fault { detail: why, .. }) = unreachable {
        let all = ["database", "outbox-poller", "inbox-relay", "retention-service"];
        return Some(
            Cause::new(CauseKind::DatabaseUnavailable, format!("{name} unavailable"), why)
                .since(state.lease.answered_at)
                .down(&all),
        );
    }
    let lease = state.lease.failing.as_ref().map(|fault| (fault.detail.as_str(), state.lease.answered_at));
    match lease.or_else(|| Some((audience.read(state.dispatcher.failing.as_ref()?), None))) {
        Some((why, since)) => Some(
            Cause::new(CauseKind::DatabaseFailing, format!("{name} failing"), why)
                .since(since)
                .down(&["outbox-poller"]),
        ),
        None if state.lease.fence.is_none() => {
            let why = format!("{name} has not confirmed it yet");
            Some(Cause::new(CauseKind::WorkerNotRegistered, "Worker not registered", why).down(&["outbox-poller"]))
        }
        None => None,
    }
}

/// Messages that return to their senders, or wait at their brokers.
fn storing(relay: &checked::Relay, state: &WorkerState, audience: Audience) -> Option<Cause> {
    let problem = state.storing.as_ref()?;
    let brokers = relay.sources.iter().filter(|source| source.connector.kind() != "http" && !source.paused);
    let components: Vec<String> =
        brokers.map(|source| format!("{}.{}", source.connector.kind(), source.name)).collect();
    let cause = Cause::new(CauseKind::NotStoring, "Received messages not stored", audience.read(&problem.reason))
        .since(Some(problem.since));
    Some(Cause { components, ..cause })
}

fn missing(missing: &[UsedReference]) -> Vec<Cause> {
    let missing: Vec<&UsedReference> = missing.iter().filter(|used| used.is_needed()).collect();
    let mut names: Vec<(Kind, &str)> = missing.iter().map(|used| (used.kind, used.name.as_str())).collect();
    names.dedup();
    let cause = |(kind, name): (Kind, &str)| {
        let own = missing.iter().filter(|used| (used.kind, used.name.as_str()) == (kind, name));
        let own: Vec<String> = own.map(|used| used.reference.to_string()).collect();
        Cause::new(
            CauseKind::SecretMissing,
            format!("{kind} {name} without a secret"),
            format!("{} has no value", own.join(", ")),
        )
        .about(name)
    };
    names.into_iter().map(cause).collect()
}

fn deleted(reference: String) -> Cause {
    let why = format!("{reference} no longer exists; running workers keep its value, but a restart loses it");
    Cause::new(CauseKind::SecretDeleted, "Worker running on a deleted secret", why).counted()
}

/// Messages of lanes that another worker owns.
fn lanes(lease: &LeaseState) -> Vec<Cause> {
    let mut found = Vec::new();
    for owner in &lease.lane_owners {
        let left = words(owner.lease_ends.saturating_duration_since(Instant::now()));
        let lanes = if owner.lanes == 1 { "1 lane".to_owned() } else { format!("{} lanes", owner.lanes) };
        let why = if owner.is_silent {
            format!(
                "its lease was not renewed, so it has probably ended; others take over in {left} (outbox.claimTimeout)"
            )
        } else {
            format!(
                "it gives up a share if it is alive; if it has ended, others take over in {left} (outbox.claimTimeout)"
            )
        };
        found.push(Cause::new(
            CauseKind::WaitingForLanes,
            format!("Waiting for {lanes} of worker {}", owner.worker),
            why,
        ));
    }
    for impaired in &lease.health.impaired {
        let cause = |what| {
            Cause::new(CauseKind::WorkerImpaired, format!("Worker {} {what}", impaired.worker), &impaired.trouble)
        };
        found.push(if impaired.is_aside {
            cause("has left its lanes to others").counted()
        } else {
            cause("failing where others succeed")
        });
    }
    if let Some(reason) = &lease.stand_by {
        found.push(Cause::new(CauseKind::StandingBy, "Worker standing by", reason));
    }
    if lease.claimed_elsewhere > 0 {
        let why =
            format!("{} are being delivered there; their lanes wait until its lease ends", lease.claimed_elsewhere);
        found.push(Cause::new(CauseKind::ClaimedElsewhere, "Messages claimed by another process", why));
    }
    found
}

fn source(source: &checked::Source, known: &[SourceStatus]) -> Option<Cause> {
    let name = &source.name;
    if source.paused {
        return Some(
            Cause::new(CauseKind::SourcePaused, format!("Source {name} paused"), "its manifest says so").about(name),
        );
    }
    let why = match known.iter().find(|status| status.name == *name) {
        Some(status) if status.up => return None,
        Some(status) => status.detail.as_deref().unwrap_or("it does not receive"),
        // Paths of the data port are served as soon as the port is.
        None if source.connector.kind() == "http" => return None,
        None => "it has not started yet",
    };
    let component = format!("{}.{name}", source.connector.kind());
    Some(Cause::new(CauseKind::SourceDown, format!("Source {name} down"), why).about(name).down(&[&component]))
}

/// The state of a source, and why it is down.
pub(crate) fn source_state<'c>(source: &checked::Source, causes: &'c [Cause]) -> (SourceState, Option<&'c str>) {
    match causes.iter().find(|cause| cause.is(&[CauseKind::SourceDown, CauseKind::SourceStalled], &source.name)) {
        _ if source.paused => (SourceState::Paused, None),
        Some(cause) => (SourceState::Down, Some(&cause.why)),
        None => (SourceState::Up, None),
    }
}

fn inbox(relay: &checked::Relay, state: &WorkerState, audience: Audience) -> Vec<Cause> {
    let mut found = Vec::new();
    for source in state.forward.iter().flat_map(|forward| &forward.unknown_sources) {
        let why = "no manifest has this Source any more; add it again, or discard its messages";
        found.push(
            Cause::new(CauseKind::InboxSourceUnknown, format!("Inbox messages of source {source} waiting"), why)
                .about(source),
        );
    }
    let Some(counted_at) = state.backlog.counted_at else { return found };
    found.extend(
        state.backlog.pull.iter().flat_map(|(source, backlog)| handlers::causes(source, backlog, counted_at, audience)),
    );
    for source in &state.backlog.inbox {
        let age = Duration::from_micros(u64::try_from(source.oldest_pending_age_us).unwrap_or_default());
        let is_stranded = source.consumption == Consumption::Push && relay.inbox.forwarding.is_none();
        if !is_stranded || source.pending == 0 || age < LATE {
            continue;
        }
        let why = format!("{} pending; inbox.forwarding.enabled is false, so they are not forwarded", source.pending);
        let what = format!("Inbox messages of source {} not collected", source.source);
        found.push(
            Cause::new(CauseKind::InboxNotCollected, what, why)
                .about(&source.source)
                .since(counted_at.checked_sub(age)),
        );
    }
    found
}

/// Customers' failures are normal, so this is only a count.
fn failing_endpoints(state: &WorkerState) -> Option<Cause> {
    let waiting = state.backlog.held.for_failing_endpoints;
    let is_common = state.dispatcher.destinations.iter().any(|it| it.flow.has_common_failure);
    let others = if is_common { "" } else { "Other endpoints go on. " };
    let why =
        format!("waiting messages: {waiting}. {others}The console and `queuebox explain -f` name those that fail");
    (waiting > 0).then(|| Cause::new(CauseKind::EndpointsFailing, "Customers' endpoints failing", why).counted())
}

fn dead_letters(state: &WorkerState) -> Vec<Cause> {
    let inbox = state.backlog.inbox.iter().map(|source| source.dead).sum();
    let tables = [("outbox", state.backlog.outbox.dead, ""), ("inbox", inbox, " --table inbox")];
    let cause = |(table, dead, option): (&str, u64, &str)| {
        let letters = match dead {
            1 => "1 dead letter".to_owned(),
            // Nobody counts on.
            COUNT_BOUND.. => format!("{COUNT_BOUND} or more dead letters"),
            _ => format!("{dead} dead letters"),
        };
        let why = format!(
            "`queuebox dead-letters list{option}` says why, `queuebox dead-letters replay{option} --code CODE` sends them again"
        );
        (dead > 0).then(|| Cause::new(CauseKind::DeadLetters, format!("{letters} in the {table}"), why).counted())
    };
    tables.into_iter().filter_map(cause).collect()
}
