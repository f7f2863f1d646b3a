"""A message for the outbox, and its INSERT."""

import base64
import secrets
import time
import warnings
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any
from uuid import UUID

from ._json import is_json, to_json
from ._sql import quote, table

# The `content_type` of a tombstone.
TOMBSTONE = "tombstone"

if TYPE_CHECKING:

    class _Key:
        """Tells type checkers that a key is given in several types, and read as text."""

        def __get__(self, message: object, owner: object = None) -> str | None: ...
        def __set__(self, message: object, key: str | int | UUID | None) -> None: ...


@dataclass(frozen=True)
class OutboxMessage:
    """A message to publish. It needs a topic, and a payload unless it is a tombstone."""

    topic: str
    """Says what happened, in up to 255 characters. Routes match it."""
    payload: object = None
    """A value to write as JSON, a `JsonText`, or bytes, which are sent unchanged and need a `content_type`."""
    _: KW_ONLY
    if TYPE_CHECKING:
        key: _Key = _Key()
        """Messages with the same key are delivered in order. A number or a UUID becomes a string."""
    else:
        key: str | int | UUID | None = None
    headers: Mapping[str, str] | None = None
    content_type: str | None = None
    tombstone: bool = False
    """Deletes the key from a compacted Kafka topic."""
    scheduled_at: datetime | None = None
    """The earliest time of delivery, with a time zone."""
    max_attempts: int | None = None
    id: UUID | None = None
    """Receivers get it as X-Message-Id. The default is a new one."""
    trace_parent: str | None = None
    """The W3C trace context. The default is the current span of OpenTelemetry."""
    schema: str | None = None
    """The schema of the outbox, on MySQL its database."""

    def __post_init__(self) -> None:
        if not self.topic:
            raise ValueError("topic: required")
        if (self.payload is None) != self.tombstone:
            raise ValueError("payload: set exactly one of payload and tombstone")
        if isinstance(self.payload, bytes) != bool(self.content_type):
            raise ValueError("content_type: required with a payload of bytes, and not allowed otherwise")
        if self.scheduled_at and self.scheduled_at.utcoffset() is None:
            raise ValueError("scheduled_at: must have a time zone")
        if self.max_attempts is not None and self.max_attempts < 1:
            raise ValueError(f"max_attempts: invalid value {self.max_attempts}: must be at least 1")
        if isinstance(self.key, int | UUID):
            object.__setattr__(self, "key", str(self.key))
        if isinstance(self.payload, str) and self.payload.startswith(("{", "[")) and is_json(self.payload):
            warnings.warn("payload: this JSON is published as one string: wrap it in JsonText", RuntimeWarning, 3)


def insert(
    dialect: str, message: OutboxMessage, schema: str | None, current_trace: str | None
) -> tuple[UUID, str, dict[str, Any]]:
    """Returns the message's id, and a statement with its parameters."""
    # An application may only insert, so it cannot ask the database for the id.
    message_id = UUID(str(message.id)) if message.id else new_id()
    has_json = not message.tombstone and not message.content_type
    given = {
        "id": str(message_id),
        "topic": message.topic,
        "payload": to_json(message.payload) if has_json else "null",
        "payload_bytes": None if has_json else message.payload or b"",
        "content_type": TOMBSTONE if message.tombstone else message.content_type or None,
        "key": message.key or None,
        "headers": to_json(dict(message.headers)) if message.headers else None,
        "scheduled_at": message.scheduled_at and to_time(dialect, message.scheduled_at),
        "max_attempts": message.max_attempts,
        "trace_parent": current_trace if message.trace_parent is None else message.trace_parent,
    }
    values = {column: value for column, value in given.items() if value is not None}
    columns = ", ".join(quote(dialect, column) for column in values)
    places = {column: f":{column}" for column in values}
    for column, value in values.items():
        # On MySQL, text beyond ASCII would depend on the connection's character set.
        if dialect == "mysql" and isinstance(value, str) and not value.isascii():
            values[column] = base64.b64encode(value.encode()).decode()
            places[column] = f"CONVERT(FROM_BASE64(:{column}) USING utf8mb4)"
    outbox = table(dialect, schema, "outbox")
    return message_id, f"INSERT INTO {outbox} ({columns}) VALUES ({', '.join(places.values())})", values


def to_time(dialect: str, value: datetime) -> datetime | str:
    if dialect == "postgresql":
        return value
    # SQLite compares times as text, with six decimals.
    text = value.astimezone(UTC).replace(tzinfo=None).isoformat(timespec="microseconds")
    return f"{text}Z" if dialect == "sqlite" else text


def new_id() -> UUID:
    """Returns a UUID of version 7. It begins with the time, so that new messages are neighbours in the primary key."""
    milliseconds = time.time_ns() // 1_000_000
    return UUID(int=milliseconds << 80 | 7 << 76 | secrets.randbits(12) << 64 | 2 << 62 | secrets.randbits(62))
