//! Asks the server what statements wait for. The rows are those of [`queuebox_sql::hanging`].
//!
//! Our statements give up after two seconds and come back, so the locks that they would meet count as well.

use queuebox_core::ports::blocker::{Blocker, Waiter};
use queuebox_sql::{
    Condition,
    hanging::{ANSWER_MAX, LASTING, TextRows, lasting_blocker},
};
use tiberius::Row;
use tokio::time::{sleep, timeout};

use crate::{Connection, SqlServerStore, connect, error::Error};

/// Without `VIEW SERVER STATE`, it finds nothing.
const STANDBY: &str = "
SELECT N'standby', CONVERT(NVARCHAR(20), r.session_id) FROM sys.dm_exec_requests r
 WHERE r.database_id = DB_ID() AND r.wait_type = N'HADR_SYNC_COMMIT' AND r.wait_time >= 2000";

/// The connections that hold a table, or a row that QueueBox waits for. It needs `VIEW SERVER STATE`. A transaction's begin is in
/// the local time of the server.
const HOLDERS: &str = "
SELECT CONVERT(NVARCHAR(20), s.session_id), CONVERT(NVARCHAR(20), t.transaction_id), s.program_name,
       CONVERT(NVARCHAR(20), DATEDIFF(SECOND, COALESCE(t.transaction_begin_time, s.last_request_start_time), GETDATE()))
  FROM sys.dm_exec_sessions s
  LEFT JOIN sys.dm_tran_session_transactions x ON x.session_id = s.session_id
  LEFT JOIN sys.dm_tran_active_transactions t ON t.transaction_id = x.transaction_id
 WHERE s.session_id IN (
       SELECT l.request_session_id FROM sys.dm_tran_locks l
        WHERE l.resource_database_id = DB_ID() AND l.resource_type = N'OBJECT' AND l.resource_subtype = N''
          AND l.resource_associated_entity_id IN (OBJECT_ID(N'{outbox}'), OBJECT_ID(N'{inbox}')) AND l.request_status = N'GRANT'
          AND l.request_mode IN (N'S', N'U', N'SIX', N'X', N'Sch-M') --unless migration
       UNION ALL
       SELECT r.blocking_session_id FROM sys.dm_exec_requests r JOIN sys.dm_exec_sessions w ON w.session_id = r.session_id
        WHERE r.database_id = DB_ID() AND w.program_name = N'queuebox')
   AND s.program_name <> N'queuebox' --if migration
 ORDER BY COALESCE(t.transaction_begin_time, s.last_request_start_time)";

/// It needs no right, and fails while a whole table is locked.
const PROBE: &str = "
DECLARE @found INT;
SELECT TOP (1) @found = 1 FROM {outbox} WITH (READCOMMITTEDLOCK, ROWLOCK, READPAST);
SELECT TOP (1) @found = 1 FROM {inbox} WITH (READCOMMITTEDLOCK, ROWLOCK, READPAST)";

impl SqlServerStore {
    pub(crate) async fn find_blocker(&self, waiter: Waiter) -> Option<Blocker> {
        let mut connection = timeout(ANSWER_MAX, connect((*self.config).clone())).await.ok()?.ok()?;
        ask(&mut connection, "SET LOCK_TIMEOUT 500").await?;
        // A migration would find its own lock with the probe.
        let (templates, conditions): (&[&str], &[Condition]) = match waiter {
            Waiter::Worker => (&[STANDBY, HOLDERS, PROBE], &[]),
            Waiter::Migration => (&[STANDBY, HOLDERS], &[Condition::Migration]),
        };
        for template in templates {
            let sql = self.names.render(template, conditions);
            let before = ask(&mut connection, &sql).await?;
            if before.is_empty() {
                continue;
            }
            sleep(LASTING).await;
            if let Some(blocker) = lasting_blocker(&before, &ask(&mut connection, &sql).await?) {
                return Some(blocker);
            }
        }
        None
    }
}

/// `None` without a response, and no rows if the server refuses. A lock that holds up the question is one of an unknown holder.
async fn ask(connection: &mut Connection, sql: &str) -> Option<TextRows> {
    let rows = async { connection.simple_query(sql).await?.into_first_result().await };
    let texts =
        |row: &Row| (0..row.len()).map(|column| Some(row.try_get::<&str, _>(column).ok()??.to_owned())).collect();
    Some(match timeout(ANSWER_MAX, rows).await.ok()?.map_err(Error::Sql) {
        Ok(rows) => rows.iter().map(texts).collect(),
        Err(error) if error.is_conflict() => vec![vec![None, None]],
        Err(error) => {
            tracing::debug!(%error, "cannot look at the sessions");
            Vec::new()
        }
    })
}
