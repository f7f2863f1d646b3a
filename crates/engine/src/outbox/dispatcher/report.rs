//! What the dispatcher reports: its state, metrics, the log, and `queuebox tail`.

use std::time::Duration;

use queuebox_core::{
    ErrorText, Fault, LaneSet, Uuid,
    ending::Ending,
    message::{DeadCode, Position},
    ports::{
        endpoints::endpoint_of,
        outbox::{DeadLetter, Destinations, Outcome},
    },
};
use tokio::time::Instant;

use super::Dispatcher;
use crate::{
    outbox::{
        LookupState,
        routing::{Routes, Way},
        scheduler::{DestinationState, Failure, Holder, Message, Outgoing, Refusal, Slowdown, Stage},
    },
    tail::{self, Status},
};

/// Changed rows that are remembered. Deleted ones never come back, so they would pile up.
const CHANGED_MAX: usize = 10_000;

/// What users see of a dispatcher.
#[derive(Debug, Clone, Default)]
pub struct DispatcherState {
    /// State of each destination.
    pub destinations: Vec<DestinationState>,
    /// State of the lookups of each destination with endpoints.
    pub lookups: Vec<LookupState>,
    /// Lanes owned.
    pub lanes: u32,
    /// Those of them that have no rows which were written by other routes.
    pub checked_lanes: LaneSet,
    /// The first row that nothing holds back.
    pub first_free_row: Option<Position>,
    /// The number of lanes in which late messages were just delivered.
    pub late_lanes: u32,
    /// Rows of the last minute that no route took.
    pub no_route_per_minute: u64,
    /// Why the last operation of the database failed, while it fails.
    pub failing: Option<ErrorText>,
    /// A row that the database refuses to write, and why.
    pub refused: Option<ErrorText>,
    /// Messages wait because another worker has newer routes.
    pub has_outdated_routes: bool,
    /// How long the oldest running statement has had no response.
    pub unanswered: Duration,
    /// The worker is short of processor time.
    pub is_busy: bool,
}

/// The error that a row gets. Its summary has the code of a dead letter, and the summary of the last failure.
fn error_text(code: Option<DeadCode>, failure: Option<&str>, whole: &str) -> ErrorText {
    let summary = Vec::from_iter(code.map(DeadCode::as_str).into_iter().chain(failure)).join(": ");
    ErrorText::quoting(queuebox_core::redact::redact(&summary), whole)
}

impl Dispatcher {
    /// A row that a user has deleted or cancelled causes no repeat. So the warning waits until the message is sent again.
    pub(super) fn note_changed(&mut self, Message { row, may_have_arrived, .. }: &Message) {
        tracing::debug!(message_id = %row.position.id, "the message was changed or deleted during its attempt");
        if self.changed.len() >= CHANGED_MAX {
            self.changed.clear();
        }
        self.changed.extend(may_have_arrived.then_some(row.position.id));
    }

    pub(super) fn report_lost(&self, id: Uuid, may_have_arrived: bool) {
        self.parts.metrics.claims_lost.with_label_values(&["outbox"]).inc();
        let when = if may_have_arrived { "after it was published; it may be delivered twice" } else { "meanwhile" };
        tracing::warn!(message_id = %id, "another process changed the message {when}");
    }

    pub(super) fn report_refused(&self, Refusal { id, action, fault, pause, .. }: Refusal) {
        self.parts.metrics.process_errors.inc();
        tracing::warn!(
            message_id = %id,
            code = %fault.code,
            retry_in_ms = pause.as_millis(),
            "the database rejects the row of this message: cannot {action}: {fault}"
        );
    }

    /// Empty for the router.
    fn name(&self, destination: usize) -> &str {
        &self.publishers[destination].name
    }

    fn name_of(&self, message: &Message) -> Option<&str> {
        message.holder.destination().map(|to| self.name(to))
    }

    pub(super) fn report_throttling(&mut self, index: usize, until: Instant, now: Instant) {
        let (destination, pause_ms) = (self.name(index), (until - now).as_millis());
        tracing::info!(destination, pause_ms, "delaying all messages of the destination for Retry-After");
        self.show_state(now);
    }

    pub(super) fn report_availability(&mut self, index: usize, held_because: Option<String>, now: Instant) {
        let destination = self.name(index);
        match held_because {
            Some(reason) => tracing::warn!(destination, "destination unavailable, its messages wait: {reason}"),
            None => tracing::info!(destination, "destination available again"),
        }
        self.schedule.look_now(now);
        self.show_state(now);
    }

    /// Counts the messages of one request. They share the lookups of their labels, and one read of the clock.
    pub(super) fn report_request(&self, messages: &[Outgoing<'_>], failure: Option<&Failure>, now: Instant) {
        let Some(first) = messages.first() else { return };
        let (metrics, destination) = (&self.parts.metrics, self.name(first.destination));
        let directory = self.publishers[first.destination].directory.as_ref();
        let is_of_customer =
            |fault: &Fault| fault.is_of_receiver() && directory.is_some_and(|it| it.common_failure().is_none());
        let outcome = match failure {
            None => "success",
            Some(Failure::Attempt(fault)) if is_of_customer(fault) => "endpoint_failure",
            Some(_) => "failure",
        };
        messages.iter().for_each(|message| metrics.processing.observe((now - message.read_at).as_secs_f64()));
        metrics.destination_messages.with_label_values(&[destination, outcome]).inc_by(messages.len() as u64);
        if failure.is_some() {
            return;
        }
        let latency = metrics.latency.with_label_values(&[destination]);
        // Our clock may differ from the database's. That is good enough for a metric.
        let now_us = jiff::Timestamp::now().as_microsecond();
        for message in messages {
            let age_us = message.created_at_us.map_or(0, |created| now_us - created);
            latency.observe(age_us.max(0) as f64 / 1e6);
            tracing::debug!(message_id = %message.row.position.id, destination, "delivered");
            self.tell_tail(message, Status::Sent, None);
        }
        metrics.outbox_messages.with_label_values(&[Status::Sent.as_str()]).inc_by(messages.len() as u64);
    }

    pub(super) fn report_written(&mut self, message: &Message) {
        let (id, destination) = (message.row.position.id, self.name_of(message).unwrap_or_default());
        let endpoint = endpoint_of(message.row.destination.as_deref());
        match &message.stage {
            Stage::Settle(Outcome::Retry { error, .. }) => {
                let failed_attempts = message.row.version.attempt.saturating_add(1);
                let error = error_text(None, message.failure_summary.as_deref(), error);
                tracing::info!(message_id = %id, destination, endpoint, failed_attempts, "delivery failed, retrying: {error}");
                tracing::debug!(message_id = %id, "the whole error: {}", error.whole());
                self.count(message, Status::Failed, Some(error));
            }
            Stage::Settle(Outcome::Postpone { error, .. }) => {
                tracing::debug!(message_id = %id, destination, "delivery postponed: {error}");
            }
            Stage::Settle(Outcome::Dead { error, .. }) => {
                self.report_ending(message, Ending::Dead(DeadCode::of(error)), Some(error));
            }
            Stage::Settle(Outcome::Sent) if message.holder == Holder::Router => {
                self.report_ending(message, Ending::Dropped, None);
            }
            Stage::Settle(Outcome::NoSubscriber) => self.report_ending(message, Ending::NoSubscriber, None),
            Stage::Route(Destinations::Each(_)) => self.report_ending(message, Ending::Copied, None),
            Stage::Move(change) => self.mover.report(change),
            _ => {}
        }
    }

    /// Logs and counts a row that has ended without a delivery.
    fn report_ending(&mut self, message: &Message, ending: Ending, error: Option<&String>) {
        let (id, destination) = (message.row.position.id, self.name_of(message).unwrap_or_default());
        let (endpoint, status) = (endpoint_of(message.row.destination.as_deref()), Status::from(ending));
        let whole = error.filter(|_| status == Status::Dead);
        let error = whole.map(|whole| error_text(DeadCode::of(whole), message.failure_summary.as_deref(), whole));
        match (ending, &error) {
            (Ending::Dead(Some(DeadCode::Expired | DeadCode::EndpointDisabled)), _) | (_, None) => {
                tracing::debug!(message_id = %id, destination, endpoint, ending = ending.as_str(), error = whole, "message has ended");
            }
            (_, Some(error)) => {
                let topic = (ending == Ending::Dead(Some(DeadCode::NoRoute))).then_some(&message.row.topic);
                tracing::warn!(message_id = %id, destination, endpoint, topic, "message is a dead letter: {error}");
                tracing::debug!(message_id = %id, "the whole error: {}", error.whole());
            }
        }
        let label =
            if let Ending::Dead(Some(code @ DeadCode::Expired)) = ending { code.as_str() } else { status.as_str() };
        self.parts.metrics.outbox_messages.with_label_values(&[label]).inc();
        self.tell_tail(message, status, error);
        if ending == Ending::Dead(Some(DeadCode::NoRoute)) {
            self.no_route.0 += 1;
        }
    }

    fn count(&self, message: &Message, status: Status, error: Option<ErrorText>) {
        self.parts.metrics.outbox_messages.with_label_values(&[status.as_str()]).inc();
        self.tell_tail(message, status, error);
    }

    fn tell_tail(&self, message: &Message, status: Status, error: Option<ErrorText>) {
        if self.parts.tail.is_watched() {
            self.parts.tail.tell(tail::Outcome {
                at_us: jiff::Timestamp::now().as_microsecond(),
                status,
                message_id: message.row.position.id,
                topic: Some(message.row.topic.clone()),
                key: message.row.key.clone(),
                destination: self.name_of(message).map(str::to_owned),
                endpoint: endpoint_of(message.row.destination.as_deref()).map(str::to_owned),
                attempt: message.row.version.attempt,
                created_at_us: message.created_at_us,
                error,
            });
        }
    }

    /// Messages that are dead because of crashes were never in memory here.
    pub(super) fn report_dead_letters(&mut self, rows: Vec<DeadLetter>) {
        let mut routes = Routes::new(self.parts.config.clone());
        for row in rows {
            let endpoint = endpoint_of(row.destination.as_deref()).map(str::to_owned);
            let destination = match routes.way(&row.topic, row.destination.as_deref(), true) {
                Way::One { destination, .. } => Some(self.name(destination).to_owned()),
                _ => row.destination,
            };
            self.parts.tail.tell(tail::Outcome {
                at_us: jiff::Timestamp::now().as_microsecond(),
                status: Status::Dead,
                message_id: row.id,
                topic: Some(row.topic),
                key: row.key,
                destination,
                endpoint,
                attempt: row.attempt,
                created_at_us: Some(row.created_at_us),
                error: Some(error_text(DeadCode::of(&row.error), None, &row.error)),
            });
        }
    }

    pub(super) fn show_state(&mut self, now: Instant) {
        self.show_state_at = now + Duration::from_millis(200);
        let (metrics, scheduler, (no_route, trail)) = (&self.parts.metrics, &self.scheduler, &mut self.no_route);
        let is_busy = self.processor.is_busy(now);
        let (mut destinations, first_free_row) = scheduler.status(is_busy, now);
        for (state, publisher) in destinations.iter_mut().zip(&self.publishers) {
            if let Some(failure) = publisher.directory.as_ref().and_then(|it| it.common_failure()) {
                state.set_common_failure(&failure, now);
            }
        }
        for destination in &destinations {
            let label = &[destination.name.as_str()];
            metrics.queue_depth.with_label_values(label).set(i64::try_from(destination.queued).unwrap_or(i64::MAX));
            metrics.paused.with_label_values(label).set(destination.is_paused.into());
            metrics.breaker.with_label_values(label).set(destination.breaker);
            let (flow, signed) = (&destination.flow, |count: usize| i64::try_from(count).unwrap_or(i64::MAX));
            metrics.window.with_label_values(label).set(signed(flow.window));
            metrics.groups_held.with_label_values(label).set(signed(flow.held_groups));
            for reason in Slowdown::ALL {
                metrics
                    .slowed
                    .with_label_values(&[label[0], reason.code()])
                    .set((flow.slowdown == Some(reason)).into());
            }
        }
        metrics.scan_age.set((now - scheduler.sweep_began()).as_secs_f64());
        trail.record(*no_route, now);
        let (failing, refused) = (self.schedule.failing.clone().map(|(why, _)| why), scheduler.refusal());
        self.parts.state.send_replace(DispatcherState {
            has_outdated_routes: self.scheduler.is_held_by_outdated_routes(),
            destinations,
            lookups: self.parts.directories.states(),
            lanes: scheduler.lanes().active().len(),
            checked_lanes: scheduler.checked_lanes(),
            first_free_row,
            late_lanes: self.late_lanes.count(scheduler.lanes().active(), now),
            no_route_per_minute: *no_route - trail.earlier(),
            failing: failing
                .or_else(|| self.parts.directories.problem().map(ErrorText::from))
                .or_else(|| refused.clone().filter(|_| scheduler.refuses_many())),
            refused,
            unanswered: self.unanswered(now),
            is_busy,
        });
    }
}
