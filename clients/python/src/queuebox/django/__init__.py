"""QueueBox with Django. Add `queuebox.django` to `INSTALLED_APPS` for the command `queuebox_worker`."""

import threading
import time
import warnings
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing
from typing import Any, cast
from uuid import UUID

from asgiref.sync import sync_to_async
from django.conf import settings as project_settings
from django.db import connections, transaction
from django.db.backends.base.base import BaseDatabaseWrapper

from .._database import Adapter, Database, Result, Row, Transaction
from .._deadlines import watch_checks, watch_connection
from .._errors import AttemptError
from .._outbox import OutboxMessage, insert
from .._sessions import close_psycopg, cut_socket
from .._sql import dialect_of, pyformat
from .._trace_column import TraceColumn
from ._async import handler_connection, to_blocking, watch_new_connections

__all__ = ["apublish", "from_django", "publish"]


def from_django(using: str = "default") -> Database[BaseDatabaseWrapper]:
    """Handlers run inside `atomic(using)`, so your models write in the worker's transaction. They get its connection."""
    return Database(_Adapter(using))


def publish(message: OutboxMessage, *, using: str = "default") -> UUID:
    """Writes a message to the outbox in the current transaction, and returns its id."""
    connection = connections[using]
    if connection.get_autocommit():
        raise transaction.TransactionManagementError("publish needs a transaction: call it inside atomic()")
    blocks = cast(Any, connection).atomic_blocks
    if blocks and all(getattr(block, "_from_testcase", False) for block in blocks):
        warnings.warn("publish has only the test's transaction, and fails without it: add atomic()", RuntimeWarning, 2)
    dialect, schema = dialect_of(connection.vendor), _default_schema() if message.schema is None else message.schema
    trace = TraceColumn(connection, dialect, schema)
    with connection.cursor() as cursor:
        if check := trace.check():
            cursor.execute(check)
            trace.record(cursor.fetchone())
        message_id, sql, values = insert(dialect, message, schema, trace.value())
        cursor.execute(pyformat(sql), values)
    return message_id


async def apublish(message: OutboxMessage, *, using: str = "default") -> UUID:
    """Like `publish`, for an async handler."""
    return await sync_to_async(publish)(message, using=using)


def _default_schema() -> str | None:
    return getattr(project_settings, "QUEUEBOX_SCHEMA", None)


def _refuse_to_connect() -> None:
    raise AttemptError("cannot connect again inside a handler: let it fail, and the message is tried again")


class _Transaction(Transaction[BaseDatabaseWrapper]):
    def __init__(self, connection: BaseDatabaseWrapper) -> None:
        self._connection, self.driver = connection, connection.connection
        self._is_discarded = False

    async def execute(self, sql: str, parameters: Row | None = None) -> Result:
        # Django's own cursor refuses statements after a model has failed to save.
        with self._connection.wrap_database_errors, closing(self._connection.cursor().cursor) as cursor:
            cursor.execute(pyformat(sql), parameters or {})
            names = [column[0] for column in cursor.description or []]
            rows = cursor.fetchall() if names else []
            return Result([dict(zip(names, row, strict=True)) for row in rows], cursor.rowcount)

    @asynccontextmanager
    async def for_handler(self) -> AsyncIterator[BaseDatabaseWrapper]:
        self._connection.on_commit(self._after_commit)
        token = handler_connection.set(self._connection)
        # A new connection would commit each write at once.
        vars(self._connection)["connect"] = _refuse_to_connect
        # Django's `execute_wrapper` would remove the last wrapper, which may be one that the handler has added.
        self._connection.execute_wrappers.insert(0, self._execute_for_handler)
        try:
            yield self._connection
        finally:
            self._connection.execute_wrappers.remove(self._execute_for_handler)
            del vars(self._connection)["connect"]
            handler_connection.reset(token)
        if self._connection.get_rollback():
            raise AttemptError("left the transaction marked for rollback: catch database errors around an atomic()")

    def _execute_for_handler(self, execute: Callable[..., Any], *arguments: Any) -> Any:
        self.refuse_if_cancelled()
        return execute(*arguments)

    async def discard(self) -> None:
        self._is_discarded = True
        self.last_statement = None
        if pool := getattr(self._connection, "pool", None):
            close_psycopg(self.driver)
            pool.putconn(self.driver)

    def finish(self) -> None:
        """Leaves the connection as its next user expects it, after the end of the transaction."""
        try:
            if self._connection.connection is self.driver:
                self._reset_connection()
        finally:
            self.last_statement = None

    def _reset_connection(self) -> None:
        if self._is_discarded and self._connection.vendor == "sqlite":
            # Django never closes a database that is in memory.
            self.driver.execute("PRAGMA query_only = OFF")
        elif self._is_discarded:
            self._connection.close()
        elif statement := self.last_statement:
            try:
                with closing(self.driver.cursor()) as cursor:
                    cursor.execute(pyformat(statement[0]), statement[1])
            except Exception:  # noqa: BLE001 - Each driver has errors of its own.
                self._connection.close()

    def _after_commit(self) -> None:
        """Runs before the hooks of the handler, which are other work of the session."""
        self.committed_at = time.monotonic()
        self.finish()


class _Adapter(Adapter[BaseDatabaseWrapper]):
    runs_hooks = True

    def __init__(self, using: str) -> None:
        if using not in connections:
            raise ValueError(f"database: unsupported value {using!r}: must be one of {', '.join(connections)}")
        settings = connections[using].settings_dict
        if not settings["AUTOCOMMIT"]:
            raise ValueError("database: AUTOCOMMIT must be on, or atomic() commits nothing")
        self.dialect, self._using, self._thread = dialect_of(connections[using].vendor), using, threading.local()
        self.origin = using
        self._driver = cast(Any, connections[using]).Database
        self.can_listen = self._driver.__name__ == "psycopg"
        self._pool = getattr(connections[using], "pool", None)
        self.connections = self._pool.max_size if self._pool else None
        self.default_schema = _default_schema()
        # Without a pool, each thread keeps its connection. These are the ones that are not in use.
        self._idle: dict[int, Any] = {}
        watch_checks(self._pool, "_check")
        watch_new_connections()

    async def close_idle(self) -> None:
        if self._pool and hasattr(self._pool, "drain"):
            self._pool.drain()
        for thread in list(self._idle):
            cut_socket(self._idle.pop(thread, None))

    @asynccontextmanager
    async def begin(self) -> AsyncIterator[_Transaction]:
        # Django looks after connections between requests, and a worker has none.
        was_idle = time.monotonic() - getattr(self._thread, "last_used", 0) > 1
        for other in connections.all(initialized_only=True):
            if other.alias != self._using:
                other.close_if_unusable_or_obsolete()
        connection = connections[self._using]
        was_cut = self._idle.pop(threading.get_ident(), None) is None
        watch_connection(connection.connection)
        if connection.connection and (was_idle or was_cut or connection.errors_occurred) and not connection.is_usable():
            connection.close()
        connection.ensure_connection()
        watch_connection(connection.connection)
        tx = None
        try:
            with transaction.atomic(self._using):
                tx = _Transaction(connection)
                yield tx
        finally:
            if tx:
                tx.finish()
            self._thread.last_used = time.monotonic()
            if self._pool:
                connection.close()
            else:
                self._idle[threading.get_ident()] = connection.connection

    @asynccontextmanager
    async def connect_outside_pool(self) -> AsyncIterator[Any]:
        with self._driver.connect(**connections[self._using].get_connection_params(), autocommit=True) as connection:
            yield connection

    @asynccontextmanager
    async def begin_for_caller(self) -> AsyncIterator[_Transaction]:
        with transaction.atomic(self._using):
            yield _Transaction(connections[self._using])

    def to_blocking(self, handler: Callable[[Any, Any], Any]) -> Callable[[Any, Any], object]:
        return to_blocking(handler)

    def check_caller(self) -> None:
        if connections[self._using].in_atomic_block:
            raise transaction.TransactionManagementError(
                "a worker cannot see the open transaction of its caller: in a test, use TransactionTestCase"
            )

    def leave_thread(self) -> None:
        self._idle.pop(threading.get_ident(), None)
        connections.close_all()
