"""A connection of psycopg for one attempt. The pooled connection itself would work on afterwards."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import cache
from typing import Any

from ._errors import refuse_late_call

# Cursors, savepoints, copies and pipelines all reach the server through `wait` of the connection that has made them.
GUARDED = ("wait", "close", "cancel", "cancel_safe")


@asynccontextmanager
async def stand_in(connection: Any) -> AsyncIterator[Any]:
    """Gives an object that has the type of the connection and shares its state, but fails after this block."""
    given: Any = object.__new__(_subclass(connection.__class__))
    given.__dict__ = connection.__dict__
    given.queuebox_is_open = True
    try:
        yield given
    finally:
        given.queuebox_is_open = False


@cache
def _subclass(base: type) -> type:
    def guard(name: str) -> Callable[..., Any]:
        def call(self: Any, *arguments: Any, **named: Any) -> Any:
            if not self.queuebox_is_open:
                refuse_late_call()
            return getattr(base, name)(self, *arguments, **named)

        return call

    # A slot is not part of the shared state. The connection outlives its stand-in, so that has nothing to clean up.
    own = {"__slots__": ("queuebox_is_open",), "__del__": lambda _: None}
    return type(base.__name__, (base,), {**own, **{name: guard(name) for name in GUARDED}})
