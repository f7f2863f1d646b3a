"""QueueBox with SQLAlchemy 2.0.43 or later."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from functools import lru_cache
from typing import TYPE_CHECKING, Any
from uuid import UUID

from sqlalchemy import Connection, Engine, QueuePool, event, text
from sqlalchemy.orm import Session, scoped_session, sessionmaker

from ._database import Adapter, AsyncDatabase, Database, Result, Row, Transaction
from ._deadlines import watch_checks, watch_connection
from ._errors import AttemptError, refuse_late_call
from ._outbox import OutboxMessage, insert
from ._sql import dialect_of
from ._strays import check_statement, refuse_stray_writes
from ._trace_column import TraceColumn

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncConnection, AsyncSession, async_sessionmaker

__all__ = ["from_async_sessionmaker", "from_sessionmaker", "publish", "publish_async"]

_text = lru_cache(text)


def from_sessionmaker[S: Session](sessions: sessionmaker[S]) -> Database[S]:
    """Handlers get a session in the worker's transaction. Its `commit` and `rollback` only end a savepoint."""
    return Database(_Adapter(sessions, getattr(sessions, "kw", {}).get("bind")))


def from_async_sessionmaker[S: AsyncSession](sessions: async_sessionmaker[S]) -> AsyncDatabase[S]:
    """Handlers get a session in the worker's transaction. Its `commit` and `rollback` only end a savepoint."""
    engine = getattr(sessions, "kw", {}).get("bind")
    return AsyncDatabase(_AsyncAdapter(sessions, getattr(engine, "sync_engine", None)))


def publish(tx: Session | scoped_session[Any] | Connection, message: OutboxMessage) -> UUID:
    """Writes a message to the outbox in your transaction, and returns its id."""
    if isinstance(tx, Session | scoped_session):
        # Messages of a key are in order only if the row that they are about is locked first.
        tx.flush()
        tx = tx.connection()
    if not isinstance(tx, Connection):
        raise TypeError("tx: must be a Session or a Connection; for their async forms, await publish_async")
    if _commits_each_statement(tx):
        raise RuntimeError("publish needs a transaction: use an isolation level other than AUTOCOMMIT")
    dialect = dialect_of(tx.dialect.name)
    trace = TraceColumn(tx.engine, dialect, message.schema)
    if check := trace.check():
        trace.record(tx.execute(_text(check)).first())
    message_id, sql, values = insert(dialect, message, message.schema, trace.value())
    tx.execute(_text(sql), values)
    return message_id


async def publish_async(tx: AsyncSession | AsyncConnection, message: OutboxMessage) -> UUID:
    """Writes a message to the outbox in your transaction, and returns its id."""
    return await tx.run_sync(publish, message)


def _commits_each_statement(connection: Connection) -> bool:
    pooled: Any = connection.connection
    if connection.dialect.name == "sqlite" and pooled.driver_connection.in_transaction:
        return False
    return connection.dialect.detect_autocommit_setting(pooled.dbapi_connection)


def _begin(connection: Connection) -> Any:
    """Begins a transaction in the database, whatever the engine's settings are. Returns the driver's connection."""
    driver: Any = connection.connection.driver_connection
    watch_connection(driver)
    is_sqlite = connection.dialect.name == "sqlite"
    if not is_sqlite and _commits_each_statement(connection):
        connection.execution_options(isolation_level="READ COMMITTED")
    connection.begin()
    if is_sqlite and not driver.in_transaction:
        connection.exec_driver_sql("BEGIN IMMEDIATE")
    return driver


def _detach(connection: Connection) -> Any:
    driver = connection.connection.driver_connection
    watch_connection(driver)
    connection.execution_options(isolation_level="AUTOCOMMIT")
    connection.detach()
    return driver


def _execute(connection: Connection, sql: str, parameters: Row | None) -> Result:
    result = connection.execute(_text(sql), parameters)
    return Result([row._asdict() for row in result], 0) if result.returns_rows else Result([], result.rowcount)


@contextmanager
def _pin(session: Session, connection: Connection) -> Iterator[None]:
    """Keeps a session class with its own `get_bind`, as for read replicas, in the worker's transaction.

    It also keeps a handler from losing its changes by closing the session.
    """
    choose = session.get_bind

    def get_bind(*arguments: Any, **named: Any) -> Connection:
        if choose(*arguments, **named) not in (connection, connection.engine):
            raise AttemptError("would use another connection: let get_bind of the session return the worker's engine")
        return connection

    def close() -> None:
        if handler.has_open_writes or session.new or session.dirty or session.deleted:
            raise AttemptError("closed its session, which would discard its changes: leave it open, or commit first")
        type(session).close(session)

    if type(session).get_bind is not Session.get_bind:
        vars(session)["get_bind"] = get_bind
    vars(session)["close"] = close
    try:
        with refuse_stray_writes(connection.engine.url, connection) as handler:
            yield
    finally:
        del vars(session)["close"]
        # Each query and each flush asks for its connection.
        vars(session)["get_bind"] = refuse_late_call


@event.listens_for(Session, "transient_to_pending")
def _check_addition(session: Session, _instance: object) -> None:
    """Refuses an object in another session at once, because the handler may never flush that."""
    if isinstance(session.bind, Engine):
        check_statement(session.bind.url, session.bind, "INSERT")


def _check_statement(connection: Connection, _cursor: object, sql: str, *_: object) -> None:
    check_statement(connection.engine.url, connection, sql)


def _finish(connection: Connection, tx: _Transaction) -> None:
    """Runs the last statement of a transaction, after its end."""
    if not tx.last_statement or connection.invalidated:
        return
    sql, parameters = tx.last_statement
    try:
        connection.rollback()
        _execute(connection, sql, parameters)
    except BaseException as error:
        connection.invalidate()
        if not isinstance(error, Exception):
            raise


class _Transaction(Transaction[Any]):
    """A session is closed after its connection. Its own rollback would hide the handler's error, or a deadlock."""

    def __init__(self, sessions: Any, connection: Any, driver: Any, afterwards: AsyncExitStack) -> None:
        self._sessions, self._connection, self.driver, self._afterwards = sessions, connection, driver, afterwards

    async def execute(self, sql: str, parameters: Row | None = None) -> Result:
        return _execute(self._connection, sql, parameters)

    @asynccontextmanager
    async def for_handler(self) -> AsyncIterator[Any]:
        if self._connection.dialect.name == "sqlite":
            event.listen(self._connection, "before_cursor_execute", self.refuse_if_cancelled)
        session = self._sessions(bind=self._connection, join_transaction_mode="create_savepoint")
        with _pin(session, self._connection):
            yield self._afterwards.enter_context(session)
            session.commit()

    async def discard(self) -> None:
        self.last_statement = None
        connection = getattr(self._connection, "sync_connection", self._connection)
        if not connection.invalidated:
            connection.detach()


class _AsyncTransaction(_Transaction):
    async def execute(self, sql: str, parameters: Row | None = None) -> Result:
        result: Result = await self._connection.run_sync(_execute, sql, parameters)
        return result

    def preparer(self) -> object:
        if self._connection.dialect.driver == "asyncpg":
            return self._connection.sync_connection.connection.dbapi_connection
        return self.driver

    @asynccontextmanager
    async def for_handler(self) -> AsyncIterator[Any]:
        session = self._sessions(bind=self._connection, join_transaction_mode="create_savepoint")
        with _pin(session.sync_session, self._connection.sync_connection):
            yield await self._afterwards.enter_async_context(session)
            await session.commit()


class _Adapter(Adapter[Any]):
    def __init__(self, sessions: Any, engine: object) -> None:
        # With `binds`, a session would write on other connections than the worker's.
        if not isinstance(engine, Engine) or sessions.kw.get("binds"):
            raise TypeError("sessions: must be bound to one engine, which is async only for from_async_sessionmaker")
        if not hasattr(engine.dialect, "detect_autocommit_setting"):
            raise RuntimeError("QueueBox needs SQLAlchemy 2.0.43 or later")
        self.dialect, self._sessions = dialect_of(engine.dialect.name), sessions
        self.can_listen = engine.dialect.driver in ("psycopg", "asyncpg")
        if isinstance(engine.pool, QueuePool) and (overflow := getattr(engine.pool, "_max_overflow", -1)) >= 0:
            self.connections = engine.pool.size() + overflow
        self._engine = engine
        self.origin = engine
        watch_checks(engine.dialect, "do_ping")
        if not event.contains(engine, "before_cursor_execute", _check_statement):
            event.listen(engine, "before_cursor_execute", _check_statement)

    async def close_idle(self) -> None:
        # SQLAlchemy does this itself when a connection breaks. Unlike `dispose`, it waits for no silent connection.
        pool: Any = self._engine.pool
        pool._invalidate(None)

    @asynccontextmanager
    async def begin(self) -> AsyncIterator[_Transaction]:
        async with AsyncExitStack() as afterwards:
            with self._sessions.kw["bind"].connect() as connection:
                tx = _Transaction(self._sessions, connection, _begin(connection), afterwards)
                try:
                    yield tx
                    connection.commit()
                finally:
                    _finish(connection, tx)

    @asynccontextmanager
    async def connect_outside_pool(self) -> AsyncIterator[Any]:
        with self._sessions.kw["bind"].connect() as connection:
            yield _detach(connection)


class _AsyncAdapter(_Adapter):
    @asynccontextmanager
    async def begin(self) -> AsyncIterator[_Transaction]:
        async with AsyncExitStack() as afterwards, self._sessions.kw["bind"].connect() as connection:
            tx = _AsyncTransaction(self._sessions, connection, await connection.run_sync(_begin), afterwards)
            try:
                yield tx
                await connection.commit()
            finally:
                if tx.last_statement:
                    await connection.run_sync(_finish, tx)

    @asynccontextmanager
    async def connect_outside_pool(self) -> AsyncIterator[Any]:
        async with self._sessions.kw["bind"].connect() as connection:
            yield await connection.run_sync(_detach)
