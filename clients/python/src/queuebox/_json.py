"""Writes everyday values as JSON, the way Django and Pydantic do, and reads JSON without rounding."""

import json
import sys
from collections.abc import Mapping
from dataclasses import dataclass, fields, is_dataclass
from datetime import date, time, timedelta
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID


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


def _read_fraction(text: str) -> float | Decimal:
    rounded = float(text)
    shortest = repr(rounded)
    return rounded if shortest == text or Decimal(shortest) == Decimal(text) else Decimal(text)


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
        return _encode(_plain(value))


_encode = json.JSONEncoder(allow_nan=False, ensure_ascii=False, separators=(",", ":")).encode


def _plain(value: Any) -> object:
    """Converts keys too, which the hook `default` of an encoder never sees."""
    if isinstance(value, str | int | float | None):
        return value
    if isinstance(value, Mapping):
        return {_plain(key): _plain(item) for key, item in value.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [_plain(item) for item in value]
    if isinstance(value, Enum):
        return _plain(value.value)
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
        return value.model_dump(mode="json", by_alias=True)
    if is_dataclass(type(value)):
        return {field.name: _plain(getattr(value, field.name)) for field in fields(value)}
    raise TypeError(f"payload: cannot write {type(value).__qualname__} as JSON: pass a dict of its fields, or JsonText")
