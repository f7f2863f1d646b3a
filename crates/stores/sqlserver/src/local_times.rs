//! Finds time columns whose default is the local time of a server that is not on UTC.

use queuebox_core::ports::schema::Hazard;
use queuebox_sql::hazards;

use crate::{SqlServerStore, error::Error, values::Args};

/// The column, its default, and the minutes by which the server is ahead of UTC. It needs the right `VIEW DEFINITION`.
const LOCAL_DEFAULTS: &str = "
SELECT QUOTENAME(COL_NAME(d.parent_object_id, d.parent_column_id)), QUOTENAME(d.name), DATEPART(TZOFFSET, SYSDATETIMEOFFSET())
  FROM sys.default_constraints d
 WHERE d.parent_object_id = OBJECT_ID(N'{outbox}') AND COL_NAME(d.parent_object_id, d.parent_column_id) IN (?1, ?2)
   AND LOWER(d.[definition]) IN (N'(getdate())', N'(sysdatetime())') AND DATEPART(TZOFFSET, SYSDATETIMEOFFSET()) <> 0
 ORDER BY d.parent_column_id";

impl SqlServerStore {
    pub(crate) async fn local_times_of_outbox(&self) -> Result<Option<Hazard>, Error> {
        let args = hazards::TIMES.into_iter().fold(Args::new(), |args, name| args.text(self.names.outbox_column(name)));
        let table = self.templates.render("{outbox}");
        let mut columns = Vec::new();
        let mut updates = Vec::new();
        let mut defaults = Vec::new();
        for mut cells in self.rows_if_allowed(&self.sql(LOCAL_DEFAULTS), args).await? {
            let (column, default, minutes): (String, String, i64) = (cells.next()?, cells.next()?, cells.next()?);
            updates.push(format!("UPDATE {table} SET {column} = DATEADD(MINUTE, {}, {column})", -minutes));
            defaults.extend([
                format!("ALTER TABLE {table} DROP CONSTRAINT {default}"),
                format!("ALTER TABLE {table} ADD CONSTRAINT {default} DEFAULT SYSUTCDATETIME() FOR {column}"),
            ]);
            columns.push(column);
        }
        Ok((!columns.is_empty())
            .then(|| hazards::local_times_without_zones(&columns, &updates.join("; "), &defaults.join("; "))))
    }
}
