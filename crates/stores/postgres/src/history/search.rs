//! Search for the console: the newest rows of a table, and among them those that hold a text.
//!
//! What it costs may not depend on the size of the table. Dead rows have an index by time, and waiting ones by `sequence`. No index
//! knows when any other row of the outbox was created: it would be one more entry for each message. So a small table is sorted, and a
//! large one is read along its ids, which begin with the time unless the application makes others. Copies have random ids, and
//! most of those are above the id of the present. So the ids below it come first.

use queuebox_core::{
    message::State,
    ports::{
        Scope,
        history::{HistoryCursor, HistoryRow, Search, SearchResult},
    },
};
use queuebox_sql::{rows::history_row, template::fill};

use super::{INBOX_ROW, OUTBOX_ROW};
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
    /// Only the id.
    Id,
    /// `sequence`.
    Sequence,
}

const OUTBOX_BY_TIME: &str = "
SELECT o.* FROM {outbox} o
 WHERE (cardinality($1::text[]) = 0 OR o.{o.state} = ANY ($1::text[]))
   AND ($2::timestamptz IS NULL OR (o.{o.created_at}, o.{o.id}) < ($2, $3::uuid))
 ORDER BY o.{o.created_at} DESC, o.{o.id} DESC LIMIT $4";

/// States are looked at later: the next row of a rare one may be a million rows away.
/// The two parts run in their order. An outer ORDER BY would read the second one each time.
const OUTBOX_BY_ID: &str = "
SELECT o.* FROM (
    (SELECT p.* FROM {outbox} p
      WHERE p.{o.id} < coalesce($3::uuid, {present}) AND ($2::timestamptz IS NULL OR $3 < {present})
      ORDER BY p.{o.id} DESC LIMIT $4)
    UNION ALL
    (SELECT p.* FROM {outbox} p
      WHERE p.{o.id} >= {present} AND p.{o.id} < CASE WHEN $3 >= {present} THEN $3 ELSE 'ffffffff-ffff-ffff-ffff-ffffffffffff' END
      ORDER BY p.{o.id} DESC LIMIT $4)) o
 WHERE cardinality($1::text[]) >= 0 LIMIT $4";

/// The id of version 7 an hour from now, which allows for the clocks of applications.
const PRESENT: &str =
    "(SELECT rpad(lpad(to_hex((extract(epoch FROM now()) * 1000)::bigint + 3600000), 12, '0'), 32, '0')::uuid)";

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
 WHERE (cardinality($1::text[]) = 0 OR o.{o.state} = ANY ($1::text[]))
   AND ($5::text = '' OR starts_with(o.{o.id}::text, lower($5))
        OR strpos(lower(concat_ws(chr(10), o.{o.topic}, o.{o.key}, o.{o.destination}, o.{o.last_error}, o.{o.trace_parent})), lower($5)) > 0
        OR strpos(lower(replace(o.{o.headers}::text, '\": ', '\":')), lower($8::text)) > 0
        OR ($6::boolean AND strpos(lower(replace(o.{o.payload}::text, '\": ', '\":')), lower($8)) > 0))
 ORDER BY {order} LIMIT $7";

const INBOX_MATCH: &str = "
SELECT {row} FROM ({window}) i
 WHERE $5::text = '' OR starts_with(i.{i.id}::text, lower($5))
    OR strpos(lower(concat_ws(chr(10), i.{i.topic}, i.{i.aggregate_id}, i.{i.source}, i.{i.event_type}, i.{i.idempotency_key},
                              i.{i.last_error}, i.{i.trace_parent})), lower($5)) > 0
    OR strpos(lower(replace(i.{i.headers}::text, '\": ', '\":')), lower($8::text)) > 0
    OR ($6::boolean AND strpos(lower(replace(i.{i.payload}::text, '\": ', '\":')), lower($8)) > 0)
 ORDER BY {order} LIMIT $7";

/// The last row of a full window.
const OUTBOX_END: &str =
    "SELECT o.{o.created_at}, o.{o.id}, o.{o.sequence}::bigint FROM ({window}) o ORDER BY {order} OFFSET $4 - 1";
const INBOX_END: &str = "SELECT i.{i.created_at}, i.{i.id}, 0::bigint FROM ({window}) i ORDER BY {order} OFFSET $4 - 1";

impl PostgresStore {
    pub(super) async fn look_for(&self, table: Scope, search: &Search) -> Result<SearchResult, Error> {
        let way = self.way(table, &search.states).await?;
        let (window, order) = match (table, way) {
            (Scope::Inbox, _) => (INBOX, "i.{i.created_at} DESC, i.{i.id} DESC"),
            (Scope::Outbox, Order::Time) => (OUTBOX_BY_TIME, "o.{o.created_at} DESC, o.{o.id} DESC"),
            (Scope::Outbox, Order::Id) => (OUTBOX_BY_ID, "o.{o.id} >= {present}, o.{o.id} DESC"),
            (Scope::Outbox, Order::Sequence) => (OUTBOX_WAITING, "o.{o.sequence} DESC, o.{o.id} DESC"),
        };
        let (row, found, end) = match table {
            Scope::Outbox => (OUTBOX_ROW, OUTBOX_MATCH, OUTBOX_END),
            Scope::Inbox => (INBOX_ROW, INBOX_MATCH, INBOX_END),
        };
        let variant = if table == Scope::Inbox { 3 } else { way as u32 };
        let sql = |name, text: &str| {
            let text = fill(text, &[("row", row), ("window", window), ("order", order), ("present", PRESENT)]);
            self.variant(name, variant, || (text, self.words()))
        };
        let states: Vec<&str> = match (table, search.states.as_slice()) {
            // Each state is read on its own.
            (Scope::Inbox, []) => ["pending", "processing", "processed", "dead"].to_vec(),
            (_, states) => states.iter().map(|state| state.as_str()).collect(),
        };
        // Without a text, these ways read only rows that match.
        let is_plain = search.text.is_empty() && (way != Order::Id || search.states.is_empty());
        let size = if is_plain { search.window.min(search.limit.saturating_add(1)) } else { search.window };
        let window = || {
            let after = search.after.map(|place| place.created_at);
            let args = Args::new().bind(states.clone());
            let args = if way == Order::Sequence { args.bind(after) } else { args.bind(after.map(Ticks)) };
            args.bind(search.after.map(|place| place.id)).bind(i64::from(size.max(1)))
        };
        let args = window().bind(&search.text).bind(search.in_payloads).bind(i64::from(search.limit.max(1)) + 1);
        let rows = self.db.rows_planned(&sql("search", found), args.bind(search.in_json())).await?;
        let place = |row: &HistoryRow| match way {
            Order::Sequence => row.place_by_sequence(),
            _ => row.cursor,
        };
        let rows = rows.iter().map(|row| history_row(&mut RowReader::of(row)).map(|row| (place(&row), row)));
        let rows = rows.collect::<Result<Vec<_>, Error>>()?;
        let ends = self.db.rows_planned(&sql("search_end", end), window()).await?;
        let end = ends.first().map(|row| {
            let mut cells = RowReader::of(row);
            let (created_at, id, sequence) = (cells.ticks()?.unwrap_or(Ticks(0)), cells.next()?, cells.next()?);
            let place = if way == Order::Sequence { sequence } else { created_at.0 };
            Ok::<_, Error>((HistoryCursor { created_at: place, id }, created_at.unix_us()))
        });
        Ok(SearchResult::of(search, rows, end.transpose()?))
    }

    async fn way(&self, table: Scope, states: &[State]) -> Result<Order, Error> {
        if table == Scope::Inbox || states == [State::Dead] || self.rows_about().await? <= SORTED_MAX {
            return Ok(Order::Time);
        }
        let are_waiting = states.iter().all(|state| matches!(state, State::Pending | State::Processing));
        Ok(if are_waiting && !states.is_empty() { Order::Sequence } else { Order::Id })
    }

    /// How many rows the outbox holds, roughly.
    async fn rows_about(&self) -> Result<i64, Error> {
        let rows = self.db.rows(&self.sql(SIZE), Args::new()).await?;
        rows.first().map_or(Ok(0), |row| RowReader::of(row).next())
    }
}
