//! The reading half of a poll: key queues and single rows with their payloads, scans mostly without.

use queuebox_core::{
    LaneSet, Uuid,
    message::Position,
    ports::outbox::{DuePlace, FRONT_BYTES_MAX, Read},
};
use queuebox_sql::template::fill;

use crate::{db::Args, values::Ticks};

/// What every part reads of a row.
pub(crate) const FOUND: &str = "o.{o.id} AS id, o.{o.sequence} AS sequence, {o.lane} AS lane, {cut o.{o.topic}} AS topic, {cut o.{o.key}} AS key,
           {cut o.{o.destination}} AS destination, o.{o.parent_id} AS parent_id, o.{o.attempt} AS attempt, o.{o.crashes} AS crashes,
           {due_at o} AS scheduled_at, {due_at o} > o.{o.created_at}{in_zone} AS is_scheduled";

/// The rest, for rows that are to be published.
pub(crate) const WHOLE: &str =
    "o.{o.max_attempts} AS max_attempts, o.{o.created_at} AS created_at, {attributes {cut o.{o.*}} AS *},
           o.{o.headers} AS headers, {cut o.{o.trace_parent}} AS trace_parent, {payload_format o}::text AS format,
           {payload_bytes o}::bytea AS payload_bytes, {payload_text o} AS payload
           , json_build_object({header_columns})::text AS header_columns --if header_columns
";

/// Pending rows of the lanes in the argument. What the same statement settles still looks pending in its snapshot; it is left out as it was read,
/// so that a row that was replayed in between is found. NOT IN over a subquery is a hash table that is built once and keeps the order of
/// the index scan; an anti-join loses the order.
pub(crate) const PENDING: &str = "o.{o.state} = 'pending' AND EXISTS (SELECT FROM fence)
       AND ({1}::bigint = -1 OR ({1}::bigint >> {o.lane}) & 1 = 1)
       AND (o.{o.id}, o.{o.attempt}, {due_at o}::timestamptz) NOT IN (SELECT * FROM unnest($4::uuid[], $6::integer[], $7::timestamptz[])) --if sent
       AND (o.{o.id}, o.{o.attempt}, {due_at o}::timestamptz) NOT IN (SELECT * FROM unnest($8::uuid[], $10::integer[], $11::timestamptz[])) --if failed
";

/// The number of a row's [range](queuebox_sql::key_ranges), word for word as in the index of keys. The shared range is 0, and
/// comes last.
pub(crate) const RANGE: &str = "(CASE WHEN o.{o.parent_id} IS NOT NULL AND strpos(o.{o.destination}, '/') > 0 THEN {range_of o.{o.destination}} ELSE 0 END)";

/// The number of the range of the endpoint in the argument.
pub(crate) const RANGE_OF: &str = "(hashtext({1}) | -2147483648)";

/// Through the index of keys, which compares them by their bytes: the rules of a language cost far more. The key is named in
/// the order, and never with `key = …`. With that, the planner takes the index on (sequence) where its statistics show few keys,
/// and walks the whole backlog for each of them.
///
/// An index cannot search for "this destination or none". So it has a span of hashes for each row, which is one number
/// or all of them. The rows of a paused destination are then skipped without being fetched.
///
/// The arguments are the destination, the highest sequence number, and the conditions that lead to the key and its range.
pub(crate) const QUEUE: &str = "
        SELECT {found}, {whole}
          FROM {outbox} o
         WHERE {pending $3}
           AND {3} AND o.{o.sequence} <= {2}
           AND (o.{o.attempt} > 0 OR o.{o.crashes} > 0 OR {due_at o} <= greatest(o.{o.created_at}, (SELECT now FROM clock)))
           AND coalesce(hashtext(o.{o.destination}), -2147483648) <= coalesce(hashtext({1}), 2147483647)
           AND coalesce(hashtext(o.{o.destination}), 2147483647) >= coalesce(hashtext({1}), -2147483648)
           AND ({1} IS NULL OR o.{o.destination} IS NULL OR o.{o.destination} = {1})
         ORDER BY o.{o.key}::text COLLATE \"C\", o.{o.sequence} LIMIT $18";

/// Two bounds for the key cost less than an array. With them, a search goes on to the end of the key, which the shared range is.
const QUEUES: &str = "
    SELECT 1 AS part, q.ord, r.*
      FROM unnest($16::text[], $17::text[], $30::bigint[]) WITH ORDINALITY AS q(key, destination, floor, ord)
     CROSS JOIN LATERAL ({queue q.destination | $29
           | o.{o.key}::text COLLATE \"C\" >= q.key AND o.{o.key}::text COLLATE \"C\" <= q.key AND {range} = 0
             AND o.{o.sequence} >= coalesce(q.floor, -9223372036854775808)}) r";

/// The queue of an endpoint has three parts: its copies, the rows that name at most its Destination, and those that the
/// application has addressed to it. Usually the last two are empty, so their searches end where the first has ended.
///
/// The CASE in the third keeps the planner from taking an index on the destination.
const QUEUES_WITH_ENDPOINTS: &str = "
    SELECT 1 AS part, q.ord, r.*
      FROM unnest($16::text[], $17::text[], $30::bigint[]) WITH ORDINALITY AS q(key, destination, floor, ord)
     CROSS JOIN LATERAL (
        WITH copies AS MATERIALIZED ({queue q.destination | $29
              | {is_endpoint} AND {has_key} AND {range} = {range_of q.destination}})
        SELECT * FROM copies
        UNION ALL
        ({queue split_part(q.destination, '/', 1) | {end_of_copies}
              | {has_key} AND {range} = 0 AND o.{o.sequence} >= coalesce(q.floor, -9223372036854775808)})
        UNION ALL
        ({queue q.destination | {end_of_copies}
              | {is_endpoint} AND {has_key} AND {range} = 0
                AND coalesce(hashtext(o.{o.destination}), -2147483648) = hashtext(q.destination)
                AND CASE WHEN o.{o.destination} IS NOT NULL THEN TRUE END})
        ORDER BY sequence LIMIT $18) r";

/// The placeholders of [`QUEUES_WITH_ENDPOINTS`]. The array makes a search end with its range.
const OF_ENDPOINTS: [(&str, &str); 3] = [
    ("is_endpoint", "strpos(q.destination, '/') > 0"),
    ("has_key", "o.{o.key}::text COLLATE \"C\" = ANY (ARRAY[q.key])"),
    ("end_of_copies", "(SELECT CASE WHEN count(*) < $18 THEN $29 ELSE max(c.sequence) END FROM copies c)"),
];

/// Through the primary key. The CASE hides the state from the planner: where its statistics show no pending rows, it would walk the index
/// of all of them for each read.
const SINGLE: &str = "
    SELECT 2 AS part, a.ord, r.*
      FROM unnest($19::uuid[]) WITH ORDINALITY AS a(id, ord)
     CROSS JOIN LATERAL (
        SELECT {found}, {whole}
          FROM {outbox} o
         WHERE o.{o.id} = a.id AND CASE WHEN {pending $3} THEN TRUE END
        OFFSET 0) r";

/// [`SCAN`] with the rows that are [fronts](queuebox_core::ports::outbox::Polled::fronts), whose `ord` is 1.
///
/// It looks only at the first row of each key. A search for earlier rows would go on to the end of the key.
/// OFFSET 0 keeps the planner from searching twice.
const SCAN_WITH_FRONTS: &str = "
   (SELECT 3 AS part,
           CASE WHEN p.sequence <= $33 OR ($3::bigint >> p.lane) & 1 = 0 OR {stored_size} > {front_bytes_max} THEN 0
                WHEN nullif(p.key, '') IS NULL THEN 1
                WHEN (SELECT o.{o.sequence}
                        FROM {outbox} o
                       WHERE o.{o.state} = 'pending' AND {range} = 0
                         AND o.{o.key}::text COLLATE \"C\" >= p.key AND o.{o.key}::text COLLATE \"C\" <= p.key
                       ORDER BY o.{o.key}::text COLLATE \"C\", o.{o.sequence} LIMIT 1) > $33 THEN 1
                ELSE 0 END::bigint AS ord, p.*
      FROM (SELECT {found}, {whole} {scanned}) p
    OFFSET 0)";

/// The rows that are to be published. One that does not fit or has no `ord` comes without a size, and a NULL has the size -1.
///
/// A row becomes text only if it may fit, since 500 rows of 16 MiB must not become 8 GiB in the server. Then its length
/// counts, which can be a thousand times its stored size. OFFSET 0 keeps the planner from writing an expression twice.
const LOADED_ROWS: &str = "
UNION ALL
SELECT l.part, l.ord, l.id, l.sequence, l.lane, l.topic, l.key, l.destination, l.parent_id, l.attempt, l.crashes, l.scheduled_at,
       l.is_scheduled, l.max_attempts, l.created_at, {attributes l.*},
       CASE WHEN NOT l.fits THEN NULL WHEN octet_length(l.header_text) > 1048576 THEN 'too large' ELSE l.header_text END,
       l.trace_parent, l.format,
       CASE WHEN l.fits AND octet_length(l.body) <= $20 THEN l.body END, CASE WHEN l.fits THEN coalesce(octet_length(l.body), -1) END, NULL
       , l.header_columns --if header_columns
  FROM (SELECT c.*, c.may_fit AND {fits} AS fits
          FROM (SELECT b.*, CASE WHEN b.may_fit THEN coalesce(b.payload_bytes, convert_to(b.payload::text, {encoding})) END AS body,
                       CASE WHEN b.may_fit THEN b.headers::text END AS header_text
                  FROM (SELECT p.*, p.ord > 0 AND {may_fit} AS may_fit FROM ({parts}) p OFFSET 0) b
                OFFSET 0) c) l";

/// The two conditions by which a read ends after the row that reaches $21 bytes.
pub(crate) struct ByteBound {
    /// For a row `p` as it is stored.
    pub may_fit: &'static str,
    /// For a row `c` as text.
    pub fits: &'static str,
}

/// The bytes that are left are kept in a setting that ends with the transaction, because a window function would copy every
/// row. Each row passes both conditions before the next is read. Rows of up to $32 bytes are not counted.
pub(crate) const BY_SETTING: ByteBound = ByteBound {
    may_fit: "current_setting('queuebox.bytes_left', TRUE) IS DISTINCT FROM '0'",
    fits: "CASE WHEN {text_size} <= $32 THEN TRUE
    ELSE set_config('queuebox.bytes_left',
                    greatest(coalesce(nullif(current_setting('queuebox.bytes_left', TRUE), '')::bigint, $21) - {text_size}, 0)::text,
                    TRUE) IS NOT NULL END",
};

/// For a role that may not change settings. The windows have no ORDER BY, so they run in the order of the parts. The sizes
/// are cast because a sum of bigints has the slow type `numeric`.
pub(crate) const BY_WINDOWS: ByteBound = ByteBound {
    may_fit: "coalesce(sum({stored_size}::integer) OVER (ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING), 0) < $21",
    fits: "coalesce(sum({text_size}::integer) OVER (ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING), 0) < $21",
};

/// The rows that are not counted have at most this fraction of [`Read::bytes_max`] together.
const UNCOUNTED_SHARE: u64 = 8;

/// The bytes of payload and headers. Neither counts more than the largest that is loaded.
pub(crate) const TEXT_SIZE: &str =
    "(least(coalesce(octet_length(c.body), 0), $20) + least(coalesce(octet_length(c.header_text), 0), 1048576))";

/// An estimate of [`TEXT_SIZE`] that reads no value. A compressed one may be a hundred times as long.
pub(crate) const STORED_SIZE: &str = "(
    least(coalesce(pg_column_size(p.payload_bytes), pg_column_size(p.payload), 0)
          * CASE WHEN coalesce(pg_column_compression(p.payload_bytes), pg_column_compression(p.payload)) IS NULL THEN 1 ELSE 100::bigint END, $20, 1073741824)
  + least(coalesce(pg_column_size(p.headers), 0) * CASE WHEN pg_column_compression(p.headers) IS NULL THEN 1 ELSE 100::bigint END, 1048576))";

/// The columns of a row that comes without its content, but with the size of that.
const ONLY_FOUND: &str = "{found}, NULL, NULL, {attributes NULL}, NULL, NULL, NULL, NULL,
        coalesce(pg_column_size({payload_bytes o}::bytea), pg_column_size({payload_text o})), NULL
        , NULL --if header_columns";

const SCAN: &str = "
UNION ALL
(SELECT 3, 0, {only_found}
   {scanned})";

/// Through the index on (sequence). The first condition on `sequence` is for the index, the second for rows that share it.
pub(crate) const SCANNED: &str = "FROM {outbox} o
  WHERE {pending $22}
    AND o.{o.sequence} >= $23 AND (o.{o.sequence} > $23 OR o.{o.id} > $24) AND o.{o.sequence} <= $31
  ORDER BY o.{o.sequence}, o.{o.id} LIMIT $25";

/// Where [`SCAN`] ends at the latest.
const LAST_PENDING: &str = "(SELECT o.{o.sequence}::bigint
          FROM {outbox} o
         WHERE o.{o.state} = 'pending' AND o.{o.sequence} >= $23 AND o.{o.sequence} <= $31
         ORDER BY o.{o.sequence} DESC LIMIT 1)";

/// Through `idx_outbox_later`, whose predicate stands here word for word.
const DUE: &str = "
UNION ALL
(SELECT 4, 0, {only_found}
   FROM {outbox} o
  WHERE {pending $3}
    AND o.{o.scheduled_at} > o.{o.created_at}{in_zone} AND o.{o.scheduled_at} <= (SELECT now FROM clock)
    AND o.{o.scheduled_at} >= $26 AND (o.{o.scheduled_at} > $26 OR o.{o.id} > $27)
  ORDER BY o.{o.scheduled_at}, o.{o.id} LIMIT $28)";

/// When the next row comes due by time. A search for one of our lanes would pass all scheduled rows of other workers.
const NEXT_DUE: &str = "(SELECT o.{o.scheduled_at}
          FROM {outbox} o
         WHERE {pending (-1)}
           AND o.{o.scheduled_at} > o.{o.created_at}{in_zone} AND o.{o.scheduled_at} > (SELECT now FROM clock)
         ORDER BY o.{o.scheduled_at} LIMIT 1)";

/// Which parts a read has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Parts {
    pub queues: bool,
    /// One of the queues is that of an endpoint.
    pub endpoints: bool,
    pub rows: bool,
    pub scan: bool,
    pub fronts: bool,
    /// The scan leaves lanes out.
    pub skips_lanes: bool,
    pub due: bool,
}

impl Parts {
    pub fn of(read: &Read) -> Self {
        Self {
            queues: !read.queues.is_empty() && read.queue_limit > 0,
            endpoints: read.queues.iter().any(|queue| queue.destination_of_endpoint().is_some()),
            rows: !read.rows.is_empty(),
            scan: read.scan.is_some(),
            fronts: read.scan.is_some() && read.fronts_after.is_some(),
            skips_lanes: read.scan.is_some_and(|scan| scan.lanes != LaneSet::first(64)),
            due: read.due.is_some(),
        }
    }

    /// The rows behind the head row.
    pub fn rows(self) -> String {
        let mut sql = String::new();
        let queues = if self.endpoints { fill(QUEUES_WITH_ENDPOINTS, &OF_ENDPOINTS) } else { QUEUES.to_owned() };
        let fronts = fill(SCAN_WITH_FRONTS, &[("front_bytes_max", &FRONT_BYTES_MAX.to_string())]);
        let parts: Vec<&str> = [(self.queues, queues.as_str()), (self.rows, SINGLE), (self.fronts, fronts.as_str())]
            .into_iter()
            .filter_map(|(on, sql)| on.then_some(sql))
            .collect();
        if !parts.is_empty() {
            sql.push_str(&fill(LOADED_ROWS, &[("parts", &parts.join("\n    UNION ALL"))]));
        }
        if self.scan && !self.fronts {
            sql.push_str(&fill(SCAN, &[("only_found", ONLY_FOUND)]));
        }
        if self.due {
            sql.push_str(&fill(DUE, &[("only_found", ONLY_FOUND)]));
        }
        sql
    }

    pub fn last_pending(self) -> &'static str {
        if self.skips_lanes { LAST_PENDING } else { "NULL::bigint" }
    }

    pub fn next_due(self) -> &'static str {
        if self.due { NEXT_DUE } else { "NULL::timestamptz" }
    }
}

/// `$16` to `$33`.
pub(super) fn bind(args: Args, read: &Read) -> Args {
    let bytes = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX / 16).min(i64::MAX / 16);
    let scan = read.scan.as_ref();
    let fronts_max = scan.filter(|_| read.fronts_after.is_some()).map_or(0, |scan| u64::from(scan.limit));
    let rows_max = read.queues.len() as u64 * u64::from(read.queue_limit) + read.rows.len() as u64 + fronts_max;
    let after = scan.map_or(Position { sequence: i64::MIN, id: Uuid::nil() }, |scan| scan.after);
    let due = read.due.and_then(|due| due.after).unwrap_or(DuePlace { scheduled_at: i64::MIN, id: Uuid::nil() });
    args.bind(read.queues.iter().map(|queue| &*queue.key).collect::<Vec<_>>())
        .bind(read.queues.iter().map(|queue| queue.destination.as_deref()).collect::<Vec<_>>())
        .bind(i64::from(read.queue_limit))
        .bind(&read.rows)
        .bind(bytes(read.payload_max))
        .bind(bytes(read.bytes_max).max(1))
        .bind(scan.map_or(0, |scan| scan.lanes.as_i64()))
        .bind(after.sequence)
        .bind(after.id)
        .bind(scan.map_or(0, |scan| i64::from(scan.limit)))
        .bind(Ticks(due.scheduled_at))
        .bind(due.id)
        .bind(read.due.map_or(0, |due| i64::from(due.limit)))
        .bind(read.queues_until.unwrap_or(i64::MAX))
        .bind(&read.queues_from)
        .bind(read.scan_until.unwrap_or(i64::MAX))
        .bind(bytes(read.bytes_max / UNCOUNTED_SHARE / rows_max.max(1)))
        .bind(read.fronts_after.unwrap_or(i64::MAX))
}
