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

use sqlx::mysql::MySqlRow;

use crate::{
    MysqlStore,
    db::{Args, Conn, transaction},
    error::Error,
    row_reader::RowReader,
    values::id_list,
};

/// Columns of a page, the same list for both tables.
const OUTBOX_ROW: &str = "
       o.{o.id}, o.{o.state}, CONCAT(o.{o.topic}), CONCAT(o.{o.key}), o.{o.destination}, o.{o.parent_id}, o.{o.sequence}, o.{o.max_attempts},
       NULL, NULL, NULL, NULL, o.{o.attempt}, o.{o.crashes}, o.{o.last_error},
       TIMESTAMPDIFF(MICROSECOND, '1970-01-01', o.{o.created_at}), TIMESTAMPDIFF(MICROSECOND, '1970-01-01', o.{o.scheduled_at}),
       IF(o.{o.state} IN ('sent', 'dead'), TIMESTAMPDIFF(MICROSECOND, '1970-01-01', o.{o.updated_at}), NULL)";

const INBOX_ROW: &str = "
       i.{i.id}, i.{i.state}, i.{i.topic}, i.{i.aggregate_id}, NULL, NULL, NULL, NULL,
       i.{i.source}, i.{i.idempotency_key}, i.{i.event_type}, i.{i.consumption}, i.{i.attempt}, i.{i.crashes}, i.{i.last_error},
       TIMESTAMPDIFF(MICROSECOND, '1970-01-01', i.{i.created_at}), TIMESTAMPDIFF(MICROSECOND, '1970-01-01', i.{i.scheduled_at}),
       TIMESTAMPDIFF(MICROSECOND, '1970-01-01', i.{i.processed_at})";

/// A parent that was expanded stays: its id stands for its children.
const OUTBOX_FINISHED: &str = "SELECT o.{o.id} FROM {outbox_by_id}
 WHERE o.{o.state} IN (?, ?) AND NOT (o.{o.state} = 'sent' AND LEFT(COALESCE(o.{o.last_error}, ''), CHAR_LENGTH(?)) = ?)
   AND {not_erased o.{o.last_error}} AND NOT EXISTS ({children}){for_update o}";

const INBOX_FINISHED: &str = "SELECT i.{i.id} FROM {inbox_by_id}
 WHERE i.{i.state} IN (?, ?) AND {not_erased i.{i.last_error}}{for_update i}";

const OUTBOX_REQUEUE: &str = "UPDATE {outbox_by_id}
   SET o.{o.state} = 'pending', o.{o.attempt} = 0, o.{o.scheduled_at} = UTC_TIMESTAMP(6), o.{o.updated_at} = UTC_TIMESTAMP(6),
       o.{o.crashes} = 0,
       o.{o.last_error} = NULL, o.{o.claimed_at} = NULL, o.{o.claim_token} = NULL, o.{o.lease_expires_at} = NULL";

/// A dead letter with a lease keeps its place, because its aggregate has waited for it.
const INBOX_REQUEUE: &str = "UPDATE {inbox_by_id}
   SET i.{i.state} = 'pending', i.{i.attempt} = 0,
       i.{i.scheduled_at} = CASE WHEN i.{i.lease_expires_at} > UTC_TIMESTAMP(6) THEN i.{i.scheduled_at} ELSE UTC_TIMESTAMP(6) END,
       i.{i.processed_at} = NULL,
       i.{i.crashes} = 0,
       i.{i.last_error} = NULL, i.{i.claimed_at} = NULL, i.{i.claim_token} = NULL, i.{i.lease_expires_at} = NULL";

const OUTBOX_DEAD: &str =
    "SELECT o.{o.id}, o.{o.parent_id} FROM {outbox_by_id} WHERE o.{o.state} = 'dead'{for_update o}";

const INBOX_DEAD: &str = "SELECT i.{i.id}, NULL FROM {inbox_by_id} WHERE i.{i.state} = 'dead'{for_update i}";

const OUTBOX_DELETE: &str = "DELETE o FROM {outbox_by_id}";

const INBOX_DELETE: &str = "DELETE i FROM {inbox_by_id}";

/// With `onSent: Delete` a parent goes with the last of its children.
const CHILDLESS: &str =
    "SELECT o.{o.id} FROM {outbox_by_id} WHERE o.{o.state} = 'sent' AND {no_open_child}{for_update o}";

const AT: &str = "TIMESTAMP'1970-01-01 00:00:00' + INTERVAL ? MICROSECOND";

/// The conditions of a page with their values. `created` stands for `created_at`.
fn filter(table: Scope, filter: &HistoryFilter, created: &str) -> (String, Args) {
    let (mut sql, mut args) = (String::new(), Args::new());
    for (name, condition) in conditions(table, filter) {
        let column = column(table, name);
        let among = |count| format!("{column} IN ({})", vec!["?"; count].join(", "));
        let text;
        (text, args) = match condition {
            Condition::Text(value) => (format!("{column} = ?"), args.bind(value)),
            Condition::Texts(values) => {
                (among(values.len()), values.iter().fold(args, |args, value| args.bind(value.as_str())))
            }
            Condition::Prefix(start) => {
                (format!("LEFT({column}, CHAR_LENGTH(?)) = ?"), args.bind(start.as_str()).bind(start))
            }
            Condition::Id(id) => (format!("{column} = ?"), args.uuid(id)),
            Condition::Ids(ids) => (among(ids.len()), ids.iter().copied().fold(args, Args::uuid)),
            Condition::States(states) => {
                (among(states.len()), states.iter().fold(args, |args, state| args.bind(state.as_str())))
            }
            Condition::After(us) => (format!("{created} > {AT}"), args.bind(us)),
            Condition::Before(us) => (format!("{created} < {AT}"), args.bind(us)),
        };
        sql.push_str(&format!("\n   AND {text}"));
    }
    // Parameters have no numbers here.
    let endpoint = endpoint_filter::condition::<MysqlStore>(queuebox_sql::Dialect::Mysql, table, filter, 0);
    (sql + &endpoint.line(), endpoint.values.into_iter().fold(args, Args::bind))
}

impl MysqlStore {
    /// The table of a page and its column for `created_at`. Where an index has the order of the pages, it is named: the server would
    /// otherwise sort all dead letters for each page.
    fn page_source(&self, table: Scope, filter: &HistoryFilter) -> (&'static str, &'static str) {
        let is_range = filter.ids.is_empty() && filter.parent_id.is_none();
        let tables = self.tables.get();
        match (table, filter.states.as_slice()) {
            (Scope::Outbox, [State::Dead]) if is_range && tables.layout.has_dead_index => {
                ("{outbox} o FORCE INDEX (idx_outbox_dead_created)", "o.dead_created_at")
            }
            (Scope::Outbox, _) => ("{outbox} o", "o.{o.created_at}"),
            (Scope::Inbox, [_]) if is_range && tables.layout.has_indexes => {
                ("{inbox} i FORCE INDEX (idx_inbox_state_created)", "i.{i.created_at}")
            }
            (Scope::Inbox, _) => ("{inbox} i", "i.{i.created_at}"),
        }
    }

    async fn list(
        &self,
        table: Scope,
        filters: &HistoryFilter,
        direction: Direction,
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<HistoryRow>, Error> {
        let (row, id) = match table {
            Scope::Outbox => (OUTBOX_ROW, "o.{o.id}"),
            Scope::Inbox => (INBOX_ROW, "i.{i.id}"),
        };
        let (from, created, number, value) = if is_by_sequence(table, direction) {
            ("{outbox} o", "o.{o.created_at}", "o.{o.sequence}", "?")
        } else {
            let (from, created) = self.page_source(table, filters);
            (from, created, created, AT)
        };
        let (than, order) = order(direction);
        let (mut sql, mut args) = filter(table, filters, created);
        if let Some(HistoryCursor { created_at, id: last }) = after {
            // `id` settles ties, so a page that ends inside equal times goes on behind the last row.
            sql.push_str(&format!("\n   AND ({number} {than} {value} OR {number} = {value} AND {id} {than} ?)"));
            args = args.bind(created_at).bind(created_at).uuid(last);
        }
        // MySQL takes the order from the index of the delivery log only without the id. That index has no ties, because a
        // message has one copy for an endpoint.
        let is_one_log = is_by_sequence(table, direction)
            && filters.states == [State::Sent]
            && filters.endpoint.as_ref().is_some_and(|endpoint| endpoint.columns.len() == 1);
        let by_id = if is_one_log { String::new() } else { format!(", {id} {order}") };
        let sql = format!(
            "SELECT {row}\n  FROM {from}\n WHERE {number} IS NOT NULL{sql}\n ORDER BY {number} {order}{by_id} LIMIT ?"
        );
        let rows = self.db.rows_once(&self.tables.get().render(&sql, &[]), args.bind(limit)).await?;
        rows.iter().map(|row| history_row(&mut RowReader::of(row))).collect()
    }

    async fn whole(&self, table: Scope, id: Uuid) -> Result<Option<HistoryEntry>, Error> {
        let sql = match table {
            Scope::Outbox => {
                format!("SELECT {OUTBOX_ROW}, {{payload_format o}}, {{payload_bytes o}}, {{payload_text o}}, o.{{o.headers}}, o.{{o.trace_parent}}
       , COALESCE(o.{{o.failed_attempts}}, '') --if o.failed_attempts
       , NULL --unless o.failed_attempts
       , CONCAT(o.{{o.aggregate_type}})
       , {{copied_headers o}} --if header_columns
       , NULL --unless header_columns
  FROM {{outbox}} o WHERE o.{{o.id}} = ?")
            }
            Scope::Inbox => {
                format!(
                    "SELECT {INBOX_ROW}, {{payload_format i}}, {{payload_bytes i}}, {{payload_text i}}, i.{{i.headers}}, i.{{i.trace_parent}}, NULL, NULL, NULL FROM {{inbox}} i WHERE i.{{i.id}} = ?"
                )
            }
        };
        let rows = self.db.rows_once(&self.tables.get().render(&sql, &[]), Args::new().uuid(id)).await?;
        rows.first().map(|row| history_entry(&mut RowReader::of(row))).transpose()
    }

    async fn requeue_within(
        &self,
        tx: &mut Conn,
        table: Scope,
        ids: &[Uuid],
        states: &[State],
    ) -> Result<Vec<Uuid>, Error> {
        let Some((one, other)) = finished_states(table, states) else { return Ok(Vec::new()) };
        let args = Args::new().bind(id_list(ids.iter().copied())?).bind(one).bind(other);
        let (find, change, args) = match table {
            Scope::Outbox => (OUTBOX_FINISHED, OUTBOX_REQUEUE, args.bind(EXPANDED_PREFIX).bind(EXPANDED_PREFIX)),
            Scope::Inbox => (INBOX_FINISHED, INBOX_REQUEUE, args),
        };
        let found = first_ids(&tx.rows(&self.sql(find), args).await?)?;
        if !found.is_empty() {
            tx.write(&self.sql(change), Args::new().bind(id_list(found.iter().copied())?)).await?;
        }
        Ok(found)
    }

    async fn discard_within(&self, tx: &mut Conn, table: Scope, ids: &[Uuid]) -> Result<Vec<Uuid>, Error> {
        let (find, delete) = match table {
            Scope::Outbox => (OUTBOX_DEAD, OUTBOX_DELETE),
            Scope::Inbox => (INBOX_DEAD, INBOX_DELETE),
        };
        let rows = tx.rows(&self.sql(find), Args::new().bind(id_list(ids.iter().copied())?)).await?;
        let found = first_ids(&rows)?;
        if found.is_empty() {
            return Ok(found);
        }
        tx.write(&self.sql(delete), Args::new().bind(id_list(found.iter().copied())?)).await?;
        if self.config.on_sent_delete {
            let mut parents = Vec::new();
            for row in &rows {
                let mut cells = RowReader::of(row);
                cells.uuid()?;
                parents.extend(cells.optional_uuid()?);
            }
            let parents = first_ids(&tx.rows(&self.sql(CHILDLESS), Args::new().bind(id_list(parents)?)).await?)?;
            tx.write(&self.sql(delete), Args::new().bind(id_list(parents)?)).await?;
        }
        Ok(found)
    }
}

fn first_ids(rows: &[MySqlRow]) -> Result<Vec<Uuid>, Error> {
    rows.iter().map(|row| RowReader::of(row).uuid()).collect()
}

#[async_trait]
impl MessageHistory for MysqlStore {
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
        // A caller that waits for locked rows must miss none.
        if table == Scope::Outbox && select.filter.includes_locked && select.after.is_none() {
            self.add_hyphens_to_backlog().await?;
        }
        Ok(self.select_ids(table, select).await?)
    }

    async fn entry(&self, table: Scope, id: Uuid) -> Result<Option<HistoryEntry>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        Ok(self.whole(table, id).await?)
    }

    async fn requeue(&self, table: Scope, ids: &[Uuid], states: &[State]) -> Result<Vec<Uuid>, Fault> {
        Ok(transaction!(self.db, |tx| self.requeue_within(tx, table, ids, states))?)
    }

    async fn set_destinations(&self, ids: &[Uuid], to: Option<&str>) -> Result<(), Fault> {
        queuebox_sql::history::set_destinations(self, ids, to).await
    }

    async fn expand(&self, rows: &[Expansion]) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        Ok(transaction!(self.db, |tx| self.expand_within(tx, rows))?)
    }

    async fn discard(&self, table: Scope, ids: &[Uuid]) -> Result<Vec<Uuid>, Fault> {
        Ok(transaction!(self.db, |tx| self.discard_within(tx, table, ids))?)
    }

    async fn edit(&self, table: Scope, id: Uuid, edit: Edit<'_>) -> Result<bool, Fault> {
        let dialect = Dialect {
            parameter: |_| "?".to_owned(),
            as_json: "",
            from_hex: "UNHEX({1})",
            now: "UTC_TIMESTAMP(6)",
            soon: "UTC_TIMESTAMP(6) + INTERVAL 1 SECOND",
        };
        let tables = self.tables.get();
        let (sql, texts) = edit::statement(&dialect, &tables.optional, &tables.fit, table, edit);
        let args = texts.into_iter().fold(Args::new(), Args::bind).uuid(id);
        Ok(self.db.write(&self.names.render(&sql, &[]).into(), args).await?.rows_affected() > 0)
    }

    async fn erase(&self, table: Scope, ids: &[Uuid], caller: &str) -> Result<(), Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        queuebox_sql::erasure::erase(self, table, ids, caller).await
    }

    async fn cancel(&self, table: Scope, ids: &[Uuid], caller: &str) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::cancel::cancel(self, table, ids, caller).await
    }

    fn endpoints(&self) -> Result<Box<dyn queuebox_core::ports::endpoints::Endpoints + '_>, Fault> {
        Ok(Box::new(queuebox_sql::endpoints::EndpointTables(self, queuebox_sql::endpoints::Dialect::Mysql)))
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
