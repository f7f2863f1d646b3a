//! What hides messages or breaks their order although every statement succeeds: a security policy, a second outbox,
//! and a sequence that was reset. A user sees only those objects in the catalog on which it has a right.

use queuebox_core::ports::schema::{Finding, Hazard, HazardKind};
use queuebox_sql::{
    Condition,
    hazards::{self, SEQUENCE_MARGIN, SEQUENCE_RAISED},
    names::is_schema_name,
};

use crate::{
    SqlServerStore,
    error::Error,
    values::{Args, RowReader},
};

/// Policies that filter the rows of the two tables: policy, table.
const POLICIES: &str = "
SELECT p.name, OBJECT_NAME(f.target_object_id)
  FROM sys.security_policies p JOIN sys.security_predicates f ON f.object_id = p.object_id
 WHERE p.is_enabled = 1 AND f.predicate_type = 0 AND f.target_object_id IN (OBJECT_ID(N'{outbox}'), OBJECT_ID(N'{inbox}'))
 ORDER BY 2, 1";

/// Other schemas with a table of the outbox's name (`?1`) and its column `?2`, and whether they have a table of workers.
const OTHER_OUTBOXES: &str = "
SELECT TOP (10) SCHEMA_NAME(t.schema_id),
       (SELECT COUNT(*) FROM sys.tables w WHERE w.schema_id = t.schema_id AND w.name = N'queuebox_worker')
  FROM sys.tables t
 WHERE t.name = ?1 AND t.object_id <> OBJECT_ID(N'{outbox}') AND OBJECT_ID(N'{outbox}', N'U') IS NOT NULL
   AND COLUMNPROPERTY(t.object_id, ?2, 'ColumnId') IS NOT NULL
 ORDER BY 2, 1";

const IS_UNSERVED: &str = "
SELECT CASE WHEN EXISTS (SELECT 1 FROM {outbox} o WITH (READUNCOMMITTED) WHERE o.{o.state} = N'pending')
        AND NOT EXISTS (SELECT 1 FROM {worker} w WITH (READUNCOMMITTED) WHERE w.lease_expires_at > SYSUTCDATETIME()) --if workers
       THEN 1 ELSE 0 END";

/// The highest number of a waiting message, then the counter. In this order, so that a healthy one is never below it.
const COUNTER: &str = "
DECLARE @highest BIGINT = (SELECT MAX(o.{o.sequence}) FROM {outbox} o {peek idx_outbox_pending} WHERE o.{o.state} = N'pending');
SELECT @highest, CONVERT(BIGINT, s.current_value) FROM sys.sequences s
 WHERE s.object_id = OBJECT_ID(N'{sequence}') AND CONVERT(BIGINT, s.current_value) < @highest";

/// Draws `?1` numbers. Unlike a restart, this needs only the right to draw one, and never sets the counter back.
const RAISE: &str = "
DECLARE @size BIGINT = ?1, @first SQL_VARIANT;
EXEC sys.sp_sequence_get_range @sequence_name = N'{sequence}', @range_size = @size, @range_first_value = @first OUTPUT";

impl SqlServerStore {
    /// The hazards for a worker. It raises a sequence that is behind, if its user may.
    pub(crate) async fn current_hazards(&self) -> Result<Vec<Hazard>, Error> {
        let mut found = self.hidden_rows().await?;
        found.extend(self.unserved_outboxes().await?);
        found.extend(self.local_times_of_outbox().await?);
        if let Some((highest, current)) = self.counter_behind().await? {
            let size = highest.saturating_sub(current).saturating_add(SEQUENCE_MARGIN);
            match self.db.rows(&self.sql(RAISE), Args::new().number(size)).await {
                Ok(_) => tracing::warn!(highest, "{SEQUENCE_RAISED}"),
                Err(error) if error.code().is_some() => found.push(self.sequence_hazard(highest)),
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }

    /// The same for `queuebox doctor`, which changes nothing.
    pub(crate) async fn examine_hazards(&self) -> Result<Vec<Finding>, Error> {
        let mut found = self.hidden_rows().await?;
        found.extend(self.unserved_outboxes().await?);
        found.extend(self.counter_behind().await?.map(|(highest, _)| self.sequence_hazard(highest)));
        Ok(found.iter().map(hazards::finding).collect())
    }

    /// Not blocking: no user is exempt from a policy, and what its function does for this one is not known.
    async fn hidden_rows(&self) -> Result<Vec<Hazard>, Error> {
        let mut found = Vec::new();
        for mut cells in self.rows_if_allowed(&self.sql(POLICIES), Args::new()).await? {
            let (policy, table): (String, String) = (cells.next()?, cells.next()?);
            let what = format!("the security policy {policy} on {table} can hide messages from this user");
            let fix = "make sure that its function passes every row for the user of the workers";
            found.push(hazards::hazard(HazardKind::RowsHidden, false, &what, fix));
        }
        Ok(found)
    }

    /// Not blocking: statements always name their schema, and the other one may belong to a Relay that is stopped.
    async fn unserved_outboxes(&self) -> Result<Vec<Hazard>, Error> {
        let args = Args::new().text(self.names.outbox()).text(self.names.outbox_column("sequence"));
        let mut found = Vec::new();
        for mut cells in self.rows_if_allowed(&self.sql(OTHER_OUTBOXES), args).await? {
            let (schema, worker_tables): (String, i64) = (cells.next()?, cells.next()?);
            if !is_schema_name(&schema) {
                continue;
            }
            let names = self.names.in_schema(&schema);
            let sql = names.render(IS_UNSERVED, if worker_tables > 0 { &[Condition::Workers] } else { &[] });
            let answer = self.rows_if_allowed(&sql, Args::new()).await?.pop();
            if answer.map(|mut cells| cells.next::<i64>()).transpose()? == Some(1) {
                let (other, own) = (names.render("{outbox}", &[]), self.templates.render("{outbox}"));
                found.push(hazards::unserved_outbox(other.trim(), &own, "database.sqlserver.schema", false));
            }
        }
        Ok(found)
    }

    /// The highest waiting number and the lower one of the counter. The server keeps an identity column above the rows by
    /// itself, and renamed tables may draw from any sequence.
    async fn counter_behind(&self) -> Result<Option<(i64, i64)>, Error> {
        if self.templates.features().has_identity || !self.names.renamed().is_empty() {
            return Ok(None);
        }
        let row = self.rows_if_allowed(&self.sql(COUNTER), Args::new()).await?.pop();
        row.map(|mut cells| Ok((cells.next()?, cells.next()?))).transpose()
    }

    fn sequence_hazard(&self, highest: i64) -> Hazard {
        let name = self.templates.render("{sequence}");
        let next = highest.saturating_add(SEQUENCE_MARGIN);
        hazards::sequence_behind(&name, &format!("ALTER SEQUENCE {name} RESTART WITH {next}"))
    }

    /// No rows if the server refuses: the user may lack a right, and Babelfish lacks parts of the catalog.
    pub(crate) async fn rows_if_allowed(&self, sql: &str, args: Args) -> Result<Vec<RowReader>, Error> {
        match self.db.rows(sql, args).await {
            Ok(rows) => Ok(rows.into_iter().map(RowReader::of).collect()),
            Err(error) if error.code().is_some() && !error.is_conflict() => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }
}
