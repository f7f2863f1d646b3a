//! Finished rows: pages, replay, discard (contract 11).

mod expand;
mod search;
mod select;

use async_trait::async_trait;
use queuebox_core::{
    Fault, Uuid,
    message::{EXPANDED_PREFIX, State},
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
    columns::placeholder,
    edit::{self, Dialect},
    endpoint_filter,
    history::{Condition, conditions, is_by_sequence},
    retention::Cleaner,
    rows::{history_entry, history_row},
};
use sqlx::{Row as _, Sqlite, query::Query, sqlite::SqliteArguments};

use crate::{SqliteStore, classify, outbox::ids, read::text_list, row_reader::RowReader, session::Session, ticks};

/// Columns of a row of the outbox and of the inbox, in one order; `t` is the table.
const OUTBOX_ROW: &str =
    "t.{o.id}, t.{o.state}, t.{o.topic}, t.{o.key}, t.{o.destination}, t.{o.parent_id}, t.{o.sequence},
  t.{o.max_attempts}, NULL, NULL, NULL, NULL, t.{o.attempt}, t.{o.crashes}, t.{o.last_error}, t.{o.created_at},
  t.{o.scheduled_at}, t.{o.updated_at}";

const INBOX_ROW: &str = "t.{i.id}, t.{i.state}, t.{i.topic}, t.{i.aggregate_id}, NULL, NULL, NULL,
  NULL, t.{i.source}, t.{i.idempotency_key}, t.{i.event_type}, t.{i.consumption}, t.{i.attempt}, t.{i.crashes},
  t.{i.last_error}, t.{i.created_at}, t.{i.scheduled_at}, t.{i.processed_at}";

/// Further columns of a whole row.
const OUTBOX_ENTRY: &str =
    "{payload_format o | t}, {payload_bytes o | t}, {payload_text o | t}, t.{o.headers}, t.{o.trace_parent}
  , coalesce(t.{o.failed_attempts}, '') --if o.failed_attempts
  , NULL --unless o.failed_attempts
  , CAST(t.{o.aggregate_type} AS TEXT)
  , {copied_headers t} --if header_columns
  , NULL --unless header_columns
";

const INBOX_ENTRY: &str = "{payload_format i | t}, {payload_bytes i | t}, {payload_text i | t}, t.{i.headers}, t.{i.trace_parent}, NULL, NULL, NULL";

/// `?2` ids, `?3` states, `?1` now. An expanded parent (`?4`) is never moved: its id stands for its children.
const REQUEUE_OUTBOX: &str = "
UPDATE {outbox} SET {o.state} = 'pending', {o.attempt} = 0, {o.crashes} = 0, {o.scheduled_at} = ?1, {o.updated_at} = ?1,
       {o.last_error} = NULL, {o.claimed_at} = NULL, {o.claim_token} = NULL, {o.lease_expires_at} = NULL
 WHERE {o.id} IN (SELECT value FROM json_each(?2)) AND {o.state} IN (SELECT value FROM json_each(?3))
   AND {o.state} NOT IN ('pending', 'processing') AND {not_erased {o.last_error}}
   AND NOT ({o.state} = 'sent' AND coalesce({o.last_error}, '') GLOB ?4)
   AND NOT EXISTS (SELECT 1 FROM {outbox} AS c WHERE c.{o.parent_id} = {outbox}.{o.id})
RETURNING {o.id}";

/// A dead letter with a lease keeps its place, because its aggregate has waited for it.
const REQUEUE_INBOX: &str = "
UPDATE {inbox} SET {i.state} = 'pending', {i.attempt} = 0, {i.crashes} = 0,
       {i.scheduled_at} = CASE WHEN {i.lease_expires_at} > ?1 THEN {i.scheduled_at} ELSE ?1 END,
       {i.processed_at} = NULL,
       {i.last_error} = NULL, {i.claimed_at} = NULL, {i.claim_token} = NULL, {i.lease_expires_at} = NULL
 WHERE {i.id} IN (SELECT value FROM json_each(?2)) AND {i.state} IN (SELECT value FROM json_each(?3))
   AND {i.state} NOT IN ('pending', 'processing') AND {not_erased {i.last_error}}
RETURNING {i.id}";

const DISCARD_OUTBOX: &str = "
DELETE FROM {outbox} WHERE {o.id} IN (SELECT value FROM json_each(?1)) AND {o.state} = 'dead' RETURNING {o.id}";

/// The `+` keeps SQLite from going through the index of states, and so through all dead letters, for each batch.
const DISCARD_INBOX: &str = "
DELETE FROM {inbox} WHERE {i.id} IN (SELECT value FROM json_each(?1)) AND +{i.state} = 'dead' RETURNING {i.id}";

/// A value bound to a statement that is put together.
enum Value {
    Text(String),
    Number(i64),
}

/// A condition put together from what a filter names.
#[derive(Default)]
struct Conditions {
    sql: Vec<String>,
    values: Vec<Value>,
}

impl Conditions {
    fn of(table: Scope, filter: &HistoryFilter) -> Self {
        let mut all = Self::default();
        for (name, condition) in conditions(table, filter) {
            let column = format!("t.{}", placeholder(if table == Scope::Outbox { "outbox" } else { "inbox" }, name));
            let next = all.values.len() + 1;
            let among = format!("{column} IN (SELECT value FROM json_each(?{next}))");
            let (sql, value) = match condition {
                Condition::Text(text) => (format!("{column} = ?{next}"), text.to_owned()),
                Condition::Texts(texts) => (among, text_list(texts)),
                Condition::Prefix(start) => {
                    (format!("substr({column}, 1, {}) = ?{next}", start.chars().count()), start)
                }
                Condition::Id(id) => (format!("{column} = ?{next}"), id.to_string()),
                Condition::Ids(list) => (among, ids(list)),
                Condition::After(us) => (format!("{column} > ?{next}"), ticks::text(us)),
                Condition::Before(us) => (format!("{column} < ?{next}"), ticks::text(us)),
                // A literal and no list, so that the indexes of one state serve.
                Condition::States([state]) => {
                    all.sql.push(format!("{column} = '{}'", state.as_str()));
                    continue;
                }
                Condition::States(states) => {
                    let states: Vec<_> = states.iter().map(|state| format!("'{}'", state.as_str())).collect();
                    all.sql.push(format!("{column} IN ({})", states.join(", ")));
                    continue;
                }
            };
            all.sql.push(sql);
            all.values.push(Value::Text(value));
        }
        let endpoint =
            endpoint_filter::condition::<SqliteStore>(queuebox_sql::Dialect::Sqlite, table, filter, all.values.len());
        all.sql.extend(endpoint.template);
        all.values.extend(endpoint.values.into_iter().map(Value::Text));
        all
    }

    fn behind(&mut self, table: Scope, direction: Direction, after: HistoryCursor) {
        let sign = if direction == Direction::OldestFirst { ">" } else { "<" };
        let (number, id) = page_order(table, direction);
        self.values.push(if is_by_sequence(table, direction) {
            Value::Number(after.created_at)
        } else {
            Value::Text(ticks::text(after.created_at))
        });
        self.values.push(Value::Text(after.id.to_string()));
        let last = self.values.len();
        self.sql.push(format!("(t.{number}, t.{id}) {sign} (?{}, ?{last})", last - 1));
    }

    fn clause(&self) -> String {
        if self.sql.is_empty() { String::new() } else { format!("WHERE {}", self.sql.join(" AND ")) }
    }

    fn bind<'q>(self, mut query: Query<'q, Sqlite, SqliteArguments>) -> Query<'q, Sqlite, SqliteArguments> {
        for value in self.values {
            query = match value {
                Value::Text(text) => query.bind(text),
                Value::Number(number) => query.bind(number),
            };
        }
        query
    }
}

fn order(table: Scope) -> (&'static str, &'static str) {
    match table {
        Scope::Outbox => ("{o.created_at}", "{o.id}"),
        Scope::Inbox => ("{i.created_at}", "{i.id}"),
    }
}

fn page_order(table: Scope, direction: Direction) -> (&'static str, &'static str) {
    if is_by_sequence(table, direction) { ("{o.sequence}", "{o.id}") } else { order(table) }
}

fn row_of(table: Scope) -> (&'static str, &'static str) {
    match table {
        Scope::Outbox => (OUTBOX_ROW, "{outbox}"),
        Scope::Inbox => (INBOX_ROW, "{inbox}"),
    }
}

impl SqliteStore {
    async fn returned_ids(
        &self,
        query: Query<'_, Sqlite, SqliteArguments>,
        mut session: Session,
    ) -> Result<Vec<Uuid>, Fault> {
        let rows = query.fetch_all(session.connection()).await.map_err(|error| classify(&error))?;
        session.commit().await?;
        let ids: Vec<String> =
            rows.iter().map(|row| row.try_get(0)).collect::<Result<_, _>>().map_err(|error| classify(&error))?;
        Ok(ids.iter().filter_map(|id| id.parse().ok()).collect())
    }
}

#[async_trait]
impl MessageHistory for SqliteStore {
    async fn page(
        &self,
        table: Scope,
        filter: &HistoryFilter,
        direction: Direction,
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<HistoryRow>, Fault> {
        let mut conditions = Conditions::of(table, filter);
        if let Some(after) = after {
            conditions.behind(table, direction, after);
        }
        let (columns, from) = row_of(table);
        let (number, id) = page_order(table, direction);
        let way = if direction == Direction::OldestFirst { "ASC" } else { "DESC" };
        let clause = conditions.clause();
        conditions.values.push(Value::Number(i64::from(limit)));
        let limit = conditions.values.len();
        let sql = format!(
            "SELECT {columns} FROM {from} AS t {clause} ORDER BY t.{number} {way}, t.{id} {way} LIMIT ?{limit}"
        );
        let mut session = self.read(None).await?;
        let rows = conditions
            .bind(sqlx::query(self.sql_text(&sql)))
            .fetch_all(session.connection())
            .await
            .map_err(|error| classify(&error))?;
        session.commit().await?;
        rows.iter().map(|row| history_row(&mut RowReader::at(row, 0))).collect()
    }

    async fn select(&self, table: Scope, select: &Select) -> Result<Selected, Fault> {
        self.select_ids(table, select).await
    }

    async fn entry(&self, table: Scope, id: Uuid) -> Result<Option<HistoryEntry>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        let (columns, from) = row_of(table);
        let more = if table == Scope::Outbox { OUTBOX_ENTRY } else { INBOX_ENTRY };
        let sql = format!("SELECT {columns}, {more} FROM {from} AS t WHERE t.{} = ?1", order(table).1);
        let mut session = self.read(None).await?;
        let row = sqlx::query(self.sql_text(&sql))
            .bind(id.to_string())
            .fetch_optional(session.connection())
            .await
            .map_err(|error| classify(&error))?;
        session.commit().await?;
        row.map(|row| history_entry(&mut RowReader::at(&row, 0))).transpose()
    }

    async fn search(&self, table: Scope, search: &Search) -> Result<SearchResult, Fault> {
        self.look_for(table, search).await
    }

    async fn requeue(&self, table: Scope, rows: &[Uuid], states: &[State]) -> Result<Vec<Uuid>, Fault> {
        let session = self.write(None).await?;
        let sql = if table == Scope::Outbox { REQUEUE_OUTBOX } else { REQUEUE_INBOX };
        let states: Vec<String> = states.iter().map(|state| state.as_str().to_owned()).collect();
        let mut query = sqlx::query(self.sql(sql)).bind(session.now.clone()).bind(ids(rows)).bind(text_list(&states));
        if table == Scope::Outbox {
            query = query.bind(format!("{EXPANDED_PREFIX}*"));
        }
        let moved = self.returned_ids(query, session).await?;
        self.inner.wake.notify();
        Ok(moved)
    }

    async fn set_destinations(&self, ids: &[Uuid], to: Option<&str>) -> Result<(), Fault> {
        queuebox_sql::history::set_destinations(self, ids, to).await
    }

    async fn expand(&self, rows: &[Expansion]) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        self.expand_rows(rows).await
    }

    async fn discard(&self, table: Scope, rows: &[Uuid]) -> Result<Vec<Uuid>, Fault> {
        let mut session = self.write(None).await?;
        if table == Scope::Outbox {
            self.end_parents(&mut session, rows).await?;
        }
        let sql = if table == Scope::Outbox { DISCARD_OUTBOX } else { DISCARD_INBOX };
        let query = sqlx::query(self.sql(sql)).bind(ids(rows));
        self.returned_ids(query, session).await
    }

    async fn edit(&self, table: Scope, id: Uuid, edit: Edit<'_>) -> Result<bool, Fault> {
        let dialect = Dialect {
            parameter: |number| format!("?{number}"),
            as_json: "",
            from_hex: "unhex({1})",
            now: "strftime('%Y-%m-%dT%H:%M:%f000Z', 'now')",
            soon: "strftime('%Y-%m-%dT%H:%M:%f000Z', 'now', '+1 second')",
        };
        let tables = self.inner.tables.get();
        let (sql, texts) = edit::statement(&dialect, &tables.optional, &tables.fit, table, edit);
        let session = self.write(None).await?;
        let query = sqlx::query(self.sql_text(&format!("{sql} RETURNING {}", order(table).1)));
        let query = texts.into_iter().fold(query, |query, text| query.bind(text)).bind(id.to_string());
        Ok(!self.returned_ids(query, session).await?.is_empty())
    }

    async fn erase(&self, table: Scope, ids: &[Uuid], caller: &str) -> Result<(), Fault> {
        queuebox_sql::refresh::find_new_columns(self).await?;
        queuebox_sql::erasure::erase(self, table, ids, caller).await
    }

    async fn cancel(&self, table: Scope, ids: &[Uuid], caller: &str) -> Result<Vec<Uuid>, Fault> {
        queuebox_sql::cancel::cancel(self, table, ids, caller).await
    }

    fn endpoints(&self) -> Result<Box<dyn queuebox_core::ports::endpoints::Endpoints + '_>, Fault> {
        Ok(Box::new(queuebox_sql::endpoints::EndpointTables(self, queuebox_sql::endpoints::Dialect::Sqlite)))
    }

    async fn count_expired(&self, bound: u64) -> Result<Vec<ExpiredGroup>, Fault> {
        queuebox_sql::finished::count_expired(self, bound).await
    }

    async fn count_failed(&self, table: Scope, bound: u64) -> Result<Vec<(String, u64)>, Fault> {
        queuebox_sql::finished::count_failed(self, table, bound).await
    }

    async fn first_dead_letters(&self, keys: &[&str]) -> Result<Vec<DeadOfKey>, Fault> {
        self.dead_of_keys(keys).await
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
