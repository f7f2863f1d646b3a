"""A handler gets the value that the sender wrote."""

import random
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

from queuebox import Message


def payload(text: str) -> Any:
    return Message(id="1", source="s", idempotency_key="k", payload_text=text, created_at=datetime.now(UTC)).payload


def test_generated_numbers_keep_their_digits() -> None:
    seeded = random.Random(1)
    for _ in range(2000):
        whole, fraction = (seeded.randrange(10 ** seeded.randrange(1, 22)) for _ in range(2))
        exponent = seeded.choice(["", "", "", f"e{seeded.randrange(-400, 400)}"])
        number = f"{seeded.choice(['', '-'])}{whole}{seeded.choice(['', f'.{fraction}'])}{exponent}"
        assert Decimal(str(payload(f'{{"n": {number}}}')["n"])) == Decimal(number)


def test_a_number_that_a_float_holds_is_a_float() -> None:
    assert [type(it) for it in payload("[19.90, 0.30000000000000004, 1e3, 0.0]")] == [float] * 4
