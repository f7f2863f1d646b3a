//! The dead letters of keys, see [`queuebox_sql::dead_keys`].

use std::sync::LazyLock;

use queuebox_core::{Fault, ports::outbox::DeadOfKey};
use queuebox_sql::dead_keys::{Dialect, decode};

use crate::{SqliteStore, classify, row_reader::RowReader};

/// Through `idx_outbox_dead_key`.
const DIALECT: Dialect = Dialect {
    dead_rows: "json_each(?1) AS k CROSS JOIN {outbox} AS o ON o.{o.key} = k.value AND o.{o.state} = 'dead'",
    readable: "{1}",
    exact: "CAST({1} AS BLOB)",
};

pub(crate) static TEMPLATE: LazyLock<String> = LazyLock::new(|| DIALECT.template());

impl SqliteStore {
    pub(crate) async fn dead_of_keys(&self, keys: &[&str]) -> Result<Vec<DeadOfKey>, Fault> {
        let mut session = self.read(None).await?;
        let query = sqlx::query(self.sql(&TEMPLATE)).bind(serde_json::Value::from(keys).to_string());
        let rows = query.fetch_all(session.connection()).await.map_err(|error| classify(&error))?;
        session.commit().await?;
        decode(rows.iter().map(|row| RowReader::at(row, 0)))
    }
}
