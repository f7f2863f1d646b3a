//! Asks the server what statements wait for, see [`queuebox_sql::hanging`].

use std::sync::Arc;

use queuebox_core::ports::blocker::{Blocker, Waiter};
use queuebox_sql::{
    Condition,
    hanging::{Sessions, TextRows},
    statement,
    template::fill,
};
use sqlx::{Executor as _, MySqlConnection, Row as _};

use crate::MysqlStore;

/// Every user sees its own sessions. A migration may take hours, and says nothing about other statements.
const OLDEST_STATEMENT: &str = "
SELECT MAX(p.time) FROM information_schema.processlist p
 WHERE p.db = DATABASE() AND p.user = SUBSTRING_INDEX(USER(), '@', 1) AND p.command IN ('Query', 'Prepare', 'Execute')
   AND COALESCE(p.info, '') NOT LIKE '%ALTER TABLE%'";

const STANDBY: &str = "
SELECT 'standby', p.id FROM information_schema.processlist p
 WHERE p.db = DATABASE() AND p.state LIKE 'Waiting for semi-sync ACK%' AND p.time >= 2";

/// Needs `SELECT` on `performance_schema`, which MariaDB turns off by default. An `ALTER TABLE` that lets others write has the
/// lock `SHARED_UPGRADABLE`. While it waits for more, every holder is in the way of all others.
const TABLE_LOCKS: &str = "
SELECT t.processlist_id, l.owner_event_id,
       (SELECT MIN(a.attr_value) FROM performance_schema.session_connect_attrs a
         WHERE a.processlist_id = t.processlist_id AND a.attr_name = 'program_name'),
       COALESCE((SELECT MAX(x.timer_wait) DIV 1000000000000 FROM performance_schema.events_transactions_current x
                  WHERE x.thread_id = t.thread_id AND x.state = 'ACTIVE'), t.processlist_time) AS age
  FROM performance_schema.metadata_locks l JOIN performance_schema.threads t ON t.thread_id = l.owner_thread_id
 WHERE l.object_type = 'TABLE' AND l.object_schema = DATABASE() AND l.object_name IN ({tables}) AND l.lock_status = 'GRANTED'
   AND l.lock_type <> 'SHARED_UPGRADABLE' AND t.processlist_id IS NOT NULL
   AND COALESCE(t.processlist_info, '') NOT REGEXP '(ALTER|CREATE) TABLE' --if migration
   AND (l.lock_type IN ('SHARED_READ_ONLY', 'SHARED_NO_WRITE', 'SHARED_NO_READ_WRITE', 'EXCLUSIVE') --unless migration
        OR EXISTS (SELECT 1 FROM performance_schema.metadata_locks w WHERE w.lock_status = 'PENDING' --unless migration
                      AND w.object_schema = l.object_schema AND w.object_name = l.object_name)) --unless migration
 ORDER BY age DESC";

/// Needs `PROCESS`. `trx_started` is in the zone of the server's machine.
const ROW_LOCKS: &str = "
SELECT w.blocking_pid, w.blocking_trx_id, NULL,
       TIMESTAMPDIFF(SECOND, w.blocking_trx_started, CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')) AS age
  FROM sys.innodb_lock_waits w
 WHERE w.locked_table IN (CONCAT('`', DATABASE(), '`.{outbox}'), CONCAT('`', DATABASE(), '`.{inbox}')) ORDER BY age DESC";

/// Needs no right.
const OWN_WAITS: &str = "
SELECT NULL, p.id FROM information_schema.processlist p
 WHERE p.db = DATABASE() AND p.state LIKE 'Waiting for %lock' AND (INSTR(p.info, '{outbox}') OR INSTR(p.info, '{inbox}'))";

pub(crate) const SESSIONS: Sessions<MySqlConnection> =
    Sessions { ask: |conn, sql| Box::pin(ask(conn, sql)), oldest_statement: OLDEST_STATEMENT };

async fn ask(conn: &mut MySqlConnection, sql: Arc<str>) -> Result<TextRows, sqlx::Error> {
    let rows = conn.fetch_all(sqlx::raw_sql(statement(sql))).await?;
    rows.iter().map(|row| (0..row.len()).map(|column| row.try_get_unchecked(column)).collect()).collect()
}

impl MysqlStore {
    pub(crate) async fn find_blocker(&self, waiter: Waiter) -> Option<Blocker> {
        let tables = format!("'{}', '{}'", self.names.outbox(), self.names.inbox());
        let conditions: &[Condition] = if waiter == Waiter::Migration { &[Condition::Migration] } else { &[] };
        let render = |template| self.names.render(&fill(template, &[("tables", &tables)]), conditions).into();
        self.db.hanging().find_blocker(&[STANDBY, TABLE_LOCKS, ROW_LOCKS, OWN_WAITS].map(render)).await
    }
}
