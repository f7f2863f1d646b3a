"""The worker's own statements and transactions."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager
from logging import ERROR, WARNING
from typing import Any

from ._database import Adapter, Result, Row, Transaction
from ._deadlines import Deadline, Deadlines
from ._errors import AttemptError, LostError, causes, describe, log
from ._isolation import Conflicts, OwnLevel
from ._mark import Naming, mysql_code
from ._options import Options
from ._pooler import SETTINGS, Pooler
from ._sql import LIMIT_IDLE_TIME, statements
from ._threads import Threads
from ._tracing import untraced

UNKNOWN_THREAD = 1094
# After this number of full batches in a row, the worker tries `take`. clients/sql/README.md has the rule.
BACKLOG_BATCHES = 4


def claim_of(row: Row) -> dict[str, str]:
    return {"id": str(row["id"]), "token": str(row["claim_token"])}


class Inbox:
    def __init__(self, adapter: Adapter[Any], options: Options, threads: Threads | None, naming: Naming) -> None:
        self.adapter, self.options, self.threads = adapter, options, threads
        self.naming = naming
        self.dialect = adapter.dialect
        self.conflicts = Conflicts()
        self.deadlines = Deadlines(options.lease, self._close_idle)
        self._closing_idle: asyncio.Future[None] | None = None
        self._pooler = Pooler()
        self._level = OwnLevel(lambda text: self.report(WARNING, text, None))
        # Claims and renewals take turns, so they need only one connection.
        self._spare_connection = asyncio.Lock()
        self._has_warned_of_name = False
        self._names_sessions = True
        self._full_batches = 0
        self._common = {"source": options.source, "lease_ms": round(options.lease * 1000)}

    def start[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Future[T]:
        """Starts something that uses the database, in a thread if the driver blocks."""
        return self.threads.run(work) if self.threads else asyncio.create_task(work)

    @asynccontextmanager
    async def begin(self, deadline: Deadline) -> AsyncIterator[Transaction[Any]]:
        with self.deadlines.apply(deadline):
            async with self.adapter.begin() as tx:
                deadline.tx = tx
                with self._pooler.avoid_names(tx):
                    yield tx

    def _close_idle(self) -> None:
        # A database of SQLite may live only as long as its connection.
        if self.dialect != "sqlite" and (not self._closing_idle or self._closing_idle.done()):
            self._closing_idle = self.start(self.adapter.close_idle())

    async def prepare(self, tx: Transaction[Any], token: str = "", isolation: str | None = None) -> None:
        """Gives a transaction its isolation level, and on MySQL the name by which other workers can end it."""
        if self.dialect == "mysql":
            await self._name_session(tx, token)
            # With a snapshot, claims wait for each other, and MariaDB refuses to change a row after a renewal.
            isolation = isolation or "read committed"
        if isolation and self.dialect != "sqlite":
            await tx.execute(f"SET TRANSACTION ISOLATION LEVEL {isolation.upper()}")

    async def _name_session(self, tx: Transaction[Any], token: str) -> None:
        [unname] = statements(self.dialect, self.options.schema, "unname")
        tx.last_statement = (unname, {"source": self.options.source, "token": token})
        try:
            await self.execute(tx, "name", token=token)
            self._names_sessions = True
        except Exception as error:  # noqa: BLE001 - A cluster such as Galera refuses it.
            tx.last_statement = None
            self._names_sessions = False
            if not self._has_warned_of_name:
                self.report(WARNING, "cannot name a session, so its locks would outlast a lost node", None, error)
            self._has_warned_of_name = True

    async def transact[T](self, work: Callable[[Transaction[Any]], Awaitable[T]]) -> T:
        """Runs work in a transaction of its own, and waits for it no longer than a lease."""
        deadline, end = Deadline(), time.monotonic() + self.options.lease
        late = "the database did not respond within a lease"

        async def run() -> T:
            async with self.begin(deadline) as tx:
                if self.dialect == "postgresql":
                    await self._level.apply(tx)
                    await self._pooler.detect(tx)
                else:
                    await self.prepare(tx)
                result = await work(tx)
                if time.monotonic() > end:
                    raise TimeoutError(late)
                return result

        with untraced():
            running = self.start(run())
        try:
            # It waits in two halves, so that a process that was blocked first reads what has arrived.
            await asyncio.wait([running], timeout=self.options.lease / 2)
            if not running.done():
                await asyncio.wait([running], timeout=self.options.lease / 2)
            if not running.done():
                self.deadlines.expire(deadline)
                raise TimeoutError(late)
            return running.result()
        except Exception:
            self._level.ask_again()
            raise
        finally:
            running.cancel()

    async def execute(self, tx: Transaction[Any], name: str, **parameters: object) -> Result:
        parameters |= self._common
        for sql in statements(self.dialect, self.options.schema, name):
            result = await tx.execute(sql, parameters)
        return result

    async def change(self, tx: Transaction[Any], name: str, row: Row, **parameters: object) -> None:
        """Runs a statement for a claimed message, also after the end of its lease if no other claim is in the way."""
        parameters |= claim_of(row)
        changed = (await self.execute(tx, name, **parameters)).changed
        may_be_late = not changed and self.dialect != "sqlite" and name != "forfeit"
        if may_be_late and (await self.execute(tx, "regain", **parameters)).changed:
            changed = (await self.execute(tx, name, **parameters)).changed
        if not changed:
            raise LostError("another worker has taken over the message; nothing of this attempt was saved")

    async def claim(self, count: int) -> list[Row]:
        sizes = {"batch": count, "cand_limit": min(max(3 * count, 50), 500)}

        async def find(tx: Transaction[Any]) -> list[Row]:
            if self.dialect == "postgresql" and self._full_batches >= BACKLOG_BATCHES:
                if taken := (await self.execute(tx, "take", **sizes)).rows:
                    return taken
                self._full_batches = 0
            return (await self.execute(tx, "claim", **sizes)).rows

        async with self._spare_connection:
            rows = await self.transact(find)
        self._full_batches = self._full_batches + 1 if len(rows) == count else 0
        return rows

    async def renew(self, row: Row) -> None:
        async with self._spare_connection:
            await self._change_alone("renew", row)

    async def dead_letter(self, row: Row, reason: str) -> None:
        await self.settle("block" if self.options.wait_for_dead_letters else "dead", row, error=reason)

    async def settle(self, name: str, row: Row, **parameters: object) -> None:
        """Writes an outcome. A processed message stays as it is, so this is right after a lost commit response."""
        try:
            await self._change_alone(name, row, **parameters)
        except LostError:
            if name != "forfeit":
                await self.forfeit(row)
        except Exception as error:  # noqa: BLE001 - Each driver has errors of its own.
            self.report(ERROR, "cannot write the state of a message, it is free again when its lease ends", row, error)

    async def forfeit(self, row: Row) -> None:
        """Reports that the loss of a message was no crash."""
        await self.settle("forfeit", row, crashes=row["crashes"])

    async def evict(self) -> None:
        """Ends the sessions of lost workers."""

        async def find() -> set[int]:
            return {int(row["session"]) for row in (await self.transact(lambda tx: self.execute(tx, "evict"))).rows}

        async with self._spare_connection:
            lost = await find()
            if lost and self.dialect == "mysql":
                lost &= await find()
                for session in lost:
                    await self.kill_mysql(session)
        for session in lost:
            self.report(WARNING, f"ended the session of a lost worker ({session})", None)

    async def kill_mysql(self, session: int) -> None:
        try:
            await self.transact(lambda tx: tx.execute(f"KILL {session:d}"))
        except Exception as error:
            if not any(mysql_code(cause) == UNKNOWN_THREAD for cause in causes(error)):
                raise

    async def _change_alone(self, name: str, row: Row, **parameters: object) -> None:
        async def change(tx: Transaction[Any]) -> None:
            if self.dialect == "postgresql":
                await tx.execute(f"SELECT {LIMIT_IDLE_TIME}", self._common)
            if name == "renew" and self._names_sessions and (await self.execute(tx, "gone", **claim_of(row))).rows:
                raise AttemptError("the handler's transaction has no session in the database")
            await self.change(tx, name, row, **parameters)

        await self.transact(change)

    def describe(self, error: BaseException) -> str:
        return describe(error, self.options.describe_error)

    def report(self, level: int, event: str, row: Row | None, error: BaseException | None = None) -> None:
        fields = f"source={self.options.source}"
        if row:
            fields += f" message={row['id']} attempt={row['attempt'] + 1}"
        if error is not None:
            fields += f" error={self.describe(error)}"
        log.log(level, f"{event}: %s", fields, exc_info=error)
        if self._pooler.needs_advice(error):
            self.report(WARNING, SETTINGS, None)
