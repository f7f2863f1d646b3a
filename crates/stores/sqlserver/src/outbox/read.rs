//! The reading half of a poll: key queues and single rows with their payloads, scans without. All parts are one text and one round trip.
//!
//! Scans run first, so that a row that they find is in its queue as well.
//!
//! Where the database keeps no row versions, a read skips locked rows and has no single moment: a transaction may commit two rows of a key after
//! the first was skipped and before the second is read. Waiting for the lock would stop all keys for one application. So each queue is looked at
//! again, without locks, and ends before the first row that the read has missed.
//!
//! The server orders ids by their last bytes. Rows of one `sequence` are few, so the store puts them in order.

use std::{
    borrow::Cow,
    collections::{HashMap, HashSet},
};

use bytes::Bytes;
use queuebox_core::{
    LaneSet, Uuid,
    message::Payload,
    ports::{
        Fence,
        outbox::{FoundRow, Polled, Read, Scan},
    },
};
use queuebox_sql::{
    loaded::{Loaded, cut, hand_out},
    rows::{Cells, Content},
    unreadable::{Broken, Flaw, FoundCells},
};
use tiberius::Row;

use crate::{
    SqlServerStore,
    error::Error,
    fence_args,
    template::Features,
    values::{Args, RowReader, Ticks, bytes, id_list, json, us},
};

/// What every part reads of a row.
pub(crate) const FOUND: &str = "o.{o.id}, o.{o.sequence}, {o.lane}, {cut o.{o.topic}}, {cut o.{o.key}}, {cut o.{o.destination}}, o.{o.parent_id}, o.{o.attempt}, o.{o.crashes},
       {due_at o}, o.{o.created_at}";

/// The rest, for rows that are to be published. Payloads of more than `?1` bytes are fetched later, once it is known that they fit.
pub(crate) const WHOLE: &str = "{found}, o.{o.max_attempts}, {attributes {cut o.{o.*}}},
       {bounded_headers o.{o.headers}}, {cut o.{o.trace_parent}}, {payload_format o},
       DATALENGTH(o.{o.payload}), CONVERT(NVARCHAR(MAX), CASE WHEN DATALENGTH(o.{o.payload}) <= ?1 THEN o.{o.payload} END), --unless binary_payload
       CONVERT(BIGINT, NULL), CONVERT(NVARCHAR(MAX), NULL), --if binary_payload
       DATALENGTH({bytes o}), CASE WHEN DATALENGTH({bytes o}) <= ?1 / 2 THEN {bytes o} END
       , {header_columns} --if header_columns
";

/// The time by which all parts judge what is due.
const BEGIN: &str = "DECLARE @now DATETIME2 = SYSUTCDATETIME();
SELECT @now, {is_live}";

/// `?1` and `?2` are a position, `?3` the lanes, `?4` the number of rows.
pub(crate) const SCAN_ROWS: &str = "
SELECT TOP (?4) {found}
  FROM {outbox} o {read idx_outbox_pending}
 WHERE o.{o.state} = N'pending' AND o.{o.sequence} >= ?1 AND (o.{o.sequence} > ?1 OR CONVERT(NVARCHAR(36), o.{o.id}) > ?2)
   AND (?3 = N'' OR SUBSTRING(?3, {o.lane} + 1, 1) = N'1')
 ORDER BY {1}{planned}";

const SCAN: &str = "{scan o.{o.sequence}}";
/// Sorts all of them, so it is only for the case that more rows share a `sequence` than are wanted.
const SCAN_TIES: &str = "{scan o.{o.sequence}, CONVERT(NVARCHAR(36), o.{o.id})}";

/// The last pending row of any lane, from the `sequence` `?1` on.
const LAST_PENDING: &str = "
SELECT TOP (1) CONVERT(BIGINT, o.{o.sequence})
  FROM {outbox} o {read idx_outbox_pending}
 WHERE o.{o.state} = N'pending' AND o.{o.sequence} >= ?1
 ORDER BY o.{o.sequence} DESC{planned}";

/// `?1` and `?2` are a place, `?3` the lanes, `?4` the number of rows.
const DUE: &str = "
SELECT TOP (?4) {found}
  FROM {outbox} o {read idx_outbox_later}
 WHERE o.{o.state} = N'pending' AND o.{o.scheduled_at} > o.{o.created_at} AND o.{o.scheduled_at} <= @now
   AND o.{o.scheduled_at} >= ?1 AND (o.{o.scheduled_at} > ?1 OR o.{o.id} > ?2)
   AND (?3 = N'' OR SUBSTRING(?3, {o.lane} + 1, 1) = N'1')
 ORDER BY o.{o.scheduled_at}, o.{o.id}{planned}";

/// When the next row of any lane comes due by time.
const NEXT_DUE: &str = "
SELECT TOP (1) o.{o.scheduled_at}
  FROM {outbox} o {read idx_outbox_later}
 WHERE o.{o.state} = N'pending' AND o.{o.scheduled_at} > @now AND o.{o.scheduled_at} > o.{o.created_at}
 ORDER BY o.{o.scheduled_at}{planned}";

/// The first `?3` rows of each of the queues `?2`: its unfinished rows, without those that are merely scheduled for later.
/// Arguments: the columns, the hints, and the condition on the key.
pub(crate) const QUEUES: &str = "
SELECT k.place, {1}
  FROM OPENJSON(?2) WITH (place INT '$[0]', name NVARCHAR(4000) '$[1]', destination NVARCHAR(255) '$[2]', of_endpoint NVARCHAR(255) '$[3]') k
 CROSS APPLY (SELECT TOP (?3) o.*
                FROM {outbox} o {2}
               WHERE {3} AND o.{o.state} = N'pending'
                 AND ({due_at o} <= o.{o.created_at} OR o.{o.scheduled_at} <= @now OR o.{o.attempt} > 0 OR o.{o.crashes} > 0)
                 AND (k.destination IS NULL OR o.{o.destination} IS NULL
                      OR CONVERT(VARBINARY(510), CONVERT(NVARCHAR(255), o.{o.destination})) = CONVERT(VARBINARY(510), {text k.destination})
                      OR CONVERT(VARBINARY(510), CONVERT(NVARCHAR(255), o.{o.destination})) = CONVERT(VARBINARY(510), {text k.of_endpoint}))
               ORDER BY o.{o.sequence}) o{planned}";

/// A way to find queues: the statement that reads their rows, and the one that shows what it has missed.
struct Lookup {
    read: &'static str,
    peek: &'static str,
}

/// A text and the same with a blank behind it are equal here, so their bytes are compared as well. The column may be a VARCHAR.
pub(crate) const HAS_KEY: &str = "o.{o.key} = {text k.name} {is OUTBOX_KEY}
                 AND CONVERT(VARBINARY(8000), CONVERT(NVARCHAR(4000), o.{o.key})) = CONVERT(VARBINARY(8000), {text k.name})";

const BY_KEY: Lookup = Lookup {
    read: "{queues {whole} | {read idx_outbox_key} | {has_key}}",
    peek: "{queues o.{o.id}, o.{o.sequence} | {peek idx_outbox_key} | {has_key}}",
};

/// For keys that were read with U+FFFD: in the table each of these may be half a surrogate pair, U+D800 to U+DFFF.
pub(crate) const HAS_PATTERN: &str = "o.{o.key} LIKE REPLACE(k.name COLLATE Latin1_General_100_BIN2, NCHAR(65533),
                                            N'[' + NCHAR(55296) + N'-' + NCHAR(57343) + NCHAR(65533) + N']')";

const BY_PATTERN: Lookup = Lookup {
    read: "{queues {whole} | {read idx_outbox_key} | {has_pattern}}",
    peek: "{queues o.{o.id}, o.{o.sequence} | {peek idx_outbox_key} | {has_pattern}}",
};

/// The rows `?2`.
const ROWS: &str = "
SELECT {whole}
  FROM OPENJSON(?2) WITH (id UNIQUEIDENTIFIER '$') s
  JOIN {outbox} o {read_by_id} ON o.{o.id} = s.id
 WHERE o.{o.state} = N'pending'{planned}";

const PAYLOADS: &str = "
SELECT o.{o.id}, {bytes o}, CONVERT(NVARCHAR(MAX), {payload_text o})
  FROM OPENJSON(?1) WITH (id UNIQUEIDENTIFIER '$') s
  JOIN {outbox} o WITH (FORCESEEK) ON o.{o.id} = s.id
 WHERE o.{o.state} = N'pending'{planned}";

impl SqlServerStore {
    /// Reads all parts of `read`, without the rows `hidden`. Rows that no settle could name go to `broken`.
    pub(super) async fn read(
        &self,
        fence: &Fence,
        read: &Read,
        hidden: &HashSet<Uuid>,
        polled: &mut Polled,
        broken: &mut Vec<Broken>,
    ) -> Result<(), Error> {
        let (mut parts, mut args) = (vec![BEGIN], fence_args(fence));
        let mut add = |part, more| {
            parts.push(part);
            args.extend(more);
        };
        let partial_scan = read.scan.filter(|scan| scan.lanes != LaneSet::first(64));
        if let Some(scan) = partial_scan {
            add(LAST_PENDING, Args::new().number(scan.after.sequence));
        }
        if let Some(scan) = &read.scan {
            add(SCAN, scan_args(scan));
        }
        if let Some(due) = &read.due {
            let (scheduled_at, id) = due.after.map_or((i64::MIN, Uuid::nil()), |after| (after.scheduled_at, after.id));
            add(DUE, Args::new().time(scheduled_at).uuid(id).lanes(read.lanes).number(due.limit));
            add(NEXT_DUE, Args::new());
        }
        let rows_max = read.queues.len() as u64 * u64::from(read.queue_limit) + read.rows.len() as u64;
        let features = self.templates.features();
        // However many rows there are, what comes with them stays within the bound.
        let inline_max = (read.bytes_max / rows_max.max(1)).min(read.payload_max).saturating_mul(width(&features));
        let lookups = lookups(read, &features)?;
        for (lookup, queues) in &lookups {
            let args = Args::new().number(inline_max).text(queues).number(read.queue_limit);
            add(lookup.read, args.clone());
            if !features.has_versions {
                add(lookup.peek, args);
            }
        }
        if !read.rows.is_empty() {
            add(ROWS, Args::new().number(inline_max).text(id_list(read.rows.iter().copied())?));
        }
        let mut results = self.db.results(&self.templates.text(&parts), args).await?.into_iter();
        let mut next = || results.next().ok_or_else(|| Error::Answer("a result is missing".to_owned()));

        let mut begin = next()?.into_iter().next().map(RowReader::of).ok_or(Error::Fenced)?;
        let Ticks(now) = begin.next()?;
        self.judge_fence(begin.next()?, begin.next()?)?;
        if partial_scan.is_some() {
            polled.last_pending = next()?.into_iter().next().map(|row| RowReader::of(row).next()).transpose()?;
        }
        if let Some(scan) = &read.scan {
            let found = found_rows(next()?, now, broken)?;
            (polled.scanned, polled.scan_ended) = self.whole_sequences(scan, found, now).await?;
            polled.scan_ended &= broken.is_empty();
        }
        if let Some(scan) = &read.due {
            let rows = next()?;
            polled.due_until = scan.passed_until(rows.len(), now);
            polled.due = found_rows(rows, now, broken)?;
            let due = next()?.into_iter().next().map(|row| RowReader::of(row).next()).transpose()?;
            polled.next_due_in_us = due.map(|Ticks(due)| us(due - now));
        }
        polled.scanned.retain(|row| !hidden.contains(&row.position.id));
        polled.due.retain(|row| !hidden.contains(&row.position.id));
        polled.queues = vec![Vec::new(); read.queues.len()];
        let mut loaded = Vec::new();
        for _ in &lookups {
            let mut rows = Vec::new();
            for row in next()? {
                let mut cells = RowReader::of(row);
                let queue = usize::try_from(cells.next::<i64>()?).unwrap_or(usize::MAX);
                rows.extend(whole_row(&mut cells, Some(queue), now, &features, broken)?);
            }
            if !features.has_versions {
                end_before_missed(&mut rows, next()?)?;
            }
            loaded.extend(rows);
        }
        // A pattern also matches whole surrogate pairs.
        let key_of = |loaded: &Loaded| Some(&*read.queues.get(loaded.queue?)?.key);
        loaded.retain(|loaded| loaded.row.key.as_deref() == key_of(loaded));
        loaded.sort_by_key(|loaded| (loaded.queue, loaded.row.position()));
        if !read.rows.is_empty() {
            let rows = next()?.into_iter().map(|row| whole_row(&mut RowReader::of(row), None, now, &features, broken));
            let mut rows = rows.filter_map(Result::transpose).collect::<Result<Vec<_>, _>>()?;
            let places: HashMap<_, _> = read.rows.iter().enumerate().map(|(place, id)| (*id, place)).collect();
            rows.sort_by_key(|loaded| places.get(&loaded.row.id).copied());
            loaded.extend(rows);
        }
        loaded.retain(|loaded| read.lanes.contains(loaded.row.lane) && !hidden.contains(&loaded.row.id));
        self.take_bounded(read, loaded, polled).await
    }

    /// Of a scan that found one row more than it was asked for the last `sequence` may be incomplete: it is left to the next scan. Also says whether
    /// the scan has reached the end.
    async fn whole_sequences(
        &self,
        scan: &Scan,
        mut rows: Vec<FoundRow>,
        now: i64,
    ) -> Result<(Vec<FoundRow>, bool), Error> {
        let limit = scan.limit as usize;
        let is_end = rows.len() <= limit;
        if !is_end {
            let last = rows.last().map_or(i64::MAX, |row| row.position.sequence);
            if rows.iter().any(|row| row.position.sequence < last) {
                rows.retain(|row| row.position.sequence < last);
            } else {
                rows = found_rows(self.db.rows(&self.sql(SCAN_TIES), scan_args(scan)).await?, now, &mut Vec::new())?;
            }
        }
        rows.sort_by_key(|row| row.position);
        rows.truncate(limit);
        Ok((rows, is_end))
    }

    /// Hands rows out up to the bound on bytes, and fetches the payloads that did not come along.
    async fn take_bounded(&self, read: &Read, mut loaded: Vec<Loaded>, polled: &mut Polled) -> Result<(), Error> {
        polled.is_cut = cut(&mut loaded, read);
        let bare = loaded.iter().filter(|loaded| loaded.lacks_payload(read));
        let bare: Vec<Uuid> = bare.map(|loaded| loaded.row.id).collect();
        let mut payloads = HashMap::new();
        if !bare.is_empty() {
            for row in self.db.rows(&self.sql(PAYLOADS), Args::new().text(id_list(bare)?)).await? {
                let mut cells = RowReader::of(row);
                let (id, bytes, text) = (cells.next::<Uuid>()?, cells.binary()?, cells.text()?);
                payloads.extend(bytes.or(text.map(String::into_bytes)).map(|body| (id, Payload::Loaded(body.into()))));
            }
        }
        hand_out(loaded, &payloads, read, polled);
        for row in polled.queues.iter_mut().flatten().chain(&mut polled.rows) {
            // Characters were counted before, not bytes.
            if let Payload::Loaded(payload) = &row.payload
                && payload.len() as u64 > read.payload_max
            {
                row.payload = Payload::TooLarge(payload.len() as u64);
            }
        }
        Ok(())
    }
}

/// The lookups that the queues of a read need, each with its list.
fn lookups(read: &Read, features: &Features) -> Result<Vec<(Lookup, String)>, Error> {
    let (mut keys, mut patterns) = (Vec::new(), Vec::new());
    for (place, queue) in read.queues.iter().enumerate().filter(|_| read.queue_limit > 0) {
        if queue.key.contains(char::REPLACEMENT_CHARACTER) && !features.is_babelfish {
            let pattern = queue.key.replace('[', "[[]").replace('%', "[%]").replace('_', "[_]");
            patterns.push((place, Cow::Owned(pattern), queue.destination.as_deref(), queue.destination_of_endpoint()));
        } else {
            keys.push((
                place,
                Cow::Borrowed(&*queue.key),
                queue.destination.as_deref(),
                queue.destination_of_endpoint(),
            ));
        }
    }
    let lists = [(BY_KEY, keys), (BY_PATTERN, patterns)].into_iter().filter(|(_, list)| !list.is_empty());
    lists.map(|(lookup, list)| Ok((lookup, json(&list)?))).collect()
}

/// Drops the rows behind one that `peeked` has and the read has not. A later scan finds them again, as it finds a late commit.
fn end_before_missed(rows: &mut Vec<Loaded>, peeked: Vec<Row>) -> Result<(), Error> {
    let read: HashSet<_> = rows.iter().map(|loaded| (loaded.queue, loaded.row.id)).collect();
    let mut ends = HashMap::new();
    for row in peeked {
        let mut cells = RowReader::of(row);
        let queue = usize::try_from(cells.next::<i64>()?).ok();
        let (Some(id), Some(sequence)): (Option<Uuid>, Option<i64>) = (cells.next()?, cells.next()?) else { continue };
        if !read.contains(&(queue, id)) {
            let end = ends.entry(queue).or_insert(sequence);
            *end = sequence.min(*end);
        }
    }
    // Rows of one sequence are copies of one message.
    rows.retain(|loaded| ends.get(&loaded.queue).is_none_or(|end| loaded.row.sequence <= *end));
    Ok(())
}

/// One row more than is wanted shows whether there is one.
fn scan_args(scan: &Scan) -> Args {
    let id = scan.after.id.to_string().to_uppercase();
    Args::new().number(scan.after.sequence).text(id).lanes(scan.lanes).number(i64::from(scan.limit) + 1)
}

fn found_rows(rows: Vec<Row>, now: i64, broken: &mut Vec<Broken>) -> Result<Vec<FoundRow>, Error> {
    let mut found = Vec::with_capacity(rows.len());
    for row in rows {
        found.extend(found_row(&mut RowReader::of(row), now, broken)?.map(|(row, ..)| row));
    }
    Ok(found)
}

/// The row, what is wrong with it so far, and when it was created.
fn found_row(
    cells: &mut RowReader,
    now: i64,
    broken: &mut Vec<Broken>,
) -> Result<Option<(FoundRow, Flaw, i64)>, Error> {
    let (id, sequence, lane): (Option<Uuid>, _, _) = (cells.next()?, cells.next()?, cells.next()?);
    let (topic, key, destination) = (cells.text()?, cells.text()?, cells.text()?);
    let (parent_id, attempt, crashes) = (cells.next()?, cells.next()?, cells.next()?);
    let mut time = || cells.next::<Option<Ticks>>().map(|time| time.map(|Ticks(at)| at));
    let (scheduled_at, created_at) = (time()?, time()?);
    let found = FoundCells {
        id: id.ok_or_else(|| Broken::id(None)),
        sequence,
        lane,
        topic: bytes(topic.as_ref()),
        key: bytes(key.as_ref()),
        destination: bytes(destination.as_ref()),
        parent_id,
        attempt,
        crashes,
        scheduled_at,
        is_scheduled: created_at.map(|created_at| scheduled_at > Some(created_at)),
        due_in_us: scheduled_at.map(|at| us(at - now)),
    };
    let found = found.decode().map_err(|row| broken.push(row)).ok();
    Ok(found.map(|(row, flaw)| (row, flaw, created_at.unwrap_or_default())))
}

/// The bytes of a character of a payload on the server.
fn width(features: &Features) -> u64 {
    if features.is_babelfish { 1 } else { 2 }
}

fn whole_row(
    cells: &mut RowReader,
    queue: Option<usize>,
    now: i64,
    features: &Features,
    broken: &mut Vec<Broken>,
) -> Result<Option<Loaded>, Error> {
    let Some((found, flaw, created_at)) = found_row(cells, now, broken)? else { return Ok(None) };
    let (max_attempts, content) = (cells.int()?, Content::read(cells, flaw)?);
    let characters = cells.next::<Option<i64>>()?.map(|size| size.unsigned_abs() / width(features));
    let text = cells.next::<Option<String>>()?.map(Bytes::from);
    let (characters, body) = match (cells.bigint()?, cells.binary()?) {
        (Some(size), bytes) => (Some(size.unsigned_abs()), bytes.map(Bytes::from)),
        (None, _) => (characters, text),
    };
    let size = body.as_ref().map_or(characters.unwrap_or_default(), |body| body.len() as u64);
    let payload = characters.map(|size| body.map_or(Payload::TooLarge(size), Payload::Loaded));
    let mut members = serde_json::Map::new();
    for column in &features.header_columns {
        members.insert(column.header.clone(), cells.text()?.into());
    }
    let header_columns = (!members.is_empty()).then(|| json(&members)).transpose()?;
    let row = content.into_row(found, max_attempts, us(created_at), payload, bytes(header_columns.as_ref()));
    Ok(Some(Loaded { queue, row, size }))
}
