//! What `queuebox doctor` looks at: tables, rights, server, clocks, connections, states and settings.
//!
//! Nothing here changes a row. A finding that needs somebody says what to do.

use queuebox_core::ports::schema::{Connections, Finding, Level, Purpose, Schema as _};
use queuebox_sql::findings::{self, failure, ok};

use crate::{
    SqlServerStore,
    error::Error,
    values::{Args, RowReader, Ticks, us},
};

const SERVER: &str = "
SELECT SYSUTCDATETIME(), CASE WHEN CONVERT(NVARCHAR(30), DATABASEPROPERTYEX(DB_NAME(), 'Updateability')) = N'READ_ONLY' THEN 1 ELSE 0 END,
       USER_NAME()";

/// The minutes by which the zone of the server is off from UTC. Two clocks are read, so it is rounded.
const ZONE_OFFSET: &str = "SELECT CONVERT(INT, ROUND(DATEDIFF(SECOND, GETUTCDATE(), GETDATE()) / 60.0, 0))";

/// Without the right VIEW SERVER STATE a user sees its own.
const CONNECTIONS: &str = "
SELECT @@MAX_CONNECTIONS, COUNT(*), COUNT(CASE WHEN login_name = SUSER_SNAME() THEN 1 END) FROM sys.dm_exec_sessions";

const OLDEST_TRANSACTION: &str = "
SELECT COALESCE(MAX(DATEDIFF(SECOND, a.transaction_begin_time, GETDATE())), 0)
  FROM sys.dm_tran_database_transactions d
  JOIN sys.dm_tran_active_transactions a ON a.transaction_id = d.transaction_id
 WHERE d.database_id = DB_ID() AND d.database_transaction_log_record_count > 0";

/// Rights on the tables. That of the pauses need not exist.
const RIGHTS: &str = "
SELECT t.name, r.name, HAS_PERMS_BY_NAME(t.name, 'OBJECT', r.name)
  FROM (VALUES (N'{outbox}'), (N'{inbox}'), (N'{worker}'), (N'{lane}'), (N'{pause}')) t(name)
 CROSS JOIN (VALUES (N'SELECT'), (N'INSERT'), (N'UPDATE'), (N'DELETE')) r(name)
 WHERE OBJECT_ID(t.name) IS NOT NULL";

/// States of rows that nobody will ever read.
const STATES: &str = "
SELECT N'outbox', o.{o.state}, COUNT(*) FROM {outbox} o {read}
 WHERE o.{o.state} NOT IN (N'pending', N'processing', N'sent', N'dead') GROUP BY o.{o.state}
UNION ALL
SELECT N'inbox', i.{i.state}, COUNT(*) FROM {inbox} i {read}
 WHERE i.{i.state} NOT IN (N'pending', N'processing', N'processed', N'dead') GROUP BY i.{i.state}";

impl SqlServerStore {
    pub(crate) async fn count_connections(&self) -> Result<Connections, Error> {
        let mut cells = self.db.row(CONNECTIONS, Args::new()).await?;
        Ok(Connections { max: cells.next()?, open: cells.next()?, ours: cells.next()? })
    }

    pub(crate) async fn examine_all(&self) -> Result<Vec<Finding>, Error> {
        let server = self.prepare().await?;
        let mut findings = vec![ok("server", &format!("SQL Server {}", server.version))];
        let mut cells = self.db.row(SERVER, Args::new()).await?;
        let Ticks(now) = cells.next()?;
        findings.push(findings::writes(cells.next::<i64>()? != 0));
        #[allow(clippy::cast_precision_loss, reason = "microseconds of this century")]
        findings.push(findings::clocks(us(now) as f64 / 1e6));
        findings.push(findings::time_zone(self.number(ZONE_OFFSET).await?, "GETDATE()", "SYSUTCDATETIME()"));
        let user: String = cells.next()?;
        match self.number(OLDEST_TRANSACTION).await {
            #[allow(clippy::cast_precision_loss, reason = "seconds")]
            Ok(oldest_s) => findings.push(findings::transactions(oldest_s as f64, "sys.dm_tran_active_transactions")),
            Err(error) if error.code().is_some() => {
                findings.push(ok("transactions", "not looked at: this user lacks the right VIEW SERVER STATE"));
            }
            Err(error) => return Err(error),
        }
        let actual = self.read_schema().await?;
        let version = match self.verify(&actual).await {
            Ok(version) => version,
            Err(error) => {
                findings.push(findings::unusable_tables(&error));
                return Ok(findings);
            }
        };
        findings.extend(findings::tables(self.notes(&actual, version, &server)));
        findings.push(ok("plans", "not checked: on SQL Server, only the names of the indexes are compared"));
        let rights = self.examine_rights(&user).await?;
        if rights.level == Level::Ok {
            findings.push(self.examine_states().await?);
            findings.extend(self.examine_hazards().await?);
        }
        findings.push(rights);
        Ok(findings)
    }

    /// The one number that a statement gives.
    async fn number(&self, sql: &str) -> Result<i64, Error> {
        self.db.row(sql, Args::new()).await?.next()
    }

    async fn examine_rights(&self, user: &str) -> Result<Finding, Error> {
        let mut lacking = Vec::new();
        for row in self.db.rows(&self.sql(RIGHTS), Args::new()).await? {
            let mut cells = RowReader::of(row);
            let (table, right): (String, String) = (cells.next()?, cells.next()?);
            if cells.next::<Option<i64>>()? != Some(1) {
                lacking.push(format!("{right} on {table}"));
            }
        }
        if lacking.is_empty() {
            return Ok(ok("rights", "SELECT, INSERT, UPDATE and DELETE on all tables"));
        }
        let grants = self.grants(user, Purpose::Worker).join("; ");
        let fix = format!("what {} prints: {grants};", findings::print_grants(user));
        Ok(failure("rights", format!("this user lacks {}", lacking.join(", ")), &fix))
    }

    async fn examine_states(&self) -> Result<Finding, Error> {
        let mut unknown = Vec::new();
        for row in self.db.rows(&self.sql(STATES), Args::new()).await? {
            let mut cells = RowReader::of(row);
            unknown.push((cells.next()?, cells.next()?, cells.next()?));
        }
        Ok(findings::states(&unknown))
    }
}
