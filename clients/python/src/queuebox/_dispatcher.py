"""The loop that claims messages and starts their attempts."""

import asyncio
import time
from collections.abc import Callable
from logging import ERROR

from ._attempt import Attempt, Handler, vary
from ._database import Row
from ._errors import StoppedError
from ._inbox import Inbox
from ._listener import listen
from ._tracing import untraced


class Dispatcher:
    def __init__(self, inbox: Inbox, handler: Handler, is_stopped: Callable[[], bool], *, only_due: bool) -> None:
        self._inbox, self._options, self._handler = inbox, inbox.options, handler
        self._is_stopped, self._only_due = is_stopped, only_due
        self._running: dict[Attempt, asyncio.Task[None]] = {}
        self._limit = self._options.max_concurrency
        self._processed = self._failed_claims = 0
        self._first_failure: BaseException | None = None
        self.wake = asyncio.Event()
        self.problem: str | None = None

    async def run(self) -> int:
        listens = self._options.listen and self._inbox.adapter.can_listen and not self._only_due
        with untraced():
            listener = asyncio.create_task(listen(self._inbox, self._on_notification)) if listens else None
        try:
            await self._dispatch()
        finally:
            if listener:
                listener.cancel()
            if self._running:
                await asyncio.wait(self._running.values(), timeout=self._options.shutdown_grace)
            for attempt in self._running:
                attempt.cancel(StoppedError("the worker stops"))
            await asyncio.gather(*self._running.values())
            if listener:
                await asyncio.wait([listener], timeout=1)
        if self._first_failure is not None:
            raise self._first_failure
        return self._processed

    def _on_notification(self) -> None:
        if not self._failed_claims:
            self.wake.set()

    async def _dispatch(self) -> None:
        options = self._options
        # After a claim that found nothing, the worker looks for further aggregates only once per poll interval.
        running_at_empty_claim, next_poll = 0, 0.0
        while not self._is_stopped():
            self.wake.clear()
            pause, running = vary(options.poll_interval, 0.1), len(self._running)
            if running < self._limit:
                rows, claimed = [], time.monotonic()
                try:
                    rows = await self._inbox.claim(self._limit - running)
                    self._limit, self._failed_claims, self.problem = options.max_concurrency, 0, None
                except Exception as error:
                    if self._only_due:
                        raise
                    pause = min(options.poll_interval * 2 ** min(self._failed_claims, 5), 30)
                    self._failed_claims += 1
                    self.problem = f"cannot read the inbox: {self._inbox.describe(error)}"
                    self._inbox.report(ERROR, "cannot read the inbox", None, error)
                for row in rows:
                    await self._start(row, claimed, is_alone=len(rows) == 1 and not self._running)
                if not rows:
                    if self._only_due and running == 0:
                        return
                    running_at_empty_claim, next_poll = running, time.monotonic() + pause
                elif len(self._running) < self._limit:
                    pause = next_poll - time.monotonic() if 0 < len(self._running) == running_at_empty_claim else 0
            timer = asyncio.get_running_loop().call_later(pause, self.wake.set)
            await self.wake.wait()
            timer.cancel()

    async def _start(self, row: Row, claimed: float, *, is_alone: bool) -> None:
        crashes = row["crashes"]
        if crashes >= self._options.max_crashes:
            reason = f"crashes: its worker ended without an outcome {crashes} times in a row; see why, then replay it"
            self._inbox.report(ERROR, "message ended its worker too often, it is a dead letter now", row)
            await self._inbox.dead_letter(row, reason)
            return
        if crashes:
            # It may end this process too. It runs alone, so that no other message is hit.
            self._limit = 1
        if self._is_stopped() or (crashes and not is_alone):
            await self._inbox.settle("release", row)
        else:
            attempt = Attempt(self._inbox, row, claimed, self._handler)
            self._running[attempt] = asyncio.create_task(self._finish(attempt))

    async def _finish(self, attempt: Attempt) -> None:
        try:
            if (failure := await attempt.finish()) is None:
                self._processed += 1
            elif self._only_due and self._first_failure is None:
                self._first_failure = failure
        finally:
            del self._running[attempt]
            self.wake.set()
