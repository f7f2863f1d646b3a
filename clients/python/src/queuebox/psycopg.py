"""QueueBox with psycopg 3. Workers also need `psycopg_pool`."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, suppress
from typing import TYPE_CHECKING, Any
from uuid import UUID

from psycopg import AsyncConnection, AsyncCursor, Connection, Cursor
from psycopg.pq import TransactionStatus
from psycopg.rows import dict_row

from ._borrowed import watch_pool
from ._database import Adapter, AsyncDatabase, Database, Result, Row, Transaction, result_of
from ._deadlines import watch_checks, watch_connection
from ._errors import AttemptError
from ._outbox import OutboxMessage, insert
from ._sessions import close_psycopg, cut_socket
from ._sql import pyformat
from ._stand_in import stand_in
from ._strays import refuse_stray_writes
from ._trace_column import TraceColumn

if TYPE_CHECKING:
    from psycopg_pool import AsyncConnectionPool, ConnectionPool

__all__ = ["from_async_pool", "from_pool", "publish", "publish_async"]


def from_pool(pool: ConnectionPool[Any]) -> Database[Connection[Any]]:
    """Handlers get a connection of the pool, inside `transaction()`."""
    if not hasattr(pool, "getconn") or not hasattr(pool, "__enter__"):
        raise TypeError("pool: must be a ConnectionPool")
    return Database(_Adapter(pool))


def from_async_pool(pool: AsyncConnectionPool[Any]) -> AsyncDatabase[AsyncConnection[Any]]:
    """Handlers get a connection of the pool, inside `transaction()`."""
    if not hasattr(pool, "getconn") or not hasattr(pool, "__aenter__"):
        raise TypeError("pool: must be an AsyncConnectionPool")
    return AsyncDatabase(_AsyncAdapter(pool))


def publish(tx: Connection[Any], message: OutboxMessage) -> UUID:
    """Writes a message to the outbox in your transaction, and returns its id."""
    if not isinstance(tx, Connection):
        raise TypeError("tx: must be a Connection; for an AsyncConnection, await publish_async")
    _require_transaction(tx)
    # A connection and its stand-ins have the same adapters.
    trace = TraceColumn(tx.adapters, "postgresql", message.schema)
    if check := trace.check():
        trace.record(Cursor(tx, row_factory=dict_row).execute(check).fetchone())
    message_id, sql, values = insert("postgresql", message, message.schema, trace.value())
    Cursor(tx).execute(pyformat(sql), values)
    return message_id


async def publish_async(tx: AsyncConnection[Any], message: OutboxMessage) -> UUID:
    """Writes a message to the outbox in your transaction, and returns its id."""
    _require_transaction(tx)
    trace = TraceColumn(tx.adapters, "postgresql", message.schema)
    if check := trace.check():
        trace.record(await (await AsyncCursor(tx, row_factory=dict_row).execute(check)).fetchone())
    message_id, sql, values = insert("postgresql", message, message.schema, trace.value())
    await AsyncCursor(tx).execute(pyformat(sql), values)
    return message_id


def _require_transaction(tx: Connection[Any] | AsyncConnection[Any]) -> None:
    if tx.autocommit and tx.info.transaction_status == TransactionStatus.IDLE:
        raise RuntimeError("publish needs a transaction: call it inside transaction()")


class _Transaction(Transaction[Connection[Any]]):
    def __init__(self, pool: object, connection: Connection[Any], borrowed: ExitStack) -> None:
        self._pool, self._borrowed = pool, borrowed
        self.driver, self._cursor = connection, Cursor(connection, row_factory=dict_row)

    async def execute(self, sql: str, parameters: Row | None = None) -> Result:
        cursor = self._cursor.execute(pyformat(sql), parameters or {})
        return Result([] if cursor.rownumber is None else list(cursor.fetchall()), cursor.rowcount)

    @asynccontextmanager
    async def for_handler(self) -> AsyncIterator[Connection[Any]]:
        with refuse_stray_writes(self._pool, self.driver.pgconn):
            async with stand_in(self.driver) as given:
                yield given

    async def discard(self) -> None:
        close_psycopg(self.driver)
        self._borrowed.close()


class _AsyncTransaction(Transaction[AsyncConnection[Any]]):
    def __init__(self, pool: object, connection: AsyncConnection[Any], borrowed: AsyncExitStack) -> None:
        self._pool, self._borrowed = pool, borrowed
        self.driver, self._cursor = connection, AsyncCursor(connection, row_factory=dict_row)

    async def execute(self, sql: str, parameters: Row | None = None) -> Result:
        cursor = await self._cursor.execute(pyformat(sql), parameters or {})
        return Result([] if cursor.rownumber is None else list(await cursor.fetchall()), cursor.rowcount)

    @asynccontextmanager
    async def for_handler(self) -> AsyncIterator[AsyncConnection[Any]]:
        with refuse_stray_writes(self._pool, self.driver.pgconn):
            async with stand_in(self.driver) as given:
                yield given

    async def discard(self) -> None:
        cut_socket(self.driver)
        # A query must take its socket out of the event loop before that is closed.
        with suppress(TimeoutError):
            async with asyncio.timeout(1), self.driver.lock:
                pass
        self.driver.pgconn.finish()
        await self._borrowed.aclose()


class _Adapter(Adapter[Connection[Any]]):
    def __init__(self, pool: ConnectionPool[Any]) -> None:
        self.dialect, self.can_listen, self.connections, self._pool = "postgresql", True, pool.max_size, pool
        self.origin = pool
        watch_checks(pool, "_check")
        watch_pool(pool)

    async def close_idle(self) -> None:
        if hasattr(self._pool, "drain"):
            self._pool.drain()

    @asynccontextmanager
    async def begin(self) -> AsyncIterator[_Transaction]:
        with ExitStack() as borrowed:
            connection = borrowed.enter_context(self._pool.connection())
            watch_connection(connection)
            with connection.transaction():
                yield _Transaction(self._pool, connection, borrowed)
                return
        raise AttemptError("raised psycopg.Rollback")

    @asynccontextmanager
    async def connect_outside_pool(self) -> AsyncIterator[Any]:
        with self._pool.connection_class.connect(**await _settings(self._pool)) as connection:
            yield connection


class _AsyncAdapter(Adapter[AsyncConnection[Any]]):
    def __init__(self, pool: AsyncConnectionPool[Any]) -> None:
        self.dialect, self.can_listen, self.connections, self._pool = "postgresql", True, pool.max_size, pool
        self.origin = pool
        watch_checks(pool, "_check")
        watch_pool(pool)

    async def close_idle(self) -> None:
        if hasattr(self._pool, "drain"):
            await self._pool.drain()

    @asynccontextmanager
    async def begin(self) -> AsyncIterator[_AsyncTransaction]:
        async with AsyncExitStack() as borrowed:
            connection = await borrowed.enter_async_context(self._pool.connection())
            watch_connection(connection)
            async with connection.transaction():
                yield _AsyncTransaction(self._pool, connection, borrowed)
                return
        raise AttemptError("raised psycopg.Rollback")

    @asynccontextmanager
    async def connect_outside_pool(self) -> AsyncIterator[Any]:
        async with await self._pool.connection_class.connect(**await _settings(self._pool)) as connection:
            yield connection


async def _settings(pool: Any) -> dict[str, Any]:
    """A pool whose password changes has functions that return its settings."""
    given = [setting() if callable(setting) else setting for setting in (pool.conninfo, pool.kwargs)]
    conninfo, kwargs = [await result_of(setting) for setting in given]
    return {**(kwargs or {}), "conninfo": conninfo, "autocommit": True}
