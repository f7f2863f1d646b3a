//! Finished rows behind their port: pages, replay, discard (contract 11). Never on the hot path.

mod expand;
mod newest;
mod select;

use async_trait::async_trait;
use queuebox_core::{
    Fault, Uuid,
    message::{EXPANDED_PREFIX, State},
    ports::{
        MessageHistory, Scope,
        cleanup::{Cleanup, CleanupTarget},
        history::{
            Direction, Edit, Expansion, ExpiredGroup, HistoryCursor, HistoryEntry, HistoryFilter, HistoryRow, Select,
            Selected,
        },
        outbox::DeadOfKey,
        undelivered::{Undelivered, UndeliveredFilter},
        waiting::{WaitingQuery, WaitingRow},
    },
};
use queuebox_sql::{
    edit::{self, Dialect},
    endpoint_filter,
    history::{Condition, column, conditions, finished_states, is_by_sequence, order},
    retention::Cleaner,
    rows::{history_entry, history_row},
};
use tiberius::Row;

use crate::{
    SqlServerStore,
    error::Error,
    values::{Args, RowReader, id_list, ticks},
};

/// Columns of a page, the same list for both tables.
const OUTBOX_ROW: &str = "
       o.{o.id}, o.{o.state}, o.{o.topic}, o.{o.key}, o.{o.destination}, o.{o.parent_id}, o.{o.sequence}, o.{o.max_attempts},
       CONVERT(NVARCHAR(1), NULL), CONVERT(NVARCHAR(1), NULL), CONVERT(NVARCHAR(1), NULL), CONVERT(NVARCHAR(1), NULL),
       o.{o.attempt}, o.{o.crashes}, o.{o.last_error}, o.{o.created_at}, o.{o.scheduled_at},
       CASE WHEN o.{o.state} IN (N'sent', N'dead') THEN o.{o.updated_at} END";

const INBOX_ROW: &str = "
       i.{i.id}, i.{i.state}, i.{i.topic}, i.{i.aggregate_id}, CONVERT(NVARCHAR(1), NULL), CONVERT(UNIQUEIDENTIFIER, NULL),
       CONVERT(BIGINT, NULL), CONVERT(INT, NULL), i.{i.source}, i.{i.idempotency_key}, i.{i.event_type}, i.{i.consumption},
       i.{i.attempt}, i.{i.crashes}, i.{i.last_error}, i.{i.created_at}, i.{i.scheduled_at}, i.{i.processed_at}";

/// Rows `?1` in state `?2` or `?3`. A parent that was expanded stays (`?4` begins its `last_error`): its id stands for its children.
const OUTBOX_REQUEUE: &str = "
DECLARE @now DATETIME2 = SYSUTCDATETIME();
DECLARE @moved TABLE (id UNIQUEIDENTIFIER);
UPDATE o
   SET {o.state} = N'pending', {o.attempt} = 0, {o.scheduled_at} = @now, {o.updated_at} = @now, {o.crashes} = 0,
       {o.last_error} = NULL, {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL
OUTPUT inserted.{o.id} INTO @moved (id)
  FROM OPENJSON(?1) WITH (id UNIQUEIDENTIFIER '$') s JOIN {outbox} o WITH (ROWLOCK) ON o.{o.id} = s.id
 WHERE o.{o.state} IN (?2, ?3) AND NOT (o.{o.state} = N'sent' AND LEFT(COALESCE(o.{o.last_error}, N''), LEN(?4)) = ?4)
   AND {not_erased o.{o.last_error}}
   AND NOT EXISTS (SELECT 1 FROM {outbox} c WHERE c.{o.parent_id} = o.{o.id});
SELECT m.id FROM @moved m";

/// A dead letter with a lease keeps its place, because its aggregate has waited for it.
const INBOX_REQUEUE: &str = "
DECLARE @moved TABLE (id UNIQUEIDENTIFIER);
UPDATE i
   SET {i.state} = N'pending', {i.attempt} = 0,
       {i.scheduled_at} = CASE WHEN i.{i.lease_expires_at} > SYSUTCDATETIME() THEN i.{i.scheduled_at} ELSE SYSUTCDATETIME() END,
       {i.processed_at} = NULL, {i.crashes} = 0,
       {i.updated_at} = SYSUTCDATETIME(), --if updated_at
       {i.last_error} = NULL, {i.claimed_at} = NULL, {i.claim_token} = NULL, {i.lease_expires_at} = NULL
OUTPUT inserted.{i.id} INTO @moved (id)
  FROM OPENJSON(?1) WITH (id UNIQUEIDENTIFIER '$') s JOIN {inbox} i WITH (ROWLOCK) ON i.{i.id} = s.id
 WHERE i.{i.state} IN (?2, ?3) AND {not_erased i.{i.last_error}};
SELECT m.id FROM @moved m";

/// With `onSent: Delete` a parent goes with the last of its children.
const OUTBOX_DISCARD: &str = "
DECLARE @gone TABLE (id UNIQUEIDENTIFIER, parent_id UNIQUEIDENTIFIER);
BEGIN TRANSACTION;
DELETE o
OUTPUT deleted.{o.id}, deleted.{o.parent_id} INTO @gone (id, parent_id)
  FROM OPENJSON(?1) WITH (id UNIQUEIDENTIFIER '$') s JOIN {outbox} o WITH (ROWLOCK) ON o.{o.id} = s.id
 WHERE o.{o.state} = N'dead';
DELETE p --if delete
  FROM {outbox} p WITH (ROWLOCK) --if delete
 WHERE p.{o.id} IN (SELECT g.parent_id FROM @gone g) AND p.{o.state} = N'sent' --if delete
   AND NOT EXISTS (SELECT 1 FROM {outbox} c WHERE c.{o.parent_id} = p.{o.id} AND c.{o.state} IN (N'pending', N'processing')); --if delete
COMMIT TRANSACTION;
SELECT g.id FROM @gone g";

const INBOX_DISCARD: &str = "
DECLARE @gone TABLE (id UNIQUEIDENTIFIER);
DELETE i
OUTPUT deleted.{i.id} INTO @gone (id)
  FROM OPENJSON(?1) WITH (id UNIQUEIDENTIFIER '$') s JOIN {inbox} i WITH (ROWLOCK) ON i.{i.id} = s.id
 WHERE i.{i.state} = N'dead';
SELECT g.id FROM @gone g";

/// The conditions of a page with their values.
fn filter(table: Scope, filter: &HistoryFilter) -> Result<(String, Args), Error> {
    let (mut sql, mut args) = (String::new(), Args::new());
    for (name, condition) in conditions(table, filter) {
        let (column, next) = (column(table, name), args.len() + 1);
        let among = |values: Vec<String>| format!("{column} IN ({})", values.join(", "));
        let text;
        (text, args) = match condition {
            Condition::Text(value) => (format!("{column} = ?{next}"), args.text(value)),
            Condition::Texts(values) => {
                let parameters = (next..next + values.len()).map(|number| format!("?{number}"));
                (among(parameters.collect()), values.iter().fold(args, Args::text))
            }
            Condition::Prefix(start) => (format!("LEFT({column}, LEN(?{next})) = ?{next}"), args.text(start)),
            Condition::Id(id) => (format!("{column} = ?{next}"), args.uuid(id)),
            Condition::Ids(ids) => {
                let list = format!("SELECT s.id FROM OPENJSON(?{next}) WITH (id UNIQUEIDENTIFIER '$') s");
                (among(vec![list]), args.text(id_list(ids.iter().copied())?))
            }
            // The server uses a filtered index only for a state that is no parameter.
            Condition::States(states) => {
                (among(states.iter().map(|state| format!("N'{}'", state.as_str())).collect()), args)
            }
            // The column is more precise than a microsecond.
            Condition::After(us) => (format!("{column} >= ?{next}"), args.time(ticks(us.saturating_add(1)))),
            Condition::Before(us) => (format!("{column} < ?{next}"), args.time(ticks(us))),
        };
        sql.push_str(&format!("\n   AND {text}"));
    }
    let endpoint =
        endpoint_filter::condition::<SqlServerStore>(queuebox_sql::Dialect::SqlServer, table, filter, args.len());
    Ok((sql + &endpoint.line(), endpoint.values.into_iter().fold(args, Args::text)))
}

impl SqlServerStore {
    async fn list(
        &self,
        table: Scope,
        filters: &HistoryFilter,
        direction: Direction,
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<HistoryRow>, Error> {
        // Ids are in the server's own order, which is that of its indexes: any other would sort all rows for each page.
        let is_by_sequence = is_by_sequence(table, direction);
        let (row, from, number, id) = match table {
            Scope::Outbox if is_by_sequence => (OUTBOX_ROW, "{outbox} o {read}", "o.{o.sequence}", "o.{o.id}"),
            Scope::Outbox => (OUTBOX_ROW, "{outbox} o {read}", "o.{o.created_at}", "o.{o.id}"),
            Scope::Inbox => (INBOX_ROW, "{inbox} i {read}", "i.{i.created_at}", "i.{i.id}"),
        };
        let from = if filters.includes_locked { from.trim_end_matches("{read}") } else { from };
        let (than, order) = order(direction);
        let (mut sql, mut args) = filter(table, filters)?;
        if let Some(HistoryCursor { created_at, id: last }) = after {
            // `id` settles ties, so a page that ends inside equal times goes on behind the last row.
            args = if is_by_sequence { args.number(created_at) } else { args.time(created_at) };
            args = args.uuid(last);
            let (at, last) = (args.len() - 1, args.len());
            sql.push_str(&format!(
                "\n   AND {number} {than}= ?{at} AND ({number} {than} ?{at} OR {id} {than} ?{last})"
            ));
        }
        let args = args.number(limit);
        let sql = format!(
            "SELECT TOP (?{}) {row}\n  FROM {from}\n WHERE 1 = 1{sql}\n ORDER BY {number} {order}, {id} {order}",
            args.len()
        );
        let rows = self.db.rows(&self.templates.render(&sql), args).await?;
        rows.into_iter().map(|row| history_row(&mut RowReader::of(row))).collect()
    }

    async fn whole(&self, table: Scope, id: Uuid) -> Result<Option<HistoryEntry>, Error> {
        let sql = match table {
            Scope::Outbox => {
                format!(
                    "SELECT {OUTBOX_ROW}, {{payload_format o}}, {{bytes o}}, CONVERT(NVARCHAR(MAX), {{payload_text o}}), o.{{o.headers}}, o.{{o.trace_parent}}
       , COALESCE(o.{{o.failed_attempts}}, N'') --if o.failed_attempts
       , CONVERT(NVARCHAR(1), NULL) --unless o.failed_attempts
       , o.{{o.aggregate_type}}
       , CONVERT(NVARCHAR(MAX), {{copied_headers o}}) --if header_columns
       , CONVERT(NVARCHAR(1), NULL) --unless header_columns
  FROM {{outbox}} o {{read}} WHERE o.{{o.id}} = ?1"
                )
            }
            Scope::Inbox => {
                format!(
                    "SELECT {INBOX_ROW}, {{payload_format i}}, {{bytes i}}, CONVERT(NVARCHAR(MAX), {{payload_text i}}), i.{{i.headers}}, i.{{i.trace_parent}},
       CONVERT(NVARCHAR(1), NULL), CONVERT(NVARCHAR(1), NULL), CONVERT(NVARCHAR(1), NULL)
  FROM {{inbox}} i {{read}} WHERE i.{{i.id}} = ?1"
                )
            }
        };
        let rows = self.db.rows(&self.templates.render(&sql), Args::new().uuid(id)).await?;
        rows.into_iter().next().map(|row| history_entry(&mut RowReader::of(row))).transpose()
    }
}

/// The ids that a statement names, in the order of `ids`.
fn in_order(ids: &[Uuid], rows: Vec<Row>) -> Result<Vec<Uuid>, Error> {
    let found = rows
        .into_iter()
        .map(|row| RowReader::of(row).next())
        .collect::<Result<std::collections::HashSet<Uuid>, _>>()?;
    Ok(ids.iter().copied().filter(|id| found.contains(id)).collect())
}

#[async_trait]
impl MessageHistory for SqlServerStore {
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

    async fn newest(
        &self,
        table: Scope,
        states: &[State],
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<(HistoryCursor, HistoryRow)>, Fault> {
        Ok(self.newest_rows(table, states, after, limit).await?)
    }

    async fn select(&self, table: Scope, select: &Select) -> Result<Selected, Fault> {
        Ok(self.select_ids(table, select).await?)
    }

    async fn entry(&self, table: Scope, id: Uuid) -> Result<Option<HistoryEntry>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        Ok(self.whole(table, id).await?)
    }

    async fn requeue(&self, table: Scope, ids: &[Uuid], states: &[State]) -> Result<Vec<Uuid>, Fault> {
        let Some((one, other)) = finished_states(table, states) else { return Ok(Vec::new()) };
        let args = Args::new().text(id_list(ids.iter().copied())?).text(one).text(other);
        let (sql, args) = match table {
            Scope::Outbox => (OUTBOX_REQUEUE, args.text(EXPANDED_PREFIX)),
            Scope::Inbox => (INBOX_REQUEUE, args),
        };
        Ok(in_order(ids, self.db.rows(&self.sql(sql), args).await?)?)
    }

    async fn set_destinations(&self, ids: &[Uuid], to: Option<&str>) -> Result<(), Fault> {
        queuebox_sql::history::set_destinations(self, ids, to).await
    }

    async fn expand(&self, rows: &[Expansion]) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        Ok(self.expand_rows(rows).await?)
    }

    async fn discard(&self, table: Scope, ids: &[Uuid]) -> Result<Vec<Uuid>, Fault> {
        let sql = if table == Scope::Outbox { OUTBOX_DISCARD } else { INBOX_DISCARD };
        let args = Args::new().text(id_list(ids.iter().copied())?);
        Ok(in_order(ids, self.db.rows(&self.sql(sql), args).await?)?)
    }

    async fn edit(&self, table: Scope, id: Uuid, edit: Edit<'_>) -> Result<bool, Fault> {
        let soon = "DATEADD(SECOND, 1, SYSUTCDATETIME())";
        let dialect = Dialect {
            parameter: |number| format!("?{number}"),
            as_json: "",
            from_hex: "CONVERT(VARBINARY(MAX), {1}, 2)",
            now: "SYSUTCDATETIME()",
            soon,
        };
        let tables = self.templates.tables.get();
        let (sql, texts) = edit::statement(&dialect, &tables.optional, &tables.fit, table, edit);
        let sql = self.templates.render(&format!("{sql};\nSELECT CONVERT(INT, @@ROWCOUNT)"));
        let args = texts.into_iter().fold(Args::new(), Args::text).uuid(id);
        Ok(self.db.row(&sql, args).await?.next::<i32>()? > 0)
    }

    async fn erase(&self, table: Scope, ids: &[Uuid], caller: &str) -> Result<(), Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        queuebox_sql::erasure::erase(self, table, ids, caller).await
    }

    async fn cancel(&self, table: Scope, ids: &[Uuid], caller: &str) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::cancel::cancel(self, table, ids, caller).await
    }

    fn endpoints(&self) -> Result<Box<dyn queuebox_core::ports::endpoints::Endpoints + '_>, Fault> {
        Ok(Box::new(queuebox_sql::endpoints::EndpointTables(self, queuebox_sql::endpoints::Dialect::SqlServer)))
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
