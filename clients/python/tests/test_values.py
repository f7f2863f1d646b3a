"""What applications put into messages."""

import json
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID

import pytest
from conftest import Shop, django_shipments, done, only
from django.utils.functional import lazystr
from pydantic import BaseModel, Field

from queuebox import JsonText, Message, OutboxMessage

ID = UUID(int=7)


class Size(Enum):
    LARGE = "large"


@dataclass
class Line:
    size: Size


class Order(BaseModel):
    net_total: Decimal = Field(serialization_alias="netTotal")


def publish(shop: Shop, *messages: OutboxMessage) -> None:
    async def handle(_: Message, tx: Any) -> None:
        for message in messages:
            await done(shop.stack.publish(tx, message))

    shop.receive("1")
    shop.handle_due(handle, max_attempts=1)


def test_everyday_values_and_keys_are_published(shop: Shop) -> None:
    pairs = [
        (Decimal("12345678901234567890.10"), "12345678901234567890.10"),
        (ID, str(ID)),
        (datetime(2030, 1, 2, 3, 4, 5, 6, UTC), "2030-01-02T03:04:05.000006Z"),
        (date(2030, 1, 2), "2030-01-02"),
        (time(3, 4), "03:04:00"),
        (-timedelta(days=1, seconds=1.5), "-P1DT1.5S"),
        (timedelta(seconds=10), "P0DT10S"),
        (Line(Size.LARGE), {"size": "large"}),
        (Order(net_total=Decimal("1.50")), {"netTotal": "1.50"}),
        (lazystr("late"), "late"),
        ({ID: {1}, 2: None}, {str(ID): [1], "2": None}),
    ]
    given, expected = map(list, zip(*pairs, strict=True))
    publish(shop, OutboxMessage("a", given, key=0), OutboxMessage("b", JsonText('{"n": 1}'), key=ID))
    rows = shop.sql("SELECT o.key, payload FROM outbox o ORDER BY sequence")
    assert [(key, json.loads(payload)) for key, payload in rows] == [("0", expected), (str(ID), {"n": 1})]


@only("django sqlite")
def test_what_would_be_published_wrongly_is_reported(shop: Shop) -> None:
    with pytest.warns(RuntimeWarning, match="JsonText"):
        OutboxMessage("twice", json.dumps({"order": 7}))
    with pytest.raises(ValueError, match="JsonText: invalid JSON"):
        JsonText("{order: 7}")
    for payload in (django_shipments().model(order_id=1), [JsonText("1")]):
        with pytest.raises(TypeError, match="payload: "):
            publish(shop, OutboxMessage("a", payload))


class Measurement(BaseModel):
    values: Any


@dataclass
class WithoutFields:
    def __init__(self) -> None:
        self.order = 7


@dataclass
class Ping:
    pass


@only("django sqlite")
def test_a_value_that_would_be_lost_is_refused(shop: Shop) -> None:
    for value in (float("nan"), Decimal("NaN"), Measurement(values={"all": [float("inf")]})):
        with pytest.raises(ValueError, match="JSON"):
            publish(shop, OutboxMessage("a", {"order": value}))
    with closing(done(7)) as forgotten_await:
        for hollow in (forgotten_await, ValueError("no stock"), WithoutFields()):
            with pytest.raises(TypeError, match="payload: cannot write"):
                publish(shop, OutboxMessage("a", {"order": hollow}))
    publish(shop, OutboxMessage("a", [Ping(), Measurement(values=[None, 1.5])]))
    assert shop.sql("SELECT payload FROM outbox") == [('[{},{"values":[null,1.5]}]',)]
