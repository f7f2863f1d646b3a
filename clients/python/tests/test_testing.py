"""The testing modules, in databases that QueueBox has never seen."""

import asyncio
import os
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
import stacks
from conftest import KINDS, Shop, done, only

from queuebox import JsonText, Message, OutboxMessage
from queuebox.testing import AsyncTables, Tables


def test_tables_are_created_filled_listed_and_emptied(shop: Shop, tmp_path: Path) -> None:
    schema = None if shop.kind == "sqlite" else f"Test-{uuid4().hex}"
    if shop.kind == "sqlite" and shop.name != "django":
        shop.stack = shop.loop.run(stacks.connect(shop.name, shop.kind, str(tmp_path / "new.db")))
    tables = (AsyncTables if shop.is_async else Tables)(shop.stack.database, schema=schema)
    later, seen = datetime(2030, 1, 2, 3, 4, 5, 6, UTC), []
    messages = [
        OutboxMessage(
            "paid", {"a": "🐘"}, key=7, headers={"b": "c"}, scheduled_at=later, max_attempts=2, schema=schema
        ),
        OutboxMessage("binary", b"\0\xff", content_type="avro/binary", schema=schema),
        OutboxMessage("gone", tombstone=True, schema=schema),
        OutboxMessage("nothing", JsonText("null"), schema=schema),
    ]

    def wait(result: Any) -> Any:
        return shop.loop.run(result) if asyncio.iscoroutine(result) else result

    async def handle(message: Message, tx: Any) -> None:
        seen.append(
            (message.payload, message.idempotency_key, message.aggregate_id, message.event_type, message.headers)
        )
        for each in messages:
            await done(shop.stack.publish(tx, each))

    for _ in range(2):
        wait(tables.create())
        wait(tables.clear())
        wait(tables.receive("orders", [7], idempotency_key="k", aggregate_id="a", event_type="e", headers={"h": "i"}))
        assert shop.handle_due(handle, schema=schema) == 1
        assert wait(tables.published()) == messages
    assert seen == [([7], "k", "a", "e", {"h": "i"})] * 2


@only("django postgresql", "django mysql")
def test_the_columns_are_those_of_the_migrations(shop: Shop) -> None:
    schema = f"test_{uuid4().hex}"
    Tables(shop.stack.database, schema=schema).create()
    columns = """SELECT table_name, column_name, data_type, character_maximum_length, is_nullable, collation_name
        FROM information_schema.columns WHERE table_schema = %s AND table_name IN ('inbox', 'outbox') ORDER BY 1, 2"""
    assert shop.sql(columns, schema) == shop.sql(columns, shop.address if shop.kind == "mysql" else "public") != []


@pytest.mark.parametrize("kind", KINDS)
def test_django_runs_the_tests_of_an_application(kind: str) -> None:
    command = [sys.executable, "-m", "django", "test", "--noinput", "--settings=settings", "--pattern=cases.py"]
    directory, env = Path(__file__).with_name("django_shop"), os.environ | {"SHOP_DATABASE": kind}
    run = subprocess.run(command, cwd=directory, env=env, capture_output=True, text=True, check=False)
    assert run.returncode == 0 and "Ran 4 tests" in run.stderr, run.stderr
