//! What the statements depend on: the server, and how the tables differ from QueueBox's own.

use queuebox_core::Fault;
use queuebox_sql::{
    Condition,
    header_columns::HeaderColumn,
    refresh::Refresh,
    snapshot::{CurrentTables, TableLayout},
    template::expand,
};

use crate::{MysqlStore, db::Args, row_reader::RowReader};

/// With `IN`, MariaDB would list all tables of the database.
const FINGERPRINT: &str = "
SELECT CAST(COALESCE(SUM(c.hash), 0) AS SIGNED)
  FROM (SELECT CRC32(column_name) ^ CRC32(data_type) AS hash FROM information_schema.columns
         WHERE table_schema = DATABASE() AND table_name = ?
        UNION ALL
        SELECT CRC32(column_name) ^ CRC32(data_type) FROM information_schema.columns
         WHERE table_schema = DATABASE() AND table_name = ?) c";

/// What the check of the tables found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Layout {
    /// The hint that finds a row by its position, if the primary key does not.
    pub position_hint: Option<&'static str>,
    /// The column of keys takes different texts for equal.
    pub has_loose_key: bool,
    /// Its collation then, if it is a text.
    pub key_collation: Option<String>,
    /// The columns that are sent as headers.
    pub header_columns: Vec<HeaderColumn>,
    /// The time columns that may hold the time of the session.
    pub local_columns: Vec<String>,
    /// The column `payload` of QueueBox's own outbox [rounds numbers](crate::numbers).
    pub has_json_payload: bool,
    /// `onSent: Delete`.
    pub deletes_sent: bool,
    /// MariaDB, not MySQL.
    pub is_mariadb: bool,
    /// The tables have the indexes that statements name; a table made manually may lack them.
    pub has_indexes: bool,
    /// The outbox has the index of dead letters.
    pub has_dead_index: bool,
    /// The index of keys has a range for each endpoint.
    pub has_key_ranges: bool,
    /// There is a history; tables that were taken over have none.
    pub has_history: bool,
    /// `max_attempts` of forwarded rows; `None` = the column is left out.
    pub forwarded_attempts: Option<i32>,
}

impl TableLayout for Layout {
    const DIALECT: queuebox_sql::Dialect = queuebox_sql::Dialect::Mysql;

    fn expand(&self, template: &str) -> String {
        expand(template, &|name, argument| self.fragment(name, argument))
    }

    fn conditions(&self) -> Vec<(bool, Condition)> {
        vec![
            (self.has_loose_key, Condition::LooseKey),
            (!self.header_columns.is_empty(), Condition::HeaderColumns),
            (self.deletes_sent, Condition::Delete),
            (self.has_indexes, Condition::Indexes),
            (self.has_key_ranges, Condition::KeyRanges),
            (self.forwarded_attempts.is_some(), Condition::Attempts),
            (self.is_mariadb, Condition::Mariadb),
        ]
    }
}

impl Refresh for MysqlStore {
    type Layout = Layout;

    fn tables(&self) -> &CurrentTables<Layout> {
        &self.tables
    }

    async fn fingerprint(&self) -> Result<i64, Fault> {
        let args = Args::new().bind(self.names.outbox()).bind(self.names.inbox());
        let rows = self.db.rows(&self.sql(FINGERPRINT), args).await?;
        Ok(rows.first().map_or(Ok(0), |row| RowReader::of(row).next())?)
    }
}
