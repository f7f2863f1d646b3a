"""Writes everyday values as JSON, the way Django and Pydantic do, and reads JSON without rounding."""

import json
import math
import re
import secrets
import sys
from collections.abc import Mapping
from dataclasses import dataclass, fields, is_dataclass
from datetime import date, time, timedelta
from decimal import ROUND_HALF_DOWN, ROUND_HALF_UP, Context, Decimal
from enum import Enum
from typing import Any
from uuid import UUID

# This many digits tell all floats apart.
FLOAT_DIGITS = 17
# The encoder can write a number of any length only as a string. Such a string begins with this, and then loses its quotes.
NUMBER_MARK = secrets.token_hex(16)


@dataclass(frozen=True)
class JsonText:
    """A payload that is JSON already, and is not encoded again."""

    text: str

    def __post_init__(self) -> None:
        if not isinstance(self.text, str):
            raise TypeError("JsonText: must be a str: decode bytes first")
        if not is_json(self.text):
            raise ValueError("JsonText: invalid JSON")


def is_json(text: str) -> bool:
    try:
        # `int` refuses NaN and Infinity, as databases do.
        json.loads(text, parse_int=str, parse_constant=int)
    except ValueError:
        return False
    return True


class _LongNumber(Decimal):
    """A number of a payload. Unlike the application's own decimals, it is written as a number."""

    def __conform__(self, protocol: object) -> str:
        """Lets `sqlite3` bind it. The adapter that Django registers for `Decimal` does not apply to a subclass."""
        return str(self)


def _read_fraction(text: str) -> float | Decimal:
    rounded = float(text)
    return rounded if repr(rounded) == text or _is_text_of(rounded, text) else _LongNumber(text)


def _is_text_of(rounded: float, text: str) -> bool:
    """Says whether a fraction is the shortest form of this float, or the float printed with as many digits."""
    exact = Decimal(text)
    if Decimal(repr(rounded)) == exact:
        return True
    digits = len("".join(map(str, exact.as_tuple().digits)).rstrip("0"))
    # Languages differ in how they round a final 5.
    return digits <= FLOAT_DIGITS and any(
        Context(digits, rounding, traps=[]).create_decimal_from_float(rounded) == exact
        for rounding in (ROUND_HALF_DOWN, ROUND_HALF_UP)
    )


def from_json(text: str) -> Any:
    """Like `json.loads`, but a number that a `float` would change is a `Decimal`."""
    return _decode(text)


_decode = json.JSONDecoder(parse_float=_read_fraction).decode


def to_json(value: object) -> str:
    if isinstance(value, JsonText):
        return value.text
    try:
        return _encode(value)
    except TypeError:
        return re.sub(f'"{NUMBER_MARK}([^"]+)"', r"\1", _encode(_plain(value)))


_encode = json.JSONEncoder(allow_nan=False, ensure_ascii=False, separators=(",", ":")).encode


def _plain(value: Any) -> object:
    """Converts keys too, which the hook `default` of an encoder never sees."""
    if isinstance(value, str | int | float | None):
        return value
    if isinstance(value, Mapping):
        return {str(key) if isinstance(key, Decimal) else _plain(key): _plain(item) for key, item in value.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [_plain(item) for item in value]
    if isinstance(value, Enum):
        return _plain(value.value)
    if isinstance(value, _LongNumber):
        return f"{NUMBER_MARK}{value}"
    if isinstance(value, Decimal) and not value.is_finite():
        raise ValueError(f"payload: JSON cannot hold {value}: pass a finite number or None")
    lazy_text = getattr(sys.modules.get("django.utils.functional"), "Promise", str)
    if isinstance(value, (Decimal, UUID, lazy_text)):
        return str(value)
    if isinstance(value, date | time):
        return value.isoformat().replace("+00:00", "Z")
    if isinstance(value, timedelta):
        seconds = f"{abs(value).seconds}.{abs(value).microseconds:06}".rstrip("0").rstrip(".")
        return f"{'-' if value.days < 0 else ''}P{abs(value).days}DT{seconds}S"
    if isinstance(value, JsonText):
        raise TypeError("payload: JsonText must be the whole payload")
    if hasattr(type(value), "model_dump"):
        written = value.model_dump(mode="json", by_alias=True)
        _refuse_lost_floats(value.model_dump(by_alias=True), written)
        return written
    # A dataclass whose attributes lack annotations has no fields.
    if is_dataclass(type(value)) and (fields(value) or not getattr(value, "__dict__", None)):
        return {field.name: _plain(getattr(value, field.name)) for field in fields(value)}
    raise TypeError(f"payload: cannot write {type(value).__qualname__} as JSON: pass a dict of its fields, or JsonText")


def _refuse_lost_floats(given: object, written: object) -> None:
    """Compares two dumps of a model. In a field without a type, Pydantic writes NaN and infinity as null."""
    if isinstance(given, float) and written is None and not math.isfinite(given):
        raise ValueError(f"payload: JSON cannot hold {given}: pass a finite number or None")
    if isinstance(given, dict) and isinstance(written, dict):
        given, written = list(given.values()), list(written.values())
    if isinstance(given, list | tuple) and isinstance(written, list):
        for pair in zip(given, written, strict=False):
            _refuse_lost_floats(*pair)
