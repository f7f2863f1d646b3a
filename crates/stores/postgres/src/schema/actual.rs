//! What tables there are, and of which version.

use std::{collections::BTreeSet, ops::Deref, sync::Arc};

use queuebox_sql::{
    Applied, Names,
    rows::{APPLIED, applied},
    schema::Tables,
};

use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader};

const CLASSIC: &str =
    "SELECT max(version::integer) FROM {schema}flyway_schema_history WHERE success AND version ~ '^[0-9]{1,4}$'";

/// Columns of the tables that there are: table, column, whether equal means equal bytes, type, whether it must have a value, default,
/// category of the type, whether its text can be indexed, whether the server fills it, the length of a text. A domain
/// counts as its base type.
const COLUMNS: &str = "
SELECT t.name, a.attname::text, coalesce(c.collisdeterministic, TRUE), y.oid::regtype::text, a.attnotnull,
       pg_get_expr(d.adbin, d.adrelid), y.typcategory::text, p.provolatile = 'i', a.attidentity <> '',
       CASE WHEN y.typname IN ('varchar', 'bpchar') THEN nullif(greatest(a.atttypmod, own.typtypmod), -1) - 4 END
  FROM (VALUES ('outbox', to_regclass('{outbox}')), ('inbox', to_regclass('{inbox}')), ('worker', to_regclass('{worker}')),
               ('lane', to_regclass('{lane}')), ('pause', to_regclass('{pause}')), ('endpoint', to_regclass('{endpoint}')),
               ('history', to_regclass('{history}')), ('classic', to_regclass('{schema}flyway_schema_history'))) AS t(name, oid)
  JOIN pg_attribute a ON a.attrelid = t.oid AND a.attnum > 0 AND NOT a.attisdropped
  JOIN pg_type own ON own.oid = a.atttypid
  JOIN pg_type y ON y.oid = coalesce(nullif(own.typbasetype, 0), own.oid)
  JOIN pg_proc p ON p.oid = y.typoutput
  LEFT JOIN pg_collation c ON c.oid = a.attcollation
  LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum";

/// Unique indexes that hold for all rows: table, columns.
const UNIQUES: &str = "
SELECT t.name, array_agg(a.attname::text ORDER BY a.attname)
  FROM (VALUES ('outbox', to_regclass('{outbox}')), ('inbox', to_regclass('{inbox}'))) AS t(name, oid)
  JOIN pg_index i ON i.indrelid = t.oid AND i.indisunique AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL
  JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY (i.indkey)
 GROUP BY t.name, i.indexrelid";

/// Valid indexes: table, first and second column, whether the first compares bytes, predicate.
const INDEXES: &str = "
SELECT t.name, pg_get_indexdef(i.indexrelid, 1, TRUE), pg_get_indexdef(i.indexrelid, 2, TRUE), coalesce(c.collname = 'C', FALSE),
       pg_get_expr(i.indpred, i.indrelid)
  FROM (VALUES ('outbox', to_regclass('{outbox}')), ('inbox', to_regclass('{inbox}'))) AS t(name, oid)
  JOIN pg_index i ON i.indrelid = t.oid AND i.indisvalid
  LEFT JOIN pg_collation c ON c.oid = i.indcollation[0]";

/// The wake-up trigger, a counter of our name, the schema in use, the trigger of `inbox.updated_at`, which tables have partitions,
/// the encoding, the right to change settings, an index of keys as migration 15 builds it.
const SURROUNDINGS: &str = "
SELECT EXISTS (SELECT FROM pg_trigger g WHERE g.tgrelid = to_regclass('{outbox}') AND g.tgname = 'queuebox_wake' AND g.tgenabled <> 'D'),
       to_regclass('{sequence}') IS NOT NULL,
       coalesce((SELECT n.nspname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
                  WHERE c.oid = to_regclass('{outbox}') AND c.relkind <> 'v'), current_schema())::text,
       EXISTS (SELECT FROM pg_trigger g WHERE g.tgrelid = to_regclass('{inbox}') AND g.tgname = 'queuebox_updated_at' AND g.tgenabled <> 'D'),
       ARRAY(SELECT t.name FROM (VALUES ('outbox', to_regclass('{outbox}')), ('inbox', to_regclass('{inbox}'))) AS t(name, oid)
               JOIN pg_class c ON c.oid = t.oid AND c.relkind = 'p'),
       current_setting('server_encoding') = 'SQL_ASCII',
       has_function_privilege('pg_catalog.set_config(text, text, boolean)', 'EXECUTE'),
       (SELECT min(i.indexrelid::regclass::text) FROM pg_index i
         WHERE i.indrelid = to_regclass('{outbox}') AND i.indnatts = 4
           AND starts_with(pg_get_indexdef(i.indexrelid, 3, TRUE), 'COALESCE(hashtext('))";

/// A column as it was made.
#[derive(Debug)]
pub(crate) struct Column {
    /// The name of its type, as PostgreSQL writes it.
    pub type_name: String,
    pub is_not_null: bool,
    pub default: Option<String>,
    /// `pg_type.typcategory`.
    pub category: String,
    /// Its text depends on no setting, so an index can have it.
    pub has_stable_text: bool,
    pub is_identity: bool,
    /// Of a text that has a limit.
    pub length: Option<usize>,
}

impl Column {
    pub fn is_time(&self) -> bool {
        self.type_name.starts_with("timestamp")
    }

    pub fn is_text(&self) -> bool {
        self.category == "S"
    }

    pub fn is_integer(&self) -> bool {
        matches!(self.type_name.as_str(), "smallint" | "integer" | "bigint")
    }

    /// Each insert draws its value from a counter.
    pub fn counts_up(&self) -> bool {
        self.is_identity || self.default.as_ref().is_some_and(|it| it.trim_start_matches('(').starts_with("nextval("))
    }

    /// An insert need not name it.
    pub fn is_filled(&self) -> bool {
        self.is_identity || self.default.is_some()
    }
}

/// The tables as the database has them.
#[derive(Debug, Default)]
pub(crate) struct ActualSchema {
    tables: Tables<Column>,
    /// Columns of the two tables whose collation is not deterministic.
    merging: BTreeSet<(String, String)>,
    /// The wake-up trigger is there.
    pub(super) trigger: bool,
    /// The trigger that sets `inbox.updated_at` is there.
    pub(super) updated_at_trigger: bool,
    pub(super) indexes: Vec<super::indexes::Found>,
    /// The name of an index of keys that has no range for each endpoint, as a statement needs it.
    pub(super) earlier_key_index: Option<String>,
    /// Which of the two tables have partitions.
    pub(super) partitioned: Vec<String>,
    /// There is a counter of our name, whoever uses it.
    pub(super) sequence_taken: bool,
    /// The schema in use.
    pub(super) schema: Option<String>,
    /// The encoding of the database is `SQL_ASCII`.
    pub(super) is_sql_ascii: bool,
    /// The role may call `set_config`.
    pub(super) may_set_config: bool,
}

impl Deref for ActualSchema {
    type Target = Tables<Column>;

    fn deref(&self) -> &Self::Target {
        &self.tables
    }
}

impl ActualSchema {
    pub(super) fn is_partitioned(&self, table: &str) -> bool {
        self.partitioned.iter().any(|name| name == table)
    }
}

impl PostgresStore {
    pub(crate) async fn read_schema(&self, names: &Names) -> Result<ActualSchema, Error> {
        self.refuse_distributed(names).await?;
        let mut actual = ActualSchema { tables: Tables::case_sensitive(), ..ActualSchema::default() };
        let text = |template: &str| -> Arc<str> { names.render(template, &[]).into() };
        for row in &self.db.rows(&text(COLUMNS), Args::new()).await? {
            let mut cells = RowReader::of(row);
            let (table, column): (String, String) = (cells.next()?, cells.next()?);
            if !cells.next::<bool>()? {
                actual.merging.insert((table.clone(), column.clone()));
            }
            let made = Column {
                type_name: cells.next()?,
                is_not_null: cells.next()?,
                default: cells.next()?,
                category: cells.next()?,
                has_stable_text: cells.next()?,
                is_identity: cells.next()?,
                length: cells.next::<Option<i32>>()?.and_then(|length| length.try_into().ok()),
            };
            actual.tables.add_column(&table, &column, made);
        }
        for (index, row) in self.db.rows(&text(UNIQUES), Args::new()).await?.iter().enumerate() {
            let mut cells = RowReader::of(row);
            let (table, columns): (String, Vec<String>) = (cells.next()?, cells.next()?);
            for column in &columns {
                actual.tables.add_index_part(&table, &index.to_string(), Some(column));
            }
        }
        for row in &self.db.rows(&text(INDEXES), Args::new()).await? {
            let mut cells = RowReader::of(row);
            let (table, columns) = (cells.next()?, [cells.next()?, cells.next()?]);
            actual.indexes.push(super::indexes::Found::new(table, columns, cells.next()?, cells.next()?));
        }
        if let Some(row) = self.db.rows(&text(SURROUNDINGS), Args::new()).await?.first() {
            let mut cells = RowReader::of(row);
            (actual.trigger, actual.sequence_taken, actual.schema) = (cells.next()?, cells.next()?, cells.next()?);
            (actual.updated_at_trigger, actual.partitioned) = (cells.next()?, cells.next()?);
            (actual.is_sql_ascii, actual.may_set_config) = (cells.next()?, cells.next()?);
            actual.earlier_key_index = cells.next()?;
        }
        Ok(actual)
    }

    pub(super) async fn read_history(
        &self,
        names: &Names,
        actual: &ActualSchema,
    ) -> Result<Option<Vec<Applied>>, Error> {
        if !actual.has("history") {
            return Ok(None);
        }
        let rows = match self.db.rows(&names.render(APPLIED, &[]).into(), Args::new()).await {
            // A worker's role that was never given the history: its columns tell enough.
            Err(error) if error.code().as_deref() == Some("42501") => return Ok(None),
            rows => rows?,
        };
        rows.iter().map(|row| applied(&mut RowReader::of(row)).map(Some)).collect()
    }

    /// The version that the history of the original QueueBox names.
    pub(super) async fn classic_version(&self, names: &Names, actual: &ActualSchema) -> Result<Option<u32>, Error> {
        if !actual.has("classic") {
            return Ok(None);
        }
        let rows = self.db.rows(&names.render(CLASSIC, &[]).into(), Args::new()).await?;
        let named: Option<i32> = rows.first().map_or(Ok(None), |row| RowReader::of(row).next())?;
        Ok(named.map(i32::unsigned_abs))
    }

    pub(super) fn refuse_foreign(&self, actual: &ActualSchema) -> Result<(), Error> {
        Ok(actual.refuse_foreign(&self.names, &format!("{}.", self.schema_of(actual)), "schema", "postgres.schema")?)
    }

    /// The schema in which the tables are, or would be.
    pub(super) fn schema_of<'a>(&'a self, actual: &'a ActualSchema) -> &'a str {
        self.names.schema().or(actual.schema.as_deref()).unwrap_or("public")
    }

    /// A key column of the inbox takes different bytes for equal (contract 2.4).
    pub(super) fn merges_keys(&self, actual: &ActualSchema) -> bool {
        let columns = ["source", "idempotency_key"].map(|column| self.names.inbox_column(column).to_owned());
        columns.into_iter().any(|column| actual.merging.contains(&("inbox".to_owned(), column)))
    }
}
