//! The dead letters of keys, see [`queuebox_sql::dead_keys`].

use std::sync::LazyLock;

use queuebox_core::ports::outbox::DeadOfKey;
use queuebox_sql::dead_keys::{Dialect, decode};

use crate::{
    SqlServerStore,
    error::Error,
    values::{Args, RowReader, json},
};

/// Without `{read}`: a dead letter that is locked for its replay must be waited for, or the next message would overtake it.
const DIALECT: Dialect = Dialect {
    dead_rows: "OPENJSON(?1) WITH (name NVARCHAR(4000) '$[0]') k
          JOIN {outbox} o {dead_by_key} ON {has_key} AND o.{o.state} = N'dead'",
    readable: "{1}",
    exact: "CONVERT(VARBINARY(8000), CONVERT(NVARCHAR(4000), {1}))",
};

static TEMPLATE: LazyLock<String> = LazyLock::new(|| DIALECT.template() + "{planned}");

impl SqlServerStore {
    pub(crate) async fn dead_of_keys(&self, keys: &[&str]) -> Result<Vec<DeadOfKey>, Error> {
        let keys: Vec<[&str; 1]> = keys.iter().map(|key| [*key]).collect();
        decode(self.db.rows(&self.sql(&TEMPLATE), Args::new().text(json(&keys)?)).await?.into_iter().map(RowReader::of))
    }
}
