//! Runs the statements that all databases share, see [`queuebox_sql::portable`].

use queuebox_core::Fault;
use queuebox_sql::{
    Dialect,
    portable::{Decoder, Portable, Statement, Value},
};
use tiberius::Row;

use crate::{
    SqlServerStore,
    error::Error,
    values::{Args, RowReader, ticks},
};

/// Without `{read}`: a dead letter that is locked for its replay must be waited for, or the next message would overtake it.
const DEAD_OF_KEYS: &str = "
OPENJSON({?}) WITH (name NVARCHAR(4000) '$[0]') k
 JOIN {outbox} o {dead_by_key} ON {has_key} AND o.{o.state} = N'dead'";

const SAVE_RECORD: &str = "
INSERT INTO {lane} (scope, lane) SELECT {1}, 0 WHERE NOT EXISTS (SELECT 1 FROM {lane} l WHERE l.scope = ?1 AND l.lane = 0);
UPDATE {lane} SET worker = {2} WHERE scope = ?1 AND lane = 0";

impl SqlServerStore {
    async fn run_portable(&self, statement: Statement) -> Result<Vec<Row>, Error> {
        let args = statement.values.into_iter().fold(Args::new(), |args, value| match value {
            Value::Text(text) => args.text(text),
            Value::Texts(texts) => args.text(serde_json::Value::from(texts).to_string()),
            Value::Number(number) => args.number(number),
            Value::Time(us) => args.time(ticks(us)),
            Value::StoredTime(ticks) => args.time(ticks),
            Value::Id(id) => args.uuid(id),
        });
        self.db.rows(&self.templates.render(&statement.template), args).await
    }
}

impl Portable for SqlServerStore {
    const DIALECT: Dialect = Dialect::SqlServer;

    const FRAGMENTS: &[(&str, &str)] = &[
        ("now", "SYSUTCDATETIME()"),
        ("clock", "{now}"),
        ("soon", "DATEADD(SECOND, 1, {now})"),
        ("committed", "{read}"),
        ("document", "CONVERT(NVARCHAR(MAX), {1})"),
        ("binary", "{as_bytes {1}}"),
        ("document_size", "CONVERT(BIGINT, DATALENGTH({document {1}}))"),
        ("binary_size", "CONVERT(BIGINT, DATALENGTH({binary {1}}))"),
        ("as_json", "{1}"),
        ("from_hex", "CONVERT(VARBINARY(MAX), {1}, 2)"),
        ("word", "N'{1}'"),
        ("key", "{1}"),
        ("as_text", "CONVERT(NVARCHAR(36), {1})"),
        ("as_bytes", "CONVERT(VARBINARY(MAX), {1})"),
        ("readable", "{1}"),
        ("limit", "OFFSET 0 ROWS FETCH NEXT {1} ROWS ONLY"),
        ("unlocked", "{peek {1}}"),
        ("as_number", "{1}"),
        ("as_int", "{1}"),
        ("through", "{peek {1}}"),
        ("of_key", "o.{o.key} = {?}"),
        ("key_order", "o.{o.sequence}"),
        ("as_time", "{1}"),
        (
            "only_member",
            r#"COALESCE(CASE WHEN ISJSON({1}) = 1 THEN N'{"{2}":"' + JSON_VALUE({1}, '$."{2}"') + N'"}' END, N'{}')"#,
        ),
        ("page", "OFFSET {1} ROWS FETCH NEXT {2} ROWS ONLY"),
        ("address", "{as_text {1}.{{1}.id}}"),
        ("addresses", "(SELECT s.id FROM OPENJSON({?}) WITH (id UNIQUEIDENTIFIER '$') s)"),
        ("outbox_rows", "{outbox} o WITH (ROWLOCK, READPAST, READCOMMITTEDLOCK) WHERE o.{o.id} IN {addresses}"),
        ("inbox_rows", "{inbox} i WITH (ROWLOCK, READPAST, READCOMMITTEDLOCK) WHERE i.{i.id} IN {addresses}"),
        ("by_ids", ""),
        ("delete", "DELETE {1}"),
        ("skip_locked", ""),
        ("by_parent", "{peek}"),
        ("save_record", SAVE_RECORD),
        ("dead_of_keys", DEAD_OF_KEYS),
        ("exact", "CONVERT(VARBINARY(8000), CONVERT(NVARCHAR(4000), {1}))"),
    ];

    fn parameter(number: usize, _: &Value) -> String {
        format!("?{number}")
    }

    fn deletes_sent(&self) -> bool {
        self.config.on_sent_delete
    }

    async fn change(&self, statement: Statement) -> Result<(), Fault> {
        Ok(self.run_portable(statement).await.map(drop)?)
    }

    async fn count_changed(&self, mut statement: Statement) -> Result<u64, Fault> {
        statement.template.push_str(";\nSELECT @@ROWCOUNT");
        let Some(row) = self.run_portable(statement).await?.pop() else { return Ok(0) };
        Ok(RowReader::of(row).next::<i64>()?.unsigned_abs())
    }

    async fn rows<D: Decoder>(&self, decoder: D, statement: Statement) -> Result<Vec<D::Row>, Fault> {
        self.run_portable(statement)
            .await?
            .into_iter()
            .map(|row| Ok(decoder.decode(&mut RowReader::of(row))?))
            .collect()
    }
}
