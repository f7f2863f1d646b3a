"""Refuses what a handler writes on another connection of the worker's pool, since each attempt would repeat it."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass

from ._errors import AttemptError

WRITE = re.compile(
    r"(\s|--[^\n]*\n|/\*([^*]|\*(?!/))*\*/)*(insert|update|delete|merge|replace|copy\b.*\bfrom\s+stdin"
    r"|with\b.*\b(insert\s+into|delete\s+from|update\s+\S+\s+set))\b",
    re.IGNORECASE | re.DOTALL,
)
REFUSAL = (
    "writes outside of the worker's transaction, so each attempt would repeat that: "
    "write with what the handler gets, or put a write that may repeat into outside_of_transaction()"
)


@dataclass
class Handler:
    pool: object
    connection: object
    is_running: bool = True
    """A task that the handler has started may outlast it."""
    has_open_writes: bool = False
    """It has written on its own connection since the last end of a savepoint."""


_current: ContextVar[Handler | None] = ContextVar("queuebox_handler", default=None)


@contextmanager
def outside_of_transaction() -> Iterator[None]:
    """Lets a handler write with another session or connection. Such a write repeats with each attempt."""
    token = _current.set(None)
    try:
        yield
    finally:
        _current.reset(token)


@contextmanager
def refuse_stray_writes(pool: object, connection: object) -> Iterator[Handler]:
    """Goes around a handler that must write with this connection of the pool."""
    handler = Handler(pool, connection)
    token = _current.set(handler)
    try:
        yield handler
    finally:
        handler.is_running = False
        _current.reset(token)


def is_in_handler() -> bool:
    return _current.get() is not None


def check_statement(pool: object, connection: object, sql: object) -> None:
    handler = _current.get()
    if not handler or not handler.is_running or handler.pool != pool or not isinstance(sql, str):
        return
    if handler.connection is not connection:
        if WRITE.match(sql):
            raise AttemptError(REFUSAL)
    elif sql.startswith(("RELEASE SAVEPOINT", "ROLLBACK TO SAVEPOINT")):
        handler.has_open_writes = False
    elif WRITE.match(sql):
        handler.has_open_writes = True
