"""A handler gets the value that the sender wrote."""

import json
import random
import struct
from collections.abc import Callable
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

import pytest
from conftest import Shop, done, only

from queuebox import Message, OutboxMessage

PRINTERS: dict[str, Callable[[float], str]] = {
    "C with %.17g": lambda value: f"{value:.17g}",
    "C with %.16g": lambda value: f"{value:.16g}",
    "C with %.16e": lambda value: f"{value:.16e}",
    "PHP with serialize_precision=17": lambda value: f"{value:.17g}".replace("e-0", "e-"),
    "Java": lambda value: repr(value) if 1e-3 <= abs(value) < 1e7 else f"{Decimal(repr(value)):E}".replace("+", ""),
    "Go with %v": lambda value: repr(value).removesuffix(".0"),
}


def payload(text: str) -> Any:
    return Message(id="1", source="s", idempotency_key="k", payload_text=text, created_at=datetime.now(UTC)).payload


def test_generated_numbers_keep_their_digits() -> None:
    seeded = random.Random(1)
    for _ in range(2000):
        whole, fraction = (seeded.randrange(10 ** seeded.randrange(1, 22)) for _ in range(2))
        exponent = seeded.choice(["", "", "", f"e{seeded.randrange(-400, 400)}"])
        number = f"{seeded.choice(['', '-'])}{whole}{seeded.choice(['', f'.{fraction}'])}{exponent}"
        read = payload(f'{{"n": {number}}}')["n"]
        # A float may have a shorter form than the sender's.
        forms = [repr(read), f"{read:.15e}", f"{read:.16e}"] if isinstance(read, float) else [read]
        assert Decimal(number) in map(Decimal, forms)


def test_a_number_that_a_float_holds_is_a_float() -> None:
    assert [type(it) for it in payload("[19.90, 0.30000000000000004, 1e3, 0.0]")] == [float] * 4


@pytest.mark.parametrize("sender", PRINTERS)
def test_a_double_is_a_float_however_it_is_printed(sender: str) -> None:
    seeded = random.Random(1)
    for _ in range(500):
        price = seeded.randrange(1, 1_000_000) / 100
        (widened,) = struct.unpack("f", struct.pack("f", price))
        for value in (price, -price / 7, widened, price / 7 * 10.0 ** seeded.randrange(-300, 300)):
            text = PRINTERS[sender](value)
            assert repr(payload(text)) == repr(json.loads(text))


def test_a_fraction_is_a_float_only_if_that_float_has_its_digits() -> None:
    # The second and third are 600000000000000.125, as C and Java round it.
    for text in ("19.899999999999999", "600000000000000.12", "600000000000000.13", "4.9406564584124654e-324"):
        assert type(payload(text)) is float
    for text in ("19.899999999999998", "12345678901234.567", "19.8999999999999986", "1e400", "1e-400"):
        assert isinstance(payload(text), Decimal)


@only("postgresql", "sqlite")
def test_what_was_read_as_a_number_is_published_as_a_number(shop: Shop) -> None:
    async def handle(message: Message, tx: Any) -> None:
        rate = message.payload["rate"]
        passed_on = [message.payload, {"renamed": rate, rate: 1}, str(rate), Decimal(rate)]
        await done(shop.stack.publish(tx, OutboxMessage("a", passed_on)))

    digits = "0.10000000000000000001"
    shop.receive(f'{{"id": 820982911946154508, "rate": {digits}}}')
    shop.handle_due(handle)
    ((published,),) = shop.sql("SELECT payload FROM outbox")
    rate = Decimal(digits)
    expected = [{"id": 820982911946154508, "rate": rate}, {"renamed": rate, digits: 1}, digits, digits]
    assert json.loads(published, parse_float=Decimal) == expected


@only("django")
def test_a_long_number_is_a_parameter_like_any_decimal(shop: Shop) -> None:
    digits = "0.10000000000000000001"
    assert str(shop.sql("SELECT %s", payload(digits))[0][0]) == digits
