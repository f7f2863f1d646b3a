//! What tables there are, of which version, and what the server can do.

use std::{
    collections::BTreeSet,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    ops::Deref,
};

use queuebox_core::{Fault, FaultCode};
use queuebox_sql::{
    Applied, Dialect,
    adaptations::Capacity,
    columns::ATTRIBUTES,
    optional::{Kind, OptionalColumns},
    refresh::Refresh,
    rows::{APPLIED, applied},
    schema::{ColumnType, Tables},
    snapshot::CurrentTables,
};

use crate::{
    SqlServerStore,
    error::Error,
    template::{BINARY, Features, KEY_TYPES},
    values::{Args, RowReader},
};

/// The tables by the names that the look has for them.
pub(crate) const TABLES: &str = "(VALUES (N'outbox', OBJECT_ID(N'{outbox}')), (N'inbox', OBJECT_ID(N'{inbox}')), (N'worker', OBJECT_ID(N'{worker}')),
               (N'lane', OBJECT_ID(N'{lane}')), (N'pause', OBJECT_ID(N'{pause}')), (N'endpoint', OBJECT_ID(N'{endpoint}')),
               (N'history', OBJECT_ID(N'{history}')), (N'classic', OBJECT_ID(N'{schema}flyway_schema_history'))) t(name, id)";

/// Editions 3, 5 and 8 build indexes online: Enterprise and the two of the cloud service.
const SERVER: &str = "
SELECT @@VERSION, CONVERT(NVARCHAR(30), SERVERPROPERTY('ProductVersion')), CONVERT(INT, SERVERPROPERTY('EngineEdition')),
       CONVERT(INT, (SELECT d.is_read_committed_snapshot_on FROM sys.databases d WHERE d.name = DB_NAME())),
       CONVERT(INT, (SELECT d.compatibility_level FROM sys.databases d WHERE d.name = DB_NAME()))";

/// The compatibility level that `OPENJSON` needs. A database that is restored from an old server keeps its level.
const LEVEL_MIN: i64 = 130;

const COLUMNS: &str = "
SELECT t.name, c.name, c.collation_name, TYPE_NAME(c.user_type_id), CONVERT(INT, c.is_nullable),
       CASE WHEN c.default_object_id = 0 AND c.is_identity = 0 THEN 0 ELSE 1 END, CONVERT(INT, c.is_identity),
       CONVERT(INT, c.max_length)
  FROM {tables}
  JOIN sys.columns c ON c.object_id = t.id";

/// Columns of indexes, and whether the index is unique over all rows.
const INDEXES: &str = "
SELECT t.name, i.name, c.name, CASE WHEN i.is_unique = 1 AND i.has_filter = 0 THEN 1 ELSE 0 END
  FROM {tables}
  JOIN sys.indexes i ON i.object_id = t.id AND i.name IS NOT NULL
  JOIN sys.index_columns x ON x.object_id = i.object_id AND x.index_id = i.index_id AND x.is_included_column = 0
  JOIN sys.columns c ON c.object_id = x.object_id AND c.column_id = x.column_id";

const CLASSIC: &str = "SELECT MAX(TRY_CONVERT(INT, version)) FROM {schema}flyway_schema_history WHERE success = 1";

/// Which server this is.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    /// Such as `16.0.4135.4`.
    pub version: String,
    pub has_versions: bool,
    pub builds_online: bool,
    /// It speaks the protocol, but is another program.
    pub is_babelfish: bool,
}

impl Server {
    /// 15 is SQL Server 2019. The numbers of the cloud service say nothing: it is always the newest one.
    fn is_supported(&self, edition: i64) -> bool {
        let major = self.version.split('.').next().and_then(|major| major.parse::<u32>().ok()).unwrap_or(0);
        self.is_babelfish || matches!(edition, 5 | 8) || major >= 15
    }
}

/// A column as it was made.
#[derive(Debug)]
pub(crate) struct Column {
    pub collation: Option<String>,
    pub type_name: String,
    pub is_nullable: bool,
    pub has_default: bool,
    pub is_identity: bool,
    /// -1 for `MAX`.
    pub max_bytes: i64,
}

impl ColumnType for Column {
    fn type_name(&self) -> &str {
        &self.type_name
    }

    fn capacity(&self) -> Capacity {
        let width = match self.type_name.as_str() {
            "nvarchar" | "nchar" => 2,
            "varchar" | "char" => 1,
            _ => 0,
        };
        Capacity {
            length: usize::try_from(self.max_bytes).ok().and_then(|bytes| bytes.checked_div(width)),
            is_nullable: self.is_nullable,
            is_tiny: self.type_name == "tinyint",
            refuses_text: self.collation.is_none(),
        }
    }

    fn is_required(&self) -> bool {
        !self.is_nullable && !self.has_default
    }

    fn needed(&self, table: &str, name: &str) -> Option<&'static str> {
        let is = |wanted: &str| self.type_name.eq_ignore_ascii_case(wanted);
        let (fits, needed) = match (table, name) {
            (_, "id" | "claim_token" | "parent_id") => (is("uniqueidentifier"), "uniqueidentifier"),
            (_, "scheduled_at" | "created_at") => (is("datetime2"), "datetime2"),
            ("outbox", "key") => (
                self.collation.is_some() || KEY_TYPES.into_iter().any(is),
                "nvarchar, varchar, uniqueidentifier or an integer",
            ),
            ("outbox", "payload") if is("varbinary") => return None,
            // The server would take the bytes for UTF-16.
            ("outbox", name) if matches!(name, "topic" | "payload" | "headers") || ATTRIBUTES.contains(&name) => {
                (!self.type_name.ends_with("binary") && self.type_name != "image", "nvarchar")
            }
            _ => return None,
        };
        (!fits).then_some(needed)
    }
}

impl Column {
    fn kind(&self) -> Kind {
        match self.type_name.to_ascii_lowercase().as_str() {
            "varbinary" => Kind::Binary,
            "nvarchar" | "varchar" => Kind::LongText,
            "datetime2" => Kind::Time,
            _ => Kind::Other,
        }
    }
}

/// The tables as the database has them. Names of columns are in lower case: they differ in no other way.
#[derive(Debug, Default)]
pub(crate) struct ActualSchema {
    tables: Tables<Column>,
    /// Names of all indexes.
    pub indexes: BTreeSet<String>,
}

impl Deref for ActualSchema {
    type Target = Tables<Column>;

    fn deref(&self) -> &Self::Target {
        &self.tables
    }
}

impl Refresh for SqlServerStore {
    type Layout = Features;

    fn tables(&self) -> &CurrentTables<Features> {
        &self.templates.tables
    }

    async fn fingerprint(&self) -> Result<i64, Fault> {
        let mut fingerprint = 0;
        for row in self.db.rows(&self.sql(COLUMNS), Args::new()).await? {
            let (mut cells, mut hasher) = (RowReader::of(row), DefaultHasher::new());
            // Table, name, collation and type.
            for _ in 0..4 {
                cells.next::<Option<String>>()?.hash(&mut hasher);
            }
            fingerprint ^= hasher.finish().cast_signed();
        }
        Ok(fingerprint)
    }
}

impl SqlServerStore {
    /// Asks which server this is.
    pub(crate) async fn server(&self) -> Result<Server, Error> {
        let mut cells = self.db.row(SERVER, Args::new()).await?;
        let (name, version, edition): (String, String, i64) = (cells.next()?, cells.next()?, cells.next()?);
        let server = Server {
            version,
            has_versions: cells.next::<Option<i64>>()? == Some(1),
            builds_online: matches!(edition, 3 | 5 | 8),
            is_babelfish: name.starts_with("Babelfish"),
        };
        if !server.is_supported(edition) {
            let detail =
                format!("this server has version {}; QueueBox needs SQL Server 2019 (15.0) or later", server.version);
            return Err(Error::Misconfigured { code: FaultCode::Other("server_version"), detail });
        }
        // Babelfish reports level 120, and has the function all the same.
        if let Some(level) = cells.next::<Option<i64>>()?.filter(|level| *level < LEVEL_MIN && !server.is_babelfish) {
            let detail = format!(
                "this database has compatibility level {level}, and QueueBox needs {LEVEL_MIN} or higher; test your application with it, \
                 then run: ALTER DATABASE CURRENT SET COMPATIBILITY_LEVEL = {LEVEL_MIN}"
            );
            return Err(Error::Misconfigured { code: FaultCode::Other("compatibility_level"), detail });
        }
        Ok(server)
    }

    pub(crate) async fn read_schema(&self) -> Result<ActualSchema, Error> {
        let mut actual = ActualSchema::default();
        for row in self.db.rows(&self.sql(COLUMNS), Args::new()).await? {
            let mut cells = RowReader::of(row);
            let (table, name): (String, String) = (cells.next()?, cells.next()?);
            let (collation, type_name) = (cells.next()?, cells.next::<Option<String>>()?.unwrap_or_default());
            let (is_nullable, has_default) = (cells.next::<i64>()? != 0, cells.next::<i64>()? != 0);
            let column = Column {
                collation,
                type_name,
                is_nullable,
                has_default,
                is_identity: cells.next::<i64>()? != 0,
                max_bytes: cells.next()?,
            };
            actual.tables.add_column(&table, &name, column);
        }
        for row in self.db.rows(&self.sql(INDEXES), Args::new()).await? {
            let mut cells = RowReader::of(row);
            let (table, index, column): (String, String, String) = (cells.next()?, cells.next()?, cells.next()?);
            let is_unique = cells.next::<i64>()? != 0;
            actual.tables.add_index_part(&table, &index, is_unique.then_some(column.as_str()));
            actual.indexes.insert(index);
        }
        Ok(actual)
    }

    pub(super) async fn read_history(&self, actual: &ActualSchema) -> Result<Option<Vec<Applied>>, Error> {
        if !actual.has("history") {
            return Ok(None);
        }
        let rows = match self.db.rows(&self.sql(APPLIED), Args::new()).await {
            // A worker's user that was never given the history: the columns tell enough.
            Err(error) if error.code() == Some(229) => return Ok(None),
            rows => rows?,
        };
        rows.into_iter().map(|row| applied(&mut RowReader::of(row)).map(Some)).collect()
    }

    /// The version that the history of the original QueueBox names.
    pub(super) async fn classic_version(&self, actual: &ActualSchema) -> Result<Option<u32>, Error> {
        if !actual.has("classic") {
            return Ok(None);
        }
        self.db.row(&self.sql(CLASSIC), Args::new()).await?.next()
    }

    /// Which of the columns that workers can run without are there.
    pub(super) fn find_optional(&self, actual: &ActualSchema) -> Result<OptionalColumns, Error> {
        let kind_of = |table: &str, column: &str| actual.column(&self.names, table, column).map(Column::kind);
        Ok(self.names.find_optional(Dialect::SqlServer, kind_of)?)
    }

    pub(super) fn refuse_foreign(&self, actual: &ActualSchema) -> Result<(), Error> {
        Ok(actual.refuse_foreign(&self.names, "", "schema", "sqlserver.schema")?)
    }

    /// Columns whose collation takes different texts for equal (contract 2.4), with that collation.
    pub(crate) fn merging_columns(&self, actual: &ActualSchema) -> Vec<(&'static str, &'static str, String)> {
        let keys = [("outbox", "key"), ("inbox", "source"), ("inbox", "idempotency_key"), ("inbox", "aggregate_id")];
        let collation =
            |table, column| actual.column(&self.names, table, column).and_then(|column| column.collation.clone());
        let found = keys.into_iter().filter_map(|(table, column)| Some((table, column, collation(table, column)?)));
        found.filter(|(.., collation)| !collation.to_ascii_lowercase().contains("_bin")).collect()
    }

    /// Collations of the columns that texts are looked up in.
    pub(super) fn collations(&self, actual: &ActualSchema, server: &Server) -> [String; 3] {
        [("outbox", "key"), ("inbox", "source"), ("inbox", "idempotency_key")].map(|(table, column)| {
            let found = actual.column(&self.names, table, column).and_then(|column| column.collation.clone());
            let is_name = |name: &String| name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
            found.filter(is_name).filter(|_| !server.is_babelfish).unwrap_or_else(|| BINARY.to_owned())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_servers_are_refused() {
        let supported = |version: &str, edition| {
            let (has_versions, builds_online, is_babelfish) = (false, false, false);
            Server { version: version.to_owned(), has_versions, builds_online, is_babelfish }.is_supported(edition)
        };
        assert!(supported("15.0.2000.5", 2) && supported("16.0.4135.4", 3) && supported("12.0.2000.8", 5));
        assert!(!supported("14.0.3456.2", 3) && !supported("", 2));
    }
}
