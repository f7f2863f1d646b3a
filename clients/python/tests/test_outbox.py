import json
from datetime import UTC, datetime
from typing import Any
from uuid import uuid4

import psycopg
import pytest
import stacks
from conftest import Shop, done, only
from sqlalchemy import create_engine
from sqlalchemy.orm import Session

import queuebox.django
import queuebox.psycopg
import queuebox.sqlalchemy
from queuebox import Message, OutboxMessage


def test_every_field_is_stored(shop: Shop) -> None:
    text, time, ids = "🐘 '%s' :key \\", datetime.fromisoformat("2030-01-02T05:04:05+02:00"), []
    full = OutboxMessage(
        "paid", [text], key=text, headers={"a": text}, scheduled_at=time, max_attempts=3, id=uuid4(), trace_parent="t"
    )

    async def publish(received: Message, tx: Any) -> None:
        binary = OutboxMessage("binary", received.payload_bytes, content_type="avro/binary")
        for message in (full, binary, OutboxMessage("gone", tombstone=True)):
            ids.extend([await done(shop.stack.publish(tx, message))])

    shop.receive('{"payloadBase64": "CAD/"}')
    shop.handle_due(publish)
    rows = shop.sql("SELECT id, payload_bytes, content_type FROM outbox ORDER BY sequence")
    assert [str(row[0]) for row in rows] == [str(each) for each in ids]
    assert (ids[0], ids[1].version) == (full.id, 7)
    assert [row[1:] for row in rows] == [(None, None), (b"\x08\0\xff", "avro/binary"), (b"", "tombstone")]
    [(payload, headers, *others)] = shop.sql(
        "SELECT payload, headers, o.key, max_attempts, trace_parent FROM outbox o WHERE scheduled_at = %s",
        "2030-01-02T03:04:05.000000" + ("" if shop.kind == "mysql" else "Z"),
    )
    assert [json.loads(payload), json.loads(headers), *others] == [[text], {"a": text}, text, 3, "t"]


@only("django")
def test_a_message_is_published_with_a_transaction_or_not_at_all(shop: Shop) -> None:
    lost = OutboxMessage("lost", 1)
    with pytest.raises(Exception, match="needs a transaction"):
        queuebox.django.publish(lost, using=shop.kind)
    if shop.kind == "postgresql":
        with psycopg.connect(dbname=shop.address, autocommit=True) as bare, pytest.raises(RuntimeError):
            queuebox.psycopg.publish(bare, lost)
    engine = create_engine(stacks.url("sqlalchemy", shop.kind, shop.address))
    with Session(engine.execution_options(isolation_level="AUTOCOMMIT")) as session, pytest.raises(RuntimeError):
        queuebox.sqlalchemy.publish(session, lost)
    with Session(engine) as session:
        queuebox.sqlalchemy.publish(session, lost)
    with engine.begin() as connection:
        queuebox.sqlalchemy.publish(connection, OutboxMessage("kept", 1))
    engine.dispose()
    assert shop.sql("SELECT topic FROM outbox") == [("kept",)]


@pytest.mark.parametrize(
    ("name", "fields"),
    [
        ("topic", {"topic": ""}),
        ("payload", {"payload": None}),
        ("payload", {"tombstone": True}),
        ("content_type", {"payload": b"1"}),
        ("content_type", {"content_type": "text/plain"}),
        ("scheduled_at", {"scheduled_at": datetime.now(UTC).replace(tzinfo=None)}),
        ("max_attempts", {"max_attempts": 0}),
    ],
)
def test_a_wrong_field_is_named(name: str, fields: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match=f"^{name}: "):
        OutboxMessage(**{"topic": "paid", "payload": 1} | fields)
