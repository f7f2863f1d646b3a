"""One attempt at one message: its transaction, its lease and its outcome."""

import asyncio
import random
import threading
import time
from collections.abc import Awaitable, Callable
from contextlib import nullcontext, suppress
from logging import ERROR, WARNING
from typing import Any

from ._database import Row, Transaction, result_of
from ._deadlines import Deadline
from ._errors import AttemptError, DeadLetterError, LostError, RestartError, StoppedError, causes
from ._inbox import Inbox, claim_of
from ._isolation import SERIALIZATION_FAILURE
from ._lease import Lease
from ._mark import (
    EndedError,
    hides_failed_statement,
    mentions_set_transaction,
    mysql_code,
    set_mark,
    sqlstate,
    was_ended,
)
from ._message import Message, decode
from ._sessions import cut_socket, freeze_sqlite

Handler = Callable[[Message, Any], Awaitable[object]]
# The outcome of a cancelled attempt waits this number of seconds for a database that does not end its session.
PATIENCE = 5
ENDED = "ended the worker's transaction, so its writes may be saved; check them before you replay the message"
OWN_NAMES = (
    "a handler or its connection may choose the isolation level, "
    "so each attempt gets its own application_name; set the option isolation instead"
)
RENEWED = (
    " (the lease was renewed meanwhile: at this isolation level, "
    "set a lease of more than three times the handler's duration)"
)
HOOK_FAILED = "message is processed, but a hook failed after the commit"


def vary(seconds: float, share: float) -> float:
    """Keeps workers from doing things all at the same time."""
    return seconds * random.uniform(1 - share, 1 + share)


class Attempt:
    """With a blocking driver, `_trace` and what it calls run in a thread. Everything else runs in the event loop."""

    def __init__(self, inbox: Inbox, row: Row, claimed: float, handler: Handler) -> None:
        self._inbox, self._options, self.row, self.claimed = inbox, inbox.options, row, claimed
        self._loop = asyncio.get_running_loop()
        self._cancelled = threading.Event()
        self._tx: Transaction[Any] | None = None
        self._deadline = Deadline()
        self._mysql_session = 0
        self._time_limit: asyncio.TimerHandle | None = None
        self._is_in_handler = False
        self._is_completing = False
        self._hint = ""
        # The lock decides whether the attempt is cancelled or ends by itself.
        self._lock = threading.Lock()
        self._cause: AttemptError | None = None
        self._is_ending = False
        self._is_decided = asyncio.Event()
        self._ending: asyncio.Task[None] | None = None
        # After a cancellation, the handler's connection is kept until it has left the pool.
        self._is_discarded = threading.Event() if inbox.threads else asyncio.Event()
        self.lease = None if inbox.dialect == "sqlite" else Lease(inbox, row, claimed, self.cancel)
        self.work = inbox.start(self._trace(handler))
        self.work.add_done_callback(lambda _: self._is_decided.set())

    async def finish(self) -> BaseException | None:
        """Waits for the handler or a cancellation, writes the outcome, and returns the failure, if there is one."""
        try:
            await self._is_decided.wait()
        except asyncio.CancelledError:
            self.cancel(StoppedError("the worker stops"))
        if self._ending:
            await asyncio.wait([self._ending], timeout=PATIENCE)
        failure: BaseException | None = self._cause
        if failure is None and (self.work.done() or self.committed_at is None):
            failure = StoppedError("the worker stops") if self.work.cancelled() else await self.work
        if self.lease:
            self.lease.end()
        if self._time_limit:
            self._time_limit.cancel()
        if failure is not None and self.committed_at:
            self._inbox.report(ERROR, HOOK_FAILED, self.row, failure)
        elif isinstance(failure, LostError):
            self._inbox.report(WARNING, str(failure), self.row)
            await self._inbox.forfeit(self.row)
        elif isinstance(failure, StoppedError):
            await self._inbox.settle("release", self.row)
        elif isinstance(failure, RestartError):
            self._learn(chooses_level=True)
            await self._inbox.settle("release", self.row)
        elif self._is_own_conflict(failure):
            failure = RestartError("the completion has met a serialization failure")
            await self._inbox.settle("release", self.row)
        elif failure is not None:
            await self._fail(failure)
        return failure

    def _is_own_conflict(self, failure: BaseException | None) -> bool:
        # A conflict with the renewal would come back in each attempt.
        may_be_free = self._is_completing and not self._hint and self._inbox.dialect == "postgresql"
        return may_be_free and self._inbox.conflicts.forgive(str(self.row["id"]), failure)

    @property
    def committed_at(self) -> float | None:
        return self._tx.committed_at if self._tx else None

    def has_time_limit(self) -> bool:
        """Says whether a time limit will end what the attempt does now."""
        return self._is_in_handler and self._options.handler_timeout is not None

    def leave_hooks(self) -> None:
        """Lets a committed attempt finish while its hooks still run."""
        self._is_decided.set()

    def cancel(self, cause: AttemptError) -> None:
        with self._lock:
            if self._cause or self._is_ending or self.work.done():
                return
            self._cause = cause
            tx = self._tx
        self._cancelled.set()
        if tx:
            self._ending = asyncio.create_task(self._end_transaction(tx))
        elif not self._inbox.threads:
            self.work.cancel()
        self._is_decided.set()

    async def _trace(self, handler: Handler) -> BaseException | None:
        failure: BaseException | None = None
        try:
            message = decode(self.row, self._cancelled)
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
        async with inbox.begin(self._deadline) as tx:
            with self._lock:
                if self._cause:
                    raise self._cause
                self._tx = tx
                if inbox.dialect == "mysql":
                    self._mysql_session = tx.driver.thread_id()
            try:
                await self._call_in(tx, handler, message)
            finally:
                with self._lock:
                    self._is_ending = True
                if self._cause:
                    await result_of(self._is_discarded.wait())
                    raise self._cause
            # From here on the transaction itself holds the row.
            await self._complete(tx)
        tx.committed_at = time.monotonic()

    async def _complete(self, tx: Transaction[Any]) -> None:
        self._is_completing = True
        try:
            await self._inbox.change(tx, "complete", self.row)
        except Exception as error:
            has_changed = any(mysql_code(it) == 1020 or sqlstate(it) == SERIALIZATION_FAILURE for it in causes(error))
            if has_changed and self.lease and self.lease.was_renewed():
                self._hint = RENEWED
            raise

    async def _call_in(self, tx: Transaction[Any], handler: Handler, message: Message) -> None:
        """Calls the handler, and fails if it has failed or has ended the transaction."""
        inbox = self._inbox
        await inbox.prepare(tx, str(self.row["claim_token"]), self._options.isolation)
        if inbox.dialect == "sqlite":
            # A write in front keeps every other writer out, so no other worker can take over the message.
            await inbox.change(tx, "renew", self.row)
        is_postgresql = inbox.dialect == "postgresql"
        is_probe = is_postgresql and not self._options.isolation and inbox.naming.begins_probe()
        may_query = is_postgresql and not is_probe and not inbox.naming.avoids_snapshot
        await set_mark(inbox.dialect, tx, claim_of(self.row), may_query=may_query)
        with self._deadline.paused():
            failure = self._cause or await self._call(handler, message, tx)
        check_error = None if self._cause else await self._check_mark(tx, failure)
        may_hide_refusal = not self._options.isolation and hides_failed_statement(failure, check_error)
        if may_query and (may_hide_refusal or any(map(mentions_set_transaction, causes(failure)))):
            raise RestartError("a handler may run SET TRANSACTION")
        if failure is not None:
            raise failure
        if check_error is not None:
            raise check_error
        if is_probe and not self._cause:
            [row] = (await tx.execute("SELECT current_setting('transaction_isolation') AS level")).rows
            self._learn(chooses_level=row["level"] != "read committed")

    async def _check_mark(self, tx: Transaction[Any], failure: BaseException | None) -> Exception | None:
        """Fails if the handler has ended the transaction. Returns the error that keeps the database from saying so."""
        try:
            if not await was_ended(self._inbox.dialect, tx, failure):
                return None
        except Exception as error:  # noqa: BLE001 - It is returned.
            # That happens on a lost connection, and on PostgreSQL after a failed statement. Both are ordinary failures.
            return error
        raise EndedError(ENDED if failure is None else f"{ENDED}: {self._inbox.describe(failure)}") from failure

    def _learn(self, *, chooses_level: bool) -> None:
        naming = self._inbox.naming
        if chooses_level and not naming.avoids_snapshot:
            naming.avoids_snapshot = True
            self._inbox.report(WARNING, OWN_NAMES, None)
        naming.probes_left = 0

    async def _call(self, handler: Handler, message: Message, tx: Transaction[Any]) -> Exception | None:
        self._is_in_handler = True
        if limit := self._options.handler_timeout:
            self._loop.call_soon_threadsafe(self._limit_time, limit)
        try:
            async with tx.for_handler() as given:
                await handler(message, given)
        except Exception as error:  # noqa: BLE001 - It is returned.
            return error
        finally:
            self._is_in_handler = False
        return None

    async def _fail(self, failure: BaseException) -> None:
        inbox, row = self._inbox, self.row
        reason = f"handler: {inbox.describe(failure)}{self._hint}"
        if isinstance(failure, DeadLetterError) or row["attempt"] + 1 >= self._options.max_attempts:
            inbox.report(ERROR, "message failed, it is a dead letter now", row, failure)
            await inbox.dead_letter(row, reason)
        else:
            inbox.report(WARNING, "message failed", row, failure)
            delay = vary(min(2 ** min(row["attempt"], 10), 600), 0.2)
            keeps_order = self._options.keep_order or self._options.wait_for_dead_letters
            name = "hold" if keeps_order and row["aggregate_id"] is not None else "retry"
            await inbox.settle(name, row, error=reason, delay_ms=round(delay * 1000))

    def _limit_time(self, limit: float) -> None:
        def time_out() -> None:
            if self._is_in_handler and not self._cause:
                self._inbox.report(WARNING, "cancelling a handler at its time limit", self.row)
                self.cancel(AttemptError(f"exceeded its time limit of {limit * 1000:.0f}ms"))

        if self._is_in_handler:
            self._time_limit = self._loop.call_later(limit, time_out)

    async def _end_transaction(self, tx: Transaction[Any]) -> None:
        """Python cannot end a handler, but it can take its connection away."""
        inbox = self._inbox
        try:
            try:
                if inbox.dialect == "sqlite":
                    await self._roll_back_sqlite(tx)
                if inbox.threads:
                    await inbox.start(tx.discard())
                else:
                    # SQLAlchemy reacts to a cancellation by changing its pool, so `discard` must begin first.
                    self._loop.call_soon(self.work.cancel)
                    await tx.discard()
                cut_socket(tx.driver)
            finally:
                self._is_discarded.set()
            # A query that waits for a lock does not notice a closed socket.
            if inbox.dialect == "mysql":
                await inbox.kill_mysql(self._mysql_session)
            elif inbox.dialect == "postgresql":
                await inbox.transact(lambda other: inbox.execute(other, "kill", **claim_of(self.row)))
        except Exception as error:  # noqa: BLE001 - Each driver has errors of its own.
            inbox.report(WARNING, "cannot cancel the query of a handler", self.row, error)

    async def _roll_back_sqlite(self, tx: Transaction[Any]) -> None:
        """Interrupts the handler's queries until the rollback gets its turn. An interruption can hit that too."""
        tx.is_cancelled = True
        if self._inbox.threads:
            # A statement that has just passed that check must reach SQLite before `freeze_sqlite` waits for it.
            await asyncio.sleep(0.1)
        for _ in range(3):
            with suppress(Exception):
                freezing = self._inbox.start(freeze_sqlite(tx.driver))
                while (await asyncio.wait([freezing], timeout=0.1))[1]:
                    await result_of(tx.driver.interrupt())
                return freezing.result()
