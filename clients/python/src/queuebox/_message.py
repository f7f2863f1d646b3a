"""A message of the inbox."""

import base64
import json
import threading
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cached_property
from typing import Any

from ._database import Row
from ._headers import Headers
from ._json import from_json


@dataclass(frozen=True, kw_only=True)
class Message:
    """A message that QueueBox received. `source` and `idempotency_key` identify it."""

    id: str
    source: str
    idempotency_key: str
    payload_text: str = field(repr=False)
    """The payload as JSON, with all digits of its numbers."""
    created_at: datetime
    aggregate_id: str | None = None
    event_type: str | None = None
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    correlation_id: str | None = None
    trace_parent: str | None = None
    """The W3C trace context."""
    attempt: int = 0
    """The number of failed attempts so far."""
    cancelled: threading.Event = field(default_factory=threading.Event, repr=False, compare=False)
    """Is set when the handler should return. Nothing of this attempt is saved then."""

    @cached_property
    def payload(self) -> Any:
        """The parsed payload. A number that a `float` would change is a `Decimal`."""
        return from_json(self.payload_text)

    @property
    def payload_bytes(self) -> bytes | None:
        """The payload of a message whose Source has `payloadFormat: Bytes`. A tombstone has None."""
        if not isinstance(self.payload, dict) or "payloadBase64" not in self.payload:
            raise ValueError("the payload is JSON: set payloadFormat of the Source to Bytes")
        encoded = self.payload["payloadBase64"]
        return None if encoded is None else base64.b64decode(encoded, validate=True)


def to_utc(stored: datetime | str) -> datetime:
    time = datetime.fromisoformat(stored) if isinstance(stored, str) else stored
    return time.astimezone(UTC) if time.tzinfo else time.replace(tzinfo=UTC)


def decode(row: Row, cancelled: threading.Event) -> Message:
    return Message(
        id=str(row["id"]),
        source=row["source"],
        idempotency_key=row["idempotency_key"],
        payload_text=row["payload"],
        created_at=to_utc(row["created_at"]),
        aggregate_id=row["aggregate_id"],
        event_type=row["event_type"],
        headers=Headers(
            (name, value if isinstance(value, str) else json.dumps(value))
            for name, value in json.loads(row["headers"]).items()
            if value is not None
        ),
        correlation_id=row["correlation_id"],
        trace_parent=row["trace_parent"],
        attempt=row["attempt"],
        cancelled=cancelled,
    )
