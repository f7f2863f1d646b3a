"""The options of a worker."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import KW_ONLY, dataclass
from typing import Literal, get_args

from ._message import Message
from ._sql import table

# Every database can add this many seconds to a time.
LONGEST = 2_000_000
Isolation = Literal["read committed", "repeatable read", "serializable"]


@dataclass(frozen=True)
class Options:
    """The options of a worker. Times are seconds."""

    source: str
    """The name of a Source with `consumption: pull`."""
    _: KW_ONLY
    schema: str | None = None
    """The schema of the inbox, on MySQL its database."""
    keep_order: bool = True
    """Later messages of an aggregate wait while an earlier one waits for its next attempt."""
    wait_for_dead_letters: bool = False
    """Like `keep_order`, and they also wait for a dead letter until it is replayed or discarded."""
    listen: bool = True
    """On PostgreSQL, a new message wakes an idle worker. That takes one connection outside of the pool."""
    max_concurrency: int = 1
    """The number of messages handled at a time. Each uses one connection, and the worker one more."""
    max_attempts: int = 15
    """The number of failed attempts until a message becomes a dead letter."""
    max_crashes: int = 5
    """How often a message may end the process that handles it, until it becomes a dead letter."""
    poll_interval: float = 1
    """The pause between two looks into an empty inbox."""
    lease: float = 30
    """The time until the messages of a crashed worker go to another one."""
    shutdown_grace: float = 20
    """The time that running handlers have when the worker stops."""
    handler_timeout: float | None = None
    """The time after which a handler is cancelled and its attempt has failed."""
    isolation: Isolation | None = None
    """The isolation level of handlers. The default is that of the connection, on MySQL "read committed"."""
    describe_error: Callable[[BaseException], str] | None = None
    """Gives the text that is stored for a failure. The default is its type and place."""
    tracer: Callable[[Message], AbstractContextManager[object]] | None = None
    """Gives a context manager, such as a span, which surrounds an attempt with its transaction."""

    def __post_init__(self) -> None:
        if not isinstance(self.source, str) or not self.source.strip():
            raise ValueError("source: required")
        table("postgresql", self.schema, "inbox")
        for name in ("keep_order", "wait_for_dead_letters", "listen"):
            self._require(name, isinstance(getattr(self, name), bool), "True or False")
        for name in ("max_concurrency", "max_attempts", "max_crashes"):
            value = getattr(self, name)
            self._require(name, type(value) is int and value >= 1, "an integer of at least 1")
        for name, least in {
            "poll_interval": 0.001,
            "lease": 0.1,
            "shutdown_grace": 0,
            "handler_timeout": 0.001,
        }.items():
            value = getattr(self, name)
            if (name, value) != ("handler_timeout", None):
                is_valid = type(value) in (int, float) and least <= value <= LONGEST
                self._require(name, is_valid, f"a number of seconds from {least} to {LONGEST}")
        levels = get_args(Isolation)
        self._require("isolation", self.isolation in (None, *levels), f"one of {', '.join(levels)}")
        for name in ("describe_error", "tracer"):
            self._require(name, getattr(self, name) is None or callable(getattr(self, name)), "a function")

    def _require(self, name: str, is_valid: bool, expected: str) -> None:
        if not is_valid:
            raise ValueError(f"{name}: invalid value {getattr(self, name)!r}: must be {expected}")
