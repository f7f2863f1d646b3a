"""A program that the type checker must accept."""

from dataclasses import replace
from uuid import uuid4

from queuebox import OutboxMessage

messages = [OutboxMessage("a", 1, key=7), OutboxMessage("a", 1, key=uuid4()), OutboxMessage("a", 1)]
keys: list[str | None] = [message.key for message in messages]
replace(messages[0], key="b")
