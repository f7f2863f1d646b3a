"""One attempt at one message: its transaction, its lease and its outcome."""

import asyncio
import random
import threading
import time
from collections.abc import Awaitable, Callable
from contextlib import nullcontext, suppress
from logging import ERROR, WARNING
from typing import Any

from ._database import Row, Transaction
from ._errors import AttemptError, DeadLetterError, LostError, StoppedError, causes
from ._inbox import Inbox
from ._mark import EndedError, mysql_code, set_mark, was_ended
from ._message import Message, decode

Handler = Callable[[Message, Any], Awaitable[object]]
UNKNOWN_THREAD = 1094
ENDED = "ended the worker's transaction, so its writes may be saved; check them before you replay the message"


def vary(seconds: float, share: float) -> float:
    """Keeps workers from doing things all at the same time."""
    return seconds * random.uniform(1 - share, 1 + share)


class Attempt:
    """With a blocking driver, `_trace` and what it calls run in a thread. Everything else runs in the event loop."""

    def __init__(self, inbox: Inbox, row: Row, claimed: float, handler: Handler) -> None:
        self._inbox, self._options, self._row, self._claimed = inbox, inbox.options, row, claimed
        self._loop = asyncio.get_running_loop()
        self._cancelled = threading.Event()
        self._cause: AttemptError | None = None
        self._is_completing = False
        self._tx: Transaction[Any] | None = None
        self._watchers: list[asyncio.Task[None] | asyncio.TimerHandle] = []
        # The handler's connection. The lock keeps it out of the pool while its query is being cancelled.
        self._driver: Any = None
        self._driver_lock = threading.Lock()
        self._work = inbox.start(self._trace(handler))

    async def finish(self) -> BaseException | None:
        """Waits for the handler, writes the outcome, and returns the failure, if there is one."""
        if self._inbox.dialect != "sqlite":
            self._watch(self._claimed + self._options.lease / 3 - time.monotonic(), self._renew)
        try:
            failure = await self._work
        except asyncio.CancelledError:
            self._cause = failure = self._cause or StoppedError("the worker stops")
        for watcher in self._watchers:
            watcher.cancel()
        if self._cause and self._tx and self._inbox.dialect == "mysql" and not self._inbox.threads:
            await self._end_abandoned_query(self._tx.driver)
        if failure is not None and self._tx and self._tx.is_committed:
            self._inbox.report(ERROR, "message is processed, but a hook failed after the commit", self._row, failure)
        elif isinstance(failure, LostError):
            self._inbox.report(WARNING, str(failure), self._row)
        elif isinstance(failure, StoppedError):
            await self._inbox.settle("release", self._row)
        elif failure is not None:
            await self._fail(failure)
        return failure

    def cancel(self, cause: AttemptError) -> None:
        if self._cause or self._is_completing or self._work.done():
            return
        self._cause = cause
        self._cancelled.set()
        if self._inbox.threads:
            self._watch(0, self._cancel_queries)
        else:
            self._work.cancel()

    async def _trace(self, handler: Handler) -> BaseException | None:
        failure: BaseException | None = None
        try:
            message = decode(self._row, self._cancelled)
            with self._options.tracer(message) if self._options.tracer else nullcontext():
                try:
                    await self._transact(handler, message)
                except BaseException as error:  # noqa: BLE001 - It is returned.
                    failure = error if isinstance(error, EndedError) else self._cause or error
                if failure is not None:
                    # Outside of `except`, the tracer's error has no link to the original and its secrets.
                    raise AttemptError(self._inbox.describe(failure))
        except BaseException as error:  # noqa: BLE001 - It is returned.
            return error if failure is None else failure
        return failure

    async def _transact(self, handler: Handler, message: Message) -> None:
        inbox = self._inbox
        async with inbox.adapter.begin() as tx:
            self._tx = tx
            await inbox.isolate(tx)
            if inbox.dialect == "sqlite":
                # A write in front keeps every other writer out, so no other worker can take over the message.
                await inbox.change(tx, "renew", self._row)
            await set_mark(inbox.dialect, tx)
            failure = self._cause or await self._call(handler, message, tx)
            if self._cause:
                raise self._cause from None if failure is self._cause else failure
            if await was_ended(inbox.dialect, tx, failure):
                raise EndedError(ENDED if failure is None else f"{ENDED}: {inbox.describe(failure)}") from failure
            if failure is not None:
                raise failure
            # From here on the transaction itself holds the row.
            self._is_completing = True
            await inbox.change(tx, "complete", self._row)
        tx.is_committed = True

    async def _call(self, handler: Handler, message: Message, tx: Transaction[Any]) -> Exception | None:
        self._driver = tx.driver
        if limit := self._options.handler_timeout:
            self._loop.call_soon_threadsafe(self._watch, limit, self._time_out)
        try:
            async with tx.for_handler() as given:
                await handler(message, given)
        except Exception as error:  # noqa: BLE001 - It is returned.
            return error
        finally:
            with self._driver_lock:
                self._driver = None
        return None

    async def _fail(self, failure: BaseException) -> None:
        inbox, row = self._inbox, self._row
        reason = f"handler: {inbox.describe(failure)}"
        if isinstance(failure, DeadLetterError) or row["attempt"] + 1 >= self._options.max_attempts:
            inbox.report(ERROR, "message failed, it is a dead letter now", row, failure)
            await inbox.dead_letter(row, reason)
        else:
            inbox.report(WARNING, "message failed", row, failure)
            delay = vary(min(2 ** min(row["attempt"], 10), 600), 0.2)
            keeps_order = self._options.keep_order or self._options.wait_for_dead_letters
            name = "hold" if keeps_order and row["aggregate_id"] is not None else "retry"
            await inbox.settle(name, row, error=reason, delay_ms=round(delay * 1000))

    def _watch(self, delay: float, watcher: Callable[[], Awaitable[None]]) -> None:
        """Runs a watcher after a delay, until the attempt ends. Most attempts end before it needs a task."""
        if not self._work.done():
            timer = self._loop.call_later(delay, lambda: self._watchers.append(asyncio.ensure_future(watcher())))
            self._watchers.append(timer)

    async def _time_out(self) -> None:
        if self._driver is not None and (limit := self._options.handler_timeout):
            self._inbox.report(WARNING, "cancelling a handler at its time limit", self._row)
            self.cancel(AttemptError(f"exceeded its time limit of {limit * 1000:.0f}ms"))

    async def _renew(self) -> None:
        inbox, lease = self._inbox, self._options.lease
        try:
            async with asyncio.timeout(self._claimed + lease - time.monotonic()) as expiry:
                # After the time limit the lease runs out, so that a handler cannot keep its message by ignoring that.
                while not self._is_completing and isinstance(self._cause, StoppedError | None):
                    begun = self._loop.time()
                    try:
                        await inbox.renew(self._row)
                        expiry.reschedule(begun + lease)
                    except LostError as lost:
                        self.cancel(lost)
                    except Exception as error:  # noqa: BLE001 - Each driver has errors of its own.
                        inbox.report(WARNING, "cannot renew the lease of a message", self._row, error)
                    await asyncio.sleep(begun + lease / 3 - self._loop.time())
        except TimeoutError:
            self.cancel(
                LostError(
                    "the lease of the message was not renewed in time; nothing of this attempt was saved: "
                    "check that the database responds, and that the pool has more connections than max_concurrency"
                )
            )

    async def _end_abandoned_query(self, driver: Any) -> None:
        """An async driver for MySQL only closes its socket, which a query that waits for a lock doesn't notice."""
        if getattr(driver, "closed", False):
            try:
                await self._inbox.transact(lambda tx: tx.execute(f"KILL {driver.thread_id():d}"))
            except Exception as error:  # noqa: BLE001 - Each driver has errors of its own.
                if not any(mysql_code(cause) == UNKNOWN_THREAD for cause in causes(error)):
                    self._inbox.report(WARNING, "cannot cancel the query of a handler", self._row, error)

    async def _cancel_queries(self) -> None:
        """Python cannot end a thread, but the database can end each query that the thread waits for."""

        async def cancel_query(other: Transaction[Any] | None = None) -> None:
            with self._driver_lock:
                if (driver := self._driver) is None:
                    return
                if other:
                    await other.execute(f"KILL QUERY {driver.thread_id():d}")
                elif self._inbox.dialect == "sqlite":
                    driver.interrupt()
                else:
                    getattr(driver, "cancel_safe", driver.cancel)()

        while True:
            # If this fails, the handler ends with its query, as one that ignores the cancellation does.
            with suppress(Exception):
                inbox = self._inbox
                await (inbox.transact(cancel_query) if inbox.dialect == "mysql" else inbox.start(cancel_query()))
            await asyncio.sleep(1)
