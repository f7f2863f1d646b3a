//! The statements that give a role its rights.

use queuebox_core::ports::schema::Purpose;

use super::actual::ActualSchema;
use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader};

const OWNED_SEQUENCE: &str = "SELECT pg_get_serial_sequence('{outbox}', $1)";

/// The counters of the outbox's `serial` columns, except for that of the column `$1`.
const SERIALS: &str = "
SELECT name FROM pg_attribute a, pg_get_serial_sequence('{outbox}', a.attname) AS name
 WHERE a.attrelid = to_regclass('{outbox}') AND a.atthasdef AND NOT a.attisdropped AND a.attname <> $1 AND name IS NOT NULL
 ORDER BY a.attnum";

const REPLACEABLE_OWNER: &str = "
SELECT r.rolname::text FROM pg_class c JOIN pg_roles r ON r.oid = c.relowner
 WHERE c.oid IN (to_regclass('{outbox}'), to_regclass('{inbox}'), to_regclass('{lane}')) AND r.rolcanlogin
   AND (r.rolvaliduntil < 'infinity'
        OR r.rolname = session_user AND EXISTS (SELECT FROM pg_auth_members m WHERE m.member = r.oid))
 LIMIT 1";

/// What the check at start found to grant rights on. Tables that were taken over differ from those of the migrations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Objects {
    schema: Option<String>,
    /// The counter of the outbox, as a template.
    sequence: Option<String>,
    serials: Vec<String>,
    has_history: bool,
}

impl Default for Objects {
    fn default() -> Self {
        Self { schema: None, sequence: Some("{sequence}".to_owned()), serials: Vec::new(), has_history: true }
    }
}

impl PostgresStore {
    pub(super) async fn find_replaceable_owner(&self) -> Result<Option<String>, Error> {
        let rows = self.db.rows(&self.sql(REPLACEABLE_OWNER), Args::new()).await?;
        rows.first().map(|row| RowReader::of(row).next()).transpose()
    }

    pub(super) async fn objects(&self, actual: &ActualSchema) -> Result<Objects, Error> {
        let rows =
            self.db.rows(&self.sql(OWNED_SEQUENCE), Args::new().bind(self.names.outbox_column("sequence"))).await?;
        let owned: Option<String> = rows.first().map_or(Ok(None), |row| RowReader::of(row).next())?;
        let other = owned.filter(|name| !name.ends_with(".outbox_sequence_seq"));
        let sequence = other.or_else(|| actual.sequence_taken.then(|| "{sequence}".to_owned()));
        Ok(Objects {
            schema: actual.schema.clone(),
            sequence,
            serials: self.serials().await?,
            has_history: actual.has("history"),
        })
    }

    /// Lists the application's own counters of the outbox. Workers draw from them when they insert a row.
    pub(super) async fn serials(&self) -> Result<Vec<String>, Error> {
        let rows = self.db.rows(&self.sql(SERIALS), Args::new().bind(self.names.outbox_column("sequence"))).await?;
        rows.iter().map(|row| RowReader::of(row).next()).collect()
    }

    pub(super) fn grant_statements(&self, role: &str, purpose: Purpose) -> Vec<String> {
        let Objects { schema, sequence, serials, has_history } = self.tables.get().layout.objects.clone();
        // The administrator who runs the statements has another search path.
        let found = schema.filter(|schema| self.names.schema().is_none() && schema != "public");
        let names = found.map_or_else(|| self.names.clone(), |schema| self.names.in_schema(&schema));
        let on_sequence = |rights: &str| sequence.as_ref().map(|name| format!("{rights} ON SEQUENCE {name}"));
        let mut rights = vec![format!("USAGE ON SCHEMA \"{}\"", names.schema().unwrap_or("public"))];
        match purpose {
            Purpose::Worker => {
                rights
                    .push("SELECT, INSERT, UPDATE, DELETE ON {outbox}, {inbox}, {worker}, {lane}, {pause}".to_owned());
                // A worker raises a counter that is behind.
                rights.extend(on_sequence("USAGE, SELECT, UPDATE"));
                rights.extend(has_history.then(|| "SELECT ON {history}".to_owned()));
            }
            Purpose::App => {
                rights.push("INSERT ON {outbox}".to_owned());
                rights.extend(on_sequence("USAGE"));
                // ORMs read the id back with RETURNING.
                rights.push("SELECT ({o.id}) ON {outbox}".to_owned());
            }
            Purpose::Pull => rights.push("SELECT, UPDATE ON {inbox}".to_owned()),
        }
        if !matches!(purpose, Purpose::Pull) {
            rights.extend(serials.iter().map(|name| format!("USAGE ON SEQUENCE {name}")));
        }
        let role = role.replace('"', "\"\"");
        rights.iter().map(|right| format!("GRANT {} TO \"{role}\"", names.render(right, &[]).trim())).collect()
    }
}
