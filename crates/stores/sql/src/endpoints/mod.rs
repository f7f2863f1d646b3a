//! Implements [`Endpoints`] for all databases.
//!
//! The application chooses the types of `id` and `tenant`. A lookup converts its values to those types, never the
//! columns to text, so that it can use an index.

mod access;
mod describe;
mod disabled_at;
mod rows;
mod script;

use async_trait::async_trait;
use queuebox_core::{
    Class, Fault, FaultCode, Uuid,
    attempts::FailedAttempt,
    ports::{
        endpoints::{
            By, Endpoint, EndpointTable, Endpoints, FOUND_MAX, FailingEndpoint, FailureTime, JSON_MAX, KeyType,
            LIST_MAX, LogPage, LogRows, NoticeStage, NoticeState, SECRET_MAX, SampledEndpoint, TOO_MANY_FOUND, Topics,
            URL_MAX,
        },
        insert::{Insert, NewMessage},
        schema::Finding,
    },
    tables::TEXT_MAX,
};
use serde_json::json;

use self::rows::{EndpointRows, FailingRows, FailureTimes, IdsFor, LogsFor, NoColumns, NoticeStates};
pub use self::script::script;
pub use crate::Dialect;
use crate::{
    Quote,
    portable::{self, Portable, Statement, Value, select_ids},
};

const FAILING: &str = "
SELECT {readable destination} AS name, {readable url_digest}, {readable first_error}, {as_time {now}}, {as_time failing_since},
       {readable notice_id}, {readable disable_reason}, {as_number announced}
  FROM {endpoint} WHERE scope = '{outbox_name}' AND ";

const ADD: &str = "
INSERT INTO {endpoint} (scope, destination, url_digest, first_error, notice_id, failing_since, announced)
VALUES ('{outbox_name}', {?}, {?}, {?}, {?}, {now}, 0)";

const UPDATE: &str = "
UPDATE {endpoint} SET announced = {?}, disable_reason = {?}
 WHERE scope = '{outbox_name}' AND destination = {?} AND notice_id = {?} AND announced = 0";

const FORGET: &str =
    "DELETE FROM {endpoint} WHERE scope = '{outbox_name}' AND (disable_reason IS NULL OR announced = 1) AND ";

const TIMES: &str = "
SELECT {readable notice_id}, {readable first_message}, counted_until_us, counted_us
  FROM {endpoint} WHERE scope = '{outbox_name}' AND ";

const SET_TIME: &str = "counted_until_us = NULLIF({?}, -1), counted_us = {?}, first_message = {?}";

const RESTART: &str =
    "url_digest = {?}, failing_since = {now}, first_message = NULL, counted_until_us = NULL, counted_us = NULL";

const NOTICES: &str = "
SELECT {readable notice_id}, notice_stage, {readable last_failure} FROM {endpoint} WHERE scope = '{outbox_name}' AND ";

const LOG: &str = "
SELECT {o.id}, {readable {o.destination}}, {readable {cut {o.failed_attempts}}} FROM {outbox} {unlocked}
 WHERE {o.destination} = {?} AND {o.parent_id} IS NOT NULL";

const RETRIES: &str = "
SELECT {o.id}, {readable {o.destination}} FROM {outbox} {unlocked}
 WHERE {o.state} = {word pending} AND {o.attempt} > 0 AND {o.destination} = {?} AND ";

/// The `CASE` leaves the planner no other index than that of the ids.
const RETRY_NOW: &str = "
UPDATE {outbox} SET {o.scheduled_at} = {now}, {o.updated_at} = {now}
 WHERE CASE WHEN {o.state} = {word pending} AND {o.scheduled_at} > {now} THEN 1 END = 1 AND {o.id}";

/// A table without a schema is in that of the outbox.
pub fn table_name(dialect: Dialect, name: &str) -> String {
    match name.split_once('.') {
        Some((schema, name)) => format!("{}.{}", dialect.quote().apply(schema), dialect.quote().apply(name)),
        None => format!("{{schema}}{}", dialect.quote().apply(name)),
    }
}

/// Reads a column of any type as text, up to one character more than `max`. So the reader can refuse a longer one.
fn as_text(dialect: Dialect, column: &str, max: usize) -> String {
    let text = format!("{{within {max} {column}}}");
    match dialect {
        Dialect::Postgres | Dialect::Mysql => format!("{{readable {text}}}"),
        Dialect::SqlServer => text,
        Dialect::Sqlite => format!("CAST({text} AS TEXT)"),
    }
}

/// Reads `id` or `tenant` as text.
fn key_as_text(dialect: Dialect, column: &str, key_type: KeyType) -> String {
    let column = if key_type == KeyType::BinaryUuid { &format!("HEX({column})") } else { column };
    as_text(dialect, column, TEXT_MAX)
}

fn topics_as_text(dialect: Dialect, table: &EndpointTable) -> String {
    as_text(dialect, if table.has_array_of_topics { "to_json(topics)" } else { "topics" }, JSON_MAX)
}

/// The columns for [`EndpointRows`].
fn endpoint_columns(dialect: Dialect, table: &EndpointTable) -> String {
    let (id, tenant, topics) = (
        key_as_text(dialect, "id", table.id),
        key_as_text(dialect, "tenant", table.tenant),
        topics_as_text(dialect, table),
    );
    let mut texts = [("url", URL_MAX), ("secret", SECRET_MAX), ("previous_secret", SECRET_MAX)]
        .map(|(column, max)| as_text(dialect, column, max))
        .to_vec();
    // SQLite would take an unknown name in double quotes for a text.
    let quote = if dialect == Dialect::Sqlite { Quote::Backtick } else { dialect.quote() };
    texts.extend(table.headers_column.as_ref().map(|name| as_text(dialect, &quote.apply(name), JSON_MAX)));
    let texts = texts.join(", ");
    // SQL Server prints its older types with the name of the month.
    let is_converted = dialect == Dialect::SqlServer && table.has_plain_time;
    let disabled_at =
        as_text(dialect, if is_converted { "CONVERT(DATETIME2, disabled_at)" } else { "disabled_at" }, TEXT_MAX);
    format!("{id}, {tenant}, {texts}, {topics}, {disabled_at}, {{as_time {{now}}}}")
}

/// The endpoints in the database of a store.
pub struct EndpointTables<'a, P>(pub &'a P, pub Dialect);

fn texts(values: &[&str]) -> Vec<Value> {
    values.iter().map(|text| Value::Text((*text).to_owned())).collect()
}

impl<P: Portable> EndpointTables<'_, P> {
    fn statement(text: &str, values: Vec<Value>) -> Statement {
        let mut statement = Statement::default();
        statement.push::<P>(text, values);
        statement
    }

    /// Updates one record, and no later one of its endpoint.
    fn update(failing: &FailingEndpoint, changes: &str, mut values: Vec<Value>) -> Statement {
        const RECORD: &str = "scope = '{outbox_name}' AND destination = {?} AND notice_id = {?}";
        values.extend(texts(&[&failing.destination, &failing.notice_id.to_string()]));
        Self::statement(&format!("UPDATE {{endpoint}} SET {changes} WHERE {RECORD}"), values)
    }

    /// Ends a statement with `column IN (values)`.
    fn with_list(mut statement: Statement, column: &str, values: Vec<Value>) -> Statement {
        let list = if values.is_empty() { "NULL".to_owned() } else { vec!["{?}"; values.len()].join(", ") };
        statement.push::<P>(&format!("{column} IN ({list})"), values);
        statement
    }

    /// The same for a column of the application's table.
    fn with_lookup(&self, mut statement: Statement, table: &EndpointTable, by: By, values: &[&str]) -> Statement {
        let column = if by == By::Id { "id" } else { "tenant" };
        match self.1 {
            _ if table.key_type(by) == KeyType::BinaryUuid && !values.is_empty() => {
                let list = vec!["UNHEX({?})"; values.len()].join(", ");
                statement.push::<P>(
                    &format!("{column} IN ({list})"),
                    values.iter().map(|it| Value::Text(it.replace('-', ""))),
                );
                statement
            }
            Dialect::Postgres => {
                // With NULL instead of a row of NULLs, the domains of all other columns would be checked.
                let empty = format!("ROW((NULL::{0}).*)::{0}", table_name(self.1, &table.name));
                let records: serde_json::Value = values.iter().map(|value| json!({ column: value })).collect();
                let typed = format!("SELECT v.{column} FROM json_populate_recordset({empty}, {{?}}::text::json) v");
                statement.push::<P>(&format!("{column} = ANY (ARRAY({typed}))"), [Value::Text(records.to_string())]);
                statement
            }
            // A computed column of a view has no affinity, so its numbers equal no text.
            Dialect::Sqlite => {
                let numbers = values.iter().filter_map(|value| value.parse().ok()).map(Value::Number);
                Self::with_list(statement, column, numbers.chain(texts(values)).collect())
            }
            Dialect::Mysql | Dialect::SqlServer => Self::with_list(statement, column, texts(values)),
        }
    }
}

/// Another worker may insert the same row at the same time.
fn unless_duplicate(inserted: Result<(), Fault>) -> Result<(), Fault> {
    inserted.or_else(|fault| if fault.code == FaultCode::UniqueViolation { Ok(()) } else { Err(fault) })
}

#[async_trait]
impl<P: Portable + Insert> Endpoints for EndpointTables<'_, P> {
    async fn describe(&self, table: &str, headers_column: Option<&str>) -> Result<EndpointTable, Fault> {
        describe::describe(self.0, self.1, table, headers_column).await
    }

    async fn examine_access(&self, table: &EndpointTable) -> Vec<Finding> {
        access::examine(self.0, self.1, table).await
    }

    async fn sample(&self, table: &EndpointTable) -> Result<Vec<SampledEndpoint>, Fault> {
        let random = match self.1 {
            Dialect::Postgres | Dialect::Sqlite => "random()",
            Dialect::Mysql => "RAND()",
            Dialect::SqlServer => "NEWID()",
        };
        let (url, topics, name) =
            (as_text(self.1, "url", URL_MAX), topics_as_text(self.1, table), table_name(self.1, &table.name));
        let id = key_as_text(self.1, "id", table.id);
        let query = format!(
            "SELECT {id}, {url}, COALESCE({topics}, '**') FROM {name} WHERE disabled_at IS NULL ORDER BY {random} {{limit {LIST_MAX}}}"
        );
        let rows = portable::texts(self.0, &query, &[]).await?;
        Ok(rows
            .into_iter()
            .map(|[id, url, topics]| SampledEndpoint { id, url, topics: Topics::parse(Some(&topics)) })
            .collect())
    }

    async fn find(&self, table: &EndpointTable, by: By, values: &[&str]) -> Result<Vec<Endpoint>, Fault> {
        let select = |columns: &str| {
            let text = format!("SELECT {columns} FROM {} WHERE ", table_name(self.1, &table.name));
            let mut select = self.with_lookup(Self::statement(&text, Vec::new()), table, by, values);
            // SQL Server takes a limit only behind an order.
            let order = if self.1 == Dialect::SqlServer { " ORDER BY (SELECT NULL)" } else { "" };
            select.push::<P>(&format!("{order} {{limit {}}}", FOUND_MAX + 1), []);
            select
        };
        let fault = match self.0.rows(EndpointRows(table), select(&endpoint_columns(self.1, table))).await {
            Ok(rows) if rows.len() > FOUND_MAX => {
                return Err(Fault::refused(
                    TOO_MANY_FOUND,
                    format!("more than {FOUND_MAX} rows of {} match", table.name),
                ));
            }
            Ok(rows) => return Ok(rows),
            Err(fault) => fault,
        };
        // MySQL reports a value outside of the column's character set as a conflict of collations.
        let is_of_value = |fault: &Fault| fault.class == Class::Refused || fault.code == FaultCode::Collation;
        if !is_of_value(&fault) {
            return Err(fault);
        }
        // If the search alone works, a view cannot compute a column of a row that it has found.
        let is_refused = self.0.rows(NoColumns, select("1")).await.is_err_and(|it| is_of_value(&it));
        Err(Fault { class: if is_refused { Class::Refused } else { Class::Transient }, ..fault })
    }

    async fn tenants_like(&self, table: &EndpointTable, text: &str) -> Result<Vec<String>, Fault> {
        if table.tenant != KeyType::Text {
            return Ok(Vec::new());
        }
        let (tenant, name) = (key_as_text(self.1, "tenant", table.tenant), table_name(self.1, &table.name));
        let compared = match self.1 {
            Dialect::Postgres => "tenant::text",
            Dialect::Mysql => "CONVERT(tenant USING utf8mb4)",
            Dialect::Sqlite | Dialect::SqlServer => "tenant",
        };
        let query = format!(
            "SELECT {tenant} FROM {name} WHERE LOWER({compared}) = LOWER({{?}}) ORDER BY 1 {{limit {LIST_MAX}}}"
        );
        Ok(portable::texts(self.0, &query, &[text]).await?.into_iter().map(|[tenant]| tenant).collect())
    }

    async fn disable(&self, table: &EndpointTable, endpoint: &Endpoint) -> Result<(), Fault> {
        let name = table_name(self.1, &table.name);
        let text = format!(
            "UPDATE {name} SET disabled_at = {{now}} WHERE disabled_at IS NULL AND COALESCE({{key url}}, '') = {{?}} AND "
        );
        self.0
            .change(self.with_lookup(Self::statement(&text, texts(&[&endpoint.url])), table, By::Id, &[&endpoint.id]))
            .await
    }

    async fn disabled(&self, table: &EndpointTable, limit: usize) -> Result<Vec<String>, Fault> {
        let (id, name) = (key_as_text(self.1, "id", table.id), table_name(self.1, &table.name));
        let query = format!(
            "SELECT {id} FROM {name} WHERE disabled_at IS NOT NULL ORDER BY disabled_at DESC {{limit {limit}}}"
        );
        Ok(portable::texts(self.0, &query, &[]).await?.into_iter().map(|[id]| id).collect())
    }

    async fn deliveries(&self, page: LogPage<'_>) -> Result<Vec<(Uuid, String)>, Fault> {
        let mut select = Self::statement(LOG, texts(&[page.destination]));
        if let Some(before) = page.before {
            select.push::<P>(" AND {o.sequence} < {?}", [Value::Number(before)]);
        }
        let order = match page.rows {
            LogRows::All => " ORDER BY {o.sequence}",
            LogRows::Tried => " AND {o.failed_attempts} IS NOT NULL ORDER BY {o.sequence}",
            LogRows::Retrying => {
                " AND {o.state} = {word pending} AND {o.failed_attempts} IS NOT NULL ORDER BY {o.updated_at}"
            }
        };
        select.push::<P>(&format!("{order} DESC {{limit {}}}", page.limit), []);
        Ok(self.0.rows(LogsFor(page.destination), select).await?.into_iter().flatten().collect())
    }

    async fn failing_among(&self, destinations: &[&str]) -> Result<Vec<FailingEndpoint>, Fault> {
        self.0
            .rows(
                FailingRows,
                Self::with_list(Self::statement(FAILING, Vec::new()), "destination", texts(destinations)),
            )
            .await
    }

    async fn failing_after(&self, destination: &str, limit: usize) -> Result<Vec<FailingEndpoint>, Fault> {
        let text = format!("{FAILING} destination > {{?}} ORDER BY destination {{limit {limit}}}");
        self.0.rows(FailingRows, Self::statement(&text, texts(&[destination]))).await
    }

    async fn add_failing(&self, failing: &FailingEndpoint) -> Result<(), Fault> {
        let values =
            texts(&[&failing.destination, &failing.url_digest, &failing.first_error, &failing.notice_id.to_string()]);
        unless_duplicate(self.0.change(Self::statement(ADD, values)).await)
    }

    async fn update_failing(&self, failing: &FailingEndpoint) -> Result<(), Fault> {
        let reason = failing.disable_reason.as_deref().unwrap_or_default();
        let mut values = texts(&[reason, &failing.destination, &failing.notice_id.to_string()]);
        values.insert(0, Value::Number(failing.is_announced.into()));
        self.0.change(Self::statement(UPDATE, values)).await
    }

    async fn forget_failing(&self, destinations: &[&str]) -> Result<(), Fault> {
        self.0.change(Self::with_list(Self::statement(FORGET, Vec::new()), "destination", texts(destinations))).await
    }

    async fn failure_times(&self, destinations: &[&str]) -> Result<Vec<(Uuid, FailureTime)>, Fault> {
        let statement = Self::with_list(Self::statement(TIMES, Vec::new()), "destination", texts(destinations));
        self.0.rows(FailureTimes, statement).await
    }

    async fn set_failure_time(&self, failing: &FailingEndpoint, time: FailureTime) -> Result<(), Fault> {
        let mut values = vec![Value::Number(time.counted_until_us.unwrap_or(-1)), Value::Number(time.counted_us)];
        values.push(Value::Text(time.first_message.unwrap_or_default().to_string()));
        self.0.change(Self::update(failing, SET_TIME, values)).await
    }

    async fn notice_states(&self, destinations: &[&str]) -> Result<Vec<(Uuid, NoticeState)>, Fault> {
        let statement = Self::with_list(Self::statement(NOTICES, Vec::new()), "destination", texts(destinations));
        self.0.rows(NoticeStates, statement).await
    }

    async fn set_last_failure(&self, failing: &FailingEndpoint, attempt: &FailedAttempt) -> Result<(), Fault> {
        self.0.change(Self::update(failing, "last_failure = {?}", texts(&[attempt.line().trim_end()]))).await
    }

    async fn advance_notice(&self, failing: &FailingEndpoint, from: NoticeStage, to: NoticeStage) -> Result<(), Fault> {
        let mut statement = Self::update(failing, "notice_stage = {?}", vec![Value::Number(to as i64)]);
        statement.push::<P>(" AND COALESCE(notice_stage, 0) = {?}", [Value::Number(from as i64)]);
        self.0.change(statement).await
    }

    async fn restart_failing(&self, failing: &FailingEndpoint, url_digest: &str) -> Result<(), Fault> {
        self.0.change(Self::update(failing, RESTART, texts(&[url_digest]))).await
    }

    async fn retry_now(&self, destination: &str, until_us: Option<i64>) -> Result<u64, Fault> {
        // These lead to the index of the rows that wait for a time.
        let (is_later, due_at) = match self.1 {
            Dialect::Postgres => ("{o.scheduled_at} > {o.created_at}{in_zone} AND ", "{o.scheduled_at}"),
            Dialect::Sqlite | Dialect::SqlServer => ("{o.scheduled_at} > {o.created_at} AND ", "{o.scheduled_at}"),
            Dialect::Mysql => ("", "later_at"),
        };
        let mut select = Self::statement(&format!("{RETRIES}{is_later}{due_at} > {{now}}"), texts(&[destination]));
        if let Some(until_us) = until_us {
            select.push::<P>(&format!(" AND {due_at} <= {{?}}"), [Value::Time(until_us)]);
        }
        let ids: Vec<Uuid> = self.0.rows(IdsFor(destination), select).await?.into_iter().flatten().collect();
        for some in ids.chunks(LIST_MAX) {
            self.0.change(Statement::by_ids::<P>(RETRY_NOW, [], some)).await?;
        }
        Ok(ids.len() as u64)
    }

    async fn announce(&self, message: NewMessage<'_>) -> Result<(), Fault> {
        // The ids of a partitioned outbox are not unique by themselves.
        let known = select_ids(self.0, "SELECT {o.id} FROM {outbox} WHERE {o.id}", &[message.id]).await?;
        if known.is_empty() { unless_duplicate(self.0.insert(message).await) } else { Ok(()) }
    }
}
