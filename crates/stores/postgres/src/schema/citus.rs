//! Refuses tables that Citus manages. It cannot plan the statements of a worker, and each node numbers rows on its own.

use queuebox_core::FaultCode;
use queuebox_sql::Names;

use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader};

const CATALOGS: &str = "SELECT to_regclass('pg_dist_partition') IS NOT NULL, to_regclass('pg_dist_schema') IS NOT NULL";

const MANAGED: &str = "
SELECT 'table ' || logicalrelid::regclass::text FROM pg_dist_partition
 WHERE logicalrelid IN (to_regclass('{outbox}'), to_regclass('{inbox}'), to_regclass('{worker}'), to_regclass('{lane}'))";

/// A distributed schema takes every table that is created in it.
const MANAGED_SCHEMA: &str = "SELECT 'schema ' || n.nspname FROM pg_dist_schema d JOIN pg_namespace n ON n.oid = d.schemaid WHERE n.nspname = $1::text";

impl PostgresStore {
    pub(crate) async fn refuse_distributed(&self, names: &Names) -> Result<(), Error> {
        let catalogs = self.db.rows(&CATALOGS.into(), Args::new()).await?;
        let Some(mut has_catalog) = catalogs.first().map(RowReader::of) else { return Ok(()) };
        let mut managed: Vec<String> = Vec::new();
        for (sql, args) in [(MANAGED, Args::new()), (MANAGED_SCHEMA, Args::new().bind(names.schema()))] {
            if has_catalog.next()? {
                for row in &self.db.rows(&names.render(sql, &[]).into(), args).await? {
                    managed.push(RowReader::of(row).next()?);
                }
            }
        }
        if managed.is_empty() {
            return Ok(());
        }
        Err(Error::Place {
            code: FaultCode::Other("distributed"),
            what: format!("Citus manages {}, and QueueBox needs plain tables on the coordinator", managed.join(", ")),
            advice: "call undistribute_table, or set database.postgres.schema to a schema that is not distributed"
                .to_owned(),
        })
    }
}
