//! After a fail-over, the old connections may stay open and never respond. A pool of sqlx waits for a response before it takes a
//! connection back, so one whose statement was dropped at its deadline must be closed instead.

use std::{mem, time::Duration};

use sqlx::{ConnectOptions, Connection, Database, Pool, SqlStr, Transaction, pool::PoolConnection};
use tokio::{runtime::Handle, time::sleep};

use crate::{BoxError, Dialect};

const CONNECT_PAUSE: Duration = Duration::from_secs(1);
const RELEASED: &str = "the transaction has ended";

/// A connection that is closed instead of returning to the pool, unless its work has come to the end.
pub(crate) struct HeldConnection<D: Database> {
    pub(crate) connection: PoolConnection<D>,
    is_clean: bool,
}

impl<D: Database> HeldConnection<D> {
    pub(crate) async fn acquire(pool: &Pool<D>, dialect: Dialect) -> Result<Self, BoxError> {
        // A database of SQLite may live only as long as its connection.
        Ok(Self { connection: pool.acquire().await?, is_clean: dialect == Dialect::Sqlite })
    }

    pub(crate) fn keep(&mut self) {
        self.is_clean = true;
    }
}

impl<D: Database> Drop for HeldConnection<D> {
    fn drop(&mut self) {
        if !self.is_clean {
            self.connection.close_on_drop();
        }
    }
}

/// A transaction whose connection is closed if this is dropped before [`release`](Self::release).
pub(crate) struct HeldTransaction<D: Database> {
    transaction: Option<Transaction<'static, D>>,
    pool: Pool<D>,
    dialect: Dialect,
}

impl<D: Database> HeldTransaction<D> {
    pub(crate) fn new(transaction: Transaction<'static, D>, pool: &Pool<D>, dialect: Dialect) -> Self {
        Self { transaction: Some(transaction), pool: pool.clone(), dialect }
    }

    pub(crate) fn connection(&mut self) -> Result<&mut D::Connection, BoxError> {
        Ok(self.transaction.as_mut().ok_or(RELEASED)?)
    }

    /// Gives the transaction back, once the server has responded.
    pub(crate) fn release(mut self) -> Result<Transaction<'static, D>, BoxError> {
        Ok(self.transaction.take().ok_or(RELEASED)?)
    }
}

impl<D: Database> Drop for HeldTransaction<D> {
    fn drop(&mut self) {
        if let (Some(mut transaction), Ok(runtime)) = (self.transaction.take(), Handle::try_current()) {
            let (pool, dialect) = (self.pool.clone(), self.dialect);
            runtime.spawn(async move { close_in_place::<D>(&mut transaction, &pool.connect_options(), dialect).await });
        }
    }
}

/// Closes a connection that sqlx only lends. It puts a new one in its place, whose session has ended, so the pool drops that one.
pub(crate) async fn close_in_place<D: Database>(
    silent: &mut D::Connection,
    options: &<D::Connection as Connection>::Options,
    dialect: Dialect,
) {
    let mut ended = loop {
        match options.connect().await {
            Ok(connection) => break connection,
            Err(_) => sleep(CONNECT_PAUSE).await,
        }
    };
    let end = match dialect {
        Dialect::MySql => "KILL CONNECTION_ID()",
        _ => "SELECT pg_terminate_backend(pg_backend_pid())",
    };
    // This is the one way to run a text that all drivers share.
    drop(ended.begin_with(SqlStr::from_static(end)).await);
    drop(mem::replace(silent, ended));
}
