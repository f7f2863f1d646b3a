"""One database of each kind, on the servers that clients/test starts, and an application for each stack."""

import asyncio
import inspect
import os
import sqlite3
import time
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from functools import cache
from pathlib import Path
from typing import Any
from uuid import uuid4

import psycopg
import pymysql
import pytest
import stacks
from django.db import connections, models
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

from queuebox import AsyncInboxWorker, InboxWorker, Message, Options

KINDS = ["postgresql", "mysql", "sqlite"]
STACKS = [f"{stack} {kind}" for stack in ("django", "sqlalchemy", "async-sqlalchemy") for kind in KINDS]
STACKS += [f"{stack} postgresql" for stack in ("psycopg", "async-psycopg", "async-sqlalchemy-psycopg")]


class Base(DeclarativeBase):
    pass


class Shipment(Base):
    __tablename__ = "shipments"
    order_id: Mapped[int] = mapped_column(primary_key=True)


@cache
def django_shipments() -> Any:
    class Shipment(models.Model):
        order_id = models.IntegerField(primary_key=True)

        class Meta:
            app_label, db_table = "shop", "shipments"

    return Shipment.objects


@pytest.fixture(scope="session")
def addresses(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    name, file = f"python_{uuid4().hex}", str(tmp_path_factory.mktemp("sqlite") / "test.db")
    with psycopg.connect(autocommit=True) as postgresql:
        postgresql.execute(f"CREATE DATABASE {name}")
    several = pymysql.constants.CLIENT.MULTI_STATEMENTS
    with (
        pymysql.connect(unix_socket=stacks.SOCKET, user="root", client_flag=several) as mysql,
        mysql.cursor() as cursor,
    ):
        cursor.execute(f"CREATE DATABASE {name}; USE {name}; {tables('MYSQL')}")
    with closing(sqlite3.connect(file)) as sqlite:
        sqlite.executescript(f"PRAGMA journal_mode = WAL; {tables('SQLITE')}")
    found = {"postgresql": name, "mysql": name, "sqlite": file}
    stacks.configure_django(default=("sqlite", file), **{kind: (kind, found[kind]) for kind in KINDS})
    for kind in KINDS:
        connections[kind].cursor().execute("CREATE TABLE shipments (order_id INT PRIMARY KEY)")
    return found


def tables(kind: str) -> str:
    return Path(os.environ[f"QUEUEBOX_TEST_{kind}_TABLES"]).read_text().strip()


def eventually(probe: Callable[[], object]) -> None:
    deadline = time.monotonic() + 180
    while not probe():
        assert time.monotonic() < deadline
        time.sleep(0.02)


async def done(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


class Shop:
    """Tests write each handler once, as a coroutine. With a blocking stack it never suspends."""

    def __init__(self, name: str, kind: str, address: str, loop: asyncio.Runner) -> None:
        self.name, self.kind, self.address, self.loop = name, kind, address, loop
        self.is_async = name.startswith("async")
        self.stack = loop.run(stacks.connect(name, kind, address, alias=kind))

    def sql(self, text: str, *values: object) -> list[Any]:
        with connections[self.kind].cursor() as cursor:
            cursor.execute(text, values or None)
            return list(cursor.fetchall()) if cursor.description else []

    def receive(self, *payloads: str) -> None:
        for payload in payloads:
            columns = "source, consumption, idempotency_key, payload"
            self.sql(f"INSERT INTO inbox ({columns}) VALUES ('orders', 'pull', %s, %s)", uuid4().hex, payload)

    async def ship(self, tx: Any, order: int) -> None:
        """Writes as an application would: through the ORM, and without a flush."""
        if self.name == "django":
            django_shipments().using(self.kind).create(order_id=order)
        elif "sqlalchemy" in self.name:
            tx.add(Shipment(order_id=order))
        else:
            await done(tx.execute("INSERT INTO shipments VALUES (%s)", [order]))

    def worker(self, **options: Any) -> Any:
        options = {"lease": 600, "shutdown_grace": 600} | options
        return (AsyncInboxWorker if self.is_async else InboxWorker)(self.stack.database, Options("orders", **options))

    def call(self, method: Callable[[Any], Any], handler: Callable[[Message, Any], Any]) -> Any:
        def blocking(message: Message, tx: Any) -> None:
            with suppress(StopIteration):
                handler(message, tx).send(None)

        return self.loop.run(method(handler)) if self.is_async else method(blocking)

    def handle_due(self, handler: Callable[[Message, Any], Any], **options: Any) -> Any:
        return self.call(self.worker(**options).handle_due, handler)


@pytest.fixture(params=STACKS)
def shop(request: pytest.FixtureRequest, addresses: dict[str, str]) -> Iterator[Shop]:
    name, kind = request.param.split()
    with asyncio.Runner() as loop:
        shop = Shop(name, kind, addresses[kind], loop)
        for table in ("inbox", "outbox", "shipments"):
            shop.sql(f"DELETE FROM {table}")
        yield shop
        loop.run(done(shop.stack.close()))


def only(*words: str) -> pytest.MarkDecorator:
    """Runs a test with the stacks whose names contain one of these words."""
    return pytest.mark.parametrize("shop", [name for name in STACKS if any(w in name for w in words)], indirect=True)
