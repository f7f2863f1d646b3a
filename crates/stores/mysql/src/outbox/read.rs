//! The reading half of a poll: key queues and single rows with their payloads, scans mostly without.
//!
//! A queue is read in two steps: its front is found in `idx_outbox_key` alone, then the rows are fetched through the primary key.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use bytes::Bytes;
use queuebox_core::{
    Uuid,
    message::{OutboxRow, Payload, Position},
    ports::{
        Fence,
        outbox::{DueScan, FRONT_BYTES_MAX, FoundRow, Polled, Read, Scan},
    },
};
use queuebox_sql::{
    key_ranges::{self, Search},
    loaded::{Loaded, cut, hand_out},
    portable::Portable as _,
    rows::{Cells, Content},
    template::fill,
    unreadable::{Broken, Flaw, FoundCells, hyphenated},
};
use serde_json::{Value, json};
use sqlx::mysql::MySqlRow;

use crate::{MysqlStore, db::Args, error::Error, hyphens::without_hyphens, row_reader::RowReader, values::json};

/// What every part reads of a row.
pub(crate) const FOUND: &str = "o.{o.id}, o.{o.sequence}, {o.lane}, {cut o.{o.topic}}, {cut o.{o.key}}, {cut o.{o.destination}}, o.{o.parent_id}, o.{o.attempt},
       o.{o.crashes}, {us {due_at o}}, {due_at o} > o.{o.created_at}, TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), {due_at o})";

/// The rest, for rows that are to be published. Payloads above the parameter are fetched later, once it is known that they fit.
///
/// MySQL returns JSON whose text exceeds `max_allowed_packet` as an empty text, with only a warning. Its size is -1 here.
pub(crate) const WHOLE: &str = "{found}, o.{o.max_attempts}, {us o.{o.created_at}}, {attributes {cut o.{o.*}}},
       {bounded_headers o.{o.headers}}, {cut o.{o.trace_parent}}, {payload_format o},
       COALESCE(OCTET_LENGTH({payload_bytes o}), NULLIF(OCTET_LENGTH({payload_text o}), 0), -JSON_VALID({payload_text o})),
       CASE WHEN COALESCE(OCTET_LENGTH({payload_bytes o}), OCTET_LENGTH({payload_text o})) <= ?
            THEN COALESCE({payload_bytes o}, CAST(CONVERT({payload_text o} USING utf8mb4) AS BINARY)) END
       , CAST(JSON_OBJECT({header_columns}) AS CHAR CHARACTER SET utf8mb4) --if header_columns
";

pub(crate) const SCAN: &str = "SELECT {found}
  {scanned}";

/// [`SCAN`] with whole rows, each behind the `sequence` of the first pending row of its key.
const SCAN_WITH_FRONTS: &str = "
SELECT (SELECT e.{o.sequence}
          FROM {outbox} e FORCE INDEX (idx_outbox_key)
         WHERE e.{o.key} = o.{o.key} AND e.{o.state} = 'pending'
           AND e.endpoint_hash = CRC32('') --if key_ranges
         ORDER BY
               e.{o.key}, e.{o.state}, --unless mariadb
               e.endpoint_hash, --if key_ranges --unless mariadb
               e.{o.sequence}, e.{o.id} LIMIT 1), {whole}
  {scanned}";

/// Through the index on (state, sequence). The first condition on `sequence` is for the index, the second for rows that share it.
pub(crate) const SCANNED: &str = "FROM {outbox} o
       FORCE INDEX (idx_outbox_pending) --if indexes
 WHERE o.{o.state} = 'pending' AND o.{o.sequence} >= ? AND (o.{o.sequence} > ? OR o.{o.id} > ?)
   AND (CAST(? AS UNSIGNED) >> {o.lane}) & 1 = 1
 ORDER BY o.{o.sequence}, o.{o.id} LIMIT ?";

pub(crate) const DUE: &str = "SELECT {found}
  FROM {outbox} o
       FORCE INDEX (idx_outbox_later) --if indexes
 WHERE o.later_at <= UTC_TIMESTAMP(6) AND o.later_at >= {time ?} AND (o.later_at > {time ?} OR o.{o.id} > ?)
   AND (CAST(? AS UNSIGNED) >> {o.lane}) & 1 = 1
 ORDER BY o.later_at, o.{o.id} LIMIT ?";

/// When the next row of any lane comes due by time.
pub(crate) const NEXT_DUE: &str = "
SELECT TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), o.later_at)
  FROM {outbox} o
       FORCE INDEX (idx_outbox_later) --if indexes
 WHERE o.later_at > UTC_TIMESTAMP(6)
 ORDER BY o.later_at LIMIT 1";

/// Unfinished rows of a key. One that is merely scheduled for later is not in its queue yet. MySQL sorts the whole queue unless the order
/// begins with the first columns of the index, and MariaDB sorts it if it does. Arguments: key, destination,
/// the Destination of an endpoint, and [`Search::range`].
pub(crate) const QUEUE: &str = " FROM {outbox} o
       FORCE INDEX (idx_outbox_key) --if indexes
 WHERE o.{o.key} = {as_key {1}} AND o.{o.state} = 'pending'
   AND CAST(CONVERT(o.{o.key} USING utf8mb4) AS BINARY) = CAST({1} AS BINARY) --if loose_key
   AND (o.later_at IS NULL OR o.later_at <= UTC_TIMESTAMP(6) OR o.{o.attempt} > 0 OR o.{o.crashes} > 0)
   AND ({2} IS NULL OR o.{o.destination} IS NULL OR o.{o.destination} = {2} OR o.{o.destination} = {3})
   AND o.endpoint_hash = CRC32({4}) --if key_ranges
 ORDER BY
       o.{o.key}, o.{o.state}, --unless mariadb
       o.endpoint_hash, --if key_ranges --unless mariadb
       o.{o.sequence}, o.{o.id} LIMIT ";

/// The first rows of many queues, a column for each place in them. MariaDB has no LATERAL, and a UNION of one SELECT for each key costs ten
/// times as much (MariaDB 10.11).
const FRONT: &str = "(SELECT CONCAT(o.{o.sequence}, ' ', o.{o.id})
{queue k.name | k.destination | k.of_endpoint | k.range_name}1 OFFSET {place})";
const KEYS: &str = "
  FROM JSON_TABLE(?, '$[*]' COLUMNS (name VARCHAR(255) CHARACTER SET utf8mb4 PATH '$[0]',
                                     destination VARCHAR(255) CHARACTER SET utf8mb4 PATH '$[1]',
                                     of_endpoint VARCHAR(255) CHARACTER SET utf8mb4 PATH '$[2]',
                                     range_name VARCHAR(255) CHARACTER SET utf8mb4 PATH '$[3]', place BIGINT PATH '$[4]')) k";
/// Characters of a key that [`KEYS`] carries.
const KEY_MAX: usize = 255;
/// More rows of each queue are read queue by queue.
const FRONT_MAX: u32 = 12;

const LONG_QUEUE: &str = "SELECT CONCAT(o.{o.sequence}, ' ', o.{o.id})
{queue ? | ? | ? | ?}?";

const BY_POSITION: &str = "SELECT s.place, {whole}
  FROM JSON_TABLE(?, '$[*]' COLUMNS (place FOR ORDINALITY, sequence BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]')) s
  {by_position}
 WHERE o.{o.state} = 'pending'";

pub(crate) const BY_ID: &str = "SELECT s.place, {whole}
  FROM JSON_TABLE(?, '$[*]' COLUMNS (place FOR ORDINALITY, id CHAR(36) CHARACTER SET ascii PATH '$')) s
  {by_id}
 WHERE o.{o.state} = 'pending'";

const PAYLOADS: &str = "
SELECT o.{o.id}, {payload_bytes o}, {payload_text o}
  FROM JSON_TABLE(?, '$[*]' COLUMNS (sequence BIGINT PATH '$[0]', id CHAR(36) CHARACTER SET ascii PATH '$[1]')) s
  {by_position}
 WHERE o.{o.state} = 'pending'";

impl MysqlStore {
    /// Reads all parts of `read`, without the rows `hidden`. Rows that no settle could name go to `broken`.
    pub(super) async fn read(
        &self,
        fence: &Fence,
        read: &Read,
        hidden: &HashSet<Uuid>,
        polled: &mut Polled,
        broken: &mut Vec<Broken>,
    ) -> Result<(), Error> {
        if let Some(scan) = &read.scan {
            self.scan(read, scan, polled, broken).await?;
            // Only once: rows that have come since then are left to a later scan, as late commits are.
            if self.add_hyphens(fence, broken).await? {
                self.scan(read, scan, polled, broken).await?;
            }
        }
        if let Some(due) = &read.due {
            let found = self.scan_due(read, due).await?;
            polled.due = found_rows(&found, broken)?;
            polled.due_until.take_if(|_| found.len() >= due.limit as usize);
            let next = self.db.rows(&self.sql(NEXT_DUE), Args::new()).await?;
            polled.next_due_in_us = next.first().map(|row| RowReader::of(row).next()).transpose()?;
        }
        polled.scanned.retain(|row| !hidden.contains(&row.position.id));
        polled.fronts.retain(|row| !hidden.contains(&row.id));
        polled.due.retain(|row| !hidden.contains(&row.position.id));
        polled.queues = vec![Vec::new(); read.queues.len()];
        self.add_hyphens(fence, broken).await?;
        let known = broken.len();
        let (mut loaded, has_changed) = self.load_queues(fence, read, broken).await?;
        polled.is_cut = has_changed || broken.len() > known;
        loaded.extend(self.load_rows(read, broken).await?);
        loaded.retain(|loaded| read.lanes.contains(loaded.row.lane) && !hidden.contains(&loaded.row.id));
        self.take_bounded(read, loaded, polled).await
    }

    async fn scan(&self, read: &Read, scan: &Scan, polled: &mut Polled, broken: &mut Vec<Broken>) -> Result<(), Error> {
        let fronts_after = read.fronts_after.filter(|_| self.tables.get().layout.has_indexes);
        let has_fronts = fronts_after.is_some();
        let inline_max = (read.bytes_max / u64::from(scan.limit).max(1)).min(read.payload_max).min(FRONT_BYTES_MAX);
        let args = if has_fronts { Args::new().bind(inline_max) } else { Args::new() }
            .bind(scan.after.sequence)
            .bind(scan.after.sequence)
            .uuid(scan.after.id)
            .bind(scan.lanes.bits())
            .bind(u64::from(scan.limit));
        let rows = self.db.rows(&self.sql(if has_fronts { SCAN_WITH_FRONTS } else { SCAN }), args).await?;
        (polled.scanned, polled.fronts) = match fronts_after {
            Some(after) => rows_and_fronts(&rows, after, broken)?,
            None => (found_rows(&rows, broken)?, Vec::new()),
        };
        polled.scan_ended = rows.len() < scan.limit as usize;
        Ok(())
    }

    async fn scan_due(&self, read: &Read, due: &DueScan) -> Result<Vec<MySqlRow>, Error> {
        let (scheduled_at, id) = due.after.map_or((0, Uuid::nil()), |after| (after.scheduled_at, after.id));
        let args = Args::new()
            .bind(scheduled_at)
            .bind(scheduled_at)
            .uuid(id)
            .bind(read.lanes.bits())
            .bind(u64::from(due.limit));
        self.db.rows(&self.sql(DUE), args).await
    }

    /// The rows of the queues, and whether some queue was left out.
    async fn load_queues(
        &self,
        fence: &Fence,
        read: &Read,
        broken: &mut Vec<Broken>,
    ) -> Result<(Vec<Loaded>, bool), Error> {
        if read.queues.is_empty() || read.queue_limit == 0 {
            return Ok((Vec::new(), false));
        }
        let searches = Vec::from_iter(key_ranges::searches(&read.queues, self.has_key_ranges()));
        let mut fronts = if read.queue_limit <= FRONT_MAX {
            self.fronts(&searches, read.queue_limit, broken).await?
        } else {
            self.long_fronts(&searches, read.queue_limit, broken).await?
        };
        fronts.sort_unstable();
        fronts.dedup();
        let of_queues = fronts.chunk_by(|(queue, _), (other, _)| queue == other);
        let mut fronts =
            Vec::from_iter(of_queues.flat_map(|rows| rows.iter().take(read.queue_limit as usize)).copied());
        fronts.retain(|(_, position)| read.queues_until.is_none_or(|until| position.sequence <= until));
        // Before the rows are loaded, or later ones of their keys would overtake them.
        self.add_hyphens(fence, broken).await?;
        let rows: Vec<Value> = fronts.iter().map(|(_, position)| json!([position.sequence, position.id])).collect();
        let queue_of = |place: usize| fronts.get(place).map(|(queue, _)| *queue);
        let mut loaded = self.load(BY_POSITION, read, &rows, queue_of, broken).await?;
        if loaded.len() == fronts.len() || !broken.is_empty() {
            return Ok((loaded, false));
        }
        // A row was finished between the two statements. It may have copies now, which later rows must not overtake.
        let found: HashSet<Uuid> = loaded.iter().map(|it| it.row.id).collect();
        let changed: HashSet<_> =
            fronts.iter().filter(|(_, at)| !found.contains(&at.id)).map(|it| Some(it.0)).collect();
        loaded.retain(|it| !changed.contains(&it.queue));
        Ok((loaded, true))
    }

    async fn load_rows(&self, read: &Read, broken: &mut Vec<Broken>) -> Result<Vec<Loaded>, Error> {
        let rows: Vec<Value> = read.rows.iter().map(|id| json!(id)).collect();
        self.load(BY_ID, read, &rows, |_| None, broken).await
    }

    async fn load(
        &self,
        sql: &'static str,
        read: &Read,
        rows: &[Value],
        queue_of: impl Fn(usize) -> Option<usize>,
        broken: &mut Vec<Broken>,
    ) -> Result<Vec<Loaded>, Error> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        // However many rows there are, what comes with them stays within the bound.
        let inline_max = (read.bytes_max / rows.len() as u64).min(read.payload_max);
        let answer = self.db.rows(&self.sql(sql), Args::new().bind(inline_max).bind(json(&rows)?)).await?;
        let mut loaded = Vec::with_capacity(answer.len());
        for row in &answer {
            let mut cells = RowReader::of(row);
            let place = usize::try_from(cells.next::<i64>()? - 1).unwrap_or(usize::MAX);
            match found_row(&mut cells)? {
                Ok((found, flaw)) => loaded.push((place, whole_row(found, flaw, &mut cells, queue_of(place))?)),
                Err(row) => broken.push(row),
            }
        }
        // In the order asked; nothing in SQL promises it.
        loaded.sort_by_key(|(place, _)| *place);
        Ok(loaded.into_iter().map(|(_, loaded)| loaded).collect())
    }

    /// The statement that finds the first `limit` rows of many queues.
    pub(crate) fn fronts_statement(&self, limit: u32) -> Arc<str> {
        self.variant(KEYS, limit, || {
            let places: Vec<String> = (0..limit).map(|place| fill(FRONT, &[("place", &place.to_string())])).collect();
            format!("SELECT k.place, {}{KEYS}", places.join(", "))
        })
    }

    /// The first rows of each search, with the place of its queue.
    async fn fronts(
        &self,
        searches: &[Search<'_>],
        limit: u32,
        broken: &mut Vec<Broken>,
    ) -> Result<Vec<(usize, Position)>, Error> {
        let sql = self.fronts_statement(limit);
        let keys: Vec<Value> = searches.iter().map(Search::to_json).collect();
        let mut fronts = Vec::with_capacity(searches.len());
        for row in &self.db.rows(&sql, Args::new().bind(json(&keys)?)).await? {
            let mut cells = RowReader::of(row);
            let queue = usize::try_from(cells.next::<i64>()?).unwrap_or(usize::MAX);
            for _ in 0..limit {
                fronts.extend(position(cells.bytes()?, broken).map(|place| (queue, place)));
            }
        }
        Ok(fronts)
    }

    async fn long_fronts(
        &self,
        searches: &[Search<'_>],
        limit: u32,
        broken: &mut Vec<Broken>,
    ) -> Result<Vec<(usize, Position)>, Error> {
        let mut fronts = Vec::new();
        for &Search { place, queue, range } in searches {
            let destination = queue.destination.as_deref();
            let args = Args::new().bind(&*queue.key);
            let args = if self.tables.get().layout.has_loose_key { args.bind(&*queue.key) } else { args };
            let args = args.bind(destination).bind(destination).bind(queue.destination_of_endpoint());
            let args = if self.has_key_ranges() { args.bind(range) } else { args };
            for row in &self.db.rows(&self.sql(LONG_QUEUE), args.bind(u64::from(limit))).await? {
                fronts.extend(position(RowReader::of(row).bytes()?, broken).map(|position| (place, position)));
            }
        }
        Ok(fronts)
    }

    /// Hands rows out up to the bound on bytes, and fetches the payloads that did not come along.
    async fn take_bounded(&self, read: &Read, mut loaded: Vec<Loaded>, polled: &mut Polled) -> Result<(), Error> {
        polled.is_cut |= cut(&mut loaded, read);
        let bare = loaded.iter().filter(|loaded| loaded.lacks_payload(read));
        let bare: Vec<Value> = bare.map(|loaded| json!([loaded.row.sequence, loaded.row.id])).collect();
        let mut payloads = HashMap::new();
        if !bare.is_empty() {
            for row in &self.db.rows(&self.sql(PAYLOADS), Args::new().bind(json(&bare)?)).await? {
                let mut cells = RowReader::of(row);
                let id = cells.uuid()?;
                let (bytes, text) = (payload(&mut cells)?, payload(&mut cells)?);
                payloads.extend(bytes.or(text).map(|payload| (id, Payload::Loaded(payload))));
            }
        }
        hand_out(loaded, &payloads, read, polled);
        Ok(())
    }
}

/// `sequence id`.
fn position(text: Option<&[u8]>, broken: &mut Vec<Broken>) -> Option<Position> {
    let mut parts = text?.splitn(2, |byte| *byte == b' ');
    let (sequence, text) = (std::str::from_utf8(parts.next()?).ok()?.parse().ok()?, parts.next());
    let id = hyphenated(text);
    broken.extend(id.is_none().then(|| Broken::id(text)));
    Some(Position { sequence, id: id.or_else(|| without_hyphens(text?))? })
}

fn payload(cells: &mut RowReader<'_>) -> Result<Option<Bytes>, Error> {
    Ok(cells.bytes()?.map(Bytes::copy_from_slice))
}

fn found_rows(rows: &[MySqlRow], broken: &mut Vec<Broken>) -> Result<Vec<FoundRow>, Error> {
    let mut found = Vec::with_capacity(rows.len());
    for row in rows {
        match found_row(&mut RowReader::of(row))? {
            Ok((row, _)) => found.push(row),
            Err(row) => broken.push(row),
        }
    }
    Ok(found)
}

/// Decodes the rows of [`SCAN_WITH_FRONTS`].
fn rows_and_fronts(
    rows: &[MySqlRow],
    after: i64,
    broken: &mut Vec<Broken>,
) -> Result<(Vec<FoundRow>, Vec<OutboxRow>), Error> {
    let (mut scanned, mut fronts) = (Vec::with_capacity(rows.len()), Vec::new());
    for row in rows {
        let mut cells = RowReader::of(row);
        let first_of_key = cells.bigint()?;
        match found_row(&mut cells)? {
            Ok((found, flaw)) => {
                let first = if found.key.is_some() { first_of_key } else { Some(found.position.sequence) };
                if first > Some(after) {
                    let Loaded { row, .. } = whole_row(found.clone(), flaw, &mut cells, None)?;
                    fronts.extend(matches!(row.payload, Payload::Loaded(_)).then_some(row));
                }
                scanned.push(found);
            }
            Err(row) => broken.push(row),
        }
    }
    // A row that the scan does not show may be the front of a key.
    if scanned.len() < rows.len() {
        fronts.clear();
    }
    Ok((scanned, fronts))
}

fn found_row(cells: &mut RowReader<'_>) -> Result<Result<(FoundRow, Flaw), Broken>, Error> {
    let found = FoundCells {
        id: cells.id()?,
        sequence: cells.next()?,
        lane: cells.next()?,
        topic: cells.bytes()?,
        key: cells.bytes()?,
        destination: cells.bytes()?,
        parent_id: hyphenated(cells.bytes()?),
        attempt: cells.next()?,
        crashes: cells.next()?,
        scheduled_at: cells.next()?,
        is_scheduled: cells.next::<Option<i64>>()?.map(|is_later| is_later != 0),
        due_in_us: cells.next()?,
    };
    Ok(found.decode().map(|(mut row, mut flaw)| {
        if row.key.take_if(|key| key.len() > KEY_MAX && key.chars().count() > KEY_MAX).is_some() {
            flaw.note("key", "has more than 255 characters");
        }
        (row, flaw)
    }))
}

fn whole_row(found: FoundRow, flaw: Flaw, cells: &mut RowReader<'_>, queue: Option<usize>) -> Result<Loaded, Error> {
    let (max_attempts, created_at_us) = (cells.int()?, cells.time()?.unwrap_or_default());
    let content = Content::read(cells, flaw)?;
    let (size, body) = (cells.bigint()?, payload(cells)?);
    let payload = size.map(|size| match u64::try_from(size) {
        Ok(size) => body.map_or(Payload::TooLarge(size), Payload::Loaded),
        Err(_) => Payload::Unreadable("the payload exceeds the server's max_allowed_packet".to_owned()),
    });
    let row = content.into_row(found, max_attempts, created_at_us, payload, cells.bytes_if_there()?);
    Ok(Loaded { queue, row, size: size.unwrap_or_default().unsigned_abs() })
}
