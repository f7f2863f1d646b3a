"""What differs between drivers and ORMs. The contract tests cover the rules of the worker."""

import asyncio
import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import psycopg
import pytest
import stacks
from conftest import Shop, done, eventually, only
from django.db import IntegrityError, transaction
from sqlalchemy import create_engine
from sqlalchemy.orm import sessionmaker

from queuebox import DeadLetterError, Message, OutboxMessage
from queuebox.sqlalchemy import from_sessionmaker

# After this many attempts the next one is minutes away, so a slow test cannot reach it.
LATE = "UPDATE inbox SET attempt = 10"


def test_a_handler_that_writes_through_the_orm_and_then_fails_leaves_nothing(shop: Shop) -> None:
    async def ship(message: Message, tx: Any) -> None:
        await shop.ship(tx, message.payload)
        await done(shop.stack.publish(tx, OutboxMessage(f"shipped.{message.payload}", {})))
        await shop.ship(tx, message.payload + 10)
        if message.payload == 2:
            raise KeyError("password=hunter2")

    shop.receive("1", "2")
    shop.sql(LATE)
    with pytest.raises(KeyError):
        shop.handle_due(ship)
    assert sorted(shop.sql("SELECT * FROM shipments")) == [(1,), (11,)]
    assert shop.sql("SELECT topic FROM outbox") == [("shipped.1",)]
    [(state, error)] = shop.sql("SELECT state, last_error FROM inbox WHERE state <> 'processed'")
    assert state == "pending"
    assert re.fullmatch(r"handler: KeyError at \w+\.\w+:\d+", error)


def test_a_violated_constraint_is_an_ordinary_failure(shop: Shop) -> None:
    shop.receive("1", "1")
    shop.sql(LATE)
    with pytest.raises(Exception, match="(?i)unique|duplicate"):
        shop.handle_due(lambda message, tx: shop.ship(tx, message.payload))
    assert sorted(shop.sql("SELECT state, attempt FROM inbox")) == [("pending", 11), ("processed", 10)]


def test_a_commit_by_the_handler_makes_a_dead_letter(shop: Shop) -> None:
    async def commit(message: Message, tx: Any) -> None:
        await done(shop.stack.execute(tx, "COMMIT"))
        if message.payload:
            raise KeyError

    shop.receive("false", "true")
    with pytest.raises(DeadLetterError, match="ended the worker's transaction"):
        shop.handle_due(commit)
    assert shop.sql("SELECT state FROM inbox") == [("dead",)] * 2
    assert len(shop.sql("SELECT 1 FROM inbox WHERE last_error LIKE '%KeyError%'")) == 1


@only("postgresql", "mysql", "django")
def test_the_time_limit_ends_a_query(shop: Shop) -> None:
    async def hang(message: Message, tx: Any) -> None:
        endless = "WITH RECURSIVE n AS (SELECT 1 UNION ALL SELECT 1 FROM n) SELECT count(*) FROM n"
        query = {"postgresql": "SELECT pg_sleep(600)", "mysql": "SELECT SLEEP(600)", "sqlite": endless}[shop.kind]
        await done(shop.stack.execute(tx, query))

    shop.receive("1")
    with pytest.raises(Exception, match="time limit"):
        shop.handle_due(hang, handler_timeout=0.1, max_attempts=1)
    assert shop.sql("SELECT state, last_error FROM inbox") == [("dead", "handler: exceeded its time limit of 100ms")]


@pytest.mark.parametrize("shop", ["django sqlite", "sqlalchemy sqlite"], indirect=True)
def test_the_time_limit_ends_a_handler_that_repeats_its_interrupted_query(shop: Shop) -> None:
    async def hang(message: Message, tx: Any) -> None:
        for _ in range(3):
            with suppress(Exception):
                shop.stack.execute(
                    tx, "WITH RECURSIVE n AS (SELECT 1 UNION ALL SELECT 1 FROM n) SELECT count(*) FROM n"
                )

    shop.receive("1")
    with pytest.raises(Exception, match="time limit"):
        shop.handle_due(hang, handler_timeout=0.1, max_attempts=1)
    assert shop.sql("SELECT state, last_error FROM inbox") == [("dead", "handler: exceeded its time limit of 100ms")]


@only("postgresql")
def test_the_driver_does_not_parse_payloads(shop: Shop) -> None:
    payloads, seen = ['"7"', "0.12345678901234567890123", "9" * 5000], []
    shop.receive(*payloads)
    assert shop.handle_due(lambda message, _: done(seen.append(message.payload_text))) == 3
    assert sorted(seen) == payloads


@only("postgresql")
def test_a_notification_wakes_the_worker_and_its_connection_ends_with_it(shop: Shop) -> None:
    listeners = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'LISTEN%'"
    worker = shop.worker(poll_interval=600)
    with ThreadPoolExecutor() as threads:
        running = threads.submit(shop.call, worker.run, lambda message, tx: shop.ship(tx, message.payload))
        try:
            eventually(lambda: shop.sql(listeners))
            for order in "123":
                shop.receive(order)
                shop.sql("NOTIFY queuebox_inbox, 'orders'")
                eventually(lambda: not shop.sql("SELECT 1 FROM inbox WHERE state <> 'processed'"))
        finally:
            worker.stop()
        running.result()
    eventually(lambda: not shop.sql(listeners))


@only("postgresql", "mysql")
def test_a_lost_connection_costs_one_attempt(shop: Shop) -> None:
    async def ship(message: Message, tx: Any) -> None:
        await shop.ship(tx, message.payload)
        if message.payload == 1:
            end = "KILL CONNECTION_ID()" if shop.kind == "mysql" else "SELECT pg_terminate_backend(pg_backend_pid())"
            await done(shop.stack.execute(tx, end))

    shop.receive("1", "2")
    shop.sql(LATE)
    with pytest.raises(Exception, match="(?i)connection|interrupted|gone away"):
        shop.handle_due(ship)
    assert sorted(shop.sql("SELECT state, attempt FROM inbox")) == [("pending", 11), ("processed", 10)]
    assert shop.sql("SELECT * FROM shipments") == [(2,)]


@only("sqlalchemy")
def test_commit_and_rollback_of_a_session_stay_inside_the_attempt(shop: Shop) -> None:
    async def ship(message: Message, session: Any) -> None:
        await shop.ship(session, message.payload)
        await done(session.commit())
        await shop.ship(session, 9)
        await done(session.flush())
        await done(session.rollback())
        if message.payload == 2:
            raise DeadLetterError("unknown\0order")

    shop.receive("1", "2")
    with pytest.raises(DeadLetterError):
        shop.handle_due(ship)
    assert shop.sql("SELECT * FROM shipments") == [(1,)]
    assert shop.sql("SELECT last_error FROM inbox WHERE state = 'dead'") == [("handler: unknown order",)]


@only("django")
def test_an_engine_with_autocommit_gets_a_transaction_too(shop: Shop) -> None:
    def ship(message: Message, session: Any) -> None:
        session.connection().exec_driver_sql("INSERT INTO shipments VALUES (1)")
        json.loads("password=hunter2")

    engine = create_engine(stacks.url("sqlalchemy", shop.kind, shop.address), isolation_level="AUTOCOMMIT")
    shop.stack = shop.stack._replace(database=from_sessionmaker(sessionmaker(engine)), close=engine.dispose)
    shop.receive("1")
    with pytest.raises(json.JSONDecodeError):
        shop.worker(max_attempts=1).handle_due(ship)
    assert shop.sql("SELECT * FROM shipments") == []
    place = f"test_handlers.ship:{ship.__code__.co_firstlineno + 2}"
    assert shop.sql("SELECT last_error FROM inbox") == [(f"handler: JSONDecodeError at {place}",)]


@only("django")
def test_a_swallowed_error_of_django_fails_the_attempt_and_runs_no_hook(shop: Shop) -> None:
    async def ship(message: Message, tx: Any) -> None:
        transaction.on_commit(lambda: committed.append(message.id), using=shop.kind)
        with suppress(IntegrityError):
            await shop.ship(tx, 1)

    committed: list[str] = []
    shop.receive("1", "1")
    shop.sql(LATE)
    with pytest.raises(Exception, match="marked for rollback"):
        shop.handle_due(ship)
    assert sorted(shop.sql("SELECT state FROM inbox")) == [("pending",), ("processed",)]
    assert len(committed) == 1


@only("psycopg")
def test_rollback_of_psycopg_is_a_failure(shop: Shop) -> None:
    async def give_up(message: Message, tx: Any) -> None:
        raise psycopg.Rollback

    shop.receive("1")
    with pytest.raises(Exception, match="Rollback|^$"):
        shop.handle_due(give_up, max_attempts=1)
    assert shop.sql("SELECT state FROM inbox") == [("dead",)]


@only("async-psycopg")
def test_cancelling_the_task_lets_the_handler_finish(shop: Shop) -> None:
    async def run() -> None:
        async def ship(message: Message, tx: Any) -> None:
            task.cancel()
            await shop.ship(tx, 1)

        task = asyncio.create_task(shop.worker().run(ship))
        with pytest.raises(asyncio.CancelledError):
            await task

    shop.receive("1")
    shop.loop.run(run())
    assert shop.sql("SELECT state, order_id FROM inbox, shipments") == [("processed", 1)]


@only("django postgresql")
def test_threads_are_reused_and_end_with_the_worker(shop: Shop) -> None:
    threads: set[threading.Thread] = set()
    shop.receive(*["1"] * 40)
    assert shop.worker(max_concurrency=3).handle_due(lambda *_: threads.add(threading.current_thread())) == 40
    assert len(threads) <= 4
    assert not any(thread.is_alive() for thread in threads)


@pytest.mark.parametrize("shop", ["sqlalchemy sqlite"], indirect=True)
def test_only_django_runs_an_async_handler_in_a_thread(shop: Shop) -> None:
    with pytest.raises(TypeError, match="handler: must not be async"):
        shop.worker().run(shop.ship)


@only("django sqlite")
def test_a_handler_that_would_never_run_is_an_error(shop: Shop) -> None:
    with pytest.raises(TypeError, match="handler: must be a function that takes"):
        shop.worker().run(lambda message: None)
    with transaction.atomic(shop.kind), pytest.raises(Exception, match="TransactionTestCase"):
        shop.worker().handle_due(lambda *_: None)
    shop.receive("1")
    with pytest.raises(Exception, match="generator"):
        shop.worker().handle_due(lambda *_: (yield))
