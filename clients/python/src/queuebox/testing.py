"""Inbox and outbox for the tests of your application, without QueueBox itself. Use it only on a test database."""

import json
import re
from collections.abc import Coroutine, Mapping
from typing import Any, cast
from uuid import uuid4

from ._database import Adapter, AsyncDatabase, Database, Row
from ._json import JsonText, from_json, to_json
from ._message import to_utc
from ._outbox import TOMBSTONE, OutboxMessage
from ._sql import quote, read, table

__all__ = ["AsyncTables", "Tables"]


class AsyncTables:
    """Like `Tables`, for an async driver."""

    def __init__(self, database: AsyncDatabase[Any], *, schema: str | None = None) -> None:
        if not isinstance(database, AsyncDatabase):
            raise TypeError("database: must be async: use Tables")
        self._adapter: Adapter[Any] = database._adapter
        self._given_schema, self._schema = schema, schema or self._adapter.default_schema
        self._dialect = self._adapter.dialect
        if self._schema and self._dialect == "sqlite":
            raise ValueError("schema: not supported for tests on SQLite: remove it")

    async def create(self) -> None:
        """Creates the schema and the tables, unless they exist."""
        schema = [f"CREATE SCHEMA IF NOT EXISTS {quote(self._dialect, self._schema)}"] if self._schema else []
        tables = self._qualify(read("testing", self._dialect)).split(";\n")
        async with self._adapter.begin_for_caller() as tx:
            for sql in schema + tables:
                await tx.execute(sql)

    async def clear(self) -> None:
        """Deletes all messages of inbox and outbox."""
        await self._run("DELETE FROM inbox")
        await self._run("DELETE FROM outbox")

    async def receive(
        self,
        source: str,
        payload: object,
        *,
        idempotency_key: str | None = None,
        aggregate_id: str | None = None,
        event_type: str | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        """Inserts a message as a Source would. The worker's `handle_due` then runs your handler."""
        values = {
            "source": source,
            "consumption": "pull",
            "payload": to_json(payload),
            "idempotency_key": idempotency_key or str(uuid4()),
            "aggregate_id": aggregate_id,
            "event_type": event_type,
            "headers": to_json(headers or {}),
        }
        await self._run(f"INSERT INTO inbox ({', '.join(values)}) VALUES (:{', :'.join(values)})", values)

    async def published(self) -> list[OutboxMessage]:
        """Lists the outbox in order, with parsed payloads. Ids and traces differ in each run, so they are None."""
        cast_to_text = "::text" if self._dialect == "postgresql" else ""
        rows = await self._run(
            f"SELECT topic, o.key, payload{cast_to_text}, headers{cast_to_text}, payload_bytes, content_type,"
            " max_attempts, scheduled_at, created_at FROM outbox o ORDER BY sequence"
        )
        return [_decode(row, self._given_schema) for row in rows]

    def _qualify(self, sql: str) -> str:
        names = r"\b(inbox|outbox|outbox_sequence_seq)\b"
        return re.sub(names, lambda name: table(self._dialect, self._schema, name[0]), sql)

    async def _run(self, sql: str, parameters: Row | None = None) -> list[Row]:
        async with self._adapter.begin_for_caller() as tx:
            return (await tx.execute(self._qualify(sql), parameters)).rows


class Tables:
    """QueueBox's tables in a test database. It takes the same database and schema as a worker."""

    def __init__(self, database: Database[Any], *, schema: str | None = None) -> None:
        if not isinstance(database, Database):
            raise TypeError("database: must come from from_django, from_sessionmaker or from_pool")
        self._tables = AsyncTables(AsyncDatabase(database._adapter), schema=schema)

    def create(self) -> None:
        """Creates the schema and the tables, unless they exist. On MySQL that commits an open transaction."""
        _finish(self._tables.create())

    def clear(self) -> None:
        """Deletes all messages of inbox and outbox."""
        _finish(self._tables.clear())

    def receive(
        self,
        source: str,
        payload: object,
        *,
        idempotency_key: str | None = None,
        aggregate_id: str | None = None,
        event_type: str | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        """Inserts a message as a Source would. The worker's `handle_due` then runs your handler."""
        names = {"idempotency_key": idempotency_key, "aggregate_id": aggregate_id, "event_type": event_type}
        _finish(self._tables.receive(source, payload, headers=headers, **names))

    def published(self) -> list[OutboxMessage]:
        """Lists the outbox in order, with parsed payloads. Ids and traces differ in each run, so they are None."""
        return _finish(self._tables.published())


def _finish[T](work: Coroutine[Any, Any, T]) -> T:
    try:
        work.send(None)
    except StopIteration as end:
        return cast(T, end.value)
    raise AssertionError("a blocking driver never suspends")


def _decode(row: Row, schema: str | None) -> OutboxMessage:
    payload = from_json(row["payload"])
    content_type = None if row["content_type"] == TOMBSTONE else row["content_type"]
    if row["payload_bytes"] is not None:
        payload = bytes(row["payload_bytes"]) if content_type else None
    elif payload is None:
        payload = JsonText("null")
    return OutboxMessage(
        row["topic"],
        payload,
        key=row["key"],
        headers=json.loads(row["headers"]) or None,
        content_type=content_type,
        tombstone=payload is None,
        scheduled_at=None if row["scheduled_at"] == row["created_at"] else to_utc(row["scheduled_at"]),
        max_attempts=row["max_attempts"],
        schema=schema,
    )
