//! The dead letters of keys, see [`queuebox_sql::dead_keys`].

use std::sync::LazyLock;

use queuebox_core::ports::outbox::DeadOfKey;
use queuebox_sql::dead_keys::{Dialect, decode};

use crate::{MysqlStore, db::Args, error::Error, row_reader::RowReader, values::json};

const DIALECT: Dialect = Dialect {
    dead_rows: "JSON_TABLE(?, '$[*]' COLUMNS (name VARCHAR(255) CHARACTER SET utf8mb4 PATH '$')) k
               STRAIGHT_JOIN {outbox} o
               FORCE INDEX (idx_outbox_key) --if indexes
            ON o.{o.key} = {as_key k.name} AND o.{o.state} = 'dead'",
    readable: "CONCAT({1})",
    exact: "CAST({1} AS BINARY)",
};

static TEMPLATE: LazyLock<String> = LazyLock::new(|| DIALECT.template());

impl MysqlStore {
    pub(crate) async fn dead_of_keys(&self, keys: &[&str]) -> Result<Vec<DeadOfKey>, Error> {
        decode(self.db.rows(&self.sql(&TEMPLATE), Args::new().bind(json(&keys)?)).await?.iter().map(RowReader::of))
    }
}
