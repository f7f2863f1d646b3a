"""Isolation levels, lost connections and the hooks of frameworks."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import pytest
from conftest import Shop, done, eventually, only
from django.db import close_old_connections, transaction
from sqlalchemy import event

from queuebox import Message

SHIP_LEVEL = "INSERT INTO shipments SELECT {} WHERE current_setting('transaction_isolation') = 'serializable'"


@only("postgresql")
def test_the_isolation_level_ends_with_the_attempt(shop: Shop) -> None:
    async def ship(message: Message, tx: Any) -> None:
        await done(shop.stack.execute(tx, SHIP_LEVEL.format(message.payload)))

    for order, isolation in ("1", "serializable"), ("2", None):
        shop.receive(order)
        assert shop.handle_due(ship, isolation=isolation) == 1
    assert shop.sql("SELECT * FROM shipments") == [(1,)]


@pytest.mark.parametrize("shop", ["django postgresql", "psycopg postgresql"], indirect=True)
def test_a_handler_may_set_its_own_level(shop: Shop, caplog: pytest.LogCaptureFixture) -> None:
    async def ship(message: Message, tx: Any) -> None:
        shop.stack.execute(tx, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
        shop.stack.execute(tx, SHIP_LEVEL.format(message.payload))

    worker = shop.worker(max_attempts=1)
    for order in "12":
        shop.receive(order)
        assert shop.call(worker.handle_due, ship) == 1
    assert len(shop.sql("SELECT * FROM shipments")) == 2
    assert sum("set the option isolation" in line for line in caplog.messages) == 1


@only("postgresql", "mysql")
def test_a_handler_that_recovers_from_a_lost_connection_saves_nothing(shop: Shop) -> None:
    async def ship(message: Message, tx: Any) -> None:
        kill = "KILL CONNECTION_ID()" if shop.kind == "mysql" else "SELECT pg_terminate_backend(pg_backend_pid())"
        with suppress(Exception):
            await done(shop.stack.execute(tx, kill))
        for order in range(3):
            with suppress(Exception):
                await shop.ship(tx, order)
                await done(tx.commit())
            with suppress(Exception):
                await done(close_old_connections() if shop.name == "django" else tx.rollback())
            if shop.name == "django":
                with suppress(Exception):
                    tx.connect()

    shop.receive("1")
    shop.sql("UPDATE inbox SET attempt = 10")
    with suppress(Exception):
        shop.handle_due(ship)
    assert shop.sql("SELECT state, attempt FROM inbox") == [("pending", 11)]
    assert shop.sql("SELECT * FROM shipments") == []


@pytest.mark.parametrize("shop", ["sqlalchemy postgresql"], indirect=True)
@pytest.mark.parametrize("name", ["before_flush", "before_commit", "after_commit"])
def test_the_time_limit_covers_the_events_of_a_session(shop: Shop, name: str) -> None:
    async def ship(message: Message, session: Any) -> None:
        event.listen(session, name, lambda *_: message.cancelled.wait(180))
        await shop.ship(session, 1)

    shop.receive("1")
    with pytest.raises(Exception, match="time limit"):
        shop.handle_due(ship, handler_timeout=0.3, max_attempts=1)
    assert shop.sql("SELECT * FROM shipments") == []


@only("django postgresql")
def test_hanging_hooks_are_bounded_and_hold_up_no_stop(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr("queuebox._dispatcher.MAX_HOOKS", 1)
    monkeypatch.setattr("queuebox._dispatcher.STUCK_LEASES", 1)
    go = threading.Event()
    worker = shop.worker(lease=4, handler_timeout=600, shutdown_grace=0)
    shop.receive("1", "2", "3")
    with ThreadPoolExecutor() as threads:
        running = threads.submit(worker.run, lambda _, tx: tx.on_commit(go.wait))
        try:
            eventually(lambda: len(shop.sql("SELECT 1 FROM inbox WHERE state = 'processed'")) == 2)
            eventually(worker.problem)
            eventually(lambda: "a slow hook keeps its place" in caplog.text)
            worker.stop()
            running.result(180)
        finally:
            worker.stop()
            go.set()
    assert shop.sql("SELECT attempt FROM inbox WHERE state = 'pending'") == [(0,)]


@only("django postgresql")
def test_an_abandoned_hook_has_its_connection_and_the_grace(shop: Shop, caplog: pytest.LogCaptureFixture) -> None:
    def hook() -> None:
        worker.stop()
        eventually(lambda: "abandoned a hook" in caplog.text)
        shop.sql("INSERT INTO shipments SELECT 1 FROM pg_sleep(1.5)")
        raise KeyError

    worker = shop.worker()
    shop.receive("1")
    worker.run(lambda *_: transaction.on_commit(hook, using=shop.kind))
    assert shop.sql("SELECT state, order_id FROM inbox, shipments") == [("processed", 1)]
    assert "a hook failed after the commit" in caplog.text
