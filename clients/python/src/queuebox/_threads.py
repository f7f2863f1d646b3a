"""Threads for a blocking driver and its handlers."""

import asyncio
import contextvars
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from queue import SimpleQueue
from typing import Any

Job = tuple[Coroutine[Any, Any, Any], contextvars.Context, asyncio.Future[Any]]


class Threads:
    """Starts a thread when none is idle. A thread that hangs in a dead connection therefore holds nothing up.

    A ThreadPoolExecutor would keep the process from exiting then, and cannot close Django's connection of each thread.
    """

    def __init__(self, leave_thread: Callable[[], None]) -> None:
        self._leave_thread = leave_thread
        self._all: dict[SimpleQueue[Job | None], threading.Thread] = {}
        self._idle: list[SimpleQueue[Job | None]] = []

    def run[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Future[T]:
        """Runs a coroutine that never suspends."""
        if not self._idle:
            jobs: SimpleQueue[Job | None] = SimpleQueue()
            self._all[jobs] = threading.Thread(target=self._serve, args=[jobs], name="queuebox", daemon=True)
            self._all[jobs].start()
            self._idle.append(jobs)
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._idle.pop().put((work, contextvars.copy_context(), future))
        return future

    def close(self) -> None:
        for jobs in self._all:
            jobs.put(None)
        for jobs in self._idle:
            self._all[jobs].join()

    def _serve(self, jobs: SimpleQueue[Job | None]) -> None:
        for work, context, future in iter(jobs.get, None):
            try:
                context.run(work.send, None)
            except BaseException as outcome:  # noqa: BLE001 - The future gets it.
                with suppress(RuntimeError):  # The worker has stopped without waiting for this.
                    future.get_loop().call_soon_threadsafe(self._finish, jobs, future, outcome)
        self._leave_thread()

    def _finish(self, jobs: SimpleQueue[Job | None], future: asyncio.Future[Any], outcome: BaseException) -> None:
        self._idle.append(jobs)
        if future.cancelled():
            return
        if isinstance(outcome, StopIteration):
            future.set_result(outcome.value)
        else:
            future.set_exception(outcome)
