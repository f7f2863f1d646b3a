"""What the worker needs of a driver or an ORM.

The worker is written once, as coroutines. Those of a blocking driver never suspend, so a thread runs them to their
end without an event loop.
"""

from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager
from typing import Any, NamedTuple

from ._errors import AttemptError

Row = Mapping[str, Any]


async def result_of(call: Any) -> Any:
    """Takes what a call has returned, whether that call blocks or is async."""
    return await call if isinstance(call, Awaitable) else call


class Result(NamedTuple):
    rows: list[Row]
    changed: int


class Transaction[Tx](ABC):
    driver: Any
    """The connection of the driver itself."""
    committed_at: float | None = None
    """The monotonic time of the commit. An adapter whose framework runs hooks afterwards sets it before them."""
    last_statement: tuple[str, Row] | None = None
    """The adapter runs it after the commit or rollback, and closes the connection if that fails."""
    is_cancelled = False
    """Set on SQLite, whose connection the worker can only use while the handler does not."""

    def refuse_if_cancelled(self, *_: object) -> None:
        """Adapters of a blocking SQLite driver call this before each statement of a handler."""
        if self.is_cancelled:
            raise AttemptError("the attempt is cancelled, and its transaction has ended")

    @abstractmethod
    async def execute(self, sql: str, parameters: Row | None = None) -> Result:
        """Runs a statement with `:name` parameters."""

    def preparer(self) -> object:
        """Returns the object that decides whether statements are prepared by name."""
        return self.driver

    @abstractmethod
    def for_handler(self) -> AbstractAsyncContextManager[Tx]:
        """Gives what a handler writes with. At its end, an ORM has written everything that it has collected."""

    @abstractmethod
    async def discard(self) -> None:
        """Gives the pool its place back, and keeps the connection from any later use. The handler may still run."""


class Adapter[Tx](ABC):
    dialect: str
    origin: object
    """The pool, engine or alias that it was made from."""
    can_listen: bool
    connections: int | None = None
    """The size of the pool, if it has a limit."""
    default_schema: str | None = None
    runs_hooks: bool = False
    """Whether the framework runs hooks after a commit."""

    @abstractmethod
    def begin(self) -> AbstractAsyncContextManager[Transaction[Tx]]:
        """Commits at its end, or rolls back after an error."""

    @abstractmethod
    def connect_outside_pool(self) -> AbstractAsyncContextManager[Any]:
        """Gives a connection of the driver itself, with autocommit, to listen on."""

    def begin_for_caller(self) -> AbstractAsyncContextManager[Transaction[Tx]]:
        """Like `begin`, in a thread of the application, whose connections it leaves as they are."""
        return self.begin()

    def to_blocking(self, handler: Callable[[Any, Tx], Any]) -> Callable[[Any, Tx], object]:
        """Lets a thread run an async handler, if the framework keeps that in the transaction."""
        raise TypeError("handler: must not be async: use a plain function, or AsyncInboxWorker")

    async def close_idle(self) -> None:
        """Keeps the idle connections from further use, because they are probably as silent as the one that has just been."""

    def check_caller(self) -> None:
        """Fails if a worker cannot be run from the current thread."""

    def leave_thread(self) -> None:
        """Closes what belongs to the current thread."""


class Database[Tx]:
    """A database for `InboxWorker`, from a function such as `from_pool`. Its handlers get a `Tx`."""

    def __init__(self, _adapter: Adapter[Tx], /) -> None:
        self._adapter = _adapter


class AsyncDatabase[Tx]:
    """A database for `AsyncInboxWorker`, from a function such as `from_async_pool`. Its handlers get a `Tx`."""

    def __init__(self, _adapter: Adapter[Tx], /) -> None:
        self._adapter = _adapter
