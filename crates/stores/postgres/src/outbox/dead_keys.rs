//! The dead letters of keys, see [`queuebox_sql::dead_keys`].

use std::sync::LazyLock;

use queuebox_core::ports::outbox::DeadOfKey;
use queuebox_sql::dead_keys::{Dialect, decode};

use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader};

/// Through `idx_outbox_dead_key`. As for a queue, the key is a range and named in the order, so that old statistics lead to no
/// other index.
const DIALECT: Dialect = Dialect {
    dead_rows: "unnest($1::text[]) AS k(name)
         CROSS JOIN LATERAL (
            SELECT * FROM {outbox} o
             WHERE o.{o.state} = 'dead' AND o.{o.key}::text COLLATE \"C\" >= k.name AND o.{o.key}::text COLLATE \"C\" <= k.name
             ORDER BY o.{o.key}::text COLLATE \"C\", o.{o.sequence}) o",
    readable: "convert_to({1}::text, {encoding})",
    exact: "{1}::text COLLATE \"C\"",
};

static TEMPLATE: LazyLock<String> = LazyLock::new(|| DIALECT.template());

impl PostgresStore {
    pub(crate) async fn dead_of_keys(&self, keys: &[&str]) -> Result<Vec<DeadOfKey>, Error> {
        decode(self.db.rows(&self.sql(&TEMPLATE), Args::new().bind(keys)).await?.iter().map(RowReader::of))
    }
}
