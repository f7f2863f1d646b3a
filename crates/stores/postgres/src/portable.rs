//! Runs the statements that all databases share, see [`queuebox_sql::portable`].

use queuebox_core::Fault;
use queuebox_sql::{
    Dialect,
    portable::{Decoder, Execution, Portable, Statement, Value},
};
use sqlx::postgres::PgRow;

use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader, values::Ticks};

/// Through `idx_outbox_dead_key`. As for a queue, the key is a range and named in the order, so that old statistics lead to no
/// other index.
const DEAD_OF_KEYS: &str = "
unnest({?}::text[]) AS k(name)
CROSS JOIN LATERAL (
   SELECT * FROM {outbox} o
    WHERE o.{o.state} = 'dead' AND o.{o.key}::text COLLATE \"C\" >= k.name AND o.{o.key}::text COLLATE \"C\" <= k.name
    ORDER BY o.{o.key}::text COLLATE \"C\", o.{o.sequence}) o";

const SAVE_RECORD: &str = "
INSERT INTO {lane} (scope, lane, worker) VALUES ({1}, 0, {2}) ON CONFLICT (scope, lane) DO UPDATE SET worker = excluded.worker";

fn bind(values: Vec<Value>) -> Args {
    values.into_iter().fold(Args::new(), |args, value| match value {
        Value::Text(text) => args.bind(text),
        Value::Texts(texts) => args.bind(texts),
        Value::Number(number) => args.bind(number),
        Value::Time(us) => args.bind(Ticks::from_unix_us(us)),
        Value::StoredTime(ticks) => args.bind(Ticks(ticks)),
        Value::Id(id) => args.bind(id),
    })
}

impl PostgresStore {
    pub(crate) async fn run_portable(&self, statement: Statement) -> Result<Vec<PgRow>, Error> {
        let sql = self.tables.get().render(&statement.template, &self.conditions());
        let args = bind(statement.values);
        match statement.execution {
            Execution::AdHoc => self.db.rows_planned(&sql.into(), args).await,
            Execution::Prepared => self.db.rows(&sql.into(), args).await,
            Execution::FullScan => self.db.rows_of_full_scan(&sql.into(), args).await,
        }
    }
}

impl Portable for PostgresStore {
    const DIALECT: Dialect = Dialect::Postgres;

    const FRAGMENTS: &[(&str, &str)] = &[
        ("now", "statement_timestamp()"),
        ("clock", "clock_timestamp()"),
        ("soon", "clock_timestamp() + interval '1 second'"),
        ("committed", ""),
        ("document", "{readable {1}}"),
        ("binary", "{1}::bytea"),
        ("document_size", "octet_length({1}::text)::bigint"),
        ("binary_size", "octet_length({1}::bytea)::bigint"),
        ("as_json", "{1}::text::jsonb"),
        ("from_hex", "decode({1}, 'hex')"),
        ("word", "'{1}'"),
        ("key", "{1}::text"),
        ("as_text", "{1}::text"),
        ("as_bytes", "{1}"),
        ("readable", "convert_to({1}::text, {encoding})"),
        ("limit", "LIMIT {1}"),
        ("unlocked", ""),
        ("as_number", "{1}::bigint"),
        ("as_int", "{1}::integer"),
        ("through", ""),
        // As in a poll, the key is in an array and named in the order, so that old statistics lead to no other index.
        ("of_key", r#"o.{o.key}::text COLLATE "C" = ANY (ARRAY[{?}::text])"#),
        ("in_shared_range", "{range} = 0"),
        ("in_own_range", "{range} = {range_of {?}}"),
        ("in_endpoint_range", "{range} < 0"),
        ("key_order", r#"o.{o.key}::text COLLATE "C", o.{o.sequence}"#),
        ("as_time", "{1}"),
        ("only_member", "jsonb_strip_nulls(jsonb_build_object('{2}', {1}::jsonb ->> '{2}'))"),
        ("page", "OFFSET {1} LIMIT {2}"),
        ("address", "{1}.{{1}.id}::text"),
        ("outbox_rows", "{outbox} o WHERE o.{o.id} = ANY ({?}::uuid[])"),
        ("inbox_rows", "{inbox} i WHERE i.{i.id} = ANY ({?}::uuid[])"),
        ("by_ids", ""),
        ("delete", "DELETE"),
        ("skip_locked", "FOR UPDATE SKIP LOCKED"),
        ("by_parent", ""),
        ("save_record", SAVE_RECORD),
        ("dead_of_keys", DEAD_OF_KEYS),
        ("exact", "{1}::text COLLATE \"C\""),
    ];

    fn parameter(number: usize, _: &Value) -> String {
        format!("${number}")
    }

    fn deletes_sent(&self) -> bool {
        self.config.on_sent_delete
    }

    fn has_key_ranges(&self) -> bool {
        true
    }

    async fn change(&self, statement: Statement) -> Result<(), Fault> {
        Ok(self.run_portable(statement).await.map(drop)?)
    }

    async fn count_changed(&self, statement: Statement) -> Result<u64, Fault> {
        let sql = self.tables.get().render(&statement.template, &self.conditions()) + " RETURNING 1";
        Ok(self.db.rows_or_rollback(&sql.into(), bind(statement.values)).await?.len() as u64)
    }

    async fn rows<D: Decoder>(&self, decoder: D, statement: Statement) -> Result<Vec<D::Row>, Fault> {
        self.run_portable(statement).await?.iter().map(|row| Ok(decoder.decode(&mut RowReader::of(row))?)).collect()
    }
}
