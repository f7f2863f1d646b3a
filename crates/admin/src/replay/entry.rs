//! Rows for display: pages of rows, and one row with all its fields (contract 12.3).

use std::sync::Arc;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use queuebox_api::checked::Relay;
use queuebox_api::checked::Route;
use queuebox_core::{
    Fault, Uuid,
    attempts::{FailedAttempt, FailedAttempts},
    ending::Ending,
    message::{Consumption, DeadCode, Format, State},
    ports::{
        MessageHistory, Scope,
        history::{Direction, HistoryEntry, HistoryFilter, HistoryRow, Omitted},
    },
    redact::{redact, redact_whole},
    tables::camel_case,
};
use queuebox_engine::{memory::MemoryLimit, transform::iso_8601};
use serde::{
    Serialize, Serializer,
    ser::{Error as _, SerializeMap as _},
};
use serde_json::{Value, value::RawValue};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{BATCH, Cursor, Request, RequestError, matching::Matcher, routing::Rerouting, walk::add_copies};

/// Default number of rows of a page.
const PAGE_DEFAULT: u64 = 100;
/// Maximum number of rows that one request reads when few of them match. Then it returns what it has and a cursor.
const LOOKED_AT_MAX: u64 = 20_000;
/// Payloads up to this size are read without waiting for [`LARGE_ENTRY`].
pub(crate) const SMALL_PAYLOAD_MAX: u64 = 1 << 20;

/// A process holds one large entry at a time, however many requests ask for one.
static LARGE_ENTRY: Semaphore = Semaphore::const_new(1);

/// A row without payload and headers. Its JSON has the names of the contract's filters and times in ISO 8601.
#[derive(Debug, Clone)]
pub struct Item(pub HistoryRow);

/// A page, newest first.
#[derive(Debug, Clone, Serialize)]
pub struct Page {
    /// The rows. There may be none although more follow, if few rows match.
    pub items: Vec<Item>,
    /// Where the next page begins. `None` if there is none.
    pub next: Option<Cursor>,
}

/// One row with all its fields.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The row with payload and headers.
    pub entry: HistoryEntry,
    /// Of an expanded parent.
    pub children: Vec<Item>,
    /// Whether the payload was not asked for, as with `admin.showPayloads: false`.
    is_payload_hidden: bool,
    /// The permit of [`LARGE_ENTRY`]. Its holder must not read another large payload, as a replay does.
    _permit: Option<Arc<SemaphorePermit<'static>>>,
}

/// Why an entry lacks content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Lack {
    /// This process has no room for its payload or its headers.
    TooLarge,
    /// `admin.showPayloads` is false.
    Hidden,
    /// Its content was erased.
    Erased,
}

impl Lack {
    /// What follows "because", and how to get the content.
    pub fn explanation(self) -> &'static str {
        match self {
            Self::TooLarge => {
                "it is too large for this process. To get it whole, run \"queuebox dead-letters export\" with more memory, \
                 for example outside of the worker's pod. On MySQL, JSON must also fit into max_allowed_packet."
            }
            Self::Hidden => "admin.showPayloads is false. To get the payloads, run \"queuebox dead-letters export\".",
            Self::Erased => "it was erased.",
        }
    }
}

/// The field `omitted` of an entry.
#[derive(Serialize)]
struct OmittedView {
    #[serde(flatten)]
    sizes: Omitted,
    /// Why the payload is missing, unless its size says so.
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<Lack>,
}

/// Rows of the inbox, which have a source, have no such limit.
fn fill_max_attempts(row: &mut HistoryRow, relay: &Relay) {
    if row.source.is_none() {
        row.max_attempts.get_or_insert(relay.max_attempts(row.destination.as_deref()));
    }
}

impl Page {
    /// Gives `default` to the outbox rows that do not set `max_attempts`.
    #[must_use]
    pub fn with_max_attempts(mut self, relay: &Relay) -> Self {
        self.items.iter_mut().for_each(|item| fill_max_attempts(&mut item.0, relay));
        self
    }
}

impl Entry {
    /// Reads a row without its children, and with its payload if that has at most `payload_max` bytes.
    pub(super) async fn read(
        history: &dyn MessageHistory,
        table: Scope,
        id: Uuid,
        payload_max: u64,
    ) -> Result<Option<Self>, Fault> {
        let mut entry = history.entry(table, id, payload_max.min(SMALL_PAYLOAD_MAX)).await?;
        let mut permit = None;
        if payload_max > SMALL_PAYLOAD_MAX && entry.as_ref().is_some_and(|entry| !entry.omitted.is_nothing()) {
            permit = LARGE_ENTRY.acquire().await.ok().map(Arc::new);
            entry = history.entry(table, id, payload_max).await?;
        }
        Ok(entry.map(|entry| Self { entry, children: Vec::new(), is_payload_hidden: false, _permit: permit }))
    }

    /// Reads a row without its children and its payload.
    pub(super) async fn read_without_payload(
        history: &dyn MessageHistory,
        table: Scope,
        id: Uuid,
    ) -> Result<Option<Self>, Fault> {
        Ok(history.entry(table, id, 0).await?.map(|entry| Self::small(entry, true)))
    }

    /// A row without its children that needs no permit.
    pub(super) fn small(mut entry: HistoryEntry, is_payload_hidden: bool) -> Self {
        entry.omitted.payload_bytes.take_if(|_| is_payload_hidden);
        Self { entry, children: Vec::new(), is_payload_hidden, _permit: None }
    }

    async fn with_children(mut self, history: &dyn MessageHistory, table: Scope) -> Result<Self, Fault> {
        let row = &self.entry.row;
        if table == Scope::Outbox && (row.parent_id.is_none() || row.is_copied()) {
            self.children = children(history, row.id).await?.into_iter().map(Item).collect();
        }
        Ok(self)
    }

    /// `None` if the entry has the whole message.
    pub fn lack(&self) -> Option<Lack> {
        if self.entry.row.is_erased() {
            Some(Lack::Erased)
        } else if self.is_payload_hidden {
            Some(Lack::Hidden)
        } else {
            (!self.entry.omitted.is_nothing()).then_some(Lack::TooLarge)
        }
    }

    /// `None` if the table does not keep them.
    pub fn failed_attempts(&self) -> Option<FailedAttempts> {
        self.entry.failed_attempts.as_deref().map(FailedAttempts::parse)
    }

    /// As [`Page::with_max_attempts`], for the row and its children.
    #[must_use]
    pub fn with_max_attempts(mut self, relay: &Relay) -> Self {
        fill_max_attempts(&mut self.entry.row, relay);
        self.children.iter_mut().for_each(|child| fill_max_attempts(&mut child.0, relay));
        self
    }
}

/// A page of rows that match.
///
/// # Errors
/// The database failed.
pub async fn list(
    history: &dyn MessageHistory,
    routes: &[Route],
    table: Scope,
    request: &Request,
) -> Result<Page, RequestError> {
    let matcher = Matcher { filter: &request.filter, routes };
    let mut filter = matcher.in_database(request.states());
    add_copies(history, table, &mut filter.ids).await?;
    let limit = request.limit.unwrap_or(PAGE_DEFAULT).clamp(1, BATCH.into());
    // One more row than requested shows whether there is a next page.
    let read = if matcher.is_wider_in_database() { BATCH } else { u32::try_from(limit + 1).unwrap_or(BATCH) };
    let (mut items, mut looked_at) = (Vec::new(), 0_u64);
    let (mut after, mut rerouting) = (request.cursor.map(Cursor::place), Rerouting::new(routes));
    loop {
        let rows = history.page(table, &filter, Direction::NewestFirst, after, read).await?;
        let is_last = rows.len() < read as usize;
        looked_at += rows.len() as u64;
        let mut rows = rows.into_iter();
        while let Some(row) = rows.next() {
            after = Some(row.cursor);
            if matcher.matches_list(history, &mut rerouting, &row).await? {
                items.push(Item(row));
            }
            if items.len() as u64 >= limit && !(is_last && rows.len() == 0) {
                return Ok(Page { items, next: after.map(|place| Cursor::new(table, place)) });
            }
        }
        if is_last {
            return Ok(Page { items, next: None });
        }
        if looked_at >= LOOKED_AT_MAX {
            return Ok(Page { items, next: after.map(|place| Cursor::new(table, place)) });
        }
    }
}

/// One row with all its fields. A parent has its children. `None` if there is no such row. Of a payload that this process
/// has no room for, the entry has only the size.
///
/// # Errors
/// The database failed.
pub async fn show(history: &dyn MessageHistory, table: Scope, id: Uuid) -> Result<Option<Entry>, RequestError> {
    show_up_to(history, table, id, MemoryLimit::current().shown_max()).await
}

/// As [`show`], with another bound on the payload.
pub(crate) async fn show_up_to(
    history: &dyn MessageHistory,
    table: Scope,
    id: Uuid,
    payload_max: u64,
) -> Result<Option<Entry>, RequestError> {
    let Some(entry) = Entry::read(history, table, id, payload_max).await? else { return Ok(None) };
    Ok(Some(entry.with_children(history, table).await?))
}

/// As [`show`], without the payload.
///
/// # Errors
/// The database failed.
pub async fn outline(history: &dyn MessageHistory, table: Scope, id: Uuid) -> Result<Option<Entry>, RequestError> {
    let Some(entry) = Entry::read_without_payload(history, table, id).await? else { return Ok(None) };
    Ok(Some(entry.with_children(history, table).await?))
}

/// Every child of a parent, oldest first. There is one for each destination of a route, so they fit in memory.
/// A copy whose endpoints were looked up later, as after a correction of its tenant, is replaced by its own copies.
pub(crate) async fn children(history: &dyn MessageHistory, parent: Uuid) -> Result<Vec<HistoryRow>, Fault> {
    let mut all = Vec::new();
    for child in direct_children(history, parent).await? {
        let copies = if child.is_copied() { direct_children(history, child.id).await? } else { Vec::new() };
        all.extend(if copies.is_empty() { vec![child] } else { copies });
    }
    Ok(all)
}

async fn direct_children(history: &dyn MessageHistory, parent: Uuid) -> Result<Vec<HistoryRow>, Fault> {
    let filter = HistoryFilter { parent_id: Some(parent), ..HistoryFilter::default() };
    let mut all: Vec<HistoryRow> = Vec::new();
    loop {
        let after = all.last().map(|row| row.cursor);
        let page = history.page(Scope::Outbox, &filter, Direction::OldestFirst, after, BATCH).await?;
        let is_last = page.len() < BATCH as usize;
        all.extend(page);
        if is_last {
            return Ok(all);
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct View<'a> {
    id: Uuid,
    state: State,
    #[serde(skip_serializing_if = "Option::is_none")]
    ending: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    destination: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    parent_id: Option<Uuid>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sequence: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    idempotency_key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    event_type: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    aggregate_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    consumption: Option<Consumption>,
    attempt: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_attempts: Option<i32>,
    crashes: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_error: Option<String>,
    created_at: String,
    scheduled_at: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    updated_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    processed_at: Option<String>,
}

impl<'a> View<'a> {
    fn of(row: &'a HistoryRow) -> Self {
        // Only the inbox has a source. The two tables have different names for their key and their last time.
        let is_inbox = row.source.is_some();
        let finished_at = row.finished_at_us.map(iso_8601);
        let (key, aggregate_id) = if is_inbox { (None, row.key.as_deref()) } else { (row.key.as_deref(), None) };
        let (updated_at, processed_at) = if is_inbox { (None, finished_at) } else { (finished_at, None) };
        Self {
            id: row.id,
            state: row.state,
            ending: row.ending().map(Ending::as_str),
            topic: row.topic.as_deref(),
            key,
            destination: row.destination.as_deref(),
            parent_id: row.parent_id,
            sequence: row.sequence,
            source: row.source.as_deref(),
            idempotency_key: row.idempotency_key.as_deref(),
            event_type: row.event_type.as_deref(),
            aggregate_id,
            consumption: row.consumption,
            attempt: row.attempt,
            max_attempts: row.max_attempts,
            crashes: row.crashes,
            code: row.code().filter(|_| row.state == State::Dead).map(DeadCode::as_str),
            last_error: row.last_error.as_deref().map(redact),
            created_at: iso_8601(row.created_at_us),
            scheduled_at: iso_8601(row.scheduled_at_us),
            updated_at,
            processed_at,
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AttemptView {
    at: String,
    duration_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<u16>,
    error: String,
}

impl AttemptView {
    fn of(attempt: &FailedAttempt) -> Self {
        let FailedAttempt { at_us, duration_ms, status, error } = attempt;
        Self { at: iso_8601(*at_us), duration_ms: *duration_ms, status: *status, error: redact(error) }
    }
}

impl Serialize for Item {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        View::of(&self.0).serialize(serializer)
    }
}

impl Serialize for Entry {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let row = serde_json::to_value(View::of(&self.entry.row)).map_err(S::Error::custom)?;
        let mut map = serializer.serialize_map(None)?;
        for (name, value) in row.as_object().into_iter().flatten() {
            map.serialize_entry(name, value)?;
        }
        // Users want to see the payload, so it is shown exactly as stored. On SQLite it may not be JSON.
        let sizes @ Omitted { payload_bytes, header_bytes } = self.entry.omitted;
        let omitted = OmittedView { sizes, payload: self.lack().filter(|lack| *lack != Lack::TooLarge) };
        match serde_json::from_str::<&RawValue>(&self.entry.payload) {
            _ if omitted.payload.is_some() || payload_bytes.is_some() => {}
            _ if self.entry.format != Format::Json => {
                let bytes = (self.entry.format != Format::Absent).then(|| BASE64.encode(&self.entry.bytes));
                map.serialize_entry("payload", &Value::Null)?;
                map.serialize_entry("payloadBase64", &bytes)?;
                map.serialize_entry("contentType", &self.entry.format.content_type())?;
            }
            Ok(payload) => map.serialize_entry("payload", &payload)?,
            Err(_) => map.serialize_entry("payload", &self.entry.payload)?,
        }
        if header_bytes.is_none() {
            map.serialize_entry("headers", &shown_headers(&self.entry.headers))?;
        }
        if self.lack().is_some() {
            map.serialize_entry("omitted", &omitted)?;
        }
        for (column, value) in self.entry.attributes.iter() {
            map.serialize_entry(&camel_case(column), value)?;
        }
        if let Some(trace_parent) = &self.entry.trace_parent {
            map.serialize_entry("traceParent", trace_parent)?;
        }
        if let Some(attempts) = self.failed_attempts() {
            map.serialize_entry("failedAttempts", &attempts.kept.iter().map(AttemptView::of).collect::<Vec<_>>())?;
            if attempts.gap_before.is_some() {
                map.serialize_entry("failedAttemptsDropped", &true)?;
            }
        }
        if !self.children.is_empty() {
            map.serialize_entry("children", &self.children)?;
        }
        map.end()
    }
}

/// Stored headers without credentials, since applications may put any header into the outbox (contract 10.3).
pub(crate) fn shown_headers(text: &str) -> Value {
    let Ok(Value::Object(mut headers)) = serde_json::from_str(text) else { return redact_whole(text).into() };
    for (name, value) in &mut headers {
        if let Value::String(content) = value {
            let is_secret = redact(&format!("{name}: x")) != format!("{name}: x");
            *content = if is_secret { "[REDACTED]".to_owned() } else { redact_whole(content) };
        }
    }
    headers.into()
}
