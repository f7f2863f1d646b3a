"""Keeps async code on the handler's connection. Django has one connection for each thread."""

import asyncio
import re
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

from asgiref.sync import async_to_sync
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.signals import connection_created

from .._errors import AttemptError
from .._message import Message

handler_connection: ContextVar[BaseDatabaseWrapper | None] = ContextVar("queuebox_connection", default=None)


def to_blocking(handler: Callable[[Message, Any], Any]) -> Callable[[Message, Any], object]:
    """Under `async_to_sync`, Django's async methods run their queries in the calling thread."""

    async def run(message: Message, tx: Any) -> None:
        task = asyncio.ensure_future(handler(message, tx))
        while not task.done() and not message.cancelled.is_set():
            await asyncio.wait([task], timeout=0.1)
        task.cancel()
        await task

    return lambda message, tx: async_to_sync(run)(message, tx)


def _refuse_stray_write(execute: Callable[..., Any], sql: str, params: Any, many: bool, context: dict[str, Any]) -> Any:
    own, used = handler_connection.get(), context["connection"]
    if own and used is not own and used.alias == own.alias and re.match(r"(?i)\s*(INSERT|UPDATE|DELETE)\b", str(sql)):
        raise AttemptError(
            "would write on another connection: make the handler async, instead of asyncio.run or a thread"
        )
    return execute(sql, params, many, context)


def _watch(connection: BaseDatabaseWrapper, **_: object) -> None:
    if _refuse_stray_write not in connection.execute_wrappers:
        # Django removes a temporary wrapper from the end.
        connection.execute_wrappers.insert(0, _refuse_stray_write)


def watch_new_connections() -> None:
    connection_created.connect(_watch)
