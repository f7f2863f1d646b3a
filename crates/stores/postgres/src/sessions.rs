//! Asks the server what statements wait for, see [`queuebox_sql::hanging`].

use std::sync::Arc;

use queuebox_core::ports::blocker::{Blocker, Waiter};
use queuebox_sql::{
    Condition,
    hanging::{Sessions, TextRows},
    statement,
};
use sqlx::{Executor as _, PgConnection, Row as _};

use crate::PostgresStore;

/// A migration's index may take hours, and says nothing about other statements.
const OLDEST_STATEMENT: &str = "
SELECT extract(epoch FROM clock_timestamp() - min(a.query_start))::bigint FROM pg_stat_activity a
 WHERE a.datname = current_database() AND a.application_name LIKE 'queuebox%' AND a.state = 'active'
   AND a.query NOT LIKE '%INDEX CONCURRENTLY%'";

const STANDBY: &str = "
SELECT 'standby', a.pid || ' ' || a.query_start FROM pg_stat_activity a
 WHERE a.datname = current_database() AND a.wait_event = 'SyncRep' AND a.query_start < clock_timestamp() - interval '2 s'";

/// The connections at the head of the queues in which QueueBox waits. Its statements give up and come back, so the locks that
/// they would meet count as well. The age of another role's transaction needs `pg_read_all_stats`.
const HOLDERS: &str = "
WITH RECURSIVE locks AS (SELECT * FROM pg_locks), chain(pid) AS (
    SELECT unnest(pg_blocking_pids(a.pid)) FROM pg_stat_activity a
     WHERE a.datname = current_database() AND a.application_name LIKE 'queuebox%' AND a.wait_event_type = 'Lock'
       AND a.wait_event <> 'virtualxid' AND a.query_start < clock_timestamp() - interval '1 s' --unless migration
    UNION
    SELECT l.pid FROM locks l JOIN pg_database d ON d.oid = l.database AND d.datname = current_database()
     WHERE l.locktype = 'relation' AND l.granted AND l.relation IN (to_regclass('{outbox}'), to_regclass('{inbox}'))
       AND l.mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock') --unless migration
    UNION
    SELECT unnest(pg_blocking_pids(c.pid)) FROM chain c
)
SELECT a.pid, (SELECT min(l.virtualtransaction) FROM locks l WHERE l.pid = a.pid), a.application_name,
       extract(epoch FROM clock_timestamp() - a.xact_start)::bigint
  FROM chain c JOIN pg_stat_activity a ON a.pid = c.pid
 WHERE cardinality(pg_blocking_pids(a.pid)) = 0
   AND a.application_name <> 'queuebox' --if migration
 ORDER BY a.xact_start, a.pid";

pub(crate) const SESSIONS: Sessions<PgConnection> =
    Sessions { ask: |conn, sql| Box::pin(ask(conn, sql)), oldest_statement: OLDEST_STATEMENT };

async fn ask(conn: &mut PgConnection, sql: Arc<str>) -> Result<TextRows, sqlx::Error> {
    let rows = conn.fetch_all(sqlx::raw_sql(statement(sql))).await?;
    rows.iter().map(|row| (0..row.len()).map(|column| row.try_get_unchecked(column)).collect()).collect()
}

impl PostgresStore {
    pub(crate) async fn find_blocker(&self, waiter: Waiter) -> Option<Blocker> {
        let holders =
            self.names.render(HOLDERS, if waiter == Waiter::Migration { &[Condition::Migration] } else { &[] });
        self.db.hanging().find_blocker(&[STANDBY.into(), holders.into()]).await
    }
}
