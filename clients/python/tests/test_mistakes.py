"""Habits of a framework that could repeat an effect, or hide what has happened."""

import asyncio
from contextlib import AsyncExitStack
from typing import Any

import pytest
import stacks
from conftest import Shop, django_shipments, done, eventually, only
from django.db import transaction
from psycopg.sql import SQL, Identifier
from sqlalchemy import create_engine
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import Session, sessionmaker

from queuebox import Message, outside_of_transaction
from queuebox.sqlalchemy import from_async_sessionmaker, from_sessionmaker


@only("sqlalchemy postgresql")
def test_a_routing_session_joins_the_transaction_or_fails_before_it_writes(shop: Shop) -> None:
    url = stacks.url(shop.name, shop.kind, shop.address)
    own, other = [(create_async_engine if shop.is_async else create_engine)(url) for _ in range(2)]

    class Router(Session):
        def get_bind(self, *_: Any, **__: Any) -> Any:
            return getattr(self.info["engine"], "sync_engine", self.info["engine"])

    async def ship(message: Message, session: Any) -> None:
        session.info["engine"] = other if message.payload == 1 else own
        await shop.ship(session, message.payload)
        await done(session.commit())
        if message.payload == 2:
            raise KeyError

    if shop.is_async:
        database = from_async_sessionmaker(async_sessionmaker(own, sync_session_class=Router))
    else:
        database = from_sessionmaker(sessionmaker(own, class_=Router))
    shop.stack = shop.stack._replace(database=database, close=own.dispose)
    shop.receive("1", "2", "3")
    with pytest.raises(Exception, match="get_bind"):
        shop.handle_due(ship, max_attempts=1)
    assert shop.sql("SELECT * FROM shipments") == [(3,)]


@only("sqlalchemy postgresql", "psycopg postgresql", "sqlalchemy mysql")
def test_a_write_next_to_the_transaction_is_refused_unless_it_may_repeat(shop: Shop) -> None:
    async def in_own_transaction(order: int) -> None:
        async with AsyncExitStack() as stack:
            begun = shop.stack.begin()
            own = await stack.enter_async_context(begun) if shop.is_async else stack.enter_context(begun)
            await done(shop.stack.execute(own, "SELECT 1"))
            await shop.ship(own, order)

    async def ship(_: Message, tx: Any) -> None:
        with pytest.raises(Exception, match="outside of the worker's transaction"):
            await in_own_transaction(1)
        with outside_of_transaction():
            await in_own_transaction(2)
        await shop.ship(tx, 3)

    shop.receive("1")
    assert shop.handle_due(ship) == 1
    assert shop.sql("SELECT * FROM shipments ORDER BY 1") == [(2,), (3,)]


@only("sqlalchemy")
def test_changes_that_a_session_would_discard_fail_the_attempt(shop: Shop) -> None:
    async def ship(message: Message, session: Any) -> None:
        if message.payload == 4:
            await shop.ship(type(session)(session.bind.engine), 4)
        await shop.ship(session, message.payload)
        if message.payload > 1:
            await done(session.flush() if message.payload == 2 else session.commit())
        await done(session.close())

    shop.receive("1", "2", "3", "4")
    with pytest.raises(Exception, match="closed its session|writes outside"):
        shop.handle_due(ship, max_attempts=1)
    assert shop.sql("SELECT * FROM shipments") == [(3,)]
    assert shop.sql("SELECT count(*) FROM inbox WHERE state = 'dead'") == [(3,)]


@only("psycopg postgresql")
def test_a_composed_write_next_to_the_transaction_is_refused(shop: Shop) -> None:
    async def ship(_: Message, tx: Any) -> None:
        async with AsyncExitStack() as stack:
            begun = shop.stack.begin()
            own = await stack.enter_async_context(begun) if shop.is_async else stack.enter_context(begun)
            composed = SQL("-- note\nINSERT INTO {} VALUES (1)").format(Identifier("shipments"))
            await done(shop.stack.execute(own, composed.as_string() if "sqlalchemy" in shop.name else composed))

    shop.receive("1")
    with pytest.raises(Exception, match="writes outside"):
        shop.handle_due(ship)


@only("django")
def test_an_async_handler_of_django_writes_in_the_transaction(shop: Shop) -> None:
    async def ship(message: Message, tx: Any) -> None:
        await django_shipments().using(shop.kind).acreate(order_id=message.payload)
        if message.payload == 2:
            raise KeyError

    shop.receive("1", "2")
    with pytest.raises(KeyError):
        shop.worker(max_attempts=1).handle_due(ship)
    assert shop.sql("SELECT * FROM shipments") == [(1,)]
    assert "KeyError at test_mistakes.ship:" in shop.sql("SELECT last_error FROM inbox WHERE state = 'dead'")[0][0]


@only("django sqlite")
def test_an_async_handler_of_django_is_cancelled(shop: Shop) -> None:
    async def hang(message: Message, tx: Any) -> None:
        await asyncio.Event().wait()

    shop.receive("1")
    with pytest.raises(Exception, match="time limit"):
        shop.worker(max_attempts=1, handler_timeout=0.05).handle_due(hang)


@only("django postgresql")
def test_an_event_loop_inside_a_handler_of_django_cannot_write(shop: Shop) -> None:
    def ship(message: Message, tx: Any) -> None:
        asyncio.run(django_shipments().using(shop.kind).acreate(order_id=1))

    shop.receive("1")
    with pytest.raises(Exception, match="another connection"):
        shop.worker(max_attempts=1).handle_due(ship)
    assert shop.sql("SELECT * FROM shipments") == []


@only("django")
def test_a_hook_that_fails_after_the_commit_is_no_failed_message(shop: Shop, caplog: pytest.LogCaptureFixture) -> None:
    shop.receive("1")
    with pytest.raises(ZeroDivisionError):
        shop.worker(max_attempts=1).handle_due(lambda *_: transaction.on_commit(lambda: 1 / 0, using=shop.kind))
    assert [line.split(":")[0] for line in caplog.messages] == [
        "message is processed, but a hook failed after the commit"
    ]
    assert shop.sql("SELECT state FROM inbox") == [("processed",)]


def test_a_violated_constraint_is_named_without_the_value(shop: Shop) -> None:
    shop.receive("987654", "987654")
    with pytest.raises(Exception, match="(?i)unique|duplicate"):
        shop.handle_due(lambda message, tx: shop.ship(tx, message.payload), max_attempts=1)
    [(error,)] = shop.sql("SELECT last_error FROM inbox WHERE state = 'dead'")
    ends = {"postgresql": "(SQLSTATE 23505, constraint shipments_pkey)", "mysql": "PRIMARY)", "sqlite": "order_id)"}
    assert error.endswith(ends[shop.kind]) and "987654" not in error


@only("postgresql", "mysql")
def test_the_time_limit_ends_a_flush_in_the_server(shop: Shop) -> None:
    async def ship(message: Message, tx: Any) -> None:
        if shop.kind == "mysql":
            await done(shop.stack.execute(tx, "SET innodb_lock_wait_timeout = 600"))
        await shop.ship(tx, 1)

    waiting = {
        "postgresql": "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'",
        "mysql": "SELECT 1 FROM information_schema.processlist WHERE db = DATABASE() AND info LIKE 'INSERT%'",
    }[shop.kind]
    shop.receive("1")
    engine = create_engine(stacks.url("sqlalchemy", shop.kind, shop.address))
    with engine.connect() as blocker:
        blocker.exec_driver_sql("INSERT INTO shipments VALUES (1)")
        with pytest.raises(Exception, match="time limit"):
            shop.handle_due(ship, handler_timeout=0.2, max_attempts=1)
        eventually(lambda: not shop.sql(waiting))
    engine.dispose()


@only("postgresql")
def test_a_new_transaction_is_noticed_and_a_new_application_name_is_harmless(shop: Shop) -> None:
    async def run(message: Message, tx: Any) -> None:
        await done(shop.stack.execute(tx, message.payload))

    shop.receive('"SET LOCAL application_name = shop"')
    assert shop.handle_due(run) == 1
    shop.receive('"COMMIT AND CHAIN"')
    with pytest.raises(Exception, match="ended the worker's transaction"):
        shop.handle_due(run)
