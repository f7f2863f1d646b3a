//! Decodes the rows that all stores read. Each decoder says which columns it takes, in the order in which a statement must
//! select them. A store only says how its driver gives one value, by [`Cells`].

use queuebox_core::{
    FaultCode, Uuid,
    message::{Consumption, DeadCode, Format, OutboxRow, Payload, PushRow, State},
    ports::{
        erasure::ERASED_PREFIX,
        history::{HistoryCursor, HistoryEntry, HistoryRow, Omitted, headers_max},
        inbox::StoredMessage,
        outbox::{DeadLetter, FoundRow},
    },
    tables::Attributes,
};

use crate::{Applied, errors::Misconfigured, header_columns, lengths::TOO_LARGE, payload, unreadable::Flaw};

/// The values of a row, one after the other. `None` is NULL.
pub trait Cells {
    /// The store's error.
    type Error: From<Misconfigured>;

    /// A text for users to look at: bytes that are not UTF-8 become U+FFFD.
    fn text(&mut self) -> Result<Option<String>, Self::Error>;

    /// A text of a message. Bytes that are not UTF-8 are a flaw of `column`.
    fn checked_text(&mut self, column: &str, flaw: &mut Flaw) -> Result<Option<String>, Self::Error>;

    /// Bytes.
    fn binary(&mut self) -> Result<Option<Vec<u8>>, Self::Error>;

    /// An id; also `None` if the column holds something else.
    fn optional_id(&mut self) -> Result<Option<Uuid>, Self::Error>;

    /// A number of up to 64 bits.
    fn bigint(&mut self) -> Result<Option<i64>, Self::Error>;

    /// A small number, whose column may have 64 bits in a table of an application.
    fn int(&mut self) -> Result<Option<i32>, Self::Error> {
        Ok(self.bigint()?.map(crate::unreadable::clamped))
    }

    /// A truth value; NULL is false.
    fn flag(&mut self) -> Result<bool, Self::Error> {
        Ok(self.bigint()?.is_some_and(|flag| flag != 0))
    }

    /// A time in the store's own unit.
    fn time(&mut self) -> Result<Option<i64>, Self::Error>;

    /// Such a time in microseconds since 1970.
    fn unix_us(time: i64) -> i64 {
        time
    }
}

/// The texts of an outbox row that a poll reads to publish it.
pub struct Content {
    attributes: Attributes,
    headers: String,
    trace_parent: Option<String>,
    format: Format,
    flaw: Flaw,
}

impl Content {
    /// Columns: the [attributes](crate::columns::ATTRIBUTES), `headers`, `trace_parent`, `{payload_format o}`. `flaw` is that
    /// of the columns before.
    pub fn read<C: Cells>(cells: &mut C, mut flaw: Flaw) -> Result<Self, C::Error> {
        Ok(Self {
            attributes: Attributes::read(|column| short_text(cells, column, &mut flaw))?,
            headers: headers(cells, &mut flaw)?,
            trace_parent: short_text(cells, "trace context", &mut flaw)?,
            format: payload::declared(short_text(cells, "content type", &mut flaw)?),
            flaw,
        })
    }

    /// The whole row. `more_headers` is the JSON object of its [`header_columns`].
    pub fn into_row(
        self,
        found: FoundRow,
        max_attempts: Option<i32>,
        created_at_us: i64,
        payload: Option<Payload>,
        more_headers: Option<&[u8]>,
    ) -> OutboxRow {
        let (payload, format) = payload::checked(self.flaw.payload(payload), self.format);
        OutboxRow {
            id: found.position.id,
            sequence: found.position.sequence,
            lane: found.lane,
            topic: found.topic,
            key: found.key,
            destination: found.destination,
            parent_id: found.parent_id,
            payload,
            format,
            headers: header_columns::join(self.headers, more_headers),
            attributes: self.attributes,
            trace_parent: self.trace_parent,
            attempt: found.version.attempt,
            max_attempts: own_limit(max_attempts),
            crashes: found.crashes,
            scheduled_at: found.version.scheduled_at,
            due_in_us: found.due_in_us,
            created_at_us,
        }
    }
}

/// Reads the column `max_attempts`. ORMs write 0 for a field that is not set.
fn own_limit(max_attempts: Option<i32>) -> Option<i32> {
    max_attempts.filter(|limit| *limit > 0)
}

/// A text of a message, which the statement may have cut.
fn short_text<C: Cells>(cells: &mut C, column: &str, flaw: &mut Flaw) -> Result<Option<String>, C::Error> {
    let text = cells.checked_text(column, flaw)?;
    Ok(flaw.uncut(column, text))
}

/// NULL means no headers.
fn headers<C: Cells>(cells: &mut C, flaw: &mut Flaw) -> Result<String, C::Error> {
    let headers = cells.checked_text("column of headers", flaw)?.unwrap_or_else(|| "{}".to_owned());
    if headers == TOO_LARGE {
        flaw.note("headers", "have more than 1 MiB");
    }
    Ok(headers)
}

/// A waiting row of the inbox. Columns behind its id: `source`, `idempotency_key`, `aggregate_id`, `event_type`, `topic`, `headers`,
/// `correlation_id`, `crashes`, `trace_parent`.
pub fn push_row<C: Cells>(id: Uuid, cells: &mut C) -> Result<PushRow, C::Error> {
    let mut flaw = Flaw::default();
    let mut required = |column| short_text(cells, column, &mut flaw).map(|text| flaw.not_null(column, text));
    Ok(PushRow {
        id,
        source: required("source")?,
        idempotency_key: required("idempotency key")?,
        aggregate_id: short_text(cells, "aggregate id", &mut flaw)?,
        event_type: short_text(cells, "event type", &mut flaw)?,
        topic: short_text(cells, "topic", &mut flaw)?,
        headers: headers(cells, &mut flaw)?,
        correlation_id: short_text(cells, "correlation id", &mut flaw)?,
        crashes: cells.int()?.unwrap_or_else(|| {
            flaw.note("number of crashes", "is NULL or no number");
            0
        }),
        trace_parent: short_text(cells, "trace context", &mut flaw)?,
        unreadable: flaw.into_reason(),
    })
}

/// Columns of the inbox: `id`, `payload`, `headers`, `last_error`.
pub fn stored_message<C: Cells>(cells: &mut C) -> Result<StoredMessage, C::Error> {
    Ok(StoredMessage {
        id: cells.optional_id()?.unwrap_or_default(),
        payload: cells.text()?.unwrap_or_default(),
        headers: cells.text()?.unwrap_or_default(),
        is_erased: cells.text()?.is_some_and(|error| error.starts_with(ERASED_PREFIX)),
    })
}

/// `last_error` of a row whose worker has crashed too often.
pub fn crashes_error(max_crashes: i32) -> String {
    DeadCode::Crashes.because(&format!(
        "the lease of this row ended {max_crashes} times in a row without an outcome; it seems to end its worker. \
         Look at the log of that time, then replay it"
    ))
}

/// A row that a recovery has ended. Columns behind its id: `topic`, `key`, `destination`, `attempt`, `created_at`.
pub fn dead_letter<C: Cells>(id: Uuid, cells: &mut C, error: &str) -> Result<DeadLetter, C::Error> {
    Ok(DeadLetter {
        id,
        topic: cells.text()?.unwrap_or_default(),
        key: cells.text()?.filter(|key| !key.is_empty()),
        destination: cells.text()?,
        attempt: cells.int()?.unwrap_or_default(),
        created_at_us: cells.time()?.map_or(0, C::unix_us),
        error: error.to_owned(),
    })
}

/// A row of either table. Columns, with NULL for those of the other table: `id`, `state`, `topic`, `key` or `aggregate_id`,
/// `destination`, `parent_id`, `sequence`, `max_attempts`, `source`, `idempotency_key`, `event_type`, `consumption`, `attempt`,
/// `crashes`, `last_error`, `created_at`, `scheduled_at`, and when it was finished.
pub fn history_row<C: Cells>(cells: &mut C) -> Result<HistoryRow, C::Error> {
    // An id that is not a UUID stands in `last_error`.
    let id = cells.optional_id()?.unwrap_or_default();
    let state = cells.text()?.as_deref().and_then(State::parse).ok_or_else(|| Misconfigured {
        code: FaultCode::Other("state"),
        detail: format!(
            "message {id} has an unsupported state: must be one of pending, processing, sent, processed, dead"
        ),
    })?;
    let (topic, key, destination, parent_id) = (cells.text()?, cells.text()?, cells.text()?, cells.optional_id()?);
    let (sequence, max_attempts) = (cells.bigint()?, own_limit(cells.int()?));
    let (source, idempotency_key, event_type) = (cells.text()?, cells.text()?, cells.text()?);
    let consumption = cells.text()?.as_deref().map(consumption);
    let (attempt, crashes, last_error) = (cells.int()?, cells.int()?, cells.text()?);
    let created_at = cells.time()?.unwrap_or_default();
    Ok(HistoryRow {
        id,
        state,
        topic,
        key,
        destination,
        parent_id,
        sequence,
        max_attempts,
        source,
        idempotency_key,
        event_type,
        consumption,
        attempt: attempt.unwrap_or_default(),
        crashes: crashes.unwrap_or_default(),
        last_error,
        created_at_us: C::unix_us(created_at),
        scheduled_at_us: C::unix_us(cells.time()?.unwrap_or(created_at)),
        finished_at_us: cells.time()?.map(C::unix_us),
        cursor: HistoryCursor { created_at, id },
    })
}

/// The columns of [`history_row`], then the sizes of payload and headers, `{payload_format}`, `{payload_bytes}`,
/// `{payload_text}`, `headers`, `trace_parent`, `failed_attempts`, the attributes and `{copied_headers}`.
pub fn history_entry<C: Cells>(cells: &mut C, payload_max: u64) -> Result<HistoryEntry, C::Error> {
    let row = history_row(cells)?;
    let omitted = Omitted {
        payload_bytes: omitted_size(cells.bigint()?, payload_max),
        header_bytes: omitted_size(cells.bigint()?, headers_max(payload_max)),
    };
    let (declared, bytes, text) = (payload::declared(cells.text()?), cells.binary()?, cells.text()?);
    // A text whose content type is not JSON is shown as bytes are.
    let bytes = bytes.or_else(|| text.as_ref().filter(|_| !declared.is_json()).map(|text| text.clone().into_bytes()));
    let format = match &bytes {
        _ if omitted.payload_bytes.is_some() => payload::format_of_unread(declared),
        Some(bytes) => payload::format_of(declared, bytes),
        None => Format::Json,
    };
    let (text, bytes) = match bytes {
        _ if omitted.payload_bytes.is_some() => (None, Vec::new()),
        Some(bytes) if format == Format::Json => (String::from_utf8(bytes).ok(), Vec::new()),
        Some(bytes) => (None, bytes),
        None => (text, Vec::new()),
    };
    Ok(HistoryEntry {
        payload: text.unwrap_or_else(|| "null".to_owned()),
        format,
        bytes: bytes.into(),
        headers: cells.text()?.filter(|_| omitted.header_bytes.is_none()).unwrap_or_else(|| "{}".to_owned()),
        trace_parent: cells.text()?,
        failed_attempts: cells.text()?,
        attributes: Attributes::read(|_| cells.text())?,
        // A copy has the columns of its parent in its headers, and only defaults in its own columns.
        headers_with_columns: cells.text()?.filter(|_| row.parent_id.is_none()),
        omitted,
        row,
    })
}

/// Returns the `{document_size}` of a value that is above `max`, or that the server does not hand out.
fn omitted_size(size: Option<i64>, max: u64) -> Option<u64> {
    size.filter(|size| *size < 0 || size.unsigned_abs() > max).map(i64::unsigned_abs)
}

/// Reads the word in the column `consumption`.
pub fn consumption(word: &str) -> Consumption {
    if word == "pull" { Consumption::Pull } else { Consumption::Push }
}

/// The migrations that were run, for [`applied`].
pub const APPLIED: &str = "SELECT version, name, checksum, min_reader FROM {history} ORDER BY version";

/// A row of [`APPLIED`].
pub fn applied<C: Cells>(cells: &mut C) -> Result<Applied, C::Error> {
    Ok(Applied {
        version: cells.int()?.map_or(0, i32::unsigned_abs),
        name: cells.text()?.unwrap_or_default(),
        checksum: cells.text()?.unwrap_or_default(),
        min_reader: cells.int()?.map_or(0, i32::unsigned_abs),
    })
}
