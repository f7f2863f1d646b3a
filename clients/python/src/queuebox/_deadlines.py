"""Closes connections on which the worker's own statements get no response, as after a fail-over."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from ._database import Transaction
from ._sessions import cut_socket

# Ticks count instead of the time, so that a process that was blocked first reads what has arrived.
TICKS_PER_LEASE = 10


class Deadline:
    """Limits one use of a connection to a lease. Its user may be another thread than that of the event loop."""

    def __init__(self) -> None:
        self.driver: Any = None
        self.tx: Transaction[Any] | None = None
        self.ticks = 0
        self._is_paused = False

    @property
    def is_running(self) -> bool:
        # A framework may run hooks after the commit and the worker's last statement.
        is_in_hooks = self.tx and self.tx.committed_at and not self.tx.last_statement
        return not self._is_paused and not is_in_hooks

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Leaves out what may take any time. Afterwards the deadline starts again."""
        self._is_paused = True
        try:
            yield
        finally:
            self.ticks = 0
            self._is_paused = False


_current: ContextVar[Deadline | None] = ContextVar("queuebox_deadline", default=None)


def watch_connection(driver: Any) -> None:
    """Puts a connection under the deadline of the calling code, if that is the worker's."""
    if (deadline := _current.get()) and deadline.is_running:
        deadline.driver = driver


def watch_checks(owner: Any, name: str) -> None:
    """Wraps the function with which a pool checks a connection. That runs before the worker gets the connection."""
    check = getattr(owner, name, None)
    if check is None or hasattr(check, "is_watched"):
        return

    def watched(connection: Any) -> Any:
        watch_connection(getattr(connection, "driver_connection", connection))
        return check(connection)

    vars(watched)["is_watched"] = True
    setattr(owner, name, watched)


class Deadlines:
    def __init__(self, lease: float, on_silence: Callable[[], object]) -> None:
        self._lease, self._on_silence = lease, on_silence
        self._open: set[Deadline] = set()

    @contextmanager
    def apply(self, deadline: Deadline) -> Iterator[Deadline]:
        self._open.add(deadline)
        token = _current.set(deadline)
        try:
            yield deadline
        finally:
            self._open.discard(deadline)
            deadline.driver = None
            _current.reset(token)

    def expire(self, deadline: Deadline) -> None:
        deadline.ticks = 0
        if (driver := deadline.driver) is not None:
            deadline.driver = None
            cut_socket(driver)
            self._on_silence()

    async def enforce(self) -> None:
        """Runs until it is cancelled, and then closes the connections that still hang."""
        try:
            while True:
                await asyncio.sleep(self._lease / TICKS_PER_LEASE)
                for deadline in self._running():
                    deadline.ticks += 1
                    if deadline.ticks > TICKS_PER_LEASE:
                        self.expire(deadline)
        finally:
            for deadline in self._running():
                if deadline.ticks > 1:
                    cut_socket(deadline.driver)

    def _running(self) -> list[Deadline]:
        return [deadline for deadline in self._open.copy() if deadline.is_running]
