"""How an attempt ends, with each driver and ORM."""

import asyncio
import threading
import time
from contextlib import suppress
from typing import Any

import pytest
from conftest import Shop, done, only
from django.db import connections

from queuebox import DeadLetterError, Message, OutboxMessage
from queuebox._sql import pyformat, statements
from queuebox.django import from_django


@only("psycopg", "sqlalchemy")
def test_the_transaction_of_an_earlier_attempt_refuses_calls(shop: Shop) -> None:
    async def ship(message: Message, tx: Any) -> None:
        for earlier, made in kept:
            with pytest.raises(Exception, match="attempt has ended"):
                await done(shop.stack.execute(earlier, "INSERT INTO shipments VALUES (1)"))
            with pytest.raises(Exception, match="attempt has ended"):
                await done(shop.stack.publish(earlier, OutboxMessage("late", 1)))
            with pytest.raises(Exception, match="attempt has ended|closed"):
                await done(shop.stack.execute(made, "INSERT INTO shipments VALUES (2)"))
        kept.append((tx, await done(tx.connection()) if "sqlalchemy" in shop.name else tx.cursor()))
        if len(kept) == 1:
            raise DeadLetterError

    kept: list[tuple[Any, Any]] = []
    shop.receive("1", "2", "3")
    with pytest.raises(DeadLetterError):
        shop.handle_due(ship)
    assert (len(kept), shop.sql("SELECT * FROM shipments"), shop.sql("SELECT 1 FROM outbox")) == (3, [], [])


def abandon_handlers(shop: Shop, count: int) -> None:
    """Each handler locks the same row and then hangs, until the end of a grace period leaves it behind."""

    async def hang(message: Message, tx: Any) -> None:
        await done(shop.stack.execute(tx, "INSERT INTO shipments VALUES (1)"))
        if shop.is_async:
            tasks.append(asyncio.current_task())
        worker.stop()
        while not go.is_set():
            with suppress(asyncio.CancelledError):
                await done(asyncio.sleep(0.05) if shop.is_async else go.wait())
        try:
            await done(shop.stack.execute(tx, "INSERT INTO shipments VALUES (2)"))
            late.append("written")
        except Exception:  # noqa: BLE001 - Each driver has errors of its own.
            late.append("refused")

    async def let_go() -> None:
        go.set()
        async with asyncio.timeout(180):
            while len(late) < count or not all(task.done() for task in tasks):
                await asyncio.sleep(0.02)

    go = threading.Event()
    late: list[str] = []
    tasks: list[Any] = []
    worker = shop.worker(shutdown_grace=0, listen=False)
    shop.receive("1")
    try:
        for _ in range(count):
            shop.call(worker.run, hang)
        assert shop.sql("SELECT state, attempt, crashes FROM inbox") == [("pending", 0, 0)]
        assert shop.handle_due(lambda _, tx: shop.ship(tx, 1)) == 1
    finally:
        shop.loop.run(let_go())
    assert (set(late), shop.sql("SELECT * FROM shipments")) == ({"refused"}, [(1,)])


@pytest.fixture
def small_pool(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stacks.CONNECTIONS", 2)


@pytest.mark.usefixtures("small_pool")
def test_abandoned_handlers_keep_neither_locks_nor_the_pool(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("queuebox._dispatcher.CLEAN_UP", 0)
    abandon_handlers(shop, 3)


@only("django postgresql")
def test_abandoned_handlers_do_not_keep_the_pool_of_django(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("queuebox._dispatcher.CLEAN_UP", 0)
    connection: Any = connections[shop.kind]
    connection.close()
    monkeypatch.setitem(connection.settings_dict["OPTIONS"], "pool", {"min_size": 3})
    shop.stack = shop.stack._replace(database=from_django(shop.kind))
    try:
        abandon_handlers(shop, 4)
    finally:
        connection.close()
        connection.close_pool()


@only("async-psycopg")
def test_a_handler_that_blocks_the_event_loop_for_a_lease_completes(shop: Shop) -> None:
    async def block(message: Message, tx: Any) -> None:
        worker.stop()
        time.sleep(3.1)  # noqa: ASYNC251
        await shop.ship(tx, 1)

    shop.receive("1")
    worker = shop.worker(lease=3, max_concurrency=4)
    shop.call(worker.run, block)
    assert shop.sql("SELECT state, attempt, order_id FROM inbox, shipments") == [("processed", 0, 1)]


@only("sqlalchemy mysql")
def test_no_session_returns_to_the_pool_with_its_name(shop: Shop) -> None:
    shop.receive("1", "1")
    with pytest.raises(Exception, match="Duplicate"):
        shop.handle_due(lambda message, tx: shop.ship(tx, message.payload), max_attempts=1)
    with connections["mysql"].cursor() as cursor:
        cursor.execute(pyformat(*statements("mysql", None, "evict")), {"source": "orders", "lease_ms": -86_400_000})
        assert not cursor.fetchall()
