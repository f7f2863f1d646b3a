//! Clusters in which several members take writes: Galera, and group replication with several primaries.
//!
//! A named lock holds on one member only, and the same `ALTER TABLE` on two members can take a whole group offline. So migrators
//! there also take a lease in a table. The cluster commits only one of two writes to its row.

use std::time::Duration;

use queuebox_core::{FaultCode, Uuid};
use tokio::time::sleep;

use crate::{MysqlStore, db::Args, error::Error, row_reader::RowReader};

const MODE: &str = "SHOW GLOBAL VARIABLES WHERE variable_name IN ('wsrep_on', 'group_replication_single_primary_mode')";

const GALERA: &str = "SHOW GLOBAL VARIABLES WHERE variable_name = 'wsrep_on' AND value = 'ON'";

/// A table with up to this many rows is changed within moments.
const SMALL_TABLE: u32 = 10_000;

const HAS_TABLE: &str = "
SELECT 1 FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = 'queuebox_migration_lock'";

const CREATE: &str = "CREATE TABLE IF NOT EXISTS queuebox_migration_lock (
    id INT NOT NULL PRIMARY KEY, token CHAR(36) NOT NULL, expires_at DATETIME NOT NULL) ENGINE = InnoDB";

const EXPIRE: &str = "DELETE FROM queuebox_migration_lock WHERE expires_at < UTC_TIMESTAMP()";
const TAKE: &str = "INSERT INTO queuebox_migration_lock VALUES (1, ?, UTC_TIMESTAMP() + INTERVAL 2 MINUTE)";
const RENEW: &str =
    "UPDATE queuebox_migration_lock SET expires_at = UTC_TIMESTAMP() + INTERVAL 2 MINUTE WHERE token = ?";
const RELEASE: &str = "DELETE FROM queuebox_migration_lock WHERE token = ?";

const RENEW_EVERY: Duration = Duration::from_secs(10);
const ASK_EVERY: Duration = Duration::from_millis(500);

impl MysqlStore {
    /// Whether other members of a cluster take writes too.
    pub(crate) async fn has_several_writers(&self) -> Result<bool, Error> {
        for row in &self.rows_if_allowed(MODE).await?.unwrap_or_default() {
            let mut cells = RowReader::of(row);
            let (name, value): (String, String) = (cells.next()?, cells.next()?);
            if name.eq_ignore_ascii_case("wsrep_on") == (value == "ON") {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) async fn is_galera(&self) -> Result<bool, Error> {
        Ok(self.rows_if_allowed(GALERA).await?.is_some_and(|rows| !rows.is_empty()))
    }

    /// Galera commits nothing, in any database, while it changes a table. So a user must choose the time for a large one.
    pub(super) async fn refuse_large_changes(&self, statements: &[String]) -> Result<(), Error> {
        for table in [self.names.outbox(), self.names.inbox()] {
            let further_row = format!("SELECT 1 FROM `{table}` LIMIT 1 OFFSET {SMALL_TABLE}");
            if statements.iter().any(|sql| sql.contains(&format!("ALTER TABLE `{table}`")))
                && self.read_schema().await?.has(table)
                && !self.db.rows_once(&further_row, Args::new()).await?.is_empty()
            {
                let detail = format!(
                    "you to run \"queuebox migrate\" at a quiet time: {table} has more than {SMALL_TABLE} rows, and Galera \
                     stops all writes of the cluster while it changes a table"
                );
                return Err(Error::Misconfigured { code: FaultCode::NeedsUser, detail });
            }
        }
        Ok(())
    }

    /// Once the table exists, every migrator uses it: the mode of a group can change while one of them runs.
    pub(super) async fn needs_cluster_lock(&self) -> Result<bool, Error> {
        Ok(self.has_several_writers().await? || self.has_lock_table().await?)
    }

    async fn has_lock_table(&self) -> Result<bool, Error> {
        Ok(!self.db.rows_once(HAS_TABLE, Args::new()).await?.is_empty())
    }

    /// Waits for the lease, and runs `migration` while it holds.
    pub(super) async fn with_cluster_lock<T>(
        &self,
        migration: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        if !self.has_lock_table().await? {
            self.db.conn().await?.batch(CREATE).await?;
        }
        let token = Args::new().uuid(Uuid::new_v4());
        if !self.take_lease(&token).await? {
            tracing::info!("another member of the cluster is migrating this database, waiting");
            while !self.take_lease(&token).await? {
                sleep(ASK_EVERY).await;
            }
        }
        let done = tokio::select! {
            done = migration => done,
            lost = self.keep_lease(&token) => return Err(lost),
        };
        // Without a response, the statement may still be running. The lease then ends by itself.
        if !done.as_ref().is_err_and(Error::ends_connection) {
            self.db.write(&RELEASE.into(), token).await.ok();
        }
        done
    }

    async fn take_lease(&self, token: &Args) -> Result<bool, Error> {
        let taken = async {
            self.db.write(&EXPIRE.into(), Args::new()).await?;
            self.db.write(&TAKE.into(), token.clone()).await
        };
        match taken.await {
            // With 1180 and 3101, the group has committed the write of another member.
            Err(error) if error.is_duplicate() || error.is_conflict() || matches!(error.code(), Some(1180 | 3101)) => {
                Ok(false)
            }
            taken => taken.map(|_| true),
        }
    }

    /// Returns only when another migrator has taken the lease.
    async fn keep_lease(&self, token: &Args) -> Error {
        loop {
            sleep(RENEW_EVERY).await;
            if self.db.write(&RENEW.into(), token.clone()).await.is_ok_and(|renewed| renewed.rows_affected() == 0) {
                return Error::Moved;
            }
        }
    }
}
