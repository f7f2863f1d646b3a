//! On PostgreSQL and MySQL, each transaction has a name by which another connection can end its session. That frees the locks of
//! a cancelled handler, and those of a lost node.

use std::sync::{Arc, Once};

use tokio::{runtime::Handle, task::JoinHandle};

use crate::{
    BoxError, Dialect, InboxWorker, Statement, Tx,
    database::{ClaimedMessage, InboxDatabase},
    naming::{ALREADY_FAILED, IS_STRICT, Naming, shows_failed_statement},
    redact::{describe_error, redact_error},
    statements::{mysql_naming, postgresql_kill, postgresql_name},
    transaction::Lent,
};

const CLOSED: &str = "the transaction has ended";

/// The transaction of an attempt. Its connection stays out of the pool until it has lost its name, so a kill hits no other work.
pub(crate) struct Session<D: InboxDatabase> {
    worker: Arc<InboxWorker<D>>,
    transaction: Option<Lent<D::Transaction>>,
    kill: Option<Statement>,
    unname: Option<String>,
    /// Whether the statement `gone` can find it.
    pub(crate) is_named: bool,
    /// Only on PostgreSQL.
    naming: Option<Naming>,
}

impl<D: InboxDatabase> Session<D> {
    pub(crate) async fn begin(worker: &Arc<InboxWorker<D>>, row: &ClaimedMessage) -> Result<Self, BoxError> {
        let transaction = match worker.isolation {
            Some(isolation) => worker.database.begin_at(isolation).await?,
            None => worker.database.begin().await?,
        };
        let transaction = Some(Lent::new(transaction));
        let naming = (D::DIALECT == Dialect::PostgreSql).then(|| worker.namings.next(worker.isolation.is_some()));
        let mut session =
            Self { worker: worker.clone(), transaction, kill: None, unname: None, is_named: false, naming };
        let mut tx = session.borrow().await?;
        worker.close_statements(&mut tx.0).await?;
        let kill = session.name(&mut tx.0, row).await?;
        session.is_named = kill.is_some();
        session.kill = match kill {
            Some(sql) => Some(Statement { sql, values: Vec::new() }),
            None => worker.database.prepare_kill(&mut tx.0).await?,
        };
        Ok(session)
    }

    /// Names the transaction if it can, and returns the statement that ends its session.
    async fn name(&mut self, tx: &mut D::Transaction, row: &ClaimedMessage) -> Result<Option<String>, BoxError> {
        static CANNOT_NAME: Once = Once::new();
        let InboxWorker { database, inbox, source, connections, .. } = &*self.worker;
        let (outcome, kill) = match D::DIALECT {
            Dialect::Sqlite => return Ok(None),
            Dialect::PostgreSql if self.naming == Some(Naming::Locks) => {
                database.execute_in(tx, connections.unnamed(postgresql_name(row))).await?;
                if D::KEEPS_SNAPSHOT {
                    database.run_script(tx, "SET LOCAL queuebox.handler = 'on'".to_owned()).await?;
                }
                return Ok(Some(postgresql_kill(row)));
            }
            Dialect::PostgreSql => {
                let name = format!("SET LOCAL application_name = 'queuebox {} {:.8}'", row.id, row.claim_token);
                (Ok(database.run_script(tx, name).await?), postgresql_kill(row))
            }
            Dialect::MySql => {
                let [name, unname] = mysql_naming(inbox, source, &row.claim_token);
                // This future may be dropped while the statement is on its way. On Galera the statement fails.
                self.unname = Some(unname);
                (database.run_script(tx, name).await, format!("KILL IS_USED_LOCK('queuebox {}')", row.claim_token))
            }
        };
        let error = match outcome {
            Ok(true) => return Ok(Some(kill)),
            Ok(false) => "the InboxDatabase has no run_script".to_owned(),
            Err(error) => redact_error(&*error),
        };
        CANNOT_NAME.call_once(|| {
            tracing::warn!(source, error, "cannot name a transaction, so its locks stay if this node is lost");
        });
        self.unname = None;
        Ok(None)
    }

    /// Whether PostgreSQL may have refused a `SET TRANSACTION` because of the way in which the transaction was named. A handler
    /// can hide that error, but not that a statement has failed.
    pub(crate) async fn may_have_caused(&self, tx: &mut D::Transaction, error: &BoxError) -> bool {
        if self.naming != Some(Naming::Locks) {
            return false;
        }
        if describe_error(&**error).contains("SET TRANSACTION") {
            return true;
        }
        if self.worker.isolation.is_some() || shows_failed_statement(&**error) {
            return false;
        }
        let check = Statement { sql: "SELECT 1".to_owned(), values: Vec::new() };
        let outcome = self.worker.in_time(self.worker.database.execute_in(tx, check)).await;
        // Drivers have no common type for their errors, but the debug form has the code.
        outcome.is_err_and(|error| format!("{error:?}").contains(ALREADY_FAILED))
    }

    /// Waits until the previous user has dropped the transaction.
    pub(crate) async fn borrow(&self) -> Result<Tx<D::Transaction>, BoxError> {
        Ok(self.transaction.as_ref().ok_or(CLOSED)?.borrow().await)
    }

    pub(crate) async fn commit(&mut self) -> Result<(), BoxError> {
        if self.naming == Some(Naming::Probe) {
            let is_strict = Statement { sql: IS_STRICT.to_owned(), values: Vec::new() };
            let rows = self.worker.database.execute_in(&mut self.borrow().await?.0, is_strict).await?;
            self.worker.namings.learn(&self.worker.source, rows > 0);
        }
        if let Some(unname) = &self.unname {
            // The driver's commit gives the connection away.
            let mut tx = self.borrow().await?;
            self.worker.database.run_script(&mut tx.0, format!("COMMIT; {unname}")).await?;
        }
        self.worker.close_statements(&mut self.borrow().await?.0).await?;
        let transaction = self.transaction.take().ok_or(CLOSED)?.returned().await;
        self.worker.database.commit(transaction).await
    }

    /// Ends the session in the server, also while a handler has the transaction or its query runs.
    pub(crate) async fn kill(&mut self) {
        if let Some(kill) = self.kill.take()
            && let Err(error) = self.worker.kill(kill).await
        {
            let error = redact_error(&*error);
            tracing::warn!(source = self.worker.source, error, "cannot cancel the query of a handler");
        }
    }

    /// Rolls back in a task, as soon as the handler has dropped the transaction.
    pub(crate) fn roll_back(&mut self) -> Option<JoinHandle<()>> {
        let (worker, lent, unname) = (self.worker.clone(), self.transaction.take()?, self.unname.take());
        Some(Handle::try_current().ok()?.spawn(async move {
            let mut transaction = lent.returned().await;
            // These fail only on a broken connection, which the pool closes.
            let _ = worker.close_statements(&mut transaction).await;
            if let Some(unname) = unname {
                let _ =
                    worker.in_time(worker.database.run_script(&mut transaction, format!("ROLLBACK; {unname}"))).await;
            }
            let _ = worker.in_time(worker.database.rollback(transaction)).await;
        }))
    }
}

impl<D: InboxDatabase> Drop for Session<D> {
    fn drop(&mut self) {
        self.roll_back();
    }
}

impl<D: InboxDatabase> InboxWorker<D> {
    /// Ends the sessions of lost workers.
    pub(crate) async fn evict(&self) -> Result<(), BoxError> {
        let Some(evict) = D::DIALECT.evict(&self.inbox, &self.source, self.lease) else { return Ok(()) };
        let evict = self.connections.alone(evict);
        for session in self.database.lost_sessions(evict.clone()).await? {
            if D::DIALECT == Dialect::MySql {
                // Here the statement only lists them, and a session may have woken while it ran.
                if !self.database.lost_sessions(evict.clone()).await?.contains(&session) {
                    continue;
                }
                self.kill(Statement { sql: format!("KILL {session}"), values: Vec::new() }).await?;
            }
            tracing::warn!(source = self.source, session, "ended the session of a lost worker");
        }
        Ok(())
    }

    /// Behind a pooler, a prepared statement must not outlive its transaction.
    async fn close_statements(&self, tx: &mut D::Transaction) -> Result<(), BoxError> {
        if self.connections.are_pooled() { self.in_time(self.database.close_statements(tx)).await } else { Ok(()) }
    }

    async fn kill(&self, statement: Statement) -> Result<(), BoxError> {
        match self.in_time(self.database.kill(statement)).await {
            Err(error) if error.to_string().contains("Unknown thread") => Ok(()),
            outcome => outcome,
        }
    }
}
