//! Finished rows behind their port: pages, replay, discard (contract 11). Never on the hot path.

mod expand;
mod search;
mod select;

use std::sync::Arc;

use async_trait::async_trait;
use queuebox_core::{
    Fault, Uuid,
    message::{Consumption, EXPANDED_PREFIX, State},
    ports::{
        MessageHistory, Scope,
        cleanup::{Cleanup, CleanupTarget},
        history::{
            Direction, Edit, Expansion, ExpiredGroup, HistoryCursor, HistoryEntry, HistoryFilter, HistoryRow, Search,
            SearchResult, Select, Selected,
        },
        outbox::DeadOfKey,
        undelivered::{Undelivered, UndeliveredFilter},
        waiting::{WaitingQuery, WaitingRow},
    },
};
use queuebox_sql::{
    edit::{self, Dialect},
    endpoint_filter,
    history::{column, is_by_sequence, order},
    retention::Cleaner,
    rows::{history_entry, history_row},
    template::fill,
};
use sqlx::postgres::PgRow;

use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader, values::Ticks};

/// Columns of a page, the same list for both tables.
const OUTBOX_ROW: &str = "
       o.{o.id}, o.{o.state}, convert_to(o.{o.topic}::text, {encoding}), convert_to(o.{o.key}::text, {encoding}), o.{o.destination},
       o.{o.parent_id}, o.{o.sequence}::bigint, o.{o.max_attempts}::integer,
       NULL::text, NULL::text, NULL::text, NULL::text, o.{o.attempt}::integer, o.{o.crashes}::integer, o.{o.last_error}, o.{o.created_at},
       o.{o.scheduled_at},
       CASE WHEN o.{o.state} IN ('sent', 'dead') THEN o.{o.updated_at} END";

const INBOX_ROW: &str = "
       i.{i.id}, i.{i.state}, i.{i.topic}, i.{i.aggregate_id}, NULL::text, NULL::uuid, NULL::bigint, NULL::integer,
       i.{i.source}, i.{i.idempotency_key}, i.{i.event_type}, i.{i.consumption}, i.{i.attempt}::integer, i.{i.crashes}::integer, i.{i.last_error},
       i.{i.created_at}, i.{i.scheduled_at}, i.{i.processed_at}";

/// A filter that is not given is an empty list or NULL. Planned for its values, so such conditions fall away, and the states find
/// `idx_outbox_dead_created` where only dead rows are asked for.
const OUTBOX_FILTER: &str = "
  FROM {outbox} o
 WHERE (cardinality($1::text[]) = 0 OR o.{o.state} = ANY ($1::text[]))
   AND (cardinality($2::uuid[]) = 0 OR o.{o.id} = ANY ($2::uuid[]))
   AND (cardinality($3::text[]) = 0 OR o.{o.topic}::text = ANY ($3::text[]))
   AND ($4::text IS NULL OR o.{o.key}::text = $4)
   AND ($8::text IS NULL OR starts_with(o.{o.last_error}, $8 || ':'))
   AND ($9::timestamptz IS NULL OR o.{o.created_at} > $9)
   AND ($10::timestamptz IS NULL OR o.{o.created_at} < $10)
   AND ($11::uuid IS NULL OR o.{o.parent_id} = $11)";

const INBOX_FILTER: &str = "
  FROM {inbox} i
 WHERE (cardinality($1::text[]) = 0 OR i.{i.state} = ANY ($1::text[]))
   AND (cardinality($2::uuid[]) = 0 OR i.{i.id} = ANY ($2::uuid[]))
   AND ($4::text IS NULL OR i.{i.aggregate_id} = $4)
   AND (cardinality($5::text[]) = 0 OR i.{i.source} = ANY ($5::text[]))
   AND ($6::text IS NULL OR i.{i.event_type} = $6)
   AND ($7::text IS NULL OR i.{i.consumption} = $7)
   AND ($12::text IS NULL OR i.{i.idempotency_key} = $12)
   AND ($8::text IS NULL OR starts_with(i.{i.last_error}, $8 || ':'))
   AND ($9::timestamptz IS NULL OR i.{i.created_at} > $9)
   AND ($10::timestamptz IS NULL OR i.{i.created_at} < $10)";

/// `id` settles ties, so a page that ends inside equal times goes on behind the last row.
const PAGE: &str = "SELECT {row}{filter}{of_endpoint}
   AND ($13::{type} IS NULL OR ({number}, {id}) {than} ($13, $14::uuid))
 ORDER BY {number} {order}, {id} {order} LIMIT $15";

/// The parameters of a page or a selection before those of `{of_endpoint}`.
const PARAMETERS: usize = 15;

const OUTBOX_ENTRY: &str = "
SELECT {row}, {payload_format o}::text, {payload_bytes o}::bytea, convert_to({payload_text o}::text, {encoding}), convert_to(o.{o.headers}::text, {encoding}),
       convert_to(o.{o.trace_parent}::text, {encoding})
       , coalesce(o.{o.failed_attempts}::text, '') --if o.failed_attempts
       , NULL::text --unless o.failed_attempts
       , convert_to(o.{o.aggregate_type}::text, {encoding})
       , convert_to(({copied_headers o})::text, {encoding}) --if header_columns
       , NULL::text --unless header_columns
  FROM {outbox} o WHERE o.{o.id} = $1";

const INBOX_ENTRY: &str = "SELECT {row}, {payload_format i}::text, {payload_bytes i}::bytea, i.{i.payload}::text, i.{i.headers}::text, i.{i.trace_parent}::text, NULL::text, NULL::text, NULL::text FROM {inbox} i WHERE i.{i.id} = $1";

/// Locked in the order of `sequence`, like every write. A parent that was expanded stays: its id stands for its children.
const OUTBOX_REQUEUE: &str = "
WITH locked AS MATERIALIZED (
    SELECT o.{o.id} AS id FROM {outbox} o
     WHERE o.{o.id} = ANY ($1::uuid[]) AND o.{o.state} = ANY ($2::text[]) AND o.{o.state} IN ('sent', 'dead')
       AND NOT (o.{o.state} = 'sent' AND starts_with(coalesce(o.{o.last_error}, ''), $3::text))
       AND NOT EXISTS (SELECT FROM {outbox} c WHERE c.{o.parent_id} = o.{o.id})
       AND {not_erased o.{o.last_error}}
     ORDER BY o.{o.sequence}, o.{o.id} FOR UPDATE
)
UPDATE {outbox} o
   SET {o.state} = 'pending', {o.attempt} = 0, {o.scheduled_at} = clock_timestamp(), {o.updated_at} = clock_timestamp(),
       {o.crashes} = 0,
       {o.last_error} = NULL, {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL
  FROM locked l
 WHERE o.{o.id} = l.id AND o.{o.state} = ANY ($2::text[]) AND o.{o.state} IN ('sent', 'dead')
RETURNING o.{o.id}";

/// All rows get the same `scheduled_at`, so that `created_at` decides their order.
/// A dead letter with a lease keeps its place, because its aggregate has waited for it.
const INBOX_REQUEUE: &str = "
WITH locked AS MATERIALIZED (
    SELECT i.{i.id} AS id FROM {inbox} i
     WHERE i.{i.id} = ANY ($1::uuid[]) AND i.{i.state} = ANY ($2::text[]) AND i.{i.state} IN ('processed', 'dead')
       AND {not_erased i.{i.last_error}}
     ORDER BY i.{i.id} FOR UPDATE
)
UPDATE {inbox} i
   SET {i.state} = 'pending', {i.attempt} = 0,
       {i.scheduled_at} = CASE WHEN i.{i.lease_expires_at} > statement_timestamp() THEN i.{i.scheduled_at} ELSE statement_timestamp() END,
       {i.processed_at} = NULL,
       {i.crashes} = 0,
       {i.last_error} = NULL, {i.claimed_at} = NULL, {i.claim_token} = NULL, {i.lease_expires_at} = NULL
  FROM locked l
 WHERE i.{i.id} = l.id AND i.{i.state} = ANY ($2::text[]) AND i.{i.state} IN ('processed', 'dead')
RETURNING i.{i.id}";

const OUTBOX_DISCARD: &str = "
WITH gone AS (
    DELETE FROM {outbox} o WHERE o.{o.id} = ANY ($1::uuid[]) AND o.{o.state} = 'dead'
    RETURNING o.{o.id} AS id
    , o.{o.parent_id} AS parent_id --if delete
), parents AS ( --if delete
    DELETE FROM {outbox} p WHERE p.{o.id} IN (SELECT parent_id FROM gone) AND p.{o.state} = 'sent' --if delete
       AND NOT EXISTS (SELECT FROM {outbox} c WHERE c.{o.parent_id} = p.{o.id} AND c.{o.state} IN ('pending', 'processing')) --if delete
)
SELECT id FROM gone";

const INBOX_DISCARD: &str = "
DELETE FROM {inbox} i WHERE i.{i.id} = ANY ($1::uuid[]) AND i.{i.state} = 'dead' RETURNING i.{i.id}";

impl PostgresStore {
    async fn list(
        &self,
        table: Scope,
        filter: &HistoryFilter,
        direction: Direction,
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<HistoryRow>, Error> {
        let (row, rows) = if table == Scope::Outbox { (OUTBOX_ROW, OUTBOX_FILTER) } else { (INBOX_ROW, INBOX_FILTER) };
        let (args, last) = (filter_args(filter), after.map(|cursor| cursor.created_at));
        let (number, kind, args) = if is_by_sequence(table, direction) {
            (column(table, "sequence"), "bigint", args.bind(last))
        } else {
            (column(table, "created_at"), "timestamptz", args.bind(last.map(Ticks)))
        };
        let (than, order) = order(direction);
        let id = column(table, "id");
        let texts = [
            ("row", row),
            ("filter", rows),
            ("type", kind),
            ("number", &number),
            ("id", &id),
            ("than", than),
            ("order", order),
        ];
        let args = args.bind(after.map(|cursor| cursor.id)).bind(i64::from(limit));
        let rows = self.filtered_rows(table, filter, &fill(PAGE, &texts), args).await?;
        rows.iter().map(|row| history_row(&mut RowReader::of(row))).collect()
    }

    /// Runs a page or a selection, after it has filled in `{of_endpoint}`.
    async fn filtered_rows(
        &self,
        table: Scope,
        filter: &HistoryFilter,
        template: &str,
        args: Args,
    ) -> Result<Vec<PgRow>, Error> {
        let endpoint = endpoint_filter::condition::<Self>(queuebox_sql::Dialect::Postgres, table, filter, PARAMETERS);
        let sql = self.tables.get().render(&fill(template, &[("of_endpoint", &endpoint.line())]), &self.words());
        self.db.rows_planned(&sql.into(), endpoint.values.into_iter().fold(args, Args::bind)).await
    }

    async fn whole(&self, table: Scope, id: Uuid) -> Result<Option<HistoryEntry>, Error> {
        let sql = self.variant("entry", u32::from(table == Scope::Inbox), || {
            let text = match table {
                Scope::Outbox => fill(OUTBOX_ENTRY, &[("row", OUTBOX_ROW)]),
                Scope::Inbox => fill(INBOX_ENTRY, &[("row", INBOX_ROW)]),
            };
            (text, self.words())
        });
        let rows = self.db.rows(&sql, Args::new().bind(id)).await?;
        rows.first().map(|row| history_entry(&mut RowReader::of(row))).transpose()
    }

    async fn ids(&self, sql: &Arc<str>, args: Args) -> Result<Vec<Uuid>, Error> {
        self.db.rows(sql, args).await?.iter().map(first_id).collect()
    }
}

/// `$1` to `$12`.
fn filter_args(filter: &HistoryFilter) -> Args {
    let states: Vec<&str> = filter.states.iter().map(|state| state.as_str()).collect();
    Args::new()
        .bind(states)
        .bind(&filter.ids)
        .bind(&filter.topics)
        .bind(filter.key.as_deref())
        .bind(&filter.sources)
        .bind(filter.event_type.as_deref())
        .bind(filter.consumption.map(Consumption::as_str))
        .bind(filter.code.as_deref())
        .bind(filter.created_after_us.map(Ticks::from_unix_us))
        .bind(filter.created_before_us.map(Ticks::from_unix_us))
        .bind(filter.parent_id)
        .bind(filter.idempotency_key.as_deref())
}

fn first_id(row: &PgRow) -> Result<Uuid, Error> {
    RowReader::of(row).next()
}

#[async_trait]
impl MessageHistory for PostgresStore {
    async fn page(
        &self,
        table: Scope,
        filter: &HistoryFilter,
        direction: Direction,
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<HistoryRow>, Fault> {
        Ok(self.list(table, filter, direction, after, limit).await?)
    }

    async fn select(&self, table: Scope, select: &Select) -> Result<Selected, Fault> {
        Ok(self.select_ids(table, select).await?)
    }

    async fn entry(&self, table: Scope, id: Uuid) -> Result<Option<HistoryEntry>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        Ok(self.whole(table, id).await?)
    }

    async fn search(&self, table: Scope, search: &Search) -> Result<SearchResult, Fault> {
        Ok(self.look_for(table, search).await?)
    }

    async fn requeue(&self, table: Scope, ids: &[Uuid], states: &[State]) -> Result<Vec<Uuid>, Fault> {
        let sql = self.sql(if table == Scope::Outbox { OUTBOX_REQUEUE } else { INBOX_REQUEUE });
        let states: Vec<&str> = states.iter().map(|state| state.as_str()).collect();
        let args = Args::new().bind(ids).bind(states);
        let args = if table == Scope::Outbox { args.bind(EXPANDED_PREFIX) } else { args };
        Ok(self.wake_for(self.ids(&sql, args).await?).await)
    }

    async fn set_destinations(&self, ids: &[Uuid], to: Option<&str>) -> Result<(), Fault> {
        queuebox_sql::history::set_destinations(self, ids, to).await
    }

    async fn expand(&self, rows: &[Expansion]) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        Ok(self.expand_rows(rows).await?)
    }

    async fn discard(&self, table: Scope, ids: &[Uuid]) -> Result<Vec<Uuid>, Fault> {
        let sql = self.sql(if table == Scope::Outbox { OUTBOX_DISCARD } else { INBOX_DISCARD });
        Ok(self.wake_for(self.ids(&sql, Args::new().bind(ids)).await?).await)
    }

    async fn edit(&self, table: Scope, id: Uuid, edit: Edit<'_>) -> Result<bool, Fault> {
        let soon = "clock_timestamp() + interval '1 second'";
        let dialect = Dialect {
            parameter: |number| format!("${number}"),
            as_json: "::text::jsonb",
            from_hex: "decode({1}, 'hex')",
            now: "statement_timestamp()",
            soon,
        };
        let tables = self.tables.get();
        let (sql, texts) = edit::statement(&dialect, &tables.optional, &tables.fit, table, edit);
        let sql = self.names.render(&format!("{sql} RETURNING 1"), &[]).into();
        let args = texts.into_iter().fold(Args::new(), Args::bind).bind(id);
        let is_changed = !self.db.rows(&sql, args).await?.is_empty();
        if is_changed && matches!(edit, Edit::TryNow { .. } | Edit::GiveUp { .. }) {
            self.wake_workers().await;
        }
        Ok(is_changed)
    }

    async fn erase(&self, table: Scope, ids: &[Uuid], caller: &str) -> Result<(), Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        queuebox_sql::erasure::erase(self, table, ids, caller).await
    }

    async fn cancel(&self, table: Scope, ids: &[Uuid], caller: &str) -> Result<Vec<Uuid>, Fault> {
        Ok(self.wake_for(queuebox_sql::cancel::cancel(self, table, ids, caller).await?).await)
    }

    fn endpoints(&self) -> Result<Box<dyn queuebox_core::ports::endpoints::Endpoints + '_>, Fault> {
        Ok(Box::new(queuebox_sql::endpoints::EndpointTables(self, queuebox_sql::endpoints::Dialect::Postgres)))
    }

    async fn count_expired(&self, bound: u64) -> Result<Vec<ExpiredGroup>, Fault> {
        queuebox_sql::finished::count_expired(self, bound).await
    }

    async fn count_failed(&self, table: Scope, bound: u64) -> Result<Vec<(String, u64)>, Fault> {
        queuebox_sql::finished::count_failed(self, table, bound).await
    }

    async fn first_dead_letters(&self, keys: &[&str]) -> Result<Vec<DeadOfKey>, Fault> {
        Ok(self.dead_of_keys(keys).await?)
    }

    async fn waiting_rows(&self, query: WaitingQuery<'_>) -> Result<Vec<WaitingRow>, Fault> {
        queuebox_sql::waiting::read(self, query).await
    }

    async fn undelivered(&self, table: Scope, filter: &UndeliveredFilter) -> Result<Vec<Undelivered>, Fault> {
        queuebox_sql::undelivered::count(self, table, filter).await
    }

    fn cleanup(&self, target: CleanupTarget) -> Box<dyn Cleanup + '_> {
        Box::new(Cleaner::new(self, target))
    }
}
