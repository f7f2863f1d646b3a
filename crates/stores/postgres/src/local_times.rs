//! Finds time columns without a zone in a database that is not on UTC.

use queuebox_core::ports::schema::{Hazard, HazardKind};
use queuebox_sql::{hazards, template::fill};

use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader};

/// Those of the columns `$1` that have no zone, and the name of their table.
const COLUMNS: &str = "
SELECT array_agg(quote_ident(a.attname) ORDER BY a.attnum), a.attrelid::regclass::text
  FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
 WHERE a.attrelid = to_regclass('{table}') AND a.attname::text = ANY ($1::text[]) AND a.atttypid = 'timestamp'::regtype
   AND {is_misread}
 GROUP BY a.attrelid";

/// Applications write the times of the outbox. A default in UTC shows that they keep UTC in a column.
const OF_OUTBOX: [(&str, &str); 3] = [
    ("table", "{outbox}"),
    ("is_misread", "coalesce(pg_get_expr(d.adbin, d.adrelid), '') NOT ILIKE '%utc%'"),
    ("right", "INSERT"),
];

/// Workers write the times of the inbox in UTC, and pull clients compare them with the time of their own sessions.
const OF_INBOX: [(&str, &str); 3] = [("table", "{inbox}"), ("is_misread", "true"), ("right", "UPDATE")];
const TIMES_OF_INBOX: [&str; 2] = ["scheduled_at", "lease_expires_at"];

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
        SELECT zone FROM chosen WHERE setrole <> 0 AND has_table_privilege(setrole, to_regclass('{table}'), '{right}')) AS z(zone)
 WHERE z.zone !~* '^(Etc/)?(UTC|UCT|GMT|Universal|Zulu|Greenwich)?[-+]?[0:]*$' LIMIT 1";

/// An index that compares a column with a zone to one without would fail the conversion.
const MIXED_INDEX: &str = "
SELECT i.indexrelid::regclass::text FROM pg_index i
 WHERE i.indrelid = to_regclass('{outbox}') AND pg_get_expr(i.indpred, i.indrelid) LIKE '%''pending''% > %AT TIME ZONE ''UTC''%'";
const PLAIN_INDEX: &str =
    "CREATE INDEX ON {outbox} ({o.scheduled_at}) WHERE {o.state} = 'pending' AND {o.scheduled_at} > {o.created_at}";

/// Columns without a zone in a database that is not on UTC. All is quoted for SQL.
struct LocalColumns {
    table: String,
    names: Vec<String>,
    zone: String,
}

impl LocalColumns {
    fn alter(&self, change: impl Fn(&str) -> String) -> String {
        let changes = Vec::from_iter(self.names.iter().map(|name| format!("ALTER COLUMN {name} {}", change(name))));
        format!("ALTER TABLE {} {}", self.table, changes.join(", "))
    }

    fn conversion_from(&self, zone: &str) -> String {
        self.alter(|name| format!("TYPE timestamptz USING {name} AT TIME ZONE {zone}"))
    }
}

impl PostgresStore {
    async fn local_columns(&self, of: &[(&str, &str)], times: [&str; 2]) -> Result<Option<LocalColumns>, Error> {
        let query = |template| self.tables.get().render(&fill(template, of), &[]).into();
        let Some(row) = self.glance(&query(COLUMNS), Args::new().bind(times.to_vec())).await?.pop() else {
            return Ok(None);
        };
        let names = RowReader::of(&row).next()?;
        let table = RowReader::at(&row, 1).next()?;
        let Some(row) = self.glance(&query(ZONE), Args::new()).await?.pop() else { return Ok(None) };
        Ok(Some(LocalColumns { table, names, zone: RowReader::of(&row).next()? }))
    }

    pub(crate) async fn local_times_of_outbox(&self) -> Result<Option<Hazard>, Error> {
        let times = hazards::TIMES.map(|column| self.names.outbox_column(column));
        let Some(local) = self.local_columns(&OF_OUTBOX, times).await? else { return Ok(None) };
        let mut convert = local.conversion_from(&local.zone);
        if let Some(row) = self.glance(&self.sql(MIXED_INDEX), Args::new()).await?.pop() {
            let index: String = RowReader::of(&row).next()?;
            convert = format!("DROP INDEX {index}; {convert}; {}", self.sql(PLAIN_INDEX).trim());
        }
        let declare = local.alter(|_| "SET DEFAULT (now() AT TIME ZONE 'UTC')".to_owned());
        Ok(Some(hazards::local_times(&local.names, &convert, &declare)))
    }

    pub(crate) async fn local_times_of_inbox(&self) -> Result<Option<Hazard>, Error> {
        let times = TIMES_OF_INBOX.map(|column| self.names.column("inbox", column));
        let Some(local) = self.local_columns(&OF_INBOX, times).await? else { return Ok(None) };
        let found = format!(
            "the database is not on UTC, and the inbox has no time zone in {}: handlers would get their messages hours \
             early or late",
            local.names.join(" and ")
        );
        let fix = format!("stop workers and handlers, and run this once:\n{};", local.conversion_from("'UTC'"));
        Ok(Some(hazards::hazard(HazardKind::LocalTimes, true, &found, &fix)))
    }
}
