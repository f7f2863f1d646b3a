use std::future::Future;

use crate::{BoxError, Dialect};

/// An SQL statement with its parameters.
#[derive(Debug, Clone)]
pub struct Statement {
    /// The text. Its parameters are `$1`, `$2` and so on; on MySQL each is `?`.
    pub sql: String,
    /// The values of the parameters, in their order.
    pub values: Vec<Value>,
}

/// A value of a parameter.
#[derive(Debug, Clone)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Value {
    Text(String),
    Integer(i64),
}

/// The isolation level of a handler's transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Isolation {
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

/// A database with an inbox. Features of this crate implement it for the pools of `sqlx`; implement it to use another driver.
pub trait InboxDatabase: Send + Sync + 'static {
    /// An open transaction. It is rolled back when it is dropped.
    type Transaction: Send + 'static;

    /// The kind of the database.
    const DIALECT: Dialect;

    /// A transaction keeps every other writer out, from its begin to its end.
    const HAS_ONE_WRITER: bool = matches!(Self::DIALECT, Dialect::Sqlite);

    /// Whether [`begin_at`](Self::begin_at) applies its level. Otherwise the worker refuses the option `isolation`.
    const APPLIES_ISOLATION: bool = Self::HAS_ONE_WRITER;

    /// Whether the driver may keep the snapshot of a query on PostgreSQL until its next statement.
    const KEEPS_SNAPSHOT: bool = true;

    /// How many transactions can run at a time, with one connection left for the worker.
    fn max_concurrency(&self) -> usize;

    /// Returns a number that only the clones of this pool share, such as an address. A worker then refuses to run next to one
    /// with another handler for its source. The default notices no such worker.
    fn pool_id(&self) -> Option<usize> {
        None
    }

    /// Runs statements in a transaction of their own and returns the rows of the last one. All columns are text or integers.
    fn claim(&self, statements: Vec<Statement>) -> impl Future<Output = Result<Vec<ClaimedMessage>, BoxError>> + Send;

    /// Runs a statement in a transaction of its own and returns the number of changed rows.
    fn execute(&self, statement: Statement) -> impl Future<Output = Result<u64, BoxError>> + Send;

    /// Says whether connections to PostgreSQL have a default above READ COMMITTED. The worker then lowers the level in the text of
    /// its statements, so you must run those without values unprepared. With the default, they run at the connection's level.
    fn has_strict_default(&self) -> impl Future<Output = Result<bool, BoxError>> + Send {
        async { Ok(false) }
    }

    /// Says whether connections to PostgreSQL may lead to a pooler. The worker then writes values into the text of its statements,
    /// so you must run those without values unprepared.
    fn is_behind_pooler(&self) -> impl Future<Output = bool> + Send {
        async { false }
    }

    /// Closes the statements that the connection has prepared. Behind a pooler, the worker calls it before and after a handler,
    /// so that no name is used in two sessions.
    fn close_statements(
        &self,
        _transaction: &mut Self::Transaction,
    ) -> impl Future<Output = Result<(), BoxError>> + Send {
        async { Ok(()) }
    }

    /// Begins a transaction. On SQLite it must be `IMMEDIATE`.
    fn begin(&self) -> impl Future<Output = Result<Self::Transaction, BoxError>> + Send;

    /// Begins a transaction with this isolation level. The default suits only SQLite, which is always serializable.
    fn begin_at(&self, _isolation: Isolation) -> impl Future<Output = Result<Self::Transaction, BoxError>> + Send {
        self.begin()
    }

    /// Runs a statement in this transaction and returns the number of changed rows.
    fn execute_in(
        &self,
        transaction: &mut Self::Transaction,
        statement: Statement,
    ) -> impl Future<Output = Result<u64, BoxError>> + Send;

    /// Says whether a handler has ended this transaction with a `COMMIT` or `ROLLBACK` of its own. `failure` is the handler's
    /// error: a rollback by the database because of it, as after a deadlock, does not count. The default notices nothing.
    fn has_ended(
        &self,
        _transaction: &mut Self::Transaction,
        _failure: Option<&BoxError>,
    ) -> impl Future<Output = Result<bool, BoxError>> + Send {
        async { Ok(false) }
    }

    /// Calls `wake` once it listens, and for each notification of PostgreSQL's channel `queuebox_inbox` that names this source.
    /// After an error the worker calls it again. The default returns at once, and the worker only polls.
    fn listen(&self, _source: &str, _wake: &(dyn Fn() + Sync)) -> impl Future<Output = Result<(), BoxError>> + Send {
        async { Ok(()) }
    }

    /// Returns a statement with which another connection ends the session of this transaction, and so its query. The worker asks
    /// before each handler whose transaction it cannot name. With the default,
    /// a cancelled handler's query goes on in the server.
    fn prepare_kill(
        &self,
        _transaction: &mut Self::Transaction,
    ) -> impl Future<Output = Result<Option<Statement>, BoxError>> + Send {
        async { Ok(None) }
    }

    /// Runs a statement that ends another session, without preparing it. It should not wait for a connection of the pool.
    fn kill(&self, statement: Statement) -> impl Future<Output = Result<(), BoxError>> + Send {
        async { self.execute(statement).await.map(drop) }
    }

    /// Runs statements that are separated by semicolons, without preparing them, and returns `true`. The worker names its
    /// transactions this way, and on MySQL ends them. The default returns `false`, and the locks of a lost node then stay.
    fn run_script(
        &self,
        _transaction: &mut Self::Transaction,
        _script: String,
    ) -> impl Future<Output = Result<bool, BoxError>> + Send {
        async { Ok(false) }
    }

    /// Claims on MySQL. On the same connection, it runs `name` before the transaction and `unname` after it. A connection must
    /// never return to the pool in between. The default only claims.
    fn claim_named(
        &self,
        statements: Vec<Statement>,
        _name: String,
        _unname: String,
    ) -> impl Future<Output = Result<Vec<ClaimedMessage>, BoxError>> + Send {
        self.claim(statements)
    }

    /// Runs the statement `evict` or `gone` and returns its one column, which is text. With the default, this worker ends no
    /// sessions, and renews the lease of a handler whose session is gone.
    fn lost_sessions(&self, _evict: Statement) -> impl Future<Output = Result<Vec<String>, BoxError>> + Send {
        async { Ok(Vec::new()) }
    }

    /// Closes the pool's idle connections. The worker calls it when a statement has got no response, as after a fail-over. It
    /// has dropped that statement's future, which should close its connection too.
    fn close_idle(&self) {}

    /// Commits.
    fn commit(&self, transaction: Self::Transaction) -> impl Future<Output = Result<(), BoxError>> + Send;

    /// Rolls back.
    fn rollback(&self, transaction: Self::Transaction) -> impl Future<Output = Result<(), BoxError>> + Send;
}

/// A row of [`InboxDatabase::claim`]. Each field is the column of its name.
#[derive(Debug, Clone)]
#[expect(missing_docs, reason = "the names say it")]
pub struct ClaimedMessage {
    pub id: String,
    pub source: String,
    pub idempotency_key: String,
    pub aggregate_id: Option<String>,
    pub event_type: Option<String>,
    pub payload: String,
    pub headers: String,
    pub correlation_id: Option<String>,
    pub trace_parent: Option<String>,
    pub created_at: String,
    pub attempt: i64,
    pub crashes: i64,
    pub claim_token: String,
}

/// A connection with an open transaction that [`publish`](crate::publish) can write to.
pub trait OutboxConnection: Send {
    /// The kind of the database.
    const DIALECT: Dialect;

    /// Runs a statement in this transaction.
    fn execute(&mut self, statement: Statement) -> impl Future<Output = Result<(), BoxError>> + Send;
}
