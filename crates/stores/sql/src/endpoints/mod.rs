//! Implements [`Endpoints`] for all databases.
//!
//! The application chooses the types of `id` and `tenant`. A lookup converts its values to those types, never the
//! columns to text, so that it can use an index.

mod script;

use async_trait::async_trait;
use queuebox_core::{
    Fault,
    ports::{
        endpoints::{By, Endpoint, Endpoints, FailingEndpoint, Topics},
        insert::{Insert, NewMessage},
    },
};
use serde_json::json;

pub use self::script::script;
use crate::{
    Quote,
    portable::{Decoder, Portable, Statement, Value, select_ids},
    rows::Cells,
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

/// The database that a statement is written for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// PostgreSQL.
    Postgres,
    /// MySQL or MariaDB.
    Mysql,
    /// SQL Server.
    SqlServer,
    /// SQLite.
    Sqlite,
}

impl Dialect {
    /// How it quotes names.
    pub fn quote(self) -> Quote {
        match self {
            Self::Postgres | Self::Sqlite => Quote::Double,
            Self::Mysql => Quote::Backtick,
            Self::SqlServer => Quote::Bracket,
        }
    }

    /// A table without a schema is in that of the outbox.
    fn table(self, name: &str) -> String {
        match name.split_once('.') {
            Some((schema, name)) => format!("{}.{}", self.quote().apply(schema), self.quote().apply(name)),
            None => format!("{{schema}}{}", self.quote().apply(name)),
        }
    }

    /// Reads a column of any type as text.
    fn text(self, column: &str) -> String {
        match self {
            Self::Postgres | Self::Mysql => format!("{{readable {column}}}"),
            Self::SqlServer => format!("CONVERT(NVARCHAR(MAX), {column})"),
            Self::Sqlite => format!("CAST({column} AS TEXT)"),
        }
    }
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

    /// Ends a statement with `column IN (values)`.
    fn with_list(mut statement: Statement, column: &str, values: Vec<Value>) -> Statement {
        let list = if values.is_empty() { "NULL".to_owned() } else { vec!["{?}"; values.len()].join(", ") };
        statement.push::<P>(&format!("{column} IN ({list})"), values);
        statement
    }

    /// The same for a column of the application's table, whose type is unknown.
    fn with_lookup(&self, mut statement: Statement, table: &str, by: By, values: &[&str]) -> Statement {
        let column = if by == By::Id { "id" } else { "tenant" };
        match self.1 {
            Dialect::Postgres => {
                let records: serde_json::Value = values.iter().map(|value| json!({ column: value })).collect();
                let typed =
                    format!("SELECT v.{column} FROM json_populate_recordset(NULL::{table}, {{?}}::text::json) v");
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
    inserted.or_else(|fault| if fault.code == "unique_violation" { Ok(()) } else { Err(fault) })
}

#[async_trait]
impl<P: Portable + Insert> Endpoints for EndpointTables<'_, P> {
    async fn find(&self, table: &str, by: By, values: &[&str]) -> Result<Vec<Endpoint>, Fault> {
        let columns = ["id", "tenant", "url", "secret", "previous_secret", "topics", "disabled_at"];
        let (table, columns) = (self.1.table(table), columns.map(|column| self.1.text(column)).join(", "));
        let select = Self::statement(&format!("SELECT {columns} FROM {table} WHERE "), Vec::new());
        self.0.rows(EndpointRows, self.with_lookup(select, &table, by, values)).await.map_err(|fault| {
            // MySQL reports a value outside of the column's character set as a conflict of collations.
            let is_of_value = self.1 == Dialect::Mysql && fault.detail.contains("collation");
            if is_of_value { Fault::refused("value", fault.detail) } else { fault }
        })
    }

    async fn disable(&self, table: &str, endpoint: &Endpoint) -> Result<(), Fault> {
        let table = self.1.table(table);
        let text = format!(
            "UPDATE {table} SET disabled_at = {{now}} WHERE disabled_at IS NULL AND COALESCE({{key url}}, '') = {{?}} AND "
        );
        self.0
            .change(self.with_lookup(Self::statement(&text, texts(&[&endpoint.url])), &table, By::Id, &[&endpoint.id]))
            .await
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

    async fn announce(&self, message: NewMessage<'_>) -> Result<(), Fault> {
        // The ids of a partitioned outbox are not unique by themselves.
        let known = select_ids(self.0, "SELECT {o.id} FROM {outbox} WHERE {o.id}", &[message.id]).await?;
        if known.is_empty() { unless_duplicate(self.0.insert(message).await) } else { Ok(()) }
    }
}

struct EndpointRows;

impl Decoder for EndpointRows {
    type Row = Endpoint;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Endpoint, C::Error> {
        Ok(Endpoint {
            id: cells.text()?.unwrap_or_default(),
            tenant: cells.text()?.unwrap_or_default(),
            url: cells.text()?.unwrap_or_default(),
            secret: cells.text()?.unwrap_or_default(),
            previous_secret: cells.text()?.filter(|secret| !secret.is_empty()),
            topics: Topics::parse(cells.text()?.as_deref()),
            is_disabled: cells.text()?.is_some(),
        })
    }
}

struct FailingRows;

impl Decoder for FailingRows {
    type Row = FailingEndpoint;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<FailingEndpoint, C::Error> {
        Ok(FailingEndpoint {
            destination: cells.text()?.unwrap_or_default(),
            url_digest: cells.text()?.unwrap_or_default(),
            first_error: cells.text()?.unwrap_or_default(),
            failing_for_us: cells
                .time()?
                .zip(cells.time()?)
                .map_or(0, |(now, since)| C::unix_us(now).saturating_sub(C::unix_us(since))),
            notice_id: cells.text()?.and_then(|id| id.parse().ok()).unwrap_or_default(),
            disable_reason: cells.text()?,
            is_announced: cells.bigint()? == Some(1),
        })
    }
}
