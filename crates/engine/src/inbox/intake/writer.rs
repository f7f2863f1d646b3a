//! Stores the rows of one source: tries again what has failed, compares duplicates, and counts the outcomes.

use std::{sync::Arc, time::Duration};

use queuebox_core::{
    Class, Fault, Uuid,
    message::DeadCode,
    ports::{Admission, Admitted, source::Refusal},
    retry::Backoff,
};
use tokio::time::{Instant, timeout_at};

use super::{
    IntakeParts, Mode, SourceConfig,
    admissions::{Answered, Commit, weight},
    candidate::{Candidate, Role, no_response},
    final_keys,
    key_conflict::{self, Compared},
    reduce::reduce,
    unstorable,
};
use crate::inbox::{
    attributes::Warnings,
    observer::{Arrival, InboxEvent, Rejection},
};

/// Pauses between tries of a broker's store (contract 6.7).
const BROKER_PAUSE: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(10));

/// Pauses between tries while an HTTP sender waits.
const HTTP_PAUSE: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_millis(500));

/// How long the rows of one call are tried.
#[derive(Debug, Clone, Copy)]
pub(super) struct Patience {
    /// A row that has failed is tried again until this time.
    pub(super) retry_until: Instant,
    /// A try is abandoned at this time. A broker has none, and waits as long as the database takes.
    pub(super) wait_until: Option<Instant>,
}

/// The writes of one source. Its functions leave their results in [`Candidate::outcome`].
pub(super) struct Writer {
    pub(super) config: Arc<SourceConfig>,
    pub(super) parts: IntakeParts,
    pub(super) mode: Mode,
    pub(super) warnings: Warnings,
}

/// What a try means for one row.
enum Step {
    Done(Admission),
    /// The row was changed so that the database may take it, and is tried again at once.
    Changed,
    /// It was not stored, for a reason that may pass. A suspect may itself be the cause.
    Failed {
        fault: Fault,
        is_suspect: bool,
    },
}

/// The places of the rows that a try leaves open.
#[derive(Default)]
struct Round {
    changed: Vec<usize>,
    failed: Vec<usize>,
    suspects: Vec<usize>,
}

impl Writer {
    /// Stores independent rows in chunks that fit into a flush. After a chunk with a failure the rest is not tried: it
    /// must not overtake.
    pub(super) async fn store_each(&self, mut rest: &mut [&mut Candidate], patience: Patience) {
        while !rest.is_empty() {
            let (chunk, behind) = rest.split_at_mut(self.chunk_length(rest));
            self.store(chunk, Commit::Shared, patience).await;
            if let Some(failed) = chunk.iter().find(|candidate| candidate.is_open()) {
                for candidate in behind.iter_mut().filter(|candidate| candidate.is_open()) {
                    candidate.outcome = Some(failed.admission());
                }
                return;
            }
            rest = behind;
        }
    }

    /// Stores the rows of one webhook, all or none.
    pub(super) async fn store_together(&self, candidates: &mut [&mut Candidate], patience: Patience) {
        let commit = if candidates.len() == 1 { Commit::Shared } else { Commit::Together };
        self.store(candidates, commit, patience).await;
        if commit == Commit::Together
            && self.config.settings.keeps_invalid_elements
            && candidates.iter().any(|it| it.is_refused())
        {
            // The database does not say which row it refuses, so each gets its own outcome.
            candidates.iter_mut().filter(|it| it.is_refused()).for_each(|it| it.outcome = None);
            Box::pin(self.store_each(candidates, patience)).await;
        }
    }

    /// How many of `candidates` make the next flush: one at least.
    fn chunk_length(&self, candidates: &[&mut Candidate]) -> usize {
        let limits = self.parts.admissions.limits();
        let mut bytes = 0;
        let fitting = candidates.iter().take(limits.flush_rows_max).take_while(|candidate| {
            bytes += weight(&candidate.row);
            bytes <= limits.flush_bytes_max
        });
        fitting.count().max(1)
    }

    async fn store(&self, candidates: &mut [&mut Candidate], commit: Commit, patience: Patience) {
        let mut open: Vec<usize> = (0..candidates.len()).filter(|place| candidates[*place].is_open()).collect();
        let mut pauses = if self.config.kind.is_broker() { BROKER_PAUSE } else { HTTP_PAUSE };
        // A webhook has no later messages that could overtake it, and no former key.
        let mut has_final_keys = !self.config.kind.is_broker();
        while !open.is_empty() {
            let trying = async {
                if !has_final_keys {
                    if let Err(fault) = final_keys::choose(&self.config, &self.parts.admissions, candidates).await {
                        return self.fail_all(candidates, &open, &fault);
                    }
                    has_final_keys = true;
                }
                self.try_once(candidates, &open, commit).await
            };
            let round = match patience.wait_until {
                Some(deadline) => timeout_at(deadline, trying).await,
                None => Ok(trying.await),
            };
            let Ok(round) = round else {
                for candidate in candidates {
                    candidate.outcome.get_or_insert_with(no_response);
                }
                return;
            };
            let has_changed = !round.changed.is_empty();
            // What may be the cause goes last, so that it keeps nothing else out again.
            open = [round.changed, round.failed, round.suspects].concat();
            if has_changed || open.is_empty() {
                continue;
            }
            let pause = self.parts.ids.with_rng(|rng| pauses.pause_with(rng));
            if Instant::now() + pause > patience.retry_until
                || self.parts.stop.run_until_cancelled(tokio::time::sleep(pause)).await.is_none()
            {
                return;
            }
        }
    }

    async fn try_once(&self, candidates: &mut [&mut Candidate], open: &[usize], commit: Commit) -> Round {
        let mut round = Round::default();
        let mut inserted = Vec::with_capacity(open.len());
        for &place in open {
            match self.check_erasure(candidates[place]).await {
                Some(step) => self.record(step, candidates[place], place, &mut round),
                None => inserted.push(place),
            }
        }
        if inserted.is_empty() {
            return round;
        }
        // A try that is abandoned at its deadline gets no rows back, so the queue gets copies. They share the payload.
        let rows = inserted.iter().map(|place| candidates[*place].row.clone()).collect();
        let answers = self.parts.admissions.admit_as(rows, commit).await;
        for (place, Answered { answer, stored_digest, follows_failure, .. }) in inserted.into_iter().zip(answers) {
            let candidate = &mut *candidates[place];
            let step = match answer {
                Ok(Admitted::New(_)) => Step::Done(self.stored(candidate)),
                Ok(Admitted::Duplicate) => self.duplicate(candidate, stored_digest.as_deref(), follows_failure).await,
                Ok(Admitted::Refused(fault)) => self.refused(candidate, fault, commit),
                Ok(Admitted::Collision(fault)) => {
                    tracing::error!(source = self.config.name, %fault, "the collation of the inbox treats different idempotency keys as equal");
                    Step::Done(Admission::Failed(fault))
                }
                Err(missed) => Step::Failed { fault: missed.fault, is_suspect: missed.is_suspect },
            };
            self.record(step, candidate, place, &mut round);
        }
        round
    }

    /// The round in which no row came as far as its insert.
    fn fail_all(&self, candidates: &mut [&mut Candidate], open: &[usize], fault: &Fault) -> Round {
        let mut round = Round::default();
        for &place in open {
            self.record(Step::Failed { fault: fault.clone(), is_suspect: false }, candidates[place], place, &mut round);
        }
        round
    }

    /// Records the result of a try for the candidate at `place`.
    fn record(&self, step: Step, candidate: &mut Candidate, place: usize, round: &mut Round) {
        match step {
            Step::Done(admission) => candidate.outcome = Some(admission),
            Step::Changed => round.changed.push(place),
            Step::Failed { fault, is_suspect } => {
                if self.warnings.may("store") {
                    tracing::warn!(source = self.config.name, %fault, "cannot store message");
                }
                candidate.outcome = Some(Admission::Failed(fault));
                let group = if is_suspect { &mut round.suspects } else { &mut round.failed };
                group.push(place);
            }
        }
    }

    /// Keeps out a refused webhook that has the key of an erased message, or may have it. Its dead letter would bring
    /// the content back. Returns `None` for a row that may be inserted.
    async fn check_erasure(&self, candidate: &Candidate) -> Option<Step> {
        let key = candidate.event_key()?;
        match self.parts.admissions.inbox().stored_message(&self.config.name, key).await {
            Ok(Some(stored)) if stored.is_erased => Some(Step::Done(self.repeats_erased(stored.id))),
            Ok(_) => None,
            // No message has a key that the database cannot hold.
            Err(fault) if fault.class == Class::Refused => None,
            Err(fault) => Some(Step::Failed { fault, is_suspect: false }),
        }
    }

    /// Decides about a row whose key is known. `stored_digest` is that of the stored row, if the flush has read it.
    async fn duplicate(&self, candidate: &mut Candidate, stored_digest: Option<&str>, follows_failure: bool) -> Step {
        let is_proven =
            candidate.evidence.as_ref().is_none_or(|it| stored_digest.is_some_and(|digest| it.matches(digest)));
        // After a failed try, the stored row may be the candidate itself.
        if is_proven && !follows_failure && candidate.outcome.is_none() {
            return Step::Done(self.repeat(candidate));
        }
        let inbox = self.parts.admissions.inbox();
        let stored = match inbox.stored_message(&self.config.name, &candidate.row.idempotency_key).await {
            Ok(stored) => stored,
            Err(fault) => return Step::Failed { fault, is_suspect: false },
        };
        match key_conflict::compare(&self.config, candidate, stored.as_ref()) {
            Compared::Same => Step::Done(self.stored(candidate)),
            Compared::Repeat => Step::Done(self.repeat(candidate)),
            Compared::Conflict => Step::Changed,
            Compared::Erased(id) => Step::Done(self.repeats_erased(id)),
        }
    }

    /// Decides about a row that this database will never take. A sender of HTTP is told so. Of a broker's message ever less
    /// is stored, until it is taken.
    fn refused(&self, candidate: &mut Candidate, fault: Fault, commit: Commit) -> Step {
        let refusal =
            || Step::Done(Admission::Refused { kind: Refusal::BadAttribute, reason: fault.whole().to_owned() });
        if self.mode.takes_unstorable() && unstorable::store_as_bytes(candidate) {
            return Step::Changed;
        }
        if matches!(candidate.role, Role::RefusedWebhook { .. }) {
            return if reduce(&mut candidate.row, &fault) { Step::Changed } else { refusal() };
        }
        if commit == Commit::Together && self.config.settings.keeps_invalid_elements {
            return refusal();
        }
        if !self.config.kind.is_broker() {
            self.count(&InboxEvent::Rejected(Rejection::ExtractionFailed));
            // Otherwise only the sender would learn of a constraint.
            tracing::warn!(source = %self.config.name, code = %fault.code, "the database refuses a webhook: {fault}");
            if !self.config.settings.keeps_invalid_elements {
                return refusal();
            }
        }
        if reduce(&mut candidate.row, &fault) { Step::Changed } else { Step::Done(Admission::Failed(fault)) }
    }

    /// Counts a new row, and returns the response for its sender.
    fn stored(&self, candidate: &Candidate) -> Admission {
        let source = self.config.name.as_str();
        let id = candidate.row.id;
        match (&candidate.role, &candidate.row.dead) {
            (Role::DoubtfulRepeat { difference }, _) => return self.doubtful(id, difference),
            (Role::RefusedWebhook { reason, .. }, _) => {
                if self.warnings.may("refused") {
                    tracing::warn!(inbox_id = %id, source, "refused webhook is kept as a dead letter");
                }
                self.report_refusal(&reason.as_str().into(), true);
                self.arrived(Arrival::DeadLetter);
            }
            (role, Some(reason)) => {
                let code = DeadCode::of(reason).map(DeadCode::as_str).unwrap_or_default();
                tracing::warn!(inbox_id = %id, source, "received message is a dead letter: {code}");
                tracing::debug!(inbox_id = %id, "the whole error: {reason}");
                // An invalid element was counted when it was found.
                if !self.config.settings.keeps_invalid_elements {
                    self.count(&InboxEvent::Rejected(rejection_of(reason)));
                }
                if !matches!(role, Role::Part) {
                    self.arrived(Arrival::DeadLetter);
                }
            }
            (_, None) => {
                self.count(&InboxEvent::Stored);
                self.arrived(Arrival::Stored);
            }
        }
        Admission::Stored(id)
    }

    pub(super) fn repeat(&self, candidate: &Candidate) -> Admission {
        if let Role::RefusedWebhook { reason, .. } = &candidate.role {
            self.report_refusal(&reason.as_str().into(), true);
            self.count(&InboxEvent::RefusedAgain { source: &self.config.name });
        } else {
            self.count(&InboxEvent::Duplicate);
        }
        if !matches!(candidate.role, Role::Part) {
            self.arrived(Arrival::Repeat);
        }
        Admission::Duplicate
    }

    /// Counts a message that is not kept because it has the key of the erased message `id`.
    fn repeats_erased(&self, id: Uuid) -> Admission {
        self.doubtful(id, "it has the key of an erased message, so it was not kept")
    }

    fn doubtful(&self, id: Uuid, difference: &str) -> Admission {
        let source = self.config.name.as_str();
        if self.warnings.may("doubtful") {
            tracing::warn!(inbox_id = %id, source, difference, "received message is a doubtful repeat, and is not passed on");
        }
        self.count(&InboxEvent::Duplicate);
        self.count(&InboxEvent::DoubtfulRepeat { source, id, difference });
        self.arrived(Arrival::DoubtfulRepeat);
        Admission::Duplicate
    }

    pub(super) fn report_refusal(&self, reason: &queuebox_core::ErrorText, is_kept: bool) {
        self.count(&InboxEvent::WebhookRefused { source: &self.config.name, reason, is_kept });
    }

    pub(super) fn count(&self, event: &InboxEvent<'_>) {
        self.parts.observer.observe(event);
    }

    /// Counts what became of a message. This is called once for each.
    pub(super) fn arrived(&self, outcome: Arrival) {
        self.count(&InboxEvent::Arrived { source: &self.config.name, outcome });
    }
}

/// How a row that is stored dead is counted.
fn rejection_of(error: &str) -> Rejection {
    if DeadCode::Rejected.begins(error) { Rejection::TransformFailed } else { Rejection::ExtractionFailed }
}
