//! Finds time columns without a zone in a database that is not on UTC.

use queuebox_core::ports::schema::Hazard;
use queuebox_sql::hazards;

use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader};

/// A default in UTC shows that the application keeps UTC in these columns.
const COLUMNS: &str = "
SELECT array_agg(quote_ident(a.attname) ORDER BY a.attnum), a.attrelid::regclass::text
  FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
 WHERE a.attrelid = to_regclass('{outbox}') AND a.attname::text = ANY ($1::text[]) AND a.atttypid = 'timestamp'::regtype
 GROUP BY a.attrelid HAVING bool_or(pg_get_expr(d.adbin, d.adrelid) ILIKE '%utc%') IS NOT TRUE";

/// A zone other than UTC that sessions of applications begin with. Our own session hides the server's setting, so the zone of
/// the log stands in for it: `initdb` sets both alike.
const ZONE: &str = "
WITH chosen AS (
    SELECT s.setrole, s.setdatabase, substr(c.setting, 10) AS zone FROM pg_db_role_setting s, unnest(s.setconfig) AS c(setting)
     WHERE s.setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database())) AND c.setting ILIKE 'timezone=%'
)
SELECT quote_literal(z.zone)
  FROM (SELECT coalesce((SELECT zone FROM chosen WHERE setrole = 0 ORDER BY setdatabase DESC LIMIT 1), current_setting('log_timezone'))
        UNION ALL
        SELECT zone FROM chosen WHERE setrole <> 0 AND has_table_privilege(setrole, to_regclass('{outbox}'), 'INSERT')) AS z(zone)
 WHERE z.zone !~* '^(Etc/)?(UTC|UCT|GMT|Universal|Zulu|Greenwich)?[-+]?[0:]*$' LIMIT 1";

/// An index that compares a column with a zone to one without would fail the conversion.
const MIXED_INDEX: &str = "
SELECT i.indexrelid::regclass::text FROM pg_index i
 WHERE i.indrelid = to_regclass('{outbox}') AND pg_get_expr(i.indpred, i.indrelid) LIKE '%''pending''% > %AT TIME ZONE ''UTC''%'";
const PLAIN_INDEX: &str =
    "CREATE INDEX ON {outbox} ({o.scheduled_at}) WHERE {o.state} = 'pending' AND {o.scheduled_at} > {o.created_at}";

impl PostgresStore {
    pub(crate) async fn local_times(&self) -> Result<Option<Hazard>, Error> {
        let times = hazards::TIMES.map(|column| self.names.outbox_column(column)).to_vec();
        let Some(row) = self.glance(&self.sql(COLUMNS), Args::new().bind(times)).await?.pop() else { return Ok(None) };
        let (columns, table): (Vec<String>, String) = (RowReader::of(&row).next()?, RowReader::at(&row, 1).next()?);
        let Some(row) = self.glance(&self.sql(ZONE), Args::new()).await?.pop() else { return Ok(None) };
        let zone: String = RowReader::of(&row).next()?;
        let change = |column| format!("ALTER COLUMN {column} TYPE timestamptz USING {column} AT TIME ZONE {zone}");
        let mut sql = format!("ALTER TABLE {table} {}", columns.iter().map(change).collect::<Vec<_>>().join(", "));
        if let Some(row) = self.glance(&self.sql(MIXED_INDEX), Args::new()).await?.pop() {
            sql = format!(
                "DROP INDEX {}; {sql}; {}",
                RowReader::of(&row).next::<String>()?,
                self.sql(PLAIN_INDEX).trim()
            );
        }
        Ok(Some(hazards::local_times(&columns, &sql)))
    }
}
