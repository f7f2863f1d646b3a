"""Wakes an idle worker when PostgreSQL announces a message. Polling goes on, so a failure here only costs time."""

import asyncio
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from logging import INFO
from typing import Any

from ._database import result_of
from ._deadlines import Deadline, watch_connection
from ._inbox import Inbox
from ._threads import Threads

# The worker repeats it once in each lease, because nothing else would show that the connection has fallen silent.
LISTEN = "LISTEN queuebox_inbox"


async def listen(inbox: Inbox, wake: Callable[[], None]) -> None:
    """Listens until it is cancelled."""
    loop, ended = asyncio.get_running_loop(), threading.Event()
    lease = inbox.options.lease

    def notify(source: str) -> None:
        if source == inbox.options.source and not ended.is_set():
            loop.call_soon_threadsafe(wake)

    async def receive() -> bool:
        """Returns False behind a pooler, where the notifications would pile up in other clients."""
        with inbox.deadlines.apply(Deadline()) as deadline:
            async with inbox.adapter.connect_outside_pool() as driver:
                watch_connection(driver)
                if hasattr(driver, "add_listener"):
                    return await receive_with_asyncpg(driver, deadline)
                return await receive_with_psycopg(driver, deadline)

    async def receive_with_psycopg(driver: Any, deadline: Deadline) -> bool:
        direct = await result_of(driver.execute(f"SELECT 1 WHERE pg_backend_pid() = {driver.info.backend_pid}"))
        if not direct.rowcount:
            return False
        await result_of(driver.execute(LISTEN))
        # A message may have arrived before that.
        notify(inbox.options.source)
        while True:
            with deadline.paused():
                await wait_with_psycopg(driver)
            if ended.is_set():
                return True
            await result_of(driver.execute(LISTEN))

    async def wait_with_psycopg(driver: Any) -> None:
        if not inbox.threads:
            async for notification in driver.notifies(timeout=lease):
                notify(notification.payload)
            return
        end = time.monotonic() + lease
        while not ended.is_set() and time.monotonic() < end:
            for notification in driver.notifies(timeout=1):
                notify(notification.payload)

    async def receive_with_asyncpg(driver: Any, deadline: Deadline) -> bool:
        if await driver.execute(f"SELECT 1 WHERE pg_backend_pid() = {driver.get_server_pid()}") != "SELECT 1":
            return False
        closed = asyncio.Event()
        driver.add_termination_listener(lambda _: closed.set())
        await driver.add_listener("queuebox_inbox", lambda *event: notify(event[-1]))
        wake()
        while True:
            with deadline.paused(), suppress(TimeoutError):
                return await asyncio.wait_for(closed.wait(), lease)
            await driver.execute(LISTEN)

    own_thread = Threads(inbox.adapter.leave_thread)
    try:
        while True:
            try:
                if not await (own_thread.run(receive()) if inbox.threads else receive()):
                    inbox.report(INFO, "cannot listen for messages behind a pooler, polling goes on", None)
                    return
            except Exception as error:  # noqa: BLE001 - Each driver has errors of its own.
                inbox.report(INFO, "cannot listen for messages, polling goes on", None, error)
            await asyncio.sleep(30)
    finally:
        ended.set()
        own_thread.close()
