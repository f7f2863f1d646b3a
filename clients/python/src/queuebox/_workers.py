"""The workers for threads and for asyncio."""

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager, closing, suppress
from dataclasses import replace
from typing import Any

from ._attempt import Handler
from ._database import Adapter, AsyncDatabase, Database
from ._dispatcher import Dispatcher
from ._errors import AttemptError
from ._inbox import Inbox
from ._mark import Naming
from ._message import Message
from ._options import Options
from ._rivals import without_rival
from ._threads import Threads


class InboxWorker[Tx]:
    """Handles the messages of one source in threads.

    A handler gets a message and a transaction. The worker commits that together with the mark that the message is
    done, and rolls it back if the handler raises an exception.
    """

    def __init__(self, database: Database[Tx], options: Options) -> None:
        if not isinstance(database, Database):
            raise TypeError("database: must come from from_django, from_sessionmaker or from_pool")
        self._runner = Runner(database._adapter, options)

    def run(self, handler: Callable[[Message, Tx], object]) -> None:
        """Handles messages until `stop` is called and the running attempts have ended."""
        with self._runner.without_rival(handler):
            self._run(handler, only_due=False)

    def handle_due(self, handler: Callable[[Message, Tx], object]) -> int:
        """Handles messages until none is due, for tests. Returns their number, or raises the first failure."""
        return self._run(handler, only_due=True)

    def stop(self) -> None:
        """Ends the current or else the next `run`, without waiting. Other threads and signal handlers may call it."""
        self._runner.stop()

    def problem(self) -> str | None:
        """Says why the worker gets no messages, for a health check. It is `None` while all is well."""
        return self._runner.problem()

    def _run(self, handler: Callable[[Message, Tx], object], *, only_due: bool) -> int:
        check_handler(handler)
        if inspect.iscoroutinefunction(handler):
            handler = self._runner.adapter.to_blocking(handler)

        async def call(message: Message, tx: Tx) -> None:
            result = handler(message, tx)
            if inspect.isawaitable(result) or inspect.isgenerator(result):
                raise AttemptError("returned an awaitable or a generator, which InboxWorker does not run")

        self._runner.adapter.check_caller()
        with closing(Threads(self._runner.adapter.leave_thread)) as threads:
            return asyncio.run(self._runner.run(call, threads, only_due=only_due))


class AsyncInboxWorker[Tx]:
    """Like `InboxWorker`, but handles messages in tasks of the running event loop."""

    def __init__(self, database: AsyncDatabase[Tx], options: Options) -> None:
        if not isinstance(database, AsyncDatabase):
            raise TypeError("database: must come from from_async_sessionmaker or from_async_pool")
        self._runner = Runner(database._adapter, options)

    async def run(self, handler: Callable[[Message, Tx], Awaitable[object]]) -> None:
        """Handles messages until `stop` is called or the task is cancelled, and the running attempts have ended."""
        with self._runner.without_rival(handler):
            await self._runner.run(handler, None, only_due=False)

    async def handle_due(self, handler: Callable[[Message, Tx], Awaitable[object]]) -> int:
        """Handles messages until none is due, for tests. Returns their number, or raises the first failure."""
        return await self._runner.run(handler, None, only_due=True)

    def stop(self) -> None:
        """Ends the current or else the next `run`, without waiting. Other threads and signal handlers may call it."""
        self._runner.stop()

    def problem(self) -> str | None:
        """Says why the worker gets no messages, for a health check. It is `None` while all is well."""
        return self._runner.problem()


def check_handler(handler: Callable[..., object]) -> None:
    try:
        inspect.signature(handler, follow_wrapped=False).bind(None, None)
    except TypeError:
        raise TypeError("handler: must be a function that takes a message and a transaction") from None


class Runner:
    """What both workers share."""

    def __init__(self, adapter: Adapter[Any], options: Options) -> None:
        if adapter.dialect == "sqlite":
            if options.max_concurrency > 1:
                raise ValueError("max_concurrency: must be 1 on SQLite, which has one writer at a time")
        elif adapter.connections and options.max_concurrency >= adapter.connections:
            raise ValueError(f"max_concurrency: must be less than the {adapter.connections} connections of the pool")
        self.adapter, self._options = adapter, replace(options, schema=options.schema or adapter.default_schema)
        self._dispatcher: Dispatcher | None = None
        self._is_stopped = False
        self._naming = Naming()
        self._wake: Callable[[], object] | None = None

    def without_rival(self, handler: Callable[..., object]) -> AbstractContextManager[None]:
        return without_rival(self.adapter.origin, self._options, handler)

    async def run(self, handler: Handler, threads: Threads | None, *, only_due: bool) -> int:
        if self._wake:
            raise RuntimeError("the worker is already running")
        inbox, loop = Inbox(self.adapter, self._options, threads, self._naming), asyncio.get_running_loop()
        self._dispatcher = dispatcher = Dispatcher(inbox, handler, lambda: self._is_stopped, only_due=only_due)
        self._wake = lambda: loop.call_soon_threadsafe(dispatcher.wake.set)
        running = asyncio.create_task(dispatcher.run())
        try:
            return await asyncio.shield(running)
        except asyncio.CancelledError:
            # A claim that is cancelled halfway would leave its messages behind, as a crash does.
            self.stop()
            await running
            raise
        finally:
            self._wake, self._dispatcher, self._is_stopped = None, None, False

    def problem(self) -> str | None:
        return dispatcher.problem() if (dispatcher := self._dispatcher) else "the worker is not running"

    def stop(self) -> None:
        self._is_stopped = True
        if wake := self._wake:
            with suppress(RuntimeError):  # The event loop has just ended.
                wake()
