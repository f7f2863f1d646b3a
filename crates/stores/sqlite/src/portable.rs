//! Runs the statements that all databases share, see [`queuebox_sql::portable`].

use queuebox_core::Fault;
use queuebox_sql::{
    Dialect,
    portable::{Decoder, Portable, Statement, Value},
};
use sqlx::{
    Sqlite,
    query::Query,
    sqlite::{SqliteArguments, SqliteRow},
};

use crate::{OnSent, SqliteStore, classify, row_reader::RowReader, session::Session, ticks};

/// Through `idx_outbox_dead_key`.
const DEAD_OF_KEYS: &str =
    "json_each({?}) AS k CROSS JOIN {outbox} AS o ON o.{o.key} = k.value AND o.{o.state} = 'dead'";

const SAVE_RECORD: &str = "
INSERT INTO {lane} (scope, lane, worker, term) VALUES ({1}, 0, {2}, 0)
    ON CONFLICT (scope, lane) DO UPDATE SET worker = excluded.worker";

impl SqliteStore {
    pub(crate) fn query(&self, statement: Statement) -> Query<'static, Sqlite, SqliteArguments> {
        let sql = self.render(&statement.template, &[]);
        let query = sqlx::query(queuebox_sql::statement(sql));
        statement.values.into_iter().fold(query, |query, value| match value {
            Value::Text(text) => query.bind(text),
            Value::Texts(texts) => query.bind(serde_json::Value::from(texts).to_string()),
            Value::Number(number) => query.bind(number),
            Value::Time(us) | Value::StoredTime(us) => query.bind(ticks::text(us)),
            Value::Id(id) => query.bind(id.to_string()),
        })
    }

    async fn run_portable(&self, mut session: Session, statement: Statement) -> Result<Vec<SqliteRow>, Fault> {
        let rows = self.query(statement).fetch_all(session.connection()).await.map_err(|error| classify(&error))?;
        session.commit().await.map(|()| rows)
    }
}

impl Portable for SqliteStore {
    const DIALECT: Dialect = Dialect::Sqlite;

    const FRAGMENTS: &[(&str, &str)] = &[
        ("now", "strftime('%Y-%m-%dT%H:%M:%f000Z', 'now')"),
        ("clock", "{now}"),
        ("soon", "strftime('%Y-%m-%dT%H:%M:%f000Z', 'now', '+1 second')"),
        ("committed", ""),
        ("document", "{1}"),
        ("binary", "{1}"),
        ("document_size", "octet_length({1})"),
        ("binary_size", "octet_length({1})"),
        ("as_json", "{1}"),
        ("from_hex", "unhex({1})"),
        ("word", "'{1}'"),
        ("key", "{1}"),
        ("as_text", "{1}"),
        ("as_bytes", "CAST({1} AS BLOB)"),
        ("readable", "{1}"),
        ("limit", "LIMIT {1}"),
        ("unlocked", ""),
        ("as_number", "{1}"),
        ("as_int", "{1}"),
        ("through", ""),
        ("of_key", "o.{o.key} = {?}"),
        ("key_order", "o.{o.sequence}"),
        ("in_shared_range", "{range} = ''"),
        ("in_own_range", "{range} = {?}"),
        ("in_endpoint_range", "{range} > ''"),
        ("as_time", "{1}"),
        (
            "only_member",
            r#"json_patch('{}', json_object('{2}', CASE WHEN json_valid({1}) THEN {1} ->> '$."{2}"' END))"#,
        ),
        ("page", "LIMIT {1}, {2}"),
        // Not the id, because a dead letter may have any value there.
        ("address", "CAST({1}.rowid AS TEXT)"),
        ("addresses", "(SELECT CAST(value AS INTEGER) FROM json_each({?}))"),
        ("outbox_rows", "{outbox} AS o WHERE o.rowid IN {addresses}"),
        ("inbox_rows", "{inbox} AS i WHERE i.rowid IN {addresses}"),
        ("by_ids", ""),
        ("delete", "DELETE"),
        ("skip_locked", ""),
        ("by_parent", ""),
        ("save_record", SAVE_RECORD),
        ("dead_of_keys", DEAD_OF_KEYS),
        ("exact", "CAST({1} AS BLOB)"),
    ];

    fn parameter(number: usize, _: &Value) -> String {
        format!("?{number}")
    }

    fn deletes_sent(&self) -> bool {
        self.inner.config.on_sent == OnSent::Delete
    }

    fn has_key_ranges(&self) -> bool {
        self.inner.tables.get().layout.has_key_ranges
    }

    async fn change(&self, statement: Statement) -> Result<(), Fault> {
        self.run_portable(self.write(None).await?, statement).await.map(drop)
    }

    async fn count_changed(&self, mut statement: Statement) -> Result<u64, Fault> {
        statement.template.push_str(" RETURNING 1");
        Ok(self.run_portable(self.write(None).await?, statement).await?.len() as u64)
    }

    async fn rows<D: Decoder>(&self, decoder: D, statement: Statement) -> Result<Vec<D::Row>, Fault> {
        let rows = self.run_portable(self.read(None).await?, statement).await?;
        rows.iter().map(|row| decoder.decode(&mut RowReader::at(row, 0))).collect()
    }
}
