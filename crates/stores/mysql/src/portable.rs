//! Runs the statements that all databases share, see [`queuebox_sql::portable`].

use queuebox_core::Fault;
use queuebox_sql::portable::{Decoder, Portable, Statement, Value};
use sqlx::mysql::MySqlRow;

use crate::{MysqlStore, db::Args, error::Error, row_reader::RowReader};

impl MysqlStore {
    async fn run_portable(&self, statement: Statement) -> Result<Vec<MySqlRow>, Error> {
        let args = statement.values.into_iter().fold(Args::new(), |args, value| match value {
            Value::Text(text) => args.bind(text),
            Value::Number(number) | Value::Time(number) => args.bind(number),
            Value::Id(id) => args.uuid(id),
        });
        self.db.rows_once(&self.tables.get().render(&statement.template, &[]), args).await
    }
}

impl Portable for MysqlStore {
    const FRAGMENTS: &[(&str, &str)] = &[
        ("now", "UTC_TIMESTAMP(6)"),
        ("word", "'{1}'"),
        ("key", "{1}"),
        ("as_text", "{1}"),
        ("as_bytes", "{1}"),
        ("readable", "CAST(CONVERT({1} USING utf8mb4) AS BINARY)"),
        ("limit", "LIMIT {1}"),
        ("unlocked", ""),
        ("as_number", "{1}"),
        ("as_int", "{1}"),
        ("through", "\n FORCE INDEX ({1}) --if indexes\n"),
        ("of_key", "o.{o.key} = {as_key {?}}"),
        ("key_order", "\n o.{o.key}, o.{o.state}, --unless mariadb\n o.{o.sequence}"),
        ("is_later", "o.later_at IS NOT NULL"),
        ("later_at", "o.later_at"),
        ("as_time", "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', {1})"),
        ("only_member", r#"JSON_MERGE_PATCH('{}', JSON_OBJECT('{2}', JSON_UNQUOTE(JSON_EXTRACT({1}, '$."{2}"'))))"#),
    ];

    fn parameter(_: usize, value: &Value) -> String {
        let is_time = matches!(value, Value::Time(_));
        if is_time { "TIMESTAMP'1970-01-01 00:00:00' + INTERVAL ? MICROSECOND" } else { "?" }.to_owned()
    }

    fn deletes_sent(&self) -> bool {
        self.config.on_sent_delete
    }

    async fn change(&self, statement: Statement) -> Result<(), Fault> {
        Ok(self.run_portable(statement).await.map(drop)?)
    }

    async fn rows<D: Decoder>(&self, decoder: D, statement: Statement) -> Result<Vec<D::Row>, Fault> {
        self.run_portable(statement).await?.iter().map(|row| Ok(decoder.decode(&mut RowReader::of(row))?)).collect()
    }
}
