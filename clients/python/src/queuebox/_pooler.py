"""Behind a pooler, the name of a prepared statement may be missing on the server, or belong to another statement."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from ._database import Transaction
from ._errors import causes
from ._mark import sqlstate

MISSING_OR_DUPLICATE = ("26000", "42P05")
# The first attribute is psycopg's. The others belong to SQLAlchemy's wrapper around a connection of asyncpg.
WITHOUT_NAMES = {
    "prepare_threshold": None,
    "_prepared_statement_cache": None,
    "_prepared_statement_name_func": lambda: "",
}
SETTINGS = (
    "a prepared statement is missing or exists already, as happens behind a pooler: "
    "set prepare_threshold=None in psycopg, or in asyncpg statement_cache_size=0, prepared_statement_cache_size=0 "
    "and a prepared_statement_name_func that returns unique names"
)


class Pooler:
    """What a worker knows about a pooler in front of PostgreSQL."""

    def __init__(self) -> None:
        self._is_there: bool | None = None
        self._has_advised = False

    async def detect(self, tx: Transaction[Any]) -> None:
        """Asks once. A pooler makes up the process id that the driver knows."""
        if self._is_there is None:
            [row] = (await tx.execute("SELECT pg_backend_pid() AS pid")).rows
            self._is_there = row["pid"] != announced_pid(tx.driver)

    @contextmanager
    def avoid_names(self, tx: Transaction[Any]) -> Iterator[None]:
        """Keeps the driver from naming statements, also those of a handler, unless the connection is direct."""
        preparer = None if self._is_there is False else tx.preparer()
        earlier = {name: getattr(preparer, name) for name in WITHOUT_NAMES if hasattr(preparer, name)}
        for name in earlier:
            setattr(preparer, name, WITHOUT_NAMES[name])
        try:
            yield
        finally:
            for name, value in earlier.items():
                setattr(preparer, name, value)

    def needs_advice(self, error: BaseException | None) -> bool:
        """Says whether this is the first error that a setting of the driver would have prevented."""
        if self._has_advised or not any(sqlstate(cause) in MISSING_OR_DUPLICATE for cause in causes(error)):
            return False
        self._has_advised = True
        return True


def announced_pid(driver: Any) -> object:
    if hasattr(driver, "get_server_pid"):
        return driver.get_server_pid()
    return getattr(getattr(driver, "info", None), "backend_pid", None)
