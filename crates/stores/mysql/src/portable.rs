//! Runs the statements that all databases share, see [`queuebox_sql::portable`].

use queuebox_core::Fault;
use queuebox_sql::{
    Dialect,
    portable::{Decoder, Execution, Portable, Statement, Value},
};
use sqlx::mysql::MySqlRow;

use crate::{MysqlStore, db::Args, error::Error, row_reader::RowReader};

const DEAD_OF_KEYS: &str = "
JSON_TABLE({?}, '$[*]' COLUMNS (name VARCHAR(255) CHARACTER SET utf8mb4 PATH '$')) k
      STRAIGHT_JOIN {outbox} o
      FORCE INDEX (idx_outbox_key) --if indexes
   ON o.{o.key} = {as_key k.name} AND o.{o.state} = 'dead'";

const SAVE_RECORD: &str =
    "INSERT INTO {lane} (scope, lane, worker) VALUES ({1}, 0, {2}) ON DUPLICATE KEY UPDATE worker = {2}";

fn bind(values: Vec<Value>) -> Args {
    values.into_iter().fold(Args::new(), |args, value| match value {
        Value::Text(text) => args.bind(text),
        Value::Texts(texts) => args.bind(serde_json::Value::from(texts).to_string()),
        Value::Number(number) | Value::Time(number) | Value::StoredTime(number) => args.bind(number),
        Value::Id(id) => args.uuid(id),
    })
}

impl MysqlStore {
    async fn run_portable(&self, statement: Statement) -> Result<Vec<MySqlRow>, Error> {
        let sql = self.tables.get().render(&statement.template, &[]);
        let args = bind(statement.values);
        match statement.execution {
            Execution::Prepared => self.db.rows(&sql.into(), args).await,
            Execution::AdHoc | Execution::FullScan => self.db.rows_once(&sql, args).await,
        }
    }
}

impl Portable for MysqlStore {
    const DIALECT: Dialect = Dialect::Mysql;

    const FRAGMENTS: &[(&str, &str)] = &[
        ("now", "UTC_TIMESTAMP(6)"),
        ("clock", "{now}"),
        ("soon", "{now} + INTERVAL 1 SECOND"),
        ("committed", ""),
        ("document", "{1}"),
        ("binary", "{1}"),
        // MySQL returns JSON whose text exceeds `max_allowed_packet` as an empty text, with only a warning.
        (
            "document_size",
            "CAST(COALESCE(NULLIF(OCTET_LENGTH({1}), 0), -JSON_VALID({1}) * CAST(@@max_allowed_packet AS SIGNED)) AS SIGNED)",
        ),
        ("binary_size", "CAST(OCTET_LENGTH({1}) AS SIGNED)"),
        ("as_json", "{1}"),
        ("from_hex", "UNHEX({1})"),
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
        ("in_shared_range", "o.endpoint_hash = 0"),
        ("in_own_range", "o.endpoint_hash = CRC32({?}) AND o.endpoint_hash > 0"),
        ("in_endpoint_range", "o.endpoint_hash > 0"),
        ("as_time", "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', {1})"),
        ("only_member", r#"JSON_MERGE_PATCH('{}', JSON_OBJECT('{2}', JSON_UNQUOTE(JSON_EXTRACT({1}, '$."{2}"'))))"#),
        ("page", "LIMIT {1}, {2}"),
        ("address", "{1}.{{1}.id}"),
        ("addresses", "JSON_TABLE({?}, '$[*]' COLUMNS (id CHAR(36) CHARACTER SET ascii PATH '$')) s"),
        ("outbox_rows", "{addresses} {by_id}\n WHERE TRUE"),
        ("inbox_rows", "{addresses} STRAIGHT_JOIN {inbox} i FORCE INDEX (PRIMARY) WHERE i.{i.id} = s.id"),
        // With the statistics of an empty table, the server would read all of it.
        ("by_ids", "{ids_of_{1}}"),
        ("ids_of_o", "{through uq_outbox_id}"),
        ("ids_of_i", "{through PRIMARY}"),
        ("delete", "DELETE {1}"),
        ("skip_locked", "{for_update {1}} SKIP LOCKED"),
        // The server takes an index that is mostly null for useless.
        ("by_parent", "{through idx_outbox_parent}"),
        ("save_record", SAVE_RECORD),
        ("dead_of_keys", DEAD_OF_KEYS),
        ("exact", "CAST({1} AS BINARY)"),
    ];

    fn parameter(_: usize, value: &Value) -> String {
        let is_time = matches!(value, Value::Time(_) | Value::StoredTime(_));
        if is_time { "TIMESTAMP'1970-01-01 00:00:00' + INTERVAL ? MICROSECOND" } else { "?" }.to_owned()
    }

    fn deletes_sent(&self) -> bool {
        self.config.on_sent_delete
    }

    fn has_key_ranges(&self) -> bool {
        self.tables.get().layout.has_key_ranges
    }

    async fn change(&self, statement: Statement) -> Result<(), Fault> {
        Ok(self.run_portable(statement).await.map(drop)?)
    }

    async fn count_changed(&self, statement: Statement) -> Result<u64, Fault> {
        let sql = self.tables.get().render(&statement.template, &[]);
        Ok(self.db.write(&sql.into(), bind(statement.values)).await?.rows_affected())
    }

    async fn rows<D: Decoder>(&self, decoder: D, statement: Statement) -> Result<Vec<D::Row>, Fault> {
        self.run_portable(statement).await?.iter().map(|row| Ok(decoder.decode(&mut RowReader::of(row))?)).collect()
    }
}
