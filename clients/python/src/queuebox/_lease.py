"""Keeps a message for its handler. Only the database decides whether a renewal is too late."""

import asyncio
import time
from collections.abc import Callable
from logging import WARNING

from ._database import Row
from ._errors import AttemptError, LostError
from ._inbox import Inbox

TICKS = 3
NOT_RENEWED = (
    "the lease of the message was not renewed in time: "
    "check that the database responds, and that the pool has more connections than max_concurrency"
)


class Lease:
    """Renews three times in each lease. Time in which the process was blocked does not count against it."""

    def __init__(self, inbox: Inbox, row: Row, claimed: float, cancel: Callable[[AttemptError], None]) -> None:
        self._inbox, self._row, self._cancel = inbox, row, cancel
        self._length = inbox.options.lease
        self._renewed = claimed
        self._ticks_since_renewal = 0
        self._renewal: asyncio.Task[None] | None = None
        self._schedule(claimed)

    def is_overdue(self) -> bool:
        """Says whether it may have ended in the database, while the attempt can still get it back."""
        return self._ticks_since_renewal < TICKS and time.monotonic() > self._renewed + self._length

    def was_renewed(self) -> bool:
        """Says whether a renewal has begun."""
        return self._renewal is not None

    def end(self) -> None:
        self._timer.cancel()
        if self._renewal:
            self._renewal.cancel()

    def _schedule(self, last: float) -> None:
        due = last + self._length / TICKS
        self._timer = asyncio.get_running_loop().call_later(due - time.monotonic(), self._tick, due)

    def _tick(self, due: float) -> None:
        now = time.monotonic()
        if now - due < self._length / TICKS:
            self._ticks_since_renewal += 1
        if self._ticks_since_renewal >= TICKS:
            self._cancel(AttemptError(NOT_RENEWED))
            return
        if not self._renewal or self._renewal.done():
            self._renewal = asyncio.create_task(self._renew(now))
        self._schedule(now)

    async def _renew(self, begun: float) -> None:
        try:
            await self._inbox.renew(self._row)
            self._renewed = begun
            self._ticks_since_renewal = 0
        except LostError as lost:
            self._cancel(lost)
        except Exception as error:  # noqa: BLE001 - Each driver has errors of its own.
            self._inbox.report(WARNING, "cannot renew the lease of a message", self._row, error)
