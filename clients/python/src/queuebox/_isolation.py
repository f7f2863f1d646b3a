"""Keeps a higher isolation level from making the worker conflict with itself on PostgreSQL."""

from collections import Counter
from collections.abc import Callable
from typing import Any

from ._database import Transaction
from ._errors import causes
from ._mark import REFUSED_LEVEL, sqlstate

SERIALIZATION_FAILURE = "40001"
FREE_CONFLICTS = 10
REMEMBERED_MESSAGES = 1000
LEVEL_IS_FIXED = (
    "cannot run the worker's own transactions at READ COMMITTED, because each one begins with a query; "
    "make that level the default, and set the option isolation"
)


class OwnLevel:
    """Lowers the level of the worker's own transactions. That costs a statement, so it first asks whether it must."""

    def __init__(self, warn: Callable[[str], None]) -> None:
        self._warn = warn
        self._is_strict: bool | None = None
        self._is_fixed = False

    async def apply(self, tx: Transaction[Any]) -> None:
        if self._is_strict is None:
            # Unlike a query, SHOW leaves the level open.
            [row] = (await tx.execute("SHOW transaction_isolation")).rows
            self._is_strict = row["transaction_isolation"] != "read committed"
        if not self._is_strict or self._is_fixed:
            return
        try:
            await tx.execute("SET TRANSACTION ISOLATION LEVEL READ COMMITTED")
        except Exception as error:
            if any(sqlstate(cause) == REFUSED_LEVEL for cause in causes(error)):
                self._is_fixed = True
                self._warn(LEVEL_IS_FIXED)
            raise

    def ask_again(self) -> None:
        """After a failure, the default of the connections may have changed."""
        if not self._is_strict:
            self._is_strict = None


class Conflicts:
    """Counts each message's serialization failures after its handler. clients/sql/README.md has the rule."""

    def __init__(self) -> None:
        self._counts: Counter[str] = Counter()

    def forgive(self, message_id: str, failure: BaseException | None) -> bool:
        """Says whether this failure of the completion or the commit costs no attempt."""
        if not any(sqlstate(cause) == SERIALIZATION_FAILURE for cause in causes(failure)):
            return False
        if len(self._counts) >= REMEMBERED_MESSAGES:
            self._counts.clear()
        self._counts[message_id] += 1
        return self._counts[message_id] <= FREE_CONFLICTS
