//! What tables there are.

use std::{collections::BTreeMap, ops::Deref};

use queuebox_core::FaultCode;
use queuebox_sql::tables::outbox::KEY;
use queuebox_sql::{
    Applied,
    rows::{APPLIED, Cells, applied},
    schema::Tables,
};

use super::takeover::UNFINISHED;
use crate::{MysqlStore, db::Args, error::Error, row_reader::RowReader};

/// Columns of the tables that there are: table, column, collation, type, length of a text, default, whether it allows NULL,
/// what else there is to say, comment.
const COLUMNS: &str = "
SELECT c.table_name, c.column_name, c.collation_name, c.column_type, CAST(c.character_maximum_length AS SIGNED),
       NULLIF(c.column_default, 'NULL'), c.is_nullable = 'YES', c.extra, c.column_comment
  FROM information_schema.columns c WHERE c.table_schema = DATABASE() AND c.table_name IN (?, ?, ?, ?, ?, ?, ?)";

/// Columns of the indexes that there are: table, index, column, whether it is unique over whole values, whether it is the first.
const INDEXES: &str = "
SELECT s.table_name, s.index_name, s.column_name, s.non_unique = 0 AND s.sub_part IS NULL, s.seq_in_index = 1
  FROM information_schema.statistics s WHERE s.table_schema = DATABASE() AND s.table_name IN (?, ?, ?, ?, ?, ?, ?)";

const PARTITIONS: &str = "
SELECT 1 FROM information_schema.tables t
 WHERE t.table_schema = DATABASE() AND t.table_name = ? AND t.create_options LIKE '%partitioned%'";

/// Which server this is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Server {
    /// As it says.
    pub version: String,
    pub is_mariadb: bool,
}

impl Server {
    fn of(version: String) -> Self {
        // Some proxies put "5.5.5-" in front of it.
        let is_mariadb = version.to_ascii_lowercase().contains("mariadb");
        Self { version: version.trim_start_matches("5.5.5-").to_owned(), is_mariadb }
    }

    /// What the SQL of this store needs.
    fn is_supported(&self) -> bool {
        let mut numbers = self.version.split(|character: char| !character.is_ascii_digit());
        let mut next = || numbers.next().and_then(|number| number.parse::<u32>().ok()).unwrap_or(0);
        let version = (next(), next(), next());
        if self.is_mariadb { version >= (10, 6, 0) } else { version >= (8, 0, 17) }
    }
}

/// A column as it was made.
#[derive(Debug)]
pub(crate) struct Column {
    pub collation: Option<String>,
    /// Such as `binary(16)`.
    pub type_name: String,
    /// Of a text.
    pub length: Option<i64>,
    pub has_default: bool,
    /// Without quotes.
    pub default: Option<String>,
    pub is_nullable: bool,
    pub counts_up: bool,
    pub is_generated: bool,
    /// It has `ON UPDATE CURRENT_TIMESTAMP`.
    pub follows_updates: bool,
}

impl Column {
    /// The name of its type without length and attributes.
    pub fn base_type(&self) -> &str {
        self.type_name.split(['(', ' ']).next().unwrap_or_default()
    }
}

/// The tables as the database has them. Columns are in lower case: their names differ in no other way.
#[derive(Debug, Default)]
pub(crate) struct ActualSchema {
    pub(super) tables: Tables<Column>,
    /// The first column of each index of the outbox, by its name.
    pub first_columns: BTreeMap<String, String>,
    /// The index of keys has a range for each endpoint.
    pub has_key_ranges: bool,
    /// The outbox has partitions.
    pub is_partitioned: bool,
    /// The columns that the script of a takeover adds, with spaces between them, if that script has not ended.
    pub(super) unfinished_takeover: Option<String>,
}

impl Deref for ActualSchema {
    type Target = Tables<Column>;

    fn deref(&self) -> &Self::Target {
        &self.tables
    }
}

impl MysqlStore {
    /// Asks which server this is. Statements are rendered for it from here on.
    pub(crate) async fn server(&self) -> Result<Server, Error> {
        let rows = self.db.rows(&"SELECT VERSION()".into(), Args::new()).await?;
        let server = Server::of(RowReader::of(rows.first().ok_or(Error::Fenced)?).next()?);
        if !server.is_supported() {
            let detail = format!(
                "this server has version {}; QueueBox needs MySQL 8.0.17 or later, or MariaDB 10.6 or later",
                server.version
            );
            return Err(Error::Misconfigured { code: FaultCode::Other("server_version"), detail });
        }
        Ok(server)
    }

    fn table_names(&self) -> [(&'static str, &str); 7] {
        [
            ("outbox", self.names.outbox()),
            ("inbox", self.names.inbox()),
            ("worker", "queuebox_worker"),
            ("lane", "queuebox_lane"),
            ("pause", "queuebox_pause"),
            ("endpoint", "queuebox_endpoint"),
            ("history", "queuebox_schema_history"),
        ]
    }

    pub(crate) async fn read_schema(&self) -> Result<ActualSchema, Error> {
        let mut actual = ActualSchema::default();
        let args = || self.table_names().iter().fold(Args::new(), |args, (_, name)| args.bind(*name));
        // The server may keep names in lower case, whatever they were created with.
        let table_of = |name: &str| {
            self.table_names().into_iter().find(|(_, own)| own.eq_ignore_ascii_case(name)).map(|(table, _)| table)
        };
        for row in &self.db.rows(&COLUMNS.into(), args()).await? {
            let mut cells = RowReader::of(row);
            let (table, name): (String, String) = (cells.next()?, cells.next()?);
            let (collation, type_name, length) = (cells.next()?, cells.next()?, cells.next()?);
            let (default, is_nullable) = (cells.text()?, cells.next::<i64>()? != 0);
            let extra = cells.text()?.unwrap_or_default();
            let column = Column {
                collation,
                type_name,
                length,
                has_default: default.is_some(),
                default: default.map(|text| text.trim_matches('\'').to_owned()),
                is_nullable,
                counts_up: extra.contains("auto_increment"),
                is_generated: extra.contains(" GENERATED"),
                follows_updates: extra.contains("on update"),
            };
            let Some(table) = table_of(&table) else { continue };
            if table == "outbox" && name == UNFINISHED {
                actual.unfinished_takeover = Some(cells.text()?.unwrap_or_default());
            }
            actual.tables.add_column(table, &name, column);
        }
        for row in &self.db.rows(&INDEXES.into(), args()).await? {
            let mut cells = RowReader::of(row);
            let (table, index): (String, String) = (cells.next()?, cells.next()?);
            // An index on an expression has no column.
            let (column, is_unique) = (cells.next::<Option<String>>()?, cells.next::<i64>()? != 0);
            let Some(table) = table_of(&table) else { continue };
            if table == "outbox" && cells.next::<i64>()? != 0 {
                actual.first_columns.insert(index.clone(), column.clone().unwrap_or_default());
            }
            actual.has_key_ranges |=
                table == "outbox" && index == KEY.name && column.as_deref() == Some("endpoint_hash");
            actual.tables.add_index_part(table, &index, column.as_deref().filter(|_| is_unique));
        }
        actual.is_partitioned =
            !self.db.rows(&PARTITIONS.into(), Args::new().bind(self.names.outbox())).await?.is_empty();
        Ok(actual)
    }

    pub(super) async fn read_history(&self, actual: &ActualSchema) -> Result<Option<Vec<Applied>>, Error> {
        if !actual.has("history") {
            return Ok(None);
        }
        let rows = match self.db.rows(&self.sql(APPLIED), Args::new()).await {
            // A worker's user that was never given the history: the columns tell enough.
            Err(error) if error.code() == Some(1142) => return Ok(None),
            rows => rows?,
        };
        rows.iter().map(|row| applied(&mut RowReader::of(row)).map(Some)).collect()
    }

    /// Refuses tables that are not QueueBox's, or not yet.
    pub(super) fn refuse_foreign(&self, actual: &ActualSchema) -> Result<(), Error> {
        if actual.unfinished_takeover.is_some() {
            let detail = format!(
                "the takeover of table {:?} is half done, because its script did not end; run \"queuebox takeover\" again, \
                 and then the script that it prints",
                self.names.outbox()
            );
            return Err(Error::Misconfigured { code: FaultCode::Other("takeover"), detail });
        }
        Ok(actual.refuse_foreign(&self.names, "", "database", "mysql.database")?)
    }

    /// Columns whose collation takes different bytes for equal (contract 2.4), with that collation.
    pub(crate) fn merging_columns(&self, actual: &ActualSchema) -> Vec<(String, String)> {
        let keys = [("outbox", "key"), ("inbox", "source"), ("inbox", "idempotency_key"), ("inbox", "aggregate_id")];
        let mut merging = Vec::new();
        for (table, column) in keys {
            let collation = actual.column(&self.names, table, column).and_then(|column| column.collation.as_deref());
            // Those with `nopad` or `0900` compare trailing blanks as well.
            let is_binary = |name: &str| {
                name == "binary" || name.ends_with("_bin") && (name.contains("nopad") || name.contains("0900"))
            };
            if let Some(collation) = collation.filter(|name| !is_binary(name)) {
                merging.push((format!("{table}.{}", self.names.column(table, column)), collation.to_owned()));
            }
        }
        merging
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_servers_are_refused() {
        let supported = |version: &str| Server::of(version.to_owned()).is_supported();
        for version in
            ["8.0.17", "8.4.3-log", "9.1.0", "10.6.0-MariaDB", "5.5.5-10.11.19-MariaDB-0+deb12u1", "11.4.2-MariaDB"]
        {
            assert!(supported(version), "{version}");
        }
        for version in ["8.0.16", "5.7.44", "10.5.9-MariaDB", "5.5.5-10.3.1-MariaDB", ""] {
            assert!(!supported(version), "{version}");
        }
    }
}
