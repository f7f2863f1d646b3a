"""Watches the connections that a handler takes from the worker's pool of psycopg, for stray writes."""

import inspect
from collections.abc import Callable
from typing import Any

from psycopg.sql import Composable

from ._strays import check_statement, is_in_handler


def watch_pool(pool: Any) -> None:
    getconn = pool.getconn
    if hasattr(getconn, "is_watched"):
        return

    def blocking(*arguments: Any, **named: Any) -> Any:
        return _watch(pool, getconn(*arguments, **named))

    async def waiting(*arguments: Any, **named: Any) -> Any:
        return _watch(pool, await getconn(*arguments, **named))

    pool.getconn = waiting if inspect.iscoroutinefunction(getconn) else blocking
    pool.getconn.is_watched = True


def _watch(pool: object, connection: Any) -> Any:
    base = connection.cursor_factory
    if not is_in_handler() or hasattr(base, "is_watched"):
        return connection

    def checked(name: str) -> Callable[..., Any]:
        def call(cursor: Any, query: object, *arguments: Any, **named: Any) -> Any:
            text = query.as_string(cursor) if isinstance(query, Composable) else query
            check_statement(pool, cursor.connection.pgconn, text)
            return getattr(base, name)(cursor, query, *arguments, **named)

        return call

    methods = {name: checked(name) for name in ("execute", "executemany", "copy")}
    connection.cursor_factory = type(base.__name__, (base,), {"is_watched": True, **methods})
    return connection
