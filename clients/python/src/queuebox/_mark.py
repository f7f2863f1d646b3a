"""Notices a handler that has ended the worker's transaction.

Such a handler may have saved its writes although the message is not done, so another attempt could repeat them. The
worker leaves a mark that only lives as long as the transaction, and looks for it afterwards.
"""

from typing import Any

from ._database import Transaction
from ._errors import AttemptError, DeadLetterError, causes
from ._sessions import reports_name, run_unprepared

# MySQL may roll back after a deadlock, a lock that was not granted in time, and a row that changed since it was read.
CONFLICTS = (1213, 1205, 1020)


class EndedError(AttemptError, DeadLetterError):
    """The handler has committed or rolled back."""


async def set_mark(dialect: str, tx: Transaction[Any], name: str) -> None:
    # After a savepoint, a handler on PostgreSQL could not choose its isolation level.
    if dialect != "postgresql":
        await tx.execute("SAVEPOINT queuebox_handler")
        return
    mark, naming = "SET LOCAL queuebox.handler = 'on'", f"SET LOCAL application_name = '{name}'"
    if tx.begins_lazily:
        await tx.execute(mark)
    await run_unprepared(tx.driver, naming if tx.begins_lazily else f"{mark}; {naming}")


async def was_ended(dialect: str, tx: Transaction[Any], name: str, failure: BaseException | None) -> bool:
    if dialect == "mysql" and any(mysql_code(cause) in CONFLICTS for cause in causes(failure)):
        return False
    try:
        if dialect == "postgresql":
            # The name ends with the transaction too. A handler may change it, so its absence proves nothing.
            if failure is None and reports_name(tx.driver, name):
                return False
            result = await tx.execute("SELECT current_setting('queuebox.handler', true) AS mark")
            return bool(result.rows[0]["mark"] != "on")
        if dialect == "mysql" and failure is not None:
            errors = await tx.execute("SHOW ERRORS")
            if any(row["Code"] in CONFLICTS for row in errors.rows):
                return False
        await tx.execute("RELEASE SAVEPOINT queuebox_handler")
    except Exception as error:
        # An ORM may have missed a savepoint of its own first, and then refuses further statements.
        if any(misses_savepoint(cause) for cause in (*causes(error), *causes(failure))):
            return True
        # The check fails on a lost connection, and on PostgreSQL after a failed statement. Both are ordinary failures.
        if failure is None:
            raise
    return False


def mysql_code(error: BaseException) -> int | None:
    return error.args[0] if len(error.args) > 1 and isinstance(error.args[0], int) else None


def misses_savepoint(error: BaseException) -> bool:
    return (
        getattr(error, "sqlstate", getattr(error, "pgcode", None)) in ("3B001", "25P01")
        or (mysql_code(error) == 1305 and "SAVEPOINT" in str(error))
        or (hasattr(error, "sqlite_errorcode") and "no such savepoint" in str(error))
    )
