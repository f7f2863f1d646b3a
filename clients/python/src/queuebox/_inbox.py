"""The worker's own statements and transactions."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Coroutine
from logging import ERROR
from typing import Any, TypeVar

from ._database import Adapter, Result, Row, Transaction
from ._errors import LostError, describe, log
from ._options import Options
from ._sql import statements
from ._threads import Threads
from ._tracing import untraced

T = TypeVar("T")


class Inbox:
    def __init__(self, adapter: Adapter[Any], options: Options, threads: Threads | None) -> None:
        self.adapter, self.options, self.threads = adapter, options, threads
        self.dialect = adapter.dialect
        # Claims and renewals take turns, so they need only one connection.
        self._spare_connection = asyncio.Lock()

    def start(self, work: Coroutine[Any, Any, T]) -> asyncio.Future[T]:
        """Starts something that uses the database, in a thread if the driver blocks."""
        return self.threads.run(work) if self.threads else asyncio.create_task(work)

    async def isolate(self, tx: Transaction[Any]) -> None:
        if self.dialect == "mysql":
            # With a snapshot, claims wait for each other, and MariaDB refuses to change a row after a renewal.
            await tx.execute("SET TRANSACTION ISOLATION LEVEL READ COMMITTED")

    async def transact(self, work: Callable[[Transaction[Any]], Awaitable[T]]) -> T:
        """Runs work in a transaction of its own, and waits for it no longer than a lease."""
        deadline = time.monotonic() + self.options.lease
        late = "the database did not respond within a lease"

        async def run() -> T:
            async with self.adapter.begin() as tx:
                await self.isolate(tx)
                result = await work(tx)
                if time.monotonic() > deadline:
                    raise TimeoutError(late)
                return result

        with untraced():
            running = self.start(run())
        try:
            await asyncio.wait([running], timeout=self.options.lease)
            if not running.done():
                raise TimeoutError(late)
            return running.result()
        finally:
            running.cancel()

    async def execute(self, tx: Transaction[Any], name: str, **parameters: object) -> Result:
        parameters |= {"source": self.options.source, "lease_ms": round(self.options.lease * 1000)}
        for sql in statements(self.dialect, self.options.schema, name):
            result = await tx.execute(sql, parameters)
        return result

    async def change(self, tx: Transaction[Any], name: str, row: Row, **parameters: object) -> None:
        result = await self.execute(tx, name, id=str(row["id"]), token=str(row["claim_token"]), **parameters)
        if result.changed == 0:
            raise LostError("another worker has taken over the message; nothing of this attempt was saved")

    async def claim(self, count: int) -> list[Row]:
        sizes = {"batch": count, "cand_limit": min(max(3 * count, 50), 500)}
        async with self._spare_connection:
            return (await self.transact(lambda tx: self.execute(tx, "claim", **sizes))).rows

    async def renew(self, row: Row) -> None:
        async with self._spare_connection:
            await self.transact(lambda tx: self.change(tx, "renew", row))

    async def dead_letter(self, row: Row, reason: str) -> None:
        await self.settle("block" if self.options.wait_for_dead_letters else "dead", row, error=reason)

    async def settle(self, name: str, row: Row, **parameters: object) -> None:
        """Writes an outcome. A processed message stays as it is, so this is right after a lost commit response."""
        try:
            await self.transact(lambda tx: self.change(tx, name, row, **parameters))
        except LostError:
            pass
        except Exception as error:  # noqa: BLE001 - Each driver has errors of its own.
            self.report(ERROR, "cannot write the state of a message, it is free again when its lease ends", row, error)

    def describe(self, error: BaseException) -> str:
        return describe(error, self.options.describe_error)

    def report(self, level: int, event: str, row: Row | None, error: BaseException | None = None) -> None:
        fields = f"source={self.options.source}"
        if row:
            fields += f" message={row['id']} attempt={row['attempt'] + 1}"
        if error is not None:
            fields += f" error={self.describe(error)}"
        log.log(level, f"{event}: %s", fields, exc_info=error)
