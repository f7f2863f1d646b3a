//! How the tables differ from QueueBox's own, as far as statements depend on it.

use queuebox_core::Fault;
use queuebox_sql::{
    Condition,
    header_columns::HeaderColumn,
    refresh::Refresh,
    snapshot::{CurrentTables, TableLayout},
    template::expand,
};

use crate::{PostgresStore, db::Args, row_reader::RowReader, schema::Objects};

const FINGERPRINT: &str = "
SELECT coalesce(sum(hashtext(concat_ws(' ', a.attname, a.atttypid, a.atttypmod))), 0)::bigint
  FROM pg_attribute a WHERE a.attrelid = ANY (ARRAY[to_regclass('{outbox}'), to_regclass('{inbox}')]::oid[])";

/// What the check of the tables found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Layout {
    /// The database stores any bytes as text, and fails a statement that would send one that is not UTF-8.
    pub is_sql_ascii: bool,
    /// The role may call `set_config`, which some servers forbid.
    pub may_set_config: bool,
    /// The outbox has partitions, whose rows may have the same `ctid`.
    pub is_partitioned: bool,
    /// The columns that are sent as headers.
    pub header_columns: Vec<HeaderColumn>,
    /// Only one of `scheduled_at` and `created_at` has a time zone. No index can compare them as they are.
    pub has_mixed_times: bool,
    /// At least one of the two has none.
    pub has_times_without_zone: bool,
    /// The type of the topic, unless it is a text.
    pub topic_type: Option<String>,
    /// The type of the key, unless it is a text.
    pub key_type: Option<String>,
    /// The type of the headers, unless they are a text.
    pub headers_type: Option<String>,
    /// A key column of the inbox takes different bytes for equal (contract 2.4).
    pub merges_keys: bool,
    /// `outbox.max_attempts` has a default.
    pub has_attempts_default: bool,
    /// The inbox has a trigger that runs after inserts.
    pub has_inbox_trigger: bool,
    /// What there is to grant rights on.
    pub(crate) objects: Objects,
}

impl TableLayout for Layout {
    const DIALECT: queuebox_sql::Dialect = queuebox_sql::Dialect::Postgres;

    fn expand(&self, template: &str) -> String {
        expand(template, &|name, argument| self.fragment(name, argument))
    }

    fn conditions(&self) -> Vec<(bool, Condition)> {
        vec![(self.is_partitioned, Condition::Partitioned), (!self.header_columns.is_empty(), Condition::HeaderColumns)]
    }
}

impl Refresh for PostgresStore {
    type Layout = Layout;

    fn tables(&self) -> &CurrentTables<Layout> {
        &self.tables
    }

    async fn fingerprint(&self) -> Result<i64, Fault> {
        let rows = self.db.rows(&self.sql(FINGERPRINT), Args::new()).await?;
        Ok(rows.first().map_or(Ok(0), |row| RowReader::of(row).next())?)
    }
}
