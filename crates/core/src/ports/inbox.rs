//! The inbox: admit each message once, forward push rows.

use async_trait::async_trait;
use uuid::Uuid;

use super::{erasure::BODY_DIGEST, lanes::Fence, records::Record};
use crate::{
    Fault, LaneSet, headers,
    message::{Consumption, Forward, NewInboxRow, PushRow},
};

/// What the unique constraint said about one message of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Admitted {
    /// Stored under this id; the row is committed.
    New(Uuid),
    /// `(source, idempotency_key)` is stored already, byte for byte, and committed.
    Duplicate,
    /// This row alone cannot be stored, ever (a value that the database refuses). The others of the batch are.
    Refused(Fault),
    /// The constraint reports a conflict, but the stored key differs from ours: the column's collation merges keys
    /// (contract 2.4). Never a duplicate.
    Collision(Fault),
}

/// The message that has an idempotency key, in any state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredMessage {
    /// `id`.
    pub id: Uuid,
    /// JSON text as the database returns it. Empty if the column is null.
    pub payload: String,
    /// The same for `headers`.
    pub headers: String,
    /// A user has removed its content.
    pub is_erased: bool,
}

/// The [digest](BODY_DIGEST) that a stored message has in its headers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredDigest {
    /// The idempotency key of the message.
    pub key: String,
    /// The value of the header. Empty if the message has none.
    pub digest: String,
}

impl StoredDigest {
    /// Finds the digest in the JSON of a message's headers.
    pub fn in_headers(key: String, json: &str) -> Self {
        let headers = headers::parse(json).unwrap_or_default();
        Self { key, digest: headers::last(&headers, BODY_DIGEST).unwrap_or_default().to_owned() }
    }
}

/// What became of forwards.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Forwarded {
    /// Inbox rows whose mark changed nothing: another process changed them, or a trigger kept them pending. No outbox row.
    pub lost: Vec<Uuid>,
}

/// What became of a batch that was forwarded while it was stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdmittedAndForwarded {
    /// One for each message, in order.
    pub answers: Vec<Admitted>,
    /// The new rows that are `processed` and have their outbox row. Other new push rows are pending.
    pub forwarded: Vec<Uuid>,
}

/// Pending rows of one source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceBacklog {
    /// Name in the table; it may not be configured any more.
    pub source: String,
    /// Push or pull.
    pub consumption: Consumption,
    /// Pending rows, up to the bound.
    pub pending: u64,
    /// Dead rows, up to the bound.
    pub dead: u64,
    /// Age of the oldest pending row in microseconds; 0 = none.
    pub oldest_pending_age_us: i64,
}

/// The inbox of one database.
///
/// Laws (tested by `queuebox_conformance::store`):
/// - `admit` is one statement (sorted by key inside, so that two flushes cannot deadlock); row i of the batch gets now + i
///   microseconds as the time received. It returns only after the commit. Two equal messages in one batch: the first is new.
/// - An insert that meets another transaction's uncommitted row with the same key waits for its outcome.
/// - `forward` inserts the outbox row and marks the inbox row in one transaction, in the order given.
#[async_trait]
pub trait Inbox: Send + Sync + 'static {
    /// Stores a batch; one answer per message, in order. A fault means that nothing of the batch is known to be stored:
    /// sending it again is safe.
    async fn admit(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault>;

    /// Like [`Inbox::admit`], but in one transaction: if the database refuses one message, the fault says so and none is
    /// stored. Duplicates don't keep the others out.
    async fn admit_together(&self, batch: &[NewInboxRow]) -> Result<Vec<Admitted>, Fault>;

    /// Whether [`Inbox::admit_and_forward`] is worth a try.
    fn forwards_directly(&self) -> bool {
        false
    }

    /// Like [`Inbox::admit`], and in the same transaction forwards the new messages whose aggregate has no due pending push row.
    /// `forwards` names every push message of the batch that is not dead, in order. Each is due at once.
    ///
    /// `None`: nothing was written, because the database refused something or would have taken long.
    async fn admit_and_forward(
        &self,
        _batch: &[NewInboxRow],
        _forwards: &[Forward],
    ) -> Result<Option<AdmittedAndForwarded>, Fault> {
        Ok(None)
    }

    /// Runs an insert of no rows. It fails or waits where [`Inbox::admit`] would for any row: without the table or the
    /// right to insert, on a read-only server, behind a lock on the table.
    async fn prove_writable(&self) -> Result<(), Fault>;

    /// The content that [`Inbox::save_record`] saved last for this record.
    async fn record(&self, record: Record<'_>) -> Result<Option<String>, Fault>;

    /// Saves the content of a record, of at most [`RECORD_MAX`](super::records::RECORD_MAX) characters. The last call wins.
    async fn save_record(&self, record: Record<'_>, content: &str) -> Result<(), Fault>;

    /// The Sources whose [`Record::Stream`] names this stream.
    async fn stream_readers(&self, stream: &str) -> Result<Vec<String>, Fault>;

    /// The message that made another one a [duplicate](Admitted::Duplicate). `None` if it was deleted since.
    async fn stored_message(&self, source: &str, key: &str) -> Result<Option<StoredMessage>, Fault>;

    /// The digests of all messages that have one of `keys`, of which there are at most 500.
    async fn stored_digests(&self, source: &str, keys: &[&str]) -> Result<Vec<StoredDigest>, Fault> {
        let mut digests = Vec::new();
        for &key in keys {
            if let Some(stored) = self.stored_message(source, key).await? {
                digests.push(StoredDigest::in_headers(key.to_owned(), &stored.headers));
            }
        }
        Ok(digests)
    }

    /// Gives messages that were stored late their place in the order. Each idempotency key comes with the microseconds from
    /// the call until its message is due, which are negative for the past. Only pending messages that were never tried
    /// change, and only to an earlier time.
    async fn backdate(&self, source: &str, due_in_us: &[(&str, i64)]) -> Result<(), Fault>;

    /// Due pending push rows of `lanes` in the order `scheduled_at, created_at, id`, without those in `exclude`.
    async fn waiting(&self, fence: &Fence, lanes: LaneSet, limit: u32, exclude: &[Uuid])
    -> Result<Vec<PushRow>, Fault>;

    /// Forwards a batch under the fence. When the database refuses one of them, the
    /// fault says so ([`Fault::is_of_one_row`]) and nothing is written.
    async fn forward(&self, fence: &Fence, batch: &[Forward]) -> Result<Forwarded, Fault>;

    /// Marks a push row that cannot be forwarded: dead with `error`; or, with `error` = `None`, adds one to `crashes`. It keeps its
    /// place in its aggregate.
    async fn set_aside(&self, fence: &Fence, id: Uuid, error: Option<&str>) -> Result<bool, Fault>;

    /// Backlog per source and consumption, each count up to `bound`.
    async fn inbox_backlog(&self, bound: u64) -> Result<Vec<SourceBacklog>, Fault>;

    /// The unfinished pull rows of a source. Each kind of row is read up to `bound`.
    async fn pull_backlog(&self, _source: &str, _bound: u64) -> Result<super::pull::PullBacklog, Fault> {
        Ok(super::pull::PullBacklog::default())
    }

    /// Microseconds until the nearest pending push row of `lanes` comes due; `Some(0)` = now; `None` = there is none.
    async fn next_push_due_in_us(&self, lanes: LaneSet) -> Result<Option<i64>, Fault>;
}
