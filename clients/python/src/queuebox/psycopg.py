"""QueueBox with psycopg 3. Workers also need `psycopg_pool`."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from typing import TYPE_CHECKING, Any
from uuid import UUID

from psycopg import AsyncConnection, AsyncCursor, Connection, Cursor
from psycopg.pq import TransactionStatus
from psycopg.rows import dict_row

from ._database import Adapter, AsyncDatabase, Database, Result, Row, Transaction, result_of
from ._errors import AttemptError
from ._outbox import OutboxMessage, insert
from ._sql import pyformat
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
    trace = TraceColumn(tx, "postgresql", message.schema)
    if check := trace.check():
        trace.record(Cursor(tx, row_factory=dict_row).execute(check).fetchone())
    message_id, sql, values = insert("postgresql", message, message.schema, trace.value())
    Cursor(tx).execute(pyformat(sql), values)
    return message_id


async def publish_async(tx: AsyncConnection[Any], message: OutboxMessage) -> UUID:
    """Writes a message to the outbox in your transaction, and returns its id."""
    _require_transaction(tx)
    trace = TraceColumn(tx, "postgresql", message.schema)
    if check := trace.check():
        trace.record(await (await AsyncCursor(tx, row_factory=dict_row).execute(check)).fetchone())
    message_id, sql, values = insert("postgresql", message, message.schema, trace.value())
    await AsyncCursor(tx).execute(pyformat(sql), values)
    return message_id


def _require_transaction(tx: Connection[Any] | AsyncConnection[Any]) -> None:
    if tx.autocommit and tx.info.transaction_status == TransactionStatus.IDLE:
        raise RuntimeError("publish needs a transaction: call it inside transaction()")


class _Transaction(Transaction[Connection[Any]]):
    def __init__(self, connection: Connection[Any]) -> None:
        self.driver, self._cursor = connection, Cursor(connection, row_factory=dict_row)

    async def execute(self, sql: str, parameters: Row | None = None) -> Result:
        cursor = self._cursor.execute(pyformat(sql), parameters or {})
        return Result([] if cursor.rownumber is None else list(cursor.fetchall()), cursor.rowcount)

    def for_handler(self) -> nullcontext[Connection[Any]]:
        return nullcontext(self.driver)


class _AsyncTransaction(Transaction[AsyncConnection[Any]]):
    def __init__(self, connection: AsyncConnection[Any]) -> None:
        self.driver, self._cursor = connection, AsyncCursor(connection, row_factory=dict_row)

    async def execute(self, sql: str, parameters: Row | None = None) -> Result:
        cursor = await self._cursor.execute(pyformat(sql), parameters or {})
        return Result([] if cursor.rownumber is None else list(await cursor.fetchall()), cursor.rowcount)

    def for_handler(self) -> nullcontext[AsyncConnection[Any]]:
        return nullcontext(self.driver)


class _Adapter(Adapter[Connection[Any]]):
    def __init__(self, pool: ConnectionPool[Any]) -> None:
        self.dialect, self.can_listen, self.connections, self._pool = "postgresql", True, pool.max_size, pool

    @asynccontextmanager
    async def begin(self) -> AsyncIterator[_Transaction]:
        with self._pool.connection() as connection, connection.transaction():
            yield _Transaction(connection)
            return
        raise AttemptError("raised psycopg.Rollback")

    @asynccontextmanager
    async def connect_outside_pool(self) -> AsyncIterator[Any]:
        with self._pool.connection_class.connect(**await _settings(self._pool)) as connection:
            yield connection


class _AsyncAdapter(Adapter[AsyncConnection[Any]]):
    def __init__(self, pool: AsyncConnectionPool[Any]) -> None:
        self.dialect, self.can_listen, self.connections, self._pool = "postgresql", True, pool.max_size, pool

    @asynccontextmanager
    async def begin(self) -> AsyncIterator[_AsyncTransaction]:
        async with self._pool.connection() as connection, connection.transaction():
            yield _AsyncTransaction(connection)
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
