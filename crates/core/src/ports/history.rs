//! Finished rows: list, show, replay, discard, retention (contract 11). Used by the admin API, the command line and the
//! retention task, never by the hot path.

use async_trait::async_trait;
use uuid::Uuid;

use super::{
    cleanup::{Cleanup, CleanupTarget},
    endpoints::Endpoints,
    lanes::Scope,
    outbox::{Child, DeadOfKey},
    undelivered::{Undelivered, UndeliveredFilter},
    waiting::{WaitingQuery, WaitingRow},
};
use crate::{
    Fault,
    message::{Consumption, Format, OutboxRow, Payload, State},
    tables::Attributes,
};

/// What the database itself filters by. Patterns and routes are applied by the caller on the rows of a page.
#[derive(Debug, Clone, Default)]
pub struct HistoryFilter {
    /// One of these states.
    pub states: Vec<State>,
    /// One of these ids; empty = any. The same for the other lists.
    pub ids: Vec<Uuid>,
    /// Outbox: exact topics.
    pub topics: Vec<String>,
    /// Outbox: `key`. Inbox: `aggregate_id`.
    pub key: Option<String>,
    /// Inbox: sources.
    pub sources: Vec<String>,
    /// Inbox: idempotency key.
    pub idempotency_key: Option<String>,
    /// Inbox: event type.
    pub event_type: Option<String>,
    /// Inbox: consumption.
    pub consumption: Option<Consumption>,
    /// `last_error` begins with this code and a colon.
    pub code: Option<String>,
    /// `created_at` is later, microseconds since 1970.
    pub created_after_us: Option<i64>,
    /// `created_at` is earlier, microseconds since 1970.
    pub created_before_us: Option<i64>,
    /// Outbox: children of this parent.
    pub parent_id: Option<Uuid>,
    /// Outbox: the rows for one customer's endpoint.
    pub endpoint: Option<EndpointFilter>,
    /// Waits for rows that others have locked, where a page would skip them.
    pub includes_locked: bool,
}

/// The rows for one customer's endpoint. A store may return some others too, so the caller checks each row.
#[derive(Debug, Clone, Default)]
pub struct EndpointFilter {
    /// The spellings of its id, at least one. They select the rows that are not `sent`, under the name of any Destination.
    pub ids: Vec<String>,
    /// The values `NAME/ID` that select its `sent` copies through the index of the delivery log. If there are none, the
    /// database reads all copies to compare `ids`.
    pub columns: Vec<String>,
    /// Also selects the waiting rows that name no endpoint, because they may still get a copy for this one.
    pub includes_uncopied: bool,
}

/// A place in the order of `(created_at, id)`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryCursor {
    /// `created_at` in ticks that only the store understands.
    pub created_at: i64,
    /// `id`.
    pub id: Uuid,
}

/// A row of either table without payload and headers.
#[derive(Debug, Clone, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HistoryRow {
    /// `id`.
    pub id: Uuid,
    /// State.
    pub state: State,
    /// Outbox: topic. Inbox: stored topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// Outbox: `key`. Inbox: `aggregate_id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Outbox: of a child.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub destination: Option<String>,
    /// Outbox: of a child.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent_id: Option<Uuid>,
    /// Outbox.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sequence: Option<i64>,
    /// Outbox.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_attempts: Option<i32>,
    /// Inbox.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// Inbox.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<String>,
    /// Inbox.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub event_type: Option<String>,
    /// Inbox.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumption: Option<Consumption>,
    /// Failed attempts.
    pub attempt: i32,
    /// Crashes counted.
    pub crashes: i32,
    /// Reason of the last failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// `created_at`, microseconds since 1970.
    pub created_at_us: i64,
    /// `scheduled_at`, microseconds since 1970.
    pub scheduled_at_us: i64,
    /// Outbox: `updated_at`. Inbox: `processed_at`. Microseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finished_at_us: Option<i64>,
    /// Place in the order.
    #[serde(skip)]
    pub cursor: HistoryCursor,
}

impl HistoryRow {
    /// Its place in the order of `(sequence, id)`. The inbox has no `sequence`, so there it is that of pages.
    pub fn place_by_sequence(&self) -> HistoryCursor {
        HistoryCursor { created_at: self.sequence.unwrap_or(self.cursor.created_at), id: self.id }
    }
}

/// The sizes of the parts of a row that were too large to be read. `None` for a part that was read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Omitted {
    /// Of the payload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload_bytes: Option<u64>,
    /// Of the headers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header_bytes: Option<u64>,
}

impl Omitted {
    /// Whether the whole row was read.
    pub fn is_nothing(&self) -> bool {
        *self == Self::default()
    }
}

/// The characters of `last_error` in each row of a call for this many rows. A page has all that users see. More
/// rows are only filtered and counted, and a list shows only the start of their errors.
pub fn listed_error_max(rows: u32) -> usize {
    // A page asks for one row more than it shows.
    if rows <= 1_001 { crate::tables::ERROR_MAX } else { 300 }
}

/// The largest headers that are read next to a payload of up to `payload_max` bytes. Their share is small, because
/// they are parsed. Headers that a worker would send are always read.
pub fn headers_max(payload_max: u64) -> u64 {
    (payload_max / 16).max(crate::headers::BYTES_MAX as u64)
}

/// The most rows of [`MessageHistory::small_entries`].
pub const ENTRIES_MAX: usize = 200;
/// The most bytes of the payload and of the headers of each of them.
pub const SMALL_ENTRY: u64 = 16 << 10;

/// A row with payload and headers, both as JSON text.
#[derive(Debug, Clone)]
pub struct HistoryEntry {
    /// The row.
    pub row: HistoryRow,
    /// JSON text; `null` unless `format` says JSON.
    pub payload: String,
    /// Whether the message has JSON, bytes or no payload.
    pub format: Format,
    /// The payload, if it is not JSON.
    pub bytes: bytes::Bytes,
    /// JSON text.
    pub headers: String,
    /// `trace_parent`.
    pub trace_parent: Option<String>,
    /// The column [`failed_attempts`](crate::attempts), empty for NULL. `None`: the table has no such column.
    pub failed_attempts: Option<String>,
    /// Further columns of the outbox, such as `aggregate_type`.
    pub attributes: Attributes,
    /// Outbox: `headers` together with the columns that are sent as headers, if those are not in it already.
    pub headers_with_columns: Option<String>,
    /// What was not read. Its fields above are those of a row without payload or headers.
    pub omitted: Omitted,
}

impl HistoryEntry {
    /// The message of an outbox row, as a worker would read it if it were inserted again.
    pub fn into_message(self) -> OutboxRow {
        let payload = if self.format == Format::Json { self.payload.into() } else { self.bytes };
        let headers = match self.omitted.header_bytes {
            // As the stores hand them to a worker.
            Some(_) => "too large".to_owned(),
            None => self.headers_with_columns.unwrap_or(self.headers),
        };
        let mut message = OutboxRow {
            key: self.row.key.filter(|key| !key.is_empty()),
            format: self.format,
            headers,
            attributes: self.attributes,
            trace_parent: self.trace_parent,
            created_at_us: self.row.created_at_us,
            ..OutboxRow::unstored(
                self.row.parent_id.unwrap_or(self.row.id),
                self.row.topic.unwrap_or_default(),
                payload,
            )
        };
        if let Some(size) = self.omitted.payload_bytes {
            message.payload = Payload::TooLarge(size);
        }
        message
    }
}

/// Order of a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// For lists.
    NewestFirst,
    /// For scans.
    OldestFirst,
    /// The reverse of the order of delivery. The cursor of a row is [`HistoryRow::place_by_sequence`].
    HighestSequenceFirst,
}

/// A place in the order in which messages were first delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    /// Outbox: `sequence`. Inbox: `created_at`, in ticks that only the store understands.
    pub number: i64,
    /// `id`. How ids are ordered is the database's affair.
    pub id: Uuid,
}

/// What [`MessageHistory::select`] looks for.
#[derive(Debug, Clone, Default)]
pub struct Select {
    /// The conditions.
    pub filter: HistoryFilter,
    /// Outbox: leaves out the rows that have children.
    pub without_parents: bool,
    /// Only rows behind this place.
    pub after: Option<Place>,
    /// At most this many rows. A store may have a lower limit.
    pub limit: u32,
}

/// What [`MessageHistory::select`] found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selected {
    /// In the order of their [places](Place).
    pub ids: Vec<Uuid>,
    /// The place of the last one, if there may be more.
    pub next: Option<Place>,
}

impl Selected {
    /// Adds the next row of a statement that returns up to `limit`.
    pub fn push(&mut self, place: Place, limit: u32) {
        self.ids.push(place.id);
        self.next = (self.ids.len() >= limit as usize).then_some(place);
    }
}

/// Expired messages with keys that a replay would all send the same way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpiredGroup {
    /// Their topic.
    pub topic: String,
    /// Their destination, if they were routed in the database.
    pub destination: Option<String>,
    /// They are copies for that destination.
    pub is_child: bool,
    /// Their number.
    pub rows: u64,
    /// The id of one of them.
    pub example: Uuid,
}

/// An outbox row, and the children that it is to get.
#[derive(Debug, Clone)]
pub struct Expansion {
    /// The row.
    pub id: Uuid,
    /// One for each destination.
    pub children: Vec<Child>,
    /// The children that get [`NOT_ROUTED`](crate::ending::NOT_ROUTED) instead of the row's error.
    pub not_routed: Vec<Uuid>,
}

impl Expansion {
    /// For each child: the id of its parent, its own, its destination, and 1 if it is among `not_routed`.
    pub fn columns(&self) -> impl Iterator<Item = (Uuid, Uuid, &str, i32)> {
        self.children
            .iter()
            .map(|it| (self.id, it.id, it.destination.as_str(), self.not_routed.contains(&it.id).into()))
    }
}

/// A change of one row that a user asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Edit<'a> {
    /// Replaces parts of a dead row, which stays dead. At least one is given.
    Correct {
        /// JSON text.
        payload: Option<&'a str>,
        /// JSON text.
        headers: Option<&'a str>,
    },
    /// Makes a row due that no worker or handler has claimed, and replaces the parts that are given. For a replacement in the
    /// outbox the row must wait for more than another second, as for [`Edit::Cancel`].
    TryNow {
        /// JSON text.
        payload: Option<&'a str>,
        /// JSON text.
        headers: Option<&'a str>,
    },
    /// Outbox: replaces parts of a pending row that may be due, and makes it due. The outcome of an attempt that is under
    /// way is not written, so the row is sent again. That keeps the order only while its destination is paused.
    CorrectPaused {
        /// JSON text.
        payload: Option<&'a str>,
        /// JSON text.
        headers: Option<&'a str>,
    },
    /// Makes a dead letter of a row that no worker or handler has claimed.
    GiveUp {
        /// Its `last_error`.
        error: &'a str,
    },
    /// Outbox: deletes a pending row that was never tried and is due in more than a second. Workers read without locks, so one
    /// might send a row that comes due while it is deleted.
    Cancel,
    /// Outbox: deletes a row that is `sent`. For a parent whose children were cancelled.
    DeleteParent,
}

/// What [`MessageHistory::search`] looks for.
#[derive(Debug, Clone, Default)]
pub struct Search {
    /// Rows whose id begins with this text, or whose topic, key, destination, source, event type, idempotency key, trace
    /// context or headers contain it, in any case. Empty = every row.
    pub text: String,
    /// Also rows whose payload or last error contains the text.
    pub in_payloads: bool,
    /// A store that searches in the memory of this process skips larger payloads, and headers above [`headers_max`].
    pub payload_max: u64,
    /// In one of these states; empty = any.
    pub states: Vec<State>,
    /// Go on here; `None` = with the newest row.
    pub after: Option<HistoryCursor>,
    /// Look at so many rows at most.
    pub window: u32,
    /// Return so many rows at most.
    pub limit: u32,
}

impl Search {
    /// The text to look for in JSON. Databases differ in the blank behind a name, so both sides are compared without it.
    pub fn in_json(&self) -> String {
        without_blanks(&self.text)
    }

    /// A column of the row says that it is meant.
    pub fn names(&self, row: &HistoryRow) -> bool {
        if self.text.is_empty() {
            return true;
        }
        let text = self.text.to_lowercase();
        let names = [&row.topic, &row.key, &row.destination, &row.source, &row.event_type, &row.idempotency_key];
        let error = self.in_payloads.then_some(&row.last_error);
        row.id.to_string().starts_with(&text)
            || names.into_iter().chain(error).flatten().any(|column| column.to_lowercase().contains(&text))
    }

    /// Trace context, headers or payload say it.
    pub fn is_in(&self, entry: &HistoryEntry) -> bool {
        let text = self.in_json().to_lowercase();
        let holds = |json: &str| without_blanks(json).to_lowercase().contains(&text);
        entry.trace_parent.as_deref().is_some_and(holds)
            || holds(&entry.headers)
            || (self.in_payloads && entry.omitted.payload_bytes.is_none() && holds(&entry.payload))
    }
}

fn without_blanks(json: &str) -> String {
    json.replace("\": ", "\":")
}

/// What a search found.
#[derive(Debug, Clone, Default)]
pub struct SearchResult {
    /// Rows that match, newest first.
    pub rows: Vec<HistoryRow>,
    /// For each of them, where a search goes on behind it.
    pub places: Vec<HistoryCursor>,
    /// Where the search goes on, with the `created_at` of the last row that was looked at, in microseconds since 1970; `None` = every row was looked at.
    pub next: Option<(HistoryCursor, i64)>,
    /// The store could not read the rows by their age, so those that it has not read may be newer than these.
    pub is_unordered: bool,
}

impl SearchResult {
    /// Of `rows`, one more than the limit where there are more, each with its place. `end`: where a full window ends.
    pub fn of(search: &Search, mut rows: Vec<(HistoryCursor, HistoryRow)>, end: Option<(HistoryCursor, i64)>) -> Self {
        let limit = search.limit.max(1) as usize;
        let has_more = rows.len() > limit;
        rows.truncate(limit);
        let last = rows.last().filter(|_| has_more).map(|(place, row)| (*place, row.created_at_us));
        let (places, rows) = rows.into_iter().unzip();
        Self { rows, places, next: last.or(end), is_unordered: false }
    }
}

/// Finished rows of one database.
#[async_trait]
pub trait MessageHistory: Send + Sync + 'static {
    /// A page of rows behind `after`, in the order `(created_at, id)` unless `direction` names another.
    async fn page(
        &self,
        table: Scope,
        filter: &HistoryFilter,
        direction: Direction,
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<HistoryRow>, Fault>;

    /// The ids of rows in the order of their first delivery. No index need have that order, so a call may read the whole table.
    async fn select(&self, table: Scope, select: &Select) -> Result<Selected, Fault>;

    /// The tables of customers' endpoints in the same database.
    ///
    /// # Errors
    /// The store has no such tables.
    fn endpoints(&self) -> Result<Box<dyn Endpoints + '_>, Fault> {
        Err(Fault::misconfigured("endpoints", "this store cannot read a table of endpoints"))
    }

    /// Of the dead letters of `keys`, the first of those that differ only in their position, in any order. A dead letter that
    /// another transaction has locked is never skipped. Keys that the database takes for equal may come as well.
    /// Dead letters that [block nothing](crate::message::DeadCode::BLOCKING_NOTHING) are left out.
    async fn first_dead_letters(&self, keys: &[&str]) -> Result<Vec<DeadOfKey>, Fault>;

    /// Reads rows without their payloads, and without waiting for locks.
    async fn waiting_rows(&self, query: WaitingQuery<'_>) -> Result<Vec<WaitingRow>, Fault>;

    /// One row with its content. Of a payload above `payload_max` and headers above [`headers_max`], only the size is read.
    async fn entry(&self, table: Scope, id: Uuid, payload_max: u64) -> Result<Option<HistoryEntry>, Fault>;

    /// [`entry`](Self::entry) for up to [`ENTRIES_MAX`] rows in one statement, in any order. A store may leave out any row,
    /// and does so if its headers have more than [`SMALL_ENTRY`] bytes. `payload_max` must not be more than that either.
    async fn small_entries(&self, _table: Scope, _ids: &[Uuid], _payload_max: u64) -> Result<Vec<HistoryEntry>, Fault> {
        Ok(Vec::new())
    }

    /// The newest rows in one of `states`, or in any if that is empty, each with its place. [`search`](Self::search) reads
    /// them. A store whose indexes have another order than that of pages uses that one.
    async fn newest(
        &self,
        table: Scope,
        states: &[State],
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<(HistoryCursor, HistoryRow)>, Fault> {
        let filter = HistoryFilter { states: states.to_vec(), ..HistoryFilter::default() };
        let rows = self.page(table, &filter, Direction::NewestFirst, after, limit).await?;
        Ok(rows.into_iter().map(|row| (row.cursor, row)).collect())
    }

    /// Looks for rows that people know something of. What it costs is bounded by `window`, whatever the size of the table. A store
    /// that can look into payloads by itself does it faster than this: here each of them is read, so they are few.
    async fn search(&self, table: Scope, search: &Search) -> Result<SearchResult, Fault> {
        const READ_MAX: u32 = 2_000;
        // Without a text every row matches, so one more than the limit is enough.
        let most = if search.text.is_empty() { search.limit.saturating_add(1) } else { READ_MAX };
        let window = search.window.min(most).max(1);
        let rows = self.newest(table, &search.states, search.after, window).await?;
        let end = rows.last().filter(|_| rows.len() >= window as usize).map(|(place, row)| (*place, row.created_at_us));
        let payload_max = if search.in_payloads { search.payload_max } else { 0 };
        let mut found = Vec::new();
        for some in rows.chunks(ENTRIES_MAX) {
            let unnamed = Vec::from_iter(some.iter().filter(|(_, row)| !search.names(row)).map(|(_, row)| row.id));
            // One row may fail the statement. Its own read then reports that.
            let mut small = self.small_entries(table, &unnamed, payload_max.min(SMALL_ENTRY)).await.unwrap_or_default();
            small.retain(|entry| !search.in_payloads || entry.omitted.is_nothing());
            for (place, row) in some {
                let is_meant = match small.iter().find(|entry| entry.row.id == row.id) {
                    Some(entry) => search.is_in(entry),
                    None if search.names(row) => true,
                    None => self.entry(table, row.id, payload_max).await?.is_some_and(|entry| search.is_in(&entry)),
                };
                found.extend(is_meant.then(|| (*place, row.clone())));
            }
            if found.len() > search.limit as usize {
                break;
            }
        }
        Ok(SearchResult::of(search, found, end))
    }

    /// Moves rows that are in one of `states` (never `pending` or `processing`) and are neither erased nor an expanded parent back to `pending`, as
    /// contract 3.1 says. Returns the ids that moved. At most 1,000 ids a call, one transaction.
    async fn requeue(&self, table: Scope, ids: &[Uuid], states: &[State]) -> Result<Vec<Uuid>, Fault>;

    /// Changes the destination of outbox rows that are `sent` or `dead`. Only children get another one, and only other rows
    /// lose theirs. At most 1,000 ids a call.
    async fn set_destinations(&self, ids: &[Uuid], to: Option<&str>) -> Result<(), Fault>;

    /// Expands outbox rows that are not claimed, and neither parent nor child, so that each destination can be replayed or
    /// cancelled alone. A child gets the state, attempts and error of its row. Returns the rows that are parents now. At most 1,000
    /// children a call, one transaction.
    async fn expand(&self, rows: &[Expansion]) -> Result<Vec<Uuid>, Fault>;

    /// Deletes rows that are dead. Returns the ids that went. At most 1,000 ids a call.
    async fn discard(&self, table: Scope, ids: &[Uuid]) -> Result<Vec<Uuid>, Fault>;

    /// Changes one row, in one statement that repeats the condition of the [`Edit`]. Returns whether the row met it.
    async fn edit(&self, table: Scope, id: Uuid, edit: Edit<'_>) -> Result<bool, Fault>;

    /// [Erases](super::erasure) rows in any state, in one statement. An outcome that a worker or a handler writes later changes
    /// nothing. With `onSent: Delete`, outbox rows are deleted instead. At most 1,000 ids a call.
    async fn erase(&self, table: Scope, ids: &[Uuid], caller: &str) -> Result<(), Fault>;

    /// Cancels the rows that are `pending` or `processing`, or that a disabled endpoint has missed, and returns them. An outcome
    /// that a worker or a handler writes later changes nothing. At most 1,000 ids a call.
    async fn cancel(&self, table: Scope, ids: &[Uuid], caller: &str) -> Result<Vec<Uuid>, Fault>;

    /// Counts up to `bound` dead letters by source, without those that were [stopped](crate::message::DeadCode::STOPPED) or
    /// caused by an endpoint. The outbox has one empty source.
    async fn count_failed(&self, table: Scope, bound: u64) -> Result<Vec<(String, u64)>, Fault>;

    /// Counts the last `bound` messages with a key that have expired. Only the routes say which of them hold that key.
    async fn count_expired(&self, _bound: u64) -> Result<Vec<ExpiredGroup>, Fault> {
        Ok(Vec::new())
    }

    /// Counts the committed rows that are `pending`, `processing` or `dead`, in one statement that skips no locked row.
    /// Dead letters that [block nothing](crate::message::DeadCode::BLOCKING_NOTHING) are left out.
    async fn undelivered(&self, table: Scope, filter: &UndeliveredFilter) -> Result<Vec<Undelivered>, Fault>;

    /// Prepares the cleanup of finished rows, without running a statement yet.
    fn cleanup(&self, target: CleanupTarget) -> Box<dyn Cleanup + '_>;
}
