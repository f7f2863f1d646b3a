//! The way in, the same for HTTP and brokers: filter → attributes → transform → store (contract 6.1, steps 6 to 10).
//!
//! ```text
//!   Received ──filter──► attributes ──transform──► Candidate ──Writer──► Admissions ──► Inbox
//!               │            │            │                      │
//!            Filtered     Refused      Refused         Stored, Duplicate, Failed
//!                       (HTTP: see `refused`)          (HTTP: see `late`)
//! ```
//!
//! Invariants:
//! - Every message is stored, filtered, a known repeat or a dead letter. A webhook that is none of these is counted.
//! - An answer of `Stored` or `Duplicate` comes after the commit of the row that it speaks of.
//! - A broker message is answered with a row, or not at all: one that cannot be used becomes one dead row, or
//!   several if it is too large for one.
//! - Rows are stored in the order of the batch; behind one that cannot be stored now, those of its aggregate wait.

pub mod admissions;
mod binary;
mod body_format;
mod candidate;
mod cloud_event;
pub mod config;
mod crashes;
pub(crate) mod delivery;
mod difference;
mod evidence;
mod final_keys;
mod form;
mod kept_body;
mod key_conflict;
mod late;
mod prepare;
mod reduce;
mod refused;
mod replay;
mod split;
mod stored_headers;
mod storing;
mod streams;
mod too_large;
mod unpack;
mod unstorable;
mod webhook;
mod webhook_crashes;
mod writer;

use std::{borrow::Cow, sync::Arc};

use async_trait::async_trait;
use futures::StreamExt as _;
use queuebox_core::{
    Fault,
    ports::{Admission, Intake, Received, Record, source::RemovedReader},
};
use tokio::{sync::Semaphore, time::Instant};
use tokio_util::sync::CancellationToken;

pub use self::{
    admissions::{AdmissionLimits, Admissions},
    config::{IntakeSettings, KeyFallback, KeyRule, Origins, PublishTime, SourceConfig, SourceKind, StoreLimits},
    kept_body::{Found, KeptBody},
    replay::WebhookReplay,
    storing::{StoreProblem, Storing},
};
use self::{
    candidate::Candidate,
    late::LateWebhooks,
    prepare::Prepared,
    writer::{Patience, Writer},
};
pub(crate) use self::{evidence::BODY_DIGEST, prepare::render_topic};
use crate::{
    ids::Ids,
    inbox::{
        attributes::{Reader, Warnings},
        forward::Outages,
        observer::{InboxEvent, InboxObserver, Rejection},
    },
    spans::{self, Begin, Span, Step, Tracer},
};

/// This many messages of a batch are read and transformed at the same time.
const PREPARED_AT_ONCE: usize = 16;

/// What the sources of a worker share.
#[derive(Clone)]
pub struct IntakeParts {
    /// The queue in front of the inbox.
    pub admissions: Admissions,
    /// Is told of the webhooks that wait for the inbox.
    pub outages: Outages,
    /// Makes ids.
    pub ids: Arc<Ids>,
    /// Counts.
    pub observer: Arc<dyn InboxObserver>,
    /// Where spans go.
    pub tracer: Tracer,
    /// When it is cancelled, a store that fails is not tried again.
    pub stop: CancellationToken,
}

/// Where the messages of an intake come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// From a sender or a broker.
    Receiving,
    /// From the dead letters of refused webhooks.
    Replaying { takes_unstorable: bool },
}

impl Mode {
    /// Whether JSON that the database cannot hold is taken instead of refused.
    fn takes_unstorable(self) -> bool {
        self == Self::Replaying { takes_unstorable: true }
    }
}

/// The intake of one source.
pub struct SourceIntake {
    config: Arc<SourceConfig>,
    reader: Reader,
    writer: Arc<Writer>,
    late: LateWebhooks,
    /// There is an expression or a transform.
    evaluates: bool,
    parts: IntakeParts,
    warnings: Warnings,
    /// Limits the requests whose elements are held as rows.
    unpacking: Semaphore,
    webhook_marks: webhook_crashes::WebhookMarks,
}

impl SourceIntake {
    /// The intake of the source that `config` describes.
    pub fn new(config: SourceConfig, parts: IntakeParts) -> Self {
        Self::in_mode(config, parts, Mode::Receiving)
    }

    fn in_mode(mut config: SourceConfig, parts: IntakeParts, mode: Mode) -> Self {
        // What the stage makes is stored, so it has to be storable.
        if let Some(transform) = &mut config.transform {
            transform.bounds.json = config.limits.json;
        }
        let origins = [&config.idempotency_key, &config.aggregate_id, &config.event_type];
        let evaluates = config.transform.is_some() || origins.iter().any(|origins| origins.expression.is_some());
        let unpacking = Semaphore::new(unpack::REQUESTS_AT_ONCE);
        let config = Arc::new(config);
        let writer =
            Arc::new(Writer { config: config.clone(), parts: parts.clone(), mode, warnings: Warnings::default() });
        Self {
            reader: Reader::new(&config, parts.ids.clone(), parts.observer.clone()),
            late: LateWebhooks::new(writer.clone()),
            writer,
            config,
            evaluates,
            parts,
            warnings: Warnings::default(),
            unpacking,
            webhook_marks: Default::default(),
        }
    }

    /// The source as configured.
    pub fn config(&self) -> &SourceConfig {
        &self.config
    }

    /// Prepares a batch in order. Only what waits for expressions is worth doing side by side.
    async fn prepare_all(&self, batch: Vec<Received>) -> Vec<Prepared> {
        if self.evaluates && batch.len() > 1 {
            let prepared = futures::stream::iter(batch).map(|received| self.prepare(received));
            return prepared.buffered(PREPARED_AT_ONCE).collect().await;
        }
        let mut prepared = Vec::with_capacity(batch.len());
        for received in batch {
            prepared.push(self.prepare(received).await);
        }
        prepared
    }

    /// Begins the spans of rows; what is stored with a row is the context in which it was received.
    fn spans(&self, rows: &mut [Candidate], began_at_us: Option<i64>) -> Vec<Box<dyn Span>> {
        let Some(tracer) = &self.parts.tracer else { return Vec::new() };
        let begin = |Candidate { row, .. }: &mut Candidate| {
            let span = tracer.begin(Begin {
                step: Step::Receive,
                peer: &self.config.name,
                kind: self.config.kind.as_str(),
                parent: row.trace_parent.as_deref(),
                message_id: row.id,
                topic: row.topic.as_deref(),
                attempt: 0,
                began_at_us,
            });
            row.trace_parent = Some(span.context());
            span
        };
        rows.iter_mut().map(begin).collect()
    }

    fn count(&self, event: &InboxEvent<'_>) {
        self.parts.observer.observe(event);
    }

    /// Stores the rows of a broker's messages, and ends their spans.
    async fn store(&self, mut candidates: Vec<Candidate>, spans: Vec<Box<dyn Span>>) -> Vec<Admission> {
        let patience = Patience { retry_until: Instant::now() + self.config.store_within, wait_until: None };
        self.writer.store_each(&mut Vec::from_iter(&mut candidates), patience).await;
        let admissions: Vec<Admission> = candidates.iter().map(Candidate::admission).collect();
        self.conclude(spans, &admissions);
        admissions
    }

    /// Ends the spans of rows, and counts the rows that were not stored in time.
    fn conclude(&self, spans: Vec<Box<dyn Span>>, admissions: &[Admission]) {
        for (span, admission) in spans.into_iter().zip(admissions) {
            spans::end(Some(span), failure(admission).as_deref());
        }
        for _ in admissions.iter().filter(|admission| matches!(admission, Admission::Failed(_))) {
            self.count(&InboxEvent::Rejected(Rejection::StorageFailed));
        }
    }
}

/// The code of why a message was not taken, for its span.
fn failure(admission: &Admission) -> Option<Cow<'static, str>> {
    match admission {
        Admission::Failed(fault) => Some(fault.code.name()),
        Admission::Refused { .. } => Some("refused".into()),
        Admission::Stored(_) | Admission::Duplicate | Admission::Filtered | Admission::Split { .. } => None,
    }
}

#[async_trait]
impl Intake for SourceIntake {
    async fn prove_writable(&self) -> Result<(), Fault> {
        self.parts.admissions.inbox().prove_writable().await
    }

    async fn drained(&self) {
        self.late.drained().await;
    }

    async fn position(&self) -> Result<Option<String>, Fault> {
        self.parts.admissions.inbox().record(Record::Position { source: &self.config.name }).await
    }

    async fn save_position(&self, position: &str) -> Result<(), Fault> {
        self.parts.admissions.inbox().save_record(Record::Position { source: &self.config.name }, position).await
    }

    async fn removed_readers(&self, stream: &str) -> Result<Vec<RemovedReader>, Fault> {
        streams::removed_readers(self.parts.admissions.inbox(), &self.config, stream).await
    }

    async fn save_stream(&self, stream: &str, replaced: Option<&str>) -> Result<(), Fault> {
        let inbox = self.parts.admissions.inbox();
        inbox.save_record(Record::Stream { source: &self.config.name }, stream).await?;
        match replaced {
            Some(source) => inbox.save_record(Record::Stream { source }, "").await,
            None => Ok(()),
        }
    }

    fn report_gap(&self, detail: &str) {
        tracing::warn!(source = self.config.name, detail, "messages may be missing");
        self.count(&InboxEvent::Gap { source: &self.config.name });
    }

    fn report_rereading(&self, detail: &str) {
        tracing::warn!(source = self.config.name, detail, "old messages may be stored again");
    }

    fn report_handshake(&self) {
        self.count(&InboxEvent::Handshake { source: &self.config.name });
    }

    async fn admit(&self, batch: Vec<Received>) -> Vec<Admission> {
        if !self.config.kind.is_broker() {
            return futures::stream::iter(batch).then(|request| Box::pin(self.admit_webhook(request))).collect().await;
        }
        let began_at_us = self.parts.tracer.as_ref().map(|_| self.parts.ids.now_us());
        let prepared = if self.evaluates && batch.iter().any(|received| received.is_redelivered) {
            Box::pin(self.prepare_counting_crashes(batch)).await
        } else {
            self.prepare_all(batch).await
        };
        let mut rows = Vec::with_capacity(prepared.len());
        let mut answers = Vec::with_capacity(prepared.len());
        for prepared in prepared {
            match prepared {
                Prepared::Answered(admission) => answers.push(Some(admission)),
                Prepared::TooLarge(received) => answers.push(Some(Box::pin(self.store_in_parts(*received)).await)),
                Prepared::Row(row) => {
                    rows.push(*row);
                    answers.push(None);
                }
            }
        }
        let spans = self.spans(&mut rows, began_at_us);
        let mut stored = self.store(rows, spans).await.into_iter();
        answers.into_iter().filter_map(|answer| answer.or_else(|| stored.next())).collect()
    }
}
