//! Limits the sessions that one pool has on the server.
//!
//! A commit that waits for a frozen standby outlives its connection, and the pool would replace each such connection until the
//! server is full. So every session holds one of a few application locks, which the server releases when the session really ends.

use queuebox_core::Uuid;
use tiberius::error::Error as Driver;

use crate::Connection;

pub(crate) struct SessionLimit {
    /// Takes the first free lock, and returns a row if there is none.
    statement: String,
}

impl SessionLimit {
    /// Allows twice the size of the pool.
    pub fn new(pool_size: u32) -> Self {
        let (pool, places) = (Uuid::new_v4(), pool_size.saturating_mul(2));
        let statement = format!(
            "DECLARE @taken INT = -1, @place INT = 0, @name NVARCHAR(255);
WHILE @taken = -1 AND @place < {places}
BEGIN
    SET @name = CONCAT(@place, N' queuebox session {pool}');
    EXEC @taken = sp_getapplock @Resource = @name, @LockMode = 'Exclusive', @LockOwner = 'Session', @LockTimeout = 0;
    SET @place = @place + 1;
END;
IF @taken = -1 SELECT N'full';"
        );
        Self { statement }
    }

    /// Whether a new connection may stay. A server that refuses the statement gets no limit.
    pub async fn admits(&self, connection: &mut Connection) -> Result<bool, Driver> {
        match async { connection.simple_query(self.statement.as_str()).await?.into_row().await }.await {
            Ok(row) => Ok(!row.is_some_and(|row| matches!(row.try_get(0), Ok(Some("full"))))),
            Err(error) if error.code().is_some() => {
                tracing::warn!(%error, "cannot limit the sessions on the database");
                Ok(true)
            }
            Err(error) => Err(error),
        }
    }
}
