//! After a fail-over, the old connections may stay open and never respond. A pool of sqlx waits for a response before it takes a
//! connection back, so one whose statement was dropped at its deadline must be closed instead.

use std::{pin::Pin, time::Duration};

use sqlx::{Database, Pool, pool::PoolConnection};
use tokio::{runtime::Builder, time::timeout};

use crate::{BoxError, Dialect};

/// The time in which a connection must respond to the pool's check.
const RETURN_TIME: Duration = Duration::from_secs(5);

/// A connection that is closed instead of returning to the pool, unless its work has come to the end.
pub(crate) struct HeldConnection<D: Database> {
    pub(crate) connection: PoolConnection<D>,
    may_be_closed: bool,
}

impl<D: Database> HeldConnection<D> {
    pub(crate) async fn acquire(pool: &Pool<D>, dialect: Dialect) -> Result<Self, BoxError> {
        // A database of SQLite may live only as long as its connection.
        Ok(Self { connection: pool.acquire().await?, may_be_closed: dialect != Dialect::Sqlite })
    }

    /// Returns the connection to the pool. A drop would do the same without a time limit.
    pub(crate) fn release(mut self) {
        if self.may_be_closed {
            self.may_be_closed = false;
            tokio::spawn(timeout(RETURN_TIME, self.connection.return_to_pool()));
        }
    }
}

impl<D: Database> Drop for HeldConnection<D> {
    fn drop(&mut self) {
        if self.may_be_closed {
            self.connection.close_on_drop();
        }
    }
}

/// Closes the connection of a transaction or a listener, which sqlx has no method for. When such an owner is dropped, it moves
/// its connection into a new task. In a runtime that never runs, that task is dropped too, which frees the place in the pool.
pub(crate) fn close<Owner>(owner: Owner) {
    if let Ok(runtime) = Builder::new_current_thread().build() {
        let entered = runtime.enter();
        drop(owner);
        drop(entered);
        runtime.shutdown_background();
    }
}

/// Runs work that owns a transaction, and closes the connection if it is dropped before its end.
pub(crate) async fn close_if_dropped<F: Future>(dialect: Dialect, work: F) -> F::Output {
    if dialect == Dialect::Sqlite {
        return work.await;
    }
    let mut unfinished = Unfinished(None);
    let output = unfinished.0.insert(Box::pin(work)).await;
    unfinished.0 = None;
    output
}

struct Unfinished<F>(Option<Pin<Box<F>>>);

impl<F> Drop for Unfinished<F> {
    fn drop(&mut self) {
        if let Some(work) = self.0.take() {
            close(work);
        }
    }
}
