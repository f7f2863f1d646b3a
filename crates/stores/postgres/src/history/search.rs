//! Search for the console: the newest rows of a table, and among them those that hold a text.
//!
//! What it costs may not depend on the size of the table. Dead rows have an index by time, and waiting ones by `sequence`. No index
//! knows when any other row of the outbox was created: it would be one more entry for each message. So a small table is sorted, and a
//! large one is read along the ids of its messages, which begin with the time unless the application makes others. A copy has a
//! random id, so it is read along the index of `parent_id`, and appears next to its original.
//!
//! Most random ids are above the id of the present. So the messages below it come first, and the result says if there are others.

use queuebox_core::{
    Uuid,
    message::State,
    ports::{
        Scope,
        history::{HistoryCursor, HistoryRow, Search, SearchResult},
    },
};
use queuebox_sql::{
    history::row_columns,
    rows::history_row,
    template::{expand, fill, fragment},
};

use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader, values::Ticks};

/// Rows up to which a table is sorted: some 50 ms.
const SORTED_MAX: i64 = 100_000;

/// From the size of the file, as the planner does: the server counts rows only now and then.
const SIZE: &str = "
SELECT sum(CASE WHEN c.relpages > 0 AND c.reltuples >= 0 THEN c.reltuples / c.relpages ELSE 10 END
        * pg_relation_size(c.oid) / current_setting('block_size')::integer)::bigint
  FROM pg_class c WHERE c.oid = '{outbox}'::regclass
    OR c.oid IN (SELECT relid FROM pg_partition_tree('{outbox}')) --if partitioned
";

/// The way through a table. A place in it is a number and an id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Order {
    /// `created_at`.
    Time,
    /// The id of the message, which a copy has in `parent_id`, and then the row's own id.
    Message,
    /// `sequence`.
    Sequence,
}

impl Order {
    fn place(self, row: &HistoryRow) -> HistoryCursor {
        match self {
            Self::Time => row.cursor,
            Self::Message => place_in_message(row.parent_id.unwrap_or(row.id), row.id),
            Self::Sequence => row.place_by_sequence(),
        }
    }
}

/// A place has room for only one id and a half. The first half of a random id is enough to tell the rows of a message apart.
fn place_in_message(message: Uuid, row: Uuid) -> HistoryCursor {
    HistoryCursor { created_at: row.as_u64_pair().0.cast_signed(), id: message }
}

const OUTBOX_BY_TIME: &str = "
SELECT o.* FROM {outbox} o
 WHERE (cardinality($1::text[]) = 0 OR o.{o.state} = ANY ($1::text[]))
   AND ($2::timestamptz IS NULL OR (o.{o.created_at}, o.{o.id}) < ($2, $3::uuid))
 ORDER BY o.{o.created_at} DESC, o.{o.id} DESC LIMIT $4";

/// States are looked at later: the next row of a rare one may be a million rows away.
/// The two parts run in their order. An outer ORDER BY would read the second one each time.
const OUTBOX_BY_MESSAGE: &str = "
SELECT o.* FROM (({past}) UNION ALL ({future})) o WHERE cardinality($1::text[]) >= 0 LIMIT $4";

/// One of these parts, behind the row `$3` of the message `$2`.
/// The primary key has the copies too, which are not listed from there. The few that are below the present are skipped. The
/// others count for the window, since skipping them could read the whole table.
const PART: &str = "
SELECT m.*, {part} AS queuebox_part FROM (
    (SELECT p.*, p.{o.id} AS queuebox_message, p.{o.parent_id} IS NULL AS queuebox_is_listed FROM {outbox} p
      WHERE {range p.{o.id}} AND {is_read} AND (p.{o.id} IS DISTINCT FROM $2 OR p.{o.id} < $3::uuid)
      ORDER BY p.{o.id} DESC LIMIT $4)
    UNION ALL
    (SELECT p.*, p.{o.parent_id}, true FROM {outbox} p
      WHERE {range p.{o.parent_id}} AND (p.{o.parent_id} IS DISTINCT FROM $2 OR p.{o.id} < $3::uuid)
      ORDER BY p.{o.parent_id} DESC, p.{o.id} DESC LIMIT $4)) m
 ORDER BY m.queuebox_message DESC, m.{o.id} DESC LIMIT $4";

const PAST: &str = "{1} <= coalesce($2::uuid, {present}) AND coalesce($2 <= {present}, true)";
const FUTURE: &str =
    "{1} > {present} AND {1} <= CASE WHEN $2 > {present} THEN $2 ELSE 'ffffffff-ffff-ffff-ffff-ffffffffffff' END";

/// The id of version 7 an hour from now, which allows for the clocks of applications.
const PRESENT: &str =
    "rpad(lpad(to_hex((extract(epoch FROM now()) * 1000)::bigint + 3600000), 12, '0'), 32, '0')::uuid";

/// Whether messages have random ids. For those without copies, the first rows above the present are a random sample.
const HAS_RANDOM_IDS: &str = "
SELECT EXISTS (SELECT FROM (SELECT p.{o.parent_id} AS id FROM {outbox} p WHERE p.{o.parent_id} IS NOT NULL
                             ORDER BY p.{o.parent_id} DESC LIMIT 1) highest WHERE highest.id > {present})
    OR EXISTS (SELECT FROM (SELECT p.{o.parent_id} AS id FROM {outbox} p WHERE p.{o.id} > {present}
                             ORDER BY p.{o.id} LIMIT 200) sample WHERE sample.id IS NULL)";

/// Each state has an index of its own.
const OUTBOX_WAITING: &str = "
SELECT o.* FROM (
    (SELECT p.* FROM {outbox} p
      WHERE p.{o.state} = 'pending' AND 'pending' = ANY ($1::text[])
        AND ($2::bigint IS NULL OR (p.{o.sequence}, p.{o.id}) < ($2, $3::uuid))
      ORDER BY p.{o.sequence} DESC, p.{o.id} DESC LIMIT $4)
    UNION ALL
    (SELECT p.* FROM {outbox} p
      WHERE p.{o.state} = 'processing' AND 'processing' = ANY ($1::text[])
        AND ($2::bigint IS NULL OR (p.{o.sequence}, p.{o.id}) < ($2, $3::uuid))
      ORDER BY p.{o.sequence} DESC, p.{o.id} DESC LIMIT $4)) o
 ORDER BY o.{o.sequence} DESC, o.{o.id} DESC LIMIT $4";

/// Each state has its own order in `idx_inbox_state_created`.
const INBOX: &str = "
SELECT i.* FROM unnest($1::text[]) AS s(state) CROSS JOIN LATERAL (
    SELECT r.* FROM {inbox} r
     WHERE r.{i.state} = s.state AND ($2::timestamptz IS NULL OR (r.{i.created_at}, r.{i.id}) < ($2, $3::uuid))
     ORDER BY r.{i.created_at} DESC, r.{i.id} DESC LIMIT $4) i
 ORDER BY i.{i.created_at} DESC, i.{i.id} DESC LIMIT $4";

const OUTBOX_MATCH: &str = "
SELECT {row} FROM ({window}) o
 WHERE {is_listed} AND (cardinality($1::text[]) = 0 OR o.{o.state} = ANY ($1::text[]))
   AND ($5::text = '' OR starts_with(o.{o.id}::text, lower($5))
        OR strpos(lower(concat_ws(chr(10), o.{o.topic}, o.{o.key}, o.{o.destination}, o.{o.trace_parent},
                                  CASE WHEN $6::boolean THEN o.{o.last_error} END)), lower($5)) > 0
        OR strpos(lower(replace(o.{o.headers}::text, '\": ', '\":')), lower($8::text)) > 0
        OR ($6::boolean AND strpos(lower(replace(o.{o.payload}::text, '\": ', '\":')), lower($8)) > 0))
 ORDER BY {order} LIMIT $7";

const INBOX_MATCH: &str = "
SELECT {row} FROM ({window}) i
 WHERE $5::text = '' OR starts_with(i.{i.id}::text, lower($5))
    OR strpos(lower(concat_ws(chr(10), i.{i.topic}, i.{i.aggregate_id}, i.{i.source}, i.{i.event_type}, i.{i.idempotency_key},
                              CASE WHEN $6::boolean THEN i.{i.last_error} END, i.{i.trace_parent})), lower($5)) > 0
    OR strpos(lower(replace(i.{i.headers}::text, '\": ', '\":')), lower($8::text)) > 0
    OR ($6::boolean AND strpos(lower(replace(i.{i.payload}::text, '\": ', '\":')), lower($8)) > 0)
 ORDER BY {order} LIMIT $7";

/// The last row of a full window.
const OUTBOX_END: &str = "SELECT {row}, {is_listed} FROM ({window}) o ORDER BY {order} OFFSET $4 - 1";
const INBOX_END: &str = "SELECT {row}, true FROM ({window}) i ORDER BY {order} OFFSET $4 - 1";

/// The statement for the rows that a search looks at, and their order.
fn window(table: Scope, way: Order) -> (String, &'static str) {
    match (table, way) {
        (Scope::Inbox, _) => (INBOX.to_owned(), "i.{i.created_at} DESC, i.{i.id} DESC"),
        (Scope::Outbox, Order::Time) => (OUTBOX_BY_TIME.to_owned(), "o.{o.created_at} DESC, o.{o.id} DESC"),
        (Scope::Outbox, Order::Sequence) => (OUTBOX_WAITING.to_owned(), "o.{o.sequence} DESC, o.{o.id} DESC"),
        (Scope::Outbox, Order::Message) => {
            let part = |number, range, is_read| {
                let fragments = [("part", number), ("range", range), ("is_read", is_read), ("present", PRESENT)];
                expand(PART, &|name, argument| fragment(&fragments, name, argument))
            };
            let (past, future) = (part("1", PAST, "p.{o.parent_id} IS NULL"), part("2", FUTURE, "true"));
            let both = fill(OUTBOX_BY_MESSAGE, &[("past", &past), ("future", &future)]);
            (both, "o.queuebox_part, o.queuebox_message DESC, o.{o.id} DESC")
        }
    }
}

/// `$1` to `$4`, the parameters of a window.
fn window_args(table: Scope, way: Order, search: &Search) -> Args {
    let states: Vec<&str> = match (table, search.states.as_slice()) {
        // Each state is read on its own.
        (Scope::Inbox, []) => ["pending", "processing", "processed", "dead"].to_vec(),
        (_, states) => states.iter().map(|state| state.as_str()).collect(),
    };
    let args = Args::new().bind(states);
    let (number, id) = search.after.map(|place| (place.created_at, place.id)).unzip();
    let args = match way {
        Order::Time => args.bind(number.map(Ticks)).bind(id),
        Order::Message => args.bind(id).bind(number.map(|half| Uuid::from_u64_pair(half.cast_unsigned(), 0))),
        Order::Sequence => args.bind(number).bind(id),
    };
    // Without a text, these ways read hardly any row that does not match.
    let is_plain = search.text.is_empty() && (way != Order::Message || search.states.is_empty());
    let size = if is_plain { search.window.min(search.limit.saturating_add(1)) } else { search.window };
    args.bind(i64::from(size.max(1)))
}

impl PostgresStore {
    pub(super) async fn look_for(&self, table: Scope, search: &Search) -> Result<SearchResult, Error> {
        let way = self.way(table, &search.states).await?;
        let (found, end) = match table {
            Scope::Outbox => (OUTBOX_MATCH, OUTBOX_END),
            Scope::Inbox => (INBOX_MATCH, INBOX_END),
        };
        let shape = if table == Scope::Inbox { 3 } else { way as u32 };
        let variant = shape + 4 * queuebox_core::ports::history::listed_error_max(search.limit) as u32;
        let sql = |name, text: &str| {
            self.variant(name, variant, || {
                let (window, order) = window(table, way);
                let is_listed = if way == Order::Message { "o.queuebox_is_listed" } else { "true" };
                let row = row_columns::<Self>(table, search.limit);
                let texts = [("row", row.as_str()), ("window", &window), ("order", order), ("is_listed", is_listed)];
                (fill(text, &texts), self.conditions())
            })
        };
        let args = window_args(table, way, search).bind(&search.text).bind(search.in_payloads);
        let args = args.bind(i64::from(search.limit.max(1)) + 1).bind(search.in_json());
        let rows = self.db.rows_planned(&sql("search", found), args).await?;
        let rows = rows.iter().map(|row| history_row(&mut RowReader::of(row)).map(|row| (way.place(&row), row)));
        let rows = rows.collect::<Result<Vec<_>, Error>>()?;

        let ends = self.db.rows_planned(&sql("search_end", end), window_args(table, way, search)).await?;
        let (mut end, mut ends_listed) = (None, true);
        if let Some(mut cells) = ends.first().map(RowReader::of) {
            let row = history_row(&mut cells)?;
            ends_listed = cells.next()?;
            let place = if ends_listed { way.place(&row) } else { place_in_message(row.id, row.id) };
            end = Some((place, row.created_at_us));
        }
        let is_unordered = way == Order::Message && (!ends_listed || self.has_random_ids().await?);
        Ok(SearchResult { is_unordered, ..SearchResult::of(search, rows, end) })
    }

    async fn has_random_ids(&self) -> Result<bool, Error> {
        let sql = self.variant("random_ids", 0, || (fill(HAS_RANDOM_IDS, &[("present", PRESENT)]), self.conditions()));
        let rows = self.db.rows_planned(&sql, Args::new()).await?;
        rows.first().map_or(Ok(false), |row| RowReader::of(row).next())
    }

    async fn way(&self, table: Scope, states: &[State]) -> Result<Order, Error> {
        if table == Scope::Inbox || states == [State::Dead] || self.rows_about().await? <= SORTED_MAX {
            return Ok(Order::Time);
        }
        let are_waiting = states.iter().all(|state| matches!(state, State::Pending | State::Processing));
        Ok(if are_waiting && !states.is_empty() { Order::Sequence } else { Order::Message })
    }

    /// How many rows the outbox holds, roughly.
    async fn rows_about(&self) -> Result<i64, Error> {
        let rows = self.db.rows(&self.sql(SIZE), Args::new()).await?;
        rows.first().map_or(Ok(0), |row| RowReader::of(row).next())
    }
}
